//! Maps the actors that a node runs, which also handle groups and keep promises in memory.
//!
//! The keys of a group differ, so each key's part of a call is checked between the states before
//! and after the whole call.

use super::gateway::{self, Gateway};
use super::replica::{Replica, Rows};
use super::{Exchange, node};
use crate::refinement::{Call, Event, Steps, Verdict};
use chainring_model::Mechanisms;
use chainring_model::extension::Packet;
use chainring_model::grouping::{Grouping, Single};
use chainring_model::ring::{Key, RingState, Row};
use chainring_model::store::Store;
use stateright::actor::Command;

/// Checks a call of any actor of a ring, as a node runs it.
pub fn map_groups<S: Store<Key, Row>, M: Mechanisms>(
    call: &Call<'_, Grouping<S, M>>,
    steps: &mut Steps,
) -> Verdict {
    let Call { id, before, after, .. } = *call;
    let (disk, received, timer) = match call.event {
        Event::Start(store) => (store, None, None),
        Event::Deliver(src, msg) => (None, Some((src, msg)), None),
        Event::Timeout(timer) => (None, None, Some(timer)),
    };
    let is_start = matches!(call.event, Event::Start(_));
    let is_gateway = matches!(after.ring, RingState::Gateway(_)) && !is_start;
    if !is_gateway && !matches!(after.ring, RingState::Node(_)) {
        return map_released(call, steps);
    }
    steps.of("ring");
    let singles = Single::split(before, received.map(|(_, msg)| msg), call.sent());
    let group = &Vec::from_iter(singles.iter().filter_map(|it| it.received.as_ref()));
    for single in &singles {
        let io = Exchange {
            is_start,
            received: received.map(|(src, _)| src).zip(single.received.as_ref()),
            timer,
            sent: single.sent.iter().map(|(_, msg)| msg).collect(),
            saved: call.saved().map(|store| store as &dyn Rows),
            group,
            ..Exchange::of(id, &call.actor.actor)
        };
        match (&before.ring, &after.ring) {
            (old, RingState::Node(new)) => {
                let old = match (disk, old) {
                    (Some(disk), _) => Replica::read(disk),
                    (None, RingState::Node(old)) => Some(Replica::of(old).with(&before.memory)),
                    (None, _) => None,
                };
                let old = old.ok_or_else(|| steps.broken("a node starts from its store".into()))?;
                node::map(&io, &old, &Replica::of(new).with(&after.memory), steps)?;
            }
            (RingState::Gateway(old), RingState::Gateway(new)) => {
                gateway::map(&io, &Gateway::of(old), &Gateway::of(new), steps)?;
            }
            _ => steps.need("an actor keeps its role", false)?,
        }
    }
    Ok(())
}

/// Checks a call that has no part in groups.
fn map_released<S: Store<Key, Row>, M: Mechanisms>(
    call: &Call<'_, Grouping<S, M>>,
    steps: &mut Steps,
) -> Verdict {
    let event = match call.event {
        Event::Start(store) => Event::Start(store),
        Event::Deliver(src, Packet::Released(msg)) => Event::Deliver(src, msg),
        Event::Deliver(_, Packet::Extension(_)) => return steps.skip(),
        Event::Timeout(timer) => Event::Timeout(timer),
    };
    let out = call.out.iter().filter_map(|command| match command {
        Command::Send(dst, msg) => Some(Command::Send(*dst, msg.released()?.clone())),
        Command::SetTimer(timer, delay) => Some(Command::SetTimer(*timer, delay.clone())),
        Command::CancelTimer(timer) => Some(Command::CancelTimer(*timer)),
        Command::Save(store) => Some(Command::Save(store.clone())),
        Command::ChooseRandom(..) => None,
    });
    let (actor, out) = (&call.actor.actor, &Vec::from_iter(out));
    let (before, after) = (&call.before.ring, &call.after.ring);
    super::map(&Call { actor, id: call.id, event, before, after, out }, steps)
}
