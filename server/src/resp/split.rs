//! Splits `MGET`, `MSET`, `DEL` and `EXISTS` into one command per key. This is needed on a ring,
//! and when the keys span several chains or, at feature level 1, are too many for one batch.

pub(super) mod compat;
mod tally;

pub(super) use tally::Tally;

use super::item::Item;
use super::mode::Mode;
use super::ring;
use super::words::check_length;
use chainring_commands::{Fact, Reply, Spec};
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

/// A multi-key command that is split into one part per key.
pub(super) struct Split {
    pub(super) kind: Kind,
    pub(super) parts: Vec<Part>,
    /// Encodes one part as an [`Item`]. An `Item` uses more memory than a part, so this is called
    /// only when the queue has room.
    pub(super) item: Box<dyn Fn(Part) -> Item + Send>,
}

impl Kind {
    /// Returns the kind of a command, or `None` if it cannot be split.
    pub(super) fn of(spec: &Spec) -> Option<Kind> {
        let kinds = [
            (Fact::GetsEach, Kind::Get),
            (Fact::CountsEach, Kind::Exists),
            (Fact::SetsEach, Kind::Set),
            (Fact::DeletesEach, Kind::Delete),
        ];
        kinds.into_iter().find_map(|(fact, kind)| spec.has(fact).then_some(kind))
    }

    pub(super) fn is_read(self) -> bool {
        matches!(self, Kind::Get | Kind::Exists)
    }
}

impl Split {
    /// Returns `None` for a custom `Service`, whose commands make their own parts.
    pub(super) fn new(
        mode: &Mode,
        kind: Kind,
        db: u8,
        reads: Reads,
        parts: Vec<Part>,
    ) -> Option<Self> {
        let (executor, mode) = (mode.executor()?.clone(), mode.clone());
        let reads = kind.is_read().then_some(reads);
        let name: &[u8] = match kind {
            Kind::Get => b"MGET", // unlike GET, it takes a key of any type
            Kind::Exists => b"EXISTS",
            Kind::Set => b"SET",
            Kind::Delete => b"DEL",
        };
        let item = move |(key, value): Part| {
            let (node, words) = (executor.node(), [name, &key].into_iter().chain(value.as_deref()));
            // The connection finds the chain of a part when it queues it.
            let item = Item::new(0, reads, |run| run.command(db, words, false, 0));
            // On a ring, every command transfers the stored value between nodes.
            let moves_value = kind == Kind::Get || mode.is_ring();
            let stored = if moves_value { node.size_hint(&key) } else { 0 };
            let key = ring::register(&mode, once((db, &key[..]))).unwrap_or_default();
            Item { key, stored, ..item }
        };
        Some(Split { kind, parts, item: Box::new(item) })
    }
}

/// Splits a command into per-key parts. Refuses the whole command if any part is certain to be
/// refused, also because `full` gives a reason not to store its key.
pub(super) fn parts(
    kind: Kind,
    words: &[&[u8]],
    full: &dyn Fn(&Key) -> Option<String>,
    (longest_key, longest_value): (usize, usize),
) -> Result<Vec<Part>, Reply> {
    let parts: Vec<Part> = if kind == Kind::Set {
        let (pairs, []) = words[1..].as_chunks::<2>() else {
            return Err(Reply::error("ERR wrong number of arguments for 'mset' command"));
        };
        // Keep only the last value of a repeated key: no client may see a value that the same
        // `MSET` overwrites.
        let mut seen = HashSet::new();
        let last: Vec<_> = pairs.iter().rev().filter(|[key, _]| seen.insert(*key)).collect();
        last.into_iter().rev().map(|&[key, value]| (key.into(), Some(value.into()))).collect()
    } else {
        words[1..].iter().map(|&key| (key.into(), None)).collect()
    };
    for (key, value) in &parts {
        check_length("key", key, longest_key)?;
        if let Some(value) = value {
            check_length("value", value, longest_value)?;
            check_space(full(key))?;
        }
    }
    Ok(parts)
}

/// Refuses to add data if there is a reason why the disk is nearly full.
pub(super) fn check_space(full: Option<String>) -> Result<(), Reply> {
    let refusal = |why| Reply::Error(format!("OOM command not allowed while {why}").into());
    full.map(refusal).map_or(Ok(()), Err)
}
