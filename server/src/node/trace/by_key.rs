//! Shows a replay's watcher the steps of the released actors, which know no groups.

use super::RingNode;
use crate::node::protocol::{Has, StoreOf};
use crate::node::ring::RingProtocol;
use chainring_model::extension::{Extension, Grouping, Packet};
use chainring_model::ring::encoding::Message;
use chainring_model::ring::group::{KeyVote, ReadKeys};
use chainring_model::ring::msg::{Read, Vote};
use chainring_model::ring::place::position;
use chainring_model::ring::{Msg, RingState};
use chainring_runtime::driver::{CommandOf, Event, Step};
use chainring_runtime::trace::Watcher;
use stateright::actor::{Command, Id};

type Actor = Grouping<StoreOf<RingProtocol>, Has>;
type State = RingState<StoreOf<RingProtocol>>;

/// Wraps a watcher, which sees a replica's answer to a group as one read for each key. An
/// extension without a vote is shown as a message that has no effect.
pub(super) struct ByKey<'a>(pub &'a mut dyn Watcher<RingNode>);

impl Watcher<Actor> for ByKey<'_> {
    fn starts(&mut self, process: u32, id: Id, actor: &Actor) {
        self.0.starts(process, id, &actor.0);
    }

    fn sees(&mut self, step: &Step<'_, Actor>, before: &State) {
        let Step { id, now, state, .. } = *step;
        let mut show = |event: Event<RingNode>, out: &[CommandOf<RingNode>]| {
            self.0.sees(&Step { id, now, event: &event, state, out }, before);
        };
        let event = match step.event.clone() {
            Event::Start { storage } => Event::Start { storage },
            Event::Timeout { timer } => Event::Timeout { timer },
            Event::Random { random } => Event::Random { random },
            Event::Deliver { src, msg: Packet::Released(msg) } => Event::Deliver { src, msg },
            Event::Deliver { src, msg: Packet::Extension(msg) } => {
                let reads = single_reads(msg, step.out, state);
                if reads.is_empty() {
                    show(Event::Deliver { src, msg: Message::Wake.encode() }, &[]);
                }
                for (read, vote) in reads {
                    let event = Event::Deliver { src, msg: Msg::Read(read) };
                    show(event, &[Command::Send(src, Msg::Vote(vote))]);
                }
                return;
            }
        };
        show(event, &Vec::from_iter(step.out.iter().filter_map(released)));
    }
}

/// Lists the reads that a group's votes stand for. A value that was not wanted comes from `state`.
fn single_reads(msg: Extension, out: &[CommandOf<Actor>], state: &State) -> Vec<(Read, Vote)> {
    let (
        Extension::ReadKeys(ReadKeys { epoch, id, keys }),
        [Command::Send(_, Packet::Extension(Extension::Votes(answer)))],
        RingState::Node(node),
    ) = (msg, out, state)
    else {
        return Vec::new();
    };
    let votes = keys.into_iter().zip(answer.votes.iter().cloned());
    let reads = votes.filter_map(|((key, wants_value), vote)| {
        let KeyVote { accepted, voted, value } = vote?;
        let value =
            if wants_value { value } else { node.register(position(&key), &key).content.value };
        Some((Read { epoch, id, key }, Vote { epoch, id: answer.id, accepted, voted, value }))
    });
    reads.collect()
}

fn released(command: &CommandOf<Actor>) -> Option<CommandOf<RingNode>> {
    Some(match command {
        Command::Send(dst, msg) => Command::Send(*dst, msg.released()?.clone()),
        Command::SetTimer(timer, delay) => Command::SetTimer(*timer, delay.clone()),
        Command::CancelTimer(timer) => Command::CancelTimer(*timer),
        Command::Save(store) => Command::Save(store.clone()),
        Command::ChooseRandom(..) => return None,
    })
}
