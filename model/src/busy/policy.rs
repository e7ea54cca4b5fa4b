//! Decides for how long each timer is postponed.

use super::{Heard, INTERVAL, MIN_DELAY};
use crate::chain::{ActorState, Timer, View, replica};
use crate::coordinator::{self, View as _};
use crate::extension::Extension;
use crate::ring;
use crate::rule::{Keeps, Rule, Rules};
use stateright::actor::Id;
use std::ops::Range;
use std::time::Duration;

/// Maximum time for which a resend waits for replicas other than its receiver.
const RESEND_DELAY: Duration = Duration::from_secs(1);

/// Number of steps of the maximum length for which an operation may wait.
const QUEUED_STEPS: u32 = 20;

/// Size in bytes up to which a request or a log is resent as usual, in case it was lost.
const CHEAP_BYTES: usize = 65_536;

/// Number of unanswered resends from which a neighbour counts as silent.
const UNANSWERED: u32 = 2;

/// A node's rules for sending and heeding busy messages.
#[derive(Clone, Copy, Debug)]
pub struct BusyPolicy {
    /// The node's replica, in whose name it sends the messages.
    pub own: Id,
    /// The time without progress after which a node counts as hung.
    pub bound: Duration,
    /// The rules that it keeps.
    pub rules: Rules,
}

impl BusyPolicy {
    /// Returns the message to send, if any, when a piece of work has lasted for `elapsed`.
    pub fn message(&self, elapsed: Duration) -> Option<Extension> {
        let is_hung = elapsed > self.bound && self.rules.keeps(Rule::BusySenderBound);
        (elapsed >= INTERVAL && !is_hung).then_some(Extension::Busy)
    }

    /// Returns the time before which a timer of a chain's actor must not fire. `set` runs from when
    /// the actor set the timer to when it was first due.
    pub fn postpone_chain_timer<S>(
        &self,
        heard: &Heard,
        state: &ActorState<S>,
        timer: Timer,
        set: Range<Duration>,
    ) -> Option<Duration> {
        let latest = match (state, timer) {
            (ActorState::Coordinator(state, _), Timer::Views(timer)) => match timer {
                coordinator::Timer::Suspect(member) if self.rules.keeps(Rule::BusyNotSuspected) => {
                    heard.latest(member).filter(|_| state.decided.members().contains(&member))
                }
                coordinator::Timer::Drive if self.rules.keeps(Rule::BusyNotRemoved) => {
                    let is_free = state.proposal.is_none() && state.accepted.is_none();
                    state.suspects.iter().map(|id| heard.latest(*id)).min()?.filter(|_| is_free)
                }
                _ => None,
            },
            (ActorState::Replica(state), _) => self.awaited_by_replica(heard, state, timer),
            (ActorState::Gateway(state), Timer::Retry(lane)) => {
                let (_, op, _) = state.lanes.get(&lane)?.pending.as_ref()?;
                self.latest_in(heard, &state.view).filter(|_| op.bytes() > CHEAP_BYTES)
            }
            // An unsent write waits for a missing member, not for a busy one.
            (ActorState::Gateway(state), Timer::Deadline(lane)) if state.lanes.get(&lane)?.sent => {
                let members = state.view.members();
                let is_read = state.lanes.get(&lane)?.pending.as_ref()?.1.is_read();
                let takes_part = |id| id == self.own || members.contains(&id);
                let queues =
                    |id| if is_read { takes_part(id) } else { state.view.head() == Some(id) };
                return self.deadline(heard.grace_of(&takes_part, &queues), set);
            }
            _ => None,
        };
        // The timer starts again, so coordinators still take turns in suspecting a member.
        let delay = MIN_DELAY.max(set.end.saturating_sub(set.start));
        // An entry may have been lost, and a successor that is not busy could take it now.
        let is_idle = |id| heard.latest(id) < Some(set.start);
        let bound = match (state, timer) {
            (ActorState::Replica(replica::State { view, .. }), Timer::Resend)
                if view.successor(self.own).or(view.learner()).is_some_and(is_idle) =>
            {
                RESEND_DELAY
            }
            _ => self.bound,
        };
        let until = latest.map(|latest| self.limit(latest + delay, set.end + bound));
        let is_suspicion = matches!(timer, Timer::Views(coordinator::Timer::Suspect(_)));
        let was_stalled = heard.stall.contains(&set.end.max(until.unwrap_or_default()));
        if is_suspicion && was_stalled && self.rules.keeps(Rule::OwnStallExcuses) {
            return Some(heard.stall.end + INTERVAL);
        }
        until
    }

    /// Works like [`Self::postpone_chain_timer`] for a ring. Only its deadlines are postponed: a
    /// busy node's failure detector keeps running, and resends already wait longer for large
    /// values.
    pub fn postpone_in_ring(
        &self,
        heard: &Heard,
        timer: ring::Timer,
        set: Range<Duration>,
    ) -> Option<Duration> {
        // A long script that loses each ballot runs again, and so postpones its own deadline.
        let last = set.end + self.bound;
        self.deadline(heard.grace(&|_| matches!(timer, ring::Timer::Deadline(_))), set)
            .map(|until| until.min(last))
    }

    /// Returns when the replica for which this timer waits was last busy.
    fn awaited_by_replica<S>(
        &self,
        heard: &Heard,
        replica::State { view, window, unheard, .. }: &replica::State<S>,
        timer: Timer,
    ) -> Option<Duration> {
        let neighbour = match timer {
            Timer::Lapse(_) if !self.rules.keeps(Rule::BusyLeaseEnds) => {
                return heard.latest(self.own);
            }
            Timer::Resend if window.bytes() > CHEAP_BYTES && *unheard < UNANSWERED => {
                return self.latest_in(heard, view);
            }
            // After a long step of this tail, the learner's requests are still in its queue.
            Timer::Silence => return heard.latest(view.learner()?).max(heard.latest(self.own)),
            Timer::Resend => view.successor(self.own).or(view.learner()),
            Timer::Learn => view.tail(),
            _ => None,
        };
        heard
            .latest(neighbour?)
            .filter(|_| *unheard >= UNANSWERED && self.rules.keeps(Rule::BusyNotReported))
    }

    /// Returns when this node or any replica of `view` was last busy, or had a backlog.
    fn latest_in(&self, heard: &Heard, view: &View) -> Option<Duration> {
        let latest = |id| heard.latest(id).max(heard.backlogs.get(&id).map(|it| it.0));
        view.members().into_iter().chain([self.own]).filter_map(latest).max()
    }

    fn deadline(&self, grace: Option<Duration>, set: Range<Duration>) -> Option<Duration> {
        let until = grace.filter(|_| self.rules.keeps(Rule::BusyAwaited))?;
        Some(self.limit(until, set.end + self.bound * QUEUED_STEPS))
    }

    fn limit(&self, until: Duration, limit: Duration) -> Duration {
        if self.rules.keeps(Rule::BusyReceiverBound) { until.min(limit) } else { until }
    }
}

#[cfg(test)]
mod tests;
