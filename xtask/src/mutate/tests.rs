//! What is mutated, and how the text is that has all mutations.

use super::arms::{ARMS, complaints};
use super::code;
use super::copy::{each_source, protocols};
use super::places::{Point, Source};
use super::points::Finder;
use super::report::{self, REASONS, reasons};
use super::score::{self, Row, Score};
use super::switch;
use std::collections::BTreeSet;

/// A `mutants.rs` with one hook, and two functions that do something for the intact protocol.
const MUTANTS: &str = "fn hook(it: &It) { if !it.keeps(Rule::A) { g(); } } \
                       fn more(it: &It) { if !it.keeps(Rule::A) { g(); } h(); } \
                       fn other(it: &It) { if !it.keeps(Rule::A) || x() { g(); } }";

fn with_source<T>(text: &str, visit: impl FnOnce(&Source<'_>) -> syn::Result<T>) -> T {
    let single = &BTreeSet::from(["Known".to_string()]);
    let hooks = &code::hooks([MUTANTS].into_iter()).expect("it is Rust");
    visit(&Source { path: "it.rs", text, broken: &BTreeSet::new(), single, hooks })
        .expect("it is Rust")
}

fn digest(text: &str) -> u64 {
    with_source(text, code::digest)
}

fn digest_of_body(body: &str) -> u64 {
    digest(&format!("fn f(&self) {{ {body} }}"))
}

fn mutated(text: &str) -> (Vec<String>, String) {
    let edits = with_source(text, |source| Finder::search(source, 1));
    let applied = edits.applied(text).0.replace("crate::mutation::", "");
    syn::parse_file(&applied).unwrap_or_else(|why| panic!("{why}: {applied}"));
    (edits.points.into_iter().map(|point| point.what).collect(), applied)
}

#[test]
fn a_condition_has_the_faults_that_stand_for_all() {
    let (points, applied) = mutated("fn f(a: bool, b: u8) -> bool { a && b < 3 }");
    let expected =
        ["`a && b < 3` -> false", "`a` -> true", "`b < 3` -> true", "`<` -> `<=` in `b < 3`"];
    assert_eq!(points, expected);
    let expected = "fn f(a: bool, b: u8) -> bool { either(1, either(2, a, || true) && \
                    either(3, either(4, b < 3, || b <= 3), || true), || false) }";
    assert_eq!(applied, expected);
    let (points, _) = mutated("fn f(a: bool) { if !(a || g()) { return; } }");
    assert_eq!(points, ["`a || g()` -> true", "`a` -> false", "`g()` -> false"]);
}

#[test]
fn bindings_and_effects_can_be_left_out() {
    let (points, applied) =
        mutated("fn f(&mut self) { if let Some(x) = self.y { self.z = x + 1; } else { g() } }");
    let expected = [
        "`let Some(x) = self.y` -> false",
        "without `self.z = x + 1;`",
        "`x + 1` without `+ 1`",
        "without `g()`",
    ];
    assert_eq!(points, expected);
    assert!(applied.contains("if let Some(x) = self.y && keeps(1) {"), "{applied}");
    assert!(applied.contains("if keeps(4) { g() }"), "{applied}");
}

/// Around all mutations of the same code.
#[test]
fn arms_and_handlers_note_what_they_take() {
    let (points, applied) =
        mutated("fn f(&self) { match self.x { X => g(), Y(y) if y => self.z = y, Z => {} } }");
    let expected = [
        "arm `X`",
        "without `g()`",
        "`y` -> true",
        "`y` -> false",
        "arm `Y(y) if y`",
        "without `self.z = y`",
    ];
    assert_eq!(points, expected);
    assert!(applied.contains("X => { takes(1); if keeps(2) { g() } }, Y(y)"), "{applied}");
    let text = "fn on_it(&self) -> u8 { if let X = self.x { 1 } else { return 2 } }";
    let expected = "fn on_it(&self) -> u8 { if let X = self.x && keeps(1) { takes(2); { 1 } } \
                    else { takes(3); { return 2 } } }";
    assert_eq!(mutated(text).1, expected);
}

#[test]
fn an_arm_that_no_model_takes_needs_a_reason() {
    let arm = |line, what: &str| {
        let (file, function) = ("a.rs".to_string(), "f".to_string());
        Point { number: line, file, rank: line, line, column: 0, function, what: what.to_string() }
    };
    let (one, other) = (arm(1, "arm `X`"), arm(2, "arm `Y`"));
    let given = reasons("[a.rs]\nf: arm `X`\nf: arm `Z`\n    Why.\n").expect("they have reasons");
    let open = "a.rs:2: f: arm `Y`: it needs a reason in arms.txt";
    let gone = "arms.txt:3: a model takes it, or it is not there";
    assert_eq!(complaints(&[&one, &other], "", &given), [open, gone]);
    assert_eq!(complaints(&[&one, &other], "a.rs:1", &given), [gone]);
}

/// Mutants have these.
#[test]
fn what_only_mutants_do_is_left_out() {
    let text = "fn f(&self) { let it = self.keeps(Rule::A); \
                if !it || !self.keeps(Rule::B) { \
                g(); } else if it && x() { h(); } }";
    assert_eq!(mutated(text).0, ["`it && x()` -> false", "`x()` -> true", "without `h();`"]);
    let text = "fn f(&self) { if x() && self.keeps(Rule::Known) { return; } \
                if self.keeps(Rule::Known) { g(x == 1); } }";
    assert_eq!(mutated(text).0, ["`x()` -> true", "`x == 1` -> true", "`x == 1` -> false"]);
    assert!(
        mutated("const X: u8 = 2 + 1; #[cfg(test)] mod tests { fn f() { g(); } }").0.is_empty()
    );
}

#[test]
fn nothing_is_different_where_no_mutation_is_on() {
    assert!(switch::either(1, true, || false) && switch::keeps(2));
    switch::takes(3);
}

#[test]
fn a_reason_goes_for_all_that_stands_above_it() {
    let text = "# Why.\n\n[a.rs]\nf: `x` -> true\ng: without `h();`\n    One\n    reason.\nf: y\n    Another.\n";
    let read = reasons(text).expect("they have reasons");
    let whys: Vec<_> = read.iter().map(|reason| (reason.line, reason.why.as_str())).collect();
    assert_eq!(whys, [(4, "One reason."), (5, "One reason."), (8, "Another.")]);
    assert_eq!(read[1].of, ["a.rs", "g", "without `h();`"]);
    assert!(reasons("[a.rs]\nf: `x` -> true\n").is_err());
    for file in [REASONS, ARMS] {
        assert!(!report::read(super::root(), file).expect("they have reasons").is_empty());
    }
}

#[test]
fn a_reason_may_name_the_model_that_catches_a_mutation() {
    let read = reasons("[a.rs]\nf: x\n    Falls in chain-views.\nf: y\n    It costs a message.\n");
    let read = read.expect("they have reasons");
    assert_eq!([read[0].falls_in(), read[1].falls_in()], [Some("chain-views"), None]);
}

#[test]
fn comments_and_tests_do_not_change_the_code_of_a_file() {
    let code = digest("fn f() {\n    g(1);\n}\n");
    let more = "/// It.\nfn f() {\n    // Why.\n    g(1);\n}\n\n#[cfg(test)]\nmod tests;\n";
    assert_eq!(code, digest(more));
    assert_ne!(code, digest("fn f() {\n    g(2);\n}\n"));
}

#[test]
fn imports_and_declarations_do_not_change_the_code_of_a_file() {
    let more = "//! It.\nmod mutants;\nuse super::{a, b};\npub(super) fn f() { g(1); }";
    assert_eq!(digest("fn f() { g(1); }"), digest(more));
    assert_ne!(digest("mod a { fn f() -> u8 { 1 } }"), digest("mod a { fn f() -> u8 { 2 } }"));
}

#[test]
fn what_only_mutants_run_does_not_change_the_code_of_a_file() {
    for (one, other) in [
        ("g();", "g(); if x && !self.keeps(Rule::A) { h(); }"),
        ("g();", "g(); if !self.keeps(Rule::A) { h(); }"),
        ("g();", "g(); mutants::hook(self, &mut state.x);"),
        ("g();", "g(); match &mut x { X if !self.keeps(Rule::A) => h(), _ => {} }"),
        ("g(x && self.keeps(Rule::A));", "g(x && self.keeps(Rule::B));"),
        ("match x { _ => g() }", "match x { X if !self.keeps(Rule::A) => h(), _ => g() }"),
        ("if !self.keeps(Rule::A) { 1 } else { 2 }", "if !self.keeps(Rule::A) { 3 } else { 2 }"),
        ("if self.keeps(Rule::A) { 1 } else { 2 }", "if self.keeps(Rule::A) { 1 } else { 3 }"),
    ] {
        assert_eq!(digest_of_body(one), digest_of_body(other), "{other}");
    }
}

#[test]
fn what_the_protocol_runs_or_is_mutated_changes_the_code_of_a_file() {
    for body in [
        "if self.keeps(Rule::A) { g(N); }",
        "if !self.keeps(Rule::A) {} else { g(N); }",
        "if x || !self.keeps(Rule::A) { g(N); }",
        "if x && self.keeps(Rule::A) {} else { g(N); }",
        "let mut it = false; it = x; if it { g(N); }",
        "match g(N) { X if !self.keeps(Rule::A) => h(), _ => {} }",
        "mutants::hook(state.to_mut(), N);",
        "mutants::more(N);",
        "mutants::other(N);",
        "if !self.keeps(Rule::Known) { g(N + 1); }",
    ] {
        assert_ne!(digest_of_body(body), digest_of_body(&body.replace('N', "M")), "{body}");
    }
}

#[test]
fn a_call_into_mutants_is_mutated_unless_it_is_of_a_hook() {
    let text = "fn f(&self) { mutants::hook(self); mutants::more(self); }";
    assert_eq!(mutated(text).0, ["without `mutants::more(self);`"]);
    let twice = [MUTANTS, "fn hook() { g(); }"];
    assert_eq!(code::hooks(twice.into_iter()).expect("it is Rust"), BTreeSet::new());
}

/// Finds a reason that a change of the code has left behind, without running any mutation.
#[test]
#[cfg_attr(debug_assertions, ignore = "needs git: run `cargo test --release --workspace`")]
fn each_reason_names_a_mutation_that_exists() {
    let search = |source: &Source<'_>| Finder::search(source, 1).map_err(|why| why.to_string());
    let files = each_source(super::root(), &BTreeSet::new(), search).expect("it is Rust");
    let points: Vec<_> = files.values().flat_map(|edits| &edits.points).collect();
    for file in [REASONS, ARMS] {
        let mut reasons = report::read(super::root(), file).expect("they can be read");
        reasons.retain(|reason| !points.iter().any(|point| reason.is_of(point)));
        let stale: Vec<_> = reasons.iter().map(|reason| &reason.of).collect();
        assert!(stale.is_empty(), "{file}: {stale:#?}");
    }
}

/// What stood behind the tests of a file would be in no digest.
#[test]
#[cfg_attr(debug_assertions, ignore = "needs git: run `cargo test --release --workspace`")]
fn tests_stand_at_the_end_of_each_file() {
    for (file, text) in protocols(super::root()).expect("the files can be read") {
        let tests = text.split_once("\n#[cfg(test)]\n").map_or("", |(_, tests)| tests);
        assert!(syn::parse_file(tests).expect("it is Rust").items.len() <= 1, "{file}");
    }
}

#[test]
fn a_score_is_read_as_it_was_written() {
    let row = |caught, code| Row { caught, explained: 1, open: 0, code };
    let score = Score::from([("a.rs".to_string(), row(3, 7)), ("b.rs".into(), row(5, u64::MAX))]);
    let table = score::table(&score);
    assert!(table.ends_with("| all | 10 | 8 | 2 | 0 | 80 % | - |\n"), "{table}");
    assert_eq!(score::parse(&score::to_text(&score)), score);
}
