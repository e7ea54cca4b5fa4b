//! `cargo xtask measure store`, by its earlier name.

mod forward;

fn main() -> std::process::ExitCode {
    forward::to(&["measure", "store"], std::env::args_os().skip(1))
}
