//! Whole programs under the launcher: conformance, repetition, and runs that cannot go on.

use crate::harness::{Run, Scratch, launcher};
use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

fn script(options: &[&str], script: &str) -> Run {
    Run::of(launcher().args(options).args(["sh", "-c", script]))
}

#[track_caller]
fn assert_fails(run: Run, reason: &str) {
    assert_eq!(run.code, Some(125), "{}", run.errors);
    assert!(run.errors.contains(reason), "{}", run.errors);
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn the_conformance_program_prints_the_same_inside_and_outside() {
    let scratch = Scratch::new("conformance");
    let entries = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/conformance"));
    let mut sources = Vec::from_iter(entries.unwrap().map(|entry| entry.unwrap().path()));
    sources.retain(|path| path.extension().is_some_and(|it| it == "c"));
    let program = scratch.compile(&sources, &["-pthread"]);
    let outside = Run::of_success(Command::new(&program).env("TMPDIR", &scratch.0)).output;
    assert!(outside.ends_with("== end\n"), "{outside}");
    for seed in 1..=10 {
        let stalls = format!("stalls main {}% 20ms", seed % 2 * 5);
        let options = ["--seed", &seed.to_string(), "--control", &stalls];
        let inside = Run::of_success(launcher().args(options).arg(&program)).output;
        for (number, (inside, outside)) in (1..).zip(inside.lines().zip(outside.lines())) {
            assert_eq!(inside, outside, "line {number}, with {options:?}");
        }
        assert_eq!(inside, outside);
    }
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn the_seed_decides_random_bytes_and_the_order_of_processes() {
    let race = "for i in 1 2 3 4 5; do (echo $i) & done; wait; od -N8 -An -tx8 /dev/urandom";
    let mut orders = BTreeSet::new();
    let mut hashes = BTreeSet::new();
    let mut numbers = BTreeSet::new();
    for seed in ["1", "2", "3", "4", "5", "6", "7", "8"] {
        let run = script(&["--seed", seed], race);
        let again = script(&["--seed", seed], race);
        assert_eq!((run.hash(), &run.output), (again.hash(), &again.output));
        let (order, number) = run.output.split_once(' ').unwrap();
        orders.insert(order.to_string());
        numbers.insert(number.to_string());
        hashes.insert(run.hash().to_string());
    }
    assert_eq!((hashes.len(), numbers.len()), (8, 8));
    assert!(orders.len() > 1, "{orders:?}");
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn the_surroundings_of_the_launcher_do_not_change_a_run() {
    let scratch = Scratch::new("surroundings");
    let program = "cd $TMPDIR; echo text > file; stat file .; ls /proc/self/fd; env | wc -l; nice";
    let plain = script(&[], program);
    let inner = launcher();
    let mut outer = Command::new("sh");
    let changes = "ulimit -Ss 4096; umask 077; trap '' HUP";
    outer.args(["-c", &format!("{changes}; exec nice \"$@\" 3< /dev/null > output"), "sh"]);
    outer
        .arg(inner.get_program())
        .args(["--trace", "trace", "--keep", "kept", "sh", "-c", program]);
    let other = Run::of_success(outer.current_dir(&scratch.0).env("UNRELATED", "variable"));
    let read = |path| fs::read_to_string(scratch.0.join(path)).unwrap();
    assert_eq!(plain.output, read("output"));
    assert_eq!(read("kept/main/file"), "text\n");
    assert!(read("trace").trim_end().ends_with(other.hash()));
    // The working directory is real, and the shell looks at it.
    let same = Run::of_success(launcher().args(["sh", "-c", program]).current_dir(&scratch.0));
    assert_eq!(same.hash(), other.hash());
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn only_the_listed_files_of_the_kernel_can_be_read() {
    let run = script(&[], "cat /proc/meminfo; cd /proc/self; cat ../meminfo");
    assert_eq!(run.output.matches("MemTotal: 16777216 kB").count(), 2, "{}", run.errors);
    let through_a_link = "ln -s /proc/uptime $TMPDIR/link; cat $TMPDIR/link";
    for refused in ["cat /proc/uptime", "cd /proc; cat uptime", "ls /sys/kernel", through_a_link] {
        let run = script(&[], refused);
        assert!(run.output.is_empty() && run.errors.contains("Permission denied"), "{refused}");
    }
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn the_exit_code_is_that_of_the_program() {
    assert_eq!(script(&[], "sleep 1000 & exit 7").code, Some(7));
    assert_eq!(script(&[], "kill -TERM $$").code, Some(128 + 15));
    assert_eq!(script(&[], "(kill -KILL $$; sleep 1) & wait").code, Some(128 + 9));
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_run_that_cannot_go_on_says_why() {
    assert_fails(script(&["--time-limit", "5"], "sleep 6"), "the limit on simulated time");
    assert_fails(script(&["--real-time-limit", "1"], "while :; do :; done"), "limit on real time");
    assert_fails(script(&[], "kill -STOP $$"), "every thread waits for ever");
    assert_fails(script(&["--control", "cut a b"], "true"), "`cut a b`: there is no such host");
    assert_fails(script(&[], "printf 'pause main' > $CHAINRING_SIM_CONTROL"), "has no newline");
    assert_fails(Run::of(launcher().arg("/no/such/program")), "does not start");
    let scratch = Scratch::new("failures");
    let unknown = scratch.compile_main("return alarm(1);", &[]);
    assert_fails(Run::of(launcher().arg(unknown)), "system call 37 is not simulated");
    let body = r#"while (open("/dev/null", O_RDONLY) >= 0) continue; return alarm(1);"#;
    let without_descriptors = scratch.compile_main(body, &[]);
    assert_fails(Run::of(launcher().arg(without_descriptors)), "system call 37 is not simulated");
    let linked_statically = scratch.compile_main("return 0;", &["-static"]);
    assert_fails(Run::of(launcher().arg(&linked_statically)), "has not loaded the library");
    let through_a_shell = format!("exec '{}'", linked_statically.display());
    assert_fails(script(&[], &through_a_shell), "has not loaded the library");
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_missing_compiler_is_named() {
    // Beside this link there is no library yet.
    let scratch = Scratch::new("compiler");
    let link = scratch.0.join("launcher");
    fs::hard_link(launcher().get_program(), &link).unwrap();
    let run = Run::of(Command::new(link).arg("/bin/true").env("PATH", &scratch.0));
    assert_fails(run, "the simulator needs a C compiler");
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn a_run_fails_if_its_output_or_its_trace_is_lost() {
    let full = fs::File::create("/dev/full").unwrap();
    assert_fails(
        Run::of(launcher().args(["echo", "text"]).stdout(full)),
        "output cannot be written",
    );
    assert_fails(script(&["--trace", "/dev/full"], "true"), "the trace cannot be written");
}

#[test]
#[ignore = "needs the simulator: run `.ci/sim`"]
fn results_go_neither_among_other_files_nor_to_a_hidden_place() {
    let scratch = Scratch::new("keep");
    let keep = ["--keep", scratch.0.to_str().unwrap()];
    assert_eq!(script(&keep, "echo first > $TMPDIR/file").code, Some(0));
    assert_fails(script(&keep, "echo second > $TMPDIR/file"), "is not empty");
    assert_eq!(fs::read_to_string(scratch.0.join("main/file")).unwrap(), "first\n");
    assert_fails(script(&["--trace", "/dev/shm/trace"], "true"), "which the simulation hides");
}
