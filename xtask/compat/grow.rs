//! `cargo xtask measure grow`, by its earlier name.

mod forward;

fn main() -> std::process::ExitCode {
    forward::to(&["measure", "grow"], std::env::args_os().skip(1))
}
