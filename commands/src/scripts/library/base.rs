//! Lua's global functions, and the helpers of `sandbox.lua`.

use crate::scripts::budget::HOOK_INTERVAL;
use crate::scripts::direct::checking_next;
use crate::scripts::meter::Stop;
use crate::scripts::native::{Call, Fail, Library, MAX_VALUES, Outcome, VALUE, type_name};
use mlua::{Function, MultiValue, Table, Value};

pub fn open(globals: &Library) -> mlua::Result<()> {
    globals.add("tostring", |call| to_string(call, call.any(1)?))?;
    globals.add("collectgarbage", collect_garbage)?;
    globals.add("gcinfo", |_| Ok(0))?;
    globals
        .add("rawget", |call| Ok(call.behind(call.table(1)?).raw_get::<Value>(call.any(2)?)?))?;
    globals.guard("rawset", |call| call.writable(1).map(|_| 0))?;
    globals.guard("setmetatable", |call| call.writable(1).map(|_| 0))
}

/// `object_key` is the helper of that name. Only a proxy needs the `next` of `sandbox.lua`.
pub fn open_pairs(globals: &Library, object_key: Function) -> mlua::Result<()> {
    let for_proxies: Function = globals.table.raw_get("next")?;
    let for_tables = checking_next(globals.lua, object_key)?;
    globals.add("pairs", move |call| {
        let table = call.table(1)?;
        check_order_once(call, table)?;
        let next = if call.behind(table) == *table { &for_tables } else { &for_proxies };
        Ok((next.clone(), table.clone(), Value::Nil))
    })
}

/// Checks all keys of a table, but those of a large one only once in a script. Keys that it gets
/// later are checked when a loop reaches them.
fn check_order_once(call: &Call, table: &Table) -> Outcome<()> {
    const FEW_KEYS: usize = 32;
    let mut checked = call.state.checked.borrow_mut();
    if checked.as_ref().map_or(Ok(false), |all| all.raw_get(table))? {
        return Ok(());
    }
    let before = call.state.meter.steps_taken();
    call.check_order(table)?;
    if call.state.meter.steps_taken() - before <= FEW_KEYS * VALUE {
        return Ok(());
    }
    let all = match &mut *checked {
        Some(all) => all,
        None => {
            let all = call.new_table()?;
            all.set_metatable(Some(call.lua.create_table_from([("__mode", "k")])?))?;
            checked.insert(all)
        }
    };
    Ok(all.raw_set(table, true)?)
}

pub fn open_coroutine(coroutine: &Library) -> mlua::Result<()> {
    // Each coroutine counts its own instructions, and may end before its first call of the hook.
    coroutine.guard("create", |_| Ok(4 * HOOK_INTERVAL))
}

pub fn open_helpers(native: &Library) -> mlua::Result<()> {
    native.add("caught", caught)?;
    native.add("unpack", check_unpack)?;
    native.add("next", |call| call.table(1).map(drop))?;
    native.add("xpcall", |call| Ok((call.arg(1).clone(), call.any(2)?.clone())))?;
    native
        .add("object_key", |call| Outcome::<()>::Err(call.state.meter.stop(Stop::ObjectKey).into()))
}

/// `caught(error, as_text)`
fn caught(call: &Call) -> Outcome<Value> {
    // Lua's own errors cost a message and a long jump.
    call.spend(50)?;
    let error = call.caught(call.arg(1))?;
    if let (Value::Table(reply), Value::Boolean(true)) = (&error, call.arg(2))
        && let text @ (Value::String(_) | Value::Integer(_) | Value::Number(_)) =
            reply.raw_get("err")?
    {
        return Ok(text);
    }
    Ok(error)
}

/// Returns arguments that are safe for Lua's `unpack`, whose count of results overflows for wide
/// ranges (CVE-2025-46817).
fn check_unpack(call: &Call) -> Outcome<(Table, Option<i64>, Option<i64>)> {
    let list = call.table(1)?;
    let (first, last) = (call.int_or(2, 1)?, call.int_or(3, list.raw_len() as i64)?);
    let count = (last - first + 1).max(0);
    let has_range = !call.arg(2).is_nil() || !call.arg(3).is_nil();
    // The arguments share the stack with the results.
    if count as usize + if has_range { 3 } else { 1 } > MAX_VALUES {
        return Err(Fail::message("too many results to unpack"));
    }
    call.spend(count as usize)?;
    if !has_range {
        return Ok((list.clone(), None, None));
    }
    if first.abs().max(last.abs()) < 1 << 30 {
        return Ok((list.clone(), Some(first), Some(last)));
    }
    let copy = call.new_table()?;
    for offset in 0..count {
        call.spend_bytes(0)?;
        copy.raw_set(offset + 1, list.raw_get::<Value>(first + offset)?)?;
    }
    Ok((copy, Some(1), Some(count)))
}

/// Shows objects by numbers that count up within a script, in place of their addresses.
pub fn to_string(call: &Call, value: &Value) -> Outcome<Value> {
    if let Some(metatable) = value.as_table().and_then(Table::metatable) {
        match metatable.raw_get("__tostring")? {
            Value::Nil => {}
            Value::Function(method) => {
                let results = call.call(&method, MultiValue::from_iter([value.clone()]))?;
                return Ok(results.into_iter().next().unwrap_or(Value::Nil));
            }
            other => {
                let text = format!("attempt to call a {} value", type_name(&other));
                return Err(Fail::Value(call.text(text)?));
            }
        }
    }
    match value {
        Value::Nil => call.text("nil"),
        Value::Boolean(truth) => call.text(truth.to_string()),
        Value::Integer(integer) if integer.unsigned_abs() < 100_000_000_000_000 => {
            call.text(integer.to_string())
        }
        Value::String(_) | Value::Integer(_) | Value::Number(_) => {
            Ok(call.to_string(value)?.map_or(Value::Nil, Value::String))
        }
        Value::LightUserData(_) => call.text("userdata: (nil)"),
        _ => {
            let shown = call.state.shown.take();
            let (numbers, count) =
                shown.map_or_else(|| call.lua.create_table().map(|it| (it, 0)), Ok)?;
            let number = numbers.raw_get::<Option<usize>>(value)?.unwrap_or(count + 1);
            numbers.raw_set(value, number)?;
            call.state.shown.replace(Some((numbers, count.max(number))));
            call.spend(40)?;
            call.text(format!("{}: {number:#010x}", type_name(value)))
        }
    }
}

/// Accepts Lua's options, does nothing, and shows nothing.
fn collect_garbage(call: &Call) -> Outcome<Value> {
    if call.arg(1).is_nil() {
        return Ok(Value::Integer(0));
    }
    match &*call.bytes(1)? {
        b"collect" | b"count" | b"stop" | b"restart" => Ok(Value::Integer(0)),
        b"setpause" | b"setstepmul" => Ok(Value::Integer(200)),
        b"step" => Ok(Value::Boolean(true)),
        other => Err(Fail::argument(1, format!("invalid option '{}'", other.escape_ascii()))),
    }
}
