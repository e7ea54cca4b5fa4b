//! Models the [admission](chainring_model::front::admission) of large commands.
//!
//! A node runs a script that reads, a write, and a read of a value that was stored with more
//! memory. The first two grow by a unit at a time. The write is logged for a member, whose setting
//! may be lowered at any time and is announced later. The limit on a running command and the
//! member's log are stand-ins.

use super::System;
use chainring_model::front::admission::{Admission, smallest};
use stateright::{Model, Property};

/// The share of a command, and the member's first setting. The node has room for two shares.
const SHARE: usize = 2;
const CAPACITY: usize = 2 * SHARE;

const SCRIPT: usize = 0;
const WRITE: usize = 1;
const STORED: usize = 2;

const BOUND: &str = "commands stay within the memory";
const FITS: &str = "an entry fits the announced memory";
const ENDS: &str = "no dead end";
const KEPT: &str = "logged entries and stored values are not refused";
const PATIENT: &str = "no deadline passes during progress";
const IN_TURN: &str = "commands get memory in turn, as soon as there is room";
const GIVES_UP: &str = "a deadline passes without progress";

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    NoSum,
    NoShare,
    WaitsHolding,
    OwnSetting,
    EntryRefused,
    StoredRefused,
    PlainDeadline,
}

pub(super) fn systems() -> Vec<System> {
    let mutants = [
        ("memory-not-summed", Fault::NoSum, BOUND),
        ("memory-share-outgrown", Fault::NoShare, BOUND),
        ("memory-awaited-while-held", Fault::WaitsHolding, ENDS),
        ("memory-of-members-ignored", Fault::OwnSetting, FITS),
        ("memory-refuses-entry", Fault::EntryRefused, KEPT),
        ("memory-refuses-stored-value", Fault::StoredRefused, KEPT),
        ("memory-deadline-ignores-progress", Fault::PlainDeadline, PATIENT),
    ];
    let bounds = "3 large commands, room for 2; 1 member, whose setting is lowered once";
    vec![System::new("memory", bounds, Node, &mutants)]
}

struct Node(Option<Fault>);

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
enum Command {
    Unsent,
    Waiting {
        limit: usize,
    },
    Running {
        limit: usize,
        used: usize,
    },
    /// Only in a mutant: it waits for a second share.
    Short,
    Answered,
    Refused,
    Late,
}

#[derive(Clone, Debug, Hash, PartialEq)]
struct State {
    admission: Admission,
    commands: [Command; 3],
    /// The commands that have asked and not ended, with their shares.
    order: Vec<(usize, usize)>,
    /// The member's setting, what the node has heard of it, and the same when the write was sent.
    setting: usize,
    announced: usize,
    announced_at_write: usize,
    /// The size of the entry on its way to the member.
    entry: Option<usize>,
    is_entry_refused: bool,
    /// The count of executed commands when the write's timer was set.
    timer: u64,
    /// Whether a command has run since then, while the write waited.
    has_progressed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Send(usize),
    Start(usize),
    Grow(usize),
    End(usize),
    /// The client of the waiting script disconnects.
    Disconnect,
    Deadline,
    Lower,
    Announce,
    Replicate,
}

impl State {
    fn used(&self) -> impl Iterator<Item = usize> {
        self.commands.iter().filter_map(|it| match it {
            Command::Running { used, .. } => Some(*used),
            _ => None,
        })
    }

    fn end(&mut self, id: usize, how: Command) {
        self.admission.leave(id as u64);
        self.commands[id] = how;
        self.order.retain(|(other, _)| *other != id);
    }

    /// Returns whether the admitted commands are the longest run of the oldest ones that fits.
    fn admits_in_turn(&self) -> bool {
        let fits = |count: &usize| {
            *count == 1 || self.order[..*count].iter().map(|it| it.1).sum::<usize>() <= CAPACITY
        };
        let count = (1..=self.order.len()).take_while(fits).count();
        self.admission.admitted().eq(self.order[..count].iter().map(|(id, _)| *id as u64))
    }

    fn set_timer(&mut self) {
        (self.timer, self.has_progressed) = (self.admission.executed(), false);
    }
}

impl Node {
    fn has(&self, fault: Fault) -> bool {
        self.0 == Some(fault)
    }

    fn step(&self, state: &mut State, id: usize, action: Action) -> Option<()> {
        let is_admitted = |id: usize| state.admission.admitted().any(|it| it == id as u64);
        let second = id + state.commands.len();
        match (action, state.commands[id]) {
            (Action::Send(_), Command::Unsent) => {
                let heard = (!self.has(Fault::OwnSetting)).then_some(state.announced);
                let is_exempt = id == STORED && !self.has(Fault::StoredRefused);
                let limit = if is_exempt { CAPACITY + 1 } else { smallest(SHARE, heard) };
                state.admission.ask(id as u64, limit.max(SHARE));
                state.order.push((id, limit.max(SHARE)));
                state.commands[id] = Command::Waiting { limit };
                if id == WRITE {
                    state.announced_at_write = state.announced;
                    state.set_timer();
                }
            }
            (Action::Start(_), Command::Waiting { limit }) => {
                (is_admitted(id) || self.has(Fault::NoSum)).then_some(())?;
                state.admission.execute(id as u64);
                state.commands[id] = Command::Running { limit, used: 1 };
            }
            (Action::Grow(_), Command::Running { limit, used }) if used <= CAPACITY => {
                if used < limit || self.has(Fault::NoShare) {
                    state.commands[id] = Command::Running { limit, used: used + 1 };
                } else if self.has(Fault::WaitsHolding) {
                    state.admission.ask(second as u64, SHARE);
                    state.commands[id] = Command::Short;
                } else {
                    state.end(id, Command::Refused);
                }
            }
            (Action::End(_), Command::Running { used, .. }) => {
                state.entry = state.entry.or((id == WRITE).then_some(used));
                state.end(id, Command::Answered);
            }
            (Action::End(_), Command::Short) if is_admitted(second) => {
                state.admission.leave(second as u64);
                state.end(id, Command::Answered);
            }
            (Action::Disconnect, Command::Waiting { .. }) => state.end(id, Command::Late),
            (Action::Deadline, Command::Waiting { .. }) => {
                if state.admission.is_stuck_since(state.timer) || self.has(Fault::PlainDeadline) {
                    state.end(id, Command::Late);
                } else {
                    state.set_timer();
                }
            }
            _ => return None,
        }
        Some(())
    }

    /// Returns whether some command can go on without a timeout, or none has yet to end.
    fn goes_on(&self, state: &State) -> bool {
        let mut steps = (0..3).flat_map(|id| [Action::Start(id), Action::End(id)]);
        steps.any(|step| self.next_state(state, step).is_some())
            || !state
                .commands
                .iter()
                .any(|it| matches!(it, Command::Waiting { .. } | Command::Short))
    }
}

impl Model for Node {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State {
            admission: Admission::new(CAPACITY),
            commands: [Command::Unsent; 3],
            order: Vec::new(),
            setting: SHARE,
            announced: SHARE,
            announced_at_write: SHARE,
            entry: None,
            is_entry_refused: false,
            timer: 0,
            has_progressed: false,
        }]
    }

    fn actions(&self, _: &State, actions: &mut Vec<Action>) {
        for step in [Action::Send, Action::Start, Action::Grow, Action::End] {
            actions.extend((0..3).map(step));
        }
        actions.extend([Action::Deadline, Action::Lower, Action::Announce, Action::Replicate]);
        actions.push(Action::Disconnect);
    }

    fn next_state(&self, before: &State, action: Action) -> Option<State> {
        let mut state = before.clone();
        match action {
            Action::Send(id) | Action::Start(id) | Action::Grow(id) | Action::End(id) => {
                self.step(&mut state, id, action)?;
            }
            Action::Deadline => self.step(&mut state, WRITE, action)?,
            Action::Disconnect => self.step(&mut state, SCRIPT, action)?,
            Action::Lower => state.setting = SHARE - 1,
            Action::Announce => state.announced = state.setting,
            Action::Replicate => {
                state.is_entry_refused =
                    state.entry.take()? > state.setting && self.has(Fault::EntryRefused);
            }
        }
        match state.commands[WRITE] {
            Command::Waiting { .. } => state.has_progressed |= state.used().count() > 0,
            Command::Late => state.timer = 0,
            _ => (state.timer, state.has_progressed) = (0, false),
        }
        (state != *before).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(BOUND, |_, it: &State| {
                let reads_stored = matches!(it.commands[STORED], Command::Running { .. });
                it.used().sum::<usize>() <= CAPACITY || reads_stored && it.used().count() == 1
            }),
            Property::always(FITS, |_, it: &State| it.entry <= Some(it.announced_at_write)),
            Property::always(ENDS, Node::goes_on),
            Property::always(KEPT, |_, it: &State| {
                !it.is_entry_refused && it.commands[STORED] != Command::Refused
            }),
            Property::always(PATIENT, |_, it: &State| {
                it.commands[WRITE] != Command::Late || !it.has_progressed
            }),
            Property::always(IN_TURN, |_, it: &State| it.admits_in_turn()),
            Property::always(GIVES_UP, |node: &Self, it: &State| {
                let is_stuck =
                    matches!(it.commands[WRITE], Command::Waiting { .. }) && !it.has_progressed;
                let ends = |next: State| next.commands[WRITE] == Command::Late;
                !is_stuck || node.next_state(it, Action::Deadline).is_some_and(ends)
            }),
            Property::sometimes("two commands fill the memory", |_, it: &State| {
                it.used().eq([SHARE; 2])
            }),
            Property::sometimes("a stored value exceeds the memory", |_, it: &State| {
                it.used().any(|used| used > CAPACITY)
            }),
            Property::sometimes("an entry exceeds a lowered setting", |_, it: &State| {
                it.entry > Some(it.setting)
            }),
            Property::sometimes("a write outgrows its share", |_, it: &State| {
                it.commands[WRITE] == Command::Refused
            }),
            Property::sometimes("a write misses its deadline", |_, it: &State| {
                it.commands[WRITE] == Command::Late
            }),
        ]
    }
}
