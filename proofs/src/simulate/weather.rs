//! The kinds and rates of faults in a run. Each seed draws its own profile and disables some
//! faults, so that faults which mask each other are also tested separately. (Groce et al., "Swarm
//! Testing", ISSTA '12.)

use super::dice::SeededRng;
use std::ops::Range;

// An alias for compatibility with earlier releases.
pub use self::FaultProfile as Weather;

/// Virtual time, in microseconds.
pub type Micros = u64;

/// A millisecond.
pub const MS: Micros = 1000;

/// A second.
pub const SECOND: Micros = 1000 * MS;

/// The latencies and fault rates of one run. Probabilities are in parts per million.
#[derive(Clone, Debug)]
pub struct FaultProfile {
    /// The time at which faults stop: from then on messages arrive promptly, and all processes are
    /// up.
    pub calm: Micros,
    /// The duration of one event-loop iteration.
    pub turn: Range<Micros>,
    /// The range of durations of a disk commit, which delays the messages that wait for it.
    pub commit: Range<Micros>,
    /// The range of normal message latencies.
    pub delay: Range<Micros>,
    /// The probability that a message is lost.
    pub lost: u64,
    /// The probability that a message is duplicated.
    pub doubled: u64,
    /// The probability that a message is delayed by up to 100 ms, so that later ones overtake it.
    pub slow: u64,
    /// The probability that a message is delayed by up to `lateness`.
    pub late: u64,
    /// The maximum extra delay of a late message.
    pub lateness: Micros,
    /// The maximum error of a clock's rate, in parts per million.
    pub drift: u64,
    /// The mean time between crashes, if there are any.
    pub crash: Option<Micros>,
    /// The probability that a crash also destroys the disk.
    pub disk: u64,
    /// The mean time between pauses of a process.
    pub pause: Option<Micros>,
    /// The mean time between partitions.
    pub cut: Option<Micros>,
    /// The mean time between faults that slow down a link.
    pub drag: Option<Micros>,
}

impl FaultProfile {
    /// Draws a random profile.
    pub fn draw(rng: &mut SeededRng) -> Self {
        let often =
            |rng: &mut SeededRng| rng.pick(&[None, Some(4 * SECOND), Some(SECOND), Some(400 * MS)]);
        FaultProfile {
            calm: rng.within(6 * SECOND..14 * SECOND),
            turn: rng.pick(&[0..20, 10..300, 10..300, 100..3 * MS]),
            commit: rng.pick(&[0..10, 50..500, 200..4 * MS]),
            delay: rng.pick(&[50..100, 50..500, 100..2 * MS, 500..12 * MS]),
            lost: rng.pick(&[0, 5_000, 50_000, 200_000]),
            doubled: rng.pick(&[0, 20_000, 200_000]),
            slow: rng.pick(&[0, 10_000, 100_000]),
            late: rng.pick(&[0, 1_000, 5_000, 20_000]),
            lateness: rng.pick(&[SECOND, 8 * SECOND]),
            drift: rng.pick(&[0, 10_000, 50_000]),
            crash: often(rng),
            disk: rng.pick(&[0, 0, 100_000]),
            pause: often(rng),
            cut: often(rng),
            drag: often(rng),
        }
    }

    /// Returns a profile without faults.
    pub fn fair() -> Self {
        FaultProfile {
            calm: 0,
            turn: 10..100,
            commit: 50..500,
            delay: 50..500,
            lost: 0,
            doubled: 0,
            slow: 0,
            late: 0,
            lateness: 0,
            drift: 0,
            crash: None,
            disk: 0,
            pause: None,
            cut: None,
            drag: None,
        }
    }

    /// Draws a message's latency. `is_calm` means that faults have stopped.
    pub fn journey(&self, rng: &mut SeededRng, is_calm: bool) -> Micros {
        if is_calm {
            return rng.within(50..MS);
        }
        let usual = rng.within(self.delay.clone());
        let more = match () {
            () if rng.chance(self.late) => rng.below(self.lateness),
            () if rng.chance(self.slow) => rng.below(100 * MS),
            () => 0,
        };
        usual + more
    }

    /// Picks a random duration for a fault. It ranges from too short to notice to long enough for a
    /// member to be suspected.
    pub fn spell(&self, rng: &mut SeededRng) -> Micros {
        match rng.below(3) {
            0 => rng.within(MS..100 * MS),
            1 => rng.within(100 * MS..600 * MS),
            _ => rng.within(400 * MS..2500 * MS),
        }
    }
}
