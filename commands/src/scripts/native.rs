//! Functions that are written in Rust and called by scripts: their arguments, errors and cost.
//!
//! An error of a Rust function reaches Lua as a userdata of `mlua`, but scripts expect a string or
//! a table. So the function leaves the real value in [`State`], and whatever catches errors asks
//! [`Call::caught`] for it. No script sees the userdata.

use super::direct::Bridge;
use super::json_settings;
use super::meter::{Meter, Stop, Stopped, is_slow};
use super::session::Session;
use mlua::{BorrowedBytes, Function, IntoLuaMulti, Lua, LuaString, MultiValue, Table, Value};
use mlua::{HookTriggers, VmState};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ffi::c_void;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;

/// The name of a user's script in messages.
pub(super) const SCRIPT: &str = "@user_script";

/// The name of `sandbox.lua`, which messages leave out.
pub(super) const SANDBOX: &str = "=sandbox";

/// Steps for calling a Rust function.
const CALL: usize = 16;

/// Steps for moving one value between Lua and Rust.
pub(super) const VALUE: usize = 6;

/// Steps for raising an error, for which `mlua` writes a traceback.
const ERROR: usize = 1000;

/// Steps for writing a fraction in decimal.
pub(super) const DECIMAL: usize = 40;

/// How many bytes are copied for one step.
pub(super) const BYTES_PER_STEP: usize = 16;

/// How deep tables may be nested in JSON, MessagePack and replies. Each level that
/// [`Call::each`] visits counts toward Lua's limit of 200 nested C calls.
pub(super) const MAX_NESTING: usize = 128;

/// How deep Rust functions may call back into Lua, as `string.gsub` does. Lua's own limit would
/// not fit into a thread's stack in a build that is not optimized.
const MAX_CALLBACKS: usize = 24;

/// How many values a function may take or return. This is Lua's own limit.
pub(super) const MAX_VALUES: usize = 8000;

/// Allocations of up to this size are left to the meter's regular checks.
const SHORT_BYTES: usize = 1024;

/// The size of a value on Lua's stack.
const SLOT_BYTES: usize = 16;

/// How `unpack`, `coroutine.resume` and `table.sort` say that a stack could not grow. The words are
/// the same whether the values were too many or the memory was spent.
const STACK_ERRORS: [&[u8]; 4] = [
    b"too many results to unpack",
    b"too many arguments to resume",
    b"too many results to resume",
    b"stack overflow ()",
];

/// What the Rust functions of one Lua state share.
pub(super) struct State {
    pub meter: Meter,
    /// Lua's own `pcall`.
    pcall: Function,
    /// How many calls from Rust into Lua are under way.
    callbacks: Cell<usize>,
    /// Each read-only proxy, with the table behind it.
    pub proxies: RefCell<BTreeMap<*const c_void, Table>>,
    /// The value of the error that a Rust function has raised.
    raised: Cell<Option<Value>>,
    pub bridge: Bridge,
    pub session: RefCell<Session>,
    pub random: Cell<u64>,
    pub json: Cell<json_settings::Settings>,
    /// The objects that `tostring` has shown, each with the number that stands for its address, and
    /// their count.
    pub shown: RefCell<Option<(Table, usize)>>,
    /// The large tables whose keys `pairs` has checked, as weak keys.
    pub checked: RefCell<Option<Table>>,
}

impl State {
    pub fn new(lua: &Lua) -> mlua::Result<Self> {
        Ok(State {
            meter: Meter::default(),
            pcall: lua.globals().raw_get("pcall")?,
            callbacks: Cell::new(0),
            proxies: RefCell::default(),
            raised: Cell::new(None),
            bridge: Bridge::default(),
            session: RefCell::default(),
            random: Cell::new(0),
            json: Cell::default(),
            shown: RefCell::default(),
            checked: RefCell::default(),
        })
    }

    /// Has the meter called after every `interval` instructions, counted from here.
    pub fn count_instructions(self: &Rc<Self>, lua: &Lua, interval: usize) -> mlua::Result<()> {
        let (state, triggers) = (Rc::clone(self), HookTriggers::new());
        lua.set_global_hook(triggers.every_nth_instruction(interval as u32), move |lua, _| {
            if state.meter.tick(lua, interval).map_err(|_| unwind())? && interval > 1 {
                state.count_instructions(lua, 1)?;
            }
            Ok(VmState::Continue)
        })
    }

    /// Drops what a script has left here.
    pub fn forget_script(&self) {
        self.raised.take();
        self.json.take();
        self.shown.take();
        self.checked.take();
    }
}

/// How a Rust function fails.
pub(super) enum Fail {
    /// An error with this text, after the caller's position.
    Message(Vec<u8>),
    /// The argument at this place, counted from 1, is wrong.
    Argument(usize, String),
    /// An error with exactly this value.
    Value(Value),
    Stopped,
    /// `mlua` could not do what was asked.
    Binding(Box<mlua::Error>),
}

pub(super) type Outcome<T> = Result<T, Fail>;

impl Fail {
    pub fn message(text: impl Into<Vec<u8>>) -> Self {
        Fail::Message(text.into())
    }

    pub fn argument(place: usize, text: impl Into<String>) -> Self {
        Fail::Argument(place, text.into())
    }
}

impl From<Stopped> for Fail {
    fn from(_: Stopped) -> Self {
        Fail::Stopped
    }
}

impl From<mlua::Error> for Fail {
    fn from(error: mlua::Error) -> Self {
        Fail::Binding(Box::new(error))
    }
}

/// The error that unwinds Lua's stack in place of a raised value or a [`Stop`].
fn unwind() -> mlua::Error {
    mlua::Error::RuntimeError(String::new())
}

/// A table of functions under construction.
pub(super) struct Library<'a> {
    pub lua: &'a Lua,
    pub state: &'a Rc<State>,
    pub table: Table,
}

impl Library<'_> {
    pub fn add<R: IntoLuaMulti>(
        &self,
        name: &'static str,
        body: impl Fn(&Call) -> Outcome<R> + 'static,
    ) -> mlua::Result<()> {
        self.add_boxed(name, Box::new(move |call| Ok(body(call)?.into_lua_multi(call.lua)?)))
    }

    /// Replaces one of Lua's own functions by one that calls `check` first. That refuses the
    /// arguments, or returns the steps that they will cost.
    pub fn guard(
        &self,
        name: &'static str,
        check: fn(&Call) -> Outcome<usize>,
    ) -> mlua::Result<()> {
        let original: Function = self.table.raw_get(name)?;
        self.add(name, move |call| {
            call.spend(check(call)?)?;
            call.forward(&original, call.args.clone())
        })
    }

    /// Adds a function that reads its arguments [directly](super::direct), and pays for them.
    pub fn add_direct(
        &self,
        name: &'static str,
        body: fn(&Call) -> Outcome<Value>,
    ) -> mlua::Result<()> {
        let state = Rc::clone(self.state);
        let function = self.lua.create_function(move |lua, ()| {
            Call { lua, state: &state, args: MultiValue::new() }.run(name, &body, |_| 1)
        })?;
        self.table.raw_set(name, function)
    }

    fn add_boxed(&self, name: &'static str, body: Box<Body>) -> mlua::Result<()> {
        let state = Rc::clone(self.state);
        let function = self.lua.create_function(move |lua, args| {
            Call { lua, state: &state, args }.run(name, &*body, |values| values.len())
        })?;
        self.table.raw_set(name, function)
    }
}

type Body<R = MultiValue> = dyn Fn(&Call) -> Outcome<R>;

/// One call of a Rust function. Arguments are counted from 1, as in Lua's messages.
pub(super) struct Call<'a> {
    pub lua: &'a Lua,
    pub state: &'a Rc<State>,
    pub args: MultiValue,
}

impl Call<'_> {
    fn run<R>(&self, name: &str, body: &Body<R>, count: fn(&R) -> usize) -> mlua::Result<R> {
        let meter = &self.state.meter;
        if meter.is_stopped() {
            return Err(unwind());
        }
        // Under a limit, `mlua` protects each of its operations, which is slow. The meter watches
        // the memory meanwhile.
        let limit = self.lua.set_memory_limit(0)?;
        let result = catch_unwind(AssertUnwindSafe(|| {
            self.spend(CALL + self.args.len() * VALUE / 2)?;
            let values = body(self)?;
            self.spend(count(&values) * VALUE / 2)?;
            Ok(values)
        }));
        let result = result.unwrap_or_else(|panic| Err(meter.stop(Stop::Panic(panic)).into()));
        let result = result.map_err(|fail| {
            self.state.raised.set(self.error_value(name, fail));
            unwind()
        });
        // A command may have raised the limit.
        self.lua.set_memory_limit(if limit == 0 { 0 } else { meter.memory_limit() })?;
        result
    }

    /// The value that a script gets for this failure, unless the failure ends the script.
    fn error_value(&self, name: &str, fail: Fail) -> Option<Value> {
        self.spend(ERROR).ok()?;
        let text = match fail {
            Fail::Message(text) => text,
            Fail::Argument(place, text) => self.bad_argument(name, place, &text).into_bytes(),
            Fail::Value(value) => return Some(value),
            Fail::Stopped | Fail::Binding(_) => {
                self.stop_for(fail);
                return None;
            }
        };
        let position = self.caller().map(|line| format!("{}:{line}: ", &SCRIPT[1..]));
        self.text([position.unwrap_or_default().as_bytes(), &text].concat()).ok()
    }

    /// Ends the script for a failure that it cannot catch.
    pub fn stop_for(&self, fail: Fail) {
        let is_memory = matches!(&fail, Fail::Binding(error)
            if matches!(**error, mlua::Error::MemoryError(_)));
        self.state.meter.stop(if is_memory { Stop::Memory } else { Stop::Values });
    }

    /// Names the function as its caller did, and does not count the object of a method.
    fn bad_argument(&self, name: &str, place: usize, text: &str) -> String {
        let called = self.lua.inspect_stack(0, |frame| {
            let names = frame.names();
            (names.name.map(String::from), names.name_what == Some("method"))
        });
        let (called, is_method) = called.unwrap_or_default();
        let name = if self.frame(1).is_some_and(|(source, _)| source == SANDBOX) {
            name
        } else {
            called.as_deref().unwrap_or("?")
        };
        match (is_method, place) {
            (true, 1) => format!("calling '{name}' on bad self ({text})"),
            (true, 2..) => format!("bad argument #{} to '{name}' ({text})", place - 1),
            _ => format!("bad argument #{place} to '{name}' ({text})"),
        }
    }

    fn frame(&self, level: usize) -> Option<(String, Option<usize>)> {
        self.lua.inspect_stack(level, |frame| {
            (frame.source().source.map(String::from).unwrap_or_default(), frame.current_line())
        })
    }

    /// The line from which the script called this function, if it did so directly.
    fn caller(&self) -> Option<usize> {
        let mut frames = (1..4).map_while(|level| self.frame(level));
        frames.find(|(source, _)| source != SANDBOX).filter(|(source, _)| source == SCRIPT)?.1
    }

    /// The line that the script has reached.
    pub fn line(&self) -> Option<usize> {
        (1..8).map_while(|level| self.frame(level)).find(|(source, _)| source == SCRIPT)?.1
    }

    /// What a script sees of an error that one of Lua's own functions has caught. Fails if the
    /// error ends the script.
    pub fn caught(&self, error: &Value) -> Outcome<Value> {
        let meter = &self.state.meter;
        if meter.is_stopped() {
            return Err(Fail::Stopped);
        }
        match error {
            Value::Error(_) => {
                Ok(self.state.raised.take().ok_or_else(|| meter.stop(Stop::Values))?)
            }
            Value::String(text) if *text == "not enough memory" => {
                Err(meter.stop(Stop::Memory).into())
            }
            Value::String(text) => {
                let text = text.as_bytes();
                if STACK_ERRORS.iter().any(|error| text.ends_with(error)) {
                    // A stack doubles, or grows by the new values. The error is the script's own
                    // only if there was memory for either.
                    let growth = self.lua.used_memory() + MAX_VALUES * SLOT_BYTES;
                    meter.check_memory(self.lua, growth)?;
                }
                let rest = text.strip_prefix(&SANDBOX.as_bytes()[1..]).filter(|rest| {
                    rest.starts_with(b":") && rest.get(1).is_some_and(u8::is_ascii_digit)
                });
                match rest.and_then(|rest| rest.splitn(2, |byte| *byte == b' ').nth(1)) {
                    Some(message) => self.text(message),
                    None => Ok(error.clone()),
                }
            }
            _ => Ok(error.clone()),
        }
    }

    /// Calls a function of Lua or of the script, and passes its error on.
    pub fn call(&self, function: &Function, mut args: MultiValue) -> Outcome<MultiValue> {
        self.spend(2 * CALL)?;
        let callbacks = self.state.callbacks.get();
        if callbacks == MAX_CALLBACKS {
            return Err(Fail::Value(self.text("C stack overflow")?));
        }
        args.push_front(Value::Function(function.clone()));
        self.lua.set_memory_limit(self.state.meter.memory_limit())?;
        self.state.callbacks.set(callbacks + 1);
        let results = self.state.pcall.call::<MultiValue>(args);
        self.state.callbacks.set(callbacks);
        self.lua.set_memory_limit(0)?;
        let mut results = results?;
        match results.pop_front() {
            Some(Value::Boolean(true)) => Ok(results),
            _ => Err(Fail::Value(self.caught(results.front().unwrap_or(&Value::Nil))?)),
        }
    }

    /// Calls one of Lua's own functions, and raises its errors as those of this function.
    pub fn forward(&self, function: &Function, args: MultiValue) -> Outcome<MultiValue> {
        self.call(function, args).map_err(|fail| {
            let Fail::Value(Value::String(text)) = &fail else { return fail };
            let text = text.to_string_lossy();
            let argument = text.strip_prefix("bad argument #").and_then(|rest| {
                let (place, why) = rest.strip_suffix(')')?.split_once(" to '?' (")?;
                Some(Fail::argument(place.parse().ok()?, why))
            });
            let is_from_the_vm = text.starts_with("table index is");
            argument.unwrap_or_else(|| if is_from_the_vm { fail } else { Fail::message(text) })
        })
    }

    #[inline]
    pub fn spend(&self, steps: usize) -> Outcome<()> {
        Ok(self.state.meter.spend(self.lua, steps)?)
    }

    /// Pays for copying bytes.
    #[inline]
    pub fn spend_bytes(&self, bytes: usize) -> Outcome<()> {
        self.spend(VALUE + bytes / BYTES_PER_STEP)
    }

    /// Appends to a buffer that must fit into the script's memory.
    pub fn append(&self, buffer: &mut Vec<u8>, bytes: &[u8]) -> Outcome<()> {
        self.spend(1 + bytes.len() / BYTES_PER_STEP)?;
        if buffer.len() + bytes.len() > SHORT_BYTES {
            self.state.meter.check_memory(self.lua, buffer.len() + bytes.len())?;
        }
        buffer.extend_from_slice(bytes);
        Ok(())
    }

    /// Makes a Lua string.
    pub fn text(&self, bytes: impl AsRef<[u8]>) -> Outcome<Value> {
        self.pay_for_text(bytes.as_ref())?;
        Ok(Value::String(self.lua.create_string(bytes.as_ref())?))
    }

    /// Puts a new string into a list.
    pub fn set_text(&self, list: &Table, place: usize, bytes: &[u8]) -> Outcome<()> {
        self.pay_for_text(bytes)?;
        // `mlua` takes only a `str` without making a handle for it.
        Ok(match (bytes.len() <= SHORT_BYTES).then(|| str::from_utf8(bytes)) {
            Some(Ok(text)) => list.raw_seti(place, text),
            _ => list.raw_seti(place, self.lua.create_string(bytes)?),
        }?)
    }

    fn pay_for_text(&self, bytes: &[u8]) -> Outcome<()> {
        self.spend_bytes(bytes.len())?;
        if bytes.len() <= SHORT_BYTES {
            return Ok(());
        }
        if bytes.len() > self.state.meter.budget().string_bytes {
            return Err(Fail::message("resulting string too large"));
        }
        self.state.meter.check_memory(self.lua, bytes.len())?;
        if is_slow(bytes) {
            self.state.count_instructions(self.lua, 1)?;
        }
        Ok(())
    }

    /// Makes a table with the room that adding so many elements one by one would give it. The
    /// length of a table with gaps depends on that.
    pub fn new_list(&self, len: usize) -> Outcome<Table> {
        self.spend(2 * VALUE)?;
        let room = if len == 0 { 0 } else { len.min(SHORT_BYTES / SLOT_BYTES).next_power_of_two() };
        Ok(self.lua.create_table_with_capacity(room, 0)?)
    }

    /// Makes an empty table.
    pub fn new_table(&self) -> Outcome<Table> {
        self.spend(2 * VALUE)?;
        Ok(self.lua.create_table()?)
    }

    /// Visits the pairs of a table in Lua's order, which must not depend on addresses.
    pub fn each(
        &self,
        table: &Table,
        mut visit: impl FnMut(Value, Value) -> Outcome<()>,
    ) -> Outcome<()> {
        let mut outcome = Ok(());
        let walked = self.behind(table).for_each(|key: Value, value: Value| {
            outcome = self.spend(VALUE).and_then(|()| visit(key, value));
            if outcome.is_ok() { Ok(()) } else { Err(unwind()) }
        });
        outcome?;
        Ok(walked?)
    }

    /// Ends the script if the order of the table's keys depends on addresses.
    pub fn check_order(&self, table: &Table) -> Outcome<()> {
        self.each(table, |key, _| match key {
            Value::Table(_) | Value::Function(_) | Value::Thread(_) => {
                Err(self.state.meter.stop(Stop::ObjectKey).into())
            }
            _ => Ok(()),
        })
    }

    /// The table behind a read-only proxy, or else the table itself.
    pub fn behind(&self, table: &Table) -> Table {
        self.state.proxies.borrow().get(&table.to_pointer()).unwrap_or(table).clone()
    }

    pub fn arg(&self, place: usize) -> &Value {
        self.args.get(place - 1).unwrap_or(&Value::Nil)
    }

    pub fn expected(&self, place: usize, what: &str) -> Fail {
        let got = self.args.get(place - 1).map_or("no value", type_name);
        Fail::argument(place, format!("{what} expected, got {got}"))
    }

    pub fn any(&self, place: usize) -> Outcome<&Value> {
        self.args.get(place - 1).ok_or_else(|| Fail::argument(place, "value expected"))
    }

    pub fn table(&self, place: usize) -> Outcome<&Table> {
        self.arg(place).as_table().ok_or_else(|| self.expected(place, "table"))
    }

    /// An argument that is a table, and not a read-only one.
    pub fn writable(&self, place: usize) -> Outcome<&Table> {
        let table = self.table(place)?;
        if self.state.proxies.borrow().contains_key(&table.to_pointer()) {
            return Err(Fail::Value(self.text(READ_ONLY)?));
        }
        Ok(table)
    }

    /// A string, or a number as Lua writes it.
    pub fn to_string(&self, value: &Value) -> Outcome<Option<LuaString>> {
        if value.is_number() || value.is_integer() {
            self.spend(DECIMAL)?;
        }
        Ok(self.lua.coerce_string(value.clone())?)
    }

    /// A number, or a string that spells one.
    pub fn to_number(&self, value: &Value) -> Outcome<Option<f64>> {
        let Value::String(text) = value else { return Ok(number(value)) };
        self.spend(VALUE + text.as_bytes().len() / 2)?;
        Ok(self.lua.coerce_number(value.clone())?)
    }

    pub fn bytes(&self, place: usize) -> Outcome<BorrowedBytes> {
        let text = self.to_string(self.arg(place))?;
        Ok(text.ok_or_else(|| self.expected(place, "string"))?.as_bytes())
    }

    pub fn number(&self, place: usize) -> Outcome<f64> {
        self.to_number(self.arg(place))?.ok_or_else(|| self.expected(place, "number"))
    }

    pub fn integer(&self, place: usize) -> Outcome<i64> {
        self.number(place).map(truncate)
    }

    pub fn integer_or(&self, place: usize, default: i64) -> Outcome<i64> {
        if self.arg(place).is_nil() { Ok(default) } else { self.integer(place) }
    }

    /// An argument that Lua reads as a C `int`, which keeps the low 32 bits.
    pub fn int(&self, place: usize) -> Outcome<i64> {
        Ok(i64::from(self.integer(place)? as i32))
    }

    pub fn int_or(&self, place: usize, default: i64) -> Outcome<i64> {
        if self.arg(place).is_nil() { Ok(default) } else { self.int(place) }
    }
}

pub(super) const READ_ONLY: &str = "Attempt to modify a readonly table";

/// The value of a number. `mlua` hands over whole numbers as integers.
pub(super) fn number(value: &Value) -> Option<f64> {
    value.as_integer().map(|integer| integer as f64).or_else(|| value.as_number())
}

/// Drops the fraction. What does not fit becomes the least integer, as in Redis on x86-64.
pub(super) fn truncate(number: f64) -> i64 {
    if number < i64::MAX as f64 { number as i64 } else { i64::MIN }
}

/// What Lua's `type` returns.
pub(super) fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Integer(_) => "number",
        Value::LightUserData(_) => "userdata",
        _ => value.type_name(),
    }
}

/// The part of a string that C sees.
pub(super) fn before_nul(bytes: &[u8]) -> &[u8] {
    &bytes[..memchr::memchr(0, bytes).unwrap_or(bytes.len())]
}
