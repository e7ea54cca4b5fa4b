//! Shrinks a failing walk by removing unnecessary moves: first long sequences, then single moves.
//! (Zeller & Hildebrandt, "Simplifying and Isolating Failure-Inducing Input", 2002.)

use super::live::{Move, MoveOf};
use super::{Invariant, Walked};
use crate::checker::state::Internable;
use crate::history::{History, Recorder};
use chainring_model::prune::Prune;

impl<A: Prune + Internable> Walked<A>
where
    History: Recorder<A::Msg>,
{
    /// Shrinks a failing run until no single move can be removed.
    pub(super) fn shorten(
        &self,
        mut moves: Vec<MoveOf<A>>,
        invariant: &Invariant<A>,
    ) -> Vec<MoveOf<A>> {
        let mut stretch = moves.len().div_ceil(2);
        loop {
            let before = moves.len();
            let mut end = moves.len();
            while end > 0 {
                let start = end.saturating_sub(stretch);
                let rest = moves[..start].iter().chain(&moves[end..]);
                if let Some(fewer) = self.until_violated(rest, invariant) {
                    moves = fewer;
                }
                end = start.min(moves.len());
            }
            if stretch == 1 && moves.len() == before {
                return moves;
            }
            stretch = stretch.div_ceil(2);
        }
    }

    /// Replays moves on a lossless network, skipping disabled moves. Returns the moves taken until
    /// the invariant is violated, or `None` if it is never violated.
    fn until_violated<'a>(
        &self,
        moves: impl Iterator<Item = &'a MoveOf<A>>,
        (_, holds): &Invariant<A>,
    ) -> Option<Vec<MoveOf<A>>> {
        let (mut live, mut taken) = (self.start(), Vec::new());
        for next in moves {
            if let Move::Deliver(envelope) = next
                && live.network.iter().all(|(sent, _)| sent != envelope)
            {
                continue;
            }
            if self.take(&mut live, next) {
                taken.push(next.clone());
                if live.is_news && !holds(&live) {
                    return Some(taken);
                }
            }
        }
        None
    }
}
