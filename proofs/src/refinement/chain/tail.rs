//! Checks the pages and changes that a tail sends against its committed rows, with the steps of
//! `copy` for its data and those of `slots` for its deduplication table.

use super::ReplicaCall;
use super::copy::{self, Held, NODE, OWN, OneKey, Place, Progress, deleted_at, written_at};
use super::entries::names;
use super::slots::{self, recorded, slot};
use crate::refinement::{Broken, Steps, Verdict};
use chainring_model::chain::msg::{Changes, Resumed, Rows};
use chainring_model::chain::{Key, Message, Row};
use std::collections::{BTreeMap, BTreeSet};

/// A call that sends a learner something.
struct Tail<'a> {
    call: &'a ReplicaCall<'a>,
    progress: Progress,
    steps: &'a mut Steps,
}

/// Checks the messages of a call that are for a learner.
pub(super) fn check(call: &ReplicaCall<'_>, steps: &mut Steps) -> Verdict {
    let progress = || Progress::of(&call.after, call.store);
    for msg in call.sent() {
        match (msg, &call.received) {
            (Message::Rows(page), _) => {
                Tail { call, progress: progress(), steps }.check_page(page)?
            }
            (Message::Changes(it), _) => {
                Tail { call, progress: progress(), steps }.check_changes(it)?
            }
            (Message::Resumed(Resumed { goes_on: true, .. }), Some(Message::Resume(asked))) => {
                let is_same = call.request_at(asked.upto) == Some(asked.last);
                steps.of("copy").need("a learner resumes only from the same history", is_same)?;
            }
            _ => {}
        }
    }
    Ok(())
}

impl Tail<'_> {
    /// Checks each row of a page, and each stored row of its range. Reads no more keys of a table
    /// than it takes to find one that is left out.
    fn check_page(&mut self, page: &Rows) -> Verdict {
        if !self.send_page(page, (Place::End, &Held::default()), None)? {
            return Err(self.steps.unsent(page));
        }
        let end = Place::end_of(page);
        let stored = self.call.store.copied_keys(page.after.as_ref(), page.rows.len() + 1);
        let covered = stored.iter().filter(|key| Place::At((*key).clone()) <= end);
        let mut keys: BTreeMap<_, _> = covered.map(|key| (key, None)).collect();
        keys.extend(page.rows.iter().map(|(key, row)| (key, Some(row))));
        for (key, sent) in keys {
            let held = self.held(key);
            let is_sent = if matches!(key, Key::Lane(..)) {
                let own = (&self.progress, recorded(held.row.as_ref()));
                slots::send_page(own, (page.committed, recorded(sent)), self.steps)?
            } else {
                self.send_page(page, (Place::At(key.clone()), &held), written_at(sent))?
            };
            // A specification knows only which entry or request a row is of.
            if !is_sent || held.row.as_ref() != sent {
                return Err(self.steps.differs("a row of a page", &(key, held.row), &(key, sent)));
            }
        }
        Ok(())
    }

    /// Takes `send_page` for one key. Returns whether the page may show the row `sent`.
    fn send_page(
        &mut self,
        page: &Rows,
        key: (Place, &Held),
        sent: Option<u64>,
    ) -> Result<bool, Broken> {
        let after = Place::after(page.after.as_ref());
        let mut one = self.load(key, &[Some(page.committed), sent], &[&after]);
        let (after, at, sent) = (one.place(&after), one.index(page.committed), one.index(sent));
        one.state.fetch[(OWN, after)] = matches!(&self.call.received, Some(Message::Fetch(asked))
            if (asked.since, &asked.after) == (page.since, &page.after));
        let is_answer =
            !(self.call.reads_ahead && matches!(self.call.received, Some(Message::ReadAhead(_))));
        self.steps
            .of("copy")
            .take_once("send_page", one.state.send_page(NODE, after, is_answer))?;
        Ok((one.state.page[(OWN, after, at)] || !is_answer) && one.state.shown[(at, sent)])
    }

    fn check_changes(&mut self, changes: &Changes) -> Verdict {
        // Only a tail with a machine says at which index it has read.
        let at = self.call.machine.map_or(self.progress.committed, |_| copy::read_at(changes));
        let mut changes = (changes.from..).zip(&changes.changes);
        changes.try_for_each(|(index, change)| self.check_change([index, at], change))
    }

    /// Checks each row in the change of an entry, and each row of that entry that it leaves out.
    fn check_change(&mut self, [index, at]: [u64; 2], change: &[(Key, Row)]) -> Verdict {
        let entry = self.call.store.row(&Key::Log(index));
        let Some((id, written)) = entry.as_ref().and_then(names) else {
            // The learner may ask again, and nothing else says which keys the entry writes.
            return self.steps.of("copy").need("a tail keeps the entries of its changes", false);
        };
        let is_said = self.send_change([index, at], (Place::End, &Held::default()), false, None)?;
        self.steps.need("changes say at which commit index they were read", is_said)?;
        let written: BTreeSet<_> = written.into_iter().cloned().map(Key::Data).collect();
        let (mut omitted, mut omits_slot) = (written.clone(), true);
        for (key, row) in change {
            let key = &copy::row_key(key);
            let held = self.held(key);
            let is_right = match key {
                Key::Committed => true, // `at` has it
                Key::Log(of) => *of == index && names(row) == entry.as_ref().and_then(names),
                Key::Data(_) => {
                    omitted.remove(key);
                    let (at, sent) = (deleted_at(row).unwrap_or(at), written_at(Some(row)));
                    let (place, writes) = (Place::At(key.clone()), written.contains(key));
                    self.send_change([index, at], (place, &held), writes, Some(sent))?
                        && held.row.as_ref().is_none_or(|own| own == row)
                }
                Key::Lane(..) => {
                    omits_slot &= *key != slot(&id);
                    held.row.as_ref() == Some(row)
                }
                _ => false,
            };
            if !is_right {
                return Err(self.steps.differs("a row of a change", &(key, held.row), &(key, row)));
            }
        }
        for key in omitted {
            let held = self.held(&key);
            self.send_change([index, at], (Place::At(key), &held), true, None)?;
        }
        let own = (&self.progress, recorded(self.held(&slot(&id)).row.as_ref()));
        slots::send_change(own, (index, &id), omits_slot, self.steps)
    }

    /// Takes `send_change` for one key, which the entry `writes` or not. `sent` is `None` if the
    /// change omits the key. Returns whether the change may say that of the index `at`.
    fn send_change(
        &mut self,
        [index, at]: [u64; 2],
        key: (Place, &Held),
        writes: bool,
        sent: Option<Option<u64>>,
    ) -> Result<bool, Broken> {
        let mut one = self.load(key, &[Some(index), Some(at), sent.flatten()], &[]);
        let (index, at) = (one.index(index), one.index(at));
        one.state.writes[index] = writes;
        let result = one.state.send_change(NODE, index, sent.is_none());
        self.steps.of("copy").take_once("send_change", result)?;
        Ok(match sent {
            Some(row) => one.state.change[(index, at, one.index(row))],
            None => one.state.omitted[(index, at)],
        })
    }

    fn load(&self, key: (Place, &Held), indexes: &[Option<u64>], places: &[&Place]) -> OneKey {
        let mut one = OneKey::new(&self.progress, key, indexes, places);
        if self.call.after.view.tail() == Some(self.call.id) {
            one.state.tail[OWN] = NODE;
        }
        one
    }

    /// Reads a row. No step of a tail reads a tombstone.
    fn held(&self, key: &Key) -> Held {
        Held { row: self.call.store.row(key), tombstone: None }
    }
}
