//! The control language, and what belongs to a host.

use crate::harness::{A, B, Run, control, error_of, on, run, shell, simulate, sleep, try_control};
use std::net::UdpSocket;

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_wrong_line_is_refused_with_its_reason() {
    simulate(|| {
        for (line, reason) in [
            ("explode a", "there is no such command"),
            ("cut a", "too few words"),
            ("cut a b c", "too many words"),
            ("cut a d", "there is no such host"),
            ("delay a b 5", "a duration is expected"),
            ("delay a b 99999999999999999999h", "a duration is expected"),
            ("loss a b 101%", "above 100%"),
            ("mtu a b 10", "an MTU is from"),
            ("host a 10.0.0.9", "the name is taken"),
            ("host d 10.0.0.1", "the address is taken"),
            ("host d 127.0.0.1", "cannot have this address"),
            ("host ../d 10.0.0.9", "a name is"),
            ("syncs a fail", "say `work`, `hang` or `lie`"),
            ("clock-drift a -60%", "half the speed"),
            ("power-off main", "its own host"),
        ] {
            assert_eq!(error_of(try_control(line)), libc::EINVAL, "{line}");
            let said = Run::of(&mut shell(&format!("echo '{line}' > $CHAINRING_SIM_CONTROL")));
            assert!(said.errors.contains(reason), "{line}: {}", said.errors);
        }
        control("\n  # a comment\nloss a > b 0 # and another");
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_process_inherits_its_host() {
    simulate(|| {
        assert_eq!(run("main", "uname -n"), "main");
        assert_eq!(run("a", "env -i sh -c 'uname -n | cat'"), "a");
        let moves = "(echo enter b > $CHAINRING_SIM_CONTROL; exec uname -n); uname -n";
        assert_eq!(run("a", moves), "b\na");
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn each_host_has_its_own_address_ports_and_loopback() {
    simulate(|| {
        assert_eq!(error_of(on("a", || UdpSocket::bind((B, 7)))), libc::EADDRNOTAVAIL);
        let [a, b] = ["a", "b"].map(|host| on(host, || UdpSocket::bind("0.0.0.0:7").unwrap()));
        assert_eq!(error_of(on("a", || UdpSocket::bind((A, 7)))), libc::EADDRINUSE);
        assert_eq!(error_of(a.send_to(b"", "10.9.9.9:7")), libc::ENETUNREACH);
        a.send_to(b"", "127.0.0.1:7").unwrap();
        a.send_to(b"", (B, 7)).unwrap();
        sleep(1);
        for (socket, sender) in [(a, "127.0.0.1:7"), (b, "10.0.0.1:7")] {
            socket.set_nonblocking(true).unwrap();
            assert_eq!(socket.recv_from(&mut []).unwrap().1.to_string(), sender);
            assert_eq!(error_of(socket.recv(&mut [])), libc::EAGAIN);
        }
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_host_sees_only_the_locks_on_its_own_disk() {
    simulate(|| {
        let file = std::fs::File::create("/dev/shm/a/file").unwrap();
        file.lock().unwrap();
        assert!(run("a", "cat /proc/locks").starts_with("1: FLOCK"));
        assert_eq!(run("b", "cat /proc/locks"), "");
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn hosts_can_have_ipv6_addresses() {
    simulate(|| {
        control("host d fd00::1\nhost e fd00::2");
        let [d, e] = ["d", "e"].map(|host| on(host, || UdpSocket::bind("[::]:7").unwrap()));
        d.send_to(b"", "[fd00::2]:7").unwrap();
        assert_eq!(e.recv_from(&mut []).unwrap().1.to_string(), "[fd00::1]:7");
        assert_eq!(error_of(d.send_to(b"", (A, 7))), libc::ENETUNREACH);
    });
}
