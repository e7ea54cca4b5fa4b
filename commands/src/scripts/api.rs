//! The table `redis`.

use super::convert::{self, error_table};
use super::direct::{Argument, copy_arguments, count_arguments};
use super::meter::Stop;
use super::native::{Call, DECIMAL, Fail, Library, Outcome, VALUE, before_nul, truncate};
use super::session::{Action, Request, Served};
use super::source::sha1_hex;
use crate::reply::{Reply, format_double};
use mlua::Value;

/// Steps for a command, besides the work that the entry counts.
const COMMAND: usize = 40;

const CONSTANTS: [(&str, i32); 10] = [
    ("LOG_DEBUG", 0),
    ("LOG_VERBOSE", 1),
    ("LOG_NOTICE", 2),
    ("LOG_WARNING", 3),
    ("REPL_NONE", 0),
    ("REPL_AOF", 1),
    ("REPL_SLAVE", 2),
    ("REPL_REPLICA", 2),
    ("REPL_ALL", 3),
    ("REDIS_VERSION_NUM", 0x07_02_00),
];

pub(super) fn open(redis: &Library) -> mlua::Result<()> {
    redis.add_direct("call", command)?;
    redis.add_direct("pcall", |call| match command(call) {
        Err(Fail::Value(error)) => Ok(error),
        other => other,
    })?;
    redis.add_direct("acl_check_cmd", |call| {
        ask(call, Action::CheckRights, &|reply| match reply {
            Reply::Boolean(may) => Ok(Value::Boolean(*may)),
            _ => Err(raise(call, "Invalid command passed to redis.acl_check_cmd()")),
        })
    })?;
    redis.add("error_reply", |call| {
        reply_of(call, |text| {
            let text = before_nul(text);
            error_table(call, text.strip_prefix(b"-").unwrap_or(text))
        })
    })?;
    redis.add("status_reply", |call| {
        reply_of(call, |_| convert::wrapped(call, "ok", call.arg(1).clone()))
    })?;
    redis.add("register_function", super::register::register_function)?;
    redis.add("sha1hex", sha1hex)?;
    redis.add("setresp", set_resp)?;
    redis.add("log", log)?;
    redis.add("set_repl", set_replication)?;
    redis.add("replicate_commands", |_| Ok(true))?;
    // These two belong to Redis's debugger, and do nothing outside it.
    redis.add("breakpoint", |_| Ok(false))?;
    redis.add("debug", |_| Ok(()))?;
    redis.table.raw_set("REDIS_VERSION", "7.2.0")?;
    CONSTANTS.into_iter().try_for_each(|(name, value)| redis.table.raw_set(name, value))
}

/// An error that is a table with the field `err`.
fn raise(call: &Call, text: &str) -> Fail {
    error_table(call, format!("ERR {text}").as_bytes()).map_or_else(|fail| fail, Fail::Value)
}

fn command(call: &Call) -> Outcome<Value> {
    let resp3 = call.state.session.borrow().resp3;
    ask(call, Action::Call { resp3 }, &|reply| {
        let value = convert::to_value(call, reply, resp3)?;
        if matches!(reply, Reply::Error(_)) { Err(Fail::Value(value)) } else { Ok(value) }
    })
}

/// Sends the arguments to the entry, and converts its reply.
fn ask(call: &Call, action: Action, convert: &dyn Fn(&Reply) -> Outcome<Value>) -> Outcome<Value> {
    if call.state.session.borrow().registered.is_some() {
        return Err(raise(call, "a library can call commands only from its functions"));
    }
    let (digest, served) = send(call, action)?;
    call.state.meter.earn(served.earned);
    call.state.meter.allow(served.reply_bytes, served.memory);
    let value = convert(&served.reply);
    let journal = &mut call.state.session.borrow_mut().journal;
    if !journal.is_closed {
        journal.requests.push_back((digest, served));
    }
    value
}

/// Returns the request's digest, and the answer of the journal or else of the entry.
fn send(call: &Call, action: Action) -> Outcome<(u64, Served)> {
    let mut session = call.state.session.borrow_mut();
    session.request.begin(action);
    let count = count_arguments(call.lua);
    if count == 0 {
        return Err(raise(call, "Please specify at least one argument for this redis lib call"));
    }
    call.spend(COMMAND + count * VALUE / 2)?;
    copy_arguments(call.lua, &mut session.request, |request, it| admit(call, request, it))?;
    let digest = session.request.digest();
    if session.journal.is_closed
        && let Some(recorded) = session.journal.requests.pop_front()
    {
        let is_same = recorded.0 == digest;
        return if is_same {
            Ok(recorded)
        } else {
            Err(call.state.meter.stop(Stop::Diverged).into())
        };
    }
    let served = call.state.bridge.ask(&session.request).ok_or(Fail::Stopped)?;
    Ok((digest, served.map_err(|why| call.state.meter.stop(why))?))
}

/// Pays for an argument, and appends a number. That keeps all its digits, where Lua's own
/// conversion keeps 14.
#[inline]
fn admit(call: &Call, request: &mut Request, argument: Argument) -> Outcome<()> {
    match argument {
        Argument::String { len } => {
            // One copy for the request, and one that the command may store.
            call.spend_bytes(2 * len)?;
            if request.size() + len > call.state.meter.budget().memory {
                return Err(call.state.meter.stop(Stop::Memory).into());
            }
        }
        Argument::Number(number) => {
            let is_integer = number as i64 as f64 == number;
            call.spend(if is_integer { DECIMAL / 4 } else { DECIMAL })?;
            match is_integer && (number as i64).unsigned_abs() < 1 << 53 {
                true => request.push(itoa::Buffer::new().format(number as i64).as_bytes()),
                false => request.push(format_double(number).as_bytes()),
            }
        }
        Argument::Unfit => {
            return Err(raise(call, "Lua redis lib command arguments must be strings or integers"));
        }
    }
    Ok(())
}

/// Wrong arguments give an error reply, which is returned and not raised.
fn reply_of(call: &Call, make: impl FnOnce(&[u8]) -> Outcome<Value>) -> Outcome<Value> {
    match call.arg(1) {
        Value::String(text) if call.args.len() == 1 => make(&text.as_bytes()),
        _ => error_table(call, b"ERR wrong number or type of arguments"),
    }
}

fn sha1hex(call: &Call) -> Outcome<Value> {
    if call.args.len() != 1 {
        return Err(raise(call, "wrong number of arguments"));
    }
    let text = call.to_string(call.arg(1))?.map(|text| text.as_bytes());
    let bytes = text.as_deref().unwrap_or_default();
    call.spend(20 + bytes.len() / 4)?;
    call.text(sha1_hex(bytes))
}

/// The first argument as an integer, where anything but a number counts as 0.
fn lenient_integer(call: &Call) -> Outcome<i64> {
    Ok(call.to_number(call.arg(1))?.map_or(0, truncate))
}

fn set_resp(call: &Call) -> Outcome<()> {
    if call.args.len() != 1 {
        return Err(raise(call, "redis.setresp() requires one argument."));
    }
    let version @ (2 | 3) = lenient_integer(call)? else {
        return Err(raise(call, "RESP version must be 2 or 3."));
    };
    call.state.session.borrow_mut().resp3 = version == 3;
    Ok(())
}

/// Checks the arguments and drops the message.
fn log(call: &Call) -> Outcome<()> {
    if call.args.len() < 2 {
        return Err(raise(call, "redis.log() requires two arguments or more."));
    }
    match call.to_number(call.arg(1))?.map(truncate) {
        Some(0..=3) => Ok(()),
        Some(_) => Err(raise(call, "Invalid debug level.")),
        None => Err(raise(call, "First argument must be a number (log level).")),
    }
}

/// Checks the argument. Every write is replicated and stored, whatever it says.
fn set_replication(call: &Call) -> Outcome<()> {
    if call.args.len() != 1 {
        return Err(raise(call, "redis.set_repl() requires one argument."));
    }
    let text = "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.";
    if (0..=3).contains(&lenient_integer(call)?) { Ok(()) } else { Err(raise(call, text)) }
}
