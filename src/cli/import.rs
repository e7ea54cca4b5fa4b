//! `chainring import`: writes the keys of a file into a running cluster.

mod backup;
mod fit;
pub mod restore;
mod staging;
mod writes;

use crate::cli::common::pages::{PATIENCE, explain, page};
use crate::cli::common::plural::count;
use crate::cli::common::{Where, way};
use backup::Backup;
use chainring_client::Connection;
use clap::Args;
use fit::Contents;
use redis::RedisResult;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitCode;
use writes::{Name, Writes};

/// What to import, and where.
#[derive(Args, Debug)]
pub struct ImportArgs {
    /// A file written by `chainring export`, plain or gzipped; `-` is standard input.
    file: PathBuf,
    #[command(flatten)]
    cluster: Where,
    /// Import even if the cluster is not empty, overwriting keys with the same names.
    #[arg(long)]
    replace: bool,
    /// Import even if the cluster cannot hold all of the file. It then gets databases 0 to 15, and
    /// a ring only their strings.
    #[arg(long)]
    partial: bool,
}

/// How often a collection is begun at the most.
const PASSES: usize = 10;

/// Looks at the whole file first, and then writes each of its keys.
pub fn run(args: &ImportArgs) -> Result<ExitCode, String> {
    let cluster = args.cluster.read()?;
    let mut contents = Contents::new(cluster.protocol);
    let mut backup = Backup::check(&args.file, |command| contents.add(command))?;
    if let Some(misfits) = contents.misfits() {
        if !args.partial {
            return Err(format!("nothing was imported: {misfits}. {}", contents.remedy()));
        }
        show!("Not all is imported: {misfits}.\n");
    }
    let mut connection = way::connect_to_any(&cluster, PATIENCE)?;
    let mut has_keys = || has_keys(&mut connection, &contents.databases);
    if !args.replace && has_keys().map_err(|error| explain(&error))? {
        return Err(
            "the cluster has keys, and those with the same names would be overwritten: pass \
             --replace to allow that"
                .to_string(),
        );
    }
    let mut writes = Writes::new(cluster, connection);
    write(&mut backup, &contents, &mut writes)?;
    let (refused, of) = (writes.refused(), &backup.name);
    let written = contents.keys.saturating_sub(refused);
    say!(
        "{} in the cluster.",
        count(written, &format!("key of {of} is"), &format!("keys of {of} are"))
    );
    if refused > 0 {
        return Err(count(refused, "key was", "keys were") + " refused, and not imported");
    }
    Ok(ExitCode::SUCCESS)
}

/// Writes all keys, and then again those that a failure in the cluster has interrupted.
fn write(backup: &mut Backup, contents: &Contents, writes: &mut Writes) -> Result<(), String> {
    let mut only: Option<BTreeSet<Name>> = None;
    for _ in 0..PASSES {
        backup.read(|command| {
            let is_wanted = only.as_ref().is_none_or(|only| only.contains(&command.name()));
            contents.fitted(command).filter(|_| is_wanted).map_or(Ok(()), |it| writes.take(it))
        })?;
        if only.insert(writes.end_pass()?).is_empty() {
            return Ok(());
        }
    }
    Err("the cluster keeps failing in the middle of collections, so some are missing: check its \
         status, and import the file again with --replace"
        .to_string())
}

fn has_keys(connection: &mut Connection, databases: &BTreeSet<u32>) -> RedisResult<bool> {
    for db in databases {
        redis::cmd("SELECT").arg(db).exec(connection)?;
        let mut cursor = Some(0);
        while let Some(at) = cursor {
            let (next, keys) = page(connection, at)?;
            if !keys.is_empty() {
                return Ok(true);
            }
            cursor = (next != 0).then_some(next);
        }
    }
    Ok(false)
}
