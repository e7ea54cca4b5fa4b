//! Schedules and injects the faults of a torture run.
//!
//! A seed determines the faults, their targets, their durations and the gaps between them. Faults
//! come in overlapping bursts. After each burst all are undone, and the cluster must serve during a
//! quiet period.

use super::nodes::{Nodes, State};
use super::usage::Usage;
use crate::cli::status;
use chainring_proofs::simulate::dice::Dice;
use chainring_runtime::transport::Faults;
use clap::ValueEnum;
use std::thread;
use std::time::{Duration, Instant};

/// An injected fault. Times are in nanoseconds since the run began.
pub struct Act {
    pub kind: Kind,
    /// Number of affected nodes; 1 for a fault of links.
    pub count: usize,
    pub what: String,
    pub began: u64,
    pub ended: u64,
}

/// The kind of a fault.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Kind {
    /// When processes are killed.
    Kill,
    /// Processes are paused.
    Sleep,
    /// Links are cut, or drop, duplicate and delay datagrams.
    Link,
    /// When a disk has no room.
    Disk,
    /// When a disk is slow to sync.
    SlowDisk,
    /// When nodes join, leave or are replaced, or coordinators change.
    Members,
    /// When a node's clock is wrong.
    Clock,
}

impl Kind {
    /// All kinds, with their names.
    pub const ALL: [(Kind, &str); 7] = [
        (Kind::Kill, "killed"),
        (Kind::Sleep, "asleep"),
        (Kind::Link, "links cut or bad"),
        (Kind::Disk, "full disk"),
        (Kind::Members, "joining or leaving"),
        (Kind::Clock, "wrong clock"),
        (Kind::SlowDisk, "slow disk"),
    ];
}

/// Summarizes how often each kind of fault occurred, counting it once for each affected node.
pub fn counted(acts: &[Act]) -> String {
    let of = |kind| acts.iter().filter(move |act| act.kind == kind).map(|act| act.count);
    let kinds = Kind::ALL.map(|(kind, name)| format!("{name} {}", of(kind).sum::<usize>()));
    format!("{} faults ({})", acts.len(), kinds.join(", "))
}

/// Whether disks become slow.
#[derive(Clone, Copy, Debug, Eq, PartialEq, ValueEnum)]
pub enum SlowDisks {
    /// Beside the other faults.
    Also,
    /// Instead of them, one at a time and in a healthy cluster.
    Only,
}

/// The fault injector.
pub struct Nemesis {
    slow_disks: Option<SlowDisks>,
    dice: Dice,
    /// Draws the jumps of clocks, if there are any.
    clocks: Option<Clocks>,
    start: Instant,
    /// The longest delay of a node in a staggered restart, in milliseconds.
    max_stagger: u64,
    /// The nodes that are never killed.
    spared: Vec<u32>,
    /// The injected faults.
    pub acts: Vec<Act>,
    /// The active faults: when and how to undo each, and the index of its [`Act`].
    under_way: Vec<(Instant, Undo, usize)>,
    /// Unexpected exits of nodes, and errors in injecting or undoing faults.
    pub complaints: Vec<String>,
}

/// The jumps of clocks: one node at a time, whatever else goes on.
struct Clocks {
    dice: Dice,
    /// When the next clock jumps, or the wrong one jumps back.
    next: Instant,
    /// The node whose clock is wrong, and the index of that [`Act`].
    wrong: Option<(u32, usize)>,
}

/// How to undo a fault.
enum Undo {
    Restart(Vec<u32>),
    Wake(Vec<u32>),
    Mend(Vec<(u32, u32)>),
    Calm,
    MakeRoom(u32),
    SpeedUp(u32),
    ComeBack(u32),
    /// When there is nothing to undo.
    Nothing,
}

/// The polling interval of the nemesis.
const LOOK: Duration = Duration::from_millis(5);

/// The ranges from which a clock's error is drawn, in milliseconds: from 50 ms to a year.
const CLOCK_ERRORS: [(u64, u64); 4] =
    [(50, 200), (200, 5000), (5000, 7_200_000), (7_200_000, 365 * 86_400_000)];

impl Nemesis {
    /// Creates the nemesis for a run that began at `start`.
    pub fn new(seed: u64, start: Instant, max_stagger: u64, slow_disks: Option<SlowDisks>) -> Self {
        let dice = Dice::new(seed);
        Nemesis {
            dice,
            slow_disks,
            clocks: None,
            start,
            max_stagger: max_stagger.max(2000),
            spared: Vec::new(),
            acts: Vec::new(),
            under_way: Vec::new(),
            complaints: Vec::new(),
        }
    }

    /// Lets it also make clocks jump.
    pub fn shift_clocks(&mut self) {
        let dice = Dice::new(self.dice.clone().below(u64::MAX));
        self.clocks = Some(Clocks { dice, next: self.start + Duration::from_secs(1), wrong: None });
    }

    /// Injects faults for `time`, and then undoes those still active.
    pub fn torture(&mut self, nodes: &mut Nodes, time: Duration) {
        let end = Instant::now() + time;
        let (mut next, mut left) = (Instant::now() + Duration::from_secs(1), self.row());
        while Instant::now() < end {
            self.complaints.extend(nodes.ended());
            self.undo(nodes, Instant::now());
            if left == 0 && self.under_way.is_empty() {
                (next, left) = (Instant::now() + self.between(300, 1500), self.row());
            }
            let is_due = left > 0 && Instant::now() >= next;
            if is_due && self.slow_disks == Some(SlowDisks::Only) {
                if status::is_healthy(&nodes.cluster).0 {
                    self.slow_down(nodes);
                }
                left = 0;
            } else if is_due {
                if self.under_way.is_empty() {
                    let failed = self.operate(nodes).err();
                    self.complaints.extend(failed);
                    if self.slow_disks.is_some() && self.dice.below(3) == 0 {
                        self.slow_down(nodes);
                    }
                }
                self.act(nodes);
                left -= 1;
                next = Instant::now() + self.between(50, 1000);
            }
            if self.clocks.as_ref().is_some_and(|clocks| Instant::now() >= clocks.next) {
                self.jump(nodes);
            }
            thread::sleep(LOOK);
        }
        if self.clocks.as_ref().is_some_and(|clocks| clocks.wrong.is_some()) {
            self.jump(nodes);
        }
        self.undo_all(nodes);
    }

    /// Injects one fault in each `interval` of `time`, and prints and judges what the nodes use. It
    /// spares the first node of each chain, since a restart would hide a leak.
    pub fn soak(&mut self, nodes: &mut Nodes, time: Duration, interval: Duration) {
        let first = |chain| nodes.cluster.nodes_of(chain).next().map(|node| node.id);
        self.spared = nodes.cluster.chains().filter_map(first).collect();
        let (start, mut usage) = (Instant::now(), Usage::default());
        let (mut next_fault, mut next_sample) = (interval / 2, Duration::ZERO);
        while start.elapsed() < time {
            self.complaints.extend(nodes.ended());
            self.undo(nodes, Instant::now());
            if start.elapsed() >= next_sample {
                usage.sample(nodes, start.elapsed().div_duration_f64(time));
                next_sample += interval / 7;
            }
            if start.elapsed() >= next_fault {
                self.act(nodes);
                next_fault += interval;
            }
            thread::sleep(LOOK);
        }
        self.undo_all(nodes);
        say!("{}", usage.table(&self.spared));
        self.complaints.extend(usage.complaints(time));
    }

    fn undo_all(&mut self, nodes: &mut Nodes) {
        let all = Instant::now() + Duration::from_secs(3600);
        while !self.under_way.is_empty() {
            self.undo(nodes, all);
        }
    }

    /// Draws the number of faults in a burst.
    fn row(&mut self) -> u64 {
        self.dice.within(1..6)
    }

    fn between(&mut self, least: u64, most: u64) -> Duration {
        Duration::from_millis(self.dice.within(least..most))
    }

    fn act(&mut self, nodes: &mut Nodes) {
        let mut up = nodes.which_are(State::Up);
        up.retain(|id| !self.spared.contains(id));
        // Always draw all numbers, so that the random sequence depends less on timing.
        let (drawn, one, other) = (self.dice.below(100), self.dice.below(64), self.dice.below(64));
        let Some(victim) = up.get(one as usize % up.len().max(1)).copied() else { return };
        let others: Vec<_> =
            nodes.cluster.nodes.iter().map(|node| node.id).filter(|id| *id != victim).collect();
        let other = others.get(other as usize % others.len().max(1)).copied();
        match (drawn, other) {
            (0..2, _) => self.join(nodes),
            (2..6, _) => self.fill_disk(nodes, victim),
            (6..10, _) if nodes.leave(victim) => {
                let time = self.between(1000, 8000);
                let what = format!("{victim} leaves");
                self.began(Kind::Members, 1, what, time, Undo::ComeBack(victim));
            }
            (6..27, _) => self.kill(nodes, vec![victim], 2000),
            (27..30, _) => {
                up.into_iter().for_each(|id| self.kill(nodes, vec![id], self.max_stagger))
            }
            (30..33, _) => self.kill(nodes, up, 2000),
            (33..55, _) => self.put_to_sleep(nodes, vec![victim]),
            (55..60, Some(other)) if up.contains(&other) => {
                self.put_to_sleep(nodes, vec![victim, other]);
            }
            (60..68, Some(other)) => {
                self.cut(nodes, vec![(victim, other)], format!("{victim} → {other} cut"));
            }
            (68..76, Some(other)) => {
                let both = vec![(victim, other), (other, victim)];
                self.cut(nodes, both, format!("{victim} ↔ {other} cut"));
            }
            (76..80, _) => {
                let out = others.iter().map(|other| (victim, *other)).collect();
                self.cut(nodes, out, format!("{victim} is not heard"));
            }
            (80..84, _) => {
                let into = others.iter().map(|other| (*other, victim)).collect();
                self.cut(nodes, into, format!("{victim} hears nothing"));
            }
            (84..90, _) => {
                let all = others.iter().flat_map(|other| [(victim, *other), (*other, victim)]);
                self.cut(nodes, all.collect(), format!("{victim} is cut off"));
            }
            (90..94, _) => {
                if let Some(what) = nodes.move_role(victim, one as usize) {
                    self.began(Kind::Members, 1, what, Duration::ZERO, Undo::Nothing);
                }
            }
            _ => self.misbehave(nodes),
        }
    }

    /// Kills nodes, and restarts them together within `max_millis`.
    fn kill(&mut self, nodes: &mut Nodes, victims: Vec<u32>, max_millis: u64) {
        let failed = victims.iter().filter_map(|victim| nodes.kill(*victim).err());
        self.complaints.extend(failed);
        let time = self.between(0, max_millis);
        let what = format!("{} killed", list(&victims));
        self.began(Kind::Kill, victims.len(), what, time, Undo::Restart(victims));
    }

    fn put_to_sleep(&mut self, nodes: &mut Nodes, victims: Vec<u32>) {
        victims.iter().for_each(|victim| nodes.put_to_sleep(*victim));
        let time = self.between(100, 3000);
        let what = format!("{} paused", list(&victims));
        self.began(Kind::Sleep, victims.len(), what, time, Undo::Wake(victims));
    }

    fn cut(&mut self, nodes: &mut Nodes, links: Vec<(u32, u32)>, what: String) {
        links.iter().for_each(|(from, to)| nodes.links.cut(*from, *to));
        let time = self.between(200, 2500);
        self.began(Kind::Link, 1, what, time, Undo::Mend(links));
    }

    /// Makes all links drop, duplicate and delay datagrams for a while.
    fn misbehave(&mut self, nodes: &mut Nodes) {
        let percent = |dice: &mut Dice, most: u64| dice.below(most) as f64 / 100.0;
        let (drop, duplicate) = (percent(&mut self.dice, 20), percent(&mut self.dice, 30));
        let delay = percent(&mut self.dice, 50);
        let most = self.between(1, 100);
        nodes.links.misbehave(&Faults {
            drop,
            duplicate,
            delay,
            delay_for: Duration::ZERO..most,
            ..Faults::default()
        });
        let what = format!(
            "all links lose {:.0} %, double {:.0} %, delay {:.0} % by up to {} ms",
            drop * 100.0,
            duplicate * 100.0,
            delay * 100.0,
            most.as_millis()
        );
        let time = self.between(500, 3000);
        self.began(Kind::Link, 1, what, time, Undo::Calm);
    }

    fn fill_disk(&mut self, nodes: &mut Nodes, victim: u32) {
        if nodes.fill_disk(victim) {
            let time = self.between(100, 3000);
            let what = format!("{victim} has a full disk");
            self.began(Kind::Disk, 1, what, time, Undo::MakeRoom(victim));
        }
    }

    fn slow_down(&mut self, nodes: &Nodes) {
        let victim = self.dice.pick(&nodes.cluster.nodes).id;
        let (millis, time) = (self.dice.pick(&[20, 200, 1000, 4000]), self.between(2000, 20_000));
        self.complaints.extend(nodes.delay_syncs(victim, millis).err());
        let what = format!("each sync of {victim} takes {millis} ms");
        self.began(Kind::SlowDisk, 1, what, time, Undo::SpeedUp(victim));
    }

    /// Sets the wrong clock right, or makes one wrong.
    fn jump(&mut self, nodes: &Nodes) {
        let Some(Clocks { dice, next, wrong }) = &mut self.clocks else { return };
        let now = self.start.elapsed().as_nanos() as u64;
        if let Some((victim, act)) = wrong.take() {
            self.complaints.extend(nodes.shift_clock(victim, 0).err());
            self.acts[act].ended = now;
            *next = Instant::now() + Duration::from_millis(dice.within(1500..3000));
            return;
        }
        let victim = dice.pick(&nodes.cluster.nodes).id;
        let (min, max) = dice.pick(&CLOCK_ERRORS);
        let millis = dice.within(min..max) as i64 * dice.pick(&[1, -1]);
        self.complaints.extend(nodes.shift_clock(victim, millis).err());
        let what = format!("the clock of {victim} jumps by {:+} s", millis as f64 / 1000.0);
        *wrong = Some((victim, self.acts.len()));
        self.acts.push(Act { kind: Kind::Clock, count: 1, what, began: now, ended: now });
        *next = Instant::now() + Duration::from_millis(dice.within(2000..6000));
    }

    fn join(&mut self, nodes: &mut Nodes) {
        match nodes.join(|nodes| self.undo_all(nodes)) {
            Ok(None) => {}
            Ok(Some(id)) => {
                let what = format!("{id} is new, and joins");
                self.began(Kind::Members, 1, what, Duration::ZERO, Undo::Nothing);
            }
            Err(why) => self.complaints.push(why),
        }
    }

    /// Now and then, while no other fault is active, kills a coordinator for good. The operator
    /// first makes a mistake, and then replaces it.
    fn operate(&mut self, nodes: &mut Nodes) -> Result<(), String> {
        let [chance, first, mistake, returns] = [4, 3, 4, 2].map(|n| self.dice.below(n) as usize);
        let Some(coordinators) = (chance == 0).then(|| nodes.replaceable()).flatten() else {
            return Ok(());
        };
        // Resetting a wrong clock needs its node's directory, which a replacement may delete.
        if self.clocks.as_ref().is_some_and(|clocks| clocks.wrong.is_some()) {
            self.jump(nodes);
        }
        let (lost, other) = (coordinators[first], coordinators[(first + 1) % 3]);
        let began = self.start.elapsed().as_nanos() as u64;
        nodes.kill(lost)?;
        let command = match mistake {
            0 => "recover --yes".to_string(),
            1 => format!("forget {other}"),
            2 => format!("replace {other}"),
            _ => nodes.kill(other).map(|()| format!("replace {other}"))?, // it is only rebooting
        };
        self.complaints.extend(nodes.operator.expect_refusal(&command).err());
        nodes.restart(other)?;
        let new = nodes.replace(lost, returns == 1)?;
        let fate = if returns == 1 { "returns afterwards" } else { "has lost its disk" };
        let what =
            format!("after a wrong `{command}`, {new} replaces coordinator {lost}, which {fate}");
        let ended = self.start.elapsed().as_nanos() as u64;
        self.acts.push(Act { kind: Kind::Members, count: 1, what, began, ended });
        Ok(())
    }

    fn began(&mut self, kind: Kind, count: usize, what: String, time: Duration, undo: Undo) {
        let began = self.start.elapsed().as_nanos() as u64;
        self.acts.push(Act { kind, count, what, began, ended: began });
        self.under_way.push((Instant::now() + time, undo, self.acts.len() - 1));
    }

    /// Undoes the faults whose time is up.
    fn undo(&mut self, nodes: &mut Nodes, now: Instant) {
        let (due, later) =
            std::mem::take(&mut self.under_way).into_iter().partition(|it| it.0 <= now);
        self.under_way = later;
        let due: Vec<(Instant, Undo, usize)> = due;
        for (_, undo, act) in due {
            match undo {
                Undo::Restart(victims) => {
                    let failed = victims.into_iter().filter_map(|id| nodes.restart(id).err());
                    self.complaints.extend(failed);
                }
                Undo::Wake(victims) => victims.into_iter().for_each(|victim| nodes.wake(victim)),
                Undo::Mend(links) => {
                    let others = self.under_way.iter().filter_map(|(_, undo, _)| match undo {
                        Undo::Mend(links) => Some(links),
                        _ => None,
                    });
                    // A link stays cut while another active fault also cuts it.
                    let others: Vec<_> = others.flatten().collect();
                    let over = links.iter().filter(|link| !others.contains(link));
                    over.for_each(|(from, to)| nodes.links.mend(*from, *to));
                }
                Undo::Calm => nodes.links.misbehave(&Faults::default()),
                Undo::MakeRoom(victim) => self.complaints.extend(nodes.make_room(victim).err()),
                Undo::SpeedUp(victim) => self.complaints.extend(nodes.delay_syncs(victim, 0).err()),
                Undo::ComeBack(victim) if nodes.come_back(victim) => {}
                Undo::ComeBack(victim) => {
                    // The node is down or paused, so retry later.
                    let again = Instant::now() + Duration::from_millis(200);
                    self.under_way.push((again, Undo::ComeBack(victim), act));
                    continue;
                }
                Undo::Nothing => {}
            }
            self.acts[act].ended = self.start.elapsed().as_nanos() as u64;
        }
    }
}

fn list(nodes: &[u32]) -> String {
    let nodes: Vec<_> = nodes.iter().map(u32::to_string).collect();
    nodes.join(", ")
}
