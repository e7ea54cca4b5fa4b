//! Seeded random numbers. The algorithm is fixed (ChaCha with 8 rounds) and only integers are used,
//! so a seed always gives the same run on every machine.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use std::ops::Range;

// An alias for compatibility with earlier releases.
pub use self::SeededRng as Dice;

/// The denominator of probabilities.
const MILLION: u64 = 1_000_000;

/// A seeded random number generator.
#[derive(Clone, Debug)]
pub struct SeededRng(ChaCha8Rng);

impl SeededRng {
    /// Creates a generator from a seed.
    pub fn new(seed: u64) -> Self {
        SeededRng(ChaCha8Rng::seed_from_u64(seed))
    }

    /// Returns a random number below `bound`, or 0 if `bound` is 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        // Multiply by `bound` and keep the high 64 bits. The bias is negligible for small bounds.
        ((u128::from(self.0.next_u64()) * u128::from(bound)) >> 64) as u64
    }

    /// Returns a random number in `range`, or its start if it is empty.
    pub fn within(&mut self, range: Range<u64>) -> u64 {
        range.start + self.below(range.end.saturating_sub(range.start))
    }

    /// Returns a uniformly distributed number with this mean.
    pub fn about(&mut self, mean: u64) -> u64 {
        self.below(2 * mean)
    }

    /// Returns `true` with a probability given in parts per million.
    pub fn chance(&mut self, in_a_million: u64) -> bool {
        in_a_million > 0 && self.below(MILLION) < in_a_million
    }

    /// Returns a random element of a non-empty slice.
    pub fn pick<T: Clone>(&mut self, some: &[T]) -> T {
        some[self.below(some.len() as u64) as usize].clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_means_the_same_numbers_for_ever() {
        let mut rng = SeededRng::new(7);
        let drawn: Vec<_> = (0..6).map(|_| rng.below(1000)).collect();
        assert_eq!(drawn, PINNED);
        assert_eq!((rng.below(0), rng.within(5..5), rng.chance(0)), (0, 5, false));
    }

    const PINNED: [u64; 6] = [157, 167, 704, 726, 601, 359];
}
