//! Tests that the encodings do not change, because nodes of earlier releases send them.

use super::*;
use crate::chain::Reads;
use crate::chain::replica::tests::{TERM, entry, op_id, view};
use crate::kv::{Batch, Op};

fn update(term: Term, index: u64) -> Msg {
    Msg::Update(Update { term, index, entry: entry(index) })
}

fn durable(term: Term, index: u64) -> Msg {
    Msg::Durable(Durable { term, index })
}

fn report(report: Report) -> Msg {
    Msg::Views(coordinator::Msg::Report(report))
}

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
