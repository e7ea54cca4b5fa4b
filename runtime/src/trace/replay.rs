//! Replays traces through the same actors, and compares every step.

use super::frames::{Frames, Rest};
use super::inputs::INPUTS;
use super::timers::TimerChecker;
use super::{
    Cause, CauseOf, FORMAT, Header, Output, OutputOf, Record, RecordOf, Saved, Traced, digest_of,
    output,
};
use crate::codec;
use crate::disk::Failed;
use crate::driver::{Event, Step};
use serde::Serialize;
use stateright::actor::{Actor, Envelope, Id, Out};
use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt::{self, Display, Formatter};
use std::fs::File;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::{Path, PathBuf};
use std::time::Duration;
use thiserror::Error;

/// Statistics of a successful replay.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Replayed {
    /// Number of trace files read.
    pub files: usize,
    /// Number of node startups recorded in the traces.
    pub starts: usize,
    /// Number of steps replayed. Each matched its recorded result.
    pub steps: u64,
    /// Timers that fired, all on time.
    pub fired: u64,
    /// Messages received from traced actors, all found in their senders' traces.
    pub received: u64,
    /// Messages received from clients, or from nodes without a trace.
    pub from_elsewhere: u64,
    /// Number of client calls that were validated.
    pub calls: u64,
    /// Number of trace files that end in a torn record, as can happen when a node is killed.
    pub torn: usize,
}

impl Display for Replayed {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Replayed { files, starts, steps, fired, received, from_elsewhere, calls, torn } = self;
        let s = |count: &usize| if *count == 1 { "" } else { "s" };
        let (of_files, of_starts, of_ends) = (s(files), s(starts), s(torn));
        let of_nodes = if *starts == 1 { "a node" } else { "nodes" };
        writeln!(
            f,
            "{files} file{of_files}, {starts} start{of_starts} of {of_nodes}, {torn} torn end{of_ends}"
        )?;
        writeln!(f, "{steps} steps executed again: all agree")?;
        writeln!(
            f,
            "{fired} timers fired: each was set, and none fired early, or after a message"
        )?;
        writeln!(
            f,
            "{received} messages received from traced actors: all had been sent; \
             {from_elsewhere} from elsewhere"
        )?;
        write!(f, "{calls} calls from client listeners: each was allowed")
    }
}

/// Why a replay fails.
#[derive(Debug, Error)]
pub enum ReplayError {
    /// A file cannot be read.
    #[error("cannot read the trace {}: {source}", path.display())]
    Read {
        /// The trace file.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// A file is not a trace of this version.
    #[error("{} is not a trace that this version can read: {what}", path.display())]
    NoTrace {
        /// The trace file.
        path: PathBuf,
        /// A description of the problem.
        what: String,
    },
    /// A replayed step differs from the recorded one.
    #[error("{}: step {step} of actor {actor} does not agree.\n  event:    {event}\n  recorded: {recorded}\n  replayed: {replayed}", path.display())]
    Disagrees {
        /// The trace file.
        path: PathBuf,
        /// The step's number in the file, from 1.
        step: u64,
        /// The actor's id.
        actor: usize,
        /// The event that triggered a handler.
        event: String,
        /// The recorded state digest and output.
        recorded: String,
        /// The replayed state digest and output.
        replayed: String,
    },
    /// A timer fired early, late or without being set, or the clock went back.
    #[error("{}: step {step} of actor {actor} has wrong timing: {what}", path.display())]
    Untimely {
        /// The trace file.
        path: PathBuf,
        /// The step's number in the file, from 1.
        step: u64,
        /// The actor's id.
        actor: usize,
        /// A description of the problem.
        what: String,
    },
    /// A client made an invalid call.
    #[error("{}: step {step}: node {node}'s client listener made an invalid call: {what}", path.display())]
    WrongCall {
        /// The trace file.
        path: PathBuf,
        /// The step's number in the file, from 1.
        step: u64,
        /// The number of the client's process.
        node: u32,
        /// A description of the problem.
        what: String,
    },
    /// An actor received a message that does not appear in the sender's trace.
    #[error("{}: step {step}: actor {dst} received a message from actor {src} that {src} had not sent; if the nodes still run, stop them first", path.display())]
    NotSent {
        /// The trace file.
        path: PathBuf,
        /// The step's number in the file, from 1.
        step: u64,
        /// Id of the message's supposed sender.
        src: usize,
        /// Id of the actor that received the message.
        dst: usize,
    },
}

/// Observes a replay.
pub trait Watcher<A: Actor> {
    /// Observes an actor when the replay reaches a startup of its process.
    fn starts(&mut self, _process: u32, _id: Id, _actor: &A) {}

    /// Receives each replayed step, with the state before it.
    fn sees(&mut self, _step: &Step<'_, A>, _before: &A::State) {}
}

/// Identifies a message by its sender, its recipient and a digest of its contents.
type MessageId = (Id, Id, u64);

/// Replays these traces, and shows each step to `watcher`, if given.
///
/// # Errors
/// Fails at the first step that differs from its recording, or if a received message was never
/// sent.
pub fn replay<P: Traced>(
    paths: &[PathBuf],
    watcher: Option<&mut dyn Watcher<P::Actor>>,
) -> Result<Replayed, ReplayError> {
    // A store panics with `Failed` when a row cannot be decoded. Report that panic as an invalid
    // trace.
    let replayed = catch_unwind(AssertUnwindSafe(|| replay_all::<P>(paths, watcher)));
    INPUTS.take(); // a torn trace may end with inputs that no step has used
    replayed.unwrap_or_else(|panic| match panic.downcast::<Failed>() {
        Ok(failed) => Err(ReplayError::NoTrace {
            path: paths.first().cloned().unwrap_or_default(),
            what: failed.to_string(),
        }),
        Err(panic) => resume_unwind(panic),
    })
}

/// Returns the process description in a trace's first header.
///
/// # Errors
/// When there is no such header.
pub fn about(path: &Path) -> Result<String, ReplayError> {
    let read = |source| ReplayError::Read { path: path.to_path_buf(), source };
    let first = Frames::of(File::open(path).map_err(read)?).and_then(|mut frames| frames.next());
    match first.map_err(read)?.map(|bytes| codec::decode(&bytes)) {
        Some(Ok(Header::Header { about, .. })) => Ok(about.into_owned()),
        _ => Err(ReplayError::NoTrace {
            path: path.to_path_buf(),
            what: "it does not begin with a complete record".to_string(),
        }),
    }
}

/// Returns the time of a trace's first step according to the recording host's clock, or `None` if
/// it has no steps.
///
/// # Errors
/// When the file cannot be read.
pub fn began<P: Traced>(path: &Path) -> Result<Option<Duration>, ReplayError> {
    let read = |source| ReplayError::Read { path: path.to_path_buf(), source };
    let mut frames = Frames::of(File::open(path).map_err(read)?).map_err(read)?;
    while let Some(bytes) = frames.next().map_err(read)? {
        if let Ok(RecordOf::<'static, P>::Step { now, .. }) = codec::decode_large(&bytes) {
            return Ok(Some(now));
        }
    }
    Ok(None)
}

fn replay_all<P: Traced>(
    paths: &[PathBuf],
    mut watcher: Option<&mut dyn Watcher<P::Actor>>,
) -> Result<Replayed, ReplayError> {
    let mut seen = ReplayState::default();
    for (number, path) in paths.iter().enumerate() {
        seen.file::<P>(number, path, &mut watcher)?;
    }
    seen.end(paths)
}

/// State accumulated over all files of a replay.
#[derive(Default)]
struct ReplayState {
    replayed: Replayed,
    sent: HashSet<MessageId>,
    /// Where each message was received first: in which file, and in which of its steps.
    received: HashMap<MessageId, (usize, u64)>,
    traced: HashSet<Id>,
    /// How many messages of each sender were received.
    deliveries: BTreeMap<Id, u64>,
}

impl ReplayState {
    /// Executes the steps of one file.
    fn file<P: Traced>(
        &mut self,
        number: usize,
        path: &Path,
        watcher: &mut Option<&mut dyn Watcher<P::Actor>>,
    ) -> Result<(), ReplayError> {
        let mut replay = FileReplay::<P> { path, process: 0, actors: HashMap::new(), step: 0 };
        let read = |source| ReplayError::Read { path: path.to_path_buf(), source };
        let mut frames = Frames::of(File::open(path).map_err(read)?).map_err(read)?;
        let starts_before = self.replayed.starts;
        while let Some(bytes) = frames.next().map_err(read)? {
            let record: RecordOf<'static, P> = codec::decode_large(&bytes)
                .map_err(|error| replay.no_trace(format!("a record does not decode ({error})")))?;
            match record {
                Record::Header { format, process, about } => {
                    replay.begin(format, process, &about)?;
                    if let Some(watcher) = watcher {
                        let actors = replay.actors.iter();
                        actors.for_each(|(id, it)| watcher.starts(process, *id, &it.actor));
                    }
                    self.replayed.starts += 1;
                }
                Record::Added { id, about } => {
                    let lacked = || replay.no_trace(format!("it adds actor {}", usize::from(id)));
                    let added = replay.rebuild(&about)?.remove(&id).ok_or_else(lacked)?;
                    watcher.iter_mut().for_each(|it| it.starts(replay.process, id, &added.actor));
                    replay.actors.insert(id, added);
                }
                Record::Rows { id, rows } => {
                    if let Some(actor) = replay.actors.get_mut(&id) {
                        actor.rows.extend(rows);
                    }
                }
                Record::Inputs(inputs) => INPUTS.set(inputs.into()),
                Record::Step { id, now, event, out, state } => {
                    replay.step += 1;
                    self.replayed.calls += u64::from(replay.judge(id, &event)?);
                    replay.step((id, now), &event, &out, state, watcher)?;
                    replay.time(id, now, &event, &out)?;
                    self.step::<P>((number, replay.step), id, &event, &out);
                }
            }
        }
        if self.replayed.starts == starts_before {
            return Err(replay.no_trace("it does not begin with a complete record".to_string()));
        }
        match frames.rest() {
            Rest::Nothing => {}
            Rest::TornEnd => self.replayed.torn += 1,
            Rest::Damage => {
                return Err(replay.no_trace(format!("it is damaged after byte {}", frames.whole)));
            }
        }
        self.replayed.files += 1;
        Ok(())
    }

    /// Counts a verified step, and records the messages that it sent and received.
    fn step<P: Traced>(
        &mut self,
        at: (usize, u64),
        id: Id,
        event: &CauseOf<'_, P>,
        out: &[OutputOf<'_, P>],
    ) {
        self.traced.insert(id);
        self.replayed.steps += 1;
        let parts = |msg| P::parts(msg).unwrap_or_else(|| vec![digest_of(msg)]);
        for output in out {
            if let Output::Send { dst, msg } = output {
                self.sent.extend(parts(msg).into_iter().map(|part| (id, *dst, part)));
            }
        }
        self.replayed.fired += u64::from(matches!(event, Cause::Timeout { .. }));
        if let Cause::Deliver { src, msg } = event {
            if P::may_be_proxied(msg) {
                self.replayed.from_elsewhere += 1;
                return;
            }
            for part in parts(msg) {
                self.received.entry((*src, id, part)).or_insert(at);
            }
            *self.deliveries.entry(*src).or_default() += 1;
        }
    }

    /// Finishes the replay by checking that each message from a traced actor was really sent.
    fn end(mut self, paths: &[PathBuf]) -> Result<Replayed, ReplayError> {
        for (src, count) in self.deliveries {
            if self.traced.contains(&src) {
                self.replayed.received += count;
            } else {
                self.replayed.from_elsewhere += count;
            }
        }
        let unsent = self.received.iter().filter(|(message, _)| self.traced.contains(&message.0));
        let mut unsent: Vec<_> =
            unsent.filter(|(message, _)| !self.sent.contains(message)).collect();
        unsent.sort_by_key(|(_, at)| **at);
        match unsent.first() {
            None => Ok(self.replayed),
            Some(((src, dst, _), (file, step))) => Err(ReplayError::NotSent {
                path: paths[*file].clone(),
                step: *step,
                src: usize::from(*src),
                dst: usize::from(*dst),
            }),
        }
    }
}

struct FileReplay<'a, P: Traced> {
    path: &'a Path,
    /// The process number from the latest header.
    process: u32,
    actors: HashMap<Id, ActorReplay<P>>,
    step: u64,
}

struct ActorReplay<P: Traced> {
    actor: P::Actor,
    client: Option<Id>,
    rows: Vec<(Vec<u8>, Vec<u8>)>,
    state: Cow<'static, P::State>,
    steps: u64,
    timers: TimerChecker<P::Timer>,
}

impl<P: Traced> FileReplay<'_, P> {
    fn no_trace(&self, what: String) -> ReplayError {
        ReplayError::NoTrace { path: self.path.to_path_buf(), what }
    }

    /// Rebuilds the actors at the start of a process.
    fn begin(&mut self, format: u32, process: u32, about: &str) -> Result<(), ReplayError> {
        if !(4..=FORMAT).contains(&format) {
            return Err(self.no_trace(format!(
                "its format is {format}, and this program reads formats 4 to {FORMAT}"
            )));
        }
        self.process = process;
        self.actors = self.rebuild(about)?;
        Ok(())
    }

    /// Builds the process's actors from its description.
    fn rebuild(&self, about: &str) -> Result<HashMap<Id, ActorReplay<P>>, ReplayError> {
        let actors = P::actors(self.process, about).map_err(|why| self.no_trace(why))?;
        let actors = actors.into_iter().map(|(id, actor, client)| {
            let (rows, state, timers) = (Vec::new(), Cow::Owned(P::stopped()), TimerChecker::new());
            (id, ActorReplay { actor, client, rows, state, steps: 0, timers })
        });
        Ok(actors.collect())
    }

    /// Validates a client's call against the state before the step. Returns whether the event is
    /// such a call.
    fn judge(&self, id: Id, event: &CauseOf<'_, P>) -> Result<bool, ReplayError> {
        let Some(ActorReplay { client, state, .. }) = self.actors.get(&id) else {
            return Ok(false);
        };
        let (step, node) = (self.step, self.process);
        let wrong =
            |what| ReplayError::WrongCall { path: self.path.to_path_buf(), step, node, what };
        match event {
            Cause::Deliver { src, msg } if *client == Some(*src) => {
                P::judge(id, state, msg).map_err(wrong)
            }
            Cause::Deliver { .. } | Cause::Start { .. } | Cause::Timeout { .. } => Ok(false),
        }
    }

    fn step(
        &mut self,
        (id, now): (Id, Duration),
        event: &CauseOf<'_, P>,
        recorded: &[OutputOf<'_, P>],
        recorded_state: u64,
        watcher: &mut Option<&mut dyn Watcher<P::Actor>>,
    ) -> Result<(), ReplayError> {
        let path = self.path;
        let Some(ActorReplay { actor, rows, state, steps, .. }) = self.actors.get_mut(&id) else {
            return Err(self.no_trace(format!("it has a step of actor {}", usize::from(id))));
        };
        let mut out = Out::new();
        let before = watcher.as_ref().map(|_| state.clone());
        let inputs = watcher.as_ref().map(|_| INPUTS.with_borrow(Clone::clone));
        let happened = match event {
            Cause::Start { position } => {
                let rows = std::mem::take(rows);
                let storage = position.map(|position| {
                    let saved = <P::Storage as Saved>::of_dump(position, rows);
                    saved.ok_or_else(|| ReplayError::NoTrace {
                        path: path.to_path_buf(),
                        what: format!("what actor {} had saved does not decode", usize::from(id)),
                    })
                });
                let storage = storage.transpose()?;
                *state = Cow::Owned(actor.on_start(id, &storage, &mut out));
                Some(Event::Start { storage })
            }
            Cause::Deliver { src, msg } => {
                actor.on_msg(id, state, *src, msg.clone().into_owned(), &mut out);
                before.as_ref().map(|_| Event::Deliver { src: *src, msg: msg.clone().into_owned() })
            }
            Cause::Timeout { timer } => {
                actor.on_timeout(id, state, timer, &mut out);
                Some(Event::Timeout { timer: *timer })
            }
        };
        if let (Some(watcher), Some(before), Some(event)) = (watcher, before, &happened) {
            // The watcher may repeat a part of the step, and then reads the same inputs.
            let unused = INPUTS.replace(inputs.unwrap_or_default());
            watcher.sees(&Step { id, now, event, state, out: &out }, &before);
            INPUTS.set(unused);
        }
        let replayed: Vec<_> = out.iter().filter_map(output::<P>).collect();
        *steps += 1;
        let replayed_state = P::digest(state, *steps);
        // A message may have parts that its encoding leaves out, and that a trace therefore lacks.
        let is_encoded_alike = || match (codec::encode(&replayed), codec::encode(recorded)) {
            (Ok(replayed), Ok(recorded)) => replayed == recorded,
            _ => false,
        };
        if replayed_state == recorded_state && (replayed == recorded || is_encoded_alike()) {
            return Ok(());
        }
        let event = match event {
            Cause::Deliver { src, msg } => {
                format!("Deliver {{ src: {src:?}, msg: {} }}", self.print(id, *src, id, msg))
            }
            Cause::Start { .. } | Cause::Timeout { .. } => format!("{event:?}"),
        };
        Err(ReplayError::Disagrees {
            path: self.path.to_path_buf(),
            step: self.step,
            actor: usize::from(id),
            event: shorten(event),
            recorded: self.print_result(id, recorded_state, recorded),
            replayed: self.print_result(id, replayed_state, &replayed),
        })
    }

    /// Formats the state digest and the outputs of a step of actor `id`.
    fn print_result(&self, id: Id, state: u64, out: &[OutputOf<'_, P>]) -> String {
        let out = out.iter().map(|output| match output {
            Output::Send { dst, msg } => {
                format!("Send {{ dst: {dst:?}, msg: {} }}", self.print(id, id, *dst, msg))
            }
            Output::Set { .. } | Output::Cancel { .. } | Output::Save { .. } => {
                format!("{output:?}")
            }
        });
        shorten(format!("state {state:016x}, [{}]", out.collect::<Vec<_>>().join(", ")))
    }

    /// Formats a message that actor `id` sent or received.
    fn print(&self, id: Id, src: Id, dst: Id, msg: &P::Msg) -> String {
        let is_to_client = self.actors.values().any(|actor| actor.client == Some(dst));
        // The `-` format flag asks `Debug` implementations to print encoded values in their
        // decoded, readable form.
        P::print(Envelope { src, dst, msg }, is_to_client, &self.actors[&id].state)
            .unwrap_or_else(|| format!("{msg:-?}"))
    }

    /// Checks a step's timing, and records the timers that it sets or cancels.
    fn time(
        &mut self,
        id: Id,
        now: Duration,
        event: &CauseOf<'_, P>,
        out: &[OutputOf<'_, P>],
    ) -> Result<(), ReplayError> {
        let Some(ActorReplay { timers, .. }) = self.actors.get_mut(&id) else { return Ok(()) };
        let fired = match event {
            Cause::Timeout { timer } => Some(timer),
            Cause::Start { .. } | Cause::Deliver { .. } => None,
        };
        timers.step(now, fired).map_err(|what| ReplayError::Untimely {
            path: self.path.to_path_buf(),
            step: self.step,
            actor: usize::from(id),
            what,
        })?;
        for output in out {
            match output {
                Output::Set { timer, from, .. } if P::may_be_postponed(*timer) => {
                    timers.set(*timer, *from, Duration::MAX);
                }
                Output::Set { timer, from, to } => timers.set(*timer, *from, *to),
                Output::Cancel { timer } => timers.cancel(timer),
                Output::Send { .. } | Output::Save { .. } => {}
            }
        }
        Ok(())
    }
}

/// Truncates text for an error message, since a value can be a mebibyte long.
fn shorten(text: String) -> String {
    const LONGEST: usize = 1000;
    match text.char_indices().nth(LONGEST) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}
