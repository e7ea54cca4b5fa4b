//! Shows a replay's watcher the steps as those of the released actors.

use super::{ChainRole, ReplayError, Replayed, RingRole, Watcher};
use super::{protocol, watch_chain, watch_ring};
use crate::config::Protocol;
use crate::node::protocol::Has;
use chainring_model::chain::{self, ChainActor};
use chainring_model::coordinator::{self, msg::Ask};
use chainring_model::extension::Packet;
use chainring_model::grouping::{Grouping, Single};
use chainring_model::ring::encoding::Message;
use chainring_model::ring::{self, Msg, RingActor};
use chainring_runtime::driver::{Event, Step};
use chainring_runtime::store::LmdbStore;
use stateright::actor::{Actor, Command, Id};
use std::path::PathBuf;

/// A [`ChainRole`] with the messages and states of earlier releases.
pub type ChainNode = ChainActor<LmdbStore<chain::Key, chain::Row>, Has>;

/// A [`RingRole`] with the messages and states of earlier releases.
pub type RingNode = RingActor<LmdbStore<ring::Key, ring::Row>, Has>;

/// A [`RingNode`] with the wrapper that handles groups of keys.
#[doc(hidden)]
pub type GroupingNode = Grouping<LmdbStore<ring::Key, ring::Row>, Has>;

/// Works like [`watch_roles`](super::watch_roles), but shows a ring's group as one step for each
/// key, and leaves out the promises in memory.
///
/// # Errors
/// See [`replay`](super::replay).
pub fn watch<W>(paths: &[PathBuf], watcher: &mut W) -> Result<Replayed, ReplayError>
where
    W: Watcher<ChainNode> + Watcher<RingNode>,
{
    match protocol(paths)? {
        Protocol::Chain => watch_chain(paths, &mut Released(watcher)),
        Protocol::Ring => watch_ring(paths, &mut Grouped(&mut ByKey(watcher))),
    }
}

/// Works like [`watch`], but shows a ring's steps with their groups and promises in memory.
///
/// # Errors
/// See [`replay`](super::replay).
#[doc(hidden)]
pub fn watch_groups<W>(paths: &[PathBuf], watcher: &mut W) -> Result<Replayed, ReplayError>
where
    W: Watcher<ChainNode> + Watcher<GroupingNode>,
{
    match protocol(paths)? {
        Protocol::Chain => watch_chain(paths, &mut Released(watcher)),
        Protocol::Ring => watch_ring(paths, &mut Grouped(watcher)),
    }
}

/// Wraps a watcher of a chain's released actor. It sees a page that is read ahead as one that the
/// learner has asked for, and a new feature level as a message that has no effect.
struct Released<'a>(&'a mut dyn Watcher<ChainNode>);

impl Watcher<ChainRole> for Released<'_> {
    fn starts(&mut self, process: u32, id: Id, actor: &ChainRole) {
        self.0.starts(process, id, &actor.clone().into());
    }

    fn sees(&mut self, step: &Step<'_, ChainRole>, before: &<ChainRole as Actor>::State) {
        let Step { id, now, event, state, out } = *step;
        let event = &match event {
            Event::Start { storage } => Event::Start { storage: storage.clone() },
            Event::Timeout { timer } => Event::Timeout { timer: *timer },
            Event::Random { .. } => Event::Random { random: () },
            Event::Deliver { src, msg: chain::Message::ReadAhead(next) } => {
                let src = before.view().and_then(chain::View::learner).unwrap_or(*src);
                Event::Deliver { src, msg: chain::Msg::Fetch(next.clone()) }
            }
            Event::Deliver { src, msg } => {
                let idle = chain::Msg::Views(coordinator::Msg::Ask(Ask { epoch: u64::MAX }));
                Event::Deliver { src: *src, msg: msg.clone().try_into().unwrap_or(idle) }
            }
        };
        let out = &Vec::from_iter(out.iter().filter_map(|command| match command {
            Command::Send(dst, msg) => Some(Command::Send(*dst, msg.clone().try_into().ok()?)),
            other => without_message(other),
        }));
        let state = &state.clone().into();
        self.0.sees(&Step { id, now, event, state, out }, &before.clone().into());
    }
}

/// Wraps a watcher of the ring's actor that 0.1.10 ran. A message that it lacks is shown as one
/// that has no effect.
struct Grouped<'a>(&'a mut dyn Watcher<GroupingNode>);

impl Watcher<RingRole> for Grouped<'_> {
    fn starts(&mut self, process: u32, id: Id, actor: &RingRole) {
        let own = if let ring::Actor::Gateway(gateway) = actor { gateway.replica() } else { None };
        let actor = Grouping { actor: actor.clone().into(), own: own.unwrap_or(id), without: None };
        self.0.starts(process, id, &actor);
    }

    fn sees(&mut self, step: &Step<'_, RingRole>, before: &<RingRole as Actor>::State) {
        let Step { id, now, event, state, out } = *step;
        let convert = |msg: &ring::Message| Packet::<Msg>::try_from(msg.clone()).ok();
        let event = &match event {
            Event::Start { storage } => Event::Start { storage: storage.clone() },
            Event::Timeout { timer } => Event::Timeout { timer: *timer },
            Event::Random { .. } => Event::Random { random: () },
            Event::Deliver { src, msg } => {
                let msg = convert(msg).unwrap_or_else(|| Packet::Released(Message::Wake.encode()));
                Event::Deliver { src: *src, msg }
            }
        };
        let out = &Vec::from_iter(out.iter().filter_map(|command| match command {
            Command::Send(dst, msg) => Some(Command::Send(*dst, convert(msg)?)),
            other => without_message(other),
        }));
        let state = &state.clone().into();
        self.0.sees(&Step { id, now, event, state, out }, &before.clone().into());
    }
}

/// Wraps a watcher, which sees a group's step as one step for each key. Each has the states before
/// and after the whole group, and the first has its timers and its save. An extension without a
/// key is shown as a message that has no effect.
struct ByKey<'a>(&'a mut dyn Watcher<RingNode>);

impl Watcher<GroupingNode> for ByKey<'_> {
    fn starts(&mut self, process: u32, id: Id, grouping: &GroupingNode) {
        self.0.starts(process, id, &grouping.actor);
    }

    fn sees(&mut self, step: &Step<'_, GroupingNode>, before: &<GroupingNode as Actor>::State) {
        let Step { id, now, event, state, out } = *step;
        let received = if let Event::Deliver { msg, .. } = event { Some(msg) } else { None };
        let sent = out.iter().filter_map(|command| match command {
            Command::Send(dst, msg) => Some((*dst, msg)),
            _ => None,
        });
        let mut commands = Vec::from_iter(out.iter().filter_map(without_message));
        for Single { received, sent } in Single::split(before, received, sent) {
            let event = &match event {
                Event::Start { storage } => Event::Start { storage: storage.clone() },
                Event::Timeout { timer } => Event::Timeout { timer: *timer },
                Event::Random { .. } => Event::Random { random: () },
                Event::Deliver { src, .. } => {
                    let msg = received.unwrap_or_else(|| Message::Wake.encode());
                    Event::Deliver { src: *src, msg }
                }
            };
            commands.extend(sent.into_iter().map(|(dst, msg)| Command::Send(dst, msg)));
            self.0.sees(&Step { id, now, event, state: &state.ring, out: &commands }, &before.ring);
            commands.clear();
        }
    }
}

fn without_message<Old, New, Timer: Copy, S: Clone>(
    command: &Command<Old, Timer, (), S>,
) -> Option<Command<New, Timer, (), S>> {
    Some(match command {
        Command::SetTimer(timer, delay) => Command::SetTimer(*timer, delay.clone()),
        Command::CancelTimer(timer) => Command::CancelTimer(*timer),
        Command::Save(store) => Command::Save(store.clone()),
        Command::Send(..) | Command::ChooseRandom(..) => return None,
    })
}
