//! A mutant of a protocol, and the search for its counterexample.

use crate::checker::crash_points::Order;
use crate::checker::run::{Options, Report, Search, Watcher};
use crate::checker::schedule::Followed;
use crate::compat::catalogue::Released;
use crate::models::controls::{self, Control};
use crate::models::{self, ActorSystem, HasSystem, Steps};
use crate::mutants::MutantResult;
use chainring_model::internal::Rule;
use std::time::Instant;

/// A protocol with one deliberate bug, and the model and property that catch it.
#[derive(Clone, Debug)]
pub struct AnyMutant {
    pub(crate) control: Control,
    pub(crate) system: ActorSystem,
    pub(crate) released: Released,
}

impl AnyMutant {
    /// Returns every mutant.
    pub fn all() -> Vec<Self> {
        controls::all().map(Self::of).collect()
    }

    /// Returns the name of every mutant.
    pub fn names() -> impl Iterator<Item = &'static str> {
        controls::all().map(|control| control.name)
    }

    /// Returns the mutant of this name.
    pub fn named(name: &str) -> Option<Self> {
        controls::all().find(|control| control.name == name).map(Self::of)
    }

    /// Returns the mutant without a rule, unless only components' models break that.
    pub(crate) fn without(rule: Rule) -> Option<Self> {
        controls::of(rule).map(Self::of)
    }

    fn of(control: Control) -> Self {
        let mut system = models::find(control.model).expect("a control names a model");
        if control.rule == Rule::SaveThenSend {
            system.steps = Steps::CrashPoints(Order::SendFirst);
        }
        AnyMutant { control, system, released: Released::new() }
    }

    /// Returns this mutant with another model, property and scripted counterexample.
    pub(crate) fn caught_by(
        self,
        system: ActorSystem,
        property: &'static str,
        schedule: Option<&'static str>,
    ) -> Self {
        let control = Control { model: system.name, property, schedule, ..self.control };
        AnyMutant { control, system, released: Released::new() }
    }

    /// Returns the mutant's name, as `chainring check --mutants --list` prints it.
    pub fn name(&self) -> &'static str {
        self.control.name
    }

    /// Describes the rule that the real protocol keeps and this mutant breaks.
    pub fn rule(&self) -> String {
        let sentence = self.control.rule.sentence();
        let mut letters = sentence.strip_prefix("Ring: ").unwrap_or(sentence).chars();
        letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).collect()
    }

    /// Returns the caption that introduces the mutant in a diagram or page.
    pub fn caption(&self) -> String {
        format!(
            "The mutant “{}” is the protocol with one deliberate bug. It does not keep this rule: \
             {}",
            self.name(),
            self.rule()
        )
    }

    /// Returns the name of the property that the mutant violates in its model.
    pub fn violates(&self) -> &'static str {
        self.control.property
    }

    /// Returns the scripted counterexample, for a mutant whose search would take too long.
    pub(crate) fn schedule(&self) -> Option<&'static str> {
        self.control.schedule
    }

    pub(crate) fn lack(&self) -> Option<Rule> {
        Some(self.control.rule)
    }

    /// Searches the mutant's model for the shortest counterexample, or replays the mutant's
    /// scripted counterexample if it has one.
    pub fn hunt(&self, progress: Option<Watcher>) -> MutantResult {
        if let Some(schedule) = self.control.schedule {
            return self.follow(schedule);
        }
        let options = Options {
            search: Search::Breadth,
            threads: 1, // so that lengths and counts are the same every time
            until: Some(self.violates()),
            progress,
            most: None,
        };
        let report = self.system.run(self.lack(), &options);
        let verdict = report.verdict(self.violates());
        let trace = verdict.and_then(|verdict| verdict.trace.as_ref());
        MutantResult {
            mutant: self.name(),
            model: self.system.name,
            property: self.violates(),
            caught: verdict.is_some_and(|verdict| !verdict.stands),
            stuck: None,
            length: trace.map_or(0, |trace| trace.steps.len()),
            states: report.unique_states,
            report,
        }
    }

    fn follow(&self, schedule: &str) -> MutantResult {
        let start = Instant::now();
        let Followed { fell, stuck, trace } =
            self.system.follow(self.lack(), schedule, Some(self.violates()));
        let length = trace.steps.len();
        let caught = fell.is_some();
        let report = Report {
            name: self.system.name.to_string(),
            configuration: self.system.configuration(),
            exhaustive: false,
            unique_states: length,
            states: length,
            depth: length,
            seconds: start.elapsed().as_secs_f64(),
            properties: fell.into_iter().collect(),
        };
        let (mutant, model, property) = (self.name(), self.system.name, self.violates());
        MutantResult { mutant, model, property, caught, stuck, length, states: length, report }
    }
}

impl HasSystem for AnyMutant {
    fn system(&self) -> &ActorSystem {
        &self.system
    }
}
