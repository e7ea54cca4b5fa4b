//! Compares a Chainring cluster with its peer: the faster of Redis and Valkey under that load.

use super::measure::{Round, Spread};
use chainring_proofs::checker::run::grouped;

/// The heading of the table.
pub const TITLE: &str = "Beside the peer: the faster of Redis and Valkey, of those that ran";

/// What its columns hold.
pub const HEADS: [&str; 8] = [
    "load",
    "store",
    "operations/s",
    "peer",
    "peer's operations/s",
    "times peer",
    "p99 ms",
    "peer's p99 ms",
];

/// The name of a store, and its rounds under one load.
pub type Measured<'a> = (&'a str, &'a [Round]);

fn speed(rounds: &[Round]) -> f64 {
    Spread::of(rounds.iter().map(|round| round.per_second)).median
}

/// The name of the one with the highest median throughput.
pub fn fastest<'a>(stores: impl Iterator<Item = Measured<'a>>) -> Option<&'a str> {
    stores.max_by(|one, other| speed(one.1).total_cmp(&speed(other.1))).map(|(name, _)| name)
}

/// A row of the table.
pub fn row(load: String, ours: Measured<'_>, peer: Measured<'_>, ratio: String) -> Vec<String> {
    let speed = |rounds| grouped(speed(rounds).round() as usize);
    let p99 = |rounds: &[Round]| format!("{:.2}", Spread::of(rounds.iter().map(Round::p99)).median);
    let [name, other] = [ours.0, peer.0].map(str::to_string);
    vec![load, name, speed(ours.1), other, speed(peer.1), ratio, p99(ours.1), p99(peer.1)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_peer_is_the_candidate_with_the_higher_median() {
        let round = |per_second| Round {
            per_second,
            reads: None,
            writes: None,
            nodes_cpu_us: 0.0,
            client_cpu_us: 0.0,
            memory_mib: 0.0,
            written: 0,
            wire: None,
        };
        let [redis, valkey] = [[1.0, 2.0, 50.0], [3.0, 3.0, 1.0]].map(|speeds| speeds.map(round));
        assert_eq!(
            fastest([("valkey", &valkey[..]), ("redis", &redis[..])].into_iter()),
            Some("valkey")
        );
        assert_eq!(fastest(std::iter::empty()), None);
    }
}
