//! `chainring enact`: replays a model's counterexample on real processes with real disks.
//!
//! The input is a mutant's counterexample, as the steps of a [picture](Picture). A cluster is
//! started with the model's actor ids and the same mutation. Its nodes take a step only when told
//! to. Real clients send their commands as late as possible, since in a model an operation begins
//! when its first message is received. At the end their history is checked for linearizability.
//!
//! The run is then repeated without the mutation. Either a node must refuse a step, or the history
//! must be linearizable.

mod clients;
#[cfg(feature = "mutants")]
pub mod led;
mod stage;

use crate::lab::mutant::{self, mechanism};
use crate::lab::script;
use chainring::config::{Cluster, Protocol};
use chainring_proofs::internal::catalogue::HasSystem;
use chainring_proofs::picture::Picture;
use chainring_proofs::runs::AnyMutant;
use clap::Args;
use stage::Stage;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// What to enact.
#[derive(Args, Debug)]
pub struct EnactArgs {
    /// A file written by `chainring check --mutant NAME --script FILE`, or the name of a mutant to
    /// search a counterexample for. `chainring check --mutants --list` prints the names.
    #[arg(value_name = "FILE or MUTANT")]
    run: String,
    /// The program to run the nodes with, built with `--features mutants`. [default: this program]
    #[arg(long, value_name = "FILE")]
    program: Option<PathBuf>,
}

/// Why a run was not taken to its end.
pub enum Stop {
    /// When a node refused a step, or was not asked because a lease forbids it.
    Refused(String),
    /// When something else went wrong.
    Failed(String),
}

impl From<String> for Stop {
    fn from(why: String) -> Self {
        Stop::Failed(why)
    }
}

impl From<&str> for Stop {
    fn from(why: &str) -> Self {
        Stop::Failed(why.to_string())
    }
}

/// Replays a counterexample. Succeeds only if clients see a violation with the mutation, and none
/// without it.
pub fn enact(args: &EnactArgs) -> Result<ExitCode, String> {
    // No mutant's name has a dot or a slash.
    let file = &chainring::files::resolve(Path::new(""), Path::new(&args.run));
    let (lacks, scripted) = if file.exists() || args.run.contains(['.', '/']) {
        script::read(file).map(|(lacks, picture)| (lacks, Some(picture)))?
    } else {
        (mechanism(&args.run)?, None)
    };
    let lacking = mutant::options(args.program.as_deref(), lacks.mutant())?;
    let picture = scripted.map_or_else(|| script::counterexample(lacks), Ok)?;
    let mutant = AnyMutant::from(lacks);
    say!("{}, on real nodes:", picture.title);
    match take(&mutant, &picture, args, lacking) {
        Ok(true) => say!("WRONG, as in the model: these operations are not linearizable\n"),
        Ok(false) => return Err("clients saw nothing wrong".to_string()),
        Err(Stop::Refused(why) | Stop::Failed(why)) => {
            return Err(format!("this run cannot be taken to a cluster: {why}"));
        }
    }
    say!("The same steps on correct nodes:");
    match take(&mutant, &picture, args, Vec::new()) {
        Ok(false) => say!("RIGHT: clients saw nothing wrong"),
        Err(Stop::Refused(why)) => say!("RIGHT: they refuse that step. {why}"),
        Err(Stop::Failed(why)) => return Err(why),
        Ok(true) => {
            return Err(
                "clients saw something wrong, although the nodes have no injected bug".into()
            );
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Replays a run on nodes with these options. Returns whether clients saw a violation.
fn take(
    mutant: &AnyMutant,
    picture: &Picture,
    args: &EnactArgs,
    options: Vec<String>,
) -> Result<bool, Stop> {
    let directory = tempfile::tempdir()
        .map_err(|error| format!("cannot create a temporary directory: {error}"))?;
    let program = args.program.clone();
    let mut stage = Stage::set(&mutant.system().cast(), program, options, directory.path())?;
    stage.take(picture)?;
    Ok(stage.clients.are_wrong())
}

/// What actors are called in a cluster, by id.
pub fn names(cluster: &Cluster) -> Vec<String> {
    let mut names = BTreeMap::new();
    let (mut coordinators, nodes) = (0, cluster.nodes.iter().enumerate());
    let replica = match cluster.protocol {
        Protocol::Chain => 'r',
        Protocol::Ring => 'n',
    };
    for (number, node) in nodes {
        names.insert(usize::from(node.replica()), format!("{replica}{number}"));
        names.extend(node.gateways().map(|id| (usize::from(id), format!("g{number}"))));
        names.extend(node.doors().map(|id| (usize::from(id), format!("s{number}"))));
        names.extend(node.member().map(|id| (usize::from(id), format!("m{number}"))));
        if let Some(id) = node.coordinator() {
            names.insert(usize::from(id), format!("c{coordinators}"));
            coordinators += 1;
        }
    }
    let count = names.last_key_value().map_or(0, |(id, _)| id + 1);
    (0..count).map(|id| names.remove(&id).unwrap_or_else(|| "-".to_string())).collect()
}
