//! The traces of nodes: their actors are those of a cluster file, which stands in each trace's
//! header.
//!
//! What a trace is, and what a replay holds it to, is said in [`chainring_runtime::trace`]. Tables
//! that grow with the load (a replica's window, a gateway's lanes) are in the digest of every 256th
//! step whole, and in the others by their bounds: see `Protocol::digest`.
//!
//! The front doors of nodes have no traces. A replay judges them by what their gateways hear.

use crate::config::{self, Cluster, Tuning};
use crate::protocol::{ChainProtocol, Has, Protocol, RingProtocol, StoreOf, actors_with};
use chainring_model::chain::{self, ChainActor};
use chainring_model::ring::{self, RingActor};
use chainring_runtime::store::LmdbStore;
use chainring_runtime::trace::{self, Made, Traced};
use stateright::actor::Id;
use std::marker::PhantomData;
use std::path::PathBuf;
use std::time::Duration;

pub use chainring_runtime::trace::{ReplayError, Replayed, Watcher};

/// The deadline in a trace whose header has none: version 0.1.0 wrote it.
const UNSAID_DEADLINE: Duration = Duration::from_secs(5);

/// The actors of a protocol, as a trace knows them.
pub(crate) struct Trace<P>(PhantomData<P>);

impl<P: Protocol> Traced for Trace<P> {
    type Storage = StoreOf<P>;
    type Msg = P::Msg;
    type Timer = P::Timer;
    type State = P::State;
    type Actor = P::Actor;

    fn digest(state: &P::State, step: u64) -> u64 {
        P::digest(state, step)
    }

    fn stopped() -> P::State {
        P::stopped()
    }

    fn actors(node: u32, file: &str) -> Result<Vec<Made<P::Actor>>, String> {
        let cluster = Cluster::parse(file).map_err(|error| error.to_string())?;
        if cluster.protocol.name() != P::NAME {
            return Err(format!("it is not of a {}, as the first one is", P::NAME));
        }
        let node = cluster.node(node).map_err(|error| error.to_string())?;
        let tuning = Tuning::parse(file).map_err(|error| error.to_string())?;
        let deadline = tuning.explicit_deadline().unwrap_or(UNSAID_DEADLINE);
        let actors = actors_with::<P>(&cluster, node, deadline).into_iter();
        Ok(actors.map(|(config, actor)| (config.id, actor, config.door)).collect())
    }

    /// A door calls in its gateway's newest start, in a free lane, with a greater number than
    /// before. The gateway drops any other call without a word. Its state says what it allows: a
    /// start begins without lanes, and the step that returns an operation, at its deadline too,
    /// frees the lane. Numbers may have gaps: a gateway does not hear a call that finds its inbox
    /// full.
    fn judge(gateway: Id, state: &P::State, msg: &P::Msg) -> Result<bool, String> {
        let Some((sessions, id)) = P::invoked(state, msg) else { return Ok(false) };
        let start = sessions.incarnation();
        if (id.gateway, id.incarnation) != (gateway, start) {
            let gateway = usize::from(gateway);
            return Err(format!("{id:?} is not of start {start} of gateway {gateway}"));
        }
        match sessions.newest(id.lane) {
            Some((newest, true)) => {
                Err(format!("{id:?} comes while #{newest} of that lane is under way"))
            }
            Some((newest, false)) if id.seq <= newest => {
                Err(format!("{id:?} comes after #{newest} of that lane"))
            }
            Some(_) | None => Ok(true),
        }
    }
}

/// An actor of a chain, as it runs on nodes.
pub type ChainNode = ChainActor<LmdbStore<chain::Key, chain::Row>, Has>;

/// An actor of a ring, as it runs on nodes.
pub type RingNode = RingActor<LmdbStore<ring::Key, ring::Row>, Has>;

/// Executes the steps of these nodes' traces again.
///
/// # Errors
/// At the first step that does not agree, call that a front door may not make, or message that was
/// never sent.
pub fn replay(paths: &[PathBuf]) -> Result<Replayed, ReplayError> {
    match protocol(paths)? {
        config::Protocol::Chain => trace::replay::<Trace<ChainProtocol>>(paths, None),
        config::Protocol::Ring => trace::replay::<Trace<RingProtocol>>(paths, None),
    }
}

/// The same, while a watcher looks on.
///
/// # Errors
/// As of [`replay`].
pub fn watch<W>(paths: &[PathBuf], watcher: &mut W) -> Result<Replayed, ReplayError>
where
    W: Watcher<ChainNode> + Watcher<RingNode>,
{
    match protocol(paths)? {
        config::Protocol::Chain => trace::replay::<Trace<ChainProtocol>>(paths, Some(watcher)),
        config::Protocol::Ring => trace::replay::<Trace<RingProtocol>>(paths, Some(watcher)),
    }
}

/// When the first of these steps was taken, by the clock of the machine.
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

/// The cluster whose nodes these traces are of, as the first one says.
///
/// # Errors
/// When that file is no trace.
pub fn cluster(paths: &[PathBuf]) -> Result<Cluster, ReplayError> {
    let path = paths.first().cloned().unwrap_or_default();
    let cluster = Cluster::parse(&trace::about(&path)?);
    cluster.map_err(|error| ReplayError::NoTrace { path, what: error.to_string() })
}

/// What the nodes of these traces ran, as the first one says.
fn protocol(paths: &[PathBuf]) -> Result<config::Protocol, ReplayError> {
    if paths.is_empty() {
        return Ok(config::Protocol::Chain);
    }
    Ok(cluster(paths)?.protocol)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::Role;
    use chainring_model::chain::Reads;
    use chainring_model::kv::{Op, OpId};
    use stateright::actor::{Actor, Command, Out};
    use std::borrow::Cow;

    /// A gateway hears calls, and no answers to them; then the deadline of lane 0 passes.
    fn judges<P: Protocol>(deadline: P::Timer) {
        let node = "[[node]]\nid = 1\nudp = \"127.0.0.1:1\"\nresp = \"127.0.0.1:2\"\nreplica = 0\n\
                    gateway = 1\ndoor = 2\n";
        let file = format!("cluster = 1\nprotocol = \"{}\"\n{node}", P::NAME);
        let (gateway, actor, door) = Trace::<P>::actors(1, &file).unwrap().pop().unwrap();
        let door = door.expect("gateways come last");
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
            actor.on_msg(gateway, state, door, call, &mut Out::new());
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
    fn a_door_is_held_to_what_its_gateway_allows() {
        judges::<ChainProtocol>(chain::Timer::Deadline(0));
        judges::<RingProtocol>(ring::Timer::Deadline(0));
    }
}
