//! Describes a protocol's traffic to the node: which messages and rows hold values, how to probe
//! other nodes, and which messages may be dropped or delayed.

use super::{Protocol, StoreOf};
use crate::config::NodeConfig;
use crate::node::rivals::SharedTurns;
use chainring_model::busy::Heard;
use chainring_model::internal::BusyPolicy;
use chainring_model::internal::{Received, Shaper};
use chainring_model::kv::Value;
use chainring_runtime::driver::RequestId;
use chainring_runtime::transport::Purpose;
use stateright::actor::{Envelope, Id};
use std::ops::Range;
use std::time::Duration;

/// A message to a replica without which a client's write cannot finish.
pub(crate) struct Write {
    /// The number of rows that it saves, at least 1, and the length of its values or keys.
    pub rows: usize,
    pub bytes: usize,
    /// Whether it is sent again, at little cost, if it is dropped.
    pub may_be_lost: bool,
}

/// What a replica will read to handle a request.
pub(crate) struct Needs<P: Protocol> {
    pub keys: Vec<P::Key>,
    pub trial: Option<Trial<P>>,
    /// The size of the request.
    pub bytes: usize,
}

/// Reads the rows that only executing a request can find, and discards the result.
type Trial<P> = Box<dyn FnOnce(&StoreOf<P>) + Send>;

/// Pure functions that classify a protocol's messages and rows, for size hints, liveness probes and
/// traffic shaping.
pub(crate) trait Traffic: Protocol {
    /// The rules that fit the protocol to its links. They work with any `R`, and so can neither
    /// make nor change a message.
    type Shaper<R: Received<Self::Msg> + Send>: Shaper<Self::State, Self::Msg, Self::Timer, R>
        + Send;

    /// Whether a write also transfers the key's previous value between nodes.
    const MOVES_OLD_VALUE: bool;

    /// Whether a majority of the members can serve requests while the coordinators are unreachable.
    const SERVES_BY_QUORUM: bool;

    /// Creates a node's shaper, which notes other gateways' writes in `rivals`.
    fn shaper<R: Received<Self::Msg> + Send>(rivals: &SharedTurns) -> Self::Shaper<R>;

    /// Calls `each` with the key and length of every value that a message carries to a replica.
    fn values(msg: &Self::Msg, each: impl FnMut(&[u8], usize));

    /// Visits the values of a write, which the sender keeps anyway. The transport shares them.
    fn written_values(msg: &Self::Msg, each: &mut dyn FnMut(&Value));

    /// Tells the transport how urgent a message is, and how it is retried.
    fn purpose(msg: &Self::Msg) -> Purpose;

    /// Returns the store, if `state` is a replica's.
    fn replica_store(state: &Self::State) -> Option<&StoreOf<Self>>;

    /// Makes a replica's store let go of the writes that a checkpoint has stored.
    fn release_stored(state: &mut Self::State);

    /// Describes a message to a replica, if delaying it slows clients' writes down.
    fn write(msg: &Self::Msg) -> Option<Write>;

    /// Returns whether a message brings a member keys of which it was no replica. It is dropped
    /// while the disk has little room, or one failed node would make others fail.
    fn adds_share(_state: &Self::State, _sent: &Envelope<Box<Self::Msg>>) -> bool {
        false
    }

    /// Lists what a replica will read for a message, if that is a client's request.
    fn needs(msg: &Self::Msg) -> Option<Needs<Self>>;

    /// Returns the key and the length of the value in a row, if it has one.
    fn value<'a>(key: &'a Self::Key, row: &Self::Row) -> Option<(&'a [u8], usize)>;

    /// Returns an actor of `node` and a liveness probe to send to it. The probe has no side effects
    /// and a small reply. `epoch` is the epoch of the sender's view.
    fn probe(node: &NodeConfig, epoch: u64) -> Option<(Id, Self::Msg)>;

    /// Returns whether handling a message may take long. That holds only for the actor that
    /// executes commands.
    fn may_take_long(state: &Self::State, msg: &Self::Msg) -> bool;

    /// Returns the same for a timer. A protocol with leases must always return false. While a step
    /// is detached, a node assumes that all due timers have fired, also those that end its lease.
    fn timer_may_take_long(_: &Self::State, _: &Self::Timer) -> bool {
        false
    }

    /// Returns the time until which busy messages postpone a timer.
    fn postpone(
        policy: &BusyPolicy,
        heard: &Heard,
        state: &Self::State,
        timer: Self::Timer,
        set: Range<Duration>,
    ) -> Option<Duration>;

    /// Identifies a client's request, if the message is one and its sender repeats it.
    fn request(_msg: &Self::Msg) -> Option<RequestId> {
        None
    }

    /// Returns whether a message is a replica's heartbeat or request to join.
    fn is_heartbeat(_msg: &Self::Msg) -> bool {
        false
    }

    /// Returns whether a message is a heartbeat, which coordinators answer.
    fn asks_for_lease(_msg: &Self::Msg) -> bool {
        false
    }

    /// Returns whether a message is a barrier that an actor in this state would ignore. The event
    /// loop would still wait for the disk before it, so the node drops it.
    fn is_needless_barrier(_state: &Self::State, _msg: &Self::Msg) -> bool {
        false
    }

    /// See [`Shaper::repeats`](chainring_runtime::driver::Shaper::repeats).
    fn repeats(_earlier: &Self::Msg, _later: &Self::Msg) -> bool {
        false
    }

    /// See [`Shaper::defers`](chainring_runtime::driver::Shaper::defers).
    fn defers(_msg: &Self::Msg) -> bool {
        false
    }

    /// See [`Shaper::is_ready`](chainring_runtime::driver::Shaper::is_ready).
    fn is_ready(_id: Id, _state: &Self::State) -> bool {
        true
    }

    /// See [`Shaper::work`](chainring_runtime::driver::Shaper::work).
    fn work(_msg: &Self::Msg) -> usize {
        0
    }

    /// See [`Shaper::under_way`](chainring_runtime::driver::Shaper::under_way).
    fn under_way(_id: Id, _state: &Self::State) -> usize {
        0
    }
}
