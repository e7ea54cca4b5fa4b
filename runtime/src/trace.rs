//! Records every step of a process's actors, and verifies the steps by replaying them.
//!
//! For each step, a trace records the event, the handler's output and a digest of the new state.
//! The digest covers the volatile state and the storage's [`Position`], which digests all its
//! writes. ([`Traced`] may omit large parts from most digests; a difference then shows later.) A
//! [`replay()`] rebuilds the actors from the trace's header, feeds them the same events, and
//! expects the same outputs and digests. It also checks that timers fired on time, and that each
//! message received from a traced actor was sent by it. This shows that the checked code is the
//! running code, and that handlers are deterministic. Clients have no trace, so their calls are
//! validated on receipt ([`Traced::judge`]).
//!
//! Steps are written to the trace before their saves are committed or their messages sent, so the
//! trace of a killed node contains every step that had a visible effect. The trace may end in a
//! torn record, which readers ignore and a restart overwrites. Damage anywhere else is an error.
//!
//! # Tracing an actor
//!
//! Any actor without random choices can be traced. Implement [`Traced`], and pass a [`Recording`]
//! and a [`TraceFile`] to [`Driver::observed`], as the test `own_actor.rs` does. A custom observer
//! instead passes each step to its actor's [`Tracer`].
//!
//! [`Driver::observed`]: crate::driver::Driver::observed
//!
//! # Format
//!
//! Each record is a length and a CRC-32 (four bytes each, little endian), then a body in the
//! [`codec`]'s format. Each process start appends a header, followed by each actor's initial rows
//! and steps. A trace thus contains the whole store and every message, so tracing is optional.

mod digest;
mod frames;
mod inputs;
mod replay;
mod saved;
mod timers;

pub use crate::compat::Made;
pub use digest::digest_of;
#[doc(hidden)]
pub use inputs::{record_input, replayed_input};
pub use replay::{ReplayError, Replayed, Watcher, about, began, replay};
pub use saved::Saved;

use crate::codec;
use crate::driver::{CommandOf, Event, Observer, Step};
use crate::store::Position;
use frames::{Frames, Rest, write};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use stateright::actor::{Actor, Command, Envelope, Id};
use std::borrow::Cow;
use std::collections::HashMap;
use std::fmt::Debug;
use std::fs::{File, OpenOptions};
use std::hash::Hash;
use std::io::{self, Write};
use std::marker::PhantomData;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// The trace format that this release writes. It also reads format 5, which has no
/// `Record::Added`, and format 4, which has no `Record::Inputs` either.
const FORMAT: u32 = 6;

/// Approximate number of bytes of a store's initial rows per trace record.
const ROWS_BYTES: usize = 1 << 20;

/// An actor rebuilt for a replay: its id, the actor, and the id of its in-process client, if any.
pub type ReplayActor<A> = (Id, A, Option<Id>);

/// Describes a kind of actor for recording and replay. The actor must make no random choices.
pub trait Traced: Sized {
    /// The actors' durable storage.
    type Storage: Saved;
    /// The actors' message type.
    type Msg: Clone + Debug + Eq + Hash + Serialize + DeserializeOwned + 'static;
    /// The actors' timer type.
    type Timer: Copy + Debug + Eq + Hash + Serialize + DeserializeOwned + 'static;
    /// The actors' state type.
    type State: Clone + Debug + Hash + PartialEq + 'static;
    /// The actor type.
    type Actor: Actor<
            Msg = Self::Msg,
            Timer = Self::Timer,
            State = Self::State,
            Storage = Self::Storage,
            Random = (),
        >;

    /// Hashes the state after an actor's `step`-th step, for example with [`digest_of`]. Large
    /// parts may be omitted in most steps.
    fn digest(state: &Self::State, step: u64) -> u64;

    /// Returns a placeholder state for an actor that has not started.
    fn stopped() -> Self::State;

    /// Rebuilds a process's actors from the process number and the description in its trace header.
    ///
    /// # Errors
    /// A message that says why they cannot be built.
    fn actors(process: u32, about: &str) -> Result<Vec<ReplayActor<Self::Actor>>, String>;

    /// Validates, during a replay, a message that the actor is about to receive from its in-process
    /// client. Returns whether the message counts as a client call in the replay's statistics. The
    /// default accepts every message and returns `false`.
    ///
    /// # Errors
    /// The reason why the call is invalid in this state.
    fn judge(_id: Id, _state: &Self::State, _msg: &Self::Msg) -> Result<bool, String> {
        Ok(false)
    }

    /// Returns whether a process may send this message on an actor's behalf, so that it is missing
    /// from the sender's trace. The default is `false`.
    fn may_be_proxied(_msg: &Self::Msg) -> bool {
        false
    }

    /// Returns the digests of a message's parts, if the driver's shaper may deliver those apart.
    #[doc(hidden)]
    fn parts(_msg: &Self::Msg) -> Option<Vec<u64>> {
        None
    }

    /// Returns whether the driver's shaper may postpone this timer, so that it is never overdue.
    #[doc(hidden)]
    fn may_be_postponed(_timer: Self::Timer) -> bool {
        false
    }

    /// Formats a message for a replay's error, or returns `None` to use its `Debug` output. The
    /// state is that of the replayed actor, which is the sender or the receiver.
    #[doc(hidden)]
    fn print(_: Envelope<&Self::Msg>, _is_to_client: bool, _: &Self::State) -> Option<String> {
        None
    }
}

#[derive(Deserialize, Serialize)]
enum Record<'a, Msg: Clone, Timer> {
    /// A process has started. `about` describes how to rebuild its actors.
    Header { format: u32, process: u32, about: Cow<'a, str> },
    /// A chunk of the rows that an actor's store held before the actor's first step.
    Rows { id: Id, rows: Vec<(Vec<u8>, Vec<u8>)> },
    /// An actor has made a step.
    Step {
        id: Id,
        now: Duration,
        event: Cause<'a, Msg, Timer>,
        out: Vec<Output<'a, Msg, Timer>>,
        state: u64,
    },
    /// External values, such as the current time, that the handler of the following `Step` record
    /// has read.
    Inputs(Vec<Vec<u8>>),
    /// A running process starts another actor. `about` describes the process as it is now.
    Added { id: Id, about: Cow<'a, str> },
}

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
enum Cause<'a, Msg: Clone, Timer> {
    Start { position: Option<Position> },
    Deliver { src: Id, msg: Cow<'a, Msg> },
    Timeout { timer: Timer },
}

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
enum Output<'a, Msg: Clone, Timer> {
    Send { dst: Id, msg: Cow<'a, Msg> },
    Set { timer: Timer, from: Duration, to: Duration },
    Cancel { timer: Timer },
    Save { position: Position },
}

type RecordOf<'a, P> = Record<'a, <P as Traced>::Msg, <P as Traced>::Timer>;
type CauseOf<'a, P> = Cause<'a, <P as Traced>::Msg, <P as Traced>::Timer>;
type OutputOf<'a, P> = Output<'a, <P as Traced>::Msg, <P as Traced>::Timer>;

/// A record type that can decode the header of any protocol's trace.
type Header = Record<'static, (), ()>;

/// A trace that a node's actors write to. Clones write to the same file.
#[derive(Clone)]
pub struct TraceFile(Arc<Mutex<File>>);

impl TraceFile {
    /// Opens a trace, truncates a torn last record, and appends a header for this process start. A
    /// replay passes `process` and `about` to [`Traced::actors`].
    ///
    /// # Errors
    /// When the file cannot be opened, read or written.
    pub fn append(path: &Path, process: u32, about: &str) -> io::Result<Self> {
        let file =
            // Make the file accessible only to its owner, since the trace contains clients' data.
            OpenOptions::new().read(true).append(true).create(true).mode(0o600).open(path)?;
        let mut frames = Frames::of(file.try_clone()?)?;
        let mut first = true;
        while let Some(frame) = frames.next()? {
            let header = matches!(codec::decode(&frame), Ok(Header::Header { .. }));
            if std::mem::take(&mut first) && !header {
                return Err(io::Error::other("the file exists and is not a trace"));
            }
        }
        match frames.rest() {
            Rest::Nothing | Rest::TornEnd if !first || frames.length == 0 => {
                file.set_len(frames.whole)?;
            }
            _ => return Err(io::Error::other("the file exists and is not a trace")),
        }
        let mut bytes = Vec::new();
        let about = Cow::Owned(about.to_string());
        write(&mut bytes, &Header::Header { format: FORMAT, process, about });
        let mut this = TraceFile(Arc::new(Mutex::new(file)));
        this.write_all(&bytes)?;
        Ok(this)
    }
}

impl Write for TraceFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes)?;
        Ok(bytes.len())
    }

    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        // A writer that panicked left at worst a torn record, which readers know how to ignore.
        self.0.lock().unwrap_or_else(PoisonError::into_inner).write_all(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Encodes the steps of one actor as trace records. It counts the steps for [`Traced::digest`], so
/// each actor needs its own tracer, and a new tracer each time it starts.
#[derive(Debug, Default)]
pub struct Tracer {
    steps: u64,
}

impl Tracer {
    /// Appends the records of a step.
    pub fn step<P: Traced>(&mut self, step: &Step<'_, P::Actor>, trace: &mut Vec<u8>) {
        let id = step.id;
        let event = match step.event {
            Event::Start { storage } => {
                for rows in storage.iter().flat_map(chunks::<P>) {
                    write(trace, &RecordOf::<P>::Rows { id, rows });
                }
                CauseOf::<P>::Start { position: storage.as_ref().map(Saved::position) }
            }
            Event::Deliver { src, msg } => Cause::Deliver { src: *src, msg: Cow::Borrowed(msg) },
            Event::Timeout { timer } => Cause::Timeout { timer: *timer },
            Event::Random { random: () } => return, // traced actors make no random choices
        };
        let inputs = inputs::INPUTS.take();
        if !inputs.is_empty() {
            write(trace, &RecordOf::<P>::Inputs(inputs.into()));
        }
        let out = step.out.iter().filter_map(output::<P>).collect();
        self.steps += 1;
        let state = P::digest(step.state, self.steps);
        write(trace, &RecordOf::<P>::Step { id, now: step.now, event, out, state });
    }
}

/// Appends the record that precedes the first step of an actor that a running process has added.
pub(crate) fn write_added(id: Id, about: &str, trace: &mut Vec<u8>) {
    write(trace, &Header::Added { id, about: Cow::Owned(about.to_string()) });
}

/// Observes the actors of a driver, and writes each of their steps into a trace. Create a new
/// recording each time the driver starts.
pub struct Recording<P> {
    tracers: HashMap<Id, Tracer>,
    actors: PhantomData<fn() -> P>,
}

impl<P: Traced> Recording<P> {
    /// Creates an empty recording.
    pub fn new() -> Self {
        Self { tracers: HashMap::new(), actors: PhantomData }
    }
}

impl<P: Traced> Default for Recording<P> {
    fn default() -> Self {
        Self::new()
    }
}

impl<P: Traced> Observer<P::Actor> for Recording<P> {
    fn step(&mut self, step: Step<'_, P::Actor>, trace: &mut Vec<u8>) {
        self.tracers.entry(step.id).or_default().step::<P>(&step, trace);
    }
}

/// Splits a storage's rows into chunks of about [`ROWS_BYTES`].
fn chunks<P: Traced>(saved: &P::Storage) -> impl Iterator<Item = Vec<(Vec<u8>, Vec<u8>)>> {
    let mut rows = saved.dump().peekable();
    std::iter::from_fn(move || {
        rows.peek()?;
        let (mut piece, mut bytes) = (Vec::new(), 0);
        while bytes < ROWS_BYTES
            && let Some((key, row)) = rows.next()
        {
            bytes += key.len() + row.len();
            piece.push((key, row));
        }
        Some(piece)
    })
}

fn output<P: Traced>(command: &CommandOf<P::Actor>) -> Option<OutputOf<'_, P>> {
    Some(match command {
        Command::Send(dst, msg) => Output::Send { dst: *dst, msg: Cow::Borrowed(msg) },
        Command::SetTimer(timer, range) => {
            Output::Set { timer: *timer, from: range.start, to: range.end }
        }
        Command::CancelTimer(timer) => Output::Cancel { timer: *timer },
        Command::Save(saved) => Output::Save { position: saved.position() },
        Command::ChooseRandom(..) => return None,
    })
}
