//! Changes of what each chain stores a copy of: functions, and `notify-keyspace-events`.

use crate::resp::command::{Action, Call, CommandResult};
use crate::resp::executor::{Executor, Miss, RunOptions};
use crate::resp::item::failed;
use crate::resp::scope::Scope;
use chainring_commands::{Answer, Answers, Reply};

const IN_PART: Reply =
    Reply::error("UNKNOWN only some chains may have taken the change: send it again");

/// Sends a change to each chain of a scope. The first one answers and is last, so a change that was
/// interrupted can be sent again, although the chains that have it refuse it.
pub(super) fn change_everywhere(call: &Call<'_>, scope: Scope, item: Vec<u8>) -> CommandResult {
    let executor = call.executor()?.clone();
    Action::exclusive(move |_, _| async move { change(&executor, scope, &item).await })
}

async fn change(executor: &Executor, scope: Scope, item: &[u8]) -> Reply {
    let (mut map, mut is_first, mut last) = (executor.map(), true, IN_PART);
    let mut chains = scope.chains_with_functions(&map);
    while let Some(chain) = chains.pop() {
        let answers = match executor.ask_by(&map, chain, RunOptions::default(), item).await {
            Ok(answers) => answers,
            Err(Miss::Moved) => {
                map = executor.map();
                chains = scope.chains_with_functions(&map);
                continue;
            }
            Err(Miss::Failed(failure)) if is_first => return failed(failure, true),
            Err(Miss::Failed(_)) => return IN_PART,
        };
        let Some(Answer::Reply(reply)) = Answers::new(&answers).next() else { return IN_PART };
        last = Reply::encoded(reply);
        if reply.starts_with(b"-") && !reply.starts_with(b"-ERR Library ") {
            return if is_first { last } else { IN_PART };
        }
        is_first = false;
    }
    last
}
