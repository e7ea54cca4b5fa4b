//! Counts what commands cost, without a node: `cargo run --release --example costs -- [LOAD...]`.
//!
//! A load is a name in [`LOADS`], or a file of commands in RESP that an application has sent. Files
//! share one store. Under `valgrind --tool=callgrind --toggle-collect=costs::measured
//! --dump-after=costs::report`, each load also leaves a profile of its instructions.
//! Scripts then need `--features rustix/use-libc-auxv`.
//!
//! With the variable `FORMAT_5`, commands run as they do below feature level 2.

use chainring_commands::inputs::{Clock, Inputs};
use chainring_commands::limits::Limits;
use chainring_commands::{Answer, Answers, Bytes, Header, Level, MemoryRows, Order, Row, Rows};
use chainring_commands::{RunWriter, Table, execute_with, lookup, read_with, script_sha};
use mimalloc::MiMalloc;
use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::ops::Bound;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// A name, a command that fills the store, how often it runs, and the command that is measured.
/// `#` stands for a number that counts up, `?` for a random one, and `%100` for so many bytes.
const LOADS: &[(&str, &str, usize, &str)] = &[
    ("set", "SET key:# %100", 1000, "SET key:? %100"),
    ("get", "SET key:# %100", 1000, "GET key:?"),
    ("setex", "SETEX key:# 60 %100", 1000, "SETEX key:? 3600 %100"),
    ("set-16k", "SET key:# %16384", 1000, "SET key:? %16384"),
    ("get-16k", "SET key:# %16384", 1000, "GET key:?"),
    ("eval", "SET key:# %100", 1000, "EVAL_RO return(redis.call('get',KEYS[1])) 1 key:?"),
    ("hgetall", "HSET h element:# %100", 20, "HGETALL h"),
    ("lrange", "RPUSH l %100", 100, "LRANGE l 0 99"),
    ("zrange", "ZADD z # element:#", 1000, "ZRANGE z 0 99"),
    ("zrank", "ZADD z # element:#", 1000, "ZRANK z element:?"),
    ("rpush", "RPUSH l %100", 15_000, "RPUSH l %100"),
    ("xadd", "XADD x * a %100", 15_000, "XADD x * a %100"),
    ("hset", "HSET h element:? %100", 15_000, "HSET h element:? %100"),
    ("zadd", "ZADD z ? element:?", 15_000, "ZADD z ? element:?"),
];

/// How many commands are measured, and how many writes share an entry.
const COMMANDS: usize = 1024;
const BATCH: usize = 16;

type Words = Vec<Vec<u8>>;

static ALLOCATIONS: AtomicUsize = AtomicUsize::new(0);

struct Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

// SAFETY: each call is passed on unchanged.
#[allow(unsafe_code)]
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATIONS.fetch_add(1, Relaxed);
        unsafe { MiMalloc.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        unsafe { MiMalloc.dealloc(pointer, layout) }
    }
}

#[derive(Default)]
struct Store {
    rows: MemoryRows,
    index: u64,
    scripts: Vec<Vec<u8>>,
    lookups: Cell<usize>,
}

/// Lends and copies rows as a node's store does.
impl Rows for Store {
    fn get(&self, table: Table, key: &[u8]) -> Option<Row> {
        let mut row = None;
        self.get_with(table, key, &mut |index, it| row = Some(Row { index, value: it.into() }));
        row
    }

    fn get_with(&self, table: Table, key: &[u8], look: &mut dyn FnMut(u64, &[u8])) {
        self.lookups.update(|count| count + 1);
        self.rows.get_with(table, key, look);
    }

    fn scan(
        &self,
        table: Table,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        order: Order,
        limit: usize,
    ) -> Vec<(Bytes, Row)> {
        self.lookups.update(|count| count + 1);
        self.rows.scan(table, from, to, order, limit)
    }

    fn keys(&self) -> u64 {
        self.rows.keys()
    }
}

impl Store {
    /// Executes commands, and counts allocations, lookups, and the rows and bytes that are logged.
    fn run(&mut self, mut commands: &[Words], around: fn(&mut dyn FnMut())) -> [usize; 4] {
        let [mut allocations, mut rows, mut bytes] = [0; 3];
        let mut limits = Limits::CHAIN;
        limits.script_time *= 100; // for valgrind
        let level = std::env::var_os("FORMAT_5").map_or(Level::NEWEST, |_| Level::ONE);
        let header = Header::at(level, limits);
        while let [first, ..] = commands {
            let is_read = lookup(&first[0]).is_some_and(|it| it.flags().any(|it| it == "readonly"));
            let mut run = RunWriter::new(&header);
            for words in commands.iter().take(if is_read { 1 } else { BATCH }) {
                run.command(0, words, false, 0);
                if words[0].eq_ignore_ascii_case(b"eval") {
                    self.scripts.push([&script_sha(&words[1]), &words[1][..]].concat());
                }
            }
            self.index += 1;
            let clock = &Clock::new(Some((1 << 50) + self.index as i64));
            let (interrupts, receivers) = &Default::default();
            let inputs = Inputs { level, clock, interrupts, receivers };
            let scripts = Vec::from_iter(self.scripts.iter().map(Vec::as_slice));
            let (mut answers, mut writes) = Default::default();
            ALLOCATIONS.store(0, Relaxed);
            around(&mut || {
                if is_read {
                    answers = read_with(Some(&inputs), run.as_bytes(), self, usize::MAX);
                } else {
                    let runs = [run.as_bytes()];
                    let mut done = execute_with(Some(&inputs), &runs, &scripts, self.index, self);
                    (answers, writes) = (done.replies.remove(0), done.writes);
                }
            });
            allocations += ALLOCATIONS.load(Relaxed);
            for (_, key, row) in &writes {
                bytes += key.len() + row.as_ref().map_or(0, |row| row.len());
            }
            rows += writes.len();
            self.rows.apply(self.index, &writes);
            for answer in Answers::new(&answers) {
                let is_good = matches!(answer, Answer::Reply(reply) if reply[0] != b'-');
                assert!(is_good, "a command has failed: {}", answers.escape_ascii());
                commands = &commands[1..];
            }
        }
        [allocations, self.lookups.take(), rows, bytes]
    }
}

#[inline(never)]
fn measured(work: &mut dyn FnMut()) {
    work();
    std::hint::black_box(());
}

#[inline(never)]
fn report(name: &str, store: &mut Store, commands: &[Words]) {
    let counts = store.run(commands, measured);
    let means = counts.map(|it| format!("{:12.1}", it as f64 / commands.len() as f64));
    println!("{name:16}{:9}{}", commands.len(), means.concat());
}

/// Makes commands from a template, with random numbers below `keys`.
fn expand(template: &str, count: usize, keys: usize) -> Vec<Words> {
    let mut state = count as u64;
    let mut word = |word: &str, number: usize| {
        state = xxhash_rust::xxh3::xxh3_64(&state.to_be_bytes());
        let [number, random] = [number, state as usize % keys].map(|it| format!("{it:012}"));
        match word.strip_prefix('%').and_then(|len| len.parse().ok()) {
            Some(len) => vec![b'a' + state as u8 % 26; len],
            None => word.replace('#', &number).replace('?', &random).into(),
        }
    };
    (0..count).map(|number| template.split(' ').map(|it| word(it, number)).collect()).collect()
}

/// Takes a command off the front of `input`.
fn parse(input: &mut &[u8]) -> Option<Words> {
    let number = |input: &mut &[u8]| {
        let line = input.split_off(..=memchr::memchr(b'\n', input)?)?;
        str::from_utf8(&line[1..]).ok()?.trim().parse::<usize>().ok()
    };
    let count = number(input)?;
    let word = |_| number(input).and_then(|len| Some(input.split_off(..len + 2)?[..len].to_vec()));
    (0..count).map(word).collect()
}

fn main() -> Result<(), String> {
    let mut names = Vec::from_iter(std::env::args().skip(1));
    if names.is_empty() {
        names.extend(LOADS.iter().map(|load| load.0.to_string()));
    }
    println!("load             commands allocations     lookups rows logged       bytes");
    let mut shared = Store::default();
    for name in &names {
        if let Some((_, fill, keys, command)) = LOADS.iter().find(|load| load.0 == name) {
            let mut store = Store::default();
            store.run(&expand(fill, *keys, *keys), |work| work());
            store.run(&expand(command, 1, *keys), |work| work());
            report(name, &mut store, &expand(command, COMMANDS, *keys));
            continue;
        }
        let file =
            std::fs::read(name).map_err(|why| format!("{name} is no load or file: {why}"))?;
        let mut input = &file[..];
        let mut commands = Vec::from_iter(std::iter::from_fn(|| parse(&mut input)));
        if !input.is_empty() {
            return Err(format!("{name} is not RESP near byte {}", file.len() - input.len()));
        }
        // The others are the node's own.
        commands.retain(|words| words.first().is_some_and(|name| lookup(name).is_some()));
        report(name, &mut shared, &commands);
    }
    Ok(())
}
