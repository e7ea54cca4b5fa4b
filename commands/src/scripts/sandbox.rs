//! The globals that scripts see.
//!
//! Lua 5.1 has no read-only tables. So the globals and each library are empty proxies, whose
//! metatables read from the real tables and refuse writes. The functions that bypass metatables
//! (`rawset`, `table.insert`, `next` and others) know the proxies.

use super::library::{base, bit, cjson, cmsgpack, math, string, structs, table};
use super::native::{Call, Fail, Library, Outcome, READ_ONLY, SANDBOX, State};
use super::{api, convert};
use mlua::chunk::ChunkMode;
use mlua::{Function, Lua, Table};
use std::rc::Rc;

/// What scripts get from the table of globals, besides the libraries. Nothing that loads code,
/// reaches files or changes the environment of a function is among them.
const GLOBALS: [&str; 20] = [
    "_VERSION",
    "assert",
    "collectgarbage",
    "error",
    "gcinfo",
    "getmetatable",
    "ipairs",
    "next",
    "pairs",
    "pcall",
    "rawequal",
    "rawget",
    "rawset",
    "select",
    "setmetatable",
    "tonumber",
    "tostring",
    "type",
    "unpack",
    "xpcall",
];

type Open = fn(&Library) -> mlua::Result<()>;

const LIBRARIES: [(&str, Open); 9] = [
    ("bit", bit::open),
    ("cjson", cjson::open),
    ("cmsgpack", cmsgpack::open),
    ("coroutine", base::open_coroutine),
    ("math", math::open),
    ("redis", api::open),
    ("string", string::open),
    ("struct", structs::open),
    ("table", table::open),
];

/// The texts that `lua_resume` makes outside any protected call. If the limit on memory refused
/// one, Lua would end the process. Equal strings are shared, so keeping them avoids the allocation.
const RESUME_ERRORS: [&str; 3] =
    ["C stack overflow", "cannot resume non-suspended coroutine", "error in error handling"];

pub(super) struct Sandbox {
    /// The environment of every script.
    pub environment: Table,
    /// The table behind it, which takes `KEYS` and `ARGV`.
    pub globals: Table,
    /// These two names.
    pub inputs: [mlua::LuaString; 2],
    /// Each read-only proxy, with the table behind it.
    pub hidden: Table,
    /// Lua's own `next`.
    pub next: Function,
    /// Lua's own `xpcall`.
    pub xpcall: Function,
    /// The handler for errors that a script does not catch.
    pub handler: Function,
    /// Binds a library's function to its keys and arguments.
    pub bind: Function,
    /// The helpers of `sandbox.lua`.
    native: Table,
}

impl Sandbox {
    pub fn new(lua: &Lua, state: &Rc<State>) -> mlua::Result<Self> {
        let library = |table| Library { lua, state, table };
        let own = lua.globals();
        let (xpcall, next) = (own.raw_get("xpcall")?, own.raw_get("next")?);
        let native = library(lua.create_table()?);
        native.table.raw_set("hidden", lua.create_table()?)?;
        native.table.raw_set("has_resumed", false)?;
        native.table.raw_set("resume_errors", RESUME_ERRORS)?;
        native.add("__newindex", |_| Outcome::<()>::Err(Fail::message(READ_ONLY)))?;
        native.add("__index", missing_global)?;
        base::open_helpers(&native)?;
        string::open_helpers(&native)?;
        base::open(&library(own.clone()))?;
        for (name, open) in LIBRARIES {
            if !own.contains_key(name)? {
                own.raw_set(name, lua.create_table()?)?;
            }
            open(&library(own.raw_get(name)?))?;
        }
        let source = lua.load(include_str!("sandbox.lua"));
        source.set_name(SANDBOX).set_mode(ChunkMode::Text).call::<()>((&native.table, &own))?;
        base::open_pairs(&library(own.clone()), native.table.raw_get("object_key")?)?;
        table::open_sort(&library(own.raw_get("table")?), native.table.raw_get("comparison")?)?;

        let globals = lua.create_table()?;
        for name in GLOBALS {
            globals.raw_set(name, own.raw_get::<mlua::Value>(name)?)?;
        }
        for (name, _) in LIBRARIES {
            globals.raw_set(name, read_only(&native, &own.raw_get(name)?)?)?;
        }
        // Valkey's name for it.
        globals.raw_set("server", globals.raw_get::<Table>("redis")?)?;
        let environment = read_only(&native, &globals)?;
        globals.raw_set("_G", &environment)?;
        globals.raw_set("KEYS", false)?;
        globals.raw_set("ARGV", false)?;
        let missing: Function = native.table.raw_get("__index")?;
        globals.set_metatable(Some(lua.create_table_from([("__index", missing)])?))?;

        if let Some(of_strings) = lua.type_metatable::<mlua::LuaString>() {
            let shown =
                lua.create_table_from([("__index", globals.raw_get::<Table>("string")?)])?;
            of_strings.raw_set("__metatable", read_only(&native, &shown)?)?;
        }
        let state = Rc::clone(state);
        let handler = lua.create_function(move |lua, args| {
            convert::uncaught(&Call { lua, state: &state, args });
            Ok(())
        })?;
        let inputs = [lua.create_string("KEYS")?, lua.create_string("ARGV")?];
        Ok(Sandbox {
            environment,
            globals,
            inputs,
            hidden: native.table.raw_get("hidden")?,
            next,
            xpcall,
            handler,
            bind: native.table.raw_get("bind")?,
            native: native.table,
        })
    }

    /// Says whether a coroutine may ever have run. An error in its hook empties its frame and
    /// leaves its upvalues open, so a collection would shrink its stack beneath them.
    pub fn has_resumed(&self) -> bool {
        self.native.raw_get("has_resumed").unwrap_or(true)
    }
}

/// Makes a proxy for a table. `getmetatable` of it is an empty read-only table.
fn read_only(native: &Library, table: &Table) -> mlua::Result<Table> {
    let proxy_of = |table: &Table, shown: Option<Table>| {
        let (proxy, metatable) = (native.lua.create_table()?, native.lua.create_table()?);
        metatable.raw_set("__index", table)?;
        metatable.raw_set("__newindex", native.table.raw_get::<Function>("__newindex")?)?;
        metatable.raw_set("__metatable", shown.as_ref().unwrap_or(&proxy))?;
        proxy.set_metatable(Some(metatable))?;
        native.table.raw_get::<Table>("hidden")?.raw_set(&proxy, table)?;
        native.state.proxies.borrow_mut().insert(proxy.to_pointer(), table.clone());
        mlua::Result::Ok(proxy)
    };
    if !native.table.contains_key("empty")? {
        native.table.raw_set("empty", proxy_of(&native.lua.create_table()?, None)?)?;
    }
    proxy_of(table, native.table.raw_get("empty")?)
}

fn missing_global(call: &Call) -> Outcome<()> {
    let name = call.bytes(2)?;
    let start = b"Script attempted to access nonexistent global variable '";
    Err(Fail::message([start, &*name, b"'"].concat()))
}
