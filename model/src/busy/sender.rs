//! Decides what a node says about its work. Work excuses only the delay that it causes.
//!
//! - **Disks.** A commit gets time for its own bytes, and for those that a checkpoint writes
//!   meanwhile. Other nodes may write a large save to the same disk, so each such save earns a
//!   credit, of which a commit may use only a little. Beyond that a slow commit is a failure, which
//!   no other work hides for long, and which no later save excuses.
//! - **Links.** A node keeps receiving during a long step. If nothing arrives from a peer, the work
//!   is not why that peer gets no answer, and so it is not told.
//! - **Heartbeats** show only that a member can send. One that hears no peer therefore stops them,
//!   and is removed like a dead one. To the protocol that is message loss.

use super::policy::BusyPolicy;
use super::{INTERVAL, MIN_DELAY};
use crate::extension::Extension;
use crate::rule::{Keeps, Rule};
use std::collections::VecDeque;
use std::time::Duration;

/// The lowest rate of a sound disk, in bytes per millisecond.
const DISK_RATE: u64 = 16_384;

/// How many times its own time a large save earns as credit.
const CREDIT: u32 = 4;

/// The most credit that one commit may use beyond its own time.
const COMMIT_CREDIT: Duration = Duration::from_millis(1500);

/// How long after a large save its checkpoint may slow other commits down.
const CHECKPOINT_DELAY: Duration = Duration::from_secs(15);

/// How much unexplained delay of commits other work may hide. A sound disk earns it back in eight
/// times as long.
const OVERDUE: Duration = Duration::from_secs(1);

/// The silence after which a link counts as cut. Any two nodes of a chain send each other at least
/// two clock messages a second.
const CUT: Duration = Duration::from_millis(2500);

/// What a node sees of itself, at least once in an [`INTERVAL`].
#[derive(Clone, Copy, Debug, Default)]
pub struct Observation {
    /// The reading of the node's clock.
    pub now: Duration,
    /// For how long a step has been running, or the loop has been late.
    pub step: Duration,
    /// The number of the commit that is being written.
    pub commit: Option<u64>,
    /// The bytes of the large saves that have begun since the last observation.
    pub large_bytes: u64,
    /// The bytes of the commit that is being written.
    pub commit_bytes: u64,
    /// The bytes that a checkpoint is writing, and for how long it has been.
    pub slice: Option<(u64, Duration)>,
    /// Whether a slow transfer makes progress, or a checkpoint for which writes wait.
    pub is_carrying: bool,
    /// Whether requests queue up.
    pub has_backlog: bool,
    /// For how long nothing has arrived from any other node of the chain.
    pub silence: Duration,
}

/// What a node remembers of its observations.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct Sender {
    observed: Duration,
    commit: Option<u64>,
    /// How long that commit has taken.
    syncing: Duration,
    /// The part of that time in which it did not wait for a checkpoint.
    alone: Duration,
    /// The time that recent commits have taken beyond [`MIN_DELAY`] and any credit.
    overdue: Duration,
    /// The unused time of each large save, and when it lapses.
    credits: VecDeque<(Duration, Duration)>,
    /// For how long the replica has sent heartbeats since the node last heard a peer.
    unanswered: Duration,
}

impl Sender {
    /// Takes an observation, and returns the message that describes the node's work.
    pub fn on_observation(&mut self, policy: &BusyPolicy, seen: Observation) -> Option<Extension> {
        // A pause of the whole machine is the fault of no disk or link.
        let elapsed = seen.now.saturating_sub(self.observed).min(INTERVAL * 2);
        self.observed = seen.now;
        let explained = self.time_commit(policy, seen, elapsed);
        if seen.step.max(self.syncing) < INTERVAL {
            self.unanswered += elapsed;
        }
        self.unanswered = self.unanswered.min(seen.silence);
        let unexplained = self.syncing - explained;
        self.overdue = match unexplained > MIN_DELAY {
            true => (self.overdue + elapsed).min(OVERDUE * 2),
            false => self.overdue.saturating_sub(elapsed / 8),
        };
        if self.overdue > OVERDUE && !self.syncing.is_zero() && policy.rules.keeps(Rule::DiskBound)
        {
            return None;
        }
        let stalled = seen.step.max(explained);
        if stalled >= INTERVAL {
            return policy.message(stalled);
        }
        // Work that shows its progress may go on for any time.
        if seen.is_carrying || seen.has_backlog && !policy.rules.keeps(Rule::BacklogApart) {
            return Some(Extension::Busy);
        }
        seen.has_backlog.then_some(Extension::Backlog)
    }

    /// Returns whether heartbeats have gone unanswered for a whole `lease`. The node then sends
    /// its peers neither those nor busy messages.
    pub fn hears_no_peer(&self, policy: &BusyPolicy, lease: Duration) -> bool {
        self.unanswered >= lease && policy.rules.keeps(Rule::DeafIsSilent)
    }

    /// Returns whether to send busy messages to a node of the chain that has been silent so long.
    pub fn tells_peer(policy: &BusyPolicy, silence: Duration) -> bool {
        silence < CUT || !policy.rules.keeps(Rule::PeerHeard)
    }

    /// Returns how long the current commit has taken if work explains that, and else zero.
    fn time_commit(
        &mut self,
        policy: &BusyPolicy,
        seen: Observation,
        elapsed: Duration,
    ) -> Duration {
        let earned = time_for(seen.large_bytes) * CREDIT;
        self.credits.push_back((earned, seen.now + earned + CHECKPOINT_DELAY));
        self.credits.retain(|(left, lapses)| !left.is_zero() && seen.now < *lapses);
        if std::mem::replace(&mut self.commit, seen.commit) != seen.commit || seen.commit.is_none()
        {
            (self.syncing, self.alone) = Default::default();
            return Duration::ZERO;
        }
        self.syncing += elapsed;
        let is_sound =
            |(bytes, age)| age < time_for(bytes) || !policy.rules.keeps(Rule::SliceBound);
        if seen.slice.is_some_and(is_sound) && policy.rules.keeps(Rule::SliceExcuses) {
            return self.syncing;
        }
        self.alone += elapsed;
        if self.alone > time_for(seen.commit_bytes) + COMMIT_CREDIT
            && policy.rules.keeps(Rule::CommitBound)
        {
            return Duration::ZERO;
        }
        let credit = self.credits.front_mut().filter(|_| policy.rules.keeps(Rule::SaveExcuses));
        let Some((left, _)) = credit else {
            return Duration::ZERO;
        };
        if policy.rules.keeps(Rule::CreditSpent) {
            *left = left.saturating_sub(elapsed);
        }
        self.syncing
    }
}

/// Returns the longest that a sound disk takes to write so many bytes.
fn time_for(bytes: u64) -> Duration {
    Duration::from_millis(bytes / DISK_RATE)
}

#[cfg(test)]
mod tests {
    use super::*;
    use Extension::{Backlog, Busy};

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    fn policy() -> BusyPolicy {
        BusyPolicy { own: 0.into(), bound: ms(3000), rules: Default::default() }
    }

    fn tick(sender: &mut Sender, seen: Observation) -> Option<Extension> {
        sender.on_observation(&policy(), Observation { now: sender.observed + INTERVAL, ..seen })
    }

    /// Counts the messages during so many intervals.
    fn count(sender: &mut Sender, ticks: usize, seen: Observation) -> usize {
        (0..ticks).filter_map(|_| tick(sender, seen)).count()
    }

    fn commit(number: u64) -> Observation {
        Observation { commit: Some(number), ..Observation::default() }
    }

    fn saved(millis: u64) -> Sender {
        let mut sender = Sender::default();
        tick(&mut sender, Observation { large_bytes: millis * 4096, ..commit(1) });
        sender
    }

    #[test]
    fn the_message_names_the_work() {
        for (step, is_carrying, has_backlog, expected) in [
            (49, false, false, None),
            (49, false, true, Some(Backlog)),
            (50, false, true, Some(Busy)),
            (0, true, false, Some(Busy)),
            (3001, true, true, None),
        ] {
            let seen = Observation { step: ms(step), is_carrying, has_backlog, ..commit(1) };
            assert_eq!(tick(&mut Sender::default(), seen), expected, "{seen:?}");
        }
    }

    #[test]
    fn slow_commits_use_up_the_time_of_a_large_save() {
        let mut sender = saved(500);
        assert_eq!([1, 2, 3, 4].map(|number| count(&mut sender, 4, commit(number))), [4, 3, 3, 0]);
        let large = Observation { commit_bytes: 1 << 30, ..commit(1) };
        assert_eq!(count(&mut saved(9000), 200, large), 60, "up to the bound");
        let mut sender = saved(500);
        assert_eq!(count(&mut sender, 306, Observation::default()), 0);
        assert_eq!(count(&mut sender, 9, commit(2)), 2, "the rest has lapsed");
    }

    #[test]
    fn other_work_hides_slow_commits_for_a_second_in_all() {
        let (sender, busy) =
            (&mut saved(0), |number| Observation { step: ms(50), ..commit(number) });
        assert_eq!([1, 2].map(|number| count(sender, 40, busy(number))), [24, 1]);
        count(sender, 80, Observation::default());
        assert_eq!(sender.overdue, ms(1500));
        let large = |number| Observation { large_bytes: 1 << 20, ..busy(number) };
        assert_eq!(count(sender, 9, large(3)), 1, "a new save does not start the bound anew");
        count(sender, 80, Observation::default());
        assert_eq!(count(sender, 9, large(4)), 9);
    }

    #[test]
    fn a_commit_gets_the_time_of_its_own_bytes_and_little_of_earlier_ones() {
        let sender = &mut saved(60_000);
        assert_eq!(count(sender, 35, commit(1)), 30);
        assert_eq!(count(sender, 80, Observation { commit_bytes: 500 * 16_384, ..commit(2) }), 40);
    }

    #[test]
    fn a_checkpoint_excuses_a_commit_while_it_writes_as_fast_as_a_sound_disk() {
        let beside = |age| Observation { slice: Some((500 * 16_384, ms(age))), ..commit(1) };
        assert_eq!([499, 500].map(|age| count(&mut saved(0), 50, beside(age))), [50, 0]);
        let sender = &mut saved(60_000);
        assert_eq!([count(sender, 20, beside(0)), count(sender, 40, commit(1))], [20, 30]);
    }

    #[test]
    fn a_node_is_deaf_after_a_lease_of_unanswered_heartbeats() {
        let silent = Observation { silence: ms(9000), ..Observation::default() };
        let mut sender = saved(0);
        count(&mut sender, 9, Observation { commit: Some(1), ..silent });
        count(&mut sender, 9, Observation { step: ms(50), ..silent });
        sender.on_observation(&policy(), Observation { now: ms(9000), ..silent });
        count(&mut sender, 3, silent);
        assert_eq!(
            [250, 251].map(|lease| sender.hears_no_peer(&policy(), ms(lease))),
            [true, false]
        );
        tick(&mut sender, Observation { silence: ms(249), ..silent });
        assert!(!sender.hears_no_peer(&policy(), ms(250)));
        assert_eq!([2499, 2500].map(|it| Sender::tells_peer(&policy(), ms(it))), [true, false]);
    }
}
