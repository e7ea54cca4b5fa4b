//! Applies the commands of a log to a cluster's chains exactly once, through `IMPORT`.
//!
//! A chain's position is a random number, and then the place in the source's log if the import can
//! be resumed there, or `complete` and the log's ID.

use super::backup::Backup;
use super::fit::Contents;
use super::progress::Progress;
use super::redis_files::Item;
use crate::cli::common::pages::{PATIENCE, PAUSE};
use crate::cli::common::plural::count;
use crate::cli::common::way;
use chainring::config::Cluster;
use chainring_client::Connection;
use chainring_commands::Placement;
use chainring_tools::log::{self, Logged};
use redis::{ConnectionLike, FromRedisValue, RedisError, RedisResult};
use std::time::Instant;

/// A batch is full with this many bytes, of which each word adds `WORD_BYTES` to its own.
const BATCH_BYTES: usize = 256 << 10;
const WORD_BYTES: usize = 32;

/// How many failed commands are named.
const NAMED: usize = 100;

/// The error of an import that cannot go on, but may start again.
pub const LAPSED: &str = "the cluster was flushed, or the import has paused for over a minute";

#[derive(Default)]
struct Chain {
    /// A key that the cluster sends to this chain.
    key: String,
    position: String,
    can_resume: bool,
    has_other_data: bool,
    batch: Vec<Logged>,
}

pub struct Target {
    cluster: Cluster,
    connection: Connection,
    placement: Placement,
    chains: Vec<Chain>,
    bytes: usize,
    named: usize,
    /// The ID of the source's log, if it is a server.
    pub log_id: Option<String>,
}

impl Target {
    pub fn connect(cluster: Cluster, hash_tags: bool) -> Result<Self, String> {
        let placement = Placement { chains: cluster.chains().count() as u32, hash_tags };
        let chains = (0..placement.chains).flat_map(|chain| {
            let mut keys = (0..u32::MAX).map(|number| number.to_string());
            let key = keys.find(|key| placement.place(key.as_bytes()) == chain)?;
            Some(Chain { key, ..Chain::default() })
        });
        let (chains, connection) = (chains.collect(), way::connect_to_any(&cluster, PATIENCE)?);
        let mut target =
            Target { cluster, connection, placement, chains, bytes: 0, named: 0, log_id: None };
        target.read_state().map(|()| target)
    }

    /// Asks the chains how far they are, and drops what was not sent.
    pub fn read_state(&mut self) -> Result<(), String> {
        for at in 0..self.chains.len() {
            let key = std::mem::take(&mut self.chains[at].key);
            let (position, can_resume, has_other_data, ()) =
                self.ask(&["IMPORT", "STATE", &key], &[]).map_err(explain)?;
            self.chains[at] =
                Chain { key, position, can_resume, has_other_data, batch: Vec::new() };
        }
        Ok(())
    }

    /// Takes over an import that can be resumed, and returns its place. A batch that an earlier
    /// process has sent has no effect afterwards.
    pub fn take_over(&mut self) -> Result<Option<String>, String> {
        let place = |chain: &Chain| {
            let (_, place) = chain.position.split_once(' ')?;
            (chain.can_resume && !place.is_empty()).then(|| place.to_string())
        };
        let mut attempts = 0..3;
        loop {
            self.read_state()?;
            let is_common =
                |it: &String| self.chains.iter().all(|at| place(at).as_ref() == Some(it));
            let Some(place) = place(&self.chains[0]).filter(is_common) else { return Ok(None) };
            match self.send(&place, 0) {
                Err(_) if attempts.next().is_some() => {}
                sent => return sent.map(|()| Some(place)),
            }
        }
    }

    /// Says whether all keys are from an earlier import that is incomplete, or of the same log.
    pub fn has_only_imported(&self) -> bool {
        self.chains.iter().all(|chain| {
            let complete = chain.position.split_once(" complete ");
            let is_same = complete.is_none_or(|(_, id)| Some(id) == self.log_id.as_deref());
            is_same && !chain.position.is_empty() && !chain.has_other_data
        })
    }

    /// Starts an import. Unless it `keeps` the cluster's keys, it deletes those of an earlier one.
    pub fn begin(&mut self, keeps: bool) -> Result<(), String> {
        let (chains, mode) = (0..self.chains.len(), if keeps { "SHARED" } else { "EXCLUSIVE" });
        if !keeps && self.log_id.is_some() && self.has_only_imported() {
            say!("Deleting the keys of the earlier import, which cannot be resumed.");
            for at in chains.clone() {
                while self.advance::<u64>(at, &["CLEAR"], "", &[]).map_err(explain)? > 0 {}
            }
        }
        chains
            .into_iter()
            .try_for_each(|at| self.advance(at, &["BEGIN", mode], "", &[]))
            .map_err(explain)
    }

    /// Applies all of a file. It stops if `goes_on` fails.
    pub fn load(
        &mut self,
        file: &mut Backup,
        contents: &Contents,
        goes_on: &dyn Fn() -> Result<(), String>,
    ) -> Result<(), String> {
        let (mut progress, mut done, mut cut) = (Progress::new(), 0, None);
        file.read(&mut |item| {
            match item {
                Item::Logged(command) => {
                    done += 1;
                    self.add(command);
                }
                Item::Key(command) if cut != Some(command.number) => {
                    let Some(it) = contents.fitted(command) else { return Ok(()) };
                    done += u64::from(it.is_first());
                    if it.is_cut {
                        cut = Some(it.number);
                        self.delete(it.db, it.key());
                    }
                    self.add(Logged { db: it.db, words: it.words, is_cut: it.is_cut });
                }
                _ => {}
            }
            if self.batches() > 0 {
                goes_on().and_then(|()| self.send("", 0))?;
                let all = (contents.keys + contents.logged).max(done).max(1);
                progress.show(|| format!("{} % loaded", done * 100 / all));
            }
            Ok(())
        })?;
        self.send("", 0)
    }

    pub fn delete(&mut self, db: u32, key: &[u8]) {
        self.add(Logged { db, words: vec!["DEL".into(), key.into()], is_cut: false });
    }

    /// Adds a command to the batch of each chain that it concerns.
    pub fn add(&mut self, command: Logged) {
        if command.is_cut {
            self.name(&format!(
                "{}: a value is longer than `value-size` in [limits]",
                start(&command)
            ));
        }
        self.bytes += command.words.iter().map(|word| word.len() + WORD_BYTES).sum::<usize>();
        if self.chains.len() == 1 || command.is_cut {
            return self.chains[0].batch.push(command);
        }
        let (name, arguments) = command.words.split_at(1);
        let width = match &name[0][..] {
            b"DEL" | b"UNLINK" => 1,
            b"MSET" | b"MSETNX" => 2,
            _ => usize::MAX,
        };
        for part in arguments.chunks(width).chain(arguments.is_empty().then_some(arguments)) {
            let part = || Logged { words: [name, part].concat(), ..command };
            match keys(&part()).first() {
                Some(key) => self.chains[self.placement.place(key) as usize].batch.push(part()),
                None => self.chains.iter_mut().for_each(|chain| chain.batch.push(part())),
            }
        }
    }

    /// Returns how many full batches the commands that wait would make.
    pub fn batches(&self) -> usize {
        self.bytes / BATCH_BYTES
    }

    /// Applies the commands that wait. They end at `place` in the log, and include all that the
    /// source has written before `time`.
    pub fn send(&mut self, place: &str, time: i64) -> Result<(), String> {
        self.bytes = 0;
        // A chain refuses these only if it has other data itself.
        let empties =
            |it: &Logged| matches!(&it.words[0][..], b"FLUSHALL" | b"FLUSHDB" | b"SWAPDB");
        if self.chains.len() > 1 && self.chains[0].batch.iter().any(empties) && self.totals()?.0 {
            self.name("a command on whole databases: the cluster has other data");
            let all = self.chains.iter_mut().flat_map(|chain| &mut chain.batch);
            all.for_each(|command| command.is_cut |= empties(command));
        }
        (0..self.chains.len()).try_for_each(|at| {
            let mut batch = std::mem::take(&mut self.chains[at].batch);
            self.apply(at, &mut batch, place, time)
        })
    }

    /// Applies a batch, in halves if it exceeds a limit.
    fn apply(
        &mut self,
        at: usize,
        batch: &mut [Logged],
        place: &str,
        time: i64,
    ) -> Result<(), String> {
        match (self.advance::<Vec<String>>(at, &["APPLY", &time.to_string()], place, batch), batch)
        {
            (Ok(errors), _) => errors.iter().for_each(|error| self.name(error)),
            (Err(error), _) if error.code() != Some("ERR") => return Err(explain(error)),
            (Err(error), [] | [Logged { is_cut: true, .. }]) => return Err(explain(error)),
            (Err(error), batch @ [_]) => {
                self.name(&format!("{}: {}", start(&batch[0]), error.detail().unwrap_or("")));
                batch[0].is_cut = true;
                self.apply(at, batch, place, time)?;
            }
            (Err(_), batch) => {
                let (first, second) = batch.split_at_mut(batch.len() / 2);
                self.apply(at, first, "", 0)?;
                self.apply(at, second, place, time)?;
            }
        }
        Ok(())
    }

    /// Sends a subcommand that moves a chain to a new position.
    fn advance<T: FromRedisValue>(
        &mut self,
        at: usize,
        words: &[&str],
        place: &str,
        batch: &[Logged],
    ) -> RedisResult<T> {
        let (key, from) = (self.chains[at].key.clone(), self.chains[at].position.clone());
        let to = format!("{:x} {place}", fastrand::u64(..));
        let reply =
            self.ask(&[&["IMPORT", words[0], &key, &from, &to], &words[1..]].concat(), batch)?;
        self.chains[at].position = to;
        Ok(reply)
    }

    /// Asks whether any chain has other data, and how many commands have failed.
    fn totals(&mut self) -> Result<(bool, u64), String> {
        let keys = Vec::from_iter(self.chains.iter().map(|chain| chain.key.clone()));
        keys.iter().try_fold((false, 0), |(has_other_data, failures), key| {
            let state: ((), (), bool, u64) =
                self.ask(&["IMPORT", "STATE", key], &[]).map_err(explain)?;
            Ok((has_other_data || state.2, failures + state.3))
        })
    }

    /// Returns a sentence about the commands that have failed, if there are any.
    pub fn failures(&mut self) -> Result<Option<String>, String> {
        let (_, failures) = self.totals()?;
        let have = count(failures, "command has", "commands have");
        Ok((failures > 0)
            .then(|| format!("{have} failed, so the keys named earlier differ from the source")))
    }

    /// Lets keys expire by the cluster's clock again. It fails if a command has, unless a `partial`
    /// import is wanted.
    pub fn end(&mut self, is_complete: bool, partial: bool) -> Result<(), String> {
        let failures = self.failures()?;
        let complete = format!("complete {}", self.log_id.as_deref().unwrap_or("file"));
        // One that has not begun here may be another server's complete import.
        for at in 0..self.chains.len() {
            if !self.chains[at].position.contains(" complete ") {
                let place = if is_complete { &complete } else { "" };
                self.advance::<()>(at, &["END"], place, &[]).map_err(explain)?;
            }
        }
        match failures {
            Some(failures) if !partial => return Err(failures),
            Some(failures) => show!("Not all is imported: {failures}.\n"),
            None => {}
        }
        Ok(())
    }

    /// Sends a command until its outcome is known. Each of them is safe to repeat.
    fn ask<T: FromRedisValue>(&mut self, start: &[&str], batch: &[Logged]) -> RedisResult<T> {
        let (packed, began) = (log::pack(start, batch), Instant::now());
        loop {
            match self.connection.req_packed_command(&packed).and_then(|it| it.extract_error()) {
                Ok(reply) => return Ok(redis::from_redis_value(reply)?),
                Err(error) if began.elapsed() > 2 * PATIENCE => return Err(error),
                Err(error) if matches!(error.code(), None | Some("TRYAGAIN" | "UNKNOWN")) => {}
                Err(error) => return Err(error),
            }
            std::thread::sleep(PAUSE);
            if let Ok(connection) = way::connect_to_any(&self.cluster, PATIENCE) {
                self.connection = connection;
            }
        }
    }

    fn name(&mut self, failure: &str) {
        self.named += 1;
        if self.named <= NAMED {
            show!("Not applied: {}\n", failure.replace(char::is_control, "\u{fffd}"));
        }
    }
}

/// Returns the keys that a command names.
pub fn keys(command: &Logged) -> Vec<&[u8]> {
    let words: Vec<_> = command.words.iter().map(Vec::as_slice).collect();
    let spec = chainring_commands::lookup(words[0]).and_then(|spec| spec.resolve(&words).ok());
    spec.into_iter().flat_map(|spec| spec.keys(&words)).map(|at| words[at]).collect()
}

/// Shows a command's name and first argument.
fn start(command: &Logged) -> String {
    let words = command.words.iter().take(2).map(|word| &word[..word.len().min(128)]);
    String::from_utf8_lossy(&words.collect::<Vec<_>>().join(&b' ')).into()
}

fn explain(error: RedisError) -> String {
    match (error.code(), error.detail().unwrap_or_default()) {
        (Some("LAPSED"), _) => LAPSED.into(),
        (Some("BUSY"), why) => format!("{why}: run only one at a time"),
        (Some("NOPERM"), _) => {
            "--follow and append-only files need a user of the cluster with the \
            permissions `admin`, `read` and `write`, and no key patterns"
                .into()
        }
        (_, why) if why.starts_with("unknown command") => {
            "upgrade all nodes to this version first".into()
        }
        _ => format!(
            "the cluster does not take the import: {error}. Remove the cause, and run this command again"
        ),
    }
}
