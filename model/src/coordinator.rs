//! The coordinators, which decide the sequence of views. One, three or five of them form the
//! "master" of chain replication.
//!
//! A *view* says which actors serve in an *epoch*, and in which role. Coordinators decide one view
//! per epoch, each by one instance of Paxos (Lamport, "Paxos Made Simple", 2001), whose acceptors
//! are the coordinators of the previous view. They also receive the members' heartbeats, and so
//! suspect those that fall silent; and they grant *leases*, the right to answer reads. They are
//! independent of the replication protocol: the [`View`] trait says which views may follow, and
//! which to propose.
//!
//! | message | from → to | purpose |
//! |---|---|---|
//! | [`Heartbeat`](Msg::Heartbeat) / [`Lease`](Msg::Lease) | member ↔ coordinator | liveness, and the epoch that the member has installed; the right to answer reads |
//! | [`Ask`](Msg::Ask) / [`Install`](Msg::Install) | any actor → coordinator; coordinator → any actor | the newest decided view |
//! | [`Report`](Msg::Report) | member → coordinator | information for choosing the next view |
//! | [`Prepare`](Msg::Prepare) / [`Promise`](Msg::Promise) | proposer ↔ acceptor | Paxos, phase 1 |
//! | [`Accept`](Msg::Accept) / [`Accepted`](Msg::Accepted) | proposer ↔ acceptor | Paxos, phase 2 |
//! | [`Unheard`](Msg::Unheard) | coordinator → coordinator | a member that was left out is still silent |
//!
//! # One view per epoch
//!
//! - **Acceptors work on one epoch**, the one after the newest view that they know to be decided. A
//!   `Prepare` for epoch e+1 carries the decided view e: an acceptor that did not know it installs
//!   it, and only then drops its promise and vote of epoch e. An acceptor that knows e+1 to be
//!   decided answers with that view, and never promises. So a proposer that missed an epoch learns
//!   its view, and cannot decide it a second time with acceptors that have dropped their votes.
//! - **Ballots are never reused.** A proposer is an acceptor too. It promises its own ballot,
//!   durably, before it asks any other acceptor, and each new ballot is above all ballots that it
//!   has promised: so a restart cannot propose two views with one ballot, and needs no counter of
//!   its own.
//! - **Refusals are silent.** A proposer that makes no progress begins a higher ballot after a
//!   random wait, and the other proposers see each attempt, so ballots converge. A new ballot
//!   serves as the retry. Only an `Accept` is retransmitted, once that wait has grown long.
//! - **An undecided vote is finished.** An acceptor that has voted and hears of no decision for a
//!   while starts a ballot itself: the proposer may have died between the votes and the
//!   announcement.
//! - **A lost announcement repairs itself**: heartbeats carry the member's epoch, and a coordinator
//!   answers an outdated epoch with its view. An actor that sends no heartbeats polls for views.
//!
//! # Leases
//!
//! A lease lets a member answer reads without asking another actor, because no view removes it
//! while the lease is valid. (Gray & Cheriton, "Leases", SOSP '89.) The member sends a numbered
//! heartbeat; a coordinator that knows the member to be in the newest view answers with a grant of
//! the same number; grants of a majority for *one* heartbeat are a lease, which the member times
//! from when it *sent* that heartbeat, and which expires well before any granter's own timer for
//! the same grant ends.
//!
//! Voting on a member's removal is tied to the expiry of its grants:
//!
//! - an acceptor refuses to vote for a view that leaves a member out while a grant of its own to
//!   that member may be live;
//! - once it has voted for such a view, it grants the member nothing: the vote is durable, so this
//!   holds across restarts;
//! - once it is asked to vote for such a view, it grants the member nothing either. Otherwise a
//!   live member's grants would never end, while others may have voted already, so that no other
//!   view can be decided. This is needed only for liveness, so it is not saved, and ends when no
//!   proposer asks again. It applies to *each* proposed view: if only the newest counted, no grant
//!   would end while two proposers each remove a member that the other still hears;
//! - a sole coordinator is never asked, so it withholds its grants when it proposes to remove a
//!   member that it still hears, such as one behind a cut link. So does a proposer whose ballot has
//!   backed off, once another coordinator has voted;
//! - a coordinator that starts assumes that it granted every member a lease at that moment;
//! - a coordinator that is behind grants nothing to a member that knows a newer view. While
//!   catching up it may install a view without that member, and would then forget the grant.
//!
//! The majority that granted a lease and the majority that voted for a removal share a coordinator,
//! whose grant had expired when it voted: *if a member holds a lease, then it is in every view from
//! the one that it has installed to the newest decided one*. That invariant is all that reads need.
//! It mentions no particular epoch, so a lease outlives the installation of a view, and reads do
//! not pause when another member is removed. For that, grants are remembered across epochs, and
//! each answers only its own heartbeat: a member's heartbeat numbers are unique between restarts,
//! and `boot` counts its starts durably.
//!
//! The only timing assumption is bounded clock *drift*: the member's timer, which starts earlier
//! and is shorter, expires before the granting coordinator's timer.
//!
//! # Copies
//!
//! A coordinator neither proposes nor votes for a view that removes members and leaves fewer than
//! its `min-copies` ([`View::keeps`]), whatever it suspects. Absent members may return with their
//! disks, and a view without them would put acknowledged writes on too few disks. An operator who
//! knows that they are lost can force their removal, and that view then says how many members
//! suffice. Each coordinator has its own setting. A majority prevails, and no disagreement makes a
//! lease unsafe.
//!
//! A vote cannot be withdrawn within its epoch, and a proposer that finds it has to propose it
//! again. So a coordinator whose `min-copies` is below the [value assumed for the
//! others](Coordinator::usual) could block all view changes, by voting for a view that the others
//! refuse. For such a view, and for a re-bootstrap, a proposer therefore votes *last*, when only
//! its own vote is missing from a majority. A misconfigured coordinator then fails to get its
//! proposal decided, but blocks no other proposer. (Two such coordinators of five can still block
//! views while two of the other three are down, since one of them has to vote first. That is safe,
//! and ends when one returns. Nodes report differences between their cluster files.)
//!
//! # Suspicion
//!
//! A false suspicion is safe, but leaves the chain one replica short until a new copy is made. So
//! views should change for members that are dead, not for slow ones (after Dadgar, Phillips &
//! Currey, "Lifeguard", 2018):
//!
//! - **A false suspicion doubles the timeout**, up to [eight times](Timeouts::doublings) its
//!   length. A suspicion was false if the member is heard again *without having restarted*. The
//!   timeout shrinks again, step by step, while heartbeats arrive in time.
//! - **When most members are suspected at once**, a coordinator waits for another suspicion timeout
//!   before it proposes: probably it was stalled itself. A process that was paused finds all its
//!   timers expired before it reads a message. A member whose heartbeat arrives during that wait is
//!   no longer suspected.
//!
//! # Rejoining
//!
//! A single coordinator can get a member removed, because the others stop granting it leases when a
//! proposer keeps asking. So if the link between two nodes stays down, one of the two is removed.
//! The other coordinators still hear from it, so it would be readmitted and removed again
//! endlessly. Therefore a removed member stays out until *every live coordinator* hears from it. As
//! a result every member can reach every coordinator, unless that coordinator's own node is badly
//! connected (see `chain/links.rs`). Other links are not judged.
//!
//! - **A removed member is *missed*** until it sends a report. A coordinator that gets none within
//!   the suspicion timeout tells the others [repeatedly](Msg::Unheard). Each notice counts once,
//!   and only if its sender has the newest view.
//! - **A missed member has to wait.** A coordinator that gets such a notice ignores [some of the
//!   member's reports](Timeouts::pause). So a coordinator that has died or is cut off keeps a node
//!   out for about a second at most, and for less once the member on its own node is suspected.
//! - **Only one of the two nodes is removed.** The coordinator on the removed node does not hear
//!   the other node's member either. But a third coordinator relays that node's notices, which
//!   shows that the node is alive, and ends the suspicion. If both were removed anyway, the one
//!   with the lower id rejoins, and the other waits.
//! - **A needed member does not wait.** A coordinator that hears fewer members than `min-copies`
//!   sends no notices.
//! - **A learner needs a source.** A coordinator proposes one only while it hears a member. After a
//!   start, or a time as a standby, it has heard none. If the members are lost, the data that a
//!   learner deletes may be the only copy left.
//!
//! These rules affect only proposals, never votes: a vote for a view that the others refuse could
//! not be withdrawn (see *Copies*).
//!
//! # Giving up
//!
//! If so configured, the coordinators force-remove (*give up*) failed nodes after a delay, when
//! some data has no majority without them. Data that only those nodes had is lost. An isolated
//! coordinator would consider all other nodes failed. So each coordinator tells the others which
//! nodes it would remove, and withdraws that consent when all data is available again. The removal
//! needs the consent of a majority of the coordinators. A coordinator without this setting never
//! consents.
//!
//! # Changing the coordinators
//!
//! A view names the acceptors of the next epoch, so the set changes by consensus like everything
//! else (Lamport, "Paxos Made Simple", section 3, with α = 1). On an operator's
//! [request](View::request), [reconfigurable](Coordinator::reconfigurable) coordinators decide a
//! view that adds, removes or replaces one of them, and changes nothing else. A coordinator that
//! its newest view does not name is a *standby*: it follows views, answers queries for them, and
//! proposes nothing. A coordinator that lost its disk must not come back under the same `Id`.
//!
//! A majority of the old coordinators need not intersect a majority of the new ones, so leases need
//! more rules:
//!
//! - a coordinator that has voted for a change grants nothing until the epoch is decided;
//! - a coordinator grants nothing for a heartbeat of an older epoch than its own;
//! - a member that installs a view with other coordinators forgets the heartbeats that still wait
//!   for grants, and keeps the lease that it holds;
//! - a coordinator that installs such a view, or skips an epoch, assumes that it granted every
//!   member a lease at that moment.
//!
//! The first three rules ensure that every lease from the old coordinators began before the change
//! was decided. The last rule makes the new coordinators wait for those leases to expire before
//! they remove a member. Reads continue meanwhile.

mod backoff;
mod bounds;
mod changes;
mod consensus;
mod leases;
pub mod msg;
pub(crate) mod mutants;
mod obsolete;
mod suspicion;
mod timeouts;
mod view;

pub use changes::{RECOVERY_GAP, changed, recovered};
pub use consensus::Proposal;
pub use msg::{Ballot, Msg, MsgOf};
pub use suspicion::SuspicionBackoff;
pub use timeouts::{RATES, Timeouts, Timer};
pub use view::View;
#[doc(hidden)]
pub use view::Zones;

use crate::mechanism::{Intact, Mechanisms, impl_keeps};
use crate::nested::with_some;
use crate::release::Release;
use crate::rule::{Keeps, Rule, Rules};
use crate::store::Store;
use bounds::is_believable;
use serde::{Deserialize, Serialize};
use stateright::actor::{Actor, Id, Out};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::marker::PhantomData;

// An alias for the name used by earlier releases.
pub use self::SuspicionBackoff as Doubt;

/// The configuration of a coordinator actor. Its state is a [`CoordinatorState`].
#[derive(Clone, Debug)]
pub struct Coordinator<V, S, M = Intact> {
    followers: Vec<Id>,
    timeouts: Timeouts,
    copies: usize,
    usual: usize,
    pub(crate) beside: Option<Id>,
    /// The feature level with which a chain's coordinator starts.
    pub(crate) level: u32,
    is_reconfigurable: bool,
    zones: Zones,
    mechanisms: M,
    rules: Rules,
    types: PhantomData<(V, S)>,
}

impl_keeps!(Coordinator<V, S, M>);

/// The state of a coordinator.
#[derive(Clone, Debug, Hash, PartialEq)]
pub struct CoordinatorState<V, R, S> {
    /// The durable state. Invariant: equal to what was last saved, after every handler.
    pub store: S,
    /// The newest view known to be decided. Mirrors [`Key::Decided`]. Invariant: its epoch never
    /// decreases.
    pub decided: V,
    /// The highest ballot promised for the epoch after `decided`. Mirrors [`Key::Vote`]. Invariant:
    /// never decreases within an epoch.
    pub promised: Option<Ballot>,
    /// The newest vote for the epoch after `decided`. Mirrors [`Key::Vote`]. Invariants: its ballot
    /// is not above `promised`, and a member that its view removes gets no grants.
    pub accepted: Option<(Ballot, V)>,
    /// This coordinator's own proposal in progress, if any.
    pub proposal: Option<Proposal<V>>,
    /// The members whose heartbeats are overdue.
    pub suspects: BTreeSet<Id>,
    /// Each sender's newest report that is still relevant to the next view.
    pub reports: BTreeMap<Id, R>,
    /// The rejoin backoff of each node: its number of consecutive failed attempts, and the number
    /// of its messages that are still awaited. Those are requests to join while it is outside the
    /// view, and heartbeats until its failures are forgotten while it is a member.
    pub failed: BTreeMap<Id, (u32, u32)>,
    /// For each removed member that some coordinator cannot hear from: that coordinator, and the
    /// number of the member's join requests ignored since the coordinator's last `Unheard` notice.
    /// Empty if [`Timeouts::pause`] is zero.
    pub unheard: BTreeMap<Id, (Id, u32)>,
    /// The newest [`Unheard`](Msg::Unheard) notice of each coordinator, including this one, to
    /// recognize duplicates. It is not saved, because a restarted coordinator sends notices only
    /// from a later epoch on.
    pub said: BTreeMap<Id, msg::Unheard>,
    /// The boot counter and the sequence number of each member's newest heartbeat.
    pub heard: BTreeMap<Id, (u32, u64)>,
    /// The members that were granted a lease, or are assumed to have been. The value is true until
    /// the timer of the newest grant has fired.
    pub leases: BTreeMap<Id, bool>,
    /// Proposed views that this coordinator cannot vote for until its lease grants expire. They are
    /// kept while proposers keep retrying. A member that any of these views removes gets no new
    /// grants. Otherwise a live member's grants would never expire, while other coordinators' votes
    /// may already rule out every other view.
    pub withheld: BTreeSet<V>,
    /// The backoff that lengthens the suspicion timeout after false suspicions.
    pub doubt: SuspicionBackoff,
    /// Whether some keys are reported to lack a majority of live replicas. Always false unless
    /// [`Timeouts::give_up`] is set.
    pub unserved: bool,
}

/// The keys of a coordinator's store.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Key {
    /// The newest decided view; holds a [`Row::Decided`].
    Decided,
    /// The promise and the vote for the next epoch; holds a [`Row::Vote`].
    Vote,
}

/// The rows of a coordinator's store.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Row<V> {
    /// The newest decided view, at [`Key::Decided`].
    Decided(V),
    /// The acceptor's state for the next epoch, at [`Key::Vote`].
    Vote {
        /// The highest ballot promised.
        promised: Ballot,
        /// The newest vote.
        accepted: Option<(Ballot, V)>,
    },
}

/// The state of a coordinator with the view type `V` and the store `S`.
pub type StateOf<V, S> = CoordinatorState<V, <V as View>::Report, S>;

impl<V: View, S: Store<Key, Row<V>>> Coordinator<V, S> {
    /// Creates a coordinator. It announces decided views to their members and coordinators, and to
    /// `followers`, which are the gateways.
    pub fn new(followers: Vec<Id>, timeouts: Timeouts) -> Self {
        Self::with(followers, timeouts, Intact)
    }

    /// Initializes a new store with the cluster's first view. Call this only once for a store.
    pub fn init(store: &mut S, first: V) {
        store.put(Key::Decided, Row::Decided(first));
    }
}

impl<V: View, S: Store<Key, Row<V>>, M: Mechanisms> Coordinator<V, S, M> {
    /// Creates a coordinator with the given protocol mechanisms enabled. A mutant disables one of
    /// them.
    pub fn with(followers: Vec<Id>, timeouts: Timeouts, mechanisms: M) -> Self {
        Coordinator {
            followers,
            timeouts,
            copies: 1,
            usual: 1,
            beside: None,
            level: 1,
            is_reconfigurable: false,
            zones: Zones::new(),
            mechanisms,
            rules: Rules::default(),
            types: PhantomData,
        }
    }

    /// Sets `min-copies`. The coordinator neither proposes nor votes for a removal that leaves
    /// fewer members.
    pub fn copies(mut self, copies: usize) -> Self {
        self.copies = copies;
        self
    }

    /// Sets the `min-copies` that other coordinators are assumed to have. If a view leaves fewer
    /// members than this, its proposer waits for the others' votes before casting its own, since
    /// they may refuse the view.
    pub fn usual(mut self, copies: usize) -> Self {
        self.usual = copies;
        self
    }

    /// Sets the replica that runs on the same node. Other coordinators take this coordinator's
    /// `Unheard` notices as a sign that the replica is alive.
    pub fn beside(mut self, replica: Id) -> Self {
        self.beside = Some(replica);
        self
    }

    /// Returns the configured `min-copies`.
    pub fn copies_bound(&self) -> usize {
        self.copies
    }

    /// Recovers the coordinator's state from its store. Returns `None` without a store, because a
    /// coordinator that may have forgotten its votes must not run.
    pub fn start(&self, id: Id, storage: Option<S>, out: &mut Out<Self>) -> Option<StateOf<V, S>> {
        let store = storage?;
        let Some(Row::Decided(decided)) = store.get(&Key::Decided) else {
            return None;
        };
        let (promised, accepted) = match store.get(&Key::Vote) {
            Some(Row::Vote { promised, accepted }) => (Some(promised), accepted),
            _ => (None, None),
        };
        let mut leases = BTreeMap::new();
        if self.keeps(Rule::GrantsAssumed) {
            for member in decided.leased() {
                leases.insert(*member, true);
                out.set_timer(Timer::Expire(*member), self.grant());
            }
        }
        for member in decided.watched() {
            out.set_timer(Timer::Suspect(member), self.first_heartbeat(&decided, id));
        }
        // The zones may be new, and ask for another view.
        if accepted.is_some() && self.keeps(Rule::VotesFinished) || !self.zones.is_empty() {
            out.set_timer(Timer::Drive, self.timeouts.drive.clone());
        }
        Some(CoordinatorState {
            store,
            decided,
            promised,
            accepted,
            proposal: None,
            suspects: BTreeSet::new(),
            reports: BTreeMap::new(),
            failed: BTreeMap::new(),
            unheard: BTreeMap::new(),
            said: BTreeMap::new(),
            heard: BTreeMap::new(),
            leases,
            withheld: BTreeSet::new(),
            doubt: SuspicionBackoff::default(),
            unserved: false,
        })
    }

    /// Handles a message.
    pub fn receive(
        &self,
        id: Id,
        state: &mut Cow<'_, StateOf<V, S>>,
        src: Id,
        msg: MsgOf<V>,
        out: &mut Out<Self>,
    ) {
        if !is_believable(&state.decided, src, &msg) && !self.carries_decided_view(src, &msg) {
            return;
        }
        match msg {
            Msg::Heartbeat(heartbeat) => self.on_heartbeat(id, state, src, heartbeat, out),
            Msg::Ask(ask) => self.on_ask(state, src, ask, out),
            Msg::Install(install) => self.on_install(id, state, install, out),
            Msg::Report(report) => self.on_report(id, state, src, report, out),
            Msg::Prepare(prepare) => self.on_prepare(id, state, src, prepare, out),
            Msg::Promise(promise) => self.on_promise(id, state, src, promise, out),
            Msg::Accept(accept) => self.on_accept(state, src, accept, out),
            Msg::Accepted(accepted) => self.on_accepted(id, state, src, accepted, out),
            Msg::Unheard(unheard) => self.on_unheard(id, state, src, unheard, out),
            // Not for coordinators.
            Msg::Lease(_) => {}
        }
    }

    /// Handles a timer.
    pub fn timeout(
        &self,
        id: Id,
        state: &mut Cow<'_, StateOf<V, S>>,
        timer: &Timer,
        out: &mut Out<Self>,
    ) {
        match timer {
            Timer::Suspect(_) | Timer::GiveUp | Timer::Drive if self.is_standby(id, state) => {}
            // The member has already been removed.
            Timer::Suspect(member) if !state.decided.members().contains(member) => {
                if self.timeouts.pause > 0 {
                    self.miss(id, state.to_mut(), *member, out);
                }
            }
            Timer::Suspect(member) => {
                let state = state.to_mut();
                state.suspects.insert(*member);
                // The coordinator on the suspect's node is probably down too, so its `Unheard`
                // notices should no longer block rejoins.
                let beside = |by: Id| state.said.get(&by).and_then(|notice| notice.beside);
                state.unheard.retain(|_, (by, _)| beside(*by) != Some(*member));
                if self.desired_view(state).is_some() {
                    let is_free = state.proposal.is_none() && state.accepted.is_none();
                    let drive = || self.timeouts.drive.clone();
                    let wait = if is_free { self.gathering(state) } else { drive() };
                    out.set_timer(Timer::Drive, wait);
                }
            }
            Timer::Expire(member) => {
                let state = state.to_mut();
                state.leases.insert(*member, false);
                self.vote_for_own(id, state, out);
            }
            Timer::GiveUp => self.give_up(id, state.to_mut(), out),
            Timer::Drive => {
                if state.proposal.is_some() && !self.keeps(Rule::ProposesAgain) {
                    return;
                }
                if state.accepted.is_some() || self.desired_view(state).is_some() {
                    self.begin_ballot(id, state.to_mut(), out);
                } else if state.proposal.is_some() || !state.withheld.is_empty() {
                    let state = state.to_mut();
                    state.proposal = None;
                    state.withheld.clear(); // no proposer has retried, so resume lease grants
                }
            }
        }
    }

    /// Sends a message to the other coordinators of `view`.
    fn broadcast(&self, id: Id, view: &V, msg: MsgOf<V>, out: &mut Out<Self>) {
        let others = view.coordinators().iter().filter(|other| **other != id);
        out.broadcast(others, &msg);
    }
}

impl<V: View, S: Store<Key, Row<V>>, M: Mechanisms> Release for Coordinator<V, S, M> {}

impl<V: View, S: Store<Key, Row<V>>, M: Mechanisms> Actor for Coordinator<V, S, M> {
    type Msg = MsgOf<V>;
    type Timer = Timer;
    /// The state is `None` if the coordinator has no store, and so refuses to run.
    type State = Option<StateOf<V, S>>;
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
        msg: Self::Msg,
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
        "coordinator".to_string()
    }
}

#[cfg(test)]
mod tests;
