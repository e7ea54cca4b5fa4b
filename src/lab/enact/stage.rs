//! A cluster whose nodes do what they are told, a step at a time.

use super::clients::Clients;
use super::{Stop, names};
use crate::cli::common::plan::Plan;
use chainring::config::{Cluster, PerChain, Protocol};
use chainring::local::processes::{How, Processes};
use chainring_proofs::chain::FIRST_EPOCH;
use chainring_proofs::picture::{EARLIER, Kind, Operation, Picture};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;

/// Timeout for a node's start.
const PATIENCE: Duration = Duration::from_secs(60);

/// A cluster under step-by-step control, and its clients.
pub struct Stage {
    processes: Processes,
    leads: BTreeMap<u32, (UnixStream, BufReader<UnixStream>)>,
    arriving: Receiver<(u32, UnixStream)>,
    /// Which node has an actor of this name.
    homes: BTreeMap<String, u32>,
    doors: BTreeMap<String, SocketAddr>,
    /// What clients have asked.
    pub clients: Clients,
    /// The minimum duration of a step: the grant time minus the lease time. So timers that are set
    /// later in the model also expire later here.
    slowness: Duration,
    /// The epoch of the model's first view; that of a new cluster is 1.
    first_epoch: u64,
}

impl Stage {
    /// Starts a cluster whose actors have the ids that they have in the model.
    pub fn set(
        cast: &[String],
        program: Option<PathBuf>,
        mut options: Vec<String>,
        dir: &Path,
    ) -> Result<Self, Stop> {
        let socket = dir.join("lead");
        let listener = UnixListener::bind(&socket)
            .map_err(|error| format!("cannot use the control socket: {error}"))?;
        let arriving = arrivals(listener);
        options.extend(["--led".to_string(), socket.display().to_string()]);
        let cluster = cluster(cast, dir)?;
        let names = names(&cluster);
        let mut homes = BTreeMap::new();
        for node in &cluster.nodes {
            homes.extend(
                node.actors().filter_map(|id| Some((names.get(usize::from(id))?.clone(), node.id))),
            );
        }
        let doors = cluster.nodes.iter().enumerate();
        let doors = doors.map(|(number, node)| (format!("s{number}"), node.resp)).collect();
        let processes = Processes::new(dir, How { program, options, ..How::default() });
        let (leads, clients) = (BTreeMap::new(), Clients::new());
        let first_epoch = match cluster.protocol {
            Protocol::Chain => FIRST_EPOCH,
            Protocol::Ring => 1,
        };
        let views = cluster.timeouts.views();
        let slowness = views.grant.saturating_sub(views.lease);
        let mut stage =
            Stage { processes, leads, arriving, homes, doors, clients, slowness, first_epoch };
        // Coordinators come first in models, too.
        let (deciding, others): (Vec<_>, Vec<_>) =
            cluster.nodes.iter().partition(|node| node.coordinator.is_some());
        let nodes = deciding.into_iter().chain(others).map(|node| node.id);
        stage.start(nodes.collect())?;
        Ok(stage)
    }

    /// Starts nodes; their actors begin when all of them are ready, so that no message is lost.
    fn start(&mut self, nodes: Vec<u32>) -> Result<(), Stop> {
        let spawned = nodes.iter().map(|id| Ok((*id, self.processes.spawn(*id)?)));
        let spawned = spawned.collect::<Result<Vec<_>, String>>()?;
        for _ in &nodes {
            let (node, stream) = self.arriving.recv_timeout(PATIENCE).map_err(|_| {
                "a node did not connect to the control socket; its log says why".to_string()
            })?;
            let heard = stream.try_clone().map_err(|error| error.to_string())?;
            self.leads.insert(node, (stream, BufReader::new(heard)));
        }
        nodes.iter().try_for_each(|node| self.hear(*node, "ready"))?;
        for node in &nodes {
            self.say(*node, "begin")?;
            std::thread::sleep(self.slowness);
        }
        for (id, said) in &spawned {
            self.processes.wait_for(*id, said)?;
        }
        Ok(())
    }

    /// Takes the steps of a run.
    pub fn take(&mut self, picture: &Picture) -> Result<(), Stop> {
        let is_of_run = |it: &&Operation| picture.actors[it.client] != EARLIER;
        let mut steps = 0;
        for (number, row) in picture.rows.iter().enumerate() {
            let mut operations = picture.operations.iter().filter(is_of_run);
            if let Some(operation) = operations.find(|it| it.from == number) {
                // Wait for the operations that precede this one in the model.
                let ended = picture.operations.iter().filter(is_of_run);
                let ended =
                    ended.filter(|it| it.ended.as_ref().is_some_and(|(row, _)| *row < number));
                self.clients.wait(ended.count());
                let client = &picture.actors[operation.client];
                let door = self.doors.get(client).copied();
                let door = door.ok_or_else(|| format!("no node serves {client}"))?;
                self.clients.call(client, door, operation)?;
            }
            if !row.is_step {
                continue;
            }
            let actor = &picture.actors[row.actor];
            let home = self.homes.get(actor).copied();
            let home = home.ok_or_else(|| format!("no node has {actor}"))?;
            steps += 1;
            say!("{steps:>3}. {}", row.line);
            std::thread::sleep(self.slowness);
            match row.kind {
                Kind::Crashed => self.processes.kill(home)?,
                Kind::Started => self.start(vec![home])?,
                Kind::Heard { from, .. } => {
                    let line = since_first(&row.line, self.first_epoch);
                    if let Err(why) = self.tell(home, &line) {
                        let renewed = self.renew_lease(&picture.actors[from], actor);
                        renewed.and_then(|()| self.tell(home, &line)).map_err(|_| why)?;
                    }
                }
                Kind::Own => {
                    self.wait_for_lease(home, &row.line)?;
                    self.tell(home, &row.line)?;
                }
                Kind::Lost { .. } => {} // it is not delivered
            }
        }
        Ok(())
    }

    fn say(&mut self, node: u32, line: &str) -> Result<(), Stop> {
        let (told, _) =
            self.leads.get_mut(&node).ok_or("a node is not connected to the control socket")?;
        writeln!(told, "{line}").map_err(|error| format!("node {node} is gone: {error}"))?;
        Ok(())
    }

    fn hear(&mut self, node: u32, wanted: &str) -> Result<(), Stop> {
        match self.answer(node)? {
            said if said == wanted => Ok(()),
            why => Err(Stop::Refused(format!("At node {node} {why}"))),
        }
    }

    fn answer(&mut self, node: u32) -> Result<String, Stop> {
        let (_, heard) =
            self.leads.get_mut(&node).ok_or("a node is not connected to the control socket")?;
        let mut answer = String::new();
        heard.read_line(&mut answer).map_err(|error| format!("node {node} is gone: {error}"))?;
        match answer.trim() {
            "" => Err(Stop::Failed(format!("node {node} is gone"))),
            answer => Ok(answer.to_string()),
        }
    }

    /// Lets a node take a step.
    fn tell(&mut self, node: u32, line: &str) -> Result<(), Stop> {
        self.say(node, line)?;
        self.hear(node, "done")
    }

    /// Checks that a grant may expire now: not while a lease that is due earlier is still valid,
    /// allowing for small clock differences. No other rule holds timers back here.
    fn wait_for_lease(&mut self, node: u32, line: &str) -> Result<(), Stop> {
        let member = line.split_once(": Expire(").and_then(|(_, member)| member.strip_suffix(')'));
        let Some(member) = member else { return Ok(()) };
        let Some(home) = self.homes.get(member).copied() else { return Ok(()) };
        let ends = self.due(node, line)?;
        let lapses = if self.processes.pid(home).is_some() {
            self.due(home, &format!("{member}: Lapse…"))?
        } else {
            None
        };
        match (lapses, ends) {
            (Some(lapses), Some(ends)) if lapses + self.slowness / 2 < ends => Err(Stop::Refused(
                format!("The lease of {member} ends before that, and has not yet"),
            )),
            _ => Ok(()),
        }
    }

    /// When a timer would fire by itself.
    fn due(&mut self, node: u32, line: &str) -> Result<Option<Duration>, Stop> {
        self.say(node, &format!("? {line}"))?;
        let answer = self.answer(node)?;
        Ok(answer.parse().ok().map(Duration::from_micros))
    }

    /// Gets a replica a lease, and redelivers a gateway's newest request. A model may grant leases
    /// instantly, or let a sole replica answer without one. A real replica answers only after a
    /// heartbeat and the gateway's retry.
    fn renew_lease(&mut self, replica: &str, gateway: &str) -> Result<(), Stop> {
        if !replica.starts_with('r') {
            return Err("only replicas of chains have leases".into());
        }
        let home = |name: &str| self.homes.get(name).copied().ok_or("no node has such an actor");
        let (of_replica, of_coordinator) = (home(replica)?, home("c0")?);
        say!("     {replica} has its lease renewed, and is asked again");
        self.tell(of_replica, &format!("{replica}: Heartbeat"))?;
        self.tell(of_coordinator, &format!("{replica} > c0: Heartbeat…"))?;
        self.tell(of_replica, &format!("c0 > {replica}: Lease…"))?;
        self.tell(of_replica, &format!("{gateway} > {replica}: Request…"))
    }
}

/// Accepts control connections, and yields each with its node's number.
fn arrivals(listener: UnixListener) -> Receiver<(u32, UnixStream)> {
    let (tell, arriving) = sync_channel(16);
    std::thread::spawn(move || {
        for stream in listener.incoming().map_while(Result::ok) {
            let mut node = String::new();
            let Ok(heard) = stream.try_clone() else { return };
            // The node says its number, and nothing else before it is asked.
            if BufReader::with_capacity(1, heard).read_line(&mut node).is_err() {
                continue;
            }
            if node.trim().parse().is_ok_and(|node| tell.send((node, stream)).is_err()) {
                return;
            }
        }
    });
    arriving
}

/// Renumbers the epochs in a line of a run, so that `first` becomes 1.
fn since_first(line: &str, first: u64) -> String {
    let mut parts = line.split("epoch: ");
    let mut shifted = parts.next().unwrap_or_default().to_string();
    for part in parts {
        let end = part.find(|digit: char| !digit.is_numeric()).unwrap_or(part.len());
        let epoch = part[..end].parse::<u64>().map_or(0, |epoch| (epoch + 1).saturating_sub(first));
        shifted += &format!("epoch: {epoch}{}", &part[end..]);
    }
    shifted
}

/// A cluster with these actors: each has the id that is its place in the list.
fn cluster(cast: &[String], dir: &Path) -> Result<Cluster, String> {
    let count = |letter: char| cast.iter().filter(|name| name.starts_with(letter)).count() as u32;
    let id = |name: String| cast.iter().position(|known| *known == name).map(|id| id as u32);
    let is_chain = count('r') > 0;
    let (protocol, letter) = match is_chain {
        true => (Protocol::Chain, 'r'),
        false => (Protocol::Ring, 'n'),
    };
    if count(letter) == 0 {
        return Err("only runs of chains and rings can be reproduced on a cluster".to_string());
    }
    let coordinators = Some(count('c').max(1));
    let nodes = Some(count(letter));
    let tokens = (!is_chain).then_some(1);
    let plan =
        Plan { protocol, nodes, coordinators, tokens, resp_port: Some(0), ..Plan::default() };
    let mut others = cast.len() as u32..; // of actors that the model does not have
    let mut other = move || others.next().unwrap_or(u32::MAX);
    let draft = plan.draft(dir)?.changed(|cluster| {
        for (number, node) in cluster.nodes.iter_mut().enumerate() {
            node.replica = id(format!("{letter}{number}")).unwrap_or_else(&mut other);
            node.gateway = PerChain::One(id(format!("g{number}")).unwrap_or_else(&mut other));
            node.door = PerChain::One(id(format!("s{number}")).unwrap_or_else(&mut other));
            node.coordinator =
                node.coordinator.map(|_| id(format!("c{number}")).unwrap_or_else(&mut other));
            node.member = node.member.map(|_| other());
        }
    });
    Ok(draft.settle(dir)?.cluster().clone())
}
