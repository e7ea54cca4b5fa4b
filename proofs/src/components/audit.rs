//! A model of one member's [`Auditor`], to which the others answer in any order, late or twice.
//!
//! The data has one bucket, which changes between any two rounds. Damaged members all have the same
//! wrong digest, which is the worst case, and so has a node that is no member. The last members may
//! be full copies of a damaged one, made since the audited member last agreed with the others.

use super::System;
use super::steps::{deliver, start};
use chainring_model::chain::audit::{Auditor, AuditorState, Finding, Msg};
use stateright::actor::Id;
use stateright::{Model, Property};

const ROUNDS: u64 = 2;

const SOUND: &str = "a sound member is never outvoted";
const FOUND: &str = "a damaged member that all have answered is outvoted or in dispute";
const OUTVOTED: &str = "a member is outvoted";

pub(super) fn system() -> System {
    System::new(
        "audit",
        "2 to 5 members, up to half of them damaged, and any number of copies of those; 2 rounds; \
         answers late, repeated or omitted",
        Audit,
        &[
            ("an audit counts answers to an earlier round", Fault::MixesRounds, SOUND),
            ("a copy of a damaged member has a vote", Fault::CountsCopies, SOUND),
        ],
    )
}

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    MixesRounds,
    CountsCopies,
}

struct Audit(Option<Fault>);

#[derive(Clone, Debug, Hash, PartialEq)]
struct World {
    /// Whether each member is damaged. The first one is audited.
    damaged: Vec<bool>,
    /// How many of the last members are copies.
    copies: usize,
    round: u64,
    /// Whether each member's last answer to this round had a digest.
    has_answered: Vec<bool>,
    auditor: AuditorState,
}

#[derive(Clone, Debug, PartialEq)]
enum Action {
    Round,
    Answer { node: usize, round: u64, has_digest: bool },
}

impl World {
    /// Damages `count` members from `first` on, and the copies.
    fn new(members: usize, first: usize, count: usize, copies: usize) -> Self {
        let is_damaged = |node| (first..first + count).contains(&node) || node >= members - copies;
        World {
            damaged: (0..members).map(is_damaged).collect(),
            copies,
            round: 0,
            has_answered: vec![false; members],
            auditor: start(&Auditor::default(), 0, ()),
        }
    }

    fn digest(&self, node: usize, round: u64) -> u64 {
        if self.damaged.get(node) == Some(&false) { round } else { ROUNDS + round }
    }
}

impl Model for Audit {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let mut worlds = Vec::new();
        for members in 2..=5 {
            for count in 0..=members / 2 {
                worlds.extend((0..=count.min(1)).map(|first| World::new(members, first, count, 0)));
                let copies = (1..members - count).filter(|_| count > 0);
                worlds.extend(copies.map(|copies| World::new(members, 1, count, copies)));
            }
        }
        worlds
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        actions.extend((world.round < ROUNDS).then_some(Action::Round));
        for node in 1..=world.damaged.len() {
            for round in 1..=world.round {
                actions.extend([true, false].map(|has_digest| Action::Answer {
                    node,
                    round,
                    has_digest,
                }));
            }
        }
    }

    fn next_state(&self, last: &World, action: Action) -> Option<World> {
        let (mut world, members) = (last.clone(), last.damaged.len());
        let (src, msg) = match action {
            Action::Round => {
                world.round += 1;
                world.has_answered = (0..members).map(|node| node == 0).collect();
                let (number, others) = (world.round, Id::vec_from(1..members));
                let round = Msg::Round { number, others, digests: vec![world.digest(0, number)] };
                deliver(&Auditor::default(), &mut world.auditor, (0, 0, round));
                let agreed_in = if self.0 == Some(Fault::CountsCopies) { 2 } else { 1 };
                let copied_in = |node| if node >= members - world.copies { 2 } else { 0 };
                let copied_in = (1..members).map(|node| (Id::from(node), copied_in(node)));
                (0, Msg::copies(agreed_in, copied_in.collect()))
            }
            Action::Answer { node, round, has_digest } => {
                if round == world.round && node < members {
                    world.has_answered[node] = has_digest;
                }
                let number = if self.0 == Some(Fault::MixesRounds) { world.round } else { round };
                let digests = vec![has_digest.then(|| world.digest(node, round))];
                (node, Msg::Answer { number, digests })
            }
        };
        deliver(&Auditor::default(), &mut world.auditor, (src, 0, msg));
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(SOUND, |_, world: &World| {
                world.damaged[0] || world.auditor.finding() != Finding::Outvoted
            }),
            Property::always(FOUND, |_, world: &World| {
                let is_known = world.damaged[0] && world.has_answered.iter().all(|it| *it);
                !is_known || world.auditor.finding() >= Finding::Disputed
            }),
            Property::sometimes(OUTVOTED, |_, world: &World| {
                world.auditor.finding() == Finding::Outvoted
            }),
        ]
    }
}
