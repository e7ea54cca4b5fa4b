//! Scripting commands: Lua 5.1 with the libraries of Redis 7.2, in a sandbox.
//!
//! | module | job |
//! |---|---|
//! | `source` | checks a script's text and reads its flags |
//! | `engine` | keeps Lua states and compiled scripts, and runs a script |
//! | `budget`, `meter` | the budgets |
//! | `sandbox`, `library` | what scripts can call |
//! | `api`, `convert` | the table `redis`, and replies as Lua values and back |
//! | `register` | how a library registers its functions |
//! | `snapshot` | restores a library's variables before each call |
//! | `caller` | runs the commands that a script calls |
//! | `session`, `json_settings` | what lasts for one script |
//! | `native`, `direct` | the frame for functions that are written in Rust |

mod api;
mod budget;
mod cache;
mod caller;
mod convert;
mod direct;
mod engine;
mod garbage;
mod json_settings;
mod library;
mod meter;
mod native;
mod register;
mod sandbox;
mod session;
mod snapshot;
mod source;
#[cfg(test)]
mod tests;

pub(crate) use engine::Start;
pub use engine::collect_garbage;
pub use source::SCRIPT_BYTES;
pub(crate) use source::{FLAG_NAMES, is_name};

use crate::args::{integer, is};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::fact::Fact;
use crate::families;
use crate::interrupts::{Interrupt, Interrupts};
use crate::key_use::CHANGES;
use crate::limits::{ENTRY_TARGET_WORK, Memory};
use crate::reply::Reply;
use crate::spec::{Handler, Spec, counted_keys};
use crate::stopwatch::Stopwatch;
use budget::{Budget, FIXED_STEPS, SLOW, STEPS_PER_ELEMENT, earned_by_reply, earned_by_words};
use caller::{CALL_WORK, Caller};
use engine::Job;
use meter::{Stop, Timer};
use session::{Action, Request, Served};
use source::Flags;

/// How many steps of a script cost one unit of an entry's work.
const STEPS_PER_WORK: usize = 32;

/// The work of starting a script.
const START_WORK: usize = 10;

pub(crate) const FLAGS: &str = "noscript stale skip_monitor no_mandatory_keys";
pub(crate) const READ_ONLY_FLAGS: &str = "readonly noscript stale skip_monitor no_mandatory_keys";

const fn spec(name: &'static str, flags: &'static str, handler: Handler) -> Spec {
    Spec::new("scripting", name, -3, flags, handler)
        .no_keys()
        .movable_keys(|words| counted_keys(words, 2).collect())
        .differing(
            "A script has budgets of steps and memory. One that exceeds them is undone. \
             Scripts cannot load code.",
        )
}

pub(crate) static COMMANDS: &[Spec] = &[
    spec("eval", FLAGS, |context, words| by_body(context, words, false))
        .with(&[Fact::OnRegister, Fact::Evaluates])
        .key_flags(CHANGES)
        .doc(
            "2.6.0",
            "script numkeys [key ...] [arg ...]",
            "Runs a Lua script as one atomic command.",
        ),
    spec("eval_ro", READ_ONLY_FLAGS, |context, words| by_body(context, words, true))
        .with(&[Fact::OnRegister, Fact::Evaluates, Fact::ReadOnlyScript])
        .doc(
            "7.0.0",
            "script numkeys [key ...] [arg ...]",
            "Runs a Lua script that may not write.",
        ),
    spec("evalsha", FLAGS, |context, words| by_sha(context, words, false))
        .with(&[Fact::OnRegister, Fact::Evaluates, Fact::TakesSha])
        .key_flags(CHANGES)
        .doc(
            "2.6.0",
            "sha1 numkeys [key ...] [arg ...]",
            "Runs the cached Lua script with this SHA-1.",
        ),
    spec("evalsha_ro", READ_ONLY_FLAGS, |context, words| by_sha(context, words, true))
        .with(&[Fact::OnRegister, Fact::Evaluates, Fact::TakesSha, Fact::ReadOnlyScript])
        .doc(
            "7.0.0",
            "sha1 numkeys [key ...] [arg ...]",
            "Runs the cached Lua script with this SHA-1, which may not write.",
        ),
];

/// Finds the scripting command with this name, in any case.
fn lookup(name: &[u8]) -> Option<&'static Spec> {
    COMMANDS.iter().find(|spec| is(name, spec.name()))
}

/// The name of a script: the SHA-1 of its body, in lower-case hex digits.
pub fn script_sha(body: &[u8]) -> [u8; 40] {
    source::sha1_hex(body)
}

/// Compiles a script without running it, as `SCRIPT LOAD` does.
///
/// # Errors
/// The encoded error reply, which is the same in RESP2 and RESP3.
pub fn check_script(body: &[u8]) -> std::result::Result<(), Vec<u8>> {
    engine::check(body).map_err(|text| {
        let mut reply = Vec::new();
        Reply::Error(text.into()).encode(false, &mut reply, usize::MAX);
        reply
    })
}

const NO_SCRIPT: Error = Error::fixed("NOSCRIPT No matching script. Please use EVAL.");

fn by_body(context: &mut Context, words: &[&[u8]], read_only: bool) -> Result {
    check_may_run(context)?;
    let inputs = keys_and_arguments(words)?;
    context.spend(words[1].len() / 128)?;
    evaluate(context, (script_sha(words[1]), words[1]), Start::Script, inputs, read_only)
}

fn by_sha(context: &mut Context, words: &[&[u8]], read_only: bool) -> Result {
    check_may_run(context)?;
    let mut sha: [u8; 40] = words[1].try_into().map_err(|_| NO_SCRIPT)?;
    sha.make_ascii_lowercase();
    let inputs = keys_and_arguments(words)?;
    let body = context.script(&sha).ok_or(NO_SCRIPT)?;
    evaluate(context, (sha, body), Start::Script, inputs, read_only)
}

/// Sends a script to the log if it is being read at a feature level that does not allow that.
fn check_may_run(context: &Context) -> Result<()> {
    if context.run_level().reads_scripts() { Ok(()) } else { context.require_head() }
}

/// `KEYS` and `ARGV`.
type Arguments<'a> = (&'a [&'a [u8]], &'a [&'a [u8]]);

pub(crate) fn keys_and_arguments<'a>(words: &'a [&'a [u8]]) -> Result<Arguments<'a>> {
    let count = usize::try_from(integer(words[2])?)
        .map_err(|_| Error::fixed("ERR Number of keys can't be negative"))?;
    (words[3..].split_at_checked(count))
        .ok_or(Error::fixed("ERR Number of keys can't be greater than number of args"))
}

/// Runs Lua code within its budgets. Its own error is `Ok`, and keeps its writes.
pub(crate) fn evaluate(
    context: &mut Context,
    (sha, body): ([u8; 40], &[u8]),
    start: Start,
    inputs: Arguments,
    read_only: bool,
) -> Result {
    context.spend(START_WORK)?;
    let flags = match start {
        Start::Function { flags, .. } => Some(Flags::of_bits(flags)),
        _ => source::shebang(body).map_err(Error::new)?.0,
    };
    let mut caller = caller(context, flags, read_only)?;
    if matches!(start, Start::Function { .. }) && !caller.read_only {
        context.require_head()?;
    }
    let budget = Budget::of(context.run_level(), context.limits());
    let seed = context.random();
    let library_bytes = context.limits().memory.map_or(0, Memory::library_bytes);
    let job = Job { sha, body, start, inputs, seed, budget, is_brief: false, library_bytes };
    match run(context, &mut caller, job) {
        Ok((reply, steps)) => {
            // With limits, the work only fills the entry: the script has its own budget.
            context.buffer.raise_work_limit(if budget.grows { steps / STEPS_PER_WORK } else { 0 });
            context.spend(steps / STEPS_PER_WORK)?;
            match reply {
                // Clients resend after this code, so a script that chooses it is undone too.
                Reply::Error(text) if text.split_whitespace().next() == Some("TRYAGAIN") => {
                    Err(Error::Reply(text))
                }
                reply => Ok(reply),
            }
        }
        Err(Stop::Entry(error @ (Error::NoTime | Error::Foreign | Error::Moved))) => Err(error),
        Err(Stop::Entry(error)) if budget.grows => Err(error),
        Err(stop) => {
            // The script's own error says more than that of the entry would.
            let _ = context.spend(FIXED_STEPS / STEPS_PER_WORK);
            Err(error(context, budget, stop))
        }
    }
}

/// Runs a script, and records or replays its interrupts.
fn run(context: &mut Context, caller: &mut Caller, mut job: Job) -> engine::Verdict {
    let unrecorded = Interrupts::default();
    let interrupts = context.inputs.map_or(&unrecorded, |it| it.interrupts);
    let mut timer = None;
    if !interrupts.is_replay {
        let stopwatch = context.stopwatch.unwrap_or_else(Stopwatch::start);
        // A brief read ends by itself as soon as it is slow.
        let switch =
            interrupts.switch.clone().zip((!context.is_brief).then_some(context.header.seed));
        timer.insert(Timer::new(stopwatch, switch)).watched = context.watched.take();
        if context.is_brief {
            (job.is_brief, job.budget.time) = (true, SLOW);
        }
    }
    let verdict = interrupts.count_call().map_err(Stop::Interrupt).and_then(|()| {
        engine::run(&job, &mut timer, &mut |request| {
            let served = serve(context, caller, request);
            interrupts.count_call().map_err(Stop::Interrupt)?;
            served.map_err(Stop::Entry)
        })
    });
    if let Err(Stop::Interrupt(kind)) = verdict {
        interrupts.record(kind);
    }
    if let Some(mut timer) = timer {
        if context.buffer.work < ENTRY_TARGET_WORK && timer.stopwatch.used() > SLOW {
            interrupts.record(Interrupt::EntryFull);
        }
        (context.stopwatch, context.watched) = (Some(timer.stopwatch), timer.watched);
    }
    if interrupts.has(Interrupt::EntryFull) {
        // End the entry, so that later scripts have their share of the time.
        context.buffer.raise_work_limit(ENTRY_TARGET_WORK);
        context.buffer.work += ENTRY_TARGET_WORK;
    }
    verdict
}

/// What a script with these flags may do. One that has flags and may write is refused as a whole.
fn caller(context: &mut Context, flags: Option<Flags>, read_only: bool) -> Result<Caller> {
    let Flags { no_writes, allow_oom } = flags.unwrap_or_default();
    if flags.is_some() && !no_writes {
        if read_only {
            let text = "ERR Can not execute a script with write flag using *_ro command.";
            return Err(Error::fixed(text));
        }
        if !allow_oom && let Some(text) = context.refuse_growth() {
            return Err(Error::new(text));
        }
    }
    Ok(Caller { db: context.db, resp3: false, read_only: read_only || no_writes, allow_oom })
}

fn serve(context: &mut Context, caller: &mut Caller, request: &Request) -> Result<Served> {
    request.with_words(|words| {
        let before = context.buffer.work + CALL_WORK;
        context.buffer.has_touched_data = false;
        let reply = answer(context, caller, request.action, words)?;
        let earned = match context.buffer.work.saturating_sub(before) {
            _ if !context.buffer.has_touched_data => 0,
            work => work * STEPS_PER_ELEMENT + earned_by_words(words) + earned_by_reply(&reply),
        };
        let reply_bytes = context.limits().command_bytes;
        let memory = reply_bytes.saturating_mul(2).min(context.header.item_limits().script_bytes);
        Ok(Served { reply, earned, reply_bytes, memory })
    })
}

fn answer(context: &mut Context, caller: &mut Caller, action: Action, words: &[&[u8]]) -> Result {
    let spec = families::lookup(words[0]).or_else(|| lookup(words[0]));
    match action {
        Action::Call { resp3 } => {
            caller.resp3 = resp3;
            caller::call(context, caller, spec, words)
        }
        Action::CheckRights => Ok(spec.map_or(Reply::Nil, |spec| {
            let spec = spec.resolve(words).unwrap_or(spec);
            Reply::Boolean(caller::permit(context, spec, words).is_ok())
        })),
    }
}

/// Returns the error of a stopped script. In a run with limits, a limit ends the whole item.
fn error(context: &mut Context, budget: Budget, stop: Stop) -> Error {
    const TIME: &str = "`script-time` in [limits]";
    let text = |why: &str| format!("ERR the script {why}; it was stopped and changed nothing");
    let over = |limit: String, setting: &str| match budget.grows {
        true => format!("exceeded its limit of {limit} ({setting})"),
        false => format!("exceeded its limit of {limit}"),
    };
    let more = if budget.grows { " beyond what its data allows" } else { "" };
    let why = match stop {
        Stop::Panic(panic) => std::panic::resume_unwind(panic),
        Stop::Entry(error) => return error,
        Stop::Steps => over(format!("{} steps{more}", budget.steps), TIME),
        Stop::Memory => {
            let is_lowered = |it: Memory| it.script_bytes() == budget.memory;
            let setting = context.limits().setting("script-memory", is_lowered);
            over(format!("{} MiB of memory", budget.memory >> 20), &setting)
        }
        Stop::Interrupt(Interrupt::Killed) => "was killed by SCRIPT KILL".into(),
        Stop::Interrupt(Interrupt::Idle) => {
            over(format!("{} ms of CPU time{more}", budget.idle_time.as_millis()), TIME)
        }
        Stop::Interrupt(Interrupt::ScriptOverdue) => {
            context.buffer.exceeded = Some(context.limits().time_error());
            return Error::TooLarge;
        }
        Stop::Interrupt(_) => over(format!("{} ms of CPU time", budget.time.as_millis()), TIME),
        Stop::Values => {
            let why = "passed too many values to a function, or nested calls too deeply";
            return Error::new(text(why));
        }
        Stop::ObjectKey | Stop::Diverged => {
            return Error::new(text(
                "depends on the order of a table whose keys are tables, functions or coroutines",
            ));
        }
    };
    if !budget.grows {
        return Error::new(text(&why));
    }
    context.buffer.exceeded = Some(text(&why));
    Error::TooLarge
}
