//! Fits a ring's retries, backoff and state transfers to its links.

use super::backoff::Backoff;
use super::link::{LONG, Network, ballot_end};
use super::pages::Pages;
use super::turns::Turns;
use super::{Incoming, Shaping};
use crate::coordinator;
use crate::extension::Packet;
use crate::kv::Key;
use crate::ring::msg::{Accept, Prepare};
use crate::ring::place::position;
use crate::ring::promises::{Arrival, Promises};
use crate::ring::{Msg, RingState, SPANS, Timer};
use stateright::actor::{Envelope, Id};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

/// The longest wait of an attempt for its turn, and the longest backoff.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// The position after which a page starts.
type Cursor = Option<(u64, Key)>;

type Held = Incoming<Packet<Msg>>;

/// The state of a ring's [`Shaping`].
#[derive(Debug)]
pub struct RingShaping {
    backoff: Backoff,
    promises: Promises<Held>,
    turns: Turns,
    /// The writes that wait for their turn, by the time of their next check and their request slot.
    /// Each has the time at which it arrived.
    writes: BTreeMap<(Duration, u32), (Duration, Held)>,
    /// The pages on their way, by epoch, newcomer and token range.
    pages: BTreeMap<(u64, Id, u64), Pages<Cursor>>,
}

impl Default for RingShaping {
    fn default() -> Self {
        let (backoff, turns, writes, pages) = Default::default();
        RingShaping { backoff, promises: Promises::new(None), turns, writes, pages }
    }
}

impl RingShaping {
    /// Keeps a client's write until its turn, or returns it.
    fn await_turn(
        &mut self,
        (arrived, sent): (Duration, Held),
        network: &impl Network,
        now: Duration,
    ) -> Option<Held> {
        if let Some(Msg::Invoke(invoke)) = sent.msg.released()
            && let Some(turn) = self.turns.turn(&invoke.key, sent.dst, network, now)
            && turn.min(arrived + MAX_WAIT) > now
        {
            self.writes.insert((turn, invoke.id.lane), (arrived, sent));
            return None;
        }
        Some(sent)
    }
}

impl<S> Shaping<RingState<S>, Packet<Msg>, Timer> for RingShaping {
    #[inline]
    fn hold(
        &mut self,
        state: &RingState<S>,
        sent: Held,
        network: &impl Network,
        now: Duration,
    ) -> Option<Box<Packet<Msg>>> {
        let Some(msg) = sent.msg.released() else { return Some(sent.msg) };
        match msg {
            Msg::Prepare(Prepare { key, ballot, .. }) | Msg::Accept(Accept { key, ballot, .. })
                if network.farthest() >= LONG =>
            {
                self.turns.note(key, *ballot, matches!(msg, Msg::Accept(_)), now);
                Some(sent.msg)
            }
            Msg::Invoke(invoke) if !invoke.op.is_read() => {
                self.await_turn((now, sent), network, now).map(|sent| sent.msg)
            }
            Msg::Fetch(fetch) => {
                let link = network.link(sent.src).unwrap_or_default();
                let pages = self.pages.get_mut(&(fetch.epoch, sent.src, fetch.span.upto));
                pages.is_none_or(|it| it.on_request(&fetch.after, link, now)).then_some(sent.msg)
            }
            msg => {
                let Some(arrival) = Arrival::of(state, msg) else { return Some(sent.msg) };
                self.promises.round_trip = network.farthest();
                self.promises.hold(sent.src, arrival, sent, now).map(|sent| sent.msg)
            }
        }
    }

    #[inline]
    fn on_send(&mut self, sent: Envelope<&Packet<Msg>>, now: Duration) {
        let Some(Msg::Rows(page)) = sent.msg.released() else { return };
        self.pages.retain(|(epoch, ..), _| *epoch == page.epoch);
        let bytes: usize = page.rows.iter().map(|row| row.key.len() + row.content.bytes()).sum();
        let pages = self.pages.entry((page.epoch, sent.dst, page.span.upto)).or_default();
        // The pages of several token ranges share the link.
        pages.on_send(page.after.clone(), bytes * SPANS, now);
    }

    #[inline]
    fn release<'a>(
        &mut self,
        _: &dyn Fn(Id) -> Option<&'a RingState<S>>,
        network: &impl Network,
        now: Duration,
    ) -> Option<Held> {
        while let Some(first) = self.writes.first_entry().filter(|it| it.key().0 <= now) {
            let write = first.remove();
            if let Some(sent) = self.await_turn(write, network, now) {
                return Some(sent);
            }
        }
        self.promises.release(now)
    }

    fn due(&self) -> Option<Duration> {
        self.writes.keys().take(1).map(|it| it.0).chain(self.promises.due()).min()
    }

    fn postpone(
        &mut self,
        (id, state): (Id, &RingState<S>),
        timer: Timer,
        set: Range<Duration>,
        network: &impl Network,
        now: Duration,
    ) -> Option<Duration> {
        let (state, lane) = match (state, timer) {
            (RingState::Coordinator(state), Timer::Views(coordinator::Timer::Drive)) => {
                return ballot_end(id, state, network, set.end);
            }
            (RingState::Gateway(state), Timer::Resend(lane) | Timer::Backoff(lane)) => {
                (state, lane)
            }
            _ => return None,
        };
        let key = &state.lanes.get(&lane)?.pending.as_ref()?.key;
        let link = network.to_majority(id, state.view.replicas(position(key)));
        if timer == Timer::Resend(lane) {
            return Some(self.backoff.postpone((id, lane), set, link.answer_time(2), now));
        }
        // A node that does not see its rivals waits for two to six round trips. The last digits of
        // the actor's random backoff choose how many.
        let percent = 200 + (set.end - set.start).subsec_nanos() % 400;
        let blind =
            (network.farthest() >= LONG).then(|| set.start + link.round_trip * percent / 100);
        Some(self.turns.turn(key, id, network, now).or(blind)?.min(set.start + MAX_WAIT))
    }
}

#[cfg(test)]
mod tests;
