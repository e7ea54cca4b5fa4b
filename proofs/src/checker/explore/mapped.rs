//! The handler calls of a model's step, and the steps of the specifications that they map to. Not a
//! stable API.

use crate::refinement::Steps;
use crate::source::Handler;
use stateright::actor::Id;

/// A step of a specification.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct StepName {
    /// The specification's name.
    pub specification: &'static str,
    /// The step's name.
    pub step: &'static str,
}

/// A step of a specification that an actor takes.
#[derive(Clone, Debug, PartialEq)]
pub struct SpecStep {
    /// The actor's name.
    pub actor: String,
    /// The specification's name.
    pub specification: &'static str,
    /// The step's name.
    pub step: &'static str,
}

/// A call of an actor's handler, or a sync of its disk.
#[derive(Clone, Debug)]
pub struct MappedCall {
    /// The actor's name.
    pub actor: String,
    /// The handler. A disk's sync has none, nor has an actor without a specification.
    pub handler: Option<Handler>,
    /// The steps of the specifications, in order.
    pub steps: Vec<StepName>,
    /// How the call breaks its specification, or why it is exempt from it.
    pub departure: Option<String>,
}

/// What the refinement check maps one step of a model to.
#[derive(Clone, Debug, Default)]
pub struct Mapped {
    /// The step's calls, in order.
    pub calls: Vec<MappedCall>,
    /// The steps of all calls, in order.
    pub steps: Vec<SpecStep>,
    /// The departures of all calls.
    pub departures: Vec<String>,
}

impl Mapped {
    /// Collects the results of a step's handler calls.
    pub(crate) fn of(
        calls: Vec<(Id, Option<Handler>, Result<Steps, String>)>,
        names: &[String],
    ) -> Self {
        let mut mapped = Mapped::default();
        for (id, handler, checked) in calls {
            let actor = names[usize::from(id)].clone();
            let (taken, departure) = match checked {
                Ok(Steps { taken, exemption, .. }) => {
                    (taken, exemption.map(|it| format!("{actor} is exempt: {}", it.reason)))
                }
                Err(why) => {
                    let rule = why.lines().last().unwrap_or_default();
                    (Vec::new(), Some(format!("{actor} may not do this: {rule}")))
                }
            };
            let steps =
                taken.into_iter().map(|(specification, step)| StepName { specification, step });
            mapped.push(MappedCall { actor, handler, steps: steps.collect(), departure });
        }
        mapped
    }

    /// Adds a call after the others.
    pub(crate) fn push(&mut self, call: MappedCall) {
        for &StepName { specification, step } in &call.steps {
            self.steps.push(SpecStep { actor: call.actor.clone(), specification, step });
        }
        self.departures.extend(call.departure.clone());
        self.calls.push(call);
    }
}
