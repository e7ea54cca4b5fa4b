//! Collects Lua's garbage in a way that is also safe inside a hook.
//!
//! The collector clears the unused slots of a stack up to the highest top of any frame, and may
//! shrink the stack to fit that top. During a hook, Lua 5.1 sets the running frame's top to 20
//! slots above the last live value. Between the two calls of `f(g(x))`, that can be far below its
//! true top. The slots in between would keep pointers to freed objects, or be freed themselves.
//!
//! So the collection runs in a frame of its own, which reaches above any frame of a Lua function.
//! This needs no change to Lua, and so holds for whichever copy of Lua a program links.

use mlua::{Lua, ffi};
use std::ffi::c_int;

/// The most slots that the frame of a Lua function has (`MAXSTACK` in Lua's sources).
const FRAME_SLOTS: c_int = 250;

/// Whether every hook collects, as in the tests that `.ci/sanitize` builds.
pub(super) const AT_EVERY_HOOK: bool =
    cfg!(test) && option_env!("CHAINRING_COLLECT_AT_EVERY_HOOK").is_some();

/// Runs a full collection, and leaves the collector stopped.
pub(super) fn collect(lua: &Lua) -> mlua::Result<()> {
    // The stack may have to grow before anything is freed.
    let limit = lua.set_memory_limit(0)?;
    // SAFETY: `state` is the running coroutine, in a protected call. The closure leaves nothing on
    // the stack, and owns nothing that an error's jump would leak.
    #[allow(unsafe_code)]
    let collected = unsafe {
        lua.exec_raw((), |state| {
            ffi::luaL_checkstack(state, FRAME_SLOTS, c"collecting garbage".as_ptr());
            ffi::lua_gc(state, ffi::LUA_GCCOLLECT, 0);
        })
    };
    lua.gc_stop();
    lua.set_memory_limit(limit).and(collected)
}

#[cfg(test)]
mod tests {
    use super::*;
    use mlua::{HookTriggers, VmState};

    /// The constructor leaves tables in the high slots of the frame, and the nested calls then
    /// lower the top of the stack.
    #[test]
    fn a_collection_at_any_instruction_leaves_a_wide_frame_intact() {
        let items = ["{tostring(round)}"; 48].join(", ");
        let arguments = ["{}"; 230].join(", ");
        let body = format!(
            "local function run()
               local total = 0
               for round = 1, 3 do
                 total = total + #{{{items}}} + select('#', {arguments})
                 for id = 1, 5 do total = total + math.abs(math.floor(string.len('a' .. id))) end
               end
               return total
             end"
        );
        for call in ["run()", "coroutine.wrap(run)()", "select(2, pcall(run))"] {
            for interval in 1..=16 {
                let (lua, triggers) = (Lua::new(), HookTriggers::new());
                lua.gc_stop();
                lua.set_global_hook(triggers.every_nth_instruction(interval), |lua, _| {
                    collect(lua).map(|()| VmState::Continue)
                })
                .unwrap();
                let total: u32 = lua.load(format!("{body} return {call}")).eval().unwrap();
                assert_eq!(total, 3 * (48 + 230 + 10), "{call}, every {interval} instructions");
            }
        }
    }
}
