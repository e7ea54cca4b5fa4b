//! The text of a plan. Any line but `cluster` can be deleted, and the rest is still a plan.

use super::hosts::Host;
use crate::lab::torture::workloads::Workload;
use bytesize::ByteSize;
use chainring::config::Protocol;
use clap::ValueEnum;
use std::time::Duration;

/// How long a plan goes on after its last step: longer than writes may take to resume.
const TAIL: Duration = Duration::from_secs(6);

/// The most steps of a plan, each of which has a thread.
const STEPS: usize = 200;

/// The latest time, and the longest duration.
const LONGEST: Duration = Duration::from_secs(3600);

/// The largest value of a line `values`, and the size of all. Simulated disks take real memory.
const LARGEST: ByteSize = ByteSize::mib(8);
const ALL_VALUES: ByteSize = ByteSize::mib(256);

/// The length of QUIC's first packets. A link's MTU also counts the headers of UDP and IPv4.
const QUIC_PACKET: i64 = 1200;
const HEADERS: i64 = 28;

/// The simulator's faults of links, each with the command and the arguments that end it. Those of
/// `delay` and `sync-time` are in the plan.
const LINK_FAULTS: [(&str, &str, &str); 7] = [
    ("cut", "heal", ""),
    ("delay", "delay", ""),
    ("duplicate", "duplicate", "0%"),
    ("loss", "loss", "0%"),
    ("mtu", "mtu", "1500"),
    ("rate", "rate", "0"),
    ("reorder", "reorder", "0% 1ms"),
];

/// Its faults of hosts, in the same way.
const HOST_FAULTS: [(&str, &str, &str); 9] = [
    ("clock-drift", "clock-drift", "+0%"),
    ("clock-jump", "clock-offset", "+0s"),
    ("eio", "eio", "0%"),
    ("free-space", "free-space", "8GiB"),
    ("pause", "resume", ""),
    ("slow", "slow", "0s"),
    ("stalls", "stalls", "0% 1ms"),
    ("sync-time", "sync-time", ""),
    ("syncs", "syncs", "work"),
];

/// A cluster, its clients, and what happens to it.
#[derive(Debug)]
pub struct Plan {
    pub protocol: Protocol,
    /// The hosts of the first nodes, and further arguments of `chainring plan`.
    pub hosts: Vec<Host>,
    pub arguments: Vec<String>,
    pub settings: Vec<Setting>,
    /// The one-way delay of a sound link, and the time of a sync on a sound disk.
    pub delay: Duration,
    pub sync_time: Duration,
    /// Whether the first nodes start with the program of an earlier version.
    pub is_earlier: bool,
    /// Whether the cluster starts empty, and clients wait for a restore of the backup `saved`.
    pub restores: bool,
    /// Whether two clients load libraries of functions.
    pub loads_functions: bool,
    /// Whether a client of each node keeps writing one key.
    pub has_hot_key: bool,
    pub values: Option<Values>,
    /// The number of the ledger's keys.
    pub keys: usize,
    pub workloads: Vec<Workload>,
    /// The clients of each workload, and the pause before each command of a client.
    pub clients: u64,
    pub pace: Duration,
    pub steps: Vec<Step>,
    /// The plan lasts at least this long, even if its steps end earlier.
    least_length: Duration,
}

/// A key of the cluster file, with a dot after its table, and a value.
#[derive(Debug)]
pub struct Setting {
    pub key: String,
    pub value: toml_edit::Value,
}

/// A timed line.
#[derive(Debug)]
pub struct Step {
    pub line: usize,
    pub at: Duration,
    /// The line without its time.
    pub text: String,
    pub action: Action,
}

#[derive(Debug)]
pub enum Action {
    /// A fault, and how long it lasts unless that is to the end of the plan.
    Fault(Fault, Option<Duration>),
    Maintenance(Maintenance),
    Command(Command),
    /// What must hold, and for how long.
    Expect(Expectation, Duration),
}

/// Further keys that clients keep replacing.
#[derive(Clone, Copy, Debug)]
pub struct Values {
    pub count: usize,
    pub length: usize,
    pub clients: usize,
}

#[derive(Clone, Debug)]
pub enum Expectation {
    /// The first chain has the nodes of these hosts as its members.
    Members(Vec<Host>),
    /// The node of this host is no member of the first chain, for two thirds of the time or more.
    MostlyOut(Host),
    /// The first chain keeps its view.
    SameView,
    /// The node of this host serves at least once.
    Serves(Host),
    /// All earlier commands have ended, and the last of them has succeeded.
    Done,
}

#[derive(Debug)]
pub enum Fault {
    /// Faults of the links from a host to some others, and back unless they are one-way.
    Links {
        from: Host,
        to: Vec<Host>,
        is_one_way: bool,
        control: Control,
    },
    Host(Host, Control),
    Kill(Host),
    Stop(Host),
    /// With the simulator's word for how much is lost.
    PowerOff(Host, String),
    /// The node's directory is copied at first, and put back at the end.
    OlderCopy(Host),
}

/// The words of the simulator's lines that begin and end a fault, without the link or host.
#[derive(Debug)]
pub struct Control {
    pub begin: [String; 2],
    pub end: [String; 2],
}

impl Control {
    /// Returns whether it gives a link an MTU that QUIC's packets exceed.
    pub fn is_too_narrow_for_quic(&self) -> bool {
        let [name, mtu] = &self.begin;
        name == "mtu" && mtu.parse().is_ok_and(|mtu: i64| mtu < QUIC_PACKET + HEADERS)
    }

    /// Returns whether it limits a link to less than 100 kbit/s.
    pub fn is_low_rate(&self) -> bool {
        let [name, rate] = &self.begin;
        name == "rate" && rate.parse().is_ok_and(|bytes: u64| (1..12_500).contains(&bytes))
    }

    /// Returns the delay that it gives a link.
    pub fn delay(&self) -> Option<Duration> {
        let [name, time] = &self.begin;
        duration(time).ok().filter(|_| name == "delay")
    }
}

/// What an operator does to a machine.
#[derive(Debug)]
pub enum Maintenance {
    Erase(Host),
    Upgrade(Host),
    CopyFile {
        from: Host,
        to: Host,
    },
    Edit(Vec<Host>, Box<Setting>),
    /// Sends `CHAINRING LEAVE`, which has none of the checks of the command `leave`.
    TellToLeave(Host),
}

/// An operator's command, in whose words `id(HOST)` stands for the number of that host's node.
#[derive(Clone, Debug)]
pub struct Command {
    pub host: Host,
    pub words: Vec<String>,
    pub interruption: Option<Interruption>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Interruption {
    Kill { after: Duration },
    Pause { after: Duration, lasts: Duration },
}

impl Plan {
    /// Returns whether a fault or a setting may keep QUIC's packets from passing.
    pub fn may_be_too_narrow_for_quic(&self) -> bool {
        let sets = |setting: &Setting| {
            setting.key == "mtu" && setting.value.as_integer().is_some_and(|mtu| mtu < QUIC_PACKET)
        };
        let narrows = |step: &Step| match &step.action {
            Action::Fault(Fault::Links { control, .. }, _) => control.is_too_narrow_for_quic(),
            Action::Maintenance(Maintenance::Edit(_, setting)) => sets(setting),
            _ => false,
        };
        self.steps.iter().any(narrows) || self.settings.iter().any(sets)
    }

    /// Reads a plan. An error names its line.
    pub fn parse(text: &str) -> Result<Plan, String> {
        let mut plan = Plan {
            protocol: Protocol::Chain,
            hosts: Vec::new(),
            arguments: Vec::new(),
            settings: Vec::new(),
            delay: Duration::from_millis(1),
            sync_time: Duration::from_millis(1),
            is_earlier: false,
            restores: false,
            loads_functions: false,
            has_hot_key: false,
            values: None,
            keys: 200,
            workloads: Vec::new(),
            clients: 0,
            pace: Duration::from_millis(100),
            steps: Vec::new(),
            least_length: Duration::ZERO,
        };
        for (number, line) in (1..).zip(text.lines()) {
            let words =
                Vec::from_iter(line.split_whitespace().take_while(|it| !it.starts_with('#')));
            plan.read(number, &words).map_err(|why| format!("line {number}: {why}"))?;
        }
        match plan.workloads.iter().find(|it| **it != Workload::Registers) {
            _ if plan.hosts.is_empty() => Err("add a line such as `cluster chain a b c`".into()),
            _ if plan.loads_functions && plan.protocol == Protocol::Ring => {
                Err("a ring has no functions: remove that line".into())
            }
            Some(other) if plan.protocol == Protocol::Ring => {
                Err(format!("a ring lacks the commands of the workload `{other}`: remove it"))
            }
            _ => Ok(plan),
        }
    }

    /// Returns the time from the start of the plan to its end.
    pub fn length(&self) -> Duration {
        let end = |step: &Step| match step.action {
            Action::Fault(_, Some(lasts)) | Action::Expect(_, lasts) => step.at + lasts,
            _ => step.at,
        };
        self.least_length.max(self.steps.iter().map(end).max().unwrap_or_default() + TAIL)
    }

    /// Returns whether a step makes a clock wrong.
    pub fn shifts_clocks(&self) -> bool {
        self.steps.iter().any(|step| step.text.starts_with("clock-"))
    }

    fn read(&mut self, line: usize, words: &[&str]) -> Result<(), String> {
        match *words {
            [] => {}
            ["cluster", protocol @ ("chain" | "ring"), ref rest @ ..] => {
                let hosts = rest.iter().take_while(|word| !word.starts_with('-'));
                self.protocol = if protocol == "ring" { Protocol::Ring } else { Protocol::Chain };
                self.hosts = hosts.map(|it| it.parse()).collect::<Result<_, _>>()?;
                self.arguments = owned(&rest[self.hosts.len()..]);
            }
            ["set", key, "=", value] => self.settings.push(setting(key, value)?),
            ["delay", time] => self.delay = duration(time)?,
            ["sync-time", time] => self.sync_time = duration(time)?,
            ["pace", time] => self.pace = duration(time)?,
            ["length", time] => self.least_length = duration(time)?,
            ["earlier"] => self.is_earlier = true,
            ["functions"] => self.loads_functions = true,
            ["hot-key"] => self.has_hot_key = true,
            ["values", count, length, "by", clients] => {
                let length = size(length)?;
                let most = ALL_VALUES.as_u64() as usize / length.max(4096);
                let count = within(count, 1, most)?;
                self.values = Some(Values { count, length, clients: within(clients, 1, 64)? });
            }
            ["restore"] => self.restores = true,
            ["keys", count] => self.keys = within(count, 16, 100_000)?,
            ["clients", count, names] => {
                self.clients = within(count, 1, 16)? as u64;
                self.workloads = names.split(',').map(workload).collect::<Result<_, _>>()?;
                self.workloads.sort_unstable();
                self.workloads.dedup();
            }
            [_, ..] if self.steps.len() == STEPS => {
                return Err(format!("a plan has at most {STEPS} steps"));
            }
            [time, ref rest @ ..] if time.starts_with(|it: char| it.is_ascii_digit()) => {
                let at = duration(time)?;
                self.steps.push(Step { line, at, text: rest.join(" "), action: action(rest)? });
            }
            _ => return Err(unknown(words)),
        }
        Ok(())
    }
}

fn action(words: &[&str]) -> Result<Action, String> {
    let task = match *words {
        [prompt, ref rest @ ..] if prompt.ends_with('$') => {
            return command(prompt.trim_end_matches('$'), rest).map(Action::Command);
        }
        ["expect", "done"] => return Ok(Action::Expect(Expectation::Done, Duration::ZERO)),
        ["expect", ref what @ .., "for", time] => {
            let expectation = match *what {
                ["members", which] => Expectation::Members(hosts(which)?),
                ["mostly-out", host] => Expectation::MostlyOut(host.parse()?),
                ["serves", host] => Expectation::Serves(host.parse()?),
                ["same-view"] => Expectation::SameView,
                _ => return Err(unknown(words)),
            };
            return Ok(Action::Expect(expectation, duration(time)?));
        }
        ["erase", host] => Maintenance::Erase(host.parse()?),
        ["upgrade", host] => Maintenance::Upgrade(host.parse()?),
        ["tell-to-leave", host] => Maintenance::TellToLeave(host.parse()?),
        ["copy-file", from, to] => Maintenance::CopyFile { from: from.parse()?, to: to.parse()? },
        ["edit", which, key, "=", value] => {
            Maintenance::Edit(hosts(which)?, setting(key, value)?.into())
        }
        [ref rest @ .., "for", time] => {
            return Ok(Action::Fault(fault(rest)?, Some(duration(time)?)));
        }
        _ => return Ok(Action::Fault(fault(words)?, None)),
    };
    Ok(Action::Maintenance(task))
}

fn fault(words: &[&str]) -> Result<Fault, String> {
    let [name, host, ref rest @ ..] = *words else { return Err(unknown(words)) };
    let find = |table: &[(&str, &str, &str)], arguments: &[&str]| {
        let (_, end, ending) = table.iter().find(|(begin, ..)| *begin == name)?;
        // `eio` names the calls that fail.
        let calls = arguments.first().filter(|_| name == "eio").unwrap_or(&"");
        let end = [end.to_string(), format!("{calls} {ending}")];
        Some(Control { begin: [name.to_string(), arguments.join(" ")], end })
    };
    let host: Host = host.parse()?;
    let link = rest.strip_prefix(&[">"]).unwrap_or(rest);
    if let [to, ref arguments @ ..] = *link
        && let Some(control) = find(&LINK_FAULTS, arguments)
    {
        let to = hosts(to)?.into_iter().filter(|to| *to != host);
        let to =
            Some(Vec::from_iter(to)).filter(|it| !it.is_empty()).ok_or("a link needs two hosts")?;
        return Ok(Fault::Links { from: host, to, is_one_way: link != rest, control });
    }
    match (name, rest) {
        ("kill", []) => Ok(Fault::Kill(host)),
        ("stop", []) => Ok(Fault::Stop(host)),
        ("syncs", ["lie"]) => Err("Chainring relies on syncs: choose `hang`".into()),
        ("power-off", []) => Ok(Fault::PowerOff(host, "all".into())),
        ("power-off", [loss @ ("all" | "some")]) => Ok(Fault::PowerOff(host, loss.to_string())),
        ("older-copy", []) => Ok(Fault::OlderCopy(host)),
        _ => find(&HOST_FAULTS, rest).map(|it| Fault::Host(host, it)).ok_or(unknown(words)),
    }
}

fn command(host: &str, words: &[&str]) -> Result<Command, String> {
    let (words, interruption) = match *words {
        [ref words @ .., ";", "kill", "after", time] => {
            (words, Some(Interruption::Kill { after: duration(time)? }))
        }
        [ref words @ .., ";", "pause", "after", time, "for", lasts] => {
            (words, Some(Interruption::Pause { after: duration(time)?, lasts: duration(lasts)? }))
        }
        _ => (words, None),
    };
    if words.is_empty() || words.contains(&";") {
        return Err(
            "write `HOST$ COMMAND`, and perhaps `; kill after TIME` or `; pause after TIME \
                    for TIME`"
                .into(),
        );
    }
    words.iter().filter_map(|word| named_host(word)).try_for_each(|it| it.map(drop))?;
    let host = if host == "main" { Host::MAIN } else { host.parse()? };
    Ok(Command { host, words: owned(words), interruption })
}

/// Returns the host of a word `id(HOST)`.
pub fn named_host(word: &str) -> Option<Result<Host, String>> {
    Some(word.strip_prefix("id(")?.strip_suffix(')')?.parse())
}

fn hosts(word: &str) -> Result<Vec<Host>, String> {
    if word == "*" { Ok(Host::all().collect()) } else { word.split(',').map(str::parse).collect() }
}

pub fn setting(key: &str, value: &str) -> Result<Setting, String> {
    let value = value.parse().map_err(|_| format!("`{value}` is no value of TOML"))?;
    Ok(Setting { key: key.to_string(), value })
}

fn workload(name: &str) -> Result<Workload, String> {
    match Workload::from_str(name, false) {
        Ok(Workload::Moves) => Err("a plan moves keys by `chains move`: remove `moves`".into()),
        known => known.map_err(|_| format!("`torture --help` lists no workload `{name}`")),
    }
}

fn duration(word: &str) -> Result<Duration, String> {
    let time = humantime::parse_duration(word).ok().filter(|time| *time <= LONGEST);
    time.ok_or(format!("`{word}` is no duration of up to an hour, such as `1.5s` or `20ms`"))
}

fn size(word: &str) -> Result<usize, String> {
    let size = word.parse().ok().filter(|size: &ByteSize| *size <= LARGEST);
    let size = size.ok_or(format!("`{word}` is no size of up to {LARGEST}, such as `64KiB`"))?;
    Ok(size.as_u64() as usize)
}

fn within(word: &str, least: usize, most: usize) -> Result<usize, String> {
    let number = word.parse().ok().filter(|it| (least..=most).contains(it));
    number.ok_or(format!("`{word}` is no number from {least} to {most}"))
}

fn owned(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| word.to_string()).collect()
}

fn unknown(words: &[&str]) -> String {
    format!("`{}` is not understood: see sim/plans.md in Chainring's repository", words.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Plan, String> {
        Plan::parse(&format!("cluster chain a b c --chains 1 # three nodes\n{line}"))
    }

    #[test]
    fn a_plan_lasts_beyond_its_last_fault() {
        let plan = parse("1s eio a syncs 5% for 2.5s\n2s cut a > b,c").unwrap();
        assert_eq!((plan.hosts.len(), plan.arguments.len()), (3, 2));
        assert_eq!(plan.length(), Duration::from_millis(3500) + TAIL);
        let Action::Fault(Fault::Host(_, control), _) = &plan.steps[0].action else { panic!() };
        assert_eq!(control.end, ["eio", "syncs 0%"]);
        let Action::Fault(Fault::Links { to, is_one_way: true, .. }, None) = &plan.steps[1].action
        else {
            panic!()
        };
        assert_eq!(to.len(), 2);
    }

    #[test]
    fn only_a_short_mtu_excuses_a_link_without_quic() {
        for (line, is_narrow) in [
            ("1s mtu a b 1227 for 2s", true),
            ("1s mtu a b 1228", false),
            ("set mtu = 1199", true),
            ("1s edit a mtu = 1199", true),
            ("1s edit a mtu = 1200", false),
            ("1s rate a b 100", false),
        ] {
            assert_eq!(parse(line).unwrap().may_be_too_narrow_for_quic(), is_narrow, "{line}");
        }
    }

    #[test]
    fn a_command_keeps_its_words_and_its_interruption() {
        let plan = parse("1s main$ leave id(b) ; kill after 250us").unwrap();
        let Action::Command(command) = &plan.steps[0].action else { panic!() };
        assert_eq!(command.words, ["leave", "id(b)"]);
        let after = Duration::from_micros(250);
        assert_eq!(command.interruption, Some(Interruption::Kill { after }));
    }

    #[test]
    fn a_wrong_line_is_named() {
        for (line, why) in [
            ("1s cut a z", "`z` is no host"),
            ("1s kill a for ever", "`ever` is no duration"),
            ("1s a$ leave id(main)", "`main` is no host"),
            ("1s a$ status ; stop", "write `HOST$ COMMAND`"),
            ("1s explode a", "`explode a` is not understood"),
            ("kill a", "`kill a` is not understood"),
            ("1s cut a a", "a link needs two hosts"),
            ("values 2 9MiB by 1", "`9MiB` is no size"),
            ("values 33 8MiB by 1", "`33` is no number from 1 to 32"),
            ("1s expect rain for 1s", "`expect rain for 1s` is not understood"),
            ("clients 2 moves", "remove `moves`"),
        ] {
            let error = parse(line).unwrap_err();
            assert!(error.starts_with("line 2: ") && error.contains(why), "{error}");
        }
        assert!(Plan::parse("1s kill a").unwrap_err().contains("cluster chain a b c"));
    }
}
