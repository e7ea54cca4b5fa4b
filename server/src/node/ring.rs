//! Connects the quorum ring protocol to a node.

mod machine;
mod observe;
mod operate;
mod repair;
mod requests;
mod status;
mod traffic;

pub(crate) use machine::named;

use crate::config::{Cluster, NodeConfig, Tuning};
use crate::node::protocol::followers;
use crate::node::protocol::{ActorConfig, ClientEvent, Protocol, Role, StoreOf};
use crate::node::protocol::{Has, has};
use chainring_commands::internal::cold;
use chainring_model::busy;
use chainring_model::chain::Reads;
use chainring_model::coordinator::{self, Coordinator};
use chainring_model::kv::{self, Op, OpId};
use chainring_model::membership::{self, Member};
use chainring_model::ring::listing::Page;
use chainring_model::ring::msg::{Invoke, Opened, Return, Scanned};
use chainring_model::ring::{
    self, AcceptorState, Actor, ActorState, Gateway, Key, Message, Nested, Node, ProposerState,
    Row, Timer, View,
};
use chainring_model::session::Sessions;
use chainring_model::shipped::RingActors;
use chainring_model::store::Store;
use chainring_runtime::trace::digest_of;
use stateright::actor::Id;

/// A quorum ring.
pub(crate) struct RingProtocol;

impl Protocol for RingProtocol {
    const NAME: &'static str = "ring";
    const LONGEST_KEY: usize = ring::MAX_KEY_BYTES;
    const SERIALIZES_KEY_WRITES: bool = true;

    type Key = Key;
    type Row = Row;
    type Msg = Message;
    type Timer = Timer;
    type State = ActorState<StoreOf<Self>>;
    type Actor = Actor<StoreOf<Self>, Has>;
    type View = View;
    type Page = Page;

    fn actor(
        of: &ActorConfig,
        (cluster, tuning): (&Cluster, &Tuning),
        node: &NodeConfig,
    ) -> Self::Actor {
        let mut timeouts = cluster.timeouts.of_ring();
        timeouts.deadline = Some(of.deadline);
        let actors = RingActors::new(timeouts, cluster.ring.recent, has());
        match of.role {
            // The replica sends its requests to rewrite a key to the node's only gateway client.
            Role::Replica => Actor::Node(actors.node(node.doors().last())),
            Role::Member => {
                let seeds = cluster.nodes.iter();
                let seeds = seeds.filter_map(|node| Some((node.member()?, node.replica())));
                let seeds = cold::map(seeds);
                let timeouts = membership::Timeouts::default();
                let coordinator = cluster.has_coordinators(1).then(|| node.coordinator_actor());
                let member = Member::with(node.replica(), seeds, coordinator, timeouts, has());
                Actor::Member(member)
            }
            Role::Coordinator => {
                let followers = followers(cluster, of.chain);
                let give_up = cluster.ring.gives_up_after();
                let coordinator = actors.coordinator(followers, give_up).reconfigurable();
                Actor::Coordinator(coordinator.spreading_over(cluster.zones(tuning)))
            }
            Role::Gateway => {
                let gateway = actors.gateway(of.client.into_iter().collect());
                Actor::Gateway(gateway.beside(node.replica()).executing(&machine::Redis))
            }
        }
    }

    fn stopped() -> Self::State {
        ActorState::Stopped
    }

    fn first_view(cluster: &Cluster, _: u32) -> View {
        cluster.starting_ring()
    }

    fn init(role: Role, first: View, store: &mut StoreOf<Self>) {
        match role {
            Role::Replica => Node::init(store, first),
            Role::Gateway => Gateway::init(store, first),
            Role::Member => {
                let mut nested = Nested(store.clone());
                Member::init(&mut nested);
                *store = nested.0;
            }
            Role::Coordinator => {
                let mut nested = Nested(store.clone());
                Coordinator::init(&mut nested, first);
                *store = nested.0;
            }
        }
    }

    fn stored_view(role: Role, store: &StoreOf<Self>) -> Option<View> {
        match role {
            Role::Member => None,
            Role::Replica | Role::Gateway => match store.get(&Key::View) {
                Some(Row::View(view)) => Some(view),
                _ => None,
            },
            Role::Coordinator => match store.get(&Key::Views(coordinator::Key::Decided)) {
                Some(Row::Views(coordinator::Row::Decided(view))) => Some(view),
                _ => None,
            },
        }
    }

    fn coordinator_store(state: &Self::State) -> Option<StoreOf<Self>> {
        let ActorState::Coordinator(coordinator) = state else { return None };
        Some(coordinator.store.0.clone())
    }

    fn can_follow(view: &View, first: &View, known: &dyn Fn(Id) -> bool) -> bool {
        [&view.old, &view.new].iter().all(|ring| ring.replicas == first.old.replicas)
            && view.members().into_iter().all(known)
    }

    fn view(state: &Self::State) -> Option<&View> {
        state.view()
    }

    fn digest(state: &Self::State, step: u64) -> u64 {
        /// The whole state is hashed once in this many steps.
        const FULL_DIGEST_INTERVAL: u64 = 256;
        match state {
            _ if step.is_multiple_of(FULL_DIGEST_INTERVAL) => digest_of(state),
            ActorState::Node(node) => {
                let AcceptorState { store, view, floors, transfers, walk, memory, .. } = node;
                let transfers = (transfers.len(), transfers.first_key_value());
                let sweeps = (node.sweeping.len(), &node.unswept);
                digest_of(&(store, view.epoch, floors, transfers, sweeps, walk, memory.summary()))
            }
            ActorState::Gateway(gateway) => {
                let ProposerState { store, incarnation, view, n, level, late, .. } = gateway;
                let sizes = (gateway.lanes.len(), gateway.kept.len(), gateway.groups.len());
                digest_of(&(store, incarnation, view.epoch, n, sizes, level, late))
            }
            _ => digest_of(state),
        }
    }

    /// Ignores the client's read policy, because a ring always reads from a quorum.
    fn invoke(id: OpId, key: kv::Key, op: Op, _: Reads) -> Self::Msg {
        Message::Invoke(Invoke { id, key, op })
    }

    fn invoked<'a>(
        state: &'a Self::State,
        msg: &Self::Msg,
    ) -> Option<(&'a dyn Sessions, Vec<OpId>)> {
        let ActorState::Gateway(gateway) = state else { return None };
        let ids = match msg {
            Message::InvokeReads(group) => vec![group.id],
            _ => Vec::from_iter(msg.invocations().iter().map(|it| it.id)),
        };
        (!ids.is_empty()).then_some((gateway, ids))
    }

    fn of_views(msg: coordinator::MsgOf<View>) -> Self::Msg {
        Message::Views(msg)
    }

    fn may_be_proxied(msg: &Self::Msg) -> bool {
        matches!(msg, Message::Views(coordinator::Msg::Ask(_)))
    }

    fn may_be_postponed(timer: Timer) -> bool {
        busy::may_postpone_in_ring(timer)
    }

    fn client_event(msg: Self::Msg) -> Option<ClientEvent<Page>> {
        Some(match msg {
            Message::Opened(Opened { incarnation }) => ClientEvent::Opened(incarnation),
            Message::Return(Return { id, outcome }) => ClientEvent::Returned(id, outcome),
            Message::Scanned(Scanned { epoch, ticket, rows, upto }) => {
                ClientEvent::Listed(ticket, Page { epoch, rows, upto })
            }
            Message::ReturnReads(answer) => ClientEvent::Read(answer),
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring_model::ring::Ring;
    use chainring_runtime::codec::{MAX_MESSAGE_WEIGHT, decode, decode_message, encode};
    use std::collections::BTreeMap;
    use std::sync::Arc;

    #[test]
    fn the_rings_of_a_stable_view_are_one_in_memory() {
        let ring = |members: std::ops::Range<usize>| Ring::of(members.map(Id::from));
        let again = |view: &View| {
            let read: View = decode(&encode(view).unwrap()).unwrap();
            assert_eq!(read, *view);
            Arc::ptr_eq(&read.old.tokens, &read.new.tokens)
        };
        assert!(again(&View::stable(1, ring(0..10))));
        assert!(!again(&View::joint(2, ring(0..10), ring(1..10))));
    }

    /// A joint view (old and new ring) of 100 nodes is the largest legitimate message, so it must
    /// fit within the decoder's limit.
    #[test]
    #[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
    fn honest_messages_are_light_enough() {
        let tokens = |from: u64| {
            let members = (0..100 * 4096_u64).map(|n| {
                let token = n.wrapping_mul(0x9e37_79b9_7f4a_7c15).wrapping_add(from);
                (token, Id::from((n % 100) as usize))
            });
            members.collect::<BTreeMap<_, _>>()
        };
        let mut view =
            View::joint(2, Ring::of((0..100).map(Id::from)), Ring::of((1..101).map(Id::from)));
        (view.old.tokens, view.new.tokens) = (tokens(0).into(), tokens(1).into());
        let bytes = encode(&view).unwrap();
        let (read, weight) = decode_message::<View>(&bytes).unwrap();
        assert!(read == view && weight < MAX_MESSAGE_WEIGHT / 2, "{weight} of {}", bytes.len());
    }
}
