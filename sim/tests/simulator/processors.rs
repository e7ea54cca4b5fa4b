//! Threads that stall, processes that are paused, and slow hosts.

use crate::harness::{assert_within, control, run, simulate, sleep, start, time};
use std::thread::{self, JoinHandle};

/// A script that makes about a thousand system calls.
const BUSY: &str = "dd if=/dev/zero of=/dev/null count=500 status=none";

/// Starts a thread that sleeps a hundred times for 10 ms, and returns its longest sleep.
fn ticker(name: &str) -> JoinHandle<u128> {
    let ticks = || (0..100).map(|_| time(|| sleep(10))).max().unwrap();
    thread::Builder::new().name(name.into()).spawn(ticks).unwrap()
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_stall_holds_up_only_the_named_thread() {
    simulate(|| {
        let [stalled, other] = ["journal", "network"].map(ticker);
        sleep(105);
        control(&format!("stall {} 3s journal", std::process::id()));
        assert_within(stalled.join().unwrap(), 3000..=3010);
        assert_eq!(other.join().unwrap(), 10);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_stall_without_a_name_picks_one_thread_of_the_host() {
    simulate(|| {
        let mut sleepers = [(); 3].map(|()| start("a", "exec sleep 1"));
        sleep(500);
        control("stall a 3s");
        sleep(1000);
        let running = sleepers.iter_mut().map(|it| it.try_wait().unwrap()).filter(Option::is_none);
        assert_eq!(running.count(), 1);
        assert_within(time(|| sleepers.map(|mut it| it.wait().unwrap())), 1990..2010);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_pause_holds_up_a_process_or_a_host_until_it_is_resumed() {
    simulate(|| {
        let mut sleepers = ["a", "a", "b", "b"].map(|host| start(host, "exec sleep 1"));
        sleep(500);
        control(&format!("pause a\npause {}", sleepers[2].id()));
        let mut have_ended = || {
            sleep(60_000);
            sleepers.each_mut().map(|it| it.try_wait().unwrap().is_some())
        };
        assert_eq!(have_ended(), [false, false, false, true]);
        control("resume a");
        assert_eq!(have_ended(), [true, true, false, true]);
        control("resume b");
        assert_eq!(have_ended(), [true; 4]);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn random_stalls_hit_one_host() {
    simulate(|| {
        control("stalls a 10% 80ms");
        assert_within(time(|| run("a", BUSY)), 400..2500);
        assert_within(time(|| run("b", BUSY)), 0..5);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_slow_host_does_not_slow_the_others() {
    simulate(|| {
        control("slow a 1ms");
        let mut slow = start("a", BUSY);
        assert_within(time(|| run("b", BUSY)), 0..5);
        assert_within(time(|| slow.wait().unwrap()), 950..1200);
    });
}
