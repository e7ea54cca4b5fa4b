//! The subcommands of `CHAINRING` with which commands submit operations, and wait for them.
//!
//! Each replies with the node's version of the metadata, and the operation's standing as JSON.

use super::chains::{ONLY_SLOTS, ROW as OF_CHAINS, of_chains};
use super::restore::{NO_ANSWER, number, with_metadata};
use crate::resp::command::{ADMIN, Action, Call, Command, CommandResult};
use crate::resp::executor::Executor;
use crate::resp::metadata::WITHOUT_VOTERS;
use crate::resp::syntax::{Argument, Kind};
use chainring_commands::Reply;
use chainring_commands::internal::task::Wish;
use chainring_model::internal::metadata::{Goal, Metadata, Operation, Request, Stage, Update};
use serde::de::DeserializeOwned;

/// The longest JSON of a goal or wish.
const JSON_BYTES: usize = 128 << 10;

const ID: Argument = Argument::new("id", Kind::Integer);

pub(super) const BEGINCHANGE: Command = Command {
    name: "BEGINCHANGE",
    arity: 5,
    flags: ADMIN,
    group: "server",
    summary: "Begins a change of the members or coordinators of this node's chain or ring, once \
        the node knows this epoch. `chainring leave` and `coordinators` do this.",
    arguments: &[ID, Argument::new("epoch", Kind::Integer), Argument::new("goal", Kind::Text)],
    run: begin_change,
    ..Command::NEW
};

pub(super) const BEGINTASK: Command = Command {
    name: "BEGINTASK",
    arity: 4,
    summary: "Begins moves of keys, or the removal of a chain. `chainring chains` does this.",
    arguments: &[ID, Argument::new("wish", Kind::Text)],
    run: begin_task,
    ..OF_CHAINS
};

pub(super) const OUTCOME: Command = Command {
    name: "OUTCOME",
    arity: 3,
    summary: "Returns this node's version of the metadata, and how far the change or task with \
        this id is.",
    arguments: &[ID],
    run: |call| {
        let metadata = with_metadata(call)?.node().metadata().current();
        Ok(Action::Reply(standing(&metadata, number(call, 2)?)))
    },
    ..BEGINCHANGE
};

const MALFORMED: Reply =
    Reply::error("ERR this request is not understood: use the `chainring` program of the nodes");

fn standing(metadata: &Metadata, id: u64) -> Reply {
    // Serializing numbers and lists cannot fail.
    let standing = serde_json::to_string(&metadata.operations.standing(id)).unwrap_or_default();
    Reply::Array(vec![Reply::Integer(metadata.version as i64), Reply::text(standing)])
}

fn json<T: DeserializeOwned>(call: &Call<'_>, at: usize) -> Result<T, Reply> {
    let text = Some(call.words[at]).filter(|text| text.len() <= JSON_BYTES);
    text.and_then(|text| serde_json::from_slice(text).ok()).ok_or(MALFORMED)
}

fn begin_change(call: &mut Call<'_>) -> CommandResult {
    let executor = with_metadata(call)?;
    let id = number(call, 2)?;
    let epoch = number(call, 3)?;
    let goal: Goal = json(call, 4)?;
    let nodes = goal.nodes();
    match &goal {
        Goal::Coordinators { members, .. } if nodes.is_empty() || !members.is_subset(&nodes) => {
            return Err(MALFORMED);
        }
        _ => {}
    }
    if executor.node().metadata().are_voters_given_up() {
        return Err(Reply::Error(format!("ERR {WITHOUT_VOTERS}").into()));
    }
    let group = executor.node().group_with(&nodes).filter(|group| group.epoch >= epoch);
    let unknown = Reply::error("TRYAGAIN this node does not know that view or those nodes yet");
    let group = group.ok_or(unknown)?;
    if group.coordinators.is_empty() {
        return Err(Reply::error("ERR there are no coordinators, so the members are fixed"));
    }
    let operation = Operation { id, chain: group.chain, goal, stage: Stage::Begun };
    submit(executor, id, Update::Begin(operation, group.basis()))
}

fn begin_task(call: &mut Call<'_>) -> CommandResult {
    of_chains(call)?;
    let executor = with_metadata(call)?;
    let id = number(call, 2)?;
    let wish = Some(json(call, 3)?).filter(Wish::is_valid).ok_or(MALFORMED)?;
    if executor.slot_ranges().is_some() && !wish.keys.iter().all(|keys| keys.is_of_slots()) {
        return Err(ONLY_SLOTS);
    }
    submit(executor, id, Update::BeginTask(id, wish.encode()))
}

fn submit(executor: Executor, id: u64, update: Update) -> CommandResult {
    if !executor.node().metadata().reaches_voters() {
        return Err(Reply::error(
            "TRYAGAIN no majority of the coordinators of chain 1, or of the ring, answers: see \
             `chainring status`. If chain 1 is lost, run `chainring recover --accept-loss`",
        ));
    }
    Action::exclusive(move |_, _| async move {
        let decided = executor.node().metadata().submit(Request::Operate(update)).await;
        decided.map_or(NO_ANSWER, |metadata| standing(&metadata, id))
    })
}
