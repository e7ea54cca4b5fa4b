//! Tells a busy node from a dead one.
//!
//! A replica in a long step sends no heartbeats and answers nothing. Another thread of its node
//! then sends [`Extension::Busy`] to all nodes, its own included. No actor handles that message. It
//! only postpones the timers that would take the silence for a failure:
//!
//! | timer | is postponed while | so that |
//! |---|---|---|
//! | `Suspect` | that member is busy | it is not suspected |
//! | `Drive` | all suspects are busy, and no ballot has begun | a late message still counts |
//! | `Resend`, `Learn`, `Silence` | a silent neighbour is busy | it is not reported as `Silent` |
//! | `Resend`, `Retry` | a member is busy, and much would be sent | copies do not pile up |
//! | `Deadline` | a member is busy | a slow command does not fail |
//!
//! A replica with a queue of short requests still answers its peers. Its node sends
//! [`Extension::Backlog`], which postpones only large resends, and the deadlines of requests that
//! may be in that queue. [`Sender`] decides which message a node sends, and to whom.
//!
//! A coordinator whose own loop was stalled has missed heartbeats and busy messages alike. A
//! `Suspect` that fell due in that time waits until it has had time to read them.
//!
//! The protocols are safe however late these timers fire. A lease's timers are never postponed, so
//! a busy replica loses its lease, and needs a new one before it answers another read.
//!
//! Two bounds keep a hung node from stalling the others. It stops sending the message once it has
//! made no progress for [`Policy::bound`], and no timer is postponed for ever.

mod sender;

pub use sender::{Observation, Sender};

use crate::chain::{ActorState, Timer, View, replica};
use crate::coordinator::{self, View as _};
use crate::extension::Extension;
use crate::ring;
use stateright::actor::Id;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

/// The interval between busy messages, and the delay after which a node counts as busy.
pub const INTERVAL: Duration = Duration::from_millis(50);

/// Minimum time for which a message postpones a timer. It bridges two lost messages.
const MIN_DELAY: Duration = Duration::from_millis(200);

/// Maximum time for which a message postpones deadlines.
const MAX_GRACE: Duration = Duration::from_secs(5);

/// Maximum time for which a resend waits for replicas other than its receiver.
const RESEND_DELAY: Duration = Duration::from_secs(1);

/// Number of steps of the maximum length for which an operation may wait.
const QUEUED_STEPS: u32 = 20;

/// Size in bytes up to which a request or a log is resent as usual, in case it was lost.
const CHEAP_BYTES: usize = 65_536;

/// Number of unanswered resends from which a neighbour counts as silent.
const UNANSWERED: u32 = 2;

/// A rule that a mutant can disable.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Rule {
    /// A busy member is not suspected.
    Suspicion,
    /// A coordinator that was stalled reads its messages before it suspects a member.
    OwnStall,
    /// The removal of a suspect that turns out to be busy is not proposed.
    Proposal,
    /// A busy neighbour is not reported as silent.
    Silence,
    /// Operations wait for a busy member.
    Deadline,
    /// A node that makes no progress stops saying that it is busy.
    SenderBound,
    /// A timer fires eventually, whatever messages arrive.
    ReceiverBound,
    /// A busy replica's lease ends on time.
    LeaseEnds,
    /// A backlog excuses no silence.
    BacklogApart,
    /// A large save excuses slow commits.
    SaveExcuses,
    /// Slow commits use up the time that large saves have earned.
    CreditSpent,
    /// Earlier saves excuse only a short delay of each commit.
    CommitBound,
    /// A checkpoint's write excuses the commit that waits behind it.
    SliceExcuses,
    /// It does so only for as long as a sound disk would take.
    SliceBound,
    /// Other work does not hide a disk that hangs.
    DiskBound,
    /// A node does not say that it is busy to a peer that it cannot hear.
    PeerHeard,
    /// A member that hears no peer stops its heartbeats.
    DeafIsSilent,
    /// A sole coordinator grants no lease to a member that it removes for a cut link.
    ReportedIsIgnored,
}

/// A node's rules for sending and heeding busy messages.
#[derive(Clone, Copy, Debug)]
pub struct Policy {
    /// The node's replica, in whose name it sends the messages.
    pub own: Id,
    /// The time without progress after which a node counts as hung.
    pub bound: Duration,
    /// The disabled rule, if this is a mutant.
    pub without: Option<Rule>,
}

/// The busy messages that a node has received. Times are readings of its own clock.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct Heard {
    /// When each replica's latest message arrived.
    latest: BTreeMap<Id, Duration>,
    /// Until when each replica postpones deadlines.
    grace: BTreeMap<Id, Duration>,
    /// The same two times for each replica's backlog messages.
    backlogs: BTreeMap<Id, (Duration, Duration)>,
    /// The latest period in which this node read no messages.
    stall: Range<Duration>,
}

impl Heard {
    /// Records a busy or a backlog message, and ignores any other.
    pub fn on_message(&mut self, replica: Id, msg: &Extension, now: Duration) {
        if *msg == Extension::Busy {
            self.on_busy(replica, now);
        } else if *msg == Extension::Backlog {
            let (latest, grace) = self.backlogs.entry(replica).or_default();
            (*latest, *grace) = (now, extended(*grace, now));
        }
    }

    /// Records a busy message.
    pub fn on_busy(&mut self, replica: Id, now: Duration) {
        self.latest.insert(replica, now);
        let grace = self.grace.entry(replica).or_default();
        *grace = extended(*grace, now);
    }

    /// Records a period in which this node read no messages.
    pub fn on_stall(&mut self, stall: Range<Duration>) {
        self.stall = stall;
    }

    /// Returns until when the selected replicas postpone deadlines.
    pub fn grace(&self, selects: &dyn Fn(Id) -> bool) -> Option<Duration> {
        self.grace_of(selects, selects)
    }

    /// Works like [`Self::grace`], but selects busy replicas and those with a backlog apart.
    fn grace_of(&self, busy: &dyn Fn(Id) -> bool, behind: &dyn Fn(Id) -> bool) -> Option<Duration> {
        let steps = self.grace.iter().filter(|(id, _)| busy(**id)).map(|(_, until)| *until);
        steps.chain(self.backlogs.iter().filter(|(id, _)| behind(**id)).map(|(_, it)| it.1)).max()
    }

    fn latest(&self, replica: Id) -> Option<Duration> {
        self.latest.get(&replica).copied()
    }
}

/// Makes deadlines wait for about as long again as a replica has been busy: a long step leaves work
/// to finish, whereas a short delay must not hide an outage.
fn extended(grace: Duration, now: Duration) -> Duration {
    (grace + INTERVAL * 2).clamp(now + MIN_DELAY, now + MAX_GRACE)
}

impl Policy {
    /// Returns the message to send, if any, when a piece of work has lasted for `elapsed`.
    pub fn message(&self, elapsed: Duration) -> Option<Extension> {
        let is_hung = elapsed > self.bound && self.keeps(Rule::SenderBound);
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
            (ActorState::Coordinator(state), Timer::Views(timer)) => match timer {
                coordinator::Timer::Suspect(member) if self.keeps(Rule::Suspicion) => {
                    heard.latest(member).filter(|_| state.decided.members().contains(&member))
                }
                coordinator::Timer::Drive if self.keeps(Rule::Proposal) => {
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
        if is_suspicion && was_stalled && self.keeps(Rule::OwnStall) {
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
            Timer::Lapse(_) if !self.keeps(Rule::LeaseEnds) => return heard.latest(self.own),
            Timer::Resend if window.bytes() > CHEAP_BYTES && *unheard < UNANSWERED => {
                return self.latest_in(heard, view);
            }
            // After a long step of this tail, the learner's requests are still in its queue.
            Timer::Silence => return heard.latest(view.learner()?).max(heard.latest(self.own)),
            Timer::Resend => view.successor(self.own).or(view.learner()),
            Timer::Learn => view.tail(),
            _ => None,
        };
        heard.latest(neighbour?).filter(|_| *unheard >= UNANSWERED && self.keeps(Rule::Silence))
    }

    /// Returns when this node or any replica of `view` was last busy, or had a backlog.
    fn latest_in(&self, heard: &Heard, view: &View) -> Option<Duration> {
        let latest = |id| heard.latest(id).max(heard.backlogs.get(&id).map(|it| it.0));
        view.members().into_iter().chain([self.own]).filter_map(latest).max()
    }

    fn deadline(&self, grace: Option<Duration>, set: Range<Duration>) -> Option<Duration> {
        let until = grace.filter(|_| self.keeps(Rule::Deadline))?;
        Some(self.limit(until, set.end + self.bound * QUEUED_STEPS))
    }

    fn limit(&self, until: Duration, limit: Duration) -> Duration {
        if self.keeps(Rule::ReceiverBound) { until.min(limit) } else { until }
    }

    pub(crate) fn keeps(&self, rule: Rule) -> bool {
        self.without != Some(rule)
    }
}

/// Returns whether a chain's timer is ever postponed.
pub fn may_postpone_in_chain(timer: Timer) -> bool {
    use coordinator::Timer::{Drive, Expire, GiveUp, Suspect};
    match timer {
        Timer::Resend | Timer::Learn | Timer::Silence | Timer::Retry(_) | Timer::Deadline(_) => {
            true
        }
        Timer::Views(Suspect(_) | Drive) => true,
        Timer::Heartbeat | Timer::Lapse(_) | Timer::Follow => false,
        Timer::Views(Expire(_) | GiveUp) => false,
    }
}

/// Returns whether a ring's timer is ever postponed, here or by [`crate::shaping`].
pub fn may_postpone_in_ring(timer: ring::Timer) -> bool {
    use ring::Timer::{Backoff, Deadline, Resend, Views};
    matches!(timer, Deadline(_) | Resend(_) | Backoff(_) | Views(coordinator::Timer::Drive))
}

#[cfg(test)]
mod tests;
