//! An enum over all actors of a chain, because the model checker and the runtime need a single
//! actor type.

use super::bounds::is_believable;
use super::encoding::{self, Message};
use super::{
    Gateway, GatewayState, Key, Msg, Replica, ReplicaState, Report, Row, Script, ScriptState,
    Timer, View,
};
use crate::chain::msg::{Caught, Reply, Request};
use crate::coordinator::{self, Coordinator, CoordinatorState};
use crate::mechanism::{Intact, Keeps, Mechanism, Mechanisms};
use crate::nested::{Nested, lift, nested_store, with_part};
use crate::release::Release;
use crate::store::Store;
use stateright::actor::{Actor, Id, Out};
use std::borrow::Cow;
use std::ops::Bound;

/// Any actor of a chain.
#[derive(Clone, Debug)]
pub enum ChainActor<S, M = Intact> {
    /// A member of the chain.
    Replica(Replica<S, M>),
    /// The entry point for clients' requests.
    Gateway(Gateway<S, M>),
    /// One of the actors that decide views.
    Coordinator(Coordinator<View, Nested<S>, M>),
    /// A scripted client of a gateway, used in models.
    Script(Script),
}

/// The state of any actor of a chain.
#[derive(Clone, Debug, Hash, PartialEq)]
#[allow(
    clippy::large_enum_variant,
    reason = "there is one of these an actor, and it is not moved about"
)]
pub enum ChainState<S> {
    /// An actor that is down or refused to start without its store, or a replica that has detected
    /// a rollback of its disk.
    Stopped,
    /// A replica's state.
    Replica(ReplicaState<S>),
    /// A gateway's state.
    Gateway(GatewayState<S>),
    /// A coordinator's state.
    Coordinator(CoordinatorState<View, Report, Nested<S>>),
    /// A scripted client's state.
    Script(ScriptState),
}

impl<S> ChainState<S> {
    /// Returns the newest view that the actor knows, if it follows views.
    pub fn view(&self) -> Option<&View> {
        match self {
            ChainState::Replica(replica) => Some(&replica.view),
            ChainState::Gateway(gateway) => Some(&gateway.view),
            ChainState::Coordinator(coordinator) => Some(&coordinator.decided),
            ChainState::Script(_) | ChainState::Stopped => None,
        }
    }
}

/// Returns whether a message may be sent before its sender's pending writes are synced to disk.
///
/// - An `Update` may carry an unsynced entry, because the receiver can replace that entry later.
/// - An `Ack` or a `Reply` concerns committed entries, and a `Durable` synced ones. No crash loses
///   either.
/// - `Synced` waits, because its arrival tells a replica that its disk has the entry.
pub fn leaves_at_once(src: Id, dst: Id, msg: &Msg) -> bool {
    match msg {
        Msg::Update(_)
        | Msg::Missing(_)
        | Msg::Unsure(_)
        | Msg::Ack(_)
        | Msg::Scanned(_)
        | Msg::ScanFor(_) => true,
        Msg::Durable(_) => !encoding::is_synced(src, dst, msg),
        // A request sent by the gateway itself waits for the disk sync, because the gateway's
        // incarnation number must be durable before it is used.
        Msg::Request(Request { id, .. }) | Msg::Reply(Reply { id, .. }) => src != id.gateway,
        Msg::Opened(_)
        | Msg::Invoke(_)
        | Msg::Return(_)
        | Msg::Redirect(_)
        | Msg::Scan(_)
        | Msg::Fetch(_)
        | Msg::Rows(_)
        | Msg::Caught(_)
        | Msg::Changes(_)
        | Msg::Views(_)
        | Msg::Resume(_)
        | Msg::Resumed(_) => false,
    }
}

/// Returns whether handling this message is a [barrier](crate::release): the resulting state must
/// be synced before any further message is sent. This applies to a new view, which may change the
/// head or the tail, and to the `Caught` that makes a tail hand over to its learner.
pub fn is_barrier(msg: &Msg) -> bool {
    matches!(msg, Msg::Views(coordinator::Msg::Install(_)) | Msg::Caught(Caught { done: true, .. }))
}

impl<S: Store<Key, Row>, M: Mechanisms> Release for ChainActor<S, M> {
    fn leaves_at_once(&self, src: Id, dst: Id, msg: &Msg) -> bool {
        let is_early = matches!(msg, Msg::Durable(_)) && !self.keeps(Mechanism::SyncedThenSaid);
        leaves_at_once(src, dst, msg) || is_early
    }

    fn is_barrier(&self, msg: &Msg) -> bool {
        let barrier = if matches!(msg, Msg::Caught(_)) {
            Mechanism::HandoverSynced
        } else {
            Mechanism::InstallSynced
        };
        is_barrier(msg) && self.keeps(barrier)
    }

    fn is_covered(&self, earlier: &Msg, later: &Msg) -> bool {
        match (earlier, later) {
            (Msg::Durable(earlier), Msg::Durable(later)) => earlier <= later,
            (Msg::Ack(earlier), Msg::Ack(later)) => earlier <= later,
            (Msg::Ack(_), Msg::Durable(_)) => !self.keeps(Mechanism::AcksStay),
            _ => false,
        }
    }

    fn waits_for_company(&self, timer: &Timer) -> bool {
        matches!(timer, Timer::Heartbeat | Timer::Follow)
    }

    fn starts_durably(&self) -> bool {
        self.keeps(Mechanism::StartSynced)
    }
}

impl<S, M: Mechanisms> Keeps<Mechanism> for ChainActor<S, M> {
    /// Returns whether a protocol mechanism is enabled. Asks only the replica, because no other
    /// actor has mutants that change which messages wait for a disk sync.
    fn keeps(&self, mechanism: Mechanism) -> bool {
        !matches!(self, ChainActor::Replica(replica) if !replica.keeps(mechanism))
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Actor for ChainActor<S, M> {
    type Msg = Msg;
    type Timer = Timer;
    type State = ChainState<S>;
    type Storage = S;
    type Random = ();

    fn on_start(&self, id: Id, storage: &Option<S>, out: &mut Out<Self>) -> ChainState<S> {
        match self {
            ChainActor::Coordinator(coordinator) => {
                let mut nested = Out::new();
                let started = coordinator.start(id, storage.clone().map(Nested), &mut nested);
                lift(nested, out, Msg::Views, Timer::Views, |Nested(store)| store);
                started.map_or(ChainState::Stopped, ChainState::Coordinator)
            }
            ChainActor::Replica(replica) => replica.on_start(id, storage, out),
            ChainActor::Gateway(gateway) => gateway.on_start(storage, out),
            ChainActor::Script(script) => ChainState::Script(script.on_start(out)),
        }
    }

    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<'_, ChainState<S>>,
        src: Id,
        msg: Msg,
        out: &mut Out<Self>,
    ) {
        match self {
            ChainActor::Replica(replica) => {
                let ChainState::Replica(part) = &**state else { return };
                if !is_believable(&msg) {
                    return;
                }
                let msg = Message::decode(msg, encoding::route(src, id, &part.view));
                if replica.detects_rollback(id, part, src, &msg) {
                    return *state = Cow::Owned(ChainState::Stopped);
                }
                // A read changes nothing, so it skips the cost of moving the state out and back.
                if matches!(msg, Message::ReadBatch(_) | Message::Read(_)) {
                    return replica.on_msg(id, &mut Cow::Borrowed(part), src, msg, out);
                }
                with_part!(state, ChainState::Replica, |part| replica
                    .on_msg(id, part, src, msg, out));
            }
            ChainActor::Gateway(gateway) => {
                with_part!(state, ChainState::Gateway, |part| gateway
                    .on_msg(id, part, src, msg, out));
            }
            ChainActor::Coordinator(coordinator) => {
                let Msg::Views(msg) = msg else { return };
                let mut nested = Out::new();
                with_part!(state, ChainState::Coordinator, |part| {
                    coordinator.receive(id, part, src, msg, &mut nested)
                });
                lift(nested, out, Msg::Views, Timer::Views, |Nested(store)| store);
            }
            ChainActor::Script(script) => {
                with_part!(state, ChainState::Script, |part| script.on_msg(part, msg, out));
            }
        }
    }

    fn on_timeout(
        &self,
        id: Id,
        state: &mut Cow<'_, ChainState<S>>,
        timer: &Timer,
        out: &mut Out<Self>,
    ) {
        match self {
            ChainActor::Replica(replica) => {
                with_part!(state, ChainState::Replica, |part| replica
                    .on_timeout(id, part, timer, out));
            }
            ChainActor::Gateway(gateway) => {
                with_part!(state, ChainState::Gateway, |part| gateway
                    .on_timeout(id, part, timer, out));
            }
            ChainActor::Coordinator(coordinator) => {
                let Timer::Views(timer) = timer else { return };
                let mut nested = Out::new();
                with_part!(state, ChainState::Coordinator, |part| {
                    coordinator.timeout(id, part, timer, &mut nested)
                });
                lift(nested, out, Msg::Views, Timer::Views, |Nested(store)| store);
            }
            ChainActor::Script(_) => {}
        }
    }

    fn name(&self) -> String {
        match self {
            ChainActor::Replica(_) => "replica".to_string(),
            ChainActor::Gateway(_) => "gateway".to_string(),
            ChainActor::Coordinator(_) => "coordinator".to_string(),
            ChainActor::Script(_) => "client".to_string(),
        }
    }
}

nested_store!(coordinator::Key, coordinator::Row<View>, Key::Views, Row::Views);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chain::Timeouts;
    use crate::chain::msg::{Missing, Redirect};
    use crate::chain::replica::tests::{TERM, ack, done, durable, update};
    use crate::coordinator::msg::Install;
    use crate::release::uncovered;
    use crate::store::MapStore;
    use stateright::actor::Command;

    type Tested = ChainActor<MapStore<Key, Row>>;

    #[test]
    fn a_message_covers_an_earlier_one_of_its_kind_alone() {
        let actor: Tested = ChainActor::Replica(Replica::new(Timeouts::default()));
        let missing = Msg::Missing(Missing { epoch: 1, next: 1 });
        let durable = |index| durable(TERM, index);
        assert!(!actor.is_covered(&missing, &durable(1)));
        assert!(!actor.is_covered(&ack(1), &durable(1)) && !actor.is_covered(&durable(1), &ack(1)));
        for [earlier, later] in [[durable(1), durable(2)], [ack(1), ack(2)]] {
            assert!(actor.is_covered(&earlier, &later) && !actor.is_covered(&later, &earlier));
        }
        let leave = |said: [(usize, Msg); 2]| {
            let mut out = Out::<Tested>::new();
            said.into_iter().for_each(|(dst, msg)| out.send(Id::from(dst), msg));
            uncovered(&actor, out).len()
        };
        assert_eq!(leave([(1, durable(1)), (1, durable(2))]), 1);
        assert_eq!(leave([(1, durable(1)), (2, durable(2))]), 2, "to two receivers");
        assert_eq!(leave([(1, ack(1)), (1, durable(1))]), 2);
    }

    /// A replica or a non-reconfigurable coordinator ignores a view that no coordinator sent. A
    /// gateway ignores a view without members.
    #[test]
    fn views_from_unknown_senders_or_without_members_are_ignored() {
        let (replica, gateway, coordinator) = (Id::from(0), Id::from(1), Id::from(9));
        let first = View::new(1, vec![replica]).decided_by(vec![coordinator]);
        let later = View { epoch: 2, ..first.clone() };
        let install = Msg::Views(coordinator::Msg::Install(Install { view: later }));
        let empty = Msg::Redirect(Redirect { view: View { epoch: 2, ..View::new(2, vec![]) } });
        let [mut of_replica, mut of_gateway, of_coordinator] =
            [(); 3].map(|()| MapStore::default());
        Replica::init(&mut of_replica, first.clone());
        Gateway::init(&mut of_gateway);
        let mut of_coordinator = Nested(of_coordinator);
        Coordinator::init(&mut of_coordinator, first.clone());
        let timeouts = coordinator::Timeouts::default();
        let actors: [(Id, Tested, _, _); 3] = [
            (replica, ChainActor::Replica(Replica::new(Timeouts::default())), of_replica, &install),
            (
                gateway,
                ChainActor::Gateway(Gateway::new(Id::from(2), None, first, Timeouts::default())),
                of_gateway,
                &empty,
            ),
            (
                coordinator,
                ChainActor::Coordinator(Coordinator::new(Vec::new(), timeouts)),
                of_coordinator.0,
                &install,
            ),
        ];
        for (id, actor, store, msg) in actors {
            let before = actor.on_start(id, &Some(store), &mut Out::new());
            let says = |src| {
                let (mut state, mut out) = (Cow::Borrowed(&before), Out::new());
                actor.on_msg(id, &mut state, src, msg.clone(), &mut out);
                *state != before || out.iter().next().is_some()
            };
            assert!(!says(Id::from(7)), "actor {id:?} listens to a stranger");
            assert_eq!(says(coordinator), id != gateway, "actor {id:?} and a coordinator");
        }
    }

    #[test]
    fn a_coordinator_waits_for_members_from_its_start() {
        let (member, own) = (Id::from(0), Id::from(9));
        let timeouts = coordinator::Timeouts::default();
        let actor: Tested = ChainActor::Coordinator(Coordinator::new(Vec::new(), timeouts));
        let mut store = Nested(MapStore::<Key, Row>::default());
        Coordinator::init(&mut store, View::new(1, vec![member]).decided_by(vec![own]));
        let mut out = Out::new();
        actor.on_start(own, &Some(store.0), &mut out);
        let suspect = Timer::Views(coordinator::Timer::Suspect(member));
        assert!(
            out.iter().any(|it| matches!(it, Command::SetTimer(timer, _) if *timer == suspect))
        );
    }

    /// If replication messages waited for the sender's disk, the chain's disks would sync
    /// sequentially.
    #[test]
    fn replication_messages_wait_for_no_sync() {
        let actor: Tested = ChainActor::Replica(Replica::new(Timeouts::default()));
        for msg in [update(TERM, 1), durable(TERM, 1), ack(1), done(1)] {
            assert!(actor.leaves_at_once(Id::from(0), Id::from(1), &msg), "{msg:?}");
            assert!(!actor.is_barrier(&msg), "{msg:?}");
        }
    }

    #[test]
    fn only_periodic_timers_are_coalesced() {
        let actor: Tested = ChainActor::Replica(Replica::new(Timeouts::default()));
        let timers = [Timer::Heartbeat, Timer::Follow, Timer::Lapse(0), Timer::Resend];
        assert_eq!(timers.map(|timer| actor.waits_for_company(&timer)), [true, true, false, false]);
    }
}
