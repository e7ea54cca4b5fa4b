//! The places where `redis.call` and `pairs` go around `mlua`, whose handles and scoped functions
//! cost as much as the work itself.
#![allow(unsafe_code)]

use super::meter::Stop;
use super::session::{Request, Served};
use mlua::{Function, Lua, ffi};
use std::cell::Cell;
use std::ffi::c_int;
use std::ptr::NonNull;

/// Answers a script's requests. An error ends the script.
pub(super) type Server<'a> = dyn FnMut(&Request) -> Result<Served, Stop> + 'a;

/// Lets functions that last as long as their Lua state call a server that lasts for one script.
#[derive(Default)]
pub(super) struct Bridge(Cell<Option<NonNull<()>>>);

impl Bridge {
    /// Lends the server while `work` runs.
    pub fn lend<T>(&self, mut server: &mut Server, work: impl FnOnce() -> T) -> T {
        struct Loan<'a>(&'a Bridge);
        impl Drop for Loan<'_> {
            fn drop(&mut self) {
                self.0.0.set(None);
            }
        }
        let _loan = Loan(self);
        self.0.set(Some(NonNull::from(&mut server).cast()));
        work()
    }

    /// Asks the server, if one is lent.
    pub fn ask(&self, request: &Request) -> Option<Result<Served, Stop>> {
        let server = self.0.take()?;
        // SAFETY: the cell has a pointer only during `lend`, whose argument it points to. It is
        // empty during this call, so the reference is the only one.
        let served = unsafe { server.cast::<&mut Server>().as_mut() }(request);
        self.0.set(Some(server));
        Some(served)
    }
}

pub(super) enum Argument {
    String { len: usize },
    Number(f64),
    Unfit,
}

/// Appends the arguments of the running Rust function to a request, as far as `check` allows. That
/// gets the length of a string before it is copied, and appends any other argument by itself.
pub(super) fn copy_arguments<E>(
    lua: &Lua,
    request: &mut Request,
    mut check: impl FnMut(&mut Request, Argument) -> Result<(), E>,
) -> Result<(), E> {
    let stack = lua.exec_raw_lua(|lua| lua.state());
    // SAFETY: this is the stack of the running coroutine, and no safe code takes a function's
    // arguments off it. Lua neither moves nor frees a string that is on a stack. None of these
    // calls allocates or raises an error, since each value is read as the type that it has.
    unsafe {
        for place in 1..=ffi::lua_gettop(stack) {
            match ffi::lua_type(stack, place) {
                ffi::LUA_TSTRING => {
                    let mut len = 0;
                    let start = ffi::lua_tolstring(stack, place, &mut len);
                    check(request, Argument::String { len })?;
                    request.push(std::slice::from_raw_parts(start.cast(), len));
                }
                ffi::LUA_TNUMBER => {
                    check(request, Argument::Number(ffi::lua_tonumber(stack, place)))?
                }
                // `mlua` may put the room for an error here. Scripts have no value of this type.
                ffi::LUA_TUSERDATA if place == 1 => {}
                _ => check(request, Argument::Unfit)?,
            }
        }
    }
    Ok(())
}

/// Counts the arguments of the running Rust function.
pub(super) fn count_arguments(lua: &Lua) -> usize {
    let stack = lua.exec_raw_lua(|lua| lua.state());
    // SAFETY: as in `copy_arguments`. Both calls only read.
    let (top, first) = unsafe { (ffi::lua_gettop(stack), ffi::lua_type(stack, 1)) };
    top as usize - usize::from(first == ffi::LUA_TUSERDATA)
}

/// Makes a function like Lua's `next`, which calls `refuse` at a key that is hashed by its address.
pub(super) fn checking_next(lua: &Lua, refuse: Function) -> mlua::Result<Function> {
    unsafe extern "C-unwind" fn next(stack: *mut ffi::lua_State) -> c_int {
        // SAFETY: Lua calls this with 20 free slots, and with the upvalue that is given below. The
        // first argument is checked to be a table. An error's jump would leak nothing.
        unsafe {
            ffi::luaL_checktype(stack, 1, ffi::LUA_TTABLE);
            ffi::lua_settop(stack, 2);
            if ffi::lua_next(stack, 1) == 0 {
                ffi::lua_pushnil(stack);
                return 1;
            }
            let kind = ffi::lua_type(stack, -2);
            if matches!(kind, ffi::LUA_TTABLE | ffi::LUA_TFUNCTION | ffi::LUA_TTHREAD) {
                ffi::lua_pushvalue(stack, ffi::lua_upvalueindex(1));
                ffi::lua_call(stack, 0, 0);
            }
        }
        2
    }
    // SAFETY: in a protected call, the closure takes the place of the one argument.
    unsafe { lua.exec_raw(refuse, |stack| ffi::lua_pushcclosure(stack, next, 1)) }
}
