//! Maps what the chains do to the steps of [`chainring_spec::moves`].
//!
//! A write, a sweep and the walk each take one index of the specification's log. A page stands for
//! all indexes that the source had when it was read.

use super::chain::Chain;
use super::setup::{Case, KEY};
use crate::components::spec_steps::{Taken, take};
use chainring_commands::move_state::step::Step;
use chainring_commands::move_state::{Plan, Role};
use chainring_spec::logic::{self, Scope};
use chainring_spec::moves::{self, Index, Move, State, Value};
use std::hash::{Hash, Hasher};

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Spec {
    state: State,
    /// For each chain, the index of each note of its last move.
    notes: Vec<Vec<Index>>,
    /// The first condition that a step has broken.
    pub refusal: Option<&'static str>,
    pub taken: Taken,
}

impl Hash for Spec {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (format!("{:?} {:?}", self.state, self.notes), self.refusal).hash(hasher);
    }
}

fn id(chain: &Chain) -> moves::Chain {
    moves::Chain(chain.status.ownership.chain as u8)
}

impl Spec {
    /// Starts with the write of the value that the first chain has.
    pub fn new(chains: usize, case: &Case, first: &Chain) -> Spec {
        let moves = case.moves.len() as u8;
        let scope = Scope::default().with::<moves::Chain>(chains as u8).with::<Move>(1 + moves);
        // Each value that is written may expire, and each move walks once.
        let indexes = 3 + moves + 2 * case.sends;
        let mut state = State::new(scope.with::<Index>(indexes).with::<Value>(3));
        state.is_target[(Move::ZERO, moves::Chain(0))] = true;
        let notes = vec![Vec::new(); chains];
        let mut spec = Spec { state, notes, refusal: None, taken: Taken::default() };
        spec.write(&Chain::new(0), first);
        spec.taken = Taken::default();
        spec
    }

    /// Returns the last index of a chain.
    pub fn end(&self, chain: u32) -> u8 {
        self.state.end[moves::Chain(chain as u8)].0
    }

    fn next_index(&self, chain: &Chain) -> Index {
        Index(self.state.end[id(chain)].0 + 1)
    }

    /// Follows a client's run.
    pub fn write(&mut self, before: &Chain, after: &Chain) {
        if before != after {
            let index = self.next_index(after);
            let step = take!(self.write(id(after), index, Value(after.digit())));
            self.compare(step, after);
        }
    }

    /// Follows a sweep, or a read that has found the key due.
    pub fn sweep(&mut self, before: &Chain, after: &Chain) {
        if before.first_key() != after.first_key() {
            let index = self.next_index(after);
            let step = take!(self.sweep(id(after), index));
            self.compare(step, after);
        }
    }

    pub fn watch(&mut self, before: &Chain, after: &Chain) {
        self.sweep(before, after);
        self.state.watched_move = self.state.placed[id(after)];
        self.state.watched_index = self.state.written[id(after)];
        let step = take!(self.watch(id(after)));
        self.compare(step, after);
    }

    /// Says whether a chain may run the transaction that watches the key.
    pub fn may_exec(&self, chain: u32) -> bool {
        let State { watched_move, watched_index, .. } = self.state;
        self.state.may_exec(moves::Chain(chain as u8), watched_move, watched_index)
    }

    /// Follows a step. `through` is the source's last index when a page in it was read.
    pub fn take(&mut self, before: &Chain, step: &Step, through: u8, after: &Chain) {
        if let Some(plan) = &after.status.orders.open {
            self.order(plan);
        }
        let steps = self
            .trim(before, after)
            .and_then(|()| self.take_rows(before, step, through, after))
            .and_then(|()| self.take_role(before, through, after));
        self.compare(steps, after);
    }

    /// Gives a number its plan.
    fn order(&mut self, plan: &Plan) {
        let it = Move(plan.number() as u8);
        self.state.is_source[(it, moves::Chain(plan.source as u8))] = true;
        self.state.is_target[(it, moves::Chain(plan.target as u8))] = true;
        self.state.covers[it] = true;
    }

    /// Follows the deletion of notes during a move.
    fn trim(&mut self, before: &Chain, after: &Chain) -> logic::Step {
        if before.status.ownership.plan().is_none() {
            return Ok(());
        }
        for note in before.status.progress.first_note..after.status.progress.first_note {
            let index = self.notes[usize::from(id(after).0)][note as usize];
            take!(self.trim(id(after), index))?;
        }
        Ok(())
    }

    /// Follows what a step does with the key.
    fn take_rows(
        &mut self,
        before: &Chain,
        step: &Step,
        through: u8,
        after: &Chain,
    ) -> logic::Step {
        let old = &before.status;
        let chain = id(after);
        let next = self.next_index(after);
        match step {
            Step::Read(number, _) if old.ownership.is_in(*number) => {
                (1..next.0).try_for_each(|index| take!(self.read_page(chain, Index(index))))
            }
            Step::Advance(..) if after.status.progress.walk != old.progress.walk => {
                take!(self.walk(chain, next))
            }
            Step::Apply(page)
                if old.ownership.is_in(page.number) && page.from == old.progress.position =>
            {
                let value = Value(after.digit());
                (self.state.position[chain].0 + 1..=through).map(Index).try_for_each(|index| {
                    let names = self.state.page[(Move(page.number as u8), index, value)];
                    take!(self.apply(chain, index, names, value))
                })
            }
            Step::Erase if before.digit() != after.digit() => take!(self.erase(chain)),
            _ => Ok(()),
        }
    }

    /// Follows a change of the chain's part in a move.
    fn take_role(&mut self, before: &Chain, through: u8, after: &Chain) -> logic::Step {
        let chain = id(after);
        let it = Move(after.status.ownership.last as u8);
        match (&before.status.ownership.role, &after.status.ownership.role) {
            (Role::Idle, Role::Sending(_)) => {
                self.notes[usize::from(chain.0)].clear();
                take!(self.begin(chain, it))
            }
            (Role::Sending(_), Role::Sealed(..)) => take!(self.seal(chain)),
            (Role::Sending(_), Role::Erasing(_)) => take!(self.cancel(chain)),
            (Role::Sealed(..), Role::Erasing(_)) => take!(self.finish(chain)),
            (Role::Idle, Role::Receiving(_)) => take!(self.open(chain, it)),
            (Role::Receiving(_), Role::Idle) => take!(self.take(chain, Index(through))),
            (Role::Receiving(_), Role::Erasing(_)) => take!(self.discard(chain)),
            _ => Ok(()),
        }
    }

    /// Records the result of the specification's steps, and compares the chain with their state.
    fn compare(&mut self, steps: logic::Step, after: &Chain) {
        let chain = id(after);
        // A note that names no key has no index.
        let end = self.state.end[chain];
        let index = if self.state.noted[(chain, end)] { end } else { Index::ZERO };
        self.notes[usize::from(chain.0)].resize(after.status.progress.end.next as usize, index);
        let theirs = (self.state.value[chain].0, self.state.owns(chain));
        let ours = (after.digit(), after.status.ownership.owns(0, KEY.as_bytes()));
        let differs = (theirs != ours).then_some("same value and owner");
        self.refusal = self.refusal.or(steps.err()).or(differs);
    }
}
