//! Replays nodes' traces. The actors are rebuilt from the cluster file in each trace's header.
//!
//! [`chainring_runtime::trace`] describes traces and the checks of a replay. Tables that grow with
//! the load (a replica's uncommitted log entries, a gateway's request slots) are hashed whole in
//! every 256th step, and only by their bounds in the others: see `Protocol::digest`.
//!
//! Gateways' clients are not traced. A replay checks the calls that the gateways received.

mod compat;

use crate::config::{self, Cluster};
use crate::node::chain::ChainProtocol;
use crate::node::protocol::{Has, Trace};
use crate::node::ring::RingProtocol;
use chainring_model::chain;
use chainring_model::ring;
use chainring_runtime::store::LmdbStore;
use chainring_runtime::trace;
use std::path::PathBuf;
use std::time::Duration;

pub use chainring_runtime::trace::{ReplayError, Replayed, Watcher};
pub use compat::{ChainNode, RingNode, watch};
#[doc(hidden)]
pub use compat::{GroupingNode, watch_groups};

/// An actor of a chain, as it runs on nodes.
pub type ChainRole = chain::Actor<LmdbStore<chain::Key, chain::Row>, Has>;

/// An actor of a ring, as it runs on nodes.
pub type RingRole = ring::Actor<LmdbStore<ring::Key, ring::Row>, Has>;

/// The machine that executes a chain's batches on nodes.
#[doc(hidden)]
pub static CHAIN_MACHINE: &dyn chainring_model::machine::Machine = &super::chain::machine::Redis;

/// Replays the steps recorded in the trace files at `paths`.
///
/// # Errors
/// At the first step that differs from its record, invalid call to a gateway, or message that was
/// never sent.
pub fn replay(paths: &[PathBuf]) -> Result<Replayed, ReplayError> {
    match protocol(paths)? {
        config::Protocol::Chain => trace::replay::<Trace<ChainProtocol>>(paths, None),
        config::Protocol::Ring => trace::replay::<Trace<RingProtocol>>(paths, None),
    }
}

/// Replays traces like [`replay`], and shows each step to `watcher`.
///
/// # Errors
/// See [`replay`].
pub fn watch_roles<W>(paths: &[PathBuf], watcher: &mut W) -> Result<Replayed, ReplayError>
where
    W: Watcher<ChainRole> + Watcher<RingRole>,
{
    match protocol(paths)? {
        config::Protocol::Chain => watch_chain(paths, watcher),
        config::Protocol::Ring => watch_ring(paths, watcher),
    }
}

// `watch_chain` and `watch_ring` are not generic, so that a caller of `watch` does not compile the
// protocols again.
#[inline(never)]
fn watch_chain(
    paths: &[PathBuf],
    watcher: &mut dyn Watcher<ChainRole>,
) -> Result<Replayed, ReplayError> {
    trace::replay::<Trace<ChainProtocol>>(paths, Some(watcher))
}

#[inline(never)]
fn watch_ring(
    paths: &[PathBuf],
    watcher: &mut dyn Watcher<RingRole>,
) -> Result<Replayed, ReplayError> {
    trace::replay::<Trace<RingProtocol>>(paths, Some(watcher))
}

/// Returns the host's clock reading at the earliest step in these traces.
///
/// # Errors
/// When a file cannot be read, or has no step.
pub fn began(paths: &[PathBuf]) -> Result<Duration, ReplayError> {
    let protocol = protocol(paths)?;
    let mut first = None;
    for path in paths {
        let began = match protocol {
            config::Protocol::Chain => trace::began::<Trace<ChainProtocol>>(path)?,
            config::Protocol::Ring => trace::began::<Trace<RingProtocol>>(path)?,
        };
        first = first.into_iter().chain(began).min();
    }
    first.ok_or_else(|| ReplayError::NoTrace {
        path: paths.first().cloned().unwrap_or_default(),
        what: "it has no step".to_string(),
    })
}

/// Parses the cluster file in the first trace's header.
///
/// # Errors
/// When the first file is not a trace.
pub fn cluster(paths: &[PathBuf]) -> Result<Cluster, ReplayError> {
    let path = paths.first().cloned().unwrap_or_default();
    let cluster = Cluster::parse(&trace::about(&path)?);
    cluster.map_err(|error| ReplayError::NoTrace { path, what: error.to_string() })
}

/// Returns the protocol named in the first trace's header.
fn protocol(paths: &[PathBuf]) -> Result<config::Protocol, ReplayError> {
    if paths.is_empty() {
        return Ok(config::Protocol::Chain);
    }
    Ok(cluster(paths)?.protocol)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::protocol::{Protocol, Role, StoreOf};
    use chainring_model::chain::Reads;
    use chainring_model::kv::{Op, OpId};
    use chainring_runtime::trace::Traced;
    use stateright::actor::{Actor, Command, Envelope, Out};
    use std::borrow::Cow;

    /// Checks which client invocations a replay accepts in three cases: while earlier invocations
    /// are in flight, after request slot 0 times out, and after a restart.
    fn judges<P: Protocol>(deadline: P::Timer) {
        let node = "[[node]]\nid = 1\nudp = \"127.0.0.1:1\"\nresp = \"127.0.0.1:2\"\nreplica = 0\n\
                    gateway = 1\ndoor = 2\n";
        let file = format!("cluster = 1\nprotocol = \"{}\"\n{node}", P::NAME);
        let (gateway, actor, client) = Trace::<P>::actors(1, &file).unwrap().pop().unwrap();
        let client = client.expect("gateways come last");
        let start = |store: &StoreOf<P>| {
            let mut out = Out::new();
            let state = actor.on_start(gateway, &Some(store.clone()), &mut out);
            let saved = out.into_iter().find_map(|command| match command {
                Command::Save(store) => Some(store),
                _ => None,
            });
            (Cow::<P::State>::Owned(state), saved.expect("it counts its starts"))
        };
        let may = |state: &mut Cow<'_, P::State>, incarnation, lane, seq| {
            let id = OpId { gateway, incarnation, lane, seq };
            let call = P::invoke(id, "key".into(), Op::Get, Reads::Any);
            let judged = Trace::<P>::judge(gateway, state, &call);
            actor.on_msg(gateway, state, client, call, &mut Out::new());
            judged == Ok(true)
        };
        let mut store = StoreOf::<P>::in_memory();
        P::init(Role::Gateway, P::first_view(&Cluster::parse(&file).unwrap(), 1), &mut store);

        let (mut first, saved) = start(&store);
        assert!(may(&mut first, 1, 0, 1));
        assert!(!may(&mut first, 1, 0, 1), "the same call again");
        assert!(!may(&mut first, 1, 0, 2), "the lane is not free");
        assert!(may(&mut first, 1, 1, 3), "another lane; two calls found the inbox full");
        actor.on_timeout(gateway, &mut first, &deadline, &mut Out::new());
        assert!(!may(&mut first, 1, 0, 1), "the same call, after its end");
        assert!(may(&mut first, 1, 0, 2), "the deadline has freed the lane");

        let (mut again, _) = start(&store);
        assert!(may(&mut again, 1, 0, 1), "no disk had the first start");
        let (mut second, _) = start(&saved);
        assert!(!may(&mut second, 1, 2, 1), "of the start before");
        assert!(may(&mut second, 2, 0, 1), "lanes begin anew");
    }

    #[test]
    fn a_replay_names_a_message_by_its_meaning() {
        fn print<P: Protocol>(msg: &P::Msg, is_to_client: bool) -> Option<String> {
            let sent = Envelope { src: 0.into(), dst: 1.into(), msg };
            Trace::<P>::print(sent, is_to_client, &P::stopped())
        }
        let id = OpId { gateway: 0.into(), incarnation: 1, lane: 0, seq: 1 };
        let op = Op::of_batch(chainring_model::kv::Batch::reading(Vec::new()));
        let read = chain::msg::Request { id, key: "".into(), op, reads: Reads::Any };
        let printed = print::<ChainProtocol>(&chain::Message::Request(read), false).unwrap();
        assert!(printed.starts_with("ReadBatch("), "{printed}");
    }

    #[test]
    fn a_client_is_held_to_what_its_gateway_allows() {
        judges::<ChainProtocol>(chain::Timer::Deadline(0));
        judges::<RingProtocol>(ring::Timer::Deadline(0));
    }
}
