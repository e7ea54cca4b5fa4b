//! The simulator: virtual time, a network and fault injection.
//!
//! The simulator never sleeps. It advances time to the earliest pending event: a message arrival,
//! an iteration of an actor's event loop, or a fault. Ties are broken in a fixed order, so a run
//! depends only on its seed.
//!
//! **An actor's turn** mirrors one iteration of the event loop in `chainring-runtime`. It drains
//! the inbox, *then* reads the clock once, fires every timer due at that reading, and handles the
//! messages in order. New deadlines count from the reading. Messages are sent when the turn's
//! commit completes, except those that [leave at once](chainring_model::release). A paused process
//! has no turns, and its next turn handles the whole backlog. A crash happens between turns, and
//! loses the unsynced saves with the messages that wait for them.
//!
//! **Clocks** are per process. Their rates differ, but by less than the drift that leases tolerate.
//!
//! A run can also be [scripted](Lead): the caller then chooses each event.

mod scripted;

pub use scripted::{Lead, Lead as ScriptedEvent};

use super::dice::SeededRng;
use super::scene::{Figures, Link, MsgOf, Role, Scene, SceneOf, Sent, Subject};
use super::weather::{FaultProfile, MS, Micros, SECOND};
use crate::claim::Claim;
use crate::history::Recorder;
use crate::picture::{Cause, Depict, Event, Heard, Sent as Said};
use crate::sorted::VecMap;
use chainring_model::encoding::Route;
use chainring_model::release::{Release, uncovered};
use stateright::actor::{Actor, Command, Envelope, Id, Out};
use stateright::{Expectation, Property};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::Range;
use std::time::Duration;

/// The time after faults stop within which all work must finish.
const FINISH_TIMEOUT: Micros = 90 * SECOND;

/// How long a simulation continues after all work has finished.
const AFTERMATH: Micros = 200 * MS;

/// The denominator of clock rates and probabilities.
const MILLION: u64 = 1_000_000;

/// The result of one simulated run.
#[derive(Clone, Debug)]
pub struct Run {
    /// The violated property, if any, and the time of the violation.
    pub fell: Option<(&'static str, Micros)>,
    /// The number of handler invocations.
    pub steps: u64,
    /// Counts of the run's events.
    pub figures: Figures,
    /// The log lines, if tracing was on.
    pub trace: Vec<String>,
    /// The events for a diagram, if tracing was on.
    pub events: Vec<Event>,
    /// The actors' names, by id.
    pub names: Vec<String>,
}

/// A simulation in progress.
pub struct Engine<'a, S: Subject> {
    subject: &'a S,
    properties: Vec<Property<S>>,
    rng: SeededRng,
    profile: FaultProfile,
    actors: Vec<S::Actor>,
    names: Vec<String>,
    homes: Vec<Option<usize>>,
    scene: SceneOf<S>,
    slots: Vec<ActorSlot<S::Actor>>,
    processes: Vec<Process>,
    thoughts: Thoughts<MsgOf<S>>,
    faults: Faults,
    /// The time at which [`Subject::say`] next injects messages.
    unprompted: Option<Micros>,
    /// The sequence number that breaks ties among messages and among timers.
    serial: u64,
    steps: u64,
    figures: Figures,
    /// Whether the current step changed a store or the history.
    is_news: bool,
    fell: Option<&'static str>,
    trace: Option<Vec<String>>,
    events: Vec<Event>,
}

/// The client requests delayed by think time, with their send times.
type Thoughts<Msg> = VecMap<(Id, u32), (Micros, Envelope<Msg>)>;

/// An actor's inbox, timers and unsynced saves.
struct ActorSlot<A: Actor> {
    inbox: Vec<(Id, A::Msg)>,
    /// Each timer's deadline and sequence number.
    deadlines: VecMap<A::Timer, (Micros, u64)>,
    /// The time at which the actor's latest event-loop iteration ends.
    busy: Micros,
    /// The time at which all of the actor's saves so far are synced, and the messages waiting for
    /// them are sent.
    durable: Micros,
    /// The unsynced saves, each with the time of its sync.
    unsynced: Vec<(Micros, A::Storage)>,
}

impl<A: Actor> ActorSlot<A> {
    /// Creates an empty inbox, with no timers or unsynced saves.
    fn new(now: Micros) -> Self {
        ActorSlot {
            inbox: Vec::new(),
            deadlines: VecMap::new(),
            busy: 0,
            durable: now,
            unsynced: Vec::new(),
        }
    }
}

/// A group of actors that crash and pause together.
struct Process {
    members: Vec<Id>,
    /// The clock's rate, in local microseconds per true second.
    rate: u64,
    paused: Micros,
    /// The restart time, if the process is down.
    back: Option<Micros>,
}

/// The next time of each kind of fault, and the active network faults.
struct Faults {
    next: [Option<Micros>; 4],
    /// The current partition: which processes are cut off, until when, and whether only their
    /// incoming messages are dropped.
    cut: Option<(Vec<bool>, Micros, bool)>,
    /// The slow links: source, destination, end time and added delay.
    drags: Vec<(usize, usize, Micros, Micros)>,
}

/// The kind of the next simulator event.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
enum Next {
    Arrival,
    Thought(Id, u32),
    Turn(usize),
    Restart(usize),
    Fault(usize),
    Unprompted,
}

impl<'a, S: Subject> Engine<'a, S> {
    /// Picks a random fault profile and starts all actors. `is_traced` turns tracing on.
    pub fn new(subject: &'a S, mut rng: SeededRng, is_traced: bool) -> Self {
        let profile = FaultProfile::draw(&mut rng);
        let mut engine = Engine::down(subject, rng, profile, is_traced);
        engine.tell(|this| format!("{:?}", this.profile));
        (0..engine.actors.len()).for_each(|index| engine.start(Id::from(index)));
        engine
    }

    /// Creates a simulation in which no actor has started.
    fn down(subject: &'a S, mut rng: SeededRng, profile: FaultProfile, is_traced: bool) -> Self {
        let cast = subject.cast();
        let count = cast.len();
        let homes: Vec<_> = cast.iter().map(|role| role.process).collect();
        let processes = (0..homes.iter().flatten().max().map_or(0, |last| last + 1)).map(|home| {
            let members = (0..count).filter(|index| homes[*index] == Some(home)).map(Id::from);
            let rate = MILLION - profile.drift + rng.below(2 * profile.drift + 1);
            Process { members: members.collect(), rate, paused: 0, back: None }
        });
        let processes = processes.collect();
        let often = [profile.crash, profile.pause, profile.cut, profile.drag];
        let next = often.map(|mean| mean.map(|mean| rng.about(mean).min(profile.calm)));
        let down = |(index, role): (usize, &Role<S::Actor>)| {
            role.actor.on_start(Id::from(index), &None, &mut Out::new())
        };
        let scene = Scene {
            now: 0,
            states: cast.iter().enumerate().map(down).collect(),
            stores: cast.iter().map(|role| role.store.clone()).collect(),
            disks: cast.iter().map(|role| role.store.clone()).collect(),
            down: vec![true; count],
            lost: Default::default(),
            sent: BTreeMap::new(),
            history: subject.history(),
            crashes: 0,
        };
        let always = |property: &Property<S>| property.expectation == Expectation::Always;
        Engine {
            properties: subject.properties().into_iter().filter(always).collect(),
            subject,
            rng,
            names: cast.iter().map(|role| role.name.clone()).collect(),
            actors: cast.into_iter().map(|role| role.actor).collect(),
            homes,
            scene,
            slots: (0..count).map(|_| ActorSlot::new(0)).collect(),
            processes,
            thoughts: VecMap::new(),
            faults: Faults { next, cut: None, drags: Vec::new() },
            unprompted: subject.unprompted(),
            serial: 0,
            steps: 0,
            figures: Figures::default(),
            is_news: false,
            fell: None,
            trace: is_traced.then(Vec::new),
            events: Vec::new(),
            profile,
        }
    }

    /// Runs until a property is violated, all work is finished, or time runs out.
    pub fn run(mut self) -> Run {
        let mut finished_at = None;
        while self.fell.is_none() {
            let Some((at, next)) = self.next() else { break };
            self.scene.now = self.scene.now.max(at);
            if self.scene.now > self.profile.calm + FINISH_TIMEOUT {
                self.fell = Some(Claim::DidNotFinish.name());
                break;
            }
            if finished_at.is_some_and(|finished| self.scene.now > finished + AFTERMATH) {
                break;
            }
            self.happen(next);
            if finished_at.is_none() && self.subject.is_finished(&self.scene) {
                finished_at = Some(self.scene.now);
            }
        }
        if let Some(property) = self.fell {
            self.tell(|_| format!("`{property}` is violated; the stores:"));
            for index in 0..self.names.len() {
                if self.scene.stores[index].is_some() {
                    self.tell(|this| {
                        format!("    {}: {:?}", this.names[index], this.scene.stores[index])
                    });
                }
            }
        }
        self.figures.add("crashes", self.scene.crashes);
        self.figures.add("disks lost", self.scene.lost.len() as u64);
        self.figures.add("virtual milliseconds", self.scene.now / MS);
        let (steps, figures) = (self.steps, self.figures);
        let fell = self.fell.map(|property| (property, self.scene.now));
        let trace = self.trace.unwrap_or_default();
        Run { fell, steps, figures, trace, events: self.events, names: self.names }
    }

    fn is_calm(&self) -> bool {
        self.scene.now >= self.profile.calm
    }

    /// Returns the earliest pending event and its time.
    fn next(&self) -> Option<(Micros, Next)> {
        let arrival = self.scene.sent.first_key_value().map(|((at, _), _)| (*at, Next::Arrival));
        let thoughts = (self.thoughts.iter())
            .map(|((id, number), (at, _))| (*at, Next::Thought(*id, *number)));
        let turns = self.slots.iter().enumerate().filter_map(|(index, slot)| {
            let due = slot.deadlines.iter().map(|(_, (due, _))| *due).min();
            let wanted = if slot.inbox.is_empty() { due? } else { self.scene.now };
            let paused = self.homes[index].map_or(0, |home| self.processes[home].paused);
            let at = wanted.max(slot.busy).max(paused);
            (!self.scene.down[index]).then_some((at, Next::Turn(index)))
        });
        let restarts = self.processes.iter().enumerate();
        let restarts = restarts.filter_map(|(home, it)| Some((it.back?, Next::Restart(home))));
        let faults = self.faults.next.iter().enumerate();
        let faults = faults.filter_map(|(kind, at)| Some(((*at)?, Next::Fault(kind))));
        let unprompted = self.unprompted.map(|at| (at, Next::Unprompted));
        let actors = arrival.into_iter().chain(thoughts).chain(turns);
        actors.chain(restarts).chain(faults).chain(unprompted).min()
    }

    fn happen(&mut self, next: Next) {
        self.sync();
        match next {
            Next::Arrival => {
                let Some((_, Sent { envelope, .. })) = self.scene.sent.pop_first() else { return };
                let Envelope { src, dst, msg } = envelope;
                let index = usize::from(dst);
                if self.scene.down.get(index) == Some(&false) {
                    self.slots[index].inbox.push((src, msg));
                }
            }
            Next::Thought(id, number) => {
                if let Some((_, Envelope { src, dst, msg })) = self.thoughts.remove(&(id, number)) {
                    let msg = self.subject.reconsider(&self.scene, msg);
                    self.say(Envelope { src, dst, msg }, Link::Inside);
                    self.end_step();
                }
            }
            Next::Turn(index) => self.turn(index),
            Next::Restart(home) => self.restart(home),
            Next::Fault(_) if self.is_calm() => {
                self.faults = Faults { next: [None; 4], cut: None, drags: Vec::new() };
                for process in &mut self.processes {
                    process.paused = 0;
                    process.back = process.back.map(|back| back.min(self.scene.now + 50 * MS));
                }
                self.tell(|_| "faults stop".to_string());
            }
            Next::Fault(kind) => self.strike(kind),
            Next::Unprompted => {
                let is_calm = self.is_calm();
                for envelope in self.subject.say(&self.scene, is_calm, &mut self.rng) {
                    self.tell(|this| {
                        format!("{}: unprompted", this.names[usize::from(envelope.src)])
                    });
                    self.say(envelope, Link::Network);
                }
                let mean = self.subject.unprompted();
                self.unprompted = mean.map(|mean| self.scene.now + 1 + self.rng.about(mean));
            }
        }
    }

    /// Completes the disk syncs whose completion time has been reached.
    fn sync(&mut self) {
        for (slot, disk) in self.slots.iter_mut().zip(&mut self.scene.disks) {
            let due = slot.unsynced.iter().take_while(|(at, _)| *at <= self.scene.now).count();
            if let Some((_, saved)) = slot.unsynced.drain(..due).next_back() {
                *disk = Some(saved);
                self.is_news = true;
            }
        }
    }

    /// Syncs all of an actor's saves immediately. Used at start-up and for messages that act as
    /// sync barriers.
    fn settle(&mut self, index: usize) {
        let slot = &mut self.slots[index];
        if let Some((_, saved)) = slot.unsynced.drain(..).next_back() {
            self.scene.disks[index] = Some(saved);
            self.is_news = true;
        }
        slot.durable = slot.durable.min(self.scene.now);
        for sent in self.scene.sent.values_mut().filter(|sent| sent.envelope.src == index.into()) {
            sent.leaves = sent.leaves.min(self.scene.now);
        }
    }

    /// Runs one event-loop iteration of an actor: expired timers first, then its inbox.
    fn turn(&mut self, index: usize) {
        let now = self.scene.now;
        let batch = std::mem::take(&mut self.slots[index].inbox);
        let mark = self.serial;
        loop {
            let deadlines = &self.slots[index].deadlines;
            let due = deadlines.iter().filter(|(_, (due, age))| *due <= now && *age < mark);
            let Some((timer, _)) = due.min_by_key(|(_, place)| *place) else { break };
            let timer = timer.clone();
            self.fire(index, &timer);
        }
        for (src, msg) in batch {
            self.hear(index, src, msg);
            if self.fell.is_some() {
                return;
            }
        }
        if self.homes[index].is_some() {
            let turn = if self.is_calm() { 10..100 } else { self.profile.turn.clone() };
            self.slots[index].busy = now + self.rng.within(turn);
        }
    }

    /// Fires an actor's timer.
    fn fire(&mut self, index: usize, timer: &<S::Actor as Actor>::Timer) {
        let id = Id::from(index);
        self.slots[index].deadlines.remove(timer);
        let name = |this: &Self| format!("{}: {:?}", this.names[index], timer);
        self.see(id, || Cause::Fires(format!("{timer:?}")));
        self.step(id, name, |actor, state, out| actor.on_timeout(id, state, timer, out));
    }

    /// Delivers a message to an actor.
    fn hear(&mut self, index: usize, src: Id, msg: MsgOf<S>) {
        let id = Id::from(index);
        self.record(Envelope { src, dst: id, msg: &msg }, true);
        let names = &self.names;
        let text = || self.print(src, id, &msg);
        let line = || format!("{} > {}: {}", names[usize::from(src)], names[index], text());
        let line = self.trace.is_some().then(line);
        let name = |_: &Self| line.clone().unwrap_or_default();
        let is_barrier = self.actors[index].is_barrier(&msg);
        if is_barrier {
            self.settle(index);
        }
        let route = self.route(src, id);
        self.see(id, || Cause::Hears(Heard::on::<S::Actor>(src, &msg, route)));
        self.step(id, name, |actor, state, out| actor.on_msg(id, state, src, msg, out));
        if is_barrier {
            self.settle(index);
        }
    }

    /// Runs a handler, executes its commands and checks the properties.
    fn step(
        &mut self,
        id: Id,
        name: impl Fn(&Self) -> String,
        handle: impl FnOnce(&S::Actor, &mut Cow<<S::Actor as Actor>::State>, &mut Out<S::Actor>),
    ) {
        let index = usize::from(id);
        self.tell(name);
        let mut out = Out::new();
        let mut state = Cow::Borrowed(&self.scene.states[index]);
        handle(&self.actors[index], &mut state, &mut out);
        if let Cow::Owned(state) = state {
            let before = std::mem::replace(&mut self.scene.states[index], state);
            if let Some(event) = self.events.last_mut() {
                event.mark(S::Actor::marks(&before, &self.scene.states[index]));
            }
        }
        self.carry_out(id, out);
        self.end_step();
    }

    /// Checks the properties after a step. They concern stores and the history, so a step that
    /// changed neither is skipped.
    fn end_step(&mut self) {
        self.steps += 1;
        if std::mem::take(&mut self.is_news) {
            let mut properties = self.properties.iter();
            let fallen = properties.find(|it| !(it.condition)(self.subject, &self.scene));
            self.fell = self.fell.or(fallen.map(|property| property.name));
        }
    }

    /// Carries out the commands of an actor.
    fn carry_out(&mut self, id: Id, out: Out<S::Actor>) {
        let (index, now) = (usize::from(id), self.scene.now);
        let out = uncovered(&self.actors[index], out);
        if out.iter().any(|command| matches!(command, Command::Save(_))) {
            let commit = self.rng.within(self.profile.commit.clone()).max(1);
            self.slots[index].durable = self.slots[index].durable.max(now + commit);
        }
        for command in out {
            match command {
                Command::Send(dst, msg) => {
                    let envelope = Envelope { src: id, dst, msg };
                    let link = self.subject.link(Envelope { src: id, dst, msg: &envelope.msg });
                    self.say(envelope, link);
                }
                Command::SetTimer(timer, range) => {
                    let due = now + self.duration(index, range);
                    self.serial += 1;
                    self.slots[index].deadlines.insert(timer, (due, self.serial - 1));
                }
                Command::CancelTimer(timer) => {
                    self.slots[index].deadlines.remove(&timer);
                }
                Command::Save(storage) => self.save(id, storage),
                Command::ChooseRandom(..) => {} // simulated actors make no random choices
            }
        }
    }

    fn save(&mut self, id: Id, storage: <S::Actor as Actor>::Storage) {
        let index = usize::from(id);
        let durable = self.slots[index].durable;
        self.slots[index].unsynced.push((durable, storage.clone()));
        let before = self.scene.stores[index].replace(storage);
        self.is_news = true;
        if let Some(before) = before
            && let Some(history) = self.subject.saved(&self.scene, id, &before, &mut self.figures)
        {
            self.scene.history = history;
        }
    }

    /// Picks a timer's duration from `range`, and converts it from the process's drifting clock to
    /// simulation time.
    fn duration(&mut self, index: usize, range: Range<Duration>) -> Micros {
        let micros = |duration: Duration| duration.as_micros() as u64;
        let drawn = self.rng.within(micros(range.start)..micros(range.end));
        let rate = self.homes[index].map_or(MILLION, |home| self.processes[home].rate);
        (u128::from(drawn) * u128::from(MILLION) / u128::from(rate)) as u64
    }

    fn record(&mut self, envelope: Envelope<&MsgOf<S>>, is_received: bool) {
        let history = &self.scene.history;
        let next = if is_received { history.received(envelope) } else { history.sent(envelope) };
        if let Some(next) = next {
            self.scene.history = next;
            self.is_news = true;
        }
    }

    /// Sends a message, subject to think time, sync latency and network faults.
    fn say(&mut self, envelope: Envelope<MsgOf<S>>, link: Link) {
        let Envelope { src, dst, ref msg } = envelope;
        let now = self.scene.now;
        if let Link::Thinking(number) = link {
            let at = now + self.think();
            self.thoughts.insert((src, number), (at, envelope));
            return;
        }
        if let Some(event) = self.events.last_mut().filter(|event| event.id == src) {
            event.send(Said::of::<S::Actor>(dst, msg));
        }
        let said = Envelope { src, dst, msg };
        self.record(said, false);
        self.subject.count(&self.scene, said, &mut self.figures);
        let (from, to) = (self.home(src), self.home(dst));
        let waits = !self.actors[usize::from(src)].leaves_at_once(src, dst, msg);
        let leaves = if waits { now.max(self.slots[usize::from(src)].durable) } else { now };
        if link == Link::Inside || from == to {
            self.tell_said(said, "at once");
            return self.send(leaves, leaves + 1, envelope);
        }
        let is_calm = self.is_calm();
        if !is_calm && (self.rng.chance(self.profile.lost) || self.is_cut(from, to)) {
            self.figures.add("messages lost", 1);
            return self.tell_said(said, "and it is lost");
        }
        let doubled = !is_calm && self.rng.chance(self.profile.doubled);
        let mut envelope = Some(envelope);
        for is_last in if doubled { &[false, true][..] } else { &[true] } {
            let journey = self.profile.journey(&mut self.rng, is_calm);
            let drags = self.faults.drags.iter();
            let drag = drags.filter(|drag| (Some(drag.0), Some(drag.1)) == (from, to));
            let dragged: Micros = drag.filter(|drag| drag.2 > now).map(|drag| drag.3).sum();
            let at = leaves + journey + dragged;
            let next = if *is_last { envelope.take() } else { envelope.clone() };
            let Some(next) = next else { return };
            if self.trace.is_some() {
                let (name, msg) = (self.name(dst), self.print(next.src, dst, &next.msg));
                let wait = at - now;
                let line = format!("    -> {name}: {msg} in {}.{:03} ms", wait / MS, wait % MS);
                self.tell(|_| line);
            }
            self.send(leaves, at, next);
        }
    }

    fn send(&mut self, leaves: Micros, at: Micros, envelope: Envelope<MsgOf<S>>) {
        self.serial += 1;
        self.scene.sent.insert((at, self.serial), Sent { leaves, envelope });
    }

    /// Picks a client's think time. It is either very short, or lasts until the next multiple of
    /// 400 ms so that clients send at about the same time and contend.
    fn think(&mut self) -> Micros {
        let hardly = self.rng.below(8 * MS);
        if self.rng.below(10) < 7 {
            return hardly;
        }
        let beat = 400 * MS;
        beat - self.scene.now % beat + hardly
    }

    fn home(&self, id: Id) -> Option<usize> {
        self.homes.get(usize::from(id)).copied().flatten()
    }

    fn is_cut(&self, from: Option<usize>, to: Option<usize>) -> bool {
        let (Some(from), Some(to), Some((side, until, one_way))) = (from, to, &self.faults.cut)
        else {
            return false;
        };
        *until > self.scene.now && side[from] != side[to] && (!one_way || side[to])
    }

    fn start(&mut self, id: Id) {
        let index = usize::from(id);
        self.scene.down[index] = false;
        let storage = self.scene.stores[index].clone();
        self.see(id, || Cause::Starts);
        self.step(
            id,
            |this| format!("{}: start", this.names[index]),
            |actor, state, out| *state = Cow::Owned(actor.on_start(id, &storage, out)),
        );
        self.settle(index);
    }

    fn restart(&mut self, home: usize) {
        self.processes[home].back = None;
        for id in self.processes[home].members.clone() {
            self.start(id);
        }
    }

    /// Injects a fault, and schedules the next one of its kind.
    fn strike(&mut self, kind: usize) {
        let now = self.scene.now;
        let profile = &self.profile;
        let mean = [profile.crash, profile.pause, profile.cut, profile.drag][kind];
        // Schedule the next fault event no later than `calm`, the time at which faults stop. An
        // event at that time clears all faults.
        let next = mean.map(|mean| (now + 1 + self.rng.about(mean)).min(self.profile.calm));
        self.faults.next[kind] = next;
        let count = self.processes.len() as u64;
        let home = self.rng.below(count) as usize;
        let spell = self.profile.spell(&mut self.rng);
        match kind {
            0 => self.crash(home, now + spell),
            1 => {
                self.processes[home].paused = now + spell;
                self.figures.add("pauses", 1);
                self.tell(|this| format!("{}: pause", this.names_of(home)));
                if let Some(id) = self.processes[home].members.first().copied() {
                    self.see(id, || Cause::Suffers(format!("pauses for {} ms", spell / MS)));
                }
            }
            2 => {
                let alone = self.rng.below(2) == 0;
                let side = (0..count as usize)
                    .map(|it| if alone { it == home } else { self.rng.below(2) == 0 });
                let side: Vec<_> = side.collect();
                let one_way = self.rng.below(3) == 0;
                self.figures.add("partitions", 1);
                let cut: Vec<_> = (0..side.len()).filter(|it| side[*it]).collect();
                self.tell(|this| {
                    let names: Vec<_> = cut.iter().map(|home| this.names_of(*home)).collect();
                    let how = if one_way { "receive no messages" } else { "are cut off" };
                    format!("{} {how} for {} ms", names.join(" "), spell / MS)
                });
                self.faults.cut = Some((side, now + spell, one_way));
            }
            _ => {
                let to = self.rng.below(count) as usize;
                let slowness =
                    self.rng.pick(&[10 * MS..400 * MS, 10 * MS..400 * MS, SECOND..4 * SECOND]);
                let slowness = self.rng.within(slowness);
                self.faults.drags.retain(|drag| drag.2 > now);
                self.faults.drags.push((home, to, now + spell, slowness));
                self.figures.add("slow links", 1);
                self.tell(|this| {
                    let (from, to) = (this.names_of(home), this.names_of(to));
                    format!("{from} > {to}: slow by {} ms", slowness / MS)
                });
            }
        }
    }

    fn crash(&mut self, home: usize, back: Micros) {
        if self.processes[home].back.is_some() {
            return; // the process is already down
        }
        let members = self.processes[home].members.clone();
        let disk = self.rng.chance(self.profile.disk)
            && self.scene.lost.is_empty()
            && self.subject.can_spare(&self.scene, &members);
        self.tell(|this| {
            let how = if disk { "crash, and the disk is lost" } else { "crash" };
            format!("{}: {how}", this.names_of(home))
        });
        self.scene.crashes += 1;
        let process = &mut self.processes[home];
        (process.back, process.paused) = (Some(back), 0);
        for id in members {
            self.go_down(id);
            if disk {
                let index = usize::from(id);
                self.scene.lost.insert(id);
                self.scene.stores[index] = self.subject.renewed(id);
                self.scene.disks[index] = self.scene.stores[index].clone();
            }
        }
    }

    /// Crashes an actor, which loses its unsynced saves and the outgoing messages that were waiting
    /// for them.
    fn go_down(&mut self, id: Id) {
        let (index, now) = (usize::from(id), self.scene.now);
        self.see(id, || Cause::Crashes(0));
        self.scene.down[index] = true;
        self.scene.states[index] = self.actors[index].on_start(id, &None, &mut Out::new());
        self.slots[index] = ActorSlot::new(now);
        self.scene.sent.retain(|_, sent| sent.envelope.src != id || sent.leaves <= now);
        self.scene.stores[index] = self.scene.disks[index].clone();
    }

    /// Returns an actor's name, or `x` and the id for a receiver outside the system.
    fn name(&self, id: Id) -> String {
        let name = self.names.get(usize::from(id)).cloned();
        name.unwrap_or_else(|| format!("x{}", usize::from(id)))
    }

    fn names_of(&self, home: usize) -> String {
        let names = self.processes[home].members.iter().map(|id| &*self.names[usize::from(*id)]);
        names.collect::<Vec<_>>().join("+")
    }

    fn route(&self, src: Id, dst: Id) -> Route {
        match self.scene.states.get(usize::from(dst)) {
            _ if src == dst => Route::ToSelf,
            Some(receiver) => S::Actor::route(src, dst, receiver),
            None => Route::ToPeer,
        }
    }

    fn print(&self, src: Id, dst: Id, msg: &MsgOf<S>) -> String {
        S::Actor::print(msg, self.route(src, dst))
    }

    fn tell_said(&mut self, said: Envelope<&MsgOf<S>>, how: &str) {
        if self.trace.is_some() {
            let name = self.name(said.dst);
            let line = format!("    -> {name}: {} {how}", self.print(said.src, said.dst, said.msg));
            self.tell(|_| line);
        }
    }

    /// Records an event for the diagram, if tracing is on.
    fn see(&mut self, id: Id, cause: impl FnOnce() -> Cause) {
        if self.trace.is_some() {
            let at = Duration::from_micros(self.scene.now);
            self.events.push(Event::of_run(at, id, cause()));
        }
    }

    /// Adds a line to the trace, if tracing is on.
    fn tell(&mut self, line: impl FnOnce(&Self) -> String) {
        if self.trace.is_some() {
            let mut text = line(self);
            let views = text.replace("Views(", "(");
            text = views;
            for (index, name) in self.names.iter().enumerate() {
                text = text.replace(&format!("Id({index})"), name);
            }
            let now = self.scene.now;
            let line = format!("{:>6}.{:03} ms  {text}", now / MS, now % MS);
            self.trace.get_or_insert_default().push(line);
        }
    }
}
