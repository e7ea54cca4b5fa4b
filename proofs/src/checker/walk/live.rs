//! An interpreter that runs a model's actors on a single mutable state.
//!
//! The moves are the actions of a model in which every disk sync is a separate step. A search keeps
//! every part of every state for as long as the process lives, which an hour of walking cannot
//! afford. This interpreter keeps only the current state.

use super::Walked;
use crate::checker::clock::Clock;
use crate::checker::state::Internable;
use crate::history::{History, Recorder};
use crate::refinement::Event;
use chainring_model::prune::Prune;
use chainring_model::release::uncovered;
use stateright::actor::{Actor, Command, Envelope, Id, Out, is_no_op, is_no_op_with_timer};
use std::borrow::Cow;
use std::collections::VecDeque;
use std::mem::discriminant;

/// Identifies one kind of message from `src` to `dst`, or one kind of timer of a single actor.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(super) struct Link {
    pub src: u8,
    pub dst: u8,
    /// The index of the message or timer kind in `Chance::kinds`.
    pub kind: u8,
}

/// One step of a walk.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Move<Msg, Timer> {
    /// A message is delivered, and stays in the network.
    Deliver(Envelope<Msg>),
    Fire(Id, Timer),
    /// An actor's disk syncs its oldest unsynced save.
    Sync(Id),
    /// The process of this actor crashes.
    Crash(Id),
    Recover(Id),
}

pub(super) type MoveOf<A> = Move<<A as Actor>::Msg, <A as Actor>::Timer>;

/// An unsynced save, and the outgoing messages that are held back until it is synced.
type Unsynced<A> = (<A as Actor>::Storage, Vec<Envelope<<A as Actor>::Msg>>);

/// The current state of a walk. All vectors except `network` and `local` are indexed by actor id.
pub(crate) struct Live<A: Internable> {
    pub states: Vec<A::State>,
    pub disks: Vec<Option<A::Storage>>,
    pub down: Vec<bool>,
    pub history: History,
    /// The distinct messages in flight. The module `chance` assigns each its [`Link`].
    pub(super) network: Vec<(Envelope<A::Msg>, Option<Link>)>,
    pub(super) unsynced: Vec<VecDeque<Unsynced<A>>>,
    /// Each actor's pending timers, with the [`Link`] that the module `chance` assigns.
    pub(super) timers: Vec<Vec<(A::Timer, Option<Link>)>>,
    pub(super) clock: Clock<A::Timer>,
    /// Whether the invariants need rechecking, because the last move started an actor or changed a
    /// disk, the history or a lease timer.
    pub(super) is_news: bool,
    /// Whether the last move changed a disk or the history.
    pub(super) is_progress: bool,
    /// The walk's first failure of the refinement check.
    pub(super) broken: Option<&'static str>,
    /// The in-process messages, which are delivered before the current move ends.
    local: Vec<Envelope<A::Msg>>,
    /// The messages that actors have sent to themselves with an effect, one of each variant.
    pub(super) own: Vec<A::Msg>,
}

impl<A: Internable> Live<A> {
    /// Returns the messages in flight.
    pub fn messages(&self) -> impl Iterator<Item = Envelope<&A::Msg>> {
        self.network.iter().map(|(envelope, _)| borrowed(envelope))
    }

    /// Returns each actor's most recently saved store, whether synced or not.
    pub fn newest_stores(&self) -> impl Iterator<Item = Option<&A::Storage>> {
        (0..self.disks.len()).map(|index| self.newest_store(index))
    }

    /// Returns whether an actor has unsynced saves.
    pub fn is_ahead_of_disk(&self, id: Id) -> bool {
        !self.unsynced[usize::from(id)].is_empty()
    }

    fn newest_store(&self, index: usize) -> Option<&A::Storage> {
        self.unsynced[index].back().map(|(saved, _)| saved).or(self.disks[index].as_ref())
    }

    fn record(&mut self, history: Option<History>) {
        if let Some(history) = history {
            (self.history, self.is_news, self.is_progress) = (history, true, true);
        }
    }
}

fn borrowed<Msg>(Envelope { src, dst, msg }: &Envelope<Msg>) -> Envelope<&Msg> {
    Envelope { src: *src, dst: *dst, msg }
}

impl<A: Prune + Internable> Walked<A>
where
    History: Recorder<A::Msg>,
{
    /// Builds the model's initial state.
    pub(super) fn start(&self) -> Live<A> {
        let model = &self.model;
        let ids = || (0..model.actors().len()).map(Id::from);
        let mut live = Live {
            states: ids().map(|id| model.down(id)).collect(),
            disks: model.stores().to_vec(),
            down: ids().map(|_| true).collect(),
            history: model.inner.init_history.clone(),
            network: model.in_flight.iter().map(|envelope| (envelope.clone(), None)).collect(),
            unsynced: ids().map(|_| VecDeque::new()).collect(),
            timers: ids().map(|_| Vec::new()).collect(),
            clock: Clock::default(),
            is_news: true,
            is_progress: true,
            broken: None,
            local: Vec::new(),
            own: Vec::new(),
        };
        ids().rev().for_each(|id| self.start_actor(&mut live, id));
        self.deliver_local(&mut live);
        live
    }

    /// Executes a move, and returns whether it was enabled and had an effect. The caller must
    /// ensure that a delivered message is in flight.
    pub(super) fn take(&self, live: &mut Live<A>, next: &MoveOf<A>) -> bool {
        (live.is_news, live.is_progress) = (false, false);
        let is_taken = match next {
            Move::Deliver(envelope) => self.may_arrive(live, envelope) && self.hear(live, envelope),
            Move::Fire(id, timer) => self.fire(live, *id, timer),
            Move::Sync(id) => self.sync(live, *id),
            Move::Crash(id) => !live.down.contains(&true) && self.crash(live, *id),
            Move::Recover(id) if live.down[usize::from(*id)] => {
                self.model.process(*id).into_iter().for_each(|id| self.start_actor(live, id));
                true
            }
            Move::Recover(_) => false,
        };
        self.deliver_local(live);
        live.is_news |= live.broken.is_some();
        is_taken
    }

    /// Returns whether a message can be delivered now. The receiver must be up. If the message acts
    /// as a sync barrier, the receiver must also have no outgoing messages waiting for a sync.
    pub(super) fn may_arrive(&self, live: &Live<A>, envelope: &Envelope<A::Msg>) -> bool {
        let index = usize::from(envelope.dst);
        let is_awaited = || live.unsynced[index].iter().any(|(_, waiting)| !waiting.is_empty());
        let waits = || is_awaited() && self.model.actors()[index].is_barrier(&envelope.msg);
        !live.down[index] && !waits()
    }

    fn hear(&self, live: &mut Live<A>, envelope: &Envelope<A::Msg>) -> bool {
        let (id, index) = (envelope.dst, usize::from(envelope.dst));
        let actor = &self.model.actors()[index];
        let (mut state, mut out) = (Cow::Borrowed(&live.states[index]), Out::new());
        actor.on_msg(id, &mut state, envelope.src, envelope.msg.clone(), &mut out);
        if is_no_op(&state, &out) {
            return false;
        }
        let event = Event::Deliver(envelope.src, &envelope.msg);
        live.broken =
            live.broken.or(self.model.refine(id, event, [&live.states[index], &state], &out));
        let state = changed(state);
        live.record(live.history.received(borrowed(envelope)));
        let is_barrier = actor.is_barrier(&envelope.msg);
        while is_barrier && self.sync(live, id) {}
        self.step(live, id, state, out, is_barrier);
        true
    }

    fn fire(&self, live: &mut Live<A>, id: Id, timer: &A::Timer) -> bool {
        let index = usize::from(id);
        if live.timers[index].iter().all(|(set, _)| set != timer) || !live.clock.may_fire(id, timer)
        {
            return false;
        }
        let (mut state, mut out) = (Cow::Borrowed(&live.states[index]), Out::new());
        self.model.actors()[index].on_timeout(id, &mut state, timer, &mut out);
        if is_no_op_with_timer(&state, &out, timer) {
            return false;
        }
        let states = [&live.states[index], &state];
        live.broken = live.broken.or(self.model.refine(id, Event::Timeout(timer), states, &out));
        let state = changed(state);
        self.cancel(live, id, timer);
        self.step(live, id, state, out, false);
        true
    }

    fn sync(&self, live: &mut Live<A>, id: Id) -> bool {
        let Some((saved, waiting)) = live.unsynced[usize::from(id)].pop_front() else {
            return false;
        };
        self.write(live, id, saved);
        waiting.into_iter().for_each(|envelope| self.send(live, envelope));
        true
    }

    fn crash(&self, live: &mut Live<A>, id: Id) -> bool {
        for id in self.model.process(id) {
            let index = usize::from(id);
            (live.states[index], live.down[index]) = (self.model.down(id), true);
            live.unsynced[index].clear();
            live.timers[index].clear();
            live.clock.crash(id);
        }
        true
    }

    fn start_actor(&self, live: &mut Live<A>, id: Id) {
        let (index, mut out) = (usize::from(id), Out::new());
        let actor = &self.model.actors()[index];
        let state = actor.on_start(id, &live.disks[index], &mut out);
        let event = Event::Start(live.disks[index].as_ref());
        live.broken = live.broken.or(self.model.refine(id, event, [&state; 2], &out));
        (live.down[index], live.is_news) = (false, true);
        self.step(live, id, Some(state), out, actor.starts_durably());
    }

    /// Applies a handler's new state and commands. If `is_durable` is set, its save is synced
    /// immediately.
    fn step(
        &self,
        live: &mut Live<A>,
        id: Id,
        state: Option<A::State>,
        out: Out<A>,
        is_durable: bool,
    ) {
        let index = usize::from(id);
        if let Some(state) = state {
            live.record((self.note_state)(&live.history, id, &live.states[index], &state));
            live.states[index] = state;
        }
        let (mut saved, mut waiting) = (None, Vec::new());
        for command in uncovered(&self.model.actors()[index], out) {
            match command {
                Command::Send(dst, msg) => {
                    let envelope = Envelope { src: id, dst, msg };
                    if self.model.leaves_at_once(borrowed(&envelope)) {
                        self.send(live, envelope);
                    } else {
                        waiting.push(envelope);
                    }
                }
                Command::SetTimer(timer, lasts) => {
                    if let Some(whose) = (self.model.measured)(id, &timer) {
                        live.clock.arm(id, &timer, whose, &lasts);
                    }
                    if live.timers[index].iter().all(|(set, _)| *set != timer) {
                        live.timers[index].push((timer, None));
                    }
                }
                Command::CancelTimer(timer) => self.cancel(live, id, &timer),
                Command::Save(store) => saved = Some(store),
                Command::ChooseRandom(..) => unreachable!("actors here choose nothing at random"),
            }
        }
        match saved.filter(|saved| Some(saved) != live.newest_store(index)) {
            Some(saved) if is_durable => self.write(live, id, saved),
            Some(saved) => live.unsynced[index].push_back((saved, Vec::new())),
            None => {}
        }
        match live.unsynced[index].back_mut() {
            Some((_, earlier)) => earlier.extend(waiting),
            None => waiting.into_iter().for_each(|envelope| self.send(live, envelope)),
        }
    }

    fn cancel(&self, live: &mut Live<A>, id: Id, timer: &A::Timer) {
        live.timers[usize::from(id)].retain(|(set, _)| set != timer);
        if (self.model.measured)(id, timer).is_some() {
            live.clock.end(id, timer);
            live.is_news = true;
        }
    }

    /// Makes a save durable, and records its view changes in the history.
    fn write(&self, live: &mut Live<A>, id: Id, saved: A::Storage) {
        let disk = &mut live.disks[usize::from(id)];
        let mut decisions = live.history.decisions().clone();
        if let Some(before) = disk {
            (self.note_views)(&mut decisions, before, &saved);
        }
        (*disk, live.is_news, live.is_progress) = (Some(saved), true, true);
        if decisions != *live.history.decisions() {
            live.history = live.history.decided(decisions);
        }
    }

    fn send(&self, live: &mut Live<A>, envelope: Envelope<A::Msg>) {
        live.record(live.history.sent(borrowed(&envelope)));
        if envelope.src == envelope.dst || (self.model.local)(borrowed(&envelope)) {
            if !live.local.contains(&envelope) {
                live.local.push(envelope);
            }
        } else if usize::from(envelope.dst) < live.states.len()
            && live.network.iter().all(|(other, _)| *other != envelope)
        {
            live.network.push((envelope, None));
        }
    }

    /// Delivers the messages that never leave their process, in the same order as the model
    /// checker.
    fn deliver_local(&self, live: &mut Live<A>) {
        loop {
            let places = 0..live.local.len();
            let order = |place: &usize| {
                let envelope = &live.local[*place];
                (envelope.src != envelope.dst, envelope)
            };
            let Some(first) = places.min_by_key(order) else { return };
            let envelope = live.local.swap_remove(first);
            let is_heard = !live.down[usize::from(envelope.dst)] && self.hear(live, &envelope);
            let is_new = |msg| live.own.iter().all(|own| discriminant(own) != discriminant(msg));
            if is_heard && envelope.src == envelope.dst && is_new(&envelope.msg) {
                live.own.push(envelope.msg);
            }
        }
    }
}

/// Returns the next state, if the handler mutated it.
fn changed<State: Clone>(state: Cow<'_, State>) -> Option<State> {
    match state {
        Cow::Borrowed(_) => None,
        Cow::Owned(state) => Some(state),
    }
}
