//! A model of one member's [`Auditor`], to which the others answer in any order, late or twice.
//!
//! The data has one bucket, which changes between any two rounds. Damaged members all have the same
//! wrong digest, which is the worst case, and so has a node that is no member.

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
        "2 to 5 members, up to half of them damaged; 2 rounds; answers late, repeated or omitted",
        1_168,
        Audit,
        &[("an audit counts answers to an earlier round", Fault::MixesRounds, SOUND)],
    )
}

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    MixesRounds,
}

struct Audit(Option<Fault>);

#[derive(Clone, Debug, Hash, PartialEq)]
struct World {
    /// Whether each member is damaged. The first one is audited.
    damaged: Vec<bool>,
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
    fn digest(&self, node: usize, round: u64) -> u64 {
        if self.damaged.get(node) == Some(&false) { round } else { ROUNDS + round }
    }
}

impl Model for Audit {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let world = |members: usize, count: usize, first: usize| World {
            damaged: (0..members).map(|node| (first..first + count).contains(&node)).collect(),
            round: 0,
            has_answered: vec![false; members],
            auditor: start(&Auditor::default(), 0, ()),
        };
        let sizes =
            (2..=5).flat_map(|members| (0..=members / 2).map(move |count| (members, count)));
        let worlds = sizes.flat_map(|(members, count)| {
            (0..=count.min(1)).map(move |first| world(members, count, first))
        });
        worlds.collect()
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
                (0, Msg::Round { number, others, digests: vec![world.digest(0, number)] })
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
