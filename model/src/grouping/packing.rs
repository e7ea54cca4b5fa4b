//! Packs what the handlers of single keys have sent into the messages of groups.

use super::{Grouping, append};
use crate::extension::{Extension, Packet};
use crate::mechanism::Mechanisms;
use crate::ring::group::MAX_KEYS;
use crate::ring::{Key, Msg, RingActor, Row, Timer};
use crate::store::Store;
use stateright::actor::{Command, Id, Out};
use std::collections::BTreeMap;

/// The keys' parts of one kind of message, by receiver.
pub(super) struct Outgoing<T>(pub BTreeMap<Id, Vec<T>>);

impl<T> Outgoing<T> {
    pub fn new() -> Self {
        Outgoing(BTreeMap::new())
    }

    pub fn push(&mut self, dst: Id, part: T) {
        self.0.entry(dst).or_default().push(part);
    }

    /// Sends one message to each receiver. It has no more keys than the step's own message.
    pub fn send<S: Store<Key, Row>, M: Mechanisms>(
        self,
        pack: fn(Vec<T>) -> Extension,
        out: &mut Out<Grouping<S, M>>,
    ) {
        for (dst, parts) in self.0.into_iter().filter(|(_, parts)| !parts.is_empty()) {
            debug_assert!(parts.len() <= MAX_KEYS);
            out.send(dst, Packet::Extension(pack(parts)));
        }
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Grouping<S, M> {
    /// Passes on the commands of a group's single steps. `pack` takes the messages that go into
    /// groups, and returns the others. A view, or a request for it, is sent once for all keys.
    pub(super) fn pass_on(
        singles: Out<RingActor<S, M>>,
        out: &mut Out<Self>,
        mut pack: impl FnMut(Id, Msg) -> Option<Msg>,
    ) {
        let (mut has_view, mut saved) = (false, None);
        let commands = singles.into_iter().filter_map(|command| match command {
            Command::Send(_, Msg::Views(_)) if std::mem::replace(&mut has_view, true) => None,
            Command::Send(dst, msg) => Some(Command::Send(dst, Packet::Released(pack(dst, msg)?))),
            Command::Save(store) => saved.replace(store).and(None),
            command => Some(released(command)),
        });
        append(out, commands.collect());
        saved.into_iter().for_each(|store| out.save(store));
    }
}

/// Wraps the message of a released actor's command.
pub(super) fn released<S>(
    command: Command<Msg, Timer, (), S>,
) -> Command<Packet<Msg>, Timer, (), S> {
    match command {
        Command::Send(dst, msg) => Command::Send(dst, Packet::Released(msg)),
        Command::SetTimer(timer, delay) => Command::SetTimer(timer, delay),
        Command::CancelTimer(timer) => Command::CancelTimer(timer),
        Command::Save(store) => Command::Save(store),
        Command::ChooseRandom(key, choices) => Command::ChooseRandom(key, choices),
    }
}
