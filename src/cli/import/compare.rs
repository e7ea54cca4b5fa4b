//! `import --compare`: exports both sides, and compares every key, value and deadline.
//!
//! The exports go to `$TMPDIR`, and all names are kept in memory. A stream's idle times and
//! counters are ignored.

use super::backup::Backup;
use super::fit::Contents;
use super::redis_files::Item;
use crate::cli::common::plural::count;
use crate::cli::common::source::Source;
use crate::cli::export::{self, other::Server};
use chainring::config::Protocol;
use chainring::internal::ClusterFile;
use chainring_tools::digests::{Digest, Digests, Name};
use chainring_tools::scan::now;
use std::collections::BTreeMap;
use std::fs::File;

/// How many differences are named.
const NAMED: u64 = 100;

/// By how many ms deadlines may differ if the source only tells times to live, as before Redis 7.
const ESTIMATE: u64 = 1000;

/// Succeeds if both sides could be read whole, and are equal.
pub fn run(source: &Source, cluster: &ClusterFile) -> Result<(), String> {
    let margin = if Server::connect(source.clone())?.is_version_7() { 0 } else { ESTIMATE };
    let (theirs, mut unread) = export::copy(source)?;
    let (ours, more) = export::copy_cluster(cluster)?;
    unread.extend(more);
    // A key lives on at a source whose clock is slow. Estimated deadlines are by the local clock.
    let time = Server::connect(source.clone())?.number("server_time_usec").filter(|_| margin == 0);
    let read_at = now().min(time.map_or(i64::MAX, |time| (time / 1000) as i64));
    let (theirs, ours) = (digests(theirs)?, digests(ours)?);
    let (mut equal, mut different) = (0, 0);
    for name in theirs.keys().chain(ours.keys().filter(|name| !theirs.contains_key(name))) {
        let deadline = |it: &Digest| it.deadline.unwrap_or(i64::MAX);
        let how = match (theirs.get(name), ours.get(name)) {
            (Some(it), None) | (None, Some(it)) if deadline(it) <= read_at => continue,
            (_, None) => "is not in the cluster",
            (None, _) => "is only in the cluster",
            (Some(one), Some(other)) if one.value != other.value => "has another value",
            (Some(one), Some(other))
                if one.deadline.is_some() != other.deadline.is_some()
                    || deadline(one).abs_diff(deadline(other)) > margin =>
            {
                "has another deadline"
            }
            _ => {
                equal += u64::from(name.0.is_some());
                continue;
            }
        };
        different += 1;
        if different <= NAMED {
            let place = name.0.map_or("library".into(), |db| format!("database {db}"));
            let key = String::from_utf8_lossy(&name.1[..name.1.len().min(256)]);
            say!("  {place}: `{}` {how}", key.escape_debug());
        }
    }
    unread.iter().for_each(|what| say!("  {what}"));
    say!("{} equal. Nothing was written.", count(equal, "key is", "keys are"));
    if different > 0 {
        let differ = count(different, "key or library differs", "keys or libraries differ");
        return Err(format!("{differ}. If either side was being written to, pause its writers"));
    }
    unread.is_empty().then_some(()).ok_or("what is listed above could not be compared".into())
}

fn digests(export: File) -> Result<BTreeMap<Name, Digest>, String> {
    let (contents, mut digests) = (&mut Contents::new(Protocol::Chain), Digests::default());
    Backup::of_file("the copy".into(), export, u32::MAX as usize, contents)?.read(&mut |item| {
        match item {
            Item::Key(it) if it.is_cut => {
                return Err(format!("`{}` is too large to be compared", it.key().escape_ascii()));
            }
            Item::Key(command) => digests.add(&command),
            _ => {}
        }
        Ok(())
    })?;
    Ok(digests.finish())
}
