//! Removal of a replica from its chain at an operator's request.
//!
//! A leaving replica sends no heartbeats and does not ask to join, even after a restart. To the
//! coordinators that is the same as lost messages: they remove it when its lease has ended, if
//! enough copies remain.

use super::{Replica, State};
use crate::chain::encoding;
use crate::chain::{Actor, Key, Row};
use crate::mechanism::Mechanisms;
use crate::store::Store;
use stateright::actor::Out;

impl<S: Store<Key, Row>, M: Mechanisms> Replica<S, M> {
    /// Records that an operator wants this replica out of its chain.
    pub(super) fn on_leave(state: &mut State<S>, out: &mut Out<Actor<S, M>>) {
        encoding::set_leaving(&mut state.store, Some(state.lease.boot));
        out.save(state.store.clone());
    }

    /// Records that an operator wants this replica in its chain.
    pub(super) fn on_join(state: &mut State<S>, out: &mut Out<Actor<S, M>>) {
        encoding::set_leaving(&mut state.store, None);
        out.save(state.store.clone());
    }
}

impl<S: Store<Key, Row>> State<S> {
    /// Returns whether an operator has told this replica to leave its chain.
    pub fn is_leaving(&self) -> bool {
        encoding::is_leaving(&self.store)
    }
}

#[cfg(test)]
mod tests {
    use crate::chain::replica::tests::*;
    use crate::chain::{Message, Report, Timer};
    use crate::coordinator;
    use crate::coordinator::msg::{Ask, Install};
    use stateright::actor::Id;

    #[test]
    fn both_orders_survive_a_restart() {
        let mut member = started(replica(), 0, view(5, &[0, 1], None), []);
        for (order, wanted) in [(Message::Leave, false), (Message::Join, true)] {
            member.hears(GATEWAY, order);
            member.restart();
            assert_eq!(member.knows().is_leaving(), !wanted);
        }
    }

    #[test]
    fn a_replica_that_leaves_only_asks_for_views_until_it_is_wanted_again() {
        let asks = |epoch| [(COORDINATOR, Message::Views(coordinator::Msg::Ask(Ask { epoch })))];
        let mut this = started(replica(), 1, view(5, &[0, 1], None), []);
        let silent = Message::Views(coordinator::Msg::Report(Report::Silent { epoch: 5 }));
        assert!(this.ignores(GATEWAY, silent));
        this.hears(GATEWAY, Message::Leave);
        assert_eq!(this.fires(Timer::Heartbeat), asks(5));
        assert_eq!(this.installs(view(6, &[0], None)), asks(6));
        assert_eq!(this.restart(), asks(6));
        this.hears(GATEWAY, Message::Join);
        assert!(this.restart().contains(&(COORDINATOR, report(Report::Join))));
    }

    #[test]
    fn a_view_with_new_coordinators_is_accepted_from_one_of_them() {
        let mut this = started(replica(), 1, view(5, &[0, 1], None), []);
        this.gets_grant_of(COORDINATOR);
        this.fires(Timer::Heartbeat);
        this.installs(view(6, &[0, 1], None));
        assert_eq!(this.knows().lease.asked.len(), 1);
        let view = view(7, &[0, 1], None).decided_by(vec![Id::from(STRANGER)]);
        let install = Message::Views(coordinator::Msg::Install(Install { view }));
        assert!(this.ignores(GATEWAY, install.clone()));
        this.hears(STRANGER, install);
        let lease = &this.knows().lease;
        assert!(this.knows().view.epoch == 7 && lease.is_live() && lease.asked.is_empty());
        assert_eq!(this.timer(&Timer::Lapse(1)), None);
    }
}
