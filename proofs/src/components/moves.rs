//! Models of a key that moves between two chains while clients write it.
//!
//! A chain is its rows, on which the node's own commands and steps run. The chain's proof covers
//! its replicas, so a crash or a new view loses no row here. It ends a mover at any point, and the
//! step that this mover has sent may arrive at any later time, and again. A mutant hides a fact
//! from the code, so the code has no switches.

mod chain;
mod refinement;
mod world;

use super::System;
use chainring_commands::move_state::Outcome;
use stateright::{Model, Property};
use world::{Action, Rule, Setup, World};

const ONE_OWNER: &str = "at most one chain serves a key";
const LAST_WRITE: &str = "a moved key has its last write";
const ENDS: &str = "movers stop only when the move has ended";
const REFINES: &str = "each step of a chain is one of `moves`";

/// Returns the models with their mutants.
pub(super) fn systems() -> Vec<System> {
    vec![
        System::new(
            "move-writes",
            "2 chains, 1 key and 1 move; 2 writes; 1 mover is replaced and its step repeats",
            17409,
            |lacks| Setup { moves: 1, writes: 2, cancels: false, replaces: true, lacks },
            &[
                ("a source does not note writes", Rule::NotesWrites, LAST_WRITE),
                ("a sealed source serves its keys", Rule::SealEndsOwnership, ONE_OWNER),
                ("a target applies a page twice", Rule::AppliesInOrder, LAST_WRITE),
            ],
        ),
        System::new(
            "move-cancel",
            "2 chains, 1 key and 1 move; 1 write and 1 cancellation; 1 mover is replaced",
            24085,
            |lacks| Setup { moves: 1, writes: 1, cancels: true, replaces: true, lacks },
            &[("a sealed move is cancelled", Rule::SealIsFinal, ONE_OWNER)],
        ),
        System::new(
            "move-twice",
            "2 chains, 1 key and 2 moves; 1 write and 1 cancellation",
            6205,
            |lacks| Setup { moves: 2, writes: 1, cancels: true, replaces: false, lacks },
            &[("a move leaves its copies", Rule::Erases, LAST_WRITE)],
        ),
    ]
}

impl Model for Setup {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        vec![World::new(self)]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        actions.extend(world.actions(self));
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut next = world.clone();
        next.step(self, action).map(|()| next)
    }

    fn format_action(&self, action: &Action) -> String {
        match action {
            Action::Write(chain, 0) => format!("a client deletes the key at chain {chain}"),
            Action::Write(chain, value) => format!("a client writes {value} at chain {chain}"),
            Action::Order => "an operator orders a move".into(),
            Action::Cancel(chain) => format!("an operator cancels the move at chain {chain}"),
            Action::AskOwn(mover) => format!("mover {mover} asks its own chain"),
            Action::AskOther(mover) => format!("mover {mover} asks the other chain"),
            Action::Deliver(mover, step) => format!("{step} of mover {mover} arrives"),
            Action::Replace(mover) => format!("chain {mover} gets a new head"),
            Action::DeliverLate(step) => format!("{step} of the replaced mover arrives"),
        }
    }

    fn properties(&self) -> Vec<Property<Self>> {
        type Claim = Property<Setup>;
        let mut all = vec![
            Claim::always(ONE_OWNER, |setup, world| world.served(setup).len() <= 1),
            Claim::always(LAST_WRITE, |setup, world| {
                world.served(setup).iter().all(|value| *value == world.latest)
            }),
            Claim::always(ENDS, |_, world| world.has_work() || world.is_settled()),
            Claim::always(REFINES, |_, world| world.spec.refusal.is_none()),
            Claim::sometimes("the key has no owner", |setup, it| it.served(setup).is_empty()),
            Claim::sometimes("a changed key has moved", |_, world| {
                world.has_ended(0, Outcome::Moved) && world.latest != 1
            }),
        ];
        if self.cancels {
            let is_cancelled = |_: &Setup, it: &World| it.has_ended(0, Outcome::Cancelled);
            all.push(Claim::sometimes("a move is cancelled", is_cancelled));
        }
        if self.moves > 1 {
            all.push(Claim::sometimes("a key moves back", |_, it| it.has_ended(1, Outcome::Moved)));
        }
        all
    }
}
