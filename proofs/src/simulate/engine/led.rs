//! A run that is led: what happens next is told, and not drawn.
//!
//! Actors, timers, disks and the network are those of every [run](super), and time is virtual, too:
//! it goes on to the moment at which a message that is told of has arrived, or a timer has ended.
//! What is not told of does not happen. So other messages are lost, and an actor whose timer ended
//! long ago has no turn. How much an actor's disk has when it crashes is told with the crash.

use super::Engine;
use crate::simulate::dice::Dice;
use crate::simulate::scene::{MsgOf, SceneOf, StorageOf, Subject};
use crate::simulate::weather::{MS, Micros, Weather};
use stateright::actor::{Actor, Envelope, Id};

/// What happens next in a run that is led.
pub enum Lead<A: Actor> {
    /// An actor starts.
    Starts(Id),
    /// A message arrives that was sent; for the first time, or once more.
    Arrives(Envelope<A::Msg>),
    /// A timer fires that an actor has set.
    Fires(Id, A::Timer),
    /// An actor crashes, and this is what its disk has: something that it has saved.
    Crashes(Id, Option<A::Storage>),
}

impl<'a, S: Subject> Engine<'a, S> {
    /// A run that is led, in which no actor has started and these messages are under way.
    pub fn led(subject: &'a S, under_way: impl IntoIterator<Item = Envelope<MsgOf<S>>>) -> Self {
        let mut engine = Engine::down(subject, Dice::new(0), Weather::fair(), false);
        under_way.into_iter().for_each(|envelope| engine.send(0, 0, envelope));
        engine
    }

    /// Lets this happen next.
    ///
    /// # Errors
    /// When it cannot happen: a sentence.
    pub fn follow(&mut self, lead: &Lead<S::Actor>) -> Result<(), String> {
        self.scene.now += MS; // more than a commit takes, so that saves are apart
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
                let deadline = self.seats[index].deadlines.get(timer).copied();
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

    /// Where the run is.
    pub fn scene(&self) -> &SceneOf<S> {
        &self.scene
    }

    /// The timers that an actor has set, in order.
    pub fn timers(&self, id: Id) -> impl Iterator<Item = &<S::Actor as Actor>::Timer> {
        self.seats[usize::from(id)].deadlines.iter().map(|(timer, _)| timer)
    }

    /// When the newest copy of a message arrives, and from which actor: another one may have sent
    /// the same.
    fn arrival(&self, envelope: &Envelope<MsgOf<S>>) -> Option<(Micros, Id)> {
        let sent = self.scene.sent.iter().map(|((at, _), sent)| (*at, &sent.envelope));
        let same = sent.filter(|(_, it)| it.dst == envelope.dst && it.msg == envelope.msg);
        let newest = same.max_by_key(|(at, it)| (it.src == envelope.src, *at));
        newest.map(|(at, it)| (at, it.src))
    }

    /// Whether the disk of an actor has this, or has yet to get it.
    fn has_saved(&self, index: usize, disk: Option<&StorageOf<S>>) -> bool {
        let mut unsynced = self.seats[index].unsynced.iter();
        self.scene.disks[index].as_ref() == disk || unsynced.any(|(_, saved)| Some(saved) == disk)
    }
}
