//! An enum over all actors of a chain, because the model checker and the runtime need a single
//! actor type.

use super::links::{Links, Output, Parts};
use super::{
    Gateway, Key, Message, Replica, Report, Row, Script, ScriptState, Timer, View, gateway, replica,
};
use crate::coordinator::{self, Coordinator, CoordinatorState};
use crate::mechanism::{Intact, Mechanisms};
use crate::nested::{Nested, lift, nested_store, with_part};
use crate::release::Release;
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::ops::Bound;

/// Any actor of a chain, as nodes and models run it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Actor<S, M = Intact> {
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
#[non_exhaustive]
pub enum ActorState<S> {
    /// An actor that is down or refused to start without its store, or a replica that has detected
    /// a rollback of its disk.
    Stopped,
    /// A replica's state.
    Replica(replica::State<S>),
    /// A gateway's state.
    Gateway(gateway::State<S>),
    /// A coordinator's state, and what it knows of its links.
    Coordinator(CoordinatorState<View, Report, Nested<S>>, Links),
    /// A scripted client's state.
    Script(ScriptState),
}

impl<S> ActorState<S> {
    /// Returns the newest view that the actor knows, if it follows views.
    pub fn view(&self) -> Option<&View> {
        match self {
            ActorState::Replica(replica) => Some(&replica.view),
            ActorState::Gateway(gateway) => Some(&gateway.view),
            ActorState::Coordinator(coordinator, _) => Some(&coordinator.decided),
            ActorState::Script(_) | ActorState::Stopped => None,
        }
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Release for Actor<S, M> {
    fn leaves_at_once(&self, src: Id, _: Id, msg: &Message) -> bool {
        let is_early = matches!(msg, Message::Synced(_)) && !self.keeps(Rule::SyncedThenSaid);
        msg.leaves_at_once(src) || is_early
    }

    fn is_barrier(&self, msg: &Message) -> bool {
        let barrier = if matches!(msg, Message::Caught(_)) {
            Rule::HandoverSynced
        } else {
            Rule::InstallSynced
        };
        msg.is_barrier() && self.keeps(barrier)
    }

    fn is_covered(&self, earlier: &Message, later: &Message) -> bool {
        match (earlier, later) {
            (Message::Durable(earlier), Message::Durable(later))
            | (Message::Committed(earlier), Message::Committed(later))
            | (Message::Synced(earlier), Message::Synced(later)) => earlier <= later,
            (Message::Ack(earlier), Message::Ack(later)) => earlier <= later,
            (Message::Ack(_), Message::Durable(_)) => !self.keeps(Rule::AcksStay),
            _ => false,
        }
    }

    fn waits_for_company(&self, timer: &Timer) -> bool {
        matches!(timer, Timer::Heartbeat | Timer::Follow)
    }

    fn starts_durably(&self) -> bool {
        self.keeps(Rule::StartSynced)
    }
}

impl<S, M: Mechanisms> Keeps for Actor<S, M> {
    /// Asks only the replica, because no other
    /// actor has mutants that change which messages wait for a disk sync.
    fn keeps(&self, rule: Rule) -> bool {
        !matches!(self, Actor::Replica(replica) if !replica.keeps(rule))
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> stateright::actor::Actor for Actor<S, M> {
    type Msg = Message;
    type Timer = Timer;
    type State = ActorState<S>;
    type Storage = S;
    type Random = ();

    fn on_start(&self, id: Id, storage: &Option<S>, out: &mut Out<Self>) -> ActorState<S> {
        match self {
            Actor::Coordinator(coordinator) => {
                let mut nested = Out::new();
                let started = coordinator.start(id, storage.clone().map(Nested), &mut nested);
                lift(nested, out, Message::Views, Timer::Views, |Nested(store)| store);
                let links = Links::at_level(coordinator.level);
                started.map_or(ActorState::Stopped, |it| ActorState::Coordinator(it, links))
            }
            Actor::Replica(replica) => replica.on_start(id, storage, out),
            Actor::Gateway(gateway) => gateway.on_start(storage, out),
            Actor::Script(script) => ActorState::Script(script.on_start(out)),
        }
    }

    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<'_, ActorState<S>>,
        src: Id,
        msg: Message,
        out: &mut Out<Self>,
    ) {
        match self {
            Actor::Replica(replica) => {
                let ActorState::Replica(part) = &**state else { return };
                if !msg.is_within_bound() {
                    return;
                }
                let msg = msg.heard_by(id, &part.view);
                if replica.detects_rollback(id, part, src, &msg) {
                    return *state = Cow::Owned(ActorState::Stopped);
                }
                // A read changes nothing, so it skips the cost of moving the state out and back.
                if matches!(&msg, Message::Request(it) if it.op.is_read()) {
                    return replica.on_msg(id, &mut Cow::Borrowed(part), src, msg, out);
                }
                with_part!(state, ActorState::Replica, |part| replica
                    .on_msg(id, part, src, msg, out));
            }
            Actor::Gateway(gateway) => {
                with_part!(state, ActorState::Gateway, |part| gateway
                    .on_msg(id, part, src, msg, out));
            }
            Actor::Coordinator(coordinator) => {
                coordinate(state, out, |parts, out| {
                    coordinator.on_chain_msg(id, parts, src, msg, out)
                });
            }
            Actor::Script(script) => {
                with_part!(state, ActorState::Script, |part| script.on_msg(part, msg, out));
            }
        }
    }

    fn on_timeout(
        &self,
        id: Id,
        state: &mut Cow<'_, ActorState<S>>,
        timer: &Timer,
        out: &mut Out<Self>,
    ) {
        match self {
            Actor::Replica(replica) => {
                with_part!(state, ActorState::Replica, |part| replica
                    .on_timeout(id, part, timer, out));
            }
            Actor::Gateway(gateway) => {
                with_part!(state, ActorState::Gateway, |part| gateway
                    .on_timeout(id, part, timer, out));
            }
            Actor::Coordinator(coordinator) => {
                let Timer::Views(timer) = timer else { return };
                coordinate(state, out, |parts, out| {
                    coordinator.on_chain_timeout(id, parts, *timer, out)
                });
            }
            Actor::Script(_) => {}
        }
    }

    fn name(&self) -> String {
        match self {
            Actor::Replica(_) => "replica".to_string(),
            Actor::Gateway(_) => "gateway".to_string(),
            Actor::Coordinator(_) => "coordinator".to_string(),
            Actor::Script(_) => "client".to_string(),
        }
    }
}

/// Runs a coordinator's handler on both parts of its state. A borrowed state that is not changed
/// stays borrowed, and an owned one is not copied.
fn coordinate<S: Store<Key, Row>, M: Mechanisms>(
    state: &mut Cow<'_, ActorState<S>>,
    out: &mut Out<Actor<S, M>>,
    handle: impl FnOnce(Parts<'_, '_, S>, &mut Output<S, M>),
) {
    let whole = std::mem::replace(state, Cow::Owned(ActorState::Stopped));
    let original = if let Cow::Borrowed(it) = whole { Some(it) } else { None };
    let (mut views, mut links) = match whole {
        Cow::Borrowed(ActorState::Coordinator(views, links)) => {
            (Cow::Borrowed(views), Cow::Borrowed(links))
        }
        Cow::Owned(ActorState::Coordinator(views, links)) => (Cow::Owned(views), Cow::Owned(links)),
        other => return *state = other,
    };
    let mut output = Output { views: Out::new(), pings: Vec::new() };
    handle((&mut views, &mut links), &mut output);
    lift(output.views, out, Message::Views, Timer::Views, |Nested(store)| store);
    output.pings.into_iter().for_each(|(dst, msg)| out.send(dst, msg));
    *state = match (original, views, links) {
        (Some(original), Cow::Borrowed(_), Cow::Borrowed(_)) => Cow::Borrowed(original),
        (_, views, links) => {
            Cow::Owned(ActorState::Coordinator(views.into_owned(), links.into_owned()))
        }
    };
}

nested_store!(coordinator::Key, coordinator::Row<View>, Key::Views, Row::Views);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chain::Timeouts;
    use crate::chain::msg::{Missing, Redirect};
    use crate::chain::replica::tests::{TERM, ack, committed, done, durable, synced, update};
    use crate::coordinator::msg::Install;
    use crate::release::uncovered;
    use crate::store::MapStore;
    use stateright::actor::{Actor as _, Command};

    type Tested = Actor<MapStore<Key, Row>>;

    #[test]
    fn a_message_covers_an_earlier_one_of_its_kind_alone() {
        let actor: Tested = Actor::Replica(Replica::new(Timeouts::default()));
        let missing = Message::Missing(Missing { epoch: 1, next: 1 });
        let durable = |index| durable(TERM, index);
        assert!(!actor.is_covered(&missing, &durable(1)));
        assert!(!actor.is_covered(&ack(1), &durable(1)) && !actor.is_covered(&durable(1), &ack(1)));
        let syncs = [synced, committed].map(|said| [said(TERM, 1), said(TERM, 2)]);
        for [earlier, later] in
            syncs.into_iter().chain([[durable(1), durable(2)], [ack(1), ack(2)]])
        {
            assert!(actor.is_covered(&earlier, &later) && !actor.is_covered(&later, &earlier));
        }
        let leave = |said: [(usize, Message); 2]| {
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
        let install = Message::Views(coordinator::Msg::Install(Install { view: later }));
        let empty = Message::Redirect(Redirect { view: View { epoch: 2, ..View::new(2, vec![]) } });
        let [mut of_replica, mut of_gateway, of_coordinator] =
            [(); 3].map(|()| MapStore::default());
        Replica::init(&mut of_replica, first.clone());
        Gateway::init(&mut of_gateway);
        let mut of_coordinator = Nested(of_coordinator);
        Coordinator::init(&mut of_coordinator, first.clone());
        let timeouts = coordinator::Timeouts::default();
        let actors: [(Id, Tested, _, _); 3] = [
            (replica, Actor::Replica(Replica::new(Timeouts::default())), of_replica, &install),
            (
                gateway,
                Actor::Gateway(Gateway::new(Id::from(2), None, first, Timeouts::default())),
                of_gateway,
                &empty,
            ),
            (
                coordinator,
                Actor::Coordinator(Coordinator::new(Vec::new(), timeouts)),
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
        let actor: Tested = Actor::Coordinator(Coordinator::new(Vec::new(), timeouts));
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
        let actor: Tested = Actor::Replica(Replica::new(Timeouts::default()));
        for msg in [update(TERM, 1), durable(TERM, 1), ack(1), done(1)] {
            assert!(actor.leaves_at_once(Id::from(0), Id::from(1), &msg), "{msg:?}");
            assert!(!actor.is_barrier(&msg), "{msg:?}");
        }
    }

    #[test]
    fn only_periodic_timers_are_coalesced() {
        let actor: Tested = Actor::Replica(Replica::new(Timeouts::default()));
        let timers = [Timer::Heartbeat, Timer::Follow, Timer::Lapse(0), Timer::Resend];
        assert_eq!(timers.map(|timer| actor.waits_for_company(&timer)), [true, true, false, false]);
    }
}
