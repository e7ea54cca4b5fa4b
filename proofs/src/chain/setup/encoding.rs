//! Translates between the released fields of [`Setup`] and what their values mean.
//!
//! `Setup` cannot take a new field, so some values of its fields stand for later options. The
//! builders here write those values, and [`Setup::decoded`] alone reads them.

use super::{CrashTargets, Fault, Setup, Stored};

/// The number of `crashes` of a random walk.
const UNBOUNDED: u8 = u8::MAX;

/// The number in `given_up` that names the first plan for changing the coordinators.
const FIRST_PLAN: usize = 1 << 16;

/// The sole entry of `suspects` if no member may be suspected. An empty list means any member.
const NO_MEMBER: usize = 9;

/// The options that a [`Setup`] encodes.
pub(in crate::chain) struct Decoded<'a> {
    /// Neither crashes nor timers are bounded: the system is for random walks.
    pub is_walk: bool,
    /// The number of the plan by which the coordinators change.
    pub coordinator_plan: Option<usize>,
    /// The members that an operator force-removes.
    pub force_removed: &'a [usize],
    /// The member that starts with a faulty disk.
    pub faulty_disk: Option<(usize, Fault)>,
    /// The members that may be suspected, or `None` for all.
    pub suspects: Option<&'a [usize]>,
    /// Every disk is slow for the whole run.
    pub all_disks_slow: bool,
    /// Replicas have the settings of [`Setup::like_a_node`].
    pub like_a_node: bool,
    /// Every feature is on, including those that have no field.
    pub all_features: bool,
}

impl Setup {
    /// Returns the encoded options. Inlined, because a search calls it at each step and needs only
    /// some.
    #[inline(always)]
    pub(in crate::chain) fn decoded(&self) -> Decoded<'_> {
        let is_walk = self.crashes == UNBOUNDED;
        let coordinator_plan = self.given_up.first().and_then(|it| it.checked_sub(FIRST_PLAN));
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
            force_removed: if coordinator_plan.is_some() { &[] } else { &self.given_up },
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

    /// Lets coordinators suspect no member.
    #[doc(hidden)]
    pub fn without_suspects(self) -> Self {
        self.suspects([NO_MEMBER])
    }

    pub(super) fn with_coordinator_plan(self, number: usize) -> Self {
        self.giving_up([FIRST_PLAN + number])
    }

    /// Starts a member with a faulty disk.
    pub(in crate::chain) fn faulty(self, member: usize, fault: Fault) -> Self {
        let stored = if fault == Fault::WentBack { Stored::Value } else { Stored::Values };
        Setup { disks_lost: true, ..self.stored(stored).crashes(0, CrashTargets::Replica(member)) }
    }

    /// Applies a node's settings: two copies, and entries retained for returning members. With
    /// both, a lone replica needs a lease, and replicas probe each other for rollbacks unless there
    /// is a joiner. Only joiners report silent peers, since no member could be removed.
    pub(in crate::chain) fn like_a_node(self) -> Self {
        self.copies(2).retaining(8)
    }
}

impl Decoded<'_> {
    pub fn may_suspect(&self, member: usize) -> bool {
        self.suspects.is_none_or(|suspects| suspects.contains(&member))
    }
}
