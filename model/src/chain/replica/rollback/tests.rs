use super::*;
use crate::chain::replica::tests::*;
use crate::chain::{ActorState, Timer};

/// Starts a replica with entry 1 committed and entry 2 only logged. The chain is `[0, 1, 2]`, and
/// replica 3 is its learner.
fn member(own: usize) -> Tested {
    started(replica().probing(), own, view(5, &[0, 1, 2], Some((3, 5))), history(1, [2]))
}

fn stops(mut member: Tested, src: usize, msg: Message) -> bool {
    member.hears(src, msg);
    member.state == ActorState::Stopped
}

fn unsure(epoch: u64) -> Message {
    Message::CommitQuery(Unsure { epoch })
}

const EARLIER: Term = Term { epoch: 5, boot: 0, last: 0 };

#[test]
fn a_member_stops_when_another_one_has_committed_more_than_its_log() {
    for (own, src, epoch, index, expected) in [
        (1, 2, 5, 3, true),
        (1, 2, 6, 3, true),
        (1, 2, 5, 2, false),
        (1, 2, 4, 3, false),
        (1, STRANGER, 5, 3, false),
        (3, 2, 5, 3, false),
    ] {
        let ack = Message::Ack(Ack { epoch, index });
        assert_eq!(stops(member(own), src, ack), expected, "{own} {src} {epoch} {index}");
    }
}

#[test]
fn a_head_stops_when_an_earlier_term_has_committed_what_its_own_began_without() {
    let own = Term { last: 2, ..TERM };
    for (term, index, expected) in [
        (EARLIER, 3, true),
        (EARLIER, 2, false),
        (own, 3, false),
        (own, 4, true),
        (Term { epoch: 4, ..TERM }, 4, false),
        (Term { epoch: 6, ..TERM }, 4, false),
    ] {
        let mut head = member(0);
        head.writes(entry(3));
        assert_eq!(stops(head, 1, durable(term, index)), expected, "{term:?} {index}");
    }
    assert!(!stops(member(1), 0, durable(own, 3)), "its update may still be on its way");
    assert!(!stops(member(1), 1, synced(own, 3)), "a follower may have cut what it synced");
    assert!(member(0).ignores(2, durable(Term::final_of(5, 2), 1)));
}

#[test]
fn a_member_refuses_a_term_that_began_without_a_committed_entry() {
    for msg in [update(TERM, 1), durable(TERM, 2)] {
        let mut middle = member(1);
        assert_eq!(middle.hears(0, msg), [(0, committed(EARLIER, 1))]);
        assert_eq!(middle.log(), [2]);
    }
    assert_eq!(member(1).hears(0, update(Term { last: 1, ..TERM }, 1)), [(0, ack(1))]);
    assert!(member(1).ignores(0, update(Term { epoch: 6, ..TERM }, 1)));
    assert_eq!(member(3).hears(0, durable(TERM, 1)), [], "a learner gets changes of any term");
}

#[test]
fn a_member_probes_before_its_first_heartbeats_and_while_it_has_no_lease() {
    let probes = [(0, unsure(5)), (2, unsure(5))];
    let mut middle = member(1);
    assert_eq!(middle.restart()[..2], probes);
    middle.gets_grant_of(COORDINATOR);
    (1..PROBES).for_each(|_| assert_eq!(middle.fires(Timer::Heartbeat)[..2], probes));
    assert_eq!(middle.fires(Timer::Heartbeat).len(), 1);
    middle.fires(Timer::Lapse(0));
    assert_eq!(middle.fires(Timer::Heartbeat)[..2], probes);
    let plain = started(replica(), 1, view(5, &[0, 1, 2], None), []);
    for mut replica in [member(3), plain] {
        assert_eq!(replica.fires(Timer::Heartbeat).len(), 1);
    }
}

#[test]
fn members_answer_probes_of_members() {
    let own = Term { last: 2, ..TERM };
    for (asked, src, epoch, answers) in [
        (1, 0, 5, vec![committed(EARLIER, 1)]),
        (1, 2, 5, vec![ack(1)]),
        (1, 0, 4, vec![ack(1)]),
        (0, 1, 4, vec![ack(1)]),
        (0, 1, 5, vec![ack(1), durable(own, 1)]),
        (1, 2, 6, vec![]),
        (1, 3, 5, vec![]),
        (3, 1, 5, vec![]),
    ] {
        let expected: Vec<_> = answers.into_iter().map(|answer| (src, answer)).collect();
        assert_eq!(member(asked).hears(src, unsure(epoch)), expected, "{asked} {src} {epoch}");
    }
}

#[test]
fn a_replica_takes_durable_and_committed_for_the_one_that_its_role_gets() {
    let view = view(5, &[0, 1], None);
    for sent in [durable(TERM, 1), committed(TERM, 1)] {
        let heard = [0, 1].map(|id| sent.clone().heard_by(id.into(), &view));
        assert_eq!(heard, [committed(TERM, 1), durable(TERM, 1)]);
    }
}
