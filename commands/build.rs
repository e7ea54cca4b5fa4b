//! Builds Lua 5.1 with the additions in `lua/`.
//!
//! `mlua` builds its own copy too, since its feature for an external one excludes `vendored`, which
//! a program may enable. The linker takes nothing from that copy, because this one comes first.

use std::env;

fn main() {
    println!("cargo::rerun-if-changed=lua");
    let flags = env::var("CFLAGS").unwrap_or_default();
    // SAFETY: this program has started no other thread. `lua_src` takes flags in no other way.
    #[allow(unsafe_code)]
    unsafe {
        env::set_var("CFLAGS", format!("{flags} -Ilua -DLUA_USER_H=<additions.h>"));
    }
    // A debug build has assertions, which Lua's own `pcall` trips when it returns many values.
    let lua = lua_src::Build::new().debug(false).build(lua_src::Lua51);
    println!("cargo::rustc-link-search=native={}", lua.lib_dir().display());
    for library in lua.libs() {
        // The linker meets this crate before `mlua`, and would otherwise drop what that needs.
        println!("cargo::rustc-link-lib=static:+whole-archive={library}");
    }
}
