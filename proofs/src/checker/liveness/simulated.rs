//! A lasso in simulation: the actors go the way to the cycle, and then round and round.
//!
//! A search finds a lasso among states, in which steps are taken together and remembered. Here the
//! same actors take each of these steps by themselves, in [virtual time](crate::simulate): handlers
//! run anew each time, a message arrives if it was sent, and a timer fires if it is set. The run is
//! [led](Lead): the lasso says what happens next. In each round, those timers fire first that do
//! nothing but set themselves again. Where nothing else happens any more, they are the round.
//!
//! Each round has to end where it began. The time does not, nor do the moments at which timers end,
//! and copies of lost messages pile up: no actor reads any of these. So what is compared is what
//! the model knows of each actor: whether it is up, what it believes, what it has saved, and which
//! timers it has set. And no actor says anything that was not said before the end of the first
//! round.

use crate::checker::checked::{ActionIn, Checked};
use crate::checker::intern::Interned;
use crate::checker::state::{CheckedState, Internable, System, opened};
use crate::checker::told::{Told, listen};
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

/// How often the actors go round.
pub(super) const ROUNDS: usize = 100;

/// What a model does in a run of steps: where that ends, and what happens to actors on the way.
type Way<A, H> = (CheckedState<A, H>, Vec<Lead<A>>);

/// Lets simulated actors go from one of the first states of a model to a cycle, and round it.
///
/// # Errors
/// When they cannot, or are not where they were after a round: a sentence.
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
    let told = |why: String| named(&why, &names);
    let (begun, beginning) =
        model.beginnings().into_iter().nth(first).ok_or("no such beginning")?;
    let beginning: Vec<_> = beginning.into_iter().filter_map(|it| lead(it, &begun)).collect();
    let (start, stem) = way(model, instant, begun, stem).ok_or("the model has no such way")?;
    let (_, cycle) = way(model, instant, start.clone(), cycle).ok_or("the model has no cycle")?;
    let subject = Simulated(model);
    let mut run = Engine::led(&subject, model.in_flight.iter().cloned());
    for lead in beginning.iter().chain(&stem) {
        run.follow(lead).map_err(told)?;
    }
    let idle = idle(model, &start.system);
    let mut said = None;
    for _ in 0..ROUNDS {
        for lead in idle.iter().chain(&cycle) {
            run.follow(lead).map_err(told)?;
        }
        compare(&run, &start.system, &names)?;
        said.get_or_insert_with(|| different(&run));
    }
    if said == Some(different(&run)) { Ok(()) } else { Err("each round says more".to_string()) }
}

/// Takes actions of a model from a state on.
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
        let (taken, told) = listen(|| model.fair_step(&state, action, instant));
        let (next, _) = taken?;
        leads.extend(told.into_iter().filter_map(|it| lead(it, &next)));
        state = next;
    }
    Some((state, leads))
}

/// What is to happen in a run that is led, where this happens in a step of a model that leads to
/// `next`. What comes of it is the simulation's own business.
fn lead<A: Internable, H>(told: Told<A>, next: &CheckedState<A, H>) -> Option<Lead<A>> {
    match told {
        Told::Starts(id) => Some(Lead::Starts(id)),
        Told::Hears(envelope) => Some(Lead::Arrives(opened(&envelope).to_cloned_msg())),
        Told::Fires(id, timer) => Some(Lead::Fires(id, timer)),
        Told::Crashes(id) => {
            let disk = next.system.actor_storages[usize::from(id)];
            Some(Lead::Crashes(id, disk.map(|disk| Interned::get(disk).clone())))
        }
        Told::Loses(_)
        | Told::Syncs(_)
        | Told::Performs(_)
        | Told::AtOnce
        | Told::Aside
        | Told::Becomes(..)
        | Told::Sends(_)
        | Told::Waits(_)
        | Told::Reorders(_) => None,
    }
}

/// The timers that do nothing but set themselves again: to a model they are no steps.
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

/// Whether simulated actors are where a model says that they are.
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

/// How many different messages were sent.
fn different<A, H>(run: &Engine<'_, Simulated<'_, A, H>>) -> usize
where
    A: Clone + Prune + Internable,
    H: Recorder<A::Msg>,
{
    let mut distinct = VecSet::new();
    run.scene().sent.values().for_each(|sent| distinct.insert(&sent.envelope));
    distinct.len()
}

/// The actors of a model, to be simulated. Nothing is recorded of them, and nothing claimed.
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

    /// The head takes an update: that is a step, and no way round.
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
