//! Applies the commands of a log to a cluster's chains exactly once, through `IMPORT`.

use super::backup::Backup;
use super::fit::Contents;
use super::logged::{empties, keys, part_width, replace_libraries};
use super::progress::Progress;
use super::redis_files::Item;
use super::replica::Place;
use crate::cli::common::keys::DATABASES;
use crate::cli::common::pages::{PATIENCE, PAUSE, is_node_failure};
use crate::cli::common::plural::count;
use crate::cli::common::way;
use chainring::internal::ClusterFile;
use chainring_client::Connection;
use chainring_commands::import_state::plan::{self, History, Load};
use chainring_commands::import_state::{COMPLETE, ImportState};
use chainring_commands::internal::{imported_offset, loading_place};
use chainring_commands::shard_map::ShardMap;
use chainring_tools::log::{self, Logged};
use chainring_tools::sorter;
use redis::{ConnectionLike, FromRedisValue, RedisError, RedisResult};
use std::time::Instant;

/// Size of a full batch. Each argument counts its length plus `WORD_BYTES`.
const BATCH_BYTES: usize = 256 << 10;
const WORD_BYTES: usize = 32;

/// How many failed commands are named.
const NAMED: usize = 100;

/// The error of an import that cannot go on, but may start again.
pub const LAPSED: &str = "the cluster was flushed, or has expired a key during a pause";

const OLD_LEVEL: &str = "the cluster is below feature level 3: upgrade and start all nodes, or \
    use the importer of 0.1.9";

/// What to do when both the source's clients and the cluster's have written.
const TWO_WRITERS: &str = "The import has ended, and the clients' writes stay. If they use the \
    cluster now, run `import --abandon`; `import --compare` names what differs. To start again, \
    run FLUSHALL and FUNCTION FLUSH on the cluster";

#[derive(Default)]
struct Chain {
    /// A key that the cluster sends to this chain, and its database.
    key: String,
    db: u8,
    /// As last read, with the position that this process has stored since.
    state: ImportState,
    batch: Vec<Logged>,
}

/// The sums of what the chains report.
#[derive(Default)]
pub struct Totals {
    /// The cluster's time in ms since 1970.
    pub time: i64,
    /// How many keys have expired since this process began the import, or else ever.
    pub expired: i64,
    /// Each database's keys without and with a deadline, as if no client had written.
    pub keys: [[i64; 2]; DATABASES as usize],
}

pub struct Target {
    cluster: ClusterFile,
    connection: Connection,
    map: ShardMap,
    /// The [active](ShardMap::active) chains.
    chains: Vec<Chain>,
    bytes: usize,
    named: usize,
    /// The highest offset of a chain when the import was resumed.
    ahead: u64,
    /// How many keys had ever expired when this process began the import.
    expired_before: i64,
    /// That number as last read.
    expired: i64,
    /// Whether this process has begun or resumed the import.
    pub is_owner: bool,
}

impl Target {
    /// Connects and reads the state. A new cluster takes a moment to reach its feature level.
    pub fn connect(cluster: ClusterFile, map: &ShardMap) -> Result<Self, String> {
        let (mut target, began) = (Target::open(cluster, map)?, Instant::now());
        let mut has_said = false;
        while let Err(why) = target.read_state() {
            if why != OLD_LEVEL || began.elapsed() > PATIENCE {
                return Err(why);
            }
            if !std::mem::replace(&mut has_said, true) {
                show!("Waiting, because {why}.\n");
            }
            std::thread::sleep(PAUSE);
        }
        Ok(target)
    }

    /// Connects without reading the state.
    pub fn open(cluster: ClusterFile, map: &ShardMap) -> Result<Self, String> {
        let chain = |chain: &u32| {
            let found =
                map.key_in(*chain).and_then(|(db, key)| Some((db, String::from_utf8(key).ok()?)));
            let (db, key) = found.ok_or_else(|| {
                format!(
                    "chain {} has to own some keys whose names are text: move some to it",
                    chain + 1
                )
            })?;
            Ok(Chain { key, db, ..Chain::default() })
        };
        let chains = map.active().iter().map(chain).collect::<Result<_, String>>()?;
        let connection = way::connect_to_any(&cluster, PATIENCE)?;
        Ok(Target {
            cluster,
            connection,
            map: map.clone(),
            chains,
            bytes: 0,
            named: 0,
            ahead: 0,
            expired_before: 0,
            expired: 0,
            is_owner: false,
        })
    }

    /// Asks the chains how far they are, and drops what was not sent.
    pub fn read_state(&mut self) -> Result<Totals, String> {
        let (mut totals, mut states) = (Totals::default(), Vec::new());
        for key in self.keys() {
            let (row, time, expired, keys): (Vec<u8>, i64, i64, Vec<i64>) =
                self.ask(&["IMPORT", "INSPECT", &key], &[]).map_err(explain)?;
            states.push(ImportState::decode(&row).ok_or("use the program that the nodes run")?);
            (totals.time, totals.expired) = (time, totals.expired + expired);
            totals.keys.as_flattened_mut().iter_mut().zip(keys).for_each(|(sum, it)| *sum += it);
        }
        let positions = Vec::from_iter(self.states().into_iter().map(|state| state.position));
        if self.is_owner && !plan::still_owns(&states, &positions) {
            return Err("the cluster was flushed, or the import was abandoned or taken over".into());
        }
        for (chain, state) in self.chains.iter_mut().zip(states) {
            (chain.state, chain.batch, self.bytes) = (state, Vec::new(), 0);
        }
        self.expired = totals.expired;
        Ok(Totals { expired: totals.expired - self.expired_before, ..totals })
    }

    fn keys(&self) -> Vec<String> {
        self.chains.iter().map(|chain| chain.key.clone()).collect()
    }

    pub fn states(&self) -> Vec<ImportState> {
        self.chains.iter().map(|chain| chain.state.clone()).collect()
    }

    /// Says whether the import began beside other data.
    pub fn is_shared(&self) -> bool {
        self.chains.iter().any(|chain| chain.state.guard.is_some_and(|guard| guard.is_shared))
    }

    /// Returns the place at which the import can be resumed from this source.
    pub fn resumable(&self, source: &History) -> Option<Place> {
        Place::parse(plan::resume(&self.states(), source)?.place())
    }

    /// Takes over the import, to resume it at `place`. A batch that an earlier process has sent has
    /// no effect afterwards.
    pub fn take_over(&mut self, source: &History, place: &Place) -> Result<(), String> {
        let mut attempts = 0..3;
        loop {
            self.read_state()?;
            if self.resumable(source).is_none_or(|it| it.log.offset < place.log.offset) {
                return Err(LAPSED.into());
            }
            self.ahead = self.states().iter().filter_map(ImportState::offset).max().unwrap_or(0);
            match self.send(&place.text(), 0) {
                Err(_) if attempts.next().is_some() => {}
                sent => return sent.map(|()| self.is_owner = true),
            }
        }
    }

    /// Refuses a new import if it could undo what clients wrote during an unfinished one.
    pub fn check_client_writes(&self) -> Result<(), String> {
        if self.chains.iter().any(|chain| chain.state.has_client_writes()) {
            return Err("clients have written during an unfinished import, and --replace could \
                        undo their writes. To allow that, run `import --abandon` first"
                .into());
        }
        Ok(())
    }

    /// Starts an import of the log with this ID.
    pub fn begin(&mut self, place: &str, load: Load) -> Result<(), String> {
        self.check_client_writes()?;
        self.expired_before = self.expired;
        let mode = if load == Load::Beside { "SHARED" } else { "EXCLUSIVE" };
        for at in 0..self.chains.len() {
            self.advance::<()>(at, &["BEGIN", mode], place, &[]).map_err(explain)?;
        }
        self.is_owner = true;
        if load != Load::Again {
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
        file.read_sorted(sorter::LARGE, &mut |item| {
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

    /// Adds a command that ends at `offset` of a server's log, for the chains that lack it. Some
    /// are ahead if an earlier importer has stopped between two chains.
    pub fn add_at(&mut self, command: Logged, offset: u64) {
        self.add(command);
        if offset <= self.ahead {
            let ahead = self.chains.iter_mut().filter(|chain| chain.state.has_applied(offset));
            ahead.for_each(|chain| chain.batch.clear());
        }
    }

    /// Adds a command to the batch of each chain that it concerns.
    fn add(&mut self, command: Logged) {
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
                Some(key) => {
                    let chain = self.map.place(command.db as u8, key);
                    let at = self.map.active().partition_point(|other| *other < chain);
                    self.chains[at].batch.push(part());
                }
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
            self.check_flush()?;
            self.name("a command on whole databases: the cluster has other data");
            let all = self.chains.iter_mut().flat_map(|chain| &mut chain.batch);
            all.for_each(|command| command.is_cut |= empties(command));
        }
        self.apply_all("", time)?;
        self.advance_all("UNLOCK", place).map(drop)
    }

    /// Ends the import instead of flushing several chains to which clients have written.
    fn check_flush(&mut self) -> Result<(), String> {
        let batches =
            Vec::from_iter(self.chains.iter_mut().map(|it| std::mem::take(&mut it.batch)));
        self.read_state()?;
        self.chains.iter_mut().zip(batches).for_each(|(chain, batch)| chain.batch = batch);
        if self.states().iter().any(|it| it.guard.is_some_and(|guard| guard.has_client_keys)) {
            return Err(format!(
                "the source has flushed or swapped a database after a client of the cluster \
                 wrote. {TWO_WRITERS}"
            ));
        }
        Ok(())
    }

    fn apply_all(&mut self, place: &str, time: i64) -> Result<(), String> {
        self.bytes = 0;
        (0..self.chains.len()).try_for_each(|at| {
            let mut batch = std::mem::take(&mut self.chains[at].batch);
            let state = &self.chains[at].state;
            let is_ahead =
                Place::parse(place).is_some_and(|it| state.offset() > Some(it.log.offset));
            let place = String::from(if is_ahead { state.place() } else { place });
            self.apply(at, &mut batch, &place, time)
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
        let has_large = batch.iter().any(|command| sorter::is_large(&command.words));
        let may_split = |error: &RedisError| match error.code() {
            Some("ERR") => !is_node_failure(error),
            code => code == Some("OOM") && has_large,
        };
        match (self.advance::<Vec<String>>(at, &["APPLY", &time.to_string()], place, batch), batch)
        {
            (Ok(errors), _) => errors.iter().for_each(|error| self.name(error)),
            (Err(error), _) if !may_split(&error) => return Err(explain(error)),
            (Err(_), [command]) if has_large => {
                let (start, members) = command.words.split_at(2);
                let part = |members| Logged { words: [start, members].concat(), ..*command };
                self.apply(at, &mut Vec::from_iter(members.chunks(1000).map(part)), place, time)?;
            }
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
        let Chain { key, state, .. } = &self.chains[at];
        let (key, from) = (key.clone(), String::from_utf8_lossy(&state.position).into_owned());
        let log_id = state.log_id();
        let kept = imported_offset(state).map_or(log_id.into(), |at| loading_place(log_id, at));
        let place = if place.is_empty() { &kept } else { place };
        let to = format!("{:x} {place}", fastrand::u64(..));
        let reply =
            self.ask(&[&["IMPORT", words[0], &key, &from, &to], &words[1..]].concat(), batch)?;
        self.chains[at].state.position = to.into();
        Ok(reply)
    }

    /// Returns a sentence about the keys and commands that were not applied, if there are any.
    pub fn failures(&self) -> Option<String> {
        let failures: u64 = self.chains.iter().map(|chain| chain.state.failures).sum();
        let were = count(failures, "key or command was", "keys or commands were");
        (failures > 0).then(|| format!("{were} left out since this import first began"))
    }

    /// Finishes the import for good. Refuses that if a command has failed, unless `partial` is set.
    pub fn finish(&mut self, partial: bool) -> Result<(), String> {
        self.read_state()?;
        match self.failures() {
            Some(failures) if !partial => {
                return Err(failures + ", so the cluster differs from the source");
            }
            Some(failures) => show!("Not all is imported: {failures}.\n"),
            None => {}
        }
        (0..self.chains.len()).try_for_each(|at| {
            let place = format!("{} {COMPLETE}", self.chains[at].state.log_id());
            self.advance(at, &["END"], &place, &[]).map_err(explain)
        })
    }

    /// Lets imported keys expire by the cluster's clock, and keeps the place for resuming.
    pub fn interrupt(&mut self) {
        for at in 0..if self.is_owner { self.chains.len() } else { 0 } {
            let place = self.chains[at].state.place().to_string();
            // If this fails, the lease ends by itself.
            let _ = self.advance::<()>(at, &["END"], &place, &[]);
        }
    }

    /// Makes the cluster forget an unfinished import, and says whether it had one.
    pub fn abandon(&mut self) -> Result<bool, String> {
        let mut had_one = false;
        for key in self.keys() {
            // Unlike `INSPECT`, this works at feature level 2.
            let (position, ..): (Vec<u8>, i64, i64, i64) =
                self.ask(&["IMPORT", "STATE", &key], &[]).map_err(explain)?;
            had_one |= ImportState { position, ..ImportState::default() }.is_unfinished();
            self.ask::<()>(&["IMPORT", "ABANDON", &key], &[]).map_err(explain)?;
        }
        Ok(had_one)
    }

    /// Sends a command until its outcome is known. Each of them is safe to repeat.
    fn ask<T: FromRedisValue>(&mut self, start: &[&str], batch: &[Logged]) -> RedisResult<T> {
        let (packed, began) = (log::pack(start, batch), Instant::now());
        let mut is_repeated = false;
        let chain = self.chains.iter().find(|chain| start.get(2) == Some(&chain.key.as_str()));
        let db = chain.map(|it| it.db).filter(|_| self.chains.iter().any(|it| it.db != 0));
        loop {
            let selected =
                db.map_or(Ok(()), |db| redis::cmd("SELECT").arg(db).exec(&mut self.connection));
            let reply = selected.and_then(|()| self.connection.req_packed_command(&packed));
            match reply.and_then(|it| it.extract_error()) {
                Ok(reply) => return Ok(redis::from_redis_value(reply)?),
                Err(error) if began.elapsed() > 2 * PATIENCE => return Err(error),
                Err(error) if lacks_level(&error) => return Err(error),
                // Only once, since the command may be what makes nodes fail.
                Err(error) if is_node_failure(&error) && !is_repeated => is_repeated = true,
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

fn lacks_level(error: &RedisError) -> bool {
    error.detail().is_some_and(|why| why.starts_with("this needs feature level"))
}

fn explain(error: RedisError) -> String {
    match (error.code(), error.detail().unwrap_or_default()) {
        (Some("LAPSED"), _) => LAPSED.into(),
        (Some("CONFLICT"), why) => format!("{why}. {TWO_WRITERS}"),
        (Some("BUSY"), why) => format!("{why}: run only one at a time"),
        (Some("NOPERM"), _) => {
            "--follow and append-only files need a user of the cluster with the \
            permissions `admin`, `read` and `write`, and no key patterns"
                .into()
        }
        _ if lacks_level(&error) => OLD_LEVEL.into(),
        (_, why) if why.starts_with("unknown ") => "upgrade all nodes to this version first".into(),
        _ => format!(
            "the cluster does not take the import: {error}. Remove the cause, and run this command again"
        ),
    }
}
