//! Runs of the models that are no systems of actors: those of components and of the
//! specifications. Not a stable API.

use super::{Searchable, Value};
use crate::checker::explore::{changed_fields, field_lines};
use crate::checker::run::Report;
use chainring_spec::{Snapshot, Specification};
use std::net::SocketAddr;

/// A stateright model of any type.
pub struct PlainModel(pub(crate) Box<dyn Searchable>);

/// Renders the end of a run as HTML, for stateright's Explorer.
pub type Draw = Box<dyn Fn(&Run) -> String + Send + Sync>;

/// A run of a model.
pub struct Run {
    /// The initial state, and the state after each step.
    pub moments: Vec<Moment>,
    /// The invariants that the last state violates.
    pub violated: Vec<&'static str>,
}

/// A state of a run.
pub struct Moment {
    /// The step that has led to the state.
    pub step: Option<String>,
    pub(super) state: Value,
}

impl PlainModel {
    /// Returns the model of a specification's small system.
    pub fn of_specification(specification: &Specification) -> Self {
        PlainModel(Box::new(specification.model()))
    }

    /// Searches breadth first, until the property `until` is violated or reached, or else until any
    /// is violated.
    pub fn search(self, until: Option<&'static str>) -> Report {
        super::search(self.0, until)
    }

    /// Follows a path of action indices, such as `0/3/1`. Returns `None` if there is no such path.
    pub fn follow(self, path: &str) -> Option<Run> {
        super::follow(self.0, path)
    }

    /// Lists the names of the properties.
    pub fn properties(self) -> Vec<&'static str> {
        std::sync::Arc::<dyn Searchable>::from(self.0).conditions().iter().map(|it| it.0).collect()
    }

    /// Serves stateright's Explorer until the process ends. Its search pauses after `max_states`
    /// states. Panics if the address is taken.
    pub fn serve(self, addr: SocketAddr, max_states: usize, draw: Draw) {
        super::serve(self.0, addr, max_states, draw);
    }
}

impl Moment {
    /// Returns the state, if it is of a specification.
    pub fn snapshot(&self) -> Option<&Snapshot> {
        self.state.downcast()
    }

    /// Formats the state, with a line for each field.
    pub fn text(&self) -> String {
        let printed = format!("{:?}", self.state);
        if self.snapshot().is_some() { printed } else { field_lines("", &printed).join("\n") }
    }

    /// Formats a line for each field that differs from an earlier state.
    pub fn changes(&self, before: &Moment) -> String {
        if let (Some(now), Some(before)) = (self.snapshot(), before.snapshot()) {
            return now.changes(before);
        }
        let [before, now] = [before, self].map(|it| format!("{:?}", it.state));
        changed_fields("", &before, &now).join("\n")
    }
}
