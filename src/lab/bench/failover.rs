//! What a failover loses: the same queue and counter on a chain and on Redis with Sentinel, while
//! the machine that takes the writes is killed or cut off.
//!
//! Each store has three machines, numbered from 0; the first has the head or the primary. A machine
//! is a node of the chain, or a Redis and a Sentinel. Each has two clients, which are on its side
//! of a partition.

mod clients;
mod relay;
mod sentinel;

use super::load::IS_INTERRUPTED;
use crate::cli::common::claims::{Claims, Evidence};
use crate::cli::common::plan::Plan;
use crate::lab::table::Table;
use crate::lab::torture::nodes::Nodes;
use chainring::local::processes::How;
use chainring_proofs::checker::run::grouped;
use clients::{Acknowledged, Route, Scene};
use sentinel::Sentinels;
use serde::Serialize;
use std::fmt;
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::{Duration, Instant};

/// How many machines a store has.
const MACHINES: usize = 3;

/// How long clients write before the fault.
const CALM: Duration = Duration::from_secs(1);

/// How long a store may take to start, or to settle after the fault.
const PATIENCE: Duration = Duration::from_secs(60);

/// What each store lost under each fault.
#[derive(Debug, Serialize)]
pub struct Losses {
    /// How long each fault lasted.
    seconds: f64,
    cases: Vec<Case>,
}

#[derive(Debug, Serialize)]
struct Case {
    #[serde(skip)]
    is_ours: bool,
    fault: Fault,
    store: String,
    /// Whether another machine took the writes in the end.
    failed_over: bool,
    jobs: usize,
    jobs_lost: usize,
    increments: usize,
    increments_lost: usize,
}

#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Fault {
    Kill,
    Partition,
}

#[derive(Clone, Copy, Eq, PartialEq)]
enum Contender {
    Chain,
    Redis,
    RedisWithWait,
}

/// Three machines. Dropping them ends their processes.
trait Machines {
    fn name(&self) -> String;

    fn route(&self) -> Route;

    /// Kills the processes of the first machine.
    fn kill(&mut self) -> Result<(), String>;

    /// Cuts the links between the first machine and the others, or mends them.
    fn partition(&mut self, is_cut: bool);

    /// The machine that takes the writes, if the others agree on one.
    fn leader(&self) -> Option<usize>;
}

impl Machines for Nodes {
    fn name(&self) -> String {
        "Chainring".to_string()
    }

    fn route(&self) -> Route {
        Route {
            servers: self.cluster.nodes.iter().map(|node| node.resp).collect(),
            sentinels: None,
        }
    }

    fn kill(&mut self) -> Result<(), String> {
        Nodes::kill(self, self.cluster.nodes[0].id)
    }

    fn partition(&mut self, is_cut: bool) {
        let first = self.cluster.nodes[0].id;
        let others = self.cluster.nodes[1..].iter();
        for (from, to) in others.flat_map(|other| [(first, other.id), (other.id, first)]) {
            if is_cut { self.links.cut(from, to) } else { self.links.mend(from, to) }
        }
    }

    fn leader(&self) -> Option<usize> {
        let info: String = clients::ask(self.cluster.nodes[1].resp, &["INFO"])?;
        let members = info.lines().find_map(|line| line.strip_prefix("chain:"))?;
        let head: u32 = members.split(' ').next()?.parse().ok()?;
        self.cluster.nodes.iter().position(|node| node.id == head)
    }
}

impl Losses {
    /// Runs all cases at the same time, each on a store of its own, with faults of this length.
    pub fn run(length: Duration, dir: &Path) -> Result<Self, String> {
        // Fail before starting anything if Redis is not installed.
        sentinel::program()?;
        let cases = thread::scope(|scope| {
            let mut threads = Vec::new();
            for fault in [Fault::Kill, Fault::Partition] {
                for contender in [Contender::Chain, Contender::Redis, Contender::RedisWithWait] {
                    let dir = dir.join(threads.len().to_string());
                    threads.push(scope.spawn(move || Case::run(contender, fault, length, &dir)));
                }
            }
            let panicked = |_| Err("a case panicked".to_string());
            let cases = threads.into_iter().map(|thread| thread.join().unwrap_or_else(panicked));
            cases.collect::<Result<_, _>>()
        })?;
        Ok(Losses { seconds: length.as_secs_f64(), cases })
    }

    /// Judges whether the chain has kept each acknowledged write, for each fault.
    pub fn claims(&self) -> Claims {
        let name = |fault: Fault| format!("the chain loses no write ({fault:?})").to_lowercase();
        let mut claims = Claims::declare([Fault::Kill, Fault::Partition].map(name));
        for case in self.cases.iter().filter(|it| it.is_ours) {
            let has_lost = case.jobs_lost + case.increments_lost > 0;
            if has_lost {
                show!("error: {} has lost acknowledged writes\n", case.store);
            }
            let writes = if case.failed_over { case.jobs.min(case.increments) } else { 0 };
            claims.record(&name(case.fault), Evidence::of(writes, has_lost));
        }
        claims
    }
}

impl Case {
    fn run(
        contender: Contender,
        fault: Fault,
        length: Duration,
        dir: &Path,
    ) -> Result<Self, String> {
        let mut machines: Box<dyn Machines> = match contender {
            Contender::Chain => {
                let plan =
                    Plan { nodes: Some(MACHINES as u32), resp_port: Some(0), ..Plan::default() };
                Box::new(Nodes::start(&plan, dir, How::default(), 0)?)
            }
            Contender::Redis | Contender::RedisWithWait => Box::new(Sentinels::start(dir)?),
        };
        let waits = contender == Contender::RedisWithWait;
        let store = machines.name() + if waits { " and WAIT 1" } else { "" };
        let scene = Scene::new(machines.route(), waits);
        let (acknowledged, disturbed) = scene.with_clients(|| {
            until(&format!("{store} takes no writes"), || scene.has_begun().then_some(()))?;
            pause(CALM)?;
            match fault {
                Fault::Kill => machines.kill()?,
                Fault::Partition => machines.partition(true),
            }
            scene.separate_clients(fault == Fault::Partition);
            pause(length)
        });
        disturbed?;
        machines.partition(false);
        let (leader, (jobs, counter)) = until(&format!("{store} did not recover"), || {
            let leader = machines.leader()?;
            Some((leader, scene.contents(leader)?))
        })?;
        let Acknowledged { jobs: pushed, counts } = &acknowledged;
        Ok(Case {
            is_ours: contender == Contender::Chain,
            fault,
            store,
            failed_over: leader != 0,
            jobs: pushed.len(),
            jobs_lost: pushed.iter().filter(|job| !jobs.contains(job)).count(),
            increments: counts.len(),
            increments_lost: lost_increments(counts, counter),
        })
    }
}

/// Counts the acknowledged increments, given by their replies, that a counter ending at `last` has
/// lost. It misses a lost one whose number was reused by an unacknowledged increment.
fn lost_increments(counts: &[u64], last: u64) -> usize {
    let kept: std::collections::HashSet<_> =
        counts.iter().filter(|count| **count <= last).collect();
    counts.len() - kept.len()
}

/// Waits for a condition; `otherwise` is the error if it does not come.
fn until<T>(otherwise: &str, mut condition: impl FnMut() -> Option<T>) -> Result<T, String> {
    let start = Instant::now();
    while start.elapsed() < PATIENCE {
        if let Some(found) = condition() {
            return Ok(found);
        }
        pause(Duration::from_millis(100))?;
    }
    Err(format!("{otherwise} within {} s", PATIENCE.as_secs()))
}

/// Sleeps, unless the user interrupts.
fn pause(time: Duration) -> Result<(), String> {
    let start = Instant::now();
    while start.elapsed() < time {
        if IS_INTERRUPTED.load(Relaxed) {
            return Err("interrupted".to_string());
        }
        thread::sleep(Duration::from_millis(20));
    }
    Ok(())
}

impl fmt::Display for Losses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "Six clients push jobs to a queue and increment a counter on three machines. The \
             machine with the head or the primary is killed, or is cut off with its two clients \
             for {} s. Redis has appendfsync always, and its Sentinels suspect a server after 1 s. \
             Only acknowledged writes count.\n",
            self.seconds
        )?;
        let row = |case: &Case| {
            let fault = format!("{:?}", case.fault).to_lowercase();
            let failed_over = if case.failed_over { "yes" } else { "no" }.to_string();
            let numbers = [case.jobs, case.jobs_lost, case.increments, case.increments_lost];
            [fault, case.store.clone(), failed_over]
                .into_iter()
                .chain(numbers.map(grouped))
                .collect()
        };
        let heads =
            ["fault", "store", "failed over", "jobs", "jobs lost", "increments", "increments lost"];
        let heads = heads.map(str::to_string).to_vec();
        write!(f, "{}", Table { heads, rows: self.cases.iter().map(row).collect() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_increment_is_lost_if_its_number_came_twice_or_is_beyond_the_last() {
        assert_eq!(lost_increments(&[1, 3, 4], 5), 0);
        assert_eq!(lost_increments(&[1, 2, 3, 4, 2, 3], 3), 3);
    }
}
