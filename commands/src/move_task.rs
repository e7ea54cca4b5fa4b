//! Decides the next step of an operator's *task*: moves of keys from any number of chains, which
//! may end with the removal of their source.
//!
//! The cluster's metadata holds the [`Wish`] and the [`Progress`], and the head of chain 0 takes
//! the steps. An earlier head may still take steps by an old progress. So a move is saved before it
//! is ordered, and the task goes on only once chain 0 has had that order or another one. Chain 0
//! then ignores a late copy of it.
//!
//! **These are stored formats**, in bincode's standard configuration. Chains are numbered from 0.

use crate::codec::{from_bincode, to_bincode};
use crate::move_state::step::Step;
use crate::move_state::{Mode, Outcome, Plan, Role, Split, Status};
use crate::mover;
use crate::shard_map::{Selection, ShardMap};
use serde::{Deserialize, Serialize};

/// The most selections of one task.
pub const MAX_SELECTIONS: usize = 64;

/// What an operator asks for.
#[derive(Clone, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub struct Wish {
    /// The keys, in the order in which they move.
    pub keys: Vec<Selection>,
    /// The chains that give keys away.
    pub sources: Sources,
    /// The chain that is to have them.
    pub target: u32,
    /// See [`Plan::mode`].
    pub mode: Mode,
    /// See [`Plan::watch_ms`].
    pub watch_ms: u32,
}

/// The chains from which a task moves keys.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub enum Sources {
    /// Each chain that has some.
    All,
    /// Only this one.
    One(u32),
    /// The last chain, which is then closed and removed.
    Removed {
        /// Its number.
        chain: u32,
        /// One of its replicas, which tells it from a later chain with its number.
        replica: u32,
    },
}

/// How far a task is, or how it has ended.
#[derive(Clone, Debug, Default, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub struct Progress {
    /// The moves that have ended as they should.
    pub done: Vec<Done>,
    /// What the task does now.
    pub stage: Stage,
}

/// One move of a task.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub struct Done {
    /// The index of its keys in the wish.
    pub keys: u32,
    /// The chain that had them.
    pub source: u32,
    /// About how many they were.
    pub found: u64,
}

/// What a task does.
#[derive(Clone, Debug, Default, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub enum Stage {
    /// It waits until no move is running, and then chooses the next or ends.
    #[default]
    Choosing,
    /// It orders a move and waits for its end.
    Moving {
        /// The index of the keys in the wish.
        keys: u32,
        /// The number of the order before this one.
        last: u32,
        /// The move.
        plan: Box<Plan>,
    },
    /// It closes the chain and forgets its nodes. A cancellation comes too late for that.
    Closing,
    /// It has ended without reaching its goal.
    Failed(Failure),
}

/// Why a task has ended early.
#[derive(Clone, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub enum Failure {
    /// An operator has cancelled it between two moves.
    Cancelled,
    /// A move has left the keys where they were.
    Move {
        /// The chain that has them.
        source: u32,
        /// How the move has ended.
        outcome: Option<Outcome>,
        /// How many commands it would have split.
        splits: u64,
        /// The first few of those.
        examples: Vec<Split>,
    },
    /// The next step is not allowed. This is the reason for the operator.
    Refused(String),
}

/// What the node that takes the steps knows.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    /// The status of each chain that has answered. None is older than the first.
    pub chains: &'a [Option<Status>],
    /// Whether an operator has cancelled the task.
    pub is_cancelled: bool,
    /// Whether the chain that the task removes is gone.
    pub is_removed: bool,
    /// Whether a recovered chain waits for that chain's map.
    pub is_awaited: bool,
}

/// The next step of a task.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub enum Next {
    /// Have this chain take a step.
    Take(u32, Step),
    /// Agree on this progress.
    Save(Progress),
    /// Agree that the task ends with this progress.
    End(Progress),
    /// Forget the nodes of the chain, which may still have requests to answer if it runs.
    Forget {
        /// Whether it runs.
        is_running: bool,
    },
}

impl Wish {
    /// Encodes it for the metadata.
    pub fn encode(&self) -> Vec<u8> {
        to_bincode(self)
    }

    /// Decodes it.
    pub fn decode(bytes: &[u8]) -> Option<Wish> {
        from_bincode(bytes).filter(Wish::is_valid)
    }

    /// Says whether a task can have this wish.
    pub fn is_valid(&self) -> bool {
        let is_whole = self.keys == [Selection::ALL] && self.mode == Mode::Force;
        (1..=MAX_SELECTIONS).contains(&self.keys.len())
            && self.keys.iter().all(Selection::is_valid)
            && self.target < u32::MAX
            && self.removed().is_none_or(|it| is_whole && (self.target + 1..u32::MAX).contains(&it))
    }

    /// Returns the chain that the task removes.
    pub fn removed(&self) -> Option<u32> {
        match self.sources {
            Sources::Removed { chain, .. } => Some(chain),
            Sources::All | Sources::One(_) => None,
        }
    }

    /// Returns the next step, or `None` if the task has to wait.
    pub fn next(&self, progress: &Progress, facts: Facts<'_>) -> Option<Next> {
        if facts.is_removed {
            return Some(Next::End(progress.at(Stage::Choosing)));
        }
        match &progress.stage {
            Stage::Choosing if facts.is_cancelled => Some(self.cancel(progress, facts.chains)),
            Stage::Choosing => self.choose(progress, facts),
            Stage::Moving { keys, last, plan } => follow(progress, (*keys, *last, plan), facts),
            Stage::Closing => close(self.removed()?, progress, facts),
            Stage::Failed(_) => Some(Next::End(progress.clone())),
        }
    }

    /// Ends a cancelled task. It has succeeded if only the cleaning up was left.
    fn cancel(&self, progress: &Progress, chains: &[Option<Status>]) -> Next {
        let is_done = newest_map(chains).is_some_and(|map| self.next_move(progress, map).is_none());
        match is_done && self.removed().is_none() {
            true => Next::End(progress.clone()),
            false => progress.fail(Failure::Cancelled),
        }
    }

    fn choose(&self, progress: &Progress, facts: Facts<'_>) -> Option<Next> {
        let Facts { chains, .. } = facts;
        if let Some(chain) = self.removed().filter(|chain| *chain as usize + 1 != chains.len()) {
            let why = format!("chain {} is not the last one any more", chain + 1);
            return ((chain as usize) < chains.len()).then(|| progress.refuse(why));
        }
        if let Some(plan) = &of(chains, 0)?.orders.open
            && !of(chains, plan.source)?.ownership.has_left(plan.number())
        {
            return Some(self.meet(progress, plan));
        }
        let map = settled_map(chains)?;
        if let Some((keys, source)) = self.next_move(progress, map) {
            return self.plan(progress, (keys, source), chains);
        }
        Some(match self.removed() {
            None => Next::End(progress.clone()),
            Some(chain) if map.active().contains(&chain) => {
                progress.refuse(format!("another move has taken keys to chain {}", chain + 1))
            }
            Some(chain) if facts.is_awaited => progress.refuse(awaited(chain)),
            Some(_) => Next::Save(progress.at(Stage::Closing)),
        })
    }

    fn takes_from(&self, source: u32) -> bool {
        match self.sources {
            Sources::All => source != self.target,
            Sources::One(chain) | Sources::Removed { chain, .. } => source == chain,
        }
    }

    /// Returns the index of the keys that move next, and their source.
    fn next_move(&self, progress: &Progress, map: &ShardMap) -> Option<(u32, u32)> {
        (0..).zip(&self.keys).find_map(|(index, keys)| {
            let is_done = |it| progress.done.iter().any(|done| (done.keys, done.source) == it);
            let sources = map.owners(keys).into_iter().filter(|source| self.takes_from(*source));
            sources.map(|source| (index, source)).find(|it| !is_done(*it))
        })
    }

    fn plan(
        &self,
        progress: &Progress,
        (index, source): (u32, u32),
        chains: &[Option<Status>],
    ) -> Option<Next> {
        let all: Vec<Status> = chains.iter().cloned().collect::<Option<_>>()?;
        let keys = self.keys[index as usize].clone();
        let Wish { target, mode, watch_ms, .. } = *self;
        match (mover::Wish { keys, source, target, mode, watch_ms }).order(&all) {
            Ok(Step::Order(last, plan)) => Some(Next::Save(progress.at(Stage::Moving {
                keys: index,
                last,
                plan: plan.into(),
            }))),
            Ok(_) => None,
            Err(reply) => Some(progress.refuse(reply.split_once(' ')?.1.to_string())),
        }
    }

    /// Joins a move that was ordered without a task, if it does what this task would do.
    fn meet(&self, progress: &Progress, plan: &Plan) -> Next {
        let is_wanted = self.takes_from(plan.source)
            && (plan.target, plan.mode) == (self.target, self.mode)
            && plan.watch_ms >= self.watch_ms;
        match (0..).zip(&self.keys).find(|(_, keys)| is_wanted && **keys == plan.keys) {
            Some((keys, _)) => {
                let last = plan.number() - 1;
                Next::Save(progress.at(Stage::Moving { keys, last, plan: plan.clone().into() }))
            }
            None => progress.refuse(format!(
                "another move is running, of {} to chain {}: wait for it, or run `chainring chains \
                 cancel`",
                plan.keys,
                plan.target + 1
            )),
        }
    }
}

impl Progress {
    /// Encodes it for the metadata.
    pub fn encode(&self) -> Vec<u8> {
        to_bincode(self)
    }

    /// Decodes it. A task begins with no bytes.
    pub fn decode(bytes: &[u8]) -> Option<Progress> {
        if bytes.is_empty() { Some(Progress::default()) } else { from_bincode(bytes) }
    }

    fn at(&self, stage: Stage) -> Progress {
        Progress { done: self.done.clone(), stage }
    }

    fn fail(&self, failure: Failure) -> Next {
        Next::End(self.at(Stage::Failed(failure)))
    }

    /// Ends the task, because its next step is not allowed.
    pub fn refuse(&self, why: String) -> Next {
        self.fail(Failure::Refused(why))
    }
}

/// Orders the saved move, and records how it ends.
fn follow(
    progress: &Progress,
    (keys, last, plan): (u32, u32, &Plan),
    Facts { chains, is_cancelled, .. }: Facts<'_>,
) -> Option<Next> {
    let orders = &of(chains, 0)?.orders;
    if (orders.last, &orders.open) == (last, &None) {
        return Some(Next::Take(0, Step::Order(last, plan.clone())));
    }
    let number = plan.number();
    let Status { ownership, progress: reported, .. } = of(chains, plan.source)?;
    let is_own = match &orders.open {
        Some(open) => open == plan,
        None => orders.last == number && ownership.last >= number,
    };
    // A source that takes its keys back uses the next number.
    let is_overwritten = ownership.last > number && reported.outcome != Some(Outcome::Refused);
    if !is_own || is_overwritten {
        // A move without a task came between, or a recovery has lost the order.
        return Some(Next::Save(progress.at(Stage::Choosing)));
    }
    if !ownership.has_left(number) {
        // A move that has not begun would begin after its cancellation.
        let step = match ownership.is_in(number) {
            true => Step::Cancel(number, Outcome::Cancelled),
            false => Step::Begin(plan.clone()),
        };
        return is_cancelled.then_some(Next::Take(plan.source, step));
    }
    Some(match (reported.outcome, reported.splits) {
        (Some(Outcome::Moved), _) | (Some(Outcome::Checked), 0) => {
            let mut next = progress.at(Stage::Choosing);
            next.done.push(Done { keys, source: plan.source, found: reported.found });
            Next::Save(next)
        }
        (outcome, splits) => {
            let examples = reported.examples.clone();
            progress.fail(Failure::Move { source: plan.source, outcome, splits, examples })
        }
    })
}

/// Closes a chain without keys, and then forgets it. One that is down need not be closed, because
/// no move to it can be ordered then.
fn close(chain: u32, progress: &Progress, facts: Facts<'_>) -> Option<Next> {
    let Facts { chains, is_awaited, .. } = facts;
    let has_keys = settled_map(chains)?.active().contains(&chain);
    Some(match chains.get(chain as usize)? {
        Some(it) if it.ownership.role == Role::Closed => Next::Forget { is_running: true },
        _ if has_keys || is_awaited => Next::Save(progress.at(Stage::Choosing)),
        Some(_) => Next::Take(chain, Step::Close),
        None => Next::Forget { is_running: false },
    })
}

fn of(chains: &[Option<Status>], chain: u32) -> Option<&Status> {
    chains.get(chain as usize)?.as_ref()
}

fn newest_map(chains: &[Option<Status>]) -> Option<&ShardMap> {
    chains.iter().flatten().map(|it| &it.ownership.map).max_by_key(|map| map.number)
}

/// Returns the map, if no move is running, each chain has erased what it has given away, and all
/// have that map. A chain without keys need not answer.
fn settled_map(chains: &[Option<Status>]) -> Option<&ShardMap> {
    let map = newest_map(chains)?;
    let is_settled = |it: &Status| match it.ownership.role {
        Role::Idle => it.ownership.map == *map && it.orders.open.is_none(),
        ref role => *role == Role::Closed,
    };
    let has_owners = map.active().iter().all(|chain| of(chains, *chain).is_some());
    (has_owners && chains.iter().flatten().all(is_settled)).then_some(map)
}

/// Explains why a chain that a recovered one waits for is not removed.
pub fn awaited(chain: u32) -> String {
    format!(
        "chain {} may have keys that a recovered chain does not know of: start it, or run \
         `chainring recover --accept-loss` if it is lost",
        chain + 1
    )
}
