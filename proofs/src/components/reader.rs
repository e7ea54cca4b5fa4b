//! Models a node that reads another chain for one subscriber or one cache.
//!
//! The chain is two members' backlogs. Byte `n` of its stream has the value `n`, so the client can
//! tell a gap from a repeat. A member is current only if it has every acknowledged entry; the model
//! in [`lag`] checks how far from that a real one can be. An answer takes at most a tick.

mod backlog;
mod lag;
mod patience;

use super::System;
use chainring_model::front::backlog::{Backlog, Place};
use chainring_model::front::reader::{Answer, Audience, Phase, Reader};
use stateright::{Model, Property};

const ENTRIES: u8 = 2;

/// An entry has two bytes, so a page can end within one.
const PAGE_BYTES: usize = 3;

/// The number of ticks in the audience's timeout.
const TICKS: u8 = 2;

/// The number of nodes that the reader is told of. It bounds only the retries.
const NODES: usize = 1;

const IN_ORDER: &str = "no gap and no repeat";
const IN_TIME: &str = "a client is told or reset in time";
const BARRIER: &str = "a barrier covers every acknowledged entry";

/// Returns the models with their mutants.
pub(super) fn systems() -> Vec<System> {
    vec![
        System::new(
            "reader-messages",
            "1 subscriber; another chain with 2 members and 2 entries; any losses and restarts",
            |fault| Setup { audience: Audience::Subscribers, fault },
            &[
                ("a subscriber waits for a silent chain for ever", Fault::NoTimeout, IN_TIME),
                ("a reader skips messages unnoticed", Fault::SilentSkip, IN_ORDER),
                ("a reader goes on at the start of an entry", Fault::NoOffset, IN_ORDER),
                ("a subscription does not wait for the reader", Fault::EarlyClient, IN_ORDER),
            ],
        ),
        System::new(
            "reader-changes",
            "1 cache; another chain with 2 members and 2 entries; any losses and restarts",
            |fault| Setup { audience: Audience::Caches, fault },
            &[
                ("a busy node postpones a cache's timeout", Fault::NoTimeout, IN_TIME),
                ("every page counts as current", Fault::AlwaysCurrent, IN_TIME),
                ("a cache is emptied only once", Fault::OneReset, IN_TIME),
                ("a write waits only for the last message", Fault::EndOfMessages, BARRIER),
                ("tracking does not wait for the reader", Fault::EarlyClient, BARRIER),
            ],
        ),
        lag::system(),
        backlog::system(),
        patience::system(),
    ]
}

/// A wrong way to drive the reader.
#[derive(Clone, Copy, PartialEq)]
enum Fault {
    NoTimeout,
    SilentSkip,
    NoOffset,
    EarlyClient,
    AlwaysCurrent,
    OneReset,
    EndOfMessages,
}

struct Setup {
    audience: Audience,
    fault: Option<Fault>,
}

#[derive(Clone, Debug, Hash, PartialEq)]
struct State {
    acknowledged: u8,
    members: [Backlog<1000>; 2],
    reader: Reader,
    /// The answer on its way, and whether a tick has passed since it was sent.
    answer: Option<(Answer, bool)>,
    client: Option<Client>,
}

#[derive(Clone, Debug, Default, Hash, PartialEq)]
struct Client {
    /// The first byte that it needs.
    next: u8,
    /// For how many ticks it has needed each entry. A subscriber counts from its last byte.
    waited: [u8; ENTRIES as usize],
    is_misled: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Acknowledge,
    Commit(usize),
    Restart,
    Ask { member: usize, has_lease: bool },
    Receive,
    Lose,
    Tick,
    Connect,
}

impl State {
    fn new_client(&self) -> Client {
        Client { next: 2 * self.acknowledged, ..Client::default() }
    }
}

impl Setup {
    fn has(&self, fault: Fault) -> bool {
        self.fault == Some(fault)
    }

    fn reset(&self, state: &mut State) {
        let stays = state.client.is_some() && self.audience == Audience::Caches;
        state.client = stays.then(|| state.new_client());
    }

    fn answer(&self, state: &State, member: usize, has_lease: bool) -> Option<Answer> {
        let (backlog, end) = (&state.members[member], u64::from(state.acknowledged));
        let is_current = has_lease && backlog.end() == end;
        let Some(place) = state.reader.request(NODES) else {
            return is_current.then_some(Answer::End(end));
        };
        let place = if self.has(Fault::NoOffset) { Place::after(place.index) } else { place };
        Some(backlog.read(place, PAGE_BYTES).map_or(Answer::Gone, |page| {
            let is_last = is_current && page.next.index == end;
            Answer::Page(page, is_last || self.has(Fault::AlwaysCurrent))
        }))
    }

    fn receive(&self, state: &mut State, answer: &Answer) {
        if state.reader.on_answer(answer, NODES) && !self.has(Fault::SilentSkip) {
            self.reset(state);
        }
        let (Answer::Page(page, _), Some(client)) = (answer, &mut state.client) else { return };
        for byte in page.bytes.iter().copied() {
            if self.audience == Audience::Subscribers {
                client.is_misled |= byte < client.next;
                client.waited.fill(0);
            }
            client.is_misled |= byte > client.next;
            client.next = client.next.max(byte + 1);
        }
        client.waited[..usize::from(client.next / 2)].fill(0);
    }

    fn tick(&self, state: &mut State) {
        state.answer.iter_mut().for_each(|(_, is_late)| *is_late = true);
        if let Some(Client { next, waited, .. }) = &mut state.client {
            let needed = &mut waited[usize::from(*next / 2)..state.acknowledged.into()];
            needed.iter_mut().for_each(|ticks| *ticks = TICKS.min(*ticks) + 1);
        }
        let is_skipped = self.has(Fault::NoTimeout)
            || self.has(Fault::OneReset) && state.reader.phase() == Phase::Lost;
        if !is_skipped && state.reader.on_tick(self.audience.timeout() / TICKS.into()) {
            self.reset(state);
        }
    }

    /// Returns whether a command that began now would have its barrier behind it.
    fn has_passed(&self, state: &State) -> bool {
        let end = if self.has(Fault::EndOfMessages) { 0 } else { state.acknowledged };
        state.reader.has_passed(end.into())
    }
}

impl Model for Setup {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let (mut reader, members) = (Reader::new(self.audience), Default::default());
        reader.start();
        vec![State { acknowledged: 0, members, reader, answer: None, client: None }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let mut add = |action, is_enabled: bool| actions.extend(is_enabled.then_some(action));
        for (member, backlog) in state.members.iter().enumerate() {
            add(Action::Commit(member), backlog.end() < state.acknowledged.into());
            for has_lease in [true, false] {
                add(Action::Ask { member, has_lease }, state.answer.is_none());
            }
        }
        let is_ready = match self.audience {
            _ if self.has(Fault::EarlyClient) => true,
            Audience::Subscribers => self.has_passed(state),
            Audience::Caches => state.reader.phase() != Phase::Starting,
        };
        add(Action::Connect, is_ready && state.client.is_none());
        add(Action::Acknowledge, state.acknowledged < ENTRIES);
        add(Action::Tick, !matches!(state.answer, Some((_, true))));
        actions.extend([Action::Restart, Action::Receive, Action::Lose]);
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut state = state.clone();
        match action {
            Action::Acknowledge => state.acknowledged += 1,
            Action::Commit(member) => {
                let end = state.members[member].end();
                state.members[member].push(end + 1, vec![2 * end as u8, 2 * end as u8 + 1]);
            }
            Action::Restart => state.members[0].skip_to(state.acknowledged.into()),
            Action::Ask { member, has_lease } => {
                state.answer = Some((self.answer(&state, member, has_lease)?, false));
            }
            Action::Receive => {
                let (answer, _) = state.answer.take()?;
                self.receive(&mut state, &answer);
            }
            Action::Lose => {
                state.answer = None;
                self.receive(&mut state, &Answer::Missing);
            }
            Action::Tick => self.tick(&mut state),
            Action::Connect => state.client = Some(state.new_client()),
        }
        Some(state)
    }

    fn format_action(&self, action: &Action) -> String {
        match action {
            Action::Acknowledge => "the other chain acknowledges a write".into(),
            Action::Commit(member) => format!("member {member} commits an entry"),
            Action::Restart => "member 0 restarts, and catches up by a copy".into(),
            Action::Ask { member, has_lease: true } => format!("member {member} answers"),
            Action::Ask { member, .. } => format!("member {member} answers without a lease"),
            Action::Receive => "the reader gets the answer".into(),
            Action::Lose => "the reader gets no answer".into(),
            Action::Tick => "half of the timeout passes".into(),
            Action::Connect => "the client is accepted".into(),
        }
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always(IN_ORDER, |_, it| it.client.iter().all(|it| !it.is_misled)),
            Property::<Self>::always(IN_TIME, |_, state| {
                state.client.iter().flat_map(|it| it.waited).all(|ticks| ticks <= TICKS)
            }),
            Property::<Self>::always(BARRIER, |setup, state| {
                !setup.has_passed(state)
                    || state.client.iter().all(|it| it.next == 2 * state.acknowledged)
            }),
            Property::<Self>::sometimes("a client has part of an entry", |_, state| {
                state.client.iter().any(|it| it.next % 2 == 1)
            }),
            Property::<Self>::sometimes("the reader gives up its place", |_, state| {
                state.reader.has_passed(0) && state.reader.request(NODES).is_none()
            }),
            Property::<Self>::sometimes("the reader times out", |_, state| {
                state.reader.phase() == Phase::Lost
            }),
        ]
    }
}
