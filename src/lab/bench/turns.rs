//! Stores are measured in turn, round by round: what the machine does to one of them, it does to
//! all of that round.

use super::load::Load;
use super::measure::Round;
use super::systems::System;
use std::io::IsTerminal;

/// One of those that are compared: a store, asked in its way.
pub struct Entrant<'a> {
    /// What it is called.
    pub name: &'a str,
    /// The store.
    pub system: &'a System,
    /// Which node answers reads, where the store leaves that to a connection.
    pub read_policy: Option<&'static str>,
}

/// Puts a load on each in turn, so many times; what each has shown, in their order.
pub fn in_turn(
    entrants: &[Entrant<'_>],
    load: &Load,
    rounds: u32,
) -> Result<Vec<Vec<Round>>, String> {
    let mut shown = vec![Vec::new(); entrants.len()];
    for round in 0..rounds as usize {
        for turn in 0..entrants.len() {
            // Each is the first one in its turn.
            let at = (round + turn) % entrants.len();
            let Entrant { name, system, read_policy } = entrants[at];
            let (reads, clients) = (load.reads, load.clients);
            progress(format_args!(
                "{reads} % reads, {clients} clients, round {} of {rounds}: {name}",
                round + 1
            ));
            // The same draws for all.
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
