//! Finds the node that `--id` or `--host` names, also if the cluster file is older than that node.

use crate::cli::common::file::{self, base_of};
use crate::cli::common::members::Known;
use crate::cli::common::{Where, directories};
use chainring::config::{Cluster, NodeConfig, Tuning};
use chainring::internal::ClusterFile;
use chainring::members::Members;
use chainring::node::stores;
use clap::Args;
use std::path::Path;

/// Which node of which cluster.
#[derive(Args, Debug)]
pub struct WhichNode {
    #[command(flatten)]
    pub cluster: Where,
    /// The node's `id` in the cluster file.
    #[arg(long, required_unless_present = "host")]
    id: Option<u32>,
    /// Instead of --id: the node whose `udp` address has this host name or IP address.
    #[arg(long, conflicts_with = "id")]
    host: Option<String>,
}

/// A node, and a version of the cluster file that has it.
pub struct Identified {
    pub file: ClusterFile,
    pub node: NodeConfig,
}

impl WhichNode {
    /// Looks for a node with stores on this machine: in the file, then in the lists that nodes have
    /// saved here, then in those of the running nodes. Without one, the file decides.
    pub fn identify(&self, config: &Path) -> Result<Identified, String> {
        let file = file::load(config)?;
        let cluster = file.cluster();
        let base = base_of(config);
        let is_here = |it: &Identified| stores::is_initialised(it.file.cluster(), &it.node, base);
        let in_list = |list: &Members| {
            file.with_members(list).and_then(|file| self.find(file, config)).ok().filter(is_here)
        };
        let in_file = self.find(file.clone(), config);
        let mut list = file.members();
        let mut newer = directories::all(cluster, base);
        newer.retain(|dir| cluster.nodes.iter().all(|node| node.directory(base) != *dir));
        if newer.is_empty() || in_file.is_ok() && self.id.is_some() {
            return in_file;
        }
        // The cluster may never have accepted a node that has not run yet.
        for dir in newer.iter().filter(|dir| stores::were_opened(dir)) {
            Members::load(dir).iter().flatten().for_each(|saved| list.merge(saved));
        }
        if in_file.as_ref().is_ok_and(|it| is_here(it) && !list.has_forgotten(&it.node)) {
            return in_file;
        }
        let asked = || in_list(&Known::ask(config, &file).members);
        in_list(&list).or_else(asked).map_or(in_file, Ok)
    }

    fn find(&self, file: ClusterFile, config: &Path) -> Result<Identified, String> {
        let cluster = file.cluster();
        let node = match &self.host {
            Some(host) => at_host(cluster, file.tuning(), host, config)?,
            None => cluster.node(self.id.unwrap_or(0)).map_err(|error| error.to_string())?,
        };
        Ok(Identified { node: node.clone(), file })
    }
}

fn at_host<'a>(
    cluster: &'a Cluster,
    tuning: &Tuning,
    host: &str,
    config: &Path,
) -> Result<&'a NodeConfig, String> {
    let is_there = |it: &&NodeConfig| tuning.addresses(it).udp.host().eq_ignore_ascii_case(host);
    match cluster.nodes.iter().filter(is_there).collect::<Vec<_>>()[..] {
        [node] => Ok(node),
        [] => Err(format!("{} has no node whose `udp` is at {host}", config.display())),
        _ => Err(format!("{} has several nodes at {host}: give --id", config.display())),
    }
}
