//! Follows a chain for a node's subscribers or caches, and decides when they must be reset.
//!
//! To *reset* subscribers is to close them, and to reset caches is to invalidate all their keys.
//! That happens when they may have missed an entry, and when the node has not been able to tell
//! for too long. No busy message extends that time: the chain may be committing without the node.
//! For subscribers, a node counts that time only for the first chain, which carries `PUBLISH`.
//!
//! A [`Reader`] reads another chain's [backlog](super::backlog) page by page, at any member. An
//! empty page shows that nothing is missing only if that member is *current*: it has a lease, and
//! has delivered what was acknowledged a second ago. Each member measures that by its [`Lag`].

use super::backlog::{Page, Place};
use super::delivery::{Barrier, Delivery, Member};
use std::time::Duration;

/// The lag up to which a member is current.
pub const MAX_LAG: Duration = Duration::from_secs(1);

/// The clients for which a chain is read.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub enum Audience {
    /// They get the chain's messages.
    Subscribers,
    /// They get the chain's changed keys.
    Caches,
}

impl Audience {
    /// Returns the time without news after which the clients are reset. A late message does less
    /// harm than a stale value, and a closed subscriber loses more than an emptied cache.
    pub fn timeout(self) -> Duration {
        match self {
            Audience::Subscribers => Duration::from_secs(10),
            Audience::Caches => Duration::from_secs(3),
        }
    }
}

/// A node's progress in reading one other chain for one audience. It has one request in flight.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct Reader {
    audience: Audience,
    phase: Phase,
    /// The time since the last news or reset.
    silence: Duration,
    /// The number of failed reads since a member said that it lacks the place, if one has.
    failures: Option<usize>,
}

/// What a [`Reader`] is doing.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub enum Phase {
    /// No client needs the chain.
    Idle,
    /// The first clients wait for the reader to find a place.
    Starting,
    /// All before this place is delivered.
    At(Place),
    /// The reader has timed out, and looks for a new place.
    Lost,
}

/// The result of a reader's request.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub enum Answer {
    /// The index at which the stream ends now.
    End(u64),
    /// A page, and whether it reaches the end of a current member's stream.
    Page(Page, bool),
    /// The member lacks the place.
    Gone,
    /// No answer came.
    Missing,
}

impl Reader {
    /// Creates an idle reader.
    pub fn new(audience: Audience) -> Self {
        Reader { audience, phase: Phase::Idle, silence: Duration::ZERO, failures: None }
    }

    /// Returns what the reader is doing.
    pub fn phase(&self) -> Phase {
        self.phase
    }

    /// Starts the reader if it is idle.
    pub fn start(&mut self) {
        if self.phase == Phase::Idle {
            self.phase = Phase::Starting;
        }
    }

    /// Returns whether the clients have got the entries up to `index`, or were reset since.
    pub fn has_passed(&self, index: u64) -> bool {
        matches!(self.phase, Phase::At(place) if place.index >= index)
    }

    /// Returns the place to read from in a chain of so many nodes, or `None` to ask for its end.
    pub fn request(&self, nodes: usize) -> Option<Place> {
        let Phase::At(place) = self.phase else { return None };
        // All members keep messages, so each gets two chances. Changes are kept only on request.
        let allowed = if self.audience == Audience::Subscribers { 2 * nodes } else { 0 };
        (self.failures < Some(allowed)).then_some(place)
    }

    /// Handles the result of the request. Returns whether to reset the clients.
    pub fn on_answer(&mut self, answer: &Answer, nodes: usize) -> bool {
        let failures = self.request(nodes).and(self.failures).map(|count| count + 1);
        match answer {
            Answer::End(index) => {
                let phase = Phase::At(Place::after(*index));
                let before =
                    std::mem::replace(self, Reader { phase, ..Reader::new(self.audience) });
                return before.phase != Phase::Starting;
            }
            Answer::Page(page, is_current) if answer.is_useful() => {
                (self.phase, self.failures) = (Phase::At(page.next), None);
                // A subscriber may fall behind, as long as it gets messages.
                if *is_current || self.audience == Audience::Subscribers {
                    self.silence = Duration::ZERO;
                }
            }
            Answer::Gone => self.failures = failures.or(Some(0)),
            Answer::Page(..) | Answer::Missing => self.failures = failures,
        }
        false
    }

    /// Lets time pass. Returns whether to reset the clients.
    pub fn on_tick(&mut self, elapsed: Duration) -> bool {
        // Caches fill again without a place, whereas a new subscription waits for one.
        let has_clients = match self.phase {
            Phase::Idle => false,
            Phase::Starting | Phase::Lost => self.audience == Audience::Caches,
            Phase::At(_) => true,
        };
        let is_due = has_clients && times_out(&mut self.silence, elapsed, self.audience);
        if is_due {
            self.phase = Phase::Lost;
        }
        is_due
    }
}

impl Answer {
    /// Returns whether the next request should go to the same member.
    pub fn is_useful(&self) -> bool {
        match self {
            Answer::End(_) => true,
            Answer::Page(page, is_current) => *is_current || !page.bytes.is_empty(),
            Answer::Gone | Answer::Missing => false,
        }
    }
}

/// Measures how far a node is behind its own chain, by passing one [`Barrier`] after another.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct Lag {
    barrier: Barrier,
    /// The age of `barrier`.
    waited: Duration,
    /// The age of the last barrier that was passed.
    passed: Option<Duration>,
    /// That age, or the time since the last reset if that is less.
    silence: Duration,
}

impl Lag {
    /// Lets time pass, and looks at the replica. Returns whether to reset the node's caches.
    pub fn on_tick(&mut self, elapsed: Duration, done: &Delivery, member: Option<Member>) -> bool {
        let is_due = times_out(&mut self.silence, elapsed, Audience::Caches);
        let older = |age: Duration| (age + elapsed).min(Audience::Caches.timeout());
        (self.waited, self.passed) = (older(self.waited), self.passed.map(older));
        // The old barrier's successor takes its index now, and may be passed at once.
        for member in [member, member].into_iter().flatten() {
            if done.has_passed(&mut self.barrier, member) {
                let (passed, silence) = (Some(self.waited), self.silence.min(self.waited));
                *self = Lag { passed, silence, ..Lag::default() };
            }
        }
        is_due
    }

    /// Returns whether the member is current.
    pub fn is_current(&self, member: Member) -> bool {
        member.has_lease && self.passed.is_some_and(|age| age <= MAX_LAG)
    }
}

/// Adds to `silence`. Returns whether that has reached the timeout, and then begins it anew.
fn times_out(silence: &mut Duration, elapsed: Duration, audience: Audience) -> bool {
    let sum = Some(*silence + elapsed).filter(|sum| *sum < audience.timeout());
    *silence = sum.unwrap_or_default();
    sum.is_none()
}

#[cfg(test)]
mod tests {
    use super::Audience::{Caches, Subscribers};
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn started(audience: Audience) -> Reader {
        let mut reader = Reader::new(audience);
        reader.start();
        assert!(reader.request(3).is_none() && !reader.has_passed(0));
        assert!(!reader.on_answer(&Answer::End(5), 3));
        reader.start();
        assert_eq!([4, 5, 6].map(|index| reader.has_passed(index)), [true, true, false]);
        reader
    }

    fn page(bytes: &str, is_current: bool) -> Answer {
        Answer::Page(Page { bytes: bytes.into(), next: Place::after(7) }, is_current)
    }

    fn seconds_to_reset(reader: &mut Reader) -> Option<u32> {
        (1..30).find(|_| reader.on_tick(SECOND))
    }

    #[test]
    fn only_news_postpones_a_reset() {
        for (answer, is_useful, index, seconds) in [
            (page("", true), true, 7, [3, 10]),
            (page("x", false), true, 7, [2, 10]),
            (page("", false), false, 5, [2, 9]),
            (Answer::Gone, false, 5, [2, 9]),
            (Answer::Missing, false, 5, [2, 9]),
            (Answer::End(6), true, 6, [3, 10]),
        ] {
            assert_eq!(answer.is_useful(), is_useful);
            for (mut reader, seconds) in [Caches, Subscribers].map(started).into_iter().zip(seconds)
            {
                reader.on_tick(SECOND);
                assert_eq!(reader.on_answer(&answer, 3), answer == Answer::End(6));
                assert_eq!(reader.phase(), Phase::At(Place::after(index)));
                assert_eq!(seconds_to_reset(&mut reader), Some(seconds), "{answer:?}");
            }
        }
    }

    #[test]
    fn only_caches_are_reset_while_there_is_no_place() {
        for (audience, seconds) in [(Caches, Some(3)), (Subscribers, None)] {
            let (mut new, mut lost) = (Reader::new(audience), started(audience));
            assert_eq!(seconds_to_reset(&mut new), None);
            new.start();
            assert!(lost.on_tick(SECOND * 11) && lost.phase() == Phase::Lost);
            assert_eq!([&mut new, &mut lost].map(seconds_to_reset), [seconds; 2]);
            assert!(lost.on_answer(&Answer::End(5), 3));
        }
    }

    #[test]
    fn a_place_is_given_up_only_after_a_refusal() {
        let reads = |reader: &mut Reader, answer| {
            (1..30).find(|_| reader.on_answer(&answer, 3) || reader.request(3).is_none())
        };
        assert_eq!(reads(&mut started(Caches), Answer::Gone), Some(1));
        let reader = &mut started(Subscribers);
        assert_eq!(reads(reader, Answer::Gone), Some(7));
        assert_eq!(reads(reader, Answer::Missing), None, "no member has named a new place");
        for (answer, count) in [(page("", true), None), (page("", false), Some(5))] {
            reader.on_answer(&Answer::Gone, 3);
            reader.on_answer(&answer, 3);
            assert_eq!(reads(reader, Answer::Missing), count);
        }
    }

    #[test]
    fn a_member_lags_by_the_age_of_the_last_barrier_that_it_has_passed() {
        let member = |received, has_lease| Member { committed: 0, received, has_lease };
        let (mut lag, mut delivery) = (Lag::default(), Delivery::default());
        assert!(!lag.is_current(member(0, true)));
        for (delivered, received, is_current, resets) in [
            (1, 1, true, false),
            (1, 2, true, false),
            (1, 2, false, false),
            (1, 2, false, true),
            (2, 3, false, false),
            (3, 4, true, false),
            (3, 4, false, false),
            (4, 4, true, true),
        ] {
            delivery.on_commit(delivered);
            assert_eq!(lag.on_tick(SECOND, &delivery, Some(member(received, true))), resets);
            assert_eq!(lag.is_current(member(received, true)), is_current);
            assert!(!lag.is_current(member(received, false)));
        }
        assert_eq!([(); 3].map(|()| lag.on_tick(SECOND, &delivery, None)), [false, false, true]);
    }
}
