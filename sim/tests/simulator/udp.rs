//! Faults of links, as UDP shows them.

use crate::harness::{A, B, C, Run, Scratch, assert_within, control, error_of, is_inside};
use crate::harness::{launcher, on, simulate, sleep, this_test, time};
use std::net::UdpSocket;
use std::thread;
use std::time::Duration;

fn sockets() -> [UdpSocket; 3] {
    [("a", A), ("b", B), ("c", C)].map(|(host, ip)| on(host, || UdpSocket::bind((ip, 7)).unwrap()))
}

/// Sends numbered datagrams, one each 100 microseconds, and returns the numbers that arrive.
fn exchange(from: &UdpSocket, to: &UdpSocket, count: u16, size: usize) -> Vec<u16> {
    let mut bytes = vec![0; size];
    for number in 0..count {
        bytes[..2].copy_from_slice(&number.to_le_bytes());
        from.send_to(&bytes, to.local_addr().unwrap()).unwrap();
        thread::sleep(Duration::from_micros(100));
    }
    to.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
    let mut numbers = Vec::new();
    while let Ok(received) = to.recv(&mut bytes) {
        assert_eq!(received, size);
        numbers.push(u16::from_le_bytes([bytes[0], bytes[1]]));
    }
    numbers
}

fn passes(from: &UdpSocket, to: &UdpSocket) -> bool {
    exchange(from, to, 1, 2) == [0]
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_sound_link_delivers_each_datagram_once_and_in_order() {
    simulate(|| {
        let [a, b, _] = sockets();
        control("delay a b 50ms");
        assert_eq!(exchange(&a, &b, 1000, 1000), Vec::from_iter(0..1000));
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_cut_stops_one_direction_or_both() {
    simulate(|| {
        let [a, b, c] = sockets();
        let open = || [passes(&a, &b), passes(&b, &a), passes(&a, &c), passes(&b, &c)];
        control("cut a > b");
        assert_eq!(open(), [false, true, true, true]);
        control("cut a b");
        assert_eq!(open(), [false, false, true, true]);
        control("cut a *");
        assert_eq!(open(), [false, false, false, true]);
        assert!(passes(&a, &a));
        control("heal * *");
        assert_eq!(open(), [true; 4]);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_delay_applies_to_its_direction() {
    simulate(|| {
        let [a, b, _] = sockets();
        let trip = |from: &UdpSocket, to: &UdpSocket| {
            from.send_to(b"", to.local_addr().unwrap()).unwrap();
            time(|| to.recv(&mut []).unwrap())
        };
        control("delay a > b 100ms");
        assert_within(trip(&a, &b), 89..=110);
        assert_eq!(trip(&b, &a), 0);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn loss_drops_its_share() {
    simulate(|| {
        let [a, b, _] = sockets();
        control("loss a > b 25%");
        assert_within(exchange(&a, &b, 1000, 2).len(), 690..810);
        assert_eq!(exchange(&b, &a, 1000, 2).len(), 1000);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn duplication_repeats_its_share() {
    simulate(|| {
        let [a, b, _] = sockets();
        control("duplicate a b 25%");
        let mut numbers = exchange(&a, &b, 1000, 2);
        assert_within(numbers.len(), 1190..1310);
        numbers.sort();
        numbers.dedup();
        assert_eq!(numbers, Vec::from_iter(0..1000));
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn reordering_lets_datagrams_overtake() {
    simulate(|| {
        let [a, b, _] = sockets();
        control("reorder a b 10% 5ms");
        let mut numbers = exchange(&a, &b, 1000, 2);
        assert_within(numbers.windows(2).filter(|pair| pair[0] > pair[1]).count(), 50..150);
        numbers.sort();
        assert_eq!(numbers, Vec::from_iter(0..1000));
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_rate_drops_what_does_not_fit_its_queue() {
    simulate(|| {
        let [a, b, _] = sockets();
        control("rate a b 1MB");
        // With its headers a datagram takes 1 ms. Sending takes 100 ms, and the queue holds 100 ms.
        assert_within(exchange(&a, &b, 1000, 972).len(), 195..210);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_small_mtu_fragments_a_datagram_and_each_fragment_can_be_lost() {
    simulate(|| {
        let [a, b, _] = sockets();
        control("loss a b 50%");
        assert_within(exchange(&a, &b, 1000, 1400).len(), 430..570);
        control("mtu a b 576");
        assert_within(exchange(&a, &b, 1000, 1400).len(), 80..170);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_small_mtu_drops_a_datagram_that_forbids_fragments() {
    let scratch = Scratch::new("mtu");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/largest_datagram.c");
    let program = scratch.compile(&[source.into()], &[]);
    for (mtu, largest) in [(1500, "1472\n"), (1280, "1252\n")] {
        let line = format!("mtu main main {mtu}");
        let run = Run::of_success(launcher().args(["--control", &line]).arg(&program));
        assert_eq!(run.output, largest);
    }
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn only_a_host_with_power_reports_a_closed_port() {
    simulate(|| {
        let [a, _, _] = sockets();
        a.connect((B, 8)).unwrap();
        a.set_nonblocking(true).unwrap();
        let answer = || {
            a.send(b"").unwrap();
            sleep(1);
            error_of(a.recv(&mut []))
        };
        assert_eq!(answer(), libc::ECONNREFUSED);
        control("power-off b");
        assert_eq!(answer(), libc::EAGAIN);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn what_a_link_loses_does_not_depend_on_other_links() {
    if is_inside() {
        return simulate(|| {
            let [a, b, c] = sockets();
            let other_traffic = std::env::var("CHAINRING_OTHER_TRAFFIC").unwrap().parse().unwrap();
            control("loss * * 50%");
            exchange(&a, &c, other_traffic, 2);
            exchange(&b, &a, other_traffic, 2);
            println!("arrived: {:?}", exchange(&a, &b, 100, 2));
        });
    }
    let [alone, beside_others] = ["0", "77"].map(|count| {
        let run = Run::of_success(this_test().env("CHAINRING_OTHER_TRAFFIC", count));
        run.output.split_once("arrived: ").unwrap().1.lines().next().unwrap().to_string()
    });
    assert_within(alone.split(',').count(), 30..70);
    assert_eq!(alone, beside_others);
}
