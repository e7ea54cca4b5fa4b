//! Where a check shows its progress.

use super::limits::Limits;
use super::lines::{self, Colours, Numbered};
use crate::lab::waiting::is_due;
use chainring_proofs::checker::run::Watcher;
use chainring_proofs::record::Record;
use std::io::IsTerminal;

/// Where progress is shown: on a line of its own at a terminal, or else now and then.
#[derive(Clone, Copy)]
pub struct Screen {
    terminal: bool,
    limits: Option<Limits>,
    /// Whether what is printed is coloured.
    pub colours: Colours,
}

impl Screen {
    /// The screen of a check that prints JSON, or text.
    pub fn new(json: bool) -> Self {
        let plain = json || std::env::var_os("NO_COLOR").is_some_and(|it| !it.is_empty());
        Screen {
            terminal: std::io::stderr().is_terminal() && !json,
            limits: None,
            colours: Colours(std::io::stdout().is_terminal() && !plain),
        }
    }

    /// Makes the searches that this screen watches stop at these bounds.
    pub fn within(self, limits: Limits) -> Self {
        Screen { limits: Some(limits), ..self }
    }

    /// Returns whether a search with so many states has met a bound, and if so says which.
    pub fn stops(self, states: usize) -> bool {
        let Some(bound) = self.limits.and_then(|limits| limits.met(states)) else { return false };
        self.clear();
        show!("The search has reached {bound}.\n");
        true
    }

    /// Shows how far a model is.
    pub fn watch(self, place: Numbered, name: &'static str, known: Option<Record>) -> Watcher {
        // The name of a custom system may be too long for one line.
        let name = name.split_once(',').map_or(name, |(protocol, _)| protocol);
        if self.terminal {
            let Numbered { number, of } = place;
            show!("\r\x1b[K[{number}/{of}] {name}");
        }
        Watcher::stopping(move |progress| {
            let said = lines::progress(place, name, known, progress);
            if self.terminal {
                show!("\r\x1b[K{said}");
            } else if is_due(progress.elapsed) {
                show!("{said}\n");
            }
            self.stops(progress.unique_states)
        })
    }

    /// Erases the progress line.
    pub fn clear(self) {
        if self.terminal {
            show!("\r\x1b[K");
        }
    }
}
