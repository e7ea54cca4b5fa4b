//! A head's terms, and a replica's progress within a term.

use serde::{Deserialize, Serialize};

/// The period in which one incarnation of one head orders the log. It begins when the head starts
/// or installs a view, and ends with its crash or the next view.
///
/// A head passes updates on before its disk has them. So after a restart it may have forgotten an
/// entry that others have, and pass on another one at the same index: the term tells the two apart.
/// Terms are ordered by epoch and boot number. A head syncs both before it begins a term, so a
/// later term is always greater.
#[derive(Clone, Copy, Default, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Term {
    /// Epoch of the head's view.
    pub epoch: u64,
    /// The head's boot counter, which increases with every restart.
    pub boot: u32,
    /// The head's last log index when the term began. Older terms' entries beyond it were never
    /// committed, or the head would have them.
    pub last: u64,
}

/// How far a replica's log matches the head's in one term, and how far it is synced. Only the term
/// survives a crash. Invariant: no index here is below `committed`.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
pub struct Progress {
    /// The newest term that the replica has entered: mirrors [`Key::Term`](super::Key::Term). A
    /// head has its own term here.
    pub term: Term,
    /// Highest index known to match the head's log in this term. At the head, its last index.
    pub said: u64,
    /// Highest index that matches the head's log and is synced on this replica's disk.
    pub synced: u64,
    /// Highest index that is synced on every member before this one. At the head, `u64::MAX`.
    pub claimed: u64,
}

impl Progress {
    /// Returns the progress of a head that begins `term` with a synced log.
    pub(super) fn of_head(term: Term) -> Self {
        Progress { term, said: term.last, synced: term.last, claimed: u64::MAX }
    }

    /// Returns the progress of a replica that has received no entry of `term` yet.
    pub(super) fn since(term: Term, committed: u64) -> Self {
        Progress { term, said: committed, synced: committed, claimed: committed }
    }

    /// Raises all indexes to `index`. A committed entry is synced on every member, in every term.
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
