//! The zones that the command line gives to nodes.

use chainring::address::Address;
use chainring::config::{Addresses, Cluster, Tuning};

const LONGEST: usize = 63;

fn is_allowed(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || "-_.".contains(letter)
}

/// Parses the value of `--zone`.
pub fn parse(text: &str) -> Result<String, String> {
    match (1..=LONGEST).contains(&text.len()) && text.chars().all(is_allowed) {
        true => Ok(text.to_string()),
        false => Err(format!("write 1 to {LONGEST} letters, digits, `-`, `_` or `.`")),
    }
}

/// Returns the zone of a machine that is a zone of its own.
pub fn of_host(address: &Address) -> String {
    let host = address.host().to_lowercase();
    let letters = host.chars().map(|letter| if is_allowed(letter) { letter } else { '-' });
    letters.take(LONGEST).collect()
}

/// Says whether a node's zone is its machine, as `plan` arranges it for nodes that share machines.
pub fn is_its_host(node: &Addresses) -> bool {
    node.zone == Some(of_host(&node.udp))
}

/// Refuses a name that differs from another only in case, since it would count as a further zone.
pub fn check_case<'a>(
    zone: &str,
    others: impl IntoIterator<Item = &'a String>,
) -> Result<(), String> {
    match others.into_iter().find(|other| *other != zone && other.eq_ignore_ascii_case(zone)) {
        Some(other) => {
            Err(format!("--zone {zone} differs from the zone {other} only in case: write {other}"))
        }
        None => Ok(()),
    }
}

/// Checks the zone of a new node, or of node `id`. If it has none, and the others' zones are their
/// machines, it gets its own machine.
pub fn fit(
    node: &mut Addresses,
    id: Option<u32>,
    (cluster, tuning): (&Cluster, &Tuning),
) -> Result<(), String> {
    let others = cluster.nodes.iter().filter(|other| Some(other.id) != id);
    let others = Vec::from_iter(others.map(|other| tuning.addresses(other)));
    match &node.zone {
        Some(zone) => check_case(zone, others.iter().filter_map(|other| other.zone.as_ref()))?,
        None if !others.is_empty() && others.iter().all(is_its_host) => {
            node.zone = Some(of_host(&node.udp));
        }
        None => {}
    }
    Ok(())
}
