//! The interface between coordinators and a protocol's views.

use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::hash::Hash;

/// The zone of each member, as a number. The members of a zone may fail together.
#[doc(hidden)]
pub type Zones = BTreeMap<Id, u32>;

/// The membership of one epoch. Coordinators decide a sequence of views, and know a protocol only
/// through this trait.
pub trait View: Clone + Debug + Eq + Hash + Ord {
    /// Information from members or operators for choosing the next view.
    type Report: Clone + Debug + Eq + Hash + Ord;

    /// Returns the number of this view.
    fn epoch(&self) -> u64;

    /// Returns the coordinators, which decide the next view.
    fn coordinators(&self) -> &[Id];

    /// Returns all members, including learners.
    fn members(&self) -> Vec<Id>;

    /// Returns the members that send heartbeats, and are suspected when those stop. It is empty if
    /// a separate failure detector reports failures.
    fn watched(&self) -> Vec<Id> {
        self.members()
    }

    /// Returns the learners. A learner that is dropped has to wait before it may try to join again.
    fn on_probation(&self) -> Vec<Id> {
        let mut members = self.members();
        members.retain(|member| !self.leased().contains(member));
        members
    }

    /// Returns the members that may hold leases. A view change *leaves out* (removes) a member if
    /// it drops the member from this list.
    fn leased(&self) -> &[Id];

    /// Returns whether `next`, with the same coordinators, may follow this view.
    fn permits(&self, next: &Self) -> bool;

    /// Chooses the next view, or `None` for no change. The result must satisfy `permits`, and
    /// depend only on the arguments. The reports are those that [`heeds`](Self::heeds) accepts as
    /// relevant.
    fn next(&self, suspects: &BTreeSet<Id>, reports: &BTreeMap<Id, Self::Report>) -> Option<Self>;

    /// Chooses the next view like [`next`](Self::next), but [keeps](Self::keeps) enough copies.
    fn next_keeping(
        &self,
        _copies: usize,
        suspects: &BTreeSet<Id>,
        reports: &BTreeMap<Id, Self::Report>,
    ) -> Option<Self> {
        self.next(suspects, reports)
    }

    /// Changes the `usual` choice of the next view, so that copies are in different zones.
    #[doc(hidden)]
    fn next_spread(
        &self,
        usual: Option<Self>,
        _zones: &Zones,
        _reports: &BTreeMap<Id, Self::Report>,
    ) -> Option<Self> {
        usual
    }

    /// Returns whether `next` keeps enough members: it removes none, or leaves at least `_copies`,
    /// or at least the lower minimum that an operator has allowed.
    fn keeps(&self, _next: &Self, _copies: usize) -> bool {
        true
    }

    /// Returns whether `next` removes all members on an operator's order. A coordinator votes for
    /// that only if it suspects all of them.
    fn abandons(&self, _next: &Self) -> bool {
        false
    }

    /// Returns whether every coordinator should act on a report at once. Such a report is dropped
    /// immediately if it calls for no view change, and otherwise when any member's next heartbeat
    /// arrives.
    fn is_urgent(_report: &Self::Report) -> bool {
        false
    }

    /// Returns whether a report is relevant to the next view. Other reports are dropped.
    fn heeds(&self, src: Id, report: &Self::Report) -> bool;

    /// Returns the nodes that are reported as failed, if some keys have no majority of replicas
    /// without them.
    fn unserved(&self, _: &BTreeMap<Id, Self::Report>) -> Option<BTreeSet<Id>> {
        None
    }

    /// Returns the report by which a coordinator consents to force-remove these nodes, or `None` if
    /// the protocol has no such report. Only a mutant sets `_alone`, which makes that one report
    /// sufficient.
    fn would_give_up(&self, _lost: BTreeSet<Id>, _alone: bool) -> Option<Self::Report> {
        None
    }

    /// Returns a copy of this view with the given epoch and coordinators, or `None` if the protocol
    /// does not support changing coordinators.
    fn with_coordinators(&self, _epoch: u64, _coordinators: Vec<Id>) -> Option<Self> {
        None
    }

    /// Returns whether the coordinators may be changed now, that is, whether a new epoch would not
    /// discard work in progress, such as a ring's key migration.
    fn is_settled(&self) -> bool {
        true
    }

    /// Returns the report that asks for these coordinators in the view after `epoch`.
    fn request(_epoch: u64, _coordinators: BTreeSet<Id>) -> Option<Self::Report> {
        None
    }

    /// Returns the epoch and the coordinators of a report made by [`request`](Self::request).
    fn requested(_report: &Self::Report) -> Option<(u64, &BTreeSet<Id>)> {
        None
    }
}
