//! Fits a ring's retries, backoff and state transfers to its links.

mod regroup;

use super::backoff::Backoff;
use super::link::{LONG, Network, ballot_end};
use super::pages::Pages;
use super::turns::Turns;
use super::{Incoming, Shaping};
use crate::coordinator;
use crate::extension::{Extension, Packet};
use crate::grouping::GroupingState;
use crate::kv::Key;
use crate::ring::msg::{Accept, Invoke, Prepare};
use crate::ring::place::position;
use crate::ring::{Msg, RingState, SPANS, Timer};
use regroup::HeldPromises;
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
#[derive(Debug, Default)]
pub struct RingShaping {
    backoff: Backoff,
    promises: HeldPromises,
    turns: Turns,
    /// The writes that wait for their turn, by the time of their next check and their request slot.
    /// Each has the time at which it arrived.
    writes: BTreeMap<(Duration, u32), (Duration, Held)>,
    /// The pages on their way, by epoch, newcomer and token range.
    pages: BTreeMap<(u64, Id, u64), Pages<Cursor>>,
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
        Envelope { src, dst, msg }: Envelope<&mut Extension>,
        network: &impl Network,
        now: Duration,
    ) {
        match msg {
            _ if network.farthest() < LONG => {}
            Extension::PrepareKeys(prepares) => {
                for Prepare { key, ballot, .. } in prepares.iter().map(|it| &it.prepare) {
                    self.turns.note(key, *ballot, false, now);
                }
            }
            Extension::AcceptKeys(accepts) => {
                accepts.iter().for_each(|it| self.turns.note(&it.key, it.ballot, true, now));
            }
            Extension::InvokeKeys(invokes) => invokes.retain(|invoke| {
                let Some(turn) = self.later_turn(invoke, dst, network, now) else { return true };
                let msg = Box::new(Packet::Released(Msg::Invoke(invoke.clone())));
                self.writes.insert((turn, invoke.id.lane), (now, Envelope { src, dst, msg }));
                false
            }),
            _ => {}
        }
    }
}

impl<S> Shaping<GroupingState<S>, Packet<Msg>, Timer> for RingShaping {
    #[inline]
    fn hold(
        &mut self,
        GroupingState { ring: state, .. }: &GroupingState<S>,
        mut sent: Held,
        network: &impl Network,
        now: Duration,
    ) -> Option<Box<Packet<Msg>>> {
        let msg = match &mut *sent.msg {
            Packet::Released(msg) => &*msg,
            Packet::Extension(Extension::PromiseKeys(_)) => {
                return self.promises.hold(state, sent, network.farthest(), now);
            }
            Packet::Extension(msg) => {
                self.shape_group(Envelope { src: sent.src, dst: sent.dst, msg }, network, now);
                return Some(sent.msg);
            }
        };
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
            Msg::Promise(_) | Msg::Refuse(_) => {
                self.promises.hold(state, sent, network.farthest(), now)
            }
            _ => Some(sent.msg),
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
        _: &dyn Fn(Id) -> Option<&'a GroupingState<S>>,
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
        (id, GroupingState { ring: state, .. }): (Id, &GroupingState<S>),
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
