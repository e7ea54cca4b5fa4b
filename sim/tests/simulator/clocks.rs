//! Clocks that are wrong, jump or drift.

use crate::harness::{assert_within, control, power_cycle, run, simulate, sleep, start, time};
use std::time::SystemTime;

/// Returns by how many seconds a host's wall clock is ahead of that of `main`.
fn lead(host: &str) -> i64 {
    let theirs: f64 = run(host, "date +%s.%N").parse().unwrap();
    (theirs - SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs_f64()).round() as i64
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn offsets_and_jumps_move_the_wall_clock_of_one_host() {
    simulate(|| {
        assert_eq!(lead("a"), 0);
        control("clock-offset a -1h");
        assert_eq!([lead("a"), lead("b")], [-3600, 0]);
        control("clock-jump a +10s\nclock-jump a 1.5m");
        assert_eq!(lead("a"), -3500);
        power_cycle("a", "all");
        assert_eq!(lead("a"), -3500);
        control("clock-offset a 0");
        assert_eq!(lead("a"), 0);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_jump_changes_neither_the_monotonic_clock_nor_a_sleep() {
    simulate(|| {
        assert_eq!(time(|| control("clock-jump main 1h")), 0);
        let mut sleeper = start("a", "sleep 10");
        sleep(1000);
        control("clock-jump a 1h");
        assert_within(time(|| sleeper.wait().unwrap()), 9000..9010);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn drift_changes_both_clocks_and_the_sleeps_that_have_begun() {
    simulate(|| {
        control("clock-drift a +25%\nclock-drift b -50%");
        for (host, taken) in [("a", 80_000), ("b", 200_000), ("c", 100_000)] {
            assert_within(time(|| run(host, "sleep 100")), taken..taken + 10);
        }
        assert_eq!(["a", "b", "c"].map(lead), [95, -190, 0]);
        let mut sleeper = start("c", "sleep 100");
        sleep(50_000);
        control("clock-drift c 100%");
        assert_within(time(|| sleeper.wait().unwrap()), 25_000..25_010);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
#[allow(unsafe_code)]
fn the_raw_clock_neither_drifts_nor_jumps() {
    let raw_millis = || {
        let mut now = libc::timespec { tv_sec: 0, tv_nsec: 0 };
        // SAFETY: `now` is valid for the call to write to.
        assert_eq!(unsafe { libc::clock_gettime(libc::CLOCK_MONOTONIC_RAW, &raw mut now) }, 0);
        now.tv_sec * 1000 + now.tv_nsec / 1_000_000
    };
    simulate(|| {
        control("clock-drift main +25%");
        let before = raw_millis();
        control("clock-jump main 1h");
        sleep(100_000);
        assert_within(raw_millis() - before, 80_000..80_010);
    });
}
