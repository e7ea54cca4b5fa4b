//! Tests that the encodings do not change, because nodes of earlier releases send and store them.

use super::*;
use crate::chain::replica::tests::{Ours, TERM};
use crate::encoding::print_decoded;

#[test]
fn marks_in_a_store_have_their_released_rows() {
    let mut store = Ours::default();
    assert_eq!((is_leaving(&store), consistent_at(&store)), (false, 0));
    set_leaving(&mut store, Some(2));
    set_consistent_at(&mut store, 7);
    assert_eq!((is_leaving(&store), consistent_at(&store)), (true, 7));
    assert_eq!(store.get(&Key::Views(coordinator::Key::Vote)), Some(Row::Incarnation(2)));
    assert_eq!(store.get(&Key::Log(0)), Some(Row::Committed { index: 7, keys: 0 }));
    set_leaving(&mut store, None);
    assert!(!is_leaving(&store));
}

#[test]
fn a_term_is_final_in_its_own_epoch_only() {
    let term = Term::final_of(5, 3);
    assert!(term.is_final_of(5) && !term.is_final_of(6) && !TERM.is_final_of(5));
}

#[test]
fn encoded_values_print_as_released_or_by_their_meaning() {
    let prints = |value: &dyn Debug, released: &str, decoded: &str| {
        assert_eq!([format!("{value:?}"), print_decoded(value)], [released, decoded]);
    };
    prints(&DIVERGED, "Learning { since: 0, place: After(None) }", "Diverged");
    prints(&[Key::Log(0), Key::Log(1)], "[Log(0), Log(1)]", "[ConsistentAt, Log(1)]");
    let released = "Term { epoch: 5, boot: 4294967295, last: 3 }";
    prints(&Term::final_of(5, 3), released, "Term { epoch: 5, boot: final, last: 3 }");
    let remove = Report::Reform { epoch: 5, lost: [].into() };
    prints(&remove, "Reform { epoch: 5, lost: {} }", "ForceRemove { epoch: 5, lost: {} }");
    prints(
        &change_coordinators(5, [Id::from(9)].into()).unwrap(),
        "Reform { epoch: 9223372036854775813, lost: {Id(9)} }",
        "ChangeCoordinators { epoch: 5, coordinators: {Id(9)} }",
    );
}
