//! Shares subscriptions, scripts and cursors with the other nodes, and answers their requests.
//!
//! A command that makes a change can wait until its update is acknowledged. A
//! command that misses a script or a cursor first [catches up](Executor::catch_up).

use super::Executor;
use crate::mutex::lock;
use crate::resp::Position;
use crate::resp::backend::Failure;
use crate::resp::peers::calls::{FEW_TRIES, Network, PAUSE, Packet, Request, Response, TRIES};
use crate::resp::peers::scripts::Scripts;
use crate::resp::peers::updates::{Arrival, Change};
use crate::tasks::SpawnBoxed;
use chainring_commands::limits::ENTRY_BYTES;
use chainring_model::kv::{Key, Value};
use chainring_runtime::codec::decode_message;
use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};
use stateright::actor::Id;
use std::collections::{BTreeMap, HashSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};

/// The interval between empty updates, which find silent nodes, for every ten nodes.
const HEARTBEAT: Duration = Duration::from_millis(500);

/// The longest that a head delays messages after its start, to learn the others' subscribers.
const START: Duration = Duration::from_millis(800);

/// The most requests that are answered at once. Further ones are dropped, and come again.
const REQUESTS: usize = 4096;

/// The number of responses to `Kill` that are remembered, so that each request kills once.
const KILLS: usize = 256;

impl Executor {
    /// Starts the tasks that talk to the other nodes, whose messages arrive in `inbox`.
    pub(crate) fn connect(
        &self,
        network: Arc<dyn Network>,
        inbox: mpsc::Receiver<(Id, Value)>,
        tasks: &mut JoinSet<()>,
    ) {
        _ = self.0.calls.network.set(network);
        self.updates().set_nodes(&self.0.calls.others(None));
        tasks.spawn_boxed(self.clone().serve(inbox));
        tasks.spawn_boxed(self.clone().update_all());
        tasks.spawn_boxed(self.clone().tell_wake_ups());
        for chain in 0..self.events().chains_in_use() {
            tasks.spawn_boxed(self.clone().follow_chain(chain));
        }
        let this = self.clone();
        tasks.spawn_boxed(async move {
            _ = timeout(START, this.catch_up(&|| false)).await;
            this.events().subscribers.start_counting();
        });
    }

    /// Waits for the changes of each node that answers, or until `is_enough`.
    pub(in crate::resp) async fn catch_up(&self, is_enough: &(dyn Fn() -> bool + Sync)) {
        let ask = |node| self.0.calls.call(node, Request::CatchUp, TRIES);
        let mut asked = FuturesUnordered::from_iter(self.updates().live().into_iter().map(ask));
        while !is_enough() && asked.next().await.is_some() {}
    }

    /// Replaces [missing](Scripts::missing) scripts with other nodes' copies, or else drops them.
    /// Fails if they make a run too large, whose commands have `bytes`.
    pub(super) async fn find_scripts(
        &self,
        scripts: &mut Vec<Value>,
        bytes: usize,
    ) -> Result<(), Failure> {
        let find = |script: &Value| match Scripts::is_missing(script) {
            true => self.scripts().get(Scripts::sha(script)),
            false => Some(script.clone()),
        };
        self.catch_up(&|| scripts.iter().all(|script| find(script).is_some())).await;
        let mut seen = HashSet::new();
        let distinct = scripts.iter().filter_map(|it| Some((Scripts::sha(it), find(it)?)));
        *scripts = distinct.filter(|it| seen.insert(it.0)).map(|it| it.1).collect();
        let bytes = bytes + scripts.iter().map(|script| script.len()).sum::<usize>();
        // A run of several commands may exceed a low limit for one.
        let limit = self.limits().command_bytes.max(ENTRY_BYTES);
        if bytes <= limit { Ok(()) } else { Err(Failure::TooLarge) }
    }

    /// Ends the slow scripts of all nodes that answer, and returns whether there were any.
    pub(in crate::resp) async fn kill_scripts(&self) -> bool {
        let (calls, was_busy) = (&self.0.calls, self.node().kill_scripts());
        let ask = |node| calls.call(node, Request::Kill, FEW_TRIES);
        let others = join_all(calls.others(None).into_iter().map(ask)).await;
        was_busy || others.iter().any(|it| matches!(it, Some(Response::Killed { was_busy: true })))
    }

    /// Tells the other nodes that a scan has gone on. The message leaves before the client's reply,
    /// so the cursor outlives this node although no page waits for an acknowledgement.
    pub(in crate::resp) fn share_cursor(&self, used: u64, next: Option<(u64, &Position)>) {
        let change = cursor_change(used, next);
        self.updates().queue(None, &change);
        if next.is_some() {
            self.0.calls.send(&self.updates().live(), &Packet::Early(change));
        }
    }

    /// Runs one [`update`](Self::update) for each other node.
    async fn update_all(self) {
        let (mut tasks, mut running) = (JoinSet::new(), BTreeMap::<Id, AbortHandle>::new());
        loop {
            let nodes = self.0.calls.others(None);
            running.iter().filter(|it| !nodes.contains(it.0)).for_each(|it| it.1.abort());
            running.retain(|node, _| nodes.contains(node));
            while tasks.try_join_next().is_some() {}
            self.updates().set_nodes(&nodes);
            let senders = Vec::from_iter(lock(&self.0.sessions).keys().copied());
            senders.into_iter().filter(|it| !nodes.contains(it)).for_each(|it| self.forget(it));
            let heartbeat = HEARTBEAT * nodes.len().div_ceil(10) as u32;
            for node in nodes {
                let start = || tasks.spawn_boxed(self.clone().update(node, heartbeat));
                running.entry(node).or_insert_with(start);
            }
            sleep(2 * PAUSE).await;
        }
    }

    /// Sends this node's changes to another, and forgets that node's subscribers if it is silent.
    async fn update(self, node: Id, heartbeat: Duration) {
        let (updates, mut next) = (self.updates(), 0_u64);
        loop {
            let queued = async {
                loop {
                    let queued = updates.queued.notified();
                    match updates.next(node) {
                        Some(changes) if changes.is_empty() => queued.await,
                        changes => return changes,
                    }
                }
            };
            let changes = timeout(heartbeat, queued).await.unwrap_or_else(|_| updates.next(node));
            let (number, changes) = (changes.as_ref().map(|_| next), changes.unwrap_or_default());
            let count = changes.len();
            match self.0.calls.call(node, Request::Update { number, changes }, TRIES).await {
                Some(Response::Done) => {
                    next = next.wrapping_add(1);
                    updates.acknowledge(node, count);
                }
                Some(Response::BeginAt(first)) => {
                    next = first;
                    updates.begin(node, || self.shared_state());
                }
                _ => {
                    self.forget(node);
                    updates.give_up(node);
                }
            }
        }
    }

    fn forget(&self, node: Id) {
        lock(&self.0.sessions).remove(&node);
        self.events().subscribers.forget(node);
    }

    /// Returns the changes that a session begins with.
    fn shared_state(&self) -> Vec<Change> {
        let mut changes = self.events().subscribers.as_changes();
        changes.extend(self.scripts().as_changes());
        changes.extend(lock(self.cursors()).unused().map(|next| cursor_change(0, Some(next))));
        changes
    }

    /// Handles the messages of the other nodes.
    async fn serve(self, mut inbox: mpsc::Receiver<(Id, Value)>) {
        let (this, calls, kills) = (&self, &self.0.calls, &Default::default());
        let (mut answering, mut tickets) = (FuturesUnordered::new(), HashSet::new());
        loop {
            let (src, message) = tokio::select! {
                biased;
                Some(ticket) = answering.next() => {
                    tickets.remove(&ticket);
                    continue;
                }
                Some(arrived) = inbox.recv() => arrived,
                else => return,
            };
            match decode_message(&message).map(|(packet, _)| packet) {
                Ok(Packet::Early(change)) => self.apply(src, change),
                Ok(Packet::Written(rows)) => {
                    self.events()
                        .waiters
                        .wake(rows.iter().map(|(row, is_there)| (&row[..], *is_there)));
                }
                Ok(Packet::Response(ticket, response)) => calls.finish(ticket, response),
                // Requests that wait must not keep out the updates that they wait for.
                Ok(Packet::Request(ticket, request))
                    if (tickets.len() < REQUESTS || matches!(request, Request::Update { .. }))
                        && tickets.insert((src, ticket)) =>
                {
                    answering.push(async move {
                        let answer = this.answer((src, ticket), request, kills);
                        if let Ok(Some(response)) = timeout(PAUSE * TRIES, answer).await {
                            calls.send(&[src], &Packet::Response(ticket, response));
                        }
                        (src, ticket)
                    });
                }
                _ => {}
            }
        }
    }

    async fn answer(
        &self,
        (src, ticket): (Id, u64),
        request: Request,
        kills: &std::sync::Mutex<VecDeque<(u64, bool)>>,
    ) -> Option<Response> {
        match request {
            Request::Kill => {
                let mut kills = lock(kills);
                let known = kills.iter().find(|(known, _)| *known == ticket);
                let was_busy = known.map_or_else(|| self.node().kill_scripts(), |it| it.1);
                kills.push_front((ticket, was_busy));
                kills.truncate(KILLS);
                Some(Response::Killed { was_busy })
            }
            Request::Update { number, changes } => Some(self.receive(src, number, changes)),
            Request::CatchUp => {
                self.updates().live().contains(&src).then_some(())?;
                self.updates().send(Some(src), &Change::Nothing);
                self.updates().reach(Some(src), self.updates().mark()).await;
                Some(Response::Done)
            }
            Request::Changes(after) => self.read_changes(after).await,
            Request::Watch(rows) => Some(self.watch_for(src, &rows)),
            Request::End => self.end_of_messages().await,
            Request::Read(from) => self.read_messages(from).await,
        }
    }

    fn receive(&self, src: Id, number: Option<u64>, changes: Vec<Change>) -> Response {
        let arrival = lock(&self.0.sessions).entry(src).or_default().receive(number);
        match arrival {
            Arrival::First => self.events().subscribers.forget(src),
            Arrival::Next => {}
            Arrival::Repeated => return Response::Done,
            Arrival::Unknown(first) => {
                // The sender may have restarted, and then it needs this node's state too.
                self.updates().send(Some(src), &Change::Nothing);
                return Response::BeginAt(first);
            }
        }
        changes.into_iter().for_each(|change| self.apply(src, change));
        Response::Done
    }

    fn apply(&self, src: Id, change: Change) {
        match change {
            Change::Nothing => {}
            Change::Subscribers { topic, name, count } => {
                self.events().subscribers.set_count(src, topic, &name, count as usize);
            }
            Change::Scripts { flushes, script } => self.scripts().merge(flushes, script),
            Change::Cursor { used, next } => {
                let mut cursors = lock(self.cursors());
                cursors.note_use(used);
                if let Some((cursor, part, after)) =
                    next.filter(|it| it.1 < self.events().chains_in_use())
                {
                    let after = after.map(|key| Key::from(&key[..]));
                    cursors.insert(cursor, Position { part, after });
                }
            }
        }
    }
}

fn cursor_change(used: u64, next: Option<(u64, &Position)>) -> Change {
    let next = next.map(|(cursor, at)| (cursor, at.part, at.after.as_deref().map(Value::from)));
    Change::Cursor { used, next }
}
