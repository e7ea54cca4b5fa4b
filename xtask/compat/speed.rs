//! `cargo xtask measure speed`, by its earlier name and arguments: `FILE DIRECTORY [PART...]`.

mod forward;

use std::process::ExitCode;

fn main() -> ExitCode {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    let [file, dir, parts @ ..] = &arguments[..] else {
        eprintln!("say which file has the section, and where data and charts go");
        return ExitCode::FAILURE;
    };
    forward::to(&["measure", "speed", "--into", file, "--out", dir], parts)
}
