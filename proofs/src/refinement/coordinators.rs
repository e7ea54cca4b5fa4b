//! Maps coordinators, and the replicas' side of leases, to the specification `coordinators`.
//!
//! | handler | steps |
//! |---|---|
//! | a coordinator starts | `restart` |
//! | it gets an `Install` or a `Prepare` | `install`, `prepare` |
//! | it gets an `Accept` | `accept` |
//! | it drives its own ballot | some of `prepare`, `propose`, `accept`, `decide`, `install` |
//! | it gets a `Heartbeat`; its timer `Expire` fires | `grant`; `end_grant` |
//! | a replica | some of `end_lease`, `follow`, `take_lease`, `heartbeat` |

mod consensus;
mod facts;
mod lease;

pub use crate::compat::chain_actors::map_chain;

use super::{Broken, Call, Event, Exemption, Steps, Verdict};
use chainring_model::Mechanisms;
use chainring_model::chain;
use chainring_model::coordinator::{
    Ballot, Coordinator, Key, MsgOf, Proposal, Row, StateOf, Timer, View,
};
use chainring_model::nested::Nested;
use chainring_model::store::Store;
use stateright::actor::{Actor, Command, Id};

/// The kinds of calls that leave this specification.
pub const EXEMPTIONS: &[&Exemption] = &[&FIXED];

const FIXED: Exemption = Exemption {
    name: "fixed coordinators",
    reason: "Coordinators that cannot change their set, which no node runs, grant heartbeats of \
             older epochs and assume no grants when they skip a view.",
};

/// Checks one handler call against the specification, in a model that has coordinators but no chain
/// or ring.
pub fn map<V: View, S: Store<Key, Row<V>>, M: Mechanisms>(
    call: &Call<'_, Coordinator<V, S, M>>,
    steps: &mut Steps,
) -> Verdict {
    let embedding: Embedding<Coordinator<V, S, M>, V, S> = Embedding {
        state: Option::as_ref,
        msg: |msg| Some(msg),
        timer: |timer| Some(timer),
        store: S::clone,
    };
    embedding.map(call, call.actor.is_reconfigurable(), steps).map(drop)
}

/// Checks a call of a chain's coordinator, or what a call of a replica does to its lease.
pub(crate) fn map_chain_call<S: Store<chain::Key, chain::Row>, M: Mechanisms>(
    call: &Call<'_, chain::Actor<S, M>>,
    steps: &mut Steps,
) -> Verdict {
    let chain::Actor::Coordinator(coordinator) = call.actor else { return lease::map(call, steps) };
    let embedding: Embedding<chain::Actor<S, M>, chain::View, Nested<S>> = Embedding {
        state: |it| if let chain::ActorState::Coordinator(it, _) = it { Some(it) } else { None },
        msg: |it| if let chain::Message::Views(it) = it { Some(it) } else { None },
        timer: |it| if let chain::Timer::Views(it) = it { Some(it) } else { None },
        store: |it| Nested(it.clone()),
    };
    embedding.map(call, coordinator.is_reconfigurable(), steps).map(drop)
}

/// The functions that find a coordinator's state, messages, timers and store in those of `A`.
pub(super) struct Embedding<A: Actor, V: View, S> {
    pub state: fn(&A::State) -> Option<&StateOf<V, S>>,
    pub msg: fn(&A::Msg) -> Option<&MsgOf<V>>,
    pub timer: fn(&A::Timer) -> Option<&Timer>,
    pub store: fn(&A::Storage) -> S,
}

impl<A: Actor, V: View, S: Store<Key, Row<V>>> Embedding<A, V, S> {
    /// Checks a call. Returns the view that the coordinator proposes, if that is its own choice and
    /// not an earlier vote.
    pub fn map(
        &self,
        call: &Call<'_, A>,
        is_reconfigurable: bool,
        steps: &mut Steps,
    ) -> Result<Option<V>, Broken> {
        steps.of("coordinators");
        let Some(after) = (self.state)(call.after).map(Memory::of) else { return Ok(None) };
        let read = |store| Disk::read(&(self.store)(store));
        let running = || (self.state)(call.before).map(Memory::of);
        let (before, received, timer) = match call.event {
            Event::Start(store) => (store.and_then(read).map(Memory::lost), None, None),
            Event::Deliver(src, msg) => (running(), (self.msg)(msg).map(|msg| (src, msg)), None),
            Event::Timeout(timer) => (running(), None, (self.timer)(timer)),
        };
        let before = before.ok_or_else(|| steps.broken("a coordinator needs its store".into()))?;
        let saved = call.saved().and_then(read);
        let disk = saved.as_ref().unwrap_or(&before.disk);
        steps.need("views, promises and votes are saved", *disk == after.disk)?;
        let (mut sent, mut timers) = (Vec::new(), Vec::new());
        for command in call.out {
            match command {
                Command::Send(dst, msg) => sent.extend((self.msg)(msg).map(|msg| (*dst, msg))),
                Command::SetTimer(timer, _) => timers.extend((self.timer)(timer)),
                _ => {}
            }
        }
        let (id, is_start) = (call.id, matches!(call.event, Event::Start(_)));
        let call = CoordinatorCall { id, is_start, received, timer, before, after, sent, timers };
        if !is_reconfigurable && call.needs_reconfigurable() {
            return steps.exempt(&FIXED).map(|()| None);
        }
        Ok(call.map(steps)?.cloned())
    }
}

/// A call of a coordinator, without the types of its protocol and its store.
struct CoordinatorCall<'a, V: View> {
    id: Id,
    is_start: bool,
    received: Option<(Id, &'a MsgOf<V>)>,
    /// The timer that fired.
    timer: Option<&'a Timer>,
    before: Memory<'a, V>,
    after: Memory<'a, V>,
    sent: Vec<(Id, &'a MsgOf<V>)>,
    /// The timers that the call set.
    timers: Vec<&'a Timer>,
}

/// The part of a coordinator's state that the specification describes.
struct Memory<'a, V> {
    disk: Disk<V>,
    proposal: Option<&'a Proposal<V>>,
    /// The members for which a grant's timer runs.
    waits: Vec<Id>,
}

impl<'a, V: View> Memory<'a, V> {
    fn of<S>(state: &'a StateOf<V, S>) -> Self {
        let (view, accepted) = (state.decided.clone(), state.accepted.clone());
        let mut waits = view.leased().to_vec();
        waits.retain(|member| state.leases.get(member) == Some(&true));
        let disk = Disk { view, promised: state.promised, accepted };
        Memory { disk, proposal: state.proposal.as_ref(), waits }
    }

    /// Returns what is left after a crash.
    fn lost(disk: Disk<V>) -> Self {
        Memory { disk, proposal: None, waits: Vec::new() }
    }
}

/// The fields that `restart` keeps.
#[derive(PartialEq)]
struct Disk<V> {
    view: V,
    promised: Option<Ballot>,
    accepted: Option<(Ballot, V)>,
}

impl<V> Disk<V> {
    fn read(store: &impl Store<Key, Row<V>>) -> Option<Self> {
        let Row::Decided(view) = store.get(&Key::Decided)? else { return None };
        let Some(Row::Vote { promised, accepted }) = store.get(&Key::Vote) else {
            return Some(Disk { view, promised: None, accepted: None });
        };
        Some(Disk { view, promised: Some(promised), accepted })
    }
}

/// Tells whether `set` has more than half of `group`. The actors' own count is under test.
pub(super) fn is_majority(group: &[Id], set: &[Id]) -> bool {
    2 * group.iter().filter(|id| set.contains(id)).count() > group.len()
}
