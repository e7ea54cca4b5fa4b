//! `EVAL` and its kin, the table `redis`, and the conversion of replies.

use super::{check, check_errors, eval};
use crate::scripts::{SCRIPT_BYTES, check_script, script_sha};
use crate::testing::{Store, header};
use crate::{Bytes, Level, Order, Row, Rows, RunWriter, Table, execute};
use std::ops::Bound;
use std::panic::{catch_unwind, resume_unwind};

fn sha(script: &str) -> String {
    script_sha(script.as_bytes()).escape_ascii().to_string()
}

#[test]
fn scripts_are_found_by_their_sha() {
    assert_eq!(sha("return 1"), "e0e1f9fabfc9d4800c877a703b823ac0578ff8db");
    let (mut store, script) = (Store::newest(), "return {KEYS[1], ARGV[1], #ARGV}");
    let line = format!("EVALSHA {} 1 k a b", sha(script).to_uppercase());
    assert!(store.run(&line).starts_with("-NOSCRIPT"));
    store.scripts.push((sha(script) + script).into());
    assert_eq!(store.run(&line), r#"["k", "a", 2]"#);
    // Another body under the same name does not get the compiled script.
    store.scripts = vec![(sha(script) + "return 7").into()];
    assert_eq!(store.run(&line), "7");
    store.check(&[
        ("EVAL 'return 1' 2 k", "-ERR Number of keys can't be greater than number of args"),
        ("EVAL 'return 1' -1", "-ERR Number of keys can't be negative"),
    ]);
    for (level, answer) in [(Level::NEWEST, "1"), (Level::ONE, "NeedsWrite")] {
        let mut run = RunWriter::new(&header(level));
        run.command(0, ["EVAL_RO", "return 1", "0"], false, 0);
        assert_eq!(crate::testing::show(&store.read(run.as_bytes(), 1000)), answer);
    }
}

#[test]
fn a_script_is_checked_without_running() {
    assert_eq!(check_script(b"while true do end"), Ok(()));
    let refusal = |body: &str| String::from_utf8(check_script(body.as_bytes()).unwrap_err());
    let expected = "-ERR Error compiling script (new function): user_script:2: \
                    unexpected symbol near '<eof>'\r\n";
    assert_eq!(refusal("#!lua\nx =").as_deref(), Ok(expected));
    assert_eq!(check_script(&vec![b' '; SCRIPT_BYTES]), Ok(()));
    for (body, expected) in [
        (" ".repeat(SCRIPT_BYTES + 1), "longer than the limit"),
        (format!("return {} a", "a or ".repeat(4001)), "more than 4000"),
        (format!("return {}", "(".repeat(10_000)), "too many syntax levels"),
        ("local function f() ".repeat(1000), "too many syntax levels"),
        ("#!js\n".into(), "Unexpected engine in script shebang: #!js"),
        ("#!lua flags=fast\n".into(), "Unexpected flag in script shebang: fast"),
        ("#!lua name=x\n".into(), "Unknown lua shebang option: name=x"),
    ] {
        assert!(refusal(&body).is_ok_and(|reply| reply.contains(expected)), "{expected}");
    }
}

#[test]
fn values_become_replies() {
    check(&[
        ("return {3.99, -3.99, true, false, 'a', {}, nil, 1}", r#"[3, -3, 1, nil, "a", []]"#),
        ("return redis.status_reply('a\\r\\nb')", "a  b"),
        ("return redis.error_reply('oops')", "-ERR oops"),
        ("return {err = 'MY own'}", "-MY own"),
        (
            "return {{double = 1.5}, {map = {a = 1}}, {set = {a = 1}}}",
            r#"["1.5", ["a", 1], ["a"]]"#,
        ),
    ]);
    let mut store = Store::newest();
    store.header.resp3 = true;
    let script = "redis.setresp(3) return {false, {double = 1.5}, {map = {a = 1}}, \
                  {set = {a = 1}}, {big_number = '12'}, \
                  {verbatim_string = {format = 'txt', string = 'b'}}}";
    assert_eq!(store.eval(script), r#"[#f, ,1.5, {"a": 1}, ~["a"], (12, "txt:b"]"#);
}

#[test]
fn commands_take_and_give_values() {
    check(&[
        (
            "return {redis.call('set', 'k', 2^52 + 1), redis.call('get', 'k')}",
            r#"[OK, "4503599627370497"]"#,
        ),
        (
            "redis.call('set', 'k', 0.1 + 0.2) return redis.call('get', 'k')",
            r#""0.30000000000000004""#,
        ),
        ("return type(redis.call('get', 'k'))", r#""boolean""#),
        ("redis.setresp(3) return type(redis.call('get', 'k'))", r#""nil""#),
        ("return redis.pcall('nothing').err", r#""ERR Unknown Redis command called from script""#),
        (
            "return {pcall(redis.call, 'get')}",
            r#"[nil, "ERR Wrong number of args calling Redis command from script"]"#,
        ),
        ("return redis.sha1hex('')", r#""da39a3ee5e6b4b0d3255bfef95601890afd80709""#),
        (
            "redis.log(redis.LOG_NOTICE, 'a') redis.set_repl(redis.REPL_ALL) \
             return redis.replicate_commands()",
            "1",
        ),
    ]);
    check_errors(&[
        ("redis.call('get', {})", "must be strings or integers"),
        ("redis.call('eval', 'return 1', 0)", "not allowed from script"),
    ]);
}

#[test]
fn a_script_that_fails_keeps_its_writes_and_names_the_line() {
    let (mut store, script) = (Store::newest(), "redis.call('set', 'k', 'v')\nerror('no')");
    let expected = format!("-ERR user_script:2: no script: {}, on @user_script:2.", sha(script));
    assert_eq!(store.eval(script), expected);
    assert_eq!(store.run("GET k"), r#""v""#);
}

#[test]
fn read_only_scripts_and_a_full_disk_refuse_writes() {
    let (mut store, set) = (Store::newest(), "return redis.call('set', 'k', 'v')");
    let flagged = |flags: &str| format!("#!lua flags={flags}\n{set}");
    assert!(store.run_words(&["EVAL_RO", set, "0"]).contains("from read-only scripts"));
    assert!(store.eval(&flagged("no-writes")).contains("from read-only scripts"));
    assert!(store.run_words(&["EVAL_RO", &flagged(""), "0"]).contains("using *_ro command"));
    store.header.full = Some("a disk is full");
    assert!(store.eval(set).starts_with("-OOM command not allowed while a disk is full"));
    assert!(store.eval("#!lua\nreturn 1").starts_with("-OOM"));
    assert_eq!(store.run("GET k"), "nil");
    assert_eq!(store.eval(&flagged("allow-oom,no-cluster")), "OK");
}

#[test]
fn rights_hold_inside_scripts() {
    let mut store = Store::newest();
    store.header.rights.may_write = false;
    store.header.rights.patterns = Some(vec![b"mine:*"]);
    assert_eq!(store.eval("return redis.call('get', 'mine:1')"), "nil");
    for call in ["'get', 'theirs'", "'set', 'mine:1', 1"] {
        assert!(store.eval(&format!("redis.call({call})")).contains("ACL failure in script"));
        assert_eq!(store.eval(&format!("return redis.acl_check_cmd({call})")), "nil");
    }
    assert_eq!(store.eval("return redis.acl_check_cmd('get', 'mine:1')"), "1");
}

struct Broken;

impl Rows for Broken {
    fn get(&self, _: Table, _: &[u8]) -> Option<Row> {
        resume_unwind(Box::new(7_u8))
    }

    fn scan(
        &self,
        _: Table,
        _: Bound<&[u8]>,
        _: Bound<&[u8]>,
        _: Order,
        _: usize,
    ) -> Vec<(Bytes, Row)> {
        resume_unwind(Box::new(7_u8))
    }

    fn keys(&self) -> u64 {
        0
    }
}

#[test]
fn no_script_catches_a_failure_of_the_store() {
    for script in [
        "redis.pcall('get', 'k')",
        "pcall(redis.call, 'get', 'k')",
        "xpcall(function() redis.call('get', 'k') end, function() end)",
        "coroutine.resume(coroutine.create(function() pcall(redis.call, 'get', 'k') end))",
        "pcall(string.gsub, 'a', 'a', function() redis.call('get', 'k') end)",
    ] {
        let mut run = RunWriter::new(&header(Level::NEWEST));
        run.command(0, ["EVAL", script, "0"], false, 0);
        // With a node's inputs, the store would fail before the script, at the row of the time.
        let panic = catch_unwind(|| execute(&[run.as_bytes()], &[], 1, &Broken)).expect_err(script);
        assert_eq!(panic.downcast_ref(), Some(&7_u8), "{script}");
        assert_eq!(eval("return 1"), "1");
    }
}

#[test]
fn a_call_gets_exactly_its_arguments_wherever_it_is_made() {
    for around in ["f()", "pcall(redis.call) f()", "coroutine.wrap(f)()", "('a'):gsub('a', f)"] {
        let script = format!(
            "local function f() redis.call('rpush', 'l', '\\0\\255', '', -0, 1.5, 2^53) end; \
             {around} assert(redis.pcall(cjson.null, 'ping').err) \
             return redis.call('lrange', 'l', 0, -1)"
        );
        let expected = r#"["\x00\xff", "", "0", "1.5", "9007199254740992"]"#;
        assert_eq!(Store::newest().eval(&script), expected, "{around}");
    }
}
