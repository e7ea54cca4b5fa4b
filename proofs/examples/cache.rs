//! Checks a custom actor with Chainring's tools: explores a small system, draws the counterexample
//! of a buggy variant, and simulates a larger system.
//!
//! ```sh
//! cargo run --release -p chainring-proofs --example cache -- failed.svg
//! ```
//!
//! A server stores a number. Caches may answer reads for it while they hold a *lease*, during which
//! the number cannot change. (Gray & Cheriton, "Leases: An Efficient Fault-Tolerant Mechanism for
//! Distributed File Cache Consistency", SOSP '89.)
//!
//! 1. A cache counts its lease from the moment when it *asked*, and drops the number when it
//!    expires.
//! 2. The server counts it from the moment when it *answered*, and for longer, as clocks differ. It
//!    takes no new number before the leases of all caches are over.
//! 3. A server that starts again does not know which caches have leases. So it waits as if all had.
//!
//! The property: **no cache returns a number older than an acknowledged write.** It depends on
//! timer durations, so it fails in a plain stateright model, whose timers fire in any order.

use chainring_proofs::checker::model::Checked;
use chainring_proofs::checker::run::{Options, run};
use chainring_proofs::checker::state::CheckedState;
use chainring_proofs::checker::{Prune, Release};
use chainring_proofs::history::Recorder;
use chainring_proofs::never_explored;
use chainring_proofs::picture::{Depict, Ending, Picture, WIDTH};
use chainring_proofs::simulate::dice::SeededRng;
use chainring_proofs::simulate::engine::Engine;
use chainring_proofs::simulate::scene::{Role, SimState, Subject};
use stateright::actor::{Actor, Envelope, Id, Out};
use stateright::{Model, Property};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::error::Error;
use std::time::Duration;

/// How long a cache keeps a number, by its clock.
const KEEP: Duration = Duration::from_millis(100);

/// How long the server waits for a lease to expire: 6/5 of [`KEEP`], to allow for clock drift.
const WAIT: Duration = Duration::from_millis(120);

/// How long the user waits for a reply before resending.
const PATIENCE: Duration = Duration::from_millis(15);

// The actors.

#[derive(Clone)]
enum Node {
    /// Answers reads with the number leased from this server.
    Cache { server: Id },
    /// Stores the number. After a start it assumes that these caches hold leases.
    Server { caches: Vec<Id> },
    /// Writes the numbers from 1 to `last`, and reads from all caches meanwhile.
    User { server: Id, caches: Vec<Id>, last: u32 },
}

#[derive(Clone, Debug, Eq, Hash, PartialEq)]
enum State {
    /// The sequence number of the newest lease request, and the cached number.
    Cache { question: u32, copy: Option<u32> },
    /// The number, the possible lease holders, and whether a waiting write blocks new leases.
    Server { number: u32, leases: BTreeSet<Id>, is_awaited: bool },
    /// The number being written.
    User(u32),
}

#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
enum Msg {
    /// A cache requests a lease, with a sequence number.
    Ask(u32),
    /// The server grants a lease on the current number.
    Lease { question: u32, number: u32 },
    /// The user writes a new number.
    Write(u32),
    /// The server acknowledges a write.
    Written(u32),
    /// The user reads from a cache.
    Read,
    /// A cache answers a read.
    Tell(u32),
}

#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
enum Timer {
    /// Fires at a cache when its lease expires.
    Lapse,
    /// Fires at the server when this cache's lease has certainly expired.
    Expire(Id),
    /// Fires when the user has had no reply.
    Resend,
}

impl Node {
    /// Requests a lease, whose time starts now.
    fn ask(server: Id, question: u32, out: &mut Out<Self>) -> State {
        out.save(question); // answers to older questions come too late, also after a crash
        out.set_timer(Timer::Lapse, KEEP..KEEP);
        out.send(server, Msg::Ask(question));
        State::Cache { question, copy: None }
    }

    /// Sends the user's write, and a read to each cache.
    fn call(&self, number: u32, out: &mut Out<Self>) {
        let Node::User { server, caches, last } = self else { return };
        if number <= *last {
            out.send(*server, Msg::Write(number));
            out.broadcast(caches, &Msg::Read);
            out.set_timer(Timer::Resend, PATIENCE..PATIENCE);
        }
    }

    fn on_ask(state: &mut Cow<State>, cache: Id, question: u32, out: &mut Out<Self>) {
        let State::Server { number, leases, is_awaited: false } = &**state else { return };
        out.set_timer(Timer::Expire(cache), WAIT..WAIT);
        out.send(cache, Msg::Lease { question, number: *number });
        if !leases.contains(&cache)
            && let State::Server { leases, .. } = state.to_mut()
        {
            leases.insert(cache);
        }
    }

    fn on_write(state: &mut Cow<State>, user: Id, new: u32, out: &mut Out<Self>) {
        let State::Server { number, leases, is_awaited } = &**state else { return };
        if new > *number && !leases.is_empty() {
            if !*is_awaited && let State::Server { is_awaited, .. } = state.to_mut() {
                *is_awaited = true;
            }
            return; // the user will write it again
        }
        if new > *number {
            let leases = BTreeSet::new();
            *state = Cow::Owned(State::Server { number: new, leases, is_awaited: false });
            out.save(new);
        }
        out.send(user, Msg::Written(new));
    }
}

impl Actor for Node {
    type Msg = Msg;
    type Timer = Timer;
    type State = State;
    type Storage = u32; // the server's number, or a cache's newest question
    type Random = ();

    fn on_start(&self, _: Id, saved: &Option<u32>, out: &mut Out<Self>) -> State {
        let saved = saved.unwrap_or(0);
        match self {
            Node::Cache { server } => Node::ask(*server, saved + 1, out),
            Node::Server { caches } => {
                for cache in caches {
                    out.set_timer(Timer::Expire(*cache), WAIT..WAIT);
                }
                let leases = caches.iter().copied().collect();
                State::Server { number: saved, leases, is_awaited: false }
            }
            Node::User { .. } => {
                self.call(1, out);
                State::User(1)
            }
        }
    }

    fn on_msg(&self, _: Id, state: &mut Cow<State>, src: Id, msg: Msg, out: &mut Out<Self>) {
        match msg {
            Msg::Ask(question) => Node::on_ask(state, src, question, out),
            Msg::Lease { question, number } => {
                if **state == (State::Cache { question, copy: None }) {
                    *state = Cow::Owned(State::Cache { question, copy: Some(number) });
                }
            }
            Msg::Write(number) => Node::on_write(state, src, number, out),
            Msg::Written(number) => {
                if **state == State::User(number) {
                    *state = Cow::Owned(State::User(number + 1));
                    self.call(number + 1, out);
                }
            }
            Msg::Read => {
                if let State::Cache { copy: Some(number), .. } = &**state {
                    out.send(src, Msg::Tell(*number));
                }
            }
            Msg::Tell(_) => {} // only the history reads this
        }
    }

    fn on_timeout(&self, _: Id, state: &mut Cow<State>, timer: &Timer, out: &mut Out<Self>) {
        match (self, &**state, timer) {
            (Node::Cache { server }, State::Cache { question, .. }, Timer::Lapse) => {
                *state = Cow::Owned(Node::ask(*server, question + 1, out));
            }
            (_, State::User(number), Timer::Resend) => self.call(*number, out),
            (_, _, Timer::Expire(cache)) => {
                if let State::Server { leases, .. } = state.to_mut() {
                    leases.remove(cache);
                }
            }
            (_, _, Timer::Lapse | Timer::Resend) => {} // only their own actors set these
        }
    }
}

// The traits that the checker needs.

impl Release for Node {} // no message leaves before the disk has what its actor has saved

impl Prune for Node {
    /// Classes the reply to an older request as obsolete, since a cache never reuses a sequence
    /// number.
    fn is_obsolete(&self, _: Id, state: &State, _: Id, msg: &Msg) -> bool {
        let (State::Cache { question: newest, .. }, Msg::Lease { question, .. }) = (state, msg)
        else {
            return false;
        };
        question < newest
    }
}

impl Depict for Node {
    fn letter(&self) -> char {
        match self {
            Node::Cache { .. } => 'C',
            Node::Server { .. } => 'S',
            Node::User { .. } => 'U',
        }
    }
}

/// The history of a run.
#[derive(Clone, Debug, Default, Hash, PartialEq)]
struct Seen {
    /// The newest number that the user knows to be written.
    written: u32,
    /// Whether a cache has returned a number older than `written`.
    is_stale: bool,
}

impl Recorder<Msg> for Seen {
    fn sent(&self, Envelope { msg, .. }: Envelope<&Msg>) -> Option<Self> {
        let Msg::Tell(number) = msg else { return None };
        (*number < self.written).then_some(Seen { is_stale: true, ..*self })
    }

    fn received(&self, Envelope { msg, .. }: Envelope<&Msg>) -> Option<Self> {
        let Msg::Written(number) = msg else { return None };
        (*number > self.written).then_some(Seen { written: *number, ..*self })
    }
}

/// The property's name, in both the search and the simulation.
const CURRENT: &str = "answers are current";

/// Builds the caches, the server and the user. Without `waits`, the server has the bug of ignoring
/// old leases after a restart.
fn nodes(caches: usize, last: u32, waits: bool) -> Vec<Node> {
    let (server, caches) = (Id::from(caches), Id::vec_from(0..caches));
    let mut nodes = vec![Node::Cache { server }; caches.len()];
    nodes.push(Node::Server { caches: if waits { caches.clone() } else { Vec::new() } });
    nodes.push(Node::User { server, caches, last });
    nodes
}

// Explored: one cache, two numbers, and one crash, of the cache or of the server.

fn model(waits: bool) -> Checked<Node, Seen> {
    type Now = CheckedState<Node, Seen>;
    let model = Checked::<Node, Seen>::new(Seen::default())
        .crashes(1, Id::vec_from(0..2))
        // Among the timers for one cache's lease, one that is set earlier for a shorter time fires
        // first.
        .measured(|id, timer| match timer {
            Timer::Lapse => Some(id),
            Timer::Expire(cache) => Some(*cache),
            Timer::Resend => None,
        })
        // Bound each cache to three lease requests, to keep the state space finite.
        .assume(|system| {
            let mut states = system.actor_states.iter();
            !states.any(|state| matches!(**state, State::Cache { question: 4.., .. }))
        })
        .property(Property::always(CURRENT, |_, now: &Now| !now.system.history.is_stale))
        .property(Property::sometimes("the last number is told", |_, now: &Now| {
            now.system.network.iter_deliverable().any(|it| *it.msg == Msg::Tell(2))
        }));
    nodes(1, 2, waits).into_iter().fold(model, |model, node| model.actor(node, None))
}

// Simulated: three caches and thirty numbers, on bad links, with crashes and clocks that differ.

struct Simulated;

impl Model for Simulated {
    type State = SimState<Node, Seen>;
    type Action = ();

    never_explored!();

    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::always(CURRENT, |_, now: &SimState<Node, Seen>| !now.history.is_stale)]
    }
}

impl Subject for Simulated {
    type Actor = Node;
    type History = Seen;

    fn cast(&self) -> Vec<Role<Node>> {
        let role = |(id, actor): (usize, Node)| {
            // The user is in no process: it neither crashes nor pauses.
            let process = if let Node::User { .. } = actor { None } else { Some(id) };
            Role { name: format!("{}{id}", actor.letter()), actor, store: None, process }
        };
        nodes(3, 30, true).into_iter().enumerate().map(role).collect()
    }

    fn history(&self) -> Seen {
        Seen::default()
    }

    fn is_finished(&self, now: &SimState<Node, Seen>) -> bool {
        now.states.contains(&State::User(31))
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let report = run(|| model(true), &Options::default());
    assert!(report.stands(), "{report}");
    println!("checked: {CURRENT} in all {} states", report.unique_states);

    let report = run(|| model(false), &Options::default());
    let trace = report.verdict(CURRENT).and_then(|verdict| verdict.trace.as_ref());
    let trace = trace.ok_or("a server that does not wait must break a lease")?;
    println!("control: not where a server starts without waiting:");
    trace.steps.iter().for_each(|step| println!("  {step}"));
    if let Some(file) = std::env::args().nth(1) {
        let sentence = "No cache tells an older number than the user knows to be written.";
        let ending = Some(Ending::Falls(CURRENT.to_string(), sentence.to_string()));
        let picture = Picture { ending, ..model(false).picture(&trace.path)? };
        std::fs::write(file, picture.to_svg(WIDTH))?;
    }

    let (seeds, mut steps, mut crashes) = (100, 0, 0);
    for seed in 0..seeds {
        let run = Engine::new(&Simulated, SeededRng::new(seed), false).run();
        if let Some((property, _)) = run.fell {
            // Repeat the run with tracing on.
            let told = Engine::new(&Simulated, SeededRng::new(seed), true).run().trace.join("\n");
            return Err(format!("{told}\nseed {seed}: `{property}` falls").into());
        }
        steps += run.steps;
        crashes += run.figures.of("crashes");
    }
    println!("simulated: {seeds} runs, {steps} steps, {crashes} crashes");
    Ok(())
}
