//! The allowed view transitions, and how the coordinators choose the next view.

use super::{Report, View};
use crate::coordinator;
use crate::ring::encoding::{self, Reported};
use crate::ring::place::{Ring, is_majority};
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};

impl View {
    /// Tells whether this view may follow `last`. `reported` says whether all new replicas of
    /// `last` have finished fetching, and `asked` whether a force-removal was requested.
    pub fn may_follow(&self, last: &View, reported: bool, asked: bool) -> bool {
        let moves_on = self.old == last.old && self.lost == last.lost;
        let arrives = self.is_stable() && self.new == last.new && reported;
        let reforms = self.old == last.old && self.lost.is_superset(&last.lost) && asked;
        self.epoch == last.epoch + 1
            && self.coordinators == last.coordinators
            && !self.new.tokens.is_empty()
            && self.new.replicas == last.new.replicas
            && !self.lost.iter().any(|id| self.new.has(*id))
            && (moves_on || arrives || reforms)
    }

    /// Tells whether a member can leave without a replacement. A ring does not shrink below its
    /// number of replicas, but one that is already smaller may shrink to one member.
    pub fn can_spare_one(&self) -> bool {
        self.old.members().len() > self.min_members(true)
    }

    /// Returns the smallest allowed size of the next ring. `leaves` says whether a member asks to
    /// leave.
    fn min_members(&self, leaves: bool) -> usize {
        let (members, replicas) = (self.old.members().len(), usize::from(self.old.replicas));
        if members >= replicas { replicas } else { (members - usize::from(leaves)).max(1) }
    }

    /// Tells whether some range has no majority in the new ring until a newcomer has fetched it.
    pub(super) fn needs_newcomers(&self) -> bool {
        self.spans().iter().any(|span| {
            !is_majority(&self.new.replicas(span.upto), |id| !self.must_fetch(span.upto, id))
        })
    }

    /// Returns the next view, with `new` as its target ring and `lost` as force-removed.
    fn followed_by(&self, new: Ring, lost: BTreeSet<Id>) -> View {
        View { epoch: self.epoch + 1, old: self.old.clone(), new, lost, ..self.clone() }
    }

    /// Returns the ring to move to, given the failed nodes, the leaving nodes and one that joins.
    fn target(
        &self,
        gone: &BTreeSet<Id>,
        leaving: &BTreeSet<Id>,
        joiner: Option<Id>,
    ) -> Option<Ring> {
        let old = self.old.members();
        let any_gone = old.iter().any(|id| gone.contains(id));
        // Nodes leave one at a time, and only while none has failed. A node whose removal has begun
        // goes first.
        let leaves = leaving.iter().filter(|id| old.contains(id));
        let leaves = leaves.min_by_key(|id| self.new.has(**id)).filter(|_| !any_gone);
        let min_members = self.min_members(leaves.is_some());
        let mut stay = self.members();
        stay.extend(joiner);
        stay.retain(|id| {
            !gone.contains(id)
                && leaves != Some(id)
                && (old.contains(id) || !leaving.contains(id))
                && !self.lost.contains(id)
        });
        let back = leaves.into_iter().chain(old.iter().filter(|id| gone.contains(id)));
        for id in back.filter(|id| !self.lost.contains(id)) {
            if stay.len() < min_members {
                stay.insert(*id);
            }
        }
        (!stay.is_empty()).then(|| self.old.changed_to(&stay))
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

    /// Allows the coordinators to change only in a stable view. In a joint view, the new epoch
    /// would restart all fetches.
    fn is_settled(&self) -> bool {
        self.is_stable()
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
        View::members(self).into_iter().collect()
    }

    /// Returns no members, because a ring detects failures by gossip.
    fn watched(&self) -> Vec<Id> {
        Vec::new()
    }

    fn on_probation(&self) -> Vec<Id> {
        let new = self.new.members().into_iter();
        new.filter(|id| !self.old.has(*id)).collect()
    }

    /// Returns no members, because a ring reads from quorums and needs no leases.
    fn leased(&self) -> &[Id] {
        &[]
    }

    fn permits(&self, next: &View) -> bool {
        next.may_follow(self, true, true)
    }

    fn next(&self, _: &BTreeSet<Id>, reports: &BTreeMap<Id, Report>) -> Option<View> {
        let mut gone = BTreeSet::new();
        let (mut leaving, mut joining) = (BTreeSet::new(), BTreeSet::new());
        let mut reported = BTreeSet::new();
        let mut given_up: BTreeSet<Id> = BTreeSet::new();
        let mut votes: BTreeMap<Id, usize> = BTreeMap::new();
        for (src, report) in reports {
            match Reported::decode(report) {
                Reported::Stabilized { .. } => {
                    reported.insert(*src);
                }
                Reported::Join => {
                    joining.insert(*src);
                }
                Reported::Leave => {
                    leaving.insert(*src);
                }
                Reported::Stay | Reported::ChangeCoordinators { .. } => {}
                Reported::Members { gone: seen } => gone.extend(seen),
                Reported::ForceRemove { lost, .. } => given_up.extend(lost),
                Reported::GiveUp { lost, .. } => {
                    lost.iter().for_each(|id| *votes.entry(*id).or_default() += 1);
                }
            }
        }
        let decide = self.coordinators.len() / 2 + 1;
        votes.retain(|_, votes| *votes >= decide);
        if !votes.is_empty() && self.unserved(reports).is_some() {
            given_up.extend(votes.into_keys());
        }
        if !given_up.is_empty() {
            let mut lost = self.lost.clone();
            let is_lost = |id: &Id| gone.contains(id) && given_up.contains(id);
            lost.extend(self.old.members().into_iter().filter(is_lost));
            let mut stay = View::members(self);
            stay.retain(|id| !gone.contains(id) && !lost.contains(id));
            if lost != self.lost && !stay.is_empty() {
                return Some(self.followed_by(self.old.changed_to(&stay), lost));
            }
        }
        if !self.is_stable() && self.newcomers().is_subset(&reported) {
            let View { epoch, new, coordinators, .. } = self.clone();
            return Some(View::stable(epoch + 1, new).decided_by(coordinators));
        }
        let departs = |id: &Id| gone.contains(id) || leaving.contains(id);
        let may_join = |id: &Id| !departs(id) && !self.new.has(*id) && !self.lost.contains(id);
        let waits_for_gone = || self.newcomers().iter().any(|id| gone.contains(id));
        let is_back = |id: &Id| self.old.has(*id) && !self.new.has(*id) && !gone.contains(id);
        let has_returned = joining.union(&leaving).any(is_back);
        let joiner = joining.into_iter().find(may_join);
        let joiner = joiner.filter(|_| self.is_stable() || waits_for_gone());
        let has_changed = joiner.is_some() || self.new.tokens.values().any(departs);
        if !has_changed && !has_returned {
            return None;
        }
        let target = self.target(&gone, &leaving, joiner)?;
        let is_due = has_changed || target == self.old || self.needs_newcomers();
        (is_due && target != self.new).then(|| self.followed_by(target, self.lost.clone()))
    }

    fn next_spread(
        &self,
        usual: Option<View>,
        zones: &coordinator::Zones,
        reports: &BTreeMap<Id, Report>,
    ) -> Option<View> {
        if zones.is_empty() { usual } else { self.next_in_zones(usual, zones, reports) }
    }

    fn heeds(&self, src: Id, report: &Report) -> bool {
        match Reported::decode(report) {
            Reported::Stabilized { epoch } => {
                epoch == self.epoch && self.newcomers().contains(&src)
            }
            Reported::Join => !self.new.has(src),
            Reported::Leave => self.old.has(src) || self.new.has(src),
            // These reports are always accepted, because they may withdraw an earlier report.
            Reported::Members { .. } | Reported::Stay => true,
            Reported::ChangeCoordinators { .. } => false,
            Reported::ForceRemove { epoch, .. } => epoch == self.epoch,
            Reported::GiveUp { epoch, .. } => {
                epoch == self.epoch && self.coordinators.contains(&src)
            }
        }
    }

    fn unserved(&self, reports: &BTreeMap<Id, Report>) -> Option<BTreeSet<Id>> {
        let gone = reports.values().filter_map(|report| match Reported::decode(report) {
            Reported::Members { gone } => Some(gone),
            _ => None,
        });
        let gone: BTreeSet<Id> = gone.flatten().copied().collect();
        let is_lost = !gone.is_empty() && !self.without_majority(&gone).is_empty();
        is_lost.then_some(gone)
    }

    fn would_give_up(&self, lost: BTreeSet<Id>, alone: bool) -> Option<Report> {
        let epoch = self.epoch;
        Some(if alone { Report::Reform { epoch, lost } } else { Report::GiveUp { epoch, lost } })
    }
}
