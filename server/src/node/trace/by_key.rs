//! Shows a replay's watcher the steps of the released actors, which know no groups.

use super::{GroupingNode, RingNode};
use chainring_model::grouping::Single;
use chainring_model::ring::encoding::Message;
use chainring_runtime::driver::{CommandOf, Event, Step};
use chainring_runtime::trace::Watcher;
use stateright::actor::{Actor, Command, Id};

/// Wraps a watcher, which sees a group's step as one step for each key. Each has the states before
/// and after the whole group, and the first has its timers and its save. An extension without a
/// key is shown as a message that has no effect.
pub(super) struct ByKey<'a>(pub &'a mut dyn Watcher<RingNode>);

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

fn without_message(command: &CommandOf<GroupingNode>) -> Option<CommandOf<RingNode>> {
    Some(match command {
        Command::SetTimer(timer, delay) => Command::SetTimer(*timer, delay.clone()),
        Command::CancelTimer(timer) => Command::CancelTimer(*timer),
        Command::Save(store) => Command::Save(store.clone()),
        Command::Send(..) | Command::ChooseRandom(..) => return None,
    })
}
