//! `cargo xtask measure heal`, by its earlier name.

mod forward;

fn main() -> std::process::ExitCode {
    forward::to(&["measure", "heal"], std::env::args_os().skip(1))
}
