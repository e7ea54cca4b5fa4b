//! Two clients change the functions or `notify-keyspace-events` through different nodes, while keys
//! move from chain 1 to chain 2, which has had none.
//!
//! Each node runs the [`Copier`] for one chain after the other, by the newest map that a chain has
//! told it. A node may crash, and its last request may then arrive at any later time, and again.

use super::chain::{Answered, Chain, Conditions, Run, report};
use crate::checker::intern::Interned;
use crate::components::System;
use chainring_commands::internal::shared::{Content, Copier, Request, Response};
use chainring_commands::move_state::step::Step;
use chainring_commands::move_state::{Mode, Plan, Status};
use chainring_commands::mover::{Wish, first_step, next_step};
use chainring_commands::shard_map::{Selection, ShardMap};
use chainring_commands::{Answer, Answers};
use stateright::{Model, Property};

const LOAD: Run =
    Run::Commands("FUNCTION LOAD '#!lua name=l\nredis.register_function(\"f\", function() end)'");

/// What the second client may send, while the first sends [`LOAD`].
const RIVALS: [Run; 3] = [
    Run::Commands(
        "FUNCTION LOAD REPLACE '#!lua name=l\nredis.register_function(\"g\", function() end)'",
    ),
    Run::Commands("FUNCTION DELETE l"),
    Run::Notifications(Some("KA")),
];

const ANSWERED: &str = "each chain with keys has an answered change of functions";
const ONWARD: &str = "no chain goes back to older functions";
const REPAIRED: &str = "a copy gives each chain the functions of the first";

pub(super) fn system() -> System {
    System::new(
        "move-functions",
        "3 chains and 1 move; 2 nodes each change the functions or a setting once, in one patch; 1 \
         of them crashes, and its request repeats",
        |lacks| Functions { lacks },
        &[
            ("a chain applies a late patch", Rule::CountsPatches, ANSWERED),
            ("a copier sends no empty patch", Rule::AlwaysApplies, ANSWERED),
            ("a source does not note a patch", Rule::NotesChanges, ANSWERED),
        ],
    )
}

#[derive(Clone, Copy, PartialEq)]
enum Rule {
    CountsPatches,
    AlwaysApplies,
    NotesChanges,
}

struct Functions {
    lacks: Option<Rule>,
}

/// What a chain answers about its libraries, its functions and `notify-keyspace-events`.
type Contents = [Answered; 2];

#[derive(Clone, Debug, Hash, PartialEq)]
struct World {
    chains: [Chain; 3],
    /// The mover's next step with its chain, and the plan of the mover's own chain.
    mover: Option<(u32, Interned<Step>, Option<Interned<Plan>>)>,
    /// The nodes whose clients have no answer yet.
    nodes: [Option<Node>; 2],
    /// The node that has crashed.
    crashed: Option<Node>,
    /// The contents of chain 0 at first, and after each change.
    history: Vec<Contents>,
    /// The place in `history` of the newest change that a client has got an answer to.
    answered: usize,
    /// For each chain, the first place in `history` that fits all that it has served so far.
    reached: [Option<usize>; 3],
}

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
struct Node {
    map: Interned<ShardMap>,
    /// The request under way, and its chain.
    sent: (u32, Run),
    /// Once chain 0 has executed the change: its place in the history, and the present copier.
    copying: Option<(usize, Copier)>,
}

#[derive(Clone, Copy, Debug)]
enum Action {
    Deliver(usize),
    Crash(usize),
    DeliverLate,
    Move,
}

impl Node {
    /// Returns the node as it starts to copy to the next chain with keys, if there is one.
    fn copying_after(self, change: usize, chain: u32) -> Option<Node> {
        let target = *self.map.active().iter().find(|target| **target > chain)?;
        let copier = Copier { target, content: Content::All };
        Some(Node { copying: Some((change, copier)), ..self }.sending(copier.first_step()))
    }

    fn sending(self, (chain, request): (u32, Request)) -> Node {
        Node { sent: (chain, Run::Shared(Interned::new(request))), ..self }
    }
}

fn contents(chain: &Chain) -> Contents {
    let conditions = Conditions { map: chain.status.ownership.map.number, ..Conditions::PLAIN };
    let reads = [Run::Commands("FUNCTION LIST WITHCODE; FUNCTION STATS"), Run::Notifications(None)];
    reads.map(|read| chain.ask(read, conditions))
}

fn has_keys(chain: &Chain) -> bool {
    let own = &chain.status.ownership;
    own.map.active().contains(&own.chain)
}

impl World {
    /// Returns the contents of each chain with keys.
    fn served(&self) -> impl Iterator<Item = Contents> {
        self.chains.iter().filter(|chain| has_keys(chain)).map(contents)
    }

    fn note_contents(&mut self) {
        for (chain, reached) in self.chains.iter().zip(&mut self.reached) {
            let is_served = |at: &usize| !has_keys(chain) || self.history[*at] == contents(chain);
            *reached = reached.and_then(|from| (from..self.history.len()).find(is_served));
        }
    }

    fn statuses(&self) -> [Status; 3] {
        self.chains.map(|chain| Status::clone(&chain.status))
    }

    fn order(&mut self, prefix: &str, source: u32) {
        let keys = Selection { prefix: prefix.into(), ..Selection::ALL };
        let wish = Wish { keys, source, target: source + 1, mode: Mode::Force, watch_ms: 0 };
        let step = wish.order(&self.statuses()).expect("no move is running");
        self.chains[0].run(Run::Step(Interned::new(step)), Conditions::PLAIN);
    }

    /// Takes the next step of the move, unless that has ended.
    fn step_of_move(&mut self) -> Option<()> {
        let all = self.statuses().map(Some);
        let begin = |own: &Status| {
            let (chain, step) = first_step(own, &all)?;
            Some((chain, Interned::new(step), own.ownership.plan().cloned().map(Interned::new)))
        };
        // The target's mover does the copying, and goes first.
        let (chain, step, plan) =
            self.mover.or_else(|| all.iter().flatten().rev().find_map(begin))?;
        let answers = self.chains[chain as usize].run(Run::Step(step), Conditions::PLAIN);
        let next = next_step(plan.as_deref(), Step::clone(&step), report(&answers));
        self.mover = next.map(|(chain, step)| (chain, Interned::new(step), plan));
        Some(())
    }

    fn end_move(&mut self) {
        while self.step_of_move().is_some() {}
    }
}

impl Functions {
    fn send(&self, world: &mut World, node: Node) -> Answered {
        let mut conditions = Conditions { map: node.map.number, ..Conditions::PLAIN };
        match self.lacks {
            Some(Rule::CountsPatches) => conditions.fault.hidden = b"C",
            Some(Rule::NotesChanges) => conditions.fault.lost = b"MN",
            Some(Rule::AlwaysApplies) | None => {}
        }
        let (chain, run) = node.sent;
        world.chains[chain as usize].run(run, conditions)
    }

    /// Delivers a node's request, and returns the node unless it has answered its client.
    fn deliver(&self, world: &mut World, node: Node) -> Option<Node> {
        let answers = self.send(world, node);
        let reply = match Answers::new(&answers).next() {
            Some(Answer::Reply(reply)) => reply,
            Some(Answer::Moved(map)) => {
                let newer = ShardMap::decode(map).filter(|map| map.number > node.map.number);
                let Some(map) = newer.map(Interned::new) else { return Some(node) };
                let node = Node { map, ..node };
                return node.copying.map_or(Some(node), |it| node.copying_after(it.0, 0));
            }
            other => panic!("a chain has answered {other:?}"),
        };
        let Some((change, copier)) = node.copying else {
            world.history.push(contents(&world.chains[0]));
            return node.copying_after(world.history.len() - 1, 0);
        };
        let response = Response::decode(reply).expect("a response decodes");
        let is_left_out = self.lacks == Some(Rule::AlwaysApplies)
            && contents(&world.chains[copier.target as usize]) == contents(&world.chains[0]);
        if let Some(step) = copier.next_step(response).filter(|_| !is_left_out) {
            return Some(node.sending(step));
        }
        let next = node.copying_after(change, copier.target);
        if next.is_none() {
            world.answered = world.answered.max(change);
        }
        next
    }

    /// Says whether all chains are equal after the copies that the head of chain 0 repeats.
    fn is_repaired(&self, mut world: World) -> bool {
        world.end_move();
        let map = Interned::new(world.chains[0].status.ownership.map.clone());
        let mut head = Node { map, sent: (0, Run::Sweep), copying: None }.copying_after(0, 0);
        while let Some(node) = head {
            head = self.deliver(&mut world, node);
        }
        world.served().all(|it| it == contents(&world.chains[0]))
    }
}

impl Model for Functions {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let chains = [0, 1, 2].map(Chain::new);
        let mut world = World {
            chains,
            mover: None,
            nodes: [None; 2],
            crashed: None,
            history: vec![contents(&chains[0])],
            answered: 0,
            reached: [Some(0); 3],
        };
        world.order("k", 0);
        world.end_move();
        world.order("kk", 1);
        let map = Interned::new(world.chains[0].status.ownership.map.clone());
        let node = |run| Some(Node { map, sent: (0, run), copying: None });
        RIVALS.map(|rival| World { nodes: [LOAD, rival].map(node), ..world.clone() }).into()
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        for (at, node) in world.nodes.iter().enumerate() {
            let Some(node) = node else { continue };
            actions.push(Action::Deliver(at));
            // A read that arrives after the crash changes nothing, so one crash stands for all.
            let Run::Shared(request) = node.sent.1 else { continue };
            if world.crashed.is_none() && !matches!(*request, Request::Compare(_)) {
                actions.push(Action::Crash(at));
            }
        }
        actions.extend(world.crashed.map(|_| Action::DeliverLate));
        actions.push(Action::Move);
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut next = world.clone();
        match action {
            Action::Deliver(at) => next.nodes[at] = self.deliver(&mut next, world.nodes[at]?),
            Action::Crash(at) => next.crashed = next.nodes[at].take(),
            Action::DeliverLate => _ = self.send(&mut next, world.crashed?),
            Action::Move => next.step_of_move()?,
        }
        next.note_contents();
        (next != *world).then_some(next)
    }

    fn format_action(&self, action: &Action) -> String {
        match action {
            Action::Deliver(node) => format!("the request of node {node} is answered"),
            Action::Crash(node) => format!("node {node} crashes"),
            Action::DeliverLate => "the request of the crashed node arrives".into(),
            Action::Move => "the move takes a step".into(),
        }
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always(ANSWERED, |_, world| {
                world.served().all(|it| world.history[world.answered..].contains(&it))
            }),
            Property::<Self>::always(ONWARD, |_, world| !world.reached.contains(&None)),
            Property::<Self>::always(REPAIRED, |model, world| model.is_repaired(world.clone())),
            Property::<Self>::sometimes("three chains have two answered changes", |_, world| {
                world.answered == 2 && world.served().count() == 3
            }),
        ]
    }
}
