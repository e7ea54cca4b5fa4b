//! Where a check shows its progress.

use super::lines::{self, Colours, Numbered};
use chainring_proofs::checker::run::Watcher;
use chainring_proofs::record::Record;
use std::io::IsTerminal;
use std::time::Duration;

/// Where progress is shown: on a line of its own at a terminal, or else now and then.
#[derive(Clone, Copy)]
pub struct Screen {
    terminal: bool,
    /// Whether what is printed is coloured.
    pub colours: Colours,
}

impl Screen {
    /// The screen of a check that prints JSON, or text.
    pub fn new(json: bool) -> Self {
        let plain = json || std::env::var_os("NO_COLOR").is_some_and(|it| !it.is_empty());
        Screen {
            terminal: std::io::stderr().is_terminal() && !json,
            colours: Colours(std::io::stdout().is_terminal() && !plain),
        }
    }

    /// Shows how far a model is.
    pub fn watch(self, place: Numbered, name: &'static str, known: Option<Record>) -> Watcher {
        if self.terminal {
            let Numbered { number, of } = place;
            show!("\r\x1b[K[{number}/{of}] {name}");
        }
        Watcher::new(move |progress| {
            let said = lines::progress(place, name, known, progress);
            if self.terminal {
                show!("\r\x1b[K{said}");
            } else if is_due(progress.elapsed) {
                show!("{said}\n");
            }
        })
    }

    /// Removes the line.
    pub fn clear(self) {
        if self.terminal {
            show!("\r\x1b[K");
        }
    }
}

/// Whether a log, of which no line is wiped, is written to at this moment.
fn is_due(elapsed: Duration) -> bool {
    elapsed.as_secs().is_multiple_of(10)
}
