//! Tells from the written rows which thresholds of the stored layout the sequences have crossed.

use chainring_commands::Table;

/// The shapes that a run must reach. A number is the height of the first tree.
pub const EXPECTED: &str = "string in one chunk, string in chunks, detached subtree, garbage, \
    element in pieces, old list, mixed list, list 0, list 1, list 2, old hash, mixed hash, hash 0, \
    hash 1, hash 2, old set, mixed set, set 0, set 1, set 2, old zset, mixed zset, zset 0, zset 1, \
    zset 2, old stream, mixed stream, stream 0, stream 1, stream 2";

pub fn shapes(table: Table, key: &[u8], row: &[u8]) -> Vec<String> {
    match (table, key) {
        (Table::Keys, _) => of_main_row(row),
        (Table::Parts, [b'g', ..]) => vec!["garbage".into()],
        (Table::Parts, [b'h', ..]) => vec!["detached subtree".into()],
        (Table::Parts, [b'p', ..]) if row.len() == 256 << 10 => vec!["element in pieces".into()],
        _ => Vec::new(),
    }
}

fn of_main_row(row: &[u8]) -> Vec<String> {
    let kind = ["string", "list", "hash", "set", "zset", "stream"][usize::from(row[0])];
    let [has_deadline, has_name, is_packed, has_fields] = [1, 2, 4, 8].map(|it| row[1] & it != 0);
    if has_name {
        return Vec::new();
    }
    if !is_packed {
        return vec![format!("old {kind}")];
    }
    let mut rest = &row[14 + 8 * (usize::from(has_deadline) + usize::from(has_fields))..];
    if kind == "string" {
        let is_one = *rest <= 20_416_u64.to_be_bytes()[..];
        return vec![format!("string in {}", if is_one { "one chunk" } else { "chunks" })];
    }
    let [in_rows, in_trees, _, own_bytes] = [(); 4].map(|()| varint(&mut rest));
    rest = &rest[own_bytes..];
    if matches!(kind, "hash" | "set") {
        varint(&mut rest);
    }
    let kind = if has_fields { "expiring hash" } else { kind };
    let height = (varint(&mut rest) > 0).then(|| format!("{kind} {}", rest[0]));
    height
        .into_iter()
        .chain((in_rows > 0 && in_trees > 0).then(|| format!("mixed {kind}")))
        .collect()
}

fn varint(rest: &mut &[u8]) -> usize {
    let byte = usize::from(*rest.split_off_first().expect("a varint"));
    if byte < 128 { byte } else { byte - 128 + 128 * varint(rest) }
}
