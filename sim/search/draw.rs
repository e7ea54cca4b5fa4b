//! Draws a plan from a seed. Each plan has only a few kinds of faults and operations, so that those
//! occur often enough to meet (swarm testing).

mod faults;
mod operations;

use fastrand::Rng;
use std::collections::BTreeSet;

/// The hosts that can have a node.
const HOSTS: &str = "abcdefghijkl";

/// The seconds during which episodes begin, and how many there are at most.
const LENGTH: f64 = 22.0;
const EPISODES: usize = 12;

/// A kind of fault, or a procedure of the manual.
pub struct Kind {
    pub name: &'static str,
    /// The starts of the faults and commands that it can draw.
    pub events: &'static [&'static str],
    /// Whether a cluster can have it.
    fits: fn(&Draw) -> bool,
    /// Adds one episode at the current time, and moves that time to its last step.
    draw: fn(&mut Draw),
}

pub fn kinds() -> impl Iterator<Item = &'static Kind> {
    faults::ALL.iter().chain(&operations::ALL)
}

/// A plan that is being drawn, and what its cluster would be if all commands succeeded.
struct Draw {
    rng: Rng,
    is_ring: bool,
    has_zones: bool,
    /// The hosts of each chain, or of the ring.
    chains: Vec<Vec<char>>,
    first_chains: usize,
    /// How many hosts have had a node.
    used: usize,
    /// The one host whose disk or clock may go wrong.
    unlucky: char,
    /// The chance that a command is interrupted.
    interruptions: f64,
    /// What further clients do, if there are any.
    workload: Option<&'static str>,
    header: BTreeSet<String>,
    now: f64,
    steps: Vec<(f64, String)>,
}

/// Returns the text of a seed's plan, which has only these kinds.
pub fn plan(seed: u64, kinds: &[&'static Kind]) -> String {
    let mut rng = Rng::with_seed(seed);
    let (mut draw, cluster, mut chosen) = loop {
        let (draw, cluster) = Draw::new(rng.fork());
        let fitting = Vec::from_iter(kinds.iter().filter(|kind| (kind.fits)(&draw)));
        if !fitting.is_empty() {
            break (draw, cluster, fitting);
        }
    };
    rng.shuffle(&mut chosen);
    let is_fault = |kind: &Kind| faults::ALL.iter().any(|fault| fault.name == kind.name);
    let (faults, operations): (Vec<&Kind>, _) = chosen.iter().copied().partition(|it| is_fault(it));
    let counts =
        rng.choice([(1, 0), (3, 0), (0, 2), (0, 4), (1, 2), (1, 3), (2, 3)]).unwrap_or((1, 1));
    let some = faults.iter().take(counts.0).chain(operations.iter().take(counts.1));
    let mut some = Vec::from_iter(some.copied());
    if some.is_empty() {
        some.push(chosen[0]);
    }
    draw.sizes();
    for episode in 0..EPISODES {
        // Each kind occurs once before any is repeated.
        let kind = some.get(episode).copied().unwrap_or_else(|| draw.pick(&some));
        let began = draw.now;
        if began < LENGTH && (kind.fits)(&draw) {
            (kind.draw)(&mut draw);
        }
        // One episode in four overlaps the next.
        draw.now = if draw.chance(0.25) { began } else { draw.now } + draw.between(0.05, 6.0);
    }
    if draw.header.contains("earlier") {
        // Nothing shuts out a paused restore of an earlier release.
        for (_, line) in draw.steps.iter_mut().filter(|(_, line)| line.contains("$ restore ")) {
            line.truncate(line.find(" ; pause ").unwrap_or(line.len()));
        }
    }
    draw.steps.sort_by(|one, other| one.0.total_cmp(&other.0));
    let steps = draw.steps.iter().map(|(time, text)| format!("{time:.3}s {text}"));
    let lines = [format!("# seed {seed}"), cluster].into_iter().chain(draw.header).chain(steps);
    lines.map(|line| line + "\n").collect()
}

impl Draw {
    /// Draws a cluster. Returns its line too.
    fn new(mut rng: Rng) -> (Draw, String) {
        // The protocol, the number of chains, and the nodes of each.
        let shapes = [("chain", 1, 3); 6].into_iter().chain([
            ("chain", 1, 1),
            ("chain", 1, 2),
            ("chain", 1, 4),
            ("chain", 1, 5),
            ("chain", 2, 1),
            ("chain", 2, 3),
            ("ring", 1, 3),
            ("ring", 1, 4),
            ("ring", 1, 4),
            ("ring", 1, 5),
        ]);
        let (protocol, chains, each) =
            rng.choice(Vec::from_iter(shapes)).unwrap_or(("chain", 1, 3));
        let hosts = Vec::from_iter(HOSTS.chars().take(chains * each));
        let has_zones = each >= 3 && rng.f64() < 0.4;
        let mut line = format!("cluster {protocol}");
        hosts.iter().for_each(|host| line += &format!(" {host}"));
        line.extend((chains > 1).then(|| format!(" --chains {chains}")));
        line.extend((each == 5 && rng.bool()).then_some(" --coordinators 5"));
        if has_zones {
            hosts
                .iter()
                .zip(ZONES.iter().cycle())
                .for_each(|(_, it)| line += &format!(" --zone {it}"));
        }
        let draw = Draw {
            is_ring: protocol == "ring",
            has_zones,
            chains: hosts.chunks(each).map(Vec::from).collect(),
            first_chains: chains,
            used: hosts.len(),
            unlucky: hosts[rng.usize(..hosts.len())],
            interruptions: if rng.bool() { 0.0 } else { 0.5 },
            workload: None,
            header: BTreeSet::new(),
            now: rng.f64(),
            steps: Vec::new(),
            rng,
        };
        (draw, line)
    }

    /// Draws the delays, the settings and the clients.
    fn sizes(&mut self) {
        let delay = format!("delay {}", self.duration(0.0001, 0.015));
        let sync_time = format!("sync-time {}", self.duration(0.0002, 0.02));
        let workloads = ["registers", "transactions", "queue", "locks", "caches", "messages"];
        let workload = if self.is_ring { workloads[0] } else { self.pick(&workloads) };
        self.workload = self.chance(0.3).then_some(workload);
        self.header.extend(self.workload.map(|it| format!("clients 2 {it}")));
        let mut lines = vec![delay, sync_time];
        if !self.is_ring {
            lines.extend(["set retain-bytes = 4096", "functions"].map(String::from));
        }
        if !self.is_ring && self.chains[0].len() >= 3 {
            lines.push("set min-copies = 2".into());
        }
        for line in lines {
            if self.chance(0.3) {
                self.header.insert(line);
            }
        }
    }

    fn chance(&mut self, chance: f64) -> bool {
        self.rng.f64() < chance
    }

    fn pick<T: Clone>(&mut self, some: &[T]) -> T {
        some[self.rng.usize(..some.len())].clone()
    }

    /// Draws a number whose logarithm is uniform.
    fn between(&mut self, least: f64, most: f64) -> f64 {
        least * (most / least).powf(self.rng.f64())
    }

    /// Draws a duration between so many seconds.
    fn duration(&mut self, least: f64, most: f64) -> String {
        written(self.between(least, most))
    }

    /// Lets between so many seconds pass.
    fn wait(&mut self, least: f64, most: f64) {
        self.now += self.between(least, most);
    }

    fn hosts(&self) -> Vec<char> {
        self.chains.concat()
    }

    /// Picks a host that has a node.
    fn host(&mut self) -> char {
        self.pick(&self.hosts())
    }

    /// Picks another one, if there is one.
    fn other_than(&mut self, host: char) -> char {
        let others = Vec::from_iter(self.hosts().into_iter().filter(|it| *it != host));
        if others.is_empty() { host } else { self.pick(&others) }
    }

    /// Takes a host that has had no node.
    fn new_host(&mut self) -> char {
        self.used += 1;
        char::from(HOSTS.as_bytes()[self.used - 1])
    }

    fn has_hosts_for(&self, nodes: usize) -> bool {
        self.used + nodes <= HOSTS.len()
    }

    fn step(&mut self, text: String) {
        self.steps.push((self.now, text));
    }
}

const ZONES: [&str; 3] = ["x", "y", "z"];

/// Writes a number of seconds as a plan's duration.
fn written(seconds: f64) -> String {
    match seconds {
        ..0.01 => format!("{:.0}us", seconds * 1e6),
        ..1.0 => format!("{:.0}ms", seconds * 1e3),
        _ => format!("{seconds:.1}s"),
    }
}

fn address(host: char) -> String {
    format!("10.0.0.{}", host as u8 - b'a' + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_is_a_plan_and_seeds_draw_every_event() {
        let all = Vec::from_iter(kinds());
        let plans = Vec::from_iter((0..2000).map(|seed| plan(seed, &all)));
        assert_eq!(plans[7], plan(7, &all));
        for event in all.iter().flat_map(|kind| kind.events) {
            assert!(plans.iter().any(|it| it.contains(&format!(" {event} "))), "{event}");
        }
    }

    #[test]
    fn each_kind_makes_a_plan_by_itself() {
        for kind in kinds() {
            assert!(plan(1, &[kind]).lines().any(|it| it.contains("s ")), "{}", kind.name);
        }
    }
}
