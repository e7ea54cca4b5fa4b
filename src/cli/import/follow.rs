//! `import --follow`: loads a server's snapshot, and applies its writes until it is stopped.

use super::backup::Backup;
use super::fit::Contents;
use super::lag::Lag;
use super::progress::Progress;
use super::replica::{self, Place, Refusal, Replica};
use super::spool::Spool;
use super::target::{LAPSED, Target};
use crate::cli::common::plural::count;
use crate::cli::common::source::Source;
use crate::cli::export::other::Server;
use bytesize::ByteSize;
use chainring::config::Protocol;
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

/// When the process was asked to stop.
static STOPPED: OnceLock<Instant> = OnceLock::new();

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
}

impl From<String> for Refusal {
    fn from(why: String) -> Self {
        if why == LAPSED { Refusal::Passing(why) } else { Refusal::Lasting(why) }
    }
}

impl Follower<'_> {
    /// Follows the source until a signal comes. It succeeds if all earlier writes were applied.
    pub fn run(mut self) -> Result<(), String> {
        catch_signals().map_err(|error| format!("cannot wait for signals: {error}"))?;
        let mut said = String::new();
        let incomplete = loop {
            match self.attach_and_apply() {
                Ok(()) => break None,
                Err(Refusal::Passing(why)) if STOPPED.get().is_none() => {
                    if std::mem::replace(&mut said, why) != said {
                        show!("Trying again: {said}.\n");
                    }
                    std::thread::sleep(Duration::from_secs(1));
                }
                Err(Refusal::Lasting(why)) if STOPPED.get().is_none() => return Err(why),
                Err(Refusal::Passing(why) | Refusal::Lasting(why)) => break Some(why),
            }
        };
        self.target.end(incomplete.is_none(), self.partial)?;
        if let Some(why) = incomplete {
            return Err(format!("the cluster may lack writes of the source: {why}"));
        }
        say!(
            "All writes of {} until now are applied, and the import has ended.",
            self.source.address
        );
        Ok(())
    }

    fn attach_and_apply(&mut self) -> Result<(), Refusal> {
        // Taking over delays expiry, which must end if the source is gone for good.
        let server = Server::connect(self.source.clone()).map_err(Refusal::Passing)?;
        self.target.log_id = server.field("master_replid");
        let known = self.target.take_over()?.as_deref().and_then(Place::parse);
        if known.is_none() {
            self.keeps_other_data()?; // before the source has the work of a snapshot
        }
        let Replica { stream, mut place, snapshot } = replica::attach(self.source, known)?;
        self.target.log_id = Some(place.id.clone());
        let spool = Spool::start(stream).map_err(|error| error.to_string())?;
        match snapshot {
            Some(file) => place.log.db = self.load(file)?,
            None => say!("Resuming at byte {} of the source's log.", place.log.offset),
        }
        self.replace = false;
        self.apply(BufReader::with_capacity(64 << 10, spool), place)
    }

    /// Says whether a snapshot has to be loaded beside other keys, or refuses that.
    fn keeps_other_data(&mut self) -> Result<bool, String> {
        self.target.read_state()?;
        let keeps = !self.target.has_only_imported() && (self.has_data)()?;
        if !keeps || self.replace {
            return Ok(keeps);
        }
        let why = if self.target.is_untouched() {
            "the source has another replication ID than the data that the cluster has imported. \
             If the source has restarted and lost data, the cluster may have the only copy"
        } else {
            "the cluster has keys or functions that are not from this import. If your clients use \
             the cluster already, the move is over"
        };
        Err(format!(
            "the import needs a new snapshot, but {why}. Otherwise run FLUSHALL and FUNCTION FLUSH \
             on the cluster, or pass --replace to overwrite what has the same names"
        ))
    }

    /// Checks and loads a snapshot. Returns the database in which the log begins.
    fn load(&mut self, file: File) -> Result<u32, String> {
        let name = format!("the snapshot of {}", self.source.address);
        let mut contents = Contents::new(Protocol::Chain);
        let mut snapshot = Backup::of_file(name, file, self.longest, &mut contents)?;
        contents.accept(self.partial)?;
        let keeps = self.keeps_other_data()?;
        say!("Loading {} from {}.", count(contents.keys, "key", "keys"), snapshot.name);
        if keeps {
            say!("Other keys stay, and later commands of the source build on them.");
        }
        let goes_on = || STOPPED.get().map_or(Ok(()), |_| Err("its snapshot is not loaded".into()));
        goes_on().and_then(|()| self.target.begin(keeps))?;
        self.target.load(&mut snapshot, &contents, &goes_on).map(|()| contents.log_database)
    }

    /// Applies the log, until it includes a sample that was taken after the signal.
    fn apply(&mut self, mut log: BufReader<Spool>, mut place: Place) -> Result<(), Refusal> {
        let (mut lag, mut progress) =
            (Lag::new(self.source).map_err(Refusal::Passing), Progress::new());
        let (mut sampled, mut written, mut has_caught_up) = (None, Instant::now(), false);
        let mut sent: Option<(u64, Instant)> = None;
        loop {
            if sampled.is_none_or(|at: Instant| at.elapsed() >= SAMPLING) {
                sampled = Some(Instant::now());
                lag = lag
                    .and_then(|mut it| it.sample(&place.id).map(|()| it).map_err(Refusal::Passing));
            }
            let (commands, broken) = self.gather(&mut log, &mut place);
            if broken.is_err() && place.log.is_in_transaction {
                return broken;
            }
            let behind = lag.as_mut().ok().map(|lag| lag.advance(place.log.offset));
            let reached = lag.as_ref().ok().and_then(|lag| lag.reached);
            let offset = place.log.offset;
            let is_stored = sent.is_some_and(|(it, at)| it == offset && at.elapsed() < RENEWAL);
            // The last batch finds out whether the cluster was flushed meanwhile.
            let stopped = STOPPED.get();
            if !is_stored || stopped.is_some() {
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
            if stopped.is_some_and(|stopped| is_after(*stopped)) {
                return Ok(());
            }
            if !has_caught_up && reached.is_some_and(|sample| sample.taken.elapsed() < CAUGHT_UP) {
                has_caught_up = true;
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
                    self.target.add(command);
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
        match self.target.failures()? {
            Some(failures) if !self.partial => say!("Caught up, but {failures}."),
            _ => say!(
                "Caught up: clients can be switched. Pause the writers and press Ctrl-C. When this \
                 command has exited with 0, point them at the cluster."
            ),
        }
        Ok(())
    }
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
            if STOPPED.set(Instant::now()).is_err() {
                show!("error: the import is incomplete. Run this command again to go on\n");
                std::process::exit(1);
            }
        }
    });
    Ok(())
}
