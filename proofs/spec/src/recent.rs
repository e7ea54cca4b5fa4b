//! At most once in the [ring](crate::ring): the retries of operations on one key.
//!
//! A refused attempt may still take effect, if another gateway builds on it. So a register's
//! content has a *version*, which counts its writes, and lists the last K operations. A gateway
//! executes its operation only on a content that does not list it, and that would still list it if
//! an earlier attempt had taken effect. Otherwise it reports the listed outcome, or *unknown*.
//!
//! The ring's proved claim `one_lineage` stands in for replicas, quorums and views. A missing
//! register may show any version, as it does after other keys were purged. Purging this key is left
//! out. [`logic`](crate::logic) explains the notation.

pub(crate) mod proof;

use crate::logic::*;

/// # Claims
impl State {
    /// No operation is executed on a content that already has its effect.
    pub fn at_most_once(&self) -> bool {
        !self.is_repeated
    }
}

sorts! {
    /// An operation or a batch. It ends when its gateway crashes, and its id is never used again.
    Operation: Eq,
    /// A ballot, and the content that was proposed with it. Zero stands for a missing register.
    Ballot: Ord,
    /// The version of a content.
    Version: Ord,
}

/// What the gateways know of their operations, and all proposals so far.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct State {
    /// The ballots that are ever chosen.
    pub chosen: Given<Map<Ballot, bool>>,
    /// Whether the second version is at most K above the first.
    pub is_near: Given<Map<(Version, Version), bool>>,

    /// The ballot of the operation's last attempt, or zero before the first.
    pub tried: Local<Map<Operation, Ballot>>,
    /// The lowest version on which an attempt can still take effect.
    pub base: Local<Map<Operation, Version>>,

    /// The `Accept` messages sent.
    pub proposed: Sent<Map<Ballot, bool>>,
    /// The version of each proposal.
    pub version: Payload<Map<Ballot, Version>>,
    /// The recent operations that each proposal lists.
    pub lists: Payload<Map<(Ballot, Operation), bool>>,
    /// The version on which an operation was executed, which gives its place in that list.
    pub executed_on: Payload<Map<(Ballot, Operation), Version>>,

    /// The operations whose effects a proposal has, listed or not.
    includes: Ghost<Map<(Ballot, Operation), bool>>,
    /// Whether any operation was executed on a content that includes it.
    is_repeated: Ghost<bool>,
    settled: Auxiliary<Map<Operation, Ballot>>,
    scope: Scope,
}

/// # Steps
impl State {
    /// Executes an operation on the content of `parent`, which has version `seen`. If it writes,
    /// `version` is higher, and the result is proposed. `agreed` means that a quorum voted for
    /// `parent`: attempts on older versions can then no longer take effect. A missing register does
    /// not count for that, since replicas assume different versions for it.
    ///
    /// Not local: a gateway knows which of its own ballots it has `proposed`.
    pub fn attempt(
        &mut self,
        operation: Operation,
        ballot: Ballot,
        parent: Ballot,
        seen: Version,
        version: Version,
        agreed: bool,
    ) -> Step {
        let is_first = self.tried[operation] == Ballot::ZERO;
        let base = if is_first { seen } else { min(self.base[operation], seen) };
        self.need("content of the parent", self.may_build(ballot, parent, seen))?;
        self.need("rising ballots", self.tried[operation] < ballot)?;
        self.need("not listed", !self.lists[(parent, operation)])?;
        self.need("would be listed", self.is_near[(base, seen)])?;
        self.need("agreed is chosen", implies(agreed, self.chosen[parent]))?;
        self.need("missing is not agreed", implies(agreed, parent != Ballot::ZERO))?;
        self.tried[operation] = ballot;
        self.base[operation] = if self.rule("smallest base", agreed) { seen } else { base };
        self.note_attempt(operation, parent);
        self.note_agreed(operation, parent, agreed);
        if seen < version {
            self.propose(ballot, parent, version);
            self.lists[(ballot, operation)] = self.is_near[(seen, version)];
            self.executed_on[(ballot, operation)] = seen;
            self.note_write(ballot, operation);
        }
        Ok(())
    }

    /// Proposes the content of `parent` unchanged, as a read does, or an operation that is listed
    /// or writes nothing.
    ///
    /// Not local: a gateway knows which of its own ballots it has `proposed`.
    pub fn complete(&mut self, ballot: Ballot, parent: Ballot, seen: Version) -> Step {
        self.need("content of the parent", self.may_build(ballot, parent, seen))?;
        self.propose(ballot, parent, seen);
        Ok(())
    }
}

/// # Definitions
impl State {
    /// Returns whether the promises for a new ballot can show `parent` with the version `seen`.
    fn may_build(&self, ballot: Ballot, parent: Ballot, seen: Version) -> bool {
        let skips = self.any(|it: Ballot| parent < it && it < ballot && self.chosen[it]);
        parent < ballot
            && (parent == Ballot::ZERO || self.proposed[parent] && seen == self.version[parent])
            && self.rule("ballot used once", !self.proposed[ballot])
            && self.rule("one lineage", !skips)
    }

    /// Proposes a content that lists those operations of `parent` that are still among the last K.
    fn propose(&mut self, ballot: Ballot, parent: Ballot, version: Version) {
        self.proposed[ballot] = true;
        self.version[ballot] = version;
        for it in self.each::<Operation>() {
            let stays = self.is_near[(self.executed_on[(parent, it)], version)];
            self.lists[(ballot, it)] = self.lists[(parent, it)] && stays;
        }
        for it in self.each::<Operation>() {
            self.executed_on[(ballot, it)] = self.executed_on[(parent, it)];
        }
        self.note_parent(ballot, parent);
    }

    fn note_attempt(&mut self, operation: Operation, parent: Ballot) {
        self.is_repeated |= self.includes[(parent, operation)];
    }

    fn note_parent(&mut self, ballot: Ballot, parent: Ballot) {
        for it in self.each::<Operation>() {
            self.includes[(ballot, it)] = self.includes[(parent, it)];
        }
    }

    fn note_write(&mut self, ballot: Ballot, operation: Operation) {
        self.includes[(ballot, operation)] = true;
    }
}

/// # Axioms
impl State {
    /// Two versions stay near if the first rises or the second falls. This holds for every K.
    pub fn distances(&self) -> bool {
        self.all(|low: Version, high: Version, other: Version| {
            let is_near = self.is_near[(low, high)];
            implies(is_near && low <= other, self.is_near[(other, high)])
                && implies(is_near && other <= high, self.is_near[(low, other)])
        })
    }
}
