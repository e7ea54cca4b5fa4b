//! `chainring chains move` and `cancel`.
//!
//! `chains move` with the same options as a running move waits for it, and reports its outcome.
//! `cancel` may still refer to a move that has ended, until the chains have cleaned up. To reverse
//! a move, move the same keys back.

use super::check;
use crate::cli::common::chains::{self, Refusal, command};
use crate::cli::common::moves;
use crate::cli::common::plural::count;
use crate::cli::common::{Where, arguments};
use chainring::internal::ClusterFile;
use chainring_commands::internal::task::{Done, MAX_SELECTIONS, Sources, Wish};
use chainring_commands::limits::DATABASES;
use chainring_commands::move_state::Mode;
use chainring_commands::shard_map::{PREFIX_BYTES, SLOTS, Selection};
use clap::{ArgGroup, Args};
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;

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
    let selections = Vec::from_iter(ranges.iter().map(selection));
    let cluster = args.cluster.read()?;
    check_gateways(&cluster, args.to)?;
    let (mode, usual) = match (args.check, args.force) {
        (true, _) => (Mode::Check, 10),
        (_, true) => (Mode::Force, 0),
        _ => (Mode::Move, 3),
    };
    let watch_ms = args.watch.unwrap_or(usual).min(86_400) * 1000;
    // A repeated command begins with the task that it had reached, and so joins that.
    let (_, status) = chains::status(&cluster).map_err(Refusal::why)?;
    let mut tasks = Vec::from_iter(selections.chunks(if args.check { 1 } else { MAX_SELECTIONS }));
    tasks.sort_by_key(|keys| moves::ordered(&status).is_none_or(|plan| !keys.contains(&plan.keys)));
    for keys in tasks.into_iter().map(<[_]>::to_vec) {
        let wish = Wish { keys, sources: Sources::All, target: args.to - 1, mode, watch_ms };
        if args.check { check::run(&cluster, &wish)? } else { move_keys(&cluster, &wish)? }
    }
    if args.check {
        say!(
            "Nothing was moved. A check sees only what clients send meanwhile. After the move, \
             MSET and the order of a pipeline hold only within each chain, and a backup is of one \
             moment only for each chain."
        );
    }
    Ok(())
}

fn move_keys(cluster: &ClusterFile, wish: &Wish) -> Result<(), String> {
    let to = wish.target + 1;
    let (_, before) = chains::status(cluster).map_err(Refusal::why)?;
    let mut unmoved = Vec::from_iter(wish.keys.iter().map(Some));
    moves::run(cluster, wish, |done| {
        say_moved(wish, done);
        unmoved.get_mut(done.keys as usize).map(Option::take);
    })?;
    unmoved.iter().flatten().for_each(|keys| say!("Chain {to} has {keys} already."));
    if before.is_cluster_mode && !before.map.owners(&Selection::ALL).contains(&wish.target) {
        say!(
            "These are the first slots of chain {to}. Running cluster clients must reconnect \
             before they count, scan or flush keys, or they leave that chain out."
        );
    }
    let (_, after) = chains::status(cluster).map_err(Refusal::why)?;
    let mut owners = wish.keys.iter().flat_map(|keys| after.map.owners(keys));
    match owners.find(|owner| *owner != wish.target) {
        Some(owner) => Err(format!("another move has taken some keys to chain {}", owner + 1)),
        None => Ok(()),
    }
}

/// Reports one move of a task.
pub(super) fn say_moved(wish: &Wish, Done { keys, source, found }: Done) {
    if let Some(keys) = wish.keys.get(keys as usize) {
        let found = count(found, "key", "keys");
        say!("Moved {keys} from chain {} to chain {}: about {found}.", source + 1, wish.target + 1);
    }
}

/// Refuses a move while a running node cannot reach all chains.
pub(super) fn check_gateways(cluster: &ClusterFile, target: u32) -> Result<(), String> {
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
        Some(0) => say!(
            "The command is cancelled before its next step. Keys that it has moved stay in their \
             new chain: see `chainring chains`."
        ),
        Some(_) => say!(
            "The move is cancelled. Its keys stay where they were. Moves that its command has \
             reported are not undone."
        ),
        None => say!("No move is running."),
    }
    Ok(())
}
