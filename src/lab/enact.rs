//! `chainring enact`: a counterexample of a model, taken by real processes with real disks.
//!
//! The run that a check finds for a mutant is told step by step, as a [picture](Picture) has it. A
//! cluster of as many nodes is started, whose actors have the numbers that they have in the model,
//! and lack the same mechanism. Nodes do nothing by themselves: each step is told to the node whose
//! actor takes it. Clients are real ones. They call as late as they can, since in a model an
//! operation begins where its first message is heard. What they were answered is judged in the end.
//!
//! Then the same is asked of nodes that lack nothing. They have to refuse a step, or clients have
//! to see nothing wrong.

mod clients;
#[cfg(feature = "mutants")]
pub mod led;
mod stage;

use crate::lab::mutant::{self, mechanism};
use crate::lab::script;
use chainring::config::{Cluster, Protocol};
use chainring_proofs::mutants::{self, Mutant};
use chainring_proofs::picture::Picture;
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

/// Takes a counterexample to a real cluster; success only if clients see there what is wrong, and
/// do not where the nodes lack nothing.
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
    let mutant = mutants::of(lacks);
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

/// Lets nodes that are started with these options take a run; whether clients saw something wrong.
fn take(
    mutant: &Mutant,
    picture: &Picture,
    args: &EnactArgs,
    options: Vec<String>,
) -> Result<bool, Stop> {
    let directory = tempfile::tempdir()
        .map_err(|error| format!("cannot create a temporary directory: {error}"))?;
    let program = args.program.clone();
    let mut stage = Stage::set(&mutant.entry.cast(), program, options, directory.path())?;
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
