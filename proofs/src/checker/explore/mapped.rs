//! The steps of the specifications that a step of a model maps to. Not a stable API.

use crate::refinement::Steps;
use stateright::actor::Id;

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

/// What the refinement check maps one step of a model to.
#[derive(Clone, Debug, Default)]
pub struct Mapped {
    /// The steps of the specifications, in order.
    pub steps: Vec<SpecStep>,
    /// A text for each handler call that breaks its specification, or is exempt from it.
    pub departures: Vec<String>,
}

impl Mapped {
    /// Collects the results of a step's handler calls.
    pub(crate) fn of(calls: Vec<(Id, Result<Steps, String>)>, names: &[String]) -> Self {
        let mut mapped = Mapped::default();
        for (id, call) in calls {
            let actor = &names[usize::from(id)];
            match call {
                Ok(Steps { taken, exemption, .. }) => {
                    let step = |(specification, step)| SpecStep {
                        actor: actor.clone(),
                        specification,
                        step,
                    };
                    mapped.steps.extend(taken.into_iter().map(step));
                    let exempt = exemption.map(|it| format!("{actor} is exempt: {}", it.reason));
                    mapped.departures.extend(exempt);
                }
                Err(why) => {
                    let rule = why.lines().last().unwrap_or_default();
                    mapped.departures.push(format!("{actor} may not do this: {rule}"));
                }
            }
        }
        mapped
    }
}
