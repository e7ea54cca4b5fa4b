//! Maps what the chains do to the steps of [`chainring_spec::moves`].
//!
//! A write and the walk each take one index of the specification's log. A page stands for all
//! indexes that the source had when it was read. The deletion of notes is left out: a note that is
//! deleted too early shows as a value that the specification does not have.

use super::chain::Chain;
use chainring_commands::move_state::step::Step;
use chainring_commands::move_state::{Plan, Role};
use chainring_spec::logic::{self, Scope};
use chainring_spec::moves::{self, Index, Move, State, Value};
use std::hash::{Hash, Hasher};

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Spec {
    state: State,
    /// The first condition that a step has broken.
    pub refusal: Option<&'static str>,
}

impl Hash for Spec {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        format!("{self:?}").hash(hasher);
    }
}

fn id(chain: u32) -> moves::Chain {
    moves::Chain(chain as u8)
}

impl Spec {
    pub fn new(moves: u8, writes: u8) -> Spec {
        let scope = Scope::default().with::<moves::Chain>(2).with::<Move>(1 + moves);
        let mut state = State::new(scope.with::<Index>(2 + moves + writes).with::<Value>(3));
        state.is_target[(Move::ZERO, id(0))] = true;
        Spec { state, refusal: None }
    }

    /// Gives a number its plan. No step has used that number before.
    pub fn order(&mut self, plan: &Plan) {
        let it = Move(plan.number() as u8);
        self.state.is_source[(it, id(plan.source))] = true;
        self.state.is_target[(it, id(plan.target))] = true;
        self.state.covers[it] = true;
    }

    /// Returns the last index of a chain.
    pub fn end(&self, chain: u32) -> u8 {
        self.state.end[id(chain)].0
    }

    pub fn write(&mut self, after: &Chain, value: u8) {
        let chain = after.status.ownership.chain;
        let index = Index(self.end(chain) + 1);
        self.follow(after, |state| state.write(id(chain), index, Value(value)));
    }

    /// Follows a step. `through` is the source's last index when a page in it was read.
    pub fn take(&mut self, before: &Chain, (step, through): (&Step, u8), after: &Chain) {
        let (old, new) = (&before.status, &after.status);
        let (chain, last) = (id(old.ownership.chain), self.end(old.ownership.chain));
        let (it, value) = (Move(new.ownership.last as u8), Value(after.stored()));
        self.follow(after, |state| {
            match step {
                Step::Read(number, _) if old.ownership.is_in(*number) => {
                    (1..=last).try_for_each(|index| state.read_page(chain, Index(index)))?;
                }
                Step::Advance(..) if new.progress.walk != old.progress.walk => {
                    state.walk(chain, Index(last + 1))?;
                }
                Step::Apply(page)
                    if old.ownership.is_in(page.number) && page.from == old.progress.position =>
                {
                    for index in (state.position[chain].0 + 1..=through).map(Index) {
                        state.apply(chain, index, state.page[(it, index, value)], value)?;
                    }
                }
                Step::Erase if before.stored() != after.stored() => state.erase(chain)?,
                _ => {}
            }
            match (&old.ownership.role, &new.ownership.role) {
                (Role::Idle, Role::Sending(_)) => state.begin(chain, it),
                (Role::Sending(_), Role::Sealed(..)) => state.seal(chain),
                (Role::Sending(_), Role::Erasing(_)) => state.cancel(chain),
                (Role::Sealed(..), Role::Erasing(_)) => state.finish(chain),
                (Role::Idle, Role::Receiving(_)) => state.open(chain, it),
                (Role::Receiving(_), Role::Idle) => state.take(chain, Index(through)),
                (Role::Receiving(_), Role::Erasing(_)) => state.discard(chain),
                _ => Ok(()),
            }
        });
    }

    /// Takes the specification's steps, and compares the chain with the result.
    fn follow(&mut self, after: &Chain, steps: impl FnOnce(&mut State) -> logic::Step) {
        let (state, chain) = (&mut self.state, id(after.status.ownership.chain));
        self.refusal = self.refusal.or_else(|| steps(state).err()).or_else(|| {
            let theirs = (state.value[chain].0, state.owns(chain));
            (theirs != (after.stored(), after.owns())).then_some("same value and owner")
        });
    }
}
