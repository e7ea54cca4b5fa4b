//! Checks the layout of the source files, and the links and names in the manual. (`layers.rs`
//! checks the direction of imports, and `manual.rs` runs the commands of the manual.)
//!
//! Each test prints all that it finds as `file:line: what, and what to do`.

#[path = "tidy/files.rs"]
mod files;
#[path = "tidy/generated.rs"]
mod generated;
#[path = "tidy/markdown.rs"]
mod markdown;
#[path = "tidy/references.rs"]
mod references;
#[path = "tidy/rust.rs"]
mod rust;
#[path = "tidy/words.rs"]
mod words;

use chainring_proofs::catalogue::{self, Effort};
use chainring_proofs::runs::AnyMutant;
use files::{File, assert_none, with_ending};
use std::collections::BTreeSet;

/// How wide a line may be.
const COLUMNS: usize = 100;

/// How long a function may be.
const LINES: usize = 100;

/// Functions that are lists, a case after the other, and how long they are at most. They may get
/// shorter.
const LISTS: [(&str, &str, usize); 4] = [
    ("proofs/examples/check.rs", "main", 110),
    ("proofs/src/chain/config/display.rs", "fmt", 120),
    ("tests/golden.rs", "chain_messages", 110),
    ("tests/golden.rs", "ring_messages", 115),
];

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn no_line_is_wider_than_a_hundred_columns() {
    let mut found = Vec::new();
    for file in with_ending("rs") {
        let free = rust::lines_that_cannot_be_wrapped(&file);
        found.extend(file.wide(COLUMNS, |number| free.contains(&number)));
    }
    for file in with_ending("md") {
        let free = markdown::lines_that_cannot_be_wrapped(&file);
        found.extend(file.wide(COLUMNS, |number| free.contains(&number)));
    }
    assert_none("Wrap these lines", &found);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn no_function_is_longer_than_a_hundred_lines() {
    let most = |path: &str, name: &str| {
        let list = LISTS.iter().find(|(of, list, _)| *of == path && *list == name);
        list.map_or(LINES, |(_, _, lines)| *lines)
    };
    let of = |file: &File| {
        let path = file.path.clone();
        rust::functions(file).into_iter().filter(move |f| f.lines > most(&path, &f.name))
    };
    let said = |file: &File, function: rust::Function| {
        let rust::Function { name, line, lines } = function;
        format!("{}:{line}: `{name}` has {lines} lines", file.path)
    };
    let files = with_ending("rs");
    let found: Vec<_> = (files.iter())
        .flat_map(|file| of(file).map(|function| said(file, function)).collect::<Vec<_>>())
        .collect();
    assert_none("Make several functions of each of these", &found);
}

#[test]
fn an_ignored_test_says_why_and_a_skipped_one_that_it_was() {
    let mut found = Vec::new();
    for file in with_ending("rs").iter().filter(|file| !file.path.starts_with("tests/tidy")) {
        for (number, line) in file.lines() {
            let line = line.trim();
            let captured = ["print!(", "println!(", "eprint!(", "eprintln!("];
            if line == "#[ignore]" {
                found.push(format!("{}:{number}: say why: #[ignore = \"…\"]", file.path));
            }
            if line.contains("NOT TESTED") && captured.iter().any(|print| line.contains(print)) {
                let what = "a passing test's output is hidden: use `harness::not_tested`";
                found.push(format!("{}:{number}: {what}", file.path));
            }
        }
    }
    assert_none("Mend these", &found);
}

/// CI runs the ignored unit tests of every crate, but builds only some test programs in `release`.
#[test]
fn ci_runs_each_test_that_plain_cargo_ignores() {
    let scripts = [".ci/run", ".ci/slow"].map(|path| files::read(path).text);
    let lists = scripts.iter().map(|it| it.split_once("slow_programs=(")?.1.split(')').next());
    let listed = Vec::from_iter(lists.flat_map(|it| it.expect("it has a list").split_whitespace()));
    let mut found = Vec::new();
    for file in with_ending("rs") {
        let is_ignored = |line: &str| line.trim().starts_with("#[cfg_attr(debug_assertions");
        let program = test_program(&file.path).filter(|it| !listed.contains(it));
        for (number, line) in file.lines().filter(|(_, line)| is_ignored(line)) {
            if !line.ends_with(": run `cargo test --release --workspace`\")]") {
                found.push(format!("{}:{number}: name the full command, as others do", file.path));
            }
            if let Some(program) = program {
                found.push(format!("{}:{number}: add `{program}` to `slow_programs`", file.path));
            }
        }
    }
    assert_none("Mend these, or the list in .ci/run or .ci/slow", &found);
}

/// Returns the name of the test program that has this file, or `None` for a file of a crate.
fn test_program(path: &str) -> Option<&str> {
    let (package, rest) = path.split_once("tests/").filter(|(it, _)| !it.contains("src/"))?;
    let first = rest.split(['/', '.']).next()?;
    let is_module = package.is_empty() && !["golden", "layers", "tidy"].contains(&first);
    Some(if is_module { "program" } else { first })
}

/// Cargo does not look for test programs here, so that they do not become many.
#[test]
fn every_file_of_tests_is_in_a_test_program() {
    let manifest = files::read("Cargo.toml").text;
    let program = files::read("tests/program.rs").text;
    let mut found = Vec::new();
    for file in with_ending("rs") {
        let name = file.path.strip_prefix("tests/").and_then(|path| path.strip_suffix(".rs"));
        let Some(name) = name.filter(|name| !name.contains('/')) else { continue };
        let is_module = program.lines().any(|line| line == format!("mod {name};"));
        if !is_module && !manifest.contains(&format!("path = \"{}\"", file.path)) {
            found.push(format!("{}: add `mod {name};` to tests/program.rs", file.path));
        }
    }
    assert_none("These tests do not run", &found);
}

#[test]
fn links_resolve() {
    assert_none("Mend these links", &markdown::broken_links(&with_ending("md")));
}

#[test]
fn pages_and_paths_that_are_named_exist() {
    let is_checked = |file: &File| file.path != "tests/tidy/references.rs";
    let texts = files::all().into_iter().filter(is_checked);
    let mut found: Vec<_> = texts.flat_map(|file| references::missing_pages(&file)).collect();
    found.extend(with_ending("md").iter().flat_map(references::missing_paths));
    assert_none("Mend these references", &found);
}

#[test]
fn the_index_links_to_every_page() {
    let index = files::read("docs/README.md").text;
    let pages = with_ending("md");
    let pages = pages.iter().filter_map(|page| page.path.strip_prefix("docs/"));
    let is_missing = |path: &&str| *path != "README.md" && !index.contains(&format!("]({path})"));
    let found: Vec<_> = pages.filter(is_missing).map(str::to_string).collect();
    assert_none("Add these to the table in docs/README.md", &found);
}

#[test]
fn the_manual_has_the_numbers_of_models_and_mutants() {
    let models = catalogue::select(&[], Effort::Default).expect("the default set").len();
    let mutants = AnyMutant::names().count();
    let components = chainring_proofs::components::all();
    let counts = [
        (models, "default models of actors"),
        (mutants, "mutants of actors"),
        (components.len(), "models of components"),
        (components.iter().map(|it| it.mutants.len()).sum(), "mutants of components"),
    ];
    let mut found = Vec::new();
    for page in ["README.md", "docs/verification.md"].map(files::read) {
        for (count, what) in counts {
            if !page.text.split_whitespace().any(|word| word == count.to_string()) {
                found.push(format!("{}: there are {count} {what}", page.path));
            }
        }
    }
    assert_none("Mend these numbers", &found);
}

/// Properties have one name, in the code and in the page that says what is claimed.
#[test]
fn properties_are_called_the_same_in_the_code_and_the_manual() {
    let page = files::read("docs/verification.md");
    let told = markdown::properties(&page);
    let claimed: BTreeSet<String> = words::claims();
    let difference = |one: &BTreeSet<String>, other: &BTreeSet<String>, what: &str| {
        one.difference(other).map(|name| format!("docs/verification.md: `{name}` {what}")).collect()
    };
    let mut found: Vec<String> = difference(&told, &claimed, "is no property of the code");
    found.extend::<Vec<String>>(difference(&claimed, &told, "is missing"));
    assert_none("Mend the tables of properties", &found);
}

/// What the pages name as proof of what they say exists: tests by their functions, models by the
/// catalogue.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn models_and_tests_that_are_named_exist() {
    let functions: BTreeSet<String> =
        with_ending("rs").iter().flat_map(rust::functions).map(|function| function.name).collect();
    let all = catalogue::all().into_iter().chain(catalogue::endings());
    let models: BTreeSet<&str> = all.map(|entry| entry.name).collect();
    let mut found = Vec::new();
    for file in with_ending("md").iter().filter(|file| file.path != "CHANGELOG.md") {
        // Fields of INFO and metrics look like names of tests. Their pages are generated.
        let has_fields =
            ["docs/reference/info.md", "docs/reference/metrics.md"].contains(&&*file.path);
        for (number, name) in markdown::named_tests(file).into_iter().filter(|_| !has_fields) {
            if !functions.contains(&name) && !words::OTHER_NAMES.contains(&name.as_str()) {
                found.push(format!("{}:{number}: there is no test `{name}`", file.path));
            }
        }
        for (number, name) in markdown::named_models(file) {
            let first = name.strip_suffix('*').filter(|first| {
                models.iter().any(|model| model.starts_with(first.trim_end_matches('-')))
            });
            if first.is_none() && !models.contains(name.as_str()) {
                found.push(format!("{}:{number}: there is no model `{name}`", file.path));
            }
        }
    }
    assert_none("Mend these names", &found);
}

#[test]
fn the_code_that_runs_an_actor_is_that_of_its_example() {
    let page = files::read("docs/library/run-your-actor.md");
    let example = files::read("runtime/examples/counter.rs");
    let code = page.text.split("```rust\n").nth(1).and_then(|rest| rest.split("```").next());
    let built = |line: &&str| example.lines().any(|(_, known)| known.trim().starts_with(line));
    let code = code.expect("the page shows how to run an actor");
    let found: Vec<_> = code.lines().filter(|line| !built(line)).map(str::to_string).collect();
    assert_none("These lines of run-your-actor.md are not in counter.rs", &found);
}

#[test]
fn the_handler_in_the_manual_is_that_of_its_source() {
    const SOURCE: &str = "model/src/chain/replica/updates.rs";
    let page = files::read("docs/verification.md").text;
    let code = page.split("```rust\n").nth(1).and_then(|rest| rest.split("```").next());
    let shown: Vec<_> = code.expect("the page shows a handler").lines().map(str::trim).collect();
    let source = files::read(SOURCE).text;
    let lines: Vec<_> = source.lines().map(str::trim).filter(|it| !it.starts_with("//")).collect();
    assert!(page.contains(&format!("](../{SOURCE})")), "verification.md: link to {SOURCE}");
    let is_there = lines.windows(shown.len()).any(|lines| lines == shown);
    assert!(is_there, "verification.md: copy the excerpt from {SOURCE}, without its comments");
}
