//! A call of a function sees nothing of other calls, and does not pay for other functions.

use crate::limits::Limits;
use crate::scripts::budget::Budget;
use crate::scripts::engine::{self, Job, Start};
use crate::scripts::script_sha;
use crate::testing::{Store, show};
use crate::{Level, Reply, RunWriter};

/// Makes a library in which the functions `f` and `g` have the same body.
fn library(top: &str, body: &str) -> String {
    let register = |name| format!("redis.register_function('{name}', function(_, a) {body} end)");
    format!("{top} {} {}", register("f"), register("g"))
}

fn store_with(code: &str) -> Store {
    let mut store = Store::newest();
    assert_eq!(store.run_words(&["FUNCTION", "LOAD", &format!("#!lua name=l\n{code}")]), "\"l\"");
    store
}

/// Calls `f`, and returns its steps.
fn steps(code: &str) -> usize {
    let job = Job {
        library_bytes: 0,
        sha: script_sha(code.as_bytes()),
        body: code.as_bytes(),
        start: Start::Function { name: b"f", flags: 0 },
        inputs: (&[], &[]),
        seed: 0,
        budget: Budget::of(Level::NEWEST, Limits::CHAIN),
        is_brief: false,
    };
    match engine::run(&job, &mut None, &mut |_| unreachable!("it calls no command")) {
        Ok((Reply::Integer(_), steps)) => steps,
        _ => panic!("{code}"),
    }
}

/// A top level, and a body that returns 1 if it runs directly after that.
const RESTORED: &[(&str, &str)] = &[
    ("", "return 1"),
    ("local n = 0", "n = n + 1 return n"),
    ("local n", "n = (n or 0) + 1 return n"),
    ("local n = 0 local function add() n = n + 1 end", "add() return n"),
    ("local function h() return 1 end", "local n = h() h = nil return n"),
    ("local t, add = {{}}, table.insert", "add(t[1], 7) return #t[1]"),
    ("local t = {n = 0} t.s = t local u = t", "u.s.n = u.n + 1 return t.n"),
    ("local t = {} do local n = 0 function t.h() n = n + 1 return n end end", "return t.h()"),
    ("local t = {}", "local n = t.n or 1 setmetatable(t, {__index = {n = 2}}) return n"),
    ("local t = {}", "local n = pcall(next, t, 'x') and 2 or 1 t.x = 1 t.x = nil return n"),
    ("local u = {n = 0} local t = setmetatable({}, {__index = u})", "u.n = t.n + 1 return t.n"),
    (
        "local u = {n = 0} local t = setmetatable({1}, {__newindex = u})",
        "t.n = u.n + t[1] return u.n",
    ),
    ("local t = setmetatable({}, {__metatable = false})", "return getmetatable(t) == false and 1"),
    ("local u = {0} local t = setmetatable({u}, {__mode = 'v'})", "u[1] = t[1][1] + 1 return u[1]"),
    ("local t = {nil, nil, 3}", "return #t - 2"),
    (
        "local M = {n = 0, name = 'm', limit = 9} function M.add() M.n = M.n + 1 end \
         function M.get() return M.n end",
        "M.add() M.add = nil return M.get()",
    ),
    (
        "local t = {} for n = 1, 50 do t['k' .. n] = n end for n = 1, 25 do t['k' .. n] = nil end",
        "for n = 1, 99 do t['k' .. n] = (t['k' .. n] or 0) + 1 end return t.k50 - 49 - t.k1",
    ),
    ("local r = redis", "return r == redis and 1"),
];

/// The same for libraries that have no snapshot.
const RUN_AGAIN: &[(&str, &str)] = &[
    ("local h = coroutine.wrap(function() coroutine.yield(1) end)", "return h()"),
    (
        "local c = coroutine.create(function() return 1 end)",
        "return select(2, coroutine.resume(c))",
    ),
    ("local h = string.gmatch('123', '.')", "return h() + 0"),
    ("local h = cjson.new().encode_max_depth h(1)", "local n = h() h(2) return n"),
    ("cjson.encode_max_depth(1)", "return cjson.encode_max_depth()"),
    ("math.randomseed(1) local x = math.random() math.randomseed(1)", "return math.random() / x"),
    ("local s = tostring({})", "return s ~= tostring({}) and 1"),
    ("local k = {} local t = {[k] = 0}", "t[k] = t[k] + 1 return t[k]"),
    ("local s = string.rep('x', 2.2e6)", "s = s .. 'x' return #s - 2.2e6"),
];

#[test]
fn no_call_sees_the_state_of_another() {
    for (top, body) in RESTORED.iter().chain(RUN_AGAIN) {
        let body = format!(
            "local n = (function() {body} end)() \
             if a[1] == 'fails' then error('x') elseif a[1] then string.rep('x', 6e5) end return n"
        );
        let mut store = store_with(&library(top, &body));
        assert!(store.run("FCALL f 0 fails").starts_with("-ERR"));
        for line in ["FCALL f 0", "FCALL g 0", "FCALL f 0 needs-two-attempts", "FCALL F 0"] {
            assert_eq!(store.run(line), "1", "{line}: {top}");
        }
    }
}

#[test]
fn steps_depend_neither_on_earlier_calls_nor_on_other_functions() {
    let others = "for n = 1, 500 do redis.register_function('f' .. n, function() return n end) end";
    for (top, body) in RESTORED {
        let [alone, among] = [library(top, body), library(&format!("{others} {top}"), body)];
        assert_eq!([steps(&alone); 3], [steps(&alone), steps(&among), steps(&among)], "{top}");
    }
    for (top, body) in RUN_AGAIN {
        let code = library(top, body);
        assert_eq!(steps(&code), steps(&code), "{top}");
    }
}

#[test]
fn a_call_sees_keys_in_the_same_order_as_the_top_level() {
    for size in 1..20 {
        let top = format!(
            "local t = {{n = 0, t = 0}} for n = 2, {size} do t['k' .. n] = n end \
             local function keys() local s = '' for k in pairs(t) do s = s .. k end return s end \
             local first = keys()"
        );
        let mut store = store_with(&library(&top, "return keys() == first and 1"));
        assert_eq!(store.run("FCALL f 0"), "1", "{size}");
    }
}

#[test]
fn a_loop_that_ends_early_does_not_pay_for_its_table_again() {
    let [small, large] = [100, 1000].map(|size| {
        let top = format!("local t = {{}} for n = 1, {size} do t[n] = n end");
        let [once, often] = [1, 101].map(|loops| {
            let body = format!("for _ = 1, {loops} do for _ in pairs(t) do break end end return 1");
            steps(&library(&top, &body))
        });
        often - once
    });
    assert_eq!(small, large);
}

#[test]
fn only_a_function_with_no_writes_is_served_as_a_read() {
    let top = "redis.register_function{function_name = 'r', flags = {'no-writes'}, \
               callback = function() return 1 end}";
    let store = store_with(&library(top, "return 1"));
    for (name, expected) in [("r", "1"), ("f", "NeedsWrite")] {
        let mut run = RunWriter::new(&store.header);
        run.command(0, ["FCALL", name, "0"], false, 0);
        assert_eq!(show(&store.read(run.as_bytes(), 100)), expected);
    }
}

#[test]
fn a_long_pattern_of_libraries_gets_the_usual_error() {
    let reply = Store::newest().run(&format!("FUNCTION LIST LIBRARYNAME {}", "x".repeat(1025)));
    assert_eq!(reply, "-ERR pattern of 1025 bytes is longer than the limit of 1024 bytes");
}
