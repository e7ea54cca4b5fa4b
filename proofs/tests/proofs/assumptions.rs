//! Tests that each reduction asserts what it assumes of the handlers, or that default models run
//! without it where it would apply. The tables in `checker/reduce.rs` list both.

use chainring_model::Without;
use chainring_model::kv::Op;
use chainring_model::ring::{Phase, RingState};
use chainring_proofs::catalogue::{self, Effort, Entry, Subject};
use chainring_proofs::chain::reductions::{is_in_order, is_unseen};
use chainring_proofs::checker::graph::Graph;
use chainring_proofs::checker::intern::Interned;
use chainring_proofs::checker::model::Action;
use chainring_proofs::checker::reduce::Pruning;
use chainring_proofs::ring::{self, ProofStore};
use stateright::Model;
use stateright::actor::{ActorModelAction, Envelope, Id};
use std::collections::{BTreeSet, VecDeque};
use std::hash::{BuildHasher, Hash, RandomState};

const INTACT: Without = Without(None);

/// Returns the cells of each row of the table that has this heading in its second column.
fn table(heading: &str) -> Vec<Vec<&'static str>> {
    let rows = include_str!("../../src/checker/reduce.rs").lines();
    let rows = rows.map(|line| line.split('|').skip(1).map(str::trim).collect::<Vec<_>>());
    let rows = rows.skip_while(|cells| cells.get(1) != Some(&heading)).skip(2);
    rows.take_while(|cells| !cells.is_empty()).collect()
}

fn default_model(name: &str) -> Entry {
    catalogue::find(name).filter(|entry| entry.effort == Effort::Default).expect(name)
}

/// Returns the setting that keeps all messages like the model's own, and records the useless ones.
fn audited(entry: &Entry) -> Pruning {
    assert_eq!(entry.reductions(), Pruning::Off, "{}", entry.name);
    Pruning::Audit
}

/// Tells whether a model has a step that changes its state, and of which `holds` is true.
fn has_step<M: Model>(model: &M, holds: impl Fn(&M::State, &M::Action) -> bool) -> bool
where
    M::State: Hash,
    M::Action: Clone,
{
    let (mut queue, mut seen) = (VecDeque::from(model.init_states()), BTreeSet::new());
    let hasher = RandomState::new();
    while let Some(state) = queue.pop_front() {
        let mut actions = Vec::new();
        model.actions(&state, &mut actions);
        for action in actions {
            let Some(next) = model.next_state(&state, action.clone()) else { continue };
            if holds(&state, &action) {
                return true;
            }
            queue.extend(seen.insert(hasher.hash_one(&next)).then_some(next));
        }
    }
    false
}

/// Requires a step in a default model of one of these protocols, and yields the model's name.
macro_rules! requires {
    ($name:expr, $($protocol:ident)|+, $pruning:expr, |$setup:pat_param| $holds:expr) => {{
        let entry = default_model($name);
        let pruning = $pruning(&entry);
        let is_found = match &entry.subject {
            $(Subject::$protocol(setup) => {
                let $setup = setup;
                has_step(&setup.model(INTACT, pruning), $holds)
            })+
            _ => false,
        };
        assert!(is_found, "{} has no step for line {}", entry.name, line!());
        entry.name
    }};
}

/// Requires that a message which is usually local is delivered in a step of its own.
fn delays(name: &str, message: &str) -> &'static str {
    requires!(name, Chain | Ring, Entry::reductions, |_| |_, action| match action {
        Action::Step(ActorModelAction::Deliver { src, dst, msg }) =>
            format!("{msg:?}").contains(message) && (message != "Durable" || src == dst),
        _ => false,
    })
}

/// Requires that a disk syncs in a step of its own when no actor will crash any more.
fn syncs_late(name: &str) -> &'static str {
    requires!(name, Chain | Ring, Entry::reductions, |setup| |state, action| {
        state.crashes == setup.crashes && matches!(action, Action::Sync(_))
    })
}

fn keeps_obsolete(name: &str) -> &'static str {
    requires!(name, Chain | Ring | Coordinators | Membership | Witnesses, audited, |_| {
        |state, _| !state.retired.is_empty()
    })
}

fn keeps_spent(name: &str) -> &'static str {
    requires!(name, Ring, audited, |_| |state, _| !state.spent.is_empty())
}

/// Requires steps for a `Durable` that would arrive at once, and for one that would be postponed.
fn orders_notices(name: &str) -> &'static str {
    requires!(name, Chain, Entry::reductions, |_| |state, action| {
        let Action::Step(ActorModelAction::Deliver { src, dst, msg }) = *action else {
            return false;
        };
        is_unseen(&state.system.actor_states[usize::from(dst)], &Envelope { src, dst, msg })
    });
    requires!(name, Chain, Entry::reductions, |_| |state, action| {
        action.step().is_some_and(|step| !is_in_order(&state.system, step))
    })
}

/// Requires for each of the `events` that an actor which `is_busy` handles it, although the
/// reductions would postpone it.
fn meets(name: &str, is_busy: fn(&RingState<ProofStore>) -> bool, events: &[&str]) -> &'static str {
    let entry = default_model(name);
    let Subject::Ring(setup) = &entry.subject else { panic!("{name} is no ring") };
    let [model, reduced] = [entry.reductions(), Pruning::On].map(|it| setup.model(INTACT, it));
    for event in events {
        let is_met = has_step(&model, |state, action| {
            let (id, text) = match action.step() {
                Some(ActorModelAction::Deliver { dst, msg, .. }) => (dst, format!("{msg:?}")),
                Some(ActorModelAction::Timeout(id, timer)) => (id, format!("{timer:?}")),
                _ => return false,
            };
            let mut kept = Vec::new();
            reduced.actions(state, &mut kept);
            is_busy(&state.system.actor_states[usize::from(*id)])
                && text.contains(event)
                && !kept.contains(action)
        });
        assert!(is_met, "{name} has no postponed {event}");
    }
    entry.name
}

fn has_phase(state: &RingState<ProofStore>, holds: fn(&Phase) -> bool) -> bool {
    let RingState::Gateway(gateway) = state else { return false };
    gateway.lanes.values().flat_map(|slot| &slot.pending).any(|it| holds(&it.phase))
}

fn counts_votes(state: &RingState<ProofStore>) -> bool {
    has_phase(state, |it| matches!(it, Phase::Reading { votes } if !votes.is_empty()))
}

fn counts_promises(state: &RingState<ProofStore>) -> bool {
    has_phase(state, |it| matches!(it, Phase::Preparing { promised, .. } if !promised.is_empty()))
}

fn counts_acceptances(state: &RingState<ProofStore>) -> bool {
    has_phase(state, |it| matches!(it, Phase::Accepting { accepted, .. } if !accepted.is_empty()))
}

fn counts_rows(state: &RingState<ProofStore>) -> bool {
    matches!(state, RingState::Node(it) if it.transfers.values().any(|it| !it.done.is_empty()))
}

fn counts_held(state: &RingState<ProofStore>) -> bool {
    matches!(state, RingState::Node(it) if it.sweeping.values().any(|it| it.1.len() == 1))
}

fn backs_off(state: &RingState<ProofStore>) -> bool {
    has_phase(state, |it| *it == Phase::Waiting)
}

fn keeps_order_of_nodes(name: &str) -> &'static str {
    assert_ne!(default_model(name).reductions(), Pruning::On);
    requires!(name, Ring, Entry::reductions, |setup| |state, _| {
        let images = setup.images(&setup.model(INTACT, Pruning::On), &state.system);
        images.iter().any(|image| image.actor_states != state.system.actor_states)
    })
}

/// Checks the default models that run without a reduction, and returns their names.
fn models_without(row: &[&str]) -> Vec<&'static str> {
    let interruptions = &["Install", "Deadline"];
    match row[0] {
        "Last delivery" | "Idle steps" | "Eager sending" | "Equivalent senders" => Vec::new(),
        "Local messages" => vec![
            delays("ring-stepwise-clients", "Invoke"),
            delays("ring-stepwise-outbid", "Return"),
            delays("chain-unreduced-clients", "Invoke"),
            delays("chain-lease-tail", "Lease"),
            delays("sync-late", "Durable"),
        ],
        "Slow disks" => ["sync-all-views", "ring-sync-all"].map(syncs_late).into(),
        "Obsolete messages" => named(row).map(keeps_obsolete).collect(),
        "Spent messages (ring)" => named(row).map(keeps_spent).collect(),
        "Sync notices (chain)" => named(row).map(orders_notices).collect(),
        "Counted quorums (ring)" => vec![
            meets("ring-stepwise-write", counts_promises, interruptions),
            meets("ring-stepwise-write", counts_acceptances, interruptions),
            meets("ring-stepwise-read", counts_votes, interruptions),
            meets("ring-stepwise-refused", counts_promises, &["Refuse"]),
            meets("ring-stepwise-three", counts_promises, &["Refuse", "Deadline"]),
            meets("ring-unreduced-rivals", counts_acceptances, &["Refuse"]),
            meets("ring-stepwise-joint", counts_promises, interruptions),
            meets("ring-stepwise-fetch", counts_rows, &["Install"]),
            meets("ring-stepwise-purge", counts_held, &["Install"]),
        ],
        "Refused operations (ring)" => {
            vec![meets("ring-stepwise-refused", backs_off, &["Deadline"])]
        }
        "Symmetric nodes (ring)" => named(row).map(keeps_order_of_nodes).collect(),
        other => panic!("assert what `{other}` assumes, or add default models without it"),
    }
}

/// Lists the models that a row names.
fn named<'a>(row: &[&'a str]) -> impl Iterator<Item = &'a str> + use<'a> {
    row[2].split('`').skip(1).step_by(2)
}

#[test]
fn each_reduction_checks_its_assumptions_or_some_models_run_without_it() {
    let [reductions, covered] = ["the field's name", "assumes"].map(table);
    assert!(reductions.len() > 10, "{reductions:?}");
    assert!(reductions.iter().map(|row| row[0]).eq(covered.iter().map(|row| row[0])));
    for row in covered {
        let models = BTreeSet::from_iter(models_without(&row));
        assert_eq!(models, named(&row).collect(), "{}", row[0]);
        let is_checked = row[1].starts_with("nothing") || row[2] == "an assertion";
        assert!(is_checked || !models.is_empty(), "{} has neither", row[0]);
    }
}

#[test]
#[should_panic(expected = "is another one from")]
fn senders_that_differ_are_not_equivalent() {
    let setup = ring::Setup::new([ring::Client::new(0, [Op::Delete])]).attempts(1).of_two();
    let nodes = Interned::new(vec![Id::from(0), Id::from(1)]);
    Graph::of(&setup.model(INTACT, Pruning::On).equivalent_senders(move |_| Some(nodes)));
}
