//! Anti-entropy: two members occasionally compare one page of their tables.

use super::{Entry, GossipKind, Key, Member, MemberState, PART, Part, Row, Status, Timer, table};
use crate::mechanism::Mechanisms;
use crate::membership::msg::{Compare, Rows, Same, Tell};
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::collections::BTreeMap;

/// A member's progress in comparing its table with those of others.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub struct Exchange {
    /// The live member that was most recently chosen for a table comparison.
    pub partner: Id,
    /// The dead member that was most recently chosen for a table comparison.
    pub dead: Id,
    /// Whether the next comparison is with a dead member.
    pub is_of_the_dead: bool,
    /// The first member id of the next page to compare. While `is_joining`, it advances only when a
    /// comparison is answered.
    pub from: Id,
    /// Whether the member is still making its first pass over the table after startup.
    pub is_joining: bool,
}

impl<S: Store<Key, Row>, M: Mechanisms> Member<S, M> {
    /// Compares a page's digest with the local table, and sends the local rows if they differ.
    pub(super) fn on_compare(
        &self,
        id: Id,
        state: &mut Part<'_, S>,
        src: Id,
        Compare { start, from, until, digest }: Compare,
        out: &mut Out<Self>,
    ) {
        let (rows, end) = state.table.part(from, until, PART);
        let is_same = end == until && table::digest(&rows) == digest;
        let say = if is_same {
            GossipKind::Same(Same { start, until })
        } else {
            GossipKind::Rows(Rows { start, from, until: end, rows })
        };
        self.send_gossip(id, state, src, say, out);
    }

    /// Handles the answer that a page is the same in both tables.
    pub(super) fn on_same(
        &self,
        id: Id,
        state: &mut Part<'_, S>,
        src: Id,
        same: Same,
        out: &mut Out<Self>,
    ) {
        self.go_on(id, state, src, same, out);
    }

    /// Sends the partner the rows that its page lacks. The caller has already merged that page.
    pub(super) fn on_rows(
        &self,
        id: Id,
        state: &mut Part<'_, S>,
        src: Id,
        Rows { start, from, until, rows }: Rows,
        out: &mut Out<Self>,
    ) {
        if start != state.start {
            return; // an answer from before a restart
        }
        let shown: BTreeMap<Id, Entry> = rows.iter().map(|row| (row.member, row.entry)).collect();
        let (mut lacking, _) = state.table.part(from, until, 2 * PART);
        lacking.retain(|row| {
            shown.get(&row.member).is_none_or(|shown| shown.version() < row.entry.version())
        });
        lacking.truncate(PART);
        if !lacking.is_empty() {
            self.send_gossip(id, state, src, GossipKind::Tell(Tell { rows: lacking }), out);
        }
        self.go_on(id, state, src, Same { start, until }, out);
    }

    /// Starts the comparison of the next page with the next partner.
    pub(super) fn on_exchange(&self, id: Id, state: &mut Part<'_, S>, out: &mut Out<Self>) {
        let Exchange { is_joining, .. } = state.exchange;
        let is_urgent = is_joining || state.may_be_split_off();
        let pause = if is_urgent { &self.timeouts.join } else { &self.timeouts.exchange };
        out.set_timer(Timer::Exchange, pause.clone());
        let Some(partner) = self.next_partner(id, state) else { return };
        let until = self.compare(id, state, partner, state.exchange.from, out);
        if !is_joining {
            state.to_mut().exchange.from = until.unwrap_or_default();
        }
    }

    /// Compares the next page immediately, during the first pass over the table after startup. If
    /// no answer arrives, the timer retries that page with another member.
    fn go_on(
        &self,
        id: Id,
        state: &mut Part<'_, S>,
        src: Id,
        Same { start, until }: Same,
        out: &mut Out<Self>,
    ) {
        let Exchange { from, is_joining, .. } = state.exchange;
        if start != state.start || !is_joining || until.is_some_and(|next| next <= from) {
            return;
        }
        state.to_mut().exchange.from = until.unwrap_or_default();
        match until {
            Some(next) => {
                self.compare(id, state, src, next, out);
            }
            None => state.to_mut().exchange.is_joining = false,
        }
    }

    /// Sends the bounds and the digest of the page that begins at `from`, and returns its end.
    fn compare(
        &self,
        id: Id,
        state: &mut Part<'_, S>,
        dst: Id,
        from: Id,
        out: &mut Out<Self>,
    ) -> Option<Id> {
        let (rows, until) = state.table.part(from, None, PART);
        let (start, digest) = (state.start, table::digest(&rows));
        self.send_gossip(
            id,
            state,
            dst,
            GossipKind::Compare(Compare { start, from, until, digest }),
            out,
        );
        until
    }

    /// Chooses the next partner round-robin, alternating between live and dead members.
    fn next_partner(&self, id: Id, state: &mut Part<'_, S>) -> Option<Id> {
        let Exchange { partner, dead, is_of_the_dead, .. } = state.exchange;
        let next = |after, status_fits: fn(Status) -> bool| {
            let fits = |(member, entry): &(Id, &Entry)| *member != id && status_fits(entry.status);
            state.table.from(after).find(fits).map(|(member, _)| member)
        };
        let seeks_dead = self.keeps(Rule::DeadSought);
        let of_dead = next(dead, |status| status == Status::Dead).filter(|_| seeks_dead);
        let of_alive = next(partner, |status| !status.is_gone());
        let (next, is_dead) = match (of_alive, of_dead) {
            (_, Some(next)) if is_of_the_dead => (next, true),
            (Some(next), _) => (next, false),
            (None, Some(next)) => (next, true),
            (None, None) => return None,
        };
        let exchange = &mut state.to_mut().exchange;
        *(if is_dead { &mut exchange.dead } else { &mut exchange.partner }) = next;
        exchange.is_of_the_dead = !is_dead && of_dead.is_some();
        Some(next)
    }
}

impl<S> MemberState<S> {
    /// Returns whether as many members are dead as alive. That holds on one side of any split.
    pub(super) fn may_be_split_off(&self) -> bool {
        let dead = self.table.iter().filter(|(_, entry)| entry.status == Status::Dead);
        dead.count() >= self.table.alive().count()
    }
}
