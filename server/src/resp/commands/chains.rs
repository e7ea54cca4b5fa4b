//! The subcommands of `CHAINRING` with which `chainring chains` moves keys between chains.

use crate::resp::command::{ADMIN, Action, Call, Command, CommandResult, Flags, LOCAL};
use crate::resp::executor::Executor;
use crate::resp::syntax::{Argument, Kind};
use crate::resp::users::Rights;
use crate::resp::words::{NOT_AN_INTEGER, SYNTAX};
use crate::tasks::spawn_blocking;
use chainring_commands::Reply;
use chainring_commands::internal::task::{Progress, Stage};
use chainring_commands::move_state::step::Step;
use chainring_commands::move_state::{ChainsStatus, Mode, Outcome, Role, Status};
use chainring_commands::mover::Wish;
use chainring_commands::shard_map::{PREFIX_BYTES, Selection};
use chainring_model::internal::metadata::{Metadata, Outcome as Ended, Request, Standing, Update};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// A status names keys, so these commands need a user who may see all.
pub(super) const ROW: Command = Command {
    flags: Flags::new(ADMIN.words, Rights::ADMIN.and(Rights::EVERY_KEY)),
    group: "server",
    ..Command::NEW
};

pub(super) const CHAINS: Command = Command {
    name: "CHAINS",
    arity: 2,
    summary: "Returns which keys each chain has, and the progress of a move, as JSON. `chainring \
        chains` shows it.",
    run: |call| {
        let executor = of_chains(call)?;
        Action::exclusive(|_, _| async move {
            let status = ChainsStatus {
                gateways: executor.chains_in_use(),
                reached: executor.chains_in_use(),
                is_cluster_mode: executor.slot_ranges().is_some(),
                can_move: executor.level().moves_keys(),
                chains: executor.statuses(0).await,
                map: (*executor.map()).clone(),
            };
            // Serializing numbers, strings and lists cannot fail.
            let mut reply = serde_json::to_value(status).unwrap_or_default();
            reply["checked_commands"] = executor.checked_commands().into();
            Reply::text(reply.to_string())
        })
    },
    ..ROW
};

pub(super) const MOVE: Command = Command {
    name: "MOVE",
    arity: 10,
    summary: "Orders a move of keys from one chain to another, and returns its number. Database \
        -1 stands for all. `chainring chains move` does this with checks.",
    arguments: &[
        Argument::new("source", Kind::Integer),
        Argument::new("target", Kind::Integer),
        Argument::new("db", Kind::Integer),
        Argument::new("prefix", Kind::Text),
        Argument::new("first-slot", Kind::Integer),
        Argument::new("last-slot", Kind::Integer),
        Argument::new(
            "mode",
            Kind::OneOf(&[
                Argument::word("check", "CHECK"),
                Argument::word("safe", "SAFE"),
                Argument::word("force", "FORCE"),
            ]),
        ),
        Argument::new("watch-ms", Kind::Integer),
    ],
    run: order,
    ..ROW
};

pub(super) const CANCELMOVE: Command = Command {
    name: "CANCELMOVE",
    arity: 2,
    summary: "Cancels the running move, unless its source has given the keys up. Returns its \
        number, 0 for a task between two moves, or nil if there is neither.",
    run: |call| {
        let executor = of_chains(call)?;
        Action::exclusive(|_, _| async move { cancel(&executor).await.unwrap_or(NO_ANSWER) })
    },
    ..ROW
};

pub(super) const CLOSECHAIN: Command = Command {
    name: "CLOSECHAIN",
    arity: 3,
    summary: "Makes a chain without keys refuse all further moves. `chainring chains remove` does \
        the same before it forgets the chain's nodes.",
    arguments: &[Argument::new("chain", Kind::Integer)],
    run: |call| {
        let (executor, chain) = (of_chains(call)?, chain(call, 2)?);
        Action::exclusive(move |_, _| async move {
            match executor.step(chain, &Step::Close).await.map(|it| it.status.ownership.role) {
                Some(Role::Closed) => Reply::OK,
                Some(_) => Reply::error("ERR the chain has keys, or takes part in a move"),
                None => NO_ANSWER,
            }
        })
    },
    ..ROW
};

pub(super) const ALLCHAINS: Command = Command {
    name: "ALLCHAINS",
    arity: 2,
    flags: LOCAL,
    summary: "Makes this connection's commands without keys, such as SCAN, cover all chains even \
        in cluster mode.",
    run: |call| {
        call.settings.covers_all_chains = true;
        call.settings.subscriptions.listener().inspect(|listener| listener.cover_all_chains());
        Ok(Action::Reply(Reply::OK))
    },
    ..ROW
};

pub(super) const ACCEPTLOSS: Command = Command {
    name: "ACCEPTLOSS",
    arity: 2,
    flags: ADMIN,
    summary: "Makes this node use recovered chains although another chain does not answer. \
        `chainring recover --accept-loss` does this at all nodes.",
    run: |call| {
        of_chains(call)?.node().accept_loss();
        Ok(Action::Reply(Reply::OK))
    },
    ..ROW
};

pub(super) const GIVEUPVOTERS: Command = Command {
    name: "GIVEUPVOTERS",
    summary: "Makes this node take changes of nodes without the coordinators of chain 1, until \
        they answer. `chainring recover --accept-loss` does this if that chain is lost.",
    run: |call| match of_chains(call)?.node().metadata().give_up_voters() {
        true => Ok(Action::Reply(Reply::OK)),
        false => Err(Reply::error("TRYAGAIN it still hears most coordinators of chain 1")),
    },
    ..ACCEPTLOSS
};

pub(super) const ONLY_SLOTS: Reply =
    Reply::error("ERR in cluster mode only slots move: name no database or prefix");

/// How long the voters may take to cancel a task, and that task to end.
const ENDING: Duration = Duration::from_secs(2);

const NO_ANSWER: Reply =
    Reply::error("UNKNOWN a chain has not answered: see `chainring status`, and try again");

pub(super) fn of_chains(call: &Call<'_>) -> Result<Executor, Reply> {
    call.shared.mode.chains().cloned().ok_or(Reply::error("ERR this is no cluster of chains"))
}

fn number<T: TryFrom<i64>>(call: &Call<'_>, at: usize) -> Result<T, Reply> {
    T::try_from(call.integer(at)?).map_err(|_| NOT_AN_INTEGER)
}

/// Parses a chain's number, which users count from 1.
fn chain(call: &Call<'_>, at: usize) -> Result<u32, Reply> {
    number::<u32>(call, at)?.checked_sub(1).ok_or(NOT_AN_INTEGER)
}

fn order(call: &mut Call<'_>) -> CommandResult {
    let executor = of_chains(call)?;
    let db = (call.integer(4)? != -1).then(|| number(call, 4)).transpose()?;
    let prefix = call.words[5].iter().copied().take(PREFIX_BYTES + 1).collect();
    let keys = Selection { db, prefix, slots: (number(call, 6)?, number(call, 7)?) };
    let modes = [("check", Mode::Check), ("safe", Mode::Move), ("force", Mode::Force)];
    let mode = modes.iter().find(|(name, _)| call.words[8].eq_ignore_ascii_case(name.as_bytes()));
    let (source, target, mode) = (chain(call, 2)?, chain(call, 3)?, mode.ok_or(SYNTAX)?.1);
    if !keys.is_valid() {
        return Err(Reply::error(
            "ERR a move takes a database below 16, a prefix of at most 256 bytes, and slots below \
             16384",
        ));
    }
    if !executor.level().moves_keys() {
        return Err(Reply::error(
            "TRYAGAIN this needs feature level 3: upgrade and start all nodes",
        ));
    }
    if executor.slot_ranges().is_some() && !keys.is_of_slots() {
        return Err(ONLY_SLOTS);
    }
    if executor.node().metadata().current().operations.task.is_some() {
        return Err(Reply::error(
            "BUSY another move is running: wait for it, or run `chainring chains cancel`",
        ));
    }
    let wish = Wish { keys, source, target, mode, watch_ms: number(call, 9)? };
    Action::exclusive(|_, _| async move { place(&executor, wish).await.unwrap_or(NO_ANSWER) })
}

async fn place(executor: &Executor, wish: Wish) -> Option<Reply> {
    let all: Vec<Status> = executor.statuses(0).await.into_iter().collect::<Option<_>>()?;
    // Working out a map of many rules takes a while.
    let step = match spawn_blocking(move || wish.order(&all)).await.ok()? {
        Ok(step) => step,
        Err(why) => return Some(Reply::Error(why.into())),
    };
    let open = executor.step(0, &step).await?.status.orders.open;
    Some(match step {
        Step::Order(_, plan) if Some(&plan) == open.as_ref() => {
            Reply::Integer(plan.number().into())
        }
        _ => Reply::error("BUSY another move has just been ordered"),
    })
}

/// Cancels the task, so that it orders no further move, and the move that is running.
async fn cancel(executor: &Executor) -> Option<Reply> {
    let metadata = executor.node().metadata();
    let task = metadata.current().operations.task.as_ref().map(|task| task.id);
    // The move itself needs only its source, and is cancelled even without the voters.
    let reply = cancel_move(executor).await;
    let Some(id) = task else { return reply };
    let agreed = timeout(ENDING, metadata.submit(Request::Operate(Update::CancelTask(id)))).await;
    if reply.is_none() && matches!(agreed, Ok(Some(_))) {
        return Some(Reply::error(
            "TRYAGAIN a chain of the move does not answer. Once it is back, the move is cancelled, \
             unless its source has given the keys up",
        ));
    }
    let mut versions = metadata.subscribe();
    let has_ended = |it: &Arc<Metadata>| it.operations.task.as_ref().is_none_or(|it| it.id != id);
    _ = timeout(ENDING, versions.wait_for(has_ended)).await;
    let standing = metadata.current().operations.standing(id);
    Some(match (reply?, standing) {
        (Reply::Nil, Some(Standing::Ended(Ended::Task(progress)))) => {
            match Progress::decode(&progress)?.stage {
                Stage::Failed(_) => Reply::Integer(0),
                _ => Reply::Nil,
            }
        }
        (Reply::Nil, Some(Standing::Task(progress)))
            if Progress::decode(&progress)?.stage == Stage::Closing =>
        {
            Reply::error("ERR the chain is being closed already: let its removal end")
        }
        (Reply::Nil, _) => return None,
        (reply, _) => reply,
    })
}

async fn cancel_move(executor: &Executor) -> Option<Reply> {
    let all = executor.statuses(0).await;
    let plan = all.iter().flatten().find_map(|it| it.orders.open.as_ref().or(it.ownership.plan()));
    let Some(plan) = plan else { return all.first()?.as_ref().map(|_| Reply::Nil) };
    // A move that has not begun would begin after its cancellation.
    executor.step(plan.source, &Step::Begin(plan.clone())).await?;
    let cancel = Step::Cancel(plan.number(), Outcome::Cancelled);
    let ownership = executor.step(plan.source, &cancel).await?.status.ownership;
    Some(if ownership.map == plan.after {
        Reply::error(
            "ERR the source has given the keys up already: let the move end, and move them back. \
             Its command takes no further step",
        )
    } else if ownership.has_left(plan.number()) {
        Reply::Integer(plan.number().into())
    } else {
        Reply::error("TRYAGAIN the source is still cleaning up after the last move")
    })
}
