//! What a script may use, and what it earns by touching data.

use crate::level::Level;
use crate::limits::Limits;
use crate::reply::Reply;
use std::time::Duration;

/// The steps that a script earns for an argument, an element of a reply, or a unit of work.
pub(super) const STEPS_PER_ELEMENT: usize = 400;

/// The steps that it earns for a byte of an argument or a reply: enough to decode and encode it.
const STEPS_PER_BYTE: usize = 16;

/// A script that has earned this much may need more than linear work for its data, as for sorting
/// it. It gets `FULL_BUDGET` times its starting steps, which outlast its time.
pub(super) const MUCH_DATA: usize = (64 << 10) * STEPS_PER_BYTE;
pub(super) const FULL_BUDGET: usize = 200;

/// The CPU time that comes with each earned step, in nanoseconds.
pub(super) const NANOS_PER_STEP: u64 = 100;

/// The steps of a script in a run without limits.
pub(super) const FIXED_STEPS: usize = 3_000_000;

/// The memory of an attempt in the thread's long-lived state. It is less than Lua needs to grow its
/// call stack to the limit, where the depth reached would depend on earlier scripts.
pub(super) const SMALL_MEMORY: usize = 512 << 10;

/// Instructions between two calls of the hook. All attempts must count alike, since their steps
/// become the entry's work.
pub(super) const HOOK_INTERVAL: usize = 16;

/// Stretches the times that no setting gives. Builds with debug assertions are often not optimized,
/// and the tests of the other budgets must not depend on the speed of the machine.
const SLOWNESS: u32 = if cfg!(any(debug_assertions, test)) { 20 } else { 1 };

/// The CPU time after which scripts count as slow. They then end their entry or their brief read,
/// and `SCRIPT KILL` applies to them.
pub(super) const SLOW: Duration = Duration::from_millis(20).saturating_mul(SLOWNESS);

/// What one attempt at a script may use.
#[derive(Clone, Copy, Default)]
pub(super) struct Budget {
    /// The steps before it has earned any.
    pub steps: usize,
    /// Its CPU time before it has earned any.
    pub idle_time: Duration,
    /// The CPU time of its entry, from the first script on.
    pub time: Duration,
    /// The same by the wall clock, which runs faster on an overloaded machine.
    pub wall_time: Duration,
    /// Bytes beyond those that the Lua state held at the start.
    pub memory: usize,
    /// The longest string that a library function makes.
    pub string_bytes: usize,
    pub reply_bytes: usize,
    /// Whether it earns steps, and its garbage is collected.
    pub grows: bool,
}

impl Budget {
    /// Returns the budget of a script in a run with this level and these limits.
    pub fn of(level: Level, limits: Limits) -> Budget {
        let Limits { script_time, script_bytes, command_bytes, time, .. } = limits;
        let fixed = Budget {
            steps: FIXED_STEPS,
            idle_time: script_time * SLOWNESS,
            time: script_time * SLOWNESS,
            wall_time: Duration::MAX,
            memory: script_bytes,
            string_bytes: 8 << 20,
            reply_bytes: command_bytes,
            grows: false,
        };
        if !level.carries_limits() {
            return fixed;
        }
        // By default a script that touches no data has 10 million steps and 200 ms.
        let scale = script_time.max(Limits::CHAIN.script_time);
        Budget {
            steps: scale.as_micros().try_into().unwrap_or(usize::MAX),
            idle_time: scale / 50 * SLOWNESS,
            time: script_time,
            wall_time: time,
            string_bytes: usize::MAX,
            grows: true,
            ..fixed
        }
    }

    /// Returns the budget of a library's top level, if its result is to serve many calls. Only the
    /// times depend on the run.
    pub fn for_snapshot(self) -> Budget {
        Budget { steps: 1_000_000, memory: 2 << 20, string_bytes: usize::MAX, grows: false, ..self }
    }

    /// Returns the budget of the first attempt, in the thread's long-lived state.
    pub fn small(self) -> Budget {
        Budget { steps: 250_000, memory: SMALL_MEMORY.min(self.memory), grows: false, ..self }
    }
}

/// Returns the steps that a script earns for taking or storing these words.
pub(super) fn earned_by_words(words: &[&[u8]]) -> usize {
    words.iter().map(|word| STEPS_PER_ELEMENT + word.len() * STEPS_PER_BYTE).sum()
}

/// Returns the steps that a script earns for reading this reply.
pub(super) fn earned_by_reply(reply: &Reply) -> usize {
    reply.heap_bytes().saturating_mul(STEPS_PER_BYTE)
}
