//! Terms: whose log it is, and how far it is on which disks.

use serde::{Deserialize, Serialize};

/// The time in which one start of one head decides what is logged: from when it starts, or installs
/// a view, until it crashes, or another view has another head.
///
/// A head passes updates on before its disk has them. So after a restart it may have forgotten an
/// entry that others have, and pass on another one at the same index: the term tells the two apart.
/// Terms are ordered by epoch and start. Heads begin them durably, so a later term is always
/// greater.
#[derive(Clone, Copy, Default, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Term {
    /// The view's.
    pub epoch: u64,
    /// Which start of the head it is.
    pub boot: u32,
    /// Where the head's log ended when the term began. Entries that others hold beyond are of an
    /// older term, and were never committed, or the head would have them.
    pub last: u64,
}

/// How far a replica's log is that of its term, and on whose disks that is. All of it but the term
/// is volatile. Invariant: nothing in here is below `committed`.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
pub struct Progress {
    /// The newest term that the replica has entered: mirrors [`Key::Term`](super::Key::Term). Of a
    /// head, its own.
    pub term: Term,
    /// Up to here the log is what the head has said in this term. Of a head, all of it.
    pub said: u64,
    /// Up to here it is durable here, and was said in this term.
    pub synced: u64,
    /// Up to here it is durable at every member before this one. Of a head, without a bound.
    pub claimed: u64,
}

impl Progress {
    /// Of a head, whose log is durable.
    pub(super) fn of_head(term: Term) -> Self {
        Progress { term, said: term.last, synced: term.last, claimed: u64::MAX }
    }

    /// Of any other replica, before it has heard anything in its term.
    pub(super) fn since(term: Term, committed: u64) -> Self {
        Progress { term, said: committed, synced: committed, claimed: committed }
    }

    /// Everything up to there is committed: durable at every member, in every term.
    pub(super) fn commit(&mut self, index: u64) {
        self.said = self.said.max(index);
        self.synced = self.synced.max(index);
        self.claimed = self.claimed.max(index);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_commit_raises_what_is_below_it_and_lowers_nothing() {
        let mut progress = Progress::default();
        for index in [3, 2] {
            progress.commit(index);
            assert_eq!(progress, Progress::since(Term::default(), 3));
        }
    }
}
