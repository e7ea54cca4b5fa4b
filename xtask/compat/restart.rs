//! `cargo xtask measure restart`, by its earlier name.

mod forward;

fn main() -> std::process::ExitCode {
    forward::to(&["measure", "restart"], std::env::args_os().skip(1))
}
