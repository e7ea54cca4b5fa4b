//! `RANDOMKEY` with several chains, which are asked in a random order until one has a key.

use crate::resp::backend::encoded;
use crate::resp::command::{Action, Call, CommandResult};
use crate::resp::executor::RunOptions;
use crate::resp::item::{UNAVAILABLE, reply};
use chainring_commands::{Answer, Answers, Reply};

/// Returns a key of any chain. A chain that does not answer is an error only if no other has a key.
pub(super) fn of_any_chain(call: &mut Call<'_>) -> CommandResult {
    let (executor, user, reads) =
        (call.executor()?.clone(), call.client.user(), call.settings.reads);
    let item = encoded(|run| run.command(call.settings.db, call.words, false, 0));
    Action::exclusive(move |_, _| async move {
        let mut chains = Vec::from_iter(0..executor.node().count());
        fastrand::shuffle(&mut chains);
        let options =
            RunOptions { reads: Some(reads), user: user.as_deref(), ..RunOptions::default() };
        let mut without_key = Reply::Nil;
        for chain in chains {
            let answers = executor.ask_as(chain, options, &item).await.ok();
            match answers.as_ref().and_then(|all| Some((all, Answers::new(all).next()?))) {
                Some((_, Answer::Reply(b"$-1\r\n"))) => {}
                Some((all, Answer::Reply(found))) => return reply(all, found),
                _ => without_key = UNAVAILABLE,
            }
        }
        without_key
    })
}
