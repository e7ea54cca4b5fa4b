//! `DBSIZE`: how many keys there are in the whole cluster.

use crate::resp::command::{Action, Command, READ};
use crate::resp::item::{Item, UNAVAILABLE};
use crate::resp::keyspace;
use chainring_commands::Reply;

pub(super) const DBSIZE: Command = Command {
    name: "DBSIZE",
    arity: 1,
    flags: READ,
    group: "server",
    summary: "Returns the number of keys. With one chain the count is linearizable; with several \
        it is the sum of their counts; on a ring it takes a walk through all keys.",
    run: |call| {
        let (db, scope) = (call.settings.db, call.scope()?);
        if call.shared.mode.chains().is_some_and(|executor| executor.has_one_chain()) {
            let reads = Some(call.settings.reads);
            return Ok(Action::Run(
                Item::new(0, reads, |run| run.command(db, call.words, false, 0)).into(),
            ));
        }
        Action::exclusive(move |service, shared| async move {
            let size = keyspace::size(&*service, &shared.mode, scope, db).await;
            match size {
                Some(keys) => Reply::Integer(i64::try_from(keys).unwrap_or(i64::MAX)),
                None => UNAVAILABLE,
            }
        })
    },
    ..Command::NEW
};
