//! `cargo xtask measure writes`, by its earlier name.

mod forward;

fn main() -> std::process::ExitCode {
    forward::to(&["measure", "writes"], std::env::args_os().skip(1))
}
