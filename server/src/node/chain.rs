//! Connects the chain replication protocol to a node.

mod audit;
mod distance;
mod health;
pub(crate) mod machine;
mod observe;
mod operate;
mod orders;
mod requests;
mod traffic;

use crate::config::{Cluster, NodeConfig, Tuning};
use crate::node::protocol::followers;
use crate::node::protocol::{ActorConfig, ClientEvent, Protocol, Role, StoreOf};
use crate::node::protocol::{Has, has};
use crate::node::session::client::LANES;
use chainring_model::busy;
use chainring_model::chain::msg::{Invoke, Opened, Return};
use chainring_model::chain::{
    Actor, ActorState, Gateway, Key, Message, Nested, Reads, Replica, Row, Timer, View, gateway,
    replica,
};
use chainring_model::coordinator::{self, Coordinator};
use chainring_model::encoding::print_decoded;
use chainring_model::internal::shaped;
use chainring_model::kv::{self, Op, OpId};
use chainring_model::session::Sessions;
use chainring_model::shipped::ChainActors;
use chainring_model::store::Store;
use chainring_runtime::trace::digest_of;
use machine::Redis;
use stateright::actor::{Envelope, Id};

/// The bytes of changes that a learner gets in a round trip. It must outpace the clients.
const CHANGES_BYTES: usize = 4 << 20;

/// Chain replication.
pub(crate) struct ChainProtocol;

impl Protocol for ChainProtocol {
    const NAME: &'static str = "chain";
    const LONGEST_KEY: usize = kv::MAX_KEY_BYTES;
    const SERIALIZES_KEY_WRITES: bool = false;

    type Key = Key;
    type Row = Row;
    type Msg = Message;
    type Timer = Timer;
    type State = ActorState<StoreOf<Self>>;
    type Actor = Actor<StoreOf<Self>, Has>;
    type View = View;
    /// Uninhabited: a chain lists keys by executing ordinary commands, so it never sends a page of
    /// a key listing.
    type Page = std::convert::Infallible;

    fn actor(
        of: &ActorConfig,
        (cluster, tuning): (&Cluster, &Tuning),
        node: &NodeConfig,
    ) -> Self::Actor {
        let mut timeouts = cluster.timeouts.of_chain();
        timeouts.deadline = Some(of.deadline);
        let chain = of.chain;
        let actors =
            ChainActors::new(timeouts, tuning.copies(cluster, chain), cluster.retains(), has());
        match of.role {
            // `Role::Member` never occurs: a chain's cluster file is rejected if it configures the
            // ring's failure detector.
            Role::Replica | Role::Member => {
                let client = cluster.gateways_of(node).nth(chain as usize - 1);
                let mut replica = shaped(actors, 1).executing(&Redis).replica();
                // Traces up to 0.1.9 record no memory, and replay with the replica's defaults.
                if let Some(memory) = of.memory {
                    replica =
                        replica.window_bytes(memory.window_bytes()).changes_bytes(CHANGES_BYTES);
                }
                Actor::Replica(
                    client.into_iter().fold(replica, |it, (_, client)| it.telling(client)),
                )
            }
            Role::Coordinator => {
                let followers = followers(cluster, chain);
                let usual = tuning.usual_copies(cluster, chain);
                let coordinator = actors.coordinator(followers, Some(node.replica()), usual);
                Actor::Coordinator(coordinator.reconfigurable())
            }
            Role::Gateway => {
                let nearest = (chain == node.chain).then(|| node.replica());
                let client = of.client.unwrap_or(of.id);
                let gateway = actors.gateway(client, nearest, cluster.starting_view(chain));
                Actor::Gateway(gateway.persistent_from(LANES))
            }
        }
    }

    fn stopped() -> Self::State {
        ActorState::Stopped
    }

    fn first_view(cluster: &Cluster, chain: u32) -> View {
        cluster.starting_view(chain)
    }

    fn init(role: Role, first: View, store: &mut StoreOf<Self>) {
        match role {
            Role::Replica | Role::Member => Replica::init(store, first),
            Role::Gateway => Gateway::init(store),
            Role::Coordinator => {
                let mut nested = Nested(store.clone());
                Coordinator::init(&mut nested, first);
                *store = nested.0;
            }
        }
    }

    fn stored_view(role: Role, store: &StoreOf<Self>) -> Option<View> {
        match role {
            Role::Replica | Role::Gateway | Role::Member => match store.get(&Key::View) {
                Some(Row::View(view)) => Some(view),
                _ => None,
            },
            Role::Coordinator => match store.get(&Key::Views(coordinator::Key::Decided)) {
                Some(Row::Views(coordinator::Row::Decided(view))) => Some(view),
                _ => None,
            },
        }
    }

    fn can_follow(view: &View, _: &View, known: &dyn Fn(Id) -> bool) -> bool {
        view.chain.iter().copied().chain(view.learner()).all(known)
    }

    fn view(state: &Self::State) -> Option<&View> {
        state.view()
    }

    fn digest(state: &Self::State, step: u64) -> u64 {
        /// The whole state is hashed once in this many steps.
        const FULL_DIGEST_INTERVAL: u64 = 256;
        match state {
            ActorState::Replica(replica::State {
                store,
                view,
                committed,
                keys,
                window,
                retained,
                held,
                transfer,
                progress,
                doubt,
                early,
                resent,
                unheard,
                lease,
                level,
                ..
            }) if !step.is_multiple_of(FULL_DIGEST_INTERVAL) => {
                let window = (window.iter().next().map(|(index, _)| index), window.last());
                let transfer = (retained, held, transfer);
                let resent = (resent, unheard, level);
                let committed = (committed, progress, doubt);
                digest_of(&(store, view, committed, keys, window, transfer, early, resent, lease))
            }
            ActorState::Gateway(gateway::State { store, incarnation, view, lanes, .. })
                if !step.is_multiple_of(FULL_DIGEST_INTERVAL) =>
            {
                digest_of(&(store, incarnation, view, lanes.len()))
            }
            _ => digest_of(state),
        }
    }

    fn invoke(id: OpId, key: kv::Key, op: Op, reads: Reads) -> Message {
        Message::Invoke(Invoke { id, key, op, reads })
    }

    fn invoked<'a>(state: &'a Self::State, msg: &Message) -> Option<(&'a dyn Sessions, Vec<OpId>)> {
        let ActorState::Gateway(gateway) = state else { return None };
        let Message::Invoke(Invoke { id, .. }) = msg else { return None };
        Some((gateway, vec![*id]))
    }

    fn of_views(msg: coordinator::MsgOf<View>) -> Message {
        Message::Views(msg)
    }

    fn print(sent: Envelope<&Message>, _: bool, state: &Self::State) -> Option<String> {
        match (sent.msg, state) {
            (Message::Request(request), _) => {
                let name = if request.op.batch()?.is_read { "ReadBatch" } else { "WriteBatch" };
                Some(format!("{name}({})", print_decoded(request)))
            }
            (Message::Durable(_), ActorState::Replica(replica)) => {
                Some(print_decoded(&sent.msg.clone().heard_by(sent.dst, &replica.view)))
            }
            _ => None,
        }
    }

    fn may_be_proxied(msg: &Message) -> bool {
        matches!(msg, Message::Views(coordinator::Msg::Ask(_)))
    }

    fn may_be_postponed(timer: Timer) -> bool {
        busy::may_postpone_in_chain(timer)
    }

    fn client_event(msg: Message) -> Option<ClientEvent<Self::Page>> {
        Some(match msg {
            Message::Opened(Opened { incarnation }) => ClientEvent::Opened(incarnation),
            Message::Return(Return { id, outcome }) => ClientEvent::Returned(id, outcome),
            Message::CommitNotice(it) => ClientEvent::Committed(it.index, it.entry.op),
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring_runtime::codec::{decode, encode};

    /// A view whose `allowed` is `None` is encoded as in releases that lack that field.
    #[test]
    fn views_are_written_as_before() {
        let old = |learner: Option<(Id, u64)>| {
            let ids = |ids: [usize; 2]| ids.map(Id::from).to_vec();
            encode(&(7_u64, ids([0, 2]), learner, ids([9, 300]))).unwrap()
        };
        for learner in [None, Some((Id::from(4), 6))] {
            let mut view = View::new(7, vec![Id::from(0), Id::from(2)])
                .decided_by(vec![Id::from(9), Id::from(300)]);
            view.learner = learner;
            assert_eq!(encode(&view).unwrap(), old(learner));
            assert_eq!(decode::<View>(&old(learner)).unwrap(), view);
            view.allowed = Some(1);
            assert_eq!(decode::<View>(&encode(&view).unwrap()).unwrap(), view);
        }
    }
}
