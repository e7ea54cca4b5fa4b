//! Runs `cargo xtask` on behalf of a `--bin` or `--example` name of an earlier release.
//!
//! The programs in this folder link nothing of xtask, so each builds in a moment.

use std::ffi::OsStr;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

/// Replaces this process by `cargo xtask TASK ARGUMENTS`. Returns only if cargo does not start.
pub fn to(task: &[&str], arguments: impl IntoIterator<Item: AsRef<OsStr>>) -> ExitCode {
    let manifest = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or("cargo".into()));
    cargo.args(["run", "--release", "--package", "xtask", "--manifest-path", manifest, "--"]);
    // What `cargo run` says of this package would make cargo run the build script of `ring` again.
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    for name in names.filter(|it| it.starts_with("CARGO_PKG_") || it.starts_with("CARGO_MANIFEST_"))
    {
        cargo.env_remove(name);
    }
    let error = cargo.args(task).args(arguments).exec();
    eprintln!("cannot run `cargo xtask {}`: {error}", task.join(" "));
    ExitCode::FAILURE
}
