//! Model checking from a snapshot of a real cluster's trace.
//!
//! The initial state has the traced actors' states, stores, timers and in-flight messages. Clusters
//! number their actors as a `Setup` does. The search explores every order of messages and
//! timers, with a bounded number of further crashes and view changes. Each gateway's client runs
//! one operation on the key written last.
//!
//! The model executes none of the real clients' batches. A logged batch counts as a write that may
//! take effect at any time; any other batch counts as lost. It reads no pages ahead, and has no
//! rules for partial failures.

use super::access::{FIRST_EPOCH, ProofActor, ProofStore, System};
use super::config::{Client, Config, CrashTargets};
use super::reductions::measured;
use crate::checker::intern::Interned;
use crate::checker::reduce::Pruning;
use crate::checker::run::{Options, Report, Search, run};
use crate::checker::state::Effect;
use crate::claim::Claim;
use crate::history::History;
use crate::picture::Picture;
use chainring_model::chain::msg::Opened;
use chainring_model::chain::{ActorState, Key, Message, Row, ScriptState, Timer, gateway};
use chainring_model::internal::{READS_AHEAD, with_store, without_partial_failures};
use chainring_model::kv::{self, Op, OpId, Table, Value};
use chainring_model::store::Store;
use chainring_model::{Mechanism, Without};
use stateright::actor::{Envelope, Id};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, Range};
use std::time::Duration;

// Aliases kept for backward compatibility.
pub use self::{ClusterSnapshot as Moment, SearchBounds as Future};

/// A snapshot of a traced cluster at one instant.
#[derive(Clone, Debug, Default)]
pub struct ClusterSnapshot {
    /// Each actor's state, or its last state if its node was killed.
    states: BTreeMap<Id, ActorState<ProofStore>>,
    /// The actors whose nodes are down.
    down: BTreeSet<Id>,
    /// The pending timers, in the order in which they were set.
    timers: Vec<(Id, Timer, Range<Duration>)>,
    /// The messages in flight.
    under_way: Vec<Envelope<Message>>,
}

/// The bounds of a search from a snapshot.
#[derive(Clone, Copy, Debug)]
pub struct SearchBounds {
    /// The maximum number of replica crashes, each followed by a recovery.
    pub crashes: u8,
    /// The maximum number of view changes that suspicions may cause.
    pub views: u64,
    /// The chain's `min-copies` setting.
    pub copies: usize,
    /// The time limit of the search.
    pub most: Duration,
}

/// The maximum number of rows in an actor's store.
const MAX_ROWS: usize = 10_000;

impl ClusterSnapshot {
    /// Adds an actor's state to the snapshot. If `runs` is false, the actor is down and `state` is
    /// its last state.
    ///
    /// # Errors
    /// When the actor's store has too many rows to explore.
    pub fn add_actor<S: Store<Key, Row>>(
        &mut self,
        id: Id,
        state: ActorState<S>,
        runs: bool,
    ) -> Result<(), String> {
        let state = without_partial_failures(state);
        self.states.insert(id, with_store(state, |store| copied(&store))?);
        if !runs {
            self.down.insert(id);
        }
        Ok(())
    }

    /// Adds a pending timer. Call this in the order in which the timers were set.
    pub fn set(&mut self, id: Id, timer: Timer, lasts: Range<Duration>) {
        self.timers.push((id, timer, lasts));
    }

    /// Adds a message in flight. It counts as lost if the search lacks its feature.
    pub fn add_message(&mut self, src: Id, dst: Id, msg: Message) {
        if msg.level() < READS_AHEAD && !matches!(msg, Message::Level(_) | Message::DiskProbe) {
            self.under_way.push(Envelope { src, dst, msg });
        }
    }

    /// Searches from the snapshot, and draws a counterexample if there is one. `lacks` is the
    /// protocol mechanism to disable, if any.
    ///
    /// # Errors
    /// When the snapshot does not contain every actor of a cluster with one chain.
    pub fn explore(
        &self,
        lacks: Option<Mechanism>,
        future: SearchBounds,
        options: &Options,
    ) -> Result<(Report, Option<Picture>), String> {
        let config = self.config(future)?;
        let system = self.system(&config, Without(lacks))?;
        let model = || {
            let model = config.node_model(Without(lacks), Pruning::On).begun(system.clone());
            // A paused process may not have noticed yet that its lease expired.
            model.not_claiming(Claim::LeasesEnd)
        };
        // A single-threaded breadth-first search finds the shortest counterexample.
        let (search, threads, most) = (Search::Breadth, 1, Some(future.most));
        let options = Options { search, threads, most, ..options.clone() };
        let report = run(model, &options);
        let report = Report {
            name: "the moment".to_string(),
            configuration: self.configuration(&config, future),
            ..report
        };
        let fallen = report.properties.iter().find(|verdict| !verdict.stands);
        let trace = fallen.and_then(|verdict| verdict.trace.as_ref());
        let picture = trace.map(|trace| model().picture(&trace.path)).transpose()?;
        Ok((report, picture))
    }

    fn configuration(
        &self,
        config: &Config,
        SearchBounds { crashes, views, .. }: SearchBounds,
    ) -> String {
        let (replicas, coordinators) = (config.replicas, config.coordinators);
        let key = self.newest_key();
        format!(
            "{replicas} replicas and {coordinators} coordinators as they were; one client writes \
             `{}`, the \
             others read it; {crashes} crashes, {views} view changes",
            key.escape_ascii()
        )
    }

    /// Builds the configuration, with a client at each gateway: the first writes, the others read.
    fn config(&self, future: SearchBounds) -> Result<Config, String> {
        let count = |wanted: fn(&ActorState<ProofStore>) -> bool| {
            self.states.values().filter(|state| wanted(state)).count()
        };
        let replicas = count(|state| matches!(state, ActorState::Replica(_)));
        let gateways = count(|state| matches!(state, ActorState::Gateway(_)));
        let coordinators = count(|state| matches!(state, ActorState::Coordinator(_, _)));
        if replicas == 0 || gateways != replicas {
            return Err("give the traces of all nodes of a cluster with one chain".to_string());
        }
        let key = self.newest_key();
        let lanes = self.states.values().filter_map(|state| match state {
            ActorState::Gateway(gateway::State { lanes, .. }) => lanes.last_key_value(),
            _ => None,
        });
        // Skip the request slots that real clients have used.
        let used = lanes.map(|(lane, _)| *lane as usize + 1).max().unwrap_or(0);
        let clients = (0..gateways).map(|number| {
            let op = if number == 0 { Op::Put(Value::from("new")) } else { Op::Get };
            let mut lanes = vec![Vec::new(); used];
            lanes.push(vec![(key.clone(), op)]);
            Client { lanes, ..Client::new([]) }.near(number)
        });
        let epochs = self.states.values().filter_map(ActorState::view).map(|view| view.epoch);
        let epoch = epochs.max().unwrap_or(FIRST_EPOCH);
        let config = Config::new(replicas, clients.collect::<Vec<_>>());
        let mut config = config
            .views(coordinators, epoch.saturating_add(future.views).saturating_sub(FIRST_EPOCH));
        config = config.crashes(future.crashes, CrashTargets::Replicas).copies(future.copies);
        (config.ends_early, config.reached) = (true, Vec::new());
        Ok(config)
    }

    /// Returns the key written last, or `x` if there is none.
    fn newest_key(&self) -> kv::Key {
        let rows = self.states.values().filter_map(|state| match state {
            ActorState::Replica(state) => Some(state.store.iter()),
            _ => None,
        });
        let written = rows.flatten().filter_map(|(key, row)| match (key, row) {
            (Key::Data(key), Row::Data { index, .. }) => Some((*index, key.clone())),
            _ => None,
        });
        let written = written.filter(|(_, key)| key.table() == Table::Plain);
        written.max().map_or_else(|| kv::Key::from("x"), |(_, key)| key)
    }

    /// Builds the model's initial state.
    fn system(&self, config: &Config, mechanisms: Without) -> Result<System, String> {
        let actors = config.roles(mechanisms);
        let mut history = History::default();
        let (mut states, mut storages) = (Vec::new(), Vec::new());
        for (id, (actor, _)) in actors.iter().enumerate() {
            let known = self.states.get(&Id::from(id));
            let state = match (actor, known) {
                (ProofActor::Script(script), _) => {
                    // The client uses its last request slot, and starts when its gateway sends
                    // `Opened`.
                    let mut state = ScriptState { incarnation: 0, lanes: Vec::new() };
                    state.lanes.resize_with(script.lanes.len(), Default::default);
                    state.lanes.last_mut().into_iter().for_each(|lane| lane.waiting = true);
                    ActorState::Script(state)
                }
                (_, Some(state)) => state.clone(),
                (_, None) => {
                    let what = "an actor had not started then, or its trace is missing: give the \
                                traces of all nodes, and perhaps a later --at";
                    return Err(what.to_string());
                }
            };
            storages.push(store(&state));
            let is_down = self.down.contains(&Id::from(id));
            states.push(Interned::new(if is_down { ActorState::Stopped } else { state }));
        }
        for (key, value) in self.values() {
            history = history.holding(key, value);
        }
        let mut system = System::new(states, storages, self.with_logged_batches(history));
        let crashed = (0..actors.len()).map(|id| self.down.contains(&Id::from(id)));
        system.crashed = Interned::new(crashed.collect());
        for (id, timer, lasts) in &self.timers {
            system.perform(*id, &Effect::Set(*timer, lasts.clone()));
            if let Some(whose) = measured(*id, timer) {
                system.change_clock(|clock| clock.arm(*id, timer, whose, lasts));
            }
        }
        for Envelope { src, dst, msg } in self.under_way.iter().cloned() {
            if usize::from(dst) < actors.len() {
                system.network.insert(Envelope { src, dst, msg: Interned::new(msg) });
            }
        }
        for (id, state) in &self.states {
            let ActorState::Gateway(gateway) = state else { continue };
            if self.down.contains(id) {
                continue; // the client starts when the gateway recovers
            }
            let client = Id::from(usize::from(*id) + config.clients.len());
            for (lane, it) in &gateway.lanes {
                if let Some((key, op, _)) = it.pending.as_ref().filter(|(_, op, _)| op.is_plain()) {
                    let incarnation = gateway.incarnation;
                    let operation = OpId { gateway: *id, incarnation, lane: *lane, seq: it.seq };
                    let called = system.history.call(client, operation, key, op);
                    system.history = called.begin(operation).unwrap_or(called);
                }
            }
            let opened = Message::Opened(Opened { incarnation: gateway.incarnation });
            system.network.insert(Envelope { src: *id, dst: client, msg: Interned::new(opened) });
        }
        Ok(system)
    }

    /// Adds to `history` each uncommitted batch's write to the most recently written key, as an
    /// operation that never returns.
    fn with_logged_batches(&self, mut history: History) -> History {
        let replicas = self.states.values().filter_map(|state| {
            let ActorState::Replica(state) = state else { return None };
            Some(state)
        });
        let committed = replicas.clone().map(|state| state.committed).max().unwrap_or(0);
        let entries = replicas.flat_map(|state| state.window.from(committed + 1));
        let key = self.newest_key();
        let writes =
            entries.filter_map(|(_, entry)| Some((entry.id, entry.op.effects()?.write(&key)?)));
        for (lane, (id, value)) in (0..u32::MAX).rev().zip(writes.collect::<BTreeSet<_>>()) {
            let (id, op) = (OpId { lane, ..id }, value.cloned().map_or(Op::Delete, Op::Put));
            let called = history.call(id.gateway, id, &key, &op);
            history = called.begin(id).unwrap_or(called);
        }
        history
    }

    /// Returns the keys and values of the replica with the highest commit index.
    fn values(&self) -> Vec<(kv::Key, Value)> {
        let replicas = self.states.values().filter_map(|state| match state {
            ActorState::Replica(state) => Some(state),
            _ => None,
        });
        let newest = replicas.max_by_key(|state| state.committed);
        let rows = newest.into_iter().flat_map(|state| state.store.iter());
        let values = rows.filter_map(|(key, row)| match (key, row) {
            (Key::Data(key), Row::Data { value, .. }) if key.table() == Table::Plain => {
                Some((key.clone(), value.clone()))
            }
            _ => None,
        });
        values.collect()
    }
}

/// Returns the store within an actor's state.
fn store(state: &ActorState<ProofStore>) -> Option<ProofStore> {
    match state {
        ActorState::Replica(state) => Some(state.store.clone()),
        ActorState::Gateway(state) => Some(state.store.clone()),
        ActorState::Coordinator(state, _) => Some(state.store.0.clone()),
        _ => None,
    }
}

/// Copies a store's rows into memory, or fails if there are too many.
fn copied<S: Store<Key, Row>>(store: &S) -> Result<ProofStore, String> {
    let rows = store.scan(Bound::Unbounded, Bound::Unbounded, MAX_ROWS + 1);
    if rows.len() > MAX_ROWS {
        return Err(format!("a store has more than {MAX_ROWS} rows: too many to be explored"));
    }
    let mut copy = ProofStore::default();
    rows.into_iter().for_each(|(key, row)| copy.put(key, row));
    Ok(copy)
}
