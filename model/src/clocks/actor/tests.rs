use super::*;
use crate::clocks::MARGIN;
use stateright::actor::Command;

const MS: Micros = 1000;
const YEAR: Micros = 365 * 86_400_000 * MS;

/// The node under test. Its id is 0, and its peers are numbered from 1.
struct Node {
    actor: ClockActor,
    state: Cow<'static, State>,
}

impl Node {
    fn start(peers: usize, own: Micros) -> Self {
        let (peers, monotonic) = ((1..=peers).map(Id::from).collect(), 7000 * MS);
        let actor = ClockActor { peers, monotonic, wall: monotonic + own, ..ClockActor::default() };
        Node { state: Cow::Owned(actor.on_start(0.into(), &None, &mut Out::new())), actor }
    }

    fn wait(&mut self, time: Micros) {
        self.actor.monotonic += time;
        self.actor.wall += time;
    }

    /// Starts a round, checks the clock queries sent, and returns the delay to the next round in
    /// ms.
    fn round(&mut self) -> Micros {
        let mut out = Out::new();
        self.actor.on_timeout(0.into(), &mut self.state, &NextRound::NOW, &mut out);
        let [questions @ .., Command::SetTimer(next, _)] = &out[..] else { panic!("{out:?}") };
        let (sent, peers) = (self.actor.monotonic, self.actor.peers.len());
        let count = |msg| {
            questions.iter().filter(|it| matches!(it, Command::Send(_, it) if *it == msg)).count()
        };
        let lacks_time = self.state.agreed.is_none() && self.state.heard > 0;
        assert_eq!(count(Msg::Question { sent }), peers);
        assert_eq!(count(Msg::TimeQuestion { sent }), if lacks_time { peers } else { 0 });
        (next.due - sent) / MS
    }

    /// Delivers a peer's clock reading, taken at the end of a round trip that lasted `trip`.
    /// Returns the node's resulting offset.
    fn hear(&mut self, peer: usize, offset: Micros, trip: Micros) -> Option<Micros> {
        let now = self.actor.monotonic;
        let answer = Msg::Answer { sent: now - trip, wall: now.saturating_add(offset) };
        self.actor.on_msg(0.into(), &mut self.state, peer.into(), answer, &mut Out::new());
        self.state.offset()
    }

    /// Delivers a peer's time, taken at the end of a round trip. Returns what is then adopted.
    fn adopt(&mut self, offset: Micros, error: Micros, trip: Micros) -> Option<(Micros, Micros)> {
        let now = self.actor.monotonic;
        let answer = Msg::TimeAnswer { sent: now - trip, time: now + offset, error };
        self.actor.on_msg(0.into(), &mut self.state, 1.into(), answer, &mut Out::new());
        self.state.adopted
    }

    /// Returns the offset and the error that the node offers for adoption.
    fn offer(&mut self) -> Option<(Micros, Micros)> {
        let (question, mut out) = (Msg::TimeQuestion { sent: 3 }, Out::new());
        self.actor.on_msg(0.into(), &mut self.state, 1.into(), question, &mut out);
        let Command::Send(_, Msg::TimeAnswer { sent: 3, time, error }) = out.first()? else {
            panic!("{out:?}")
        };
        Some((time - self.actor.monotonic, *error))
    }

    /// Runs a round in which peers 1, 2, … immediately answer with the given clock offsets.
    fn compare(&mut self, offsets: &[Micros]) -> Option<Micros> {
        self.wait(1000 * MS);
        self.round();
        (1..).zip(offsets).for_each(|(peer, offset)| _ = self.hear(peer, *offset, 0));
        self.state.offset()
    }
}

#[test]
fn any_node_gets_an_answer_in_the_released_bytes() {
    let (mut node, mut out, question) = (Node::start(1, 5), Out::new(), Msg::Question { sent: 3 });
    node.actor.wall = 4;
    node.actor.on_msg(0.into(), &mut node.state, 9.into(), question, &mut out);
    let [Command::Send(to, answer)] = &out[..] else { panic!("{out:?}") };
    let bytes = bincode::serde::encode_to_vec((question, answer), bincode::config::standard());
    assert_eq!((*to, bytes.unwrap()), (9.into(), vec![0, 6, 1, 6, 8]));
}

#[test]
fn a_first_time_is_near_both_bounds() {
    for (own, others, first) in [
        (1, &[][..], None),
        (1, &[9], Some(1)),
        (0, &[60 * MS], Some(30 * MS)),
        (0, &[-60 * MS], Some(-30 * MS)),
        (0, &[60 * MS + 1], None),
        (YEAR, &[1, 2], Some(2)),
        (-YEAR, &[2, 1], Some(1)),
        (1, &[Micros::MIN, 2], Some(1)),
        (1, &[Micros::MAX, 2], Some(2)),
        (0, &[-YEAR, 5000 * MS], Some(0)),
        (0, &[YEAR, -5000 * MS - 1], None),
    ] {
        assert_eq!(Node::start(2, own).compare(others), first, "{own} {others:?}");
    }
    assert_eq!(Node::start(2, 0).hear(1, 0, 60 * MS + 1), None);
    for (own, others, first) in [(70 * MS, [0, 1], 30 * MS + 1), (-70 * MS, [0, 1], -30 * MS)] {
        let mut node = Node::start(4, own);
        node.actor.quorum = 3;
        assert_eq!(node.compare(&others), Some(first));
    }
    assert_eq!(MARGIN, 2 * (PRECISION + 20 * MS));
}

#[test]
fn the_time_moves_only_as_far_as_a_quorum_requires() {
    let mut node = Node::start(2, 0);
    assert_eq!(node.round(), 50);
    for (others, offset) in [
        (&[0][..], 0),
        (&[], 0),
        (&[-4000 * MS], 0),
        (&[YEAR], 0),
        (&[YEAR, 2 * YEAR], 0),
        (&[YEAR + 1, YEAR], YEAR),
        (&[5], 5),
    ] {
        assert_eq!(node.compare(others), Some(offset), "{others:?}");
    }
    assert_eq!(node.hear(1, -900 * MS, 900 * MS + 3), Some(3));
    assert_eq!(node.round(), 1000);
}

#[test]
fn a_quorum_is_a_majority_of_the_last_round_and_enough_to_serve() {
    let mut node = Node::start(4, 0);
    node.actor.quorum = 3;
    assert_eq!([node.compare(&[0]), node.compare(&[0, 0, 0])], [None, Some(0)]);
    node.actor.quorum = 2;
    assert_eq!([(); 2].map(|()| node.compare(&[YEAR, YEAR])), [Some(0), Some(YEAR)]);
}

#[test]
fn only_fresh_answers_of_peers_count() {
    for (peer, trip, count) in [(1, 1000 * MS - 1, 1), (1, 1000 * MS, 0), (1, -1, 0), (3, 0, 0)] {
        let mut node = Node::start(2, 0);
        node.hear(peer, 0, trip);
        assert_eq!((node.state.answers.len(), node.state.late.len()), (count, count), "{trip}");
    }
    for (age, offset) in [(1000 * MS - 1, Some(YEAR)), (1000 * MS, None)] {
        let mut node = Node::start(2, 0);
        node.hear(1, YEAR, 0);
        node.round();
        node.wait(age);
        assert_eq!(node.hear(2, YEAR, 0), offset);
        node.compare(&[]);
        assert!(node.state.answers.is_empty());
    }
}

#[test]
fn a_peer_is_far_after_eight_late_round_trips_in_a_row() {
    for (seventh, first) in [(30 * MS, None), (30 * MS + 1, Some(20 * MS))] {
        let mut node = Node::start(1, 0);
        for _ in 0..6 {
            node.wait(200 * MS);
            assert_eq!([(); 3].map(|()| node.hear(1, -50 * MS, 200 * MS)), [None; 3]);
        }
        node.wait(200 * MS);
        node.hear(1, YEAR, seventh);
        assert_eq!(node.state.answers[&1.into()].0, Interval(YEAR, YEAR + seventh));
        node.wait(200 * MS);
        assert_eq!(node.hear(1, 50 * MS, 200 * MS), first);
        assert_eq!(node.state.late.is_empty(), first.is_some());
    }
}

#[test]
fn a_node_trusts_its_own_clock_only_while_it_serves_alone_and_hears_no_other() {
    let mut node = Node::start(1, 7);
    assert_eq!([(); 12].map(|()| node.compare(&[])), [None; 12]);
    node.actor.serves_alone = true;
    assert_eq!([node.compare(&[]), node.compare(&[YEAR])], [None; 2]);
    assert_eq!([(); 9].map(|()| node.compare(&[])), [None; 9]);
    assert_eq!(node.compare(&[]), Some(7));
    assert_eq!([node.compare(&[]), node.compare(&[YEAR])], [Some(7); 2]);
    assert_eq!(node.state.fallback, None);
    node.actor.wall += 1;
    assert_eq!([(); 12].map(|()| node.compare(&[])), [Some(7); 12]);
    let peers = std::mem::take(&mut node.actor.peers);
    assert_eq!((node.round(), node.state.offset()), (1000, Some(8)));
    (node.actor.peers, node.actor.serves_alone) = (peers, false);
    node.actor.wall += 1;
    assert_eq!(node.compare(&[]), Some(8));
    assert_eq!(Node::start(0, 7).state.offset(), Some(7));
}

#[test]
fn a_prompt_answer_resets_the_count_of_late_ones() {
    let mut node = Node::start(1, 0);
    for (trip, late) in [(200 * MS, 1), (0, 0)] {
        assert_eq!(node.hear(1, YEAR, trip), None);
        assert_eq!(node.state.late.len(), late);
    }
}

#[test]
fn a_late_answer_does_not_support_a_clock_that_is_ahead() {
    let mut node = Node::start(2, 0);
    node.compare(&[0]);
    node.hear(1, -500 * MS, 900 * MS);
    assert_eq!(node.hear(2, 100 * MS, 0), Some(0));
}

#[test]
fn a_stale_answer_does_not_replace_a_fresh_one() {
    let mut node = Node::start(2, 0);
    node.hear(1, YEAR, 0);
    node.hear(1, 0, 1000 * MS);
    assert_eq!(node.hear(2, YEAR, 0), Some(YEAR));
}

#[test]
fn a_time_is_adopted_over_short_round_trips_until_clocks_agree() {
    let mut node = Node::start(2, YEAR);
    assert_eq!([node.adopt(0, 14_000, 2001), node.offer()], [None; 2]);
    assert_eq!([node.adopt(0, 14_000, 2000), node.offer()], [Some((1000, 15_000)); 2]);
    assert_eq!([node.adopt(YEAR, 1, 0), node.adopt(16_000, 0, 20)], [Some((1000, 15_000)); 2]);
    assert_eq!(node.adopt(16_001, 0, 20), Some((16_011, 10)));
    node.actor.serves_alone = true;
    assert_eq!([(); 12].map(|()| node.compare(&[])), [Some(16_011); 12]);
    assert_eq!([node.compare(&[0]), node.compare(&[0, 0])], [Some(16_011), Some(0)]);
    assert_eq!([node.adopt(5, 0, 0), node.offer()], [None, Some((0, 0))]);
    node.compare(&[0]);
    assert_eq!(node.offer(), Some((0, 0)));
}

#[test]
fn a_time_from_one_clock_is_not_offered() {
    let mut node = Node::start(0, 7);
    node.actor.peers = vec![1.into()];
    assert_eq!((node.compare(&[YEAR]), node.offer()), (Some(7), None));
    assert_eq!((node.compare(&[7]), node.offer()), (Some(7), Some((7, 0))));
}

#[test]
fn other_chains_vote_only_for_a_chain_of_one() {
    let (mut actor, [a, b]) = (ClockActor::default(), [1, 2].map(Id::from));
    for (chain, alone, peers) in [(1, false, &[a][..]), (1, true, &[a, b]), (3, false, &[a, b])] {
        actor.serves_alone = alone;
        actor.choose_peers(chain, &[(a, 1), (b, 2)]);
        assert_eq!(actor.peers, peers);
    }
}

#[test]
fn a_round_begins_when_it_is_due_or_the_clock_is_slewed_either_way() {
    for (waited, slewed, begins, pause) in [
        (50 * MS, 0, false, 50),
        (970 * MS, 0, false, 30),
        (ROUND, 0, true, 50),
        (50 * MS, 1999, false, 50),
        (50 * MS, -1999, false, 50),
        (50 * MS, 2000, true, 50),
        (50 * MS, -2000, true, 50),
    ] {
        let mut node = Node::start(0, 0);
        node.actor.slew = 7000;
        let mut fire = |actor: &ClockActor, timer| {
            let mut out = Out::new();
            actor.on_timeout(0.into(), &mut node.state, &timer, &mut out);
            let [Command::SetTimer(next, pause)] = &out[..] else { panic!("{out:?}") };
            (*next, pause.start.as_millis())
        };
        let (first, _) = fire(&node.actor, NextRound::NOW);
        node.actor.monotonic += waited;
        node.actor.slew += slewed;
        let renewed = NextRound { due: node.actor.monotonic + ROUND, slew: node.actor.slew };
        let expected = if begins { renewed } else { first };
        assert_eq!(fire(&node.actor, first), (expected, pause), "{waited}, {slewed}");
    }
}
