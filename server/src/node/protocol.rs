//! The interface through which a node runs a protocol.
//!
//! The driver, transport, stores, traces and Redis server are the same for every protocol. A
//! [`Protocol`] supplies the rest: its types, its actors, their initial stores, and the message for
//! a client's operation. Its functions are pure and make no protocol decision. Status reporting is
//! in [`Observe`](crate::node::observe::Observe) and [`Operate`](crate::node::context::Operate).

mod actors;
mod has;
mod traced;
mod traffic;

pub(crate) use actors::{ActorConfig, Role, actors, actors_with, followers, read_kind, suffix};
#[cfg(feature = "mutants")]
pub use has::lack;
pub(crate) use has::{Has, has};
pub(crate) use traced::Trace;
pub(crate) use traffic::{Needs, Traffic, Write};

use crate::config::{Cluster, NodeConfig, Tuning};
use chainring_model::chain::Reads;
use chainring_model::coordinator;
use chainring_model::kv::{self, Op, OpId, Outcome};
use chainring_model::release::Release;
use chainring_model::ring::group::ReturnReads;
use chainring_model::session::Sessions;
use chainring_model::store::OrderedKey;
use chainring_runtime::store::LmdbStore;
use serde::Serialize;
use serde::de::DeserializeOwned;
use stateright::actor::{Envelope, Id};
use std::fmt::Debug;
use std::hash::Hash;

/// The store of a running actor.
pub(crate) type StoreOf<P> = LmdbStore<<P as Protocol>::Key, <P as Protocol>::Row>;

/// The types and pure functions that a node needs to run a replication protocol.
pub(crate) trait Protocol: Sized + Send + Sync + 'static {
    /// The protocol's name in the cluster file: `chain` or `ring`.
    const NAME: &'static str;

    /// Maximum key length in bytes.
    const LONGEST_KEY: usize;

    /// Whether a gateway's client sends writes to the same key one at a time.
    const SERIALIZES_KEY_WRITES: bool;

    /// The key type of the actors' stores.
    type Key: OrderedKey + Send + Sync + 'static;
    /// The row type of the actors' stores.
    type Row: Serialize + DeserializeOwned + Send + Sync + 'static;
    /// The messages between the actors.
    type Msg: Clone + Debug + Eq + Hash + Serialize + DeserializeOwned + Send + 'static;
    /// The actors' timers.
    type Timer: Copy + Debug + Eq + Hash + Serialize + DeserializeOwned + Send + 'static;
    /// The state of an actor.
    type State: Clone + Debug + Hash + PartialEq + Send + Sync + 'static;
    /// The actor type. Actors make no random choices.
    type Actor: Release<
            Msg = Self::Msg,
            Timer = Self::Timer,
            State = Self::State,
            Storage = StoreOf<Self>,
            Random = (),
        > + Send
        + 'static;
    /// The membership view that the coordinators agree on.
    type View: coordinator::View + Send + 'static;
    /// A replica's reply to a request to list keys.
    type Page: Send + 'static;

    /// Builds one of a node's actors.
    fn actor(of: &ActorConfig, file: (&Cluster, &Tuning), node: &NodeConfig) -> Self::Actor;

    /// Returns the state of an actor that is not running.
    fn stopped() -> Self::State;

    /// Returns the view that a chain's new stores start with.
    fn first_view(cluster: &Cluster, chain: u32) -> Self::View;

    /// Fills the new store of an actor with this role.
    fn init(role: Role, first: Self::View, store: &mut StoreOf<Self>);

    /// Reads the view from the store of an actor with this role, if it has one.
    fn stored_view(role: Role, store: &StoreOf<Self>) -> Option<Self::View>;

    /// Returns the store in the state of a coordinator that is restarted when the zones change.
    fn coordinator_store(_: &Self::State) -> Option<StoreOf<Self>> {
        None
    }

    /// Returns whether `view` could be a successor of the initial view `first`: the immutable
    /// settings match, and every member satisfies `known`.
    fn can_follow(view: &Self::View, first: &Self::View, known: &dyn Fn(Id) -> bool) -> bool;

    /// Returns the view that an actor's state holds, if any.
    fn view(state: &Self::State) -> Option<&Self::View>;

    /// Hashes an actor's state for a [`trace`](crate::node::trace). `step` counts the actor's steps
    /// since its start.
    fn digest(state: &Self::State, step: u64) -> u64;

    /// Builds the message that submits a client's operation to its gateway.
    fn invoke(id: OpId, key: kv::Key, op: Op, reads: Reads) -> Self::Msg;

    /// Returns the gateway's sessions and the operations' ids, if `msg` submits operations to a
    /// gateway.
    fn invoked<'a>(
        state: &'a Self::State,
        msg: &Self::Msg,
    ) -> Option<(&'a dyn Sessions, Vec<OpId>)>;

    /// Wraps a coordinator message in this protocol's message type.
    fn of_views(msg: coordinator::MsgOf<Self::View>) -> Self::Msg;

    /// Formats a message whose meaning differs from its variant's name, or returns `None`. `state`
    /// is the sender's or the receiver's.
    fn print(_: Envelope<&Self::Msg>, _is_to_client: bool, _: &Self::State) -> Option<String> {
        None
    }

    /// Returns whether a node may send a message on an actor's behalf. Such requests change no
    /// state: they ask a standby coordinator for its view.
    fn may_be_proxied(msg: &Self::Msg) -> bool;

    /// Returns whether busy messages may postpone a timer.
    fn may_be_postponed(timer: Self::Timer) -> bool;

    /// Decodes a message addressed to a gateway's client.
    fn client_event(msg: Self::Msg) -> Option<ClientEvent<Self::Page>>;
}

/// A message to a gateway's client, in a form common to both protocols.
pub(crate) enum ClientEvent<Page> {
    /// The gateway has started, with this incarnation number.
    Opened(u32),
    /// An operation has finished.
    Returned(OpId, Outcome),
    /// The node's replica has committed a batch at this index.
    Committed(u64, Op),
    /// A ring replica's response to a request to list keys: the request id and a page of keys.
    Listed(u64, Page),
    /// A ring's gateway has ended some reads of a group.
    Read(ReturnReads),
}
