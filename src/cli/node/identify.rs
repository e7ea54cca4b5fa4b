//! Finds the node that `--id` or `--host` names, also if the cluster file is older than that node.

use crate::cli::common::file::{self, base_of, explain};
use crate::cli::common::members::Known;
use crate::cli::common::{Where, directories};
use chainring::config::{Cluster, NodeConfig, Tuning};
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
    pub cluster: Cluster,
    pub tuning: Tuning,
    pub node: NodeConfig,
}

impl WhichNode {
    /// Looks for a node with stores on this machine: in the file, then in the lists that nodes have
    /// saved here, then in those of the running nodes. Without one, the file decides.
    pub fn identify(&self, config: &Path) -> Result<Identified, String> {
        let ((text, cluster), base) = (file::read_text(config)?, base_of(config));
        let is_here = |it: &Identified| stores::is_initialised(&it.cluster, &it.node, base);
        let in_list = |list: &Members| {
            list.apply(&text).and_then(|text| self.find(&text, config)).ok().filter(is_here)
        };
        let (in_file, mut list) = (self.find(&text, config), Members::of_file(&text)?);
        let mut newer = directories::all(&cluster, base);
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
        let asked = || in_list(&Known::ask(config, &text).ok()?.members);
        in_list(&list).or_else(asked).map_or(in_file, Ok)
    }

    fn find(&self, text: &str, config: &Path) -> Result<Identified, String> {
        let cluster = file::parse(text, config)?;
        let tuning = Tuning::parse(text).map_err(|error| explain(&error, config))?;
        let node = match &self.host {
            Some(host) => at_host(&cluster, &tuning, host, config)?,
            None => cluster.node(self.id.unwrap_or(0)).map_err(|error| error.to_string())?,
        };
        Ok(Identified { node: node.clone(), cluster, tuning })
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
