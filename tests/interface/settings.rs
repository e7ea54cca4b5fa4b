//! The keys of the cluster file under all their names, and the kinds of value that each takes.
//!
//! The program lists the known keys when it refuses an unknown one.

use super::Found;
use crate::harness::chainring;

const VALUES: [(&str, &str); 6] = [
    ("integer", "1"),
    ("boolean", "true"),
    ("list", "[]"),
    ("text", "'text'"),
    ("duration", "'1s'"),
    ("size", "'1MiB'"),
];

/// Returns the error for a cluster file, which is never complete here.
fn error(text: &str) -> String {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    let out = chainring().args(["status", "--config"]).arg(file.path()).output().unwrap();
    String::from_utf8(out.stderr).expect("text")
}

/// Lists the names that the program expects in place of `unknown` in this file.
fn expected(text: &str) -> Vec<String> {
    let error = error(text);
    let (_, names) = error.split_once("`unknown`, expected").unwrap_or_default();
    names.split('`').skip(1).step_by(2).map(str::to_string).collect()
}

fn add_key(found: &mut Found, table: &str, key: &str) {
    let mut add = |rest: &str| found.add(format!("{table} {key}{rest}").trim_start());
    add("");
    for (kind, value) in VALUES {
        if error(&format!("{table}\n{key} = {value}")).contains("missing field") {
            add(&format!(": {kind}"));
            if kind == "text" {
                break;
            }
        }
    }
    for value in ["'unknown'", "['unknown']"] {
        let names = expected(&format!("{table}\n{key} = {value}"));
        names.iter().for_each(|name| add(&format!(" = {name}")));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn released_settings_are_there() {
    let mut found = Found::new("setting");
    for name in expected("unknown = 0") {
        let tables = [format!("[{name}]"), format!("[[{name}]]")];
        let tables = tables.map(|table| (expected(&format!("{table}\nunknown = 0")), table));
        // TOML can also write a choice between names as a table.
        let is_choice = !expected(&format!("{name} = 'unknown'")).is_empty();
        match tables.iter().find(|(keys, _)| !keys.is_empty() && !is_choice) {
            Some((keys, table)) => keys.iter().for_each(|key| add_key(&mut found, table, key)),
            None => add_key(&mut found, "", &name),
        }
    }
    found.assert_all_is_there();
}
