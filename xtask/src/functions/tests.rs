//! Which functions are marked, and what the comparison complains of.

use super::compare::{Marked, gone};
use super::instrument::{Function, is_marked, mark, marked};
use super::{Options, REASONS};
use crate::mutate::{copy, report};
use crate::root;

fn names(functions: &[Function]) -> Vec<String> {
    functions.iter().map(|it| format!("{}: {}", it.function, it.what)).collect()
}

#[test]
fn each_function_with_a_body_is_marked_and_named_by_its_item() {
    let text = "fn a() { fn b() {} }
        trait T { fn c(); fn d() -> u8 { 1 } }
        impl<S> From<u8> for It<S> { fn from(_: u8) -> Self { It } }
        impl It { const fn e() {} fn f() {} }
        impl fmt::Debug for It { fn fmt() {} }
        #[cfg(test)] mod tests { fn g() {} }";
    let (text, functions) = marked("it.rs", text).expect("it is Rust");
    let wanted = ["a: mod", "b: fn a", "d: trait T", "from: impl From<u8> for It", "f: impl It"];
    assert_eq!(names(&functions), wanted);
    syn::parse_file(&text).expect("the marked text is Rust");
    for function in &functions {
        let line = text.lines().nth(function.line - 1).expect("lines stay where they are");
        assert_eq!(line.matches(&mark(function)).count(), 1, "{line}");
    }
}

#[test]
fn two_functions_cannot_share_a_mark() {
    let twins = marked("it.rs", "impl It<u8> { fn a() {} }\nimpl It<i8> { fn a() {} }");
    assert_eq!(twins.unwrap_err(), "it.rs:2: `a: impl It` names two functions: rename one");
}

#[test]
fn a_difference_needs_a_reason_and_a_reason_needs_an_unchecked_function() {
    let text = "fn both() {} fn open() {} fn listed() {} fn rare() {} fn stale() {} fn idle() {}";
    let functions = marked("it.rs", text).expect("it is Rust").1;
    let marks = |names: &[&str]| {
        functions.iter().filter(|it| names.contains(&it.function.as_str())).map(mark).collect()
    };
    let (nodes, models) = (marks(&["both", "open", "listed"]), marks(&["both", "stale"]));
    let marked = Marked { nodes, models, walks: marks(&["open"]) };
    let reasons = "[it.rs]\nlisted: mod\nrare: mod\nstale: mod\ngone: mod\n    Why.";
    let reasons = report::reasons(reasons).expect("they are well formed");
    let wanted = [
        format!(
            "it.rs:1: open: mod: let a default model execute it, or give a reason in {REASONS}"
        ),
        format!("{REASONS}:4: stale: a model executes it, so remove this line"),
        format!("{REASONS}:5: gone: there is no such function, so remove this line"),
    ];
    assert_eq!(marked.complaints(&functions, &reasons), wanted);
    let summary = marked.summary(&functions, &reasons);
    assert!(summary.contains("by walks, but by no model\n\nit.rs:1: open: mod\n\n"), "{summary}");
    assert!(summary.ends_with("Nodes execute 2 that no model does.\n"), "{summary}");
}

#[test]
fn a_wrong_option_is_refused() {
    let parse = |line: &str| Options::parse(&Vec::from_iter(line.split(' ').map(String::from)));
    assert_eq!(parse("--keep nodes,walks --seconds 0.5").map(|it| it.kept.len()), Ok(2));
    for line in ["--keep", "--keep node", "--seconds -1", "--seconds inf", "--minutes x", "-x 1"] {
        assert!(parse(line).is_err(), "{line}");
    }
}

/// Finds a reason that a change of the code has left behind, without running anything.
#[test]
#[cfg_attr(debug_assertions, ignore = "needs git: run `cargo test --release --workspace`")]
fn each_reason_names_a_function_that_exists() {
    let files = copy::tracked(root()).expect("git runs").into_iter().filter(|it| is_marked(it));
    let of = |file: String| marked(&file, &copy::read(root(), &file)?);
    let functions: Vec<_> = files.flat_map(|file| of(file).expect("it is Rust").1).collect();
    let reasons = report::read(root(), REASONS).expect("they can be read");
    assert_eq!(gone(&functions, &reasons), [""; 0]);
}
