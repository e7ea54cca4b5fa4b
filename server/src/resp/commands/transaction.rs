//! `MULTI`, `EXEC`, `DISCARD`, `WATCH` and `UNWATCH`.
//!
//! The connection queues the commands of a transaction. `EXEC` encodes them as one [`Item`], with
//! the key versions that `WATCH` has read, so the chain's head executes them atomically. Commands
//! that the node answers itself run locally at `EXEC`, and their replies are embedded in the
//! `Item`. The later commands of a long transaction are encoded as they arrive, so that `EXEC` does
//! not hold up the node's other clients.

use super::{executed, script};
use crate::resp::command::{ALL_KEYS, Action, Call, Command, CommandResult, Flags, InMulti, LOCAL};
use crate::resp::executor::Executor;
use crate::resp::item::{Item, SEVERAL_CHAINS, TOO_LARGE, Then, chain_of, check_size};
use crate::resp::peers::scripts::Scripts;
use crate::resp::ring;
use crate::resp::settings::{Encoded, Needs, Transaction};
use crate::resp::syntax::KEYS;
use crate::resp::users::Rights;
use crate::resp::words::number;
use chainring_commands::destination::Destination;
use chainring_commands::limits::{DATABASES, ENTRY_BYTES};
use chainring_commands::register::{self, SEVERAL_KEYS};
use chainring_commands::{Fact, Reply, RunWriter, Spec};
use chainring_model::chain::Reads;
use chainring_model::kv::Key;
use rustix::time::{ClockId, clock_gettime};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The number of scripts from which a transaction asks other nodes for no further unknown one.
const MAX_FETCHED_SCRIPTS: usize = 256;

const ROW: Command = Command { flags: LOCAL, group: "transactions", ..Command::NEW };

pub(super) const MULTI: Command = Command {
    name: "MULTI",
    since: "1.2.0",
    in_multi: InMulti::Immediate,
    summary: "Begins a transaction: the commands up to EXEC are queued.",
    differs: Some((
        "MULTI",
        "AUTH, HELLO and the commands that subscribe are refused inside; a command that the node \
         answers by itself, such as CLIENT or UNSUBSCRIBE, runs even if WATCH or a limit \
         aborts the rest; CLIENT REPLY takes effect at once; EXEC with arguments leaves the \
         transaction open",
    )),
    run: |call| match &mut call.settings.transaction.steps {
        Some(_) => Err(Reply::error("ERR MULTI calls can not be nested")),
        steps @ None => {
            *steps = Some(Vec::new());
            Ok(Action::Reply(Reply::OK))
        }
    },
    ..ROW
};

pub(super) const EXEC: Command = Command {
    name: "EXEC",
    since: "1.2.0",
    in_multi: InMulti::Immediate,
    summary: "Executes the queued commands atomically, unless a watched key has changed.",
    run: exec,
    ..ROW
};

pub(super) const DISCARD: Command = Command {
    name: "DISCARD",
    since: "2.0.0",
    in_multi: InMulti::Immediate,
    summary: "Drops the queued commands, and stops watching keys.",
    run: |call| match call.settings.transaction.steps {
        Some(_) => forget(call),
        None => Err(Reply::error("ERR DISCARD without MULTI")),
    },
    ..ROW
};

pub(super) const WATCH: Command = Command {
    name: "WATCH",
    arity: -2,
    flags: Flags::new(LOCAL.words, Rights::READ),
    keys: ALL_KEYS,
    since: "2.2.0",
    in_multi: InMulti::Immediate,
    summary: "Makes the next EXEC abort if one of the keys changes or expires until then.",
    differs: Some((
        "WATCH",
        "the delete of another key may, rarely, abort a watch of an absent key; on a ring such a \
         watch promises only that the key is absent at EXEC",
    )),
    arguments: &[KEYS],
    run: watch,
    ..ROW
};

pub(super) const UNWATCH: Command = Command {
    name: "UNWATCH",
    since: "2.2.0",
    summary: "Stops watching keys.",
    run: forget,
    ..ROW
};

/// The size of a transaction from which its commands are encoded as they arrive.
const LONG_BYTES: usize = 256 << 10;

const USER_CHANGED: Reply = Reply::error(
    "EXECABORT Transaction discarded because the users were changed while it was being sent",
);

const NOT_INSIDE: Reply = Reply::error("ERR Command not allowed inside a transaction");

/// Queues or refuses a command after `MULTI`, and returns its reply. Returns `None` for a command
/// that runs now.
pub(super) fn queue(call: &mut Call<'_>) -> Option<Reply> {
    call.settings.transaction.steps.as_ref()?;
    let checked = check(call);
    if checked.is_ok() && call.row.in_multi == InMulti::Immediate {
        return None;
    }
    let (executor, transaction) = (call.executor(), &mut call.settings.transaction);
    transaction.bytes +=
        call.words.iter().map(|word| word.len() + size_of::<Vec<u8>>()).sum::<usize>();
    let size = executor.and_then(|executor| check_size(executor, transaction.bytes));
    match checked.and_then(|spec| size.map(|()| spec)) {
        Ok(spec) => {
            if spec.and_then(|spec| encode_early(call, spec)).is_none() {
                let words = call.words.iter().map(|word| word.to_vec()).collect();
                call.settings.transaction.steps.as_mut()?.push(words);
            }
            Some(Reply::Simple("QUEUED".into()))
        }
        Err(refusal) => {
            call.settings.transaction.refuse();
            Some(refusal)
        }
    }
}

/// Encodes a command of a long transaction. Returns `None` if that has to wait for `EXEC`.
fn encode_early(call: &mut Call<'_>, spec: &Spec) -> Option<()> {
    let is_early = call.settings.transaction.bytes > LONG_BYTES && !spec.has(Fact::Selects);
    let executor =
        call.shared.mode.chains().filter(|it| is_early && it.level().carries_limits())?;
    let (transaction, user) = (&mut call.settings.transaction, call.client.user());
    let after = transaction.steps.as_ref()?.len();
    if transaction.encoded.last().is_none_or(|last| last.after != after) {
        let (items, needs) = (RunWriter::without_header(), Needs::default());
        transaction.encoded.push(Encoded { after, count: 0, items, user, needs });
        transaction.bytes += 4 * size_of::<Encoded>();
    }
    let last = transaction.encoded.last_mut()?;
    let known = last.needs.scripts.len();
    encode(executor, spec, call.words, &mut last.items, &mut last.needs).ok()?;
    transaction.bytes += last.needs.scripts.get(known).map_or(0, |script| script.len());
    last.count += 1;
    Some(())
}

/// Encodes a step that the replicas execute. Fails with its reply if its script is not valid.
fn encode(
    executor: &Executor,
    spec: &Spec,
    words: &[&[u8]],
    run: &mut RunWriter,
    needs: &mut Needs,
) -> Result<(), Reply> {
    needs.writes |= !spec.is_read_only();
    needs.may_publish |= executed::may_publish(spec);
    if spec.is_eval() {
        let script = script::called(executor, spec, words)?;
        run.command(0, script::by_sha(spec, &script, words), false, 0);
        needs.is_logged = needs.is_logged || !script::tries_read(executor, spec, &script);
        if !Scripts::is_missing(&script)
            || needs.scripts.len() < MAX_FETCHED_SCRIPTS && !needs.scripts.contains(&script)
        {
            needs.add_script(script);
        }
    } else {
        run.command(0, words, false, executed::receivers(executor, spec, words));
        needs.is_logged |= !spec.is_read_only();
    }
    Ok(())
}

/// Checks a queued command's name, arity and rights. Returns the command's definition if replicas
/// execute it.
fn check(call: &mut Call<'_>) -> Result<Option<&'static Spec>, Reply> {
    call.resolve()?;
    if call.row.in_multi == InMulti::Refused {
        return Err(NOT_INSIDE);
    }
    let Some(spec) = call.row.spec.or_else(|| step(call.words)) else { return Ok(None) };
    let executor = call.executor()?;
    if call.shared.mode.is_ring() && !register::takes(spec) {
        return Err(Reply::Error(register::refusal(spec).into()));
    }
    // The transaction may select another database before this command.
    let is_refused =
        |db| Destination::of_command(call.map, db, spec, call.words) == Destination::NeedsOneChain;
    if call.map.active().len() > 1 && spec.key_range().0 == 0 && (0..DATABASES).all(is_refused) {
        return Err(SEVERAL_CHAINS);
    }
    executed::check_limits(call, executor, spec).map(|()| Some(spec))
}

/// Looks up the definition of a queued command that replicas execute. Returns `None` if the node
/// answers the command itself.
fn step(words: &[&[u8]]) -> Option<&'static Spec> {
    let spec = chainring_commands::lookup(words[0])?.resolve(words).ok();
    spec.filter(|spec| !spec.has(Fact::AwaitsReplicas))
}

fn forget(call: &mut Call<'_>) -> CommandResult {
    if !call.settings.transaction.is_running {
        call.settings.transaction = Transaction::default();
    }
    Ok(Action::Reply(Reply::OK))
}

fn watch(call: &mut Call<'_>) -> CommandResult {
    let transaction = &call.settings.transaction;
    if transaction.steps.is_some() {
        return Err(Reply::error("ERR WATCH inside MULTI is not allowed"));
    }
    let (db, keys) = (call.settings.db, &call.words[1..]);
    let bytes = transaction.bytes + keys.iter().map(|key| key.len()).sum::<usize>();
    let item = Item::new(0, Some(Reads::Any), |run| run.watch(db, keys));
    let chain = place(call, &item)
        .and_then(|it| if bytes <= ENTRY_BYTES { Ok(it) } else { Err(TOO_LARGE) });
    let chain = chain.inspect_err(|_| call.settings.transaction.fail_watch())?;
    let key = ring::register(&call.shared.mode, keys.iter().map(|key| (db, *key)));
    let key = key.inspect_err(|_| call.settings.transaction.fail_watch())?;
    // On a ring, only a Paxos proposer sees a key's version, so `WATCH` takes the write path.
    let reads = item.reads.filter(|_| key.is_none());
    let then = Then::Watch(db, keys.iter().map(|key| Key::from(*key)).collect());
    Ok(Action::Run(Item { chain, reads, then, key, ..item }.into()))
}

/// Returns the chain of an encoded item.
fn place(call: &Call<'_>, item: &Item) -> Result<usize, Reply> {
    if call.map.active().len() == 1 {
        return Ok(0);
    }
    chain_of(call.executor()?, call.map, Destination::of_item(call.map, &item.bytes))
}

fn exec(call: &mut Call<'_>) -> CommandResult {
    if call.settings.transaction.steps.is_none() {
        return Err(Reply::error("ERR EXEC without MULTI"));
    }
    let Transaction { steps, encoded, is_refused, watched, is_unwatched, .. } =
        std::mem::take(&mut call.settings.transaction);
    if is_refused {
        return Err(Reply::error("EXECABORT Transaction discarded because of previous errors."));
    }
    if is_unwatched {
        return Ok(Action::Reply(Reply::NilArray));
    }
    let (executor, steps) = (call.executor()?, steps.unwrap_or_default());
    let steps: Vec<Vec<&[u8]>> =
        steps.iter().map(|words| words.iter().map(Vec::as_slice).collect()).collect();
    let user = call.client.user();
    if encoded
        .iter()
        .any(|part| part.user.as_ref().map(Arc::as_ptr) != user.as_ref().map(Arc::as_ptr))
    {
        return Err(USER_CHANGED);
    }
    let of_watches = watched.keys().map(|(db, key)| (*db, &key[..]));
    let key = ring::register(
        &call.shared.mode,
        keys_in_databases(call.settings.db, &steps).chain(of_watches),
    );
    // Use the error code `EXECABORT`, which client libraries recognize in a reply to `EXEC`.
    let why = &SEVERAL_KEYS["ERR ".len()..];
    let key =
        key.map_err(|_| Reply::Error(format!("EXECABORT Transaction discarded: {why}").into()))?;
    let mut made = Steps { db: call.settings.db, needs: Needs::default(), replied: 0 };
    call.settings.transaction.is_running = true;
    let (mut timer, mut added) = (Timer { began: Instant::now(), cpu_began: None }, Ok(()));
    let item = Item::new(0, None, |run| {
        let watched = watched.iter().map(|((db, key), version)| (*db, &key[..], *version));
        run.exec(made.db, watched, steps.len() + encoded.iter().map(|it| it.count).sum::<usize>());
        let mut encoded = encoded.into_iter().peekable();
        added = (0..).zip(&steps).try_for_each(|(place, words)| {
            while let Some(part) = encoded.next_if(|part| part.after == place) {
                timer.leave_out(|| made.append(part, run));
            }
            made.add(call, executor, words, run);
            if made.replied > ENTRY_BYTES { Err(TOO_LARGE) } else { timer.check() }
        });
        encoded.for_each(|part| made.append(part, run));
    });
    call.settings.transaction.is_running = false;
    added?;
    let Steps { db, needs: Needs { scripts, writes, is_logged, may_publish }, .. } = made;
    let then = if db == call.settings.db { Then::Nothing } else { Then::Select(db) };
    let (reads, inner) = ((!is_logged).then_some(Reads::Any), (user, scripts));
    let (chain, inner) = (place(call, &item)?, Some(Box::new(inner)));
    let item = Item { chain, key, reads, writes, may_publish, inner, then, ..item };
    check_size(executor, item.size()).map(|()| Action::Run(item.into()))
}

/// Lists the keys of a transaction that starts in `db`, each with its database.
fn keys_in_databases<'a>(
    mut db: u8,
    steps: &'a [Vec<&'a [u8]>],
) -> impl Iterator<Item = (u8, &'a [u8])> {
    steps.iter().flat_map(move |words| {
        let spec = step(words);
        db = spec.and_then(|spec| selected(spec, words)).unwrap_or(db);
        let db = db;
        spec.into_iter().flat_map(|spec| spec.keys(words)).map(move |at| (db, words[at]))
    })
}

/// Returns the database that a queued command selects, if it is a valid `SELECT`.
fn selected(spec: &Spec, words: &[&[u8]]) -> Option<u8> {
    let db = number(words.get(1).filter(|_| spec.has(Fact::Selects))?)?;
    u8::try_from(db).ok().filter(|db| *db < DATABASES)
}

/// Bounds the CPU time that `EXEC` takes at the client's node, which does nothing else meanwhile.
struct Timer {
    began: Instant,
    /// The thread's CPU time when measuring began. Reading it costs a system call, so measuring
    /// begins only after `EXEC` has run for a millisecond.
    cpu_began: Option<Duration>,
}

impl Timer {
    const LIMIT: Duration = Duration::from_millis(150);
    const EXCEEDED: Reply = Reply::error(
        "ERR the transaction takes more than 150 ms of CPU time at this node; no key was changed: \
         send commands such as INFO, COMMAND and CLIENT LIST outside of it",
    );

    /// Runs `action`, whose time does not count.
    fn leave_out(&mut self, action: impl FnOnce()) {
        let before = Instant::now();
        action();
        self.began += before.elapsed();
    }

    fn check(&mut self) -> Result<(), Reply> {
        let cpu = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default();
        let passed = self.began.elapsed();
        if passed < Duration::from_millis(1) {
            return Ok(());
        }
        let began = *self.cpu_began.get_or_insert_with(cpu);
        if passed > Self::LIMIT && cpu() > began + Self::LIMIT {
            Err(Self::EXCEEDED)
        } else {
            Ok(())
        }
    }
}

/// State accumulated while a transaction's commands are encoded.
struct Steps {
    db: u8,
    needs: Needs,
    /// The bytes of the node's own replies.
    replied: usize,
}

impl Steps {
    fn append(&mut self, Encoded { items, needs, .. }: Encoded, run: &mut RunWriter) {
        run.append(items.as_bytes());
        self.needs.writes |= needs.writes;
        self.needs.is_logged |= needs.is_logged;
        self.needs.may_publish |= needs.may_publish;
        needs.scripts.into_iter().for_each(|script| self.needs.add_script(script));
    }

    fn add(
        &mut self,
        call: &mut Call<'_>,
        executor: &Executor,
        words: &[&[u8]],
        run: &mut RunWriter,
    ) {
        let reply = match self.add_command(call, executor, words, run) {
            Ok(()) => return,
            Err(reply) => reply,
        };
        let mut bytes = Vec::new();
        call.client.protocol().encode(&reply, &mut bytes);
        self.replied += bytes.len();
        run.literal(&bytes);
    }

    /// Encodes a queued command for the replicas. Returns `Err` with the reply if the node answers
    /// the command instead.
    fn add_command(
        &mut self,
        call: &mut Call<'_>,
        executor: &Executor,
        words: &[&[u8]],
        run: &mut RunWriter,
    ) -> Result<(), Reply> {
        let call = &mut Call { words, settings: call.settings, ..*call };
        // Check again, since the user may have lost rights after the command was queued.
        let Some(spec) = check(call)? else {
            let Action::Reply(reply) = (call.row.run)(call)? else { return Err(NOT_INSIDE) };
            return Err(reply);
        };
        encode(executor, spec, words, run, &mut self.needs)?;
        self.db = selected(spec, words).unwrap_or(self.db);
        Ok(())
    }
}
