//! Gives each call of a function the state that its library's top level has made.
//!
//! The globals are read-only, so that state is what the function reaches through its upvalues.
//! Before a call, each closure that it can reach gets its recorded upvalues back, with copies of
//! all tables. No call gets a recorded table itself: even a key that was added and removed again
//! would show in the order of its keys.
//!
//! There is no snapshot of a library that keeps what cannot be copied, such as a coroutine, an
//! iterator, the result of `cjson.new`, or a table whose keys are tables or functions.

use super::native::{SANDBOX, VALUE};
use super::sandbox::Sandbox;
use super::session::Functions;
use mlua::chunk::ChunkMode;
use mlua::{Function, Lua, Table, ffi};

#[allow(unsafe_code)]
unsafe extern "C-unwind" {
    /// See `lua/copy_table.h`.
    fn chainring_copy_table(lua: *mut ffi::lua_State) -> std::ffi::c_int;
}

/// The function `restore` of `snapshot.lua`.
pub(super) struct Snapshot(Function);

impl Snapshot {
    /// Records what these functions can reach, if all of it can be copied.
    pub fn take(lua: &Lua, sandbox: &Sandbox, functions: Functions) -> mlua::Result<Option<Self>> {
        lua.remove_hook();
        let callbacks = lua.create_table()?;
        for function in functions.into_values() {
            callbacks.raw_set(lua.create_string(function.name)?, function.callback)?;
        }
        // SAFETY: this is one of Lua's own C functions. Scripts cannot reach the library that it
        // opens, and `snapshot.lua` changes only a script's closures and new tables with it.
        #[allow(unsafe_code)]
        let debug: Table = unsafe { lua.create_c_function(ffi::luaopen_debug) }?.call(())?;
        // SAFETY: it is compiled with Lua, checks its argument, and changes only a new table.
        #[allow(unsafe_code)]
        let copy = unsafe { lua.create_c_function(chainring_copy_table) }?;
        let source = lua.load(include_str!("snapshot.lua")).set_name(SANDBOX);
        let inputs = (debug, copy, &sandbox.next, &sandbox.environment, &sandbox.hidden, callbacks);
        Ok(source.set_mode(ChunkMode::Text).call::<Option<Function>>(inputs)?.map(Snapshot))
    }

    /// Restores what a function can reach. Returns the function, and the steps that this took.
    pub fn restore(&self, lua: &Lua, name: &[u8]) -> mlua::Result<(Option<Function>, usize)> {
        lua.remove_hook();
        let (function, values): (_, usize) = self.0.call(lua.create_string(name)?)?;
        Ok((function, values * VALUE))
    }
}
