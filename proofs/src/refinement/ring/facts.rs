//! What a ring's messages stand for in the specification, and the state that holds them.

use crate::refinement::coordinators::is_majority;
use crate::refinement::{Ranks, Steps, Verdict};
use chainring_model::kv::{self, Value};
use chainring_model::ring::{Ballot, Content, Message, View, msg};
use chainring_spec::logic::Scope;
use chainring_spec::ring::{self as spec, Epoch, Group, Node, Op, Set, Size, State};
use stateright::actor::Id;

/// The operation that a call is checked for.
pub const OWN: Op = Op(0);

/// Any other operation, of which the actor knows nothing.
pub const OTHER: Op = Op(1);

/// A message of the specification. Each variant has the keys of the field of that name. `Request`
/// and `Reply` are of the operation [`OWN`], and `Reply` has the epoch of its attempt instead.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Fact {
    Stabilized(u64, Id),
    Promise(Ballot, Id, Ballot),
    Shown(Ballot, Ballot),
    Proposed(Ballot),
    Vote(u64, Id, Ballot),
    Rows(u64, Id, Ballot),
    Held(u64, Id, Ballot),
    Request,
    Reply(u64, Id, Ballot),
}

/// What some messages or a state say about one key.
#[derive(Default)]
pub struct Evidence<'a> {
    pub facts: Vec<Fact>,
    /// The contents, each with the ballot that stands for it in the specification.
    pub contents: Vec<(Ballot, &'a Content)>,
    /// The same for values, which are all that a read sees of a content.
    pub values: Vec<(Ballot, &'a Option<Value>)>,
}

impl<'a> Evidence<'a> {
    /// Adds a message about one key. `rider` is the ballot that was piggybacked on the proposal
    /// which an `Accepted` answers.
    pub fn message(&mut self, src: Id, msg: &'a Message, rider: Option<Ballot>) {
        match msg {
            Message::Read(_) | Message::Prepare(_) => self.facts.push(Fact::Request),
            Message::Vote(it) => {
                self.reply(it.voted, it.epoch, src, it.accepted);
                self.values.push((it.accepted, &it.value));
            }
            Message::Promise(it) => {
                self.promise(it.ballot, src, it.accepted);
                self.reply(it.voted, it.ballot.epoch, src, it.accepted);
                self.content(it.accepted, &it.content);
            }
            Message::Accept(it) => {
                self.facts.extend([Fact::Proposed(it.ballot), Fact::Request]);
                self.content(it.ballot, &it.content);
            }
            Message::Accepted(it) => self.accepted(src, it.ballot, rider),
            Message::Sweep(it) => {
                self.facts.push(Fact::Rows(it.epoch, src, it.ballot));
                self.content(it.ballot, &it.content);
            }
            Message::Held(it) => self.facts.push(Fact::Held(it.epoch, src, it.ballot)),
            _ => {}
        }
    }

    pub fn vote(&mut self, voted: bool, epoch: u64, src: Id, ballot: Ballot) {
        self.facts.extend(voted.then_some(Fact::Vote(epoch, src, ballot)));
    }

    pub fn reply(&mut self, voted: bool, epoch: u64, src: Id, ballot: Ballot) {
        self.facts.push(Fact::Reply(epoch, src, ballot));
        self.vote(voted, epoch, src, ballot);
    }

    pub fn promise(&mut self, ballot: Ballot, src: Id, highest: Ballot) {
        self.facts.extend([Fact::Promise(ballot, src, highest), Fact::Shown(ballot, highest)]);
    }

    pub fn accepted(&mut self, src: Id, ballot: Ballot, rider: Option<Ballot>) {
        self.reply(true, ballot.epoch, src, ballot);
        if let Some(rider) = rider {
            self.promise(rider, src, ballot);
        }
    }

    pub fn content(&mut self, ballot: Ballot, content: &'a Content) {
        self.contents.push((ballot, content));
        self.values.push((ballot, &content.value));
    }

    /// Returns the content of a ballot. The versions of an absent key differ between nodes, and
    /// the highest counts.
    pub fn content_of(&self, ballot: Ballot) -> Option<&'a Content> {
        let contents = self.contents.iter().filter(|(of, _)| *of == ballot);
        contents.map(|(_, content)| *content).max_by_key(|content| content.version)
    }
}

/// A state of the specification for one key, with the values that its elements stand for.
pub struct Abstract {
    pub state: State,
    pub nodes: Ranks<Id>,
    pub epochs: Ranks<u64>,
    pub ballots: Ranks<Ballot>,
    groups: Ranks<Vec<Id>>,
}

impl Abstract {
    /// Builds the state for the key at position `at`, in which only the `known` messages were sent.
    /// It has room for the `claimed` ones, and for the further `nodes` and `ballots`. Each
    /// ballot counts as a write that nobody has requested, until the caller knows better.
    pub fn new(
        at: u64,
        views: [&View; 2],
        [known, claimed]: [&[Fact]; 2],
        mut nodes: Vec<Id>,
        mut ballots: Vec<Ballot>,
    ) -> Self {
        let views = &views[usize::from(views[0].epoch == views[1].epoch)..];
        let mut epochs: Vec<_> = views.iter().map(|view| view.epoch).collect();
        let zero = Ballot::default();
        for fact in known.iter().chain(claimed) {
            let (epoch, node, named) = match *fact {
                Fact::Stabilized(epoch, node) => (epoch, Some(node), [zero, zero]),
                Fact::Promise(ballot, node, bound) => (0, Some(node), [ballot, bound]),
                Fact::Shown(ballot, base) => (0, None, [ballot, base]),
                Fact::Proposed(ballot) => (0, None, [ballot, zero]),
                Fact::Request => continue,
                Fact::Vote(epoch, node, ballot)
                | Fact::Reply(epoch, node, ballot)
                | Fact::Rows(epoch, node, ballot)
                | Fact::Held(epoch, node, ballot) => (epoch, Some(node), [ballot, zero]),
            };
            epochs.push(epoch);
            nodes.extend(node);
            ballots.extend(named);
        }
        ballots.push(zero);
        let ballots = Ranks::new(ballots);
        epochs.extend(ballots.values().iter().map(|ballot| ballot.epoch));
        let mut sets = Vec::new();
        for ring in views.iter().flat_map(|view| [&view.old, &view.new]) {
            let mut replicas = ring.replicas(at);
            replicas.sort();
            nodes.extend(&replicas);
            sets.push(replicas);
        }
        let (nodes, epochs) = (Ranks::new(nodes), Ranks::with_gaps(epochs));
        let groups = Ranks::new(sets.clone());
        let scope = Scope::default()
            .with::<Node>(nodes.size())
            .with::<Group>(groups.size())
            .with::<Size>(nodes.size() + 1)
            .with::<Epoch>(epochs.size())
            .with::<Op>(2)
            .with::<spec::Ballot>(ballots.size());
        let mut state = State::new(scope);
        for (view, pair) in views.iter().zip(sets.chunks(2)) {
            state.old[epochs.of(&view.epoch)] = groups.of(&pair[0]);
            state.new[epochs.of(&view.epoch)] = groups.of(&pair[1]);
            state.ends_in[OWN] = epochs.of(&view.epoch);
        }
        for (rank, group) in (0..).zip(groups.values()) {
            state.size[Group(rank)] = Size(group.len() as u8);
            group.iter().for_each(|id| state.includes[(Group(rank), nodes.of(id))] = true);
        }
        for (rank, ballot) in (0..).zip(ballots.values()) {
            state.epoch_of[spec::Ballot(rank)] = epochs.of(&ballot.epoch);
            state.is_write[spec::Ballot(rank)] = true;
            state.op_of[spec::Ballot(rank)] = OTHER;
        }
        let mut this = Abstract { state, nodes, epochs, ballots, groups };
        known.iter().for_each(|fact| this.assume(*fact));
        this
    }

    fn assume(&mut self, fact: Fact) {
        *self.cell(fact) = true;
        if let Fact::Promise(ballot, node, bound) = fact {
            let (ballot, node) = (self.ballots.of(&ballot), self.nodes.of(&node));
            for higher in self.ballots.of::<spec::Ballot>(&bound).0..self.ballots.size() {
                self.state.promise[(ballot, node, spec::Ballot(higher))] = true;
            }
        }
    }

    /// Returns the cell that says whether a message was sent.
    pub fn cell(&mut self, fact: Fact) -> &mut bool {
        let Abstract { state, nodes, epochs, ballots, .. } = self;
        let keys = |epoch, node, ballot| (epochs.of(epoch), nodes.of(node), ballots.of(ballot));
        match &fact {
            Fact::Stabilized(epoch, node) => {
                &mut state.stabilized[(epochs.of(epoch), nodes.of(node))]
            }
            Fact::Promise(ballot, node, bound) => {
                &mut state.promise[(ballots.of(ballot), nodes.of(node), ballots.of(bound))]
            }
            Fact::Shown(ballot, base) => &mut state.shown[(ballots.of(ballot), ballots.of(base))],
            Fact::Proposed(ballot) => &mut state.proposed[ballots.of(ballot)],
            Fact::Vote(epoch, node, ballot) => &mut state.vote[keys(epoch, node, ballot)],
            Fact::Rows(epoch, node, ballot) => &mut state.rows[keys(epoch, node, ballot)],
            Fact::Held(epoch, node, ballot) => &mut state.held[keys(epoch, node, ballot)],
            Fact::Request => &mut state.request[OWN],
            Fact::Reply(epoch, node, ballot) => {
                // The specification leaves out the replies to attempts in other epochs.
                let (epoch, node, ballot) = keys(epoch, node, ballot);
                let op = if state.ends_in[OWN] == epoch { OWN } else { OTHER };
                &mut state.reply[(op, node, ballot)]
            }
        }
    }

    /// Returns the nodes for which `has` holds.
    pub fn nodes_with(&self, has: &dyn Fn(&State, Node) -> bool) -> Vec<Id> {
        let mut ids = self.nodes.values().to_vec();
        ids.retain(|id| has(&self.state, self.nodes.of(id)));
        ids
    }

    /// Defines the state's one set, for the next step, as the nodes for which `has` holds.
    pub fn set(&mut self, has: &dyn Fn(&State, Node) -> bool) -> Set {
        let (set, ids) = (Set(0), self.nodes_with(has));
        for id in self.nodes.values() {
            self.state.contains[(set, self.nodes.of(id))] = ids.contains(id);
        }
        for group in self.groups.values() {
            self.state.majority[(self.groups.of(group), set)] = is_majority(group, &ids);
        }
        set
    }

    /// Checks that the specification has sent the `claimed` messages, and that each ballot in them
    /// has a content that it was `known` to have.
    pub fn confirm(&mut self, known: &Evidence, claimed: &Evidence, steps: &Steps) -> Verdict {
        if let Some(fact) = claimed.facts.iter().find(|fact| !*self.cell(**fact)) {
            return Err(steps.unsent(fact));
        }
        let contents = claimed.contents.iter().all(|it| known.contents.contains(it));
        let values = claimed.values.iter().all(|it| known.values.contains(it));
        steps.need("a ballot stands for one value", contents && values)
    }
}

/// Returns the key of a message that names one.
pub fn key_of(msg: &Message) -> Option<&kv::Key> {
    match msg {
        Message::Invoke(msg::Invoke { key, .. })
        | Message::Read(msg::Read { key, .. })
        | Message::Prepare(msg::Prepare { key, .. })
        | Message::Accept(msg::Accept { key, .. })
        | Message::Sweep(msg::Sweep { key, .. })
        | Message::Held(msg::Held { key, .. }) => Some(key),
        _ => None,
    }
}
