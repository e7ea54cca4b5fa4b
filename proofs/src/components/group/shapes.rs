//! A model of one group of reads on each shape of ring, view and register.
//!
//! Nothing is written. Each replica of the first key starts with any of its registers, and the
//! second key has other replicas.

use super::{CHOSEN, Disk, GATEWAY, op_id, register};
use crate::components::{System, steps};
use crate::sorted::VecMap;
use chainring_model::Without;
use chainring_model::internal::Rule;
use chainring_model::internal::{Limits, limited};
use chainring_model::kv::{Key, Value};
use chainring_model::ring::group::{GroupRead, Verdict, Votes};
use chainring_model::ring::place::position;
use chainring_model::ring::{self, Message, Node, RECENT, Register, Ring, Timeouts, View};
use chainring_model::shipped::RingActors;
use stateright::actor::Id;
use stateright::{Model, Property};

const NODES: usize = 4;

/// The longest value in a group.
const SMALL_BYTES: usize = 1;

/// The registers that a replica may have: none, a small value or a large one.
const NUMBERS: [u64; 3] = [0, 1, 22];

pub(super) fn system() -> System {
    System::new(
        "group-shapes",
        "4 nodes with 2 or 3 replicas of each key, in a stable or a joint view; 1 group of 2 keys \
         from any node; each replica has no value, a small one or a large one",
        Setup,
        &[],
    )
}

struct Setup(Option<Rule>);

#[derive(Clone, Debug, Hash)]
struct World {
    read: GroupRead,
    answers: VecMap<usize, Votes>,
    /// The chosen value of each key, if a quorum of the view has one.
    chosen: [Option<Option<Value>>; 2],
    verdicts: [Option<Verdict>; 2],
}

fn ring_of(members: std::ops::Range<usize>, replicas: u8) -> Ring {
    Ring::with(members.map(Id::from), 1, replicas)
}

/// Returns two keys with different replicas.
fn keys(ring: &Ring) -> [Key; 2] {
    let first = Key::from("x");
    let differs = |key: &Key| ring.replicas(position(key)) != ring.replicas(position(&first));
    let second = (0..).map(|n: u32| Key::from(n.to_string().as_str())).find(differs);
    [first.clone(), second.expect("the ring has more nodes than replicas")]
}

fn stored(number: u64) -> Option<Register> {
    (number > 0).then(|| register(number))
}

impl Setup {
    /// Starts a group, in which each node answers from its register of the first key. All have a
    /// small value of the second.
    fn start(&self, view: &View, numbers: [u64; NODES], own: usize) -> Option<World> {
        let keys = keys(&view.old);
        let (read, requests) =
            GroupRead::begin(op_id(1), view, own.into(), keys.iter(), self.0.into())?;
        let node = RingActors::new(Timeouts::default(), RECENT, Without(None)).node(None);
        let limits = Limits { grouped_bytes: SMALL_BYTES, ..Limits::default() };
        let actor = limited(ring::Actor::Node(node), limits);
        let mut answers = VecMap::new();
        for (node, request) in requests {
            let node = usize::from(node);
            let mut disk = Disk::default();
            Node::init(&mut disk, view.clone());
            for (key, number) in keys.iter().zip([numbers[node], 7]) {
                stored(number).into_iter().for_each(|it| Node::plant(&mut disk, key, it));
            }
            let mut state = steps::start(&actor, node, disk);
            let sent = (GATEWAY, node, Message::ReadKeys(request));
            if let Some((.., Message::Votes(votes))) =
                steps::deliver(&actor, &mut state, sent).pop()
            {
                answers.insert(node, votes);
            }
        }
        let has_quorum = |number: &u64| {
            view.is_quorum(position(&keys[0]), |id| numbers[usize::from(id)] == *number)
        };
        let value = |number| stored(number).and_then(|it| it.content.value);
        let chosen = [NUMBERS.into_iter().find(has_quorum).map(value), Some(value(7))];
        Some(World { read, answers, chosen, verdicts: [None, None] })
    }
}

impl Model for Setup {
    type State = World;
    type Action = usize;

    fn init_states(&self) -> Vec<World> {
        let views = [
            View::stable(1, ring_of(0..NODES, 2)),
            View::stable(1, ring_of(0..NODES, 3)),
            View::joint(1, ring_of(0..NODES, 3), ring_of(1..NODES, 3)),
        ];
        let kinds = NUMBERS.len();
        let mut all = Vec::new();
        for view in &views {
            for choice in 0..kinds.pow(NODES as u32) {
                let numbers =
                    std::array::from_fn(|at| NUMBERS[choice / kinds.pow(at as u32) % kinds]);
                all.extend((0..NODES).filter_map(|own| self.start(view, numbers, own)));
            }
        }
        all
    }

    fn actions(&self, world: &World, actions: &mut Vec<usize>) {
        actions.extend(world.answers.iter().map(|(node, _)| *node));
    }

    fn next_state(&self, world: &World, node: usize) -> Option<World> {
        let mut next = world.clone();
        let World { read, answers, verdicts, .. } = &mut next;
        read.on_votes(node.into(), answers.remove(&node)?, |key, it| verdicts[key] = Some(it));
        Some(next)
    }

    fn format_action(&self, node: &usize) -> String {
        format!("the gateway gets the answer of node {node}")
    }

    fn properties(&self) -> Vec<Property<Self>> {
        type Claim = Property<Setup>;
        vec![
            Claim::always(CHOSEN, |_, world| {
                world.verdicts.iter().zip(&world.chosen).all(|(verdict, chosen)| match verdict {
                    Some(Verdict::Chosen(value)) => chosen.as_ref() == Some(value),
                    Some(Verdict::Alone) | None => true,
                })
            }),
            Claim::always("a group that has all answers has decided each key", |_, world| {
                !world.answers.is_empty() || world.verdicts.iter().all(Option::is_some)
            }),
            Claim::always("replicas that agree on a small value decide it", |_, world| {
                world.verdicts[1] != Some(Verdict::Alone)
            }),
            Claim::sometimes("a group reads an absent key", |_, world| {
                world.verdicts[0] == Some(Verdict::Chosen(None))
            }),
        ]
    }
}
