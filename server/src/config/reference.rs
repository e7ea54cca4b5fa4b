//! The tables of docs/configuration.md: every key of the cluster file.
//!
//! Defaults and older names come from the code. Tests compare the keys with the parser's, and the
//! last two columns with what nodes compare and reload. With `UPDATE=1`, the first test writes the
//! tables into the page.

mod keys;

use super::hints::TABLES;
use super::names::ALIASES;
use super::{Cluster, File, Tuning};
use std::collections::BTreeSet;
use std::fmt::Write;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/configuration.md");

/// Everything after this line of the page is generated.
const MARK: &str =
    "<!-- Generated from server/src/config/reference/keys.rs by `cargo xtask regen`. -->\n";

/// A table of the cluster file.
struct Table {
    /// As in the file; empty for the keys at the top.
    header: &'static str,
    about: &'static str,
    keys: Vec<Key>,
}

/// A key of the cluster file.
struct Key {
    name: &'static str,
    kind: &'static str,
    default: String,
    agree: Agree,
    change: Change,
    /// A valid value that is not the default; empty where a key cannot change alone.
    other: &'static str,
    meaning: &'static str,
}

/// Whether the files of all nodes need the same value.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Agree {
    /// The cluster does not work otherwise.
    Must,
    /// `status` reports a difference.
    Should,
    No,
}

/// When a new value takes effect.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Change {
    Live,
    Restart,
    /// As `Restart`, and until then a node does not pick up nodes that join.
    RestartFirst,
    /// When all nodes are stopped and started again.
    FullStop,
    Never,
}

/// A file with only what is required, or with one more key.
fn file(protocol: &str, header: &str, line: &str) -> String {
    let mut file: toml::Table = format!(
        "cluster = 1\nprotocol = '{protocol}'\ntls = {{ certificate = 'c', key = 'k' }}\n\
         user = [{{ name = 'default' }}]\nnode = [{{ id = 1, udp = '127.0.0.1:1', \
         resp = '127.0.0.1:2', replica = 0, gateway = 1, listener = 2 }}, {{ id = 2, \
         udp = '127.0.0.1:3', resp = '127.0.0.1:4', replica = 3, gateway = 4, listener = 5 }}]"
    )
    .parse()
    .unwrap();
    let table = match header.trim_matches(['[', ']']) {
        "" => &mut file,
        name => match file.entry(name).or_insert(toml::Table::new().into()) {
            toml::Value::Array(all) => all[0].as_table_mut().unwrap(),
            one => one.as_table_mut().unwrap(),
        },
    };
    table.extend(line.parse::<toml::Table>().unwrap());
    file.to_string()
}

/// The older name of a key or a table.
fn older(plain: &str) -> Option<&'static str> {
    ALIASES.iter().find(|alias| alias.plain == plain).map(|alias| alias.older)
}

fn tables() -> String {
    let mut page = String::new();
    for Table { header, about, keys } in keys::all() {
        let title = if header.is_empty() { "Top level".into() } else { format!("`{header}`") };
        let name = older(header.trim_matches(['[', ']']));
        let name =
            name.map(|older| format!("\nIts older name is `[{older}]`.")).unwrap_or_default();
        write!(page, "\n## {title}\n\n{about}{name}\n\n").unwrap();
        page += "| key | type | default | meaning | must agree | change |\n";
        page += "|---|---|---|---|---|---|\n";
        for Key { name, kind, default, agree, change, meaning, .. } in keys {
            let older = older(name).map(|older| format!(" (older: `{older}`)")).unwrap_or_default();
            let agree = match agree {
                Agree::Must => "yes",
                Agree::Should => "should",
                Agree::No => "no",
            };
            let change = match change {
                Change::Live => "live",
                Change::Restart | Change::RestartFirst => "restart",
                Change::FullStop => "full stop",
                Change::Never => "never",
            };
            let row = [&format!("`{name}`{older}"), kind, &default, meaning, agree, change];
            writeln!(page, "| {} |", row.join(" | ")).unwrap();
        }
    }
    page
}

#[test]
fn the_page_has_the_tables() {
    let page = std::fs::read_to_string(PAGE).unwrap();
    let (prose, _) = page.split_once(MARK).expect("the page says where its tables begin");
    let fresh = format!("{prose}{MARK}{}", tables());
    if std::env::var_os("UPDATE").is_some() {
        return std::fs::write(PAGE, fresh).unwrap();
    }
    assert!(page == fresh, "docs/configuration.md is stale: run `cargo xtask regen`");
}

#[test]
fn the_tables_have_exactly_the_keys_that_are_read() {
    let all = keys::all();
    assert_eq!(all.iter().map(|table| table.header).collect::<Vec<_>>(), TABLES);
    for Table { header, keys, .. } in &all {
        // The parser lists the names that it expects.
        let error = toml::from_str::<File>(&format!("{header}\nno-such-key = 0")).err().unwrap();
        let read: BTreeSet<_> = error.message().split('`').skip(3).step_by(2).collect();
        let mut listed: BTreeSet<_> = keys.iter().map(|key| key.name).collect();
        if header.is_empty() {
            listed.extend(TABLES[1..].iter().map(|table| table.trim_matches(['[', ']'])));
        }
        listed.extend(listed.clone().into_iter().filter_map(older));
        assert_eq!(listed, read, "the keys of `{header}`");
    }
}

#[test]
fn the_tables_say_what_nodes_compare_and_reload() {
    for Table { header, keys, .. } in keys::all() {
        let protocol = if header == "[ring]" { "ring" } else { "chain" };
        let first = if header == "[ring]" { "on-quorum-loss = 'force-remove'" } else { "" };
        for Key { name, agree, change, other, .. } in keys.iter().filter(|it| !it.other.is_empty())
        {
            let line = format!("{name} = {other}");
            let lines = if *name == "on-quorum-loss" { line } else { format!("{first}\n{line}") };
            let texts = [file(protocol, header, first), file(protocol, header, &lines)];
            let [old, new] = texts.each_ref().map(|text| Cluster::parse(text).unwrap());
            let [old_tuning, new_tuning] = texts.each_ref().map(|it| Tuning::parse(it).unwrap());
            assert!(old != new || old_tuning != new_tuning, "{name} = {other} is the default");
            let found = if old.wire_number() != new.wire_number() || old.sealed != new.sealed {
                Agree::Must
            } else if old.settings() != new.settings() {
                Agree::Should
            } else {
                Agree::No
            };
            assert_eq!(found, *agree, "{name}");
            let is_taken = matches!(change, Change::Live | Change::Restart);
            assert_eq!(old.changes(&new).is_ok(), is_taken, "{name}");
        }
    }
}
