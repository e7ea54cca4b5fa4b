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
//! A group's call is checked as one call for each of its keys: see `ring/calls.rs`.

pub(crate) mod calls;
mod facts;
mod gateway;
mod keys;
mod node;
mod operation;
mod reads;
mod recent;
mod replica;
mod views;

pub use crate::compat::ring_actors::{map, map_groups};

use super::{Exemption, Steps, Verdict};
use chainring_model::Mechanisms;
use chainring_model::coordinator::{self, RECOVERY_GAP};
use chainring_model::ring::{Actor, Key, Machine, Message, Row, Timer, View};
use chainring_model::store::Store;
use replica::Rows;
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
    received: Option<(Id, &'a Message)>,
    timer: Option<&'a Timer>,
    sent: Vec<&'a Message>,
    saved: Option<&'a dyn Rows>,
    /// The received messages of all keys in the call's group, which have checks of their own.
    group: &'a [&'a Message],
}

impl Exchange<'_> {
    /// Returns an actor's settings, without any input or output.
    fn of<S: Store<Key, Row>, M: Mechanisms>(id: Id, actor: &Actor<S, M>) -> Self {
        let (recent, machine) = match actor {
            Actor::Node(node) => (node.recent(), None),
            Actor::Gateway(gateway) => gateway.settings(),
            _ => (0, None),
        };
        let (is_start, received, timer, sent, saved, group) = Default::default();
        let recent = recent as u64;
        Exchange { id, recent, machine, is_start, received, timer, sent, saved, group }
    }

    /// Checks that a node or a gateway installs and passes on only views that it was sent.
    fn follows_views(&self, before: &View, after: &View, steps: &Steps) -> Verdict {
        fn announced(msg: &Message) -> Option<&View> {
            let Message::Views(coordinator::Msg::Install(install)) = msg else { return None };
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
