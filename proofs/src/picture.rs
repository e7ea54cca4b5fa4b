//! Sequence diagrams of counterexamples, simulations and cluster traces.
//!
//! A run is a list of [`Event`]s, each with an actor, a cause and the messages sent. A [`Picture`]
//! is its layout. Time runs downwards, each actor has a column, and each message is an arrow.
//! Views, leases and crashes are annotations, and operations are bars beside their clients. A bar
//! begins where the checker records the operation's invocation, so the bars of a counterexample are
//! exactly the checked history.

mod bars;
pub(crate) mod depict;
mod draw;
mod events;
mod handlers;
mod label;

pub(crate) use depict::{Call, Stage, spelled, told};
pub use depict::{Depict, OperationEvent};
pub use draw::WIDTH;
pub(crate) use draw::kind;
pub use events::{Cause, Event, Received, Sent};
pub use label::named;
pub(crate) use label::short;

use crate::claim;
use crate::history::batches;
use bars::Span;
use chainring_commands::internal::cold;
use chainring_model::kv::{Key, Op, Outcome};
use stateright::actor::Id;
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

// Aliases for compatibility with earlier releases.
pub use self::{OperationEvent as Said, Received as Heard};

/// The path element that separates a liveness counterexample's stem from its cycle.
pub const AGAIN: &str = "again";

/// The name of the diagram column for operations that precede the run's initial state.
pub const EARLIER: &str = "earlier";

/// Selects the client calls that a diagram shows.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Calls {
    /// All calls, including those without any effect so far.
    All,
    /// Only the calls that a shown event depends on.
    Needed,
}

/// The sequence diagram of a run.
#[derive(Clone, Debug, Default)]
pub struct Picture {
    /// The heading, such as the model's name.
    pub title: String,
    /// Explanatory paragraphs below the heading.
    pub about: Vec<String>,
    /// The names of the actors that take part, from left to right.
    pub actors: Vec<String>,
    /// The shown events, in order.
    pub rows: Vec<Row>,
    /// The clients' operations, drawn as bars.
    pub operations: Vec<Operation>,
    /// The property that the run violates or reaches.
    pub ending: Option<Ending>,
}

/// The conclusion shown below a diagram.
#[derive(Clone, Debug)]
pub enum Ending {
    /// A violated property: its name and description.
    Falls(String, String),
    /// The name of a reachability property that the run satisfies.
    Reached(String),
}

impl Ending {
    /// Creates the diagram's conclusion for a property name. A known safety or liveness property is
    /// shown as violated; any other name is shown as a reachability goal that was reached.
    pub fn of(property: &str) -> Self {
        match claim::sentence(property) {
            Some(sentence) => Ending::Falls(property.to_string(), sentence.to_string()),
            None => Ending::Reached(property.to_string()),
        }
    }

    /// Creates the conclusion for a run that violates these properties.
    pub(crate) fn violated(properties: &[&str]) -> Self {
        let sentences: Vec<_> = properties.iter().copied().filter_map(claim::sentence).collect();
        Ending::Falls(properties.join("; "), sentences.join(" "))
    }
}

/// One event in a diagram.
#[derive(Clone, Debug)]
pub struct Row {
    /// The time of the event, if the run has a clock.
    pub at: Option<Duration>,
    /// The actor's column.
    pub actor: usize,
    /// The kind of event.
    pub kind: Kind,
    /// A short description, for the drawing.
    pub label: String,
    /// The full description. For a step it is a [schedule](crate::checker::schedule) line.
    pub line: String,
    /// Whether the event is a separate step, rather than part of the previous one.
    pub is_step: bool,
    /// Whether the event is in the repeating cycle of a liveness counterexample.
    pub is_again: bool,
    /// Annotations that describe the changes to the actor's state.
    pub marks: Vec<String>,
}

/// The kind of event in a row.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Kind {
    /// A message has arrived.
    Heard {
        /// The sender's column.
        from: usize,
        /// The row in which the message was sent, if it is shown.
        sent: Option<usize>,
    },
    /// A message is lost for good.
    Lost {
        /// The sender's column.
        from: usize,
        /// The row in which the message was sent, if it is shown.
        sent: Option<usize>,
    },
    /// The actor crashed.
    Crashed,
    /// The actor started.
    Started,
    /// Any other event, such as a timeout or a sync.
    Own,
}

/// An operation of a client.
#[derive(Clone, Debug)]
pub struct Operation {
    /// The client's column.
    pub client: usize,
    /// The client's request slot, which holds one operation at a time.
    pub lane: u32,
    /// The operation's key.
    pub key: Key,
    /// The operation on the key.
    pub op: Op,
    /// The operation's description.
    pub what: String,
    /// The diagram row in which the operation's bar begins.
    pub from: usize,
    /// The row in which the operation's bar ends, and the outcome, if the operation returned.
    pub ended: Option<(usize, String)>,
}

impl Picture {
    /// Keeps only the first `rows` rows.
    pub fn first(mut self, rows: usize) -> Self {
        self.rows.truncate(rows);
        self.operations.retain(|operation| operation.from < rows);
        for operation in &mut self.operations {
            operation.ended.take_if(|(row, _)| *row >= rows);
        }
        self.without_idle_actors()
    }

    /// Labels each batch with its commands, also one that a model would show as an operation.
    #[doc(hidden)]
    pub fn with_commands(mut self) -> Self {
        for operation in &mut self.operations {
            if let Some(commands) = batches::spell(&operation.op) {
                operation.what = commands;
            }
        }
        self
    }

    fn without_idle_actors(mut self) -> Self {
        let clients = self.operations.iter().map(|operation| operation.client);
        let mut busy: BTreeSet<usize> = clients.collect();
        for row in &self.rows {
            busy.insert(row.actor);
            if let Kind::Heard { from, .. } | Kind::Lost { from, .. } = row.kind {
                busy.insert(from);
            }
        }
        let place = |actor: usize| busy.range(..actor).count();
        for row in &mut self.rows {
            row.actor = place(row.actor);
            if let Kind::Heard { from, .. } | Kind::Lost { from, .. } = &mut row.kind {
                *from = place(*from);
            }
        }
        self.operations.iter_mut().for_each(|it| it.client = place(it.client));
        self.actors = busy.iter().map(|actor| self.actors[*actor].clone()).collect();
        self
    }

    /// Keeps only the last `rows` rows.
    pub fn last(mut self, rows: usize) -> Self {
        let gone = self.rows.len().saturating_sub(rows);
        let left = |row: usize| row.checked_sub(gone);
        self.rows.drain(..gone);
        for row in &mut self.rows {
            if let Kind::Heard { sent, .. } | Kind::Lost { sent, .. } = &mut row.kind {
                *sent = sent.and_then(left);
            }
        }
        let newest: HashMap<(usize, u32), usize> =
            self.operations.iter().map(|it| ((it.client, it.lane), it.from)).collect();
        self.operations.retain_mut(|operation| {
            let lane = (operation.client, operation.lane);
            let is_newest = newest.get(&lane) == Some(&operation.from);
            let began = left(operation.from);
            operation.from = began.unwrap_or(0);
            // Drop an old operation that a crash cut short, once its client has started another.
            let Some((ended, _)) = &mut operation.ended else {
                return began.is_some() || is_newest;
            };
            let is_left = left(*ended).is_some();
            *ended = left(*ended).unwrap_or(0);
            is_left
        });
        self.without_idle_actors()
    }

    /// Lays out a run's events. `names` has the actors' names, by id.
    pub fn of(names: &[String], events: Vec<Event>) -> Self {
        Self::staged(names, events, &[], Calls::All)
    }

    /// Lays out a simulated run of a chain or ring, in which each operation's bar starts when its
    /// first message is received, as in the model checker.
    pub(crate) fn of_simulation(names: &[String], events: Vec<Event>) -> Self {
        let stages = bars::of_simulation(&events);
        Self::staged(names, events, &stages, Calls::All)
    }

    /// Lays out a run. `stages` says at which event index each operation begins or ends.
    pub(crate) fn staged(
        names: &[String],
        mut events: Vec<Event>,
        stages: &[(usize, Stage)],
        calls: Calls,
    ) -> Self {
        let sources = sources(&mut events);
        let spans = bars::spans(&mut events, stages);
        let mut shown = shown(&events, &sources, &spans, calls);
        bars::delay_calls(&mut shown, &events, &sources, &spans);
        let row_of: HashMap<usize, usize> = shown.iter().copied().zip(0..).collect();
        let columns = Columns::of(shown.iter().map(|index| &events[*index]));
        let name = |id: Id| name(names, id);
        let rows = shown.iter().map(|index| {
            let event = &events[*index];
            let sent = || sources[*index].first().and_then(|source| row_of.get(source).copied());
            let kind = match &event.cause {
                Cause::Hears(heard) => {
                    Kind::Heard { from: columns.place(heard.from), sent: sent() }
                }
                Cause::Loses(heard) => Kind::Lost { from: columns.place(heard.from), sent: sent() },
                Cause::Crashes(_) => Kind::Crashed,
                Cause::Starts => Kind::Started,
                Cause::Fires(_) | Cause::Syncs | Cause::Performs | Cause::Suffers(_) => Kind::Own,
            };
            Row {
                at: event.at,
                actor: columns.place(event.id),
                kind,
                label: event.cause.label(names),
                line: event.cause.line(event.id, &name, names),
                is_step: event.is_step,
                is_again: event.is_again,
                marks: event.marks.iter().map(|mark| label::named(mark, names)).collect(),
            }
        });
        let actors = columns.0.iter().map(|id| name(*id)).collect();
        let mut picture = Picture { rows: rows.collect(), actors, ..Picture::default() };
        for span in spans {
            let client = columns.place(span.call.client);
            picture.add(span, client, &row_of);
        }
        cold::sort_by_key(&mut picture.operations, |operation| operation.from);
        picture
    }

    /// Adds the bar that shows an operation's duration, if the operation has begun. If the client's
    /// call is in the row just above, the bar is extended to include it. Otherwise the call is
    /// drawn as a message arrow.
    fn add(&mut self, span: Span, client: usize, row_of: &HashMap<usize, usize>) {
        let row = |event: usize| row_of.get(&event).copied();
        let (called, began) = (span.called.and_then(row), span.began.and_then(row));
        let from = began.map(|began| called.filter(|called| called + 1 == began).unwrap_or(began));
        let Call { id, key, op, what, .. } = span.call;
        if let Some(called) = called.filter(|_| called != from) {
            self.rows[called].label = format!("calls {what}");
        }
        if let Some(from) = from {
            let ended = span.ended.and_then(|(event, outcome)| Some((row(event)?, outcome)));
            self.operations.push(Operation { client, lane: id.lane, key, op, what, from, ended });
        }
    }

    /// Prepends operations from before the run, in a first column named [`EARLIER`].
    pub(crate) fn after(mut self, earlier: &[(Key, Op, Option<Outcome>)]) -> Self {
        if earlier.is_empty() {
            return self;
        }
        let count = earlier.len();
        self.actors.insert(0, EARLIER.to_string());
        for row in &mut self.rows {
            row.actor += 1;
            if let Kind::Heard { from, sent } | Kind::Lost { from, sent } = &mut row.kind {
                (*from, *sent) = (*from + 1, sent.map(|sent| sent + count));
            }
        }
        for operation in &mut self.operations {
            operation.client += 1;
            operation.from += count;
            operation.ended.iter_mut().for_each(|(row, _)| *row += count);
        }
        for (from, (key, op, outcome)) in earlier.iter().enumerate() {
            let (key, op, what) = (key.clone(), op.clone(), spelled(key, op));
            let row = Row {
                at: None,
                actor: 0,
                kind: Kind::Own,
                label: String::new(),
                line: format!("before the run: {what}"),
                is_step: false,
                is_again: false,
                marks: Vec::new(),
            };
            self.rows.insert(from, row);
            let (lane, ended) = (from as u32, outcome.as_ref().map(|it| (from, told(it))));
            self.operations.insert(from, Operation { client: 0, lane, key, op, what, from, ended });
        }
        self
    }

    /// Returns the run's steps as [schedule](crate::checker::schedule) lines.
    pub fn steps(&self) -> impl Iterator<Item = &str> {
        self.rows.iter().filter(|row| row.is_step).map(|row| row.line.as_str())
    }
}

/// Returns an actor's name, or `x` and the id if it has none.
fn name(names: &[String], id: Id) -> String {
    names.get(usize::from(id)).cloned().unwrap_or_else(|| format!("x{}", usize::from(id)))
}

/// Returns the indices of the events that a picture shows, in order.
fn shown(events: &[Event], sources: &[Vec<usize>], spans: &[Span], calls: Calls) -> Vec<usize> {
    let mut down = BTreeSet::new();
    let mut is_shown: Vec<_> = events.iter().map(|event| event.is_shown).collect();
    for (event, is_shown) in events.iter().zip(&mut is_shown) {
        match event.cause {
            Cause::Crashes(_) => drop(down.insert(event.id)),
            // Always show a restart after a crash.
            Cause::Starts => *is_shown |= down.remove(&event.id),
            Cause::Hears(_)
            | Cause::Fires(_)
            | Cause::Loses(_)
            | Cause::Syncs
            | Cause::Performs
            | Cause::Suffers(_) => {}
        }
    }
    for span in spans {
        if let Some(called) = span.called {
            let Event { is_step, marks, .. } = &events[called];
            is_shown[called] =
                calls == Calls::All || span.began.is_some() || *is_step || !marks.is_empty();
        }
    }
    let ends = spans.iter().flat_map(|span| [span.began, span.ended.as_ref().map(|it| it.0)]);
    ends.flatten().for_each(|index| is_shown[index] = true);
    for index in (0..events.len()).rev() {
        if is_shown[index] {
            sources[index].iter().for_each(|source| is_shown[*source] = true);
        }
    }
    (0..events.len()).filter(|index| is_shown[*index]).collect()
}

/// Returns the dependencies of each event, starting with the event that sent the received message.
/// Also restores a message's true sender if a reduction replaced it with an interchangeable sender.
fn sources(events: &mut [Event]) -> Vec<Vec<usize>> {
    let mut sent: HashMap<(Id, u64), Vec<(Id, usize)>> = HashMap::new();
    let mut waiting: HashMap<(Id, Id, u64), usize> = HashMap::new();
    let mut sources = Vec::new();
    for (index, event) in events.iter_mut().enumerate() {
        let mut needed = Vec::new();
        if let Cause::Hears(heard) | Cause::Loses(heard) = &mut event.cause
            && heard.begins.is_none()
        {
            let known = sent.get(&(event.id, heard.message)).map_or(&[][..], Vec::as_slice);
            let own = known.iter().rev().find(|(from, _)| *from == heard.from);
            if let Some((from, source)) = own.or(known.last()) {
                heard.from = *from;
                needed.push(*source);
            }
        }
        for Sent { to, message, waits, .. } in &event.sends {
            if *waits {
                waiting.insert((event.id, *to, *message), index);
                continue;
            }
            if event.cause == Cause::Syncs {
                needed.extend(waiting.remove(&(event.id, *to, *message)));
            }
            sent.entry((*to, *message)).or_default().push((event.id, index));
        }
        sources.push(needed);
    }
    sources
}

/// The actors of a picture, from left to right.
struct Columns(Vec<Id>);

impl Columns {
    /// Orders the actors of these events: clients first, each beside its gateway.
    fn of<'a>(events: impl Iterator<Item = &'a Event>) -> Self {
        let (mut ids, mut clients) = (Vec::new(), Vec::new());
        for Event { id, cause, .. } in events {
            ids.push(*id);
            if let Cause::Hears(heard) | Cause::Loses(heard) = cause {
                ids.push(heard.from);
                if heard.begins.is_some() {
                    clients.push((heard.from, *id));
                }
            }
        }
        let beside = |id: &Id| {
            let call = clients.iter().find(|(client, gateway)| client == id || gateway == id);
            call.map_or((true, *id, false, *id), |(_, gateway)| {
                (false, *gateway, gateway == id, *id)
            })
        };
        cold::sort_by_key(&mut ids, beside);
        ids.dedup();
        Columns(ids)
    }

    fn place(&self, id: Id) -> usize {
        self.0.iter().position(|known| *known == id).unwrap_or(0) // every shown actor has a column
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Clients 0 and 1 each lost an operation in a crash. Only client 0 issues further operations.
    #[test]
    fn what_a_crash_cut_short_is_left_out_once_its_client_wants_something_else() {
        let row = Row {
            at: None,
            actor: 0,
            kind: Kind::Own,
            label: String::new(),
            line: String::new(),
            is_step: true,
            is_again: false,
            marks: Vec::new(),
        };
        let operation = |client, what: &str, from, ended: Option<usize>| Operation {
            client,
            lane: 0,
            key: "x".into(),
            op: Op::Get,
            what: what.to_string(),
            from,
            ended: ended.map(|row| (row, "done".to_string())),
        };
        let picture = Picture {
            actors: ["s0", "s1"].map(String::from).to_vec(),
            rows: vec![row; 5],
            operations: vec![
                operation(0, "lost", 0, None),
                operation(1, "lost, the last one", 1, None),
                operation(0, "over", 1, Some(2)),
                operation(0, "goes on", 2, Some(4)),
            ],
            ..Picture::default()
        };
        let shown = picture.last(2).operations;
        let shown: Vec<_> = shown.iter().map(|it| (&*it.what, it.from)).collect();
        assert_eq!(shown, [("lost, the last one", 0), ("goes on", 0)]);
    }
}
