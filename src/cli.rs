//! The operators' commands, one module each. What they share is in `common`.

/// Prints a line. If it cannot be written, the command goes on, and fails at its end.
macro_rules! say {
    () => {
        say!("")
    };
    ($($text:tt)*) => {{
        crate::cli::common::output::line(format_args!($($text)*));
    }};
}

/// Prints progress to standard error, and does not panic if that is closed.
macro_rules! show {
    ($($text:tt)*) => {{
        use std::io::Write as _;
        let _ = write!(std::io::stderr(), $($text)*);
    }};
}

pub mod chains;
pub mod cluster;
pub mod common;
pub mod coordinators;
pub mod export;
pub mod forget;
pub mod import;
pub mod join;
pub mod keygen;
pub mod leave;
pub mod node;
pub mod passwd;
pub mod plan;
pub mod recover;
pub mod reform;
pub mod relocate;
pub mod replace;
pub mod shell;
pub mod status;
pub mod upkeep;

pub use chainring::status::me;
