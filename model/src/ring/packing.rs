//! Packs what the handlers of single keys have sent into the messages of groups.

use super::group::MAX_KEYS;
use super::{Actor, Key, Message, Row};
use crate::mechanism::Mechanisms;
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

    /// Sends each receiver its parts, in as few messages as possible.
    pub fn send<S: Store<Key, Row>, M: Mechanisms>(
        self,
        pack: fn(Vec<T>) -> Message,
        out: &mut Out<Actor<S, M>>,
    ) {
        for (dst, mut parts) in self.0 {
            while !parts.is_empty() {
                let rest = parts.split_off(parts.len().min(MAX_KEYS));
                out.send(dst, pack(std::mem::replace(&mut parts, rest)));
            }
        }
    }
}

/// Passes on the commands of a group's single steps. `pack` takes the messages that go into groups,
/// and returns the others. A view, or a request for it, is sent once for all keys.
pub(super) fn pass_on<S: Store<Key, Row>, M: Mechanisms>(
    singles: Out<Actor<S, M>>,
    out: &mut Out<Actor<S, M>>,
    mut pack: impl FnMut(Id, Message) -> Option<Message>,
) {
    let mut has_view = false;
    let mut saved = None;
    let commands = singles.into_iter().filter_map(|command| match command {
        Command::Send(_, Message::Views(_)) if std::mem::replace(&mut has_view, true) => None,
        Command::Send(dst, msg) => Some(Command::Send(dst, pack(dst, msg)?)),
        Command::Save(store) => saved.replace(store).and(None),
        command => Some(command),
    });
    // `collect` reuses the list of the single steps.
    let mut commands: Out<Actor<S, M>> = commands.collect();
    if out.is_empty() {
        *out = commands;
    } else {
        out.append(&mut commands);
    }
    saved.into_iter().for_each(|store| out.save(store));
}
