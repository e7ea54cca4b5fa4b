//! The ring's gossip-based failure detector.
//!
//! Every node runs a *member* actor. It keeps a table of all members, probes one of them at a time,
//! and piggybacks updates of its table on those messages. Its findings are only *hints*: a crash
//! cannot be told from slowness, and tables may differ at any moment. Members [report](Msg::Report)
//! the nodes that are dead or have left to the [`coordinator`](crate::coordinator)s, which decide
//! views. No safety property of the ring depends on a hint being right.
//!
//! The protocol is SWIM (Das, Gupta & Motivala, DSN '02) with two refinements of Lifeguard (Dadgar,
//! Phillips & Currey, DSN-W '18) and an exchange of tables. Heartbeat tables that are gossiped
//! whole (van Renesse, Minsky & Hayden, Middleware '98) are simpler, but their messages grow with
//! the number of members. Here all periodic messages have a bounded size.
//!
//! | message | from → to | purpose |
//! |---|---|---|
//! | [`Ping`](GossipKind::Ping) / [`Ack`](GossipKind::Ack) | member ↔ member | are you alive? |
//! | [`Seek`](GossipKind::Seek) | member → member | indirect probe: ping a member and relay its answer |
//! | [`Compare`](GossipKind::Compare) / [`Same`](GossipKind::Same), [`Rows`](GossipKind::Rows) | member ↔ member | compare one page of two tables |
//! | [`Tell`](GossipKind::Tell) | member → member | missing rows, a suspicion or a refutation |
//! | [`Report`](Msg::Report) | member → local coordinator | dead or departed nodes |
//! | [`Leave`](Msg::Leave) | member → itself, for the operator | leave voluntarily |
//!
//! # Rows and their precedence
//!
//! A row gives a member's status (*alive*, *suspect*, *dead* or *left*) and its **incarnation**
//! number. A higher incarnation wins, and within one incarnation the worse status wins. So:
//!
//! - **The dead stay dead.** A dead member's row stays in the table as a *tombstone*. It overrules
//!   any "alive" of the same incarnation, from a late message or a member that was away. Rows are
//!   never removed. Ids are never reused, so there are no more rows than the cluster file has ever
//!   had nodes.
//! - **A restart is a new incarnation.** The number is saved and incremented before a started
//!   member sends anything, so its row overrules its own tombstone. A member without its store does
//!   not start, because it would reuse a number.
//! - **Only a member raises its own incarnation**: at a start, and when it learns that it is
//!   suspected or declared dead. It then *refutes* that: it saves the next incarnation, and
//!   announces it.
//! - **Leaving is final** for the incarnation, as death is. A member that restarts rejoins in a new
//!   incarnation.
//!
//! # Suspicion
//!
//! 1. In each period, a member pings the next live member in a permutation that differs for each
//!    pass and each prober. So every member is probed by all others within one pass (SWIM, section
//!    4.3).
//! 2. If no answer arrives, it pings again, and asks some others to relay a ping: a lost datagram,
//!    or one bad link, is not a crash. The relays keep no state, since pings and answers name the
//!    original asker.
//! 3. Without an answer in the period, the target becomes *suspect*, and is told so at once and in
//!    each later period. The suspicion spreads by gossip, and each member that learns of it runs
//!    its own countdown.
//! 4. A refutation ends a suspicion. Otherwise the suspect is declared *dead* after a timeout of a
//!    small multiple of log(members) periods, since gossip takes that long to reach everyone. The
//!    timeout starts long, and shrinks with each *further* member that confirms the suspicion. This
//!    works because all probers suspect a crashed member, whereas nobody confirms the suspicions of
//!    a member whose own link is bad. (Lifeguard's suspicion.)
//! 5. Every message carries two rows before anything else, the sender's and what it knows of the
//!    receiver. So a suspect learns of the suspicion from the next member that it talks to.
//!    (Lifeguard's "buddy".)
//!
//! Suspicion timeouts are counted in the local member's probe periods, not in elapsed time. So a
//! process that resumes after a minute's suspension does not declare any member dead.
//!
//! # Spreading and repairing rows
//!
//! Changed rows are piggybacked on messages that are sent anyway: a few per message, the least
//! often sent first, each a multiple of log(members) times. That nearly always reaches all members.
//! An infrequent **exchange** repairs the rest, one page of the table at a time. A member sends the
//! bounds and a digest of its next page. A member with different rows there answers with them, and
//! is sent those that it lacks. Every second exchange is with a *dead* member, if there is one.
//! Otherwise two halves of a ring that have declared each other dead would never reconnect. They
//! should reconnect soon, because the coordinators of each half keep removing the other half's
//! nodes. So a member that knows as many dead members as live ones makes exchanges about as often
//! as probes. A member that has just started compares its whole table at once.
//!
//! # What it costs
//!
//! A member sends one ping a period, and answers one on average; both have a bounded size. An
//! exchange has two or three messages, of bounded size. None of it depends on how many members
//! there are, except for the width of their ids. `xtask/src/measure/gossip.rs` measures that with
//! this actor.
//!
//! # Randomness
//!
//! The only randomness is when a timer fires within its range, which the actor's runtime chooses.
//! The probe order is determined by a hash of the prober, the pass number and the target. So an
//! execution is reproducible and can be model-checked.
//!
//! # Members and nodes
//!
//! The ids here are those of member actors, whereas coordinators deal with nodes. So each row names
//! its member's node, which also makes later members known without a change to any file. A node is
//! gone when all of its members are.
//!
//! # What is left out
//!
//! Protection against forged rows. Lifeguard's third refinement, a member that slows down when it
//! finds itself to be the slow one. Removing the rows of ids that will never come back.

mod exchange;
pub mod msg;
mod obsolete;
mod probe;
mod rumours;
mod table;
mod timeouts;

pub use exchange::Exchange;
pub use msg::{GossipKind, Msg, Number};
pub use probe::{Probe, ProbeCursor};
pub use rumours::Suspicion;
pub use table::{Entry, Rumour, Status, Table};
pub use timeouts::{Timeouts, Timer};

use crate::mechanism::{Intact, Mechanisms, impl_keeps};
use crate::membership::msg::{Gossip, Tell};
use crate::nested::with_some;
use crate::release::Release;
use crate::rule::{Keeps, Rule, Rules};
use crate::store::Store;
use rumours::logarithm;
use serde::{Deserialize, Serialize};
use stateright::actor::{Actor, Id, Out};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::marker::PhantomData;
use std::ops::Bound;

// Aliases for the names used by earlier releases.
pub use self::{GossipKind as Say, MAX_MEMBERS as MOST_MEMBERS, ProbeCursor as Turn};

/// Maximum number of rows piggybacked on a message, besides the sender's and the receiver's.
pub const NEWS: usize = 6;

/// Maximum number of rows in one page of a table exchange.
pub const PART: usize = 32;

/// Maximum number of rows in a table. Further members are ignored.
pub const MAX_MEMBERS: usize = 16_384;

/// The configuration of a failure detector actor. Its state is a [`MemberState`].
#[derive(Clone, Debug)]
pub struct Member<S, M = Intact> {
    node: Id,
    seeds: BTreeMap<Id, Id>,
    coordinator: Option<Id>,
    timeouts: Timeouts,
    mechanisms: M,
    rules: Rules,
    store: PhantomData<S>,
}

impl_keeps!(Member<S, M>);

/// The state of a failure detector.
#[derive(Clone, Debug, Hash, PartialEq)]
pub struct MemberState<S> {
    /// The durable state. Invariant: equal to what was last saved, after every handler.
    pub store: S,
    /// The status of all members, including this one. Invariants: no row is removed or returns to
    /// an older version. This member's own incarnation mirrors [`Key::Own`]. Apart from suspicions
    /// and unchanged seeds, the other rows mirror [`Key::Member`].
    pub table: Table,
    /// This member's incarnation at startup. Invariant: increases with each restart.
    pub start: u64,
    /// Number of probe periods since the start.
    pub round: u64,
    /// The position in the order in which members are probed.
    pub turn: ProbeCursor,
    /// The current period's probe, while it is unanswered.
    pub probe: Option<Probe>,
    /// The countdown until each suspect is declared dead. Invariant: has exactly the members that
    /// are suspect in `table`.
    pub suspicions: BTreeMap<Id, Suspicion>,
    /// The members whose rows are still being spread, with the number of times that each was sent.
    /// Invariant: that number is below the retransmission limit.
    pub rumours: BTreeMap<Id, u32>,
    /// The progress of table comparisons.
    pub exchange: Exchange,
}

/// The keys of a member's store.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Key {
    /// This member's incarnation; holds a [`Row::Own`].
    Own,
    /// Another member's status; holds a [`Row::Member`].
    Member(Id),
}

/// The rows of a member's store.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Row {
    /// This member's incarnation, at [`Key::Own`].
    Own {
        /// The newest incarnation used, or 0 before the first start.
        incarnation: u64,
    },
    /// Another member's status, at [`Key::Member`]. Suspicions are not stored.
    Member(Entry),
}

/// A member's copy-on-write state, as it is passed to handlers.
type Part<'a, S> = Cow<'a, MemberState<S>>;

impl<S: Store<Key, Row>> Member<S> {
    /// Creates the failure detector of `node`. `seeds` maps the initially known members to their
    /// nodes. Failures are reported to `coordinator`, which runs on the same node.
    pub fn new(
        node: Id,
        seeds: BTreeMap<Id, Id>,
        coordinator: Option<Id>,
        timeouts: Timeouts,
    ) -> Self {
        Self::with(node, seeds, coordinator, timeouts, Intact)
    }

    /// Initializes a new store. Call this only once for a store.
    pub fn init(store: &mut S) {
        store.put(Key::Own, Row::Own { incarnation: 0 });
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Member<S, M> {
    /// Creates a member with the given protocol mechanisms enabled. A mutant disables one of them.
    pub fn with(
        node: Id,
        seeds: BTreeMap<Id, Id>,
        coordinator: Option<Id>,
        timeouts: Timeouts,
        mechanisms: M,
    ) -> Self {
        Member {
            node,
            seeds,
            coordinator,
            timeouts,
            mechanisms,
            rules: Rules::default(),
            store: PhantomData,
        }
    }

    /// Starts in the next incarnation. Returns `None` without a store, since the member would then
    /// reuse an incarnation.
    pub fn start(&self, id: Id, storage: Option<S>, out: &mut Out<Self>) -> Option<MemberState<S>> {
        let mut store = storage?;
        let Some(Row::Own { incarnation: before }) = store.get(&Key::Own) else {
            return None;
        };
        let start =
            if self.keeps(Rule::LivesCounted) { before.checked_add(1)? } else { before.max(1) };
        store.put(Key::Own, Row::Own { incarnation: start });
        out.save(store.clone());
        let mut table = Table::default();
        for (member, node) in &self.seeds {
            table.insert(*member, Entry::expected(*node));
        }
        let stored = Bound::Included(&Key::Member(Id::from(0)));
        for row in store.scan(stored, Bound::Unbounded, MAX_MEMBERS) {
            if let (Key::Member(member), Row::Member(entry)) = row {
                table.insert(member, entry);
            }
        }
        table.insert(id, Entry { node: self.node, incarnation: start, status: Status::Alive });
        out.set_timer(Timer::Probe, self.timeouts.first.clone());
        out.set_timer(Timer::Exchange, self.timeouts.join.clone());
        let from = Id::from(0);
        let state = MemberState {
            store,
            table,
            start,
            round: 0,
            turn: ProbeCursor::default(),
            probe: None,
            suspicions: BTreeMap::new(),
            rumours: BTreeMap::new(),
            exchange: Exchange {
                partner: id,
                dead: id,
                is_of_the_dead: false,
                from,
                is_joining: true,
            },
        };
        if !state.table.gone().is_empty() {
            self.report(&state, out);
        }
        Some(state)
    }

    /// Handles a message, unless it has more rows than a correct member sends.
    pub(crate) fn receive(
        &self,
        id: Id,
        state: &mut Part<'_, S>,
        src: Id,
        msg: Msg,
        out: &mut Out<Self>,
    ) {
        match msg {
            Msg::Gossip(Gossip { say, news }) => {
                if news.len() > NEWS + 2 || say.rows().len() > PART {
                    return;
                }
                let refuted =
                    self.learn(id, state, &news, out) | self.learn(id, state, say.rows(), out);
                match say {
                    GossipKind::Ping(ping) => self.on_ping(id, state, src, ping, out),
                    GossipKind::Seek(seek) => self.on_seek(id, state, src, seek, out),
                    GossipKind::Ack(ack) => self.on_ack(id, state, src, ack, out),
                    GossipKind::Compare(compare) => {
                        self.on_compare(id, state, src, compare, out);
                        return; // its answer already carries any refutation
                    }
                    GossipKind::Same(same) => self.on_same(id, state, src, same, out),
                    GossipKind::Rows(rows) => self.on_rows(id, state, src, rows, out),
                    GossipKind::Tell(_) => {}
                }
                if refuted {
                    self.send_gossip(
                        id,
                        state,
                        src,
                        GossipKind::Tell(Tell { rows: Vec::new() }),
                        out,
                    );
                }
            }
            Msg::Leave => self.on_leave(id, state, src, out),
            // Reports are addressed to coordinators, so members ignore them.
            Msg::Report(_) => {}
        }
    }

    /// Marks this member as having left, on the operator's order. It keeps gossiping until its
    /// process ends, so that the others learn of it.
    fn on_leave(&self, id: Id, state: &mut Part<'_, S>, src: Id, out: &mut Out<Self>) {
        let Some(own) = state.table.get(id).copied() else { return };
        if src != id || own.status.is_gone() {
            return;
        }
        state.to_mut().table.insert(id, Entry { status: Status::Left, ..own });
        self.report(state, out);
        for other in self.others(id, state, id, 0) {
            self.send_gossip(id, state, other, GossipKind::Tell(Tell { rows: Vec::new() }), out);
        }
    }

    /// Handles a timer.
    pub(crate) fn timeout(
        &self,
        id: Id,
        state: &mut Part<'_, S>,
        timer: &Timer,
        out: &mut Out<Self>,
    ) {
        match timer {
            Timer::Probe => self.on_probe(id, state, out),
            Timer::Wait => self.on_wait(id, state, out),
            Timer::Exchange => self.on_exchange(id, state, out),
            Timer::Report => self.report(state, out),
        }
    }

    /// Sends a message with the sender's row, the receiver's row, and the least often sent rumours.
    fn send_gossip(
        &self,
        id: Id,
        state: &mut Part<'_, S>,
        dst: Id,
        say: GossipKind,
        out: &mut Out<Self>,
    ) {
        let row = |member| {
            let entry = state.table.get(member);
            entry.map(|entry| Rumour { member, entry: *entry })
        };
        let mut news: Vec<_> =
            [row(id), row(dst).filter(|_| dst != id)].into_iter().flatten().collect();
        if !state.rumours.is_empty() {
            let enough = (self.timeouts.retell * logarithm(state.table.len())).max(1);
            news.extend(state.to_mut().take_rumours(dst, enough));
        }
        out.send(dst, Msg::Gossip(Gossip { say, news }));
    }
}

impl<S: Store<Key, Row>> MemberState<S> {
    /// Returns the members that are not known to be gone, including suspects and this one.
    pub fn alive(&self) -> impl Iterator<Item = Id> {
        self.table.alive()
    }

    /// Returns the nodes whose members are all dead or have left.
    pub fn gone(&self) -> BTreeSet<Id> {
        self.table.gone()
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Release for Member<S, M> {}

impl<S: Store<Key, Row>, M: Mechanisms> Actor for Member<S, M> {
    type Msg = Msg;
    type Timer = Timer;
    /// The state is `None` if the member has no store, and so refuses to run.
    type State = Option<MemberState<S>>;
    type Storage = S;
    type Random = ();

    fn on_start(&self, id: Id, storage: &Option<S>, out: &mut Out<Self>) -> Self::State {
        self.start(id, storage.clone(), out)
    }

    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<'_, Self::State>,
        src: Id,
        msg: Msg,
        out: &mut Out<Self>,
    ) {
        with_some(state, |part| self.receive(id, part, src, msg, out));
    }

    fn on_timeout(
        &self,
        id: Id,
        state: &mut Cow<'_, Self::State>,
        timer: &Timer,
        out: &mut Out<Self>,
    ) {
        with_some(state, |part| self.timeout(id, part, timer, out));
    }

    fn name(&self) -> String {
        "member".to_string()
    }
}

#[cfg(test)]
mod tests;
