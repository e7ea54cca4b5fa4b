//! Tests of the comparison between the steps of nodes and those of models.

use chainring_proofs::coverage::{Kind, missing, taken};
use chainring_proofs::walk::Protocol;
use std::collections::{BTreeMap, BTreeSet};

fn first_kinds(protocol: Protocol) -> BTreeSet<Kind> {
    taken(protocol).take(30).flatten().collect()
}

#[test]
fn kinds_tell_batches_from_operations_and_name_messages_by_their_meaning() {
    let kinds = first_kinds(Protocol::Chain);
    let names: Vec<_> = kinds.iter().map(Kind::to_string).collect();
    for name in [
        "a gateway handles Invoke of a write batch and sends WriteBatch",
        "a gateway handles Invoke of a write and sends Write",
        "a replica handles Ack and sends CommitNotice",
        "a replica handles Lease",
        "a replica handles a start and saves",
        "a coordinator handles ChangeCoordinators",
        "a coordinator handles a report and sends Prepare",
    ] {
        assert!(names.iter().any(|it| it == name), "{name}: {names:#?}");
    }
    assert_eq!(missing(Protocol::Chain, kinds), BTreeSet::new());
}

#[test]
#[ignore = "takes all fixed walks of a ring; .ci/run runs it"]
fn a_kind_that_no_model_takes_is_missing() {
    let mut foreign = first_kinds(Protocol::Chain);
    foreign.retain(|kind| kind.to_string().ends_with("CommitNotice"));
    assert!(!foreign.is_empty());
    assert_eq!(missing(Protocol::Ring, &foreign | &first_kinds(Protocol::Ring)), foreign);
}

/// With `--nocapture`, prints each kind with the number of walks and models that take it.
#[test]
#[ignore = "takes hundreds of walks; .ci/run runs it"]
fn models_take_the_steps_that_operators_and_failure_detectors_cause() {
    for (protocol, wanted) in [
        (Protocol::Chain, "a replica handles Leave and saves"),
        (Protocol::Ring, "a member handles Gossip and sends Members"),
    ] {
        let mut counts = BTreeMap::<_, usize>::new();
        for kind in taken(protocol).take(1_000).flatten() {
            *counts.entry(kind.to_string()).or_default() += 1;
        }
        counts.iter().for_each(|(kind, count)| println!("{}: {kind}: {count}", protocol.name()));
        assert!(counts.contains_key(wanted), "{wanted}");
    }
}
