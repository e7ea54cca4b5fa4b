//! What the commands share: finding and locking the cluster file, logging in, and output.

pub mod arguments;
pub mod chains;
pub mod claims;
pub mod confirm;
pub mod directories;
pub mod failure;
pub mod file;
mod help;
pub mod identity;
pub mod log;
pub mod login;
pub mod machines;
pub mod members;
pub mod moves;
pub mod network;
pub mod newcomer;
pub mod operations;
#[cfg(feature = "otlp")]
pub mod otlp;
pub mod output;
pub mod plan;
pub mod secret;
pub mod source;
pub mod unoptimized;
pub mod way;
pub mod zones;

pub use chainring_tools::{archive, export as keys, pages, plural};

use chainring::config::KEY_FILE;
use chainring::internal::ClusterFile;
use clap::Args;
use file::{CLUSTER_FILE, find};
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

    /// Says whether a flag names the cluster.
    pub fn is_named(&self) -> bool {
        self.config.is_some() || self.dir.is_some()
    }

    /// Returns the path for a cluster file that may not exist yet: beside the key file.
    pub fn file_beside_key(&self) -> PathBuf {
        let (file, is_named) = (self.file(), self.is_named());
        let has_key = is_named || file.with_file_name(KEY_FILE).exists();
        if has_key { file } else { PathBuf::from(CLUSTER_FILE) }
    }

    /// Reads the cluster file, updated with the membership changes that running nodes know.
    pub fn read(&self) -> Result<ClusterFile, String> {
        members::current(&self.file())
    }
}
