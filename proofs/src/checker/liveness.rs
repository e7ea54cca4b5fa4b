//! Liveness checking under fairness.
//!
//! A safety property is violated in a state. A liveness property is violated by a run that loops or
//! stops without reaching its goal, so the whole state graph is built and searched for such a run.
//! Only *fair* runs count; otherwise withholding one message forever would refute everything. The
//! fairness assumptions are:
//!
//! 1. **A due event eventually happens** (weak fairness). A timer that stays armed and is not
//!    re-armed fires. A crashed actor recovers if the model requires that; otherwise it may stay
//!    down. A message that the model marks as certain reaches an actor that stays up.
//! 2. **A message sent infinitely often arrives infinitely often** (strong fairness of a channel),
//!    if its receiver is up. Content, sender and receiver must be the same. If it is sent finitely
//!    often, every copy may be lost. The time of arrival is arbitrary, and may always be one at
//!    which the message has no effect.
//! 3. **Failures and suspicions stop.** Crashes and false suspicions are never due, and the models
//!    count them: so on every run there are finitely many.
//!
//! A liveness property has the form: *an open obligation is eventually met*. A counterexample is a
//! **lasso**: a path to a state, and a fair cycle through that state on which the obligation stays
//! open. The module `cycles` finds lassos, and `simulated` confirms each one in a
//! [simulation](crate::simulate).
//!
//! # A lost message is one that never arrives
//!
//! The network is a set: a sent message stays in it and may arrive at any time, any number of
//! times. No step loses a message. It is lost on the runs that never deliver it, and rule 2 says
//! when that is fair. (Loss steps would add edges and states, but no run.) Resending a message that
//! is already in flight is a self-loop; the graph keeps that edge, because it represents
//! retransmission.
//!
//! # Bounds must not cause or hide a stall
//!
//! Bounds keep the graph finite. A bound that forbids a repair would report a false stall, and one
//! that forbids a failure would hide a real one:
//!
//! - **Retransmission timers are not bounded**: those for requests, updates, fetches, reports and
//!   view queries. They send the same message each time, and lead to no new state.
//! - **Crashes and false suspicions are bounded** in number; a suspicion is due only if its target
//!   is down. Recovery from them (view changes, re-adding a removed member) is not bounded.
//! - **Retries with a new number** (ballots, heartbeats, periods) would create a new state each
//!   time. A model allows a fixed number of them. Any retry may be lost except the last, which is
//!   sure to arrive: this is rule 2, applied to the kind of message. No crash happens after the
//!   last retry has begun.
//! - **Competing proposers** may preempt each other forever (Fischer, Lynch & Paterson, JACM '85),
//!   even under these rules. Real nodes escape by randomized timers, which models lack. So models
//!   with competing proposers bound the attempts, and claim only that each attempt ends.
//!
//! # Which reductions preserve liveness
//!
//! - *Obsolete messages are dropped* ([`Pruning::Senders`]). Receiving one never has an effect, so
//!   states that differ only in them have the same fair runs, apart from no-op deliveries.
//! - *Local messages arrive at once*: a client and its gateway are one process.
//! - *Read-only queries arrive at once*, if a model selects them. A lost or late query is
//!   equivalent to a lost reply or a later query.
//! - *Histories are left out*: no actor reads what was recorded.
//! - *Equivalent senders are merged.* There are finitely many, so if they send a message infinitely
//!   often, one of them does. That copy arrives, with the same effect as any other.
//! - *Switched off:* symmetry (an obligation to one node could appear met at another), eager
//!   sending (fairness depends on the sending steps), dropping spent messages, and partial-order
//!   reduction.
//!
//! stateright's own `eventually` is not used: it misses cycles, and runs that merge into an already
//! visited state.

mod cycles;
mod report;
mod simulated;

pub use report::{Exported, Lasso, Report, Verdict};

use super::checked::{Action, ActionIn, Checked, Pruning, Step};
use super::reduce::Heard;
use super::run::{Options, Progress, Watcher};
use super::schedule::{show, show_decoded};
use super::state::{CheckedState, Effect, EffectOf, EnvelopeOf, Internable, System};
use super::step_log::{StepEvent, log_event};
use crate::claim::Claim;
use crate::history::Recorder;
use crate::picture::AGAIN;
use chainring_model::prune::Prune;
use cycles::{Edge, Mark, Net, Part};
use stateright::Model;
use stateright::actor::{ActorModelAction, Envelope, Id};
use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap, VecDeque};
use std::hash::Hash;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// An event to which fairness can apply.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub enum Deed<Message, Timer> {
    /// A message arrives.
    Arrives(Message),
    /// An actor's timer fires.
    Fires(Id, Timer),
    /// An actor syncs the given number of its pending saves and then crashes.
    Crashes(Id, usize),
    /// A crashed actor restarts.
    Recovers(Id),
    /// An actor's disk syncs up to the oldest save that a message waits for.
    Syncs(Id),
}

/// The event type of a system of actors `A`.
pub type DeedOf<A> = Deed<EnvelopeOf<A>, <A as stateright::actor::Actor>::Timer>;

pub use self::{Deed as Event, DeedOf as EventOf};

/// A predicate on states.
type Asked<A, H> = Arc<dyn Fn(&CheckedState<A, H>) -> bool + Send + Sync>;

/// Returns whether weak fairness applies to an event in a state: the event must eventually happen
/// if it stays enabled.
type Due<A, H> = Arc<dyn Fn(&CheckedState<A, H>, &DeedOf<A>) -> bool + Send + Sync>;

/// The result of a step: the next state, and all commands issued.
type Taken<A, H> = (CheckedState<A, H>, Vec<EffectOf<A>>);

/// A model's fairness assumptions and liveness properties.
pub struct Fair<A: Internable, H> {
    due: Due<A, H>,
    instant: fn(&A::Msg) -> bool,
    claims: Vec<(Claim, Asked<A, H>)>,
}

impl<A: Internable, H> Fair<A, H> {
    /// Assumes weak fairness for the events that `due` selects.
    pub fn new(
        due: impl Fn(&CheckedState<A, H>, &DeedOf<A>) -> bool + Send + Sync + 'static,
    ) -> Self {
        Fair { due: Arc::new(due), instant: |_| false, claims: Vec::new() }
    }

    /// Selects read-only queries that are delivered in the step that sends them, or dropped if the
    /// receiver is down. This is sound because a lost or late query is equivalent to a lost or late
    /// reply.
    pub fn instant(mut self, instant: fn(&A::Msg) -> bool) -> Self {
        self.instant = instant;
        self
    }

    /// Adds the liveness property that `is_open` does not stay true forever on any fair run.
    pub fn claim(
        mut self,
        claim: Claim,
        is_open: impl Fn(&CheckedState<A, H>) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.claims.push((claim, Arc::new(is_open)));
        self
    }

    /// Returns the names of the liveness properties.
    pub fn claims(&self) -> Vec<&'static str> {
        self.claims.iter().map(|(claim, _)| claim.name()).collect()
    }
}

/// A full state graph, with the events that its edges refer to by index.
struct Whole<A: Internable> {
    net: Net,
    events: Vec<DeedOf<A>>,
    /// The number of initial states. They have the lowest indices.
    firsts: u32,
    /// For each non-initial state, the predecessor and the edge label through which it was
    /// discovered.
    parents: Vec<(u32, u32)>,
    /// For each liveness property and each state, whether the property's goal is still pending.
    open: Vec<Vec<bool>>,
}

/// Assigns consecutive indices to distinct values.
struct Numbers<T>(HashMap<T, u32>, Vec<T>);

impl<T: Clone + Eq + Hash> Numbers<T> {
    fn new() -> Self {
        Numbers(HashMap::new(), Vec::new())
    }

    fn of(&mut self, thing: T) -> u32 {
        match self.0.entry(thing) {
            Entry::Occupied(known) => *known.get(),
            Entry::Vacant(vacant) => {
                self.1.push(vacant.key().clone());
                *vacant.insert(self.1.len() as u32 - 1)
            }
        }
    }
}

impl<A, H> Checked<A, H>
where
    A: Prune + Internable<Timer: Hash, Random = ()>,
    H: Recorder<A::Msg>,
{
    /// Executes a step and returns its commands too, including those caused by local messages.
    /// Unlike [`next_state`](Model::next_state), it keeps self-loops.
    fn fair_step(
        &self,
        last: &CheckedState<A, H>,
        action: &ActionIn<A>,
        instant: fn(&A::Msg) -> bool,
    ) -> Option<Taken<A, H>> {
        let mut effects = self.commands(&last.system, action);
        let (system, mut touched) = self.happen(&last.system, action)?;
        let crashes = last.crashes + u8::from(action.is_crash());
        let mut next = CheckedState { system, crashes, ..last.clone() };
        if action.is_crash() && crashes == self.crashes {
            self.sync_all(&mut next.system, &mut touched);
        }
        while let Some((envelope, step)) = self.next_local(&mut next.system, touched) {
            effects.extend(step.effects.iter().cloned());
            self.deliver(step, &mut next.system, &envelope, &mut touched);
        }
        let waits = |effect: &EffectOf<A>| match effect {
            Effect::Send(sent) => next.system.disks.waiting(sent.src).any(|it| it == sent),
            Effect::Set(..) | Effect::Cancel(_) | Effect::Save(_) => false,
        };
        effects.retain(|effect| !waits(effect));
        self.ask(&mut next.system, &mut effects, instant);
        self.drop_obsolete(&mut next, touched, &mut Heard::new());
        next.system.history = self.inner.init_history.clone();
        let possible = self.assumption.as_ref().is_none_or(|possible| possible(&next.system));
        possible.then_some((next, effects))
    }

    /// Immediately delivers the read-only queries in `effects` that `instant` selects, and replaces
    /// them with their replies.
    fn ask(
        &self,
        system: &mut System<A, H>,
        effects: &mut Vec<EffectOf<A>>,
        instant: fn(&A::Msg) -> bool,
    ) {
        let asked = |effect: &EffectOf<A>| match effect {
            Effect::Send(envelope) => Some(*envelope).filter(|it| instant(&it.msg)),
            Effect::Set(..) | Effect::Cancel(_) | Effect::Save(_) => None,
        };
        for envelope in effects.iter().filter_map(asked).collect::<Vec<_>>() {
            system.network.remove(&envelope);
            let is_up = system.crashed.get(usize::from(envelope.dst)) == Some(&false);
            let Some(step) = self.receive(system, &envelope).step.filter(|_| is_up) else {
                continue;
            };
            assert!(step.state.is_none(), "{envelope:?} is no mere question");
            log_event::<A>(|| StepEvent::Hears(envelope));
            for effect in &step.effects {
                let Effect::Send(answer) = effect else { unreachable!("an answer is a message") };
                system.network.insert(self.one_of(answer));
                effects.push(effect.clone());
            }
        }
        effects.retain(|effect| asked(effect).is_none());
    }

    /// Returns the commands that an action makes its actor issue.
    fn commands(&self, system: &System<A, H>, action: &ActionIn<A>) -> Vec<EffectOf<A>> {
        let commands = |step: Option<&Step<A>>| step.map_or(Vec::new(), |it| it.effects.clone());
        let action = match action {
            Action::Step(action) => action,
            Action::Sync(id) => {
                return system.disks.released(*id).copied().map(Effect::Send).collect();
            }
            Action::CrashAfter(..) | Action::Perform(_) => return Vec::new(),
        };
        match action {
            ActorModelAction::Deliver { src, dst, msg } => {
                commands(self.receive(system, &Envelope { src: *src, dst: *dst, msg: *msg }).step)
            }
            ActorModelAction::Timeout(id, timer) => commands(self.expire(system, *id, timer)),
            ActorModelAction::Recover(id) => {
                commands(Some(self.started(*id, system.actor_storages[usize::from(*id)])))
            }
            ActorModelAction::Drop(_)
            | ActorModelAction::Crash(_)
            | ActorModelAction::SelectRandom { .. } => Vec::new(),
        }
    }
}

/// Converts an action to its fairness event, if it has one.
fn event_of<A: Internable>(action: &ActionIn<A>) -> Option<DeedOf<A>> {
    let action = match action {
        Action::Step(action) => action,
        Action::Sync(id) => return Some(Deed::Syncs(*id)),
        Action::CrashAfter(id, count) => return Some(Deed::Crashes(*id, *count)),
        Action::Perform(_) => return None,
    };
    Some(match action {
        ActorModelAction::Deliver { src, dst, msg } => {
            Deed::Arrives(Envelope { src: *src, dst: *dst, msg: *msg })
        }
        ActorModelAction::Timeout(id, timer) => Deed::Fires(*id, timer.clone()),
        ActorModelAction::Crash(id) => Deed::Crashes(*id, 0),
        ActorModelAction::Recover(id) => Deed::Recovers(*id),
        ActorModelAction::Drop(_) | ActorModelAction::SelectRandom { .. } => return None,
    })
}

/// Converts a fairness event back to its action.
fn action_of<A: Internable>(event: &DeedOf<A>) -> ActionIn<A> {
    Action::Step(match event.clone() {
        Deed::Arrives(Envelope { src, dst, msg }) => ActorModelAction::Deliver { src, dst, msg },
        Deed::Fires(id, timer) => ActorModelAction::Timeout(id, timer),
        Deed::Crashes(id, 0) => ActorModelAction::Crash(id),
        Deed::Crashes(id, count) => return Action::CrashAfter(id, count),
        Deed::Recovers(id) => ActorModelAction::Recover(id),
        Deed::Syncs(id) => return Action::Sync(id),
    })
}

/// The state of the breadth-first search that builds the graph.
struct Builder<'a, A: Internable + Prune, H: Recorder<A::Msg>> {
    model: &'a Checked<A, H>,
    fair: &'a Fair<A, H>,
    whole: Whole<A>,
    events: Numbers<DeedOf<A>>,
    marks: Numbers<Mark>,
    known: HashMap<u64, u32>,
    queue: VecDeque<CheckedState<A, H>>,
}

impl<A, H> Builder<'_, A, H>
where
    A: Prune + Internable<Timer: Hash, Random = ()>,
    H: Recorder<A::Msg>,
{
    /// Returns a state's index, and queues the state if it is new.
    fn number(&mut self, state: CheckedState<A, H>, parent: (u32, u32)) -> u32 {
        match self.known.entry(state.fingerprint()) {
            Entry::Occupied(known) => *known.get(),
            Entry::Vacant(vacant) => {
                let number = *vacant.insert(self.whole.parents.len() as u32);
                for ((_, is_open), open) in self.fair.claims.iter().zip(&mut self.whole.open) {
                    open.push(is_open(&state));
                }
                self.whole.parents.push(parent);
                self.queue.push_back(state);
                number
            }
        }
    }

    /// Adds all outgoing edges of a state.
    fn expand(&mut self, from: u32, state: &CheckedState<A, H>) {
        self.whole.net.starts.push(self.whole.net.edges.len());
        let mut actions = Vec::new();
        self.model.actions(state, &mut actions);
        for action in actions {
            let Some((next, effects)) = self.model.fair_step(state, &action, self.fair.instant)
            else {
                continue;
            };
            let Some(event) = event_of::<A>(&action) else { continue };
            let mark = self.mark(state, event, &effects);
            let to = self.number(next, (from, mark));
            self.whole.net.edges.push((to, mark));
        }
    }

    fn mark(
        &mut self,
        state: &CheckedState<A, H>,
        event: DeedOf<A>,
        effects: &[EffectOf<A>],
    ) -> u32 {
        let is_due = (self.fair.due)(state, &event);
        let id = match &event {
            Deed::Arrives(envelope) => Some(envelope.dst),
            Deed::Fires(id, _) | Deed::Recovers(id) | Deed::Syncs(id) => Some(*id),
            Deed::Crashes(..) => None,
        };
        let (mut ends, mut sends) = (BTreeSet::new(), BTreeSet::new());
        for effect in effects {
            match effect {
                Effect::Send(envelope) => {
                    let envelope = self.model.one_of(envelope);
                    sends.insert(self.events.of(Deed::Arrives(envelope)));
                }
                Effect::Set(timer, _) | Effect::Cancel(timer) => {
                    if let Some(id) = id {
                        ends.insert(self.events.of(Deed::Fires(id, timer.clone())));
                    }
                }
                Effect::Save(_) => {}
            }
        }
        let event = self.events.of(event);
        let (ends, sends) = (ends.into_iter().collect(), sends.into_iter().collect());
        self.marks.of(Mark { event, is_due, ends, sends })
    }
}

impl<A: Internable> Whole<A> {
    /// Builds the graph of all reachable states. As in stateright, a 64-bit hash identifies a
    /// state.
    fn of<H>(model: &Checked<A, H>, fair: &Fair<A, H>, progress: Option<&Watcher>) -> Self
    where
        A: Prune + Internable<Timer: Hash, Random = ()>,
        H: Recorder<A::Msg>,
    {
        assert_eq!(model.pruning, Pruning::Senders, "other reductions lose what is asked here");
        let net = Net::default();
        let open = vec![Vec::new(); fair.claims.len()];
        let whole = Whole { net, events: Vec::new(), firsts: 0, parents: Vec::new(), open };
        let (events, marks) = (Numbers::new(), Numbers::new());
        let (known, queue) = (HashMap::new(), VecDeque::new());
        let mut builder = Builder { model, fair, whole, events, marks, known, queue };
        for mut state in model.init_states() {
            state.system.history = model.inner.init_history.clone();
            builder.number(state, (0, 0));
        }
        builder.whole.firsts = builder.whole.parents.len() as u32;
        let (start, mut reported) = (Instant::now(), Instant::now());
        let mut from = 0;
        while let Some(state) = builder.queue.pop_front() {
            builder.expand(from, &state);
            from += 1;
            if reported.elapsed() >= Duration::from_secs(1)
                && let Some(watcher) = progress
            {
                reported = Instant::now();
                let unique_states = builder.whole.parents.len();
                let (states, elapsed) = (builder.whole.net.edges.len(), start.elapsed());
                watcher.tell(&Progress { unique_states, states, depth: 0, elapsed });
            }
        }
        let Builder { mut whole, events, marks, .. } = builder;
        whole.net.starts.push(whole.net.edges.len());
        (whole.net.marks, whole.events) = (marks.1, events.1);
        whole
    }

    /// Builds a counterexample that reaches the fair component `part` and then cycles in it.
    fn lasso<H>(
        &self,
        model: &Checked<A, H>,
        instant: fn(&A::Msg) -> bool,
        names: &[String],
        part: &Part,
    ) -> Lasso
    where
        A: Clone + Prune + Internable<Timer: Hash, Random = ()>,
        H: Recorder<A::Msg>,
    {
        let event = |mark: u32| action_of::<A>(&self.events[self.mark(mark).event as usize]);
        let shown =
            |action: &ActionIn<A>| show_decoded(model.format_action(action), show(action, names));
        let cycle = self.net.cycle(part);
        let rounds = cycle.iter().map(|(_, mark, _): &Edge| event(*mark));
        let rounds: Vec<_> = rounds.collect();
        let cycle = rounds.iter().map(shown).collect();
        let (mut at, mut actions) = (part.states[0], Vec::new());
        while at >= self.firsts {
            let (parent, mark) = self.parents[at as usize];
            actions.push(event(mark));
            at = parent;
        }
        actions.reverse();
        let stem = actions.iter().map(shown).collect();
        let gone = simulated::go_round(model, instant, at as usize, &actions, &rounds);
        let way = places(model, instant, at as usize, actions.clone());
        actions.extend(rounds);
        let mut path = places(model, instant, at as usize, actions);
        if path.len() > way.len() {
            path.insert(way.len(), AGAIN.to_string());
        }
        Lasso { stem, cycle, path: path.join("/"), astray: gone.err() }
    }

    fn mark(&self, mark: u32) -> &Mark {
        &self.net.marks[mark as usize]
    }
}

/// Converts actions to a path of action indices. The liveness search delivers the queries that
/// `instant` selects within the sending step. A path needs a separate step for each such delivery,
/// so these steps are inserted.
fn places<A, H>(
    model: &Checked<A, H>,
    instant: fn(&A::Msg) -> bool,
    first: usize,
    actions: Vec<ActionIn<A>>,
) -> Vec<String>
where
    A: Prune + Internable<Timer: Hash, Random = ()>,
    H: Recorder<A::Msg>,
{
    let mut path = vec![first.to_string()];
    let Some(mut state) = model.init_states().into_iter().nth(first) else { return path };
    for action in actions {
        let asked = model.commands(&state.system, &action).into_iter().filter_map(|effect| {
            let Effect::Send(Envelope { src, dst, msg }) = effect else { return None };
            let arrives = || Action::Step(ActorModelAction::Deliver { src, dst, msg });
            instant(&msg).then(arrives)
        });
        for (place, action) in std::iter::once(action).chain(asked).enumerate() {
            let mut possible = Vec::new();
            model.actions(&state, &mut possible);
            let found = possible.iter().position(|other| *other == action);
            match found.and_then(|found| Some((found, model.next_state(&state, action)?))) {
                Some((found, next)) => {
                    path.push(found.to_string());
                    state = next;
                }
                None if place > 0 || found.is_some() => {} // the step changes nothing
                None => return path,
            }
        }
    }
    path
}

/// Searches a model for fair runs that violate a liveness property.
pub fn run<A, H>(
    model: &Checked<A, H>,
    fair: &Fair<A, H>,
    names: &[String],
    options: &Options,
) -> Report
where
    A: Clone + Prune + Internable<Timer: Hash, Random = ()>,
    H: Recorder<A::Msg>,
{
    let start = Instant::now();
    let whole = Whole::of(model, fair, options.progress.as_ref());
    let verdicts = fair.claims.iter().zip(&whole.open).map(|((claim, _), open)| {
        let part = whole.net.fair_part(open);
        let lasso = part.map(|part| whole.lasso(model, fair.instant, names, &part));
        let open = open.iter().filter(|is_open| **is_open).count();
        Verdict { claim: claim.name(), open, lasso }
    });
    let verdicts = verdicts.collect();
    Report {
        name: String::new(),
        configuration: String::new(),
        states: whole.parents.len(),
        edges: whole.net.edges.len(),
        seconds: start.elapsed().as_secs_f64(),
        verdicts,
    }
}

/// Exports a model's state graph for an independent checker.
pub fn export<A, H>(model: &Checked<A, H>, fair: &Fair<A, H>) -> Exported
where
    A: Prune + Internable<Timer: Hash, Random = ()>,
    H: Recorder<A::Msg>,
{
    let Whole { net, parents, open, .. } = Whole::of(model, fair, None);
    let states = 0..parents.len() as u32;
    let edges = states.flat_map(|from| {
        net.edges_of(from).iter().map(move |(to, mark)| (from, *to, *mark)).collect::<Vec<_>>()
    });
    let edges = edges.collect();
    let mark =
        |Mark { event, is_due, ends, sends }: &Mark| (*event, *is_due, ends.clone(), sends.clone());
    let marks = net.marks.iter().map(mark).collect();
    let open = fair.claims.iter().zip(&open).map(|((claim, _), open)| {
        let open = open.iter().enumerate().filter(|(_, is_open)| **is_open);
        (claim.name(), open.map(|(state, _)| state as u32).collect())
    });
    Exported { states: parents.len(), edges, marks, open: open.collect() }
}
