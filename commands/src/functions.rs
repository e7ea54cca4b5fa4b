//! Functions: libraries of Lua code that are stored in rows, and so replicated and durable.
//!
//! Each call starts from the state that its library's top level makes. So no state outlives a call,
//! and every replica gives the same answer.

mod rows;

pub(crate) use rows::{Library, library_of};

use crate::args::{is, parse_integer, shown};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::fact::Fact;
use crate::glob::Pattern;
use crate::key_use::CHANGES;
use crate::nested::{bytes, items};
use crate::rdb::{Output, Payload, opcode};
use crate::reply::{Reply, map};
use crate::scripts::{self, FLAG_NAMES, SCRIPT_BYTES, Start, evaluate, is_name};
use crate::spec::{Handler, Spec, counted_keys, help};
use rows::Function;

const SINCE: &str = "7.0.0";
const GROWS: &str = "write denyoom noscript";
const STATELESS: &str = "A library's local variables start anew in each call.";

const fn row(name: &'static str, arity: i32, flags: &'static str, handler: Handler) -> Spec {
    Spec::new("scripting", name, arity, flags, handler).no_keys()
}

pub(crate) static COMMANDS: &[Spec] = &[
    row("fcall", -3, scripts::FLAGS, |context, words| fcall(context, words, false))
        .with(&[Fact::CallsFunction, Fact::FindsKeys])
        .key_flags(CHANGES)
        .movable_keys(|words| counted_keys(words, 2).collect())
        .differing(STATELESS)
        .doc(SINCE, "function numkeys [key ...] [arg ...]", "Runs a function atomically."),
    row("fcall_ro", -3, scripts::READ_ONLY_FLAGS, |context, words| fcall(context, words, true))
        .with(&[Fact::CallsFunction, Fact::ReadOnlyScript, Fact::FindsKeys])
        .movable_keys(|words| counted_keys(words, 2).collect())
        .differing(STATELESS)
        .doc(SINCE, "function numkeys [key ...] [arg ...]", "Runs a function that may not write."),
    Spec::container("scripting", "function", FUNCTION)
        .differing(
            "A change needs a user without key patterns. With several chains it cannot be part \
             of a transaction. Errors in Lua code are worded differently.",
        )
        .doc(SINCE, "", "Manages libraries of functions."),
];

static FUNCTION: &[Spec] = &[
    row("function|load", -3, GROWS, load).doc(SINCE, "[REPLACE] code", "Stores a library."),
    row("function|delete", 3, "write noscript", delete).doc(SINCE, "library", "Deletes a library."),
    row("function|flush", -2, "write noscript", flush).with(&[Fact::FlushesFunctions]).doc(
        SINCE,
        "[ASYNC|SYNC]",
        "Deletes all libraries.",
    ),
    row("function|list", -2, "noscript", list).also_reads().with(&[Fact::ReadsFunctions]).doc(
        SINCE,
        "[LIBRARYNAME pattern] [WITHCODE]",
        "Describes the libraries and their functions.",
    ),
    row("function|dump", 2, "noscript", dump).also_reads().with(&[Fact::ReadsFunctions]).doc(
        SINCE,
        "",
        "Returns all libraries in Redis's serialization format.",
    ),
    row("function|restore", -3, GROWS, restore).doc(
        SINCE,
        "serialized-value [FLUSH|APPEND|REPLACE]",
        "Stores the libraries of a payload of FUNCTION DUMP.",
    ),
    row("function|stats", 2, "noscript allow_busy", stats)
        .with(&[Fact::ReadsFunctions])
        .differing("It waits for a running function, and so never shows one.")
        .doc(SINCE, "", "Counts the libraries and functions."),
    // A node answers this itself, except in a transaction.
    row("function|kill", 2, "noscript allow_busy", |_, _| {
        Err(Error::fixed("NOTBUSY No scripts in execution right now."))
    })
    .with(&[Fact::KillsScripts])
    .doc(SINCE, "", "The same as SCRIPT KILL."),
    row("function|help", 2, "loading stale", |_, _| Ok(help("FUNCTION", FUNCTION))).doc(
        SINCE,
        "",
        "Lists the subcommands.",
    ),
];

fn fcall(context: &mut Context, words: &[&[u8]], read_only: bool) -> Result {
    let function = Function::find(context, words[1])?;
    let function = function.ok_or(Error::fixed("ERR Function not found"))?;
    parse_integer(words[2]).ok_or(Error::fixed("ERR Bad number of keys provided"))?;
    let inputs = scripts::keys_and_arguments(words)?;
    let library = Library::find(context, &function.library)?.ok_or(Error::CORRUPT)?;
    let start = Start::Function { name: &function.name, flags: function.flags };
    evaluate(context, (library.sha, header(library.code())?.1), start, inputs, read_only)
}

/// Splits a library's code into the name in its first line, and the rest.
fn header(code: &[u8]) -> Result<(&[u8], &[u8])> {
    let code = code.strip_prefix(b"#!").ok_or(Error::fixed("ERR Missing library metadata"))?;
    let end = memchr::memchr(b'\n', code).ok_or(Error::fixed("ERR Invalid library metadata"))?;
    let mut words = code[..end].split(u8::is_ascii_whitespace);
    let (engine, mut name) = (words.next().unwrap_or_default(), None);
    for word in words.filter(|word| !word.is_empty()) {
        let Some((_, value)) = word.split_at_checked(5).filter(|it| is(it.0, "name=")) else {
            return Err(Error::new(format!("ERR Invalid metadata value given: {}", shown(word))));
        };
        let ([b'"', value @ .., b'"'] | [b'\'', value @ .., b'\''] | value) = value;
        if name.replace(value).is_some() {
            let text = "ERR Invalid metadata value, name argument was given multiple times";
            return Err(Error::fixed(text));
        }
    }
    match name {
        None => Err(Error::fixed("ERR Library name was not given")),
        Some(name) if !is_name(name) => Err(Error::fixed(
            "ERR Library names can only contain letters, numbers, or underscores(_) and must be at \
             least one character long",
        )),
        Some(name) if is(engine, "lua") => Ok((name, &code[end..])),
        Some(_) => Err(Error::new(format!("ERR Engine '{}' not found", shown(engine)))),
    }
}

fn load(context: &mut Context, words: &[&[u8]]) -> Result {
    let (code, options) = words[2..].split_last().ok_or(Error::SYNTAX)?;
    match options.iter().find(|word| !is(word, "replace")) {
        Some(word) => Err(Error::new(format!("ERR Unknown option given: {}", shown(word)))),
        None => store(context, code, !options.is_empty()),
    }
}

/// Runs a library's code, and stores it with the functions that it registers. Returns its name.
fn store(context: &mut Context, code: &[u8], replaces: bool) -> Result {
    context.require_auxiliary_rows()?;
    let (name, body) = header(code)?;
    match Library::find(context, name)? {
        Some(old) if replaces => old.delete(context)?,
        Some(_) => return Err(Error::new(format!("ERR Library '{}' already exists", shown(name)))),
        None => {}
    }
    if code.len() > SCRIPT_BYTES {
        return Err(Error::too_long("library", code.len(), SCRIPT_BYTES));
    }
    let library = Library::new(name, code);
    let registered = match evaluate(context, (library.sha, body), Start::Library, (&[], &[]), true)?
    {
        Reply::Error(text) => return Err(Error::Reply(text)),
        reply => items(reply)?,
    };
    if registered.is_empty() {
        return Err(Error::fixed("ERR No functions registered"));
    }
    for function in registered.chunks(3) {
        let [Reply::Bulk(own), description, Reply::Integer(flags)] = function else {
            return Err(Error::CORRUPT);
        };
        if Function::find(context, own)?.is_some() {
            return Err(Error::new(format!("ERR Function {} already exists", shown(own))));
        }
        let description = bytes(description.clone()).ok().map(|text| text.to_vec());
        Function { library: name.into(), name: own.to_vec(), description, flags: *flags as u8 }
            .save(context)?;
    }
    library.save(context).map(|()| Reply::bulk(name))
}

fn delete(context: &mut Context, words: &[&[u8]]) -> Result {
    let library = Library::find(context, words[2])?.ok_or(Error::fixed("ERR Library not found"))?;
    library.delete(context).map(|()| Reply::OK)
}

fn flush(context: &mut Context, words: &[&[u8]]) -> Result {
    if words.len() > 3 || words.get(2).is_some_and(|it| !is(it, "sync") && !is(it, "async")) {
        return Err(Error::fixed("ERR FUNCTION FLUSH only supports SYNC|ASYNC option"));
    }
    Library::all(context)?.iter().try_for_each(|it| it.delete(context)).map(|()| Reply::OK)
}

fn list(context: &mut Context, words: &[&[u8]]) -> Result {
    let (mut options, mut with_code, mut pattern) = (words[2..].iter(), false, None);
    while let Some(word) = options.next() {
        if !with_code && is(word, "withcode") {
            with_code = true;
        } else if pattern.is_none() && is(word, "libraryname") {
            let text = options.next();
            let text = text.ok_or(Error::fixed("ERR library name argument was not given"))?;
            pattern = Some(Pattern::new(&text.to_ascii_lowercase()).map_err(Error::new)?);
        } else {
            return Err(Error::new(format!("ERR Unknown argument {}", shown(word))));
        }
    }
    let (functions, mut listed) = (Function::all(context)?, Vec::new());
    for library in Library::all(context)? {
        context.spend(functions.len() / 16)?;
        if pattern.as_ref().is_none_or(|it| it.matches(&library.name.to_ascii_lowercase())) {
            let own = functions.iter().filter(|it| it.library == library.name).map(describe);
            let mut fields = vec![
                ("library_name", Reply::bulk(&library.name[..])),
                ("engine", Reply::text("LUA")),
                ("functions", Reply::Array(own.collect())),
            ];
            fields.extend(with_code.then(|| ("library_code", Reply::bulk(library.code()))));
            listed.push(map(fields));
        }
    }
    Ok(Reply::Array(listed))
}

fn describe(function: &Function) -> Reply {
    let flags = (0..).zip(FLAG_NAMES).filter(|(bit, _)| function.flags >> bit & 1 == 1);
    map(vec![
        ("name", Reply::bulk(&function.name[..])),
        ("description", Reply::bulk_or_nil(function.description.as_deref())),
        ("flags", Reply::Set(flags.map(|(_, name)| Reply::Simple(name.into())).collect())),
    ])
}

fn stats(context: &mut Context, _: &[&[u8]]) -> Result {
    let counts = map(vec![
        ("libraries_count", Reply::count(Library::all(context)?.len())),
        ("functions_count", Reply::count(Function::all(context)?.len())),
    ]);
    Ok(map(vec![("running_script", Reply::Nil), ("engines", map(vec![("LUA", counts)]))]))
}

fn dump(context: &mut Context, _: &[&[u8]]) -> Result {
    /// The RDB version of Redis 7.0.
    const VERSION: u16 = 10;
    let mut out = Output::default();
    for library in Library::all(context)? {
        out.raw(&[opcode::FUNCTIONS]);
        out.string(library.code());
    }
    Ok(Reply::bulk(out.finish(VERSION)))
}

fn restore(context: &mut Context, words: &[&[u8]]) -> Result {
    let policy = words.get(3).copied().unwrap_or(b"append");
    if words.len() > 4 || !["flush", "append", "replace"].iter().any(|name| is(policy, name)) {
        return Err(Error::fixed(
            "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.",
        ));
    }
    let payload = Payload::check(words[2]);
    let mut payload =
        payload.ok_or(Error::fixed("ERR DUMP payload version or checksum are wrong"))?;
    if is(policy, "flush") {
        flush(context, &[])?;
    }
    let unreadable = |_| Error::fixed("ERR given type is not a function");
    while let Some(code) = payload.next_library(SCRIPT_BYTES).map_err(unreadable)? {
        store(context, &code, is(policy, "replace"))?;
    }
    Ok(Reply::OK)
}
