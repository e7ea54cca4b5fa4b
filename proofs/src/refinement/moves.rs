//! Checks the moves in real chains' committed entries against [`chainring_spec::moves`].
//!
//! That specification has a whole chain as one actor, so a single handler call says too little.
//! This module collects what the entries of both chains do to each key of a move, and `key.rs` runs
//! the specification's steps for that key. The specification's row is the key's main row.

mod key;

use chainring_commands::Table;
use chainring_commands::internal::entry_rows::{EntryRows, KeyId, Present};
use chainring_commands::move_state::{Ownership, Plan, Role};
use chainring_model::chain::Entry;
use chainring_model::kv::{self, OpId};
use key::{Applied, Change, Course, History, Stop};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display, Formatter};

/// Collects the committed entries of all chains, in any order and any number of times.
#[derive(Default)]
pub struct MoveCheck {
    chains: BTreeMap<u32, Chain>,
    moves: BTreeMap<u32, Move>,
}

/// How much of the moves has followed the specification.
#[derive(Clone, Copy, Debug, Default, PartialEq, serde::Serialize)]
pub struct CheckedMoves {
    /// The moves that were checked.
    pub moves: usize,
    /// Their keys that were checked.
    pub keys: usize,
    /// Their keys whose target fell too far behind for the specification's few indexes.
    pub busy_keys: usize,
    /// The moves of which entries may be missing, also at the end of a trace or by a recovery.
    pub other_moves: usize,
}

/// A chain after the first entries of its log.
#[derive(Default)]
struct Chain {
    /// The operation of each entry so far.
    log: Vec<OpId>,
    /// The entries after a gap, by index.
    early: BTreeMap<u64, (OpId, EntryRows)>,
    /// Whether two entries had one index, or one could not be decoded.
    is_unknown: bool,
    keys: BTreeMap<KeyId, Present>,
    ownership: Option<Ownership>,
    /// The last move that the chain has begun or opened.
    last_move: u32,
    /// The first note that the chain has not applied in full, as a target.
    position: u64,
}

struct Move {
    plan: Plan,
    course: Course,
    keys: BTreeMap<KeyId, History>,
}

impl MoveCheck {
    /// Adds an entry that a replica has committed. `chain` only tells the chains apart.
    pub fn add(&mut self, chain: u32, index: u64, entry: &Entry) {
        let own = self.chains.entry(chain).or_default();
        let logged = own.log.get(index as usize - 1);
        if let Some(known) = logged.or(own.early.get(&index).map(|(id, _)| id)) {
            own.is_unknown |= *known != entry.id;
            return;
        }
        let rows = decode(entry);
        own.is_unknown |= rows.is_none();
        own.early.insert(index, (entry.id, rows.unwrap_or_default()));
        while let Some((id, rows)) = own.early.remove(&(own.log.len() as u64 + 1)) {
            own.log.push(id);
            own.apply(rows, &mut self.moves);
        }
    }

    /// Runs the specification for each key of each move.
    ///
    /// # Errors
    /// Describes the first key that does not follow it.
    pub fn check(&self) -> Result<CheckedMoves, String> {
        let whole = self.chains.values().filter(|it| !it.is_unknown && it.early.is_empty());
        let known: Vec<u32> = whole.filter_map(|it| Some(it.ownership.as_ref()?.chain)).collect();
        let is_known = |chain: u32| known.contains(&chain);
        let after_gaps = self.chains.values().flat_map(Chain::moves_after_gap);
        let unread: BTreeSet<_> = after_gaps.filter(|it| !self.moves.contains_key(it)).collect();
        let mut checked = CheckedMoves { other_moves: unread.len(), ..CheckedMoves::default() };
        for (number, Move { plan, course, keys }) in &self.moves {
            if !is_known(plan.source) || !is_known(plan.target) || !course.can_be_checked() {
                checked.other_moves += 1;
                continue;
            }
            checked.moves += 1;
            for (id, history) in keys {
                match key::check(course, history) {
                    Ok(()) => checked.keys += 1,
                    Err(Stop::TooLong) => checked.busy_keys += 1,
                    Err(Stop::Breaks(rule)) => {
                        return Err(format!(
                            "in move {number}, the key `{}` of database {} breaks the rule “{rule}”",
                            id[1..].escape_ascii(),
                            id[0]
                        ));
                    }
                }
            }
        }
        Ok(checked)
    }
}

/// Decodes the writes of a batch. Nodes send no other writes.
fn decode(entry: &Entry) -> Option<EntryRows> {
    let mut rows = EntryRows::default();
    for (key, value) in &entry.op.effects()?.writes {
        let table = match key.table() {
            kv::Table::Plain => Table::Strings,
            kv::Table::Keys => Table::Keys,
            _ => Table::Parts,
        };
        rows.add(table, key, value.as_deref())?;
    }
    Some(rows)
}

impl Chain {
    /// Returns the numbers of the moves that occur in the entries after a gap.
    fn moves_after_gap(&self) -> impl Iterator<Item = u32> {
        self.early.values().filter_map(|(_, rows)| match &rows.ownership.as_ref()?.role {
            Role::Sending(plan) | Role::Sealed(plan, _) | Role::Receiving(plan) => {
                plan.copies().then(|| plan.number())
            }
            Role::Idle | Role::Erasing(_) | Role::Closed => None,
        })
    }

    /// Applies the next entry. A step of a move is the last item in its entry.
    fn apply(&mut self, mut rows: EntryRows, moves: &mut BTreeMap<u32, Move>) {
        let ownership = rows.ownership.take();
        if let Some(it) = moves.get_mut(&self.last_move) {
            // The entry that cancels a move need not note its writes.
            let cancels = ownership.as_ref().is_some_and(|it| it.role == Role::Erasing(None));
            self.record_writes(&rows, it, cancels);
        }
        for (id, present) in rows.keys {
            match present {
                Some(present) => self.keys.insert(id, present),
                None => self.keys.remove(&id),
            };
        }
        self.position = rows.progress.map_or(self.position, |it| it.position.note);
        if let Some(ownership) = ownership {
            self.record_role(&ownership, moves);
            self.ownership = Some(ownership);
        }
    }

    /// Records what an entry does to the keys of the chain's last move.
    fn record_writes(&self, rows: &EntryRows, it: &mut Move, cancels: bool) {
        let Some(ownership) = &self.ownership else { return };
        let Move { plan, keys, .. } = it;
        for (id, present) in &rows.keys {
            let Some(Present { db, name, .. }) = present.as_ref().or(self.keys.get(id)) else {
                continue;
            };
            let value = present.as_ref().map(|it| it.digest);
            if !plan.keys.has(*db, name) || cancels {
                continue;
            }
            match (&ownership.role, ownership.owns(*db, name)) {
                (Role::Sending(own), true) if own == plan => {
                    let note = rows.notes.get(id).copied();
                    keys.entry(id.clone()).or_default().add(Change { value: Some(value), note });
                }
                (Role::Sealed(own, _), false) if own == plan => {
                    keys.entry(id.clone()).or_default().is_written_while_sealed = true;
                }
                (Role::Receiving(own), false) if own == plan => {
                    let from = self.position;
                    let to = rows.progress.as_ref().map(|it| it.position.note);
                    keys.entry(id.clone()).or_default().applied.push(Applied { value, from, to });
                }
                (Role::Erasing(_), false) => {
                    keys.entry(id.clone()).or_default().erased.push(value);
                }
                _ => {}
            }
        }
        // The walk's notes, and those of a collection's other rows, come without a write.
        for (id, note) in rows.notes.iter().filter(|(id, _)| self.is_unwritten(rows, id)) {
            keys.entry(id.clone()).or_default().add(Change { value: None, note: Some(*note) });
        }
    }

    /// Returns whether an entry leaves a key's main row as it is.
    fn is_unwritten(&self, rows: &EntryRows, id: &KeyId) -> bool {
        rows.keys.get(id).is_none_or(|present| present.is_none() && !self.keys.contains_key(id))
    }

    /// Records a change of the chain's part in a move.
    fn record_role(&mut self, after: &Ownership, moves: &mut BTreeMap<u32, Move>) {
        let before = self.ownership.as_ref().map_or(&Role::Idle, |it| &it.role);
        if let (Role::Idle, Role::Sending(plan) | Role::Receiving(plan)) = (before, &after.role) {
            self.last_move = plan.number();
            if plan.copies() {
                let new =
                    || Move { plan: plan.clone(), course: Course::default(), keys: [].into() };
                self.record_start(after, moves.entry(plan.number()).or_insert_with(new));
            }
            return;
        }
        let Some(Move { course, .. }) = moves.get_mut(&self.last_move) else { return };
        match (before, &after.role) {
            (Role::Sending(_), Role::Sealed(..)) => course.is_sealed = true,
            (Role::Sending(_), Role::Erasing(_)) => course.is_cancelled = true,
            (Role::Sealed(..), Role::Erasing(Some(_))) => course.is_finished = true,
            (Role::Sealed(..), Role::Erasing(None)) => course.is_reclaimed = true,
            (Role::Receiving(_), Role::Idle) => course.is_taken = true,
            (Role::Receiving(_), Role::Erasing(_)) => course.is_discarded = true,
            _ => {}
        }
        if after.role == Role::Idle {
            self.last_move = 0;
        }
    }

    /// Records the keys that the source has at its start, or that are left over at the target.
    fn record_start(&self, ownership: &Ownership, Move { plan, course, keys }: &mut Move) {
        let is_source = ownership.chain == plan.source;
        course.is_opened |= !is_source;
        for (id, Present { db, name, digest }) in &self.keys {
            if plan.keys.has(*db, name) && ownership.owns(*db, name) == is_source {
                let history = keys.entry(id.clone()).or_default();
                let value = if is_source { &mut history.first } else { &mut history.left_over };
                *value = Some(*digest);
            }
        }
    }
}

impl Display for CheckedMoves {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let CheckedMoves { moves, keys, busy_keys, other_moves } = self;
        write!(f, "moves: {moves} checked, with {keys} keys that follow the specification")?;
        if *busy_keys > 0 {
            write!(f, "; {busy_keys} keys changed too often to be checked")?;
        }
        if *other_moves > 0 {
            write!(
                f,
                "; {other_moves} not checked, as the traces may lack entries of their chains"
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
