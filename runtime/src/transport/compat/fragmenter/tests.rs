use super::*;
use crate::transport::transfers::SLOW;

const FRAGMENT: usize = 1000;

/// Sends messages, each given as its length and its start time in milliseconds, and
/// acknowledges every fragment. Returns the message number of each fragment, in sending order.
fn order(lengths: &[(usize, u64)]) -> Vec<u64> {
    let limits = Limits {
        cluster: 1,
        fragment: FRAGMENT as u16,
        window: 4 * FRAGMENT,
        kept: 1 << 24,
        timeout: Duration::from_secs(4),
        repeat: Duration::from_secs(1),
    };
    let mut large = Fragmenter::new(limits, 7);
    let (begun, to) = (Instant::now(), "127.0.0.1:1".parse().unwrap());
    let counters = AtomicCounters::default();
    let mut sent = VecDeque::new();
    for (number, (length, after)) in lengths.iter().enumerate() {
        let (ids, bytes) = ((Id::from(1), Id::from(2)), vec![number as u8; *length]);
        let now = begun + Duration::from_millis(*after);
        let mut send = |datagram: &mut [u8], _| sent.push_back(datagram.to_vec());
        large.start(to, ids, bytes, now, &counters, &mut send);
    }
    let (mut order, mut landed) = (Vec::new(), HashMap::<u64, u32>::new());
    while let Some(datagram) = sent.pop_front() {
        let (fragment, _) = Fragment::read(&datagram[wire::HEADER..]).unwrap();
        order.push(fragment.number);
        let below = landed.entry(fragment.number).or_default();
        *below += 1;
        let Fragment { src, dst, nonce, number, .. } = fragment;
        let acknowledgement =
            Acknowledgement { src, dst, nonce, number, below: *below, bitmap: &[] };
        let mut send = |datagram: &mut [u8], _| sent.push_back(datagram.to_vec());
        large.acknowledged(to, &acknowledgement, begun, &counters, &mut send);
    }
    assert!(!large.is_busy());
    order
}

#[test]
fn a_short_message_does_not_wait_for_long_ones() {
    let order = order(&[(1 << 20, 0), (1 << 20, 1), (5 * FRAGMENT, 2), (2 * FRAGMENT, 3)]);
    let last = |number| order.iter().rposition(|of| *of == number).unwrap();
    // The short messages wait only for fragments already in flight, and keep their order.
    assert!(last(2) < 20 && last(2) < last(3) && last(3) < 20, "{}, {}", last(2), last(3));
    assert!(last(0) < last(1));
    assert_eq!(order.len(), 2 * (1_usize << 20).div_ceil(FRAGMENT) + 7);
}

#[test]
fn long_and_short_messages_share_the_window_evenly() {
    let mut lengths = vec![(100 * FRAGMENT, 0)];
    lengths.resize(200, (5 * FRAGMENT, 3000));
    let order = order(&lengths);
    assert_eq!(order[10..110].iter().filter(|number| **number == 0).count(), 50);
}

fn limits() -> Limits {
    Limits {
        cluster: 1,
        fragment: FRAGMENT as u16,
        window: 64 * FRAGMENT,
        kept: 100 * FRAGMENT,
        timeout: Duration::from_secs(4),
        repeat: Duration::from_millis(20),
    }
}

/// The sent fragments: message number, fragment index and destination.
#[derive(Default)]
struct Out(Vec<(u64, u32, SocketAddr)>);

impl Out {
    fn send(&mut self, datagram: &mut [u8], to: SocketAddr) {
        let (fragment, _) = Fragment::read(&datagram[wire::HEADER..]).unwrap();
        self.0.push((fragment.number, fragment.index, to));
    }
}

#[test]
fn a_lost_fragment_is_repeated_while_other_messages_arrive() {
    let (mut large, counters) = (Fragmenter::new(limits(), 7), AtomicCounters::default());
    let (begun, to) = (Instant::now(), "127.0.0.1:1".parse().unwrap());
    let (mut out, ids) = (Out::default(), (Id::from(1), Id::from(2)));
    large.start(to, ids, vec![0; 2 * FRAGMENT], begun, &counters, &mut |it, to| out.send(it, to));
    assert_eq!(out.0.len(), 2);
    // The first message's fragments are lost, while another message arrives every 15 ms.
    for number in 1..=40 {
        let now = begun + Duration::from_millis(15) * number as u32;
        let mut send = |it: &mut [u8], to| out.send(it, to);
        large.start(to, ids, vec![number as u8; 2 * FRAGMENT], now, &counters, &mut send);
        let (src, dst) = ids;
        let whole = Acknowledgement { src, dst, nonce: 7, number, below: 2, bitmap: &[] };
        large.acknowledged(to, &whole, now, &counters, &mut send);
        large.tick(now, &counters, &mut send);
    }
    let of_first = out.0.iter().filter(|(number, ..)| *number == 0);
    assert!(of_first.count() >= 4, "{:?}", out.0);
}

/// The peer takes 60 ms per fragment, and the minimum retransmission timeout is 20 ms.
#[test]
fn a_slow_peer_does_not_get_everything_twice() {
    let (mut large, counters) = (Fragmenter::new(limits(), 7), AtomicCounters::default());
    let (begun, to) = (Instant::now(), "127.0.0.1:1".parse().unwrap());
    let (mut out, (src, dst)) = (Out::default(), (Id::from(1), Id::from(2)));
    for number in 0..100_u64 {
        let now = begun + Duration::from_millis(60) * number as u32;
        let mut send = |it: &mut [u8], to| out.send(it, to);
        large.start(to, (src, dst), vec![number as u8; FRAGMENT], now, &counters, &mut send);
        for after in [15, 30, 45] {
            large.tick(now + Duration::from_millis(after), &counters, &mut send);
        }
        let whole = Acknowledgement { src, dst, nonce: 7, number, below: 1, bitmap: &[] };
        let now = now + Duration::from_millis(59);
        large.acknowledged(to, &whole, now, &counters, &mut send);
        large.tick(now, &counters, &mut send);
    }
    assert!(out.0.len() < 120, "{} fragments for 100 messages", out.0.len());
}

#[test]
fn a_peer_that_begins_anew_gets_all_of_a_message() {
    let (mut large, counters) = (Fragmenter::new(limits(), 7), AtomicCounters::default());
    let (now, to) = (Instant::now(), "127.0.0.1:1".parse().unwrap());
    let (mut out, (src, dst)) = (Out::default(), (Id::from(1), Id::from(2)));
    let mut send = |it: &mut [u8], to| out.send(it, to);
    large.start(to, (src, dst), vec![0; 3 * FRAGMENT], now, &counters, &mut send);
    let half = Acknowledgement { src, dst, nonce: 7, number: 0, below: 2, bitmap: &[] };
    large.acknowledged(to, &half, now, &counters, &mut send);
    large.restart(to);
    large.tick(now, &counters, &mut send);
    let indexes: Vec<_> = out.0.iter().map(|(_, index, _)| *index).collect();
    assert_eq!(indexes, [0, 1, 2, 0, 1, 2]);
}

#[test]
fn a_message_whose_fragments_are_too_long_begins_again() {
    let (mut large, counters) = (Fragmenter::new(limits(), 7), AtomicCounters::default());
    let (now, to) = (Instant::now(), "127.0.0.1:1".parse().unwrap());
    let (mut out, ids) = (Out::default(), (Id::from(1), Id::from(2)));
    let mut send = |it: &mut [u8], to| out.send(it, to);
    large.start(to, ids, vec![0; 2 * FRAGMENT], now, &counters, &mut send);
    large.set_limits(to, FRAGMENT_HEADER + 700, usize::MAX);
    large.tick(now + MAX_RTO * 2, &counters, &mut send);
    let sent: Vec<_> = out.0.iter().map(|(number, index, _)| (*number, *index)).collect();
    assert_eq!(sent, [(0, 0), (0, 1), (1, 0), (1, 1), (1, 2)]);
}

#[test]
fn a_peer_that_is_down_leaves_room_for_others() {
    // Three seconds of messages to the dead peer would fill a retransmission buffer of this
    // size.
    let limits = Limits { kept: 400 * FRAGMENT, ..limits() };
    let (mut large, counters) = (Fragmenter::new(limits, 7), AtomicCounters::default());
    let now = Instant::now();
    let late = now + Duration::from_secs(3);
    let [down, up] = ["127.0.0.1:1", "127.0.0.1:2"].map(|at| at.parse().unwrap());
    let (mut out, ids) = (Out::default(), (Id::from(1), Id::from(2)));
    for number in 0..100 {
        let now = now + Duration::from_millis(30) * u32::from(number);
        let mut send = |it: &mut [u8], to| out.send(it, to);
        large.start(down, ids, vec![number; 5 * FRAGMENT], now, &counters, &mut send);
        large.tick(now, &counters, &mut send);
    }
    let mut send = |it: &mut [u8], to| out.send(it, to);
    large.start(up, ids, vec![1; 5 * FRAGMENT], late, &counters, &mut send);
    assert_eq!(out.0.iter().filter(|(_, _, to)| *to == up).count(), 5);
}

#[test]
fn a_transfer_expires_only_without_progress() {
    let mut large = Fragmenter::new(limits(), 7);
    let (mut now, to) = (Instant::now(), "127.0.0.1:1".parse().unwrap());
    let (counters, src, dst) = (AtomicCounters::default(), Id::from(1), Id::from(2));
    large.start(to, (src, dst), vec![0; 10 * FRAGMENT], now, &counters, &mut |_, _| ());
    for below in [1, 2, 3, 3] {
        assert_eq!(large.queued(to), 10 * FRAGMENT);
        let ack = Acknowledgement { src, dst, nonce: 7, number: 0, below, bitmap: &[] };
        large.acknowledged(to, &ack, now, &counters, &mut |_, _| ());
        now += limits().timeout * 3 / 4;
        large.tick(now, &counters, &mut |_, _| ());
    }
    assert!(!large.is_busy());
}

#[test]
fn a_transfer_takes_smaller_fragments_only_when_it_stalls() {
    let mut large = Fragmenter::new(limits(), 7);
    let (now, to) = (Instant::now(), "127.0.0.1:1".parse().unwrap());
    let (counters, ids) = (AtomicCounters::default(), (Id::from(1), Id::from(2)));
    large.start(to, ids, vec![0; 10 * FRAGMENT], now, &counters, &mut |_, _| ());
    large.set_limits(to, FRAGMENT_HEADER + 500, limits().window);
    let sizes = [(1, 1), (2, 2), (3, 3), (4, 3), (5, 3)].map(|(timeouts, below)| {
        let ((src, dst), now) = (ids, now + MAX_RTO * timeouts);
        let ack = Acknowledgement { src, dst, nonce: 7, number: 0, below, bitmap: &[] };
        large.acknowledged(to, &ack, now, &counters, &mut |_, _| ());
        large.tick(now, &counters, &mut |_, _| ());
        large.peers[&to].messages[0].whole.size
    });
    assert_eq!(sizes, [1000, 1000, 1000, 1000, 500]);
}

/// Otherwise a message that the peer refuses would stay for ever, and retries would pile up.
#[test]
fn the_progress_of_one_message_keeps_only_the_next_in_line() {
    let limits = Limits { kept: 1 << 24, ..limits() };
    let (mut large, counters) = (Fragmenter::new(limits, 7), AtomicCounters::default());
    let (begun, to) = (Instant::now(), "127.0.0.1:1".parse().unwrap());
    let (src, dst) = (Id::from(1), Id::from(2));
    for fragments in [2, 200, 300, 400] {
        let bytes = vec![0; fragments * FRAGMENT];
        large.start(to, (src, dst), bytes, begun, &counters, &mut |_, _| ());
    }
    for below in 1..=20 {
        let now = begun + SLOW * 3 / 4 * below;
        let ack = Acknowledgement { src, dst, nonce: 7, number: 1, below, bitmap: &[] };
        assert_eq!(large.acknowledged(to, &ack, now, &counters, &mut |_, _| ()), below > 1);
        assert!(!large.acknowledged(to, &ack, now, &counters, &mut |_, _| ()), "a duplicate");
        large.tick(now, &counters, &mut |_, _| ());
    }
    assert_eq!(large.queued(to), (200 + 300) * FRAGMENT);
}

#[test]
fn a_late_acknowledgement_repeats_nothing() {
    let (mut large, counters) = (Fragmenter::new(limits(), 7), AtomicCounters::default());
    let (now, to) = (Instant::now(), "127.0.0.1:1".parse().unwrap());
    let (mut out, (src, dst)) = (Out::default(), (Id::from(1), Id::from(2)));
    let mut send = |it: &mut [u8], to| out.send(it, to);
    large.start(to, (src, dst), vec![0; 70 * FRAGMENT], now, &counters, &mut send);
    for below in [20, 10] {
        let ack = Acknowledgement { src, dst, nonce: 7, number: 0, below, bitmap: &[] };
        large.acknowledged(to, &ack, now, &counters, &mut send);
    }
    assert_eq!(out.0.len(), 70);
}
