//! `import --follow`: loads a server's snapshot, and applies its writes until it is stopped.
//!
//! What `--partial` has left out stays counted, so a resumed import needs that flag too. With
//! `--replace`, keys that the snapshot lacks stay, and a later `INCR` builds on them. If clients
//! have written during an unfinished import, `--replace` needs `--abandon` first. While an import
//! deletes its keys to start again, a client's first write gets `TRYAGAIN`.
//!
//! If the source is a replica, the importer asks its primary for the time of the log. After one
//! failure it stops asking until it reconnects, and meanwhile keys expire only when the source
//! deletes them. Redis 6 sends times to live and not deadlines, so those grow by the lag.
//!
//! The cluster is `DEGRADED` if an import has stopped within its snapshot. A backup has the keys
//! that were imported so far, and no position to resume from.

use super::backup::Backup;
use super::fit::Contents;
use super::handover::{Handover, Seen};
use super::lag::Lag;
use super::logged::may_be_expiry;
use super::progress::Progress;
use super::replica::{self, Place, Refusal, Replica};
use super::spool::Spool;
use super::target::{LAPSED, Target};
use crate::cli::common::plural::count;
use crate::cli::common::source::Source;
use crate::cli::export::other::Server;
use bytesize::ByteSize;
use chainring::config::Protocol;
use chainring_commands::import_state::plan::{self, History, Load, Obstacle};
use chainring_commands::internal::loading_place;
use chainring_tools::scan::now;
use std::fs::File;
use std::io::{BufReader, ErrorKind};
use std::sync::OnceLock;
use std::time::{Duration, Instant};
use tokio::signal::unix::{SignalKind, signal};

/// How often the lag is measured.
const SAMPLING: Duration = Duration::from_millis(100);

/// How often the cluster is told the time of a source that is not written to.
const RENEWAL: Duration = Duration::from_secs(5);

/// The lag below which clients can be switched.
const CAUGHT_UP: Duration = Duration::from_millis(500);

/// The most batches that are sent as one to keep a transaction of the source atomic.
const TRANSACTION_BATCHES: usize = 64;

/// How many snapshots in a row the source is asked for while the importer does not catch up.
const SNAPSHOTS: u32 = 4;

const BUFFERS: &str = "A source drops a replica whose backlog exceeds its \
    `client-output-buffer-limit replica`: see its log, and raise that and `repl-backlog-size`";

const COUNTED: &str = "The source counts this importer as a replica, also for \
    `min-replicas-to-write` and `WAIT`. If you rely on those, raise them by one meanwhile.";

/// The most replicas of the source that are remembered.
const REPLICAS: usize = 100;

/// Set when the process is asked to stop.
static STOPPED: OnceLock<()> = OnceLock::new();

pub struct Follower<'a> {
    pub source: &'a Source,
    pub target: Target,
    /// The most bytes of a value.
    pub longest: usize,
    pub partial: bool,
    /// Whether the first snapshot may overwrite keys that are not from the source.
    pub replace: bool,
    /// Asks whether the cluster has keys or functions.
    pub has_data: &'a dyn Fn() -> Result<bool, String>,
    pub seen: Seen,
    /// How many snapshots the source has made since the importer last caught up.
    pub snapshots: u32,
}

impl From<String> for Refusal {
    fn from(why: String) -> Self {
        if why == LAPSED { Refusal::Passing(why) } else { Refusal::Lasting(why) }
    }
}

impl Follower<'_> {
    /// Follows the source until a signal comes. It succeeds if the cluster then has its data.
    pub fn run(mut self) -> Result<(), String> {
        catch_signals().map_err(|error| format!("cannot wait for signals: {error}"))?;
        show!("{COUNTED}\n");
        let mut said = String::new();
        let ended = loop {
            let why = match self.attach_and_apply() {
                Ok(()) => break self.target.finish(self.partial),
                Err(Refusal::Lasting(why)) => break Err(why),
                // The lease runs on, so that no expiry keeps the next run from resuming.
                Err(Refusal::Unconfirmed(why)) => {
                    return Err(format!(
                        "the move is not finished, because {why}. It can be resumed for a minute"
                    ));
                }
                Err(Refusal::Passing(why)) => why,
                Err(Refusal::Dropped(why)) => {
                    self.snapshots += 1;
                    format!("{why}. {BUFFERS}")
                }
            };
            if STOPPED.get().is_some() {
                break Err(format!(
                    "the cluster may lack writes of the source: {why}. To resume, run this command \
                     again; after a failover, name the new primary"
                ));
            }
            if self.snapshots >= SNAPSHOTS {
                break Err(format!(
                    "{SNAPSHOTS} snapshots did not let the import catch up. {BUFFERS}"
                ));
            }
            if std::mem::replace(&mut said, why) != said {
                show!("Trying again: {said}.\n");
            }
            std::thread::sleep(Duration::from_secs(1 << self.snapshots));
        };
        ended.inspect_err(|_| self.target.interrupt())?;
        let which = if self.target.failures().is_some() { "The other" } else { "All" };
        let address = &self.source.address;
        say!("{which} writes of {address} until now are applied, and the import has ended.");
        Ok(())
    }

    /// Nothing in the cluster changes before both sides have agreed to go on.
    fn attach_and_apply(&mut self) -> Result<(), Refusal> {
        self.target.read_state()?;
        let server = Server::connect(self.source.clone()).map_err(Refusal::Passing)?;
        if server.number("loading") == Some(1)
            || server.field("master_link_status").as_deref() == Some("down")
        {
            return Err(Refusal::Passing("the source is loading, or has lost its primary".into()));
        }
        let history = replica::history(&server);
        let known = self.target.resumable(&history);
        for (address, time) in known.iter().flat_map(|place| &place.replicas) {
            self.seen.replicas.entry(address.clone()).or_insert(*time);
        }
        if known.is_none() {
            // This comes before the source has the work of a snapshot.
            goes_on().and_then(|()| self.plan(&history))?;
        }
        let Replica { stream, mut place, snapshot } = replica::attach(self.source, known)?;
        // A server changes its ID for its first replica, and may have restarted meanwhile.
        let previous = history.previous.filter(|_| history.id == place.id);
        let history = History { id: place.id.clone(), offset: place.log.offset, previous };
        let spool = Spool::start(stream).map_err(|error| error.to_string())?;
        if let Some(file) = snapshot {
            self.snapshots += 1;
            place.log.db = self.load(file, &history)?;
        } else {
            self.target.take_over(&history, &place)?;
            say!("Resuming at byte {} of the source's log.", place.log.offset);
        }
        self.seen.last_write = 0;
        self.apply(BufReader::with_capacity(64 << 10, spool), place)
    }

    /// Decides how a snapshot is loaded, or refuses that.
    fn plan(&mut self, source: &History) -> Result<Load, String> {
        self.target.read_state()?;
        let replace = ", or pass --replace to overwrite what has the same names and keep the rest";
        let states = self.target.states();
        let (why, or) = match plan::load(&states, source, (self.has_data)()?) {
            Ok(load) => return Ok(load),
            Err(_) if self.replace && !self.target.is_owner => {
                return self.target.check_client_writes().map(|()| Load::Beside);
            }
            Err(Obstacle::Finished) if states.iter().any(|state| state.is_unfinished()) => {
                return Err("an import has finished in only some of the chains: run `import \
                            --abandon`, which keeps all data, and then `import --compare`"
                    .into());
            }
            Err(Obstacle::Finished) => ("an import has finished, so the move is over", replace),
            Err(Obstacle::OtherData) => (
                "the cluster has data that is not from this import. If your clients use the \
                 cluster already, the move is over",
                if states[0].position.is_empty() { replace } else { "" },
            ),
            Err(Obstacle::OtherSource) => (
                "the cluster has imported writes that this source lacks. If the source is a \
                 replica, name its primary. If it has restarted or failed over and lost data, the \
                 cluster may have the only copy",
                "",
            ),
        };
        Err(format!(
            "the import needs a new snapshot, but {why}. To start again, run FLUSHALL and FUNCTION \
             FLUSH on the cluster{or}"
        ))
    }

    /// Checks and loads a snapshot. Returns the database in which the log begins.
    fn load(&mut self, file: File, source: &History) -> Result<u32, String> {
        let name = format!("the snapshot of {}", self.source.address);
        let mut contents = Contents::new(Protocol::Chain);
        let mut snapshot = Backup::of_file(name, file, self.longest, &mut contents)?;
        contents.accept(self.partial)?;
        let load = self.plan(source)?;
        say!("Loading {} from {}.", count(contents.keys, "key", "keys"), snapshot.name);
        if load == Load::Beside {
            say!("Other keys stay, and later commands of the source build on them.");
        }
        let place = loading_place(&source.id, source.offset);
        goes_on().and_then(|()| self.target.begin(&place, load))?;
        self.target.load(&mut snapshot, &contents, &goes_on).map(|()| contents.log_database)
    }

    fn sample(&mut self, mut lag: Lag, log_id: &str) -> Result<Lag, Refusal> {
        lag.sample(log_id).map_err(Refusal::Passing)?;
        let replicas = &mut self.seen.replicas;
        if replicas.len() > REPLICAS {
            replicas.clear();
        }
        replicas.extend(lag.server.replicas().into_iter().map(|it| (it, now() / 1000)));
        Ok(lag)
    }

    /// Applies the log, until a signal has come and the last check has passed.
    fn apply(&mut self, mut log: BufReader<Spool>, mut place: Place) -> Result<(), Refusal> {
        let mut handover = None;
        let (mut lag, mut progress) =
            (Lag::new(self.source).map_err(Refusal::Passing), Progress::new());
        let (mut sampled, mut written, mut has_caught_up) = (None, Instant::now(), false);
        let mut sent: Option<(u64, Instant)> = None;
        loop {
            if sampled.is_none_or(|at: Instant| at.elapsed() >= SAMPLING) {
                sampled = Some(Instant::now());
                lag = lag.and_then(|lag| self.sample(lag, &place.id));
            }
            let (commands, broken) = self.gather(&mut log, &mut place);
            if broken.is_err() && place.log.is_in_transaction {
                return broken;
            }
            let behind = lag.as_mut().ok().map(|lag| lag.advance(place.log.offset));
            let reached = lag.as_ref().ok().and_then(|lag| lag.reached);
            let offset = place.log.offset;
            let is_stored = sent.is_some_and(|(it, at)| it == offset && at.elapsed() < RENEWAL);
            if !is_stored {
                place.replicas.clone_from(&self.seen.replicas);
                self.target.send(&place.text(), reached.map_or(0, |sample| sample.time))?;
                sent = Some((offset, Instant::now()));
            }
            // `FAILOVER` promotes a replica that has acknowledged all, so stay a byte behind.
            // `WAIT` still succeeds, because it appends its own request to the log.
            let is_awaited = lag.as_ref().is_ok_and(|lag| lag.is_shutting_down);
            log.get_ref().acknowledge(if is_awaited { offset } else { offset.saturating_sub(1) });
            broken?;
            // What has been received is applied even if the source is gone.
            let Some((bytes, time)) = behind else {
                if log.buffer().is_empty() && !log.get_ref().is_readable(Duration::ZERO) {
                    return lag.map(drop);
                }
                lag = Lag::new(self.source).map_err(Refusal::Passing);
                continue;
            };
            if commands > 0 {
                written = Instant::now();
            }
            let is_after = |moment| reached.is_some_and(|sample| sample.taken > moment);
            if let (Some(()), Ok(lag)) = (STOPPED.get(), &lag) {
                let started =
                    handover.take().map_or_else(|| Handover::start(self.source, self.partial), Ok);
                let check = handover.insert(started.map_err(Refusal::Unconfirmed)?);
                let passes =
                    check.passes(&mut self.target, (&place, lag, &self.seen), self.partial);
                if passes.map_err(Refusal::Unconfirmed)? {
                    return Ok(());
                }
            }
            if !has_caught_up && reached.is_some_and(|sample| sample.taken.elapsed() < CAUGHT_UP) {
                (has_caught_up, self.snapshots) = (true, 0);
                progress.clear();
                self.announce()?;
            }
            match is_after(written + CAUGHT_UP) {
                true => {
                    progress.show_now("lag: none, and the source is not being written to".into())
                }
                false => progress
                    .show(|| format!("lag: {}, {:.1} s", ByteSize(bytes), time.as_secs_f32())),
            }
        }
    }

    /// Reads the commands that have arrived, up to a batch. Returns their number, and the error
    /// that has ended the log, if one has.
    fn gather(
        &mut self,
        log: &mut BufReader<Spool>,
        place: &mut Place,
    ) -> (u64, Result<(), Refusal>) {
        let (mut commands, mut wait) = (0, SAMPLING);
        loop {
            let goes_on = match place.log.is_in_transaction {
                true => self.target.batches() < TRANSACTION_BATCHES,
                false if self.target.batches() > 0 => false,
                false => !log.buffer().is_empty() || log.get_ref().is_readable(wait),
            };
            if !goes_on {
                return (commands, Ok(()));
            }
            wait = Duration::ZERO;
            match place.log.next(log, self.longest) {
                Ok(None) => {}
                Ok(Some(command)) => {
                    commands += 1;
                    if !may_be_expiry(&command) {
                        self.seen.last_write = place.log.offset;
                    }
                    self.target.add_at(command, place.log.offset);
                }
                Err(error) => {
                    let why = format!("the log of {} has ended: {error}", self.source.address);
                    let lasts = matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::Other);
                    return (
                        commands,
                        Err(if lasts { Refusal::Lasting(why) } else { Refusal::Passing(why) }),
                    );
                }
            }
        }
    }

    fn announce(&mut self) -> Result<(), String> {
        self.target.read_state()?;
        match self.target.failures() {
            Some(failures) if !self.partial => say!("Caught up, but {failures}."),
            _ => say!(
                "Caught up. Pause the writers and press Ctrl-C. When this command has exited with \
                 0, clients can be switched to the cluster."
            ),
        }
        Ok(())
    }
}

/// Fails after a signal, for a snapshot that is still to be loaded.
fn goes_on() -> Result<(), String> {
    STOPPED.get().map_or(Ok(()), |()| Err("the source's snapshot is not loaded".into()))
}

/// Notes the first SIGINT or SIGTERM. A second one ends the process.
fn catch_signals() -> std::io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let listen = |kind| runtime.block_on(async { signal(kind) });
    let mut signals = (listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?);
    std::thread::spawn(move || {
        loop {
            runtime.block_on(async {
                tokio::select! { _ = signals.0.recv() => {}, _ = signals.1.recv() => {} }
            });
            if STOPPED.set(()).is_err() {
                show!("error: the import is incomplete. Run this command again to go on\n");
                std::process::exit(1);
            }
        }
    });
    Ok(())
}
