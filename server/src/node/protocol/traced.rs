//! Records a protocol's actors in a trace, and rebuilds them from the trace's header for replay.

use super::{Protocol, StoreOf, actors_with};
use crate::config::ClusterFile;
use chainring_commands::limits::Memory;
use chainring_model::kv::OpId;
use chainring_model::session::Sessions;
use chainring_runtime::trace::{Made, Traced};
use stateright::actor::{Envelope, Id};
use std::marker::PhantomData;
use std::time::Duration;

/// The operation timeout assumed for traces from version 0.1.0, whose headers do not record it.
const LEGACY_DEADLINE: Duration = Duration::from_secs(5);

/// Adapts a protocol's actors to trace recording and replay.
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

    fn may_be_proxied(msg: &P::Msg) -> bool {
        P::may_be_proxied(msg)
    }

    fn may_be_postponed(timer: P::Timer) -> bool {
        P::may_be_postponed(timer)
    }

    fn print(sent: Envelope<&P::Msg>, is_to_client: bool, state: &P::State) -> Option<String> {
        P::print(sent, is_to_client, state)
    }

    fn actors(node: u32, file: &str) -> Result<Vec<Made<P::Actor>>, String> {
        let file = ClusterFile::parse(file.to_string()).map_err(|error| error.to_string())?;
        let cluster = file.cluster();
        if cluster.protocol.name() != P::NAME {
            return Err(format!("it is not from a {}, as the first trace is", P::NAME));
        }
        let node = cluster.node(node).map_err(|error| error.to_string())?;
        let tuning = file.tuning();
        let deadline = tuning.explicit_deadline().unwrap_or(LEGACY_DEADLINE);
        let memory = tuning.limits.and_then(|it| it.memory).map(Memory);
        let actors = actors_with::<P>(cluster, tuning, node, deadline, memory).into_iter();
        Ok(actors.map(|(config, actor)| (config.id, actor, config.client)).collect())
    }

    /// Validates a client's invocation against the gateway's state. Returns `Ok(false)` if `msg` is
    /// not an invocation.
    ///
    /// An invocation must use the gateway's current incarnation, a free request slot and a higher
    /// sequence number, or the gateway silently drops it. An incarnation starts with all slots
    /// free, and a slot is freed when its operation completes or times out. Sequence numbers may
    /// have gaps, because a full inbox drops invocations.
    fn judge(gateway: Id, state: &P::State, msg: &P::Msg) -> Result<bool, String> {
        let Some((sessions, ids)) = P::invoked(state, msg) else { return Ok(false) };
        ids.into_iter().try_for_each(|id| check_id(gateway, sessions, id)).map(|()| true)
    }
}

fn check_id(gateway: Id, sessions: &dyn Sessions, id: OpId) -> Result<(), String> {
    let start = sessions.incarnation();
    if (id.gateway, id.incarnation) != (gateway, start) {
        let gateway = usize::from(gateway);
        return Err(format!("{id:?} does not belong to incarnation {start} of gateway {gateway}"));
    }
    match sessions.newest(id.lane) {
        Some((newest, true)) => {
            Err(format!("{id:?} arrived while #{newest} was in flight in the same request slot"))
        }
        Some((newest, false)) if id.seq <= newest => {
            Err(format!("{id:?} arrived after #{newest} in the same request slot"))
        }
        Some(_) | None => Ok(()),
    }
}
