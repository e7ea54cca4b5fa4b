//! Finds the members that a gateway can reach.
//!
//! Coordinators judge only their own links, so no view change mends a cut between another node and
//! the head. A gateway that has to retry therefore pings the members. While the head does not
//! answer, writes go to the first member that does, which relays them. While the tail does not
//! answer, reads go to the last member that does. An operation keeps its id on either path, so a
//! wrong guess costs only time.

use super::{Gateway, State};
use crate::chain::msg::Ping;
use crate::chain::wire::PARTIAL_FAILURES;
use crate::chain::{Actor, Key, Message, Row};
use crate::mechanism::Mechanisms;
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// Number of unanswered pings from which a member counts as unreachable. The second may follow the
/// first at once, so only the third shows that a whole interval has passed.
const UNREACHABLE: u8 = 3;

/// What a gateway knows of its links to the members.
#[derive(Clone, Debug, Hash, PartialEq)]
pub(crate) struct Reach {
    /// The feature level that the gateway was last told of.
    pub(super) level: u32,
    /// The number of pings since its last answer, for each member that owes one.
    unanswered: BTreeMap<Id, u8>,
}

impl Reach {
    pub(crate) fn at_level(level: u32) -> Self {
        Reach { level, unanswered: BTreeMap::new() }
    }

    pub(super) fn awaits(&self, member: Id) -> bool {
        self.unanswered.contains_key(&member)
    }

    pub(super) fn on_pong(&mut self, member: Id) {
        self.unanswered.remove(&member);
    }

    pub(super) fn keep_only(&mut self, members: &[Id]) {
        self.unanswered.retain(|member, _| members.contains(member));
    }

    fn reaches(&self, member: Id) -> bool {
        self.unanswered.get(&member) != Some(&UNREACHABLE)
    }
}

impl<S> State<S> {
    /// Returns the reachable member that is nearest to the head, or else the head.
    pub(super) fn first_reachable(&self) -> Option<Id> {
        self.view.chain.iter().copied().find(|it| self.reach.reaches(*it)).or(self.view.head())
    }

    /// Returns the reachable member that is nearest to the tail, or else the tail.
    pub(super) fn last_reachable(&self) -> Option<Id> {
        self.view.chain.iter().copied().rfind(|it| self.reach.reaches(*it)).or(self.view.tail())
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Gateway<S, M> {
    /// Pings the members that owe no answer yet. Without coordinators no timer would repeat a ping.
    pub(super) fn ping_members(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        out: &mut Out<Actor<S, M>>,
    ) {
        if state.reach.level < PARTIAL_FAILURES
            || state.view.coordinators.is_empty()
            || !self.keeps(Rule::MembersPinged)
        {
            return;
        }
        let State { view, reach, .. } = state.to_mut();
        for &target in &view.chain {
            if !reach.awaits(target) {
                reach.unanswered.insert(target, 1);
                out.send(target, Message::Ping(Ping { origin: id, target }));
            }
        }
    }

    /// Repeats the unanswered pings, so that the gateway also notices when a link is mended.
    pub(super) fn ping_again(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        out: &mut Out<Actor<S, M>>,
    ) {
        if state.reach.unanswered.is_empty() {
            return;
        }
        for (&target, pings) in &mut state.to_mut().reach.unanswered {
            *pings = UNREACHABLE.min(*pings + 1);
            out.send(target, Message::Ping(Ping { origin: id, target }));
        }
    }
}

#[cfg(test)]
mod tests;
