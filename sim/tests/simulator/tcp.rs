//! Faults of links, as TCP shows them.

use crate::harness::{B, assert_within, control, error_of, on, simulate, sleep, time};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

/// Returns the two ends of a connection from `a` to `b`.
pub fn connection() -> (TcpStream, TcpStream) {
    let listener = on("b", || TcpListener::bind((B, 0)).unwrap());
    let client = on("a", || TcpStream::connect(listener.local_addr().unwrap()).unwrap());
    (client, listener.accept().unwrap().0)
}

/// Reads until nothing has arrived for a second, and returns the number of bytes.
fn drain(mut stream: &TcpStream) -> usize {
    let mut bytes = Vec::new();
    stream.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
    assert_eq!(error_of(stream.read_to_end(&mut bytes)), libc::EAGAIN);
    stream.set_read_timeout(None).unwrap();
    bytes.len()
}

/// Sends two million bytes from `a` to `b`, checks them, and returns the milliseconds.
fn transfer() -> u128 {
    let (mut a, mut b) = connection();
    let sent = Vec::from_iter(0..250).repeat(8000);
    let copy = sent.clone();
    let mut received = Vec::new();
    let sender = thread::spawn(move || a.write_all(&copy).unwrap());
    let taken = time(|| b.read_to_end(&mut received).unwrap());
    sender.join().unwrap();
    assert!(received == sent);
    taken
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn bytes_outlast_a_cut_and_arrive_at_the_next_retransmission() {
    simulate(|| {
        let (mut a, mut b) = connection();
        control("cut a b");
        a.write_all(b"x").unwrap();
        drop(a);
        assert_eq!(drain(&b), 0);
        sleep(1000);
        control("heal a b");
        // The attempts come after 0.2, 0.6, 1.4 and 3 seconds.
        let mut bytes = Vec::new();
        assert_within(time(|| b.read_to_end(&mut bytes).unwrap()), 990..1010);
        assert_eq!(bytes, b"x");
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_cut_of_the_way_back_lets_a_request_through_but_no_reply() {
    simulate(|| {
        let (mut a, mut b) = connection();
        control("cut b > a");
        for _ in 0..100 {
            a.write_all(&[0; 1000]).unwrap();
        }
        assert_within(drain(&b), 1000..20_000);
        b.write_all(b"reply").unwrap();
        assert_eq!(drain(&a), 0);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_lasting_cut_times_out_as_in_linux() {
    simulate(|| {
        let (mut a, _b) = connection();
        let connect = || error_of(on("a", || TcpStream::connect((B, 9))));
        assert_eq!(connect(), libc::ECONNREFUSED);
        control("cut a b");
        assert_within(time(|| assert_eq!(connect(), libc::ETIMEDOUT)), 127_000..127_010);
        a.write_all(b"x").unwrap();
        let read = || assert_eq!(error_of(a.read(&mut [0])), libc::ETIMEDOUT);
        assert_within(time(read), 924_000..926_000);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn loss_duplication_and_reordering_only_delay_a_stream() {
    simulate(|| {
        assert_within(transfer(), 0..10);
        control("duplicate a b 50%\nreorder a b 50% 100ms");
        assert_within(transfer(), 50..300);
        control("reorder a b 0 0\ndelay a b 5ms\nloss a b 5%");
        assert_within(transfer(), 400..10_000);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_rate_and_a_small_mtu_slow_a_stream() {
    simulate(|| {
        // Each packet has 40 bytes of headers.
        control("rate a b 1MB");
        assert_within(transfer(), 2050..2070);
        control("mtu a b 240");
        assert_within(transfer(), 2400..2420);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_connection_takes_one_round_trip() {
    simulate(|| {
        assert_eq!(time(connection), 0);
        control("delay a b 100ms");
        assert_within(time(connection), 180..=220);
        control("tcp-delay a b 1s");
        assert_within(time(connection), 1180..=3220);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_reset_ends_the_connections_of_its_link() {
    simulate(|| {
        let (mut a, mut b) = connection();
        control("reset a c");
        assert_eq!(drain(&a), 0);
        control("reset a b");
        assert_eq!(error_of(a.read(&mut [0])), libc::ECONNRESET);
        assert_eq!(error_of(b.write(&[0])), libc::ECONNRESET);
    });
}
