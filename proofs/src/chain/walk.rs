//! Generates chain configurations for random walks, with every production feature enabled.

use super::access::{
    ChainModel, FIRST_EPOCH, ProofActor, ProofStore, SystemAccess, World, decided,
};
use super::config::{Change, Client, Config, CrashTargets, Stored};
use super::invariants::{leases_end, of_chain};
use super::model::note_views;
use crate::checker::walk::{Bounds, Invariant, Live, Walked};
use crate::claim::Claim;
use crate::history::History;
use crate::machine::{reading, writing};
use crate::never_explored;
use crate::simulate::dice::SeededRng;
use crate::simulate::workload::Workload;
use chainring_model::chain::{ActorState, Message, Reads};
use chainring_model::kv::{Key, Op};
use stateright::actor::{Envelope, Id};
use stateright::{Expectation, Model};
use std::borrow::Cow;
use std::rc::Rc;

/// The choices for the maximum number of steps in a random walk.
const LENGTHS: [usize; 2] = [500, 2_000];

/// Draws a random configuration.
pub fn draw(rng: &mut SeededRng) -> Config {
    let mut workload = Workload::draw(rng);
    let (replicas, joiners) = rng.pick(&[(3, 0), (3, 0), (3, 1), (2, 1), (2, 0), (1, 1)]);
    let clients: Vec<_> = (0..rng.within(2..4))
        .map(|number| Client {
            nearest: Some(rng.below((replicas + joiners) as u64) as usize),
            reads: rng.pick(&[Reads::Any, Reads::Any, Reads::Tail]),
            lanes: (0..if number == 0 { rng.pick(&[1, 2]) } else { 1 })
                .map(|_| workload.ops(rng, 5))
                .collect(),
            lists: (rng.below(4) == 0).then_some(8),
        })
        .collect();
    let coordinators = rng.pick(&[1, 3, 3]);
    let config = Config::new(replicas, clients).shipped(coordinators, u64::from(u8::MAX));
    let given_up = (rng.below(8) == 0).then(|| rng.below(replicas as u64) as usize);
    let config = Config {
        joiners,
        // By default, a chain that starts with fewer than three members keeps one copy.
        copies: if replicas < 3 { rng.pick(&[1, 2]).min(replicas) } else { 2 },
        retained: rng.pick(&[1, 3, 100]),
        stored: rng.pick(&[Stored::Nothing, Stored::Value]),
        parts: rng.pick(&[None, Some(1), Some(2)]),
        window: rng.pick(&[None, Some(2)]),
        proposers: coordinators,
        given_up: given_up.into_iter().collect(),
        reached: Vec::new(),
        ..config.slow_leases(0).unbounded(rng.pick(&[CrashTargets::Whole, CrashTargets::All]))
    };
    let has_runs = rng.below(3) == 0;
    let config = if has_runs { with_runs(config, rng) } else { config };
    let changes = coordinators == 3 && given_up.is_none() && rng.below(2) == 0;
    let config = if changes { config.changing(Change::Walk) } else { config };
    let leaves = given_up.is_none() && !changes && rng.below(4) == 0;
    let leaver = leaves.then(|| rng.below((replicas + joiners) as u64) as usize);
    let config = Config { leaver, ..config };
    if has_runs { config } else { in_batches(config, rng) }
}

/// Sends each operation as a batch. Now and then the second client is a program of an earlier
/// release, and keeps its single operations.
fn in_batches(config: Config, rng: &mut SeededRng) -> Config {
    let earlier = config.clients[1].clone();
    let mut config = config.in_batches();
    if rng.below(6) == 0 {
        config.clients[1] = earlier;
    }
    config
}

/// Replaces each client operation with a random batch of several commands.
fn with_runs(mut config: Config, rng: &mut SeededRng) -> Config {
    for (number, client) in config.clients.iter_mut().enumerate() {
        client.lists = None;
        for (key, op) in client.lanes.iter_mut().flatten() {
            (*key, *op) = draw_batch(rng, number > 0);
        }
    }
    config
}

/// Draws a random batch or, occasionally and if `is_mixed`, a single operation.
fn draw_batch(rng: &mut SeededRng, is_mixed: bool) -> (Key, Op) {
    const READS: [&str; 6] = ["get x", "get y", "list", "first", "count", "get x, get y"];
    const WRITES: [&str; 14] = [
        "incr x",
        "incr y",
        "incr x, incr y",
        "set y 70",
        "pop x",
        "pop y",
        "incr z",
        "pop z",
        "swap",
        "expire y",
        "sweep",
        "watch x",
        "exec",
        "publish",
    ];
    let is_read = rng.below(3) == 0;
    if is_mixed && !is_read && rng.below(12) == 0 {
        // Give each put a distinct value, since a watch does not detect a put that leaves the value
        // unchanged.
        return ("x".into(), Op::Put((100 * rng.within(1..1_000_000)).to_string().as_str().into()));
    }
    let command = |rng: &mut SeededRng| match is_read || rng.below(4) == 0 {
        true => rng.pick(&READS),
        false => rng.pick(&WRITES),
    };
    let run = |rng: &mut SeededRng| {
        let commands: Vec<_> = (0..rng.within(1..3)).map(|_| command(rng)).collect();
        rng.pick(&["", "", "late "]).to_string() + &commands.join(", ")
    };
    let runs = (0..rng.within(1..3)).map(|_| run(rng)).collect::<Vec<_>>().join(" | ");
    if is_read { reading(&runs) } else { writing(&runs) }
}

/// Prepares a model and its invariants for a random walk.
pub fn walked(config: &Config, model: ChainModel) -> Walked<ProofActor> {
    let world = Rc::new(Actors(model.actors().to_vec()));
    let properties = of_chain::<Actors>().into_iter().chain([leases_end()]);
    let properties = config.with_claims_of_batches(properties.collect()).into_iter();
    let safety = properties.filter(|property| property.expectation == Expectation::Always);
    let invariants = safety.map(|property| -> Invariant<ProofActor> {
        let world = Rc::clone(&world);
        (property.name, Box::new(move |live| (property.condition)(&world, live)))
    });
    let none_stops = |live: &Live<ProofActor>| {
        let mut actors = live.states.iter().zip(&live.down);
        actors.all(|(state, is_down)| *is_down || !matches!(state, ActorState::Stopped))
    };
    let mut invariants: Vec<_> = invariants.collect();
    invariants.push((Claim::OnlyOlderCopiesAreRefused.name(), Box::new(none_stops)));
    let is_finished = |actor: &_, state: &_| {
        let (ProofActor::Script(script), ActorState::Script(state)) = (actor, state) else {
            return true;
        };
        script.is_finished(state)
    };
    let note_state = |history: &History, id, before: &_, _: &_| {
        matches!(before, ActorState::Stopped).then(|| history.without_listener_of(id)).flatten()
    };
    Walked {
        model,
        invariants,
        note_views,
        note_state,
        is_finished,
        lengths: &LENGTHS,
        bounds: None,
    }
}

/// Makes a system of the user's one for walks, and returns it with the bounds that it had.
pub fn unbounded(config: Config) -> (Config, Bounds<ProofActor>) {
    let (crashes, last_epoch) = (config.crashes, FIRST_EPOCH + config.views);
    let bounds = Bounds { crashes, last_epoch, decided: |store| Some(decided(store)?.epoch) };
    let config = Config { reached: Vec::new(), proposers: config.coordinators, ..config };
    (config.slow_leases(0).unbounded(CrashTargets::All), bounds)
}

/// Adapts a walk's actors to [`World`], so that the chain's properties apply.
struct Actors(Vec<ProofActor>);

impl Model for Actors {
    type State = Live<ProofActor>;
    type Action = ();

    never_explored!();
}

impl World for Actors {
    type System = Live<ProofActor>;

    fn system(state: &Self::State) -> &Self::System {
        state
    }

    fn actors(&self) -> Cow<'_, [ProofActor]> {
        Cow::Borrowed(&self.0)
    }

    /// Returns 0: only reachability checks read this, and walks have none.
    fn crashes(_: &Self::State) -> u8 {
        0
    }

    fn is_mid_step(_: &Self::State, _: Id) -> bool {
        false
    }
}

impl SystemAccess for Live<ProofActor> {
    fn history(&self) -> &History {
        &self.history
    }

    fn states(&self) -> impl Iterator<Item = &ActorState<ProofStore>> {
        self.states.iter()
    }

    fn stores(&self) -> impl Iterator<Item = Option<&ProofStore>> {
        self.disks.iter().map(Option::as_ref)
    }

    fn newest_stores(&self) -> impl Iterator<Item = Option<&ProofStore>> {
        Live::newest_stores(self)
    }

    fn messages(&self) -> impl Iterator<Item = Envelope<&Message>> {
        Live::messages(self)
    }

    fn is_anyone_down(&self) -> bool {
        self.down.contains(&true)
    }
}
