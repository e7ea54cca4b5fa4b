//! Turns the replies of commands into Lua values, and a script's result or error into a reply.

use super::library::base::to_string;
use super::meter::Stop;
use super::native::{
    Call, Fail, MAX_NESTING, Outcome, SCRIPT, VALUE, before_nul, number, truncate,
};
use super::session::Failure;
use crate::error::Error;
use crate::reply::{Reply, format_double};
use mlua::{Table, Value};

/// A table with one field.
pub(super) fn wrapped(call: &Call, field: &str, value: Value) -> Outcome<Value> {
    call.spend(2 * VALUE)?;
    let table = call.lua.create_table_with_capacity(0, 1)?;
    table.raw_set(field, value)?;
    Ok(Value::Table(table))
}

/// The table for an error reply. A text of one word gets the code `ERR`.
pub(super) fn error_table(call: &Call, text: &[u8]) -> Outcome<Value> {
    call.spend_bytes(text.len())?;
    let (code, message) = match memchr::memchr(b' ', text) {
        Some(space) => (&text[..space], &text[space + 1..]),
        None => (&b"ERR"[..], text),
    };
    wrapped(call, "err", call.text([code, b" ", without_line_breaks(message)].concat())?)
}

/// Drops the line breaks at both ends.
fn without_line_breaks(mut text: &[u8]) -> &[u8] {
    while let [b'\r' | b'\n', rest @ ..] | [rest @ .., b'\r' | b'\n'] = text {
        text = rest;
    }
    text
}

/// A command's reply, as a script that has chosen RESP2 or RESP3 sees it.
pub(super) fn to_value(call: &Call, reply: &Reply, resp3: bool) -> Outcome<Value> {
    call.spend(VALUE)?;
    let list = |items: &mut dyn Iterator<Item = &Reply>| {
        let list = call.new_list(items.size_hint().0)?;
        for (place, item) in (1..).zip(items) {
            if let Reply::Bulk(bytes) = item {
                call.spend(VALUE)?;
                call.set_text(&list, place, bytes)?;
            } else {
                list.raw_seti(place, to_value(call, item, resp3)?)?;
            }
        }
        Ok(Value::Table(list))
    };
    let keyed = |field, pairs: &mut dyn Iterator<Item = (&Reply, &Reply)>| {
        let table = call.new_table()?;
        for (key, value) in pairs {
            table.raw_set(to_value(call, key, resp3)?, to_value(call, value, resp3)?)?;
        }
        wrapped(call, field, Value::Table(table))
    };
    match (reply, resp3) {
        (Reply::Simple(text), _) => wrapped(call, "ok", call.text(&**text)?),
        (Reply::Error(text), _) => {
            let error = error_table(call, text.as_bytes())?;
            if let Value::Table(table) = &error {
                table.raw_set("ignore_error_stats_update", true)?;
            }
            Ok(error)
        }
        (Reply::Integer(integer), _) => Ok(Value::Integer(*integer)),
        (Reply::Bulk(bytes), _) | (Reply::Verbatim(_, bytes), false) => call.text(bytes),
        (Reply::Nil | Reply::NilArray, false) => Ok(Value::Boolean(false)),
        (Reply::Nil | Reply::NilArray, true) => Ok(Value::Nil),
        (Reply::Encoded(..) | Reply::Pushes(_), _) => unreachable!("no command returns these"),
        (Reply::Array(items), _) | (Reply::Set(items), false) => list(&mut items.iter()),
        (Reply::Set(items), true) => {
            keyed("set", &mut items.iter().map(|item| (item, &Reply::Boolean(true))))
        }
        (Reply::Map(pairs), false) => list(&mut pairs.iter().flat_map(|(key, value)| [key, value])),
        (Reply::Map(pairs), true) => {
            keyed("map", &mut pairs.iter().map(|(key, value)| (key, value)))
        }
        (Reply::Double(number), false) => call.text(format_double(*number)),
        (Reply::Double(number), true) => wrapped(call, "double", Value::Number(*number)),
        (Reply::Boolean(truth), false) => Ok(Value::Integer((*truth).into())),
        (Reply::Boolean(truth), true) => Ok(Value::Boolean(*truth)),
        (Reply::BigNumber(digits), false) => call.text(digits),
        (Reply::BigNumber(digits), true) => wrapped(call, "big_number", call.text(digits)?),
        (Reply::Verbatim(format, text), true) => {
            let table = call.new_table()?;
            table.raw_set("string", call.text(text)?)?;
            table.raw_set("format", call.text(format)?)?;
            wrapped(call, "verbatim_string", Value::Table(table))
        }
    }
}

/// The reply for the value that a script returned.
pub(super) fn to_reply(call: &Call, value: &Value) -> Outcome<Reply> {
    let resp3 = call.state.session.borrow().resp3;
    Replier { call, resp3, bytes: 0, values: 0 }.value(value, 0)
}

struct Replier<'a> {
    call: &'a Call<'a>,
    resp3: bool,
    /// The bytes of the strings so far. A table can hold one long string many times.
    bytes: usize,
    values: usize,
}

impl Replier<'_> {
    fn copy(&mut self, value: &Value) -> Outcome<Option<mlua::BorrowedBytes>> {
        let Value::String(text) = value else { return Ok(None) };
        let text = text.as_bytes();
        self.bytes += text.len();
        if self.bytes > self.call.state.meter.budget().reply_bytes {
            return Err(self.call.state.meter.stop(Stop::Entry(Error::TooLarge)).into());
        }
        self.call.spend_bytes(text.len())?;
        Ok(Some(text))
    }

    fn value(&mut self, value: &Value, depth: usize) -> Outcome<Reply> {
        self.call.spend(2 * VALUE)?;
        self.values += 1;
        let meter = &self.call.state.meter;
        if self.values * size_of::<Reply>() > meter.budget().memory {
            return Err(meter.stop(Stop::Memory).into());
        }
        Ok(match value {
            Value::Table(_) if depth == MAX_NESTING => {
                Reply::Error("ERR reached lua stack limit".into())
            }
            Value::Table(table) => match self.scalar(table)? {
                Some(reply) => reply,
                None => self.collection(table, depth + 1)?,
            },
            Value::Boolean(truth) if self.resp3 => Reply::Boolean(*truth),
            Value::Boolean(true) => Reply::Integer(1),
            _ => match number(value) {
                Some(number) => Reply::Integer(truncate(number)),
                None => Reply::bulk_or_nil(self.copy(value)?.as_deref()),
            },
        })
    }

    /// The reply that a table with a field such as `ok` stands for.
    fn scalar(&mut self, table: &Table) -> Outcome<Option<Reply>> {
        self.call.spend(8 * VALUE)?;
        let lossy = |text: &[u8]| String::from_utf8_lossy(text).into_owned();
        if let Some(text) = self.copy(&table.raw_get("err")?)? {
            let text = lossy(before_nul(&text));
            return Ok(Some(Reply::Error(text.trim_end_matches(['\r', '\n']).to_owned().into())));
        }
        if let Some(text) = self.copy(&table.raw_get("ok")?)? {
            return Ok(Some(Reply::Simple(lossy(before_nul(&text)).into())));
        }
        if let Some(number) = number(&table.raw_get("double")?) {
            return Ok(Some(Reply::Double(number)));
        }
        if let Some(digits) = self.copy(&table.raw_get("big_number")?)? {
            return Ok(Some(Reply::BigNumber(lossy(&digits).replace(['\r', '\n'], " "))));
        }
        if let Value::Table(verbatim) = table.raw_get("verbatim_string")?
            && let Some(format) = self.copy(&verbatim.raw_get("format")?)?
            && let Some(text) = self.copy(&verbatim.raw_get("string")?)?
        {
            let format = before_nul(&format);
            let format = std::array::from_fn(|place| format.get(place).copied().unwrap_or(b' '));
            return Ok(Some(Reply::Verbatim(format, (*text).into())));
        }
        Ok(None)
    }

    /// A map, a set, or the array up to the first nil.
    fn collection(&mut self, table: &Table, depth: usize) -> Outcome<Reply> {
        let call = self.call;
        if let Value::Table(map) = table.raw_get("map")? {
            let mut pairs = Vec::new();
            call.check_order(&map)?;
            call.each(&map, |key, value| {
                pairs.push((self.value(&key, depth)?, self.value(&value, depth)?));
                Ok(())
            })?;
            return Ok(Reply::Map(pairs));
        }
        let mut items = Vec::new();
        if let Value::Table(set) = table.raw_get("set")? {
            call.check_order(&set)?;
            call.each(&set, |key, _| self.value(&key, depth).map(|item| items.push(item)))?;
            return Ok(Reply::Set(items));
        }
        items.reserve(table.raw_len().min(64));
        for item in table.sequence_values::<Value>() {
            items.push(self.value(&item?, depth)?);
        }
        Ok(Reply::Array(items))
    }
}

/// Handles an error that a script did not catch. It runs before the stack is unwound, and so can
/// find the line. It must not fail, or Lua would call it again.
pub(super) fn uncaught(call: &Call) {
    match call.caught(call.arg(1)) {
        Ok(error) => {
            call.state.session.borrow_mut().failure = Some(Failure { error, line: call.line() })
        }
        Err(fail) => call.stop_for(fail),
    }
}

/// The reply for a script that failed. Lua leaves `unhandled` if it did not call [`uncaught`].
pub(super) fn failure(call: &Call, unhandled: &Value, sha: &[u8]) -> Outcome<Reply> {
    let failure = call.state.session.borrow_mut().failure.take();
    let Failure { error, line } = match failure {
        Some(failure) => failure,
        None => Failure { error: call.caught(unhandled)?, line: None },
    };
    let (code, text) = match &error {
        Value::Table(table) => ("", call.to_string(&table.raw_get("err")?)?),
        _ => ("ERR ", call.to_string(&to_string(call, &error)?)?),
    };
    let text = text.map(|text| text.as_bytes());
    let text = text.as_deref().map_or(&b"ERR unknown error"[..], before_nul);
    if text.len() > call.state.meter.budget().reply_bytes {
        return Err(Fail::from(call.state.meter.stop(Stop::Entry(Error::TooLarge))));
    }
    let (text, sha) = (String::from_utf8_lossy(text), sha.escape_ascii());
    let place = line.map(|line| format!(", on {SCRIPT}:{line}")).unwrap_or_default();
    Ok(Reply::Error(format!("{code}{text} script: {sha}{place}.").into()))
}
