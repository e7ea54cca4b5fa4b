//! `cargo xtask measure gossip`, by its earlier name.

mod forward;

fn main() -> std::process::ExitCode {
    forward::to(&["measure", "gossip"], std::env::args_os().skip(1))
}
