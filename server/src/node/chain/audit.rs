//! Runs the [auditor](chainring_model::chain::audit), which compares this replica's data with the
//! other members'. Each round checks one key range, at most once per second. Rows are read from a
//! snapshot on a separate thread.
//!
//! A range has at most 4,096 keys or 1 MiB, and rounds are one to ten seconds apart. With
//! `retain-bytes = 0`, two members compare only when they have committed the same writes.

mod digests;
mod lineage;

use crate::node::chain::ChainProtocol;
use crate::node::chain::observe::Snapshot;
use crate::node::context::{AuditLink, Context};
use crate::node::observe::ActorStatus;
use crate::node::protocol::Role;
use crate::status::DATA_DIFFERS;
use crate::status::{NodeHealth, me};
use crate::tasks::spawn_blocking;
use chainring_model::chain::audit::{self, Auditor, AuditorState, Finding};
use chainring_model::chain::{Key, Message, View};
use chainring_model::extension::{Extension, Packet};
use chainring_model::witness;
use chainring_runtime::driver::Outbox;
use digests::{BUCKETS, Range};
use lineage::Lineage;
use rustix::time::{ClockId, clock_gettime};
use stateright::actor::{Actor, Id, Out};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

/// Minimum duration of an audit round.
const ROUND: Duration = Duration::from_secs(1);

/// How often a replica that is behind a question looks whether it has caught up.
const CATCH_UP_POLL: Duration = Duration::from_millis(10);

/// An audit round lasts at least this multiple of the CPU time spent reading its key range, up to
/// [`MAX_ROUND`]. Reading a range costs most under heavy writes, which is when clients need the CPU
/// most.
const CPU_TIME_FACTOR: u32 = 2000;
const MAX_ROUND: Duration = Duration::from_secs(10);

/// Number of audit rounds in which replicas must agree on a key range to clear an earlier mismatch.
/// One round is not enough, because a concurrent write can exclude the differing hash bucket from
/// the comparison.
const ROUNDS_TO_CLEAR: u8 = 5;

/// How many rounds wait for a member to announce its lineage, which an earlier release never does.
const ROUNDS_TO_WAIT: u8 = 3;

/// The packet type of a node's rollback detector, whose address also receives audit messages.
type NodePacket = Packet<witness::Msg>;

struct Audit<'a> {
    node: &'a Context<ChainProtocol>,
    replica: &'a ActorStatus<ChainProtocol>,
    link: AuditLink<Message>,
    state: AuditorState,
    lineage: Lineage,
    /// The rounds that were put off in a row, because a member had not announced its lineage.
    put_off: u8,
    /// The key after which such a round would have begun.
    resumes_after: Option<Key>,
    /// The view and key range of the current round.
    round: Option<(View, Range)>,
    /// Number of further rounds in which replicas must agree on a key range that had a mismatch,
    /// before the audit moves to the next range.
    disputed: u8,
    /// The members that this node has sent digests to in this round: at least once (`[0]`), and
    /// twice (`[1]`).
    answered: [BTreeSet<Id>; 2],
}

/// Audits the replica and answers other members' digest requests, until the node stops.
pub(super) async fn run(
    node: &Context<ChainProtocol>,
    replica: &ActorStatus<ChainProtocol>,
    link: AuditLink<Message>,
) -> std::convert::Infallible {
    let mut audit = Audit {
        node,
        replica,
        link,
        state: AuditorState::default(),
        lineage: Lineage::open(node),
        put_off: 0,
        resumes_after: None,
        round: None,
        disputed: 0,
        answered: Default::default(),
    };
    let mut rounds = interval(ROUND);
    rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut next = Instant::now();
    loop {
        tokio::select! {
            _ = rounds.tick() => {
                audit.answered = Default::default();
                audit.lineage.update(node, replica).await;
                if Instant::now() >= next {
                    let took = audit.next_round().await.unwrap_or_default();
                    let length = MAX_ROUND.min(took * CPU_TIME_FACTOR);
                    next = Instant::now() + length.saturating_sub(ROUND);
                }
            }
            Some((src, msg)) = audit.link.heard.recv() => audit.receive(src, msg).await,
        }
    }
}

impl Audit<'_> {
    /// Ends the current round, and starts another if there are other members. Returns the CPU time
    /// spent reading the new range.
    async fn next_round(&mut self) -> Option<Duration> {
        let after = self.end_round().or(self.resumes_after.take());
        let snapshot = self.snapshot().await?;
        let own = self.replica.config.id;
        let others: Vec<_> = snapshot.view.chain.iter().copied().filter(|it| *it != own).collect();
        let (view, number) = (snapshot.view.clone(), getrandom::u64().ok()?);
        if others.is_empty() {
            return None;
        }
        let (copies, is_known) = self.lineage.copies(self.node, view.epoch, &others);
        self.put_off = if is_known { 0 } else { self.put_off.saturating_add(1) };
        if (1..=ROUNDS_TO_WAIT).contains(&self.put_off) {
            self.resumes_after = after;
            return None;
        }
        let read = move || {
            let began = cpu_time();
            let read = Range::next(&snapshot.store, number, snapshot.committed, after);
            (read, cpu_time().saturating_sub(began))
        };
        // A corrupt database page panics the reading thread. The store's own checks then stop the
        // node.
        let ((range, digests), took) = spawn_blocking(read).await.ok()?;
        for other in &others {
            let (epoch, Range { seed: round, committed, after, upto }) =
                (view.epoch, range.clone());
            self.send(*other, Extension::AuditQuestion { epoch, round, committed, after, upto });
        }
        self.deliver(own, audit::Msg::Round { number, others, digests });
        self.deliver(own, copies);
        self.round = Some((view, range));
        Some(took)
    }

    /// Publishes the round's result, and returns the key after which the next round starts.
    fn end_round(&mut self) -> Option<Key> {
        let (round, finding) = (self.round.take(), self.state.finding());
        let was_disputed = self.disputed > 0;
        self.disputed = match (&round, finding) {
            (None, _) => 0,
            (Some(_), Finding::Disputed | Finding::Outvoted) => ROUNDS_TO_CLEAR,
            (Some(_), Finding::Agreed) => self.disputed.saturating_sub(1),
            (Some(_), _) => self.disputed,
        };
        let is_disputed = self.disputed > 0;
        if is_disputed && !was_disputed {
            error!("{}", dispute());
        }
        self.replica.show_dispute(is_disputed);
        let (view, range) = round?;
        let ends = [range.after.is_none(), range.upto.is_none()];
        self.lineage.on_round(view.epoch, ends, &self.state);
        if is_disputed { range.after } else { range.upto }
    }

    async fn receive(&mut self, src: Id, msg: Extension) {
        debug!(from = usize::from(src), "a message of the audit");
        match msg {
            Extension::AuditQuestion { epoch, round: seed, committed, after, upto } => {
                self.answer(src, epoch, Range { seed, committed, after, upto }).await;
            }
            Extension::AuditAnswer { round: number, digests } if digests.len() == BUCKETS => {
                self.deliver(src, audit::Msg::Answer { number, digests });
                // A resync needs coordinators, because the replica must leave the chain and rejoin.
                let resyncs = |(view, _): &mut (View, Range)| {
                    self.state.finding() == Finding::Outvoted && !view.coordinators.is_empty()
                };
                if let Some((view, _)) = self.round.take_if(resyncs) {
                    let own = self.replica.config.id;
                    self.link.replica.try_deliver(own, Message::DataDiverged(view.epoch));
                }
            }
            _ => {} // the node's listener passes on only the audit's messages
        }
    }

    /// Sends the digests of `range` to `src`, at most twice per audit round. The requester's rounds
    /// are not aligned with this node's, so two of its requests can fall into one round.
    async fn answer(&mut self, src: Id, epoch: u64, range: Range) -> Option<()> {
        self.answered.iter_mut().find(|answered| !answered.contains(&src))?.insert(src);
        // The tail's question overtakes the acknowledgements of what the tail has committed.
        let (began, mut snapshot) = (Instant::now(), self.snapshot().await?);
        let is_behind = |it: &Snapshot| it.view.epoch == epoch && it.committed < range.committed;
        while is_behind(&snapshot) && began.elapsed() < ROUND / 2 {
            sleep(CATCH_UP_POLL).await;
            snapshot = self.snapshot().await?;
        }
        if snapshot.view.epoch != epoch || !snapshot.view.chain.contains(&src) {
            return None;
        }
        let round = range.seed;
        let read = move || range.digests(&snapshot.store, snapshot.committed);
        let digests = spawn_blocking(read).await.ok()??;
        self.send(src, Extension::AuditAnswer { round, digests });
        Some(())
    }

    /// Waits for a snapshot from the replica's next step. Times out in an idle chain without
    /// coordinators, whose replicas take no steps.
    async fn snapshot(&mut self) -> Option<Box<Snapshot>> {
        let monitor = self.replica.status().monitor;
        timeout(ROUND / 2, monitor.snapshot()).await.ok()?
    }

    fn deliver(&mut self, src: Id, msg: audit::Msg) {
        let mut state = Cow::Owned(std::mem::take(&mut self.state));
        Auditor::default().on_msg(self.replica.config.id, &mut state, src, msg, &mut Out::new());
        self.state = state.into_owned();
    }

    fn send(&self, member: Id, msg: Extension) {
        let Some(packet): Option<NodePacket> = msg.at_level(self.node.level.get().in_use) else {
            return;
        };
        let witness = self.node.with_roster(|cluster| {
            cluster.nodes.iter().find(|node| node.replica() == member).map(|node| node.witness())
        });
        if let Some((witness, transport)) = witness.zip(self.node.transport.get()) {
            let mut post = transport.post();
            post.send(self.replica.config.id, witness, packet);
            post.flush();
        }
    }
}

/// Returns the CPU time that this thread has used.
fn cpu_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}

fn dispute() -> String {
    format!(
        "its {DATA_DIFFERS} another member, and the chain cannot tell which is right, \
         or cannot repair it. Compare the nodes' answers with `read-policy eventual`; then \
         rewrite the keys that differ, or stop the wrong node and replace it (`{} join`)",
        me()
    )
}

/// Adds the audit's problems and warnings to `health`.
pub(super) fn health(node: &Context<ChainProtocol>, health: &mut NodeHealth) {
    let Some(replica) = node.registry.with_role(Role::Replica).next() else { return };
    let status = replica.status();
    if status.is_resyncing {
        let copies = node.members.copies(node.node.chain);
        let is_needed = |view: View| {
            view.chain.contains(&replica.config.id) && view.chain.len() <= view.enough(copies)
        };
        let next = if replica.view().is_some_and(is_needed) {
            let (me, id) = (me(), node.node.id);
            format!(
                "`min-copies` keeps it in the chain: `{me} force-remove {id}` lets it do a full \
                 resync"
            )
        } else {
            "It does a full resync by itself".to_string()
        };
        health.problems.push(format!(
            "its {DATA_DIFFERS} the other members, so its replica does not serve. {next}"
        ));
    } else if status.resyncs > 0 {
        health.warnings.push(
            "its data differed from that of the other members, and a full resync has replaced it: \
             check the memory and the disk of its machine"
                .to_string(),
        );
    }
    health.problems.extend(status.is_disputed.then(dispute));
}
