//! `chainring keygen`: makes the key that nodes seal their links with, and exchanges it while they
//! serve.

use crate::cli::common::Where;
use crate::cli::common::file::{base_of, lock};
use crate::cli::me;
use crate::cli::status::{self};
use chainring::config::{Cluster, KEY_FILE, NodeConfig, write_keys};
use chainring_runtime::transport::Key;
use clap::Args;
use std::path::Path;
use std::process::ExitCode;

/// Which cluster's key, and what to do with it.
#[derive(Args, Debug)]
pub struct KeygenArgs {
    /// Drop the old key, when every node has the new one.
    #[arg(long)]
    retire: bool,
    /// With --retire: also if a node does not say that it has the new key. That node hears no other
    /// until it has the file.
    #[arg(long, requires = "retire")]
    yes: bool,
    #[command(flatten)]
    cluster: Where,
}

/// Makes a key, puts a new one before it, or drops the old one.
pub fn run(args: &KeygenArgs) -> Result<ExitCode, String> {
    let (file, cluster) = (args.cluster.file(), args.cluster.read()?);
    let base = base_of(&file);
    let _lock = lock(&file)?;
    if !cluster.sealed {
        return Err(format!(
            "{} says `sealed = false`, so the links of this cluster have no key. To seal them, take that line \
             out, make a key, and start all nodes again",
            file.display()
        ));
    }
    let path = base.join(KEY_FILE);
    let made = if args.retire { Ok(None) } else { cluster.make_key(base) };
    if let Some(name) = made.map_err(|error| error.to_string())? {
        say!("{} holds the cluster's key now, {name}.", path.display());
        say!("Nodes seal what they send to each other with it, and do not start without it.");
    } else {
        let keys = cluster.keys(base).map_err(|error| error.to_string())?;
        if args.retire { retire(args, &cluster, &keys, &path)? } else { renew(&keys, &path)? }
    }
    if cluster.nodes.iter().any(|node| !node.udp.ip().is_loopback()) {
        say!(
            "Copy the file to every machine of the cluster, readable for the user that runs the node alone."
        );
    }
    Ok(ExitCode::SUCCESS)
}

/// A new key before the old one.
fn renew(keys: &[Key], path: &Path) -> Result<(), String> {
    let [old] = keys else {
        return Err(format!(
            "{} holds two keys, so one is being exchanged already. When every machine has that file, drop the old \
             key: `{} keygen --retire`",
            path.display(),
            me()
        ));
    };
    let new = Key::generate().map_err(|error| format!("got no random number: {error}"))?;
    write(path, &[new.clone(), old.clone()])?;
    say!("{} holds a new key, {}, before the old one, {}.", path.display(), new.name(), old.name());
    say!("Nodes that run know it within a second of having the file, and lose nothing meanwhile.");
    say!(
        "`{0} status` says whose keys differ; then `{0} keygen --retire` drops the old one.",
        me()
    );
    Ok(())
}

/// The new key alone.
fn retire(args: &KeygenArgs, cluster: &Cluster, keys: &[Key], path: &Path) -> Result<(), String> {
    let [new, old] = keys else {
        return Err(format!("{} holds one key, and no old one to drop", path.display()));
    };
    let lack: Vec<_> =
        cluster.nodes.iter().filter_map(|node| lacks(cluster, node, &new.name())).collect();
    if !lack.is_empty() && !args.yes {
        return Err(format!(
            "the old key stays, since not every node has the new one, {}: {}. Copy {} to their machines; or say \
             --yes, and these nodes hear no other until they have it",
            new.name(),
            lack.join("; "),
            path.display()
        ));
    }
    write(path, std::slice::from_ref(new))?;
    say!("{} holds {} alone: {} opens nothing any more.", path.display(), new.name(), old.name());
    Ok(())
}

fn write(path: &Path, keys: &[Key]) -> Result<(), String> {
    write_keys(base_of(path), keys).map_err(|error| error.to_string())
}

/// What a node says that does not seal with this key.
fn lacks(cluster: &Cluster, node: &NodeConfig, new: &str) -> Option<String> {
    let id = node.id;
    let answer: Result<String, String> = status::tell(cluster, node, &["STATUS"]);
    let status: serde_json::Value = match answer {
        Ok(text) => serde_json::from_str(&text).unwrap_or_default(),
        Err(why) => return Some(format!("node {id}: {why}")),
    };
    let keys = status["settings"]["key"].as_str().unwrap_or("none");
    (!keys.starts_with(new)).then(|| format!("node {id} has {keys}"))
}
