//! Encodes extra options as sentinel values in the public fields of [`Setup`], and decodes them.
//!
//! Adding a field to `Setup` would break its public API. The builders here write the sentinel
//! values, and only [`Setup::decoded`] reads them.

use super::{Client, CrashTargets, Fault, Reached, Setup, Stored};
use chainring_model::kv::Op;

/// The sentinel value of `Setup::crashes` that selects a random walk with unlimited crashes.
const UNBOUNDED: u8 = u8::MAX;

/// The base of the sentinel values in `Setup::given_up`: `FIRST_PLAN + n` selects
/// coordinator-change scenario `n`.
const FIRST_PLAN: usize = 1 << 16;

/// `FIRST_LEAVER + n` in `Setup::given_up` names replica `n` as one that is told to leave.
const FIRST_LEAVER: usize = 1 << 15;

/// The sole entry of `suspects` if no member may be suspected. An empty list means any member.
const NO_MEMBER: usize = 9;

/// The options that a [`Setup`] encodes.
pub(in crate::chain) struct Decoded<'a> {
    /// Whether the setup is for random walks, with no bound on crashes or timers.
    pub is_walk: bool,
    /// The index of the coordinator-change scenario, if any.
    pub coordinator_plan: Option<usize>,
    /// The members that an operator force-removes.
    pub force_removed: &'a [usize],
    /// The replica that an operator tells to leave and to join, at any time and repeatedly.
    pub leaver: Option<usize>,
    /// The member that starts with a faulty disk.
    pub faulty_disk: Option<(usize, Fault)>,
    /// The members that may be suspected, or `None` for all.
    pub suspects: Option<&'a [usize]>,
    /// Whether every actor's disk syncs may be delayed, throughout the execution.
    pub all_disks_slow: bool,
    /// Whether replicas have the production settings that [`Setup::like_a_node`] applies.
    pub like_a_node: bool,
    /// Whether every production feature is enabled, including those with no field in `Setup`.
    pub all_features: bool,
}

impl Setup {
    /// Decodes the options stored as sentinel values. Inlined, because the checker calls this at
    /// every step and uses only a few of the fields.
    #[inline(always)]
    pub(in crate::chain) fn decoded(&self) -> Decoded<'_> {
        let is_walk = self.crashes == UNBOUNDED;
        let coordinator_plan = self.given_up.first().and_then(|it| it.checked_sub(FIRST_PLAN));
        let encoded = self.given_up.first().and_then(|it| it.checked_sub(FIRST_LEAVER));
        let fault = if self.stored == Stored::Value { Fault::WentBack } else { Fault::Differs };
        let coordinators_crash_alone = matches!(
            self.mortal,
            CrashTargets::All
                | CrashTargets::Members
                | CrashTargets::Coordinators
                | CrashTargets::Coordinator(_)
        );
        let like_a_node = self.copies > 1 && self.retained > 0;
        Decoded {
            is_walk,
            coordinator_plan,
            force_removed: if encoded.is_some() { &[] } else { &self.given_up },
            leaver: encoded.filter(|_| coordinator_plan.is_none()),
            faulty_disk: match (self.mortal, self.disks_lost, self.crashes) {
                (CrashTargets::Replica(member), true, 0) => Some((member, fault)),
                _ => None,
            },
            suspects: match self.suspects[..] {
                [] => None,
                [NO_MEMBER] if self.all_replicas() <= NO_MEMBER => Some(&[]),
                _ => Some(&self.suspects),
            },
            all_disks_slow: is_walk || self.slow_council && !coordinators_crash_alone,
            like_a_node,
            all_features: is_walk || like_a_node && self.complaints && self.deadlines,
        }
    }

    /// Makes this a system for random walks, in which these actors crash any number of times.
    pub(in crate::chain) fn unbounded(self, targets: CrashTargets) -> Self {
        self.crashes(UNBOUNDED, targets)
    }

    /// Prevents the coordinators from suspecting any member.
    #[doc(hidden)]
    pub fn without_suspects(self) -> Self {
        self.suspects([NO_MEMBER])
    }

    pub(super) fn with_coordinator_plan(self, number: usize) -> Self {
        self.giving_up([FIRST_PLAN + number])
    }

    /// Lets an operator tell a replica to leave and to join.
    pub(in crate::chain) fn leaving(self, replica: usize) -> Self {
        self.giving_up([FIRST_LEAVER + replica])
    }

    /// Starts a member with a faulty disk.
    pub(in crate::chain) fn faulty(self, member: usize, fault: Fault) -> Self {
        let stored = if fault == Fault::WentBack { Stored::Value } else { Stored::Values };
        Setup { disks_lost: true, ..self.stored(stored).crashes(0, CrashTargets::Replica(member)) }
    }

    /// Applies the production settings: `min-copies = 2`, and log entries retained for returning
    /// members. With both, a lone replica needs a lease, and replicas probe each other for
    /// rolled-back disks unless there is a joiner. Only joiners report unresponsive peers, since no
    /// member could be removed.
    pub(in crate::chain) fn like_a_node(self) -> Self {
        self.copies(2).retaining(8)
    }

    /// Returns the system whose tail learns at any time of the feature level from which it reads
    /// ahead. No field says so, and no other system has this upgrade.
    pub(in crate::chain) fn upgrade() -> Self {
        use Reached::{Buried, HandedOver, LearnerLags};
        let setup = Setup::new(1, [Client::new([Op::Delete]).on(0, "y")]).stored(Stored::Values);
        Setup { hears_late: true, ..setup.teaching(1).reached([HandedOver, LearnerLags, Buried]) }
    }

    pub(super) fn is_upgraded(&self) -> bool {
        *self == Setup::upgrade().in_batches()
    }
}

impl Decoded<'_> {
    pub fn may_suspect(&self, member: usize) -> bool {
        self.suspects.is_none_or(|suspects| suspects.contains(&member))
    }
}
