//! `chainring chains move` and `cancel`.
//!
//! `chains move` with the same options as a running move waits for it, and reports its outcome.
//! With keys of several chains it may be refused instead. `cancel` may still refer to a move that
//! has ended, until the chains have cleaned up. To reverse a move, move the same keys back.

use super::check;
use crate::cli::common::chains::{self, Refusal, command};
use crate::cli::common::moves::{Move, running, settle, status_of_order};
use crate::cli::common::plural::count;
use crate::cli::common::{Where, arguments};
use chainring::config::Cluster;
use chainring_commands::limits::DATABASES;
use chainring_commands::move_state::Mode;
use chainring_commands::shard_map::{PREFIX_BYTES, SLOTS, Selection};
use clap::{ArgGroup, Args};
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use std::time::Duration;

/// Which keys move, and where to.
#[derive(Args, Debug)]
#[command(group = ArgGroup::new("keys")
    .args(["db", "prefix", "slots", "all"]).required(true).multiple(true))]
pub struct MoveArgs {
    /// The chain that is to have the keys.
    #[arg(long, value_name = "CHAIN", value_parser = clap::value_parser!(u32).range(1..))]
    to: u32,
    /// Only keys of this database.
    #[arg(long, value_parser = clap::value_parser!(u8).range(..i64::from(DATABASES)))]
    db: Option<u8>,
    /// Only keys that start with this. It is no pattern.
    #[arg(long, allow_hyphen_values = true)]
    prefix: Option<OsString>,
    /// Only keys in these of Redis's hash slots. Several ranges move one after the other.
    #[arg(long, value_name = "FIRST-LAST", value_parser = slots, value_delimiter = ',')]
    slots: Vec<(u16, u16)>,
    /// All keys.
    #[arg(long, conflicts_with_all = ["db", "prefix", "slots"])]
    all: bool,
    /// Move nothing, and name the commands of clients that the move would split.
    #[arg(long, conflicts_with = "force")]
    check: bool,
    /// Move the keys even if commands of clients then fail.
    #[arg(long)]
    force: bool,
    /// Look for such commands for at least so long. [default: 10 with --check, otherwise 3]
    #[arg(long, value_name = "SECONDS", conflicts_with = "force")]
    #[arg(value_parser = arguments::seconds)]
    watch: Option<u32>,
    #[command(flatten)]
    cluster: Where,
}

fn slots(text: &str) -> Result<(u16, u16), String> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let slots = first.trim().parse().ok().zip(last.trim().parse().ok());
    let slots = slots.filter(|(first, last)| first <= last && *last < SLOTS);
    slots.ok_or_else(|| {
        format!("write a slot or a range, such as 0-8191; the last is {}", SLOTS - 1)
    })
}

/// Moves the keys from each chain that has some.
pub fn run(args: &MoveArgs) -> Result<(), String> {
    let prefix = args.prefix.as_ref().map_or(&[][..], |prefix| prefix.as_bytes());
    if args.prefix.is_some() && !(1..=PREFIX_BYTES).contains(&prefix.len()) {
        return Err(format!("--prefix takes 1 to {PREFIX_BYTES} bytes; --all moves all keys"));
    }
    if prefix.ends_with(b"*") {
        show!("warning: the `*` is part of the prefix, which is no pattern.\n");
    }
    let ranges = if args.slots.is_empty() { &[Selection::ALL.slots] } else { &args.slots[..] };
    let selection =
        |slots: &(u16, u16)| Selection { db: args.db, prefix: prefix.into(), slots: *slots };
    let mut selections = Vec::from_iter(ranges.iter().map(selection));
    let cluster = args.cluster.read()?;
    check_gateways(&cluster, args.to)?;
    // A repeated command goes on with the range that it had reached.
    let (_, status) = status_of_order(&cluster)?;
    selections.sort_by_key(|keys| running(&status).is_none_or(|plan| plan.keys != *keys));
    selections.into_iter().try_for_each(|keys| move_keys(args, &cluster, keys))?;
    if args.check {
        say!(
            "Nothing was moved. A check sees only what clients send meanwhile. After the move, \
             MSET and the order of a pipeline hold only within each chain, and a backup is of one \
             moment only for each chain."
        );
    }
    Ok(())
}

fn move_keys(args: &MoveArgs, cluster: &Cluster, keys: Selection) -> Result<(), String> {
    let (mode, usual) = match (args.check, args.force) {
        (true, _) => (Mode::Check, 10),
        (_, true) => (Mode::Force, 0),
        _ => (Mode::Move, 3),
    };
    let target = args.to - 1;
    let watch = Duration::from_secs(args.watch.unwrap_or(usual).min(86_400).into());
    let (_, status) = status_of_order(cluster)?;
    if let Some(plan) = running(&status).filter(|plan| (&plan.keys, plan.target) != (&keys, target))
    {
        return Err(format!(
            "another move is running, of {} to chain {}: wait for it, or run `chainring chains \
             cancel`",
            plan.keys,
            plan.target + 1
        ));
    }
    let mut sources = status.map.owners(&keys);
    sources.remove(&target);
    if sources.is_empty() {
        say!("Chain {} has {keys} already.", args.to);
    }
    for source in sources {
        let it = Move { keys: keys.clone(), source, target, mode, watch };
        match mode {
            Mode::Check => check::run(cluster, &it, &status.map)?,
            Mode::Move | Mode::Force => carry_out(cluster, &it)?,
        }
    }
    settle(cluster)?;
    if mode == Mode::Check {
        return Ok(());
    }
    if status.is_cluster_mode && !status.map.owners(&Selection::ALL).contains(&target) {
        say!(
            "These are the first slots of chain {}. Running cluster clients must reconnect before \
             they count, scan or flush keys, or they leave that chain out.",
            args.to
        );
    }
    let (_, status) = chains::status(cluster).map_err(Refusal::why)?;
    match status.map.owners(&keys).into_iter().find(|owner| *owner != target) {
        Some(owner) => Err(format!("another move has taken some keys to chain {}", owner + 1)),
        None => Ok(()),
    }
}

/// Runs one move, and says how it went.
pub(super) fn carry_out(cluster: &Cluster, it: &Move) -> Result<(), String> {
    let (progress, keys, source) = (it.run(cluster)?, &it.keys, it.source + 1);
    it.judge(&progress)?;
    say!(
        "Moved {keys} from chain {source} to chain {}: about {}.",
        it.target + 1,
        count(progress.found, "key", "keys")
    );
    Ok(())
}

/// Refuses a move while a running node cannot reach all chains.
pub(super) fn check_gateways(cluster: &Cluster, target: u32) -> Result<(), String> {
    let count = cluster.chains().count() as u32;
    if target > count {
        return Err(format!("there is no chain {target}; `chainring chains add` adds one"));
    }
    chains::await_gateways(cluster).map_err(|why| format!("nothing was moved, because of {why}"))
}

/// Cancels the running move.
pub fn cancel(cluster: &Where) -> Result<(), String> {
    let cluster = cluster.read()?;
    let (node, _) = chains::status(&cluster).map_err(Refusal::why)?;
    let cancelled: Option<u32> =
        chains::ask(&cluster, node, &command("CANCELMOVE")).map_err(Refusal::why)?;
    match cancelled {
        Some(_) => say!("The move is cancelled. Its keys stay where they were."),
        None => say!("No move is running."),
    }
    Ok(())
}
