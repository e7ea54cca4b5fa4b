//! Checks that a learner saves what its pages and changes give, with the steps of `copy` for its
//! data and those of `slots` for its deduplication table.
//!
//! A learner that asks to resume has installed a transfer in which no message is sent. The tail's
//! answer installs the next one, in which it resumes or begins anew.

use super::ReplicaCall;
use super::copy::{self, Held, LATER, NODE, OWN, OneKey, Place, Progress, deleted_at, written_at};
use super::fields::Fields;
use super::slots::{self, recorded};
use crate::refinement::{Broken, Steps, Verdict};
use chainring_model::chain::encoding::DIVERGED;
use chainring_model::chain::msg::{Caught, Fetch, Resume, Rows};
use chainring_model::chain::{Cursor, Key, Message, Row, Transfer};
use chainring_model::kv::Table;
use std::collections::{BTreeMap, BTreeSet};

/// Number of rows, from the first of each table, in which each save is checked for a write that the
/// call's message does not explain.
const WATCHED_ROWS: usize = 4;

/// A step of `copy`, with the arguments that are the same for all keys.
#[derive(Clone, Copy)]
enum Step<'a> {
    Install { resumes: bool },
    Page(&'a Rows),
    Change { since: u64, index: u64, at: u64 },
    Apply,
    Sweep,
}

/// A call, and the fields that the specifications give after the steps so far.
struct Learner<'a> {
    call: &'a ReplicaCall<'a>,
    progress: Progress,
    /// The keys that the call concerns.
    rows: BTreeMap<Key, Held>,
    steps: &'a mut Steps,
}

/// Checks what a call does to a copy, and what it tells a tail about one.
pub(super) fn check(call: &ReplicaCall<'_>, steps: &mut Steps) -> Verdict {
    let ReplicaCall { before, after, received, .. } = call;
    call.sent().try_for_each(|msg| check_sent(call, msg, steps.of("copy")))?;
    // A member whose rows are damaged stops, until it deletes them as a learner.
    if transfer(before).or(transfer(after)).is_none() || after.transfer == Some(DIVERGED) {
        return Ok(());
    }
    steps.of("copy").need("a learner saves what it changes", call.has_saved_all)?;
    let has_rows = matches!(received, Some(Message::Rows(_) | Message::Changes(_)));
    steps.need("it saves a message's rows together", !has_rows || call.new_stores.len() == 1)?;
    let progress = Progress::of(before, call.old_store);
    let mut learner = Learner { call, progress, rows: BTreeMap::new(), steps };
    if call.saved.is_none() {
        return learner.compare_progress();
    }
    match received {
        Some(Message::Rows(page)) => learner.take(Step::Page(page), &page.rows)?,
        Some(Message::Changes(changes)) => {
            let (since, at) = (changes.since, copy::read_at(changes));
            for (index, change) in (changes.from..).zip(&changes.changes) {
                learner.take(Step::Change { since, index, at }, change)?;
                let retained = call.store.row(&Key::Log(index)).map(|row| (Key::Log(index), row));
                let is_sent = retained.is_none_or(|row| change.contains(&row));
                learner
                    .steps
                    .of("copy")
                    .need("it retains an entry as its tail sent it", is_sent)?;
            }
        }
        _ if transfer(after).is_some() && transfer(after) != transfer(before) => {
            let resumes = Progress::of(after, call.store).cursor.is_none();
            learner.take(Step::Install { resumes }, &[])?;
        }
        // One step stands for all entries, since `entries` compares their rows.
        _ if after.committed > learner.progress.committed => {
            learner.take(Step::Apply, &[])?;
            learner.progress.committed = after.committed;
            return learner.compare_progress();
        }
        _ => {}
    }
    learner.compare_progress()?;
    learner.compare_rows()
}

/// Returns the transfer of a learner: its epoch, and whether messages are sent in it.
fn transfer(fields: &Fields) -> Option<(u64, bool)> {
    let Some(Transfer::Learning { since, place }) = &fields.transfer else { return None };
    Some((*since, *place != Cursor::Resuming))
}

/// Checks that a message says of a copy only what the replica has saved.
fn check_sent(call: &ReplicaCall<'_>, msg: &Message, steps: &Steps) -> Verdict {
    let is_at = |since: &u64, place| {
        call.after.transfer == Some(Transfer::Learning { since: *since, place })
    };
    let is_specified = match msg {
        Message::Fetch(Fetch { since, after }) => is_at(since, Cursor::After(after.clone())),
        Message::Caught(Caught { since, done: true, .. }) => is_at(since, Cursor::Done),
        Message::Resume(Resume { upto, last, .. }) => call.request_at(*upto) == Some(*last),
        _ => true,
    };
    if is_specified { Ok(()) } else { Err(steps.unsent(msg)) }
}

impl Learner<'_> {
    /// Takes a step for each key of the `sent` rows, and for the others that it may change.
    fn take(&mut self, step: Step<'_>, sent: &[(Key, Row)]) -> Verdict {
        let next = self.run(step, (Place::End, &Held::default()), None)?.progress();
        let mut others = match step {
            Step::Install { .. } | Step::Page(_) => self.watched(),
            Step::Change { .. } | Step::Apply | Step::Sweep => BTreeSet::new(),
        };
        for (key, row) in sent {
            let key = copy::row_key(key);
            others.remove(&key);
            self.follow(step, key, Some(row))?;
        }
        others.into_iter().try_for_each(|key| self.follow(step, key, None))?;
        self.progress = next;
        Ok(())
    }

    /// Takes a step for one key, and keeps what the key then has.
    fn follow(&mut self, step: Step<'_>, key: Key, sent: Option<&Row>) -> Verdict {
        if !matches!(key, Key::Data(_) | Key::Lane(..)) {
            return Ok(());
        }
        let mut held = self.specified(&key);
        if matches!(key, Key::Data(_)) {
            let one = self.run(step, (Place::At(key.clone()), &held), sent)?;
            // An index stands for the value that its entry writes.
            let index = one.value(one.state.row[NODE]);
            let rows = [sent, held.row.as_ref()].into_iter().flatten();
            let row = rows.filter(|_| index.is_some()).find(|it| written_at(Some(it)) == index);
            held = Held { row: row.cloned(), tombstone: one.value(one.state.tombstone[NODE]) };
        } else {
            let own = (&self.progress, recorded(held.row.as_ref()));
            let is_replaced = match step {
                Step::Page(page) => {
                    slots::take_page(own, (page.committed, recorded(sent)), self.steps)?
                }
                Step::Change { index, .. } => {
                    slots::take_change(own, (index, recorded(sent)), self.steps)?
                }
                Step::Install { resumes } => !resumes,
                Step::Apply | Step::Sweep => false,
            };
            if is_replaced {
                held.row = sent.cloned();
            }
        }
        self.rows.insert(key, held);
        Ok(())
    }

    /// Runs a step of `copy` for one key. `sent` is the key's row or tombstone in the message.
    fn run(
        &mut self,
        step: Step<'_>,
        key: (Place, &Held),
        sent: Option<&Row>,
    ) -> Result<OneKey, Broken> {
        let ReplicaCall { id, before, after, store, .. } = self.call;
        let row = written_at(sent);
        let learns = |fields: &Fields, since: u64| {
            fields.view.learner == Some((*id, since)) && transfer(fields).unzip().0 == Some(since)
        };
        let receive = |one: &mut OneKey, since: u64, at: u64| {
            if learns(before, since) && before.resumes_at.is_none() {
                (one.state.learner[OWN], one.state.read_at[OWN]) = (NODE, one.index(at));
            }
            (one.index(at), one.index(row))
        };
        let (name, result, one) = match step {
            Step::Install { resumes } => {
                let mut one = OneKey::new(&self.progress, key, &[], &[]);
                if transfer(after).is_some_and(|(since, _)| learns(after, since)) {
                    one.state.learner[LATER] = NODE;
                }
                let next = if transfer(before) < transfer(after) { LATER } else { OWN };
                ("install", one.state.install(NODE, next, resumes), one)
            }
            Step::Page(page) => {
                let drops = key.1.tombstone.is_some()
                    && matches!(&key.0, Place::At(key)
                        if Held::of(after, *store, key).tombstone.is_none());
                let (from, end) = (Place::after(page.after.as_ref()), Place::end_of(page));
                let indexes = [Some(page.committed), row];
                let mut one = OneKey::new(&self.progress, key, &indexes, &[&from, &end]);
                let (at, row) = receive(&mut one, page.since, page.committed);
                let (from, end) = (one.place(&from), one.place(&end));
                one.state.page[(OWN, from, at)] = !self.call.reads_ahead;
                one.state.shown[(at, row)] = true;
                ("take_page", one.state.take_page(NODE, from, end, at, row, drops), one)
            }
            Step::Change { since, index, at } => {
                let (at, omits) = (sent.and_then(deleted_at).unwrap_or(at), sent.is_none());
                let mut one = OneKey::new(&self.progress, key, &[Some(index), Some(at), row], &[]);
                let ((at, row), index) = (receive(&mut one, since, at), one.index(index));
                one.state.omitted[(index, at)] = omits;
                one.state.change[(index, at, row)] = !omits;
                ("take_change", one.state.take_change(NODE, index, at, row, omits), one)
            }
            Step::Apply => {
                let next = Some(self.progress.committed + 1);
                let mut one = OneKey::new(&self.progress, key, &[next], &[]);
                let next = one.index(next);
                ("apply", one.state.apply(NODE, next), one)
            }
            Step::Sweep => {
                let mut one = OneKey::new(&self.progress, key, &[], &[]);
                ("sweep", one.state.sweep(NODE), one)
            }
        };
        self.steps.of("copy").take_once(name, result)?;
        Ok(one)
    }

    /// Returns what a key has after the steps so far.
    fn specified(&self, key: &Key) -> Held {
        let old = || Held::of(&self.call.before, self.call.old_store, key);
        self.rows.get(key).cloned().unwrap_or_else(old)
    }

    /// Lists the first keys of each table, before and after the call. So they also show whether a
    /// learner has left any of its old rows.
    fn watched(&self) -> BTreeSet<Key> {
        let keys = [self.call.old_store, self.call.store].into_iter().flat_map(|store| {
            store.copied_keys(None, WATCHED_ROWS).into_iter().chain(store.tombstones(WATCHED_ROWS))
        });
        keys.map(|key| copy::row_key(&key)).collect()
    }

    fn compare_progress(&mut self) -> Verdict {
        let Learner { call, progress, steps, .. } = self;
        let actual = Progress::of(&call.after, call.store);
        steps.of("copy").same("cursor", &progress.cursor, &actual.cursor)?;
        steps.same("committed", progress.committed, actual.committed)?;
        // A replica without a machine has only operations on single keys, and keeps no such index.
        if call.machine.is_none() {
            return Ok(());
        }
        let [specified, saved] = [&*progress, &actual].map(|it| it.consistent_at.max(it.committed));
        steps.same("consistent_at", specified, saved)?;
        let one = OneKey::new(progress, (Place::End, &Held::default()), &[], &[]);
        let claims = call.is_whole && transfer(&call.after).is_some();
        steps.need("a learner counts as whole only if it is", !claims || one.state.is_whole(NODE))
    }

    /// Compares the rows, the tombstones and the number of keys.
    fn compare_rows(&mut self) -> Verdict {
        let ReplicaCall { before, after, store, old_store, .. } = self.call;
        let keys: BTreeSet<_> =
            self.watched().into_iter().chain(self.rows.keys().cloned()).collect();
        let mut added = 0;
        for key in &keys {
            let actual = Held::of(after, *store, key);
            if actual.tombstone.is_none() && self.specified(key).tombstone.is_some() {
                self.follow(Step::Sweep, key.clone(), None)?;
            }
            let specified = self.specified(key);
            self.steps.of(if matches!(key, Key::Data(_)) { "copy" } else { "slots" });
            self.steps.same("a copied row", (key, &specified), (key, &actual))?;
            if matches!(key, Key::Data(key) if key.table() != Table::Parts) {
                let old = Held::of(before, *old_store, key);
                added += i64::from(actual.row.is_some()) - i64::from(old.row.is_some());
            }
        }
        let is_empty = self.progress.cursor == Some(Place::Start);
        let [old, new] = [old_store, store].map(|store| store.commit().unwrap_or_default().1);
        let count = if is_empty { 0 } else { old.saturating_add_signed(added) };
        self.steps.of("copy").same("the number of keys", [count; 2], [new, self.call.rows.keys()])
    }
}
