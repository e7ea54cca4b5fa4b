//! The specification's fields of one replica, read from its memory or from its disk.

use super::tables::Tables;
use crate::refinement::{Steps, Verdict};
use chainring_model::chain::{Cursor, Entry, Key, Progress, Row, Term, Transfer, View, replica};
use stateright::actor::Id;

/// A replica as the specification sees it. Undocumented fields are the specification's.
#[derive(PartialEq)]
pub(super) struct Fields {
    pub view: View,
    pub handed_over: bool,
    /// The role in a transfer, from which the fields of `copy` come.
    pub transfer: Option<Transfer>,
    /// `None` stands for term zero: the replica has entered no term of its view.
    pub term: Option<Term>,
    /// The pending entries, with their indexes.
    pub log: Vec<(u64, Entry)>,
    pub last: u64,
    pub committed: u64,
    pub matched: u64,
    pub doubt: u64,
    /// The index of the `Synced` message that the replica remembers, or zero.
    pub synced: u64,
    /// The index of the `Durable` message that the replica remembers, or zero.
    pub durable: u64,
    /// The commit index from which a returning learner asks to resume. Until its tail agrees, the
    /// learner counts as empty.
    pub resumes_at: Option<u64>,
}

impl Fields {
    /// Reads a replica's memory.
    pub fn of<S>(state: &replica::State<S>) -> Self {
        let Progress { term, said, synced, claimed } = state.progress;
        let log = state.window.iter().map(|(index, entry)| (index, entry.clone())).collect();
        let fields = Self::new(state.view.clone(), &state.transfer, term, state.committed, log);
        // A commit raises these indexes too, so only a higher one is evidence of a message.
        let pending = |index| if index > state.committed { index } else { 0 };
        Fields {
            matched: if fields.resumes_at.is_some() { pending(said) } else { said },
            doubt: state.doubt,
            synced: pending(synced),
            durable: pending(claimed),
            ..fields
        }
    }

    /// Reads a replica's store. A head saves only its boot number, so its term is given as the
    /// highest that it may have begun.
    pub fn on_disk(id: Id, store: &dyn Tables) -> Option<Self> {
        let Row::View(view) = store.row(&Key::View)? else { return None };
        let (committed, _) = store.commit()?;
        let transfer = match store.row(&Key::Transfer) {
            Some(Row::Transfer(transfer)) => Some(transfer),
            _ => None,
        };
        let term = match store.row(if view.head() == Some(id) { &Key::Started } else { &Key::Term })
        {
            Some(Row::Incarnation(boot)) => Term { epoch: view.epoch, boot, last: u64::MAX },
            Some(Row::Term(term)) => term,
            _ => Term::default(),
        };
        let is_void = is_emptying(transfer.as_ref());
        let log =
            (committed..u64::MAX).map_while(|index| match store.row(&Key::Log(index + 1))? {
                Row::Entry(entry) if !is_void => Some((index + 1, entry)),
                _ => None,
            });
        Some(Self::new(view, &transfer, term, committed, log.collect()))
    }

    fn new(
        view: View,
        transfer: &Option<Transfer>,
        term: Term,
        committed: u64,
        log: Vec<(u64, Entry)>,
    ) -> Self {
        let resumes = matches!(transfer, Some(Transfer::Learning { place: Cursor::Resuming, .. }));
        let (committed, resumes_at) =
            if resumes { (0, Some(committed)) } else { (committed, None) };
        Fields {
            handed_over: *transfer == Some(Transfer::HandedOver),
            transfer: transfer.clone(),
            term: (term.epoch == view.epoch && term != Term::default()).then_some(term),
            last: log.last().map_or(committed, |(index, _)| *index),
            matched: committed,
            doubt: 0,
            synced: 0,
            durable: 0,
            view,
            log,
            committed,
            resumes_at,
        }
    }

    /// Returns the pending entry at an index.
    pub fn entry(&self, index: u64) -> Option<&Entry> {
        let place = self.log.binary_search_by_key(&index, |(index, _)| *index).ok()?;
        Some(&self.log[place].1)
    }

    /// Tells whether this is a learner that is deleting its old rows.
    pub fn is_emptying(&self) -> bool {
        is_emptying(self.transfer.as_ref())
    }

    /// Lists the indexes that the fields mention.
    pub fn indexes(&self) -> [u64; 7] {
        let base = self.term.map_or(0, |term| term.last);
        [self.last, self.committed, self.matched, self.doubt, self.synced, self.durable, base]
    }

    /// Checks that syncing `saved` does what `sync` does, which copies these fields to the disk.
    pub fn check_saved(&self, id: Id, saved: &Fields, steps: &Steps) -> Verdict {
        steps.same("epoch, on disk", &self.view, &saved.view)?;
        steps.same("handed_over, on disk", self.handed_over, saved.handed_over)?;
        steps.same("cursor, on disk", &self.transfer, &saved.transfer)?;
        steps.same("disk_committed", self.committed, saved.committed)?;
        steps.same("disk_committed", self.resumes_at, saved.resumes_at)?;
        steps.same("disk_log", &self.log, &saved.log)?;
        if self.view.head() == Some(id) {
            return steps.need("a head saves its boot number", self.term <= saved.term);
        }
        steps.same("disk_term", self.term, saved.term)
    }
}

fn is_emptying(transfer: Option<&Transfer>) -> bool {
    matches!(transfer, Some(Transfer::Learning { place: Cursor::Emptying, .. }))
}
