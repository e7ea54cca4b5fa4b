//! Models run a small machine in place of Redis's commands, so what they prove holds for a node
//! only if the two agree. This gives both the same random batches, and compares replies, messages
//! and keys. The time goes back and forth, as it may in reads at different nodes.

use chainring_commands::inputs::Inputs;
use chainring_commands::limits::Limits;
use chainring_commands::register::{Held, Register};
use chainring_commands::{Answer, Answers, Header, MemoryRows, RunWriter, Version};
use chainring_commands::{Level, execute_with, read_with};
use chainring_model::kv::{Batch, Value};
use chainring_proofs::machine::{INTACT, Snapshot, parse};
use fastrand::Rng;
use std::collections::BTreeSet;

const SEEDS: u64 = 100;
const BATCHES: u64 = 60;

/// The milliseconds of a batch that is on time and of one that is late, and the deadline between
/// them. They are so far apart that the stored time does not keep the clock from going back.
const EARLY: i64 = 1000;
const LATE: i64 = 3000;
const DEADLINE: &str = "2000";

/// `x` is in database 0, and `y` in database 1, so that a listing has only `y`.
const SWAP: &str = "local function at(db, ...) redis.call('SELECT', db) return redis.call(...) end \
    local function put(db, key, it) if it then at(db, 'SET', key, it) else at(db, 'DEL', key) end \
    end local x, y = at(0, 'GET', 'x'), at(1, 'GET', 'y') put(0, 'x', y) put(1, 'y', x)";

/// The small machine, with its rows.
#[derive(Default)]
struct Small(Snapshot);

impl Small {
    fn read(&self, run: &Value) -> String {
        text(&INTACT.read(run, usize::MAX, &self.0))
    }

    /// Returns the replies, and the numbers of keys and of messages.
    fn execute(&mut self, runs: &[Value], index: u64) -> (Vec<String>, u64, usize) {
        let effects = INTACT.execute(&Batch::writing(runs.to_vec(), Vec::new()), index, &self.0);
        for (key, value) in &effects.writes {
            match value {
                Some(value) => self.0.0.insert(key.clone(), (index, value.clone())),
                None => self.0.0.remove(key),
            };
        }
        (effects.replies.iter().map(|it| text(it)).collect(), effects.keys, effects.messages.len())
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Draws a run of one to three of these commands.
fn draw(random: &mut Rng, is_late: bool, commands: &[&str]) -> Value {
    // The small machine has one deadline, so a late run cannot set one that is still to come.
    let possible: Vec<_> = commands.iter().filter(|it| !is_late || **it != "expire y").collect();
    let drawn: Vec<_> =
        (0..random.u8(1..4)).map(|_| *possible[random.usize(..possible.len())]).collect();
    format!("{}{}", if is_late { "late " } else { "" }, drawn.join(", ")).as_str().into()
}

/// Calls `execute` with a node's inputs at the time of `run`.
fn on_node<T>(level: Level, run: &Value, execute: impl FnOnce(Option<&Inputs>) -> T) -> T {
    Inputs::isolated(level, Some(if parse(run).0 { LATE } else { EARLY } * 1000), execute)
}

/// Translates a run of the small machine into Redis's commands.
fn encode(level: Level, run: &Value, watched: Option<Version>) -> Vec<u8> {
    let mut out = RunWriter::new(&Header::at(level, Limits::CHAIN));
    for words in parse(run).1 {
        let db = u8::from(words.contains(&"y"));
        match words[..] {
            ["pop", key] => out.command(db, ["GETDEL", key], false, 0),
            ["expire", key] => out.command(db, ["PEXPIREAT", key, DEADLINE], false, 0),
            ["swap"] => out.command(0, ["EVAL", SWAP, "0"], false, 0),
            ["publish"] => out.command(0, ["PUBLISH", "channel", "message"], false, 0),
            ["list"] => out.list(1, None, 10, None),
            ["sweep"] => out.sweep(),
            ["watch", key] => out.watch(0, [key]),
            ["exec"] => {
                out.exec(0, [(0, "x", watched.expect("a watch came first"))], 1);
                out.command(0, ["INCR", "x"], false, 0);
            }
            _ => out.command(db, &words, false, 0),
        }
    }
    out.into_bytes()
}

/// Translates the answers to a run into the small machine's words, and keeps a watched version.
fn decode(run: &Value, answers: &[u8], watched: &mut Option<Version>) -> String {
    let word = |(words, answer): (Vec<&str>, Answer)| match (words[0], answer) {
        (_, Answer::NeedsWrite) => "again".to_string(),
        (_, Answer::Page(page)) => page.names.first().map_or("none".into(), |name| text(name)),
        (_, Answer::Watched(versions)) => {
            *watched = Some(versions[0]);
            "ok".into()
        }
        (_, Answer::Reply(error @ [b'-', ..])) => text(error),
        ("get" | "pop" | "incr" | "exec", Answer::Reply(reply)) => {
            match text(reply).lines().last().unwrap() {
                "$-1" => "nil".into(),
                "*-1" => "aborted".into(),
                value => value.trim_start_matches(':').into(),
            }
        }
        (_, Answer::Reply(_)) => "ok".into(),
        (_, other) => format!("{other:?}"),
    };
    parse(run).1.into_iter().zip(Answers::new(answers)).map(word).collect::<Vec<_>>().join(" ")
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_machine_of_the_models_agrees_with_that_of_a_chain() {
    compare_with_chain(Level::NEWEST);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_machine_of_the_models_agrees_with_that_of_a_ring() {
    compare_with_ring(Level::NEWEST);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_machines_agree_at_level_1() {
    compare_with_chain(Level::ONE);
    compare_with_ring(Level::ONE);
}

fn compare_with_chain(level: Level) {
    let reads = ["get x", "get y", "list", "incr x", "publish"];
    let writes = "set x 7, set y 9, incr y, pop x, pop y, swap, expire y, expire y, sweep, watch x";
    let all: Vec<_> = writes.split(", ").chain(reads).collect();
    let mut seen = BTreeSet::new();
    for seed in 0..SEEDS {
        let random = &mut Rng::with_seed(seed);
        let (mut small, mut rows, mut watched) = (Small::default(), MemoryRows::default(), None);
        for index in 1..=BATCHES {
            // All runs of a batch have one time.
            let [is_late, reads_late] = [(); 2].map(|()| random.u8(..3) == 0);
            let mut runs: Vec<_> =
                (0..random.u8(1..3)).map(|_| draw(random, is_late, &all)).collect();
            let version = watched.take_if(|_| random.bool());
            if version.is_some() {
                let exec = if is_late { "late exec" } else { "exec" };
                runs.insert(random.usize(..=runs.len()), exec.into());
            }
            let encoded: Vec<_> = runs.iter().map(|run| encode(level, run, version)).collect();
            let encoded = Vec::from_iter(encoded.iter().map(Vec::as_slice));
            let done = on_node(level, &runs[0], |it| execute_with(it, &encoded, &[], index, &rows));
            rows.apply(index, &done.writes);
            let replies = runs.iter().zip(&done.replies);
            let replies: Vec<_> = replies.map(|(run, it)| decode(run, it, &mut watched)).collect();
            seen.extend(runs.iter().map(|run| text(run)).zip(replies.clone()));
            let real = (replies, done.keys, done.messages.len());
            assert_eq!(real, small.execute(&runs, index), "seed {seed}, batch {index}: {runs:?}");

            for run in [draw(random, reads_late, &reads), "get x, get y".into()] {
                let encoded = encode(level, &run, None);
                let answers = on_node(level, &run, |it| read_with(it, &encoded, &rows, usize::MAX));
                let real = decode(&run, &answers, &mut None);
                assert_eq!(real, small.read(&run), "seed {seed}, after batch {index}: {run:?}");
                seen.insert((text(&run), real));
            }
        }
    }
    for (run, reply) in
        [("late list", "again"), ("late get y", "again"), ("exec", "aborted"), ("exec", "8")]
    {
        assert!(seen.contains(&(run.into(), reply.into())), "`{run}` never replied `{reply}`");
    }
}

fn compare_with_ring(level: Level) {
    let key = chainring_commands::register::key(1, b"y");
    for seed in 0..SEEDS {
        let random = &mut Rng::with_seed(seed);
        let (mut small, mut held) = (Small::default(), None::<Held>);
        for index in 1..=BATCHES {
            let register = Register::new(&key, index - 1, held.clone());
            for run in ["get y, incr y", "late get y"].map(Value::from) {
                let encoded = encode(level, &run, None);
                let answers =
                    on_node(level, &run, |it| register.read_with(it, &encoded, usize::MAX));
                let real = decode(&run, &answers, &mut None);
                assert_eq!(real, small.read(&run), "seed {seed}, before batch {index}: {run:?}");
            }
            let is_late = random.u8(..3) == 0;
            let runs =
                [draw(random, is_late, &["get y", "set y 9", "incr y", "pop y", "expire y"])];
            let encoded = encode(level, &runs[0], None);
            let (written, replies) =
                on_node(level, &runs[0], |it| register.execute_with(it, &[&encoded], &[]));
            held = written.unwrap_or(held);
            let real = (vec![decode(&runs[0], &replies[0], &mut None)], held.is_some().into(), 0);
            assert_eq!(real, small.execute(&runs, index), "seed {seed}, batch {index}: {runs:?}");
        }
    }
}
