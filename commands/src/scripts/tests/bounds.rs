//! Scripts that would run or grow without end.

use super::{check, check_errors, eval};
use crate::Level;
use crate::limits::Limits;
use crate::testing::{Store, at_each_level, show};
use std::time::Duration;

at_each_level!(
    #[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
    slow_instructions_meet_the_limit_on_time,
    #[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
    nothing_catches_a_spent_budget,
    #[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
    library_functions_pay_for_their_work,
    a_transaction_of_endless_scripts_ends,
    many_values_pass_wherever_the_memory_of_the_first_attempt_ends,
);

const MEMORY: &str = "limit of 32 MiB of memory";
const EITHER: &str = "exceeded its limit";

fn steps(level: Level) -> &'static str {
    if level.carries_limits() { "limit of 10000000 steps" } else { "limit of 3000000 steps" }
}

/// Expects the script to be stopped, and its earlier write to be undone.
#[track_caller]
fn stopped(level: Level, script: &str, why: &str) {
    let mut store = Store::at(level);
    store.is_timed = why.contains("CPU");
    if let Some(limits) = &mut store.header.limits {
        // The same scripts are too large at each level, and the machine's load ends none of them.
        (limits.script_bytes, limits.time) = (Limits::FIXED.script_bytes, Duration::MAX);
    }
    let reply = store.eval(&format!("redis.call('set', 'k', 'v') {script}"));
    assert!(reply.contains(why), "{script}: {reply:.200}");
    assert_eq!(store.run("GET k"), "nil", "{script}");
}

fn nothing_catches_a_spent_budget(level: Level) {
    for (body, why) in [
        ("while true do end", steps(level)),
        ("local s = 'x' while true do s = s .. s end", MEMORY),
    ] {
        for catcher in [
            "f()",
            "pcall(f)",
            "xpcall(f, f)",
            "xpcall(error, f)",
            "coroutine.resume(coroutine.create(f))",
            "pcall(coroutine.wrap(f))",
            "pcall(table.sort, {1, 2}, f)",
            "pcall(tostring, setmetatable({}, {__tostring = f}))",
        ] {
            stopped(level, &format!("local function f() {body} end {catcher} return 1"), why);
        }
    }
}

fn library_functions_pay_for_their_work(level: Level) {
    let long = "local s = string.rep('a', 1e6)";
    let twice = "local t = {} for i = 1, 15 do t = {t, t, t, t} end";
    for (script, why) in [
        ("string.rep('x', 2^31 - 1)".into(), MEMORY),
        (format!("{long} local t = {{}} for i = 1, 99 do t[i] = s end table.concat(t)"), MEMORY),
        (format!("{long} s:gsub('.', s)"), MEMORY),
        (format!("{long} s:find('.-.-.-b')"), steps(level)),
        (format!("{long} for _ in s:gmatch('a*b') do end"), steps(level)),
        (format!("{long} while true do s:upper() end"), steps(level)),
        (format!("{long} while true do s:find('b', 1, true) end"), steps(level)),
        (format!("{long} while true do redis.sha1hex(s) end"), steps(level)),
        (format!("{long} while true do string.format('%q', s) end"), steps(level)),
        ("table.insert({}, -2^31, 1)".into(), steps(level)),
        ("local t = {} for i = 1, 1e5 do t[i] = i end table.sort(t)".into(), steps(level)),
        (format!("{twice} cjson.encode(t)"), EITHER),
        (format!("{twice} cmsgpack.pack(t)"), EITHER),
        (format!("{twice} return t"), steps(level)),
        ("while true do pcall(string.rep) end".into(), steps(level)),
    ] {
        stopped(level, &script, why);
    }
    let long = Store { is_timed: false, ..Store::at(level) }.eval("return #string.rep('x', 9e6)");
    let expected = if level.carries_limits() { "9000000" } else { "resulting string too large" };
    assert!(long.contains(expected), "{long}");
    check(&[("return string.rep('', 2^31 - 1)", r#""""#)]);
}

#[test]
fn the_bounds_of_an_entry_hold_for_a_script() {
    let long = "local s = string.rep('a', 1e6)";
    stopped(
        Level::ONE,
        &format!("{long} for i = 1, 9 do pcall(redis.pcall, 'set', i, s) end"),
        "TooLarge",
    );
    stopped(Level::ONE, &format!("{long} return {{s, s, s, s, s, s, s}}"), "TooLarge");
}

fn slow_instructions_meet_the_limit_on_time(level: Level) {
    let script = "local s = string.rep('\\0', 1e5) while s <= s do end";
    stopped(level, script, "ms of CPU time");
}

#[test]
fn each_instruction_is_checked_once_a_string_is_slow() {
    let count = "for i = 1, 4e5 do end return 1";
    check(&[(&format!("string.rep('a', 1e6) {count}"), "1")]);
    stopped(Level::ONE, &format!("string.rep('\\0', 1e6) {count}"), steps(Level::ONE));
}

fn a_transaction_of_endless_scripts_ends(level: Level) {
    let answers = Store::at(level).execute(|run| {
        run.exec(0, None::<(u8, &str, _)>, 1000);
        (0..1000).for_each(|_| run.command(0, ["EVAL", "while true do end", "0"], false, 0));
    });
    let expected = if level.carries_limits() {
        "-ERR the script exceeded its limit of 10000000 steps beyond what its data allows \
         (`script-time` in [limits]); it was stopped and changed nothing"
    } else {
        "TooLarge"
    };
    assert_eq!(show(&answers), expected);
}

#[test]
fn deep_recursion_is_an_error() {
    let nested = "local t = {} for i = 1, 1000 do t = {a = t} end";
    check_errors(&[
        ("local function f() f() end f()", "stack overflow"),
        ("local function f() string.gsub('a', 'a', f) end f()", "stack overflow"),
        ("local function f() table.sort({1, 2}, f) end f()", "stack overflow"),
        ("local function f() coroutine.wrap(f)() end f()", "stack overflow"),
        ("return tostring(setmetatable({}, {__tostring = tostring}))", "stack overflow"),
        ("string.find(string.rep('a', 300), string.rep('a?', 300))", "pattern too complex"),
        (&format!("{nested} cjson.encode(t)"), "excessive nesting"),
        ("cjson.decode(string.rep('[', 1e5))", "too many nested"),
        ("cmsgpack.unpack(string.rep('\\145', 1e5))", "Too many nested"),
    ]);
    assert!(eval("local t = {} t[1] = t return t").contains("[-ERR reached lua stack limit]"));
    // The deepest calls through Rust, with the deepest work of a codec on top of them.
    let script = format!(
        "{nested} local function g(n) if n == 0 then cjson.encode(t) end \
         coroutine.wrap(g)(n - 1) end local function f(n) if n == 0 then g(10) end \
         string.gsub('a', 'a', function() f(n - 1) end) end f(23)"
    );
    check_errors(&[(&script, "excessive nesting")]);
}

#[test]
fn unpack_fails_near_eight_thousand_values() {
    check(&[
        ("return select('#', unpack({}, 1, 7990))", "7990"),
        ("return (pcall(unpack, {}, 1, 8000))", "nil"),
        ("return {unpack({[2^31 - 1] = 7}, 2^31 - 1, 2^31 - 1)}", "[7]"),
    ]);
    for range in ["0, 2^31 - 1", "-2^31, 2^31 - 1", "-2, 2^31 - 1"] {
        check_errors(&[(&format!("unpack({{1}}, {range})"), "too many results to unpack")]);
    }
    let call = |count: usize| {
        let fill = format!("local t = {{}} for i = 1, {count} do t[i] = 'k' .. i end");
        format!("{fill} return redis.pcall('get', unpack(t))")
    };
    check_errors(&[(&call(7900), "Wrong number of args"), (&call(7999), "too many values")]);
}

fn many_values_pass_wherever_the_memory_of_the_first_attempt_ends(level: Level) {
    for values in [
        "unpack({}, 1, 7000)",
        "select(2, pcall(unpack, {}, 1, 7000))",
        "coroutine.wrap(function() return unpack({}, 1, 7000) end)()",
        "select(2, coroutine.resume(coroutine.create(pass), unpack({}, 1, 7000)))",
        "ones:byte(1, -1)",
        "select(2, pcall(cmsgpack.unpack, ones))",
        "struct.unpack(string.rep('b', 6999), ones)",
    ] {
        let mut store = Store::at(level);
        for (round, filler) in (1..).zip((0..560_000).step_by(40_000)) {
            // A new coroutine has a small stack, whatever earlier scripts have done.
            let script = format!(
                "local round, ones = redis.call('incr', 'n'), string.rep('\\1', 7000) \
                 local function pass(...) return ... end string.rep('x', {filler}) \
                 return {{round, coroutine.wrap(function() return select('#', {values}) end)()}}"
            );
            assert_eq!(store.eval(&script), format!("[{round}, 7000]"), "{values} {filler}");
        }
    }
}

#[test]
fn a_stack_that_outgrows_the_whole_memory_stops_the_script() {
    let grow = "coroutine.create(function() unpack({}, 1, 7000) end)";
    stopped(Level::ONE, &format!("while coroutine.resume({grow}) do end"), MEMORY);
    let own = "return (pcall(error, 'too many results to unpack'))";
    check(&[(own, "nil"), (&format!("string.rep('y', 4e5) {own}"), "nil")]);
}

/// Lua's own hash reads none of the bytes in which these strings differ, and would take minutes.
#[test]
fn strings_that_look_alike_do_not_share_a_slot() {
    let mut store = Store::newest();
    let script = "local t, rest = {}, string.rep('x', 500) \
                  for i = 100000, 299999 do t[i .. rest] = i end return t[123456 .. rest]";
    assert_eq!(store.eval(script), "123456");
}

#[test]
fn a_command_that_finds_no_key_earns_no_steps() {
    let mut store = Store::newest();
    store.check(&[("HSET h a b", "1")]);
    let script = |calls| format!("for i = 1, 99 do {calls} end for i = 1, 1e7 do end return 1");
    assert_eq!(store.eval(&script("redis.call('hget', 'h', 'a')")), "1");
    let absent = "redis.call('get', 'k') redis.call('lpop', i) redis.call('keys', 'k*')";
    assert!(store.eval(&script(absent)).contains("10000000 steps beyond"));
}

/// The sweep passes the end of the first attempt's memory. A failure ends the process.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn coroutines_may_nest_too_deeply_wherever_memory_ends() {
    let script = "local all, i = {}, 0
        local function step() i = i + 1 return (coroutine.resume(all[i])) end
        for k = 1, 205 do all[k] = coroutine.create(step) end
        local pad = string.rep('x', ARGV[1])
        step() return i > 150";
    let mut store = Store::newest();
    for pad in (235_000..295_000).step_by(16) {
        let words = ["EVAL_RO", script, "0", &pad.to_string()].map(String::from);
        assert_eq!(show(&store.execute(|run| run.command(0, &words, false, 0))), "1");
    }
}

/// The first attempt stops the coroutine, whose high locals a table of the library still refers to.
#[test]
fn a_coroutine_that_was_stopped_in_its_hook_is_never_collected() {
    let locals = String::from_iter((0..190).map(|it| format!("local v{it} = {it} ")));
    let high = Vec::from_iter((135..190).map(|it| format!("v{it}"))).join(",");
    let library = format!(
        "#!lua name=l
        local keep = {{}}
        redis.register_function('f', function(keys, args)
          local rows = {{}} for i = 1, 150 do rows[i] = string.rep('x', args[1]) .. i end
          keep.co = coroutine.create(function()
            {locals} keep.f = function() return {{{high}}} end for i = 1, 300000 do end return 1
          end)
          return {{coroutine.resume(keep.co)}}
        end)"
    );
    let mut store = Store::newest();
    store.execute(|run| run.command(0, ["FUNCTION", "LOAD", &library], false, 0));
    for size in (1000..2100).step_by(30) {
        assert_eq!(store.run(&format!("FCALL f 0 {size}")), "[1, 1]");
    }
}
