//! The state and the steps of the models of an import.

use super::chain::Chain;
use super::source::{EMPTY, FIRST, Source, Write};
use chainring_commands::import_state::plan::{self, History, Load, Obstacle};
use chainring_commands::import_state::{COMPLETE, ImportState, LEASE};
use std::collections::VecDeque;

/// The two times of a run, and between them the deadline of the source's key.
const EARLY: i64 = LEASE;
const DEADLINE: i64 = 2 * LEASE;
const LATE: i64 = 3 * LEASE;

/// How often importers attach.
const STARTS: u8 = 2;

/// A rule that a mutant lacks.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Rule {
    RecordsKeys,
    ChecksOwner,
    NotesExpiry,
    DelaysExpiry,
    MarksFinish,
    ChecksLog,
    ChecksOffset,
    ChecksLag,
    SkipsApplied,
}

pub(super) struct Setup {
    pub chains: usize,
    /// The source's log gets one of these, or an expiry.
    pub writes: &'static [Write],
    /// A client sends one of these to the first chain.
    pub clients: &'static [ClientWrite],
    /// Whether time passes.
    pub expires: bool,
    /// Whether importers have `--replace`, unless a move has finished.
    pub replaces: bool,
    /// Whether the source may fail once.
    pub fails: bool,
    pub lacks: Option<Rule>,
}

impl Setup {
    fn keeps(&self, rule: Rule) -> bool {
        self.lacks != Some(rule)
    }
}

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
pub(super) enum ClientWrite {
    Set,
    Delete,
    Flush,
}

impl ClientWrite {
    pub fn command(self) -> &'static str {
        ["SET k 7", "DEL k", "FLUSHALL"][self as usize]
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Action {
    /// An importer attaches. The flag says whether the source still has its backlog.
    Attach(usize, bool),
    Send(usize, String),
    Read(usize),
    Finish(usize),
    Client(ClientWrite),
    Source(Write),
    FailOver(usize),
    LosePrimary(usize),
    Restart,
    Wait,
    Sweep,
}

/// What a step has done.
#[derive(Clone, Copy, Debug, Hash, PartialEq)]
pub(super) enum Event {
    Resumed,
    Reloaded,
    Refused,
    Conflict,
    Finished,
    FinishedWrongly,
    ChangedFinished,
    DeletedOnlyCopy,
}

#[derive(Clone, Debug, Default, Hash, PartialEq)]
struct Importer {
    /// The number of its start, which makes its positions unique.
    start: u8,
    sent: u8,
    /// The chains' positions as it knows them.
    positions: Vec<Vec<u8>>,
    log_id: String,
    offset: usize,
    /// For each request, the chain, the subcommand with its arguments, and the next place.
    requests: VecDeque<(usize, String, String)>,
    /// The source's key at the last check.
    checked: Option<(u8, bool)>,
    /// Whether a chain had writes that the source lacked when the importer attached.
    lacks_writes: bool,
}

impl Importer {
    fn send_to_all(&mut self, request: &str, place: &str) {
        let chains = 0..self.positions.len();
        self.requests.extend(chains.map(|chain| (chain, request.into(), place.into())));
    }

    /// Sends the write that ends at its offset, or an empty batch.
    fn apply(&mut self, setup: &Setup, write: Option<Write>, time: i64) {
        for (chain, position) in self.positions.iter().enumerate() {
            let state = ImportState { position: position.clone(), ..ImportState::default() };
            let skips = state.has_applied(self.offset as u64) && setup.keeps(Rule::SkipsApplied);
            let place = format!("{} {}", self.log_id, self.offset);
            let request = batch(time, write.filter(|_| !skips).map(Write::command));
            self.requests.push_back((
                chain,
                request,
                if skips { state.place().into() } else { place },
            ));
        }
    }
}

fn batch(time: i64, command: Option<&str>) -> String {
    let command = command.map(|it| format!(" 0 {} {it}", it.split(' ').count()));
    format!("APPLY {time}{}", command.unwrap_or_default())
}

#[derive(Clone, Debug, Hash, PartialEq)]
pub(super) struct World {
    now: i64,
    chains: Vec<Chain>,
    source: Source,
    importers: [Option<Importer>; 2],
    starts: u8,
    has_client_written: bool,
    /// The client's write, unless it is a flush after which a new importer has begun.
    acknowledged: Option<ClientWrite>,
    is_finished: bool,
    pub event: Option<Event>,
}

impl World {
    pub fn new(setup: &Setup) -> Self {
        World {
            now: EARLY,
            chains: vec![Chain::default(); setup.chains],
            source: Source::new(FIRST),
            importers: [None, None],
            starts: 0,
            has_client_written: false,
            acknowledged: None,
            is_finished: false,
            event: None,
        }
    }

    pub fn keeps_client_write(&self) -> bool {
        let value = self.chains[0].value();
        self.acknowledged.is_none_or(|write| value == (write == ClientWrite::Set).then_some(7))
    }

    pub fn actions(&self, setup: &Setup) -> Vec<Action> {
        let (mut all, Source { history, log, is_replica }) = (Vec::new(), &self.source);
        for (at, importer) in self.importers.iter().enumerate() {
            let is_new = at == usize::from(self.starts);
            if self.starts < STARTS && importer.as_ref().map_or(is_new, |it| it.requests.is_empty())
            {
                all.extend([true, false].map(|has_backlog| Action::Attach(at, has_backlog)));
            }
            all.extend(importer.as_ref().and_then(|importer| match importer.requests.front() {
                Some((chain, it, _)) => Some(Action::Send(at, format!("{it} to chain {chain}"))),
                None if importer.log_id != history.id => None,
                None if importer.offset < log.len() => Some(Action::Read(at)),
                None => (!is_replica).then_some(Action::Finish(at)),
            }));
        }
        // All else matters only once an import has begun.
        if self.chains[0].index == 0 {
            return all;
        }
        if !self.has_client_written {
            all.extend(setup.clients.iter().copied().map(Action::Client));
        }
        if log.is_empty() && history.id != EMPTY && !is_replica {
            let writes = if self.now == LATE { &[Write::Expire] } else { setup.writes };
            all.extend(writes.iter().copied().map(Action::Source));
        }
        if setup.fails && history.id == FIRST && !is_replica {
            all.extend((0..=log.len()).map(Action::FailOver).chain([Action::Restart]));
            all.extend((0..log.len()).map(Action::LosePrimary));
        }
        if setup.expires {
            all.push(if self.now == EARLY { Action::Wait } else { Action::Sweep });
        }
        all
    }

    pub fn step(&mut self, setup: &Setup, action: Action) -> Option<Event> {
        let lost = |rule, rows: &'static [u8]| if setup.keeps(rule) { &[] } else { rows };
        match action {
            Action::Attach(at, has_backlog) => return self.attach(setup, at, has_backlog),
            Action::Send(at, _) => return self.send(at),
            Action::Read(at) => {
                let importer = self.importers[at].as_mut()?;
                importer.offset += 1;
                importer.apply(setup, Some(self.source.log[importer.offset - 1]), self.now);
            }
            Action::Finish(at) => {
                let importer = self.importers[at].as_mut()?;
                let mark = if setup.keeps(Rule::MarksFinish) { COMPLETE } else { "" };
                importer.checked = self.source.key();
                importer.send_to_all("END", &format!("{} {mark}", importer.log_id));
            }
            Action::Client(write) => {
                let words = Vec::from_iter(write.command().split(' '));
                let reply = self.chains[0].run(self.now, &words, lost(Rule::RecordsKeys, b"e"));
                self.has_client_written = !reply.starts_with('-');
                self.acknowledged = self.has_client_written.then_some(write);
            }
            Action::Source(write) => self.source.write(write),
            Action::FailOver(kept) => self.source.fail_over(kept),
            Action::LosePrimary(kept) => self.source.lose_primary(kept),
            Action::Restart => self.source = Source::new(EMPTY),
            Action::Wait => self.now = LATE,
            Action::Sweep => _ = self.chains[0].run(self.now, &[], lost(Rule::NotesExpiry, b"gi")),
        }
        None
    }

    fn attach(&mut self, setup: &Setup, at: usize, has_backlog: bool) -> Option<Event> {
        let states = Vec::from_iter(self.chains.iter().map(Chain::import));
        let (before, id) = (self.importers[at].take(), &self.source.history.id);
        self.starts += 1;
        let is_replaced =
            before.as_ref().is_some_and(|it| !plan::still_owns(&states, &it.positions));
        if is_replaced && setup.keeps(Rule::ChecksOwner) {
            return Some(Event::Refused);
        }
        let value = self.source.key().map(|(value, _)| value);
        let mut importer = Importer {
            lacks_writes: setup.fails && self.chains.iter().any(|chain| chain.value() > value),
            start: self.starts,
            sent: before.map_or(0, |_| 1),
            positions: states.iter().map(|state| state.position.clone()).collect(),
            log_id: id.clone(),
            offset: self.source.log.len(),
            ..Importer::default()
        };
        let mut history = self.source.history.clone();
        match (setup.lacks, &mut history.previous) {
            (Some(Rule::ChecksLog), _) => {
                history = History { id: FIRST.into(), offset: u64::MAX, previous: None };
            }
            (Some(Rule::ChecksLag), _) => history.offset = u64::MAX,
            (Some(Rule::ChecksOffset), Some((_, end))) => *end = u64::MAX,
            _ => {}
        }
        if let Some(last) = plan::resume(&states, &history).filter(|_| has_backlog) {
            importer.offset = last.offset()? as usize;
            importer.apply(setup, None, 0);
            self.importers[at] = Some(importer);
            return Some(Event::Resumed);
        }
        let has_data = self.chains.iter().any(|chain| chain.value().is_some());
        let load = match plan::load(&states, &history, has_data) {
            Ok(load) => load,
            Err(Obstacle::OtherData) if setup.replaces && importer.sent == 0 => Load::Beside,
            Err(_) => return Some(Event::Refused),
        };
        let kind = if load == Load::Beside { "SHARED" } else { "EXCLUSIVE" };
        importer.send_to_all(&format!("BEGIN {kind}"), id);
        if load == Load::Again {
            ["LOCK", "CLEAR", "UNLOCK"]
                .iter()
                .for_each(|request| importer.send_to_all(request, id));
        }
        let set = self.source.key().map(|(value, expires)| match expires {
            true => format!("SET k {value} PXAT {DEADLINE}"),
            false => format!("SET k {value}"),
        });
        let time = if setup.keeps(Rule::DelaysExpiry) { 0 } else { LATE };
        importer.send_to_all(&batch(time, set.as_deref()), &format!("{id} {}", importer.offset));
        self.importers[at] = Some(importer);
        (load == Load::Again).then_some(Event::Reloaded)
    }

    /// Delivers an importer's next request. The importer exits after an error, and at its end.
    fn send(&mut self, at: usize) -> Option<Event> {
        let mut importer = self.importers[at].take()?;
        let (number, request, place) = importer.requests.pop_front()?;
        let to = format!("{}.{} {place}", importer.start, importer.sent);
        let from = std::mem::replace(&mut importer.positions[number], to.clone().into());
        let (chain, request) = (&mut self.chains[number], Vec::from_iter(request.split(' ')));
        let (name, from, before) = (request[0], String::from_utf8_lossy(&from), chain.value());
        let words = [&["IMPORT", name, "k", &from, &to], &request[1..]].concat();
        chain.run(self.now, &words, &[]);
        let reply = chain.run(self.now, &words, &[]);
        if reply.starts_with('-') || name == "LOCK" && reply != ":0\r\n" {
            return reply.starts_with("-CONFLICT").then_some(Event::Conflict);
        }
        if name == "BEGIN" {
            chain.index += 1;
            self.is_finished &= before.is_some();
            self.acknowledged.take_if(|write| *write == ClientWrite::Flush && importer.sent == 0);
        }
        let event = match chain.value() != before {
            true if self.is_finished => Some(Event::ChangedFinished),
            true if importer.lacks_writes && name == "CLEAR" => Some(Event::DeletedOnlyCopy),
            _ => None,
        };
        if name == "END" && importer.requests.is_empty() {
            return Some(self.finish(importer.checked));
        }
        importer.sent += 1;
        self.importers[at] = Some(importer);
        event
    }

    fn finish(&mut self, key: Option<(u8, bool)>) -> Event {
        self.is_finished = true;
        let is_due = self.now == LATE && key.is_some_and(|(_, expires)| expires);
        let is_right = |value: Option<u8>| value == key.map(|it| it.0) || is_due && value.is_none();
        let mut imported = self.chains.iter().skip(self.acknowledged.iter().len());
        if imported.all(|it| is_right(it.value())) {
            Event::Finished
        } else {
            Event::FinishedWrongly
        }
    }
}
