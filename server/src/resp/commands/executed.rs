//! The commands that a chain executes: those of [`chainring_commands`].
//!
//! This module checks a command against the limits, and encodes it as an [`Item`] for the chain
//! that stores its keys.

use super::{function, randomkey, script};
use crate::resp::command::{Action, Call, Channels, Command, CommandResult, Flags};
use crate::resp::executor::{Executor, OVER_MEMORY};
use crate::resp::item::{CROSS_SLOT, Item, Then, chain_of, check_size};
use crate::resp::ring;
use crate::resp::split::{self, Kind, Split};
use crate::resp::users::Rights;
use crate::resp::words::{NO_NODE, check_length};
use chainring_commands::destination::Destination;
use chainring_commands::limits::{KEY_BYTES, VALUE_BYTES};
use chainring_commands::{Fact, MessageKind, Reply, Spec, main_row, register};
use chainring_model::chain::Reads;
use chainring_model::kv::Key;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::iter::once;

/// Builds a command's table entry, without its subcommands.
pub(super) fn row(spec: &'static Spec) -> Command {
    let fewest = vec![&[][..]; spec.arity().unsigned_abs() as usize];
    let right = |is_needed, right| if is_needed { right } else { Rights::LOGIN };
    let needs = right(spec.needs_read(&fewest), Rights::READ)
        .and(right(spec.needs_write(), Rights::WRITE))
        .and(right(spec.is_eval() || spec.has(Fact::CallsFunction), Rights::SCRIPTS))
        .and(right(spec.changes_functions(), Rights::EVERY_KEY))
        .and(right(spec.needs_admin(), Rights::ADMIN.and(Rights::EVERY_KEY)));
    let (first, last, step) =
        if spec.has(Fact::PublishesToShard) { (1, 1, 1) } else { spec.key_range() };
    Command {
        name: spec.name().rsplit('|').next().unwrap_or_default(),
        arity: spec.arity(),
        flags: Flags::new(&[], needs),
        keys: (first.into(), last.into(), step.into()),
        channels: if spec.group() == "pubsub" { Channels::Message } else { Channels::None },
        group: spec.group(),
        since: spec.since(),
        summary: spec.summary(),
        needs_chain: !register::takes(spec),
        spec: Some(spec),
        run: handler(spec),
        ..Command::NEW
    }
}

fn handler(spec: &Spec) -> fn(&mut Call<'_>) -> CommandResult {
    if spec.has(Fact::KillsScripts) {
        script::kill
    } else if spec.changes_functions() {
        change_functions
    } else if spec.has(Fact::PicksKey) {
        pick_key
    } else if has_one_key(spec) {
        route_one_key
    } else {
        route
    }
}

fn change_functions(call: &mut Call<'_>) -> CommandResult {
    let (executor, spec) = (call.executor()?, call.row.spec.ok_or(NO_NODE)?);
    if executor.has_one_chain() {
        return route(call);
    }
    check_limits(call, executor, spec)?;
    check_size(executor, call.words.iter().map(|word| word.len()).sum())?;
    function::change(call)
}

fn pick_key(call: &mut Call<'_>) -> CommandResult {
    if call.executor()?.has_one_chain() { route(call) } else { randomkey::of_any_chain(call) }
}

/// Returns whether a command uses only the key after its name, and concerns no blocked client.
fn has_one_key(spec: &Spec) -> bool {
    spec.key_range() == (1, 1, 1)
        && spec.flags().all(|flag| !matches!(flag, "movablekeys" | "blocking"))
        && !spec.has(Fact::Pushes)
}

/// Does what [`route`] does, for the commands that clients send most.
fn route_one_key(call: &mut Call<'_>) -> CommandResult {
    let (executor, Some(spec)) = (call.executor()?, call.row.spec) else { return Err(NO_NODE) };
    let (db, words) = (call.settings.db, call.words);
    check_limits(call, executor, spec)?;
    let bytes = words.iter().map(|word| word.len()).sum();
    check_size(executor, bytes)?;
    let chain = chain_of(executor, call.map, Destination::Chain(call.map.place(db, words[1])))?;
    let reads = spec.is_read_only().then_some(call.settings.reads);
    let mut item = Box::new(Item::new(chain, reads, |run| {
        run.reserve(words.len(), bytes);
        run.command(db, words, false, 0);
    }));
    if call.shared.mode.is_ring() {
        item.key = ring::register(&call.shared.mode, once((db, words[1])))?;
    }
    if spec.has(Fact::ReturnsStrings) {
        item.stored = executor.node().size_hint(words[1]);
    }
    Ok(Action::Run(item))
}

/// Encodes a command as an [`Item`] for the replicas, or splits it by key.
fn route(call: &mut Call<'_>) -> CommandResult {
    let (executor, spec, words) = (call.executor()?, call.row.spec.ok_or(NO_NODE)?, call.words);
    check_limits(call, executor, spec)?;
    let keys = || spec.keys(words).map(|at| words[at]);
    let register = ring::register(&call.shared.mode, keys().map(|key| (call.settings.db, key)));
    let chain = register.and_then(|key| Ok((place(call, executor, spec)?, key)));
    let bytes: usize = words.iter().map(|word| word.len()).sum();
    let fetches = spec.has(Fact::ReturnsStrings);
    let stored = if fetches { keys().map(|key| executor.node().size_hint(key)).sum() } else { 0 };
    let (db, kind) = (call.settings.db, Kind::of(spec).filter(|_| words.len() > 2));
    let splits_large = !executor.level().carries_limits();
    let is_apart =
        chain.as_ref().is_err_and(|why| call.shared.mode.is_ring() || *why == CROSS_SLOT);
    if let Some(kind) = kind
        && (is_apart || splits_large && split::compat::is_too_large(bytes + stored, keys()))
    {
        call.check_own_bounds()?;
        let full = |key: &Key| executor.node().full(call.map.place(db, key) as usize);
        let parts = split::parts(kind, words, &full, (KEY_BYTES, usize::MAX))?;
        let split = Split::new(&call.shared.mode, kind, db, call.settings.reads, parts);
        return split.map(Action::Split).ok_or(NO_NODE);
    }
    let (chain, key) = chain?;
    check_size(executor, bytes)?;
    let mut item = item(call, executor, (spec, chain), words)?;
    let keys = || keys().map(Key::from).collect();
    if spec.may_block() {
        item.then = Then::Block(spec, db, keys());
        item.is_blocking_pop = item.writes;
        if spec.has(Fact::ReadsInGroup) {
            item.is_blocking_pop &= option(words, b"block").is_some();
            item.name_hash = option(words, b"group").map_or(0, hash);
        }
    } else if splits_large && kind.is_some_and(|kind| kind != Kind::Set) {
        item.then = Then::Split(spec, db, keys());
    } else if executor.events().waiters.blocked() > 0
        && spec.has(Fact::Pushes)
        && let Some(moves) = executor.events().waiters.moves_from(main_row(db, words[1]))
    {
        item.then = Then::Feed(moves);
    }
    Ok(Action::Run(Item { stored, key, may_publish: may_publish(spec), ..item }.into()))
}

/// Returns whether a command may publish a message other than a keyspace notification.
pub(super) fn may_publish(spec: &Spec) -> bool {
    matches!(spec.group(), "pubsub" | "scripting")
}

/// Returns the word after an option of `XREADGROUP`. The last one counts.
fn option<'a>(words: &[&'a [u8]], wanted: &[u8]) -> Option<&'a [u8]> {
    let (mut index, mut found) = (1, None);
    while let Some(name) = words.get(index).filter(|it| !it.eq_ignore_ascii_case(b"streams")) {
        if name.eq_ignore_ascii_case(wanted) {
            found = words.get(index + 1).copied();
        }
        index += if name.eq_ignore_ascii_case(b"group") { 3 } else { 1 };
    }
    found
}

fn hash(name: &[u8]) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(name)
}

fn item(
    call: &Call<'_>,
    executor: &Executor,
    (spec, chain): (&Spec, usize),
    words: &[&[u8]],
) -> Result<Item, Reply> {
    let (db, writes) = (call.settings.db, !spec.is_read_only());
    if spec.is_eval() {
        let script = script::called(executor, spec, words)?;
        let words = script::by_sha(spec, &script, words);
        let reads = script::tries_read(executor, spec, &script).then_some(Reads::Any);
        let item = Item::new(chain, reads, |run| run.command(db, words, false, 0));
        let inner = Some(Box::new((call.client.user(), vec![script])));
        return Ok(Item { inner, writes: !spec.has(Fact::ReadOnlyScript), ..item });
    }
    let writes = writes && !spec.has(Fact::ReadOnlyScript) && !spec.has(Fact::ReadsFunctions);
    let calls_function = spec.has(Fact::CallsFunction);
    let name_hash = if calls_function { hash(words[1]) } else { 0 };
    let reads = match (spec.may_block(), writes) {
        (true, _) => Some(Reads::Any),
        (false, false) => Some(call.settings.reads),
        (false, true) => (calls_function
            && executor.level().reads_scripts()
            && executor.scripts().tries_function_as_read(name_hash))
        .then_some(Reads::Any),
    };
    let receivers = receivers(executor, spec, words);
    let item = Item::new(chain, reads, |run| run.command(db, words, spec.may_block(), receivers));
    // A read without key arguments, such as `RANDOMKEY`, may return any key, so the replica needs
    // the user's key patterns. So it does for the keys that a function or a sort finds by itself.
    let filters = !writes && spec.key_range().0 == 0 || spec.has(Fact::FindsKeys);
    let inner = filters.then(|| Box::new((call.client.user(), Vec::new())));
    Ok(Item { writes, inner, calls_function, name_hash, ..item })
}

/// Refuses a command that is too large, or would add data while `maxmemory` is exceeded.
pub(super) fn check_limits(call: &Call<'_>, executor: &Executor, spec: &Spec) -> Result<(), Reply> {
    let (level, limits) = (executor.level(), executor.limits());
    if !level.carries_limits() {
        call.words.iter().try_for_each(|word| check_length("value", word, VALUE_BYTES))?;
    } else if let Some(word) = call.words.iter().find(|word| word.len() > limits.value_bytes)
        && !spec.takes_payload()
    {
        return Err(Reply::Error(limits.value_error(word.len()).into()));
    }
    // Skip this check during `EXEC`, where `maxmemory` applies to the transaction as a whole.
    if spec.denies_oom() && !call.settings.transaction.is_running && executor.memory().is_exceeded()
    {
        return Err(OVER_MEMORY);
    }
    Ok(())
}

/// Returns the chain of the call's command.
fn place(call: &Call<'_>, executor: &Executor, spec: &Spec) -> Result<usize, Reply> {
    if call.map.active().len() == 1 {
        return Ok(0);
    }
    chain_of(
        executor,
        call.map,
        Destination::of_command(call.map, call.settings.db, spec, call.words),
    )
}

/// Returns the least reply to `PUBLISH`: the number of this node's subscriptions that it reaches.
pub(super) fn receivers(executor: &Executor, spec: &Spec, words: &[&[u8]]) -> u32 {
    let kind = if spec.has(Fact::Publishes) {
        MessageKind::Plain
    } else if spec.has(Fact::PublishesToShard) {
        MessageKind::Sharded
    } else {
        return 0;
    };
    u32::try_from(executor.events().subscribers.receivers_here(kind, words[1])).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_name_is_not_taken_for_the_option_block() {
        let blocks = |line: &str| {
            super::option(&Vec::from_iter(line.split(' ').map(str::as_bytes)), b"block").is_some()
        };
        assert!(blocks("XREADGROUP GROUP streams c COUNT 1 Block 0 STREAMS s >"));
        assert!(!blocks("XREADGROUP GROUP block block STREAMS block >"));
    }
}
