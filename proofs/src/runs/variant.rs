//! Searching, drawing and inspecting the runs of a model, with or without a mutant's defect.

use super::overview::{Overview, of_chain, of_ring};
use super::{AnyMutant, Follow};
use crate::checker::explore::{
    ActorView, Mapped, MappedCall, Position, Sight, StepName, Stepper, downcast, serve,
    shortest_violation, until_violated,
};
use crate::checker::liveness;
use crate::checker::reduce::Pruning;
use crate::checker::run::{
    Finding, Options, Report, Search, Verdict, Watcher, breadth_first_within,
};
use crate::checker::schedule::Followed;
use crate::compat::catalogue::Released;
use crate::models::{self, ActorSystem, Config, HasSystem, Steps};
use crate::mutants::Catch;
use crate::picture::{Ending, Picture};
use chainring_model::internal::Rule;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// A model together with the protocol variant that it runs: the real protocol or a mutant.
#[derive(Clone, Debug)]
pub struct Variant {
    system: ActorSystem,
    mutant: Option<AnyMutant>,
    pub(crate) released: Released,
}

/// A state of a model, with the contents of its actors.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Inspection {
    /// The path to the state, its properties and its enabled steps.
    pub sight: Sight,
    /// Each actor, with what the last step has changed.
    pub actors: Vec<ActorView>,
    /// The messages in flight.
    pub messages: Vec<String>,
    /// For each initial state of the model, the actors that may crash in its runs.
    pub starts: Vec<Vec<String>>,
    /// Each state of the path, if the model is of a chain or a ring.
    #[doc(hidden)]
    pub overviews: Vec<Overview>,
    /// The specifications' steps for each step of the path.
    #[doc(hidden)]
    pub taken: Vec<Mapped>,
    /// The specifications' steps for each enabled step.
    #[doc(hidden)]
    pub enabled: Vec<Mapped>,
}

impl ActorSystem {
    /// Pairs the model with a mutant, or with `None` for the real protocol.
    pub fn variant(mut self, mutant: Option<AnyMutant>) -> Variant {
        // The send-before-save mutant is defined by the model's command order, so copy that order
        // from the mutant's own model.
        if let (Steps::CrashPoints(_), Some(steps @ Steps::CrashPoints(_))) =
            (self.steps, mutant.as_ref().map(|mutant| mutant.system().steps))
        {
            self.steps = steps;
        }
        Variant { system: self, mutant, released: Released::new() }
    }
}

impl HasSystem for Variant {
    fn system(&self) -> &ActorSystem {
        &self.system
    }
}

impl Variant {
    /// Returns the mutant, or `None` for the real protocol.
    pub fn mutant(&self) -> Option<&AnyMutant> {
        self.mutant.as_ref()
    }

    /// Returns the names of the model and of the mutant.
    pub fn title(&self) -> String {
        match &self.mutant {
            Some(mutant) => format!("{}, {}", self.system.name, mutant.name()),
            None => self.system.name.to_string(),
        }
    }

    /// Draws the run given by `path`, the action indices that a check printed. `shows` names the
    /// property that the run violates or reaches. If it is `None`, the diagram names any invariants
    /// that the final state violates.
    ///
    /// # Errors
    /// When there is no such run.
    pub fn picture(&self, path: &str, shows: Option<&str>) -> Result<Picture, String> {
        self.drawn(self.reductions_of_path(), path, shows)
    }

    /// Searches for a run that violates or reaches the property `shows`, within the time limit
    /// `most`. If `shows` is `None`, returns any violation. If the real protocol has none, returns
    /// the longest example found for a reachability goal.
    ///
    /// # Errors
    /// When the model has no such property, or no such run is found.
    pub fn search(&self, shows: Option<&str>, most: Option<Duration>) -> Result<Picture, String> {
        let Variant { system, mutant, .. } = self;
        let claims = system.claims();
        let known = |shows: &str| {
            claims.iter().find(|claim| **claim == shows).copied().ok_or_else(|| {
                let near = models::nearest(shows, claims.iter().copied());
                format!("`{}` has no property `{shows}`. Similar names are {near}", system.name)
            })
        };
        let until = shows.map(known).transpose()?;
        // Prefer the mutant's own `hunt`, which replays a script if the counterexample is too long
        // to find by search.
        let control = self.control().filter(|it| until.is_none_or(|to| to == it.violates()));
        let (report, until, pruning) = match control {
            Some(it) => (it.hunt(None).report, Some(it.violates()), self.reductions_of_path()),
            None => {
                let options =
                    Options { search: Search::Breadth, until, most, ..Options::default() };
                let first = system.run(self.lack(), &options);
                let harm = mutant.as_ref().filter(|_| until.is_none()).map(AnyMutant::violates);
                match harm.and_then(|harm| self.until_harm(&first, harm, &options)) {
                    Some(report) => (report, harm, system.reductions()),
                    None => (first, until, system.reductions()),
                }
            }
        };
        let found = report.properties.iter().filter(|verdict| match until {
            Some(until) => verdict.property == until,
            None if mutant.is_some() => verdict.finding == Finding::Falls,
            None => matches!(verdict.finding, Finding::Falls | Finding::Reached),
        });
        let found = found.filter_map(|verdict| Some((verdict, verdict.trace.as_ref()?)));
        let best =
            found.max_by_key(|(it, trace)| (it.finding == Finding::Falls, trace.steps.len()));
        let (verdict, trace) = best.ok_or_else(|| match (report.exhaustive, mutant) {
            (false, _) => format!("no such run of `{}` was found in time", system.name),
            (true, Some(mutant)) if shows.is_none() => {
                format!("`{}` does not fail in the model `{}`", mutant.name(), system.name)
            }
            (true, _) => format!("no run of `{}` shows that", system.name),
        })?;
        let path = self.shortened_in(pruning, &trace.path, verdict.property);
        let picture = self.drawn(pruning, &path, Some(verdict.property))?;
        let is_failover = verdict.property == crate::chain::FAILOVER;
        let reordered = is_failover.then(|| self.with_earliest_crash(&picture, verdict.property));
        Ok(reordered.flatten().unwrap_or(picture))
    }

    /// Moves a run's crash as far forward as `property` allows, without the crashed actor's later
    /// timers. A state does not show when its crash happened, so a search may put it last.
    fn with_earliest_crash(&self, picture: &Picture, property: &str) -> Option<Picture> {
        let steps = Vec::from_iter(picture.steps());
        let place = steps.iter().position(|step| step.ends_with(": crash"))?;
        let of_actor = steps[place].strip_suffix("crash")?;
        (0..place).find_map(|earlier| {
            let later = steps[earlier..].iter().filter(|step| !step.starts_with(of_actor));
            let run = Vec::from_iter(
                steps[..earlier].iter().chain([&steps[place]]).chain(later).copied(),
            );
            let followed = self.system.follow(self.lack(), &run.join("\n"), Some(property));
            followed.fell?;
            self.drawn(Pruning::Steps, &followed.trace.path, Some(property)).ok()
        })
    }

    /// Cuts a path that a check printed at the first state that violates `property`.
    pub fn shortened(&self, path: &str, property: &str) -> String {
        self.shortened_in(self.reductions_of_path(), path, property)
    }

    /// Searches for a counterexample, or returns `None` if this variant is the real protocol. Calls
    /// [`AnyMutant::hunt`] if the model is the one designated to catch the mutant. In any other
    /// model, a violation of any property counts.
    pub fn hunt(&self, progress: Option<Watcher>) -> Option<Catch> {
        if let Some(control) = self.control() {
            return Some(control.hunt(progress));
        }
        let mutant = self.mutant.as_ref()?;
        let options = Options { progress, ..Options::default() };
        let report = self.system.run(self.lack(), &options);
        let report = self.until_harm(&report, mutant.violates(), &options).unwrap_or(report);
        let falls = |verdict: &&Verdict| verdict.finding == Finding::Falls;
        let own = report.verdict(mutant.violates()).filter(falls);
        let violated = own.or_else(|| report.properties.iter().find(falls));
        let steps = |verdict: &Verdict| Some(verdict.trace.as_ref()?.steps.len());
        Some(Catch {
            mutant: mutant.name(),
            model: self.system.name,
            property: violated.map_or(mutant.violates(), |verdict| verdict.property),
            caught: violated.is_some(),
            stuck: None,
            length: violated.and_then(steps).unwrap_or(0),
            states: report.unique_states,
            report,
        })
    }

    /// Searches on for a violation of a mutant's own property, if `first` has stopped at an earlier
    /// symptom. A broken protocol may have endless states, so this search is bounded.
    fn until_harm(
        &self,
        first: &Report,
        property: &'static str,
        options: &Options,
    ) -> Option<Report> {
        const MAX_STATES: usize = 500_000;
        let is_open = first.verdict(property)?.finding == Finding::NotJudged;
        let has_symptom = first.properties.iter().any(|it| it.finding == Finding::Falls);
        if !is_open || !has_symptom || self.system.steps != Steps::Whole {
            return None;
        }
        let (search, until) = (Search::Breadth, Some(property));
        let options = Options { search, until, threads: 1, ..options.clone() };
        let model = self.system.erased(self.lack(), self.system.reductions());
        let (name, configuration) = (first.name.clone(), first.configuration.clone());
        let found = breadth_first_within(model, &options, MAX_STATES);
        let report = Report { name, configuration, ..found };
        (report.verdict(property)?.finding == Finding::Falls).then_some(report)
    }

    /// Checks the liveness properties of the model.
    pub fn liveness(&self, options: &Options) -> liveness::Report {
        self.system.endings(self.lack(), options)
    }

    /// Converts a diagram's run to a path of single actor steps, as [`inspect`](Self::inspect) and
    /// [`serve`](Self::serve) expect. If the run exceeds the model's bounds (see
    /// [`retrace`](Self::retrace)), returns another counterexample to the same property within the
    /// bounds.
    ///
    /// # Errors
    /// When the diagram's steps cannot be replayed, and no other counterexample is found.
    pub fn single_steps(&self, picture: &Picture) -> Result<String, String> {
        let steps = picture.steps().collect::<Vec<_>>().join("\n");
        let Followed { stuck, trace, .. } = self.system.follow(self.lack(), &steps, None);
        let Some(stuck) = stuck else { return Ok(trace.path) };
        let Some(Ending::Falls(properties, _)) = &picture.ending else { return Err(stuck) };
        let property = properties.split("; ").next().unwrap_or_default();
        shortest_violation(self.stepper(), property).ok_or(stuck)
    }

    /// Replays the steps of a diagram. A search may slightly exceed the model's bounds (see
    /// [`reduce`](mod@crate::checker::reduce), "Eager sending"), so if a step is impossible within
    /// the bounds, the replay is repeated without bounds.
    pub fn retrace(&self, steps: &str, until: Option<&str>) -> Followed {
        let followed = self.system.follow(self.lack(), steps, until);
        if followed.stuck.is_none() {
            return followed;
        }
        let question = Follow { schedule: steps, until, is_bounded: false };
        self.system.ask_of(self.lack(), Pruning::Steps, question)
    }

    /// Returns the state at the end of a path of single steps, or `None` if there is no such path.
    pub fn inspect(&self, path: &str) -> Option<Inspection> {
        let stepper = self.stepper();
        let sight = stepper.sight(path)?;
        let names = stepper.actor_names();
        let first = stepper.first();
        let starts = first.iter().map(|state| state.crash_targets()).collect();
        let mut places = path.split('/').map(|place| place.parse::<usize>().ok());
        let (mut before, mut state) = (None, first.into_iter().nth(places.next()??)?);
        let (mut overviews, mut taken) = (vec![self.overview(&*state, &names)], Vec::new());
        for place in places {
            let next = state.after(place?)?;
            taken.push(self.mapped(&*state, place?, &names));
            before = Some(std::mem::replace(&mut state, next));
            overviews.push(self.overview(&*state, &names));
        }
        let overviews = overviews.into_iter().collect::<Option<_>>().unwrap_or_default();
        let enabled =
            sight.next.iter().map(|next| self.mapped(&*state, next.place, &names)).collect();
        let after = state.snapshot();
        let actors = after.since(&before.unwrap_or(state).snapshot());
        Some(Inspection {
            sight,
            actors,
            messages: after.messages,
            starts,
            overviews,
            taken,
            enabled,
        })
    }

    /// Returns the specifications' steps for an action. The refinement check counts a chain's
    /// `sync` when a handler saves. Here it appears when the entry reaches a slow disk.
    fn mapped(&self, state: &dyn Position, place: usize, names: &[String]) -> Mapped {
        let mut calls = state.spec_steps(place).calls;
        let next = state.after(place).and_then(|next| self.overview(&*next, names));
        for node in next.filter(|next| next.key.is_none()).into_iter().flat_map(|next| next.nodes) {
            let (actor, sync) = (node.name, StepName { specification: "chain", step: "sync" });
            if node.log.iter().any(|entry| entry.status == "in memory") {
                let own = calls.iter_mut().filter(|call| call.actor == actor);
                own.for_each(|call| call.steps.retain(|step| *step != sync));
            }
            if state.action(place) == format!("{actor}: sync") {
                let call = MappedCall { actor, handler: None, steps: vec![sync], departure: None };
                calls.insert(0, call);
            }
        }
        let mut mapped = Mapped::default();
        calls.into_iter().for_each(|call| mapped.push(call));
        mapped
    }

    fn overview(&self, state: &dyn Position, names: &[String]) -> Option<Overview> {
        match &self.system.config {
            Config::Ring(config) => of_ring(&downcast(state)?.1.system, config.key, names),
            _ => of_chain(&downcast(state)?.1.system, names),
        }
    }

    /// Serves stateright's Explorer for this model, until the process ends. No actor steps and no
    /// equivalent senders are merged. The Explorer's search pauses permanently when it has
    /// generated `max_states` states.
    ///
    /// # Panics
    /// When stateright cannot bind the address.
    pub fn serve(&self, addr: SocketAddr, max_states: usize) {
        serve(self.stepper(), addr, max_states);
    }

    /// Returns the reductions needed to replay a printed path of action indices: `Pruning::Steps`
    /// if the mutant has a scripted counterexample, and otherwise the model's default reductions.
    pub(crate) fn reductions_of_path(&self) -> Pruning {
        match self.control().and_then(AnyMutant::schedule) {
            Some(_) => Pruning::Steps,
            None => self.system.reductions(),
        }
    }

    fn stepper(&self) -> Arc<dyn Stepper> {
        self.system.erased(self.lack(), Pruning::Steps).stepper
    }

    fn drawn(&self, pruning: Pruning, path: &str, shows: Option<&str>) -> Result<Picture, String> {
        let Variant { system, mutant, .. } = self;
        let drawn = system.erased(self.lack(), pruning).stepper.drawn(path)?;
        let mut about = vec![format!("{}: {}", system.about, system.configuration())];
        about.extend(mutant.iter().map(AnyMutant::caption));
        let ending = shows.map(Ending::of).or_else(|| drawn.ending.clone());
        Ok(Picture { title: self.title(), about, ending, ..drawn })
    }

    fn shortened_in(&self, pruning: Pruning, path: &str, property: &str) -> String {
        let stepper = self.system.erased(self.lack(), pruning).stepper;
        until_violated(stepper, path, property).unwrap_or_else(|| path.to_string())
    }

    /// Returns the mutant, if this variant's model is the one designated to catch it.
    fn control(&self) -> Option<&AnyMutant> {
        self.mutant.as_ref().filter(|mutant| mutant.system().name == self.system.name)
    }

    fn lack(&self) -> Option<Rule> {
        self.mutant.as_ref().and_then(AnyMutant::lack)
    }
}

impl From<AnyMutant> for Variant {
    /// Pairs a mutant with the model that catches it.
    fn from(mutant: AnyMutant) -> Self {
        mutant.system().clone().variant(Some(mutant))
    }
}
