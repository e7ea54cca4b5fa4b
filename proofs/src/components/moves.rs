//! Models of keys that move between chains while clients use them.
//!
//! A chain is its rows, on which the node's own commands and steps run. The chain's proof covers
//! its replicas, so a crash or a new view loses no row here. It ends a mover at any point, and the
//! step that this mover has sent may arrive at any later time, and again. One plain store gets the
//! same commands, and has to give the same answers. A mutant hides a fact from the code, so the
//! code has no switches.

mod cases;
mod chain;
mod checks;
mod functions;
mod refinement;
mod setup;
mod tasks;
mod world;

use super::System;
use super::spec_steps::{self, Refines, Taken};
use cases::{COLLECTIONS, COUNTERS, EXPIRING, KEYS, SPLITS, STRING, SWEPT, TWO_MOVES};
use chain::Run;
use chainring_commands::internal::MoveLimits;
use chainring_commands::move_state::Outcome::{self, Cancelled, Moved};
use setup::{
    Case, Event, Move, OUTRUN, Rule, SHORT_BACKLOG, SMALL_NOTES, SMALL_PAGES, SMALLEST, Setup,
};
use stateright::{Model, Property};
use std::collections::HashSet;
use std::sync::{Mutex, PoisonError};
use world::{Action, World};

const ONE_OWNER: &str = "at most one chain serves a key";
const LAST_WRITE: &str = "a moved key has its last write";
const COUNTS: &str = "the chains count each key once";
const REFUSALS: &str = "a command on a moving key is sent again, and does not fail";
const WATCH: &str = "a watch sees each write, in any chain";
const REASON: &str = "a move ends as its mode and its faults demand";
const ENDS: &str = "movers end the move, and leave nothing of it";
const REFINES: &str = "each step of a chain is one of `moves`";

const EACH_LIMIT: &[MoveLimits] = &[MoveLimits::NODE, SMALL_PAGES, SMALL_NOTES, SMALLEST, OUTRUN];

/// Returns the models with their mutants.
pub(super) fn systems() -> Vec<System> {
    let mut all = of_one_string();
    all.extend(of_values());
    all.extend(of_surroundings());
    all.extend([functions::system(), tasks::system()]);
    all
}

fn system(
    name: &'static str,
    configuration: &'static str,
    setup: Setup,
    mutants: &[(&'static str, Rule, &'static str)],
) -> System {
    let build = move |lacks| Moves { setup: Setup { lacks, ..setup }, ending: Mutex::default() };
    System::new(name, configuration, build, mutants)
}

/// Returns the models that are mapped to the specification.
fn of_one_string() -> Vec<System> {
    let refined = Setup { cases: &[STRING], asks_apart: true, is_refined: true, ..Setup::SMALLEST };
    let cancelled = Setup { events: &[Event::Cancel], outcomes: &[Moved, Cancelled], ..refined };
    vec![
        system(
            "move-writes",
            "2 chains, 1 key and 1 move; 2 writes; 1 mover is replaced and its step repeats",
            Setup { cases: &[Case { sends: 2, ..STRING }], events: &[Event::Replace], ..refined },
            &[
                ("a source does not note writes", Rule::NotesWrites, LAST_WRITE),
                ("a sealed source serves its keys", Rule::SealEndsOwnership, ONE_OWNER),
                ("a target applies a page twice", Rule::AppliesInOrder, LAST_WRITE),
            ],
        ),
        system(
            "move-cancel",
            "2 chains, 1 key and 1 move; 1 write and 1 cancellation; 1 mover is replaced",
            Setup { events: &[Event::Cancel, Event::Replace], ..cancelled },
            &[("a sealed move is cancelled", Rule::SealIsFinal, ONE_OWNER)],
        ),
        system(
            "move-twice",
            "2 chains, 1 key and 2 moves; 1 write and 1 cancellation",
            Setup { cases: &[Case { moves: &[Move::OF_K; 2], ..STRING }], ..cancelled },
            &[("a move leaves its copies", Rule::Erases, LAST_WRITE)],
        ),
        system(
            "move-expiry",
            "2 chains, 1 key with a deadline and 1 move; 1 write and 1 WATCH; time passes, and both \
             chains sweep",
            Setup {
                cases: &[EXPIRING],
                events: &[Event::Tick, Event::Watch],
                asks_apart: false,
                sweeps: true,
                ..refined
            },
            &[("a source does not note its sweeps", Rule::NotesSweeps, REFINES)],
        ),
    ]
}

/// Returns the models of several keys, and of keys with several rows.
fn of_values() -> Vec<System> {
    let limited = Setup { limits: EACH_LIMIT, ..Setup::SMALLEST };
    vec![
        system(
            "move-keys",
            "2 chains, up to 6 strings in 2 databases or with long names, and 1 move; 1 run of \
             commands; pages, notes and slices of one item or of all; the seal may come early",
            Setup { cases: &KEYS, ..limited },
            &[],
        ),
        system(
            "move-collections",
            "the same with lists, a long string, a stream, a hash of level 1, or functions and 2 \
             moves; up to 2 runs",
            Setup { cases: &COLLECTIONS, ..limited },
            &[],
        ),
        system(
            "move-sweeps",
            "2 chains, 1 collection and 1 move; 1 write; both chains sweep, and either keys \
             and fields expire or the clocks differ",
            Setup {
                cases: &SWEPT,
                limits: &[MoveLimits::NODE, SMALL_PAGES],
                events: &[Event::Tick],
                sweeps: true,
                ..Setup::SMALLEST
            },
            &[("a target keeps its own time", Rule::KeepsTime, LAST_WRITE)],
        ),
        system(
            "move-splits",
            "2 chains, 2 keys and 1 move, check or forced move; 1 command, transaction or script \
             that may need both keys",
            Setup {
                cases: &SPLITS,
                events: &[Event::Tick],
                outcomes: &[Moved, Outcome::Split, Outcome::Checked],
                ..Setup::SMALLEST
            },
            &[],
        ),
    ]
}

/// Returns the models in which a chain cannot take part as planned.
fn of_surroundings() -> Vec<System> {
    const TWO_WRITES: Case = Case { runs: &[Run::Commands("INCR k")], sends: 2, ..STRING };
    const TO_A_CHAIN_WITH_KEYS: Case =
        Case { moves: &[Move { prefix: "i", ..Move::OF_K }, Move::OF_K], sends: 0, ..STRING };
    vec![
        system(
            "move-refused",
            "2 chains, 1 key and 1 move; 2 writes; the notes reach their limit, the target becomes \
             full, or a chain begins an import",
            Setup {
                cases: &[TWO_WRITES, TO_A_CHAIN_WITH_KEYS],
                limits: &[MoveLimits::NODE, SHORT_BACKLOG],
                events: &[Event::Fill, Event::Import(0), Event::Import(1)],
                outcomes: &[Moved, Outcome::Backlog, Outcome::NoSpace, Outcome::Refused],
                ..Setup::SMALLEST
            },
            &[],
        ),
        system(
            "move-recovery",
            "2 chains, 2 keys and 1 move; 1 chain goes back to earlier rows, either before the seal \
             and with 2 writes, or without writes, a target only until the source may erase",
            Setup {
                cases: &[COUNTERS, Case { sends: 0, ..COUNTERS }],
                events: &[Event::Copy(0), Event::Copy(1)],
                outcomes: &[Moved, Outcome::Refused],
                ..Setup::SMALLEST
            },
            &[("a recovered source writes the same notes", Rule::NotesDiffer, LAST_WRITE)],
        ),
        system(
            "move-late",
            "2 chains, up to 2 keys and 2 moves; 1 cancellation; 1 mover is replaced, and goes on \
             or repeats its step",
            Setup {
                cases: &TWO_MOVES,
                events: &[Event::Cancel, Event::Replace],
                outcomes: &[Moved, Cancelled],
                ..Setup::SMALLEST
            },
            &[],
        ),
        system(
            "move-three",
            "3 chains, 1 key and 2 moves; a rival operator's order, 1 cancellation and 1 removal of \
             a chain; chains may not answer",
            Setup {
                chains: 3,
                cases: &[Case { moves: &[Move::OF_K; 2], sends: 0, ..STRING }],
                events: &[Event::Cancel, Event::Close],
                asks_apart: true,
                outcomes: &[Moved, Cancelled, Outcome::Refused],
                ..Setup::SMALLEST
            },
            &[],
        ),
    ]
}

struct Moves {
    setup: Setup,
    /// The fingerprints of the states from which the movers are known to end the move.
    ending: Mutex<HashSet<u64>>,
}

impl Moves {
    fn is_ended_by_movers(&self, world: &World) -> bool {
        let mut ending = self.ending.lock().unwrap_or_else(PoisonError::into_inner);
        world.is_ended_by_movers(&self.setup, &mut ending)
    }
}

impl Model for Moves {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let Setup { cases, limits, .. } = self.setup;
        let of_case = |case| (0..limits.len()).map(move |it| World::new(&self.setup, case, it));
        (0..cases.len()).flat_map(of_case).collect()
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        actions.extend(world.actions(&self.setup));
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut next = world.clone();
        next.step(&self.setup, action).map(|()| next)
    }

    fn format_action(&self, action: &Action) -> String {
        match action {
            Action::Send(chain, run) => format!("a client sends {run} to chain {chain}"),
            Action::SendWithStep(mover, run) => {
                format!("a client's {run} shares an entry with the step of mover {mover}")
            }
            Action::Sweep(chain) => format!("chain {chain} sweeps"),
            Action::Order => "an operator orders a move".into(),
            Action::Happen(event) => event.to_string(),
            Action::Replace(mover) => format!("chain {mover} gets a new head"),
            Action::Recover => "a forced recovery goes back to the copy".into(),
            Action::AskOwn(mover) => format!("mover {mover} asks its own chain"),
            Action::AskOthers(mover) => format!("mover {mover} asks the other chains"),
            Action::AskInVain(mover) => format!("no other chain answers mover {mover}"),
            Action::Deliver(mover, sent) => format!("{} of mover {mover} arrives", sent.name()),
            Action::DeliverLate(sent) => format!("a late {} arrives", sent.name()),
            Action::ContinueLate(sent) => {
                format!("the replaced mover goes on after {}", sent.name())
            }
        }
    }

    fn properties(&self) -> Vec<Property<Self>> {
        type Claim = Property<Moves>;
        let mut all = vec![
            Claim::always(ONE_OWNER, |it, world| {
                world.has_undone_seal || world.owners(&it.setup).all(|count| count <= 1)
            }),
            Claim::always(LAST_WRITE, |it, world| world.answers_like_plain(&it.setup)),
            Claim::always(COUNTS, |it, world| world.counts_like_plain(&it.setup)),
            Claim::always(REFUSALS, |it, world| world.refuses_rightly(&it.setup)),
            Claim::always(REASON, |it, world| world.has_reasons(&it.setup)),
            Claim::always(ENDS, Moves::is_ended_by_movers),
            Claim::sometimes("a key has no owner", |it, world| {
                world.owners(&it.setup).any(|count| count == 0)
            }),
        ];
        all.extend(self.setup.outcomes.iter().copied().map(sometimes_ends));
        if self.setup.events.contains(&Event::Watch) {
            all.push(Claim::always(WATCH, |it, world| world.watch_sees_writes(&it.setup)));
            let runs = |it: &Moves, world: &World| world.watchers(&it.setup).next().is_some();
            all.push(Claim::sometimes("a watching transaction runs", runs));
        }
        if self
            .setup
            .cases
            .iter()
            .any(|case| matches!(case.moves, [one, next] if one.prefix == next.prefix))
        {
            all.push(Claim::sometimes("a key moves again", |_, it| it.has_ended(1, Moved)));
        }
        if self.setup.is_refined {
            let refines = |_: &_, it: &World| it.spec.iter().all(|spec| spec.refusal.is_none());
            all.push(Claim::always(REFINES, refines));
            all.extend(spec_steps::properties(self));
        }
        all
    }
}

/// Returns the property that some move ends like this.
fn sometimes_ends(outcome: Outcome) -> Property<Moves> {
    macro_rules! ends {
        ($name:literal, $how:expr) => {
            Property::sometimes($name, |_, world: &World| {
                (0..world.chains.len()).any(|source| world.has_ended(source, $how))
            })
        };
    }
    match outcome {
        Moved => ends!("a key has moved", Moved),
        Outcome::Checked => ends!("a check has ended", Outcome::Checked),
        Cancelled => ends!("a move is cancelled", Cancelled),
        Outcome::Split => ends!("a move would split a command", Outcome::Split),
        Outcome::Backlog => ends!("a move's notes reach their limit", Outcome::Backlog),
        Outcome::NoSpace => ends!("a move's target is full", Outcome::NoSpace),
        Outcome::Refused => ends!("a chain refuses a move", Outcome::Refused),
    }
}

impl Refines for Moves {
    const SPECIFICATION: &str = "moves";

    /// A chain is one copy of its rows here, so no model has a member that has to catch up.
    fn left_out(&self) -> Vec<&'static str> {
        let Setup { events, sweeps, .. } = self.setup;
        let cancels = events.contains(&Event::Cancel);
        let steps = [
            ("catch_up", false),
            ("cancel", cancels),
            ("discard", cancels),
            ("sweep", sweeps),
            ("watch", events.contains(&Event::Watch)),
        ];
        steps.into_iter().filter(|(_, is_taken)| !is_taken).map(|(step, _)| step).collect()
    }

    fn taken(world: &World) -> &Taken {
        &world.spec.as_ref().expect("only a refined model has these properties").taken
    }
}
