//! Spreads each key's replicas over zones, by the placement of tokens alone.
//!
//! The tokens of a *spread* ring belong to the zones in turn, so any few consecutive ones are in
//! different zones. A member's tokens go only to members of its own zone. Views and replicas know
//! nothing of this, and are as safe as with any other tokens.

use super::{Report, View};
use crate::coordinator::Zones;
use crate::ring::encoding::Reported;
use crate::ring::place::Ring;
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The number of tokens of each zone.
const TOKENS: usize = 128;

impl Ring {
    /// Returns the spread ring of these members that is nearest to this one. Returns `None` if they
    /// are in fewer zones than a key has replicas, or if a zone has more members than tokens.
    #[doc(hidden)]
    pub fn spread(&self, members: &Zones) -> Option<Ring> {
        let mut zones = BTreeMap::<u32, Vec<Id>>::new();
        members.iter().for_each(|(id, zone)| zones.entry(*zone).or_default().push(*id));
        if zones.len() < self.replicas.into() || zones.values().any(|ids| ids.len() > TOKENS) {
            return None;
        }
        let (count, mut tokens) = (zones.len(), BTreeMap::new());
        let step = u64::MAX / (TOKENS * count) as u64;
        for (turn, ids) in zones.values().enumerate() {
            let positions = (turn..TOKENS * count).step_by(count).map(|place| place as u64 * step);
            tokens.extend(self.share(positions, ids));
        }
        let ring = Ring { tokens: Arc::new(tokens), replicas: self.replicas };
        Some(if ring == *self { self.clone() } else { ring })
    }

    /// Shares one zone's tokens evenly among its members. A member keeps those that it has.
    fn share(&self, positions: impl Iterator<Item = u64>, ids: &[Id]) -> Vec<(u64, Id)> {
        let mut left: BTreeMap<Id, usize> = ids.iter().map(|id| (*id, 0)).collect();
        ids.iter().cycle().take(TOKENS).for_each(|id| *left.entry(*id).or_default() += 1);
        let mut take = |id: &Id| {
            let left = left.get_mut(id).filter(|left| **left > 0);
            left.map(|left| *left -= 1).is_some()
        };
        let kept =
            Vec::from_iter(positions.map(|at| (at, self.tokens.get(&at).filter(|id| take(id)))));
        let mut others = ids.iter().cycle().filter(|id| take(id));
        kept.into_iter().filter_map(|(at, id)| Some((at, *id.or_else(|| others.next())?))).collect()
    }

    /// Lists the zones that the tokens after a member's own are in, as far as they are known.
    fn zones_beside(&self, member: Id, zones: &Zones, count: usize) -> BTreeSet<u32> {
        let owners = Vec::from_iter(self.tokens.values());
        let turns = owners.windows(count).filter(|turn| *turn[0] == member);
        turns.flatten().filter_map(|id| zones.get(id)).copied().collect()
    }
}

impl View {
    /// Changes the choice of the next view, `usual`, so that its ring is spread. While all members
    /// of a zone are down, they stay in the ring, and their share is not copied to other zones.
    pub(super) fn next_in_zones(
        &self,
        usual: Option<View>,
        zones: &Zones,
        reports: &BTreeMap<Id, Report>,
    ) -> Option<View> {
        if usual.as_ref().is_some_and(|next| next.old != self.old) {
            return usual;
        }
        let gone = reports.values().filter_map(|report| match Reported::decode(report) {
            Reported::Members { gone } => Some(gone),
            _ => None,
        });
        let gone: BTreeSet<Id> = gone.flatten().copied().collect();
        let next = usual.as_ref().unwrap_or(self);
        let (wanted, old) = (next.new.members(), self.old.members());
        let all = self.with_newcomers(zones, wanted.union(&old), &gone);
        let is_up = |zone| wanted.iter().any(|id| all[id] == zone && !gone.contains(id));
        // Ids only grow, so an unknown node below a known one has been forgotten.
        let is_forgotten = |id: &Id| zones.range(id..).next().is_some_and(|(known, _)| known != id);
        let is_down = |id: &Id| old.contains(id) && gone.contains(id) && !next.lost.contains(id);
        let may_return = all.iter().filter(|(id, _)| is_down(id) && !is_forgotten(id));
        let mut awaited: BTreeSet<u32> = may_return.map(|(_, zone)| *zone).collect();
        awaited.retain(|zone| !is_up(*zone));
        let waits = |id: &Id, zone: &u32| is_down(id) && awaited.contains(zone);
        let stay = all.iter().filter(|(id, zone)| wanted.contains(id) || waits(id, zone));
        let stay: Zones = stay.map(|(id, zone)| (*id, *zone)).collect();
        let new = match stay.keys().eq(&old) && !old.is_disjoint(&gone) {
            true => self.old.clone(),
            false => self
                .old
                .spread(&stay)
                .unwrap_or_else(|| self.old.changed_to(&stay.into_keys().collect())),
        };
        let next = View { epoch: self.epoch + 1, new, ..next.clone() };
        ((&next.new, &next.lost) != (&self.new, &self.lost)).then_some(next)
    }

    /// Returns the zone of each of these nodes. One that has joined since the coordinator started
    /// is taken to be in the zone of its tokens, or else in that with the fewest live members.
    fn with_newcomers<'a>(
        &self,
        zones: &Zones,
        nodes: impl Iterator<Item = &'a Id>,
        gone: &BTreeSet<Id>,
    ) -> Zones {
        let (known, unknown): (Vec<Id>, Vec<Id>) = nodes.partition(|id| zones.contains_key(id));
        let mut found: Zones = known.into_iter().map(|id| (id, zones[&id])).collect();
        let all: BTreeSet<u32> = zones.values().copied().collect();
        for id in unknown {
            let ring = if self.new.has(id) { &self.new } else { &self.old };
            let others = ring.zones_beside(id, &found, all.len());
            let live =
                |zone| found.iter().filter(|(id, its)| **its == zone && !gone.contains(id)).count();
            let zone = all.iter().min_by_key(|zone| (others.contains(zone), live(**zone)));
            found.insert(id, zone.copied().unwrap_or_default());
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordinator::View as _;

    /// Returns these members, each in the zone of its id modulo 3.
    fn zones(ids: impl IntoIterator<Item = usize>) -> Zones {
        ids.into_iter().map(|id| (Id::from(id), id as u32 % 3)).collect()
    }

    fn spread_six() -> View {
        View::stable(1, Ring::of((0..6).map(Id::from)).spread(&zones(0..6)).unwrap())
    }

    fn next(view: &View, gone: &[usize], more: &[(usize, Report)]) -> Option<View> {
        next_knowing(&zones(0..6), view, gone, more)
    }

    /// Returns the choice of a coordinator that has the zones of the `known` nodes.
    fn next_knowing(
        known: &Zones,
        view: &View,
        gone: &[usize],
        more: &[(usize, Report)],
    ) -> Option<View> {
        let gone = Report::Members { gone: gone.iter().copied().map(Id::from).collect() };
        let reports = more.iter().cloned().chain([(99, gone)]).map(|(id, it)| (Id::from(id), it));
        let reports = reports.collect();
        let next = view.next_spread(view.next(&BTreeSet::new(), &reports), known, &reports);
        next.inspect(|next| assert!(view.permits(next)))
    }

    /// Asserts that each key is in three zones, and returns each member's number of tokens.
    fn shares(ring: &Ring, zone: impl Fn(usize) -> usize) -> Vec<(usize, usize)> {
        for token in ring.tokens.keys() {
            let zones =
                BTreeSet::from_iter(ring.replicas(*token).into_iter().map(|id| zone(id.into())));
            assert_eq!(zones.len(), 3);
        }
        let count = |id| ring.tokens.values().filter(|owner| **owner == id).count();
        ring.members().into_iter().map(|id| (id.into(), count(id))).collect()
    }

    fn moved(view: &View) -> usize {
        view.new.tokens.iter().filter(|(at, id)| view.old.tokens.get(at) != Some(id)).count()
    }

    #[test]
    fn a_ring_is_spread_once_and_only_while_all_its_members_are_up() {
        let plain = View::stable(1, Ring::of((0..6).map(Id::from)));
        let joint = next(&plain, &[], &[]).unwrap();
        assert_eq!(shares(&joint.new, |id| id % 3), Vec::from_iter((0..6).map(|id| (id, 64))));
        let widest = joint.new.tokens.keys().last().map(|last| u64::MAX - last);
        assert_eq!(widest.map(|gap| u64::MAX / gap), Some(383));
        assert_eq!([next(&joint, &[], &[]), next(&spread_six(), &[], &[])], [None, None]);
        assert_eq!(next(&plain, &[2, 5], &[]), None);
        assert!(next(&joint, &[2, 5], &[]).unwrap().is_stable());
        let fetched = Vec::from_iter((0..6).map(|id| (id, Report::Stabilized { epoch: 2 })));
        assert_eq!(next(&joint, &[], &fetched), Some(View::stable(3, joint.new.clone())));
        let ring = &spread_six().old;
        assert!(Arc::ptr_eq(&ring.spread(&zones(0..6)).unwrap().tokens, &ring.tokens));
    }

    #[test]
    fn too_few_zones_or_too_many_members_are_not_spread() {
        let ring = spread_six().old;
        assert_eq!([ring.spread(&zones([0, 1, 3])), ring.spread(&zones(0..385))], [None, None]);
        assert_eq!(ring.spread(&zones(0..384)).unwrap().members().len(), 384);
    }

    #[test]
    fn the_share_of_a_failed_member_stays_in_its_zone() {
        let joint = next(&spread_six(), &[2], &[]).unwrap();
        assert_eq!(shares(&joint.new, |id| id % 3), [(0, 64), (1, 64), (3, 64), (4, 64), (5, 128)]);
        assert_eq!(moved(&joint), 64);
        assert_eq!(next(&spread_six(), &[2, 5], &[]), None);
        assert_eq!(next(&joint, &[2, 5], &[]).unwrap().new, spread_six().old);
        let lost = [2, 5].map(Id::from).into();
        let forced =
            next(&spread_six(), &[2, 5], &[(98, Report::Reform { epoch: 1, lost })]).unwrap();
        assert_eq!((forced.new.members().len(), forced.lost.len()), (4, 2));
        let leaves = [(2, Report::Leave)];
        let left = View::stable(3, next(&spread_six(), &[], &leaves).unwrap().new);
        assert_eq!(next(&left, &[], &[(5, Report::Leave)]).unwrap().new.members().len(), 4);
    }

    #[test]
    fn an_unknown_newcomer_goes_to_the_weakest_zone_and_stays_there() {
        let zone = |id| if id == 9 { 1 } else { id % 3 };
        let joint = next(&spread_six(), &[1, 4], &[(9, Report::Join)]).unwrap();
        assert_eq!(shares(&joint.new, zone), [(0, 64), (2, 64), (3, 64), (5, 64), (9, 128)]);
        assert_eq!(next(&joint, &[1, 4], &[]), None);
        let grown = next(&View::stable(3, joint.new), &[], &[(4, Report::Join)]).unwrap();
        assert_eq!((shares(&grown.new, zone).len(), moved(&grown)), (6, 64));
        for view in [View::stable(5, grown.new.clone()), grown] {
            assert_eq!(shares(&next(&view, &[0], &[]).unwrap().new, zone)[0], (2, 64));
        }
    }

    #[test]
    fn an_unknown_member_keeps_its_zone_while_it_joins_or_leaves() {
        let joining = next(&spread_six(), &[], &[(9, Report::Join)]).unwrap();
        let weakened = next(&joining, &[1], &[]).unwrap();
        assert_eq!(shares(&weakened.new, |id| id % 3)[3], (4, 128));
        let mut members = zones([0, 2, 4, 5]);
        members.insert(Id::from(9), 1);
        let stable = View::stable(1, spread_six().old.spread(&members).unwrap());
        let leaving = next(&stable, &[9], &[]).unwrap();
        let later = next(&leaving, &[0, 9], &[]).unwrap_or(leaving);
        assert_eq!(later.new.members(), zones([0, 2, 4, 5]).into_keys().collect());
    }

    #[test]
    fn a_forgotten_member_does_not_wait_alone_for_its_zone() {
        let view = View::stable(1, spread_six().old.spread(&zones([0, 1, 2, 5])).unwrap());
        assert_eq!(next(&view, &[0], &[]), None);
        let without = next_knowing(&zones(1..6), &view, &[0], &[]).unwrap();
        assert_eq!(without.new.members(), zones([1, 2, 5]).into_keys().collect());
    }

    #[test]
    fn a_forgotten_member_waits_beside_one_that_may_return() {
        assert_eq!(next_knowing(&zones(1..6), &spread_six(), &[0, 3], &[]), None);
    }

    /// Member 0 has been forgotten.
    #[test]
    fn members_wait_for_their_zone_only_while_one_of_it_may_return() {
        let remaining = |down: &[usize], lost: usize| {
            let force = (98, Report::Reform { epoch: 1, lost: [Id::from(lost)].into() });
            next_knowing(&zones(1..6), &spread_six(), down, &[force]).unwrap().new.members()
        };
        assert_eq!(remaining(&[0, 1, 3], 3), [2, 4, 5].map(Id::from).into());
        assert_eq!(remaining(&[2, 5], 2), [0, 1, 3, 4, 5].map(Id::from).into());
    }

    #[test]
    fn a_zone_is_down_although_the_ring_cannot_do_without_one_of_its_members() {
        let ring = spread_six().old.spread(&zones([0, 1, 2, 5])).unwrap();
        assert_eq!(next(&View::stable(1, ring), &[2, 5], &[]), None);
    }
}
