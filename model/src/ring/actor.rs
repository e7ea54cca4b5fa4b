//! An enum of all ring actors, since the checker and the runtime need a single actor type.

use super::{
    AcceptorState, Gateway, Key, Message, Node, Oracle, OracleState, ProposerState, Report, Row,
    Script, ScriptState, Timer, View,
};
use crate::coordinator::{self, Coordinator, CoordinatorState};
use crate::mechanism::{Intact, Mechanisms};
use crate::membership::{self, Member, MemberState};
use crate::nested::{Nested, lift, nested_store, with_part};
use crate::release::Release;
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::ops::Bound;

/// Any actor of a ring, as nodes and models run it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Actor<S, M = Intact> {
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
#[non_exhaustive]
pub enum ActorState<S> {
    /// An actor that is down, or refused to start without its store.
    Stopped,
    /// A replica's state.
    Node(AcceptorState<S>),
    /// A gateway's state.
    Gateway(ProposerState<S>),
    /// A coordinator's state.
    Coordinator(CoordinatorState<View, Report, Nested<S>>),
    /// A failure detector's state.
    Member(MemberState<Nested<S>>),
    /// An oracle's state.
    Oracle(OracleState),
    /// A scripted client's state.
    Script(ScriptState),
}

impl<S> ActorState<S> {
    /// Returns the newest view that the actor knows, if it follows views.
    pub fn view(&self) -> Option<&View> {
        match self {
            ActorState::Node(node) => Some(&node.view),
            ActorState::Gateway(gateway) => Some(&gateway.view),
            ActorState::Coordinator(coordinator) => Some(&coordinator.decided),
            ActorState::Oracle(oracle) => Some(&oracle.view),
            ActorState::Member(_) | ActorState::Script(_) | ActorState::Stopped => None,
        }
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Release for Actor<S, M> {
    fn leaves_at_once(&self, _: Id, _: Id, msg: &Message) -> bool {
        matches!(msg, Message::PromiseKeys(it) if it.is_synced)
    }

    fn waits_for_company(&self, timer: &Timer) -> bool {
        matches!(timer, Timer::Follow)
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
            Actor::Node(node) => node.on_start(id, storage, out),
            Actor::Gateway(gateway) => gateway.on_start(storage, out),
            Actor::Coordinator(coordinator) => {
                let mut nested = Out::new();
                let started = coordinator.start(id, storage.clone().map(Nested), &mut nested);
                lift(nested, out, Message::Views, Timer::Views, |Nested(store)| store);
                started.map_or(ActorState::Stopped, ActorState::Coordinator)
            }
            Actor::Member(member) => {
                let mut nested = Out::new();
                let started = member.start(id, storage.clone().map(Nested), &mut nested);
                lift(nested, out, said_by_member, Timer::Members, |Nested(store)| store);
                started.map_or(ActorState::Stopped, ActorState::Member)
            }
            Actor::Oracle(oracle) => ActorState::Oracle(oracle.on_start(out)),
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
            Actor::Node(node) => {
                with_part!(state, ActorState::Node, |part| {
                    node.receive(id, part, src, msg, out)
                });
            }
            Actor::Gateway(gateway) => {
                with_part!(state, ActorState::Gateway, |part| gateway
                    .on_msg(id, part, src, msg, out));
            }
            Actor::Coordinator(coordinator) => {
                let Message::Views(msg) = msg else { return };
                let mut nested = Out::new();
                with_part!(state, ActorState::Coordinator, |part| {
                    coordinator.receive(id, part, src, msg, &mut nested)
                });
                lift(nested, out, Message::Views, Timer::Views, |Nested(store)| store);
            }
            Actor::Member(member) => {
                let Message::Members(msg) = msg else { return };
                let mut nested = Out::new();
                with_part!(state, ActorState::Member, |part| {
                    member.receive(id, part, src, msg, &mut nested)
                });
                lift(nested, out, said_by_member, Timer::Members, |Nested(store)| store);
            }
            Actor::Oracle(oracle) => {
                with_part!(state, ActorState::Oracle, |part| oracle.on_msg(part, src, msg, out));
            }
            Actor::Script(script) => {
                with_part!(state, ActorState::Script, |part| script.on_msg(part, src, msg, out));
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
            Actor::Node(node) => {
                with_part!(state, ActorState::Node, |part| { node.timeout(id, part, timer, out) });
            }
            Actor::Gateway(gateway) => {
                with_part!(state, ActorState::Gateway, |part| gateway
                    .on_timeout(id, part, timer, out));
            }
            Actor::Coordinator(coordinator) => {
                let Timer::Views(timer) = timer else { return };
                let mut nested = Out::new();
                with_part!(state, ActorState::Coordinator, |part| {
                    coordinator.timeout(id, part, timer, &mut nested)
                });
                lift(nested, out, Message::Views, Timer::Views, |Nested(store)| store);
            }
            Actor::Member(member) => {
                let Timer::Members(timer) = timer else { return };
                let mut nested = Out::new();
                with_part!(state, ActorState::Member, |part| {
                    member.timeout(id, part, timer, &mut nested)
                });
                lift(nested, out, said_by_member, Timer::Members, |Nested(store)| store);
            }
            Actor::Oracle(oracle) => {
                with_part!(state, ActorState::Oracle, |part| oracle.on_timeout(part, timer, out));
            }
            Actor::Script(_) => {}
        }
    }

    fn name(&self) -> String {
        let name = match self {
            Actor::Node(_) => "node",
            Actor::Gateway(_) => "gateway",
            Actor::Coordinator(_) => "coordinator",
            Actor::Member(_) => "member",
            Actor::Oracle(_) => "oracle",
            Actor::Script(_) => "client",
        };
        name.to_string()
    }
}

/// Wraps a failure detector's message in a ring message. A list of failed nodes becomes a report to
/// the coordinator.
fn said_by_member(msg: membership::Msg) -> Message {
    match msg {
        membership::Msg::Report(membership::msg::Report { gone }) => {
            Message::Views(coordinator::Msg::Report(Report::Members { gone }))
        }
        msg @ (membership::Msg::Gossip(_) | membership::Msg::Leave) => Message::Members(msg),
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
        let mut member = Solo::start(Actor::Member(member), own, store.0);
        assert!(member.timer(&Timer::Members(membership::Timer::Probe)).is_some());
        let gone = Report::Members { gone: [node].into() };
        let report = [(coordinator, Message::Views(coordinator::Msg::Report(gone)))];
        assert_eq!(member.hears(own, Message::Members(membership::Msg::Leave)), report);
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
        let actor = Actor::Coordinator(Coordinator::new(Vec::new(), Default::default()));
        let sent = Solo::start(actor, 1, store.0).fires(Timer::Views(coordinator::Timer::Drive));
        assert!(
            matches!(sent[..], [(2, Message::Views(coordinator::Msg::Prepare(_)))]),
            "{sent:?}"
        );
    }

    #[test]
    fn view_polls_are_coalesced_and_operation_timers_are_not() {
        let gateway = Actor::<Disk>::Gateway(Gateway::new(Vec::new(), 1, Timeouts::default()));
        assert!(gateway.waits_for_company(&Timer::Follow));
        for timer in [Timer::Resend(0), Timer::Backoff(0), Timer::Deadline(0)] {
            assert!(!gateway.waits_for_company(&timer), "{timer:?}");
        }
    }
}
