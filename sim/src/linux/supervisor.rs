//! Process 1 of a simulation's namespaces. It gives the program surroundings that are the same in
//! each run, waits for it, and prints the summary. No process of the simulation outlives it.

use super::{Context, exit_code, header, system};
use crate::options::Options;
use std::io::{self, PipeWriter, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::{self, Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use std::{env, fs};

/// The directory that has the hosts' disks.
const ROOT: &str = "/dev/shm";

/// A thread that copies the program's output, and returns the first error in writing it.
type Copier = JoinHandle<io::Result<()>>;

/// Returns the path of a file that the library knows too; see `HOME` in `sim/preload/world.h`.
fn shared(name: &str) -> String {
    format!("{ROOT}/.sim/{name}")
}

/// Runs the program, and returns its exit code.
pub fn supervise(options: &Options, library: &Path) -> Result<u8, String> {
    system::end_with_parent().context("the supervisor cannot be tied to the launcher")?;
    check_destinations(options)?;
    let library = fs::read(library).context(library.display())?;
    let input = options.input.as_ref().map(|path| fs::read(path).context(path.display()));
    let input = input.transpose()?.unwrap_or_default();
    mount().context("the simulator needs to mount /proc and /dev/shm in its namespace")?;
    write_files(options, &library, &input).context("the simulation's files cannot be written")?;
    fix_surroundings().context("the simulator needs to fix addresses and resource limits")?;
    // Threads take process numbers, so all of them start before the program does.
    let (output, output_copier) = forward(io::stdout()).context("there is no pipe")?;
    let (errors, errors_copier) = forward(io::stderr()).context("there is no pipe")?;
    limit_real_time(options.real_time_limit);
    let status = command(options).stdout(output).stderr(errors).status();
    let status = status.context(format!("{} does not start", options.program.display()))?;
    let failure = fs::read_to_string(shared("failure")).ok();
    system::kill_namespace();
    let processor_time = system::reap_children();
    let copies =
        [output_copier, errors_copier].map(|it| it.join().expect("copying does not panic"));
    let results = header::read(&shared("world")).context("the results cannot be read")?;
    print_summary(options.seed, &results, processor_time);
    if let Some(directory) = &options.keep {
        keep_disks(directory)?;
    }
    for copy in copies {
        copy.context("the program's output cannot be written")?;
    }
    let lack = "a program has not loaded the library: it must use glibc dynamically";
    let reasons =
        Vec::from_iter(failure.into_iter().chain(results.lacks_library.then(|| lack.into())));
    if reasons.is_empty() { Ok(exit_code(status)) } else { Err(reasons.join(", and ")) }
}

/// Refuses places where the results would vanish, or would replace and mix with other files.
fn check_destinations(options: &Options) -> Result<(), String> {
    for path in options.keep.iter().chain(&options.trace) {
        if path::absolute(path).context(path.display())?.starts_with(ROOT) {
            return Err(format!("{} is in {ROOT}, which the simulation hides", path.display()));
        }
    }
    let has_files = |it: &&PathBuf| fs::read_dir(it).is_ok_and(|mut all| all.next().is_some());
    match options.keep.as_ref().filter(has_files) {
        Some(directory) => Err(format!("{} is not empty", directory.display())),
        None => Ok(()),
    }
}

fn mount() -> io::Result<()> {
    system::mount(c"none", c"/", libc::MS_REC | libc::MS_PRIVATE)?;
    system::mount(c"proc", c"/proc", 0)?;
    system::mount(c"tmpfs", c"/dev/shm", 0)
}

fn write_files(options: &Options, library: &[u8], input: &[u8]) -> io::Result<()> {
    fs::create_dir(shared(""))?;
    // The length of the library's path moves the stack, so it is the same for every checkout.
    fs::write(shared("libsim.so"), library)?;
    fs::write(shared("setup"), &options.control)?;
    fs::write(shared("input"), input)?;
    fs::write(shared("control"), "")?;
    fs::write(shared("descriptor"), "")?;
    if let Some(trace) = &options.trace {
        fs::write(trace, "")?;
        std::os::unix::fs::symlink(path::absolute(trace)?, shared("trace"))?;
    }
    header::write(&shared("world"), options)
}

/// Sets what a program inherits. Addresses matter because hash tables take seeds from them.
fn fix_surroundings() -> io::Result<()> {
    system::stay_on_one_processor();
    system::reset_signals();
    system::reset_umask();
    system::set_limit(libc::RLIMIT_STACK, 8 << 20)?;
    system::set_limit(libc::RLIMIT_NOFILE, 16_384)?;
    system::set_limit(libc::RLIMIT_CORE, 0)?;
    system::fix_addresses()
}

/// Returns a pipe whose bytes a thread copies. Programs act differently on a terminal and on a
/// file, so they always get this. It is emptied even if its destination has closed.
fn forward(mut to: impl Write + Send + 'static) -> io::Result<(PipeWriter, Copier)> {
    let (mut reader, writer) = io::pipe()?;
    let copier = thread::spawn(move || {
        let mut buffer = [0; 1 << 16];
        let mut result = Ok(());
        while let Ok(size @ 1..) = reader.read(&mut buffer) {
            result = result.and_then(|()| to.write_all(&buffer[..size])).and_then(|()| to.flush());
        }
        result
            .or_else(|why| if why.kind() == io::ErrorKind::BrokenPipe { Ok(()) } else { Err(why) })
    });
    Ok((writer, copier))
}

fn limit_real_time(limit: Duration) {
    thread::spawn(move || {
        thread::sleep(limit);
        _ = fs::write(shared("failure"), "the limit on real time is reached");
        system::kill_namespace();
    });
}

fn command(options: &Options) -> Command {
    let own = env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"CHAINRING"));
    let mut command = Command::new(&options.program);
    command.args(&options.arguments).stdin(Stdio::null()).process_group(0);
    command.env_clear().envs(own);
    command.env("PATH", "/usr/local/bin:/usr/bin:/bin");
    command.env("TMPDIR", format!("{ROOT}/main"));
    command.env("LD_PRELOAD", shared("libsim.so"));
    command.env("CHAINRING_SIM_CONTROL", shared("control"));
    command
}

fn print_summary(seed: u64, results: &header::Results, processor_time: Duration) {
    let header::Results { hash, time, calls, processes, lost_sectors, lost_names, .. } = results;
    eprintln!(
        "sim: seed {seed}, hash {hash:016x}, {:.3} s in {:.2} CPU s; {calls} calls, {processes} \
         processes; {lost_sectors} sectors and {lost_names} changes of names lost",
        time.as_secs_f64(),
        processor_time.as_secs_f64(),
    );
}

fn keep_disks(directory: &Path) -> Result<(), String> {
    fs::remove_dir_all(shared("")).context("the simulation's files cannot be removed")?;
    let status = Command::new("cp").arg("-RPT").arg("--").arg(ROOT).arg(directory).status();
    match status.context("`cp` does not start")?.success() {
        true => Ok(()),
        false => Err(format!("the disks cannot be copied to {}", directory.display())),
    }
}
