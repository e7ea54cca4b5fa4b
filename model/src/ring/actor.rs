//! An enum of all ring actors, since the checker and the runtime need a single actor type.

use super::node::memory::Memory;
use super::{
    Gateway, GatewayState, Key, Msg, Node, NodeState, Oracle, OracleState, Report, Row, Script,
    ScriptState, Timer, View,
};
use crate::coordinator::{self, Coordinator, CoordinatorState};
use crate::mechanism::{Intact, Mechanisms};
use crate::membership::{self, Member, MemberState};
use crate::nested::{Nested, lift, nested_store, with_part};
use crate::release::Release;
use crate::store::Store;
use stateright::actor::{Actor, Id, Out};
use std::borrow::Cow;
use std::ops::Bound;

/// Any actor of a ring.
#[derive(Clone, Debug)]
pub enum RingActor<S, M = Intact> {
    /// A replica, which is the acceptor for its keys.
    Node(Node<S, M>),
    /// The entry point for clients' requests, and their proposer.
    Gateway(Gateway<S, M>),
    /// One of the actors that decide views.
    Coordinator(Coordinator<View, Nested<S>, M>),
    /// A failure detector.
    Member(Member<Nested<S>, M>),
    /// A stand-in for the coordinators, in models with a fixed sequence of views.
    Oracle(Oracle<M>),
    /// A client of a gateway, in models.
    Script(Script),
}

/// The state of any actor of a ring.
#[derive(Clone, Debug, Hash, PartialEq)]
#[allow(
    clippy::large_enum_variant,
    reason = "there is one of these an actor, and it is not moved about"
)]
pub enum RingState<S> {
    /// An actor that is down, or refused to start without its store.
    Stopped,
    /// A replica's state.
    Node(NodeState<S>),
    /// A gateway's state.
    Gateway(GatewayState<S>),
    /// A coordinator's state.
    Coordinator(CoordinatorState<View, Report, Nested<S>>),
    /// A failure detector's state.
    Member(MemberState<Nested<S>>),
    /// An oracle's state.
    Oracle(OracleState),
    /// A scripted client's state.
    Script(ScriptState),
}

impl<S> RingState<S> {
    /// Returns the newest view that the actor knows, if it follows views.
    pub fn view(&self) -> Option<&View> {
        match self {
            RingState::Node(node) => Some(&node.view),
            RingState::Gateway(gateway) => Some(&gateway.view),
            RingState::Coordinator(coordinator) => Some(&coordinator.decided),
            RingState::Oracle(oracle) => Some(&oracle.view),
            RingState::Member(_) | RingState::Script(_) | RingState::Stopped => None,
        }
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Release for RingActor<S, M> {
    fn waits_for_company(&self, timer: &Timer) -> bool {
        matches!(timer, Timer::Follow)
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Actor for RingActor<S, M> {
    type Msg = Msg;
    type Timer = Timer;
    type State = RingState<S>;
    type Storage = S;
    type Random = ();

    fn on_start(&self, id: Id, storage: &Option<S>, out: &mut Out<Self>) -> RingState<S> {
        match self {
            RingActor::Node(node) => node.on_start(id, storage, out),
            RingActor::Gateway(gateway) => gateway.on_start(storage, out),
            RingActor::Coordinator(coordinator) => {
                let mut nested = Out::new();
                let started = coordinator.start(id, storage.clone().map(Nested), &mut nested);
                lift(nested, out, Msg::Views, Timer::Views, |Nested(store)| store);
                started.map_or(RingState::Stopped, RingState::Coordinator)
            }
            RingActor::Member(member) => {
                let mut nested = Out::new();
                let started = member.start(id, storage.clone().map(Nested), &mut nested);
                lift(nested, out, said_by_member, Timer::Members, |Nested(store)| store);
                started.map_or(RingState::Stopped, RingState::Member)
            }
            RingActor::Oracle(oracle) => RingState::Oracle(oracle.on_start(out)),
            RingActor::Script(script) => RingState::Script(script.on_start(out)),
        }
    }

    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<'_, RingState<S>>,
        src: Id,
        msg: Msg,
        out: &mut Out<Self>,
    ) {
        match self {
            RingActor::Node(node) => {
                // The released actor has no ceiling, and so saves each promise.
                let memory = &mut Memory::default();
                with_part!(state, RingState::Node, |part| {
                    node.on_msg(id, (part, memory), src, msg, out)
                });
            }
            RingActor::Gateway(gateway) => {
                with_part!(state, RingState::Gateway, |part| gateway
                    .on_msg(id, part, src, msg, out));
            }
            RingActor::Coordinator(coordinator) => {
                let Msg::Views(msg) = msg else { return };
                let mut nested = Out::new();
                with_part!(state, RingState::Coordinator, |part| {
                    coordinator.receive(id, part, src, msg, &mut nested)
                });
                lift(nested, out, Msg::Views, Timer::Views, |Nested(store)| store);
            }
            RingActor::Member(member) => {
                let Msg::Members(msg) = msg else { return };
                let mut nested = Out::new();
                with_part!(state, RingState::Member, |part| {
                    member.receive(id, part, src, msg, &mut nested)
                });
                lift(nested, out, said_by_member, Timer::Members, |Nested(store)| store);
            }
            RingActor::Oracle(oracle) => {
                with_part!(state, RingState::Oracle, |part| oracle.on_msg(part, src, msg, out));
            }
            RingActor::Script(script) => {
                with_part!(state, RingState::Script, |part| script.on_msg(part, src, msg, out));
            }
        }
    }

    fn on_timeout(
        &self,
        id: Id,
        state: &mut Cow<'_, RingState<S>>,
        timer: &Timer,
        out: &mut Out<Self>,
    ) {
        match self {
            RingActor::Node(node) => {
                let memory = &mut Memory::default();
                with_part!(state, RingState::Node, |part| {
                    node.on_timeout(id, (part, memory), timer, out)
                });
            }
            RingActor::Gateway(gateway) => {
                with_part!(state, RingState::Gateway, |part| gateway
                    .on_timeout(id, part, timer, out));
            }
            RingActor::Coordinator(coordinator) => {
                let Timer::Views(timer) = timer else { return };
                let mut nested = Out::new();
                with_part!(state, RingState::Coordinator, |part| {
                    coordinator.timeout(id, part, timer, &mut nested)
                });
                lift(nested, out, Msg::Views, Timer::Views, |Nested(store)| store);
            }
            RingActor::Member(member) => {
                let Timer::Members(timer) = timer else { return };
                let mut nested = Out::new();
                with_part!(state, RingState::Member, |part| {
                    member.timeout(id, part, timer, &mut nested)
                });
                lift(nested, out, said_by_member, Timer::Members, |Nested(store)| store);
            }
            RingActor::Oracle(oracle) => {
                with_part!(state, RingState::Oracle, |part| oracle.on_timeout(part, timer, out));
            }
            RingActor::Script(_) => {}
        }
    }

    fn name(&self) -> String {
        let name = match self {
            RingActor::Node(_) => "node",
            RingActor::Gateway(_) => "gateway",
            RingActor::Coordinator(_) => "coordinator",
            RingActor::Member(_) => "member",
            RingActor::Oracle(_) => "oracle",
            RingActor::Script(_) => "client",
        };
        name.to_string()
    }
}

/// Wraps a failure detector's message in a ring message. A list of failed nodes becomes a report to
/// the coordinator.
fn said_by_member(msg: membership::Msg) -> Msg {
    match msg {
        membership::Msg::Report(membership::msg::Report { gone }) => {
            Msg::Views(coordinator::Msg::Report(Report::Members { gone }))
        }
        msg @ (membership::Msg::Gossip(_) | membership::Msg::Leave) => Msg::Members(msg),
    }
}

nested_store!(membership::Key, membership::Row, Key::Members, Row::Members);
nested_store!(coordinator::Key, coordinator::Row<View>, Key::Views, Row::Views);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::{Ring, Timeouts};
    use crate::store::MapStore;
    use crate::tests::Solo;

    type Disk = MapStore<Key, Row>;

    #[test]
    fn a_members_report_becomes_a_report_of_the_ring() {
        let (node, own, coordinator) = (Id::from(0), 1, 2);
        let mut store = Nested(Disk::default());
        Member::init(&mut store);
        let member = Member::new(node, [].into(), Some(coordinator.into()), Default::default());
        let mut member = Solo::start(RingActor::Member(member), own, store.0);
        assert!(member.timer(&Timer::Members(membership::Timer::Probe)).is_some());
        let gone = Report::Members { gone: [node].into() };
        let report = [(coordinator, Msg::Views(coordinator::Msg::Report(gone)))];
        assert_eq!(member.hears(own, Msg::Members(membership::Msg::Leave)), report);
        assert_eq!(member.fires(Timer::Members(membership::Timer::Report)), report);
    }

    #[test]
    fn a_coordinator_of_a_ring_takes_up_the_vote_that_it_starts_with() {
        let coordinators = vec![Id::from(1), Id::from(2)];
        let view =
            |epoch| View::stable(epoch, Ring::of([0.into()])).decided_by(coordinators.clone());
        let mut store = Nested(Disk::default());
        Coordinator::init(&mut store, view(1));
        let promised = coordinator::Ballot { round: 1, proposer: Id::from(2) };
        let accepted = Some((promised, view(2)));
        store.put(coordinator::Key::Vote, coordinator::Row::Vote { promised, accepted });
        let actor = RingActor::Coordinator(Coordinator::new(Vec::new(), Default::default()));
        let sent = Solo::start(actor, 1, store.0).fires(Timer::Views(coordinator::Timer::Drive));
        assert!(matches!(sent[..], [(2, Msg::Views(coordinator::Msg::Prepare(_)))]), "{sent:?}");
    }

    #[test]
    fn view_polls_are_coalesced_and_operation_timers_are_not() {
        let gateway = RingActor::<Disk>::Gateway(Gateway::new(Vec::new(), 1, Timeouts::default()));
        assert!(gateway.waits_for_company(&Timer::Follow));
        for timer in [Timer::Resend(0), Timer::Backoff(0), Timer::Deadline(0)] {
            assert!(!gateway.waits_for_company(&timer), "{timer:?}");
        }
    }
}
