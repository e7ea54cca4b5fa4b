//! The subcommands of `CHAINRING` with which `chainring restore` shuts out earlier runs of itself.

use crate::resp::command::{Action, Call, Command, CommandResult, Flags};
use crate::resp::executor::Executor;
use crate::resp::syntax::{Argument, Kind};
use crate::resp::users::Rights;
use crate::resp::words::{NO_NODE, NOT_AN_INTEGER};
use chainring_commands::Reply;
use chainring_model::internal::metadata::{Request, Restore};

/// Whoever may overwrite all keys may also restore them.
const ROW: Command = Command {
    flags: Flags::new(&["loading", "stale"], Rights::WRITE.and(Rights::EVERY_KEY)),
    group: "server",
    arity: 3,
    arguments: &[Argument::new("id", Kind::Integer)],
    ..Command::NEW
};

pub(super) const LASTRESTORE: Command = Command {
    name: "LASTRESTORE",
    arity: 2,
    arguments: &[],
    summary: "Returns the version of the metadata in which the last restore began, whether that \
        still runs, and this node's deadline in milliseconds.",
    run: |call| {
        let executor = with_metadata(call)?;
        let Restore { begun, running } = executor.node().metadata().current().restore;
        let deadline = executor.node().deadline().as_millis();
        let numbers = [begun as i64, running.is_some().into(), deadline as i64];
        Ok(Action::Reply(Reply::Array(numbers.map(Reply::Integer).into())))
    },
    ..ROW
};

pub(super) const BEGINRESTORE: Command = Command {
    name: "BEGINRESTORE",
    arity: 4,
    summary: "Replaces the restore that began in this version with a new one, and returns the new \
        version. `chainring restore` does this.",
    arguments: &[Argument::new("id", Kind::Integer), Argument::new("after", Kind::Integer)],
    run: begin,
    ..ROW
};

pub(super) const USERESTORE: Command = Command {
    name: "USERESTORE",
    summary: "Makes the node close this connection when that restore ends or is replaced.",
    run: |call| {
        let executor = with_metadata(call)?;
        let is_bound = executor.node().metadata().bind_to_restore(number(call, 2)?, call.client);
        if is_bound { Ok(Action::Reply(Reply::OK)) } else { Err(REPLACED) }
    },
    ..ROW
};

pub(super) const ENDRESTORE: Command = Command {
    name: "ENDRESTORE",
    summary: "Ends a restore. Returns 0 if it has ended or was replaced before, and otherwise 1.",
    run: |call| {
        let executor = with_metadata(call)?;
        let request = Request::EndRestore(number(call, 2)?);
        Action::exclusive(|_, _| async move {
            let metadata = executor.node().metadata();
            let was_running = Reply::Integer(metadata.current().is_changed_by(&request).into());
            metadata.submit(request).await.map_or(NO_ANSWER, |_| was_running)
        })
    },
    ..ROW
};

const REPLACED: Reply = Reply::error("BUSY another restore has begun since this one started");

pub(super) const NO_ANSWER: Reply =
    Reply::error("UNKNOWN no majority of the coordinators has answered: see `chainring status`");

fn begin(call: &mut Call<'_>) -> CommandResult {
    let executor = with_metadata(call)?;
    let id = number(call, 2)?;
    let after = number(call, 3)?;
    if executor.node().metadata().current().restore.begun < after {
        return Err(Reply::error("TRYAGAIN this node does not have that version yet"));
    }
    let request = Request::BeginRestore { id, after };
    Action::exclusive(move |_, _| async move {
        match executor.node().metadata().submit(request).await.map(|it| it.restore) {
            Some(Restore { begun, running }) if running == Some(id) => Reply::Integer(begun as i64),
            Some(_) => REPLACED,
            None => NO_ANSWER,
        }
    })
}

/// Returns the node's executor, if the node has a version of the metadata.
pub(super) fn with_metadata(call: &Call<'_>) -> Result<Executor, Reply> {
    let executor = call.shared.mode.executor().ok_or(NO_NODE)?;
    if !executor.level().has_metadata() {
        let why = "TRYAGAIN this needs feature level 4: upgrade and start all nodes";
        return Err(Reply::error(why));
    }
    if executor.node().metadata().current().version == 0 {
        return Err(Reply::error("TRYAGAIN this node has not heard from the coordinators yet"));
    }
    Ok(executor.clone())
}

pub(super) fn number(call: &Call<'_>, at: usize) -> Result<u64, Reply> {
    u64::try_from(call.integer(at)?).map_err(|_| NOT_AN_INTEGER)
}
