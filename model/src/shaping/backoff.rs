//! Exponential backoff for the retries of a gateway's request slots.

use stateright::actor::Id;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

/// The wait beyond which no retry backs off, so that requests resume soon after an outage.
const MAX_WAIT: Duration = Duration::from_millis(500);

/// When the timer of each gateway and request slot last fired, and how often in a row.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Backoff(BTreeMap<(Id, u32), (Duration, u32)>);

impl Backoff {
    /// Returns when a retry is due whose answer may take `expected`. From the third retry on, the
    /// wait doubles. A timer continues a series if it was set when the last one fired.
    pub fn postpone(
        &mut self,
        slot: (Id, u32),
        set: Range<Duration>,
        expected: Duration,
        now: Duration,
    ) -> Duration {
        let retries = self.0.get(&slot).filter(|it| it.0 == set.start).map_or(0, |it| it.1);
        let wait = expected.max(set.end - set.start);
        let doubled = wait * 2_u32.saturating_pow(retries.saturating_sub(1));
        let until = set.start + doubled.min(MAX_WAIT).max(wait);
        if until <= now {
            self.0.insert(slot, (now, retries + 1));
        }
        until
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shaping::link::tests::ms;

    #[test]
    fn waits_double_up_to_a_bound_and_start_again_with_the_next_request() {
        let (mut this, slot, mut now) = (Backoff::default(), (Id::from(0), 0), ms(0));
        for (expected, waits) in
            [(9, [100, 100, 200, 400, 500]), (150, [150, 150, 300, 500, 500]), (700, [700; 5])]
        {
            now += ms(1);
            for wait in waits {
                let set = now..now + ms(100);
                now += ms(wait);
                for at in [now - ms(1), now] {
                    assert_eq!(this.postpone(slot, set.clone(), ms(expected), at), now);
                }
            }
        }
    }
}
