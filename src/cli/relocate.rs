//! `chainring move`: gives a node other addresses or a zone, in the file and in all running nodes.
//!
//! It refuses `0.0.0.0` and port 0. It takes a name that does not resolve on this machine only
//! together with `--udp-listen` or `--resp-listen`.
//!
//! A running node also takes a peer's address that is edited in its own file, but does not pass it
//! on. After a `move`, such an edit counts only if its table's `moves` is at least as high.

use crate::cli::common::Where;
use crate::cli::common::chains::allow_zone;
use crate::cli::common::file::base_of;
use crate::cli::common::members::{Change, Known, spread};
use crate::cli::common::newcomer::Listen;
use crate::cli::common::{file::quoted, zones};
use crate::cli::me;
use chainring::address::Address;
use chainring::config::Addresses;
use chainring::members::Members;
use clap::{ArgGroup, Args};
use std::process::ExitCode;

/// The flags of which one has to be given.
const TO: [&str; 5] = ["udp", "resp", "udp_listen", "resp_listen", "zone"];

/// Which node moves, and where to.
#[derive(Args, Debug)]
#[command(group = ArgGroup::new("to").args(TO).required(true).multiple(true))]
pub struct MoveArgs {
    /// The node's id.
    id: u32,
    /// New address at which other nodes reach it.
    #[arg(long, value_name = "HOST:PORT")]
    udp: Option<Address>,
    /// New address at which Redis clients reach it.
    #[arg(long, value_name = "HOST:PORT")]
    resp: Option<Address>,
    #[command(flatten)]
    listen: Listen,
    /// The zone of its machine. The node may keep running.
    #[arg(long, value_parser = zones::parse)]
    zone: Option<String>,
    #[command(flatten)]
    cluster: Where,
}

/// Changes a node's addresses.
pub fn run(args: &MoveArgs) -> Result<ExitCode, String> {
    let (file, id) = (&args.cluster.file(), args.id);
    check(args).map_err(|why| format!("node {id} stays: {why}"))?;
    let change = Change::begin(file)?;
    args.zone.iter().try_for_each(|_| allow_zone(&change.file))?;
    let node = change.file.node(id).map_err(|error| error.to_string())?;
    // A stopped node may know of a move that this file and the running nodes lack.
    let mut members = change.known.members.clone();
    Members::load(&node.directory(base_of(file)))
        .ok()
        .flatten()
        .inspect(|saved| members.merge(saved));
    let listed = members.addresses(id).ok_or_else(|| format!("node {id} has been removed"))?;
    let old = with_own_listening(listed, id, &change.known);
    let mut new = old.clone();
    // The old listening address does not carry over to a new announced address.
    if let Some(udp) = &args.udp {
        (new.udp, new.udp_listen) = (udp.clone(), None);
    }
    if let Some(resp) = &args.resp {
        (new.resp, new.resp_listen) = (resp.clone(), None);
    }
    new.udp_listen = args.listen.udp_listen.or(new.udp_listen);
    new.resp_listen = args.listen.resp_listen.or(new.resp_listen);
    let is_in_place = new == old;
    new.zone = args.zone.clone().or(new.zone);
    // The nodes of a zone can only be respelled one after the other.
    let zone_of = |node: &Addresses| node.zone.as_deref().map(str::to_lowercase);
    if zone_of(&new) != zone_of(&old) {
        zones::fit(&mut new, Some(id), (&change.file, change.file.tuning()))?;
    }
    if new.udp != old.udp && change.known.answers(id) {
        return Err(format!("node {id} is running at {}: stop it first", old.udp));
    }
    members.move_node(id, new.clone());
    let moved =
        change.file.with_members(&members).map_err(|why| format!("node {id} stays: {why}"))?;
    let told = change.commit(&moved)?;
    if !change.known.answers(id) && !node.directory(base_of(file)).exists() {
        say!(
            "note: these addresses replace those in the file on node {id}'s machine. If that file \
             sets `udp-listen` or `resp-listen`, repeat this command with those options."
        );
    }
    if let Some(zone) = args.zone.as_ref() {
        say!("node {id} is in zone {zone}.");
        if is_in_place {
            say!("{}", spread(told));
            return Ok(ExitCode::SUCCESS);
        }
    }
    say!("node {id} is at {} for other nodes, and at {} for clients.", new.udp, new.resp);
    say!("{}", spread(told));
    let start = if change.known.answers(id) { "Restart" } else { "Start" };
    say!("{start} it with this file: {} node --config {} --id {id}", me(), quoted(file));
    Ok(ExitCode::SUCCESS)
}

/// Adds the listening addresses that only a running node's own file has. A move replaces its table.
fn with_own_listening(listed: &Addresses, id: u32, known: &Known) -> Addresses {
    let mut addresses = listed.clone();
    let node = known.answering.iter().find(|(other, _)| *other == id);
    let own = node.and_then(|(_, remote)| remote.members().addresses(id));
    let is_current = |own: &Addresses| {
        (own.moves, &own.udp, &own.resp) == (listed.moves, &listed.udp, &listed.resp)
    };
    if let Some(own) = own.filter(|own| is_current(own)) {
        addresses.udp_listen = own.udp_listen.or(listed.udp_listen);
        addresses.resp_listen = own.resp_listen.or(listed.resp_listen);
    }
    addresses
}

/// Refuses addresses at which nobody could reach the node.
fn check(args: &MoveArgs) -> Result<(), String> {
    let Listen { udp_listen, resp_listen } = args.listen;
    for (flag, address, listen) in
        [("udp", &args.udp, udp_listen), ("resp", &args.resp, resp_listen)]
    {
        if address.iter().any(|it| it.port() == 0) || listen.is_some_and(|it| it.port() == 0) {
            return Err(format!("nobody can reach port 0: give its `{flag}` a fixed port"));
        }
        let Some(address) = address else { continue };
        if address.socket().is_some_and(|it| it.ip().is_unspecified()) {
            return Err(format!(
                "nobody can reach {address}: give --{flag} the machine's own address, and pass \
                 --{flag}-listen {address}"
            ));
        }
        if listen.is_none() {
            address.resolve().map_err(|error| {
                format!("{error}. Correct --{flag}, or add --{flag}-listen if the name is right")
            })?;
        }
    }
    Ok(())
}
