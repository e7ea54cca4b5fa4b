//! Moves keys between two stores under random commands, and compares them with a single store.

use crate::destination::Destination;
use crate::layout::NOTE;
use crate::move_state::step::{Report, Step};
use crate::move_state::{Mode, Outcome, Role, Route, Status};
use crate::mover::{Request, Wish, first_step, next_step};
use crate::shard_map::{Base, Selection, ShardMap};
use crate::testing::{Store, show, split};
use crate::{Answer, Answers, Level, Order, Rows, RunWriter, Table, recreate};
use fastrand::Rng;
use std::collections::BTreeMap;
use std::ops::Bound::Unbounded;

struct Cluster {
    chains: [Store; 2],
    /// The map of the clients' node.
    map: ShardMap,
    /// Each mover's next step, and the steps so far.
    next: [Option<Request>; 2],
    sent: Vec<Request>,
    /// The chains as they were at some earlier time.
    saved: Vec<[crate::MemoryRows; 2]>,
}

fn prefix(text: &str) -> Selection {
    Selection { prefix: text.into(), ..Selection::ALL }
}

impl Cluster {
    fn new(level: Level) -> Cluster {
        let (chains, map) = ([0, 1].map(|_| Store::at(level)), ShardMap::new(Base::ONE));
        Cluster { chains, map, next: [None, None], sent: Vec::new(), saved: Vec::new() }
    }

    fn chain(&mut self, chain: u32) -> &mut Store {
        let store = &mut self.chains[chain as usize];
        store.header.route = Some(Route { number: self.map.number, chain, base: Base::ONE });
        store
    }

    fn take(&mut self, (chain, step): &Request) -> Report {
        let answers = self.chain(*chain).execute(|run| run.step(step));
        let Some(Answer::Report(report)) = Answers::new(&answers).next() else {
            panic!("{step:?}: {}", show(&answers));
        };
        Report::decode(report).unwrap()
    }

    fn statuses(&mut self) -> [Status; 2] {
        [0, 1].map(|chain| self.take(&(chain, Step::Status)).status)
    }

    fn order(&mut self, keys: Selection, source: u32, mode: Mode) {
        let wish = Wish { keys, source, target: 1 - source, mode, watch_ms: 0 };
        let order = wish.order(&self.statuses()).unwrap();
        self.take(&(0, order));
    }

    /// Lets a chain's mover take a step, and says whether it had one.
    fn step(&mut self, mover: usize) -> bool {
        let all = self.statuses();
        let first = || first_step(&all[mover], &all.clone().map(Some));
        let Some(request) = self.next[mover].take().or_else(first) else { return false };
        let report = self.take(&request);
        self.next[mover] = next_step(all[mover].ownership.plan(), request.1.clone(), report);
        self.sent.push(request);
        true
    }

    fn settle(&mut self) {
        while self.step(0) | self.step(1) {}
        assert!(self.statuses().iter().all(|it| it.ownership.role == Role::Idle));
    }

    fn step_until(&mut self, holds: impl Fn(&[Status; 2]) -> bool) {
        for turn in 0.. {
            if holds(&self.statuses()) {
                return;
            }
            self.step(turn % 2);
            assert!(turn < 10_000);
        }
    }

    /// Sends an item as a node does. Returns `None` if its keys are in two chains.
    fn send(&mut self, write: &dyn Fn(&mut RunWriter)) -> Option<Vec<u8>> {
        let mut item = RunWriter::without_header();
        write(&mut item);
        for turn in 0.. {
            let chain = match Destination::of_item(&self.map, item.as_bytes()) {
                Destination::Chain(chain) => chain,
                Destination::Any => 0,
                Destination::Apart | Destination::NeedsOneChain => return None,
            };
            let answers = self.chain(chain).execute(write);
            let Some(Answer::Moved(map)) = Answers::new(&answers).next() else {
                return Some(answers);
            };
            match ShardMap::decode(map).filter(|map| map.number > self.map.number) {
                Some(map) => self.map = map,
                None => _ = self.step(turn % 2),
            }
        }
        None
    }

    fn run(&mut self, db: u8, line: &str) -> Option<String> {
        self.send(&|run| run.command(db, split(line), false, 0)).map(|answers| show(&answers))
    }

    /// Returns the sum of the chains' `DBSIZE`, unless one of them has to wait.
    fn size(&mut self, db: u8) -> Option<u64> {
        let maps = self.statuses().map(|it| it.ownership.map);
        self.map = maps.into_iter().max_by_key(|map| map.number).unwrap();
        let size =
            |chain| show(&self.chain(chain).execute(|run| run.command(db, ["DBSIZE"], false, 0)));
        [0, 1].map(size).iter().map(|size| size.parse::<u64>().ok()).sum()
    }

    fn outcome(&mut self, source: usize) -> Option<Outcome> {
        self.statuses()[source].progress.outcome
    }

    fn save(&mut self) {
        self.saved.push(self.chains.each_ref().map(|it| it.rows.clone()));
    }
}

/// Lists the commands that recreate each key of the stores.
fn content(stores: &[Store]) -> BTreeMap<(u8, Vec<u8>), Vec<Vec<u8>>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for store in stores {
        recreate(&store.rows, |db, key, words| {
            let commands = all.entry((db, key.to_vec())).or_default();
            commands.extend((!key.is_empty()).then(|| words.join(&b' ')));
            Ok(())
        })
        .unwrap();
    }
    all.retain(|_, commands| !commands.is_empty());
    all
}

fn random_command(random: &mut Rng) -> String {
    let mut key = || {
        let long = if random.u8(..20) == 0 { "x".repeat(400) } else { String::new() };
        format!("{}{long}{}", ["a", "b"][random.usize(..2)], random.u8(..6))
    };
    let (key, other) = (key(), key());
    let (n, size) = (random.u32(..300), [3, 900, 5000, 60_000][random.usize(..4)]);
    let value = format!("{n}{}", "v".repeat(size));
    let many = |each: &dyn Fn(u32) -> String| Vec::from_iter((n..2 * n + 1).map(each)).join(" ");
    let padding = "p".repeat(size.min(900));
    match random.u8(..26) {
        0 => format!("SET {key} {value}"),
        1 => format!("SET {key} {value} PX {}", n + 1),
        2 => format!("APPEND {key} {value}"),
        3 => format!("DEL {key}"),
        4 | 5 => format!("RPUSH {key} {}", many(&|it| format!("{it}{padding}"))),
        6 => format!("LTRIM {key} {n} -2"),
        7 => format!("LPOP {key} {}", n + 1),
        8 => format!("HSET {key} {}", many(&|it| format!("f{it} {padding}"))),
        9 => format!("HPEXPIRE {key} {} FIELDS 1 f{n}", n + 1),
        10 => format!("ZADD {key} {}", many(&|it| format!("{it} m{it}{padding}"))),
        11 => format!("ZREMRANGEBYRANK {key} 0 {n}"),
        12 => format!("SADD {key} {}", many(&|it| format!("{it}{padding}"))),
        13 | 14 => format!("XADD {key} * f {value}"),
        15 => format!("XGROUP CREATE {key} g{} 0 MKSTREAM", n % 2),
        16 => format!("XREADGROUP GROUP g{} c COUNT 2 STREAMS {key} >", n % 2),
        17 => format!("XGROUP DESTROY {key} g1"),
        18 => format!("RENAME {key} {other}"),
        19 => format!("COPY {key} {other} REPLACE"),
        20 => format!("MOVE {key} {}", n % 2),
        21 => format!("PEXPIRE {key} {}", 10 * n + 1),
        22 => format!("PERSIST {key}"),
        23 => format!("LMOVE {key} {other} LEFT RIGHT"),
        24 if n < 30 => "SWAPDB 0 1".into(),
        _ => format!("SETRANGE {key} {} x", 100 * n),
    }
}

fn compare_under_random_commands(seed: u64, level: Level) {
    let (mut cluster, mut single, random) =
        (Cluster::new(level), Store::at(level), &mut Rng::with_seed(seed));
    let run = |cluster: &mut Cluster, single: &mut Store, random: &mut Rng| {
        let (db, line) = (random.u8(..2), random_command(random));
        if let Some(reply) = cluster.run(db, &line).filter(|it| !it.starts_with("-CROSSSLOT")) {
            single.db = db;
            assert!(reply == single.run(&line), "seed {seed}: {line:.60}: {reply:.60}");
        }
        let ms = random.i64(..2).max(0) * 20;
        for store in cluster.chains.iter_mut().chain([single]) {
            store.advance(ms);
            store.execute(RunWriter::sweep);
        }
    };
    (0..60).for_each(|_| run(&mut cluster, &mut single, random));
    cluster.chains.iter_mut().chain([&mut single]).for_each(Store::upgrade);
    let halves = Selection { slots: (0, 8191), ..Selection::ALL };
    let first_db = Selection { db: Some(0), ..Selection::ALL };
    for keys in [prefix("a"), halves, first_db, Selection::ALL] {
        let owners = Vec::from_iter(cluster.statuses()[0].ownership.map.owners(&keys));
        cluster.order(keys, owners[random.usize(..owners.len())], Mode::Force);
        while cluster.step(0) | cluster.step(1) {
            (0..random.u8(..4)).for_each(|_| run(&mut cluster, &mut single, random));
            let old = cluster.sent[random.usize(..cluster.sent.len())].clone();
            cluster.take(&old);
            if random.u8(..60) == 0 {
                let number = cluster.statuses()[0].orders.last;
                cluster.take(&(random.u32(..2), Step::Cancel(number, Outcome::Cancelled)));
            }
            if let Some(size) = cluster.size(1) {
                single.db = 1;
                assert_eq!(size.to_string(), single.run("DBSIZE"), "seed {seed}");
            }
        }
        cluster.chains.iter_mut().chain([&mut single]).for_each(|store| _ = store.parts());
        assert!(content(&cluster.chains) == content(std::slice::from_ref(&single)), "seed {seed}");
    }
    for (chain, store) in (0..).zip(&mut cluster.chains) {
        store.header.route = Some(Route { number: u32::MAX, chain, base: Base::ONE });
        while show(&store.execute(|run| run.flush(None, None))).contains("Some") {}
        let rows =
            store.rows.scan(Table::Parts, Unbounded, Unbounded, Order::Ascending, usize::MAX);
        assert_eq!((store.parts(), store.rows.keys()), (0, 0), "seed {seed}");
        assert!(rows.iter().all(|(row, _)| row[0] != NOTE));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn moves_under_random_commands_and_repeated_steps_change_no_answer_and_leave_nothing() {
    for seed in 0..24 {
        compare_under_random_commands(seed, [Level::NEWEST, Level::ONE][seed as usize % 2]);
    }
}

/// Returns a cluster with many keys `aN`, a list `a-long` of several pages, and a key `b`.
fn filled() -> Cluster {
    let mut cluster = Cluster::new(Level::NEWEST);
    cluster.chain(0).fill("MSET b 1", 0..5000, |n| format!("a{n} {n}"));
    cluster.chain(0).fill("RPUSH a-long", 0..2000, |n| format!("{n:0500}"));
    cluster
}

#[test]
fn a_change_behind_the_walk_arrives_and_so_do_the_functions() {
    let mut cluster = filled();
    let library = |value| {
        format!(
            "FUNCTION LOAD REPLACE '#!lua name=l\nredis.register_function(\"f\", function() return {value} end)'"
        )
    };
    cluster.run(0, &library(1));
    cluster.order(prefix("a"), 0, Mode::Move);
    cluster.step_until(|[_, target]| target.progress.foreign_keys() > 1);
    for line in ["SET a0 new", "DEL a1", "LSET a-long 0 new", "SET a999 new", &library(2)] {
        assert!(!cluster.run(0, line).unwrap().starts_with('-'), "{line}");
    }
    assert_eq!(cluster.size(0), Some(5001));
    cluster.settle();
    assert_eq!(cluster.outcome(0), Some(Outcome::Moved));
    assert_eq!(cluster.run(0, "MGET a0 a1 a999").unwrap(), r#"["new", nil, "new"]"#);
    assert_eq!(cluster.run(0, "LINDEX a-long 0").unwrap(), r#""new""#);
    assert_eq!(cluster.run(0, "FCALL f 1 a0").unwrap(), "2");
    assert_eq!(cluster.chains.each_ref().map(|it| it.rows.keys()), [1, 5000]);
}

#[test]
fn a_large_key_that_arrives_before_the_seal_is_copied_while_its_source_serves() {
    let mut cluster = before_the_seal();
    cluster.run(0, "RENAME a-long a-renamed");
    cluster.step(1);
    assert!(matches!(cluster.statuses()[0].ownership.role, Role::Sending(_)));
    cluster.settle();
    assert_eq!(cluster.outcome(0), Some(Outcome::Moved));
    assert_eq!(cluster.run(0, "LLEN a-renamed").unwrap(), "2000");
}

/// Returns a cluster whose move has copied each key once, and is about to ask for the seal.
fn before_the_seal() -> Cluster {
    let mut cluster = filled();
    cluster.order(prefix("a"), 0, Mode::Move);
    while !matches!(cluster.next[1], Some((_, Step::Seal(..)))) {
        assert!(cluster.step(0) | cluster.step(1));
    }
    cluster
}

#[test]
fn a_large_key_that_is_replaced_again_and_again_is_copied_once() {
    let pages = |copies: usize| {
        let mut cluster = before_the_seal();
        for copy in 0..copies {
            cluster.run(0, &format!("LSET a-long 0 {copy}"));
            cluster.run(0, "COPY a-long a-copy REPLACE");
            (0..100).for_each(|key| _ = cluster.run(0, &format!("SET a{key} {copy:03000}")));
            cluster.run(0, &format!("SET a-text {}", (copy % 10).to_string().repeat(600_000)));
        }
        cluster.sent.clear();
        cluster.settle();
        assert_eq!(cluster.run(0, "LLEN a-copy").unwrap(), "2000");
        assert_eq!(cluster.run(0, "LINDEX a-copy 0").unwrap(), format!("\"{}\"", copies - 1));
        let last = format!("\"{}\"", (copies - 1) % 10);
        assert_eq!(cluster.run(0, "GETRANGE a-text 300000 300000").unwrap(), last);
        cluster.sent.iter().filter(|(_, step)| matches!(step, Step::Apply(_))).count()
    };
    assert!(pages(9) <= pages(1) + 2);
}

#[test]
fn after_ten_seconds_a_move_is_sealed_with_a_larger_rest() {
    for (waits, copies, is_sealed) in [(9_000, 1, false), (11_000, 1, true), (11_000, 70, false)] {
        let mut cluster = before_the_seal();
        (0..copies).for_each(|copy| _ = cluster.run(0, &format!("COPY a-long a-copy-{copy}")));
        cluster.chains[0].now = cluster.chains[0].now.map(|now| now + waits);
        cluster.step(1);
        assert_eq!(matches!(cluster.statuses()[0].ownership.role, Role::Sealed(..)), is_sealed);
        cluster.settle();
        assert_eq!(cluster.outcome(0), Some(Outcome::Moved));
        assert_eq!(cluster.run(0, "LLEN a-copy-0").unwrap(), "2000");
    }
}

#[test]
fn a_script_that_reaches_into_another_chain_is_undone_whole() {
    let mut cluster = filled();
    cluster.order(prefix("a"), 0, Mode::Move);
    cluster.settle();
    let script = "EVAL 'redis.call(\"SET\", KEYS[1], 2) redis.pcall(\"GET\", \"a1\")' 1 b";
    assert!(cluster.run(0, script).unwrap().starts_with("-CROSSSLOT"));
    assert!(
        cluster.run(0, "EVAL 'return redis.call(\"DBSIZE\")' 0").unwrap().starts_with("-CROSSSLOT")
    );
    assert_eq!(cluster.run(0, "GET b").unwrap(), r#""1""#);
}

#[test]
fn a_move_that_would_split_a_command_names_it_and_is_cancelled() {
    let undeclared = "EVAL 'return redis.call(\"GET\", \"a1\")'";
    for (line, is_split) in [
        ("MSET a1 1 b 2".to_string(), false),
        ("RENAME a1 a2".into(), false),
        ("DBSIZE".into(), false),
        ("RANDOMKEY".into(), false),
        ("RENAME a1 b".into(), true),
        (format!("{undeclared} 1 a2"), false),
        (format!("{undeclared} 1 b"), true),
        (format!("{undeclared} 0"), true),
        ("SWAPDB 0 1".into(), true),
    ] {
        let mut cluster = filled();
        cluster.order(prefix("a"), 0, Mode::Move);
        cluster.step_until(|[source, _]| source.ownership.plan().is_some());
        cluster.run(0, &line);
        cluster.settle();
        let progress = cluster.statuses()[0].progress.clone();
        let outcome = if is_split { Outcome::Split } else { Outcome::Moved };
        assert_eq!(
            (progress.outcome, progress.examples.len()),
            (Some(outcome), is_split.into()),
            "{line}"
        );
        assert_eq!(cluster.chains[1].rows.keys() == 0, is_split, "{line}");
    }
}

#[test]
fn a_watch_does_not_outlast_a_move() {
    let mut cluster = filled();
    let answers = cluster.send(&|run| run.watch(0, ["absent"])).unwrap();
    let Some(Answer::Watched(versions)) = Answers::new(&answers).next() else { panic!() };
    let exec = |run: &mut RunWriter| run.exec(0, [(0, "absent", versions[0])], 0);
    assert_eq!(show(&cluster.send(&exec).unwrap()), "[]");
    cluster.order(prefix("a"), 0, Mode::Move);
    cluster.settle();
    assert_eq!(show(&cluster.send(&exec).unwrap()), "nil-array");
}

/// A forced recovery may leave one chain with any earlier state.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_that_has_gone_back_in_time_leaves_each_key_with_one_owner() {
    let mut first = filled();
    first.order(prefix("a"), 0, Mode::Move);
    first.save();
    while first.step(0) | first.step(1) {
        first.save();
    }
    let whole = content(&first.chains);
    let times = Vec::from_iter(
        (0..first.saved.len()).filter(|it| it % 7 == 0 || first.saved.len() - it < 22),
    );
    for (back, now) in times.iter().flat_map(|back| times.iter().map(move |now| (*back, *now))) {
        for chain in (0..2).filter(|chain| back < now && (back + now + chain) % 9 == 0) {
            let mut cluster = Cluster::new(Level::NEWEST);
            for (at, store) in cluster.chains.iter_mut().enumerate() {
                store.rows = first.saved[if at == chain { back } else { now }][at].clone();
                store.index = first.chains[at].index;
            }
            cluster.settle();
            let [one, other] = cluster.statuses();
            assert_eq!(one.ownership.map, other.ownership.map);
            let left = content(&cluster.chains);
            assert_eq!(one.keys + other.keys, left.len() as u64);
            let is_lost = chain == 1 && first_has_finished(&first.saved[now][0]);
            assert!(left == whole || is_lost, "chain {chain} from {now} back to {back}");
        }
    }
}

fn first_has_finished(rows: &crate::MemoryRows) -> bool {
    let row = rows.get(Table::Parts, crate::move_state::ROW);
    let ownership = row.and_then(|row| crate::move_state::Ownership::decode(&row.value));
    ownership.is_some_and(|it| it.has_left(1))
}

#[test]
fn the_keys_of_a_sealed_move_are_exported_from_its_source() {
    let mut cluster = Cluster::new(Level::NEWEST);
    cluster.run(0, "MSET a:1 x b:1 y");
    cluster.order(prefix("a:"), 0, Mode::Force);
    cluster.step_until(|[source, _]| matches!(source.ownership.role, Role::Sealed(..)));
    let mut keys = Vec::new();
    let add = |_, key: &[u8], _: &[&[u8]]| {
        keys.push(key.to_vec());
        Ok(())
    };
    recreate(&cluster.chains[0].rows, add).unwrap();
    keys.sort();
    assert_eq!(keys, [b"a:1", b"b:1"]);
}
