//! `chainring keygen`: creates the cluster key, and rotates it while nodes run.

use crate::cli::common::Where;
use crate::cli::common::file::{base_of, lock};
use crate::cli::me;
use crate::cli::status::{self};
use chainring::config::{KEY_FILE, NodeConfig, write_keys};
use chainring::internal::ClusterFile;
use chainring_runtime::transport::Key;
use clap::Args;
use std::path::Path;
use std::process::ExitCode;

/// Which cluster's key, and what to do with it.
#[derive(Args, Debug)]
pub struct KeygenArgs {
    /// Finish a key rotation: drop the old key once every node has the new one.
    #[arg(long)]
    retire: bool,
    /// With --retire: continue even if a node has not confirmed the new key. That node is cut off
    /// until it gets the key file.
    #[arg(long, requires = "retire")]
    yes: bool,
    #[command(flatten)]
    cluster: Where,
}

/// Makes a key, puts a new one before it, or drops the old one.
pub fn run(args: &KeygenArgs) -> Result<ExitCode, String> {
    let file = args.cluster.file();
    let base = base_of(&file);
    let _lock = lock(&file)?;
    let cluster = args.cluster.read()?;
    if !cluster.sealed {
        return Err(format!(
            "{} sets `encrypted = false` (or `sealed = false`), so this cluster has no key. To \
             encrypt its traffic, remove that line, run `keygen` again, and restart all nodes",
            file.display()
        ));
    }
    let path = base.join(KEY_FILE);
    let made = if args.retire { Ok(None) } else { cluster.make_key(base) };
    if let Some(name) = made.map_err(|error| error.to_string())? {
        say!("Created {} with the cluster key {name}.", path.display());
        say!("Nodes encrypt their traffic with it, and do not start without it.");
    } else {
        let keys = cluster.keys(base).map_err(|error| error.to_string())?;
        if args.retire { retire(args, &cluster, &keys, &path)? } else { renew(&keys, &path)? }
    }
    if cluster.nodes.iter().any(|node| !node.udp.ip().is_loopback()) {
        say!(
            "Copy the file to every machine of the cluster, readable only by the user that runs \
             the node."
        );
    }
    Ok(ExitCode::SUCCESS)
}

/// Starts a rotation: writes a new key in front of the old one.
fn renew(keys: &[Key], path: &Path) -> Result<(), String> {
    let [old] = keys else {
        return Err(format!(
            "{} holds two keys, so a key rotation is already in progress. When every machine has \
             that file, drop the old key: `{} keygen --retire`",
            path.display(),
            me()
        ));
    };
    let new =
        Key::generate().map_err(|error| format!("cannot generate a random number: {error}"))?;
    write(path, &[new.clone(), old.clone()])?;
    say!("{} holds a new key, {}, before the old one, {}.", path.display(), new.name(), old.name());
    say!("Running nodes pick up the file within a second, without interruption.");
    say!(
        "`{0} status` shows which nodes lack the new key; then `{0} keygen --retire` drops the \
         old one.",
        me()
    );
    Ok(())
}

/// Ends a rotation: keeps only the new key.
fn retire(
    args: &KeygenArgs,
    cluster: &ClusterFile,
    keys: &[Key],
    path: &Path,
) -> Result<(), String> {
    let [new, old] = keys else {
        return Err(format!("{} holds one key, and no old one to drop", path.display()));
    };
    let lack: Vec<_> =
        cluster.nodes.iter().filter_map(|node| lacks(cluster, node, &new.name())).collect();
    if !lack.is_empty() && !args.yes {
        return Err(format!(
            "the old key was kept, because not every node has the new one, {}: {}. Copy {} to \
             their machines; or pass --yes, which cuts these nodes off until they have it",
            new.name(),
            lack.join("; "),
            path.display()
        ));
    }
    write(path, std::slice::from_ref(new))?;
    say!("{} holds only {}; the old key {} is retired.", path.display(), new.name(), old.name());
    Ok(())
}

fn write(path: &Path, keys: &[Key]) -> Result<(), String> {
    write_keys(base_of(path), keys).map_err(|error| error.to_string())
}

/// Returns a message if a node does not encrypt with the key `new` yet.
fn lacks(cluster: &ClusterFile, node: &NodeConfig, new: &str) -> Option<String> {
    let id = node.id;
    let answer: Result<String, String> = status::tell(cluster, node, &["STATUS"]);
    let status: serde_json::Value = match answer {
        Ok(text) => serde_json::from_str(&text).unwrap_or_default(),
        Err(why) => return Some(format!("node {id}: {why}")),
    };
    let keys = status["settings"]["key"].as_str().unwrap_or("none");
    (!keys.starts_with(new)).then(|| format!("node {id} has {keys}"))
}
