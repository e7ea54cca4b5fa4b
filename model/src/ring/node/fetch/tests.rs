use super::*;
use crate::ring::node::install;
use crate::ring::node::tests::*;
use crate::ring::{Floors, Ring, Timeouts, Timer, View};
use std::sync::Arc;

/// Returns node 3 after it has begun to fetch the whole ring from nodes 0, 1 and 2.
fn newcomer() -> Lone {
    let mut node = start(usual(), 3, stable(1), &[]);
    let sent = sorted(node.hears(COUNCIL, install(&joint(2))));
    assert_eq!(sent, [0, 1, 2].map(|old| (old, fetch(None))));
    node
}

/// Returns a view in which node 3 fetches three token ranges, range `n` from node `n` only. Each
/// range contains one of `three_keys()`, and the second range is a single position.
fn three_spans() -> (View, [Span; 3]) {
    let (at, _) = cursor(three_keys()[1]);
    let tokens = [at - 1, at, u64::MAX].into_iter().zip((0..3).map(Id::from));
    let old = Ring { tokens: Arc::new(tokens.collect()), replicas: 1 };
    let view = View { old, new: Ring::with([Id::from(3)], 1, 1), ..stable(2) };
    let spans = view.fetches(Id::from(3)).try_into().expect("there are three old replicas");
    (view, spans)
}

/// Returns more keys than one store scan reads, in ring order.
fn many_keys() -> Vec<String> {
    let mut keys: Vec<_> = (0..=2 * READ).map(|n| n.to_string()).collect();
    keys.sort_by_key(|key| cursor(key));
    keys
}

/// Sorts messages by receiver.
fn sorted(mut sent: Vec<(usize, Message)>) -> Vec<(usize, Message)> {
    sent.sort();
    sent
}

fn fetch(after: Option<&str>) -> Message {
    Message::Fetch(Fetch { epoch: 2, span: CIRCLE, after: after.map(cursor) })
}

fn fetch_of(span: Span) -> Message {
    Message::Fetch(Fetch { epoch: 2, span, after: None })
}

/// Returns a non-final page of fetched rows.
fn part(after: Option<&str>, held: &[(&str, Register)]) -> Message {
    Message::Rows(Rows { after: after.map(cursor), more: true, ..whole(held) })
}

fn last_part(after: Option<&str>, held: &[(&str, Register)]) -> Message {
    Message::Rows(Rows { after: after.map(cursor), ..whole(held) })
}

fn nothing_in(span: Span) -> Message {
    Message::Rows(Rows { span, ..whole(&[]) })
}

fn stabilized() -> (usize, Message) {
    (COUNCIL, report(Report::Stabilized { epoch: 2 }))
}

#[test]
fn a_newcomer_asks_for_part_after_part_and_reports_when_a_majority_has_given_all() {
    let ([a, b, _], mut node) = (three_keys(), newcomer());
    assert_eq!(node.hears(0, part(None, &[(a, vote(1))])), [(0, fetch(Some(a)))]);
    assert_eq!(node.hears(0, last_part(Some(a), &[(b, vote(1))])), []);
    assert_eq!(node.hears(1, part(None, &[(a, vote(1))])), [(1, fetch(Some(a)))]);
    assert_eq!(sorted(node.fires(Timer::Fetch)), [(1, fetch(Some(a))), (2, fetch(None))]);
    assert_eq!(node.hears(1, last_part(Some(a), &[(b, vote(1))])), [stabilized()]);
    for key in [a, b] {
        assert_eq!(stored(&node, key), Some(vote(1)), "both old replicas have voted for {key}");
    }
}

#[test]
fn a_newcomer_goes_on_where_it_has_crashed() {
    let mut node = newcomer();
    node.hears(0, part(None, &[("x", vote(1))]));
    node.hears(1, nothing_in(CIRCLE));
    let mut sent = sorted(node.restart());
    sent.retain(|(dst, _)| *dst != COUNCIL);
    assert_eq!(sent, [(0, fetch(Some("x"))), (2, fetch(None))]);
    assert_eq!(node.timer(&Timer::Fetch), Some(Timeouts::default().fetch));
}

#[test]
fn a_view_that_gives_a_node_nothing_ends_its_fetch_for_good() {
    let mut node = newcomer();
    assert_eq!(node.hears(COUNCIL, install(&stable(3))), []);
    assert_eq!(node.timer(&Timer::Fetch), None);
    node.restart();
    assert!(saved(&node).transfers.is_empty());
}

#[test]
fn a_newcomer_asks_for_the_next_span_when_one_ends() {
    let (view, [first, second, third]) = three_spans();
    let mut node = start(usual().fetching(2), 3, stable(1), &[]);
    assert_eq!(node.hears(COUNCIL, install(&view)), [(0, fetch_of(first)), (1, fetch_of(second))]);
    assert_eq!(node.hears(1, nothing_in(second)), [(2, fetch_of(third))]);
    assert_eq!(node.hears(0, nothing_in(first)), []);
    assert_eq!(node.hears(2, nothing_in(third)), [stabilized()]);
}

#[test]
fn a_newcomer_serves_exactly_the_spans_that_it_has_fetched() {
    let (view, [first, _, third]) = three_spans();
    let mut node = start(usual(), 3, stable(1), &[]);
    node.hears(COUNCIL, install(&view));
    node.hears(0, nothing_in(first));
    node.hears(2, nothing_in(third));
    let served = three_keys().map(|key| !node.ignores(GATEWAY, read(2, key)));
    assert_eq!(served, [true, false, true]);
}

#[test]
fn a_newcomer_takes_only_what_it_has_asked_for() {
    let node = newcomer();
    assert!(node.ignores(4, nothing_in(CIRCLE)), "node 4 is no old replica");
    assert!(node.ignores(0, nothing_in(Span { from: 1, ..CIRCLE })));
    assert!(node.ignores(0, last_part(Some("x"), &[])));
}

#[test]
fn a_newcomer_forgets_all_that_it_held_before() {
    let keys = many_keys();
    let held: Vec<_> = keys.iter().map(|key| (key.as_str(), tombstone(1))).collect();
    let mut node = start(usual(), 3, stable(1), &held);
    node.hears(COUNCIL, install(&joint(2)));
    assert_eq!(node.disk, newcomer().disk);
}

#[test]
fn a_newcomer_keeps_the_highest_ballot_and_votes_only_where_all_answers_have_voted_for_it() {
    let [before, key, _] = three_keys();
    for (one, other, kept) in [
        (Some(vote(1)), Some(vote(1)), Some(vote(1))),
        (Some(vote(1)), Some(copy(1)), Some(copy(1))),
        (Some(vote(1)), Some(vote(2)), Some(copy(2))),
        (Some(vote(1)), Some(promise(2)), Some(copy(1))),
        (Some(vote(1)), None, Some(copy(1))),
        (Some(promise(1)), None, None),
    ] {
        for answers in [[&one, &other], [&other, &one]] {
            let mut node = newcomer();
            for (src, answer) in answers.into_iter().enumerate() {
                let mut held = vec![(before, vote(1))];
                held.extend(answer.clone().map(|register| (key, register)));
                node.hears(src, last_part(None, &held));
            }
            assert_eq!(stored(&node, key), kept, "{answers:?}");
        }
    }
}

#[test]
fn a_newcomer_saves_the_highest_floors() {
    let mut node = newcomer();
    let floors = |n, version| Floors { ballot: ballot(n), version };
    node.hears(0, Message::Rows(Rows { floors: floors(2, 10), ..whole(&[]) }));
    node.hears(1, Message::Rows(Rows { floors: floors(1, 20), ..whole(&[]) }));
    node.restart();
    assert_eq!(saved(&node).floors, floors(2, 20));
}

#[test]
fn a_replica_of_a_set_that_shrinks_fetches_and_is_one_of_its_own_sources() {
    let mut node = start(usual(), 0, stable(1), &[("x", vote(1)), ("y", promise(1))]);
    let view = View { new: Ring::of([Id::from(0)]), ..stable(2) };
    assert_eq!(sorted(node.hears(COUNCIL, install(&view))), [(1, fetch(None)), (2, fetch(None))]);
    assert_eq!(node.hears(1, last_part(None, &[("z", vote(2))])), [stabilized()]);
    let kept = ["x", "y", "z"].map(|key| stored(&node, key));
    assert_eq!(kept, [copy(1), promise(1), copy(2)].map(Some));
}

#[test]
fn only_an_old_replica_gives_parts() {
    assert!(newcomer().ignores(4, fetch(None)));
}

#[test]
fn a_part_ends_at_its_number_of_registers() {
    let (keys, max) = (many_keys(), READ + 1);
    let held: Vec<_> = keys.iter().map(|key| (key.as_str(), vote(1))).collect();
    let mut node = start(usual().parts(max), 0, joint(2), &held);
    assert_eq!(node.hears(3, fetch(None)), [(3, part(None, &held[..max]))]);
    let after = Some(held[max - 1].0);
    assert_eq!(node.hears(3, fetch(after)), [(3, last_part(after, &held[max..]))]);
}

#[test]
fn a_part_ends_with_the_register_that_fills_it() {
    let held = three_keys().map(|key| (key, vote_of_size(1, PART_BYTES * 2 / 3)));
    let sent = start(usual(), 0, joint(2), &held).hears(3, fetch(None));
    let [(3, Message::Rows(part))] = &sent[..] else { panic!("the node gives no part") };
    assert_eq!((part.rows.len(), part.more), (2, true));
}

/// Returns a view in which the nodes `0..lost` were force-removed, and the next three take over.
fn force_removed(epoch: u64, lost: usize) -> View {
    let new = Ring::of((lost..lost + 3).map(Id::from));
    View { new, lost: (0..lost).map(Id::from).collect(), ..stable(epoch) }
}

/// Nodes 0 and 1 have acknowledged `x`, and node 3 has fetched it. Then nodes 0 and 1 are lost, and
/// in some cases node 2 as well. Every new replica needs `x`, or a quorum could miss it.
#[test]
fn a_key_that_only_a_newcomer_has_survives_a_recovery() {
    let recovered = coordinator::recovered(&joint(2), &[Id::from(98)].into()).expect("a view");
    for (lost, is_lifo) in [(2, false), (2, true), (3, false), (3, true)] {
        let fresh = |id| (id, if id == 3 { newcomer() } else { start(usual(), id, joint(2), &[]) });
        let mut nodes: BTreeMap<_, _> = (lost..lost + 3).map(fresh).collect();
        let mut network = Vec::new();
        for (id, node) in &mut nodes {
            node.hears(0, last_part(None, &[("x", vote(1))]));
            assert_eq!(stored(node, "x").is_some(), *id == 3);
            node.restart();
            node.hears(COUNCIL, install(&recovered));
            let sent = node.hears(COUNCIL, install(&force_removed(recovered.epoch + 1, lost)));
            assert!(sent.iter().all(|(dst, _)| dst != id), "no node asks itself");
            network.extend(sent.into_iter().map(|sent| (*id, sent)));
        }
        while let Some(newest) = network.len().checked_sub(1) {
            let (src, (dst, msg)) = network.remove(if is_lifo { newest } else { 0 });
            let sent = nodes.get_mut(&dst).map(|node| node.hears(src, msg));
            network.extend(sent.into_iter().flatten().map(|sent| (dst, sent)));
        }
        for (id, node) in &nodes {
            let kept = stored(node, "x").expect("the key survives");
            assert!(kept == copy(1) || lost == 3 && kept == vote(1), "node {id}, {lost} lost");
            assert!(saved(node).transfers.is_empty());
        }
    }
}

#[test]
fn the_next_view_of_a_move_keeps_fetched_rows_and_drops_stale_ones() {
    let ([a, b, c], (view, [first, ..])) = (three_keys(), three_spans());
    let one_span = View { epoch: 3, lost: view.old.members(), ..view.clone() };
    for (next, kept, transfers) in [
        (View { epoch: 3, ..view.clone() }, [true, false, true], 3), // the last span waits
        (View { epoch: 4, ..view.clone() }, [false, false, true], 3),
        (one_span, [true, false, false], 0),
    ] {
        let mut node = start(usual().fetching(1), 3, stable(1), &[(b, vote(1)), (c, vote(1))]);
        node.hears(COUNCIL, install(&view));
        node.hears(0, Message::Rows(Rows { span: first, ..whole(&[(a, vote(1))]) }));
        node.hears(COUNCIL, install(&next));
        node.restart();
        assert_eq!([a, b, c].map(|key| stored(&node, key).is_some()), kept, "{next:?}");
        assert_eq!(saved(&node).transfers.len(), transfers);
    }
}

#[test]
fn a_new_replica_sends_no_stale_rows() {
    let (view, [.., third]) = three_spans();
    let view = View { lost: [Id::from(2)].into(), ..view };
    let mut node = start(usual().fetching(1), 3, stable(1), &[(three_keys()[2], vote(1))]);
    node.hears(COUNCIL, install(&view));
    assert_eq!(node.hears(4, fetch_of(third)), [(4, nothing_in(third))]);
}

#[test]
fn an_empty_answer_of_a_new_replica_rewrites_no_register() {
    let mut node = start(usual(), 2, stable(1), &[("x", vote(1))]);
    node.hears(COUNCIL, install(&force_removed(2, 2)));
    node.hears(3, nothing_in(CIRCLE));
    assert_eq!(node.hears(4, nothing_in(CIRCLE)), [stabilized()]);
    assert_eq!(stored(&node, "x"), Some(vote(1)));
}
