//! What the commands share: finding and locking the cluster file, logging in, and output.

pub mod archive;
pub mod arguments;
pub mod failure;
pub mod file;
mod help;
pub mod identity;
pub mod keys;
pub mod log;
pub mod login;
pub mod output;
pub mod pages;
pub mod plan;
pub mod plural;
pub mod secret;
pub mod way;

use chainring::config::Cluster;
use clap::Args;
use file::{find, read};
use std::path::PathBuf;

/// Which cluster.
#[derive(Args, Debug)]
pub struct Where {
    /// The cluster file. [default: cluster.toml in --dir]
    #[arg(long, value_name = "FILE", conflicts_with = "dir")]
    config: Option<PathBuf>,
    /// The directory that contains cluster.toml. [default: chainring-data, or the working directory
    /// if only that has a cluster.toml]
    #[arg(long)]
    dir: Option<PathBuf>,
}

impl Where {
    /// The cluster file.
    pub fn file(&self) -> PathBuf {
        find(self.config.as_deref(), self.dir.as_deref())
    }

    /// What is in it.
    pub fn read(&self) -> Result<Cluster, String> {
        read(&self.file())
    }
}
