//! Splits `MGET`, `MSET`, `DEL` and `EXISTS` into one item for each key, where the keys are in
//! several chains or registers, or are too many for one batch.

mod tally;

pub(super) use tally::Tally;

use super::chains::Chains;
use super::item::Item;
use super::ring;
use super::service::DynService;
use super::words::check_length;
use chainring_commands::Reply;
use chainring_commands::limits::VALUE_BYTES;
use chainring_model::chain::Reads;
use chainring_model::kv::{Key, Value};
use std::collections::HashSet;
use std::iter::once;

/// The operation that a split command applies to each key.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Kind {
    Get,
    Exists,
    Set,
    Delete,
}

/// A key, and for `MSET` its value.
pub(super) type Part = (Key, Option<Value>);

/// A command that is split.
pub(super) struct Split {
    pub(super) kind: Kind,
    pub(super) parts: Vec<Part>,
    /// Makes the item of a part. Items are larger than parts, so that waits until there is room.
    pub(super) item: Box<dyn Fn(Part) -> Item + Send>,
}

impl Kind {
    /// Returns the kind of the command with this name in lower case, if it can be split.
    pub(super) fn of(name: &str) -> Option<Kind> {
        match name {
            "mget" => Some(Kind::Get),
            "exists" => Some(Kind::Exists),
            "mset" => Some(Kind::Set),
            "del" | "unlink" => Some(Kind::Delete),
            _ => None,
        }
    }

    pub(super) fn is_read(self) -> bool {
        matches!(self, Kind::Get | Kind::Exists)
    }
}

impl Split {
    pub(super) fn new(chains: &Chains, kind: Kind, db: u8, reads: Reads, parts: Vec<Part>) -> Self {
        let (chains, reads) = (chains.clone(), kind.is_read().then_some(reads));
        let name: &[u8] = match kind {
            Kind::Get => b"MGET", // unlike GET, it takes a key of any type
            Kind::Exists => b"EXISTS",
            Kind::Set => b"SET",
            Kind::Delete => b"DEL",
        };
        let item = move |(key, value): Part| {
            let (node, words) = (chains.node(), [name, &key].into_iter().chain(value.as_deref()));
            let item = Item::new(node.place(&key), reads, |run| run.command(db, words, false, 0));
            // On a ring, every command moves the stored value.
            let moves_value = kind == Kind::Get || chains.is_ring();
            let stored = if moves_value { node.size_hint(&key) } else { 0 };
            let key = ring::register(&chains, once((db, &key[..]))).unwrap_or_default();
            Item { key, stored, ..item }
        };
        Split { kind, parts, item: Box::new(item) }
    }
}

/// Returns the parts of a command. Refuses all of it if one part is sure to be refused.
pub(super) fn parts(
    kind: Kind,
    words: &[&[u8]],
    service: &dyn DynService,
    longest_key: usize,
) -> Result<Vec<Part>, Reply> {
    let parts: Vec<Part> = if kind == Kind::Set {
        let (pairs, []) = words[1..].as_chunks::<2>() else {
            return Err(Reply::error("ERR wrong number of arguments for 'mset' command"));
        };
        // No client may see a value that the same command overwrites.
        let mut seen = HashSet::new();
        let last: Vec<_> = pairs.iter().rev().filter(|[key, _]| seen.insert(*key)).collect();
        last.into_iter().rev().map(|&[key, value]| (key.into(), Some(value.into()))).collect()
    } else {
        words[1..].iter().map(|&key| (key.into(), None)).collect()
    };
    for (key, value) in &parts {
        check_length("key", key, longest_key)?;
        if let Some(value) = value {
            check_length("value", value, VALUE_BYTES)?;
            check_space(service, key)?;
        }
    }
    Ok(parts)
}

/// Refuses to add data under a key whose disk is nearly full.
pub(super) fn check_space(service: &dyn DynService, key: &Key) -> Result<(), Reply> {
    let refusal = |why| Reply::Error(format!("OOM command not allowed while {why}").into());
    service.full(key).map(refusal).map_or(Ok(()), Err)
}
