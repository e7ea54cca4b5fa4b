//! Fits a ring's retries, backoff and state transfers to its links.

use super::backoff::Backoff;
use super::link::{LONG, Network, ballot_end};
use super::pages::Pages;
use super::patience::Patience;
use super::shaper::{Received, Shaper};
use super::turns::{Rivals, Turns};
use crate::coordinator;
use crate::kv::Key;
use crate::ring::gateway::STRIDE;
use crate::ring::msg::Refuse;
use crate::ring::place::position;
use crate::ring::{
    ActorState, Ballot, Message, Phase, ProposerState, RequestSlot, SPANS, Timer, View,
};
use stateright::actor::{Envelope, Id};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

/// The longest wait of a write for its turn or of a refusal, and the longest backoff.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// Maximum number of refusals that are held back.
const MAX_REFUSALS: usize = 1024;

/// The position after which a page starts.
type Cursor = Option<(u64, Key)>;

/// The state of a ring's [`Shaper`].
#[derive(Debug)]
pub struct RingShaper<R, T = Turns> {
    backoff: Backoff,
    patience: Patience,
    rivals: T,
    /// The writes that wait for their turn, by the time of their next check and their request slot.
    /// Each has the time at which it arrived.
    writes: BTreeMap<(Duration, u32), (Duration, R)>,
    /// The refusals that wait for a distant rival's attempt, by the time at which they go on.
    refusals: VecDeque<(Duration, R)>,
    /// The pages on their way, by epoch, newcomer and token range.
    pages: BTreeMap<(u64, Id, u64), Pages<Cursor>>,
}

impl<R> Default for RingShaper<R> {
    fn default() -> Self {
        Self::new(Turns::default())
    }
}

impl<R, T> RingShaper<R, T> {
    /// Creates a shaper that notes other gateways' writes in `rivals`.
    pub fn new(rivals: T) -> Self {
        RingShaper {
            backoff: Backoff::default(),
            patience: Patience::default(),
            rivals,
            writes: BTreeMap::new(),
            refusals: VecDeque::new(),
            pages: BTreeMap::new(),
        }
    }
}

impl<R: Received<Message>, T: Rivals> RingShaper<R, T> {
    /// Keeps a client's write until its turn, or returns it.
    fn await_turn(
        &mut self,
        (arrived, sent): (Duration, R),
        network: &impl Network,
        now: Duration,
    ) -> Option<R> {
        let Envelope { dst, msg: Message::Invoke(invoke), .. } = sent.read() else {
            return Some(sent);
        };
        let turn = self.rivals.turns().turn(&invoke.key, dst, network, now);
        let Some(turn) = turn.filter(|turn| *turn > now && arrived + MAX_WAIT > now) else {
            return Some(sent);
        };
        self.writes.insert((turn, invoke.id.lane), (arrived, sent));
        None
    }

    /// Holds a refusal back for a time, unless too many wait.
    fn hold_refusal(&mut self, sent: R, until: Duration) -> Option<R> {
        if self.refusals.len() == MAX_REFUSALS {
            return Some(sent);
        }
        self.refusals.insert(self.refusals.partition_point(|it| it.0 <= until), (until, sent));
        None
    }

    /// Notes the attempts in a message, which may be those of distant rivals.
    fn note_attempts(&mut self, msg: &Message, now: Duration) {
        let mut note =
            |key, ballot, is_accept| self.rivals.turns().note(key, ballot, is_accept, now);
        match msg {
            Message::Prepare(it) => note(&it.key, it.ballot, false),
            Message::PrepareKeys(all) => {
                all.iter().for_each(|it| note(&it.prepare.key, it.prepare.ballot, false));
            }
            _ => msg.proposals().iter().for_each(|it| note(&it.key, it.ballot, true)),
        }
    }

    /// Implements the part of [`Shaper::hold`] that needs no state.
    #[inline]
    pub(crate) fn admit(&mut self, sent: R, network: &impl Network, now: Duration) -> Option<R> {
        let Envelope { src, msg, .. } = sent.read();
        match msg {
            Message::Invoke(invoke) if !invoke.op.is_read() => {
                return self.await_turn((now, sent), network, now);
            }
            Message::Promise(promise) => {
                self.patience.on_promises(src, [promise.ballot].into_iter(), now);
            }
            Message::PromiseKeys(answer) => {
                self.patience.on_promises(src, answer.promises.iter().map(|it| it.ballot), now);
            }
            Message::Fetch(fetch) => {
                let link = network.link(src).unwrap_or_default();
                let pages = self.pages.get_mut(&(fetch.epoch, src, fetch.span.upto));
                let is_needed = pages.is_none_or(|it| it.on_request(&fetch.after, link, now));
                return is_needed.then_some(sent);
            }
            _ if network.farthest() >= LONG => self.note_attempts(msg, now),
            _ => {}
        }
        Some(sent)
    }

    /// Implements [`Shaper::postpone`] for the resends and the backoff of the gateway `id`, which
    /// has this view and these request slots.
    pub(crate) fn postpone_in_gateway(
        &mut self,
        id: Id,
        (view, lanes): (&View, &BTreeMap<u32, RequestSlot>),
        timer: Timer,
        set: Range<Duration>,
        network: &impl Network,
        now: Duration,
    ) -> Option<Duration> {
        let (Timer::Resend(lane) | Timer::Backoff(lane)) = timer else { return None };
        let pending = lanes.get(&lane)?.pending.as_ref()?;
        let link = network.to_majority(id, view.replicas(position(&pending.key)));
        if timer == Timer::Resend(lane) {
            return Some(self.backoff.postpone((id, lane), set, link.answer_time(2), now));
        }
        // The backoff lasts 1.2 to 2.4 round trips. The last digits of the actor's random one
        // choose how many. In a longer wait, such as for a turn, rivals would overtake the next
        // ballot.
        let percent = 120 + (set.end - set.start).subsec_nanos() % 120;
        let wait = (link.round_trip * percent / 100).min(MAX_WAIT);
        (network.farthest() >= LONG).then(|| set.start + wait)
    }
}

impl<S, R: Received<Message>, T: Rivals> Shaper<ActorState<S>, Message, Timer, R>
    for RingShaper<R, T>
{
    #[inline]
    fn hold(
        &mut self,
        state: &ActorState<S>,
        sent: R,
        network: &impl Network,
        now: Duration,
    ) -> Option<R> {
        if let (ActorState::Gateway(state), Message::Refuse(refuse)) = (state, sent.read().msg)
            && let Some(wait) = time_for_rival(state, refuse, network)
        {
            return self.hold_refusal(sent, now + wait);
        }
        self.admit(sent, network, now)
    }

    #[inline]
    fn on_send(&mut self, sent: Envelope<&Message>, now: Duration) {
        let Message::Rows(page) = sent.msg else { return };
        self.pages.retain(|(epoch, ..), _| *epoch == page.epoch);
        let bytes: usize = page.rows.iter().map(|row| row.key.len() + row.content.bytes()).sum();
        let pages = self.pages.entry((page.epoch, sent.dst, page.span.upto)).or_default();
        // The pages of several token ranges share the link.
        pages.on_send(page.after.clone(), bytes * SPANS, now);
    }

    #[inline]
    fn release<'a>(
        &mut self,
        _: &dyn Fn(Id) -> Option<&'a ActorState<S>>,
        network: &impl Network,
        now: Duration,
    ) -> Option<R> {
        if self.refusals.front().is_some_and(|(due, _)| *due <= now) {
            return self.refusals.pop_front().map(|(_, sent)| sent);
        }
        while let Some(first) = self.writes.first_entry().filter(|it| it.key().0 <= now) {
            let write = first.remove();
            if let Some(sent) = self.await_turn(write, network, now) {
                return Some(sent);
            }
        }
        None
    }

    fn due(&self) -> Option<Duration> {
        let write = self.writes.keys().next().map(|it| it.0);
        write.into_iter().chain(self.refusals.front().map(|it| it.0)).min()
    }

    fn postpone(
        &mut self,
        (id, state): (Id, &ActorState<S>),
        timer: Timer,
        set: Range<Duration>,
        network: &impl Network,
        now: Duration,
    ) -> Option<Duration> {
        match (state, timer) {
            (ActorState::Coordinator(state), Timer::Views(coordinator::Timer::Drive)) => {
                ballot_end(id, state, network, set.end)
            }
            (ActorState::Gateway(state), Timer::Resend(lane))
                if state.groups.contains_key(&lane) =>
            {
                Some(set.end + network.farthest() * 2)
            }
            (ActorState::Gateway(state), _) => {
                if let Some((ballot, at, promised)) = promised_by_quorum(state, timer) {
                    let replicas = state.view.replicas(at);
                    let link = network.to_majority(id, replicas.iter().copied());
                    let missing = replicas.difference(promised).copied();
                    // A replica ignores the keys of a range until it has fetched that.
                    let missing = missing
                        .filter(|id| !state.late.contains(id) && !state.view.must_fetch(at, *id));
                    return self.patience.until(
                        ballot,
                        set.start,
                        missing,
                        link.round_trip,
                        network,
                    );
                }
                self.postpone_in_gateway(id, (&state.view, &state.lanes), timer, set, network, now)
            }
            _ => None,
        }
    }
}

/// Returns how long a refusal should wait, so that the retry reaches the replicas after the
/// `Accept` of a more distant rival. A near gateway would otherwise ruin each of that rival's
/// attempts. A ballot that is not far ahead has lost no attempt, and may be long over.
fn time_for_rival<S>(
    state: &ProposerState<S>,
    Refuse { id, ballot, promised }: &Refuse,
    network: &impl Network,
) -> Option<Duration> {
    let pending = state.lanes.get(&id.lane)?.pending.as_ref()?;
    let own = network.to_majority(id.gateway, state.view.replicas(position(&pending.key)));
    let farther = network.round_trip([promised.gateway]).saturating_sub(own.round_trip);
    let has_lost = promised.n.saturating_sub(ballot.n) >= STRIDE / 2;
    (has_lost && farther >= LONG).then(|| MAX_WAIT.min(farther * 3 / 2))
}

/// Returns the ballot, the key's position and the promises of the attempt that a timer is for, if
/// that has its quorum and waits for more.
pub fn promised_by_quorum<S>(
    state: &ProposerState<S>,
    timer: Timer,
) -> Option<(Ballot, u64, &BTreeSet<Id>)> {
    let Timer::Resend(lane) = timer else { return None };
    let pending = state.lanes.get(&lane)?.pending.as_ref()?;
    let Phase::Preparing { ballot, promised, .. } = &pending.phase else { return None };
    let at = position(&pending.key);
    state.view.is_quorum(at, |id| promised.contains(&id)).then_some((*ballot, at, promised))
}

#[cfg(test)]
mod tests;
