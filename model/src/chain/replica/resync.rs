//! Resynchronization of a member whose rows differ from the others': see
//! [`audit`](crate::chain::audit).
//!
//! The diverged member durably marks its data as an unfinished state transfer, and from then on
//! behaves like a member that is down: it answers nothing, and sends no heartbeats. It only polls
//! the coordinators for new views. When the coordinators have removed it, it joins as any replica
//! does. It cannot resume from an unfinished transfer, so it removes all rows and fetches them from
//! the tail.

use super::{Replica, State};
use crate::chain::encoding::DIVERGED;
use crate::chain::{Actor, Key, Lease, Message, Row, Timer};
use crate::coordinator;
use crate::coordinator::msg::{Ask, Install};
use crate::mechanism::Mechanisms;
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;

impl<S: Store<Key, Row>, M: Mechanisms> Replica<S, M> {
    /// Marks this replica's data as diverged, following an audit in `epoch`. A tail that has handed
    /// over waits for a later audit, because the mark would overwrite its record of the handover.
    pub(super) fn on_diverged(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        epoch: u64,
        out: &mut Out<Actor<S, M>>,
    ) {
        if epoch != state.view.epoch || !state.view.chain.contains(&id) || state.transfer.is_some()
        {
            return;
        }
        let state = state.to_mut();
        state.transfer = Some(DIVERGED);
        state.store.put(Key::Transfer, Row::Transfer(DIVERGED));
        // Increment the boot number, so that the coordinators treat the coming silence as a restart
        // and do not lengthen their suspicion timeout.
        state.lease = Lease { boot: state.lease.boot + 1, ..Lease::default() };
        state.store.put(Key::Started, Row::Incarnation(state.lease.boot));
        out.save(state.store.clone());
    }

    /// Returns whether to ignore a message. A diverged member accepts only a view that removes it.
    pub(super) fn ignores_while_diverged(&self, id: Id, state: &State<S>, msg: &Message) -> bool {
        if !state.awaits_removal(id) {
            return false;
        }
        let Message::Views(coordinator::Msg::Install(Install { view })) = msg else { return true };
        view.chain.contains(&id) && self.keeps(Rule::DivergedStaysOut)
    }

    /// Polls the coordinators for the view that removes this diverged member.
    pub(super) fn ask_for_removal(&self, state: &State<S>, out: &mut Out<Actor<S, M>>) {
        let ask = Message::Views(coordinator::Msg::Ask(Ask { epoch: state.view.epoch }));
        out.broadcast(&state.view.coordinators, &ask);
        out.set_timer(Timer::Heartbeat, self.timeouts.views.heartbeat.clone());
    }
}

impl<S: Store<Key, Row>> State<S> {
    /// Returns whether this replica's rows were found to differ from those of the other members,
    /// and it has not begun to replace them.
    pub fn has_diverged(&self) -> bool {
        self.transfer == Some(DIVERGED)
    }

    /// Returns whether this replica has diverged and is still a member of its view.
    pub(super) fn awaits_removal(&self, id: Id) -> bool {
        self.has_diverged() && self.view.chain.contains(&id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chain::msg::Fetch;
    use crate::chain::replica::tests::*;
    use crate::chain::{Report, Term};

    /// Starts the middle member of a chain of three. It holds a lease and retains committed entry
    /// 1, so it could normally rejoin without a full copy.
    fn member() -> Tested {
        let rows = history(1, [1]).into_iter().chain([data("x", 1)]);
        let mut member = started(retaining(8), 1, view(5, &[0, 1, 2], None), rows);
        member.gets_grant_of(COORDINATOR);
        member
    }

    #[test]
    fn a_member_that_differs_is_silent_until_it_is_removed_and_then_fetches_everything() {
        let mut member = member();
        member.hears(0, update(Term { last: 1, ..TERM }, 2));
        assert_eq!(member.hears(1, Message::DataDiverged(5)), []);
        assert_eq!(member.knows().lease, Lease { boot: 2, ..Lease::default() });
        assert_eq!(member.saved(Key::Started), Some(Row::Incarnation(2)));
        assert_eq!(member.fires(Timer::Resend), []);
        member.restart();
        assert!(member.knows().has_diverged() && member.ignores(GATEWAY, request(entry(2))));
        let ask = Message::Views(coordinator::Msg::Ask(Ask { epoch: 5 }));
        for _ in 0..2 {
            assert_eq!(member.fires(Timer::Heartbeat), [(COORDINATOR, ask.clone())]);
        }
        member.installs(view(6, &[0, 1], None));
        assert_eq!(member.knows().view.epoch, 5, "that view still has it");
        member.installs(view(7, &[0, 2], None));
        let join = (COORDINATOR, report(Report::Join));
        assert!(member.fires(Timer::Heartbeat).contains(&join));
        member.installs(view(8, &[0, 2], Some((1, 8))));
        assert_eq!(
            member.fires(Timer::Learn),
            [(2, Message::Fetch(Fetch { since: 8, after: None }))]
        );
        assert!(!member.knows().has_diverged() && member.saved(data("x", 1).0).is_none());
    }

    #[test]
    fn only_a_finding_of_its_own_about_the_current_view_counts() {
        assert!(
            member().ignores(2, Message::DataDiverged(5))
                && member().ignores(1, Message::DataDiverged(4))
        );
        assert!(
            started(replica(), 3, view(5, &[0, 1, 2], None), [])
                .ignores(3, Message::DataDiverged(5))
        );
        let tail = started(replica(), 2, view(5, &[0, 1, 2], Some((3, 5))), [HANDED_OVER]);
        assert!(tail.ignores(2, Message::DataDiverged(5)));
    }
}
