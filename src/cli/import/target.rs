//! Applies the commands of a log to a cluster's chains exactly once, through `IMPORT`.
//!
//! A chain's position is a random number and the ID of the log from which it has its keys. Then
//! follows the rest of a [`Place`] if the import can be resumed there, or `complete`.

use super::backup::Backup;
use super::fit::Contents;
use super::logged::{empties, keys, part_width, replace_libraries};
use super::progress::Progress;
use super::redis_files::Item;
use super::replica::Place;
use crate::cli::common::keys::DATABASES;
use crate::cli::common::pages::{PATIENCE, PAUSE};
use crate::cli::common::plural::count;
use crate::cli::common::way;
use chainring::config::Cluster;
use chainring_client::Connection;
use chainring_commands::Placement;
use chainring_tools::log::{self, Logged};
use redis::{ConnectionLike, FromRedisValue, RedisError, RedisResult};
use std::time::Instant;

/// Size of a full batch. Each argument counts its length plus `WORD_BYTES`.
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

impl Chain {
    /// Returns the ID of the log from which the chain has imported, which is empty if it has not.
    fn log_id(&self) -> &str {
        self.position.split(' ').nth(1).unwrap_or_default()
    }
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
            (chain.can_resume && Place::parse(place).is_some()).then(|| place.to_string())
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

    /// Says whether all keys are from an earlier import of the same log.
    pub fn has_only_imported(&self) -> bool {
        let log_id = self.log_id.as_deref();
        self.chains.iter().all(|chain| Some(chain.log_id()) == log_id) && self.is_untouched()
    }

    /// Says whether all keys are from an earlier import of any log.
    pub fn is_untouched(&self) -> bool {
        self.chains.iter().all(|chain| !chain.log_id().is_empty() && !chain.has_other_data)
    }

    /// Starts an import. Unless it `keeps` the cluster's keys, it deletes those of an earlier one.
    pub fn begin(&mut self, keeps: bool) -> Result<(), String> {
        let (clears, mode) =
            (!keeps && self.has_only_imported(), if keeps { "SHARED" } else { "EXCLUSIVE" });
        let log_id = self.log_id.clone().unwrap_or("file".into());
        for at in 0..self.chains.len() {
            self.advance::<()>(at, &["BEGIN", mode], &log_id, &[]).map_err(explain)?;
        }
        if !clears {
            return Ok(());
        }
        if self.advance_all("LOCK", "")? > 0 {
            self.advance_all("UNLOCK", "")?;
            return Err("a client has just written to the cluster: run this command again".into());
        }
        say!("Deleting the keys of the earlier import, which cannot be resumed.");
        while self.advance_all("CLEAR", "")? > 0 {}
        self.add(Logged { db: 0, words: vec!["FUNCTION".into(), "FLUSH".into()], is_cut: false });
        self.apply_all("", 0)?;
        self.advance_all("UNLOCK", "").map(drop)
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
                Item::Logged(mut command) => {
                    done += 1;
                    replace_libraries(&mut command);
                    self.add(command);
                }
                Item::LeftOut(..) => self.count_left_out(),
                Item::Key(it) if it.db >= DATABASES && it.is_first() => self.count_left_out(),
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

    /// Has the cluster count a failure, so that an import that is resumed knows of it.
    fn count_left_out(&mut self) {
        self.bytes += WORD_BYTES;
        self.chains[0].batch.push(Logged { db: 0, words: Vec::new(), is_cut: true });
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
        let width = part_width(&command).unwrap_or(usize::MAX);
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
        if self.chains.len() == 1 || !self.chains[0].batch.iter().any(empties) {
            return self.apply_all(place, time);
        }
        // Flush all chains or none. Each knows only whether it has keys from elsewhere itself, so
        // ask all first.
        if self.advance_all("LOCK", "")? > 0 {
            self.name("a command on whole databases: the cluster has other data");
            let all = self.chains.iter_mut().flat_map(|chain| &mut chain.batch);
            all.for_each(|command| command.is_cut |= empties(command));
        }
        self.apply_all("", time)?;
        self.advance_all("UNLOCK", place).map(drop)
    }

    fn apply_all(&mut self, place: &str, time: i64) -> Result<(), String> {
        self.bytes = 0;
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

    /// Sends a subcommand to each chain, and returns the sum of the replies.
    fn advance_all(&mut self, name: &str, place: &str) -> Result<u64, String> {
        let chains = 0..self.chains.len();
        chains.map(|at| self.advance::<u64>(at, &[name], place, &[]).map_err(explain)).sum()
    }

    /// Sends a subcommand that moves a chain to a new position. Without a `place`, the import
    /// cannot be resumed there.
    fn advance<T: FromRedisValue>(
        &mut self,
        at: usize,
        words: &[&str],
        place: &str,
        batch: &[Logged],
    ) -> RedisResult<T> {
        let (key, from) = (self.chains[at].key.clone(), self.chains[at].position.clone());
        let place = if place.is_empty() { self.chains[at].log_id() } else { place };
        let to = format!("{:x} {place}", fastrand::u64(..));
        let reply =
            self.ask(&[&["IMPORT", words[0], &key, &from, &to], &words[1..]].concat(), batch)?;
        self.chains[at].position = to;
        Ok(reply)
    }

    /// Returns a sentence about the keys and commands that were not applied, if there are any.
    pub fn failures(&mut self) -> Result<Option<String>, String> {
        let mut failures = 0;
        for key in Vec::from_iter(self.chains.iter().map(|chain| chain.key.clone())) {
            let state: ((), (), (), u64) =
                self.ask(&["IMPORT", "STATE", &key], &[]).map_err(explain)?;
            failures += state.3;
        }
        let were = count(failures, "key or command was", "keys or commands were");
        Ok((failures > 0).then(|| format!("{were} left out since this import first began")))
    }

    /// Ends the import, so that keys expire by the cluster's clock again. Returns an error if any
    /// command failed, unless `partial` is set.
    pub fn end(&mut self, is_complete: bool, partial: bool) -> Result<(), String> {
        let failures = self.failures()?;
        // Keep a `complete` position: if this import never began, it may be that of another source.
        for at in 0..self.chains.len() {
            if !self.chains[at].position.ends_with(" complete") {
                let complete = format!("{} complete", self.chains[at].log_id());
                let place = if is_complete { &complete } else { "" };
                self.advance::<()>(at, &["END"], place, &[]).map_err(explain)?;
            }
        }
        match failures {
            Some(failures) if !partial => {
                return Err(failures + ", so the cluster differs from the source");
            }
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
