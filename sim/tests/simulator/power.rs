//! Power cuts: what becomes of processes, connections, contents and names.

use crate::harness::{B, Run, Scratch, control, disk, error_of, launcher, on, power_cycle};
use crate::harness::{assert_within, run, shell, simulate, sleep, start};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command};
use std::time::Duration;

/// Runs a script on `a`, cuts its power, and lists its files as `path=contents`.
fn survivors(script: &str, loss: &str) -> String {
    run("a", "rm -rf d; mkdir d d/sub; echo old > d/file; sync -f .");
    run("a", &format!("cd d; {script}"));
    power_cycle("a", loss);
    run("a", "cd d; for it in $(find * -type f | sort); do printf '%s ' $it=$(cat $it); done")
}

/// Returns a connection from `a` whose other end only a process of `b` holds.
fn connection_to_process() -> (TcpStream, Child) {
    let (client, server) = crate::tcp::connection();
    let holder = on("b", || Command::new("cat").stdin(OwnedFd::from(server)).spawn().unwrap());
    client.set_read_timeout(Some(Duration::from_secs(600))).unwrap();
    (client, holder)
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_power_cut_ends_all_processes_of_its_host_and_no_others() {
    simulate(|| {
        let script = |host| format!("(sleep 5; echo > /dev/shm/main/{host}) & wait");
        let [mut a, mut b] = ["a", "b"].map(|host| start(host, &script(host)));
        sleep(1000);
        control("power-off a");
        assert_eq!(a.wait().unwrap().signal(), Some(libc::SIGKILL));
        assert!(b.wait().unwrap().success());
        sleep(1000);
        assert_eq!(["a", "b"].map(|host| disk("main").join(host).exists()), [false, true]);
        assert_eq!(error_of(on("a", || shell("true").status())), libc::EHOSTDOWN);
        control("power-on a");
        assert_eq!(run("a", "echo up"), "up");
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn peers_learn_of_a_kill_but_not_of_a_power_cut() {
    simulate(|| {
        let (mut client, mut holder) = connection_to_process();
        holder.kill().unwrap();
        holder.wait().unwrap();
        assert_eq!(client.read(&mut [0]).unwrap(), 0);

        let (mut client, mut holder) = connection_to_process();
        let _listener = on("b", || TcpListener::bind((B, 7)).unwrap());
        control("power-off b");
        holder.wait().unwrap();
        assert_eq!(error_of(client.read(&mut [0])), libc::EAGAIN);
        client.write_all(b"x").unwrap();
        assert_eq!(error_of(client.read(&mut [0])), libc::EAGAIN);
        // The next retransmission reaches a host that knows no connection and has no listener.
        control("power-on b");
        assert_eq!(error_of(client.read(&mut [0])), libc::ECONNRESET);
        assert_eq!(error_of(on("a", || TcpStream::connect((B, 7)))), libc::ECONNREFUSED);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn contents_are_lost_unless_the_file_is_synced() {
    simulate(|| {
        for (change, kept) in [
            ("printf new 1<> file", "file=new"),
            ("printf longer > file", "file=longer"),
            ("truncate -s 1 file", "file=o"),
            ("truncate -s 3 file; printf er >> file", "file=older"),
        ] {
            assert_eq!(survivors(change, "all"), "file=old", "{change}");
            assert_eq!(survivors(&format!("{change}; sync ."), "all"), "file=old", "{change}");
            assert_eq!(survivors(&format!("{change}; sync file"), "all"), kept);
        }
        assert_eq!(survivors("echo new > file; mv file moved; sync .", "all"), "moved=old");
        let synchronous = "printf n | dd of=file oflag=dsync status=none";
        survivors(synchronous, "all");
        assert_eq!(fs::read(disk("a").join("d/file")).unwrap(), b"n");
        assert_eq!(survivors("echo new > file; sleep 61", "all"), "file=new");
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn names_are_lost_unless_the_directory_is_synced() {
    simulate(|| {
        for (change, kept) in [
            ("echo 1 > new; sync new", "file=old new=1"),
            ("echo 1 > new; sync new; mv new file", "file=1"),
            ("echo 1 > new; mv new file", "file="),
            ("ln file link", "file=old link=old"),
            ("mv file sub", "sub/file=old"),
            ("rm file", ""),
            ("mv file sub; rm -r sub; mkdir sub; : > new", "new="),
            ("mkdir new; echo 1 > new/file; sync new/file new", "file=old new/file=1"),
        ] {
            assert_eq!(survivors(change, "all"), "file=old", "{change}");
            assert_eq!(survivors(&format!("{change}; sync ."), "all"), kept, "{change}");
        }
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_partial_loss_keeps_the_first_changes_of_names() {
    simulate(|| {
        let path = |name: &str| disk("a").join(name);
        let mut outcomes = BTreeSet::new();
        for _ in 0..50 {
            fs::write(path("file"), "old").unwrap();
            _ = fs::remove_file(path("new"));
            run("a", "sync -f .");
            fs::write(path("new"), "new").unwrap();
            File::open(path("new")).unwrap().sync_all().unwrap();
            fs::rename(path("new"), path("file")).unwrap();
            power_cycle("a", "some");
            outcomes.insert((fs::read_to_string(path("file")).unwrap(), path("new").exists()));
        }
        let expected = [("old", false), ("old", true), ("new", false)];
        assert_eq!(outcomes, expected.map(|(text, has_new)| (text.to_string(), has_new)).into());
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_partial_loss_tears_a_write_between_sectors() {
    simulate(|| {
        let path = disk("a").join("file");
        fs::write(&path, [1; 512 * 200]).unwrap();
        run("a", "sync -f .");
        File::options().write(true).open(&path).unwrap().write_all(&[2; 512 * 200]).unwrap();
        power_cycle("a", "some");
        let bytes = fs::read(&path).unwrap();
        let count = |value| bytes.chunks(512).filter(|it| **it == [value; 512]).count();
        assert_within(count(1), 70..130);
        assert_eq!(count(1) + count(2), 200);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_synchronous_write_makes_only_its_own_page_durable() {
    simulate(|| {
        let path = disk("a").join("file");
        fs::write(&path, [1; 8192]).unwrap();
        run("a", "sync -f .");
        let open = |flags| File::options().write(true).custom_flags(flags).open(&path).unwrap();
        open(0).write_all(&[2; 8192]).unwrap();
        open(libc::O_DSYNC).write_all_at(&[3; 4096], 0).unwrap();
        power_cycle("a", "all");
        assert!(fs::read(&path).unwrap() == [[3; 4096], [1; 4096]].concat());
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_kill_loses_writes_only_where_that_is_asked_for() {
    simulate(|| {
        let new_bytes_after_kill = || {
            fs::write(disk("a").join("file"), [0; 51_200]).unwrap();
            run("a", "sync -f .");
            let mut writer = start("a", "printf %51200s x 1<> file; exec sleep 9");
            sleep(1000);
            writer.kill().unwrap();
            writer.wait().unwrap();
            fs::read(disk("a").join("file")).unwrap().iter().filter(|it| **it != 0).count()
        };
        assert_eq!(new_bytes_after_kill(), 51_200);
        control("lose-on-kill a 100%");
        assert_within(new_bytes_after_kill(), 0..40_000);
    });
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn an_exchange_of_names_and_a_punched_hole_are_undone() {
    let scratch = Scratch::new("exchange");
    let body = r#"fallocate(open("x", O_WRONLY), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, 1);
        return renameat2(AT_FDCWD, "x", AT_FDCWD, "y", RENAME_EXCHANGE);"#;
    let script = "cd /dev/shm/a; printf 12 > x; printf 3 > y; sync -f .; \"$0\"; cat x y
        echo power-off a > $CHAINRING_SIM_CONTROL; echo; cat x y";
    let mut command = launcher();
    command.args(["--control", "host a 10.0.0.1", "sh", "-ec", script]);
    assert_eq!(Run::of_success(command.arg(scratch.compile_main(body, &[]))).output, "3\x002\n123");
}
