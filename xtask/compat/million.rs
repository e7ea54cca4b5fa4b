//! `cargo xtask measure million`, by its earlier name.

mod forward;

fn main() -> std::process::ExitCode {
    forward::to(&["measure", "million"], std::env::args_os().skip(1))
}
