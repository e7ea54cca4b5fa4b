//! Tells the [node](crate::resp::events::subscribing) of a connection's `SUBSCRIBE`s as they
//! arrive, also of those that wait unparsed behind an `UNSUBSCRIBE`.

use super::Connection;
use crate::resp::budget::BULK;
use crate::resp::client::Client;
use crate::resp::command::Command;
use crate::resp::events::subscribing::Pending;
use crate::resp::mode::Mode;
use crate::resp::users::Rights;
use crate::resp::wire::Words;
use chainring_model::chain::Reads;
use std::collections::{BTreeMap, BTreeSet};

/// The commands that the search passes. Another one may block, or change the client's rights.
const PASSED: [&str; 5] = ["subscribe", "unsubscribe", "psubscribe", "punsubscribe", "ping"];

/// A connection's unanswered `SUBSCRIBE`s.
#[derive(Default)]
pub(super) struct Announced {
    /// The channels of each, by the slot of its reply.
    pending: BTreeMap<u64, Vec<Pending>>,
    /// The bytes of unparsed input that have been searched.
    searched: usize,
    /// The slot of the command after those.
    next_slot: u64,
}

impl Announced {
    /// Announces the command in `slot` if it is a `SUBSCRIBE` that the client may send.
    pub(super) fn add(&mut self, mode: &Mode, client: &Client, slot: u64, words: &Words<'_>) {
        if let ([name, channels @ ..], Some(executor)) = (words, mode.chains())
            && name.eq_ignore_ascii_case(b"subscribe")
            && client.rights().has(Rights::READ)
            && channels.iter().all(|it| client.may_use_channel(it, None))
        {
            let channels = channels.iter().map_while(|it| executor.events().subscribing.add(it));
            self.pending.entry(slot).or_insert_with(|| channels.collect());
        }
    }
}

impl Connection {
    /// Searches a subscriber's new input, before other connections get their turn.
    pub(in crate::resp) fn announce_before_yield(&mut self) {
        if self.settings.subscriptions.listener().is_some() {
            self.announced.get_or_insert_default();
        }
        self.announce_subscriptions(0);
    }

    /// Searches the unparsed input, which has lost its first `parsed` bytes since the last call.
    /// Withdraws the subscriptions that are answered.
    pub(super) fn announce_subscriptions(&mut self, parsed: usize) {
        let Some(it) = &mut self.announced else { return };
        it.searched = it.searched.saturating_sub(parsed);
        if it.searched == 0 {
            it.next_slot = self.first + self.slots.len() as u64;
        }
        let is_blocked = self.blocking.is_some() || !self.runs.has_room();
        while !is_blocked
            && let Some((words, end)) = self.reader.peek(it.searched, BULK)
            && let Some(name) = words.first()
            && PASSED.iter().any(|passed| name.eq_ignore_ascii_case(passed.as_bytes()))
        {
            it.add(&self.shared.mode, &self.client, it.next_slot, &words);
            (it.searched, it.next_slot) = (end, it.next_slot + 1);
        }
        it.pending = it.pending.split_off(&self.first);
        if it.searched == 0 && self.slots.is_empty() {
            self.announced = None;
        }
    }

    /// Holds back the read in `slot` while another connection subscribes to one of its keys' names.
    #[inline]
    pub(super) fn follow_subscriptions(&mut self, slot: u64, row: &Command, words: &Words<'_>) {
        if let Some(all) = self.shared.mode.chains().map(|it| &it.events().subscribing)
            && all.has_any()
            && self.settings.reads != Reads::Eventual
            && (self.announced.is_none() && self.settings.subscriptions.listener().is_none())
        {
            let keys = row.keys_among(words).into_iter();
            let places: BTreeSet<_> = keys.filter_map(|key| all.find(key)).collect();
            for place in places {
                self.hold_until_subscribed(slot, place);
            }
        }
    }
}
