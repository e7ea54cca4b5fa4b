//! The catalogue of named models that `chainring check` runs.

#[doc(hidden)]
pub mod custom;
mod lack;
mod question;

use crate::checker::crash_points::Order;
use crate::checker::entry;
use crate::checker::explore::Erased;
use crate::checker::graph;
use crate::checker::intern::Interned;
use crate::checker::liveness;
use crate::checker::model::Checked;
use crate::checker::reduce::Pruning;
use crate::checker::run::{Options, Report, Search, breadth_first, depth_first, shorten_traces};
use crate::checker::state::{CheckedState, Internable};
use crate::claim::Claim;
use crate::history::Recorder;
use crate::ring::traffic::Traffic;
use crate::simulate::dice::Dice;
use crate::{chain, coordinators, front, membership, ring, witness};
use chainring_commands::internal::cold;
use chainring_model::prune::Prune;
use chainring_model::shipped::Feature;
use chainring_model::{Mechanism, Rule, Without};
use stateright::Model;
use std::collections::BTreeSet;
use std::hash::Hash;
use std::sync::LazyLock;

pub use crate::checker::entry::{Effort, Steps};
pub(crate) use lack::Lack;
pub(crate) use question::Question;

/// A model of any protocol.
pub type Entry = entry::Entry<Subject>;

/// The configuration of a model, for any family of actors.
#[derive(Clone, Debug)]
pub enum Subject {
    /// A chain.
    Chain(chain::Setup),
    /// A ring.
    Ring(ring::Setup),
    /// Coordinators without replicas or clients.
    Coordinators(coordinators::Setup),
    /// The ring's failure detector alone.
    Membership(membership::Setup),
    /// Rollback detectors, with disks that are rolled back.
    Witnesses(witness::Setup),
    /// Client connections in front of an abstract store.
    Front(front::Setup),
}

impl Subject {
    /// Returns whether the configuration has no bounds, as in a random walk.
    fn is_unbounded(&self) -> bool {
        matches!(self, Subject::Chain(setup) if setup.is_unbounded())
            || matches!(self, Subject::Ring(setup) if setup.is_unbounded())
    }
}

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

impl Entry {
    /// Checks the model, or its mutant without the mechanism `lacks`.
    pub fn run(&self, lacks: Option<Mechanism>, options: &Options) -> Report {
        self.run_lacking(lacks.into(), options)
    }

    /// Checks the model like [`Self::run`], but the mutant may lack either a `Mechanism` or a
    /// `Rule`.
    pub(crate) fn run_lacking(&self, lacks: Lack, options: &Options) -> Report {
        if self.steps == Steps::Fair {
            return self.endings_lacking(lacks, options).as_checked();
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
        let report = breadth_first(self.erased(None.into(), self.reductions()), options);
        Ok(Report { name: self.name.to_string(), configuration: self.configuration(), ..report })
    }

    /// Lists the node features that this model disables. Returns `None` unless it models a chain or
    /// a ring.
    pub fn switched_off(&self) -> Option<Vec<&'static str>> {
        let (coordinators, has_batches, is_reconfigurable, off) = match &self.subject {
            Subject::Chain(setup) => (
                setup.coordinators,
                setup.has_batches(),
                setup.is_reconfigurable(),
                setup.switched_off(),
            ),
            Subject::Ring(setup) => (
                setup.coordinators,
                setup.has_batches(),
                setup.is_reconfigurable(),
                setup.switched_off(self.traffic(setup)),
            ),
            Subject::Coordinators(_)
            | Subject::Membership(_)
            | Subject::Witnesses(_)
            | Subject::Front(_) => return None,
        };
        let absent = [
            (!has_batches).then_some("batches"),
            (coordinators == 0).then_some("coordinators"),
            (coordinators > 0 && !is_reconfigurable).then_some("changeable coordinators"),
        ];
        let off = absent.into_iter().flatten().chain(off.into_iter().map(Feature::name));
        Some(off.collect())
    }

    /// Returns whether this model of a ring has groups and late refusals.
    pub(crate) fn traffic(&self, setup: &ring::Setup) -> Traffic {
        let has_groups = match self.name {
            name if custom::is_custom(name) => setup.is_shipped() || custom::has_groups(name),
            // The other run of a seed has groups, but no model of its own.
            name if name.starts_with("walk-") => name.starts_with("walk-ring,"),
            // A library user's own entry stays as small as `Setup::check` makes it.
            name => is_built_in(name) && ring::models::has_groups(name),
        };
        if has_groups { Traffic::Grouped } else { Traffic::Single }
    }

    /// Checks the liveness properties of the model, or of its mutant without the mechanism `lacks`.
    pub fn endings(&self, lacks: Option<Mechanism>, options: &Options) -> liveness::Report {
        self.endings_lacking(lacks.into(), options)
    }

    pub(crate) fn endings_lacking(&self, lacks: Lack, options: &Options) -> liveness::Report {
        let mechanisms = lacks.mechanisms();
        let report = match &self.subject {
            Subject::Chain(setup) => {
                let (model, fair) = setup.node_fair(mechanisms);
                let model = lacks.apply(model, lack::break_in_chain);
                liveness::run(&model, &fair, &model.names(), options)
            }
            Subject::Ring(setup) => {
                let (model, fair) = setup.node_fair(self.traffic(setup), mechanisms);
                let model = lacks.apply(model, lack::break_in_ring);
                liveness::run(&model, &fair, &model.names(), options)
            }
            Subject::Coordinators(setup) => {
                let (model, fair) = setup.fair(mechanisms);
                liveness::run(&model, &fair, &model.names(), options)
            }
            Subject::Membership(setup) => {
                let (model, fair) = setup.fair(mechanisms);
                liveness::run(&model, &fair, &model.names(), options)
            }
            Subject::Witnesses(setup) => {
                let (model, fair) = setup.fair(mechanisms);
                liveness::run(&model, &fair, &model.names(), options)
            }
            Subject::Front(setup) => {
                let (model, fair) = setup.fair(mechanisms);
                liveness::run(&model, &fair, &model.names(), options)
            }
        };
        let (name, configuration) = (self.name.to_string(), self.configuration());
        liveness::Report { name, configuration, ..report }
    }

    /// Exports the state graph of the liveness check, for an independent checker.
    pub fn export(&self, lacks: Option<Mechanism>) -> liveness::Exported {
        fn export<A, H>((model, fair): (Checked<A, H>, liveness::Fair<A, H>)) -> liveness::Exported
        where
            A: Prune + Internable<Timer: Hash, Random = ()>,
            H: Recorder<A::Msg>,
        {
            liveness::export(&model, &fair)
        }
        let mechanisms = Without(lacks);
        match &self.subject {
            Subject::Chain(setup) => export(setup.node_fair(mechanisms)),
            Subject::Ring(setup) => export(setup.node_fair(self.traffic(setup), mechanisms)),
            Subject::Coordinators(setup) => export(setup.fair(mechanisms)),
            Subject::Membership(setup) => export(setup.fair(mechanisms)),
            Subject::Witnesses(setup) => export(setup.fair(mechanisms)),
            Subject::Front(setup) => export(setup.fair(mechanisms)),
        }
    }

    /// Returns the names of the model's properties, including its reachability goals.
    pub fn claims(&self) -> Vec<&'static str> {
        fn names<W: Model>(model: &W) -> Vec<&'static str> {
            model.properties().iter().map(|property| property.name).collect()
        }
        if self.steps == Steps::Fair {
            return match &self.subject {
                Subject::Chain(setup) => setup.node_fair(Without(None)).1.claims(),
                Subject::Ring(setup) => {
                    setup.node_fair(self.traffic(setup), Without(None)).1.claims()
                }
                Subject::Coordinators(setup) => setup.fair(Without(None)).1.claims(),
                Subject::Membership(setup) => setup.fair(Without(None)).1.claims(),
                Subject::Witnesses(setup) => setup.fair(Without(None)).1.claims(),
                Subject::Front(setup) => setup.fair(Without(None)).1.claims(),
            };
        }
        let mut claims = match &self.subject {
            Subject::Chain(setup) => names(&setup.node_model(Without(None), Pruning::On)),
            Subject::Ring(setup) => {
                names(&setup.node_model(self.traffic(setup), Without(None), Pruning::On))
            }
            Subject::Coordinators(setup) => names(&setup.model(Without(None), Pruning::On)),
            Subject::Membership(setup) => names(&setup.model(Without(None), Pruning::On)),
            Subject::Witnesses(setup) => names(&setup.model(Without(None), Pruning::On)),
            Subject::Front(setup) => names(&setup.model(Without(None), Pruning::On)),
        };
        if self.steps == Steps::Graph {
            claims.push(Claim::CanFinish.name());
        }
        claims
    }

    /// Describes the model's actors and bounds.
    pub fn configuration(&self) -> String {
        let torn = match self.steps {
            Steps::Whole | Steps::Graph | Steps::Fair => "",
            Steps::CrashPoints(Order::SaveFirst) => ", crashes within steps, saves first",
            Steps::CrashPoints(Order::SendFirst) => ", crashes within steps, sends first",
        };
        match &self.subject {
            Subject::Chain(setup) => format!("{setup}{torn}"),
            Subject::Ring(setup) => format!("{setup}{torn}"),
            Subject::Coordinators(setup) => format!("{setup}{torn}"),
            Subject::Membership(setup) => format!("{setup}{torn}"),
            Subject::Witnesses(setup) => format!("{setup}{torn}"),
            Subject::Front(setup) => format!("{setup}{torn}"),
        }
    }
}

/// Returns the models that match `patterns`, or all if there is no pattern. `chain-one` is the
/// model of that name. `chain` is no model's name, so it means all models whose names begin with
/// `chain-`. `chain-v*` means all whose names begin with `chain-v`.
///
/// # Errors
/// When a pattern matches no model. The message suggests similar names.
pub fn select(patterns: &[String], effort: Effort) -> Result<Vec<Entry>, String> {
    let mut all = all();
    if !patterns.is_empty() {
        all.extend(endings());
    }
    select_of(all, patterns, effort)
}

/// Selects among the liveness models, with the patterns of [`select`].
///
/// # Errors
/// When a pattern matches no liveness model.
pub fn select_endings(patterns: &[String], effort: Effort) -> Result<Vec<Entry>, String> {
    let is_other = |pattern: &&String| all().iter().any(|entry| entry.name == **pattern);
    if let Some(other) = patterns.iter().find(is_other) {
        let names = endings().into_iter().map(|entry| entry.name).collect::<Vec<_>>().join(", ");
        return Err(format!("`{other}` has no liveness properties. These models have: {names}"));
    }
    select_of(endings(), patterns, effort)
}

fn select_of(all: Vec<Entry>, patterns: &[String], effort: Effort) -> Result<Vec<Entry>, String> {
    let is_name = |pattern: &str| all.iter().any(|entry| entry.name == pattern);
    let family = |name: &str, pattern: &str| match pattern.strip_suffix('*') {
        Some(start) => name.starts_with(start),
        None => {
            !is_name(pattern) && name.strip_prefix(pattern).is_some_and(|it| it.starts_with('-'))
        }
    };
    for pattern in patterns {
        if !is_name(pattern) && !all.iter().any(|entry| family(entry.name, pattern)) {
            return Err(unknown(pattern));
        }
    }
    let wanted = |entry: &Entry| {
        let named = patterns.iter().any(|pattern| pattern == entry.name);
        let family = patterns.iter().any(|pattern| family(entry.name, pattern));
        named || ((family || patterns.is_empty()) && entry.effort <= effort)
    };
    let chosen: Vec<_> = all.iter().filter(|entry| wanted(entry)).cloned().collect();
    if chosen.is_empty() {
        return Err(format!(
            "`{}` matches only models that take minutes each: add --deep, or give a full name",
            patterns.join(" ")
        ));
    }
    Ok(chosen)
}

/// Returns the error message for an unknown model name, with suggestions.
pub fn unknown(name: &str) -> String {
    if let Some(Err(why)) = custom::is_custom(name).then(|| custom::entry(name)) {
        return why;
    }
    let rules = Rule::ALL.iter().map(|rule| rule.mutant());
    if Mechanism::ALL.iter().map(|lacks| lacks.mutant()).chain(rules).any(|it| it == name) {
        return format!(
            "`{name}` is a mutant, not a model: `chainring check --mutant \"{name}\"` shows how it fails"
        );
    }
    if name.starts_with("quick") {
        return format!(
            "there is no model `{name}`. `chainring check` takes the sets `quick-chain` and \
             `quick-ring`, and lists their models with --list"
        );
    }
    let all = all();
    let families = all.iter().filter_map(|entry| Some(entry.name.split_once('-')?.0));
    // A set removes duplicates: a family of models may have the same name as one of its models.
    let names: BTreeSet<_> = families.chain(all.iter().map(|entry| entry.name)).collect();
    format!(
        "there is no model `{name}`. Similar names are {}; `chainring check --list` shows all {}",
        nearest(name, names),
        all.len()
    )
}

/// Lists the three names most similar to a mistyped one.
pub fn nearest<'a>(mistyped: &str, names: impl IntoIterator<Item = &'a str>) -> String {
    let mut names: Vec<_> =
        names.into_iter().map(|name| (strsim::jaro_winkler(mistyped, name), name)).collect();
    cold::sort_by(&mut names, |(one, _), (other, _)| other.total_cmp(one));
    let named: Vec<_> = names.iter().take(3).map(|(_, name)| format!("`{name}`")).collect();
    named.join(", ")
}

/// Finds a model by name. Also accepts the unlisted models of [walks](crate::walk): `walk-ring-7`
/// is the ring model generated from seed 7. `chain,replicas=4` is a custom system, and
/// `walk-chain,replicas=4` the model of its walks.
pub fn find(name: &str) -> Option<Entry> {
    if custom::is_custom(name) {
        return custom::entry(name).ok();
    }
    if let Some(system) = name.strip_prefix("walk-").filter(|it| custom::is_custom(it)) {
        let subject = match custom::walked(system).ok()? {
            Subject::Chain(setup) => Subject::Chain(chain::walk::unbounded(setup).0),
            Subject::Ring(setup) => Subject::Ring(ring::walk::unbounded(setup).0),
            _ => return None,
        };
        return Some(of_walk(name, subject));
    }
    if let Some((protocol, seed)) = name.strip_prefix("walk-").and_then(|it| it.split_once('-')) {
        return Some(of_walk(name, drawn(protocol, seed.parse().ok()?)?));
    }
    all().into_iter().chain(endings()).find(|entry| entry.name == name)
}

fn is_built_in(name: &str) -> bool {
    static NAMES: LazyLock<BTreeSet<&str>> =
        LazyLock::new(|| all().into_iter().chain(endings()).map(|entry| entry.name).collect());
    NAMES.contains(name)
}

fn of_walk(name: &str, subject: Subject) -> Entry {
    let name = Interned::get(Interned::new(name.to_string()));
    Entry::new(name, "the system of a random walk", subject).partial()
}

/// Generates the configuration for a random walk from a protocol's name and a seed.
pub(crate) fn drawn(protocol: &str, seed: u64) -> Option<Subject> {
    let dice = &mut Dice::new(seed);
    match protocol {
        "chain" => Some(Subject::Chain(chain::walk::draw(dice))),
        "ring" => Some(Subject::Ring(ring::walk::draw(dice))),
        _ => None,
    }
}

/// Returns all liveness models.
pub fn endings() -> Vec<Entry> {
    let mut all = Vec::new();
    let councils = coordinators::liveness::models().into_iter();
    all.extend(councils.map(|it| it.map(Subject::Coordinators)));
    all.extend(membership::liveness::models().into_iter().map(|it| it.map(Subject::Membership)));
    all.extend(witness::liveness::models().into_iter().map(|it| it.map(Subject::Witnesses)));
    all.extend(front::liveness::models().into_iter().map(|it| it.map(Subject::Front)));
    all.extend(chain::liveness::models().into_iter().map(|it| it.map(Subject::Chain)));
    all.extend(ring::liveness::models().into_iter().map(|it| it.map(Subject::Ring)));
    all
}

/// Returns all safety models.
pub fn all() -> Vec<Entry> {
    let mut all = Vec::new();
    all.extend(coordinators::models::all().into_iter().map(|it| it.map(Subject::Coordinators)));
    all.extend(membership::models::all().into_iter().map(|it| it.map(Subject::Membership)));
    all.extend(witness::models::all().into_iter().map(|it| it.map(Subject::Witnesses)));
    all.extend(front::models::all().into_iter().map(|it| it.map(Subject::Front)));
    all.extend(chain::models::all().into_iter().map(|it| it.map(Subject::Chain)));
    all.extend(ring::models::all().into_iter().map(|it| it.map(Subject::Ring)));
    all
}
