//! The actors of the `front-*` models: connections that send unbatched operations, and a cluster.
//!
//! A connection starts with all its client's commands, as if they were pipelined. [`Queues`]
//! decides which command starts next, and [`Exchange`] decides which operation a `SET … GET` sends
//! next. Chainring nodes use neither type; the `connection` module models nodes. Commands beyond a
//! connection's limit wait outside the queues until an admitted command finishes or is cancelled.
//!
//! The cluster is modelled as a map that executes each operation once, atomically on receipt, and
//! replies with the outcome. A client may be told before then that the outcome is unknown. This
//! matches what the chain and ring models verify: a cluster is linearizable, and an operation with
//! an unknown outcome takes effect at most once, possibly later. Clients cannot distinguish a
//! linearizable object from an atomic one (Filipović, O'Hearn, Rinetzky & Yang, "Abstraction for
//! Concurrent Objects", TCS 2010). So the results apply to either protocol, as long as the cluster
//! replies. The map never rejects an operation as unavailable, and answers every read. The unit
//! tests of [`Exchange`] cover those two failures, after which a `SET … GET` ends without writing.

use crate::checker::intern::Interned;
use crate::checker::model::Checked;
use crate::checker::state::{CheckedState, System as SystemOf};
use crate::history::Recorder;
use crate::history::linearizable::{Command, Linearizations};
use crate::picture::{Call, Depict, Stage, spelled, told};
use chainring_model::Without;
use chainring_model::front::{Exchange, Next, Queues};
use chainring_model::kv::{Key, Op, OpId, Outcome, Value};
use chainring_model::prune::Prune;
use chainring_model::release::Release;
use stateright::actor::{Actor, ActorModelAction, Envelope, Id, Out, model_timeout};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

/// An actor of the `front-*` models.
#[derive(Clone, Debug)]
pub enum ProofActor {
    /// The cluster, which is actor 0.
    Cluster,
    /// A connection.
    Connection(Connection),
}

/// A connection, and its client.
#[derive(Clone, Debug)]
pub struct Connection {
    /// The commands, in the order in which they were sent.
    pub commands: Vec<(Key, Command)>,
    /// Whether the deadline of a write may pass at any moment.
    pub deadlines: bool,
    /// The maximum number of commands admitted at a time, or `None` for no limit.
    pub room: Option<usize>,
    /// The mechanism that a mutant lacks, if any.
    pub mechanisms: Without,
}

/// The state of an actor.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub enum ActorState {
    /// The cluster.
    Cluster(ClusterState),
    /// A connection.
    Connection(ConnectionState),
}

/// The cluster's data.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct ClusterState {
    values: BTreeMap<Key, Value>,
    /// The operations that the cluster has executed.
    done: BTreeSet<OpId>,
}

/// A connection's progress. A command is identified by its index in the pipeline.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct ConnectionState {
    queues: Queues<u32>,
    /// The number of commands admitted to the queues so far.
    entered: u32,
    /// For each running command, how many operations it has sent to the cluster, and the latest
    /// operation.
    pub running: BTreeMap<u32, (u64, Op)>,
    /// The key and the outcome of each answered command.
    pub answers: BTreeMap<u32, (Key, Outcome)>,
}

/// A message between a connection and the cluster. In an `OpId`, the `gateway` field holds the
/// connection's id, and the `lane` field holds the command's index in the pipeline.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub enum Msg {
    /// A connection's request to execute an operation.
    Ask {
        /// The operation's id.
        id: OpId,
        /// The operation's key.
        key: Key,
        /// The operation.
        op: Op,
    },
    /// The cluster's reply.
    Tell {
        /// The operation's id.
        id: OpId,
        /// The operation's result.
        outcome: Outcome,
    },
}

/// The timer of a command: a write's deadline, or the moment when a queued read is cancelled.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub struct Deadline(u32);

/// A `front-*` model.
pub type FrontModel = Checked<ProofActor, Seen>;

/// A state of a [`FrontModel`].
pub type State = CheckedState<ProofActor, Seen>;

type System = SystemOf<ProofActor, Seen>;

impl ProofActor {
    /// Passes the outcome of a command's last operation to its connection.
    fn hear(
        &self,
        this: Id,
        state: &mut Cow<'_, ActorState>,
        place: u32,
        outcome: Outcome,
        out: &mut Out<Self>,
    ) {
        if let (ProofActor::Connection(connection), ActorState::Connection(state)) =
            (self, state.to_mut())
        {
            connection.hear(this, state, place, outcome, out);
        }
    }
}

impl Connection {
    fn start(&self, this: Id, out: &mut Out<ProofActor>) -> ConnectionState {
        let mut state = ConnectionState::default();
        self.admit(this, &mut state, out);
        state
    }

    /// Admits commands to the queues until the connection's limit is reached.
    fn admit(&self, this: Id, state: &mut ConnectionState, out: &mut Out<ProofActor>) {
        while let Some((key, command)) = self.commands.get(state.entered as usize) {
            let inside = state.entered as usize - state.answers.len();
            if self.room.is_some_and(|room| inside >= room) {
                return;
            }
            let place = state.entered;
            state.entered += 1;
            let is_read = matches!(command, Command::Operation(op) if op.is_read());
            match state.queues.enter(key.clone(), place, &self.mechanisms) {
                Some(place) => self.begin(this, state, place, out),
                None if self.room.is_some() && is_read => {
                    out.set_timer(Deadline(place), model_timeout());
                }
                None => {}
            }
        }
    }

    /// Cancels a queued command, and records its outcome as unknown.
    fn withdraw(
        &self,
        this: Id,
        state: &mut ConnectionState,
        place: u32,
        out: &mut Out<ProofActor>,
    ) {
        state.queues.retain(|waiting| *waiting != place);
        let (key, _) = &self.commands[place as usize];
        state.answers.insert(place, (key.clone(), Outcome::Unknown));
        self.admit(this, state, out);
    }

    /// Starts or retries a command.
    fn begin(&self, this: Id, state: &mut ConnectionState, place: u32, out: &mut Out<ProofActor>) {
        if self.room.is_some() {
            out.cancel_timer(Deadline(place)); // a started command cannot be cancelled
        }
        let op = match &self.commands[place as usize].1 {
            Command::Operation(op) => op.clone(),
            Command::Exchange(_) => Exchange::FIRST,
        };
        self.ask(this, state, place, op, out);
    }

    /// Sends a command's next operation to the cluster.
    fn ask(
        &self,
        this: Id,
        state: &mut ConnectionState,
        place: u32,
        op: Op,
        out: &mut Out<ProofActor>,
    ) {
        let seq = state.running.get(&place).map_or(1, |(seq, _)| seq + 1);
        if self.deadlines && !op.is_read() {
            out.set_timer(Deadline(place), model_timeout());
        }
        state.running.insert(place, (seq, op.clone()));
        let key = self.commands[place as usize].0.clone();
        out.send(Id::from(0), Msg::Ask { id: OpId { seq, ..id_of(this, place) }, key, op });
    }

    /// Handles the outcome of a command's last operation, or the timer of a queued command.
    fn hear(
        &self,
        this: Id,
        state: &mut ConnectionState,
        place: u32,
        outcome: Outcome,
        out: &mut Out<ProofActor>,
    ) {
        let Some((_, last)) = state.running.get(&place) else {
            return self.withdraw(this, state, place, out);
        };
        let (key, command) = &self.commands[place as usize];
        let next = match command {
            Command::Operation(_) => Next::End(outcome),
            Command::Exchange(exchange) => exchange.next(last, outcome, &self.mechanisms),
        };
        out.cancel_timer(Deadline(place));
        match next {
            Next::Ask(op) => self.ask(this, state, place, op, out),
            Next::Again => self.begin(this, state, place, out),
            Next::End(outcome) => {
                state.running.remove(&place);
                state.answers.insert(place, (key.clone(), outcome));
                if let Some(next) = state.queues.leave(key) {
                    self.begin(this, state, next, out);
                }
                self.admit(this, state, out);
            }
        }
    }
}

impl ActorState {
    /// Returns whether a message can never change this state again.
    fn is_past(&self, msg: &Msg) -> bool {
        match (self, msg) {
            (ActorState::Cluster(state), Msg::Ask { id, .. }) => state.done.contains(id),
            (ActorState::Connection(state), Msg::Tell { id, .. }) => {
                state.running.get(&id.lane).is_none_or(|(seq, _)| *seq != id.seq)
            }
            // This kind of actor never handles this kind of message.
            (ActorState::Cluster(_), Msg::Tell { .. })
            | (ActorState::Connection(_), Msg::Ask { .. }) => true,
        }
    }
}

impl Actor for ProofActor {
    type Msg = Msg;
    type Timer = Deadline;
    type State = ActorState;
    type Storage = ();
    type Random = ();

    fn on_start(&self, id: Id, _: &Option<()>, out: &mut Out<Self>) -> ActorState {
        match self {
            ProofActor::Cluster => ActorState::Cluster(ClusterState::default()),
            ProofActor::Connection(connection) => ActorState::Connection(connection.start(id, out)),
        }
    }

    fn on_msg(
        &self,
        this: Id,
        state: &mut Cow<'_, ActorState>,
        _: Id,
        msg: Msg,
        out: &mut Out<Self>,
    ) {
        if state.is_past(&msg) {
            return;
        }
        match msg {
            Msg::Ask { id, key, op } => {
                let ActorState::Cluster(state) = state.to_mut() else { return };
                let (value, outcome) = op.apply(state.values.get(&key));
                state.values.remove(&key);
                state.values.extend(value.map(|value| (key, value)));
                state.done.insert(id);
                out.send(id.gateway, Msg::Tell { id, outcome });
            }
            Msg::Tell { id, outcome } => self.hear(this, state, id.lane, outcome, out),
        }
    }

    fn on_timeout(
        &self,
        this: Id,
        state: &mut Cow<'_, ActorState>,
        Deadline(place): &Deadline,
        out: &mut Out<Self>,
    ) {
        self.hear(this, state, *place, Outcome::Unknown, out);
    }
}

impl Release for ProofActor {}

impl Prune for ProofActor {
    fn is_obsolete(&self, _: Id, state: &ActorState, _: Id, msg: &Msg) -> bool {
        state.is_past(msg)
    }
}

impl Depict for ProofActor {
    fn letter(&self) -> char {
        match self {
            ProofActor::Cluster => 'o',
            ProofActor::Connection(_) => 's',
        }
    }

    fn stages_of_message(Envelope { msg, .. }: Envelope<&Msg>) -> Vec<Stage> {
        match msg {
            Msg::Ask { id, .. } => vec![Stage::Begins(OpId { seq: 0, ..*id })],
            Msg::Tell { .. } => Vec::new(),
        }
    }

    fn stages_of_change(&self, client: Id, _: &ActorState, after: &ActorState) -> Vec<Stage> {
        let (ProofActor::Connection(connection), ActorState::Connection(after)) = (self, after)
        else {
            return Vec::new();
        };
        let mut stages = Vec::new();
        for (place, (key, command)) in (0..).zip(&connection.commands) {
            let (op, what) = match command {
                Command::Operation(op) => (op.clone(), spelled(key, op)),
                Command::Exchange(Exchange(op)) => {
                    (op.clone(), format!("{} and get", spelled(key, op)))
                }
            };
            let id = id_of(client, place);
            stages.push(Stage::Called(Call { id, client, key: key.clone(), op, what }));
            if let Some((_, outcome)) = after.answers.get(&place) {
                stages.extend([Stage::Begins(id), Stage::Ends(id, told(outcome))]);
            }
        }
        stages
    }
}

/// The clients' history, and the order in which their commands took effect.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct Seen {
    /// The commands that clients have sent, but that the cluster has not yet received.
    called: BTreeMap<OpId, (Key, Command)>,
    keys: BTreeMap<Key, Linearizations>,
    /// For each connection and key, the highest index of a command that the cluster has received.
    last: BTreeMap<(Id, Key), u32>,
    /// Whether the cluster has received two commands of one connection on the same key out of
    /// order.
    pub is_overtaken: bool,
}

impl Recorder<Msg> for Seen {
    fn heeds(_: &Msg) -> bool {
        false
    }
}

impl Seen {
    /// Records the commands that a connection has sent.
    pub(super) fn call(&mut self, connection: Id, commands: &[(Key, Command)]) {
        let commands = (0..).zip(commands);
        self.called.extend(commands.map(|(place, it)| (id_of(connection, place), it.clone())));
    }

    /// Returns whether some order of the commands explains what every client saw.
    pub fn is_linearizable(&self) -> bool {
        self.keys.values().all(Linearizations::is_possible)
    }

    /// Records a command's invocation in the history, unless it is already recorded.
    fn begin(&mut self, id: OpId) {
        if let Some((key, command)) = self.called.remove(&id) {
            self.keys.entry(key).or_default().invoke(id, command);
        }
    }

    /// Records that the cluster executes an operation. If the client already has a reply, that
    /// reply was "outcome unknown", so the command is allowed to take effect out of order.
    fn hear(&mut self, id: &OpId, key: &Key, is_answered: bool) {
        self.begin(OpId { seq: 0, ..*id });
        let last = self.last.entry((id.gateway, key.clone())).or_insert(id.lane);
        self.is_overtaken |= id.lane < *last && !is_answered;
        *last = id.lane.max(*last);
    }

    /// Records the reply that a client received.
    fn end(&mut self, id: OpId, key: &Key, outcome: &Outcome) {
        self.begin(id);
        let possible = self.keys.entry(key.clone()).or_default();
        if *outcome == Outcome::Unknown {
            possible.give_up(id);
        } else {
            possible.end(id, outcome);
        }
    }
}

/// Returns a command's id. The ids of the command's operations differ from it only in `seq`, which
/// counts from 1.
fn id_of(connection: Id, place: u32) -> OpId {
    OpId { gateway: connection, incarnation: 1, lane: place, seq: 0 }
}

/// Returns the id and the state of each connection.
pub fn connections(system: &System) -> impl Iterator<Item = (Id, &'static ConnectionState)> {
    let states = system.actor_states.iter().enumerate();
    states.filter_map(|(id, state)| match Interned::get(*state) {
        ActorState::Cluster(_) => None,
        ActorState::Connection(state) => Some((Id::from(id), state)),
    })
}

/// Returns whether every client has all its answers.
pub fn finished(state: &State) -> bool {
    connections(&state.system).all(|(_, connection)| connection.running.is_empty())
}

/// Returns the answers that a client got in a step.
fn new_answers<'a>(
    before: &'a ConnectionState,
    after: &'a ConnectionState,
) -> impl Iterator<Item = (&'a u32, &'a (Key, Outcome))> {
    after.answers.iter().filter(move |(place, _)| !before.answers.contains_key(place))
}

/// Records in the history the operation that the cluster executes in a step, and the replies that
/// clients receive.
pub(super) fn witness(
    before: &System,
    action: Option<&ActorModelAction<Interned<Msg>, Deadline, ()>>,
    after: &System,
) -> Option<Seen> {
    let mut seen = after.history.clone();
    if let ActorModelAction::Deliver { msg, .. } = action?
        && let Msg::Ask { id, key, .. } = Interned::get(*msg)
    {
        let mut own = connections(before).filter(|(connection, _)| *connection == id.gateway);
        seen.hear(id, key, own.any(|(_, state)| state.answers.contains_key(&id.lane)));
    }
    for ((id, before), (_, after)) in connections(before).zip(connections(after)) {
        for (place, (key, outcome)) in new_answers(before, after) {
            seen.end(id_of(id, *place), key, outcome);
        }
    }
    (seen != after.history).then_some(seen)
}
