//! Notices that the coordinators do not remove a member that has an order to leave.
//!
//! Such a member sends no heartbeats. Coordinators that suspect every member assume that they are
//! cut off, and propose nothing. So if all members have that order, their chain has none to spare,
//! however long it is. Operations agree on who may go, but `CHAINRING LEAVE` has no operation.

use chainring_model::coordinator::Timeouts;
use chainring_model::internal::metadata::Group;
use stateright::actor::Id;
use std::time::Duration;
use tokio::time::Instant;

/// How long coordinators may need for a decision, if their ballots have backed off.
const DECISION: Duration = Duration::from_secs(4);

/// A node whose rounds are further apart has been paused, and may have missed its removal.
const PAUSE: Duration = Duration::from_secs(2);

/// How long this node has waited for its removal.
pub(super) struct Stall {
    own: Id,
    /// The longest that a removal takes.
    patience: Duration,
    wait: Option<Wait>,
}

/// The first and the last round of a wait in one view.
#[derive(Clone, Copy)]
struct Wait {
    epoch: u64,
    first: Instant,
    last: Instant,
}

impl Stall {
    pub fn new(own: Id, timeouts: &Timeouts) -> Self {
        let suspicion = timeouts.suspect.end * (1 << timeouts.doublings);
        Stall { own, patience: suspicion + timeouts.grant + DECISION, wait: None }
    }

    /// Returns how many members must remain: all, in the round that finds this node's removal
    /// overdue. Only the time counts in which it hears most coordinators, since it would miss a new
    /// view otherwise. An order that is repeated gets the whole time again.
    pub fn least(&mut self, group: &Group, has_operation: bool, now: Instant) -> usize {
        let Group { epoch, coordinators, members, silent, .. } = group;
        let is_waiting = group.is_leaving
            && !group.serves_while_leaving
            && !has_operation
            && members.contains(&self.own)
            && coordinators.difference(silent).count() * 2 > coordinators.len();
        let earlier = self.wait.filter(|it| it.epoch == *epoch && now - it.last <= PAUSE);
        let first = earlier.map_or(now, |it| it.first);
        let is_overdue = is_waiting && now - first >= self.patience;
        self.wait = (is_waiting && !is_overdue).then_some(Wait { epoch: *epoch, first, last: now });
        if !is_overdue {
            return group.least;
        }
        warn!("the coordinators have not removed this node, so it tries to cancel its leave");
        group.least.max(members.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn ids(nodes: &[usize]) -> BTreeSet<Id> {
        nodes.iter().copied().map(Id::from).collect()
    }

    fn leaving() -> Group {
        let group = Group { least: 2, is_leaving: true, ..Group::default() };
        Group { members: ids(&[1, 2, 3]), coordinators: ids(&[4, 5, 6]), ..group }
    }

    /// Runs a round in each of 20 seconds, and lists those in which no member is spare. `between`
    /// is the group in the seconds 4 and 5, without which the node is paused then.
    fn overdue(between: Option<Group>, has_operation: bool) -> Vec<u64> {
        let mut stall = Stall::new(1.into(), &Timeouts::default());
        let start = Instant::now();
        let is_overdue = |second: &u64| {
            let group = if matches!(second, 4 | 5) { between.clone() } else { Some(leaving()) };
            let now = start + Duration::from_secs(*second);
            group.is_some_and(|group| stall.least(&group, has_operation, now) == 3)
        };
        (0..20).filter(is_overdue).collect()
    }

    #[test]
    fn no_member_is_spare_once_a_removal_without_an_operation_is_overdue() {
        assert_eq!(overdue(Some(leaving()), false), [8, 17]);
        assert_eq!(overdue(Some(Group { silent: ids(&[4]), ..leaving() }), false), [8, 17]);
        assert!(overdue(Some(leaving()), true).is_empty());
    }

    #[test]
    fn the_wait_starts_over_after_any_interruption() {
        for between in [
            None,
            Some(Group { is_leaving: false, ..leaving() }),
            Some(Group { serves_while_leaving: true, ..leaving() }),
            Some(Group { members: ids(&[2, 3]), ..leaving() }),
            Some(Group { epoch: 1, ..leaving() }),
            Some(Group { silent: ids(&[4, 5]), ..leaving() }),
        ] {
            assert_eq!(overdue(between.clone(), false), [14], "{between:?}");
        }
    }
}
