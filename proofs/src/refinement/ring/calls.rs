//! Hands each call of a ring's actor to the mapping of its role.
//!
//! The keys of a group differ, so each key's part of a call is checked between the states before
//! and after the whole call.

use super::gateway::{self, Gateway};
use super::reads::Reads;
use super::replica::{Replica, Rows};
use super::{Exchange, exemption, node, views};
use crate::refinement::coordinators::Embedding;
use crate::refinement::{Call, Event, Steps, Verdict};
use chainring_model::Mechanisms;
use chainring_model::internal::KeyStep;
use chainring_model::ring::{Actor, ActorState, Key, Message, Nested, Row, Timer, View};
use chainring_model::store::Store;

/// Checks a call of any actor of a ring.
pub fn map_call<S: Store<Key, Row>, M: Mechanisms>(
    call: &Call<'_, Actor<S, M>>,
    steps: &mut Steps,
) -> Verdict {
    if call.after.view().is_none() {
        return steps.skip();
    }
    let mut proposed = None;
    if let Actor::Coordinator(coordinator) = call.actor {
        let embedding: Embedding<Actor<S, M>, View, Nested<S>> = Embedding {
            state: |it| if let ActorState::Coordinator(it) = it { Some(it) } else { None },
            msg: |it| if let Message::Views(it) = it { Some(it) } else { None },
            timer: |it| if let Timer::Views(it) = it { Some(it) } else { None },
            store: |it| Nested(it.clone()),
        };
        proposed = embedding.map(call, coordinator.is_reconfigurable(), steps)?;
    }
    steps.of("ring");
    let (received, timer) = match call.event {
        Event::Start(_) => (None, None),
        Event::Deliver(src, msg) => (Some((src, msg)), None),
        Event::Timeout(timer) => (None, Some(timer)),
    };
    let parts = KeyStep::split(call.before, received.map(|(_, msg)| msg), call.sent());
    let group = &Vec::from_iter(parts.iter().filter_map(|it| it.received.as_ref()));
    parts.iter().try_for_each(|part| {
        let io = Exchange {
            is_start: matches!(call.event, Event::Start(_)),
            received: received.map(|(src, _)| src).zip(part.received.as_ref()),
            timer,
            sent: part.sent.iter().map(|(_, msg)| msg).collect(),
            saved: call.saved().map(|store| store as &dyn Rows),
            group,
            ..Exchange::of(call.id, call.actor)
        };
        map_key(call, &io, proposed.as_ref(), steps)
    })?;
    match (call.actor, call.before, call.after) {
        (Actor::Gateway(gateway), ActorState::Gateway(before), ActorState::Gateway(after))
            if exemption(&after.view, &after.view).is_none() =>
        {
            let io = &Exchange::of(call.id, call.actor);
            let reads = Reads { io, own: gateway.replica(), before, after };
            reads.map(received, call.sent(), steps.of("ring"))
        }
        _ => Ok(()),
    }
}

/// Checks one key's part of a call. `proposed` is the view that a coordinator has chosen in it.
fn map_key<S: Store<Key, Row>, M: Mechanisms>(
    call: &Call<'_, Actor<S, M>>,
    io: &Exchange,
    proposed: Option<&View>,
    steps: &mut Steps,
) -> Verdict {
    let disk = if let Event::Start(store) = call.event { store } else { None };
    match ((!io.is_start).then_some(call.before), call.after) {
        (None, ActorState::Node(after)) => match disk.and_then(|disk| Replica::read(disk)) {
            Some(before) => node::map(io, &before, &Replica::of(after), steps),
            None => steps.need("a node starts from its store", false),
        },
        (Some(ActorState::Node(before)), ActorState::Node(after)) => {
            node::map(io, &Replica::of(before), &Replica::of(after), steps)
        }
        (None, ActorState::Gateway(after)) => {
            gateway::start(io, disk.map(|disk| disk as &dyn Rows), &Gateway::of(after), steps)
        }
        (Some(ActorState::Gateway(before)), ActorState::Gateway(after)) => {
            gateway::map(io, &Gateway::of(before), &Gateway::of(after), steps)
        }
        (Some(ActorState::Coordinator(before)), ActorState::Coordinator(after)) => {
            let reports = [&before.reports, &after.reports].map(views::of_coordinator);
            views::map(io, &before.decided, proposed, reports, steps)
        }
        (Some(ActorState::Oracle(before)), ActorState::Oracle(after)) => {
            let next = Some(&after.view).filter(|view| **view != before.view);
            views::map(io, &before.view, next, [before, after].map(views::of_oracle), steps)
        }
        (None, ActorState::Coordinator(_)) => Ok(()),
        (None, ActorState::Oracle(_)) => steps.skip(),
        _ => steps.need("an actor keeps its role", false),
    }
}
