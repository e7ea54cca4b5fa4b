//! Stands in for `lab` in a build without that feature: each command says what it needs.

use clap::Args;
use std::ffi::OsString;
use std::process::ExitCode;

/// Takes any arguments, `--help` too, so that the answer is never a complaint about one of them.
#[derive(Args, Debug)]
#[command(disable_help_flag = true)]
pub struct AnyArgs {
    #[arg(hide = true, trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

fn missing() -> Result<ExitCode, String> {
    Err("this command needs the feature `lab`, which this build lacks. Build chainring without \
         --no-default-features, or with --features lab"
        .to_string())
}

/// A module of `lab`, with the functions and argument types that `main` names.
macro_rules! stand_in {
    ($module:ident: $($function:ident($arguments:ident)),+) => {
        pub mod $module {
            $(
                pub use super::AnyArgs as $arguments;

                pub fn $function(_: &$arguments) -> Result<super::ExitCode, String> {
                    super::missing()
                }
            )+
        }
    };
}

stand_in!(bench: run(BenchArgs));
stand_in!(check: check(CheckArgs), verify(VerifyArgs));
stand_in!(draw: draw(DrawArgs));
stand_in!(enact: enact(EnactArgs));
stand_in!(explore: explore(ExploreArgs));
stand_in!(prove: prove(ProveArgs));
stand_in!(torture: run(TortureArgs));

pub mod demo {
    pub fn run() -> Result<super::ExitCode, String> {
        super::missing()
    }
}

pub mod replay {
    use chainring::node::trace::{self, Replayed};

    /// Replays traces without the refinement check, which needs the specifications.
    pub fn replay(files: &[std::path::PathBuf]) -> Result<(Replayed, Option<String>), String> {
        Ok((trace::replay(files).map_err(|error| error.to_string())?, None))
    }
}
