//! A line on standard error that says how far an import is.

use std::io::{self, IsTerminal};
use std::time::{Duration, Instant};

/// At a terminal the line is rewritten in place. A log gets a new one every few seconds.
pub struct Progress {
    is_terminal: bool,
    shown_at: Instant,
    shown: String,
}

impl Progress {
    pub fn new() -> Self {
        let is_terminal = io::stderr().is_terminal();
        Progress { is_terminal, shown_at: Instant::now(), shown: String::new() }
    }

    /// Shows a line, if it is time for one and it differs from the last.
    pub fn show(&mut self, line: impl FnOnce() -> String) {
        let interval = Duration::from_millis(if self.is_terminal { 200 } else { 3000 });
        if self.shown_at.elapsed() >= interval {
            self.show_now(line());
        }
    }

    pub fn show_now(&mut self, line: String) {
        match self.is_terminal {
            true => show!("\r\x1b[K{line} "),
            false if line != self.shown => show!("{line}\n"),
            false => {}
        }
        (self.shown, self.shown_at) = (line, Instant::now());
    }

    /// Makes room for other output.
    pub fn clear(&mut self) {
        if self.is_terminal && !self.shown.is_empty() {
            show!("\r\x1b[K");
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.clear();
    }
}
