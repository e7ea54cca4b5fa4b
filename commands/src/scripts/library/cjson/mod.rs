//! `cjson`: JSON with the conversions, settings and messages of Lua CJSON 2.1.0.

mod decode;
mod encode;

use crate::scripts::json_settings::Settings;
use crate::scripts::native::{Call, Fail, Library, MAX_NESTING, Outcome, State};
use mlua::{Table, Value};
use std::cell::Cell;
use std::rc::Rc;

/// The values that a setting takes.
#[derive(Clone, Copy)]
enum Kind {
    Between(i64, i64),
    Choice(&'static [&'static str]),
}

type Setting = (Kind, fn(&mut Settings) -> &mut i64);

const SWITCH: Kind = Kind::Choice(&["off", "on"]);
const COUNT: Kind = Kind::Between(0, i32::MAX as i64);
const DEPTH: Kind = Kind::Between(1, i32::MAX as i64);

/// Each function that sets and returns settings, with one argument for each.
const SETTERS: [(&str, &[Setting]); 7] = [
    (
        "encode_sparse_array",
        &[
            (SWITCH, |all| &mut all.sparse_convert),
            (COUNT, |all| &mut all.sparse_ratio),
            (COUNT, |all| &mut all.sparse_safe),
        ],
    ),
    ("encode_max_depth", &[(DEPTH, |all| &mut all.encode_max_depth)]),
    ("decode_max_depth", &[(DEPTH, |all| &mut all.decode_max_depth)]),
    ("encode_number_precision", &[(Kind::Between(1, 14), |all| &mut all.encode_number_precision)]),
    ("encode_keep_buffer", &[(SWITCH, |all| &mut all.encode_keep_buffer)]),
    (
        "encode_invalid_numbers",
        &[(Kind::Choice(&["off", "on", "null"]), |all| &mut all.encode_invalid_numbers)],
    ),
    ("decode_invalid_numbers", &[(SWITCH, |all| &mut all.decode_invalid_numbers)]),
];

/// The settings of a table that `cjson.new` made. `cjson` itself keeps its own in [`State`].
type Own = Option<Rc<Cell<Settings>>>;

fn settings<'a>(own: &'a Own, state: &'a State) -> &'a Cell<Settings> {
    own.as_deref().unwrap_or(&state.json)
}

pub fn open(cjson: &Library) -> mlua::Result<()> {
    fill(cjson, &None)
}

fn fill(cjson: &Library, own: &Own) -> mlua::Result<()> {
    type Codec = fn(&Call, Settings) -> Outcome<Value>;
    let codecs: [(_, Codec); 2] = [("encode", encode::encode), ("decode", decode::decode)];
    for (name, codec) in codecs {
        let own = own.clone();
        cjson.add(name, move |call| match call.args.len() {
            1 => codec(call, settings(&own, call.state).get()),
            _ => Err(Fail::argument(1, "expected 1 argument")),
        })?;
    }
    for (name, list) in SETTERS {
        let own = own.clone();
        cjson.add(name, move |call| set(call, settings(&own, call.state), list))?;
    }
    let state = Rc::clone(cjson.state);
    cjson.add("new", move |call| new(call, &state))?;
    cjson.table.raw_set("null", Value::NULL)?;
    cjson.table.raw_set("_NAME", "cjson")?;
    cjson.table.raw_set("_VERSION", "2.1.0")
}

fn new(call: &Call, state: &Rc<State>) -> Outcome<Table> {
    call.spend(2000)?;
    let library = Library { lua: call.lua, state, table: call.new_table()? };
    fill(&library, &Some(Rc::default()))?;
    Ok(library.table)
}

fn set(call: &Call, cell: &Cell<Settings>, list: &[Setting]) -> Outcome<mlua::Variadic<Value>> {
    if call.args.len() > list.len() {
        return Err(Fail::argument(list.len() + 1, "found too many arguments"));
    }
    let one = |(place, (kind, field)): (usize, &Setting)| {
        let mut all = cell.get();
        let value = field(&mut all);
        *value = chosen(call, place, *kind)?.unwrap_or(*value);
        let shown = match (kind, *value) {
            (Kind::Between(..), number) => Value::Integer(number),
            (Kind::Choice(_), switch @ (0 | 1)) => Value::Boolean(switch == 1),
            (Kind::Choice(names), other) => call.text(names[other as usize])?,
        };
        cell.set(all);
        Ok(shown)
    };
    (1..).zip(list).map(one).collect()
}

fn chosen(call: &Call, place: usize, kind: Kind) -> Outcome<Option<i64>> {
    match (call.arg(place), kind) {
        (Value::Nil, _) => Ok(None),
        (Value::Boolean(on), Kind::Choice(_)) => Ok(Some(i64::from(*on))),
        (_, Kind::Choice(names)) => {
            let given = call.bytes(place)?;
            match names.iter().position(|name| name.as_bytes() == &*given) {
                Some(choice) => Ok(Some(choice as i64)),
                None => {
                    Err(Fail::argument(place, format!("invalid option '{}'", given.escape_ascii())))
                }
            }
        }
        (_, Kind::Between(least, most)) => match call.int(place)? {
            number if (least..=most).contains(&number) => Ok(Some(number)),
            _ => Err(Fail::argument(1, format!("expected integer between {least} and {most}"))),
        },
    }
}

fn is_too_deep(depth: usize, setting: i64) -> bool {
    depth > MAX_NESTING.min(setting as usize)
}
