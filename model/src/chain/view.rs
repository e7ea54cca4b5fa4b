//! A chain's membership view, and the rules for choosing the next view.

use super::encoding::{self, REBOOTSTRAPPED, Reported};
use crate::coordinator;
use serde::{Deserialize, Serialize};
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};

/// The members of the chain, in order, during one epoch.
///
/// Invariants: `chain` is not empty and names no member twice; the learner is not in it; there is
/// one view per epoch.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
#[serde(from = "WireView", into = "WireView")]
pub struct View {
    /// The view's sequence number, which increases with each view change.
    pub epoch: u64,
    /// The members from head to tail.
    pub chain: Vec<Id>,
    /// The replica that copies the tail's data to become the next tail, and the epoch in which that
    /// transfer began.
    pub learner: Option<(Id, u64)>,
    /// The coordinators, which decide the next view. A chain without coordinators keeps its view
    /// for ever, and its members read without leases.
    pub coordinators: Vec<Id>,
    /// A cap on `min-copies`, set when a forced removal left fewer members. It is 0 after a
    /// [re-bootstrap](Self::is_begun_anew).
    pub allowed: Option<u32>,
}

/// The serialized form of a view. If `allowed` is `None`, the bytes match those of earlier
/// releases, which lack that field.
#[derive(Serialize, Deserialize)]
struct WireView {
    epoch: u64,
    chain: Vec<Id>,
    learner: WireLearner,
    coordinators: Vec<Id>,
}

/// The encoding of `learner` and `allowed`. The first two variants match those of an `Option`.
#[derive(Serialize, Deserialize)]
enum WireLearner {
    None,
    Some((Id, u64)),
    NoneAllowed(u32),
    SomeAllowed((Id, u64), u32),
}

impl From<View> for WireView {
    fn from(View { epoch, chain, learner, coordinators, allowed }: View) -> Self {
        let learner = match (learner, allowed) {
            (None, None) => WireLearner::None,
            (Some(learner), None) => WireLearner::Some(learner),
            (None, Some(allowed)) => WireLearner::NoneAllowed(allowed),
            (Some(learner), Some(allowed)) => WireLearner::SomeAllowed(learner, allowed),
        };
        WireView { epoch, chain, learner, coordinators }
    }
}

impl From<WireView> for View {
    fn from(WireView { epoch, chain, learner, coordinators }: WireView) -> Self {
        let (learner, allowed) = match learner {
            WireLearner::None => (None, None),
            WireLearner::Some(learner) => (Some(learner), None),
            WireLearner::NoneAllowed(allowed) => (None, Some(allowed)),
            WireLearner::SomeAllowed(learner, allowed) => (Some(learner), Some(allowed)),
        };
        View { epoch, chain, learner, coordinators, allowed }
    }
}

/// A report to the coordinators, which may lead to a new view.
#[derive(Clone, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Report {
    /// A replica outside the view asks to join the chain.
    Join,
    /// The tail reports that its learner has caught up, and can be appended to the chain.
    Ready {
        /// The epoch in which the state transfer began.
        since: u64,
    },
    /// A member reports that its successor or learner is unresponsive, or a learner reports the
    /// same of its tail. The coordinators may still be receiving that replica's heartbeats.
    Silent {
        /// The member's epoch.
        epoch: u64,
    },
    /// An operator force-removes permanently lost members, even if fewer than `min-copies` remain.
    /// This variant also encodes a [request](coordinator::View::request) to change the
    /// coordinators.
    Reform {
        /// The epoch that the operator saw.
        epoch: u64,
        /// The members to force-remove.
        lost: BTreeSet<Id>,
    },
    /// An operator declares the only member and its disk lost, and asks to re-bootstrap the chain
    /// from the older data of the replica that sends this report.
    BeginAnew {
        /// The epoch that the operator saw.
        epoch: u64,
    },
}

impl View {
    /// Creates a view without a learner and without coordinators.
    pub fn new(epoch: u64, chain: Vec<Id>) -> Self {
        View { epoch, chain, learner: None, coordinators: Vec::new(), allowed: None }
    }

    /// Sets the coordinators, which decide the next view.
    pub fn decided_by(mut self, coordinators: Vec<Id>) -> Self {
        self.coordinators = coordinators;
        self
    }

    /// Returns the first member, at which updates enter the chain.
    pub fn head(&self) -> Option<Id> {
        self.chain.first().copied()
    }

    /// Returns the last member.
    pub fn tail(&self) -> Option<Id> {
        self.chain.last().copied()
    }

    /// Returns the member after `id`.
    pub fn successor(&self, id: Id) -> Option<Id> {
        let index = self.chain.iter().position(|member| *member == id)?;
        self.chain.get(index + 1).copied()
    }

    /// Returns the member before `id`.
    pub fn predecessor(&self, id: Id) -> Option<Id> {
        let index = self.chain.iter().position(|member| *member == id)?;
        self.chain.get(index.checked_sub(1)?).copied()
    }

    /// Returns the learner's id.
    pub fn learner(&self) -> Option<Id> {
        self.learner.map(|(learner, _)| learner)
    }

    /// Returns whether the chain was re-bootstrapped from a former member's older data, and has
    /// gained no member since.
    pub fn is_begun_anew(&self) -> bool {
        self.allowed == REBOOTSTRAPPED
    }

    /// Returns whether `id` is the only member of a chain that has coordinators.
    pub fn is_alone(&self, id: Id) -> bool {
        self.chain == [id] && !self.coordinators.is_empty()
    }

    /// Returns the view that re-bootstraps the chain from this replica.
    fn rebootstrapped(&self, from: Id) -> View {
        View {
            epoch: self.epoch + 1,
            chain: vec![from],
            learner: None,
            coordinators: self.coordinators.clone(),
            allowed: REBOOTSTRAPPED,
        }
    }

    /// Returns the next view if an operator has asked to re-bootstrap the chain from a replica, and
    /// the chain's only member is suspected.
    ///
    /// A learner may begin to delete its data at any time, so it cannot be the source. A request
    /// that names the learner only removes it from the view. The next request then re-bootstraps.
    fn rebootstrap(&self, suspects: &BTreeSet<Id>, reports: &BTreeMap<Id, Report>) -> Option<View> {
        let requested = |report| matches!(Reported::decode(report), Reported::Rebootstrap { .. });
        let (from, _) = reports.iter().find(|(_, report)| requested(*report))?;
        if !self.chain.iter().all(|id| suspects.contains(id)) {
            return None;
        }
        if self.learner() == Some(*from) {
            return Some(self.without(&[*from].into()));
        }
        self.may_rebootstrap(*from).then(|| self.rebootstrapped(*from))
    }

    /// Returns whether the chain may be re-bootstrapped from this replica's data.
    fn may_rebootstrap(&self, from: Id) -> bool {
        self.chain.len() == 1 && !self.chain.contains(&from) && self.learner() != Some(from)
    }

    /// Returns the effective `min-copies`: `copies`, or fewer after a forced removal.
    pub fn enough(&self, copies: usize) -> usize {
        self.allowed.map_or(copies, |allowed| copies.min(allowed as usize))
    }

    /// Returns whether the chain has enough members to accept writes, with `copies` as
    /// `min-copies`.
    pub fn has_copies(&self, copies: usize) -> bool {
        self.chain.len() >= self.enough(copies)
    }

    /// Returns the next view, with the learner as its tail. Any cap on `min-copies` (`allowed`)
    /// grows with the chain.
    fn appended(&self, learner: Id) -> View {
        let mut next = View { epoch: self.epoch + 1, learner: None, ..self.clone() };
        next.chain.push(learner);
        next.allowed = self.allowed.map(|allowed| allowed.max(next.chain.len() as u32));
        next
    }

    /// Returns the next view with the tail moved to the head position, so that its predecessor
    /// becomes the tail and transfers state to the learner.
    fn rotated(&self, learner: Id) -> View {
        let epoch = self.epoch + 1;
        let mut next = View { epoch, learner: Some((learner, epoch)), ..self.clone() };
        next.chain.rotate_right(1);
        next
    }

    /// Returns the next view without these replicas. A transfer restarts if the tail changes.
    fn without(&self, gone: &BTreeSet<Id>) -> View {
        let epoch = self.epoch + 1;
        let mut next = View { epoch, ..self.clone() };
        next.chain.retain(|id| !gone.contains(id));
        next.learner = next.learner.filter(|(learner, _)| !gone.contains(learner));
        if next.tail() != self.tail() {
            next.learner = next.learner.map(|(learner, _)| (learner, epoch));
        }
        next
    }

    /// Returns the view for an operator's forced removal, which caps `min-copies` at the number of
    /// remaining members.
    fn force_removed(&self, copies: usize, reports: &BTreeMap<Id, Report>) -> Option<View> {
        let lost = reports.values().find_map(|report| match Reported::decode(report) {
            Reported::ForceRemove { lost, .. } => Some(lost),
            _ => None,
        })?;
        let mut next = self.without(lost);
        let left = next.chain.len();
        if left == 0 || left == self.chain.len() {
            return None;
        }
        if left < self.enough(copies) {
            next.allowed = Some(left as u32);
        }
        Some(next)
    }

    /// Chooses the failed replicas to remove while keeping `copies` members. Those closest to the
    /// tail are removed first, so that a working member becomes the tail and can transfer state to
    /// a learner.
    fn leaving(&self, copies: usize, stays: impl Fn(&Id) -> bool) -> BTreeSet<Id> {
        let max = self.chain.len().saturating_sub(self.enough(copies).max(1));
        let gone = self.chain.iter().rev().filter(|id| !stays(id)).take(max);
        let learner = self.learner().filter(|learner| !stays(learner));
        gone.copied().chain(learner).collect()
    }

    /// Returns the replica to blame for `Silent` reports: the successor of the reporting member
    /// that is closest to the tail. (A replica that is merely waiting for its own successor still
    /// responds, so it is not reported.)
    fn silent(&self, reports: &BTreeMap<Id, Report>) -> Option<Id> {
        let complains = |id: &&Id| {
            matches!(reports.get(id).map(Reported::decode), Some(Reported::Silent { .. }))
        };
        let last = self.chain.iter().rfind(complains)?;
        self.successor(*last).or_else(|| self.learner())
    }

    /// Returns whether `next` has no learner, continues the transfer under the same tail, or starts
    /// a new transfer.
    fn permits_learner(&self, next: &View) -> bool {
        let Some((learner, since)) = next.learner else { return true };
        let goes_on = next.learner == self.learner && next.tail() == self.tail();
        !next.chain.contains(&learner) && (goes_on || since == next.epoch)
    }
}

impl coordinator::View for View {
    type Report = Report;

    fn epoch(&self) -> u64 {
        self.epoch
    }

    fn coordinators(&self) -> &[Id] {
        &self.coordinators
    }

    fn with_coordinators(&self, epoch: u64, coordinators: Vec<Id>) -> Option<View> {
        Some(View { epoch, coordinators, ..self.clone() })
    }

    fn request(epoch: u64, coordinators: BTreeSet<Id>) -> Option<Report> {
        encoding::change_coordinators(epoch, coordinators)
    }

    fn requested(report: &Report) -> Option<(u64, &BTreeSet<Id>)> {
        match Reported::decode(report) {
            Reported::ChangeCoordinators { epoch, coordinators } => Some((epoch, coordinators)),
            _ => None,
        }
    }

    fn members(&self) -> Vec<Id> {
        self.chain.iter().copied().chain(self.learner()).collect()
    }

    fn leased(&self) -> &[Id] {
        &self.chain
    }

    /// Returns whether `next` is a valid change: removing some members, with or without a change of
    /// learner; appending the learner; moving the tail to the front; or a re-bootstrap. Only the
    /// proposer checks that the learner was ready, or that an operator requested the change.
    fn permits(&self, next: &View) -> bool {
        let mut old = self.chain.iter();
        let in_order = next.chain.iter().all(|member| old.any(|other| other == member));
        let is_for = |learner| *next == self.appended(learner) || *next == self.rotated(learner);
        let for_learner = self.learner().is_some_and(is_for);
        let is_smaller = next.chain.len() < self.chain.len();
        let allowed = next.allowed == self.allowed
            || is_smaller && next.allowed == Some(next.chain.len() as u32);
        let in_order = in_order && allowed;
        let rebootstrap = || {
            let from = next.head().filter(|from| self.may_rebootstrap(*from));
            from.is_some_and(|from| *next == self.rebootstrapped(from))
        };
        next.epoch == self.epoch + 1
            && next.coordinators == self.coordinators
            && !next.chain.is_empty()
            && (for_learner || in_order && self.permits_learner(next) || rebootstrap())
    }

    fn next(&self, suspects: &BTreeSet<Id>, reports: &BTreeMap<Id, Report>) -> Option<View> {
        self.next_keeping(1, suspects, reports)
    }

    /// Chooses the next view. In order of priority: append a ready learner, since it may hold the
    /// last copy; carry out an operator's request; remove suspected and silent members, as far as
    /// `copies` allows; admit a new learner, or replace a learner's failed tail.
    fn next_keeping(
        &self,
        copies: usize,
        suspects: &BTreeSet<Id>,
        reports: &BTreeMap<Id, Report>,
    ) -> Option<View> {
        let silent = self.silent(reports);
        let stays = |id: &Id| !suspects.contains(id) && silent != Some(*id);
        let is_ready = |tail: &Id| matches!(reports.get(tail), Some(Report::Ready { .. }));
        if let Some((learner, _)) = self.learner.filter(|(learner, _)| stays(learner))
            && self.chain.last().is_some_and(is_ready)
        {
            return Some(self.appended(learner));
        }
        if let Some(next) = self.force_removed(copies, reports) {
            return Some(next);
        }
        if let Some(next) = self.rebootstrap(suspects, reports) {
            return Some(next);
        }
        if !self.chain.iter().any(stays) {
            return None; // it is more likely that we are cut off than that everyone is dead
        }
        let leaving = self.leaving(copies, stays);
        let mut next = self.without(&leaving);
        if !leaving.is_empty() {
            return Some(next);
        }
        if let Some(learner) = self.learner() {
            // Require the learner's report too. This coordinator may suspect the tail only because
            // of a broken link, and would then restart the transfer endlessly.
            let report = reports.get(&learner).map(Reported::decode);
            let is_missed = matches!(report, Some(Reported::Silent { .. }));
            let is_down = self.tail().is_some_and(|tail| suspects.contains(&tail));
            return (is_missed && is_down).then(|| self.rotated(learner));
        }
        let mut newcomers = reports.iter().filter(|(_, report)| **report == Report::Join);
        let (newcomer, _) = newcomers.find(|(id, _)| !self.chain.contains(id))?;
        next.learner = Some((*newcomer, next.epoch));
        Some(next)
    }

    fn keeps(&self, next: &View, copies: usize) -> bool {
        next.chain.len() >= next.enough(copies).min(self.chain.len())
    }

    fn abandons(&self, next: &View) -> bool {
        next.is_begun_anew() && !next.chain.iter().any(|member| self.chain.contains(member))
    }

    fn is_urgent(report: &Report) -> bool {
        matches!(Reported::decode(report), Reported::Rebootstrap { .. })
    }

    fn heeds(&self, src: Id, report: &Report) -> bool {
        match Reported::decode(report) {
            Reported::Join => !self.chain.contains(&src) && self.learner() != Some(src),
            Reported::Ready { since } => {
                self.tail() == Some(src) && self.learner.is_some_and(|(_, this)| this == since)
            }
            Reported::Silent { epoch } => {
                let is_followed = self.successor(src).is_some() || self.learner.is_some();
                let is_awaited = self.chain.contains(&src) && is_followed;
                epoch == self.epoch && (is_awaited || self.learner() == Some(src))
            }
            Reported::ForceRemove { epoch, lost } => {
                epoch == self.epoch
                    && self.chain.iter().any(|member| lost.contains(member))
                    && !self.chain.iter().all(|member| lost.contains(member))
            }
            Reported::Rebootstrap { epoch } => {
                epoch == self.epoch && self.chain.len() == 1 && !self.chain.contains(&src)
            }
            Reported::Leave | Reported::ChangeCoordinators { .. } => false,
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use coordinator::View as _;

    pub const COORDINATOR: usize = 9;

    pub fn view(epoch: u64, chain: &[usize], learner: Option<(usize, u64)>) -> View {
        let mut view = View::new(epoch, chain.iter().copied().map(Id::from).collect());
        view.learner = learner.map(|(learner, since)| (Id::from(learner), since));
        view.decided_by(vec![Id::from(COORDINATOR)])
    }

    /// A re-bootstrap requires that the only member is suspected, and that the replica providing
    /// the data is not that member. Its learner first has to be dropped.
    #[test]
    fn a_chain_begins_anew_by_an_operators_word() {
        let ids = |ids: &[usize]| ids.iter().copied().map(Id::from).collect::<BTreeSet<_>>();
        let requested =
            |from: usize, epoch| BTreeMap::from([(Id::from(from), Report::BeginAnew { epoch })]);
        let begun = View { allowed: Some(0), ..view(6, &[2], None) };
        for (chain, learner, suspects, from, wished) in [
            (&[0][..], None, &[0][..], 2, Some(begun.clone())),
            (&[0], None, &[], 2, None),
            (&[0], None, &[0], 0, None),
            (&[0, 1], None, &[0, 1], 2, None),
            (&[0], Some((1, 4)), &[0], 2, Some(begun.clone())),
            (&[0], Some((2, 4)), &[2], 2, Some(view(6, &[0], None))),
            (&[0], Some((2, 4)), &[0], 2, Some(view(6, &[0], None))),
            (&[0], Some((2, 4)), &[], 2, None),
        ] {
            let now = view(5, chain, learner);
            let next = now.next_keeping(2, &ids(suspects), &requested(from, 5));
            assert_eq!(next, wished, "{chain:?} {learner:?} {suspects:?} {from}");
            if let Some(next) = next {
                assert!(now.permits(&next) && now.keeps(&next, 2));
                assert_eq!([now.abandons(&next), next.has_copies(2)], [next == begun; 2]);
                assert!(now.heeds(Id::from(from), &Report::BeginAnew { epoch: 5 }));
            }
            let report = Report::BeginAnew { epoch: 4 };
            assert!(!now.heeds(Id::from(2), &report), "of an older epoch");
        }
        let grown = View { learner: Some((Id::from(3), 6)), ..begun.clone() }.appended(Id::from(3));
        assert_eq!(grown.allowed, Some(2));
        assert!(!view(5, &[0], None).heeds(Id::from(0), &Report::BeginAnew { epoch: 5 }));
        assert!(!view(5, &[0], Some((2, 4))).permits(&begun));
        let forged = View { allowed: Some(1), ..begun };
        assert!(!view(5, &[0], None).permits(&forged));
    }

    #[test]
    fn what_may_follow() {
        let now = view(5, &[0, 1, 2], Some((3, 4)));
        for (next, permitted) in [
            (view(6, &[0, 1, 2, 3], None), true),
            (view(6, &[1, 2], Some((3, 4))), true),
            (view(6, &[0, 2], None), true),
            (view(6, &[0, 1], Some((3, 6))), true),
            (view(6, &[0, 1, 2], Some((4, 6))), true),
            (view(6, &[0, 1], Some((3, 4))), false), // a new tail must restart the transfer
            (view(6, &[0, 1, 3], None), false),      // two changes at once
            (view(6, &[1, 0, 2], None), false),
            (view(6, &[2, 0, 1], Some((3, 6))), true),
            (view(6, &[2, 0, 1], Some((3, 4))), false),
            (view(6, &[2, 0, 1], None), false),
            (view(6, &[], None), false),
            (view(7, &[0, 1], None), false),
            (view(6, &[0, 1, 2, 4], None), false),
            (view(6, &[0, 1], Some((2, 5))), false),
            (view(6, &[0, 1, 2], Some((4, 4))), false),
            (view(6, &[0, 1, 2], Some((1, 6))), false),
            (view(6, &[0, 1], None).decided_by(vec![Id::from(8)]), false),
            (View { allowed: Some(1), ..view(6, &[0, 1], None) }, false),
            (View { allowed: Some(3), ..view(6, &[0, 1, 2], None) }, false),
            (now.rebootstrapped(Id::from(4)), false),
        ] {
            assert_eq!(now.permits(&next), permitted, "{next:?}");
        }
    }

    #[test]
    fn what_is_wished_for_is_permitted() {
        let ids = |ids: &[usize]| ids.iter().copied().map(Id::from).collect::<BTreeSet<_>>();
        let ready = || Report::Ready { since: 4 };
        let silent = || Report::Silent { epoch: 5 };
        for (learner, suspects, reports, wished) in [
            (None, &[1][..], vec![], Some(view(6, &[0, 2], None))),
            (None, &[0, 1, 2], vec![], None),
            (None, &[], vec![(1, Report::Join)], None),
            (Some((3, 4)), &[], vec![(4, Report::Join)], None),
            (Some((3, 4)), &[0], vec![], Some(view(6, &[1, 2], Some((3, 4))))),
            (None, &[], vec![(3, Report::Join)], Some(view(6, &[0, 1, 2], Some((3, 6))))),
            (Some((3, 4)), &[], vec![(2, ready())], Some(view(6, &[0, 1, 2, 3], None))),
            (Some((3, 4)), &[], vec![(1, ready())], None),
            (Some((3, 4)), &[3], vec![(2, ready())], Some(view(6, &[0, 1, 2], None))),
            (Some((3, 4)), &[2], vec![(2, ready())], Some(view(6, &[0, 1, 2, 3], None))),
            (Some((3, 4)), &[2], vec![(1, ready())], Some(view(6, &[0, 1], Some((3, 6))))),
            (Some((3, 4)), &[0, 3], vec![], Some(view(6, &[1, 2], None))),
            (Some((3, 4)), &[0, 1, 2], vec![(2, ready())], Some(view(6, &[0, 1, 2, 3], None))),
            (None, &[], vec![(0, silent())], Some(view(6, &[0, 2], None))),
            (None, &[], vec![(0, silent()), (1, silent())], Some(view(6, &[0, 1], None))),
            (Some((3, 4)), &[], vec![(2, silent())], Some(view(6, &[0, 1, 2], None))),
            (Some((3, 4)), &[], vec![(1, silent())], Some(view(6, &[0, 1], Some((3, 6))))),
        ] {
            let now = view(5, &[0, 1, 2], learner);
            let reports = reports.into_iter().map(|(id, report)| (Id::from(id), report)).collect();
            let next = now.next(&ids(suspects), &reports);
            assert_eq!(next, wished);
            assert!(next.is_none_or(|next| now.permits(&next)));
        }
    }

    /// The chain keeps two members, whichever are suspected. Suspects closest to the tail are
    /// removed first, and a suspect that has to stay does not prevent a learner from joining.
    #[test]
    fn copies_are_kept() {
        let ids = |ids: &[usize]| ids.iter().copied().map(Id::from).collect::<BTreeSet<_>>();
        for (chain, learner, suspects, reports, wished) in [
            (&[0, 1, 2][..], None, &[1, 2][..], vec![], Some(view(6, &[0, 1], None))),
            (&[0, 1, 2], None, &[0, 1], vec![], Some(view(6, &[0, 2], None))),
            (&[0, 1, 2], None, &[0, 1, 2], vec![], None),
            (&[0, 1], None, &[0], vec![], None),
            (&[0, 1], None, &[0], vec![(2, Report::Join)], Some(view(6, &[0, 1], Some((2, 6))))),
            (&[0, 1], Some((2, 4)), &[0], vec![], None),
            (&[0, 1], Some((2, 4)), &[1], vec![], None),
            (&[0, 1], Some((2, 4)), &[0], vec![(2, Report::Silent { epoch: 5 })], None),
            (
                &[0, 1],
                Some((2, 4)),
                &[1],
                vec![(2, Report::Silent { epoch: 5 })],
                Some(view(6, &[1, 0], Some((2, 6)))),
            ),
            (&[0, 1], Some((2, 4)), &[0, 2], vec![], Some(view(6, &[0, 1], None))),
            (&[0], None, &[], vec![], None),
        ] {
            let now = view(5, chain, learner);
            let reports = reports.into_iter().map(|(id, report)| (Id::from(id), report)).collect();
            let next = now.next_keeping(2, &ids(suspects), &reports);
            assert_eq!(next, wished);
            assert!(next.is_none_or(|next| now.permits(&next) && now.keeps(&next, 2)));
        }
        let two = view(5, &[0, 1], None);
        assert!(!two.keeps(&view(6, &[0], None), 2) && two.keeps(&view(6, &[0], None), 1));
        assert!(two.keeps(&two, 3), "a chain that began with fewer keeps those");
        assert!(two.has_copies(2) && !two.has_copies(3));
    }

    /// After a forced removal, the remaining members may accept writes despite `min-copies`, until
    /// the chain has grown.
    #[test]
    fn an_operator_allows_fewer_copies() {
        let lost = |lost: &[usize]| Report::Reform {
            epoch: 5,
            lost: lost.iter().copied().map(Id::from).collect(),
        };
        let now = view(5, &[0, 1], Some((2, 4)));
        let nobody = BTreeSet::new();
        let said = |report: Report| BTreeMap::from([(Id::from(77), report)]);
        let next = now.next_keeping(2, &nobody, &said(lost(&[1, 2]))).expect("a view");
        assert_eq!(next, View { allowed: Some(1), ..view(6, &[0], None) });
        assert!(now.permits(&next) && now.keeps(&next, 2) && next.has_copies(2));
        for (ids, heeded) in [(&[1][..], true), (&[0, 1], false), (&[2], false), (&[], false)] {
            assert_eq!(now.heeds(Id::from(77), &lost(ids)), heeded, "{ids:?}");
        }
        assert!(!view(6, &[0, 1], None).heeds(Id::from(77), &lost(&[1])), "of an older epoch");
        let grown = View { learner: Some((Id::from(3), 6)), ..next }.appended(Id::from(3));
        assert_eq!(grown, View { allowed: Some(2), ..view(7, &[0, 3], None) });
        assert!(!grown.keeps(&View { allowed: Some(2), ..view(8, &[0], None) }, 2));
        let forged = View { allowed: Some(1), ..view(6, &[0, 1], None) };
        assert!(!now.permits(&forged), "who leaves nobody out allows nothing");
        let more = View::new(5, (0..3).map(Id::from).collect());
        let next = more.next_keeping(2, &nobody, &said(lost(&[1]))).expect("a view");
        assert_eq!(next.allowed, None, "two are left, as is to be");
    }

    #[test]
    fn a_wish_to_join_begins_no_chain_anew() {
        let joins = BTreeMap::from([(Id::from(2), Report::Join)]);
        assert_eq!(view(5, &[0], None).next(&[Id::from(0)].into(), &joins), None);
        assert!(
            View::is_urgent(&Report::BeginAnew { epoch: 5 }) && !View::is_urgent(&Report::Join)
        );
    }

    #[test]
    fn a_chain_that_was_begun_anew_abandons_nothing_by_naming_a_learner() {
        let begun = view(5, &[0], None).rebootstrapped(Id::from(1));
        let next = View { epoch: 7, learner: Some((Id::from(2), 7)), ..begun.clone() };
        assert!(!begun.abandons(&next));
    }

    #[test]
    fn a_report_is_heeded_only_if_it_fits_the_view_and_its_sender() {
        let now = view(5, &[0, 1], Some((2, 4)));
        for (src, report, is_heeded) in [
            (3, Report::Join, true),
            (1, Report::Join, false),
            (1, Report::Ready { since: 4 }, true),
            (1, Report::Ready { since: 2 }, false),
            (0, Report::Ready { since: 4 }, false),
            (1, Report::Silent { epoch: 5 }, true),
            (1, Report::Silent { epoch: 4 }, false),
            (2, Report::Silent { epoch: 5 }, true),
            (2, Report::Silent { epoch: 4 }, false),
            (3, Report::Silent { epoch: 5 }, false),
            (3, Report::BeginAnew { epoch: 5 }, false),
        ] {
            assert_eq!(now.heeds(Id::from(src), &report), is_heeded, "{src} {report:?}");
        }
        let silent = Report::Silent { epoch: 5 };
        assert!(!view(5, &[0, 1], None).heeds(Id::from(1), &silent), "no replica follows it");
    }
}
