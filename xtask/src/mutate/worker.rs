//! The program that `cargo xtask mutate run` starts for each check: `mutate one CHECK`.
//!
//! It is the example `mutate` of `chainring-proofs`, so that the mutated copy of the workspace
//! builds no more than the protocols and their proofs. Other commands go to `cargo xtask mutate`.

#[expect(dead_code, reason = "the list of checks is for `cargo xtask mutate`")]
mod checks;
#[path = "../../compat/forward.rs"]
mod forward;

use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    match &std::env::args().skip(1).collect::<Vec<_>>()[..] {
        [command, check] if command == "one" => {
            checks::print_one(check);
            ExitCode::SUCCESS
        }
        arguments => forward::to(&["mutate"], arguments),
    }
}
