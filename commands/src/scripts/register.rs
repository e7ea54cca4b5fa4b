//! `redis.register_function`, which a library calls while it is loaded.

use super::native::{Call, Fail, Outcome};
use super::session::Registered;
use super::source::{FLAG_NAMES, is_name};
use mlua::Value;

/// The most functions of a library.
const FUNCTIONS: usize = 1000;

/// The longest description, in bytes.
const DESCRIPTION_BYTES: usize = 16 << 10;

pub(super) fn register_function(call: &Call) -> Outcome<()> {
    call.spend(100)?;
    let function = arguments(call)?;
    let mut session = call.state.session.borrow_mut();
    let name = function.name.to_ascii_lowercase();
    Err(Fail::message(match &mut session.registered {
        None => "redis.register_function can only be called on FUNCTION LOAD command",
        Some(all) if all.contains_key(&name) => "Function already exists in the library",
        Some(all) if all.len() == FUNCTIONS => "a library may have at most 1,000 functions",
        Some(all) => {
            all.insert(name, function);
            return Ok(());
        }
    }))
}

fn arguments(call: &Call) -> Outcome<Registered> {
    let wrong = |what: &str| Fail::message(format!("redis.register_function needs {what}"));
    let mut given = [call.arg(1).clone(), call.arg(2).clone(), Value::Nil, Value::Nil];
    match (call.args.len(), call.arg(1)) {
        (2, _) => {}
        (1, Value::Table(named)) => {
            let names = ["function_name", "callback", "description", "flags"];
            for (value, name) in given.iter_mut().zip(names) {
                *value = named.raw_get(name)?;
            }
            let known = given.iter().filter(|value| !value.is_nil()).count();
            if named.pairs::<Value, Value>().nth(known).is_some() {
                return Err(Fail::message("unknown argument given to redis.register_function"));
            }
        }
        _ => return Err(wrong("a name and a callback, or a table of named arguments")),
    }
    let [Value::String(name), Value::Function(callback), description, flags] = given else {
        return Err(wrong("a string as its name and a function as its callback"));
    };
    if !is_name(&name.as_bytes()) {
        return Err(wrong("a name of 1 to 256 letters, numbers or underscores"));
    }
    let description = match description {
        Value::Nil => None,
        Value::String(text) if text.as_bytes().len() <= DESCRIPTION_BYTES => {
            Some(text.as_bytes().to_vec())
        }
        _ => return Err(wrong("a string of at most 16 KiB as its description")),
    };
    let mut function =
        Registered { name: name.as_bytes().to_vec(), callback, description, flags: 0 };
    if !flags.is_nil() {
        for flag in flags.as_table().ok_or_else(|| wrong("a table as its flags"))?.sequence_values()
        {
            call.spend(10)?;
            let flag = call.to_string(&flag?)?.map(|flag| flag.as_bytes());
            let flag = flag.as_deref().unwrap_or_default();
            let bit = FLAG_NAMES.iter().position(|name| name.as_bytes().eq_ignore_ascii_case(flag));
            function.flags |= 1 << bit.ok_or_else(|| Fail::message("unknown flag given"))?;
        }
    }
    Ok(function)
}
