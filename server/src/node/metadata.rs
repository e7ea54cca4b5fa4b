//! Runs the node's [`MetadataActor`]: supplies what it observes, saves its store, carries its
//! messages, and publishes its version.

mod silences;
mod stall;

use super::context::{Context, Operate};
use super::members::{MetadataStore, load_metadata, note, save_metadata};
use super::topics::{Listener, METADATA};
use crate::config::{Cluster, NodeConfig};
use chainring_commands::Level;
use chainring_model::coordinator::{MsgOf, View as _};
use chainring_model::internal::metadata::{
    Goal, Group, Metadata, MetadataActor, Observed, Operations, Timer, Voters,
};
use chainring_runtime::codec;
use chainring_runtime::driver::Outbox;
use silences::Silences;
use stall::Stall;
use stateright::actor::{Actor as _, Command, Id, Out};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

/// Capacity of the queue of other nodes' messages, and the maximum size of one.
const QUEUE: usize = 256;
const MESSAGE_BYTES: usize = 256 << 10;

/// The pause after a save has failed, as on a full disk.
const RETRY: Duration = Duration::from_secs(1);

/// The pause between two looks at an order to leave, while there is no metadata.
const ROUND: Duration = Duration::from_secs(1);

/// The number of voters where a chain or ring has no coordinators.
const FIXED_VOTERS: usize = 3;

type Actor = MetadataActor<MetadataStore>;
type Msg = MsgOf<Metadata>;

/// The queue of other nodes' messages, each with its sender's number.
pub(super) type Heard = mpsc::Receiver<(u32, Msg)>;

/// Creates a listener that queues other nodes' messages, and the queue's receiver.
pub(super) fn listener() -> (Listener, Heard) {
    let (queue, heard) = mpsc::channel(QUEUE);
    let listener = move |src, bytes: &[u8]| {
        if bytes.len() <= MESSAGE_BYTES
            && let Ok(((METADATA, msg), _)) = codec::decode_message(bytes)
        {
            _ = queue.try_send((NodeConfig::of_witness(src), msg));
        }
    };
    (Box::new(listener), heard)
}

/// Takes part in the metadata until the node stops.
pub(super) async fn run<P: Operate>(node: Arc<Context<P>>, mut heard: Heard) {
    tokio::select! {
        biased;
        () = node.level.reached(Level::has_metadata) => {}
        never = run_without_metadata(&node) => match never {},
    }
    let shared = &node.members.metadata;
    let id = node.node.coordinator_actor();
    let mut lists = node.members.subscribe();
    let mut host = Host::new(&node);
    let mut merged = None;
    let mut actor = host.actor();
    let mut out = Out::new();
    // The node's last process may have voted until this one got the lock of the stores.
    let store = load_metadata(&node.dir).inspect_err(|why| error!("{why}")).ok();
    let mut state = Cow::<<Actor as stateright::actor::Actor>::State>::Owned(
        actor.on_start(id, &store, &mut out),
    );
    loop {
        host.perform(std::mem::take(&mut out)).await;
        if let Some(metadata) = state.as_ref().as_ref().map(|state| &state.voter.decided) {
            // Whoever sees a version then also sees its nodes.
            if merged.replace(metadata.list.version) != Some(metadata.list.version) {
                _ = node.members.learn_agreed(&metadata.list);
            }
            shared.set_reaches_voters(metadata.reaches_voters(actor.observed()));
            let before = shared.current();
            if before.version != metadata.version {
                node.log_outcomes(&before, metadata);
            }
            shared.publish(metadata);
        }
        if let Some(msg) = host.own.pop_front() {
            actor.on_msg(id, &mut state, id, msg, &mut out);
            continue;
        }
        // The timer of the rounds is always set, if the actor has a store.
        let Some((&timer, &due)) = host.timers.iter().min_by_key(|(_, due)| **due) else { return };
        let timer = tokio::select! {
            biased;
            () = sleep_until(due) => timer,
            () = shared.submitted() => Timer::Round,
            _ = lists.changed() => Timer::Round,
            Some((peer, msg)) = heard.recv() => {
                let src = node.with_roster(|it| Some(it.node(peer).ok()?.coordinator_actor()));
                if let Some(src) = src {
                    host.silences.hear(src);
                    actor.on_msg(id, &mut state, src, msg, &mut out);
                }
                continue;
            }
        };
        host.timers.remove(&timer);
        if timer == Timer::Round {
            actor = host.actor();
            let metadata = shared.current();
            if shared.are_voters_given_up() || !metadata.reaches_voters(actor.observed()) {
                stay_if_needed(&node);
            }
            if !shared.are_voters_given_up() {
                let orders = metadata.next_steps(id, actor.observed()).orders;
                orders.into_iter().for_each(|order| node.carry_out(order));
            }
        }
        actor.on_timeout(id, &mut state, &timer, &mut out);
    }
}

/// Takes back an order to leave if the chain has no member to spare, where no voters can agree on
/// that. The node does not time its order out then, since a command may still be waiting for it.
fn stay_if_needed<P: Operate>(node: &Context<P>) {
    let Some(group) = P::is_leaving(node).then(|| node.group(BTreeSet::new())).flatten() else {
        return;
    };
    let next = Operations::default().next_steps(node.node.coordinator_actor(), &group, &[]);
    next.orders.into_iter().for_each(|order| node.carry_out(order));
}

async fn run_without_metadata<P: Operate>(node: &Context<P>) -> Infallible {
    loop {
        sleep(ROUND).await;
        stay_if_needed(node);
    }
}

/// Carries out the actor's commands.
struct Host<'a, P: Operate> {
    node: &'a Context<P>,
    timers: BTreeMap<Timer, Instant>,
    /// The actor's messages to itself.
    own: VecDeque<Msg>,
    rounds: usize,
    silences: Silences,
    stall: Stall,
}

impl<'a, P: Operate> Host<'a, P> {
    fn new(node: &'a Context<P>) -> Self {
        let timeouts = node.with_roster(|cluster| cluster.timeouts.views());
        Host {
            node,
            timers: BTreeMap::new(),
            own: VecDeque::new(),
            rounds: 0,
            silences: Silences::default(),
            stall: Stall::new(node.node.coordinator_actor(), &timeouts),
        }
    }

    /// Builds the actor for the next round.
    fn actor(&mut self) -> Actor {
        let members = &self.node.members;
        let metadata = members.metadata.current();
        let operations = &metadata.operations;
        let named = metadata.zones.keys().chain(&metadata.voters.nodes);
        let named = named.chain(operations.views.values().flat_map(|it| &it.coordinators)).copied();
        let named = named.chain(operations.running.iter().flat_map(|it| it.goal.nodes()));
        let removed = self.node.with_roster(|cluster| {
            named.filter(|id| cluster.has_forgotten_coordinator(*id)).collect()
        });
        let nodes = members.listed_zones();
        let listed = Vec::from_iter(nodes.keys().copied());
        let own = &self.node.node;
        self.silences.hear(own.coordinator_actor());
        let silent = self.silences.silent(&listed, self.node.answering());
        let observed = Observed {
            nodes,
            removed,
            cluster_mode: members.file_has_cluster_mode(),
            coordinators: self.coordinators().unwrap_or_default(),
            group: self.group(&silent, operations),
            silent,
            awaited: self.silences.awaited.clone(),
            commands: members.metadata.requests(),
        };
        self.rounds += 1;
        let in_turn = Vec::from_iter(listed.get(self.rounds % listed.len().max(1)).copied());
        let is_sealed = self.node.with_roster(|cluster| cluster.sealed);
        Actor::new(observed, if is_sealed { in_turn } else { listed })
    }

    /// Returns what the node knows of its chain or ring, with what it has seen in earlier rounds.
    fn group(&mut self, silent: &BTreeSet<Id>, operations: &Operations) -> Option<Group> {
        let own = &self.node.node;
        let now = Instant::now();
        let of_chain = self.node.with_roster(|cluster| cluster.coordinator_actors(own.chain));
        let unsteady = self.silences.unsteady(&of_chain, silent, now);
        let group = self.node.group(silent.clone())?;
        let leave = Goal::Leave(own.coordinator_actor());
        let has_operation = operations.running.iter().any(|it| it.goal == leave);
        let least = self.stall.least(&group, has_operation, now);
        Some(Group { unsteady, least, ..group })
    }

    /// Returns the nodes that are to be the voters, unless the node has only a placeholder view.
    fn coordinators(&self) -> Option<Voters> {
        let view = self.node.newest_view(1).filter(|view| view.epoch() > 0)?;
        let mut nodes = view.coordinators().to_vec();
        if nodes.is_empty() {
            let first = |cluster: &Cluster| {
                let first = cluster.nodes_of(1).filter(|node| !node.joins).take(FIXED_VOTERS);
                first.map(NodeConfig::coordinator_actor).collect()
            };
            nodes = self.node.with_roster(first);
        }
        Some(Voters { epoch: view.epoch(), nodes })
    }

    /// Saves before it sends, because a step is atomic.
    async fn perform(&mut self, out: Out<Actor>) {
        let saved = out.iter().rev().find_map(|command| match command {
            Command::Save(store) => Some(store),
            _ => None,
        });
        let mut failure = None;
        while let Some(store) = saved
            && let Err(why) = save_metadata(&self.node.dir, store).await
        {
            note(&mut failure, Some(format!("this node cannot save the metadata: {why}")));
            sleep(RETRY).await;
        }
        for command in out {
            match command {
                Command::Send(dst, msg) => self.send(dst, msg),
                Command::SetTimer(timer, lasts) => {
                    let jitter = (lasts.end - lasts.start).mul_f64(fastrand::f64());
                    self.timers.insert(timer, Instant::now() + lasts.start + jitter);
                }
                Command::CancelTimer(timer) => drop(self.timers.remove(&timer)),
                Command::Save(_) | Command::ChooseRandom(..) => {}
            }
        }
    }

    fn send(&mut self, dst: Id, msg: Msg) {
        let own = &self.node.node;
        if dst == own.coordinator_actor() {
            return self.own.push_back(msg);
        }
        let witness = self.node.with_roster(|it| Some(it.node_of_coordinator(dst)?.witness()));
        if let Some((witness, transport)) = witness.zip(self.node.transport.get()) {
            let mut post = transport.post();
            post.send(own.witness(), witness, (METADATA, msg));
            post.flush();
        }
    }
}
