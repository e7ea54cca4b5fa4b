//! Tests that the encodings do not change, because nodes of earlier releases send and store them.

use super::*;
use crate::chain::Reads;
use crate::chain::replica::tests::{Ours, TERM, durable, entry, op_id, report, update, view};
use crate::encoding::print_decoded;
use crate::kv::{Batch, Op};

#[test]
fn each_meaning_has_its_released_message_and_route() {
    use Route::{ToClient, ToHead, ToPeer, ToSelf};
    let (term, index, epoch) = (TERM, 3, 5);
    let resumed = Resumed { since: epoch, goes_on: false };
    let silent = report(Report::Silent { epoch });
    let request = |meaning: fn(Request) -> Message, op| {
        let request = Request { id: op_id(1), key: "".into(), op, reads: Reads::Any };
        (meaning(request.clone()), Msg::Request(request), ToHead)
    };
    for (meaning, msg, route) in [
        request(Message::ReadBatch, Op::of_batch(Batch::reading(vec![]))),
        request(Message::WriteBatch, Op::of_batch(Batch::writing(vec![], vec![]))),
        request(Message::Read, Op::Get),
        request(Message::Write, Op::Put("".into())),
        (Message::Update(Update { term, index, entry: entry(3) }), update(term, 3), ToPeer),
        (Message::CommitNotice { term, index, entry: entry(3) }, update(term, 3), ToClient),
        (Message::Synced { term, index }, durable(term, 3), ToSelf),
        (Message::Committed { term, index }, durable(term, 3), ToHead),
        (Message::Durable(Durable { term, index }), durable(term, 3), ToPeer),
        (Message::CommitQuery { epoch }, Msg::Unsure(Unsure { epoch }), ToPeer),
        (Message::DataDiverged { epoch }, Msg::Resumed(resumed.clone()), ToSelf),
        (Message::Resumed(resumed.clone()), Msg::Resumed(resumed), ToPeer),
        (Message::Join, report(Report::Join), ToPeer),
        (Message::Leave, report(Report::Silent { epoch: u64::MAX }), ToPeer),
        (Message::Rebootstrap { epoch }, report(Report::BeginAnew { epoch }), ToPeer),
        (Message::Other(silent.clone()), silent, ToPeer),
    ] {
        let dst = Id::from(usize::from(route != ToSelf));
        assert_eq!(is_synced(0.into(), dst, &msg), matches!(meaning, Message::Synced { .. }));
        assert_eq!(Message::decode(msg.clone(), route), meaning);
        assert_eq!(meaning.encode(), msg);
    }
}

#[test]
fn a_route_depends_on_both_ends_and_on_the_view() {
    let route = |(src, dst): (usize, usize)| route(src.into(), dst.into(), &view(5, &[0, 1], None));
    assert_eq!([(0, 0), (1, 0), (0, 1)].map(route), [Route::ToSelf, Route::ToHead, Route::ToPeer]);
}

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
