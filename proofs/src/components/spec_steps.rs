//! Demands that a model takes each step of its specification.
//!
//! A rule that is proved for a step says nothing about the code until a model maps that code to it.

use crate::checker::intern::Interned;
use chainring_spec::Specification;
use chainring_spec::logic::Step;
use stateright::{Model, Property};
use std::hash::{Hash, Hasher};

/// A model whose steps are mapped to those of a specification.
pub(super) trait Refines: Model {
    /// The specification's name.
    const SPECIFICATION: &str;

    /// Returns the steps of the specification that this model is too small for.
    fn left_out(&self) -> Vec<&'static str> {
        Vec::new()
    }

    /// Returns the steps of the run that has led to a state.
    fn taken(state: &Self::State) -> &Taken;
}

/// The names of the steps that a run has taken. They are not hashed, and so add no states.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Taken(Vec<&'static str>);

impl Hash for Taken {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl Taken {
    /// Records a step if its conditions have held, and returns its result.
    pub fn record(&mut self, name: &'static str, step: Step) -> Step {
        if step.is_ok() && !self.0.contains(&name) {
            self.0.push(name);
        }
        step
    }
}

/// Takes a step of a specification's `state`, and records its name in the `taken` beside it.
macro_rules! take {
    ($spec:ident.$step:ident($($argument:expr),*)) => {{
        let step = $spec.state.$step($($argument),*);
        $spec.taken.record(stringify!($step), step)
    }};
}

pub(super) use take;

/// Returns a property for each step that the model does not leave out.
pub(super) fn properties<M: Refines>(model: &M) -> Vec<Property<M>> {
    // A property's condition is a function pointer, which cannot capture its step.
    macro_rules! indexed {
        ($($index:literal)+) => { &[$(|_, state| has_taken::<M>(state, $index)),+] };
    }
    let conditions: &[fn(&M, &M::State) -> bool] =
        indexed!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19);
    let left_out = model.left_out();
    let steps = steps::<M>().into_iter().enumerate().filter(|(_, step)| !left_out.contains(step));
    let property = |(index, step): (usize, &str)| {
        let name = Interned::new(format!("a run takes the step `{step}`"));
        Property::sometimes(Interned::get(name).as_str(), conditions[index])
    };
    steps.map(property).collect()
}

fn has_taken<M: Refines>(state: &M::State, index: usize) -> bool {
    M::taken(state).0.contains(&steps::<M>()[index])
}

fn steps<M: Refines>() -> Vec<&'static str> {
    let specification = Specification::all().iter().find(|it| it.name() == M::SPECIFICATION);
    specification.expect("a model names a specification").steps()
}
