//! A model of a ring's reads of several keys: a real gateway asks real nodes.
//!
//! All nodes have voted for the first value of `x`, and for the only value of `y`. A second value
//! of `x` reaches any nodes as a proposal, and node 1 also as a copy. The ring may move on without
//! node 0 and the gateway, and choose a third value at other nodes.

mod shapes;

use super::System;
use super::steps::{self, Sent};
use crate::sorted::{VecMap, VecSet};
use chainring_model::internal::{GROUPS, Mutable};
use chainring_model::internal::{Rule, mechanisms_without};
use chainring_model::kv::{Key, Op, OpId, Outcome, Value};
use chainring_model::ring::group::{InvokeReads, ReadKeys, ReturnReads, Votes};
use chainring_model::ring::msg::{Accept, Copies, Invoke, Return};
use chainring_model::ring::{self, Ballot, Content, Copied, Message, Node, RECENT, Register, Ring};
use chainring_model::ring::{Gateway, Timeouts, Timer, View};
use chainring_model::shipped::RingActors;
use chainring_model::store::MapStore;
use chainring_model::{Without, coordinator};
use stateright::actor::Id;
use stateright::{Model, Property};

const NODES: usize = 3;
const GATEWAY: usize = 9;
const CLIENT: usize = 10;

/// The request slot of the groups, and those that name their reads.
const LANES: [u32; 3] = [0, 1, 2];

const CHOSEN: &str = "a group reads only values that are chosen";
const CURRENT: &str = "a group misses no value that was chosen before it began";

type Disk = MapStore<ring::Key, ring::Row>;

pub(super) fn systems() -> [System; 3] {
    [
        System::new(
            "group",
            "3 nodes; 1 group of 2 keys, which may time out, from a replica's node or from \
             another; 1 write, 1 copy and 1 move of the ring beside it; any loss and delay",
            |lacks| Setup { groups: 1, lacks },
            &[
                ("a group adds up votes for two ballots", Rule::OneBallot, CHOSEN),
                ("a group trusts one replica", Rule::MajorityOfVotes, CURRENT),
                ("a group takes a ballot for a value", Rule::ValueAwaited, CHOSEN),
                ("a group counts copies as votes", Rule::CopyIsNoVote, CHOSEN),
                ("a group is answered in any epoch", Rule::RingEpochCheck, CURRENT),
            ],
        ),
        System::new(
            "group-twice",
            "the same with 2 groups, one after the other, and without the copy and the move",
            |lacks| Setup { groups: 2, lacks },
            &[("a group counts answers to an earlier one", Rule::OwnAnswers, CURRENT)],
        ),
        shapes::system(),
    ]
}

struct Setup {
    groups: u64,
    lacks: Option<Rule>,
}

#[derive(Clone, Debug, Hash)]
struct World {
    gateway: ring::ActorState<Disk>,
    nodes: Vec<ring::ActorState<Disk>>,
    /// The replica on the gateway's node, which may be outside the ring.
    own: usize,
    /// The nodes that have voted for the second value.
    voters: VecSet<usize>,
    has_moved: bool,
    groups: u64,
    /// The newest value that was chosen when the last group began.
    oldest: u64,
    requests: VecMap<usize, ReadKeys>,
    answers: VecSet<(usize, Votes)>,
    has_read_second: bool,
    has_gone_alone: bool,
    is_unchosen: bool,
    is_stale: bool,
}

#[derive(Clone, Debug)]
enum Action {
    Accept(usize),
    Copy(usize),
    Move,
    Start,
    Answer(usize),
    Count(usize, Votes),
    Timeout,
}

fn ring_of(members: [usize; NODES]) -> Ring {
    Ring::with(members.map(Id::from), 1, 3)
}

fn view() -> View {
    View::stable(1, ring_of([0, 1, 2]))
}

fn op_id(seq: u64) -> OpId {
    OpId { gateway: GATEWAY.into(), incarnation: 1, lane: 0, seq }
}

fn value(n: u64) -> Option<Value> {
    Some(n.to_string().as_str().into())
}

/// Returns the register with the value `n`, in a ballot of that number.
fn register(n: u64) -> Register {
    let ballot = Ballot { epoch: 1, n, gateway: GATEWAY.into(), incarnation: 1 };
    let content = Content { version: n, value: value(n), recent: Vec::new() };
    Register { promised: ballot, accepted: ballot, voted: true, content }
}

/// The value of `y`.
const OF_Y: u64 = 7;

impl World {
    fn is_second_chosen(&self) -> bool {
        self.voters.len() * 2 > NODES
    }

    fn newest(&self) -> u64 {
        if self.has_moved { 3 } else { 1 + u64::from(self.is_second_chosen()) }
    }

    /// Judges what the client gets.
    fn read(&mut self, answer: &ReturnReads) {
        self.has_gone_alone |= !answer.alone.is_empty();
        for Return { id, outcome } in &answer.returns {
            let found =
                if let Outcome::Value(found) = outcome { Some(found.clone()) } else { None };
            if id.lane == LANES[1] {
                let is_second = found == value(2) && self.is_second_chosen();
                self.has_read_second |= is_second;
                self.is_unchosen |= !is_second && found != value(1);
                self.is_stale |= (1..self.oldest).any(|older| found == value(older));
            } else {
                self.is_unchosen |= found != value(OF_Y);
            }
        }
    }

    /// Takes the messages of a gateway's step.
    fn route(&mut self, sent: Vec<Sent<Message>>) {
        for (_, dst, msg) in sent {
            match msg {
                Message::ReadKeys(request) => self.requests.insert(dst, request),
                Message::ReturnReads(answer) => self.read(&answer),
                _ => {}
            }
        }
    }
}

impl Setup {
    fn actor(&self) -> ring::Actor<Disk, Without> {
        let actors = RingActors::new(Timeouts::default(), RECENT, mechanisms_without(self.lacks));
        ring::Actor::Node(actors.node(None))
    }

    /// Delivers a message to a node, and returns its answer.
    fn deliver(
        &self,
        world: &mut World,
        (src, node): (usize, usize),
        msg: Message,
    ) -> Option<Message> {
        let sent = steps::deliver(&self.actor(), &mut world.nodes[node], (src, node, msg));
        sent.into_iter().find(|(_, dst, _)| *dst == src).map(|(.., answer)| answer)
    }

    fn gateway(&self, own: usize) -> ring::Actor<Disk, Without> {
        let actors = RingActors::new(Timeouts::default(), RECENT, Without(None)).at_level(GROUPS);
        let gateway = actors.gateway(vec![CLIENT.into()]).beside(own.into());
        ring::Actor::Gateway(gateway.keeping(self.lacks.into()))
    }

    fn tell_gateway(&self, world: &mut World, src: usize, msg: Message) {
        let sent =
            steps::deliver(&self.gateway(world.own), &mut world.gateway, (src, GATEWAY, msg));
        world.route(sent);
    }

    /// Starts the next group. The client no longer waits for the last one.
    fn start(&self, world: &mut World) {
        world.groups += 1;
        world.oldest = world.newest();
        world.requests = VecMap::new();
        let [id, of_x, of_y] = LANES.map(|lane| OpId { lane, ..op_id(world.groups) });
        let read = |(id, key): (OpId, &str)| Invoke { id, key: key.into(), op: Op::Get };
        let reads = [(of_x, "x"), (of_y, "y")].map(read).into();
        // With two groups, a late request would only repeat what a late answer shows.
        let spare = (self.groups == 1).then_some(Id::from(1)).into_iter().collect();
        self.tell_gateway(world, CLIENT, Message::InvokeReads(InvokeReads { id, reads, spare }));
    }
}

impl Model for Setup {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let mut disk = Disk::default();
        Node::init(&mut disk, view());
        Node::plant(&mut disk, &"x".into(), register(1));
        Node::plant(&mut disk, &"y".into(), register(OF_Y));
        let start = |id| steps::start(&self.actor(), id, disk.clone());
        let nodes = Vec::from_iter((0..NODES).map(start));
        let mut disk = Disk::default();
        Gateway::init(&mut disk, view());
        let world = |own| World {
            gateway: steps::start(&self.gateway(own), GATEWAY, disk.clone()),
            nodes: nodes.clone(),
            own,
            voters: VecSet::new(),
            has_moved: false,
            groups: 0,
            oldest: 0,
            requests: VecMap::new(),
            answers: VecSet::new(),
            has_read_second: false,
            has_gone_alone: false,
            is_unchosen: false,
            is_stale: false,
        };
        [0, GATEWAY].map(world).into()
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        actions.extend((0..NODES).filter(|it| !world.voters.contains(it)).map(Action::Accept));
        if self.groups == 1 {
            let may_copy = !world.voters.is_empty() && !world.voters.contains(&1);
            actions.extend(may_copy.then_some(Action::Copy(1)));
            actions.extend((!world.has_moved).then_some(Action::Move));
            actions.extend((world.groups > 0).then_some(Action::Timeout));
        }
        actions.extend((world.groups < self.groups).then_some(Action::Start));
        actions.extend(world.requests.iter().map(|(node, _)| Action::Answer(*node)));
        actions.extend(world.answers.iter().map(|(src, it)| Action::Count(*src, it.clone())));
    }

    fn next_state(&self, before: &World, action: Action) -> Option<World> {
        let (mut world, key) = (before.clone(), Key::from("x"));
        let Register { accepted, content, .. } = register(2);
        match action {
            Action::Accept(node) => {
                let accept = Accept { id: op_id(0), key, ballot: accepted, content, rider: None };
                let msg = Message::Accept(accept);
                let answer = self.deliver(&mut world, (GATEWAY, node), msg)?;
                let Message::Accepted(_) = answer else { return None };
                world.voters.insert(node);
            }
            Action::Copy(node) => {
                let rows = vec![Copied { key, accepted, voted: true, content }];
                let msg = Message::Copies(Copies { epoch: 1, rows, rest: Vec::new(), then: None });
                self.deliver(&mut world, (*before.voters.first()?, node), msg);
            }
            Action::Move => {
                let view = View::joint(2, view().old, ring_of([3, 4, 5]));
                let install = coordinator::Msg::Install(coordinator::msg::Install { view });
                for node in 1..NODES {
                    let msg = Message::Views(install.clone());
                    self.deliver(&mut world, (GATEWAY, node), msg);
                }
                world.has_moved = true;
            }
            Action::Start => self.start(&mut world),
            Action::Answer(node) => {
                let msg = Message::ReadKeys(world.requests.remove(&node)?);
                let answer = self.deliver(&mut world, (GATEWAY, node), msg)?;
                let Message::Votes(votes) = answer else { return None };
                world.answers.insert((node, votes));
            }
            Action::Count(src, votes) => {
                world.answers.remove(&(src, votes.clone()));
                self.tell_gateway(&mut world, src, Message::Votes(votes));
            }
            Action::Timeout => {
                let timer = Timer::Resend(LANES[0]);
                let sent =
                    steps::fire(&self.gateway(world.own), &mut world.gateway, GATEWAY, &timer);
                world.route(sent);
            }
        }
        Some(world)
    }

    fn format_action(&self, action: &Action) -> String {
        match action {
            Action::Accept(node) => format!("node {node} accepts the second value of x"),
            Action::Copy(node) => format!("node {node} copies the second value of x"),
            Action::Move => "the ring moves on, and chooses a third value of x".into(),
            Action::Start => "the client asks its gateway for x and y".into(),
            Action::Timeout => "the gateway has waited long enough".into(),
            Action::Answer(node) => format!("node {node} answers"),
            Action::Count(node, votes) => {
                format!("the gateway gets the answer of node {node} to group {}", votes.id.seq)
            }
        }
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            always(CHOSEN, |_, world| !world.is_unchosen),
            always(CURRENT, |_, world| !world.is_stale),
            sometimes("a group reads the second value", |_, world| world.has_read_second),
            sometimes("a key goes on alone", |_, world| world.has_gone_alone),
        ]
    }
}
