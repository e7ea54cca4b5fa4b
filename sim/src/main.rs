//! Runs a program, and all that it starts, in a deterministic simulation. See `sim/README.md`.
//!
//! The simulation itself is the library in `sim/preload/`. This launcher compiles it, makes private
//! namespaces, and starts itself again as their process 1. That process, the supervisor, starts the
//! program and reports how the run went.

#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod linux;
mod options;

use options::{Options, USAGE};
use std::process::ExitCode;

/// The exit code if the simulation has failed, and not the program in it.
const FAILURE: u8 = 125;

fn main() -> ExitCode {
    let code = match Options::parse(std::env::args_os().skip(1)) {
        Ok(Some(options)) => run(&options),
        Ok(None) => {
            println!("{USAGE}");
            Ok(0)
        }
        Err(why) => Err(format!("{why}\n\n{USAGE}")),
    };
    ExitCode::from(code.unwrap_or_else(|why| {
        eprintln!("sim: {why}");
        FAILURE
    }))
}

#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
use linux::run;

#[cfg(not(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu")))]
fn run(_: &Options) -> Result<u8, String> {
    use std::env::consts::{ARCH, OS};
    Err(format!("the simulator needs x86-64 Linux with glibc, and this is {OS} on {ARCH}"))
}
