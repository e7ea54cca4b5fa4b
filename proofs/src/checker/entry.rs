//! A named entry of the model catalogue.

use super::crash_points::Order;

/// A named model. `S` is its protocol's configuration type.
#[derive(Clone, Debug)]
pub struct Entry<S> {
    /// The name on the command line. It starts with the name of a family of models: the ring has
    /// one family, the chain several.
    pub name: &'static str,
    /// A one-line description of the model's purpose.
    pub about: &'static str,
    /// The cost class, which decides whether the model is checked by default.
    pub effort: Effort,
    /// The configuration to build the model from.
    pub subject: S,
    /// The kind of search to run.
    pub steps: Steps,
}

/// The cost class of a model.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum Effort {
    /// Explored exhaustively by default.
    Default,
    /// Explored exhaustively on request, which takes minutes.
    Deep,
    /// Too large to explore exhaustively, so it proves nothing. Such a model is used for scripted
    /// runs of mutants, and is searched only if the user names it.
    Partial,
}

/// The granularity of steps and the kind of search.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Steps {
    /// Atomic steps.
    Whole,
    /// A step's commands are executed one at a time, and an actor may crash between any two.
    CrashPoints(Order),
    /// Atomic steps; keeps the state graph to check that every state can reach a state with no work
    /// left.
    Graph,
    /// Atomic steps; keeps the state graph to check liveness under fairness.
    Fair,
}

impl<S> Entry<S> {
    /// Creates an entry with atomic steps that is checked by default.
    pub fn new(name: &'static str, about: &'static str, subject: S) -> Self {
        Entry { name, about, effort: Effort::Default, subject, steps: Steps::Whole }
    }

    /// Marks the model as checked only on request.
    pub fn deep(self) -> Self {
        Entry { effort: Effort::Deep, ..self }
    }

    /// Marks the model as too large to explore exhaustively.
    pub fn partial(self) -> Self {
        Entry { effort: Effort::Partial, ..self }
    }

    /// Converts the configuration and keeps the other fields.
    pub fn map<T>(self, other: impl FnOnce(S) -> T) -> Entry<T> {
        let Entry { name, about, effort, subject, steps } = self;
        Entry { name, about, effort, subject: other(subject), steps }
    }
}
