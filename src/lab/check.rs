//! `chainring check` and `chainring verify-certificate`.

mod bounds;
mod certificate;
mod endings;
mod from;
mod limits;
mod lines;
mod list;
mod meaning;
mod mutants;
mod quick;
mod refinement;
mod screen;
mod search;
mod walk;

pub use certificate::{VerifyArgs, verify};

use crate::lab::long_search;
use crate::lab::mutant::mechanism;
use crate::lab::script;
use crate::lab::simulate::{SimulateArgs, simulate};
use crate::lab::spec;
use crate::lab::system::SystemArgs;
use crate::lab::variant;
use chainring_proofs::internal::catalogue::{self, ActorSystem, Effort, Model, Mutant, custom};
use chainring_proofs::runs::AnyMutant;
use clap::{Args, ValueEnum};
use from::FromArgs;
use limits::LimitArgs;
use lines::Numbered;
use screen::Screen;
use std::path::PathBuf;
use std::process::ExitCode;
use walk::WalkArgs;

/// What to check, and how to print it.
#[derive(Args, Debug)]
pub struct CheckArgs {
    /// Models by name or by prefix: `chain` means all whose names begin with `chain-`, and
    /// `chain-reads*` all that begin with `chain-reads`. A model that is explored only in part
    /// needs its full name. `spec` or `spec-NAME` searches the specifications of `chainring prove`.
    /// `quick-chain` and `quick-ring` are the small models that catch most of a protocol's mutants.
    /// `components` means the state machines beside the protocols, such as `connection`.
    /// With flags such as --replicas, `chain` or `ring` is a system of your own.
    /// [default: all but the specifications and the ones that --deep adds]
    models: Vec<String>,
    /// List the models with their recorded states and seconds, and stop. With --mutants, list the
    /// mutants.
    #[arg(long, conflicts_with = "simulate")]
    list: bool,
    /// Print the largest sizes among the models of chains, rings and coordinators, and stop.
    #[arg(long, conflicts_with_all = ["list", "mutants", "simulate", "certificate", "json"])]
    #[arg(conflicts_with_all = ["files", "mutant", "verbose"])]
    bounds: bool,
    /// Print each model's configuration, every property, the counts of the refinement check, and
    /// all fields of a counterexample's messages.
    #[arg(short, long)]
    verbose: bool,
    /// Also run the models that take minutes each.
    #[arg(long, conflicts_with = "simulate")]
    deep: bool,
    /// Run every mutant instead, or those that the named models catch. A mutant is the protocol
    /// with one deliberate bug; the exit code is 0 if all are caught. With --simulate, which misses
    /// most of them, it is 0 in any case.
    #[arg(long)]
    mutants: bool,
    /// With --mutants: check only that each step follows its specification, and list the mutants
    /// whose rules no specification has. -v prints each failing step.
    #[arg(long, requires = "mutants", conflicts_with_all = ["list", "simulate", "files"])]
    #[arg(conflicts_with_all = ["mutant", "walk", "bounds", "certificate", "engine"])]
    refinement: bool,
    /// Check liveness, on the `ends-*` models: that operations, transfers, suspicions and view
    /// changes finish. A counterexample is a path to a cycle, which is confirmed by simulation.
    #[arg(long, conflicts_with = "simulate")]
    liveness: bool,
    /// Run this mutant, in the named models or else in its own, and print its counterexample; the
    /// exit code is 0 if it is caught. With --liveness, --walk, --simulate or --from, check the
    /// mutant in place of the real protocol. `--mutants --list` prints the names.
    #[arg(long, value_name = "MUTANT", conflicts_with = "mutants")]
    mutant: Option<String>,
    /// Write the counterexample of --mutant to this file, for `chainring reproduce`.
    #[arg(long, value_name = "FILE", requires = "mutant")]
    #[arg(conflicts_with_all = ["models", "list", "bounds", "verbose", "deep", "mutants"])]
    #[arg(conflicts_with_all = ["liveness", "certificate", "json", "simulate", "files"])]
    script: Option<PathBuf>,
    /// Write all states of each model that holds to this file, which `chainring verify-certificate`
    /// verifies without a search.
    #[arg(
        long,
        value_name = "FILE",
        conflicts_with_all = ["list", "mutants", "liveness", "simulate"]
    )]
    certificate: Option<PathBuf>,
    /// Which checker searches the models of actors; those of components always get stateright's.
    /// [default: chainring]
    #[arg(long, value_enum, conflicts_with_all = ["list", "bounds", "mutants", "mutant"])]
    #[arg(conflicts_with_all = ["liveness", "certificate", "simulate", "files"])]
    engine: Option<Engine>,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    simulate: SimulateArgs,
    #[command(flatten)]
    from: FromArgs,
    #[command(flatten)]
    walk: WalkArgs,
    #[command(flatten)]
    limits: LimitArgs,
    #[command(flatten)]
    system: SystemArgs,
}

/// A checker. Both visit the same states.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Engine {
    /// Chainring's: depth first, with a few bytes a state.
    Chainring,
    /// stateright's own: breadth first. It does not check `can always finish`.
    Stateright,
}

/// Checks the models. Succeeds only if each was fully explored and all properties hold.
pub fn check(args: &CheckArgs) -> Result<ExitCode, String> {
    if let Some(mutant) = args.mutant.as_deref().and_then(mutants::of_component) {
        return check_component_mutant(args, &mutant);
    }
    if args.walk.walk.is_some() {
        return walk::walk(args);
    }
    let custom = if args.from.files.is_empty() { args.system.entry(&args.models)? } else { None };
    if custom.is_some()
        && (args.liveness || args.mutants || args.deep || args.certificate.is_some())
    {
        return Err(
            "a custom system takes none of --liveness, --mutants, --deep and --certificate".into(),
        );
    }
    let mutant = args.mutant.as_deref().map(variant::mutant).transpose()?;
    let lacks = || args.mutant.as_deref().map(mechanism).transpose();
    if args.simulate.simulate.is_some() {
        if let Some(model) = args.models.first() {
            return Err(format!("`{model}` is not simulated: --simulate names the system itself"));
        }
        return simulate(&args.simulate, lacks()?, args.mutants, args.json);
    }
    if !args.from.files.is_empty() {
        let screen = Screen::new(args.json);
        let watch = || screen.watch(Numbered { number: 1, of: 1 }, "the moment", None);
        let crashes = args.system.crashes.unwrap_or(0);
        long_search::warn();
        return from::check(args, crashes, lacks()?, watch, || screen.clear());
    }
    if let (Some(mutant), Some(file)) = (&args.mutant, &args.script) {
        return script::write(mechanism(mutant)?, file).map(|()| ExitCode::SUCCESS);
    }
    if mutant.is_some() && args.certificate.is_some() {
        return Err("--certificate is for the real protocol: leave out --mutant".to_string());
    }
    if args.models.iter().any(|model| spec::is_spec(model)) {
        let has_mode = args.bounds || args.deep || args.liveness || args.mutants;
        let has_mode = has_mode || args.limits.are_given();
        if has_mode || mutant.is_some() || args.certificate.is_some() || args.engine.is_some() {
            return Err("a specification takes only --list, --verbose and --json. For its \
                        mutants, run `chainring prove --mutants`"
                .to_string());
        }
        return spec::check(&args.models, args.list, args.verbose, args.json);
    }
    check_selection(args, custom, mutant.as_ref())
}

/// Runs the mutant of a component, which has no other model and no other mode.
fn check_component_mutant(args: &CheckArgs, mutant: &Mutant) -> Result<ExitCode, String> {
    let has_mode = args.simulate.simulate.is_some() || args.walk.walk.is_some();
    let has_file = !args.from.files.is_empty() || args.script.is_some();
    let models = select(args, Effort::Partial)?;
    let has_others = !args.models.is_empty() && models.iter().any(|it| it.actors().is_some());
    let has_it = |model: &str| model == mutant.model() || variant::has_moved(mutant.name(), model);
    if has_mode || has_file || has_others || !models.iter().any(|it| has_it(it.name())) {
        let name = mutant.name();
        return Err(format!(
            "`{name}` runs only in `{}`: leave out the other arguments",
            mutant.model()
        ));
    }
    Ok(mutants::check_component(mutant, args.json))
}

/// Returns the models that the arguments name. Some options are only for systems of actors.
fn select(args: &CheckArgs, effort: Effort) -> Result<Vec<Model>, String> {
    let is_for_actors = [
        (args.bounds, "--bounds"),
        (args.liveness, "--liveness"),
        (args.refinement, "--refinement"),
        (args.certificate.is_some(), "--certificate"),
    ];
    let Some((_, option)) = is_for_actors.iter().find(|(is_given, _)| *is_given) else {
        return catalogue::select(&args.models, effort);
    };
    let has_no_actors = |pattern: &&String| {
        let models = catalogue::select(std::slice::from_ref(pattern), Effort::Partial);
        models.is_ok_and(|models| models.iter().all(|model| model.actors().is_none()))
    };
    if let Some(pattern) = args.models.iter().find(has_no_actors) {
        return Err(format!("`{pattern}` names a model of a component: leave out {option}"));
    }
    let select = if args.liveness { catalogue::select_endings } else { catalogue::select };
    let mut models = select(&args.models, effort)?;
    models.retain(|model| model.actors().is_some());
    Ok(models)
}

/// Lists or checks the named models or the custom one, or their mutants.
fn check_selection(
    args: &CheckArgs,
    custom: Option<ActorSystem>,
    mutant: Option<&AnyMutant>,
) -> Result<ExitCode, String> {
    let effort = match (args.list || args.mutants, args.deep) {
        (true, _) => Effort::Partial,
        (false, true) => Effort::Deep,
        (false, false) => Effort::Default,
    };
    let models = match custom.clone() {
        Some(system) => vec![system.into()],
        None => select(args, effort)?,
    };
    let systems = Vec::from_iter(models.iter().filter_map(Model::actors).cloned());
    if args.bounds {
        say!(
            "{}\nNo single model has all the sizes of its row: see --list -v.",
            bounds::table(&systems)
        );
        return Ok(ExitCode::SUCCESS);
    }
    let are_named = !args.models.is_empty() || args.liveness;
    let caught = || mutants::caught_by(are_named.then_some(&models));
    let screen = Screen::new(args.json).within(args.limits.start(custom.is_some()));
    if args.list {
        if args.mutants {
            mutants::list(&caught()?, args.json);
        } else if args.json {
            list::json(&models);
        } else {
            list::text(&models, args.verbose);
        }
        return Ok(ExitCode::SUCCESS);
    }
    if !args.json {
        quick::say_what_is_left_out(&args.models);
    }
    long_search::warn_unless_small(&models);
    if args.refinement {
        return Ok(refinement::check(caught()?, args.verbose, args.json));
    }
    if args.mutants {
        return Ok(mutants::check_all(&caught()?, screen, args.json));
    }
    if args.liveness {
        return Ok(endings::check(&systems, mutant, screen, args.verbose, args.json));
    }
    if let Some(mutant) = mutant {
        if let Some(component) = models.iter().find(|it| are_named && it.actors().is_none()) {
            let name = component.name();
            return Err(format!("`{name}` has no such mutant: `--mutants --list` prints its own"));
        }
        return Ok(mutants::check_one(mutant, are_named.then_some(&systems), screen, args));
    }
    if let Some(custom) = custom.filter(|_| !args.json) {
        let system = custom.configuration() + &list::features(&custom);
        say!("{}", list::wrapped(&format!("Searching your system: {system}"), ""));
        custom::caveat(&custom).inspect(|caveat| say!("{}", list::wrapped(caveat, "")));
    } else if !args.json {
        say!("{}", list::wrapped(&search::introduction(&models), ""));
    }
    search::check_models(args, &models, screen)
}
