use super::*;
use crate::chain::msg::{Durable, Fetch, Reply, Update};
use crate::chain::replica::tests::{self as real, GATEWAY, Ours, TERM, entry, op_id, view};
use crate::chain::{Cursor, Report, Timeouts};
use crate::coordinator;
use crate::kv::Outcome;
use crate::machine::{Order, Rows};
use crate::mechanism::{Mechanism, Without};
use crate::session::Sessions;
use crate::tests::Solo;
use stateright::actor::Actor as _;
use std::ops::Bound::Unbounded;

fn released(lone: real::Tested) -> Solo<ChainActor<Ours>> {
    Solo::start(lone.actor.into(), lone.id.into(), lone.disk.unwrap())
}

fn old(msg: Message) -> Msg {
    msg.try_into().unwrap()
}

fn knows(solo: &Solo<ChainActor<Ours>>) -> &ReplicaState<Ours> {
    let ChainState::Replica(state) = &solo.state else { panic!("it is no replica that runs") };
    state
}

#[test]
fn a_message_keeps_its_meaning_in_its_released_form() {
    let durable = Durable { term: TERM, index: 3 };
    let update = Update { term: TERM, index: 3, entry: entry(3) };
    let join = Message::Views(coordinator::Msg::Report(Report::Join));
    for (msg, src, is_to_replica) in [
        (Message::Synced(durable), 0, true),
        (Message::Durable(durable), 1, true),
        (Message::Update(update.clone()), 1, true),
        (Message::CommitNotice(update), 1, false),
        (Message::DataDiverged(5), 0, true),
        (Message::Rebootstrap(5), 1, true),
        (Message::Join, 1, true),
        (Message::Leave, 1, true),
        (join, 1, false),
    ] {
        assert_eq!(meaning(old(msg.clone()), src.into(), 0.into(), is_to_replica), msg);
    }
    assert_eq!(old(Message::Committed(durable)), Msg::Durable(durable));
    assert_eq!(Msg::try_from(Message::Level(3)), Err(()));
}

#[test]
fn the_released_replica_commits_a_write_once_it_is_synced() {
    let mut head = released(real::started(real::replica(), 0, view(5, &[0], None), []));
    let sent = head.hears(GATEWAY, old(real::request(entry(1))));
    let [(0, synced @ Msg::Durable(_))] = &sent[..] else { panic!("{sent:?}") };
    assert_eq!((knows(&head).last(), knows(&head).committed), (1, 0));
    for (dst, is_early) in [(0, false), (1, true)] {
        assert_eq!(head.actor.leaves_at_once(0.into(), dst.into(), synced), is_early);
        assert_eq!(leaves_at_once(0.into(), dst.into(), synced), is_early);
    }
    assert!(head.actor.is_covered(synced, synced) && !head.actor.is_barrier(synced));
    assert!(!head.actor.is_obsolete(head.id, &head.state, head.id, synced));
    let reply = Msg::Reply(Reply { id: op_id(1), outcome: Outcome::Done });
    assert_eq!(head.hears(0, synced.clone()), [(GATEWAY, reply.clone())]);
    assert!(head.actor.is_obsolete(head.id, &head.state, head.id, synced));
    assert!(!head.actor.is_covered(synced, &reply));

    let state = knows(&head);
    assert_eq!(state.value(&"x".into()), Some("a".into()));
    assert_eq!((state.get(&"x".into()), Rows::keys(state)), (Some((1, "a".into())), 1));
    let table = crate::kv::Key::from("x").table();
    let mut found = Vec::new();
    state.get_with(table, b"x", &mut |_, value| found.push(value.to_vec()));
    state.scan_with((table, Unbounded, Unbounded), Order::Ascending, &mut |key, _, _| {
        found.push(key.to_vec());
        true
    });
    assert_eq!(found, [b"a", b"x"]);
    assert!(state.is_whole() && is_readable(head.id, state) && !is_readable(1.into(), state));
    let (rescued, _) = real::replica().rescue(head.id, state.store.clone()).unwrap();
    assert_eq!(Vec::from_iter(rescued.into_pairs()), [("x".into(), "a".into())]);
    assert_eq!(head.state.view(), Some(&view(5, &[0], None)));
}

#[test]
fn the_released_replica_takes_the_orders_of_an_operator_and_of_an_audit() {
    let mut member = released(real::started(real::replica(), 0, view(5, &[0, 1], None), []));
    for wanted in [false, true] {
        member.hears(GATEWAY, belong(wanted));
        assert_eq!(knows(&member).is_leaving(), !wanted);
    }
    assert!(!member.fires(Timer::Heartbeat).is_empty() && !knows(&member).has_diverged());
    member.hears(0, resync(5));
    assert!(knows(&member).has_diverged() && !knows(&member).is_whole());
    assert!(member.actor.waits_for_company(&Timer::Heartbeat) && member.actor.starts_durably());
    assert!(!member.actor.waits_for_company(&Timer::Resend) && member.actor.name() == "replica");
    let caught = old(real::caught(0, true));
    assert!(member.actor.is_barrier(&caught) && is_barrier(&caught) && !is_barrier(&resync(5)));
    assert!(!leaves_at_once(0.into(), 1.into(), &caught));
}

#[test]
fn the_released_replica_reads_no_page_ahead() {
    let replica = real::replica().parts(1).reading_ahead(true).at_level(3);
    let with_learner = view(5, &[0], Some((1, 5)));
    let rows = [real::data("a", 1), real::data("b", 1)];
    let mut tail = released(real::started(replica.clone(), 0, with_learner.clone(), rows));
    let sent = tail.hears(1, Msg::Fetch(Fetch { since: 5, after: None }));
    assert!(matches!(sent[..], [(1, Msg::Rows(_))]), "{sent:?}");
    assert!(!knows(&tail).has_handed_over(tail.id) && knows(&tail).learns(tail.id).is_none());
    tail.hears(1, old(real::caught(0, true)));
    assert!(knows(&tail).has_handed_over(tail.id));
    let learner = released(real::started(replica, 1, with_learner, [real::learning(Cursor::Done)]));
    assert_eq!(knows(&learner).learns(1.into()), Some((5, &Cursor::Done)));
    let Actor::Replica(adapted) = Actor::from(learner.actor) else { panic!("it is a replica") };
    assert!(!crate::internal::reads_ahead(&adapted));
}

#[test]
fn the_released_gateway_shows_its_sessions() {
    let mut store = Ours::default();
    Gateway::init(&mut store);
    let gateway = Gateway::new(5.into(), None, view(5, &[0], None), Timeouts::default());
    let mut gateway = Solo::start(ChainActor::Gateway(gateway), GATEWAY, store);
    let crate::chain::Entry { id, key, op } = entry(1);
    gateway.hears(
        5,
        Msg::Invoke(crate::chain::msg::Invoke { id, key, op, reads: Default::default() }),
    );
    let ChainState::Gateway(state) = &gateway.state else { panic!("it has a store") };
    assert_eq!((state.incarnation(), state.newest(0)), (1, Some((1, true))));
    let join = gateway.actor.meaning(belong(true), 1.into(), gateway.id);
    assert!(matches!(join, Message::Views(_)), "only a replica takes it for an order");
}

#[test]
fn a_released_mutant_lacks_its_mechanism() {
    let replica =
        Replica::<Ours, _>::with(Timeouts::default(), Without(Some(Mechanism::StartSynced)));
    assert!(!ChainActor::Replica(replica).starts_durably());
}
