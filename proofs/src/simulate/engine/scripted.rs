//! Scripted simulation: the caller chooses each event.
//!
//! Actors, timers, disks and the network work as in a [random run](super). Virtual time advances to
//! the arrival of the chosen message or the deadline of the chosen timer. Nothing else happens:
//! other messages are lost, and overdue timers do not fire. A crash event specifies which save
//! survives.

use super::Engine;
use crate::simulate::dice::SeededRng;
use crate::simulate::scene::{MsgOf, SceneOf, StorageOf, Subject};
use crate::simulate::weather::{FaultProfile, MS, Micros};
use stateright::actor::{Actor, Envelope, Id};

/// An event of a scripted simulation.
pub enum Lead<A: Actor> {
    /// An actor starts.
    Starts(Id),
    /// A sent message is delivered, possibly not for the first time.
    Arrives(Envelope<A::Msg>),
    /// One of an actor's pending timers fires.
    Fires(Id, A::Timer),
    /// An actor crashes, and its disk is left with the given store, which the actor must have saved
    /// earlier.
    Crashes(Id, Option<A::Storage>),
}

impl<'a, S: Subject> Engine<'a, S> {
    /// Creates a scripted simulation with these messages in flight and no actor started.
    pub fn led(subject: &'a S, under_way: impl IntoIterator<Item = Envelope<MsgOf<S>>>) -> Self {
        let mut engine = Engine::down(subject, SeededRng::new(0), FaultProfile::fair(), false);
        under_way.into_iter().for_each(|envelope| engine.send(0, 0, envelope));
        engine
    }

    /// Executes one scripted event.
    ///
    /// # Errors
    /// When the event is impossible in the current state.
    pub fn follow(&mut self, lead: &Lead<S::Actor>) -> Result<(), String> {
        self.scene.now += MS; // longer than a disk commit, so that commits do not overlap
        match lead {
            Lead::Starts(id) => self.start(*id),
            Lead::Arrives(envelope) => {
                let Envelope { dst, msg, .. } = envelope;
                let (at, src) = (self.arrival(envelope))
                    .ok_or_else(|| format!("nothing has sent {msg:?} to {dst:?}"))?;
                if self.scene.down.get(usize::from(*dst)) != Some(&false) {
                    return Err(format!("{dst:?} is down, and does not hear {msg:?}"));
                }
                self.scene.now = self.scene.now.max(at);
                self.hear(usize::from(*dst), src, msg.clone());
            }
            Lead::Fires(id, timer) => {
                let index = usize::from(*id);
                let deadline = self.slots[index].deadlines.get(timer).copied();
                let (due, _) = deadline.ok_or_else(|| format!("{id:?} has not set {timer:?}"))?;
                self.scene.now = self.scene.now.max(due);
                self.fire(index, timer);
            }
            Lead::Crashes(id, disk) => {
                let index = usize::from(*id);
                if !self.has_saved(index, disk.as_ref()) {
                    return Err(format!("{id:?} has never saved {disk:?}"));
                }
                self.scene.crashes += 1;
                self.scene.disks[index] = disk.clone();
                self.go_down(*id);
            }
        }
        Ok(())
    }

    /// Returns the current state of the system.
    pub fn scene(&self) -> &SceneOf<S> {
        &self.scene
    }

    /// Returns the timers that an actor has set, in order.
    pub fn timers(&self, id: Id) -> impl Iterator<Item = &<S::Actor as Actor>::Timer> {
        self.slots[usize::from(id)].deadlines.iter().map(|(timer, _)| timer)
    }

    /// Returns the arrival time and sender of a message's newest copy. Falls back to an equal
    /// message from another sender.
    fn arrival(&self, envelope: &Envelope<MsgOf<S>>) -> Option<(Micros, Id)> {
        let sent = self.scene.sent.iter().map(|((at, _), sent)| (*at, &sent.envelope));
        let same = sent.filter(|(_, it)| it.dst == envelope.dst && it.msg == envelope.msg);
        let newest = same.max_by_key(|(at, it)| (it.src == envelope.src, *at));
        newest.map(|(at, it)| (at, it.src))
    }

    /// Returns whether `disk` is an actor's synced store or one of its unsynced saves.
    fn has_saved(&self, index: usize, disk: Option<&StorageOf<S>>) -> bool {
        let mut unsynced = self.slots[index].unsynced.iter();
        self.scene.disks[index].as_ref() == disk || unsynced.any(|(_, saved)| Some(saved) == disk)
    }
}
