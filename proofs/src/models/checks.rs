//! The checks that a system of actors can run.

use super::lack;
use super::question::Question;
use super::system::{ActorSystem, Config};
use crate::checker::entry::Steps;
use crate::checker::explore::Erased;
use crate::checker::graph;
use crate::checker::liveness;
use crate::checker::model::Checked;
use crate::checker::reduce::Pruning;
use crate::checker::run::{Options, Report, Search, breadth_first, depth_first, shorten_traces};
use crate::checker::state::{CheckedState, Internable};
use crate::claim::Claim;
use crate::history::Recorder;
use chainring_model::Without;
use chainring_model::internal::{Rule, mechanisms_without};
use chainring_model::prune::Prune;
use stateright::Model;
use std::hash::Hash;

/// The operation that runs a depth-first search on a model.
struct DepthFirst<'a>(&'a Options);

impl Question for DepthFirst<'_> {
    type Answer = Report;

    fn ask<A, H>(
        self,
        model: impl Fn() -> Checked<A, H>,
        _: impl Fn(&Checked<A, H>, &CheckedState<A, H>) -> bool,
    ) -> Report
    where
        A: Prune + Internable + Send + Sync,
        H: Recorder<A::Msg> + Send + Sync + 'static,
    {
        depth_first(&model, self.0)
    }
}

impl ActorSystem {
    /// Checks the model, or its mutant without the rule `lacks`.
    pub fn run(&self, lacks: Option<Rule>, options: &Options) -> Report {
        if self.steps == Steps::Fair {
            return self.endings(lacks, options).as_checked();
        }
        let erased = || self.erased(lacks, self.reductions());
        let report = match (self.steps, options.search) {
            (Steps::Graph, _) => graph::run(&erased(), Erased::is_finished),
            (_, Search::Breadth) => breadth_first(erased(), options),
            (_, Search::Depth) => {
                shorten_traces(self.ask(lacks, DepthFirst(options)), erased, options)
            }
        };
        Report { name: self.name.to_string(), configuration: self.configuration(), ..report }
    }

    /// Explores this configuration with stateright's own checker, breadth first. That checker keeps
    /// no graph, so it does not check that every state can reach a state with no work left.
    ///
    /// # Errors
    /// When the model has only liveness properties.
    pub fn run_in_stateright(&self, options: &Options) -> Result<Report, String> {
        if self.steps == Steps::Fair {
            return Err(format!(
                "`{}` checks liveness, which stateright's checker cannot: leave out --engine",
                self.name
            ));
        }
        let options = &Options { search: Search::Breadth, ..options.clone() };
        let report = breadth_first(self.erased(None, self.reductions()), options);
        Ok(Report { name: self.name.to_string(), configuration: self.configuration(), ..report })
    }

    /// Checks the liveness properties of the model, or of its mutant without the rule `lacks`.
    pub fn endings(&self, lacks: Option<Rule>, options: &Options) -> liveness::Report {
        let mechanisms = mechanisms_without(lacks);
        let report = match &self.config {
            Config::Chain(config) => {
                let (model, fair) = config.node_fair(mechanisms);
                let model = lack::apply(lacks, model, lack::break_in_chain);
                liveness::run(&model, &fair, &model.names(), options)
            }
            Config::Ring(config) => {
                let (model, fair) = config.node_fair(mechanisms);
                let model = lack::apply(lacks, model, lack::break_in_ring);
                liveness::run(&model, &fair, &model.names(), options)
            }
            Config::Coordinators(config) => {
                let (model, fair) = config.fair(mechanisms);
                liveness::run(&model, &fair, &model.names(), options)
            }
            Config::Membership(config) => {
                let (model, fair) = config.fair(mechanisms);
                liveness::run(&model, &fair, &model.names(), options)
            }
            Config::Witnesses(config) => {
                let (model, fair) = config.fair(mechanisms);
                liveness::run(&model, &fair, &model.names(), options)
            }
            Config::Front(config) => {
                let (model, fair) = config.fair(mechanisms);
                liveness::run(&model, &fair, &model.names(), options)
            }
        };
        let (name, configuration) = (self.name.to_string(), self.configuration());
        liveness::Report { name, configuration, ..report }
    }

    /// Exports the state graph of the liveness check, for an independent checker.
    pub fn export(&self, lacks: Option<Rule>) -> liveness::Exported {
        fn export<A, H>((model, fair): (Checked<A, H>, liveness::Fair<A, H>)) -> liveness::Exported
        where
            A: Prune + Internable<Timer: Hash, Random = ()>,
            H: Recorder<A::Msg>,
        {
            liveness::export(&model, &fair)
        }
        let mechanisms = mechanisms_without(lacks);
        match &self.config {
            Config::Chain(config) => export(config.node_fair(mechanisms)),
            Config::Ring(config) => export(config.node_fair(mechanisms)),
            Config::Coordinators(config) => export(config.fair(mechanisms)),
            Config::Membership(config) => export(config.fair(mechanisms)),
            Config::Witnesses(config) => export(config.fair(mechanisms)),
            Config::Front(config) => export(config.fair(mechanisms)),
        }
    }

    /// Returns the names of the model's properties, including its reachability goals.
    pub fn claims(&self) -> Vec<&'static str> {
        fn names<W: Model>(model: &W) -> Vec<&'static str> {
            model.properties().iter().map(|property| property.name).collect()
        }
        if self.steps == Steps::Fair {
            return match &self.config {
                Config::Chain(config) => config.node_fair(Without(None)).1.claims(),
                Config::Ring(config) => config.node_fair(Without(None)).1.claims(),
                Config::Coordinators(config) => config.fair(Without(None)).1.claims(),
                Config::Membership(config) => config.fair(Without(None)).1.claims(),
                Config::Witnesses(config) => config.fair(Without(None)).1.claims(),
                Config::Front(config) => config.fair(Without(None)).1.claims(),
            };
        }
        let mut claims = match &self.config {
            Config::Chain(config) => names(&config.node_model(Without(None), Pruning::On)),
            Config::Ring(config) => names(&config.node_model(Without(None), Pruning::On)),
            Config::Coordinators(config) => names(&config.model(Without(None), Pruning::On)),
            Config::Membership(config) => names(&config.model(Without(None), Pruning::On)),
            Config::Witnesses(config) => names(&config.model(Without(None), Pruning::On)),
            Config::Front(config) => names(&config.model(Without(None), Pruning::On)),
        };
        if self.steps == Steps::Graph {
            claims.push(Claim::CanFinish.name());
        }
        claims
    }
}
