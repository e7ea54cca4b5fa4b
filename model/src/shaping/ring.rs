//! Fits a ring's retries, backoff and state transfers to its links.

use super::backoff::Backoff;
use super::link::{LONG, Network, ballot_end};
use super::pages::Pages;
use super::patience::Patience;
use super::turns::Turns;
use super::{Incoming, Shaping};
use crate::coordinator;
use crate::kv::Key;
use crate::ring::msg::{Accept, Invoke, Prepare};
use crate::ring::place::position;
use crate::ring::{
    ActorState, Ballot, Message, Phase, ProposerState, RequestSlot, SPANS, Timer, View,
};
use stateright::actor::{Envelope, Id};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

/// The longest wait of an attempt for its turn, and the longest backoff.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// The position after which a page starts.
type Cursor = Option<(u64, Key)>;

type Held = Incoming<Message>;

/// The state of a ring's [`Shaping`].
#[derive(Debug, Default)]
pub struct RingShaper {
    backoff: Backoff,
    patience: Patience,
    turns: Turns,
    /// The writes that wait for their turn, by the time of their next check and their request slot.
    /// Each has the time at which it arrived.
    writes: BTreeMap<(Duration, u32), (Duration, Held)>,
    /// The pages on their way, by epoch, newcomer and token range.
    pages: BTreeMap<(u64, Id, u64), Pages<Cursor>>,
}

impl RingShaper {
    /// Keeps a client's write until its turn, or returns it.
    fn await_turn(
        &mut self,
        (arrived, sent): (Duration, Held),
        network: &impl Network,
        now: Duration,
    ) -> Option<Held> {
        if let Message::Invoke(invoke) = &*sent.msg
            && let Some(turn) = self.later_turn(invoke, sent.dst, network, now)
            && arrived + MAX_WAIT > now
        {
            self.writes.insert((turn, invoke.id.lane), (arrived, sent));
            return None;
        }
        Some(sent)
    }

    fn later_turn(
        &self,
        invoke: &Invoke,
        gateway: Id,
        network: &impl Network,
        now: Duration,
    ) -> Option<Duration> {
        self.turns.turn(&invoke.key, gateway, network, now).filter(|turn| *turn > now)
    }

    /// Treats each key of a group like a single one. A write that has to wait leaves its group.
    fn shape_group(
        &mut self,
        Envelope { src, dst, msg }: Envelope<&mut Message>,
        network: &impl Network,
        now: Duration,
    ) {
        match msg {
            _ if network.farthest() < LONG => {}
            Message::PrepareKeys(prepares) => {
                for Prepare { key, ballot, .. } in prepares.iter().map(|it| &it.prepare) {
                    self.turns.note(key, *ballot, false, now);
                }
            }
            Message::AcceptKeys(accepts) => {
                accepts.iter().for_each(|it| self.turns.note(&it.key, it.ballot, true, now));
            }
            Message::InvokeKeys(invokes) => invokes.retain(|invoke| {
                let Some(turn) = self.later_turn(invoke, dst, network, now) else { return true };
                let msg = Box::new(Message::Invoke(invoke.clone()));
                self.writes.insert((turn, invoke.id.lane), (now, Envelope { src, dst, msg }));
                false
            }),
            _ => {}
        }
    }

    /// Implements [`Shaping::hold`], which needs no state.
    #[inline]
    pub(crate) fn admit(
        &mut self,
        mut sent: Held,
        network: &impl Network,
        now: Duration,
    ) -> Option<Box<Message>> {
        match &mut *sent.msg {
            Message::Prepare(Prepare { key, ballot, .. }) if network.farthest() >= LONG => {
                self.turns.note(key, *ballot, false, now);
            }
            Message::Accept(Accept { key, ballot, .. }) if network.farthest() >= LONG => {
                self.turns.note(key, *ballot, true, now);
            }
            Message::Invoke(invoke) if !invoke.op.is_read() => {
                return self.await_turn((now, sent), network, now).map(|sent| sent.msg);
            }
            Message::Promise(promise) => {
                self.patience.on_promises(sent.src, [promise.ballot].into_iter(), now);
            }
            Message::PromiseKeys(answer) => {
                self.patience.on_promises(
                    sent.src,
                    answer.promises.iter().map(|it| it.ballot),
                    now,
                );
            }
            Message::Fetch(fetch) => {
                let link = network.link(sent.src).unwrap_or_default();
                let pages = self.pages.get_mut(&(fetch.epoch, sent.src, fetch.span.upto));
                let is_needed = pages.is_none_or(|it| it.on_request(&fetch.after, link, now));
                return is_needed.then_some(sent.msg);
            }
            msg => self.shape_group(Envelope { src: sent.src, dst: sent.dst, msg }, network, now),
        }
        Some(sent.msg)
    }

    /// Implements [`Shaping::postpone`] for the resends and the backoff of the gateway `id`, which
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
        // A node that does not see its rivals waits for two to six round trips. The last digits of
        // the actor's random backoff choose how many.
        let percent = 200 + (set.end - set.start).subsec_nanos() % 400;
        let blind =
            (network.farthest() >= LONG).then(|| set.start + link.round_trip * percent / 100);
        Some(self.turns.turn(&pending.key, id, network, now).or(blind)?.min(set.start + MAX_WAIT))
    }
}

impl<S> Shaping<ActorState<S>, Message, Timer> for RingShaper {
    #[inline]
    fn hold(
        &mut self,
        _: &ActorState<S>,
        sent: Held,
        network: &impl Network,
        now: Duration,
    ) -> Option<Box<Message>> {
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
    ) -> Option<Held> {
        while let Some(first) = self.writes.first_entry().filter(|it| it.key().0 <= now) {
            let write = first.remove();
            if let Some(sent) = self.await_turn(write, network, now) {
                return Some(sent);
            }
        }
        None
    }

    fn due(&self) -> Option<Duration> {
        self.writes.keys().next().map(|it| it.0)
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
