//! Measures the stores in turn in each round, so that a disturbance of the machine affects them
//! all.

use super::load::Load;
use super::measure::Round;
use super::systems::System;
use std::io::IsTerminal;

/// A store to compare, with its read policy.
pub struct Entrant<'a> {
    /// What it is called.
    pub name: &'a str,
    /// The store.
    pub system: &'a System,
    /// The `read-policy` that connections set, if any.
    pub read_policy: Option<&'static str>,
}

/// Runs `rounds` rounds of a load on each entrant in turn. Returns the results by entrant.
pub fn in_turn(
    entrants: &[Entrant<'_>],
    load: &Load,
    rounds: u32,
) -> Result<Vec<Vec<Round>>, String> {
    let mut shown = vec![Vec::new(); entrants.len()];
    for round in 0..rounds as usize {
        for turn in 0..entrants.len() {
            // Rotate which entrant goes first.
            let at = (round + turn) % entrants.len();
            let Entrant { name, system, read_policy } = entrants[at];
            let (reads, clients) = (load.reads, load.clients);
            progress(format_args!(
                "{reads} % reads, {clients} clients, round {} of {rounds}: {name}",
                round + 1
            ));
            // All entrants of a round get the same seed.
            let load = Load { read_policy, seed: round as u64, ..*load };
            shown[at].push(system.measure(&load)?);
        }
    }
    progress(format_args!(""));
    Ok(shown)
}

/// Shows how far the benchmark is, on a terminal.
pub fn progress(at: std::fmt::Arguments<'_>) {
    if std::io::stderr().is_terminal() {
        show!("\r\x1b[K{at}");
    }
}
