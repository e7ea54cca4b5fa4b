//! Rules for when a message can never again affect a member. Only the checker uses them.

use super::{GossipKind, Key, Member, MemberState, Msg, Number, Row, Rumour};
use crate::mechanism::Mechanisms;
use crate::membership::msg::{Ack, Gossip, Rows, Same};
use crate::prune::Prune;
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::Id;

impl<S: Store<Key, Row>, M: Mechanisms> Member<S, M> {
    /// Tells whether a message has no effect on this member, now or later.
    pub(crate) fn is_obsolete(&self, id: Id, state: &MemberState<S>, src: Id, msg: &Msg) -> bool {
        match msg {
            Msg::Gossip(gossip) => self.gossip_is_obsolete(id, state, gossip),
            Msg::Report(_) => true,
            Msg::Leave => src != id,
        }
    }

    fn gossip_is_obsolete(&self, id: Id, state: &MemberState<S>, gossip: &Gossip) -> bool {
        let Gossip { say, news } = gossip;
        let mut rows = news.iter().chain(say.rows());
        let mut rows_are_past = || rows.all(|rumour| self.row_is_obsolete(id, state, rumour));
        let number = Number { start: state.start, round: state.round };
        match say {
            GossipKind::Ack(Ack { origin, number: of, .. }) => {
                *origin == id
                    && (*of < number || *of == number && state.probe.is_none())
                    && rows_are_past()
            }
            GossipKind::Same(Same { start, .. }) => {
                (*start < state.start || *start == state.start && !state.exchange.is_joining)
                    && rows_are_past()
            }
            GossipKind::Rows(Rows { start, .. }) => *start < state.start && rows_are_past(),
            GossipKind::Tell(_) => rows_are_past(),
            GossipKind::Ping(_) | GossipKind::Seek(_) | GossipKind::Compare(_) => false,
        }
    }

    /// Tells whether a row can never change this table, even after a restart drops its suspicions.
    fn row_is_obsolete(
        &self,
        id: Id,
        state: &MemberState<S>,
        Rumour { member, entry }: &Rumour,
    ) -> bool {
        let intact = [Rule::NewerRowsOnly, Rule::TombstonesOfMembers, Rule::RefutationSaved];
        let known = state
            .table
            .get(*member)
            .filter(|_| *member == id || intact.iter().all(|mechanism| self.keeps(*mechanism)));
        known.is_some_and(|known| {
            // A restart also forgets that this member has left.
            let lasting =
                if *member == id { (known.incarnation, 0) } else { known.settled().version() };
            entry.version() <= lasting
        })
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Prune for Member<S, M> {
    fn is_obsolete(&self, id: Id, state: &Self::State, src: Id, msg: &Msg) -> bool {
        state.as_ref().is_some_and(|state| Member::is_obsolete(self, id, state, src, msg))
    }
}
