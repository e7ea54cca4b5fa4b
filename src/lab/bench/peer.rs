//! Each cluster of ours beside its peer: the faster of Redis and Valkey under that load.

use super::measure::{Round, Spread};
use super::report::{Case, Report, Store};
use crate::lab::table::Table;
use chainring_proofs::checker::run::grouped;

/// The heading of the [`table`].
pub const TITLE: &str = "Beside the peer: the faster of Redis and Valkey, of those that ran";

fn median(rounds: &[Round], of: fn(&Round) -> f64) -> f64 {
    Spread::of(rounds.iter().map(of)).median
}

fn speed(rounds: &[Round]) -> f64 {
    median(rounds, |round| round.per_second)
}

/// The name of the store that was the peer in these rounds, if Redis or Valkey took part.
pub fn of(stores: &[Store], rounds: &[Vec<Round>]) -> Option<String> {
    let peers = stores.iter().zip(rounds).filter(|(store, _)| store.may_be_peer);
    let fastest = peers.max_by(|one, other| speed(one.1).total_cmp(&speed(other.1)));
    fastest.map(|(store, _)| store.name.clone())
}

/// A row for each load and each cluster of ours; `None` without a peer.
pub fn table(report: &Report) -> Option<Table> {
    let mut rows = Vec::new();
    for case in &report.cases {
        let peer = case.peer.as_ref()?;
        let peer = report.stores.iter().position(|store| store.name == *peer)?;
        let ours = (0..report.stores.len()).filter(|at| report.stores[*at].is_ours);
        rows.extend(ours.map(|at| row(report, case, at, peer)));
    }
    let heads = [
        "load",
        "store",
        "operations/s",
        "peer",
        "peer's operations/s",
        "times peer",
        "p99 ms",
        "peer's p99 ms",
    ];
    Some(Table { heads: heads.map(str::to_string).to_vec(), rows })
}

fn row(report: &Report, case: &Case, ours: usize, peer: usize) -> Vec<String> {
    let [store, other] = [ours, peer].map(|at| &report.stores[at]);
    let speed = |at: usize| grouped(speed(&case.rounds[at]).round() as usize);
    let p99 = |at: usize| format!("{:.2}", median(&case.rounds[at], Round::p99));
    vec![
        format!("{}, {}", case.title().to_lowercase(), case.label(&report.settings)),
        store.name.clone(),
        speed(ours),
        other.name.clone(),
        speed(peer),
        case.ratio(store, other),
        p99(ours),
        p99(peer),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_peer_is_the_candidate_with_the_higher_median() {
        let store = |name: &str, may_be_peer| Store {
            name: name.to_string(),
            what: String::new(),
            is_ours: false,
            may_be_peer,
            idle_percent: 0.0,
        };
        let round = |per_second| Round {
            per_second,
            reads: None,
            writes: None,
            nodes_cpu_us: 0.0,
            client_cpu_us: 0.0,
            memory_mib: 0.0,
            written: 0,
        };
        let stores = [store("etcd", false), store("redis", true), store("valkey", true)];
        let speeds = [[9.0, 9.0, 9.0], [1.0, 2.0, 50.0], [3.0, 3.0, 1.0]];
        let rounds = speeds.map(|speeds| speeds.map(round).to_vec());
        assert_eq!(of(&stores, &rounds).as_deref(), Some("valkey"));
        assert_eq!(of(&stores[..2], &rounds).as_deref(), Some("redis"));
        assert_eq!(of(&stores[..1], &rounds), None);
    }
}
