//! Says which of the ring's models have groups, and adds small models that are made for them.

use crate::checker::entry::Entry;
use crate::ring::{Client, Config, Mortal, Planted, Reached};
use chainring_model::kv::Op;

/// The names of the models that switch groups off. With groups a model has up to a hundred times as
/// many states: the gateway's own replica is not symmetric to the others, a key's messages exist
/// both in a group and alone, and late refusals change ballots.
const WITHOUT_GROUPS: &str = include_str!("without_groups.txt");

const COUNT: Op = Op::Increment(1);

/// Switches a model's groups off, if its name is listed.
pub(in crate::ring) fn with_listed_traffic(entry: Entry<Config>) -> Entry<Config> {
    let is_listed = WITHOUT_GROUPS.lines().any(|name| name == entry.name);
    if is_listed { entry.map(Config::without_groups) } else { entry }
}

/// Returns a configuration of one client, with one attempt for each operation.
fn client<const N: usize>(ops: [Op; N]) -> Config {
    Config::new([Client::new(0, ops)]).attempts(1)
}

/// Returns a configuration of two gateways that count one key up, in one attempt each.
fn rivals() -> Config {
    Config::new([0, 1].map(|gateway| Client::new(gateway, [COUNT]))).attempts(1)
}

fn of_one(config: Config) -> Config {
    Config { nodes: 1, ring: vec![0], ..config }
}

fn value() -> Planted {
    Planted::value(0, "1")
}

fn crashing(config: Config) -> Config {
    config.crashes(1, Mortal::Nodes).reached([Reached::RecoveredAndServed])
}

/// Returns the models without faults.
pub(super) fn writes() -> Vec<Entry<Config>> {
    use Reached::*;
    let reader = Client::new(1, [Op::Get, Op::Get]);
    vec![
        Entry::new(
            "ring-group-twice",
            "a second group asks its own replica first, and the others leave out an equal value",
            client([COUNT, COUNT]),
        ),
        Entry::new(
            "ring-group-remote",
            "two groups of a gateway whose own node is no replica of the key",
            Config { ring: vec![1, 2, 3], ..client([COUNT, COUNT]).nodes(4) },
        ),
        Entry::new("ring-group-rivals", "the groups of two gateways meet at three nodes", rivals()),
        Entry::new(
            "ring-group-rivals-again",
            "the groups of two gateways meet at two nodes, and a refused key goes on alone",
            rivals().of_two().attempts(2).reached([Contended]),
        ),
        Entry::new(
            "ring-group-lanes",
            "two groups of one gateway write one key",
            Config::new([0, 0].map(|gateway| Client::new(gateway, [COUNT]))).attempts(1).of_two(),
        ),
        Entry::new(
            "ring-group-read",
            "a client reads twice beside a group's write, and may have to complete it",
            Config::new([Client::new(0, [COUNT]), reader])
                .attempts(1)
                .of_two()
                .reached([ReadFound, ReadCompletes]),
        ),
    ]
}

/// Returns the models in which a crash loses promises, or ends a group.
pub(super) fn crashes() -> Vec<Entry<Config>> {
    use Reached::*;
    vec![
        Entry::new(
            "ring-group-crash",
            "one of three nodes crashes during a group, and may be the gateway's own",
            crashing(client([COUNT])),
        ),
        Entry::new(
            "ring-group-fence",
            "a node with a slow disk crashes, and the next attempt has to pass its fence",
            crashing(client([COUNT]).of_two()).attempts(2).syncs().reached([Contended]),
        ),
        Entry::new(
            "ring-group-fence-twice",
            "an only node with a slow disk crashes twice, during two groups",
            of_one(client([COUNT, COUNT]))
                .attempts(2)
                .crashes(2, Mortal::Nodes)
                .syncs()
                .reached([Contended, RecoveredAndServed]),
        ),
        Entry::new(
            "ring-group-rivals-sync",
            "the groups of two gateways meet at two nodes with slow disks, and one node crashes",
            crashing(rivals().of_two()).syncs(),
        ),
        Entry::new(
            "ring-group-gateway",
            "a gateway crashes, and the refusals of its earlier groups may still arrive",
            client([COUNT, COUNT])
                .of_two()
                .crashes(1, Mortal::Gateways)
                .reached([GivenUp, UnknownTookEffect]),
        ),
        Entry::new(
            "ring-group-node",
            "every disk is slow, and a gateway crashes together with its own replica",
            client([COUNT, COUNT])
                .of_two()
                .crashes(1, Mortal::Whole)
                .slow_disks_everywhere()
                .reached([GivenUp, RecoveredAndServed]),
        ),
    ]
}

/// Returns the models in which each other feature meets groups and a crash.
pub(super) fn features() -> Vec<Entry<Config>> {
    use Reached::*;
    let lister = Client::new(1, [Op::Get]).listing();
    let deletes = client([Op::Delete]).of_two().planted([0, 1], value());
    vec![
        Entry::new(
            "ring-group-rider",
            "a second group takes one round, and a node crashes",
            crashing(client([COUNT, COUNT]).of_two()).riders().reached([OneRound]),
        ),
        Entry::new(
            "ring-group-unknown",
            "a group's deadline passes at any moment, a client reads, and a node crashes",
            Config { deadlines: true, ..crashing(client([COUNT, Op::Get]).of_two()) }
                .reached([UnknownTookEffect, ReadFound]),
        ),
        Entry::new(
            "ring-group-repair",
            "a node copies a value beside a promise in memory, and a node crashes",
            crashing(client([COUNT]).of_two())
                .planted([0], value())
                .repairs([1])
                .attempts(2)
                .reached([CopyHeld]),
        ),
        Entry::new(
            "ring-group-purge",
            "a tombstone is purged beside a promise in memory, and a node crashes",
            crashing(client([COUNT]).of_two())
                .planted([0, 1], Planted::tombstone(1))
                .sweeps()
                .reached([Purged]),
        ),
        Entry::new(
            "ring-group-list",
            "a client lists all keys beside a promise in memory, and a node crashes",
            crashing(Config::new([Client::new(0, [COUNT]), lister]).attempts(1).of_two())
                .reached([Listed]),
        ),
        Entry::new(
            "ring-shipped-crash",
            "two nodes with every feature: a key is deleted, and a node crashes",
            crashing(deletes.views(1, 0).shipped([1])).reached([
                CopyHeld,
                Purged,
                UnknownTookEffect,
            ]),
        ),
        Entry::new(
            "ring-shipped-node",
            "an only node with every feature and slow disks writes, deletes and crashes as a whole",
            of_one(client([COUNT, Op::Delete]))
                .views(1, 0)
                .shipped([0])
                .crashes(1, Mortal::Whole)
                .slow_disks_everywhere()
                .reached([OneRound, Purged, RecoveredAndServed]),
        ),
    ]
}

/// Returns the models in which a group meets a new view.
pub(super) fn views() -> Vec<Entry<Config>> {
    use Reached::*;
    let pair = || client([COUNT]).of_two().planted([0, 1], value()).attempts(2);
    let alone = || of_one(client([COUNT])).planted([0], value()).attempts(2);
    vec![
        Entry::new(
            "ring-group-joint",
            "a group meets a joint view, in which the gateway's own replica leaves",
            pair()
                .plan(&[(&[0, 1], &[1, 2]), (&[1, 2], &[1, 2])])
                .reached([Fetched, NewRingServes]),
        ),
        Entry::new(
            "ring-group-joint-crash",
            "a second node replaces the only one during a group, and either crashes",
            crashing(alone().plan(&[(&[0], &[1]), (&[1], &[1])])).reached([Fetched, NewRingServes]),
        ),
        Entry::new(
            "ring-group-reform",
            "an operator force-removes one of two replicas during a group",
            pair().gone([1]).reform().views(1, 2).reached([GivenUpByVote]),
        ),
        Entry::new(
            "ring-group-reform-own",
            "the gateway's own replica is force-removed when a newcomer has fetched from it",
            alone()
                .nodes(2)
                .gone([0])
                .reform_during_move()
                .views(1, 2)
                .reached([Fetched, GivenUpByVote]),
        ),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::graph::Graph;
    use crate::checker::reduce::Pruning;
    use crate::models::{self, Effort};
    use chainring_model::Without;
    use chainring_model::ring::Message;
    use chainring_model::shipped::Feature;

    #[test]
    fn half_of_the_default_models_have_groups_and_each_listed_name_is_a_model() {
        let all = models::systems();
        for name in WITHOUT_GROUPS.lines() {
            assert!(all.iter().any(|entry| entry.name == name), "{name}");
        }
        let mut default = crate::ring::models::built_in();
        default.retain(|entry| entry.effort == Effort::Default);
        let with_groups = default.iter().filter(|entry| entry.subject.traffic.has_groups()).count();
        assert!(2 * with_groups >= default.len(), "{with_groups} of {}", default.len());
    }

    #[test]
    fn each_feature_meets_groups_and_a_crash_in_a_default_model() {
        for feature in Feature::OF_RING {
            let meets = |entry: &models::ActorSystem| {
                let models::Config::Ring(config) = &entry.config else { return false };
                let off = config.switched_off();
                entry.effort == Effort::Default
                    && entry.steps != models::Steps::Fair
                    && config.crashes > 0
                    && !off.contains(feature)
                    && !off.contains(&Feature::Groups)
            };
            assert!(models::systems().iter().any(meets), "{feature:?}");
        }
    }

    /// A replica's first promise waits for its disk, so only a later one takes the usual path.
    #[test]
    fn a_model_has_a_promise_that_leaves_at_once_and_without_its_content() {
        let entry = models::find("ring-group-twice").expect("a model");
        let models::Config::Ring(config) = &entry.config else { panic!("a ring") };
        let model = config.node_model(Without(None), Pruning::On);
        let is_short = |msg: &Message| {
            let Message::PromiseKeys(answer) = msg else { return false };
            answer.is_synced && answer.promises.iter().any(|promise| promise.content.is_none())
        };
        let graph = Graph::of(&model);
        let mut sent = graph.states().flat_map(|state| state.system.network.iter_deliverable());
        assert!(sent.any(|envelope| is_short(envelope.msg)));
    }
}
