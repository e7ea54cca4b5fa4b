//! `chainring node` in a build with the feature `mutants`, for `torture --mutant` and `enact`.

use crate::cli::node;
use crate::lab::enact::led::leader;
use crate::lab::mutant::mechanism;
use chainring::node::NodeOptions;
use clap::Args;
use std::path::PathBuf;
use std::process::ExitCode;

/// Which node to run, and what is wrong with it.
#[derive(Args, Debug)]
#[group(skip)]
pub struct NodeArgs {
    #[command(flatten)]
    node: node::NodeArgs,
    /// Lack a mechanism of the protocol: the name of a mutant.
    #[arg(long, hide = true)]
    mutant: Option<String>,
    /// Take no step but those that are told at this socket.
    #[arg(long, hide = true)]
    led: Option<PathBuf>,
}

/// Runs a node until SIGTERM or Ctrl-C.
pub fn run(args: &NodeArgs) -> Result<ExitCode, String> {
    if let Some(mutant) = &args.mutant {
        chainring::node::lack(mechanism(mutant)?);
        tracing::warn!(mutant, "this node runs with an injected bug, and will misbehave");
    }
    node::run_with(&args.node, |cluster, id| {
        let lead = args.led.as_deref().map(|socket| leader(id, cluster, socket)).transpose()?;
        Ok(NodeOptions { lead, ..NodeOptions::default() })
    })
}
