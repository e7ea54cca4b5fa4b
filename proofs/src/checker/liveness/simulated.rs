//! Confirms a lasso by replaying it in the simulator.
//!
//! The search merges and memoizes steps. Here the same actors execute each step separately, in
//! [virtual time](crate::simulate): handlers run every time, a message arrives only if it was sent,
//! and a timer fires only if it is set. The lasso [dictates](Lead) the order of events. Each round
//! of the cycle first fires the timers that only re-arm themselves; if the cycle is empty, they are
//! the whole round.
//!
//! Each round must end in the state in which it began. The time, timer deadlines and copies of lost
//! messages do change, but no actor reads them. So only the model's view of each actor is compared:
//! whether it is up, its state, its store and its set timers. No new message may appear after the
//! first round.

use crate::checker::checked::{ActionIn, Checked};
use crate::checker::intern::Interned;
use crate::checker::state::{CheckedState, Internable, System, opened};
use crate::checker::step_log::{StepEvent, with_log};
use crate::history::Recorder;
use crate::never_explored;
use crate::picture::named;
use crate::simulate::engine::{Engine, Lead};
use crate::simulate::scene::{Link, Role, Scene, Subject};
use crate::sorted::VecSet;
use chainring_model::prune::Prune;
use stateright::Model;
use stateright::actor::{Envelope, Id};
use std::hash::Hash;

/// The number of times the simulation repeats the cycle.
pub(super) const ROUNDS: usize = 100;

/// The last state of a path, and the simulator events that reproduce the path.
type Way<A, H> = (CheckedState<A, H>, Vec<Lead<A>>);

/// Simulates `stem` from initial state `first`, and then repeats `cycle`.
///
/// # Errors
/// Returns the reason if a step is impossible, or if an iteration of the cycle does not return to
/// its starting state.
pub(super) fn go_round<A, H>(
    model: &Checked<A, H>,
    instant: fn(&A::Msg) -> bool,
    first: usize,
    stem: &[ActionIn<A>],
    cycle: &[ActionIn<A>],
) -> Result<(), String>
where
    A: Clone + Prune + Internable<Timer: Hash, Random = ()>,
    H: Recorder<A::Msg>,
{
    let names = model.names();
    let with_names = |why: String| named(&why, &names);
    let (begun, beginning) =
        model.beginnings().into_iter().nth(first).ok_or("no such first state")?;
    let beginning: Vec<_> = beginning.into_iter().filter_map(|it| lead(it, &begun)).collect();
    let (start, stem) = way(model, instant, begun, stem).ok_or("the model has no such run")?;
    let (_, cycle) = way(model, instant, start.clone(), cycle).ok_or("the model has no cycle")?;
    let subject = Simulated(model);
    let mut run = Engine::led(&subject, model.in_flight.iter().cloned());
    for lead in beginning.iter().chain(&stem) {
        run.follow(lead).map_err(with_names)?;
    }
    let idle = idle(model, &start.system);
    let mut said = None;
    for _ in 0..ROUNDS {
        for lead in idle.iter().chain(&cycle) {
            run.follow(lead).map_err(with_names)?;
        }
        compare(&run, &start.system, &names)?;
        said.get_or_insert_with(|| different(&run));
    }
    if said == Some(different(&run)) {
        Ok(())
    } else {
        Err("later rounds send new messages".to_string())
    }
}

/// Executes `actions` from `state`, and collects the matching simulator events.
fn way<A, H>(
    model: &Checked<A, H>,
    instant: fn(&A::Msg) -> bool,
    mut state: CheckedState<A, H>,
    actions: &[ActionIn<A>],
) -> Option<Way<A, H>>
where
    A: Prune + Internable<Timer: Hash, Random = ()>,
    H: Recorder<A::Msg>,
{
    let mut leads = Vec::new();
    for action in actions {
        let (taken, logged) = with_log(|| model.fair_step(&state, action, instant));
        let (next, _) = taken?;
        leads.extend(logged.into_iter().filter_map(|it| lead(it, &next)));
        state = next;
    }
    Some((state, leads))
}

/// Converts an event of a model step that ends in `next` to a simulator event. Returns `None` for
/// effects such as sends and state changes, which the simulator computes itself.
fn lead<A: Internable, H>(logged: StepEvent<A>, next: &CheckedState<A, H>) -> Option<Lead<A>> {
    match logged {
        StepEvent::Starts(id) => Some(Lead::Starts(id)),
        StepEvent::Hears(envelope) => Some(Lead::Arrives(opened(&envelope).to_cloned_msg())),
        StepEvent::Fires(id, timer) => Some(Lead::Fires(id, timer)),
        StepEvent::Crashes(id) => {
            let disk = next.system.actor_storages[usize::from(id)];
            Some(Lead::Crashes(id, disk.map(|disk| Interned::get(disk).clone())))
        }
        StepEvent::Loses(_)
        | StepEvent::Syncs(_)
        | StepEvent::Performs(_)
        | StepEvent::AtOnce
        | StepEvent::Aside
        | StepEvent::Becomes(..)
        | StepEvent::Sends(_)
        | StepEvent::Waits(_)
        | StepEvent::Reorders(_) => None,
    }
}

/// Returns the timeouts that only re-arm their timer, which the model does not count as steps.
fn idle<A, H>(model: &Checked<A, H>, system: &System<A, H>) -> Vec<Lead<A>>
where
    A: Prune + Internable,
    H: Recorder<A::Msg>,
{
    let mut idle = Vec::new();
    for (index, timers) in system.timers_set.iter().enumerate() {
        let id = Id::from(index);
        let still = timers.iter().filter(|timer| model.expire(system, id, timer).is_none());
        idle.extend(still.map(|timer| Lead::Fires(id, timer.clone())));
    }
    idle
}

/// Checks that each simulated actor matches its state in the model.
fn compare<A, H>(
    run: &Engine<'_, Simulated<'_, A, H>>,
    system: &System<A, H>,
    names: &[String],
) -> Result<(), String>
where
    A: Clone + Prune + Internable,
    H: Recorder<A::Msg>,
{
    let scene = run.scene();
    for (index, state) in system.actor_states.iter().enumerate() {
        let id = Id::from(index);
        let saved = system.newest_storage(id).map(Interned::get);
        let differences = [
            (scene.down[index] != system.crashed[index], "up or down as it was"),
            (scene.states[index] != **state, "in the state in which it was"),
            (scene.stores[index].as_ref() != saved, "left with what it had saved"),
            (!run.timers(id).eq(system.timers_set[index].iter()), "waiting for the same timers"),
        ];
        if let Some((_, what)) = differences.into_iter().find(|(differs, _)| *differs) {
            return Err(format!("after a round {} is not {what}", names[index]));
        }
    }
    Ok(())
}

/// Counts the distinct messages sent so far.
fn different<A, H>(run: &Engine<'_, Simulated<'_, A, H>>) -> usize
where
    A: Clone + Prune + Internable,
    H: Recorder<A::Msg>,
{
    let mut distinct = VecSet::new();
    run.scene().sent.values().for_each(|sent| distinct.insert(&sent.envelope));
    distinct.len()
}

/// Adapts a model's actors to the simulator, without history or properties.
struct Simulated<'a, A: Prune + Internable, H: Recorder<A::Msg>>(&'a Checked<A, H>);

impl<A, H> Model for Simulated<'_, A, H>
where
    A: Prune + Internable,
    H: Recorder<A::Msg>,
{
    type State = Scene<A, ()>;
    type Action = ();

    never_explored!();
}

impl<A, H> Subject for Simulated<'_, A, H>
where
    A: Clone + Prune + Internable,
    H: Recorder<A::Msg>,
{
    type Actor = A;
    type History = ();

    fn cast(&self) -> Vec<Role<A>> {
        let Simulated(model) = self;
        let actors = model.actors().iter().zip(model.stores()).zip(model.names()).enumerate();
        let roles = actors.map(|(id, ((actor, store), name))| Role {
            name,
            actor: actor.clone(),
            store: store.clone(),
            process: Some(id),
        });
        roles.collect()
    }

    fn history(&self) {}

    fn is_finished(&self, _: &Scene<A, ()>) -> bool {
        false
    }

    fn link(&self, envelope: Envelope<&A::Msg>) -> Link {
        if (self.0.local)(envelope) { Link::Inside } else { Link::Network }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chain::{Client, Setup};
    use chainring_model::Without;
    use chainring_model::kv::Op;

    /// A step in which the head accepts an update makes progress, so it is rejected as a cycle.
    #[test]
    fn what_gets_on_does_not_come_back() {
        let (model, _) = Setup::new(1, [Client::new([Op::Increment(1)])]).fair(Without(None));
        let mut actions = Vec::new();
        model.actions(&model.init_states()[0], &mut actions);
        let gone = go_round(&model, |_| false, 0, &[], &actions[..1]);
        let why = gone.expect_err("the head has another state");
        assert!(why.starts_with("after a round r0 is not in the state"), "{why}");
    }
}
