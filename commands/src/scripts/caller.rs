//! Runs the commands that a script calls, as far as its flags and its user's rights allow.

use crate::context::Context;
use crate::error::Result;
use crate::fact::Fact;
use crate::invoke::invoke;
use crate::left_out;
use crate::reply::Reply;
use crate::spec::Spec;

/// The work of a call, besides that of its command.
pub(super) const CALL_WORK: usize = 2;

/// What a script keeps between the commands that it calls.
#[derive(Clone, Copy, Debug)]
pub(super) struct Caller {
    /// Follows `SELECT`.
    pub db: u8,
    pub resp3: bool,
    /// Whether commands that write or publish are refused.
    pub read_only: bool,
    /// Whether commands with the flag `denyoom` pass a nearly full disk.
    pub allow_oom: bool,
}

/// Runs a script's command, which is `spec` if it is known. An error reply is `Ok`; an `Err` must
/// end the script and be its result.
pub(super) fn call(
    context: &mut Context,
    caller: &mut Caller,
    spec: Option<&'static Spec>,
    words: &[&[u8]],
) -> Result {
    context.spend(CALL_WORK)?;
    let spec = match admit(context, caller, spec, words) {
        Ok(spec) => spec,
        Err(text) => return Ok(Reply::Error(text.into())),
    };
    let outer = (context.db, context.resp3, context.may_block, context.receivers);
    (context.db, context.resp3, context.may_block, context.receivers) =
        (caller.db, caller.resp3, false, 0);
    context.in_script = true;
    let result = invoke(context, spec, words, caller.allow_oom);
    context.in_script = false;
    // A script that has popped a job has to be able to push it elsewhere.
    caller.allow_oom |= spec.is_write() && !matches!(result, Ok(Reply::Error(_)));
    caller.db = context.db;
    (context.db, context.resp3, context.may_block, context.receivers) = outer;
    result
}

/// The command that a script calls, or the text of the error that refuses it.
fn admit(
    context: &mut Context,
    caller: &Caller,
    spec: Option<&'static Spec>,
    words: &[&[u8]],
) -> std::result::Result<&'static Spec, String> {
    const UNKNOWN: &str = "ERR Unknown Redis command called from script";
    const NOT_ALLOWED: &str = "ERR This Redis command is not allowed from script";
    let name = *words.first().ok_or(UNKNOWN)?;
    let spec = spec.ok_or_else(|| {
        let other = if left_out::is_of_the_node(name) { NOT_ALLOWED } else { UNKNOWN };
        left_out::refusal(name).unwrap_or_else(|| other.into())
    })?;
    let spec = spec.resolve(words).map_err(|text| {
        let is_arity = text.starts_with("ERR wrong number");
        if is_arity {
            "ERR Wrong number of args calling Redis command from script"
        } else {
            UNKNOWN
        }
    })?;
    if spec.key_range().0 == 0 && spec.flags().any(|flag| flag == "noscript") {
        return Err(NOT_ALLOWED.into());
    }
    permit(context, spec, words).map_err(|why| format!("ERR ACL failure in script: {why}"))?;
    if let Some((placement, chain)) = context.header.home
        && (spec.keys(words).any(|place| placement.place(words[place]) != chain)
            || spec.needs_admin()
            || spec.has(Fact::ReadsAllKeys)
            || spec.group() == "pubsub" && !context.cluster_level().relays_messages())
    {
        return Err("ERR Script attempted to access a key of another chain, or all chains".into());
    }
    if caller.read_only && spec.needs_write() {
        return Err("ERR Write commands are not allowed from read-only scripts.".into());
    }
    Ok(spec)
}

/// Says why the user may not run a command, if that is so.
pub(super) fn permit(
    context: &mut Context,
    spec: &Spec,
    words: &[&[u8]],
) -> std::result::Result<(), String> {
    let rights = &context.header.rights;
    if (spec.needs_read(words) && !rights.may_read)
        || (spec.needs_write() && !rights.may_write)
        || (spec.needs_admin() && !(rights.is_admin && rights.patterns.is_none()))
    {
        let (user, name) = (rights.user, spec.name());
        return Err(format!("User {user} has no permissions to run the '{name}' command"));
    }
    if let ("pubsub", [_, channel, payload]) = (spec.group(), words)
        && !rights.may_publish(channel, payload)
    {
        return Err("No permissions to access a channel".into());
    }
    if rights.patterns.is_none() {
        return Ok(());
    }
    match spec.keys(words).find(|place| !context.may_access(words[*place])) {
        Some(_) => Err("No permissions to access a key".into()),
        None => Ok(()),
    }
}
