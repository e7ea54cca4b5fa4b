//! The functions of `table` whose work grows with the table.

use crate::scripts::native::{Call, Fail, Library, Outcome, number, type_name};
use mlua::{Function, MultiValue, Value};

/// Steps for each element that Lua moves by one place.
const MOVE: usize = 2;

/// Lua's own functions compute with C's `int`, which must not overflow. No table of this length
/// fits into a script's memory, but one with a few scattered keys can claim to have it.
const MAX_LENGTH: i64 = 1 << 30;

pub fn open(table: &Library) -> mlua::Result<()> {
    let (own_insert, own_remove) = (table.table.raw_get("insert")?, table.table.raw_get("remove")?);
    table.add("insert", move |call| insert(call, &own_insert))?;
    table.add("remove", move |call| remove(call, &own_remove))?;
    table.add("concat", concat)?;
    table.add("maxn", |call| {
        let mut most = 0.0_f64;
        call.each(call.table(1)?, |key, _| {
            most = most.max(number(&key).unwrap_or(0.0));
            Ok(())
        })?;
        Ok(most)
    })
}

/// `comparison` is the function of that name in `sandbox.lua`.
pub fn open_sort(table: &Library, comparison: Function) -> mlua::Result<()> {
    let own: Function = table.table.raw_get("sort")?;
    table.add("sort", move |call| {
        let length = length(call)? as usize;
        if !call.arg(2).is_nil() && !call.arg(2).is_function() {
            return Err(call.expected(2, "function"));
        }
        call.spend(length.saturating_mul(4 * length.max(1).ilog2() as usize))?;
        let mut args = call.call(&comparison, MultiValue::from_iter([call.arg(2).clone()]))?;
        args.push_front(call.arg(1).clone());
        call.call(&own, args).map_err(|fail| match fail {
            Fail::Value(Value::String(text)) if text == "invalid order function for sorting" => {
                Fail::message(&*text.as_bytes())
            }
            _ => fail,
        })
    })
}

/// The length of the table that is to be changed.
fn length(call: &Call) -> Outcome<i64> {
    let length = call.writable(1)?.raw_len() as i64;
    if !(0..MAX_LENGTH).contains(&length) {
        return Err(Fail::argument(1, "array too big"));
    }
    Ok(length)
}

fn insert(call: &Call, own: &Function) -> Outcome<()> {
    let end = length(call)? + 1;
    match call.args.len() {
        2 => Ok(call.table(1)?.raw_seti(end as usize, call.arg(2))?),
        3 => {
            let place = call.int(2)?;
            // Places below 1 are in the table's hash part, which is slower.
            call.spend((end - place).max(0) as usize * if place < 1 { 8 * MOVE } else { MOVE })?;
            let args = [call.arg(1).clone(), Value::Integer(place), call.arg(3).clone()];
            call.forward(own, MultiValue::from_iter(args)).map(drop)
        }
        _ => Err(Fail::message("wrong number of arguments to 'insert'")),
    }
}

fn remove(call: &Call, own: &Function) -> Outcome<MultiValue> {
    let last = length(call)?;
    let place = call.int_or(2, last)?;
    if !(1..=last).contains(&place) {
        return Ok(MultiValue::new());
    }
    call.spend((last - place) as usize * MOVE)?;
    call.forward(own, MultiValue::from_iter([call.arg(1).clone(), Value::Integer(place)]))
}

fn concat(call: &Call) -> Outcome<Value> {
    let separator = if call.arg(2).is_nil() { None } else { Some(call.bytes(2)?) };
    let list = call.table(1)?;
    let (first, last) = (call.int_or(3, 1)?, call.int_or(4, list.raw_len() as i64)?);
    let mut joined = Vec::new();
    for place in first..=last {
        call.spend_bytes(0)?;
        let element = list.raw_get(place)?;
        let Some(text) = call.to_string(&element)? else {
            let kind = type_name(&element);
            let text = format!("invalid value ({kind}) at index {place} in table for 'concat'");
            return Err(Fail::message(text));
        };
        call.append(&mut joined, &text.as_bytes())?;
        if let Some(separator) = separator.as_ref().filter(|_| place < last) {
            call.append(&mut joined, separator)?;
        }
    }
    call.text(joined)
}
