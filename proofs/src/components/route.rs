//! A model of one connection's commands on a key that changes its chain.
//!
//! It runs the connection's [`Routing`] and [`Queue`]s, and maps each step to
//! [`chainring_spec::routes`]. A map is the chain of the key. The commands on other keys show only
//! as a refusal, which may come at any time.

use super::System;
use super::spec_steps::{self, Refines, Taken, take};
use chainring_model::chain::Reads;
use chainring_model::front::queue::{self, Answer, Queue};
use chainring_model::front::routing::Routing;
use chainring_model::internal::{Rule, Rules};
use chainring_spec::logic::{Scope, Step};
use chainring_spec::routes::{Chain, Command, Request, State};
use stateright::{Model, Property};
use std::hash::{Hash, Hasher};

const IN_ORDER: &str = "a rerouted command runs once and in order";
const REFINES: &str = "each step of a connection is one of `routes`";

const COMMANDS: u8 = 3;
const MOVES: u8 = 2;
const REQUESTS: u8 = 5;

/// Returns the model with its mutants.
pub(super) fn system() -> System {
    System::new(
        "route",
        "1 connection with 3 writes in up to 5 requests; their key moves twice between 2 chains",
        |rule| Setup(Rules::from(rule)),
        &[
            ("a busy connection takes a new map", Rule::MapStays, IN_ORDER),
            ("commands change queues behind a run", Rule::SwitchWaits, IN_ORDER),
        ],
    )
}

struct Setup(Rules);

/// A write, by its place in the connection.
#[derive(Clone, Debug, Hash, PartialEq)]
struct Write(u8);

impl queue::Command for Write {
    fn reads(&self) -> Option<Reads> {
        None
    }

    fn writes(&self) -> bool {
        true
    }

    fn is_blocking_pop(&self) -> bool {
        false
    }
}

#[derive(Clone, Debug, PartialEq)]
enum Action {
    Move,
    Learn,
    TakeMap,
    Read,
    Send(u8),
    Execute(u8),
    Return(u8),
    RefuseOtherKey,
    Switch,
}

#[derive(Clone, Debug, Hash, PartialEq)]
struct World {
    routing: Routing<u8>,
    queues: [Queue<Write>; 2],
    /// The request to each chain, and whether that has executed or refused it.
    flights: [Option<(u8, Option<bool>)>; 2],
    /// The number of moves so far. The key is in chain 0 if it is even.
    moves: u8,
    /// The node's map.
    known: u8,
    read: u8,
    sent: u8,
    executed: Vec<u8>,
    spec: Spec,
}

/// The specification's state, and the first of its conditions that a step has broken.
#[derive(Clone, Debug, PartialEq)]
struct Spec {
    state: State,
    verdict: Step,
    taken: Taken,
}

impl Hash for Spec {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (format!("{:?}", self.state), self.verdict).hash(hasher);
    }
}

impl World {
    fn step(&mut self, action: Action) -> Option<()> {
        let first = |queue: &Queue<Write>| queue.commands().front().map(|it| Command(it.0));
        let spec = &mut self.spec;
        let mut verdict = spec.verdict;
        let mut follow = |step: Step| verdict = verdict.and(step);
        match action {
            Action::Move => self.moves = (self.moves < MOVES).then_some(self.moves + 1)?,
            Action::Learn => self.known = self.moves % 2,
            Action::TakeMap => {
                let has_commands = self.queues.iter().any(|it| !it.commands().is_empty());
                self.routing.on_newer_map(self.known, has_commands);
                follow(take!(spec.switch(Chain(*self.routing.map()))));
            }
            Action::Read => {
                self.read = (self.read < COMMANDS).then_some(self.read + 1)?;
                self.queues[usize::from(*self.routing.map())].push(Write(self.read));
                follow(take!(spec.push(Command(self.read), Chain(*self.routing.map()))));
            }
            Action::Send(chain) => {
                let queue = &mut self.queues[usize::from(chain)];
                let command = first(queue).filter(|_| self.routing.may_send())?;
                self.sent = (self.sent < REQUESTS).then_some(self.sent + 1)?;
                queue.on_sent(queue.next_run(|it| it.0 == command.0)?);
                self.flights[usize::from(chain)] = Some((self.sent, None));
                follow(take!(spec.send(command, Request(self.sent))));
            }
            Action::Execute(chain) => {
                let flight = self.flights[usize::from(chain)].as_mut().filter(|it| it.1.is_none());
                let (request, outcome) = flight?;
                let command = first(&self.queues[usize::from(chain)])?;
                let owns = *outcome.insert(chain == self.moves % 2);
                self.executed.extend(owns.then_some(command.0));
                follow(take!(spec.execute(Chain(chain), Request(*request), command, owns)));
            }
            Action::Return(chain) => {
                let has_run = self.flights[usize::from(chain)].take()?.1?;
                let queue = &mut self.queues[usize::from(chain)];
                let command = first(queue)?;
                queue.on_returned();
                if has_run {
                    queue.on_answer(Answer::Reply);
                    follow(take!(spec.reply(command, true)));
                } else {
                    self.routing.on_moved();
                    follow(take!(spec.retry(command)));
                }
            }
            Action::RefuseOtherKey => self.routing.on_moved(),
            Action::Switch => {
                (!self.routing.may_send()).then_some(())?;
                for write in self.routing.switch(self.known, &mut self.queues, |it| it.0.into())? {
                    self.queues[usize::from(*self.routing.map())].push(write);
                }
                follow(take!(spec.switch(Chain(*self.routing.map()))));
            }
        }
        self.spec.verdict = verdict;
        Some(())
    }
}

impl Refines for Setup {
    const SPECIFICATION: &str = "routes";

    fn taken(world: &World) -> &Taken {
        &world.spec.taken
    }
}

impl Model for Setup {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let scope = Scope::default().with::<Chain>(2).with::<Command>(1 + COMMANDS);
        vec![World {
            routing: Routing::new(0, self.0),
            queues: [Queue::new(self.0), Queue::new(self.0)],
            flights: [None, None],
            moves: 0,
            known: 0,
            read: 0,
            sent: 0,
            executed: Vec::new(),
            spec: Spec {
                state: State::new(scope.with::<Request>(1 + REQUESTS)),
                verdict: Ok(()),
                taken: Taken::default(),
            },
        }]
    }

    fn actions(&self, _: &World, actions: &mut Vec<Action>) {
        use Action::*;
        actions.extend([Move, Learn, TakeMap, Read, RefuseOtherKey, Switch]);
        actions.extend((0..2).flat_map(|chain| [Send(chain), Execute(chain), Return(chain)]));
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut next = world.clone();
        next.step(action).map(|()| next)
    }

    fn format_action(&self, action: &Action) -> String {
        match action {
            Action::Move => "the key moves".into(),
            Action::Learn => "the node learns the key's chain".into(),
            Action::TakeMap => "the connection looks at the node's map".into(),
            Action::Read => "the connection reads a write".into(),
            Action::Send(chain) => format!("a write is sent to chain {chain}"),
            Action::Execute(chain) => format!("chain {chain} executes or refuses it"),
            Action::Return(chain) => format!("the answer of chain {chain} arrives"),
            Action::RefuseOtherKey => "a command on another key is refused".into(),
            Action::Switch => "the connection queues its commands again".into(),
        }
    }

    fn properties(&self) -> Vec<Property<Self>> {
        type Claim = Property<Setup>;
        let mut all = vec![
            Claim::always(IN_ORDER, |_, it| it.executed.iter().zip(1..).all(|(a, b)| *a == b)),
            Claim::always(REFINES, |_, world| world.spec.verdict.is_ok()),
            Claim::sometimes("all writes run after two refusals", |_, world| {
                world.executed.len() == usize::from(COMMANDS) && world.sent == REQUESTS
            }),
        ];
        all.extend(spec_steps::properties(self));
        all
    }
}
