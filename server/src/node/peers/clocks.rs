//! Runs the node's [`ClockActor`], which agrees with other nodes on the time.
//!
//! This module supplies the actor's inputs, carries its messages and publishes its time. The actor
//! knows each node by its number.
//!
//! A node asks the others of its chain, or at most seven of a ring, once a second. A node of
//! release 0.1.9 passes no time on, and counts the clocks of all chains.

use crate::config::{NodeConfig, Protocol};
use crate::node::context::{Context, Operate};
use crate::node::time::{monotonic, slew};
use crate::node::topics::{CLOCKS, Listener};
use chainring_commands::internal::cold;
use chainring_model::clocks::{Micros, Msg, State};
use chainring_model::coordinator::View as _;
use chainring_model::internal::{ClockActor, NextRound};
use chainring_model::shaping::Network;
use chainring_runtime::codec;
use chainring_runtime::driver::Outbox;
use stateright::actor::{Actor, Command, Id, Out};
use std::borrow::Cow;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

/// Maximum number of clocks that a ring node compares, including its own.
const PANEL: usize = 7;

/// Capacity of the queue of clock messages from other nodes.
const QUEUE: usize = 1024;

/// The queue of clock messages from other nodes, each with its sender's number.
pub(crate) struct Heard(mpsc::Receiver<(u32, Msg)>);

/// Creates a listener that queues clock messages from other nodes, and the queue's receiver.
pub(crate) fn clock_listener() -> (Listener, Heard) {
    let (queue, heard) = mpsc::channel(QUEUE);
    let listener = move |src, bytes: &[u8]| {
        if let Ok(((CLOCKS, msg), _)) = codec::decode_message(bytes) {
            _ = queue.try_send((NodeConfig::of_witness(src), msg));
        }
    };
    (Box::new(listener), Heard(heard))
}

/// Runs the actor that agrees on the time with other nodes, until the node stops.
pub(crate) async fn watch_clocks<P: Operate>(node: Arc<Context<P>>, Heard(mut heard): Heard) {
    let (own, clocks) = (node.node.id, &node.clocks);
    let mut timer = (Instant::now(), NextRound::NOW);
    let (mut actor, mut out) = (node.timekeeper(), Out::new());
    let mut state = Cow::<State>::Owned(actor.on_start(id(own), &None, &mut out));
    loop {
        clocks.time.set(state.offset());
        if clocks.has_time() != state.offset().is_some() {
            clocks.update_report(own, actor.own(), &state);
        }
        for command in std::mem::take(&mut out) {
            match command {
                Command::Send(peer, msg) => node.send_to_timekeeper(number(peer), msg),
                Command::SetTimer(next, pause) => timer = (Instant::now() + pause.start, next),
                _ => {}
            }
        }
        tokio::select! {
            biased;
            () = sleep_until(timer.0) => {
                actor.monotonic = monotonic();
                actor.slew = slew();
                // Only a round needs the other inputs, which cost more.
                if actor.is_due(&timer.1) {
                    actor = node.timekeeper();
                    clocks.update_report(own, actor.own(), &state);
                    P::on_round_trips(&node);
                }
                actor.on_timeout(id(own), &mut state, &timer.1, &mut out);
            }
            Some((peer, msg)) = heard.recv() => {
                read_clocks(&mut actor, &node.dir);
                if let Msg::Answer { sent, .. } = msg {
                    node.note_round_trip(peer, actor.monotonic.saturating_sub(sent));
                }
                actor.on_msg(id(own), &mut state, id(peer), msg, &mut out);
            }
        }
    }
}

impl<P: Operate> Context<P> {
    /// Returns the cluster's agreed time in Unix milliseconds, or `None` if too few clocks agree.
    pub fn now(&self) -> Option<i64> {
        self.micros().map(|micros| micros.div_euclid(1000))
    }

    /// Returns the cluster's agreed time in Unix microseconds, or `None` if too few clocks agree.
    pub fn micros(&self) -> Option<i64> {
        self.clocks.time.micros()
    }

    /// Builds the `ClockActor` from the current peers, quorum size and clock readings.
    fn timekeeper(&self) -> ClockActor {
        let own = &self.node;
        let view = |index| self.gateway_view(index);
        let (protocol, mut nodes): (_, Vec<_>) = self.with_roster(|cluster| {
            (
                cluster.protocol,
                cluster.nodes.iter().map(|it| (it.id, it.replica(), it.chain)).collect(),
            )
        });
        let in_chain = nodes.iter().filter(|it| it.2 == own.chain).count();
        let (smallest_group, serves_alone) = match (protocol, view(own.chain as usize - 1)) {
            (_, None) => (in_chain, false),
            (Protocol::Ring, Some(view)) => {
                // To bound the cost, compare clocks only with the next few members in node number
                // order.
                let members = view.members();
                cold::sort_by_key(&mut nodes, |it| {
                    (!members.contains(&it.1), it.0.wrapping_sub(own.id))
                });
                nodes.truncate(PANEL);
                (members.len().min(PANEL), members.iter().eq([&own.replica()]))
            }
            (Protocol::Chain, Some(chain)) => {
                let groups = [chain.leased().len(), chain.coordinators().len()].into_iter();
                let serves_alone = chain.leased() == [own.replica()]
                    && chain.coordinators().iter().all(|it| *it == own.coordinator_actor());
                (groups.filter(|size| *size > 0).min().unwrap_or(in_chain), serves_alone)
            }
        };
        let others = nodes.iter().filter(|it| it.0 != own.id).map(|it| (id(it.0), it.2));
        let quorum = smallest_group / 2 + 1;
        let mut actor = ClockActor { quorum, serves_alone, ..ClockActor::default() };
        read_clocks(&mut actor, &self.dir);
        actor.choose_peers(own.chain, &Vec::from_iter(others));
        actor
    }

    /// Records how long a peer took to answer.
    fn note_round_trip(&self, peer: u32, took: Micros) {
        let replica = self.with_roster(|it| it.node(peer).ok().map(NodeConfig::replica));
        if let (Some(replica), Ok(took)) = (replica, u64::try_from(took)) {
            self.round_trips.note(replica, Duration::from_micros(took));
            self.clients
                .all()
                .iter()
                .for_each(|client| client.set_round_trip(self.round_trips.farthest()));
            P::on_round_trips(self);
        }
    }

    fn send_to_timekeeper(&self, peer: u32, msg: Msg) {
        let witness = self.with_roster(|it| it.node(peer).ok().map(NodeConfig::witness));
        if let Some((witness, transport)) = witness.zip(self.transport.get()) {
            let mut post = transport.urgent_post();
            post.send(self.node.witness(), witness, (CLOCKS, msg));
            post.flush();
        }
    }
}

fn id(node: u32) -> Id {
    Id::from(node as usize)
}

fn number(node: Id) -> u32 {
    usize::from(node) as u32
}

/// Gives the actor the readings of its clocks. Uses the fastest of three attempts, since the
/// process may be paused between the monotonic clock and the wall clock.
fn read_clocks(actor: &mut ClockActor, dir: &Path) {
    let shift = shift(dir);
    let tries = [(); 3].map(|()| {
        let (before, wall) = (monotonic(), SystemTime::now());
        (monotonic() - before, before, wall)
    });
    let (_, monotonic, wall) = tries[0].min(tries[1]).min(tries[2]);
    let micros = |time: Duration| Micros::try_from(time.as_micros()).unwrap_or(Micros::MAX);
    let wall = wall.duration_since(UNIX_EPOCH).map_or_else(|it| -micros(it.duration()), micros);
    actor.monotonic = monotonic;
    actor.wall = wall.saturating_add(shift);
    actor.slew = slew();
}

/// Returns the artificial skew that tests and `chainring torture` add to a node's wall clock. The
/// file `clock-shift` in the node's directory holds it in milliseconds.
fn shift(dir: &Path) -> Micros {
    let read = || crate::files::read_text(&dir.join("clock-shift")).ok();
    let millis = cfg!(feature = "lab").then(read).flatten();
    millis.and_then(|text| text.trim().parse::<i64>().ok()).unwrap_or(0).saturating_mul(1000)
}
