//! One actor of a driver: its state, its timers, and the disk commit that its outgoing messages
//! must wait for.

use std::borrow::Cow;
use std::collections::HashMap;
use std::ops::{Index, IndexMut, Range};
use std::time::Duration;

use stateright::actor::{Actor, Command, Id, Out};

use super::Shaper;
use super::deadlines::Deadlines;
use super::iteration::Iteration;
use super::shaper::Deferred;

/// A scheduled event: a timer, or the delivery of a random choice.
#[derive(Clone, Eq, Hash, PartialEq)]
pub(super) enum Alarm<Timer> {
    Timer(Timer),
    Random(String),
}

/// One actor of a driver.
pub(super) struct ActorSlot<A: Actor + 'static> {
    pub id: Id,
    /// The actor's index in its driver.
    pub index: usize,
    pub actor: A,
    /// The actor's state; `None` before the actor starts and after it stops.
    pub state: Option<Cow<'static, A::State>>,
    pub deadlines: Deadlines<Alarm<A::Timer>>,
    /// The choice that was made, for each [`Alarm::Random`] in `deadlines`.
    pub choices: HashMap<String, A::Random>,
    /// Number of the commit that makes the actor's newest save durable; 0 until the actor first
    /// saves.
    pub saved: u64,
    pub deferred: Deferred<A::Msg>,
}

impl<A: Actor + 'static> ActorSlot<A> {
    pub fn new(index: usize, id: Id, actor: A) -> Self {
        let (deadlines, choices) = (Deadlines::new(), HashMap::new());
        Self {
            id,
            index,
            actor,
            state: None,
            deadlines,
            choices,
            saved: 0,
            deferred: Deferred::new(),
        }
    }

    /// Drops the actor's state and its timers.
    pub fn stop(&mut self) {
        self.state = None;
        self.deadlines.clear();
    }

    /// Takes the next due timer that was set before `mark`, and that the shaper does not postpone.
    pub fn take_due(
        &mut self,
        shaper: &mut Option<Box<dyn Shaper<A>>>,
        now: Duration,
        mark: u64,
    ) -> Option<Alarm<A::Timer>> {
        self.deadlines.postpone(now, |alarm, set| match alarm {
            Alarm::Timer(timer) => {
                shaper.as_mut()?.on_due((self.id, self.state.as_deref()?), timer, set, now)
            }
            Alarm::Random(_) => None,
        });
        self.deadlines.take_due(now, mark)
    }

    /// Executes a handler's commands, as `ActorModel::process_commands` does in a model.
    pub fn interpret(&mut self, out: Out<A>, now: Duration, iteration: &mut Iteration<A>) {
        // A step is atomic, so even messages that the handler emitted before its `Save` command
        // must wait until the save is durable.
        if out.iter().any(|command| matches!(command, Command::Save(_))) {
            self.saved = iteration.commit;
        }
        for command in out {
            match command {
                Command::Send(dst, msg) => {
                    iteration.send(&self.actor, self.saved, (self.id, dst), Box::new(msg), now);
                }
                Command::Save(storage) => iteration.save(self.index, storage, now),
                Command::SetTimer(timer, range) => {
                    if (iteration.releases.waits_for_company)(&self.actor, &timer) {
                        let from = now.saturating_add(range.start);
                        let due = now.saturating_add(pick(&mut iteration.rng, last_quarter(range)));
                        self.deadlines.set_early(Alarm::Timer(timer), from, due);
                    } else {
                        let due = now.saturating_add(pick(&mut iteration.rng, range));
                        self.deadlines.set(Alarm::Timer(timer), now..due);
                    }
                }
                Command::CancelTimer(timer) => self.deadlines.cancel(&Alarm::Timer(timer)),
                Command::ChooseRandom(key, mut choices) => {
                    if choices.is_empty() {
                        self.choices.remove(&key);
                        self.deadlines.cancel(&Alarm::Random(key));
                    } else {
                        let chosen = choices.swap_remove(iteration.rng.usize(..choices.len()));
                        let delay = pick(&mut iteration.rng, iteration.random_delay.clone());
                        self.choices.insert(key.clone(), chosen);
                        self.deadlines.set(Alarm::Random(key), now..now.saturating_add(delay));
                    }
                }
            }
        }
    }
}

/// A driver's actors, by index. An actor is absent during a detached step, and indexing it then
/// panics.
pub(super) struct Slots<A: Actor + 'static>(Vec<Option<Box<ActorSlot<A>>>>);

const PRESENT: &str = "a detached actor's messages go to the backlog, and its timers wait";

impl<A: Actor + 'static> Slots<A> {
    pub fn new(actors: Vec<(Id, A)>) -> Self {
        let slot = |(index, (id, actor))| Some(Box::new(ActorSlot::new(index, id, actor)));
        Slots(actors.into_iter().enumerate().map(slot).collect())
    }

    pub fn has(&self, index: usize) -> bool {
        self.0[index].is_some()
    }

    pub fn iter(&self) -> impl Iterator<Item = &ActorSlot<A>> {
        self.0.iter().filter_map(Option::as_deref)
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut ActorSlot<A>> {
        self.0.iter_mut().filter_map(Option::as_deref_mut)
    }

    pub fn take(&mut self, index: usize) -> Box<ActorSlot<A>> {
        self.0[index].take().expect(PRESENT)
    }

    /// Puts an actor at its index, which may be a new one.
    pub fn place(&mut self, slot: ActorSlot<A>) {
        self.0.resize_with(self.0.len().max(slot.index + 1), || None);
        self.put_back(Box::new(slot));
    }

    pub fn put_back(&mut self, slot: Box<ActorSlot<A>>) {
        let index = slot.index;
        self.0[index] = Some(slot);
    }
}

impl<A: Actor + 'static> Index<usize> for Slots<A> {
    type Output = ActorSlot<A>;

    fn index(&self, index: usize) -> &ActorSlot<A> {
        self.0[index].as_deref().expect(PRESENT)
    }
}

impl<A: Actor + 'static> IndexMut<usize> for Slots<A> {
    fn index_mut(&mut self, index: usize) -> &mut ActorSlot<A> {
        self.0[index].as_deref_mut().expect(PRESENT)
    }
}

/// Returns the last quarter of a delay range. A coalesced timer fires at a random time in it,
/// unless something else wakes the loop earlier. With a fixed deadline, two nodes' timers would
/// stay out of phase and never coalesce.
fn last_quarter(Range { start, end }: Range<Duration>) -> Range<Duration> {
    (end - end.saturating_sub(start) / 4).max(start)..end
}

/// Picks a uniformly random duration from the range, or its start if it is empty.
fn pick(rng: &mut fastrand::Rng, range: Range<Duration>) -> Duration {
    let nanos = |duration: Duration| u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
    let (start, end) = (nanos(range.start), nanos(range.end));
    if start < end { Duration::from_nanos(rng.u64(start..end)) } else { range.start }
}
