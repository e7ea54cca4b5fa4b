//! The functions of `string` whose work grows with their arguments.

use super::pattern::{self, Capture, Matcher};
use crate::scripts::meter::Stop;
use crate::scripts::native::{
    BYTES_PER_STEP, Call, DECIMAL, Fail, Library, MAX_VALUES, Outcome, before_nul, number,
    type_name,
};
use mlua::{MultiValue, Table, Value};
use std::ops::Range;

pub fn open(string: &Library) -> mlua::Result<()> {
    string.table.raw_set("dump", Value::Nil)?;
    string.add("find", |call| find(call, true))?;
    string.add("match", |call| find(call, false))?;
    string.add("gsub", substitute)?;
    string.add("rep", repeat)?;
    string.add("sub", |call| {
        let text = call.bytes(1)?;
        call.text(slice(&text, call.integer(2)?, call.integer_or(3, -1)?))
    })?;
    string.add("byte", |call| {
        let (text, first) = (call.bytes(1)?, call.integer_or(2, 1)?);
        let bytes = slice(&text, first, call.integer_or(3, first)?);
        if bytes.len() + call.args.len() >= MAX_VALUES {
            return Err(Fail::message("stack overflow (string slice too long)"));
        }
        Ok(bytes.iter().map(|byte| Value::Integer((*byte).into())).collect::<MultiValue>())
    })?;
    type Change = fn(&mut [u8]);
    let changes: [(_, Change); 3] = [
        ("lower", <[u8]>::make_ascii_lowercase),
        ("upper", <[u8]>::make_ascii_uppercase),
        ("reverse", <[u8]>::reverse),
    ];
    for (name, change) in changes {
        string.add(name, move |call| {
            let mut text = Vec::new();
            call.append(&mut text, &call.bytes(1)?)?;
            change(&mut text);
            call.text(text)
        })?;
    }
    string.guard("format", |call| {
        let template = call.bytes(1)?;
        // Lua copies the template and what it quotes byte by byte.
        let quotes = template.contains(&b'q');
        let cost = |value: &Value| match (value, number(value)) {
            (Value::String(text), _) if quotes => text.as_bytes().len() + DECIMAL,
            (Value::String(text), _) => text.as_bytes().len() / 4 + DECIMAL,
            (_, Some(number)) if number.abs() > 1e20 => 20 * DECIMAL,
            _ => DECIMAL,
        };
        Ok(template.len() / 2 + call.args.iter().skip(1).map(cost).sum::<usize>())
    })
}

/// The parts of `string.gmatch`, which is in `sandbox.lua`.
pub fn open_helpers(native: &Library) -> mlua::Result<()> {
    native.add("gmatch", |call| {
        call.bytes(1)?;
        call.bytes(2)?;
        Ok((call.to_string(call.arg(1))?, call.to_string(call.arg(2))?))
    })?;
    // Takes the place from which to search, and returns the next such place and the captures.
    native.add("next_match", |call| {
        let (subject, pattern, from) = (call.bytes(1)?, call.bytes(2)?, call.integer(3)?);
        let mut search = Search::new(call, &subject, &pattern, false)?;
        let Some(found) = search.next(from as usize)? else {
            return Ok(MultiValue::from_iter([Value::Integer(from)]));
        };
        let mut values = search.captures(Some(&found))?;
        values.push_front(Value::Integer(found.end.max(found.start + 1) as i64));
        Ok(values)
    })
}

/// A place that counts from 1, or from the end if it is negative.
fn absolute(place: i64, length: usize) -> usize {
    (if place < 0 { place + length as i64 + 1 } else { place }).max(0) as usize
}

fn slice(text: &[u8], first: i64, last: i64) -> &[u8] {
    let start = absolute(first, text.len()).max(1) - 1;
    text.get(start..absolute(last, text.len()).min(text.len())).unwrap_or_default()
}

fn repeat(call: &Call) -> Outcome<Value> {
    let (text, times) = (call.bytes(1)?, call.int(2)?.max(0) as usize);
    let length = text.len().saturating_mul(times);
    call.state.meter.check_memory(call.lua, length)?;
    call.spend_bytes(length)?;
    call.text(text.repeat(times))
}

/// A search for a pattern, paid from the script's budget.
struct Search<'a> {
    call: &'a Call<'a>,
    subject: &'a [u8],
    matcher: Matcher<'a>,
    is_anchored: bool,
}

impl<'a> Search<'a> {
    fn new(call: &'a Call, subject: &'a [u8], pattern: &'a [u8], anchors: bool) -> Outcome<Self> {
        call.spend_bytes(pattern.len())?;
        let pattern = before_nul(pattern);
        let is_anchored = anchors && pattern.starts_with(b"^");
        let matcher = Matcher::new(subject, &pattern[usize::from(is_anchored)..]);
        Ok(Search { call, subject, matcher, is_anchored })
    }

    /// The first match that starts at `from` or later.
    fn next(&mut self, from: usize) -> Outcome<Option<Range<usize>>> {
        let meter = &self.call.state.meter;
        (self.matcher.steps_left, self.matcher.meter) = (meter.steps_left(), Some(meter));
        let last = if self.is_anchored { from } else { self.subject.len() };
        let found = (from..=last).find_map(|start| {
            self.matcher.match_at(start).map(|end| Some(start..end?)).transpose()
        });
        self.call.spend(meter.steps_left() - self.matcher.steps_left)?;
        found.transpose().map_err(|error| match error {
            pattern::Error::Pattern(text) => Fail::message(text),
            pattern::Error::OutOfSteps => meter.stop(Stop::Steps).into(),
        })
    }

    /// A capture of the last match. Without captures, the first one is the whole match.
    fn capture(&self, place: usize, found: &Range<usize>) -> Outcome<Value> {
        match self.matcher.captures.get(place) {
            Some(Capture::Text(range)) => self.call.text(&self.subject[range.clone()]),
            Some(Capture::Position(at)) => Ok(Value::Integer(*at as i64 + 1)),
            Some(Capture::Open(_)) => Err(Fail::message("unfinished capture")),
            None if place == 0 => self.call.text(&self.subject[found.clone()]),
            None => Err(Fail::message("invalid capture index")),
        }
    }

    /// All captures of the last match, or `whole` if there are none.
    fn captures(&self, whole: Option<&Range<usize>>) -> Outcome<MultiValue> {
        let count = self.matcher.captures.len().max(usize::from(whole.is_some()));
        (0..count).map(|place| self.capture(place, whole.unwrap_or(&(0..0)))).collect()
    }

    /// Appends a replacement in which `%0` to `%9` stand for captures.
    fn expand(&self, template: &[u8], found: &Range<usize>, out: &mut Vec<u8>) -> Outcome<()> {
        let (call, mut rest) = (self.call, template);
        while let Some(escape) = memchr::memchr(b'%', rest) {
            call.append(out, &rest[..escape])?;
            match rest.get(escape + 1).copied().unwrap_or(0) {
                b'0' => call.append(out, &self.subject[found.clone()])?,
                digit @ b'1'..=b'9' => {
                    let capture = self.capture(usize::from(digit - b'1'), found)?;
                    if let Some(text) = call.to_string(&capture)? {
                        call.append(out, &text.as_bytes())?;
                    }
                }
                byte => call.append(out, &[byte])?,
            }
            rest = rest.get(escape + 2..).unwrap_or_default();
        }
        call.append(out, rest)
    }
}

/// `string.find`, or without `places`, `string.match`.
fn find(call: &Call, places: bool) -> Outcome<MultiValue> {
    let (subject, pattern) = (call.bytes(1)?, call.bytes(2)?);
    let from = (absolute(call.integer_or(3, 1)?, subject.len()).max(1) - 1).min(subject.len());
    call.spend(pattern.len())?;
    let is_plain = !matches!(call.arg(4), Value::Nil | Value::Boolean(false))
        || !before_nul(&pattern).iter().any(|byte| b"^$*+?.([%-".contains(byte));
    let (found, mut values) = if places && is_plain {
        let offset = memchr::memmem::find(&subject[from..], &pattern);
        call.spend(offset.unwrap_or(subject.len() - from) * 2 / BYTES_PER_STEP)?;
        (offset.map(|offset| from + offset..from + offset + pattern.len()), MultiValue::new())
    } else {
        let mut search = Search::new(call, &subject, &pattern, true)?;
        let found = search.next(from)?;
        let captures = found.as_ref().map(|found| search.captures((!places).then_some(found)));
        (found, captures.transpose()?.unwrap_or_default())
    };
    match found {
        None => values.push_front(Value::Nil),
        Some(found) if places => {
            values.push_front(Value::Integer(found.end as i64));
            values.push_front(Value::Integer(found.start as i64 + 1));
        }
        Some(_) => {}
    }
    Ok(values)
}

/// `string.gsub`
fn substitute(call: &Call) -> Outcome<(Value, i64)> {
    let (subject, pattern) = (call.bytes(1)?, call.bytes(2)?);
    let most = call.int_or(4, i64::MAX)?;
    let replacement = call.arg(3);
    let template = call.to_string(replacement)?.map(|template| template.as_bytes());
    if template.is_none() && !replacement.is_table() && !replacement.is_function() {
        return Err(Fail::argument(3, "string/function/table expected"));
    }
    let mut search = Search::new(call, &subject, &pattern, true)?;
    let (mut out, mut copied, mut from, mut count) = (Vec::new(), 0, 0, 0);
    while count < most
        && let Some(found) = search.next(from)?
    {
        call.append(&mut out, &subject[copied..found.start])?;
        match &template {
            Some(template) => search.expand(template, &found, &mut out)?,
            None => match computed(&search, replacement, &found)? {
                Value::Nil | Value::Boolean(false) => {
                    call.append(&mut out, &subject[found.clone()])?;
                }
                value => {
                    let text = call.to_string(&value)?.ok_or_else(|| {
                        Fail::message(format!(
                            "invalid replacement value (a {})",
                            type_name(&value)
                        ))
                    })?;
                    call.append(&mut out, &text.as_bytes())?;
                }
            },
        }
        (copied, from, count) = (found.end, found.end.max(found.start + 1), count + 1);
        if search.is_anchored {
            break;
        }
    }
    call.append(&mut out, &subject[copied..])?;
    Ok((call.text(out)?, count))
}

/// What a function or a table gives for a match.
fn computed(search: &Search, replacement: &Value, found: &Range<usize>) -> Outcome<Value> {
    match replacement {
        Value::Function(function) => Ok(search
            .call
            .call(function, search.captures(Some(found))?)?
            .pop_front()
            .unwrap_or_default()),
        Value::Table(table) => index(search.call, table.clone(), search.capture(0, found)?),
        _ => Ok(Value::Nil),
    }
}

/// `table[key]`, following `__index` as far as Lua does.
fn index(call: &Call, mut table: Table, key: Value) -> Outcome<Value> {
    for _ in 0..100 {
        call.spend_bytes(0)?;
        let value: Value = table.raw_get(&key)?;
        let Some(metatable) = table.metatable().filter(|_| value.is_nil()) else {
            return Ok(value);
        };
        match metatable.raw_get("__index")? {
            Value::Table(next) => table = next,
            Value::Function(function) => {
                let args = MultiValue::from_iter([Value::Table(table), key]);
                return Ok(call.call(&function, args)?.pop_front().unwrap_or_default());
            }
            _ => return Ok(Value::Nil),
        }
    }
    Err(Fail::message("loop in gettable"))
}
