//! Checks that every pair of features or scenarios (such as a crash or a view change) is exercised
//! together by a default model or a random walk.
//!
//! `cargo test -p chainring-proofs pairs -- --ignored --nocapture` prints the tables. Each cell
//! counts the default models that cover both its row and its column. If no model does, the cell
//! shows `w` if a random walk covered both, and is otherwise empty.

use super::Protocol;
use crate::checker::walk::Run;
use crate::machine::single;
use crate::models::{self, ActorSystem, Config, Effort};
use crate::ring::traffic::Traffic;
use crate::simulate::dice::SeededRng;
use crate::{chain, ring};
use chainring_model::kv::{Key, Op};
use chainring_model::shipped::Feature;
use std::collections::BTreeSet;

/// Maximum number of random walks used to cover the feature pairs that no model covers.
const SEEDS: u64 = 100_000;

/// A feature or scenario to cover: its name, whether a configuration enables it, and the kind of
/// message, timer or fault that shows that a walk exercised it.
type Topic = (&'static str, bool, Option<&'static str>);

fn longest<'a>(ops: impl Iterator<Item = &'a (Key, Op)>) -> usize {
    ops.map(|(_, op)| op.bytes()).max().unwrap_or(0)
}

fn keys<'a>(ops: impl Iterator<Item = &'a (Key, Op)>) -> usize {
    let key = |(key, op): &(Key, Op)| single::operation(op).map_or(key.clone(), |(key, _)| key);
    ops.map(key).collect::<BTreeSet<_>>().len()
}

/// Lists all features of a protocol, so that a new feature gets a row in the coverage table
/// automatically.
fn features(all: &[Feature], off: &[Feature], signs: &[(Feature, &'static str)]) -> Vec<Topic> {
    let sign = |feature: &Feature| signs.iter().find(|(of, _)| of == feature).map(|(_, it)| *it);
    all.iter().map(|feature| (feature.name(), !off.contains(feature), sign(feature))).collect()
}

fn of_chain(config: &chain::Config) -> Vec<Topic> {
    let ops = || config.clients.iter().flat_map(|client| client.lanes.iter().flatten());
    let signs = [
        (Feature::Deadlines, "Deadline"),
        (Feature::Retention, "Resumed"),
        (Feature::Probes, "CommitQuery"),
        (Feature::Backoff, "Resend"),
        (Feature::ReadAhead, "ReadAhead"),
    ];
    let mut topics = features(Feature::OF_CHAIN, &config.switched_off(), &signs);
    topics.extend([
        ("batches", config.has_batches(), None),
        ("changeable set", config.coordinators > 0 && config.is_reconfigurable(), None),
        ("three coordinators", config.coordinators >= 3, Some("Accepted")),
        ("three replicas", config.replicas >= 3, None),
        ("view change", config.views > 0, Some("Install")),
        ("crash", config.crashes > 0, Some("crash")),
        ("state transfer", config.joiners > 0, Some("Rows")),
        ("listing", config.clients.iter().any(|client| client.lists.is_some()), Some("Scanned")),
        ("several keys", keys(ops()) > 1, None),
        ("value over 256 B", longest(ops()) > 256, None),
        ("value over a part", longest(ops()) > 256 << 10, None),
    ]);
    topics
}

fn of_ring(config: &ring::Config) -> Vec<Topic> {
    let ops = || config.clients.iter().flat_map(|client| &client.ops);
    let signs = [
        (Feature::Deadlines, "Deadline"),
        (Feature::Riders, "Outbid"),
        (Feature::Sweeps, "Held"),
        (Feature::Repairs, "Copies"),
        (Feature::Groups, "AcceptKeys"),
    ];
    let moves = !config.plan.is_empty() || config.coordinators > 0;
    let mut topics = features(Feature::OF_RING, &config.switched_off(), &signs);
    topics.extend([
        ("batches", config.has_batches(), None),
        ("changeable set", config.coordinators > 0 && config.is_reconfigurable(), None),
        ("three coordinators", config.coordinators >= 3, Some("Drive")),
        ("view change", moves, Some("Install")),
        ("crash", config.crashes > 0, Some("crash")),
        ("state transfer", moves, Some("Rows")),
        ("listing", config.clients.iter().any(|client| client.lists), Some("Scanned")),
        ("several keys", keys(ops()) > 1 || config.parts, None),
        ("value over 4 KiB", longest(ops()) > 4096, None),
        ("value over a part", longest(ops()) > 256 << 10, None),
    ]);
    topics
}

fn topics(protocol: Protocol, entry: &ActorSystem) -> Option<Vec<Topic>> {
    match (protocol, &entry.config) {
        (Protocol::Chain, Config::Chain(config)) => Some(of_chain(config)),
        (Protocol::Ring, Config::Ring(config)) => Some(of_ring(config)),
        _ => None,
    }
}

/// The topics of a run, and a function that takes the run.
type Planned = (Vec<Topic>, Box<dyn Fn() -> Run>);

/// Returns the runs of a seed.
fn runs(protocol: Protocol, seed: u64) -> Vec<Planned> {
    let first = Box::new(move || protocol.run(seed, None));
    match protocol.config(seed) {
        Config::Chain(config) => vec![(of_chain(&config), first)],
        Config::Ring(config) => {
            let [single, grouped] = [Traffic::Single, Traffic::Grouped]
                .map(|traffic| of_ring(&ring::Config { traffic, ..config.clone() }));
            let second = move || ring::groups::walked(&config, None).run(SeededRng::new(!seed));
            vec![(single, first), (grouped, Box::new(second))]
        }
        _ => unreachable!("only chains and rings are walked"),
    }
}

/// Returns the coverage table, and the feature pairs that no model or walk covers.
fn table(protocol: Protocol, seeds: u64) -> (String, Vec<[&'static str; 2]>) {
    let models = models::systems()
        .iter()
        .filter(|it| it.effort == Effort::Default && it.steps != models::Steps::Fair);
    let models: Vec<_> = models.filter_map(|entry| topics(protocol, entry)).collect();
    let names: Vec<_> = models[0].iter().map(|(name, ..)| *name).collect();
    let pairs = || (0..names.len()).flat_map(|row| (0..row).map(move |column| (row, column)));
    let searched = |(row, column): (usize, usize)| {
        models.iter().filter(|it| it[row].1 && it[column].1).count()
    };
    let mut empty: BTreeSet<_> = pairs().filter(|pair| searched(*pair) == 0).collect();
    for (drawn, run) in (0..seeds).flat_map(|seed| runs(protocol, seed)) {
        if empty.iter().any(|(row, column)| drawn[*row].1 && drawn[*column].1) {
            let kinds = run().kinds;
            let happened = |(_, has, sign): Topic| has && sign.is_none_or(|it| kinds.contains(it));
            empty.retain(|(row, column)| !(happened(drawn[*row]) && happened(drawn[*column])));
        }
    }
    let mut text = format!("{:21}", protocol.name());
    text.extend((1..names.len()).map(|number| format!("{number:3}")));
    for (row, name) in names.iter().enumerate() {
        text += &format!("\n{:2} {name:18}", row + 1);
        text.extend((0..row).map(|column| match searched((row, column)) {
            0 if empty.contains(&(row, column)) => "   ".to_string(),
            0 => "  w".to_string(),
            count => format!("{count:3}"),
        }));
    }
    (text, empty.iter().map(|(row, column)| [names[*row], names[*column]]).collect())
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn every_pair_meets_in_a_model_or_in_a_walk() {
    for protocol in [Protocol::Chain, Protocol::Ring] {
        let (text, empty) = table(protocol, SEEDS);
        println!("{text}\n");
        assert!(empty.is_empty(), "these never meet: {empty:?}");
        let (_, without_walks) = table(protocol, 0);
        assert!(without_walks.contains(&["value over a part", "crash"]), "{without_walks:?}");
    }
}

#[test]
fn the_default_set_has_each_protocol_with_every_feature_but_partial_failures() {
    for (name, off) in [
        ("chain-shipped", vec!["partial failures"]),
        ("ring-shipped-join", vec![]),
        ("ring-shipped-crash", vec![]),
    ] {
        let entry = models::find(name).expect("a model");
        assert_eq!((entry.effort, entry.switched_off()), (Effort::Default, Some(off)));
    }
}
