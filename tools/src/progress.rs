//! The progress line of `export` and `backup`.

use std::io::{self, IsTerminal, Write};
use std::time::{Duration, Instant};

/// Shows the number of written keys on a terminal, once a second.
pub struct Progress {
    shown: Instant,
}

impl Default for Progress {
    fn default() -> Self {
        Progress { shown: Instant::now() }
    }
}

impl Progress {
    pub fn show(&mut self, keys: u64) {
        if self.shown.elapsed() > Duration::from_secs(1) {
            if io::stderr().is_terminal() {
                let _ = write!(io::stderr(), "\r{keys} keys ");
            }
            self.shown = Instant::now();
        }
    }
}
