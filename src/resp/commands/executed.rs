//! The commands that a chain executes: those of [`chainring_commands`].
//!
//! Nothing here says what one means. A command is checked against its user's rights and the limits,
//! and becomes an [`Item`] for the chain of its keys.

use super::{del, exists, mget, script};
use crate::resp::chains::{Chains, OVER_MEMORY};
use crate::resp::command::{Call, Command, Does, Done, Flags};
use crate::resp::fold::Fold;
use crate::resp::item::{Item, TOO_LARGE, Then};
use crate::resp::job::too_large;
use crate::resp::ring;
use crate::resp::syntax::{Argument, Kind};
use crate::resp::users::{Refusal, Rights};
use chainring_commands::limits::{ENTRY_BYTES, VALUE_BYTES};
use chainring_commands::{MessageKind, Reply, Spec, main_row, register};
use chainring_model::chain::Reads;
use chainring_model::kv::Key;

/// Up to how many bytes of arguments, or of values that it is known to read, an `MSET`, `MGET`,
/// `DEL` or `EXISTS` is one command. A larger one is split by keys, and is not atomic.
const ATOMIC_BYTES: usize = 4 << 20;

/// The same for its number of keys.
const ATOMIC_KEYS: usize = 10_000;

/// The reply to a command whose keys have to be in one chain.
pub(super) const CROSS_SLOT: Reply = Reply::error(
    "CROSSSLOT Keys in request don't hash to the same slot: they are in different chains",
);

/// The reply to what needs all keys, or all subscribers, in one chain.
pub(super) const SEVERAL_CHAINS: Reply =
    Reply::error("ERR this command needs a cluster of one chain, and this one has several");

/// The command of this name, unless the node carries it out by itself outside of transactions.
pub(in crate::resp) fn find(name: &[u8], chains: &Chains) -> Option<&'static Spec> {
    let is_partial =
        |spec: &Spec| spec.name() == "dbsize" && (chains.node().count() > 1 || chains.is_ring());
    chainring_commands::lookup(name).filter(|spec| !is_the_nodes(spec) && !is_partial(spec))
}

/// All of these commands.
pub(super) fn all() -> impl Iterator<Item = &'static Spec> {
    chainring_commands::all().filter(|spec| !is_the_nodes(spec))
}

/// The command of this name, if the chain executes it as a step of a transaction.
pub(super) fn step(name: &[u8]) -> Option<&'static Spec> {
    chainring_commands::lookup(name).filter(|spec| !is_no_step(spec))
}

fn is_the_nodes(spec: &Spec) -> bool {
    matches!(spec.name(), "ping" | "echo" | "select" | "scan" | "keys" | "flushall" | "flushdb")
        || is_no_step(spec)
}

fn is_no_step(spec: &Spec) -> bool {
    matches!(spec.name(), "wait" | "waitaof")
}

/// What is to come of a command. `None` if it is to be split by keys.
pub(in crate::resp) fn route(
    call: &Call<'_>,
    chains: &Chains,
    spec: &'static Spec,
    words: &[&[u8]],
) -> Option<Done> {
    let spec = match admit(call, chains, spec, words) {
        Ok(spec) => spec,
        Err(reply) => return Some(Err(reply)),
    };
    let keys = || spec.keys(words).map(|at| words[at]);
    let register = ring::register(chains, keys().map(|key| (call.settings.db, key)));
    let chain = register.and_then(|key| Ok((place(chains, keys())?, key)));
    let bytes: usize = words.iter().map(|word| word.len()).sum();
    let fetches = matches!(spec.name(), "get" | "mget");
    let stored = if fetches { keys().map(|key| chains.node().size_hint(key)).sum() } else { 0 };
    let is_splittable = words.len() > 2 && (spec.name() == "mset" || fold(spec).is_some());
    let is_large = || bytes + stored > ATOMIC_BYTES || keys().nth(ATOMIC_KEYS).is_some();
    if is_splittable && (chain.is_err() || is_large()) {
        return None;
    }
    Some(chain.and_then(|(chain, key)| {
        if bytes > ENTRY_BYTES {
            return Err(TOO_LARGE);
        }
        let db = call.settings.db;
        let mut item = item(call, chains, (spec, chain.unwrap_or(0)), words)?;
        let keys = || keys().map(Key::from).collect();
        if spec.may_block() {
            item.then = Then::Block(spec, db, keys());
        } else if let Some(fold) = fold(spec).filter(|_| is_splittable) {
            item.then = Then::Split(fold, db, keys());
        } else if chains.events().waiters.blocked() > 0
            && matches!(spec.name(), "lpush" | "rpush")
            && let Some(moves) = chains.events().waiters.moves_from(main_row(db, words[1]))
        {
            item.then = Then::Feed(moves);
        }
        Ok(Does::Run(Item { stored, key, ..item }))
    }))
}

fn item(
    call: &Call<'_>,
    chains: &Chains,
    (spec, chain): (&Spec, usize),
    words: &[&[u8]],
) -> Result<Item, Reply> {
    let (db, writes) = (call.settings.db, !spec.is_read_only());
    if spec.group() == "scripting" {
        let script = script::called(chains, spec, words)?;
        let words = script::by_sha(spec, &script, words);
        let item = Item::new(chain, None, |run| run.command(db, words, false, 0));
        let inner = Some(Box::new((call.client.user(), vec![script])));
        return Ok(Item { inner, writes: !spec.name().ends_with("_ro"), ..item });
    }
    let reads = match (spec.may_block(), writes) {
        (true, _) => Some(Reads::Any),
        (false, false) => Some(call.settings.reads),
        (false, true) => None,
    };
    let receivers = receivers(chains, spec, words);
    let item = Item::new(chain, reads, |run| run.command(db, words, spec.may_block(), receivers));
    Ok(Item { writes, ..item })
}

/// The subcommand that the words name, or the command itself, if the client may say them.
pub(super) fn admit(
    call: &Call<'_>,
    chains: &Chains,
    spec: &'static Spec,
    words: &[&[u8]],
) -> Result<&'static Spec, Reply> {
    if chains.is_ring() && !register::takes(spec) {
        return Err(Reply::Error(register::refusal(spec).into()));
    }
    let spec = spec.resolve(words).map_err(|text| Reply::Error(text.into()))?;
    let needs = needs(spec, words);
    // Where a user may use every key nothing more is asked.
    if !call.client.rights().has(needs.and(Rights::EVERY_KEY))
        && let Some(user) = call.client.user()
    {
        if !user.rights().has(needs) {
            return Err(call.shared.guard.refuse(user.may_not(spec.name())));
        }
        if !spec.keys(words).all(|at| user.may_use(words[at])) {
            return Err(call.shared.guard.refuse(Refusal::Key));
        }
    }
    if let Some(long) = words.iter().find(|word| word.len() > VALUE_BYTES) {
        return Err(too_large("value", long.len(), VALUE_BYTES));
    }
    if (spec.group() == "pubsub" || spec.needs_admin()) && chains.node().count() > 1 {
        return Err(SEVERAL_CHAINS);
    }
    // `EXEC` refuses a transaction as a whole.
    if spec.denies_oom() && !call.settings.transaction.is_running && chains.memory().is_exceeded() {
        return Err(OVER_MEMORY);
    }
    Ok(spec)
}

fn needs(spec: &Spec, words: &[&[u8]]) -> Rights {
    let right = |is_needed, right| if is_needed { right } else { Rights::ENTER };
    right(spec.needs_read(words), Rights::READ)
        .and(right(spec.needs_write(), Rights::WRITE))
        .and(right(spec.needs_admin(), Rights::ADMIN.and(Rights::EVERY_KEY)))
}

/// The chain that has all of these keys; `None` if there are no keys.
pub(super) fn place<'a>(
    chains: &Chains,
    keys: impl Iterator<Item = &'a [u8]>,
) -> Result<Option<usize>, Reply> {
    if chains.node().count() == 1 {
        return Ok(Some(0));
    }
    let mut places = keys.map(|key| chains.node().place(key));
    let first = places.next();
    if places.all(|place| Some(place) == first) { Ok(first) } else { Err(CROSS_SLOT) }
}

/// What `PUBLISH` replies: how many subscriptions of this node it reaches.
pub(super) fn receivers(chains: &Chains, spec: &Spec, words: &[&[u8]]) -> u32 {
    let kind = match spec.name() {
        "publish" => MessageKind::Plain,
        "spublish" => MessageKind::Sharded,
        _ => return 0,
    };
    u32::try_from(chains.events().subscribers.receivers(kind, words[1])).unwrap_or(u32::MAX)
}

/// How the answers for single keys make the reply, of a command that has nothing but keys.
fn fold(spec: &Spec) -> Option<&'static Fold> {
    match spec.name() {
        "mget" => Some(&mget::VALUES),
        "exists" => Some(&exists::FOUND),
        "del" | "unlink" => Some(&del::REMOVED),
        _ => None,
    }
}

/// A command's row, as `COMMAND` and the manual show it. It lives for good, so it is made once.
pub(super) fn row(spec: &'static Spec) -> Command {
    let name = spec.name().rsplit('|').next().unwrap_or_default().to_ascii_uppercase();
    let (name, (first, last, step)): (&'static str, _) = (name.leak(), spec.key_range());
    let syntax = Some(spec.syntax()).filter(|syntax| !syntax.is_empty());
    let arguments = syntax.map(|syntax| Argument::new(syntax, Kind::Text));
    let whole: &'static str = spec.name().replace('|', " ").to_ascii_uppercase().leak();
    let fewest = vec![&[][..]; spec.arity().unsigned_abs() as usize];
    Command {
        name,
        arity: spec.arity(),
        flags: Flags::new(spec.flags().collect::<Vec<_>>().leak(), needs(spec, &fewest)),
        keys: (first.into(), last.into(), step.into()),
        group: spec.group(),
        since: spec.since(),
        summary: spec.summary(),
        differs: spec.differs().map(|how| (whole, how)),
        arguments: Vec::from_iter(arguments).leak(),
        subcommands: spec.subcommands().iter().map(row).collect::<Vec<_>>().leak(),
        ..Command::NEW
    }
}
