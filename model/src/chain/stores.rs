//! Copies of the actors' states that have another store.

use super::{ActorState, Nested, gateway, replica};
use crate::coordinator::CoordinatorState;

/// Returns an actor's state with the store that `convert` makes of its own.
pub fn with_store<S, T, E>(
    state: ActorState<S>,
    convert: impl FnOnce(S) -> Result<T, E>,
) -> Result<ActorState<T>, E> {
    Ok(match state {
        ActorState::Stopped => ActorState::Stopped,
        ActorState::Script(it) => ActorState::Script(it),
        ActorState::Replica(it) => ActorState::Replica(replica::State {
            store: convert(it.store)?,
            view: it.view,
            committed: it.committed,
            keys: it.keys,
            window: it.window,
            retained: it.retained,
            held: it.held,
            transfer: it.transfer,
            progress: it.progress,
            doubt: it.doubt,
            early: it.early,
            resent: it.resent,
            unheard: it.unheard,
            lease: it.lease,
            level: it.level,
            disk: it.disk,
            pace: it.pace,
        }),
        ActorState::Gateway(gateway::State { store, incarnation, view, lanes, reach }) => {
            ActorState::Gateway(gateway::State {
                store: convert(store)?,
                incarnation,
                view,
                lanes,
                reach,
            })
        }
        ActorState::Coordinator(it, links) => {
            let rest = of_coordinator(&it, ());
            ActorState::Coordinator(of_coordinator(&rest, Nested(convert(it.store.0)?)), links)
        }
    })
}

/// Returns a copy of a coordinator's state with this store.
pub(crate) fn of_coordinator<V: Clone, R: Clone, S, T>(
    state: &CoordinatorState<V, R, S>,
    store: T,
) -> CoordinatorState<V, R, T> {
    CoordinatorState {
        store,
        decided: state.decided.clone(),
        promised: state.promised,
        accepted: state.accepted.clone(),
        proposal: state.proposal.clone(),
        suspects: state.suspects.clone(),
        reports: state.reports.clone(),
        failed: state.failed.clone(),
        unheard: state.unheard.clone(),
        said: state.said.clone(),
        heard: state.heard.clone(),
        leases: state.leases.clone(),
        withheld: state.withheld.clone(),
        doubt: state.doubt.clone(),
        unserved: state.unserved,
    }
}
