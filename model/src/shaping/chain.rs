//! Fits a chain's retries and state transfers to its links.

use super::backoff::Backoff;
use super::early::{Early, bytes};
use super::link::{Link, Network, ballot_end};
use super::pages::Pages;
use super::{Incoming, Rule, Shaping};
use crate::chain::msg::{Caught, Fetch, Redirect};
use crate::chain::{ChainState, GatewayState, Key, Msg, ReplicaState, Timer};
use crate::coordinator::{self, View as _, msg::Install};
use stateright::actor::{Envelope, Id};
use std::ops::Range;
use std::time::Duration;

/// The longest wait that a message's size earns it. A slower transfer makes its nodes
/// [busy](crate::busy).
const MAX_TRANSFER: Duration = Duration::from_millis(1200);

/// For this time after a change of view no retry waits longer than usual, since a replica drops
/// messages until it has that view too.
const INSTALL_TIME: Duration = Duration::from_millis(300);

/// The pause before a page is read ahead, in which the tail handles other messages.
const PAGE_PAUSE: Duration = Duration::from_millis(2);

/// The state of a chain's [`Shaping`].
#[derive(Clone, Debug, Default, Hash)]
pub struct ChainShaping {
    backoff: Backoff,
    early: Early,
    source: Source,
    /// When all nodes should have the newest view.
    installed: Duration,
}

/// What a tail has sent to its learner.
#[derive(Clone, Debug, Default, Hash)]
struct Source {
    /// The epoch that identifies the transfer.
    since: u64,
    rows: Pages<Option<Key>>,
    changes: Pages<u64>,
    /// The learner's request for the page after the last one sent, and when to make it.
    next: Option<(Duration, Incoming<Msg>)>,
    /// When the learner's last request arrived.
    heard: Duration,
}

impl ChainShaping {
    /// Creates the state. `without` is the disabled rule of a mutant.
    pub fn new(without: Option<Rule>) -> Self {
        let mut this = Self::default();
        this.early.without = without;
        this
    }

    /// Records a request of the current learner, and returns whether the tail should answer it.
    fn on_request(&mut self, since: u64, msg: &Msg, link: Link, now: Duration) -> bool {
        if self.source.since != since {
            self.source = Source { since, ..Source::default() };
        }
        let Source { rows, changes, heard, .. } = &mut self.source;
        *heard = now;
        let is_needed = matches!(msg, Msg::Fetch(it) if rows.on_request(&it.after, link, now))
            || matches!(msg, Msg::Caught(it)
                if changes.on_request(&it.upto.saturating_add(1), link, now));
        is_needed || self.early.without == Some(Rule::PagesOnce)
    }

    fn next_page_due(&self) -> Option<Duration> {
        self.source.next.as_ref().filter(|_| self.source.rows.has_room()).map(|it| it.0)
    }
}

impl<S> Shaping<ChainState<S>, Msg, Timer> for ChainShaping {
    #[inline]
    fn hold(
        &mut self,
        state: &ChainState<S>,
        sent: Incoming<Msg>,
        network: &impl Network,
        now: Duration,
    ) -> Option<Box<Msg>> {
        match (&*sent.msg, state) {
            (Msg::Update(_) | Msg::Rows(_) | Msg::Changes(_), ChainState::Replica(state)) => {
                self.early.hold(state, sent)
            }
            (
                Msg::Fetch(Fetch { since, .. }) | Msg::Caught(Caught { since, .. }),
                ChainState::Replica(state),
            ) if state.view.learner == Some((sent.src, *since)) => {
                let link = network.link(sent.src).unwrap_or_default();
                self.on_request(*since, &sent.msg, link, now).then_some(sent.msg)
            }
            (
                Msg::Redirect(Redirect { view })
                | Msg::Views(coordinator::Msg::Install(Install { view })),
                _,
            ) if state.view().is_some_and(|own| own.epoch < view.epoch) => {
                self.installed = now + INSTALL_TIME;
                Some(sent.msg)
            }
            _ => Some(sent.msg),
        }
    }

    #[inline]
    fn on_send(&mut self, Envelope { src, dst, msg }: Envelope<&Msg>, now: Duration) {
        match msg {
            Msg::Changes(it) => self.source.changes.on_send(it.from, bytes(msg), now),
            Msg::Rows(it) => {
                self.source.rows.on_send(it.after.clone(), bytes(msg), now);
                self.source.next = it.rows.last().filter(|_| !it.last).map(|(key, _)| {
                    let fetch = Msg::Fetch(Fetch { since: it.since, after: Some(key.clone()) });
                    (now + PAGE_PAUSE, Envelope { src: dst, dst: src, msg: Box::new(fetch) })
                });
            }
            _ => {}
        }
    }

    #[inline]
    fn release<'a>(
        &mut self,
        states: &dyn Fn(Id) -> Option<&'a ChainState<S>>,
        network: &impl Network,
        now: Duration,
    ) -> Option<Incoming<Msg>> {
        if self.next_page_due().is_some_and(|due| due <= now) {
            return self.source.next.take().filter(|_| network.reads_ahead()).map(|it| it.1);
        }
        let ChainState::Replica(state) = states(self.early.receiver()?)? else { return None };
        self.early.release(state)
    }

    fn due(&self) -> Option<Duration> {
        self.next_page_due()
    }

    fn postpone(
        &mut self,
        (id, state): (Id, &ChainState<S>),
        timer: Timer,
        set: Range<Duration>,
        network: &impl Network,
        now: Duration,
    ) -> Option<Duration> {
        match (state, timer) {
            (ChainState::Coordinator(state), Timer::Views(coordinator::Timer::Drive)) => {
                ballot_end(id, state, network, set.end)
            }
            // A request that was dropped still shows that the learner lives.
            (_, Timer::Silence) => Some(self.source.heard + (set.end - set.start)),
            _ if set.start < self.installed => None,
            // Without a delay, this timer only continues the deletion of old rows.
            (ChainState::Replica(state), Timer::Learn) if !set.is_empty() => {
                Some(set.start + network.link(state.view.tail()?)?.answer_time(1))
            }
            (ChainState::Replica(state), Timer::Resend) => {
                Some(set.start + acknowledgement_time(id, state, network)?)
            }
            (ChainState::Gateway(state), Timer::Retry(lane)) => {
                Some(self.backoff.postpone((id, lane), set, reply_time(state, lane, network)?, now))
            }
            _ => None,
        }
    }
}

/// Returns how long a replica's uncommitted entries may take to the tail and back.
fn acknowledgement_time<S>(
    id: Id,
    state: &ReplicaState<S>,
    network: &impl Network,
) -> Option<Duration> {
    let later = Vec::from_iter(state.view.members().into_iter().skip_while(|it| *it != id).skip(1));
    let (link, links) = (network.link(*later.first()?)?, later.len());
    if state.unheard > 0 {
        // The successor itself answers a resend. Waiting for more would hide a cut link.
        return Some(link.answer_time(1));
    }
    let link = Link { round_trip: network.round_trip(later), ..link };
    let transfers = link.transfer_time(state.window.bytes() * links);
    Some(link.answer_time(links * 2) + transfers.min(MAX_TRANSFER))
}

/// Returns how long a gateway's request may take, unless a retry stays within the node.
fn reply_time<S>(state: &GatewayState<S>, lane: u32, network: &impl Network) -> Option<Duration> {
    let GatewayState { view, lanes, .. } = state;
    if lanes.get(&lane)?.pending.as_ref()?.1.is_read() {
        // A read does not queue behind large values, since it takes another stream.
        let link = Link { queue_delay: Duration::ZERO, ..network.link(view.tail()?)? };
        return Some(link.answer_time(2));
    }
    let link = network.link(view.head()?)?;
    let link = Link { round_trip: network.round_trip(view.members()), ..link };
    let pending = lanes.values().filter_map(|lane| lane.pending.as_ref());
    let bytes = pending.map(|(_, op, _)| op.bytes()).sum::<usize>() * view.chain.len();
    Some(link.answer_time(view.chain.len() + 1) + link.transfer_time(bytes).min(MAX_TRANSFER))
}

#[cfg(test)]
mod tests;
