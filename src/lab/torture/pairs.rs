//! Runs every pair of operators' commands at once, and checks that each exit code tells the truth.
//!
//! Each pair starts on a healthy cluster of the first size, with three coordinators. Both commands
//! concern coordinators, so that they get in each other's way.

use super::nemesis::{Act, Kind};
use super::nodes::Nodes;
use super::operator::free_addresses;
use crate::cli::coordinators::group::{AGAIN, Group};
use crate::cli::status;
use chainring::internal::ClusterFile;
use clap::ValueEnum;
use std::fmt;
use std::time::{Duration, Instant};

/// How long the cluster may take to become healthy after a pair.
const PATIENCE: Duration = Duration::from_secs(60);

/// A command that changes a running cluster.
#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
pub enum Command {
    Leave,
    JoinId,
    Join,
    Coordinators,
    CoordinatorsCount,
    Forget,
    Replace,
    Move,
    ForceRemove,
    Recover,
    Keygen,
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}

/// Runs each of these commands, or of all, beside each other one and itself, until a check fails.
pub fn run(
    nodes: &mut Nodes,
    commands: &[Command],
    start: Instant,
    acts: &mut Vec<Act>,
) -> Result<(), String> {
    let commands = if commands.is_empty() { Command::value_variants() } else { commands };
    let (size, now) = (nodes.cluster.nodes.len(), || start.elapsed().as_nanos() as u64);
    for (place, first) in commands.iter().enumerate() {
        for second in &commands[place..] {
            let pair = Pair { commands: [*first, *second], seated: prepare(nodes, size)? };
            let lines = [pair.line(nodes, 0)?, pair.line(nodes, 1)?];
            let (what, began) = (format!("`{}` beside `{}`", lines[0], lines[1]), now());
            say!("{what}");
            let result = pair.run(nodes, &lines);
            let result = result.map_err(|why| format!("{what} (see log-operator): {why}"));
            acts.push(Act { kind: Kind::Members, count: 1, what, began, ended: now() });
            result?;
        }
    }
    Ok(())
}

struct Pair {
    commands: [Command; 2],
    /// The coordinators: one for each command, and one that is stopped if a command needs that.
    seated: [u32; 3],
}

impl Pair {
    fn line(&self, nodes: &Nodes, side: usize) -> Result<String, String> {
        let (own, other, stopped) = (self.seated[side], self.seated[1 - side], self.seated[2]);
        let (udp, resp) = free_addresses(nodes.home)?;
        Ok(match self.commands[side] {
            Command::Leave => format!("leave {own} --wait --timeout 20"),
            Command::JoinId => format!("join --id {other}"),
            Command::Join => format!("join --udp {udp} --resp {resp}"),
            Command::Coordinators => format!("coordinators {own}"),
            Command::CoordinatorsCount => format!("coordinators --count {}", [1, 5][side]),
            Command::Forget => format!("forget {stopped}"),
            Command::Replace => format!("replace {stopped} --udp {udp} --resp {resp}"),
            Command::Move => format!("move {stopped} --resp {resp}"),
            Command::ForceRemove => "force-remove --all --yes".to_string(),
            Command::Recover => "recover --yes".to_string(),
            Command::Keygen => "keygen".to_string(),
        })
    }

    fn has(&self, any: &[Command]) -> bool {
        self.commands.iter().any(|command| any.contains(command))
    }

    fn run(&self, nodes: &mut Nodes, lines: &[String; 2]) -> Result<(), String> {
        use Command::{ForceRemove, Forget, Join, Keygen, Leave, Move, Recover, Replace};
        let stopped = self.seated[2];
        if self.has(&[Forget, Replace, Move, ForceRemove, Recover]) {
            nodes.kill(stopped)?;
        }
        if self.has(&[Forget]) && nodes.cluster.nodes.len() > 3 {
            until(|| {
                let is_member = Group::look(&nodes.cluster, 1)?.members.contains(&stopped);
                expect(!is_member, "the stopped node stays a member")
            })?;
        }
        let (succeeded, said) = nodes.operator.run_both(lines).map_err(|it| it.to_string())?;
        self.check_view(&Group::look(&nodes.cluster, 1)?, succeeded)?;
        let count = |any: &[Command]| {
            (0..2).filter(|side| succeeded[*side] && any.contains(&self.commands[*side])).count()
        };
        let added = nodes.start_added()?.len();
        let is_listed = nodes.cluster.node(stopped).is_ok();
        expect(added == count(&[Join, Replace]), "the wrong number of nodes was added")?;
        expect(is_listed == (count(&[Forget, Replace]) == 0), "a removal was misreported")?;
        expect(count(&[Replace]) < 2, "one node was replaced twice")?;
        expect(count(&[Recover]) == 0, "a running majority was bypassed")?;
        expect(count(&[Keygen]) == usize::from(self.has(&[Keygen])), "not one key was added")?;
        if is_listed {
            nodes.restart(stopped)?;
        }
        if self.has(&[Keygen]) {
            nodes.operator.insist("keygen --retire")?;
        }
        // A node whose `leave` was refused has to serve without help.
        for (command, id) in self.commands.iter().zip(self.seated) {
            if *command == Leave && !said.contains(&format!("node {id} stays")) {
                nodes.operator.insist(&format!("join --id {id}"))?;
            }
        }
        // A forgotten node may leave a place to fill.
        while nodes.cluster.nodes.len() < 3 {
            nodes.join(|_| ())?;
        }
        until(|| all_are_members(&nodes.cluster))?;
        nodes.operator.insist("coordinators --count 3")?;
        until_healthy(&nodes.cluster)
    }

    /// Checks the effect of each command that succeeded, unless the other one may have followed it.
    fn check_view(&self, group: &Group<'_>, succeeded: [bool; 2]) -> Result<(), String> {
        use Command::{Coordinators, CoordinatorsCount, JoinId, Leave};
        let count = group.coordinators.len();
        for side in (0..2).filter(|side| succeeded[*side]) {
            let (own, later) = (self.seated[side], succeeded[1 - side]);
            let holds = match (self.commands[side], later.then_some(self.commands[1 - side])) {
                (Leave, Some(JoinId)) => !group.is_coordinator(own),
                (Leave, _) => !group.is_coordinator(own) && !group.members.contains(&own),
                (_, Some(Coordinators | CoordinatorsCount)) | (CoordinatorsCount, Some(Leave)) => {
                    count % 2 == 1
                }
                (Coordinators, _) => count == 1 && group.is_coordinator(own),
                (CoordinatorsCount, _) => count == [1, 5][side],
                _ => true,
            };
            let (command, members, names) = (self.commands[side], &group.members, group.names());
            let view = format!("the members are {members:?}, and the coordinators {names}");
            expect(holds, &format!("{command} has succeeded, but {view}"))?;
        }
        Ok(())
    }
}

/// Brings the cluster to this size, and returns its three coordinators.
fn prepare(nodes: &mut Nodes, size: usize) -> Result<[u32; 3], String> {
    while let Some(id) = nodes.cluster.nodes.get(size).map(|node| node.id) {
        nodes.operator.insist(&format!("leave {id} --wait --timeout 20"))?;
        nodes.kill(id)?;
        nodes.operator.insist(&format!("forget {id}"))?;
        nodes.start_added()?;
    }
    while nodes.cluster.nodes.len() < size {
        nodes.join(|_| ())?;
    }
    until(|| all_are_members(&nodes.cluster))?;
    until_healthy(&nodes.cluster)?;
    let group = Group::look(&nodes.cluster, 1)?;
    let seated = Vec::from_iter(group.coordinators.iter().map(|one| one.node));
    seated.try_into().map_err(|_| format!("the coordinators are {}, not three", group.names()))
}

fn all_are_members(cluster: &ClusterFile) -> Result<(), String> {
    let members = Group::look(cluster, 1)?.members;
    let is_whole = cluster.nodes_of(1).all(|node| members.contains(&node.id));
    expect(is_whole, &format!("only the nodes {members:?} are members that want to stay"))
}

fn until_healthy(cluster: &ClusterFile) -> Result<(), String> {
    until(|| {
        let (is_healthy, said) = status::is_healthy(cluster);
        expect(is_healthy, &said)
    })
}

fn until(check: impl Fn() -> Result<(), String>) -> Result<(), String> {
    let start = Instant::now();
    loop {
        match check() {
            Err(_) if start.elapsed() < PATIENCE => std::thread::sleep(AGAIN),
            result => return result,
        }
    }
}

fn expect(holds: bool, otherwise: &str) -> Result<(), String> {
    if holds { Ok(()) } else { Err(otherwise.to_string()) }
}
