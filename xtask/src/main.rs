//! The chores of this repository: `cargo xtask`.

mod functions;
mod measure;
mod mutate;
mod regen;
mod release;

use chainring_examples::Anything;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

const USAGE: &str = "\
cargo xtask regen [FILE]      rewrite generated files; `regen help` lists them
cargo xtask mutate STEP       mutate the protocols, and see whether a check notices
cargo xtask functions         find the functions of model/ that nodes execute and models do not
cargo xtask measure WHAT      measure clusters, stores or the failure detector
cargo xtask sim PROGRAM       run a program in the deterministic simulator; see `sim --help`
cargo xtask search            run clusters there under faults and operators; see `search --help`
cargo xtask release COMMIT PROGRAM
                              record what a release offers, for the tests of later versions";

fn main() -> ExitCode {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    let done = match arguments.split_first().map(|(task, rest)| (task.as_str(), rest)) {
        Some(("regen", rest)) => regen::command(rest),
        Some(("mutate", rest)) => mutate::command(rest).map_err(Into::into),
        Some(("functions", rest)) => functions::command(rest).map_err(Into::into),
        Some(("measure", rest)) => measure::command(rest),
        Some(("sim", rest)) => simulate(rest),
        Some(("search", rest)) => search(rest),
        Some(("release", rest)) => release::command(rest),
        Some(("help" | "--help" | "-h", _)) => {
            println!("{USAGE}");
            Ok(())
        }
        Some((other, _)) => Err(format!("there is no task `{other}`\n\n{USAGE}").into()),
        None => Err(USAGE.into()),
    };
    done.map_or_else(
        |why| {
            eprintln!("{why}");
            ExitCode::FAILURE
        },
        |()| ExitCode::SUCCESS,
    )
}

/// Replaces this process by the simulator's launcher, whose exit code is thus kept.
fn simulate(arguments: &[String]) -> Anything<()> {
    let mut launcher = cargo(&["run", "--quiet", "--package", "chainring-sim", "--"]);
    Err(launcher.args(arguments).current_dir(std::env::current_dir()?).exec().into())
}

/// Replaces this process by the search, which gets today's program unless it is given another.
fn search(arguments: &[String]) -> Anything<()> {
    run(&mut cargo(&["build", "--quiet", "--package", "chainring-sim"]))?;
    let mut search = cargo(&["run", "--quiet", "--package", "chainring-sim"]);
    search.args(["--bin", "chainring-search", "--"]);
    let needs_none = ["--torture", "--print", "--help", "-h"];
    if !arguments.iter().any(|word| needs_none.contains(&word.as_str())) {
        search.arg("--torture").arg(program()?);
    }
    Err(search.args(arguments).current_dir(std::env::current_dir()?).exec().into())
}

/// The workspace.
fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("the workspace")
}

/// A command of cargo, in the workspace.
fn cargo(arguments: &[&str]) -> Command {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or("cargo".into()));
    cargo.current_dir(root()).args(arguments);
    // What `cargo run` says of this package would make cargo run the build script of `ring` again.
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    for name in names.filter(|it| it.starts_with("CARGO_PKG_") || it.starts_with("CARGO_MANIFEST_"))
    {
        cargo.env_remove(name);
    }
    cargo
}

/// Runs a command to its end, which has to be a success.
fn run(command: &mut Command) -> Anything<()> {
    let status = command.status().map_err(|why| format!("{command:?} does not start: {why}"))?;
    if status.success() { Ok(()) } else { Err(format!("{command:?} failed: {status}").into()) }
}

/// The `chainring` beside this program. It is built first if cargo has started this program.
fn program() -> Anything<PathBuf> {
    if std::env::var_os("CARGO").is_some() {
        run(&mut cargo(&["build", "--release", "--package", "chainring"]))?;
    }
    chainring_examples::program()
}
