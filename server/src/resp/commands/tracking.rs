//! `CLIENT TRACKING` and the other subcommands for caches in clients.

use crate::resp::client::Client;
use crate::resp::command::{Action, Call, Command, CommandResult, LOCAL};
use crate::resp::events::overlap;
use crate::resp::syntax::{Argument, Kind, map};
use crate::resp::tracking::{Options, Tracking};
use crate::resp::words::{SYNTAX, printable};
use chainring_commands::{Bytes, Reply};
use std::collections::BTreeSet;
use std::sync::Arc;

const ROW: Command =
    Command { arity: 2, flags: LOCAL, group: "connection", since: "6.0.0", ..Command::NEW };

pub(super) const TRACKING: Command = Command {
    name: "TRACKING",
    arity: -3,
    is_setup: true,
    summary: "Tells the client when a key that it has read, or one with a prefix, changes through \
        any node. It needs a chain.",
    differs: Some((
        "CLIENT TRACKING",
        "a node that may have missed a change closes the connection; REDIRECT takes a connection \
         of the same node and user; see [Client-side caches](operating/caching.md)",
    )),
    arguments: &[
        Argument::new("ON|OFF", Kind::Text),
        Argument::new("client-id", Kind::Integer).token("REDIRECT").optional(),
        Argument::new("prefix", Kind::Text).token("PREFIX").optional().many(),
        Argument::word("bcast", "BCAST").optional(),
        Argument::word("optin", "OPTIN").optional(),
        Argument::word("optout", "OPTOUT").optional(),
        Argument::word("noloop", "NOLOOP").optional(),
    ],
    run: tracking,
    ..ROW
};

pub(super) const CACHING: Command = Command {
    name: "CACHING",
    arity: 3,
    summary: "Says whether the next command or transaction is tracked, after OPTIN or OPTOUT.",
    arguments: &[Argument::new("YES|NO", Kind::Text)],
    run: caching,
    ..ROW
};

pub(super) const GETREDIR: Command = Command {
    name: "GETREDIR",
    summary: "Returns the id of the connection that gets the invalidations: 0 for this one, and -1 \
        without tracking.",
    run: |call| Ok(Action::Reply(redirect(call))),
    ..ROW
};

pub(super) const TRACKINGINFO: Command = Command {
    name: "TRACKINGINFO",
    since: "6.2.0",
    summary: "Returns the connection's options for tracking.",
    run: info,
    ..ROW
};

/// Maximum number of a connection's prefixes, and their total bytes.
const MAX_PREFIXES: usize = 256;
const PREFIX_BYTES: usize = 16 << 10;

const NO_CHAIN: Reply = Reply::error(
    "ERR CLIENT TRACKING is not supported here: it needs a chain, see docs/commands.md. Turn the \
     client's cache off (in rueidis: DisableCache)",
);

const NO_MEMBER: Reply = Reply::error(
    "TRYAGAIN this node learns of no changes while it is no member of its chain; nothing was \
     changed",
);

fn tracking(call: &mut Call<'_>) -> CommandResult {
    let (mut options, mut prefixes) = (Options::default(), Vec::new());
    let mut places = 3..call.words.len();
    while let Some(at) = places.next() {
        match &call.words[at].to_ascii_lowercase()[..] {
            b"redirect" if options.redirect.is_some() => {
                return refuse("A client can only redirect to a single other client");
            }
            b"redirect" => options.redirect = Some(target(call, places.next().ok_or(SYNTAX)?)?),
            b"prefix" => prefixes.push(Bytes::from(call.words[places.next().ok_or(SYNTAX)?])),
            b"bcast" => options.is_broadcast = true,
            b"optin" => options.opts_in = true,
            b"optout" => options.opts_out = true,
            b"noloop" => options.no_loop = true,
            _ => return Err(SYNTAX),
        }
    }
    match &call.words[2].to_ascii_lowercase()[..] {
        b"on" => return turn_on(call, options, &prefixes),
        b"off" => call.settings.tracking = None,
        _ => return Err(SYNTAX),
    }
    Ok(Action::Reply(Reply::OK))
}

/// Finds the connection whose id is the argument `at`. Those of other users count as absent.
fn target(call: &Call<'_>, at: usize) -> Result<Arc<Client>, Reply> {
    let name = |client: &Client| client.user().map(|user| user.name().to_string());
    let found = call.shared.clients.find(call.integer(at)?.cast_unsigned());
    let found = found.filter(|found| name(found) == name(call.client));
    found.ok_or(Reply::error("ERR The client ID you want redirect to does not exist"))
}

fn turn_on(call: &mut Call<'_>, mut new: Options, prefixes: &[Bytes]) -> CommandResult {
    const FIRST: &str = "before disabling tracking for this client, and then re-enabling it with a \
        different mode.";
    let executor = call.shared.mode.chains().ok_or(NO_CHAIN)?;
    let old = call.settings.tracking.as_ref().map(|tracking| &tracking.options);
    if !new.is_broadcast && !prefixes.is_empty() {
        return refuse("PREFIX option requires BCAST mode to be enabled");
    } else if old.is_some_and(|old| old.is_broadcast != new.is_broadcast) {
        return refuse(&format!("You can't switch BCAST mode on/off {FIRST}"));
    } else if new.is_broadcast && (new.opts_in || new.opts_out) {
        return refuse("OPTIN and OPTOUT are not compatible with BCAST");
    } else if new.opts_in && new.opts_out {
        return refuse("You can't specify both OPTIN mode and OPTOUT mode");
    } else if old.is_some_and(|old| old.opts_in && new.opts_out || old.opts_out && new.opts_in) {
        return refuse(&format!("You can't switch OPTIN/OPTOUT mode {FIRST}"));
    }
    if new.is_broadcast {
        new.prefixes = joined(&old.unwrap_or(&new).prefixes, prefixes)?;
    }
    executor.node().member(executor.node().own_chain()).ok_or(NO_MEMBER)?;
    let may_wait = old.is_none() && executor.events().needs_other_chains();
    if may_wait && !executor.level().relays_messages() {
        return Err(Reply::error(
            "TRYAGAIN this needs feature level 2: upgrade and start all nodes",
        ));
    } else if may_wait && call.settings.transaction.is_running {
        return refuse("with several chains, send CLIENT TRACKING ON outside of a transaction");
    }
    let create = || Box::new(Tracking::new(executor, call.client));
    call.settings.tracking.get_or_insert_with(create).set(new);
    if !may_wait {
        return Ok(Action::Reply(Reply::OK));
    }
    let executor = executor.clone();
    Action::exclusive(|_, _| async move {
        executor.await_other_chains().await;
        Reply::OK
    })
}

/// Adds prefixes to those that a connection has. Adding none stands for all keys.
fn joined(old: &BTreeSet<Bytes>, new: &[Bytes]) -> Result<BTreeSet<Bytes>, Reply> {
    let all = || old.iter().chain(new);
    if all().count() > MAX_PREFIXES || all().map(|it| it.len()).sum::<usize>() > PREFIX_BYTES {
        return refuse(&format!(
            "a connection can track at most {MAX_PREFIXES} prefixes, of {PREFIX_BYTES} bytes in \
             all: use shorter prefixes that cover them"
        ));
    }
    for (at, prefix) in new.iter().enumerate() {
        let later = new[at + 1..].iter().map(|it| (it, "another provided"));
        let mut others = old.iter().map(|it| (it, "an existing")).chain(later);
        if let Some((other, which)) = others.find(|(other, _)| overlap(prefix, other)) {
            let [prefix, other] = [prefix, other].map(|it| printable(it, 128));
            return refuse(&format!(
                "Prefix '{prefix}' overlaps with {which} prefix '{other}'. Prefixes for a single \
                 client must not overlap."
            ));
        }
    }
    Ok(if new.is_empty() { [Bytes::default()].into() } else { all().cloned().collect() })
}

fn caching(call: &mut Call<'_>) -> CommandResult {
    let Some(tracking) = &mut call.settings.tracking else {
        return refuse(
            "CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or \
             OPTOUT mode enabled",
        );
    };
    let (is_valid, word, mode) = match &call.words[2].to_ascii_lowercase()[..] {
        b"yes" => (tracking.options.opts_in, "YES", "OPTIN"),
        b"no" => (tracking.options.opts_out, "NO", "OPTOUT"),
        _ => return Err(SYNTAX),
    };
    if !is_valid {
        return refuse(&format!(
            "CLIENT CACHING {word} is only valid when tracking is enabled in {mode} mode."
        ));
    }
    // A transaction is tracked as a whole, and the reads before a `NO` in it may be cached.
    tracking.is_excepted |= tracking.options.opts_in || !call.settings.transaction.is_running;
    Ok(Action::Reply(Reply::OK))
}

fn info(call: &mut Call<'_>) -> CommandResult {
    let (mut flags, mut prefixes) = (vec![("off", true)], BTreeSet::new());
    if let Some(Tracking { options, is_excepted, is_broken, .. }) =
        call.settings.tracking.as_deref()
    {
        prefixes.clone_from(&options.prefixes);
        flags = vec![
            ("on", true),
            ("bcast", options.is_broadcast),
            ("optin", options.opts_in),
            ("caching-yes", options.opts_in && *is_excepted),
            ("optout", options.opts_out),
            ("caching-no", options.opts_out && *is_excepted),
            ("noloop", options.no_loop),
            ("broken_redirect", *is_broken),
        ];
    }
    let flags = flags.iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| Reply::text(flag));
    Ok(Action::Reply(map(vec![
        ("flags", Reply::Set(flags.collect())),
        ("redirect", redirect(call)),
        ("prefixes", Reply::bulks(prefixes)),
    ])))
}

fn redirect(call: &Call<'_>) -> Reply {
    Reply::Integer(call.settings.tracking.as_deref().map_or(-1, Tracking::redirect))
}

fn refuse<T>(why: &str) -> Result<T, Reply> {
    Err(Reply::Error(format!("ERR {why}").into()))
}
