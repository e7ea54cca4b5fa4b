//! Defines an actor, model-checks it, and runs it as three processes.
//!
//! ```sh
//! cargo run --release -p chainring-runtime --example counter
//! ```
//!
//! Three nodes each count to [`GOAL`], broadcast their counts, and sum up all counts they know. The
//! invariant: **a node never forgets a count that it has sent**, even in a crash. So it saves a
//! count in the step that sends it. The program first checks every order of messages and timers
//! with a crash, and then again without the save, which must fail. Then it runs the same actor as
//! three processes, and kills one.

use chainring_runtime::spawn;
use chainring_runtime::transport::TransportConfig;
use chainring_runtime::whole::WholeDisk;
use stateright::actor::{Actor, ActorModel, Id, Network, Out, model_timeout};
use stateright::{Checker, Expectation, Model};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::error::Error;
use std::io::{BufRead, BufReader, Write, stdin, stdout};
use std::net::{SocketAddr, UdpSocket};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// How far each node counts.
const GOAL: u64 = 2;

/// The id to which sums are sent: a callback in a process, and absent in the model.
const LISTENER: usize = 99;

/// A node that counts, and sends its count to `others`.
#[derive(Clone)]
struct Counter {
    others: Vec<Id>,
    saves: bool,
}

/// How far each node has counted, as far as this one knows.
type Counts = BTreeMap<usize, u64>;

impl Actor for Counter {
    type Msg = u64;
    type Timer = ();
    type State = Counts;
    type Storage = u64;
    type Random = ();

    fn on_start(&self, id: Id, saved: &Option<u64>, out: &mut Out<Self>) -> Counts {
        out.set_timer((), model_timeout());
        Counts::from([(id.into(), saved.unwrap_or(0))])
    }

    fn on_timeout(&self, id: Id, counts: &mut Cow<Counts>, (): &(), out: &mut Out<Self>) {
        let counted = counts[&usize::from(id)];
        if counted < GOAL {
            counts.to_mut().insert(id.into(), counted + 1);
            if self.saves {
                out.save(counted + 1);
            }
            out.send(LISTENER.into(), counts.values().sum());
        }
        // Keep resending: messages may be lost, and a restarted node has forgotten the others'
        // counts.
        out.broadcast(&self.others, &counts[&usize::from(id)]);
        out.set_timer((), Duration::from_millis(10)..Duration::from_millis(20));
    }

    fn on_msg(&self, _: Id, counts: &mut Cow<Counts>, src: Id, told: u64, out: &mut Out<Self>) {
        if counts.get(&src.into()).is_none_or(|known| *known < told) {
            counts.to_mut().insert(src.into(), told);
            out.send(LISTENER.into(), counts.values().sum());
        }
    }
}

fn counter(id: usize, nodes: usize, saves: bool) -> Counter {
    Counter { others: (0..nodes).filter(|other| *other != id).map(Id::from).collect(), saves }
}

/// Model-checks two nodes with one crash, and reordered, lost or duplicated messages.
fn check(saves: bool) -> impl Checker<ActorModel<Counter>> {
    ActorModel::new((), ())
        .actors((0..2).map(|id| counter(id, 2, saves)))
        .init_network(Network::new_unordered_duplicating([]))
        .max_crashes(1)
        .property(Expectation::Always, "nothing told is forgotten", |_, state| {
            let own = |id: usize| state.actor_states[id][&id];
            state.actor_states.iter().all(|counts| counts.iter().all(|(id, n)| *n <= own(*id)))
        })
        .property(Expectation::Sometimes, "all is known", |_, state| {
            state.actor_states.iter().all(|counts| counts.values().sum::<u64>() == 2 * GOAL)
        })
        .checker()
        .spawn_bfs()
        .join()
}

/// Runs one node in this process, and prints its sums.
fn run(id: usize, at: &[SocketAddr], file: &Path) -> Result<(), Box<dyn Error>> {
    let disk = WholeDisk::open(file)?; // a missing file means lost data, and is an error
    let addresses = at.iter().enumerate().map(|(id, at)| (Id::from(id), *at));
    let say = |_, sum: u64| drop(writeln!(stdout(), "{sum}")); // gets messages for `LISTENER`
    let actor = counter(id, at.len(), true);
    let node = spawn(id.into(), actor, disk, addresses, TransportConfig::default(), say)?;
    // Run until the parent closes standard input, then stop cleanly.
    stdin().read_line(&mut String::new())?;
    Ok(node.stop()?)
}

/// Starts a node in a child process, with its storage in `file`.
fn start(id: usize, at: &[SocketAddr], file: &Path) -> Result<Child, Box<dyn Error>> {
    let mut command = Command::new(std::env::current_exe()?);
    command.arg(id.to_string()).arg(file).args(at.iter().map(SocketAddr::to_string));
    Ok(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?)
}

/// Waits until a node's sum is complete.
fn wait(id: usize, node: &mut Child) -> Result<(), Box<dyn Error>> {
    let said = BufReader::new(node.stdout.take().ok_or("it says nothing")?);
    for sum in said.lines() {
        let sum: u64 = sum?.parse()?;
        if sum == 3 * GOAL {
            println!("process {}: node {id} knows of {sum} counts", node.id());
            return Ok(());
        }
    }
    Err(format!("node {id} ended before it knew of all").into())
}

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    if let [id, file, at @ ..] = &arguments[..] {
        let at = at.iter().map(|at| at.parse()).collect::<Result<Vec<_>, _>>()?;
        return run(id.parse()?, &at, Path::new(file));
    }
    let checked = check(true);
    checked.assert_properties();
    let states = checked.unique_state_count();
    println!("checked: nothing told is forgotten in any of {states} states");
    let path = check(false).discovery("nothing told is forgotten");
    let steps = path.ok_or("without a save, something must be forgotten")?.into_actions().len();
    println!("control: without the save, a counterexample of {steps} steps");

    let directory = tempfile::tempdir()?;
    // Keep the sockets open until all ports are chosen, so that they differ.
    let free = (0..3).map(|_| UdpSocket::bind("127.0.0.1:0")).collect::<Result<Vec<_>, _>>()?;
    let at = free.iter().map(UdpSocket::local_addr).collect::<Result<Vec<_>, _>>()?;
    drop(free);
    let files = [0, 1, 2].map(|id| directory.path().join(format!("node-{id}")));
    let mut nodes = Vec::new();
    for (id, file) in files.iter().enumerate() {
        WholeDisk::<u64>::init(file)?; // only before the node's first start
        nodes.push(start(id, &at, file)?);
    }
    for (id, node) in nodes.iter_mut().enumerate() {
        wait(id, node)?;
    }
    nodes[1].kill()?;
    nodes[1].wait()?;
    println!("killed node 1, and started it again on its file");
    nodes[1] = start(1, &at, &files[1])?;
    wait(1, &mut nodes[1])?;
    for mut node in nodes {
        drop(node.stdin.take());
        node.wait()?;
    }
    Ok(())
}
