//! Slow, failing and full disks.

use crate::harness::{Run, Scratch, assert_within, control, disk, error_of, launcher};
use crate::harness::{power_cycle, run, simulate, sleep, time};
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::thread;

/// Returns a durable file of a host, with two pages of ones.
fn file(host: &str) -> File {
    let path = disk(host).join("file");
    fs::write(&path, [1; 8192]).unwrap();
    run(host, "sync -f .");
    File::options().read(true).write(true).open(path).unwrap()
}

/// Returns the first byte of each page.
fn pages(file: &File) -> [u8; 2] {
    let mut bytes = [0; 8192];
    file.read_exact_at(&mut bytes, 0).unwrap();
    [bytes[0], bytes[4096]]
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_slow_disk_delays_only_its_own_syncs() {
    simulate(|| {
        let [a, b] = ["a", "b"].map(file);
        control("sync-time a 2s");
        assert_within(time(|| a.sync_data().unwrap()), 1000..=3000);
        assert_within(time(|| b.sync_data().unwrap()), 0..=1);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_hung_sync_ends_when_the_disk_works_again_and_covers_no_later_write() {
    simulate(|| {
        let file = file("a");
        control("syncs a hang");
        file.write_all_at(&[2; 4096], 0).unwrap();
        thread::scope(|scope| {
            let sync = scope.spawn(|| file.sync_data().unwrap());
            sleep(3_600_000);
            assert!(!sync.is_finished());
            file.write_all_at(&[3; 4096], 4096).unwrap();
            control("syncs a work");
            assert_eq!(time(|| sync.join().unwrap()), 0);
        });
        power_cycle("a", "all");
        assert_eq!(pages(&file), [2, 1]);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_lying_sync_succeeds_and_keeps_nothing() {
    simulate(|| {
        let file = file("a");
        for (behaviour, kept) in [("lie", [1, 1]), ("work", [2, 2])] {
            control(&format!("syncs a {behaviour}"));
            file.write_all_at(&[2; 8192], 0).unwrap();
            file.sync_data().unwrap();
            power_cycle("a", "all");
            assert_eq!(pages(&file), kept);
        }
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn reads_and_writes_fail_with_their_chance() {
    simulate(|| {
        let [a, b] = ["a", "b"].map(file);
        control("eio a writes 100%");
        assert_eq!(error_of(a.write_at(&[2], 0)), libc::EIO);
        assert_eq!(pages(&a), [1, 1]);
        b.write_all_at(&[2], 0).unwrap();
        control("eio a writes 0\neio a reads 25%");
        a.write_all_at(&[2], 0).unwrap();
        assert_within((0..1000).filter(|_| a.read_at(&mut [0], 0).is_err()).count(), 190..310);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn after_a_failed_sync_only_pages_that_are_written_again_become_durable() {
    simulate(|| {
        let file = file("a");
        file.write_all_at(&[2; 8192], 0).unwrap();
        control("eio a syncs 100%");
        assert_eq!(error_of(file.sync_data()), libc::EIO);
        control("eio a syncs 0");
        file.write_all_at(&[3; 4096], 0).unwrap();
        file.sync_data().unwrap();
        assert_eq!(pages(&file), [3, 2]);
        power_cycle("a", "all");
        assert_eq!(pages(&file), [3, 1]);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn no_later_sync_repairs_a_failed_synchronous_write() {
    simulate(|| {
        let file = file("a");
        let path = disk("a").join("file");
        let synchronous = File::options().write(true).custom_flags(libc::O_DSYNC).open(path);
        control("eio a syncs 100%");
        assert_eq!(error_of(synchronous.unwrap().write(&[2; 4096])), libc::EIO);
        control("eio a syncs 0");
        file.sync_data().unwrap();
        power_cycle("a", "all");
        assert_eq!(pages(&file), [1, 1]);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_full_disk_takes_overwrites_but_no_new_blocks() {
    simulate(|| {
        let old = file("a");
        control("free-space a 64KiB");
        let mut new = File::create(disk("a").join("new")).unwrap();
        assert_eq!(error_of(new.write_all(&[0; 100_000])), libc::ENOSPC);
        assert_eq!(new.metadata().unwrap().len(), 65_536);
        assert_eq!(run("a", "stat -f -c %a ."), "0");
        old.write_all_at(&[2; 8192], 0).unwrap();
        fs::write(disk("b").join("new"), [0; 100_000]).unwrap();
        drop(old);
        fs::remove_file(disk("a").join("file")).unwrap();
        new.write_all(&[0; 8192]).unwrap();
        assert_eq!(error_of(new.write(&[0])), libc::ENOSPC);
        control("free-space a 1GiB");
        new.write_all(&[0; 100_000]).unwrap();
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_removed_file_counts_as_free_space_before_its_removal_is_durable() {
    simulate(|| {
        drop(file("a"));
        control("free-space a 0");
        assert_eq!(run("a", "rm file; stat -f -c %a ."), "2");
        control("free-space a 0");
        assert_eq!(error_of(fs::write(disk("a").join("new"), [0])), libc::ENOSPC);
        // The failed write has not made the creation durable.
        power_cycle("a", "all");
        assert!(!disk("a").join("new").exists());
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_disk_offers_direct_io_unless_told_not_to() {
    let scratch = Scratch::new("direct");
    // 0x2000 is STATX_DIOALIGN.
    let body = r#"struct statx it;
        statx(open("/dev/shm/main/file", O_CREAT | O_DIRECT, 0600), "", AT_EMPTY_PATH, 0x2000, &it);
        puts(it.stx_mask & 0x2000 ? "yes" : "no");"#;
    let program = scratch.compile_main(body, &[]);
    for (line, answer) in [("", "yes\n"), ("direct-io main no", "no\n")] {
        assert_eq!(
            Run::of_success(launcher().args(["--control", line]).arg(&program)).output,
            answer
        );
    }
}
