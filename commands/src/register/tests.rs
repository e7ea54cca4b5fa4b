use super::*;
use crate::limits::Limits;
use crate::register_layout::{KEY_BYTES, PREFIX};
use crate::{Answer, Answers, Header, Level, RunWriter, Version, script_sha};

/// The register of one key, which takes batches of one run.
struct Bench {
    key: Vec<u8>,
    version: u64,
    held: Option<Held>,
    now: i64,
}

impl Bench {
    fn of(db: u8, name: &str) -> Self {
        Bench { key: key(db, name.as_bytes()).into(), version: 0, held: None, now: 1000 }
    }

    fn run(&self, write: impl FnOnce(&mut RunWriter)) -> Vec<u8> {
        let mut run = RunWriter::new(&Header::at(Level::NEWEST, Limits::RING));
        write(&mut run);
        run.into_bytes()
    }

    fn with_inputs<T>(&self, execute: impl FnOnce(Option<&Inputs>) -> T) -> T {
        Inputs::isolated(Level::NEWEST, Some(self.now * 1000), execute)
    }

    fn execute(&mut self, scripts: &[&[u8]], write: impl FnOnce(&mut RunWriter)) -> Vec<u8> {
        let register = Register::new(&self.key, self.version, self.held.clone());
        let (write, mut replies) =
            self.with_inputs(|it| register.execute_with(it, &[&self.run(write)], scripts));
        if let Some(held) = write {
            (self.held, self.version) = (held, self.version + 1);
        }
        replies.remove(0)
    }

    fn say(&mut self, db: u8, line: &str) -> String {
        text(&self.execute(&[], |run| run.command(db, line.split(' '), false, 0)))
    }

    fn watch(&mut self) -> Version {
        let answers = self.execute(&[], |run| run.watch(0, ["k"]));
        let Some(Answer::Watched(versions)) = Answers::new(&answers).next() else { panic!() };
        versions[0]
    }

    fn commits(&mut self, version: Version) -> bool {
        text(&self.execute(&[], |run| run.exec(0, [(0, "k", version)], 0))) == "*0"
    }
}

fn text(answers: &[u8]) -> String {
    let Some(Answer::Reply(reply)) = Answers::new(answers).next() else { panic!("no reply") };
    String::from_utf8_lossy(reply).trim_end().to_string()
}

#[test]
fn a_due_key_is_deleted_by_a_write_and_never_hidden_by_a_read() {
    let mut bench = Bench::of(0, "k");
    assert_eq!([bench.say(0, "SET k 1 PX 50"), bench.say(0, "INCR k")], ["+OK", ":2"]);
    let held = Held::new(b"2"[..].into(), Some(1050), None);
    assert_eq!(bench.held, Some(Held { time: Some(1_000_000), ..held }));
    assert_eq!((bench.say(0, "SET k 3 NX").as_str(), bench.version), ("$-1", 2));
    bench.now = 1051;
    let get = bench.run(|run| run.command(0, ["GET", "k"], false, 0));
    let register = Register::new(&bench.key, 0, bench.held.clone());
    let read = bench.with_inputs(|it| register.read_with(it, &get, usize::MAX));
    assert_eq!(Answers::new(&read).next(), Some(Answer::NeedsWrite));
    assert_eq!((bench.say(0, "GET k").as_str(), &bench.held), ("$-1", &None));
}

#[test]
fn every_key_of_every_database_has_a_register_of_its_own() {
    let odd = [&PREFIX[..], b"\x01k"].concat();
    let keys = [&b""[..], b"k", &odd, &[b'x'; 384], &[b'x'; 385], &[b'x'; 502], &[b'x'; 503]];
    let mut registers = std::collections::BTreeSet::new();
    for (db, it) in keys.iter().flat_map(|it| [(0, *it), (1, *it)]) {
        let register = key(db, it);
        let is_hashed = it.len() > if db == 0 { 502 } else { 384 };
        assert_eq!(name(&register), (db, (!is_hashed).then_some(it)));
        assert!(register.len() <= KEY_BYTES && registers.insert(register));
    }
    let long = "x".repeat(400);
    for db in [0, 1] {
        let mut bench = Bench::of(db, &long);
        bench.say(db, &format!("SET {long} v"));
        assert_eq!(bench.held.unwrap().name, (db == 1).then(|| long.as_bytes().into()));
    }
}

#[test]
fn another_key_and_a_collection_are_refused_also_in_a_script() {
    let mut bench = Bench::of(0, "k");
    let several = format!("-{SEVERAL_KEYS}");
    assert_eq!([bench.say(0, "MSET k 1 other 2"), bench.say(1, "SET k 1")], [&*several; 2]);
    for call in ["'SET', 'other', 1", "'LPUSH', KEYS[1], 1", "'DBSIZE'", "'PUBLISH', 'a', 'b'"] {
        let body = format!("return redis.call({call})");
        let sha = script_sha(body.as_bytes());
        let script = [sha.as_ref(), body.as_bytes()].concat();
        let words = [&b"EVALSHA"[..], &script[..40], b"1", b"k"];
        let reply = text(&bench.execute(&[&script], |run| run.command(0, words, false, 0)));
        assert!(reply.starts_with("-ERR") && reply.contains("needs a chain"), "{reply}");
    }
    assert_eq!(bench.version, 0);
}

#[test]
fn a_watch_sees_any_write_of_a_key_and_that_an_absent_one_is_absent() {
    let mut bench = Bench::of(0, "k");
    let absent = bench.watch();
    bench.say(0, "SET k 1 PX 50");
    let first = bench.watch();
    assert!(bench.commits(first) && !bench.commits(absent));
    bench.say(0, "SET k 1 KEEPTTL");
    let second = bench.watch();
    assert!(!bench.commits(first) && bench.commits(second));
    bench.now = 1051;
    assert!(!bench.commits(second) && bench.commits(absent));
}
