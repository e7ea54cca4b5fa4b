//! `cargo xtask measure failover`, by its earlier name.

mod forward;

fn main() -> std::process::ExitCode {
    forward::to(&["measure", "failover"], std::env::args_os().skip(1))
}
