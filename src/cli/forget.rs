//! `chainring forget`: removes a node that is no member from the cluster file.

use crate::cli::common::file::base_of;
use crate::cli::common::members::{Change, spread};
use crate::cli::common::{Where, addresses};
use crate::cli::coordinators::group::{Group, is_running};
use crate::cli::coordinators::succeed;
use crate::cli::me;
use crate::cli::status::{self, Answer, Report};
use chainring::config::{Cluster, NodeConfig, Protocol};
use clap::Args;
use std::process::ExitCode;

/// Which node.
#[derive(Args, Debug)]
pub struct ForgetArgs {
    /// The node's id.
    id: u32,
    #[command(flatten)]
    cluster: Where,
}

/// Removes a node from the cluster file, if it is certain that it is no member.
pub fn run(args: &ForgetArgs) -> Result<ExitCode, String> {
    let (file, id) = (args.cluster.file(), args.id);
    let base = base_of(&file);
    let change = Change::begin(&file)?;
    let node = change.cluster.node(id).map_err(|error| error.to_string())?;
    let without = Cluster::forget(&change.text, id)?;
    is_no_member(&change.cluster, node)?;
    succeed(Group::look(&change.cluster, node.chain)?, id);
    let told = change.commit(&without)?;
    say!("node {id} was removed from {}; its ids will not be reused.", file.display());
    say!("{}", spread(told));
    let directory = node.directory(base);
    if directory.exists() {
        say!("The data in {} is unused: you can delete it.", directory.display());
    }
    Ok(ExitCode::SUCCESS)
}

/// Makes certain of it, by a majority of the coordinators, which would know.
fn is_no_member(cluster: &Cluster, node: &NodeConfig) -> Result<(), String> {
    let id = node.id;
    if is_running(cluster, node) {
        return Err(format!(
            "node {id} is running at {}: stop it first, and wait until `{} status` shows that it \
             is not a member",
            addresses::resp(node),
            me()
        ));
    }
    let seen = match cluster.protocol {
        Protocol::Chain => of_chain(cluster, node)?,
        Protocol::Ring => of_ring(cluster, node)?,
    };
    let Seen { asked, of, member, deciding } = seen;
    if member {
        return Err(format!(
            "node {id} is a member of {}, or about to be one, so it cannot be forgotten. Wait \
             until `{} status` shows that it is not a member, or run `{} replace {id}`",
            cluster.name_of(node.chain),
            me(),
            me()
        ));
    }
    if deciding {
        return Err("the coordinators are deciding a membership change: try again".to_string());
    }
    if asked * 2 <= of {
        return Err(format!(
            "{asked} of {of} coordinators answer, but a majority must confirm that node {id} is \
             not a member: `{} status` shows why the others do not answer",
            me()
        ));
    }
    Ok(())
}

/// What the coordinators know of a node.
struct Seen {
    asked: usize,
    of: usize,
    member: bool,
    deciding: bool,
}

fn of_chain(cluster: &Cluster, node: &NodeConfig) -> Result<Seen, String> {
    let report = Report::of(cluster, &status::ask_each(cluster)?);
    let chain = report.chains.iter().find(|chain| chain.chain == node.chain);
    let place = chain.and_then(|chain| chain.nodes.iter().find(|it| it.node == Some(node.id)));
    let coordinators = chain.map_or(&[][..], |chain| &chain.coordinators);
    Ok(Seen {
        asked: coordinators.iter().filter(|one| one.reachable).count(),
        of: coordinators.len(),
        member: place.is_some_and(|place| place.role.is_in_view()),
        deciding: coordinators.iter().any(|one| one.deciding),
    })
}

fn of_ring(cluster: &Cluster, node: &NodeConfig) -> Result<Seen, String> {
    let answers: Vec<Answer<_>> = status::ask_each(cluster)?;
    let report = status::RingReport::of(cluster, &answers);
    let place = report.nodes.iter().find(|place| place.node == Some(node.id));
    Ok(Seen {
        asked: report.coordinators.iter().filter(|one| one.reachable).count(),
        of: report.coordinators.len(),
        member: place.is_some_and(|place| place.is_in_view() || place.wants_to_join),
        deciding: report.coordinators.iter().any(|one| one.deciding),
    })
}
