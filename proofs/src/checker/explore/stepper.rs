//! A type-erased interface for stepping through a model, used by Chainring's explorer and by
//! stateright's.
//!
//! States and actions are behind `dyn`, so stateright's Explorer and its checker are compiled once,
//! not once for each family of actors.

use super::snapshot::{Printed, Snapshot};
use super::{Mapped, Sight};
use crate::checker::checked::{Action, ActionIn, Checked};
use crate::checker::state::{CheckedState, Internable};
use crate::history::Recorder;
use crate::picture::Picture;
use chainring_model::encoding::print_decoded;
use chainring_model::prune::Prune;
use stateright::actor::{ActorModelAction, Envelope, Id};
use stateright::{Expectation, Model};
use std::any::Any;
use std::collections::{HashSet, VecDeque};
use std::hash::{Hash, Hasher};
use std::sync::{Arc, OnceLock};

/// A model with its actor and history types erased.
pub(crate) trait Stepper: Send + Sync {
    /// Returns the initial states.
    fn first(self: Arc<Self>) -> Vec<Arc<dyn Position>>;

    /// Returns the names of the model's actors, by id.
    fn actor_names(&self) -> Vec<String>;

    /// Returns the kind and name of each property.
    fn claims(&self) -> Vec<(Expectation, &'static str)>;

    /// Describes the state at the end of a path, or returns `None` if there is no such path.
    fn sight(&self, path: &str) -> Option<Sight>;

    /// Returns the diagram of a path: see [`Checked::picture`].
    fn drawn(&self, path: &str) -> Result<Picture, String>;
}

/// A state of a [`Stepper`]. Actions are identified by index.
pub(crate) trait Position: Any + Send + Sync {
    /// Counts the state's actions, including those that change nothing.
    fn actions(&self) -> usize;

    /// Formats the action with index `place` as a line of a schedule (a scripted run).
    fn action(&self, place: usize) -> String;

    /// Describes the action with index `place` in one short line.
    fn label(&self, place: usize) -> String;

    /// Returns the state after an action, if the action changes anything.
    fn after(&self, place: usize) -> Option<Arc<dyn Position>>;

    /// Returns what the refinement check maps an action to.
    fn spec_steps(&self, place: usize) -> Mapped;

    /// Evaluates the condition of the property with this index.
    fn satisfies(&self, property: usize) -> bool;

    /// Returns the hash by which a search identifies the state.
    fn fingerprint(&self) -> u64;

    /// Hashes the whole state, for tools that do not rely on its fingerprint.
    fn hash_into(&self, hasher: &mut dyn Hasher);

    fn equals(&self, other: &dyn Position) -> bool;

    /// Returns the names of the actors that may still crash.
    fn crash_targets(&self) -> Vec<String>;

    /// Returns the state as text.
    fn snapshot(&self) -> Snapshot;
}

/// Returns the index of an invariant among the properties.
fn place_of(stepper: &dyn Stepper, invariant: &str) -> Option<usize> {
    stepper.claims().iter().position(|it| *it == (Expectation::Always, invariant))
}

/// Cuts a path at the first state that violates `invariant`. Returns `None` if no state does.
pub(crate) fn until_violated(
    stepper: Arc<dyn Stepper>,
    path: &str,
    invariant: &str,
) -> Option<String> {
    let property = place_of(&*stepper, invariant)?;
    let places: Vec<_> = path.split('/').collect();
    let mut state = stepper.first().into_iter().nth(places[0].parse().ok()?)?;
    let mut taken = 1;
    while state.satisfies(property) {
        state = state.after(places.get(taken)?.parse().ok()?)?;
        taken += 1;
    }
    Some(places[..taken].join("/"))
}

/// Returns the path to the nearest state that violates an invariant, if a short search finds one.
pub(crate) fn shortest_violation(stepper: Arc<dyn Stepper>, invariant: &str) -> Option<String> {
    /// Maximum number of states to visit.
    const MOST: usize = 200_000;
    let property = place_of(&*stepper, invariant)?;
    let first = stepper.first().into_iter().enumerate();
    let mut queue: VecDeque<_> = first.map(|(place, state)| (place.to_string(), state)).collect();
    let mut seen = HashSet::new();
    while let Some((path, state)) = queue.pop_front() {
        if !state.satisfies(property) {
            return Some(path);
        }
        for place in 0..state.actions() {
            if let Some(next) = state.after(place)
                && seen.len() < MOST
                && seen.insert(next.fingerprint())
            {
                queue.push_back((format!("{path}/{place}"), next));
            }
        }
    }
    None
}

struct Typed<A: Prune + Internable, H: Recorder<A::Msg>> {
    model: Arc<Checked<A, H>>,
    state: CheckedState<A, H>,
    actions: OnceLock<Vec<ActionIn<A>>>,
}

type ModelAndState<'a, A, H> = (&'a Checked<A, H>, &'a CheckedState<A, H>);

/// Downcasts a `Position` to its concrete model and state. Returns `None` if their types are not
/// `A` and `H`.
pub(crate) fn downcast<A, H>(state: &dyn Position) -> Option<ModelAndState<'_, A, H>>
where
    A: Prune + Internable,
    H: Recorder<A::Msg> + 'static,
{
    let typed: &Typed<A, H> = (state as &dyn Any).downcast_ref()?;
    Some((&typed.model, &typed.state))
}

impl<A, H> Stepper for Checked<A, H>
where
    A: Prune + Internable + Send + Sync,
    H: Recorder<A::Msg> + Send + Sync + 'static,
{
    fn first(self: Arc<Self>) -> Vec<Arc<dyn Position>> {
        self.init_states().into_iter().map(|state| Typed::erased(&self, state)).collect()
    }

    fn claims(&self) -> Vec<(Expectation, &'static str)> {
        self.properties.iter().map(|it| (it.expectation.clone(), it.name)).collect()
    }

    fn actor_names(&self) -> Vec<String> {
        self.names().into_iter().take(self.actors().len()).collect()
    }

    fn sight(&self, path: &str) -> Option<Sight> {
        self.look(path)
    }

    fn drawn(&self, path: &str) -> Result<Picture, String> {
        self.picture(path)
    }
}

impl<A, H> Typed<A, H>
where
    A: Prune + Internable + Send + Sync,
    H: Recorder<A::Msg> + Send + Sync + 'static,
{
    fn erased(model: &Arc<Checked<A, H>>, state: CheckedState<A, H>) -> Arc<dyn Position> {
        Arc::new(Typed { model: Arc::clone(model), state, actions: OnceLock::new() })
    }

    fn possible(&self) -> &[ActionIn<A>] {
        self.actions.get_or_init(|| {
            let mut actions = Vec::new();
            self.model.actions(&self.state, &mut actions);
            actions
        })
    }
}

impl<A, H> Position for Typed<A, H>
where
    A: Prune + Internable + Send + Sync,
    H: Recorder<A::Msg> + Send + Sync + 'static,
{
    fn actions(&self) -> usize {
        self.possible().len()
    }

    fn action(&self, place: usize) -> String {
        self.model.format_in(&self.state, &self.possible()[place])
    }

    fn label(&self, place: usize) -> String {
        let label = self.model.label_in(&self.state, &self.possible()[place]);
        label.unwrap_or_else(|| super::short_step(&self.action(place)))
    }

    fn after(&self, place: usize) -> Option<Arc<dyn Position>> {
        let next = self.model.next_state(&self.state, self.possible().get(place)?.clone())?;
        Some(Typed::erased(&self.model, next))
    }

    fn spec_steps(&self, place: usize) -> Mapped {
        Mapped::of(self.model.spec_steps(&self.state, &self.possible()[place]), &self.model.names())
    }

    fn satisfies(&self, property: usize) -> bool {
        (self.model.properties[property].condition)(&self.model, &self.state)
    }

    fn fingerprint(&self) -> u64 {
        self.state.fingerprint()
    }

    fn hash_into(&self, mut hasher: &mut dyn Hasher) {
        self.state.hash(&mut hasher);
    }

    fn equals(&self, other: &dyn Position) -> bool {
        downcast(other).is_some_and(|(_, other)| self.state == *other)
    }

    fn crash_targets(&self) -> Vec<String> {
        let names = self.model.names();
        let crash_targets =
            self.model.crash_targets.iter().filter(|id| self.state.system.disks.may_crash(**id));
        crash_targets.map(|id| names[usize::from(*id)].clone()).collect()
    }

    fn snapshot(&self) -> Snapshot {
        let (system, names) = (&self.state.system, self.model.names());
        let mut actors = Vec::new();
        for (index, state) in system.actor_states.iter().enumerate() {
            let (id, is_down) = (Id::from(index), system.crashed[index]);
            actors.push(Printed {
                is_down,
                state: print_decoded(state),
                timers: format!("{:?}", system.timers_set[index]),
                disk: system.actor_storages[index].map(|disk| print_decoded(&disk)),
                is_synced: system.disks.have_all_of(id) && !self.state.is_mid_step(id),
            });
        }
        let mut messages = Vec::new();
        for &Envelope { src, dst, msg } in system.network.iter() {
            let delivery: ActionIn<A> = Action::Step(ActorModelAction::Deliver { src, dst, msg });
            messages.push(self.model.format_in(&self.state, &delivery));
        }
        let rest = vec![
            ("crashes so far", self.state.crashes.to_string()),
            ("unsynced saves", format!("{:?}", system.disks)),
            ("commands not yet carried out", format!("{:?}", self.state.undone)),
            ("order of timers", format!("{:?}", system.clock)),
            ("history", format!("{:?}", system.history)),
        ];
        Snapshot { names, actors, messages, rest }
    }
}
