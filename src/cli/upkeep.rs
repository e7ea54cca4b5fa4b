//! `chainring verify` and `chainring compact`: work on a backup, or on a node that is stopped.
//!
//! `verify` checks every page and row of a node's stores, its journal and its other files. It also
//! writes each store's file `newest`, which records the last commit.
//!
//! The copy that `compact` makes reserves up to 50 % extra, and has at least 64 MiB. It also helps
//! when free pages are too scattered for large values, as they can be even after `FLUSHALL`.

use crate::cli::common::archive::Archive;
use crate::cli::common::claims::{Claims, Evidence};
use crate::cli::common::plural::count;
use bytesize::ByteSize;
use chainring::node::stores::{self, History};
use clap::Args;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// What to check.
#[derive(Args, Debug)]
pub struct VerifyArgs {
    /// A file written by `chainring backup` (`-` is standard input), or the data directory of a
    /// stopped node, such as chainring-data/node-3.
    path: PathBuf,
}

/// Which node to compact.
#[derive(Args, Debug)]
pub struct CompactArgs {
    /// The data directory of a stopped node, such as chainring-data/node-3.
    directory: PathBuf,
}

/// Reads all of a backup or of a node's stores.
pub fn verify(args: &VerifyArgs) -> Result<ExitCode, String> {
    if args.path.is_dir() {
        return verify_node(&args.path);
    }
    let archive = Archive::open(&args.path)?;
    archive.verify_keys()?;
    let keys = archive.manifest.keys;
    say!("{} is intact, and has {}", archive.name, archive.manifest.describe());
    Ok(Claims::one("each key can be read", Evidence::of_input(keys, keys)).exit_code(1))
}

fn verify_node(dir: &Path) -> Result<ExitCode, String> {
    let (found, keys) = stores::verify(dir).map_err(|error| error.to_string())?;
    let (keys, dir) = (count(keys, "key", "keys"), dir.display());
    let upto = |History { last, .. }| format!(", up to log index {last}");
    let upto = found.history.map(upto).unwrap_or_default();
    say!("{dir} is intact, and has {keys} of cluster {}{upto}.", found.cluster);
    let role = if found.is_member { "a member" } else { "not a member" };
    say!("The node is {role} in the newest view that it knows, of epoch {}.", found.epoch);
    if !found.is_whole {
        say!("It was still copying data from other nodes, so keys may be missing or stale.");
    }
    Ok(ExitCode::SUCCESS)
}

/// Shrinks the file of a node's replica.
pub fn compact(args: &CompactArgs) -> Result<ExitCode, String> {
    let (before, after) = stores::compact(&args.directory).map_err(|error| error.to_string())?;
    let (dir, is_smaller) = (args.directory.display(), after < before);
    let [before, after] = [before, after].map(ByteSize::b);
    if is_smaller {
        say!("The store in {dir} has shrunk from {before} to {after}.");
    } else {
        say!("The store in {dir} has no space to give back, and stays at {before}.");
        say!(
            "If you have just deleted keys, let the node run for five minutes and try again. If \
             its disk is nearly full, free other space there."
        );
    }
    say!("Start the node, and wait until `status` says HEALTHY before you stop another one.");
    Ok(ExitCode::SUCCESS)
}
