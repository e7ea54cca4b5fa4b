//! The ring's liveness properties and fairness assumptions: see
//! [`liveness`](crate::checker::liveness).
//!
//! | property | pending while |
//! |---|---|
//! | every operation ends | a client has an unfinished operation (under contention: with attempts left) |
//! | every joint view becomes stable | the newest view is joint |
//! | every view is known | a running node or gateway has an outdated view |
//! | every learner becomes a member | a running node is outside the ring |
//! | every wish is known | a coordinator is wrong about whether a running node wants to join or leave |
//!
//! Retries of view queries and register fetches are identical messages, so any message may be lost,
//! announcements included. Besides crashes, these models bound failure reports by the number of
//! views, and the attempts of competing gateways. The oracle, which decides views in place of
//! coordinators, need not start a joint view, but must complete any that it starts.
//!
//! An operator may alternate `leave` and `stay` forever, and following each request would create
//! endless views. These requests are therefore checked in a ring of minimum size, where no node can
//! actually leave. One coordinator suffices, since coordinators do not forward the requests.

pub use crate::compat::ring_setup::liveness_models as models;

use super::actor::{Actor, Model};
use super::config::{Client, Config, CrashTargets, InitialRegister};
use super::models::with_listed_traffic;
use super::world::access::{AnyActor, StateOf, SystemOf, state_of};
use super::world::{Access, EPOCH, decided, installed};
use crate::checker::checked::{ActionOf, Checked};
use crate::checker::entry::{Entry, Steps};
use crate::checker::liveness::{Deed, DeedOf, Fair};
use crate::checker::reduce::Pruning;
use crate::claim::Claim;
use crate::history::{History, Recorder};
use crate::ring::actor::NodeActor;
use chainring_model::Without;
use chainring_model::coordinator;
use chainring_model::kv::Op;
use chainring_model::ring::{ActorState, Message, Report, Timer, View};
use stateright::actor::{ActorModelAction, Id};
use std::sync::Arc;

impl Config {
    /// Builds the liveness model, with its fairness assumptions and properties.
    pub(crate) fn node_fair(&self, mechanisms: Without) -> (Model, Fair<Actor, History>) {
        self.with_fairness(self.node_model(mechanisms, Pruning::Senders))
    }

    pub(crate) fn with_fairness<A: AnyActor>(
        &self,
        model: Checked<A, History>,
    ) -> (Checked<A, History>, Fair<A, History>)
    where
        History: Recorder<A::Msg>,
    {
        let this = self.clone();
        let model = model.scope(move |system, action| this.is_fair_step(system, action));
        let this = self.clone();
        let mut fair =
            Fair::new(move |state: &StateOf<A>, deed: &DeedOf<A>| this.is_due(&state.system, deed));
        fair = fair.instant(|msg| {
            matches!(A::message(msg), Message::Views(coordinator::Msg::Ask(_)) | Message::Fetch(_))
        });
        let actors: Arc<[A]> = model.actors().into();
        if !self.clients.is_empty() {
            fair = fair
                .claim(Claim::OperationsEnd, move |state: &StateOf<A>| is_waiting(&actors, state));
        }
        if !self.plan.is_empty() || self.views > 0 {
            fair = fair.claim(Claim::JointViewsEnd, |state: &StateOf<A>| {
                newest(&state.system).is_some_and(|view| !view.is_stable())
            });
            fair =
                fair.claim(Claim::ViewsKnown, |state: &StateOf<A>| has_stale_view(&state.system));
        }
        if self.coordinators > 0 && self.leaver.is_none() {
            let nodes = self.nodes;
            fair = fair.claim(Claim::LearnersJoin, move |state: &StateOf<A>| {
                let Some(newest) = newest(&state.system) else { return false };
                let is_out = |id: Id| !newest.new.has(id) && !state.system.crashed[usize::from(id)];
                (0..nodes).map(Id::from).any(is_out)
            });
        }
        if self.stays {
            fair = fair
                .claim(Claim::WishesKnown, |state: &StateOf<A>| has_unknown_request(&state.system));
        }
        (model, fair)
    }

    /// Returns whether an action is within the bounds that the [module](self) lists.
    fn is_fair_step<A: AnyActor>(&self, system: &SystemOf<A>, action: &ActionOf<A>) -> bool {
        let state = |id: &Id| state_of(system, *id);
        match action {
            ActorModelAction::Timeout(id, Timer::Views(_)) => {
                matches!(state(id), ActorState::Coordinator(state) if state.proposal.is_none())
            }
            ActorModelAction::Deliver { dst, msg, .. } => match (state(dst), A::message(msg)) {
                (
                    ActorState::Coordinator(state),
                    Message::Views(coordinator::Msg::Report(Report::Members { .. })),
                ) => state.decided.epoch < EPOCH + self.views,
                _ => true,
            },
            _ => true,
        }
    }

    /// Returns whether weak fairness applies to an event. A node need not recover if a majority
    /// remains without it.
    fn is_due<A: AnyActor>(&self, system: &SystemOf<A>, deed: &DeedOf<A>) -> bool {
        match deed {
            Deed::Syncs(_) => true,
            Deed::Fires(id, Timer::Decide(_)) => {
                let state = state_of(system, *id);
                matches!(state, ActorState::Oracle(state) if !state.view.is_stable())
            }
            Deed::Recovers(id) => self.ring.len() < 3 || usize::from(*id) >= self.nodes,
            Deed::Fires(_, Timer::Deadline(_)) | Deed::Crashes(..) | Deed::Arrives(_) => false,
            Deed::Fires(..) => true,
        }
    }
}

/// Returns whether a client has an unfinished operation. With competing gateways, an operation that
/// has run out of attempts does not count.
fn is_waiting<A: AnyActor>(actors: &[A], state: &StateOf<A>) -> bool {
    let system = &state.system;
    let gateways = actors.iter().filter(|actor| matches!(*actor.role(), NodeActor::Gateway(_)));
    let has_rivals = gateways.count() > 1;
    let has_given_up = |gateway: Id, lane: u32| match (
        &*actors[usize::from(gateway)].role(),
        state_of(system, gateway),
    ) {
        (NodeActor::Gateway(actor), ActorState::Gateway(state)) => {
            let lane = state.lanes.get(&lane);
            let pending = lane.and_then(|lane| lane.pending.as_ref());
            pending.is_some_and(|pending| actor.is_given_up(pending))
        }
        _ => false,
    };
    actors.iter().zip(system.states()).any(|(actor, state)| match (&*actor.role(), state) {
        (NodeActor::Script(script), ActorState::Script(state)) => {
            let is_given_up = has_rivals && has_given_up(script.gateway, script.lane);
            !(script.is_finished(state) || is_given_up)
        }
        _ => false,
    })
}

/// Returns the newest view that any actor has saved or the oracle has decided.
fn newest(system: &impl Access) -> Option<View> {
    let stores = system.stores().flatten();
    let saved = stores.filter_map(|store| installed(store).or_else(|| decided(store))).cloned();
    let told = system.states().filter_map(|state| {
        let ActorState::Oracle(state) = state else { return None };
        Some(state.view.clone())
    });
    saved.chain(told).max_by_key(|view| view.epoch)
}

/// Returns whether a running node or gateway has not installed the newest view.
fn has_stale_view(system: &impl Access) -> bool {
    let Some(newest) = newest(system) else { return false };
    system.states().any(|state| match state {
        ActorState::Node(state) => state.view.epoch < newest.epoch,
        ActorState::Gateway(state) => state.view.epoch < newest.epoch,
        _ => false,
    })
}

/// Returns whether a coordinator is wrong about whether a running node wants to join or leave.
fn has_unknown_request(system: &impl Access) -> bool {
    let councils = system.states().filter_map(|state| match state {
        ActorState::Coordinator(state) => Some(&state.reports),
        _ => None,
    });
    let councils: Vec<_> = councils.collect();
    system.states().enumerate().any(|(id, state)| {
        let (id, ActorState::Node(node)) = (Id::from(id), state) else { return false };
        let View { old, new, .. } = &node.view;
        let wish = if node.is_wanted() {
            (!new.has(id)).then_some(Report::Join)
        } else {
            (old.has(id) || new.has(id)).then_some(Report::Leave)
        };
        let is_wish = |report: &&Report| matches!(report, Report::Join | Report::Leave);
        councils.iter().any(|reports| reports.get(&id).filter(is_wish) != wish.as_ref())
    })
}

fn entry(name: &'static str, about: &'static str, config: Config) -> Entry<Config> {
    Entry { steps: Steps::Fair, ..Entry::new(name, about, config.in_batches()) }
}

/// Returns the ring's liveness models.
pub(crate) fn built_in() -> Vec<Entry<Config>> {
    operations().into_iter().chain(moves()).map(with_listed_traffic).collect()
}

fn write() -> Client {
    Client::new(0, [Op::Increment(1)])
}

fn read(gateway: usize) -> Client {
    Client::new(gateway, [Op::Get])
}

/// Returns the liveness models for client operations.
fn operations() -> Vec<Entry<Config>> {
    let twice = || Client::new(0, [Op::Increment(1), Op::Increment(1)]);
    let around_a_read = Client::new(0, [Op::Increment(1), Op::Get, Op::Increment(1)]);
    let put = |gateway, value: &str| Client::new(gateway, [Op::Put(value.into())]);
    let beside = Client { ops: vec![("y".into(), Op::Get)], ..read(0) };
    vec![
        entry(
            "ends-ring",
            "any message may be lost, and any node or gateway may crash: every operation ends",
            Config::new([write()]).attempts(4).crashes(1, CrashTargets::All).of_two(),
        ),
        entry(
            "ends-ring-group",
            "the same for a write in a group, which asks the gateway's own replica first",
            Config::new([write()]).attempts(4).crashes(1, CrashTargets::All).of_two(),
        ),
        entry(
            "ends-ring-three",
            "any message may be lost, and one of three nodes may crash and stay down",
            Config::new([write()]).attempts(2).crashes(1, CrashTargets::Nodes),
        ),
        entry(
            "ends-ring-read",
            "a read that finds a write half done completes it, though a node may be down",
            Config::new([read(0)])
                .planted([0], InitialRegister::value(1, "a"))
                .attempts(2)
                .crashes(1, CrashTargets::Nodes),
        ),
        entry(
            "ends-ring-lanes",
            "two request slots of one gateway, on different keys: each retries in every phase",
            Config::new([beside, Client::new(0, [Op::Get, Op::Increment(1)])]).of_two(),
        ),
        entry(
            "ends-ring-rivals",
            "two gateways write one key: each succeeds or runs out of attempts",
            Config::new([put(0, "a"), put(1, "b")]).attempts(2).of_two(),
        ),
        entry(
            "ends-ring-rider",
            "a second write may take one round; any message may be lost, and any actor may crash",
            Config::new([twice()]).riders().attempts(4).crashes(1, CrashTargets::All).of_two(),
        ),
        entry(
            "ends-ring-rider-rival",
            "a one-round write competes with another: each succeeds or runs out of attempts",
            Config { nodes: 1, ring: vec![0], ..Config::new([twice(), put(1, "5")]).riders() },
        ),
        entry(
            "ends-ring-rider-move",
            "the ring changes while a gateway keeps a prepared ballot between two writes",
            Config { nodes: 1, ring: vec![0], ..Config::new([around_a_read]).riders() }
                .plan(&[(&[0], &[1]), (&[1], &[1])])
                .attempts(3),
        ),
    ]
}

/// Returns the liveness models for view changes.
fn moves() -> Vec<Entry<Config>> {
    let planted = InitialRegister::value(1, "1");
    let pair = |clients: &[Client]| Config::new(clients.to_vec()).of_two().planted([0, 1], planted);
    vec![
        entry(
            "ends-ring-joint",
            "the ring changes during a read; any message may be lost",
            pair(&[read(0)]).plan(&[(&[0, 1], &[1, 2]), (&[1, 2], &[1, 2])]),
        ),
        entry(
            "ends-ring-joint-write",
            "the ring changes during a write; any message may be lost",
            pair(&[write()]).plan(&[(&[0, 1], &[1, 2]), (&[1, 2], &[1, 2])]).attempts(3),
        )
        .deep(),
        entry(
            "ends-ring-joint-crash",
            "the ring changes, and a node crashes and comes back",
            pair(&[])
                .plan(&[(&[0, 1], &[1, 2]), (&[1, 2], &[1, 2])])
                .crashes(1, CrashTargets::Nodes),
        ),
        entry(
            "ends-ring-join",
            "a node asks to join a ring, fetches, and is a member",
            pair(&[read(0)]).nodes(3).views(1, 2),
        ),
        entry(
            "ends-ring-leave",
            "a node leaves a ring of two",
            pair(&[read(0)]).views(1, 2).leaves(1),
        ),
        entry(
            "ends-ring-stay",
            "a pending request to leave is withdrawn, and a node crashes: the coordinator drops \
             the request",
            Config::new([]).views(1, 0).leaves(0).stays().crashes(1, CrashTargets::Nodes),
        ),
    ]
}
