//! The changes that a node sends to each other node: of its subscriptions, scripts and cursors.
//!
//! Changes travel in numbered updates, one at a time. A *session* begins at a number that the
//! receiver has chosen, with all of the sender's state. It ends when either node restarts or finds
//! the other silent. Nothing is stored.

use crate::mutex::lock;
use crate::resp::topic::Topic;
use chainring_model::kv::Value;
use serde::{Deserialize, Serialize};
use stateright::actor::Id;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Mutex;
use tokio::sync::Notify;

/// An update takes no further change once it has this many bytes.
const UPDATE_BYTES: usize = 64 << 10;

/// A session ends when it is this many bytes behind, besides those that it began with.
const QUEUED_BYTES: usize = 64 << 20;

#[derive(Clone, Deserialize, Serialize)]
pub(in crate::resp) enum Change {
    /// Makes the sender find out whether its session still exists.
    Nothing,
    /// So many of the sender's connections have this subscription.
    Subscribers { topic: Topic, name: Value, count: u32 },
    /// `SCRIPT FLUSH` has run so many times, and this script was loaded since.
    Scripts { flushes: u64, script: Option<Value> },
    /// A scan has gone on from the cursor `used`, to a cursor with this part and key.
    Cursor { used: u64, next: Option<(u64, usize, Option<Value>)> },
}

impl Change {
    fn bytes(&self) -> usize {
        size_of::<Self>()
            + match self {
                Change::Subscribers { name: bytes, .. }
                | Change::Scripts { script: Some(bytes), .. }
                | Change::Cursor { next: Some((.., Some(bytes))), .. } => bytes.len(),
                _ => 0,
            }
    }
}

/// The changes that other nodes have not acknowledged.
#[derive(Default)]
pub(in crate::resp) struct Updates {
    state: Mutex<State>,
    /// Wakes the tasks that send updates.
    pub queued: Notify,
    progressed: Notify,
}

#[derive(Default)]
struct State {
    /// The number of changes so far.
    mark: u64,
    links: BTreeMap<Id, Link>,
}

#[derive(Default)]
struct Link {
    /// The changes with their marks, or `None` without a session.
    queue: Option<VecDeque<(u64, Change)>>,
    /// The bytes that the queue may still take.
    room: usize,
    is_silent: bool,
}

impl Link {
    fn has(&self, mark: u64) -> bool {
        self.queue.as_ref().is_some_and(|it| it.front().is_none_or(|(first, _)| *first > mark))
    }
}

impl Updates {
    /// Sets the nodes that get the changes.
    pub fn set_nodes(&self, nodes: &[Id]) {
        let links = &mut lock(&self.state).links;
        links.retain(|node, _| nodes.contains(node));
        nodes.iter().for_each(|node| _ = links.entry(*node).or_default());
        self.progressed.notify_waiters();
    }

    /// Lists the nodes that have not been found silent.
    pub fn live(&self) -> Vec<Id> {
        lock(&self.state).links.iter().filter(|it| !it.1.is_silent).map(|it| *it.0).collect()
    }

    /// Queues a change for one node or for all, to leave with the next update.
    pub fn queue(&self, to: Option<Id>, change: &Change) {
        let State { mark, links } = &mut *lock(&self.state);
        *mark += 1;
        for (_, link) in links.iter_mut().filter(|it| to.is_none_or(|to| to == *it.0)) {
            link.room = link.room.saturating_sub(change.bytes());
            link.queue.take_if(|_| link.room == 0);
            link.queue.iter_mut().for_each(|queue| queue.push_back((*mark, change.clone())));
        }
    }

    /// Queues a change, and has it sent now.
    pub fn send(&self, to: Option<Id>, change: &Change) {
        self.queue(to, change);
        self.queued.notify_waiters();
    }

    /// Returns a number that stands for the changes so far.
    pub fn mark(&self) -> u64 {
        lock(&self.state).mark
    }

    /// Waits until a node, or else each node that is not silent, has the changes up to `mark`.
    pub async fn reach(&self, node: Option<Id>, mark: u64) {
        let lags = |(id, link): (&Id, &Link)| {
            node.map_or(!link.is_silent, |node| node == *id) && !link.has(mark)
        };
        loop {
            let progressed = self.progressed.notified();
            if !lock(&self.state).links.iter().any(lags) {
                return;
            }
            self.queued.notify_waiters();
            progressed.await;
        }
    }

    /// Begins a session with `state`. Changes that are made while that runs follow it.
    pub fn begin(&self, node: Id, state: impl FnOnce() -> Vec<Change>) {
        let queue = Some([(0, Change::Nothing)].into());
        self.change(node, |link| *link = Link { queue, room: QUEUED_BYTES, is_silent: false });
        let state = state();
        self.change(node, |link| {
            let Some(queue) = &mut link.queue else { return };
            state.into_iter().rev().for_each(|change| queue.push_front((0, change)));
        });
    }

    /// Returns the changes of the next update, or `None` without a session.
    pub fn next(&self, node: Id) -> Option<Vec<Change>> {
        let (state, mut bytes) = (lock(&self.state), 0);
        let changes = state.links.get(&node)?.queue.as_ref()?.iter().map(|it| &it.1);
        let fits = |change: &&Change| {
            bytes += change.bytes();
            bytes - change.bytes() < UPDATE_BYTES
        };
        Some(changes.take_while(fits).cloned().collect())
    }

    /// Drops the oldest `count` changes, which the node has acknowledged.
    pub fn acknowledge(&self, node: Id, count: usize) {
        self.change(node, |link| {
            let Some(queue) = &mut link.queue else { return };
            let charged = queue.drain(..count).filter(|(mark, _)| *mark > 0);
            link.room += charged.map(|(_, change)| change.bytes()).sum::<usize>();
            if queue.is_empty() {
                queue.shrink_to(64);
            }
        });
    }

    /// Ends the session with a silent node, and the waits for it.
    pub fn give_up(&self, node: Id) {
        self.change(node, |link| *link = Link { is_silent: true, ..Link::default() });
    }

    fn change(&self, node: Id, change: impl FnOnce(&mut Link)) {
        if let Some(link) = lock(&self.state).links.get_mut(&node) {
            change(link);
        }
        self.progressed.notify_waiters();
    }
}

/// The receiver's side of the sessions with one node.
pub(in crate::resp) struct Session {
    /// The number of the last update that was applied.
    last: Option<u64>,
    /// The number that begins the next session. It is random, so no delayed update has it.
    offer: u64,
}

/// What an update is to its receiver.
#[derive(Debug, PartialEq)]
pub(in crate::resp) enum Arrival {
    First,
    Next,
    Repeated,
    /// It is of no session. The sender may begin one with this number.
    Unknown(u64),
}

impl Default for Session {
    fn default() -> Self {
        Session { last: None, offer: fastrand::u64(..) }
    }
}

impl Session {
    pub fn receive(&mut self, number: Option<u64>) -> Arrival {
        let arrival = match number {
            Some(number) if number == self.offer => {
                *self = Session::default();
                Arrival::First
            }
            Some(number) if self.last == Some(number.wrapping_sub(1)) => Arrival::Next,
            Some(number) if self.last == Some(number) => Arrival::Repeated,
            _ => return Arrival::Unknown(self.offer),
        };
        self.last = number;
        arrival
    }
}

#[cfg(test)]
mod tests {
    use super::Arrival::{First, Next, Repeated, Unknown};
    use super::*;
    use futures_util::FutureExt;

    #[test]
    fn a_delayed_update_neither_applies_nor_ends_a_session() {
        let mut session = Session { last: None, offer: 7 };
        assert_eq!(session.receive(None), Unknown(7));
        let arrivals = [7, 7, 8, 7, 10, 9].map(|number| session.receive(Some(number)));
        let offer = session.offer;
        assert_eq!(arrivals, [First, Repeated, Next, Unknown(offer), Unknown(offer), Next]);
    }

    #[test]
    fn a_change_is_awaited_until_it_is_acknowledged_or_its_node_is_silent() {
        let (updates, node) = (Updates::default(), Id::from(1));
        let has = |node| updates.reach(node, updates.mark()).now_or_never().is_some();
        updates.set_nodes(&[node]);
        assert!(!has(None));
        updates.begin(node, Vec::new);
        updates.send(None, &Change::Nothing);
        for is_last in [false, true] {
            updates.acknowledge(node, 1);
            assert_eq!(has(None), is_last);
        }
        let large = Change::Scripts { flushes: 0, script: Some(vec![0; 1 << 20].into()) };
        (0..64).for_each(|_| updates.send(None, &large));
        assert!(updates.next(node).is_none() && !has(None));
        updates.give_up(node);
        assert!(has(None) && !has(Some(node)));
    }
}
