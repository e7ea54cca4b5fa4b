//! The nodes' actors, the network between them, and its faults.

use super::Rule;
use crate::components::steps::{self, Event, Sent};
use chainring_model::coordinator::{Key, Msg, MsgOf, Row};
use chainring_model::internal::metadata::{
    Metadata, MetadataActor, Observed, Request, State, Timer, Voters, Zone,
};
use chainring_model::store::{MapStore, Store};
use stateright::actor::{Actor, Command, Id, Out};
use std::collections::VecDeque;

pub(super) const NODES: usize = 3;

/// How many rounds of all nodes a cluster may need to settle.
const ROUNDS: usize = 8;

type Disk = MapStore<Key, Row<Metadata>>;
type Messages = VecDeque<Sent<MsgOf<Metadata>>>;

#[derive(Clone, Debug, Hash)]
pub(super) struct Node {
    pub observed: Observed,
    pub is_dead: bool,
    state: Option<State<Disk>>,
    /// Whether the timer that begins a ballot is set.
    drives: bool,
}

#[derive(Clone, Debug, Hash)]
pub(super) struct Cluster {
    pub nodes: [Node; NODES],
    pub lacks: Option<Rule>,
    /// Whether two nodes have had different values of one version.
    pub has_forked: bool,
    /// How many exchanges may still be held back.
    pub holds: u8,
    /// How many nodes may still be cut off or restarted.
    pub faults: u8,
    cut_off: Option<usize>,
    late: Messages,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Move {
    /// A node's timer fires. The messages from this one on are held back.
    Fire(usize, Timer, Option<usize>),
    /// The messages that were held back arrive.
    Release,
    CutOff(usize),
    Heal,
    Restart(usize),
}

const DRIVE: Timer = Timer::Voter(chainring_model::coordinator::Timer::Drive);

/// Returns the coordinators of a view.
pub(super) fn view(epoch: u64, nodes: &[usize]) -> Voters {
    Voters { epoch, nodes: nodes.iter().copied().map(Id::from).collect() }
}

impl Node {
    pub fn metadata(&self) -> &Metadata {
        &self.state.as_ref().expect("each node has a store").voter.decided
    }

    fn actor(&self, id: usize) -> MetadataActor<Disk> {
        MetadataActor::new(self.observed.clone(), vec![((id + 1) % NODES).into()])
    }
}

impl Cluster {
    /// Starts nodes that have no metadata, and know this view.
    pub fn new(coordinators: Voters, lacks: Option<Rule>) -> Self {
        let nodes = (0..NODES).map(|node| (node.into(), Zone::default())).collect();
        let observed = Observed { nodes, coordinators, ..Observed::default() };
        let node = Node { observed, is_dead: false, state: None, drives: false };
        let mut cluster = Cluster {
            nodes: std::array::from_fn(|_| node.clone()),
            lacks,
            has_forked: false,
            holds: 0,
            faults: 1,
            cut_off: None,
            late: Messages::new(),
        };
        let mut disk = Disk::default();
        MetadataActor::init(&mut disk);
        (0..NODES).for_each(|id| cluster.start(id, disk.clone()));
        cluster
    }

    /// Returns a settled cluster in which all nodes are voters.
    pub fn settled(lacks: Option<Rule>) -> Self {
        let mut cluster = Cluster::new(view(1, &[0, 1, 2]), lacks);
        assert!(cluster.settles(), "a new cluster settles");
        cluster
    }

    pub fn living(&self) -> impl Iterator<Item = (usize, &Node)> {
        self.nodes.iter().enumerate().filter(|(_, node)| !node.is_dead)
    }

    pub fn moves(&self) -> Vec<Move> {
        let mut moves = Vec::new();
        for (id, node) in self.living() {
            // A ballot is repeated only when it can succeed, which bounds the ballots.
            let drive = (node.drives && self.reaches_voters(id)).then_some(DRIVE);
            for timer in drive.into_iter().chain([Timer::Round]) {
                moves.push(Move::Fire(id, timer, None));
                let count = if self.holds > 0 { self.clone().fire(id, timer, None) } else { 0 };
                moves.extend((1..count).map(|first| Move::Fire(id, timer, Some(first))));
            }
            if self.faults > 0 {
                moves.extend([Move::CutOff(id), Move::Restart(id)]);
            }
        }
        moves.extend((!self.late.is_empty()).then_some(Move::Release));
        moves.extend(self.cut_off.map(|_| Move::Heal));
        moves
    }

    fn reaches_voters(&self, id: usize) -> bool {
        let voters = &self.nodes[id].metadata().voters.nodes;
        let reached = voters.iter().filter(|voter| self.carries(id, usize::from(**voter)));
        reached.count() * 2 > voters.len()
    }

    fn carries(&self, src: usize, dst: usize) -> bool {
        let is_cut = src != dst && self.cut_off.is_some_and(|it| it == src || it == dst);
        !is_cut && !self.nodes[dst].is_dead
    }

    pub fn make(&mut self, step: Move) {
        match step {
            Move::Fire(id, timer, first_late) => drop(self.fire(id, timer, first_late)),
            Move::Release => {
                let late = std::mem::take(&mut self.late);
                self.exchange(late, None);
            }
            Move::CutOff(id) => {
                self.faults -= 1;
                self.cut_off = Some(id);
            }
            Move::Heal => self.cut_off = None,
            Move::Restart(id) => {
                self.faults -= 1;
                self.restart(id);
            }
        }
    }

    /// Ends all faults, and returns whether the living nodes then come to one version in which they
    /// request nothing.
    pub fn settles(&mut self) -> bool {
        self.cut_off = None;
        for _ in 0..ROUNDS {
            for id in 0..NODES {
                if !self.nodes[id].is_dead {
                    self.fire(id, Timer::Round, None);
                    if self.nodes[id].drives {
                        self.fire(id, DRIVE, None);
                    }
                }
            }
            let newest = self.living().map(|(_, node)| node.metadata().version).max();
            if self.living().all(|(id, node)| {
                Some(node.metadata().version) == newest
                    && !node.drives
                    && node.metadata().next_requests(id.into(), &node.observed).is_empty()
            }) {
                return true;
            }
        }
        false
    }

    fn restart(&mut self, id: usize) {
        let state = self.nodes[id].state.take().expect("each node has a store");
        self.start(id, state.voter.store);
    }

    fn start(&mut self, id: usize, disk: Disk) {
        let node = &mut self.nodes[id];
        let mut out = Out::new();
        node.state = node.actor(id).on_start(id.into(), &Some(disk), &mut out);
        node.drives = false;
        self.perform(id, out, &mut Messages::new());
    }

    /// Returns the number of messages that have followed.
    fn fire(&mut self, id: usize, timer: Timer, first_late: Option<usize>) -> usize {
        let mut messages = Messages::new();
        self.nodes[id].drives &= timer != DRIVE;
        self.handle(id, Event::Timer(timer), &mut messages);
        self.exchange(messages, first_late)
    }

    fn exchange(&mut self, mut messages: Messages, first_late: Option<usize>) -> usize {
        let mut count = 0;
        while let Some((src, dst, msg)) = messages.pop_front() {
            if !self.carries(src, dst) {
                continue;
            }
            // Questions are repeated in each round, so a late one is nothing new.
            if !matches!(msg, Msg::Ask(_)) {
                if first_late == Some(count) {
                    messages.push_front((src, dst, msg));
                    messages.retain(|(.., msg)| !matches!(msg, Msg::Ask(_)));
                    self.holds -= 1;
                    self.late = messages;
                    break;
                }
                count += 1;
            }
            let msg = self.as_received(msg);
            self.handle(dst, Event::Message(src, msg), &mut messages);
        }
        count
    }

    fn handle(&mut self, id: usize, event: Event<MetadataActor<Disk>>, messages: &mut Messages) {
        let node = &mut self.nodes[id];
        let out = steps::handle(&node.actor(id), &mut node.state, id, event);
        self.perform(id, out, messages);
        let own = self.nodes[id].metadata();
        let mut all = self.nodes.iter().map(Node::metadata);
        self.has_forked |= all.any(|other| other.version == own.version && other != own);
    }

    fn perform(&mut self, id: usize, out: Out<MetadataActor<Disk>>, messages: &mut Messages) {
        let node = &mut self.nodes[id];
        for command in out {
            match command {
                Command::Send(dst, msg) => messages.push_back((id, dst.into(), msg)),
                Command::SetTimer(DRIVE, _) => node.drives = true,
                Command::CancelTimer(DRIVE) => node.drives = false,
                _ => {}
            }
        }
        if let Some(state) = node.state.as_mut().filter(|_| self.lacks == Some(Rule::VoteSaved)) {
            state.voter.accepted = None;
            state.voter.store.delete(&Key::Vote);
        }
    }

    /// Returns the message itself, except in the mutant in which one file speaks for all.
    fn as_received(&self, mut msg: MsgOf<Metadata>) -> MsgOf<Metadata> {
        if let Msg::Report(requests) = &mut msg
            && self.lacks == Some(Rule::FilesByMajority)
            && let Some(&Request::File(_, true)) = requests.all.last()
        {
            requests.all.extend((0..NODES).map(|node| Request::File(node.into(), true)));
        }
        msg
    }
}
