//! Changes of what each chain stores a copy of: functions, and `notify-keyspace-events`.

use crate::resp::command::{Action, Call, CommandResult};
use crate::resp::item::failed;
use chainring_commands::{Answer, Answers, Reply, Spec};

const IN_PART: Reply =
    Reply::error("UNKNOWN only some chains may have taken the change: send it again");

/// Says whether a command changes the libraries.
pub(super) fn is_change(spec: &Spec) -> bool {
    spec.group() == "scripting" && spec.needs_write()
}

/// Sends a change to each of several chains. Chain 0 answers and is last, so a change that was
/// interrupted can be sent again, although the chains that have it refuse it.
pub(super) fn change_everywhere(call: &Call<'_>, item: Vec<u8>) -> CommandResult {
    let executor = call.executor()?.clone();
    Action::exclusive(move |_, _| async move {
        let (mut last, first) = (IN_PART, executor.node().count() - 1);
        for chain in (0..=first).rev() {
            let answers = match executor.ask(chain, None, &item).await {
                Ok(answers) => answers,
                Err(failure) if chain == first => return failed(failure, true),
                Err(_) => return IN_PART,
            };
            let Some(Answer::Reply(reply)) = Answers::new(&answers).next() else { return IN_PART };
            last = Reply::encoded(reply);
            if reply.starts_with(b"-") && !reply.starts_with(b"-ERR Library ") {
                return if chain == first { last } else { IN_PART };
            }
        }
        last
    })
}
