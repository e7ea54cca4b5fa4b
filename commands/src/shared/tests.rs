//! What the model `move-functions` leaves out: large patches, imports, and the bytes of requests.

use super::rows::PATCH_BYTES;
use super::{Content, Copier, Inventory, Patch, Request, Response};
use crate::codec::to_bincode;
use crate::golden::{Lines, variants};
use crate::layout::PATCHES_ROW;
use crate::testing::{Store, show};
use crate::{Answer, Answers, Rows, SCRIPT_BYTES, Table};

/// Loads a library whose one function returns the library's name.
fn load(store: &mut Store, name: &str, function: &str, padding: usize) {
    let register = format!("redis.register_function('{function}', function() return '{name}' end)");
    let code = format!("#!lua name={name}\n{register}\n--{}", "x".repeat(padding));
    assert!(store.run_words(&["FUNCTION", "LOAD", "REPLACE", &code]).contains(name));
}

fn ask(store: &mut Store, request: &Request) -> Response {
    let answers = store.execute(|run| request.write(run));
    let Some(Answer::Reply(reply)) = Answers::new(&answers).next() else { panic!("no reply") };
    Response::decode(reply).unwrap_or_else(|| panic!("{}", show(&answers)))
}

/// Copies from the first chain to the second, and returns the number of patches that it has sent.
fn copy(chains: &mut [Store; 2], content: Content, most: usize) -> usize {
    let copier = Copier { target: 1, content };
    let mut next = Some(copier.first_step());
    let mut patches = 0;
    while let Some((chain, request)) = next.filter(|_| patches < most) {
        patches += usize::from(!request.is_read());
        next = copier.next_step(ask(&mut chains[chain as usize], &request));
    }
    patches
}

fn are_equal(chains: &mut [Store; 2]) -> bool {
    let [first, second] = chains.each_mut().map(|it| it.run("FUNCTION LIST WITHCODE"));
    let [one, other] = chains.each_mut().map(|it| ask(it, &Request::Digest));
    assert!(one != other || first == second, "the digests hide a difference");
    one == other
}

/// Returns a first chain with more functions than a patch takes.
fn with_large_libraries() -> [Store; 2] {
    let mut chains = [Store::newest(), Store::newest()];
    for number in 0..=PATCH_BYTES / SCRIPT_BYTES {
        load(&mut chains[0], &format!("l{number}"), &format!("f{number}"), SCRIPT_BYTES - 200);
    }
    chains
}

#[test]
fn libraries_that_exceed_a_patch_take_several() {
    let mut chains = with_large_libraries();
    load(&mut chains[1], "other", "g", 0);
    assert!(!are_equal(&mut chains));
    assert_eq!(copy(&mut chains, Content::All, usize::MAX), 2);
    assert!(are_equal(&mut chains));

    load(&mut chains[0], "l3", "h", 0);
    let Response::Listed(list) = ask(&mut chains[1], &Request::List(Content::All)) else {
        panic!()
    };
    assert!(to_bincode(&ask(&mut chains[0], &Request::Compare(list))).len() < 200);
}

#[test]
fn an_interrupted_copy_leaves_no_library_without_its_functions() {
    let mut chains = with_large_libraries();
    load(&mut chains[0], "z", "g", SCRIPT_BYTES - 200);
    load(&mut chains[1], "z", "f0", 0);
    copy(&mut chains, Content::All, 1);
    assert!(chains[1].run("FCALL f0 0").contains("l0"));

    chains[0].run("FUNCTION FLUSH");
    load(&mut chains[0], "z", "f0", 0);
    copy(&mut chains, Content::All, usize::MAX);
    assert!(are_equal(&mut chains));
}

#[test]
fn a_copy_of_the_setting_leaves_the_functions_alone() {
    let mut chains = [Store::newest(), Store::newest()];
    chains[0].notify_all();
    assert!(!are_equal(&mut chains));
    load(&mut chains[1], "own", "f", 0);
    copy(&mut chains, Content::Setting, usize::MAX);
    assert!(chains[1].run("FCALL f 0").contains("own"));
    chains[1].run("SET k v");
    assert_eq!(chains[1].messages, ["__keyevent@0__:set k"]);
}

#[test]
fn a_copy_leaves_the_libraries_of_an_unfinished_import_alone() {
    let mut chains = [Store::newest(), Store::newest()];
    assert!(!chains[1].run("IMPORT BEGIN i '' 1 SHARED").starts_with('-'));
    load(&mut chains[1], "imported", "f", 0);
    assert_eq!(copy(&mut chains, Content::All, usize::MAX), 1);
    assert!(chains[1].run("FCALL f 0").contains("imported"));
}

#[test]
fn bytes_are_what_they_were() {
    let inventory = Inventory { patches: 300, libraries: Some([(vec![1], vec![2])].into()) };
    let patch = Patch {
        follows: 300,
        content: Content::All,
        setting: Some(vec![3]),
        stale: [vec![4]].into(),
        rows: vec![(vec![5], vec![6])],
        is_whole: true,
    };
    let mut lines = Lines::default();
    variants! { lines.add(to_bincode), Request as "Request",
        Digest: Of::Digest;
        List: Of::List(Content::All), Of::List(Content::Setting);
        Compare: Of::Compare(inventory.clone());
        Apply: Of::Apply(patch.clone());
    }
    variants! { lines.add(to_bincode), Response as "Response",
        Digest: Of::Digest(300);
        Listed: Of::Listed(inventory.clone());
        Compared: Of::Compared(patch.clone());
        Applied: Of::Applied;
        Unfinished: Of::Unfinished;
        Importing: Of::Importing;
    }
    let mut chains = [Store::newest(), Store::newest()];
    copy(&mut chains, Content::All, 1);
    lines.add("row", &chains[1].rows.get(Table::Parts, PATCHES_ROW).unwrap().value);
    lines.assert_pinned("shared-rows");
}
