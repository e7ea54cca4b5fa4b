//! A command for a chain, from when it is read until it is answered.

use super::chains::{Chains, Failure, Manner, Moves, encoded};
use super::fold::{self, Fold, Many};
use super::job::Job;
use super::ring;
use super::users::User;
use chainring_commands::{Answer, Answers, Reply, RunWriter, Spec};
use chainring_model::chain::Reads;
use chainring_model::kv::{Key, Op, Outcome, Refusal, Value};
use std::iter::once;
use std::sync::Arc;

/// A command, or a transaction, encoded for a run.
pub(super) struct Item {
    pub(super) chain: usize,
    /// On a ring: its register, unless it has no keys.
    pub(super) key: Option<Key>,
    pub(super) bytes: Vec<u8>,
    /// Which replica may answer it; `None` if it has to go through the log.
    pub(super) reads: Option<Reads>,
    /// Whether it may change what clients see. A blocking pop does, though it begins as a read.
    pub(super) writes: bool,
    /// How many bytes its keys are known to hold, if that is much.
    pub(super) stored: usize,
    pub(super) inner: Option<Box<Inner>>,
    pub(super) then: Then,
}

/// Of a script or a transaction: its user, and the scripts that it calls.
type Inner = (Option<Arc<User>>, Vec<Value>);

/// What the connection does beside passing the reply on.
pub(super) enum Then {
    Nothing,
    /// If it is too large as a whole, it is split into one job for each key, in this database.
    Split(&'static Fold, u8, Vec<Key>),
    /// It notes the versions of these keys of this database.
    Watch(u8, Vec<Key>),
    /// A transaction that is carried out leaves the connection in this database.
    Select(u8),
    /// This command may wait for these keys of this database.
    Block(&'static Spec, u8, Vec<Key>),
    /// The reply to this push waits until these clients have moved the element.
    Feed(Moves),
}

/// The reply to a command that is too large alone.
pub(super) const TOO_LARGE: Reply = Reply::error(
    "ERR the command reads, writes or returns more than one command may (see docs/commands.md); \
     nothing was changed: work on fewer elements at once",
);

impl Item {
    /// The item that `write` adds to a run.
    pub(super) fn new(
        chain: usize,
        reads: Option<Reads>,
        write: impl FnOnce(&mut RunWriter),
    ) -> Self {
        let (bytes, writes) = (encoded(write), reads.is_none());
        Item { chain, key: None, bytes, reads, writes, stored: 0, inner: None, then: Then::Nothing }
    }

    /// Whether the commands behind it depend on its answer, and are not read before.
    pub(super) fn holds_up(&self) -> bool {
        matches!(self.then, Then::Watch(..) | Then::Select(_) | Then::Block(..))
    }

    /// The scripts that travel with it.
    pub(super) fn scripts(&self) -> &[Value] {
        self.inner.as_ref().map_or(&[], |inner| &inner.1)
    }

    /// How many bytes it adds to a batch.
    pub(super) fn size(&self) -> usize {
        self.bytes.len() + self.scripts().iter().map(|script| script.len()).sum::<usize>()
    }
}

/// The reply to a command whose run has failed.
pub(super) fn failed(failure: Failure, writes: bool) -> Reply {
    match failure {
        Failure::Unknown if writes => fold::UNKNOWN,
        Failure::Unknown | Failure::Unavailable => fold::UNAVAILABLE,
        Failure::TooLarge => TOO_LARGE,
    }
}

/// The reply with these bytes, which are a part of `answers`.
pub(super) fn reply(answers: &Value, bytes: &[u8]) -> Reply {
    // Some errors are looked at again: see `connection::pipeline`.
    if let Some(text) = bytes.strip_prefix(b"-").and_then(|line| str::from_utf8(line).ok()) {
        return Reply::Error(text.strip_suffix("\r\n").unwrap_or(text).to_string().into());
    }
    let start = bytes.as_ptr().addr() - answers.as_ptr().addr();
    // Answers have a few MiB at the most.
    Reply::Encoded(answers.clone().into_shared(), start as u32..(start + bytes.len()) as u32)
}

/// The content of an integer, or of a bulk string that may stand alone in a list. All in RESP2.
pub(super) fn content(reply: &[u8]) -> Option<&[u8]> {
    let reply = reply.strip_prefix(b"*1\r\n").unwrap_or(reply).strip_suffix(b"\r\n")?;
    match reply.split_first()? {
        (b':', number) => Some(number),
        (b'$', rest) => rest.get(rest.iter().position(|byte| *byte == b'\n')? + 1..),
        _ => None,
    }
}

/// Carries out, for one of its keys, a command on several keys that was split.
pub(super) async fn piece(
    chains: &Chains,
    (fold, db): (&Fold, u8),
    key: &Key,
    job: Job,
) -> Outcome {
    let Job::Operation(op, reads) = job else { return Outcome::Refused(Refusal::Unavailable) };
    let words: Vec<&[u8]> = match &op {
        Op::Put(value) => vec![b"SET", key, value],
        Op::Delete => vec![b"DEL", key],
        _ if fold.many == Many::List => vec![b"MGET", key],
        _ => vec![b"EXISTS", key],
    };
    let item = encoded(|run| run.command(db, words, false, 0));
    let register = ring::register(chains, once((db, &key[..]))).unwrap_or_default();
    let reads = fold.is_read.then_some(reads);
    let manner = Manner { reads, key: register.as_ref(), ..Manner::default() };
    let answers = chains.ask_as(chains.node().place(key), manner, &item).await;
    match answers.as_ref().map(|answers| Answers::new(answers).next()) {
        Ok(Some(Answer::Reply(b":0\r\n" | b"*1\r\n$-1\r\n"))) => Outcome::Refused(Refusal::Absent),
        Ok(Some(Answer::Reply([b'+' | b':', ..]))) if !fold.is_read => Outcome::Done,
        Ok(Some(Answer::Reply(reply))) => match content(reply) {
            Some(value) => Outcome::Value(value.into()),
            None => Outcome::Refused(Refusal::Unavailable), // a disk has filled up meanwhile
        },
        Err(Failure::Unknown) => Outcome::Unknown,
        Err(Failure::Unavailable) => Outcome::Refused(Refusal::Unavailable),
        Ok(_) | Err(Failure::TooLarge) => Outcome::Refused(Refusal::TooLarge),
    }
}
