//! Replays nodes' traces, and checks each step against the specifications.

use chainring::config;
use chainring::node::trace::{self, ChainRole, Replayed, RingRole, Watcher};
use chainring_model::chain::ActorState;
use chainring_proofs::coverage::{self, Classified, Kind};
use chainring_proofs::internal::{CheckedMoves, MoveCheck, map_ring};
use chainring_proofs::refinement::{Call, Event, Mapping, Tally};
use chainring_proofs::walk::Protocol;
use chainring_runtime::driver::{self, Step};
use serde::Serialize;
use stateright::actor::{Actor, Id};
use std::collections::{BTreeSet, HashMap};
use std::fmt::{self, Display, Formatter};
use std::path::PathBuf;

/// How much of the traces has followed the specifications.
#[derive(Clone, Debug, Serialize)]
pub struct Refinement {
    #[serde(flatten)]
    steps: Tally,
    /// The moves between chains, if the traces have any.
    #[serde(skip_serializing_if = "Option::is_none")]
    moves: Option<CheckedMoves>,
}

impl Display for Refinement {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.steps.fmt(f)?;
        self.moves.iter().try_for_each(|moves| write!(f, "\n{moves}"))
    }
}

/// Replays traces. Returns their statistics, and those of the refinement check.
pub fn replay(files: &[PathBuf]) -> Result<(Replayed, Option<Refinement>), String> {
    let (replayed, refinement, _) = check(files)?;
    Ok((replayed, Some(refinement)))
}

/// Replays traces like [`replay`]. Also fails if a node took a kind of step that no model takes.
pub fn replay_with_coverage(files: &[PathBuf]) -> Result<(Replayed, Option<Refinement>), String> {
    let (replayed, refinement, kinds) = check(files)?;
    let protocol = match trace::cluster(files).map_err(|error| error.to_string())?.protocol {
        config::Protocol::Chain => Protocol::Chain,
        config::Protocol::Ring => Protocol::Ring,
    };
    let count = kinds.len();
    let missing: Vec<_> = coverage::missing(protocol, kinds).iter().map(Kind::to_string).collect();
    if !missing.is_empty() {
        return Err(format!(
            "no default model or fixed walk takes these kinds of step. Add one that does.\n  {}",
            missing.join("\n  ")
        ));
    }
    say!("the nodes took {count} kinds of step, and a default model or a fixed walk takes each");
    Ok((replayed, Some(refinement)))
}

fn check(files: &[PathBuf]) -> Result<(Replayed, Refinement, BTreeSet<Kind>), String> {
    // A node that joined later is only in the later files. The replay reports an unreadable one.
    let clusters = files.chunks(1).filter_map(|file| trace::cluster(file).ok());
    let chains = clusters.flat_map(|it| it.nodes).map(|node| (node.id, node.chain)).collect();
    let mut check = Check { chains, ..Check::default() };
    let replayed = trace::watch_roles(files, &mut check).map_err(|error| error.to_string())?;
    if let Some(failure) = check.found.failure {
        return Err(failure);
    }
    let moves = check.moves.check().map_err(|why| {
        format!("a move does not follow its specification. Keep the traces, and report this as a bug.\n  {why}")
    })?;
    let moves = (moves != CheckedMoves::default()).then_some(moves);
    Ok((replayed, Refinement { steps: check.found.tally, moves }, check.found.kinds))
}

/// The actors of the traces, each with the id of its node.
#[derive(Default)]
struct Check {
    chain: HashMap<Id, (u32, ChainRole)>,
    ring: HashMap<Id, (u32, RingRole)>,
    found: Found,
    /// The chain of each node.
    chains: HashMap<u32, u32>,
    moves: MoveCheck,
}

#[derive(Default)]
struct Found {
    tally: Tally,
    kinds: BTreeSet<Kind>,
    /// The number of steps of each node.
    steps: HashMap<u32, u64>,
    /// The first step that the specification does not allow.
    failure: Option<String>,
}

impl Found {
    fn check<A: Classified>(
        &mut self,
        (node, actor): &(u32, A),
        step: &Step<'_, A>,
        before: &A::State,
        mapping: Mapping<A>,
    ) {
        let event = match step.event {
            _ if self.failure.is_some() => return,
            driver::Event::Start { storage } => Event::Start(storage.as_ref()),
            driver::Event::Deliver { src, msg } => Event::Deliver(*src, msg),
            driver::Event::Timeout { timer } => Event::Timeout(timer),
            driver::Event::Random { .. } => return, // a trace has none
        };
        let number = self.steps.entry(*node).or_default();
        *number += 1;
        let call = Call { actor, id: step.id, event, before, after: step.state, out: step.out };
        coverage::note(&call, &mut self.kinds);
        match call.check(mapping) {
            Ok(steps) => self.tally.count(&steps),
            Err(why) => {
                let why = why.replace('\n', "\n  ");
                self.failure = Some(format!(
                    "step {number} of node {node} does not follow its specification. Keep the \
                     traces, and report this as a bug.\n  {why}"
                ));
            }
        }
    }
}

impl Watcher<ChainRole> for Check {
    fn starts(&mut self, node: u32, id: Id, actor: &ChainRole) {
        self.chain.insert(id, (node, actor.clone()));
    }

    fn sees(&mut self, step: &Step<'_, ChainRole>, before: &<ChainRole as Actor>::State) {
        self.found.check(&self.chain[&step.id], step, before, |call, steps| {
            chainring_proofs::internal::map_chain(call, Some(trace::CHAIN_MACHINE), steps)
        });
        if let (ActorState::Replica(before), ActorState::Replica(after)) = (before, step.state)
            && let Some(chain) = self.chains.get(&self.chain[&step.id].0)
        {
            let entries = before.window.from(before.committed + 1);
            for (index, entry) in entries.take_while(|(index, _)| *index <= after.committed) {
                self.moves.add(*chain, index, entry);
            }
        }
    }
}

impl Watcher<RingRole> for Check {
    fn starts(&mut self, node: u32, id: Id, actor: &RingRole) {
        self.ring.insert(id, (node, actor.clone()));
    }

    fn sees(&mut self, step: &Step<'_, RingRole>, before: &<RingRole as Actor>::State) {
        self.found.check(&self.ring[&step.id], step, before, map_ring);
    }
}
