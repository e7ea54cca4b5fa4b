//! Fits a chain's retries and state transfers to its links.

use super::backoff::Backoff;
use super::early::{Early, bytes};
use super::link::{Link, Network, ballot_end};
use super::pages::Pages;
use super::shaper::{Received, Shaper};
use crate::chain::msg::{Caught, Fetch, Redirect};
use crate::chain::{ActorState, Key, Message, Timer, gateway, replica};
use crate::coordinator::{self, View as _, msg::Install};
use crate::rule::{Keeps, Rule, Rules};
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

/// The state of a chain's [`Shaper`].
#[derive(Clone, Debug, Hash)]
pub struct ChainShaper<R> {
    backoff: Backoff,
    early: Early<R>,
    source: Source,
    /// The tail's `ReadAhead` for the page after the last one sent, and when it may have that.
    next: Option<(Duration, R)>,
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
    /// When the learner's last request arrived.
    heard: Duration,
}

impl<R: Received<Message>> ChainShaper<R> {
    /// Creates the state.
    pub fn new(rules: Rules) -> Self {
        ChainShaper {
            backoff: Backoff::default(),
            early: Early::new(rules),
            source: Source::default(),
            next: None,
            installed: Duration::ZERO,
        }
    }

    /// Records a request of the current learner, and returns whether the tail should answer it.
    fn on_request(&mut self, since: u64, msg: &Message, link: Link, now: Duration) -> bool {
        if self.source.since != since {
            self.source = Source { since, ..Source::default() };
        }
        let Source { rows, changes, heard, .. } = &mut self.source;
        *heard = now;
        let is_needed = matches!(msg, Message::Fetch(it) if rows.on_request(&it.after, link, now))
            || matches!(msg, Message::Caught(it)
                if changes.on_request(&it.upto.saturating_add(1), link, now));
        is_needed || !self.early.rules.keeps(Rule::PagesOnce)
    }

    /// Holds a tail's `ReadAhead` for a pause, and until the link has room. It replaces any other.
    pub(crate) fn hold_next_page(&mut self, sent: R, now: Duration) {
        self.next = Some((now + PAGE_PAUSE, sent));
    }

    fn next_page_due(&self) -> Option<Duration> {
        self.next.as_ref().filter(|_| self.source.rows.has_room()).map(|it| it.0)
    }
}

impl<S, R: Received<Message>> Shaper<ActorState<S>, Message, Timer, R> for ChainShaper<R> {
    #[inline]
    fn hold(
        &mut self,
        state: &ActorState<S>,
        sent: R,
        network: &impl Network,
        now: Duration,
    ) -> Option<R> {
        let Envelope { src, msg, .. } = sent.read();
        match (msg, state) {
            (
                Message::Update(_) | Message::Rows(_) | Message::Changes(_),
                ActorState::Replica(state),
            ) => self.early.hold(state, sent),
            (
                Message::Fetch(Fetch { since, .. }) | Message::Caught(Caught { since, .. }),
                ActorState::Replica(state),
            ) if state.view.learner == Some((src, *since)) => {
                let link = network.link(src).unwrap_or_default();
                self.on_request(*since, msg, link, now).then_some(sent)
            }
            (Message::ReadAhead(_), _) => {
                self.hold_next_page(sent, now);
                None
            }
            (
                Message::Redirect(Redirect { view })
                | Message::Views(coordinator::Msg::Install(Install { view })),
                _,
            ) if state.view().is_some_and(|own| own.epoch < view.epoch) => {
                self.installed = now + INSTALL_TIME;
                Some(sent)
            }
            _ => Some(sent),
        }
    }

    #[inline]
    fn on_send(&mut self, Envelope { msg, .. }: Envelope<&Message>, now: Duration) {
        match msg {
            Message::Changes(it) => self.source.changes.on_send(it.from, bytes(msg), now),
            Message::Rows(it) => {
                self.source.rows.on_send(it.after.clone(), bytes(msg), now);
                self.next = None;
            }
            _ => {}
        }
    }

    #[inline]
    fn release<'a>(
        &mut self,
        states: &dyn Fn(Id) -> Option<&'a ActorState<S>>,
        _: &impl Network,
        now: Duration,
    ) -> Option<R> {
        if self.next_page_due().is_some_and(|due| due <= now) {
            return self.next.take().map(|it| it.1);
        }
        let ActorState::Replica(state) = states(self.early.receiver()?)? else { return None };
        self.early.release(state)
    }

    fn due(&self) -> Option<Duration> {
        self.next_page_due()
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
            (ActorState::Coordinator(state, _), Timer::Views(coordinator::Timer::Drive)) => {
                ballot_end(id, state, network, set.end)
            }
            // A request that was dropped still shows that the learner lives.
            (_, Timer::Silence) => Some(self.source.heard + (set.end - set.start)),
            _ if set.start < self.installed => None,
            // Without a delay, this timer only continues the deletion of old rows.
            (ActorState::Replica(state), Timer::Learn) if !set.is_empty() => {
                Some(set.start + network.link(state.view.tail()?)?.answer_time(1))
            }
            (ActorState::Replica(state), Timer::Resend) => {
                Some(set.start + acknowledgement_time(id, state, network)?)
            }
            (ActorState::Gateway(state), Timer::Retry(lane)) => {
                Some(self.backoff.postpone((id, lane), set, reply_time(state, lane, network)?, now))
            }
            _ => None,
        }
    }
}

/// Returns how long a replica's uncommitted entries may take to the tail and back.
fn acknowledgement_time<S>(
    id: Id,
    state: &replica::State<S>,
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
fn reply_time<S>(state: &gateway::State<S>, lane: u32, network: &impl Network) -> Option<Duration> {
    let gateway::State { view, lanes, .. } = state;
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
pub(crate) mod tests;
