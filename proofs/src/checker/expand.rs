//! Expands a path of a reduced model into the individual events of its actors, for a diagram.

use super::checked::{Action, ActionIn, Checked};
use super::intern::Interned;
use super::state::{CheckedState, EnvelopeOf, Internable, opened};
use super::step_log::{StepEvent, with_log};
use crate::history::Recorder;
use crate::picture::{AGAIN, Calls, Cause, Ending, Event, Heard, Picture, Sent, Stage};
use chainring_model::encoding::Route;
use chainring_model::prune::Prune;
use stateright::actor::Id;
use stateright::{Expectation, Model};

/// The states of a path, each with the action that was taken there.
type Steps<A, H> = Vec<(CheckedState<A, H>, Option<ActionIn<A>>)>;

impl<A, H> Checked<A, H>
where
    A: Prune + Internable,
    H: Recorder<A::Msg>,
{
    /// Returns the sequence diagram of a path, given as the action indices that a check prints.
    ///
    /// # Errors
    /// When this model has no such path.
    pub fn picture(&self, path: &str) -> Result<Picture, String> {
        let walk =
            |path: &str| self.walk(path).ok_or_else(|| format!("the model has no path `{path}`"));
        let Some((stem, cycle)) = path.split_once(&format!("/{AGAIN}/")) else {
            return Ok(self.picture_of(&walk(path)?));
        };
        let once = self.expand(&walk(stem)?).events.len();
        let mut expander = self.expand(&walk(&format!("{stem}/{cycle}"))?);
        for event in expander.events.iter_mut().skip(once) {
            (event.is_again, event.is_shown) = (true, event.is_shown || event.is_step);
        }
        Ok(expander.picture(Calls::All))
    }

    /// Returns the sequence diagram of a path, with the invariants that its last state violates.
    pub(crate) fn picture_of(&self, steps: &Steps<A, H>) -> Picture {
        let mut violated = Vec::new();
        for property in self.properties.iter().filter(|it| it.expectation == Expectation::Always) {
            if steps.last().is_some_and(|(last, _)| !(property.condition)(self, last)) {
                violated.push(property.name);
            }
        }
        if violated.is_empty() {
            return self.expand(steps).picture(Calls::All);
        }
        // Client calls without any effect do not explain the violation, so they are omitted.
        let mut ending = Some(Ending::violated(&violated));
        if let Some(Ending::Falls(_, text)) = &mut ending
            && let Some(failure) = steps.last().and_then(|(last, _)| last.system.disks.broken)
        {
            *text += &format!("\n{failure}");
        }
        Picture { ending, ..self.expand(steps).picture(Calls::Needed) }
    }

    /// Parses a path of action indices and returns its states.
    pub(crate) fn walk(&self, path: &str) -> Option<Steps<A, H>> {
        let mut places = path.split('/').map(|place| place.parse::<usize>().ok());
        let mut state = self.init_states().into_iter().nth(places.next()??)?;
        let mut steps = Vec::new();
        for place in places {
            let mut actions = Vec::new();
            self.actions(&state, &mut actions);
            let action = actions.into_iter().nth(place?)?;
            let next = self.next_state(&state, action.clone())?;
            steps.push((std::mem::replace(&mut state, next), Some(action)));
        }
        steps.push((state, None));
        Some(steps)
    }

    /// Replays a path and collects all events, including those that reductions merge into one step.
    fn expand(&self, steps: &Steps<A, H>) -> Expander<'_, A, H> {
        let mut expander = Expander::new(self);
        for (state, logged) in self.beginnings() {
            if steps.first().is_some_and(|(first, _)| *first == state) {
                expander.take(logged, true);
                break;
            }
        }
        for (state, action) in steps {
            let Some(action) = action else { break };
            let (next, logged) = with_log(|| self.next_state(state, action.clone()));
            let first = expander.events.len();
            expander.take(logged, false);
            // In a model with crash points, the history does not record a delivery that leaves the
            // receiver unchanged. The diagram must not show an invocation there either.
            if next.is_some_and(|next| next.system.history == state.system.history) {
                expander.stages.retain(|(of, it)| *of < first || !matches!(it, Stage::Begins(_)));
            }
            if let (Action::CrashAfter(_, count), Some(event)) =
                (action, expander.events.get_mut(first))
            {
                event.cause = Cause::Crashes(*count);
            }
        }
        expander
    }
}

/// Converts the checker's step log into diagram events.
struct Expander<'a, A: Internable, H: Recorder<A::Msg>>
where
    A: Prune,
{
    model: &'a Checked<A, H>,
    events: Vec<Event>,
    /// The progress of client operations, each entry with the index of the event that caused it.
    stages: Vec<(usize, Stage)>,
    /// Each actor's current in-memory state.
    states: Vec<Interned<A::State>>,
    /// Each actor's original index, before the symmetry reduction permuted the actors.
    called: Vec<usize>,
}

impl<'a, A, H> Expander<'a, A, H>
where
    A: Prune + Internable,
    H: Recorder<A::Msg>,
{
    fn new(model: &'a Checked<A, H>) -> Self {
        let ids = 0..model.actors().len();
        let states = match &model.begun {
            Some(begun) => begun.actor_states.clone(),
            None => ids.clone().map(|id| Interned::new(model.down(Id::from(id)))).collect(),
        };
        Expander { model, events: Vec::new(), stages: Vec::new(), states, called: ids.collect() }
    }

    fn picture(self, calls: Calls) -> Picture {
        let picture = Picture::staged(&self.model.names(), self.events, &self.stages, calls);
        match self.model.begun {
            Some(_) => picture,
            None => picture.after(&self.model.inner.init_history.earlier()),
        }
    }

    /// Records that the most recent event advanced client operations to these `stages`.
    fn stage(&mut self, stages: Vec<Stage>) {
        let last = self.events.len().saturating_sub(1);
        self.stages.extend(stages.into_iter().map(|stage| (last, stage)));
    }

    /// Converts the log of one model step, or of the start-up, into events.
    fn take(&mut self, logged: Vec<StepEvent<A>>, is_beginning: bool) {
        let (mut is_first, mut at_once, mut aside) = (!is_beginning, false, false);
        for logged in logged {
            let mut stages = Vec::new();
            let (id, cause) = match logged {
                StepEvent::AtOnce => {
                    at_once = true;
                    continue;
                }
                StepEvent::Aside => {
                    aside = true;
                    continue;
                }
                logged @ (StepEvent::Reorders(_)
                | StepEvent::Becomes(..)
                | StepEvent::Sends(_)
                | StepEvent::Waits(_)) => {
                    self.note(logged);
                    continue;
                }
                StepEvent::Starts(id) => (id, Cause::Starts),
                StepEvent::Hears(envelope) => {
                    stages = A::stages_of_message(opened(&envelope));
                    (envelope.dst, Cause::Hears(self.heard(&envelope)))
                }
                StepEvent::Fires(id, timer) => (id, Cause::Fires(format!("{timer:?}"))),
                StepEvent::Crashes(id) => {
                    self.states[usize::from(id)] = Interned::new(self.model.down(id));
                    (id, Cause::Crashes(0))
                }
                StepEvent::Loses(envelope) => (envelope.dst, Cause::Loses(self.heard(&envelope))),
                StepEvent::Syncs(id) => (id, Cause::Syncs),
                StepEvent::Performs(id) => (id, Cause::Performs),
            };
            // An actor's messages to itself, and steps that only send, are drawn only if a later
            // event depends on them.
            let is_small = match &cause {
                Cause::Hears(heard) => at_once && heard.from == id,
                Cause::Starts
                | Cause::Fires(_)
                | Cause::Crashes(_)
                | Cause::Loses(_)
                | Cause::Syncs
                | Cause::Performs
                | Cause::Suffers(_) => false,
            };
            let is_client = self.model.actors().get(usize::from(id)).is_some_and(A::is_client);
            let is_shown = is_first || !(aside || is_beginning || is_client || is_small);
            // A process's crash or start is one step for all of its actors.
            let is_heard = matches!(cause, Cause::Hears(_));
            let is_step = is_first || aside || !at_once && is_heard;
            self.add(cause, self.real(id), (is_shown, is_step), aside);
            self.stage(stages);
            (is_first, at_once, aside) = (false, false, false);
        }
    }

    /// Appends an event to the trace. `aside` marks a step that the checker ran only to collect the
    /// messages that it sends ("Eager sending" in `reduce.rs`). Such a step is logged once per
    /// message, so consecutive duplicates are merged.
    fn add(&mut self, cause: Cause, id: Id, (is_shown, is_step): (bool, bool), aside: bool) {
        let last = self.events.last();
        if aside && last.is_some_and(|last| (last.id, &last.cause) == (id, &cause)) {
            return;
        }
        let (at, marks, sends, is_again) = (None, Vec::new(), Vec::new(), false);
        self.events.push(Event { at, id, cause, marks, sends, is_shown, is_step, is_again });
    }

    /// Applies a consequence of the last event: a state change, a sent message or a permutation.
    fn note(&mut self, logged: StepEvent<A>) {
        let (mut marks, mut sent) = (Vec::new(), None);
        match logged {
            StepEvent::Reorders(order) => {
                let called = order.iter().map(|old| self.called[*old]).collect::<Vec<_>>();
                self.called.splice(..order.len(), called);
                let states = order.iter().map(|old| self.states[*old]).collect::<Vec<_>>();
                self.states.splice(..order.len(), states);
            }
            StepEvent::Becomes(id, state) => {
                let before = std::mem::replace(&mut self.states[usize::from(id)], state);
                marks = A::marks(&before, &state);
                let actor = &self.model.actors()[usize::from(id)];
                self.stage(actor.stages_of_change(id, &before, &state));
            }
            StepEvent::Sends(envelope) => sent = Some(self.sent(&envelope, false)),
            StepEvent::Waits(envelope) => sent = Some(self.sent(&envelope, true)),
            StepEvent::Starts(_)
            | StepEvent::Hears(_)
            | StepEvent::Fires(..)
            | StepEvent::Crashes(_)
            | StepEvent::Loses(_)
            | StepEvent::Syncs(_)
            | StepEvent::Performs(_)
            | StepEvent::AtOnce
            | StepEvent::Aside => {} // handled by `take`
        }
        if let Some(event) = self.events.last_mut() {
            event.marks.extend(marks);
            event.sends.extend(sent);
        }
    }

    /// Returns an actor's original id, undoing the symmetry reduction.
    fn real(&self, id: Id) -> Id {
        self.called.get(usize::from(id)).map_or(id, |called| Id::from(*called))
    }

    fn heard(&self, envelope: &EnvelopeOf<A>) -> Heard {
        let (src, dst) = (envelope.src, envelope.dst);
        let route = self.states.get(usize::from(dst)).map(|state| A::route(src, dst, state));
        Heard::on::<A>(self.real(src), &envelope.msg, route.unwrap_or(Route::ToPeer))
    }

    fn sent(&self, envelope: &EnvelopeOf<A>, waits: bool) -> Sent {
        Sent { waits, ..Sent::of::<A>(self.real(envelope.dst), &envelope.msg) }
    }
}
