//! The interface of a simulated system, and the state that its properties inspect.

use super::dice::SeededRng;
use super::weather::Micros;
use crate::history::Recorder;
use crate::picture::Depict;
use chainring_model::release::Release;
use serde::Serialize;
use stateright::Model;
use stateright::actor::{Actor, Envelope, Id};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

// Aliases for compatibility with earlier releases.
pub use self::{Counters as Figures, SimState as Scene, SimStateOf as SceneOf};

/// Implements the transition methods of [`Model`](stateright::Model) as empty, for a
/// [`Subject`](crate::simulate::scene::Subject), which needs only properties.
#[macro_export]
macro_rules! never_explored {
    () => {
        fn init_states(&self) -> Vec<Self::State> {
            Vec::new()
        }

        fn actions(&self, _: &Self::State, _: &mut Vec<()>) {}

        fn next_state(&self, _: &Self::State, (): ()) -> Option<Self::State> {
            None
        }
    };
}

/// A system to simulate. As a [`Model`] it has properties but no actions (see
/// [`never_explored!`](crate::never_explored)), since the simulator chooses the steps. Only
/// `always` properties are checked.
///
/// An implementation must provide the [actors](Self::cast), the initial [history](Self::history),
/// and the condition for being [finished](Self::is_finished). The other methods are optional.
pub trait Subject: Model<State = SimState<Self::Actor, Self::History>> + Sized {
    /// The actor type, which must make no random choices.
    type Actor: Release<Msg: Clone + Debug, Timer: Ord, Storage: Debug, Random = ()> + Depict;

    /// The history recorded during a run.
    type History: Recorder<<Self::Actor as Actor>::Msg>;

    /// Returns the participants, by id.
    fn cast(&self) -> Vec<Role<Self::Actor>>;

    /// Returns the initial history.
    fn history(&self) -> Self::History;

    /// Returns whether all work is finished.
    fn is_finished(&self, scene: &SimStateOf<Self>) -> bool;

    /// Chooses how a message travels; by default over the network.
    fn link(&self, _: Envelope<&MsgOf<Self>>) -> Link {
        Link::Network
    }

    /// Lets the system replace a client's message at the end of its think time.
    fn reconsider(&self, _: &SimStateOf<Self>, msg: MsgOf<Self>) -> MsgOf<Self> {
        msg
    }

    /// Handles an actor's save, given the store that it replaced. May update the counters. Returns
    /// the new history, or `None` if it is unchanged.
    fn saved(
        &self,
        _scene: &SimStateOf<Self>,
        _id: Id,
        _before: &StorageOf<Self>,
        _figures: &mut Counters,
    ) -> Option<Self::History> {
        None
    }

    /// Updates the counters for a sent message.
    fn count(&self, _: &SimStateOf<Self>, _: Envelope<&MsgOf<Self>>, _: &mut Counters) {}

    /// Returns whether the system tolerates the permanent loss of this process's disks. By default
    /// no disk is lost.
    fn can_spare(&self, _: &SimStateOf<Self>, _process: &[Id]) -> bool {
        false
    }

    /// Returns the store that an actor finds after losing its disk.
    fn renewed(&self, _: Id) -> Option<StorageOf<Self>> {
        None
    }

    /// Returns the counters that a report shows even if they are zero.
    fn shown(&self) -> &'static [&'static str] {
        &[]
    }

    /// Returns the mean interval between calls of [`Self::say`], or `None` for no calls.
    fn unprompted(&self) -> Option<Micros> {
        None
    }

    /// Returns messages to inject, such as a failure detector's reports. They must be accurate once
    /// faults have stopped (`is_calm`).
    fn say(
        &self,
        _: &SimStateOf<Self>,
        _is_calm: bool,
        _: &mut SeededRng,
    ) -> Vec<Envelope<MsgOf<Self>>> {
        Vec::new()
    }
}

/// The message type of the simulated system `S`.
pub type MsgOf<S> = <<S as Subject>::Actor as Actor>::Msg;

/// The storage type of the simulated system `S`.
pub type StorageOf<S> = <<S as Subject>::Actor as Actor>::Storage;

/// The state type of the simulated system `S`.
pub type SimStateOf<S> = SimState<<S as Subject>::Actor, <S as Subject>::History>;

/// An actor of a simulation, with its name, initial store and process.
pub struct Role<A: Actor> {
    /// The actor's name in traces.
    pub name: String,
    /// The actor's handlers.
    pub actor: A,
    /// The initial store.
    pub store: Option<A::Storage>,
    /// The index of the actor's process, whose actors crash, pause and are partitioned together.
    /// `None` is for a client, which suffers no faults.
    pub process: Option<usize>,
}

/// How a message travels.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Link {
    /// Inside a process: immediate, ordered and reliable.
    Inside,
    /// Like `Inside`, but sent after a random client think time. The field is the client's request
    /// slot. A newer message with the same sender and slot replaces a message that is still
    /// waiting.
    Thinking(u32),
    /// Over the network, which may delay, duplicate or lose it.
    Network,
}

/// A message that was sent.
pub struct Sent<Msg> {
    /// The time at which the message leaves its process, after any sync that it waits for.
    pub leaves: Micros,
    /// The message.
    pub envelope: Envelope<Msg>,
}

/// The state of a simulated system.
pub struct SimState<A: Actor, H> {
    /// The current virtual time.
    pub now: Micros,
    /// Each actor's in-memory state.
    pub states: Vec<A::State>,
    /// Each actor's most recently saved store, whether or not it is synced.
    pub stores: Vec<Option<A::Storage>>,
    /// Each actor's synced store, which survives a crash.
    pub disks: Vec<Option<A::Storage>>,
    /// Which actors are down.
    pub down: Vec<bool>,
    /// The actors whose disks are lost.
    pub lost: BTreeSet<Id>,
    /// The undelivered messages, by arrival time and sequence number.
    pub sent: BTreeMap<(Micros, u64), Sent<A::Msg>>,
    /// The recorded history of the run.
    pub history: H,
    /// The number of crashes so far.
    pub crashes: u64,
}

impl<A: Actor, H> SimState<A, H> {
    /// Returns the messages that have left their senders and are in flight.
    pub fn under_way(&self) -> impl Iterator<Item = Envelope<&A::Msg>> {
        let left = self.sent.values().filter(|sent| sent.leaves <= self.now);
        left.map(|Sent { envelope: Envelope { src, dst, msg }, .. }| Envelope {
            src: *src,
            dst: *dst,
            msg,
        })
    }
}

/// Named event counters.
#[derive(Clone, Debug, Default, Eq, PartialEq, Serialize)]
pub struct Counters(BTreeMap<&'static str, u64>);

impl Counters {
    /// Adds to a counter.
    pub fn add(&mut self, what: &'static str, times: u64) {
        *self.0.entry(what).or_default() += times;
    }

    /// Returns a counter's value.
    pub fn of(&self, what: &str) -> u64 {
        self.0.get(what).copied().unwrap_or(0)
    }

    /// Returns all counters, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, u64)> {
        self.0.iter().map(|(what, times)| (*what, *times))
    }

    /// Adds the counters of another run.
    pub fn merge(&mut self, other: &Counters) {
        for (what, times) in other.iter() {
            self.add(what, times);
        }
    }
}
