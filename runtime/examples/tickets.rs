//! One actor of your own, from the checker to a process that survives `kill -9`.
//!
//! A dispenser hands out numbered tickets, and **no two customers ever get the same one**.
//!
//! ```sh
//! alias tickets='cargo run -q -p chainring-runtime --example tickets --'
//! tickets check                 # searches every order of messages, with a crash
//! tickets explore               # opens that model in stateright's Explorer
//! tickets init tickets.data     # creates the dispenser's disk, once
//! tickets spawn tickets.data    # runs the dispenser
//! tickets take                  # runs a customer, and prints its ticket
//! ```
//!
//! Kill the dispenser and start it again: the next ticket is still a new one. Then delete the line
//! `out.save(…)` below, and `check` prints a run in which two customers get the same ticket.

use chainring_runtime::disk::{Disk, MemoryDisk};
use chainring_runtime::transport::TransportConfig;
use chainring_runtime::whole::WholeDisk;
use serde::{Deserialize, Serialize};
use stateright::actor::{Actor, ActorModel, Id, Network, Out};
use stateright::report::WriteReporter;
use stateright::{Checker, Expectation, Model};
use std::borrow::Cow;
use std::error::Error;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::ExitCode;
use std::sync::mpsc::sync_channel;
use std::time::Duration;

const USAGE: &str = "tickets check | explore [PORT] | init FILE | spawn FILE [PORT] | take [PORT]";

/// The port of the Explorer, and that of the dispenser. A customer has the next one.
const PORT: &str = "3100";

const DISPENSER: usize = 0;
const CUSTOMER: usize = 1;

/// An id without an address. In a process, a callback gets the messages for it.
const SCREEN: usize = 99;

const RETRY: Duration = Duration::from_millis(50);

/// How long `take` waits for the dispenser.
const PATIENCE: Duration = Duration::from_secs(10);

#[derive(Clone)]
enum Role {
    Dispenser,
    Customer,
}

#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
enum Msg {
    Take,
    Ticket(u64),
}

impl Actor for Role {
    type Msg = Msg;
    type Timer = ();
    /// The last ticket that the dispenser has handed out, or a customer's own. 0 is none.
    type State = u64;
    type Storage = u64;
    type Random = ();

    fn on_start(&self, _: Id, saved: &Option<u64>, out: &mut Out<Self>) -> u64 {
        if let Role::Customer = self {
            ask(out);
        }
        saved.unwrap_or(0)
    }

    fn on_msg(&self, _: Id, ticket: &mut Cow<u64>, src: Id, msg: Msg, out: &mut Out<Self>) {
        match (self, msg) {
            (Role::Dispenser, Msg::Take) => {
                *ticket.to_mut() += 1;
                // The runtime holds the answer back until this save is on the disk.
                out.save(**ticket);
                out.send(src, Msg::Ticket(**ticket));
            }
            (Role::Customer, Msg::Ticket(number)) if **ticket == 0 => {
                *ticket.to_mut() = number;
                out.cancel_timer(());
                out.send(SCREEN.into(), Msg::Ticket(number));
            }
            _ => {}
        }
    }

    fn on_timeout(&self, _: Id, _: &mut Cow<u64>, (): &(), out: &mut Out<Self>) {
        ask(out);
    }
}

/// Asks for a ticket, and later again, since either message may be lost.
fn ask(out: &mut Out<Role>) {
    out.send(DISPENSER.into(), Msg::Take);
    out.set_timer((), RETRY..RETRY * 2);
}

/// Builds the model: two customers, one crash, and messages that are lost, repeated or reordered.
/// Each repeated request takes another ticket, so the search ends at the third.
fn model() -> ActorModel<Role> {
    ActorModel::new((), ())
        .actors([Role::Dispenser, Role::Customer, Role::Customer])
        .init_network(Network::new_unordered_duplicating([]))
        .max_crashes(1)
        .within_boundary(|(), state| *state.actor_states[DISPENSER] <= 3)
        .property(Expectation::Always, "tickets differ", |_, state| {
            *state.actor_states[1] == 0 || state.actor_states[1] != state.actor_states[2]
        })
        .property(Expectation::Sometimes, "both have a ticket", |_, state| {
            *state.actor_states[1] > 0 && *state.actor_states[2] > 0
        })
}

fn check() -> Result<(), Box<dyn Error>> {
    let checker = model().checker().spawn_bfs();
    let checker = checker.join_and_report(&mut WriteReporter::new(&mut std::io::stdout()));
    if checker.discovery("tickets differ").is_some() {
        return Err("two customers can get the same ticket".into());
    }
    checker.discovery("both have a ticket").ok_or("no run gives both customers a ticket")?;
    println!("tickets differ in all {} states", checker.unique_state_count());
    Ok(())
}

/// Runs an actor over UDP until it shows a ticket, or for as long as `patience` allows.
fn run(
    role: Role,
    disk: impl Disk<Storage = u64>,
    port: u16,
    patience: Duration,
) -> Result<Msg, Box<dyn Error>> {
    let id = if let Role::Dispenser = role { DISPENSER } else { CUSTOMER };
    let next = port.checked_add(1).ok_or("the port is too high")?;
    let address = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let addresses = [(DISPENSER.into(), address(port)), (CUSTOMER.into(), address(next))];
    let (screen, shown) = sync_channel(1);
    let show = move |_, msg| _ = screen.try_send(msg);
    let config = TransportConfig::default();
    let node = chainring_runtime::spawn(id.into(), role, disk, addresses, config, show)?;
    let msg = shown.recv_timeout(patience);
    node.stop()?;
    Ok(msg.map_err(|_| "no dispenser answers: start one with `tickets spawn FILE`")?)
}

fn command(words: &[&str]) -> Result<(), Box<dyn Error>> {
    let port = |rest: &[&str]| match rest {
        [] | [_] => rest.first().unwrap_or(&PORT).parse::<u16>().map_err(|_| USAGE),
        _ => Err(USAGE),
    };
    match words {
        ["check"] => check()?,
        ["explore", rest @ ..] => {
            let port = port(rest)?;
            let is_taken = |error| format!("port {port}: {error}. Give another port");
            std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, port)).map_err(is_taken)?;
            println!("stateright's Explorer is at http://127.0.0.1:{port}");
            model().checker().serve((Ipv4Addr::LOCALHOST, port));
        }
        // A start never creates the file: a dispenser that has lost it would repeat tickets.
        ["init", file] => _ = WholeDisk::<u64>::init(Path::new(file))?,
        ["spawn", file, rest @ ..] => {
            run(Role::Dispenser, WholeDisk::open(Path::new(file))?, port(rest)?, Duration::MAX)?;
        }
        ["take", rest @ ..] => {
            println!("{:?}", run(Role::Customer, MemoryDisk::new(), port(rest)?, PATIENCE)?);
        }
        _ => return Err(USAGE.into()),
    }
    Ok(())
}

fn main() -> ExitCode {
    let words = Vec::from_iter(std::env::args().skip(1));
    match command(&Vec::from_iter(words.iter().map(String::as_str))) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}
