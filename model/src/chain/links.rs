//! Lets a coordinator tell a fault of its own node from a fault of a member.
//!
//! One coordinator can get any member removed that it does not hear, and keep it out. That is right
//! for one cut link, but a coordinator with many would remove the healthy members. So it also pings
//! a silent member through the other coordinators, as in SWIM (Das, Gupta & Motivala, DSN '02).
//!
//! - A link is **cut** if only those indirect pings are answered, by a member with a lease. The
//!   member then gets one more timeout, in which further cut links can show.
//! - A link is **lossy** if it loses most heartbeats, as their numbers show. The coordinator
//!   ignores the others too, so that the member is removed and does not slow every write down.
//! - A coordinator is **badly connected** if two of its links are cut, or if one is lossy and none
//!   is sound. It suspects none of those replicas, and lets them rejoin. It ignores the replica on
//!   its own node instead.
//!
//! No replica is ignored that the chain needs for `min-copies`. These rules only drop messages,
//! postpone timers and withdraw suspicions. No vote or grant depends on them, so the argument in
//! [`coordinator`] holds as it is.

use super::msg::{Ping, Pong};
use super::wire::PARTIAL_FAILURES;
use super::{Key, Message, Nested, Report, Row, View};
use crate::coordinator::msg::Heartbeat;
use crate::coordinator::{self, Coordinator, StateOf, Timer, View as _};
use crate::mechanism::Mechanisms;
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// Number of suspicion timeouts after which a link no longer counts as cut, unless another indirect
/// ping is answered.
const CUT_TIMEOUTS: u32 = 3;

/// By how many the lost heartbeats must outnumber the others, for a link to be lossy.
const LOSSY: u64 = 8;

/// The same for a link that is not sound. Links with equal losses do not turn lossy all at once.
const UNSOUND: u64 = 3;

/// The most lost heartbeats that one gap counts as, so that one outage makes no link lossy.
const MAX_GAP: u64 = 4;

type State<S> = StateOf<View, Nested<S>>;

/// The two parts of a coordinator's state.
pub(super) type Parts<'a, 'b, S> = (&'a mut Cow<'b, State<S>>, &'a mut Cow<'b, Links>);

/// What a chain's coordinator knows of its links to the replicas. It is not saved.
#[derive(Clone, Debug, Hash, PartialEq)]
pub struct Links {
    /// The feature level that the coordinator was last told of.
    level: u32,
    replicas: BTreeMap<Id, Link>,
}

#[derive(Clone, Debug, Default, Hash, PartialEq)]
struct Link {
    /// The boot counter and the number of the newest heartbeat.
    newest: (u32, u64),
    /// The excess of lost heartbeats over the others, up to twice [`LOSSY`].
    losses: u64,
    contact: Contact,
}

#[derive(Clone, Copy, Debug, Default, Hash, PartialEq)]
enum Contact {
    #[default]
    Direct,
    /// The replica has been silent for a timeout, and may be dead.
    Silent,
    /// The replica answers only indirectly. That finding lasts for this many timeouts.
    Cut(u32),
}

/// The commands of one step.
pub(super) struct Output<S: Store<Key, Row>, M: Mechanisms> {
    pub views: Out<Coordinator<View, Nested<S>, M>>,
    pub pings: Vec<(Id, Message)>,
}

impl Link {
    fn count(&mut self, &Heartbeat { boot, n, .. }: &Heartbeat) {
        if (boot, n) > self.newest {
            let gap = if boot == self.newest.0 { n - self.newest.1 - 1 } else { 0 };
            self.losses = (self.losses + gap.min(MAX_GAP)).saturating_sub(1).min(2 * LOSSY);
            self.newest = (boot, n);
        }
    }

    /// Lets the findings age by one timeout, so that none outlasts a dead replica for long.
    fn on_timeout(&mut self) {
        self.losses = self.losses * 3 / 4;
        self.contact = match self.contact {
            Contact::Cut(left @ 2..) => Contact::Cut(left - 1),
            _ => Contact::Silent,
        };
    }

    fn is_lossy(&self) -> bool {
        self.losses >= LOSSY
    }

    fn is_cut(&self) -> bool {
        matches!(self.contact, Contact::Cut(_))
    }
}

impl Links {
    pub(crate) fn at_level(level: u32) -> Self {
        Links { level, replicas: BTreeMap::new() }
    }

    /// Returns whether the feature level lets the coordinator judge its links.
    pub(super) fn are_judged(&self) -> bool {
        self.level >= PARTIAL_FAILURES
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Coordinator<View, Nested<S>, M> {
    /// Handles any message for a chain's coordinator.
    pub(super) fn on_chain_msg(
        &self,
        id: Id,
        (state, links): Parts<'_, '_, S>,
        src: Id,
        msg: Message,
        out: &mut Output<S, M>,
    ) {
        let msg = match msg {
            Message::Views(msg) => msg,
            Message::JoinIfNeeded(epoch) if epoch == state.decided.epoch => {
                if self.ignores_own(state, links, src) {
                    return;
                } else if self.can_spare(state, src) {
                    // It is heard, so it is no longer missed.
                    note_contact(links, src, Contact::Direct);
                    self.has_to_wait(id, state.to_mut(), src, &mut out.views);
                    return;
                }
                coordinator::Msg::Report(Report::Join)
            }
            Message::Pong(pong) if pong.origin == id => {
                return self.on_pong(id, (state, links), src, pong, out);
            }
            Message::Level(level) if level > links.level => return links.to_mut().level = level,
            other => return out.pings.extend(forwarded(&state.decided, src, other)),
        };
        if !links.are_judged() || self.heeds_replica(id, (state, links), src, &msg, out) {
            self.receive(id, state, src, msg, &mut out.views);
        }
    }

    /// Handles a timer. Before it suspects a replica, the coordinator tests its link.
    pub(super) fn on_chain_timeout(
        &self,
        id: Id,
        (state, links): Parts<'_, '_, S>,
        timer: Timer,
        out: &mut Output<S, M>,
    ) {
        if let Timer::Suspect(target) = timer
            && links.are_judged()
            && Some(target) != self.beside
            && self.keeps(Rule::LinksTested)
        {
            let view = &state.decided;
            let link = links.to_mut().replicas.entry(target).or_default();
            link.on_timeout();
            if link.is_cut() || view.chain.contains(&target) {
                let others = view.coordinators.iter().copied().filter(|other| *other != id);
                let ping = Message::Ping(Ping { origin: id, target });
                out.pings.extend([target].into_iter().chain(others).map(|to| (to, ping.clone())));
            }
            if self.of_bad_connection(view, links).contains(&target) {
                return self.wait_for(id, state, target, out);
            }
        }
        self.timeout(id, state, &timer, &mut out.views);
    }

    /// Notes a replica's heartbeat or request to join. Returns whether the message should count.
    fn heeds_replica(
        &self,
        id: Id,
        (state, links): Parts<'_, '_, S>,
        src: Id,
        msg: &coordinator::MsgOf<View>,
        out: &mut Output<S, M>,
    ) -> bool {
        let heartbeat = match msg {
            coordinator::Msg::Heartbeat(it) if state.decided.members().contains(&src) => Some(it),
            coordinator::Msg::Report(Report::Join) => None,
            _ => return true,
        };
        let Some(heartbeat) = heartbeat.filter(|_| Some(src) != self.beside) else {
            note_contact(links, src, Contact::Direct);
            return !self.ignores_own(state, links, src);
        };
        let link = links.to_mut().replicas.entry(src).or_default();
        link.count(heartbeat);
        link.contact = Contact::Direct;
        // A learner's heartbeats must count, or its next removal would not delay its return.
        let is_ignored = link.is_lossy()
            && !self.excuse_others(id, state, links, out).contains(&src)
            && state.decided.chain.contains(&src)
            && self.can_spare(state, src);
        !is_ignored
    }

    /// Returns whether a replica is on this coordinator's node, and should be out of the chain.
    fn ignores_own(&self, state: &State<S>, links: &Links, replica: Id) -> bool {
        Some(replica) == self.beside
            && !self.of_bad_connection(&state.decided, links).is_empty()
            && self.can_spare(state, replica)
    }

    /// Handles the answer to one of this coordinator's pings.
    fn on_pong(
        &self,
        id: Id,
        (state, links): Parts<'_, '_, S>,
        src: Id,
        Pong { target, has_lease, .. }: Pong,
        out: &mut Output<S, M>,
    ) {
        if src == target {
            return note_contact(links, target, Contact::Direct);
        }
        let Some(link) = links.replicas.get(&target) else { return };
        match link.contact {
            Contact::Silent if has_lease && !link.is_lossy() => self.excuse(id, state, target, out),
            // A replica that was removed for this link cannot have a lease.
            Contact::Cut(_) if has_lease || !state.decided.chain.contains(&target) => {}
            _ => return,
        }
        note_contact(links, target, Contact::Cut(CUT_TIMEOUTS));
        self.excuse_others(id, state, links, out);
    }

    /// Lists the replicas whose silence is due to this node's bad connection, if it has one.
    fn of_bad_connection(&self, view: &View, links: &Links) -> Vec<Id> {
        let is_other =
            |(id, _): &(&Id, &Link)| view.chain.contains(id) && Some(**id) != self.beside;
        let others = || links.replicas.iter().filter(is_other).map(|(_, link)| link);
        let has_losses = others().any(Link::is_lossy)
            && others().count() > 1
            && others().all(|link| link.losses >= UNSOUND || link.contact != Contact::Direct);
        let is_bad = |it: &(&Id, &Link)| {
            it.1.is_cut() || has_losses && is_other(it) && it.1.losses >= UNSOUND
        };
        let bad = Vec::from_iter(links.replicas.iter().filter(is_bad).map(|(id, _)| *id));
        if has_losses || bad.len() > 1 { bad } else { Vec::new() }
    }

    /// Withdraws the suspicions that are due to this node's bad connection. Returns the replicas
    /// that it affects.
    fn excuse_others(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        links: &Links,
        out: &mut Output<S, M>,
    ) -> Vec<Id> {
        let affected = self.of_bad_connection(&state.decided, links);
        affected.iter().for_each(|replica| self.excuse(id, state, *replica, out));
        affected
    }

    /// Withdraws the suspicion of a replica, if there is one, and gives it another timeout.
    fn excuse(&self, id: Id, state: &mut Cow<'_, State<S>>, replica: Id, out: &mut Output<S, M>) {
        if state.suspects.contains(&replica) {
            state.to_mut().suspects.remove(&replica);
            self.wait_for(id, state, replica, out);
        }
    }

    fn wait_for(&self, id: Id, state: &State<S>, replica: Id, out: &mut Output<S, M>) {
        let timeout = self.suspect(&state.decided, id, replica, state.doubt.level);
        out.views.set_timer(Timer::Suspect(replica), timeout);
    }

    /// Returns whether the other members that are not suspected suffice for `min-copies`.
    fn can_spare(&self, state: &State<S>, replica: Id) -> bool {
        let is_other = |it: &&Id| **it != replica && !state.suspects.contains(it);
        let others = state.decided.chain.iter().filter(is_other).count();
        others >= state.decided.enough(self.copies_bound()).max(1)
    }
}

/// Changes what is known of a replica's link, unless nothing is known of it.
fn note_contact(links: &mut Cow<'_, Links>, replica: Id, contact: Contact) {
    if links.replicas.get(&replica).is_some_and(|link| link.contact != contact) {
        links.to_mut().replicas.entry(replica).or_default().contact = contact;
    }
}

/// Returns the next hop of another coordinator's ping, or of the answer to it.
fn forwarded(view: &View, src: Id, msg: Message) -> Option<(Id, Message)> {
    let (origin, next) = match msg {
        Message::Ping(Ping { origin, target }) if src == origin => (origin, target),
        Message::Pong(Pong { origin, target, .. }) if src == target => (origin, origin),
        _ => return None,
    };
    view.coordinators.contains(&origin).then_some((next, msg))
}

#[cfg(test)]
mod tests;
