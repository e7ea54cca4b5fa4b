//! Runs real moves on rows in memory, and checks their logs with and without a planted fault.

use super::*;
use chainring_commands::inputs::Inputs;
use chainring_commands::internal::{MoveLimits, execute_limited};
use chainring_commands::limits::Limits;
use chainring_commands::move_state::step::{Report, Step};
use chainring_commands::move_state::{Mode, Outcome, Position, Route};
use chainring_commands::shard_map::{Base, Selection, ShardMap};
use chainring_commands::{Answer, Answers, Header, Level, MemoryRows, RunWriter};
use chainring_model::kv::{Effects, Op};

type Writes = Vec<(kv::Key, Option<kv::Value>)>;

#[derive(Default)]
struct Cluster {
    rows: [MemoryRows; 2],
    logs: [Vec<Writes>; 2],
    position: Position,
}

fn plan() -> Plan {
    let after = ShardMap::new(Base::ONE).after_move(1, &Selection::ALL, 0, 1).unwrap();
    Plan {
        follows: 0,
        source: 0,
        target: 1,
        keys: Selection::ALL,
        after,
        mode: Mode::Force,
        watch_ms: 0,
    }
}

impl Cluster {
    fn run(&mut self, chain: usize, add: impl FnOnce(&mut RunWriter)) -> Vec<u8> {
        let mut header = Header::at(Level::NEWEST, Limits::CHAIN);
        header.route = Some(Route { number: 0, chain: chain as u32, base: Base::ONE });
        let mut writer = RunWriter::new(&header);
        add(&mut writer);
        let index = self.logs[chain].len() as u64 + 1;
        let mut done = Inputs::isolated(Level::NEWEST, Some(0), |inputs| {
            let runs = [&writer.into_bytes()[..]];
            execute_limited(inputs, &runs, &[], index, &self.rows[chain], &MoveLimits::NODE)
        });
        self.rows[chain].apply(index, &done.writes);
        let tables = [kv::Table::Plain, kv::Table::Keys, kv::Table::Parts];
        let writes = done.writes.iter().map(|(table, key, value)| {
            (
                kv::Key::of(tables[*table as usize], key[..].into()),
                value.as_deref().map(kv::Value::from),
            )
        });
        self.logs[chain].push(writes.collect());
        done.replies.remove(0)
    }

    fn command(&mut self, text: &str) {
        self.run(0, |writer| writer.command(0, text.split(' ').collect::<Vec<_>>(), false, 0));
    }

    fn step(&mut self, chain: usize, step: Step) -> Report {
        match Answers::new(&self.run(chain, |writer| writer.step(&step))).next() {
            Some(Answer::Report(report)) => Report::decode(report).unwrap(),
            other => panic!("{other:?}"),
        }
    }

    fn copy_page(&mut self) {
        let page = self.step(0, Step::Read(1, self.position.clone())).page.unwrap();
        self.position = self.step(1, Step::Apply(page)).status.progress.position;
    }

    /// Begins a move of a string, a string with a deadline and a hash, and copies them.
    fn moving() -> Cluster {
        let mut cluster = Cluster::default();
        for command in ["SET x first", "SET t 1 EX 100", "HSET h a 1"] {
            cluster.command(command);
        }
        cluster.step(0, Step::Begin(plan()));
        cluster.step(1, Step::Open(plan()));
        cluster.command("SET x second");
        cluster.step(0, Step::Advance(1, Position::default()));
        cluster.copy_page();
        cluster
    }

    /// Changes the keys, creates one and deletes one, and then completes the move.
    fn finished(mut self) -> Cluster {
        for command in ["SET x third", "PERSIST t", "HSET h b 2", "SET new 1", "DEL t"] {
            self.command(command);
        }
        self.step(0, Step::Seal(1, self.position.clone()));
        self.copy_page();
        self.step(0, Step::Finish(1, Box::default()));
        assert_eq!(self.step(0, Step::Erase).status.ownership.role, Role::Idle);
        self
    }

    /// Checks the logs, whose entries come last to first.
    fn check(&self) -> Result<CheckedMoves, String> {
        let mut check = MoveCheck::default();
        for (chain, log) in (0..).zip(&self.logs) {
            for (place, writes) in log.iter().enumerate().rev() {
                check.add(chain, place as u64 + 1, &entry(place as u64, writes));
            }
        }
        check.check()
    }

    /// Replaces the last write of a row in a chain's log that has a value.
    fn plant(mut self, chain: usize, key: &str, value: Option<&str>) -> Cluster {
        let writes = self.logs[chain].iter_mut().flatten().rev();
        let mut writes = writes.filter(|(row, value)| **row == *key.as_bytes() && value.is_some());
        writes.next().unwrap().1 = value.map(kv::Value::from);
        self
    }
}

fn entry(seq: u64, writes: &Writes) -> Entry {
    let id = OpId { gateway: 0.into(), incarnation: 0, lane: 0, seq };
    let mut writes = writes.clone();
    writes.sort();
    Entry { id, key: "".into(), op: Op::of_effects(Effects::new(writes, 0, Vec::new())) }
}

fn checked(keys: usize, busy_keys: usize) -> Result<CheckedMoves, String> {
    Ok(CheckedMoves { moves: 1, keys, busy_keys, other_moves: 0 })
}

#[test]
fn a_move_follows_the_specification_whether_it_is_finished_or_cancelled() {
    assert_eq!(Cluster::moving().finished().check(), checked(4, 0));
    let mut cancelled = Cluster::moving();
    cancelled.step(0, Step::Cancel(1, Outcome::Cancelled));
    cancelled.command("SET x third");
    cancelled.step(1, Step::Discard(1, None));
    cancelled.step(1, Step::Erase);
    assert_eq!(cancelled.check(), checked(3, 0));
}

#[test]
fn a_key_may_change_any_number_of_times_while_its_target_keeps_up() {
    for (writes_per_page, expected) in [(7, checked(5, 0)), (300, checked(4, 1))] {
        let mut cluster = Cluster::moving();
        for count in 1..=600 {
            cluster.command("INCR hot");
            if count % writes_per_page == 0 {
                cluster.copy_page();
            }
        }
        assert_eq!(cluster.finished().check(), expected);
    }
}

#[test]
fn each_planted_fault_breaks_its_rule() {
    let finished = || Cluster::moving().finished();
    let write = |key: &str| (kv::Key::from(key), Some(kv::Value::from("planted")));
    let with_write = |chain: usize, from_end: usize, key| {
        let mut cluster = finished();
        cluster.logs[chain].iter_mut().nth_back(from_end).unwrap().push(write(key));
        cluster
    };
    let mut uncopied = finished();
    uncopied.logs[1].iter_mut().for_each(|writes| writes.retain(|(key, _)| **key != *b"new"));
    let mut left_over = finished();
    left_over.logs[1].insert(0, vec![write("x")]);
    let mut unsealed = finished();
    let mut cancelled = Cluster::moving();
    cancelled.step(0, Step::Cancel(1, Outcome::Cancelled));
    unsealed.logs[0].truncate(unsealed.logs[0].len() - 4);
    unsealed.logs[0].extend(cancelled.logs[0].pop());
    let mut discarded = Cluster::moving();
    discarded.step(1, Step::Discard(1, None));
    discarded.logs[0] = finished().logs[0].clone();
    for (cluster, rule) in [
        (finished().plant(1, "x", Some("second")), "page of this move"),
        (finished().plant(1, "x", None), "page of this move"),
        (uncopied, "page of this move"),
        (with_write(1, 0, "stranger"), "page of this move"),
        (with_write(0, 4, "x"), "writes are noted"),
        (with_write(0, 2, "x"), "owner writes"),
        (left_over, "open when clean"),
        (unsealed, "take the sealed"),
        (discarded, "finish the taken"),
    ] {
        let failure = cluster.check().unwrap_err();
        assert!(failure.ends_with(&format!("“{rule}”")), "{rule}: {failure}");
    }
}

#[test]
fn a_move_is_not_checked_if_a_log_has_a_gap_or_two_entries_at_one_index() {
    let cluster = Cluster::moving().finished().plant(1, "x", None);
    let end = cluster.logs[0].len() as u64;
    for (index, seq) in [(end + 2, 0), (1, 99)] {
        let mut check = MoveCheck::default();
        for (chain, log) in (0..).zip(&cluster.logs) {
            (0..).zip(log).for_each(|(seq, it)| check.add(chain, seq + 1, &entry(seq, it)));
        }
        check.add(0, index, &entry(seq, &Vec::new()));
        assert_eq!(check.check(), Ok(CheckedMoves { other_moves: 1, ..CheckedMoves::default() }));
    }
}

#[test]
fn no_end_of_a_trace_is_a_fault_and_a_move_without_its_start_is_counted() {
    let logs = Cluster::moving().finished().logs;
    for source_end in 0..=logs[0].len() {
        for target_end in 0..=logs[1].len() {
            let logs = [logs[0][..source_end].to_vec(), logs[1][..target_end].to_vec()];
            Cluster { logs, ..Cluster::default() }.check().unwrap();
        }
    }
    let mut check = MoveCheck::default();
    for (chain, log) in (0..).zip(&logs) {
        (0..).zip(log).for_each(|(seq, it)| check.add(chain, seq + 100, &entry(seq, it)));
    }
    assert_eq!(check.check(), Ok(CheckedMoves { other_moves: 1, ..CheckedMoves::default() }));
}
