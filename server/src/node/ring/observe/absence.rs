//! Notices when a running replica may have missed writes: its process was paused, or it has not
//! heard from a node that was running. It misses none because another node restarts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// A node whose checks are this far apart has been paused.
const PAUSE: Duration = Duration::from_secs(2);

/// What the last check has found.
#[derive(Debug, Default)]
pub(crate) struct Absence {
    checked: Option<Instant>,
    /// The silent nodes, each with the number that it had announced for its process.
    silent: BTreeMap<u32, Option<u64>>,
}

impl Absence {
    /// Returns whether the replica may have missed writes since the last call. `runs` has the
    /// numbers of the other nodes' processes.
    pub fn check(
        &mut self,
        silent: &BTreeSet<u32>,
        runs: &BTreeMap<u32, u64>,
        now: Instant,
    ) -> bool {
        let was_paused = self.checked.replace(now).is_some_and(|last| now - last > PAUSE);
        let mut was_unheard = false;
        self.silent.retain(|node, run| {
            let is_back = !silent.contains(node);
            was_unheard |= is_back && run.is_some() && run.as_ref() == runs.get(node);
            !is_back
        });
        for node in silent {
            self.silent.entry(*node).or_insert(runs.get(node).copied());
        }
        was_paused || was_unheard
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_millis(250);

    #[test]
    fn a_node_was_absent_if_it_was_paused_or_did_not_hear_a_running_peer() {
        let mut absence = Absence::default();
        let mut now = Instant::now();
        let mut check = |after: Duration, silent: &[u32], run: u64| {
            now += after;
            absence.check(&silent.iter().copied().collect(), &[(2, run)].into(), now)
        };
        assert!(!check(INTERVAL, &[], 7));
        assert!(check(PAUSE + INTERVAL, &[], 7));
        assert!(!check(INTERVAL, &[2], 7));
        assert!(!check(INTERVAL, &[], 8), "the peer has restarted");
        assert!(!check(INTERVAL, &[2], 8));
        assert!(check(INTERVAL, &[], 8));
        assert!(!check(INTERVAL, &[], 8));
    }
}
