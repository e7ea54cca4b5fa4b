//! Maps a ring's actors to the specifications `ring` and `recent`, which describe one key. A call
//! is checked once for each key that it concerns.
//!
//! | handler | steps |
//! |---|---|
//! | a node gets a `Read`; a `Prepare` | `send_reply`, `answer`; also `prepare` |
//! | it gets an `Accept` | `accept`, `send_reply`, `answer`, and `prepare` for a piggybacked ballot |
//! | it gets an `Install`; `Rows` | `install`; `take_rows`; after either, `finish_fetch` |
//! | it sends `Rows`, `Copies` or a `Sweep` | `send_rows` |
//! | it gets `Copies`; a `Sweep` | `repair`; `repair`, `send_held` |
//! | it gets the last `Held` | `send_held` for itself, `purge` |
//! | it starts with a ceiling, or keeps a promise in memory | `restart` is allowed |
//! | a gateway gets an `Invoke` | `invoke` |
//! | it gets the last `Promise` | `propose` |
//! | it sends a new `Accept` | `attempt` or `complete` of `recent`, and `is_requested` holds |
//! | it gets the last `Accepted` | `propose` for the piggybacked ballot |
//! | it returns an outcome that comes from a value | `finish` |
//! | a coordinator proposes a view of its own choice | `decide` |
//!
//! A group's call is checked as one call for each of its keys: see `ring/groups.rs`.

mod facts;
mod gateway;
mod groups;
mod keys;
mod node;
mod operation;
mod recent;
mod replica;
mod views;

pub use groups::map_groups;

use super::coordinators::Embedding;
use super::{Call, Event, Exemption, Steps, Verdict};
use chainring_model::Mechanisms;
use chainring_model::coordinator::{self, RECOVERY_GAP};
use chainring_model::ring::{Key, Machine, Msg, Nested, RingActor, RingState, Row, Timer, View};
use chainring_model::store::Store;
use gateway::Gateway;
use replica::{Replica, Rows};
use stateright::actor::Id;

/// The kinds of calls that leave this specification.
pub const EXEMPTIONS: &[&Exemption] = &[&FORCED, &RECOVERED, &LISTING];

const FORCED: Exemption = Exemption {
    name: "forced removal from a ring",
    reason: "A view that gives up old replicas has quorums without them, and can lose writes.",
};

const RECOVERED: Exemption = Exemption {
    name: "recovery of a moving ring",
    reason: "A node keeps its fetched rows across the epochs that `recover` skips.",
};

const LISTING: Exemption = Exemption {
    name: "listing of a ring",
    reason: "A client merges the nodes' pages of keys, and the specification has only one key.",
};

/// The input and the output of a call, with its actor's settings.
struct Exchange<'a> {
    id: Id,
    /// The number of operations that a register remembers.
    recent: u64,
    machine: Option<&'a dyn Machine>,
    is_start: bool,
    received: Option<(Id, &'a Msg)>,
    timer: Option<&'a Timer>,
    sent: Vec<&'a Msg>,
    saved: Option<&'a dyn Rows>,
    /// The received messages of all keys in the call's group, which have checks of their own.
    group: &'a [&'a Msg],
}

/// Checks a call of any actor of a ring.
pub fn map<S: Store<Key, Row>, M: Mechanisms>(
    call: &Call<'_, RingActor<S, M>>,
    steps: &mut Steps,
) -> Verdict {
    let Some(view) = call.after.view() else { return steps.skip() };
    let (disk, received, timer) = match call.event {
        Event::Start(store) => (store, None, None),
        Event::Deliver(src, msg) => (None, Some((src, msg)), None),
        Event::Timeout(timer) => (None, None, Some(timer)),
    };
    let is_start = matches!(call.event, Event::Start(_));
    let sent = call.sent().map(|(_, msg)| msg).collect();
    let saved = call.saved().map(|store| store as &dyn Rows);
    let io =
        Exchange { is_start, received, timer, sent, saved, ..Exchange::of(call.id, call.actor) };
    let mut proposed = None;
    if let RingActor::Coordinator(coordinator) = call.actor {
        let embedding: Embedding<RingActor<S, M>, View, Nested<S>> = Embedding {
            state: |it| if let RingState::Coordinator(it) = it { Some(it) } else { None },
            msg: |it| if let Msg::Views(it) = it { Some(it) } else { None },
            timer: |it| if let Timer::Views(it) = it { Some(it) } else { None },
            store: |it| Nested(it.clone()),
        };
        proposed = embedding.map(call, coordinator.is_reconfigurable(), steps)?;
    }
    steps.of("ring");
    match (Some(call.before).filter(|_| !is_start), call.after) {
        (None, RingState::Node(after)) => match disk.and_then(|disk| Replica::read(disk)) {
            Some(before) => node::map(&io, &before, &Replica::of(after), steps),
            None => steps.need("a node starts from its store", false),
        },
        (Some(RingState::Node(before)), RingState::Node(after)) => {
            node::map(&io, &Replica::of(before), &Replica::of(after), steps)
        }
        (None, RingState::Gateway(after)) => {
            gateway::start(&io, disk.map(|disk| disk as &dyn Rows), &Gateway::of(after), steps)
        }
        (Some(RingState::Gateway(before)), RingState::Gateway(after)) => {
            gateway::map(&io, &Gateway::of(before), &Gateway::of(after), steps)
        }
        (Some(RingState::Coordinator(before)), RingState::Coordinator(after)) => {
            let reports = [&before.reports, &after.reports].map(views::of_coordinator);
            views::map(&io, &before.decided, proposed.as_ref(), reports, steps)
        }
        (Some(RingState::Oracle(before)), RingState::Oracle(after)) => {
            let next = Some(view).filter(|view| **view != before.view);
            views::map(&io, &before.view, next, [before, after].map(views::of_oracle), steps)
        }
        (None, RingState::Coordinator(_)) => Ok(()),
        _ => steps.skip(),
    }
}

impl Exchange<'_> {
    /// Returns an actor's settings, without any input or output.
    fn of<S: Store<Key, Row>, M: Mechanisms>(id: Id, actor: &RingActor<S, M>) -> Self {
        let (recent, machine) = match actor {
            RingActor::Node(node) => (node.recent(), None),
            RingActor::Gateway(gateway) => gateway.settings(),
            _ => (0, None),
        };
        let (is_start, received, timer, sent, saved, group) = Default::default();
        let recent = recent as u64;
        Exchange { id, recent, machine, is_start, received, timer, sent, saved, group }
    }

    /// Checks that a node or a gateway installs and passes on only views that it was sent.
    fn follows_views(&self, before: &View, after: &View, steps: &Steps) -> Verdict {
        fn announced(msg: &Msg) -> Option<&View> {
            let Msg::Views(coordinator::Msg::Install(install)) = msg else { return None };
            Some(&install.view)
        }
        let received = self.received.and_then(|(_, msg)| announced(msg));
        let mut used = self.sent.iter().filter_map(|msg| announced(msg)).chain([after]);
        steps.need("decided view", used.all(|view| view == before || Some(view) == received))
    }
}

/// Returns the exemption of a call that begins and ends in these views.
fn exemption(before: &View, after: &View) -> Option<&'static Exemption> {
    if !before.lost.is_empty() || !after.lost.is_empty() {
        return Some(&FORCED);
    }
    let is_recovered =
        after.epoch >= before.epoch + RECOVERY_GAP && after.coordinators != before.coordinators;
    (is_recovered && !before.is_stable()).then_some(&RECOVERED)
}
