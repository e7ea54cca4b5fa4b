//! What a coordinator's messages and state stand for in the specification.

use super::{CoordinatorCall, Memory, is_majority};
use crate::refinement::Ranks;
use chainring_model::coordinator::{self, Msg, MsgOf, View};
use chainring_spec::coordinators::{self as spec, Group, Heartbeat, Member, Node, Set, State};
use chainring_spec::logic::Scope;
use stateright::actor::Id;

/// A ballot with the epoch in which it runs. `None` is the specification's zero.
pub type Ballot = Option<(u64, coordinator::Ballot)>;

/// A message of the specification.
#[derive(Debug)]
pub enum Fact<'a, V> {
    Decided(&'a V),
    Promise(Ballot, Id, Ballot),
    Proposal(Ballot, &'a V),
    Accepted(Ballot, Id),
}

/// Adds what a message from `src` says. A message names the epoch that its ballot decides, which is
/// one more than the epoch in which it runs.
pub fn of_message<'a, V: View>(src: Id, msg: &'a MsgOf<V>, facts: &mut Vec<Fact<'a, V>>) {
    let deciding = |epoch: u64, ballot| Some((epoch.saturating_sub(1), ballot));
    match msg {
        Msg::Install(it) => facts.push(Fact::Decided(&it.view)),
        Msg::Prepare(it) => facts.push(Fact::Decided(&it.decided)),
        Msg::Promise(it) => of_promise(deciding(it.epoch, it.ballot), src, &it.accepted, facts),
        Msg::Accept(it) => {
            facts.push(Fact::Proposal(deciding(it.view.epoch(), it.ballot), &it.view));
        }
        Msg::Accepted(it) => facts.push(Fact::Accepted(deciding(it.epoch, it.ballot), src)),
        Msg::Heartbeat(_) | Msg::Lease(_) | Msg::Ask(_) | Msg::Report(_) | Msg::Unheard(_) => {}
    }
}

fn of_promise<'a, V>(
    ballot: Ballot,
    src: Id,
    vote: &'a Option<(coordinator::Ballot, V)>,
    facts: &mut Vec<Fact<'a, V>>,
) {
    let voted = ballot.zip(vote.as_ref()).map(|((epoch, _), (voted, _))| (epoch, *voted));
    facts.push(Fact::Promise(ballot, src, voted));
    facts.extend(vote.as_ref().map(|(_, view)| Fact::Proposal(voted, view)));
}

impl<V: View> Memory<'_, V> {
    /// Lists the messages that the state remembers.
    pub fn facts(&self) -> Vec<Fact<'_, V>> {
        let mut facts = vec![Fact::Decided(&self.disk.view)];
        facts.extend(self.vote().map(|view| Fact::Proposal(self.voted(), view)));
        if let Some(proposal) = self.proposal {
            let ballot = self.ballot(proposal.ballot);
            for (src, vote) in &proposal.promises {
                of_promise(ballot, *src, vote, &mut facts);
            }
            facts.extend(proposal.view.as_ref().map(|view| Fact::Proposal(ballot, view)));
            facts.extend(proposal.votes.iter().map(|src| Fact::Accepted(ballot, *src)));
        }
        facts
    }

    pub fn epoch(&self) -> u64 {
        self.disk.view.epoch()
    }

    pub fn ballot(&self, ballot: coordinator::Ballot) -> Ballot {
        Some((self.epoch(), ballot))
    }

    pub fn promised(&self) -> Ballot {
        self.ballot(self.disk.promised?)
    }

    pub fn voted(&self) -> Ballot {
        self.ballot(self.disk.accepted.as_ref()?.0)
    }

    pub fn vote(&self) -> Option<&V> {
        self.disk.accepted.as_ref().map(|(_, view)| view)
    }

    pub fn leading(&self) -> Ballot {
        self.ballot(self.proposal.filter(|it| it.view.is_none())?.ballot)
    }
}

/// A state of the specification, with the values that its elements stand for. Each member has one
/// heartbeat, of the same rank, which stands for any of its heartbeats.
pub struct Abstract<'a, V> {
    pub state: State,
    pub nodes: Ranks<Id>,
    pub members: Ranks<Id>,
    pub views: Ranks<&'a V>,
    pub epochs: Ranks<u64>,
    pub ballots: Ranks<Ballot>,
}

impl<'a, V: View> Abstract<'a, V> {
    /// Builds the state before a call, without messages, and with room for these facts.
    pub fn new(call: &'a CoordinatorCall<'a, V>, facts: [&[Fact<'a, V>]; 2]) -> Self {
        let (mut nodes, mut views) = (vec![call.id], Vec::new());
        let mut ballots = vec![None, call.own_ballot()];
        for memory in [&call.before, &call.after] {
            ballots.extend([memory.promised(), memory.leading()]);
        }
        for fact in facts.into_iter().flatten() {
            let (named, node, view) = match *fact {
                Fact::Decided(view) => ([None, None], None, Some(view)),
                Fact::Promise(ballot, node, voted) => ([ballot, voted], Some(node), None),
                Fact::Proposal(ballot, view) => ([ballot, None], None, Some(view)),
                Fact::Accepted(ballot, node) => ([ballot, None], Some(node), None),
            };
            ballots.extend(named);
            nodes.extend(node);
            views.extend(view);
        }
        let (nodes, views, ballots) = (Ranks::new(nodes), Ranks::new(views), Ranks::new(ballots));
        let mut epochs: Vec<_> = ballots.values().iter().flatten().map(|it| it.0).collect();
        let mut members = Vec::new();
        for view in views.values() {
            epochs.push(view.epoch());
            members.extend_from_slice(view.leased());
        }
        if let Some((src, Msg::Heartbeat(beat))) = call.received {
            epochs.push(beat.epoch);
            members.push(src);
        }
        let (members, epochs) = (Ranks::new(members), Ranks::with_gaps(epochs));
        let scope = Scope::default()
            .with::<Node>(nodes.size())
            .with::<Member>(members.size())
            .with::<Heartbeat>(members.size())
            .with::<spec::View>(views.size())
            .with::<Group>(views.size())
            .with::<Set>(2)
            .with::<spec::Epoch>(epochs.size())
            .with::<spec::Ballot>(ballots.size());
        let state = State::new(scope);
        let mut this = Abstract { state, nodes, members, views, epochs, ballots };
        this.fill(call.id, &call.before);
        this
    }

    /// Sets the constants and the coordinator's fields.
    fn fill(&mut self, id: Id, memory: &'a Memory<'a, V>) {
        let Abstract { state, nodes, members, views, epochs, ballots } = self;
        let node: Node = nodes.of(&id);
        let groups = Ranks::new(views.values().iter().map(|view| view.coordinators()));
        for view in views.values() {
            state.group[views.of(view)] = groups.of(&view.coordinators());
            for member in view.leased() {
                state.includes[(views.of(view), members.of(member))] = true;
            }
        }
        for ballot in ballots.values() {
            let Some((epoch, number)) = ballot else { continue };
            state.epoch_of[ballots.of(ballot)] = epochs.of(epoch);
            state.owns[(node, ballots.of(ballot))] = number.proposer == id;
        }
        for member in members.values() {
            state.sender[members.of(member)] = members.of(member);
            // Assume the worst, that the member's timer runs. `outlasts` then shows which timers
            // the steps set.
            state.live[(members.of(member), members.of(member))] = true;
            state.waits[(node, members.of(member))] = memory.waits.contains(member);
        }
        state.epoch[node] = epochs.of(&memory.epoch());
        state.view[node] = views.of(&&memory.disk.view);
        state.promised[node] = ballots.of(&memory.promised());
        state.voted[node] = ballots.of(&memory.voted());
        state.leading[node] = ballots.of(&memory.leading());
        if let Some(vote) = memory.vote() {
            state.vote[node] = views.of(&vote);
        }
    }

    /// Returns the cell that says whether a message was sent.
    pub fn cell(&mut self, fact: &Fact<'a, V>) -> &mut bool {
        let Abstract { state, nodes, views, epochs, ballots, .. } = self;
        match fact {
            Fact::Decided(view) => &mut state.decided[(epochs.of(&view.epoch()), views.of(view))],
            Fact::Promise(ballot, node, voted) => {
                &mut state.promise[(ballots.of(ballot), nodes.of(node), ballots.of(voted))]
            }
            Fact::Proposal(ballot, view) => {
                &mut state.proposal[(ballots.of(ballot), views.of(view))]
            }
            Fact::Accepted(ballot, node) => {
                &mut state.accepted[(ballots.of(ballot), nodes.of(node))]
            }
        }
    }

    /// Defines `set` as the coordinators for which `has` holds.
    pub fn define(&mut self, set: Set, has: &dyn Fn(&State, Node) -> bool) -> Set {
        let mut ids = self.nodes.values().to_vec();
        ids.retain(|id| has(&self.state, self.nodes.of(id)));
        for id in &ids {
            self.state.contains[(set, self.nodes.of(id))] = true;
        }
        for view in self.views.values() {
            let group = self.state.group[self.views.of(view)];
            self.state.majority[(group, set)] = is_majority(view.coordinators(), &ids);
        }
        set
    }
}
