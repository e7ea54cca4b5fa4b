//! Pictures of runs, whichever interpreter took them: a counterexample, a seed of a simulation, or
//! what the nodes of a cluster have traced.
//!
//! A run is told as [`Event`]s: what each actor did, why, and what it said then. A [`Picture`] is
//! what there is to be seen of that. Time goes down, an actor is a column, and a message is an
//! arrow from the event that sent it to the one that heard it. Views, leases and crashes are marks.
//! Operations are bars beside the client that called them. A bar begins where the checker begins
//! the operation, so the bars of a counterexample are the history that was judged.

mod bars;
mod depict;
mod draw;
mod events;
mod label;

pub(crate) use depict::{Call, Stage, spelled, told};
pub use depict::{Depict, Said};
pub use draw::WIDTH;
pub(crate) use draw::kind;
pub use events::{Cause, Event, Heard, Sent};
pub use label::named;
pub(crate) use label::short;

use crate::claim;
use bars::Span;
use chainring_model::kv::{Key, Op, Outcome};
use stateright::actor::Id;
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

/// Stands in a path where the steps begin that are taken again and again, for ever.
pub const AGAIN: &str = "again";

/// The name of the column that has the operations from before a run.
pub const EARLIER: &str = "earlier";

/// Which calls a picture shows.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Calls {
    /// All, also those of which nothing has come yet.
    All,
    /// Those that something in the picture depends on.
    Needed,
}

/// What there is to be seen of a run.
#[derive(Clone, Debug, Default)]
pub struct Picture {
    /// Of what it is.
    pub title: String,
    /// What there is to know about that, a paragraph each.
    pub about: Vec<String>,
    /// The names of the actors that take part, from left to right.
    pub actors: Vec<String>,
    /// What they did, in order.
    pub rows: Vec<Row>,
    /// What clients wanted.
    pub operations: Vec<Operation>,
    /// What it shows in the end.
    pub ending: Option<Ending>,
}

/// What a run shows in the end.
#[derive(Clone, Debug)]
pub enum Ending {
    /// When something is not so any more: its name, and what it says.
    Falls(String, String),
    /// When something was to be reached: its name.
    Reached(String),
}

impl Ending {
    /// Of a run that shows this property: a claim falls, and anything else is reached.
    pub fn of(property: &str) -> Self {
        match claim::sentence(property) {
            Some(sentence) => Ending::Falls(property.to_string(), sentence.to_string()),
            None => Ending::Reached(property.to_string()),
        }
    }

    /// Of a run that violates these properties.
    pub(crate) fn violated(properties: &[&str]) -> Self {
        let sentences: Vec<_> = properties.iter().copied().filter_map(claim::sentence).collect();
        Ending::Falls(properties.join("; "), sentences.join(" "))
    }
}

/// Something that an actor did, as it is shown.
#[derive(Clone, Debug)]
pub struct Row {
    /// When, where there is a clock.
    pub at: Option<Duration>,
    /// The actor, by its place in the picture.
    pub actor: usize,
    /// What happened to it.
    pub kind: Kind,
    /// The same in a few words.
    pub label: String,
    /// The same, whole: where it is a step, as [schedules](crate::checker::schedule) have it.
    pub line: String,
    /// Whether it is a step of its own.
    pub is_step: bool,
    /// Whether it happens again and again, for ever.
    pub is_again: bool,
    /// What has changed about the actor.
    pub marks: Vec<String>,
}

/// What happened to an actor.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Kind {
    /// A message has arrived.
    Heard {
        /// Its sender, by its place in the picture.
        from: usize,
        /// In which row it was sent, if the picture has that.
        sent: Option<usize>,
    },
    /// A message is lost for good.
    Lost {
        /// Its sender.
        from: usize,
        /// In which row it was sent.
        sent: Option<usize>,
    },
    /// It has crashed.
    Crashed,
    /// It has started.
    Started,
    /// Anything else: a timer, or its disk.
    Own,
}

/// An operation of a client.
#[derive(Clone, Debug)]
pub struct Operation {
    /// The client, by its place in the picture.
    pub client: usize,
    /// Its lane: a client has one operation under way in each.
    pub lane: u32,
    /// The key that it works on.
    pub key: Key,
    /// What it is to do there.
    pub op: Op,
    /// The same in words.
    pub what: String,
    /// In which row its bar begins.
    pub from: usize,
    /// In which row it ends, and its outcome.
    pub ended: Option<(usize, String)>,
}

impl Picture {
    /// The same without its last rows, so that no more than so many are left.
    pub fn first(mut self, rows: usize) -> Self {
        self.rows.truncate(rows);
        self.operations.retain(|operation| operation.from < rows);
        for operation in &mut self.operations {
            operation.ended.take_if(|(row, _)| *row >= rows);
        }
        self.without_idle_actors()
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

    /// The same without its first rows, so that so many are left.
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
            // What a crash cut short is no news, once its client wants something else.
            let Some((ended, _)) = &mut operation.ended else {
                return began.is_some() || is_newest;
            };
            let is_left = left(*ended).is_some();
            *ended = left(*ended).unwrap_or(0);
            is_left
        });
        self.without_idle_actors()
    }

    /// What there is to be seen of this, by actors that have these names by their ids.
    pub fn of(names: &[String], events: Vec<Event>) -> Self {
        Self::staged(names, events, &[], Calls::All)
    }

    /// The same of a simulated chain or ring, whose operations begin as those of a model do.
    pub(crate) fn of_simulation(names: &[String], events: Vec<Event>) -> Self {
        let stages = bars::of_simulation(&events);
        Self::staged(names, events, &stages, Calls::All)
    }

    /// The same, where these stages, each with the index of its event, say where operations begin.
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
        picture.operations.sort_by_key(|operation| operation.from);
        picture
    }

    /// Adds the bar of an operation, if it has begun. A call in the row before belongs to the bar.
    /// Any other call is drawn as a message.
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

    /// The same after these operations from before the run, in a first column [`EARLIER`].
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

    /// The steps of the run, as a [schedule](crate::checker::schedule) has them.
    pub fn steps(&self) -> impl Iterator<Item = &str> {
        self.rows.iter().filter(|row| row.is_step).map(|row| row.line.as_str())
    }
}

/// What an actor is called.
fn name(names: &[String], id: Id) -> String {
    names.get(usize::from(id)).cloned().unwrap_or_else(|| format!("x{}", usize::from(id)))
}

/// The indices of the events that a picture shows, in order.
fn shown(events: &[Event], sources: &[Vec<usize>], spans: &[Span], calls: Calls) -> Vec<usize> {
    let mut down = BTreeSet::new();
    let mut is_shown: Vec<_> = events.iter().map(|event| event.is_shown).collect();
    for (event, is_shown) in events.iter().zip(&mut is_shown) {
        match event.cause {
            Cause::Crashes(_) => drop(down.insert(event.id)),
            // One that comes back is seen to.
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

/// The events that each event needs: the one that sent the message that is heard, first. A message
/// that several actors could have sent gets its true sender.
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
    /// Those that take part in these events: first clients, each beside its gateway.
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
        ids.sort_by_key(beside);
        ids.dedup();
        Columns(ids)
    }

    fn place(&self, id: Id) -> usize {
        self.0.iter().position(|known| *known == id).unwrap_or(0) // all of them are here
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Clients 0 and 1 lost an operation in a crash. Client 0 goes on; client 1 never does.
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
