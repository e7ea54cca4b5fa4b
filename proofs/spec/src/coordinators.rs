//! Consensus on views, and leases.
//!
//! Each epoch has one instance of Paxos, which decides the next view. A view names the *group* of
//! coordinators that run the next instance. Any view may follow any other, so two groups need not
//! overlap.
//!
//! A member has a lease while a majority has granted one of its heartbeats, and its own timer for
//! that heartbeat is running. A coordinator that grants a lease sets a longer timer, and does not
//! vote to remove the member until that timer fires. [`logic`](crate::logic) explains the notation.

pub(crate) mod proof;

use crate::logic::*;

/// # Claims
impl State {
    /// At most one view is decided for an epoch.
    pub fn one_view_an_epoch(&self, epoch: Epoch, view: View, other: View) -> bool {
        implies(self.decided[(epoch, view)] && self.decided[(epoch, other)], view == other)
    }

    /// A lease holder is a member of its installed view and of every later decided view.
    pub fn leases_end_first(&self, beat: Heartbeat, epoch: Epoch, view: View) -> bool {
        let member = self.sender[beat];
        let is_later = self.decided[(epoch, view)] && self.member_epoch[member] <= epoch;
        implies(self.is_live(beat) && self.is_held(beat) && is_later, self.includes[(view, member)])
    }
}

sorts! {
    /// A coordinator.
    Node: Eq,
    /// A replica that needs a lease.
    Member: Eq,
    /// The content of a view.
    View: Eq,
    /// The coordinators that a view names.
    Group: Eq,
    /// Any set of coordinators.
    Set: Eq,
    /// One heartbeat of one member.
    Heartbeat: Eq,
    /// The number of a view.
    Epoch: Ord,
    /// A Paxos ballot, which belongs to one epoch. Zero means no ballot.
    Ballot: Ord,
}

/// The coordinators, the members, and all messages sent so far.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct State {
    /// The coordinators of each view.
    pub group: Given<Map<View, Group>>,
    /// The members of each view.
    pub includes: Given<Map<(View, Member), bool>>,
    /// The elements of each set.
    pub contains: Given<Map<(Set, Node), bool>>,
    /// The sets that contain a majority of a group.
    pub majority: Given<Map<(Group, Set), bool>>,
    /// The epoch in which each ballot runs. The ballot proposes the view of the next epoch.
    pub epoch_of: Given<Map<Ballot, Epoch>>,
    /// The proposer of each ballot.
    pub owns: Given<Map<(Node, Ballot), bool>>,
    /// The member that sends each heartbeat.
    pub sender: Given<Map<Heartbeat, Member>>,
    /// The epoch in which each heartbeat is sent.
    pub sent_in: Given<Map<Heartbeat, Epoch>>,

    /// A coordinator's installed epoch.
    pub epoch: Local<Map<Node, Epoch>>,
    /// A coordinator's installed view.
    pub view: Local<Map<Node, View>>,
    /// The highest ballot promised in this epoch.
    pub promised: Local<Map<Node, Ballot>>,
    /// The highest ballot accepted in this epoch.
    pub voted: Local<Map<Node, Ballot>>,
    /// The view proposed in the highest ballot that the coordinator has accepted.
    pub vote: Local<Map<Node, View>>,
    /// The ballot for which a proposer collects promises. A crash loses it.
    pub leading: Local<Map<Node, Ballot>>,
    /// Whether the coordinator's timer for a lease granted to the member is running. A crash loses
    /// the timer.
    pub waits: Local<Map<(Node, Member), bool>>,

    /// A member's installed epoch.
    pub member_epoch: Local<Map<Member, Epoch>>,
    /// A member's installed view.
    pub member_view: Local<Map<Member, View>>,
    /// Whether the lease timer that the member started with a heartbeat is still running.
    pub live: Local<Map<(Member, Heartbeat), bool>>,
    /// Whether the member has counted a majority of grants for a heartbeat.
    pub held: Local<Map<(Member, Heartbeat), bool>>,
    /// Whether the coordinator set its grant timer for the heartbeat's sender after the sender set
    /// its lease timer for that heartbeat.
    pub outlasts: Clock<Map<(Node, Heartbeat), bool>>,

    /// The `Promise` messages sent: the ballot, the acceptor, and the ballot of its last vote.
    pub promise: Sent<Map<(Ballot, Node, Ballot), bool>>,
    /// The `Accept` messages sent (Paxos phase 2a).
    pub proposal: Sent<Map<(Ballot, View), bool>>,
    /// The `Accepted` messages sent (Paxos phase 2b).
    pub accepted: Sent<Map<(Ballot, Node), bool>>,
    /// The `Install` messages sent, each of which announces a decided view.
    pub decided: Sent<Map<(Epoch, View), bool>>,
    /// The `Heartbeat` messages sent, each of which requests a lease.
    pub sent: Sent<Map<Heartbeat, bool>>,
    /// The `Grant` messages sent, each of which answers a heartbeat's lease request.
    pub granted: Sent<Map<(Node, Heartbeat), bool>>,

    newest: Auxiliary<Epoch>,
    history: Auxiliary<Map<Epoch, View>>,
    outcome: Auxiliary<Map<Epoch, View>>,
    deciding: Auxiliary<Map<(Epoch, Node), bool>>,
    overruled: Auxiliary<Map<Ballot, bool>>,
    scope: Scope,
}

/// # Steps of Paxos
impl State {
    /// Promises a ballot, and reports the last vote, which the node knows only for its own epoch. A
    /// proposer begins by promising its own ballot. Promised ballots only increase, so it never
    /// starts the same ballot twice.
    pub fn prepare(&mut self, node: Node, ballot: Ballot) -> Step {
        self.need("promise in the epoch", self.epoch_of[ballot] == self.epoch[node])?;
        self.need("higher ballot", self.promised[node] < ballot)?;
        self.promised[node] = ballot;
        self.promise[(ballot, node, self.voted[node])] = true;
        if self.rule("own ballot", self.owns[(node, ballot)]) {
            self.leading[node] = ballot;
        }
        Ok(())
    }

    /// Proposes one view for a ballot. A majority of promises reveals any view that a lower ballot
    /// may have decided. That is the view of the `highest` reported vote, and it has to be proposed
    /// again.
    pub fn propose(
        &mut self,
        node: Node,
        ballot: Ballot,
        quorum: Set,
        highest: Ballot,
        view: View,
    ) -> Step {
        let is_earlier = highest < ballot && self.epoch_of[highest] == self.epoch[node];
        let repeats = is_earlier && self.proposal[(highest, view)];
        let all_promised = self.all(|acceptor: Node| {
            let has_promised = self.any(|voted: Ballot| {
                self.promise[(ballot, acceptor, voted)]
                    && self.rule("newest vote", voted <= highest)
            });
            implies(self.contains[(quorum, acceptor)], has_promised)
        });
        self.need("one proposal a ballot", ballot != Ballot::ZERO && ballot == self.leading[node])?;
        self.need("majority of promises", self.is_quorum(self.view[node], quorum))?;
        self.need("propose a vote again", highest == Ballot::ZERO || repeats)?;
        self.need("promised", all_promised)?;
        self.leading[node] = Ballot::ZERO;
        self.proposal[(ballot, view)] = true;
        Ok(())
    }

    /// Votes for a proposal of the node's epoch, unless the node has promised a higher ballot. A
    /// member that may have a lease from this node's grant has to stay in the view.
    pub fn accept(&mut self, node: Node, ballot: Ballot, view: View) -> Step {
        let keeps_holders =
            self.all(|holder: Member| !self.waits[(node, holder)] || self.includes[(view, holder)]);
        self.need("proposed", self.proposal[(ballot, view)])?;
        self.need("vote in the epoch", self.epoch_of[ballot] == self.epoch[node])?;
        self.need("promise kept", self.promised[node] <= ballot)?;
        self.need("lease wait", keeps_holders)?;
        self.note_vote(node, view);
        self.promised[node] = ballot;
        self.voted[node] = ballot;
        self.vote[node] = view;
        self.accepted[(ballot, node)] = true;
        Ok(())
    }

    /// Announces the view of the `next` epoch. A majority of the current group has voted for one
    /// ballot, so every higher ballot learns of it.
    pub fn decide(
        &mut self,
        node: Node,
        ballot: Ballot,
        view: View,
        epoch: Epoch,
        next: Epoch,
        quorum: Set,
    ) -> Step {
        let is_current = epoch == self.epoch[node] && epoch == self.epoch_of[ballot];
        let all_voted = self.all(|acceptor: Node| {
            implies(self.contains[(quorum, acceptor)], self.accepted[(ballot, acceptor)])
        });
        self.need("decide the next epoch", is_current && is_next(epoch, next))?;
        self.need("majority of votes", self.is_quorum(self.view[node], quorum))?;
        self.need("voted", self.proposal[(ballot, view)] && all_voted)?;
        self.decided[(next, view)] = true;
        self.note_decision(epoch, next, view, quorum);
        Ok(())
    }

    /// Installs a later view and moves to its Paxos instance. The node never goes back, since it
    /// forgets its earlier votes. Leases outlive views. If the coordinator group has changed, or
    /// may have changed in a skipped epoch, other coordinators may have granted leases, so the node
    /// acts as if it had just granted a lease to every member.
    pub fn install(&mut self, node: Node, epoch: Epoch, view: View) -> Step {
        self.need("newer decided view", self.decided[(epoch, view)] && self.epoch[node] < epoch)?;
        let knows_grants = self.rule("inherit at a change", self.same_group(view, self.view[node]))
            && self.rule("inherit after a gap", is_next(self.epoch[node], epoch));
        self.epoch[node] = epoch;
        self.view[node] = view;
        self.promised[node] = Ballot::ZERO;
        self.voted[node] = Ballot::ZERO;
        self.leading[node] = Ballot::ZERO;
        self.update_timers(node, self.has_rule("grants outlive a view"), !knows_grants);
        Ok(())
    }

    /// Crashes and restarts a coordinator. Lease grants are not persisted, so it acts as if it had
    /// just granted a lease to every member.
    pub fn restart(&mut self, node: Node) -> Step {
        self.leading[node] = Ballot::ZERO;
        self.update_timers(node, false, self.has_rule("grants assumed at a start"));
        Ok(())
    }
}

/// # Steps of a lease
impl State {
    /// Starts the member's lease timer and asks the coordinators for a lease, provided that the
    /// member is in its installed view. The heartbeat is new, so all its grants are issued after
    /// the timer starts.
    ///
    /// Not local: the member knows what it has `sent`, since it numbers its restarts and
    /// heartbeats.
    pub fn heartbeat(&mut self, member: Member, beat: Heartbeat, epoch: Epoch) -> Step {
        let is_own = self.sender[beat] == member && self.sent_in[beat] == epoch;
        let is_included = self.includes[(self.member_view[member], member)];
        self.need("new number", !self.sent[beat])?;
        self.need("member asks", is_own && epoch == self.member_epoch[member] && is_included)?;
        self.sent[beat] = true;
        self.live[(member, beat)] = true;
        Ok(())
    }

    /// Grants a lease for a heartbeat of the node's own epoch. The node could forget a grant for a
    /// newer epoch while catching up, and a grant for an older epoch could count towards a replaced
    /// coordinator group. Any view that the node has voted for may already be decided, so that view
    /// must keep both the member and the group.
    pub fn grant(&mut self, node: Node, beat: Heartbeat) -> Step {
        let member = self.sender[beat];
        let has_voted = self.voted[node] != Ballot::ZERO;
        let keeps_member = self.includes[(self.vote[node], member)];
        let keeps_group = self.same_group(self.vote[node], self.view[node]);
        self.need("grant a heartbeat", self.sent[beat])?;
        self.need("not of a newer epoch", self.sent_in[beat] <= self.epoch[node])?;
        self.need("not of an older epoch", self.sent_in[beat] >= self.epoch[node])?;
        self.need("a vote ends grants", implies(has_voted, keeps_member))?;
        self.need("a change ends grants", implies(has_voted, keeps_group))?;
        self.granted[(node, beat)] = true;
        self.waits[(node, member)] = true;
        self.note_timer(node, member);
        Ok(())
    }

    /// Takes the lease. A majority has granted it, which intersects any majority that could vote
    /// the member out.
    pub fn take_lease(&mut self, member: Member, beat: Heartbeat, quorum: Set) -> Step {
        let all_granted =
            self.all(|node: Node| !self.contains[(quorum, node)] || self.granted[(node, beat)]);
        self.need("majority of grants", self.is_quorum(self.member_view[member], quorum))?;
        self.need("granted", self.live[(member, beat)] && all_granted)?;
        self.held[(member, beat)] = true;
        Ok(())
    }

    /// Ends the lease requested by a heartbeat, because the timer fires, the member gives the lease
    /// up, or the member crashes.
    pub fn end_lease(&mut self, member: Member, beat: Heartbeat) -> Step {
        self.live[(member, beat)] = false;
        Ok(())
    }

    /// Expires a coordinator's lease grant. The guard is the only assumption about clocks.
    ///
    /// Not local: a coordinator's longer timer `outlasts` the members' timers that were `live` when
    /// it was set.
    pub fn end_grant(&mut self, node: Node, member: Member) -> Step {
        let is_early = self.any(|beat: Heartbeat| {
            self.sender[beat] == member && self.is_live(beat) && self.outlasts[(node, beat)]
        });
        self.need("lease is shorter", !is_early)?;
        self.waits[(node, member)] = false;
        Ok(())
    }

    /// Installs a later decided view at a member, which keeps its lease. If the coordinator group
    /// changes, the member abandons the heartbeats that still lack a majority, whose grants it
    /// would count against the wrong group.
    pub fn follow(&mut self, member: Member, epoch: Epoch, view: View) -> Step {
        let is_newer = self.member_epoch[member] < epoch;
        self.need("follow a newer view", self.decided[(epoch, view)] && is_newer)?;
        let keeps = self.rule("grants of one set", self.same_group(view, self.member_view[member]));
        for beat in self.each::<Heartbeat>() {
            self.live[(member, beat)] &= self.held[(member, beat)] || keeps;
        }
        self.member_epoch[member] = epoch;
        self.member_view[member] = view;
        Ok(())
    }
}

/// # Definitions
impl State {
    /// Keeps or restarts the lease grant timers for the members of the node's view, and cancels the
    /// other grant timers.
    fn update_timers(&mut self, node: Node, keep: bool, set: bool) {
        for member in self.each::<Member>() {
            let runs = set || keep && self.waits[(node, member)];
            self.waits[(node, member)] = self.includes[(self.view[node], member)] && runs;
        }
        self.note_timers(node, set);
    }

    fn note_timers(&mut self, node: Node, set: bool) {
        for beat in self.each::<Heartbeat>() {
            let is_later = set && self.is_live(beat) || self.outlasts[(node, beat)];
            self.outlasts[(node, beat)] = self.waits[(node, self.sender[beat])] && is_later;
        }
    }

    fn note_timer(&mut self, node: Node, member: Member) {
        for beat in self.each::<Heartbeat>() {
            self.outlasts[(node, beat)] |= self.sender[beat] == member && self.is_live(beat);
        }
    }

    fn is_live(&self, beat: Heartbeat) -> bool {
        self.live[(self.sender[beat], beat)]
    }

    fn is_held(&self, beat: Heartbeat) -> bool {
        self.held[(self.sender[beat], beat)]
    }

    fn is_quorum(&self, view: View, set: Set) -> bool {
        self.majority[(self.group[view], set)]
    }

    fn same_group(&self, view: View, other: View) -> bool {
        self.group[view] == self.group[other]
    }
}

/// # Axioms
impl State {
    /// Two majorities of one group have a node in common.
    pub fn majorities_meet(&self) -> bool {
        self.all(|one: Set, other: Set| {
            !self.any(|group: Group| self.majority[(group, one)] && self.majority[(group, other)])
                || self.any(|node: Node| self.contains[(one, node)] && self.contains[(other, node)])
        })
    }

    /// Ballots are ordered by their epochs first, and no ballot has two proposers.
    pub fn ballots(&self) -> bool {
        self.all(|low: Ballot, high: Ballot| {
            implies(low <= high, self.epoch_of[low] <= self.epoch_of[high])
        }) && self.all(|ballot: Ballot, node: Node, other: Node| {
            implies(self.owns[(node, ballot)] && self.owns[(other, ballot)], node == other)
        })
    }
}
