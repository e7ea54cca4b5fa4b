//! A model of a node whose cluster changes around it: it has no peers, or does without them, or
//! needs one.
//!
//! A step is one round. The node's clock is exact or an hour ahead, and its peer's is exact.
//! Whatever arrives does so at once.

use super::MS;
use crate::components::{System, steps};
use chainring_model::clocks::{MARGIN, Micros, Msg, ROUND, State};
use chainring_model::internal::{ClockActor, NextRound, Rule};
use stateright::actor::Id;
use stateright::{Model, Property};

const OWN: &str = "a node without peers follows its clock";
const TRUSTED: &str = "a node trusts its clock only after its peers' silence";
const HAS_TIME: &str = "a node that can serve has a time";
const OFFERS: &str = "a node passes on exactly the times that a peer has confirmed";
const FOLLOWS: &str = "an adopted time follows its source";

const HOUR: Micros = 3_600_000 * MS;

/// The true time in each round, which is also what the monotonic clock reads.
const NOW: Micros = 2 * HOUR;

/// The other node of the node's chain, and a node of another chain.
const MATE: usize = 1;
const STRANGER: usize = 2;

/// The numbers of silent rounds after which a node that serves alone may use its clock, and must.
const MAY_TRUST: u8 = 8;
const MUST_TRUST: u8 = 12;

pub(super) fn system() -> System {
    System::new(
        "clocks-peers",
        "1 node that has no peers, serves alone, needs a peer or is a chain of its own, in any \
         order; its clock is right or wrong; any answers lost",
        Peers,
        &[
            ("a node that needs its peers trusts its clock", Rule::OwnClockIfAlone, TRUSTED),
            ("a node without a time asks for none", Rule::TimeAdopted, FOLLOWS),
        ],
    )
}

struct Peers(Option<Rule>);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Role {
    NoPeers,
    /// The other node of its chain is down, and it serves without that.
    ServesAlone,
    NeedsPeer,
    /// Its chain has no other node.
    OwnChain,
}

#[derive(Clone, Copy, Debug)]
struct Round {
    role: Role,
    /// The error of the node's wall clock.
    clock: Micros,
    /// Whether the answer with the peer's clock arrives.
    is_answered: bool,
    /// The peer's agreed time, if that arrives when asked for.
    offer: Option<Micros>,
}

/// Where the node's time should come from.
#[derive(Clone, Copy, Debug, Default, Hash, PartialEq)]
enum Source {
    #[default]
    Nowhere,
    OwnClock,
    Adoption,
    Agreement,
}

#[derive(Clone, Debug, Default, Hash)]
struct World {
    state: State,
    source: Source,
    /// The number of rounds in a row in which the node served alone and heard nobody.
    silent: u8,
    was_answered: bool,
    broken: Vec<&'static str>,
}

impl Peers {
    fn actor(&self, Round { role, clock, .. }: Round, monotonic: Micros) -> ClockActor {
        let (serves_alone, wall) = (role == Role::ServesAlone, monotonic + clock);
        let mut actor = ClockActor {
            serves_alone,
            monotonic,
            wall,
            rules: self.0.into(),
            ..ClockActor::default()
        };
        let others = [(Id::from(MATE), 1), (Id::from(STRANGER), 2)];
        let others = match role {
            Role::NoPeers => &[],
            Role::OwnChain => &others[1..],
            Role::ServesAlone | Role::NeedsPeer => &others[..],
        };
        actor.choose_peers(1, others);
        actor
    }

    /// Runs a round, and returns the time that the node passes on after it.
    fn run(&self, state: &mut State, round: Round) -> Option<Micros> {
        let actor = &self.actor(round, NOW);
        let peer = if round.role == Role::NeedsPeer { MATE } else { STRANGER };
        for (_, _, question) in
            steps::fire(actor, state, 0, &NextRound::NOW).into_iter().filter(|it| it.1 == peer)
        {
            let answer = match question {
                Msg::Question { sent } => {
                    round.is_answered.then_some(Msg::Answer { sent, wall: NOW })
                }
                _ => round.offer.map(|time| Msg::TimeAnswer {
                    sent: NOW,
                    time: NOW + time,
                    error: 0,
                }),
            };
            answer.into_iter().for_each(|it| _ = steps::deliver(actor, state, (peer, 0, it)));
        }
        state.answers.values_mut().for_each(|(_, sent)| *sent = NOW - ROUND);
        let sent = steps::deliver(actor, state, (peer, 0, Msg::TimeQuestion { sent: 1 }));
        sent.iter().find_map(|(.., msg)| match msg {
            Msg::TimeAnswer { sent: 1, time, .. } => Some(time - NOW),
            _ => None,
        })
    }
}

impl Model for Peers {
    type State = World;
    type Action = Round;

    fn init_states(&self) -> Vec<World> {
        vec![World::default()]
    }

    fn actions(&self, _: &World, actions: &mut Vec<Round>) {
        for clock in [0, HOUR] {
            actions.push(Round { role: Role::NoPeers, clock, is_answered: false, offer: None });
            for role in [Role::ServesAlone, Role::NeedsPeer, Role::OwnChain] {
                for offer in [None, Some(-20 * MS), Some(20 * MS)] {
                    let round = |is_answered| Round { role, clock, is_answered, offer };
                    actions.extend([false, true].map(round));
                }
            }
        }
    }

    fn next_state(&self, before: &World, round: Round) -> Option<World> {
        let Round { role, clock, is_answered, offer } = round;
        let mut state = before.state.clone();
        let (passed_on, time) = (self.run(&mut state, round), state.offset());
        let silent = match role {
            Role::NoPeers => MUST_TRUST,
            Role::ServesAlone => MUST_TRUST.min(before.silent + 1),
            Role::NeedsPeer | Role::OwnChain => 0,
        };
        let adopts =
            before.was_answered && matches!(before.source, Source::Nowhere | Source::Adoption);
        let source = match before.source {
            _ if role == Role::NoPeers => Source::OwnClock,
            _ if is_answered && clock == 0 => Source::Agreement,
            _ if adopts && offer.is_some() => Source::Adoption,
            Source::Nowhere if silent >= MAY_TRUST && time.is_some() => Source::OwnClock,
            source => source,
        };
        let is_confirmed = matches!(source, Source::Adoption | Source::Agreement);
        let is_accurate = time.is_none_or(|error| error.abs() <= MARGIN / 2);
        let holds = [
            (OWN, role != Role::NoPeers || time == Some(clock)),
            (TRUSTED, is_accurate || source == Source::OwnClock),
            (HAS_TIME, time.is_some() || source == Source::Nowhere && silent < MUST_TRUST),
            (OFFERS, passed_on == time.filter(|_| is_confirmed)),
            (FOLLOWS, source != Source::Adoption || !adopts || offer.is_none() || time == offer),
        ];
        let broken = holds.iter().filter(|it| !it.1).map(|it| it.0).collect();
        let silent = if is_answered { 0 } else { silent };
        Some(World { state, source, silent, was_answered: is_answered, broken })
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            always(OWN, |_, it| !it.broken.contains(&OWN)),
            always(TRUSTED, |_, it| !it.broken.contains(&TRUSTED)),
            always(HAS_TIME, |_, it| !it.broken.contains(&HAS_TIME)),
            always(OFFERS, |_, it| !it.broken.contains(&OFFERS)),
            always(FOLLOWS, |_, it| !it.broken.contains(&FOLLOWS)),
            sometimes("a node keeps its own time beside a peer", |_, it| it.state.is_unconfirmed),
            sometimes("an adopted time outlasts its source", |_, it| {
                it.source == Source::Adoption && it.silent == MUST_TRUST
            }),
        ]
    }
}
