//! The gateway's part in a [group of reads](crate::ring::group).
//!
//! A group has a request slot of its own, and that slot's [`Timer::Resend`]. It first asks the
//! replicas that its client expects to be fastest. When those have answered in vain, or the timer
//! fires, it asks the others. It ends when that is in vain too, or with its view. It returns each
//! key as soon as that has its verdict.

use super::{Gateway, ProposerState, RequestSlot};
use crate::kv::OpId;
use crate::mechanism::Mechanisms;
use crate::ring::group::{GroupRead, InvokeReads, ReadKeys, ReturnReads, Verdict, Votes};
use crate::ring::msg::{Invoke, Return};
use crate::ring::wire::GROUPS;
use crate::ring::{Actor, Key, Message, Row, Timer};
use crate::session::Sessions;
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::time::Duration;

/// How long a group waits before it asks the spare replicas.
const SPARE_DELAY: Duration = Duration::from_millis(10);

/// A group of reads in flight.
#[derive(Clone, Debug, Hash, PartialEq)]
pub struct ReadGroup {
    client: Id,
    /// The group's ID, which names its request slot.
    pub id: OpId,
    /// The votes so far.
    pub count: GroupRead,
    /// The reads, each until it has its verdict.
    pub reads: Vec<Option<Invoke>>,
    /// The requests that are not sent yet.
    spare: Vec<(Id, ReadKeys)>,
}

impl<S: Store<Key, Row>, M: Mechanisms> Gateway<S, M> {
    /// Starts a group, in place of any other in its slot. If it cannot be read now, all its keys go
    /// on alone.
    pub(super) fn on_invoke_reads(
        &self,
        state: &mut Cow<'_, ProposerState<S>>,
        client: Id,
        InvokeReads { id, reads, spare }: InvokeReads,
        out: &mut Out<Actor<S, M>>,
    ) {
        if !state.takes(&id) {
            return;
        }
        let state = state.to_mut();
        state.lanes.insert(id.lane, RequestSlot { seq: id.seq, pending: None, read: None });
        state.groups.remove(&id.lane);
        let is_read = |it: &Invoke| it.op.is_read() && self.check(&it.key, &it.op).is_ok();
        let may_ask = state.level >= GROUPS && reads.iter().all(is_read);
        let own = self.own.unwrap_or(id.gateway);
        let keys = reads.iter().map(|it| &it.key);
        let start = || GroupRead::begin(id, &state.view, own, keys, self.rules);
        let Some((count, mut requests)) = may_ask.then(start).flatten() else {
            return out.send(client, give_up(id, reads));
        };
        let spare = take_spare(&mut requests, &spare, own, reads.len());
        let wait = if spare.is_empty() { self.timeouts.resend.start } else { SPARE_DELAY };
        ask(requests, id, wait, out);
        let reads = reads.into_iter().map(Some).collect();
        let group = ReadGroup { client, id, count, reads, spare };
        state.groups.insert(id.lane, group);
    }

    /// Counts a replica's votes, and returns the keys that they decide.
    pub(super) fn on_votes(
        &self,
        state: &mut Cow<'_, ProposerState<S>>,
        src: Id,
        votes: Votes,
        out: &mut Out<Actor<S, M>>,
    ) {
        let lane = votes.id.lane;
        if !state.groups.get(&lane).is_some_and(|it| it.count.awaits(src)) {
            return;
        }
        let groups = &mut state.to_mut().groups;
        let Some(ReadGroup { client, id, count, reads, spare }) = groups.get_mut(&lane) else {
            return;
        };
        let mut answer = ReturnReads::of(*id);
        count.on_votes(src, votes, |index, verdict| {
            let Some(Invoke { id, key, op }) = reads[index].take() else { return };
            match verdict {
                Verdict::Chosen(value) => {
                    let outcome = self.read_outcome(&key, &op, value.as_ref());
                    answer.returns.push(Return { id, outcome });
                }
                Verdict::Alone => answer.alone.push(id),
            }
        });
        let client = *client;
        if count.is_over() {
            answer.unneeded = Some(count.unanswered().collect());
            groups.remove(&lane);
            out.cancel_timer(Timer::Resend(lane));
        } else if count.unanswered().count() == spare.len() {
            ask(std::mem::take(spare), *id, self.timeouts.resend.start, out);
        }
        if !(answer.returns.is_empty() && answer.alone.is_empty()) {
            out.send(client, Message::ReturnReads(answer));
        }
    }

    /// Asks a group's spare replicas, or else ends the group.
    pub(super) fn on_group_waited(
        &self,
        state: &mut ProposerState<S>,
        lane: u32,
        out: &mut Out<Actor<S, M>>,
    ) {
        let Some(mut group) = state.groups.remove(&lane) else { return };
        if group.spare.is_empty() {
            return group.end(out);
        }
        ask(std::mem::take(&mut group.spare), group.id, self.timeouts.resend.start, out);
        state.groups.insert(lane, group);
    }
}

impl ReadGroup {
    /// Tells the client that the reads without a verdict go on alone.
    pub(super) fn end<S: Store<Key, Row>, M: Mechanisms>(self, out: &mut Out<Actor<S, M>>) {
        out.cancel_timer(Timer::Resend(self.id.lane));
        out.send(self.client, give_up(self.id, self.reads.into_iter().flatten()));
    }
}

/// Sends requests of a group, and sets its timer.
fn ask<S: Store<Key, Row>, M: Mechanisms>(
    requests: Vec<(Id, ReadKeys)>,
    id: OpId,
    wait: Duration,
    out: &mut Out<Actor<S, M>>,
) {
    for (replica, request) in requests {
        out.send(replica, Message::ReadKeys(request));
    }
    out.set_timer(Timer::Resend(id.lane), wait..wait);
}

/// Removes and returns the requests to the `spare` replicas, if the others can decide all `keys`:
/// they are a majority for each, and the replica `own`, which has the values, is among them.
fn take_spare(
    requests: &mut Vec<(Id, ReadKeys)>,
    spare: &BTreeSet<Id>,
    own: Id,
    keys: usize,
) -> Vec<(Id, ReadKeys)> {
    let first = || requests.iter().map(|it| it.0).filter(|it| !spare.contains(it));
    let are_enough = requests.iter().all(|(_, request)| request.keys.len() == keys)
        && first().any(|it| it == own)
        && first().count() * 2 > requests.len();
    requests.extract_if(.., |it| are_enough && spare.contains(&it.0)).collect()
}

/// Returns the last answer of a group whose `reads` have no verdict.
fn give_up(id: OpId, reads: impl IntoIterator<Item = Invoke>) -> Message {
    let alone = reads.into_iter().map(|it| it.id).collect();
    Message::ReturnReads(ReturnReads {
        alone,
        unneeded: Some(BTreeSet::new()),
        ..ReturnReads::of(id)
    })
}

#[cfg(test)]
mod tests;
