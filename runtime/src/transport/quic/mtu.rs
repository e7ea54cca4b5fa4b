//! Notices when QUIC's search for a path's MTU has ended with a new result.

use std::time::{Duration, Instant};

use quinn_proto::PathStats;

/// How long a path whose long packets vanish gets the shortest ones, before a new search begins.
pub const COOLDOWN: Duration = Duration::from_secs(10);

/// The time without a probe after which a search counts as ended.
const SETTLING: Duration = Duration::from_secs(3);

pub struct MtuWatch {
    /// The last result, or the configured MTU.
    known: u16,
    /// The numbers of probes and of black holes so far.
    seen: (u64, u64),
    settles_at: Instant,
}

impl MtuWatch {
    pub fn new(configured: u16, now: Instant) -> Self {
        MtuWatch { known: configured, seen: (0, 0), settles_at: now + SETTLING }
    }

    /// Returns the path's MTU, once for each change.
    pub fn take_change(&mut self, path: &PathStats, now: Instant) -> Option<u16> {
        let seen = (path.sent_plpmtud_probes, path.black_holes_detected);
        if seen != self.seen {
            let pause = if seen.1 == self.seen.1 { Duration::ZERO } else { COOLDOWN };
            (self.seen, self.settles_at) = (seen, now + pause + SETTLING);
        }
        (now >= self.settles_at && path.current_mtu != self.known).then(|| {
            self.known = path.current_mtu;
            self.known
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_result_of_a_search_is_reported() {
        let (start, mut path) = (Instant::now(), PathStats::default());
        let mut watch = MtuWatch::new(1400, start);
        for (second, probes, black_holes, mtu, change) in [
            (1, 1, 0, 1300, None),
            (3, 2, 0, 1400, None),
            (9, 2, 0, 1400, None),
            (10, 2, 1, 1200, None),
            (19, 2, 1, 1200, None),
            (21, 9, 1, 1232, None),
            (24, 9, 1, 1232, Some(1232)),
            (25, 9, 1, 1232, None),
            (30, 12, 1, 1400, None),
            (33, 12, 1, 1400, Some(1400)),
        ] {
            (path.sent_plpmtud_probes, path.black_holes_detected) = (probes, black_holes);
            path.current_mtu = mtu;
            assert_eq!(watch.take_change(&path, start + Duration::from_secs(second)), change);
        }
    }
}
