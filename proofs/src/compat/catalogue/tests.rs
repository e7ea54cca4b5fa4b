use super::*;
use crate::checker::reduce::Pruning;
use crate::ring::traffic::Traffic;

/// The built-in systems, and some of walks and of the command line.
fn systems() -> impl Iterator<Item = ActorSystem> {
    let walks = (0..100).flat_map(|seed| ["chain", "ring"].map(|it| format!("walk-{it}-{seed}")));
    let custom = ["chain,replicas=2", "chain,views=1", "chain,all-features", "ring,all-features"];
    let named = walks.chain(custom.map(String::from)).map(|name| models::find(&name).unwrap());
    models::systems().iter().cloned().chain(named)
}

#[test]
fn an_unchanged_entry_runs_the_model_of_the_catalogue() {
    for system in systems() {
        let back = ActorSystem::from(&Entry::from(system.clone()));
        assert_eq!(format!("{back:?}"), format!("{system:?}"));
    }
}

#[test]
fn a_setup_encodes_all_but_groups_reductions_the_upgrade_and_the_goal_of_a_failover() {
    let is_encoded = |system: &ActorSystem| match system.config.clone() {
        Config::Chain(own) => {
            let chain::Config { pruning, is_upgraded, shows_failover, .. } = own;
            let decoded = chain::Setup::from(own.clone()).config();
            own == chain::Config { pruning, is_upgraded, shows_failover, ..decoded }
        }
        Config::Ring(own) => {
            let ring::Config { pruning, traffic, .. } = own;
            own == ring::Config { pruning, traffic, ..ring::Setup::from(own.clone()).config() }
        }
        _ => true,
    };
    let differing = Vec::from_iter(systems().filter(|it| !is_encoded(it)).map(|it| it.name));
    assert!(differing.is_empty(), "{differing:?}");
}

#[test]
fn an_entry_of_the_users_has_no_groups_and_takes_its_reductions_from_its_name() {
    let traffic = |entry: &Entry| match ActorSystem::from(entry).config {
        Config::Ring(config) => config.traffic,
        _ => panic!("a ring"),
    };
    let built_in = find("ring-group-twice").unwrap();
    let Subject::Ring(setup) = built_in.subject.clone() else { panic!("a ring") };
    let changed = Entry { subject: Subject::Ring(setup.attempts(2)), ..built_in.clone() };
    let renamed = Entry { name: "my-stepwise-ring", ..built_in.clone() };
    let all = [&built_in, &changed, &renamed];
    assert_eq!(all.map(traffic), [Traffic::Grouped, Traffic::Single, Traffic::Single]);
    assert_eq!(all.map(Entry::reductions), [Pruning::On, Pruning::On, Pruning::Steps]);
}
