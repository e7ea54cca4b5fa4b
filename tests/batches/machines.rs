//! Models run a small machine in place of Redis's commands, so what they prove holds for a node
//! only if the two agree. This gives both the same random batches, and compares replies, messages
//! and keys. The time goes back and forth, as it may in reads at different nodes.

use chainring_commands::register::{Held, Register};
use chainring_commands::{Answer, Answers, Header, MemoryRows, RunWriter, Version};
use chainring_commands::{execute, read};
use chainring_model::kv::{Batch, Value};
use chainring_proofs::machine::{INTACT, Snapshot, parse};
use fastrand::Rng;
use std::collections::BTreeSet;

const SEEDS: u64 = 100;
const BATCHES: u64 = 60;

/// The stamps of a run that is on time and of one that is late, and the deadline between them.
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
fn draw(random: &mut Rng, commands: &[&str]) -> Value {
    let is_late = random.u8(..3) == 0;
    // The small machine has one deadline, so a late run cannot set one that is still to come.
    let possible: Vec<_> = commands.iter().filter(|it| !is_late || **it != "expire y").collect();
    let drawn: Vec<_> =
        (0..random.u8(1..4)).map(|_| *possible[random.usize(..possible.len())]).collect();
    format!("{}{}", if is_late { "late " } else { "" }, drawn.join(", ")).as_str().into()
}

/// Translates a run of the small machine into Redis's commands.
fn encode(run: &Value, watched: Option<Version>) -> Vec<u8> {
    let ((is_late, commands), mut header) = (parse(run), Header::default());
    header.now = Some(if is_late { LATE } else { EARLY });
    let mut out = RunWriter::new(&header);
    for words in commands {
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
fn the_machine_of_the_models_agrees_with_that_of_a_chain() {
    let reads = ["get x", "get y", "list", "incr x", "publish"];
    let writes = "set x 7, set y 9, incr y, pop x, pop y, swap, expire y, expire y, sweep, watch x";
    let all: Vec<_> = writes.split(", ").chain(reads).collect();
    let mut seen = BTreeSet::new();
    for seed in 0..SEEDS {
        let random = &mut Rng::with_seed(seed);
        let (mut small, mut rows, mut watched) = (Small::default(), MemoryRows::default(), None);
        for index in 1..=BATCHES {
            let mut runs: Vec<_> = (0..random.u8(1..3)).map(|_| draw(random, &all)).collect();
            let version = watched.take_if(|_| random.bool());
            if version.is_some() {
                runs.insert(random.usize(..=runs.len()), "exec".into());
            }
            let encoded: Vec<_> = runs.iter().map(|run| encode(run, version)).collect();
            let done =
                execute(&Vec::from_iter(encoded.iter().map(Vec::as_slice)), &[], index, &rows);
            rows.apply(index, &done.writes);
            let replies = runs.iter().zip(&done.replies);
            let replies: Vec<_> = replies.map(|(run, it)| decode(run, it, &mut watched)).collect();
            seen.extend(runs.iter().map(|run| text(run)).zip(replies.clone()));
            let real = (replies, done.keys, done.messages.len());
            assert_eq!(real, small.execute(&runs, index), "seed {seed}, batch {index}: {runs:?}");

            for run in [draw(random, &reads), "get x, get y".into()] {
                let real = decode(&run, &read(&encode(&run, None), &rows, usize::MAX), &mut None);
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

#[test]
fn the_machine_of_the_models_agrees_with_that_of_a_ring() {
    let key = chainring_commands::register::key(1, b"y");
    for seed in 0..SEEDS {
        let random = &mut Rng::with_seed(seed);
        let (mut small, mut held) = (Small::default(), None::<Held>);
        for index in 1..=BATCHES {
            let register = Register::new(&key, index - 1, held.clone());
            for run in ["get y, incr y", "late get y"].map(Value::from) {
                let real = decode(&run, &register.read(&encode(&run, None), usize::MAX), &mut None);
                assert_eq!(real, small.read(&run), "seed {seed}, before batch {index}: {run:?}");
            }
            let runs = [draw(random, &["get y", "set y 9", "incr y", "pop y", "expire y"])];
            let (written, replies) = register.execute(&[&encode(&runs[0], None)], &[]);
            held = written.unwrap_or(held);
            let real = (vec![decode(&runs[0], &replies[0], &mut None)], held.is_some().into(), 0);
            assert_eq!(real, small.execute(&runs, index), "seed {seed}, batch {index}: {runs:?}");
        }
    }
}
