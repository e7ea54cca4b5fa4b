//! Pins the stored format. If one of these fails, a released store would not open.

mod conversion;
mod costs;
pub(crate) mod growth;

use super::*;
use crate::testing::Store;
use crate::{Order, Rows, Table};
use std::ops::Bound::Unbounded;

fn rows(store: &Store) -> Vec<String> {
    let of = |table| {
        let rows = store.rows.scan(table, Unbounded, Unbounded, Order::Ascending, usize::MAX);
        rows.into_iter().map(move |(key, row)| {
            format!("{table:?} {} = {}", key.escape_ascii(), row.value.escape_ascii())
        })
    };
    [Table::Strings, Table::Keys, Table::Parts].into_iter().flat_map(of).collect()
}

#[test]
fn strings_deadlines_counts_and_settings_have_their_rows() {
    let mut store = Store::at(crate::Level::ONE);
    store.check(&[("SET plain v", "OK"), ("SET due w PXAT 16909060", "OK")]);
    store.check(&[("SET gone v", "OK"), ("DEL gone", "1")]);
    store.db = 3;
    store.check(&[("SET other x", "OK")]);
    store.execute(|run| run.notifications(Some(b"Kgx")));
    let expected = [
        r"Strings plain = v",
        r"Keys \x00due = \x00\x01\x00\x00\x00\x00\x01\x02\x03\x04w",
        r"Keys \x03other = \x00\x00x",
        r"Parts c\x00 = \x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01",
        r"Parts c\x03 = \x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x00",
        r"Parts d\x00\x00\x00\x00\x01\x02\x03\x04\x00due = ",
        r"Parts n = \x08A",
        r"Parts w48 = ",
    ];
    assert_eq!(rows(&store), expected);
}

#[test]
fn a_long_key_is_stored_under_its_prefix_and_hash() {
    let (mut store, key) = (Store::at(crate::Level::ONE), "k".repeat(511));
    store.run_words(&["SET", &key[..510], "v"]);
    store.run_words(&["SET", &key, "v"]);
    let (high, low) =
        (0x0b3c7f01dedaeacc77dde5d6a8b48a94_u128, 0x3fbbf76805c850a2ff9b6e9c634c266c_u128);
    let hash = [high.to_be_bytes(), low.to_be_bytes()].concat().escape_ascii().to_string();
    let expected = [
        format!("Strings {} = v", &key[..510]),
        format!(r"Keys \x00{}{hash} = \x00\x02\x00\x00\x01\xff{key}v", &key[..384]),
    ];
    assert_eq!(rows(&store), expected);
}

#[test]
fn a_collection_has_an_object_number_and_leaves_garbage() {
    let mut store = Store::at(crate::Level::ONE);
    let members: Vec<_> = (0..17).map(|number| number.to_string()).collect();
    store.run(&format!("SADD s {}", members.join(" ")));
    let object = r"\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00";
    let main = format!(r"Keys \x00s = \x03\x00{object}\x00\x00\x00\x00\x00\x00\x00\x11");
    assert!(rows(&store)[0].starts_with(&main), "{:?}", rows(&store));
    assert!(rows(&store)[1..].iter().all(|row| row.starts_with(&format!("Parts e{object}"))));
    store.run("DEL s");
    assert!(rows(&store).contains(&format!("Parts g{object} = ")));
    assert_eq!(store.element_rows(), 0);
    assert_eq!(Kind::ALL.map(|kind| kind as u8), [0, 1, 2, 3, 4, 5]);
}

/// Shows the rows that some lines leave in format 6, in hexadecimal. In a line, `a*9` stands for
/// nine letters. In a row, `61*9` stands for nine equal bytes.
fn packed_rows(lines: &str) -> String {
    let mut store = Store::newest();
    for line in lines.split("; ") {
        let word = |word: &str| match word.split_once('*') {
            Some((letter, count)) => letter.repeat(count.parse().unwrap()),
            None => word.to_string(),
        };
        store.run_words(&Vec::from_iter(line.split(' ').map(word)));
    }
    let hex = |bytes: &[u8]| {
        String::from_iter(bytes.chunk_by(u8::eq).map(|same| match same.len() {
            len @ ..5 => format!("{:02x}", same[0]).repeat(len),
            len => format!(" {:02x}*{len} ", same[0]),
        }))
    };
    let mut text = format!("> {lines}\n");
    for table in [Table::Strings, Table::Keys, Table::Parts] {
        let mut rows = store.rows.scan(table, Unbounded, Unbounded, Order::Ascending, 99);
        // The batch's time belongs to no key. The tests of the clock check its row.
        rows.retain(|(key, _)| (table, &**key) != (Table::Parts, super::TIME_ROW));
        for (key, row) in rows {
            text += format!("{table:?} {} = {}", hex(&key), hex(&row.value)).trim_end();
            text += "\n";
        }
    }
    text
}

#[test]
fn packed_keys_have_their_rows() {
    let golden = include_str!("tests/packed.txt");
    let found =
        String::from_iter(golden.lines().filter_map(|it| it.strip_prefix("> ")).map(packed_rows));
    assert!(found == golden, "the rows are now:\n{found}");
}
