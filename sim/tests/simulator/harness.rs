//! Runs programs and tests in the simulator, and gives those tests their hosts.

use std::fmt::Debug;
use std::fs::{self, File};
use std::io::{self, Write};
use std::ops::RangeBounds;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};
use std::{env, thread};

const CONTROL: &str = "CHAINRING_SIM_CONTROL";

/// The addresses of the hosts `a`, `b` and `c`.
pub const A: &str = "10.0.0.1";
pub const B: &str = "10.0.0.2";
pub const C: &str = "10.0.0.3";

/// What a command has printed, and how it has ended.
pub struct Run {
    pub code: Option<i32>,
    pub output: String,
    pub errors: String,
}

impl Run {
    pub fn of(command: &mut Command) -> Run {
        let done = command.output().unwrap_or_else(|why| panic!("{command:?}: {why}"));
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        Run { code: done.status.code(), output: text(&done.stdout), errors: text(&done.stderr) }
    }

    /// Runs a command that has to succeed.
    pub fn of_success(command: &mut Command) -> Run {
        let run = Run::of(command);
        assert_eq!(run.code, Some(0), "{command:?}\n{}{}", run.output, run.errors);
        run
    }

    /// Returns the hash in the launcher's summary.
    pub fn hash(&self) -> &str {
        &self.errors.rsplit_once(", hash ").expect("the launcher prints a summary").1[..16]
    }
}

pub fn launcher() -> Command {
    Command::new(env!("CARGO_BIN_EXE_chainring-sim"))
}

/// A directory outside the simulation, which is removed at the end.
pub struct Scratch(pub PathBuf);

impl Scratch {
    pub fn new(name: &str) -> Scratch {
        let name = format!("sim-{name}-{}", std::process::id());
        let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        fs::create_dir_all(&path).unwrap();
        Scratch(path)
    }

    /// Compiles C, and returns the path of the program.
    pub fn compile(&self, sources: &[PathBuf], flags: &[&str]) -> PathBuf {
        let program = self.0.join("program");
        Run::of_success(Command::new("cc").args(sources).args(flags).arg("-o").arg(&program));
        program
    }

    /// Compiles the body of a C program's `main`.
    pub fn compile_main(&self, body: &str, flags: &[&str]) -> PathBuf {
        let headers = ["fcntl.h", "stdio.h", "sys/stat.h", "unistd.h"];
        let includes = headers.map(|it| format!("#include <{it}>\n")).concat();
        let source = self.0.join("main.c");
        fs::write(&source, format!("#define _GNU_SOURCE\n{includes}int main() {{ {body} }}"))
            .unwrap();
        self.compile(&[source], flags)
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        _ = fs::remove_dir_all(&self.0);
    }
}

/// Starts the calling test again in the simulator, where it runs `body` on the host `main`, beside
/// the hosts `a`, `b` and `c`. It does so twice, and both runs must have the same hash.
pub fn simulate(body: impl FnOnce()) {
    if is_inside() {
        control(&format!("host a {A}\nhost b {B}\nhost c {C}"));
        return body();
    }
    let mut command = this_test();
    let first = Run::of_success(&mut command);
    print!("{}{}", first.output, first.errors);
    assert!(first.output.contains(" 1 passed;"), "the test has not run");
    assert_eq!(first.hash(), Run::of_success(&mut command).hash(), "{command:?} does not repeat");
}

pub fn is_inside() -> bool {
    env::var_os(CONTROL).is_some()
}

/// Returns the tests' seed, which is 1 unless `CHAINRING_SIM_SEED` chooses another.
pub fn seed() -> String {
    env::var("CHAINRING_SIM_SEED").unwrap_or("1".into())
}

/// Returns the command that runs the calling test in the simulator.
pub fn this_test() -> Command {
    let mut command = launcher();
    command.args(["--seed", &seed()]);
    command.arg(env::current_exe().unwrap()).args(["--ignored", "--nocapture", "--exact"]);
    command.arg(thread::current().name().expect("a test's thread has the test's name"));
    command
}

pub fn try_control(lines: &str) -> io::Result<()> {
    writeln!(File::create(env::var_os(CONTROL).expect("this runs in the simulator"))?, "{lines}")
}

/// Writes lines to the control file.
pub fn control(lines: &str) {
    try_control(lines).unwrap_or_else(|why| panic!("`{lines}`: {why}"));
}

/// Makes sockets or starts processes on a host.
pub fn on<T>(host: &str, make: impl FnOnce() -> T) -> T {
    control(&format!("enter {host}"));
    let made = make();
    control("enter main");
    made
}

pub fn shell(script: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-ec", script]);
    command
}

/// Starts a script on a host, in its directory.
pub fn start(host: &str, script: &str) -> Child {
    on(host, || shell(script).current_dir(disk(host)).spawn().unwrap())
}

/// Runs a script on a host, in its directory, and returns its output.
pub fn run(host: &str, script: &str) -> String {
    on(host, || Run::of_success(shell(script).current_dir(disk(host))).output.trim().to_string())
}

/// Returns the directory of a host.
pub fn disk(host: &str) -> PathBuf {
    Path::new("/dev/shm").join(host)
}

/// Cuts a host's power and restores it. `loss` is `all` or `some`.
pub fn power_cycle(host: &str, loss: &str) {
    control(&format!("power-off {host} {loss}\npower-on {host}"));
}

pub fn sleep(milliseconds: u64) {
    thread::sleep(Duration::from_millis(milliseconds));
}

/// Returns how many milliseconds something takes.
pub fn time<T>(action: impl FnOnce() -> T) -> u128 {
    let start = Instant::now();
    action();
    start.elapsed().as_millis()
}

#[track_caller]
pub fn assert_within<T: PartialOrd + Debug>(value: T, range: impl RangeBounds<T> + Debug) {
    assert!(range.contains(&value), "{value:?} is not in {range:?}");
}

/// Returns the number of the error with which a call has failed.
#[track_caller]
pub fn error_of<T: Debug>(result: io::Result<T>) -> i32 {
    result.unwrap_err().raw_os_error().expect("the error is the system's")
}
