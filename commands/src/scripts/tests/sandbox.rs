//! What scripts cannot reach, and that earlier scripts leave no trace.

use super::{check, check_errors, eval};
use crate::testing::Store;

#[test]
fn scripts_see_only_these_globals() {
    let script = "local all = {} for name in pairs(_G) do all[#all + 1] = name end \
                  table.sort(all) return table.concat(all, ' ')";
    let expected = "\"ARGV KEYS _G _VERSION assert bit cjson cmsgpack collectgarbage coroutine \
        error gcinfo getmetatable ipairs math next pairs pcall rawequal rawget rawset redis select \
        server setmetatable string struct table tonumber tostring type unpack xpcall\"";
    check(&[(script, expected), ("return string.dump or ('').dump", "nil")]);
    check_errors(&[("return loadstring", "nonexistent global variable 'loadstring'")]);
}

#[test]
fn bytecode_is_refused() {
    let code = mlua::Lua::new().load("return 1").into_function().expect("it compiles").dump(true);
    let reply = Store::newest().run_words(&[b"EVAL", &code[..], b"0"]);
    assert!(reply.contains("unexpected symbol near 'char(27)'"), "{reply}");
}

#[test]
fn globals_and_libraries_are_read_only() {
    for script in [
        "x = 1",
        "function f() end",
        "redis = nil",
        "_G.KEYS = 1",
        "redis.call = nil",
        "cjson.null = 1",
        "rawset(_G, 'x', 1)",
        "rawset(string, 'x', 1)",
        "setmetatable(_G, {})",
        "getmetatable(_G).__index = {}",
        "getmetatable('').__index = {}",
        "getmetatable('').__index.len = 1",
        "getmetatable(getmetatable(math)).x = 1",
        "table.insert(math, 1)",
        "select(2, pairs(bit)).band = 1",
        "rawget(_G, 'table').x = 1",
        "for _, it in next, _G do if it == math then it.pi = 3 end end",
    ] {
        check_errors(&[(script, "Attempt to modify a readonly table")]);
    }
}

#[test]
fn settings_do_not_outlive_a_script() {
    let probe = "return {cjson.encode(1 / 3), type(redis.call('get', 'k')), tostring({}), \
                 math.random(1e9), collectgarbage('count'), gcinfo(), #KEYS}";
    let first = eval(probe);
    assert!(first.starts_with(r#"["0.33333333333333", "boolean", "table: 0x00000001", "#));
    let meddler = "cjson.encode_number_precision(2) redis.setresp(3) math.randomseed(1) \
                   KEYS[1] = tostring(pcall) .. tostring({}) collectgarbage('restart') return 1";
    assert_eq!(eval(meddler), "1");
    assert_eq!(eval(probe), first);
}

#[test]
fn random_numbers_follow_the_place_in_the_log() {
    let draw = |store: &mut Store| store.eval("return math.random(1e9)");
    let (mut one, mut other) = (Store::newest(), Store::newest());
    let first = draw(&mut one);
    assert_eq!(draw(&mut other), first);
    assert_ne!(draw(&mut one), first);
}

/// A running collector could also free the name of a chunk that is being compiled.
#[test]
fn the_collector_does_not_run_during_a_script() {
    let script = "local weak = setmetatable({{}}, {__mode = 'v'}) collectgarbage() \
                  for i = 1, 5000 do local _ = {} end return #weak";
    // These leave enough garbage for several collections between them.
    (0..12).for_each(|_| assert_eq!(eval(script), "1"));
}

#[test]
fn an_order_that_depends_on_addresses_ends_the_script() {
    for visit in ["pairs(t)", "next(t)", "cmsgpack.pack(t)", "return {map = t}", "pcall(pairs, t)"]
    {
        check_errors(&[(&format!("local t = {{[{{}}] = 1}} {visit}"), "depends on the order")]);
    }
    let later = "local t = {} for n = 1, 99 do t[n] = n end pairs(t) t[{}] = 1 \
                 pcall(function() for _ in pairs(t) do end end)";
    check_errors(&[(later, "depends on the order")]);
    check(&[("local key = {} local t = {[key] = 1} return t[key]", "1")]);
}

/// The script reports how deep its calls can go, and leaves a long string and a grown stack.
#[test]
fn a_result_does_not_depend_on_earlier_scripts() {
    let script = "local depth = 0 local function f() depth = depth + 1 f() end pcall(f) \
                  return {depth, #string.rep('x', 100000)}";
    let first = eval(script);
    for depth in [1000, 3000, 6000, 12_000, 16_000] {
        eval(&format!("local function f(n) if n > 0 then f(n - 1) end end f({depth})"));
        assert_eq!(eval(script), first);
    }
}

#[test]
fn commands_run_once_when_a_script_needs_a_second_attempt() {
    let script = "local function count() \
                    redis.call('set', 'n', (redis.call('get', 'n') or 0) + 1) end \
                  count() local long = string.rep('x', 1e6) count() return redis.call('get', 'n')";
    assert_eq!(eval(script), r#""2""#);
}
