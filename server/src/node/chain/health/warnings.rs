//! Logs a chain's warnings: too few copies, no majority of coordinators, stalled writes, and
//! timeouts that are too short.

use crate::node::chain::ChainProtocol;
use crate::node::chain::observe::SLOW_DISK;
use crate::node::context::Context;
use crate::node::protocol::Role;
use crate::status::NodeHealth;
use chainring_model::chain::View;
use stateright::actor::Id;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior, interval};

/// Interval between checks. It matches the node's other periodic tasks, so they share one wakeup.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Time without a lease before a member warns. It is longer than any view change.
const LEASELESS: Duration = Duration::from_secs(5);

/// Minimum time between two warnings about a missing lease.
const REPEAT_INTERVAL: Duration = Duration::from_secs(60);

/// Number of new false suspicions that triggers a warning.
const FALSE_SUSPICIONS: u64 = 3;

/// Number of consecutive checks with pending writes and no commit that triggers a warning.
const STALLED_CHECKS: u32 = 4;

/// State kept between checks, so that warnings are not repeated.
#[derive(Default)]
struct Warnings {
    leaseless: Option<Instant>,
    lease_warned_at: Option<Instant>,
    degraded_epoch: Option<u64>,
    wrong: u64,
    /// The commit index, and the number of consecutive checks that found writes pending at it.
    waiting: (u64, u32),
}

/// Runs the checks periodically until the node stops.
pub(crate) async fn run(node: &Context<ChainProtocol>) {
    let chain = node.node.chain;
    let copies = node.members.copies(chain);
    if copies == 1 {
        warn!(
            chain,
            "min-copies = 1: the chain may shrink to a single member, and acknowledged writes are \
             then on one disk"
        );
    }
    let mut ticks = interval(CHECK_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut warnings = Warnings::default();
    loop {
        ticks.tick().await;
        warnings.copies(node, copies);
        if node.activity.grace(&|_| true).is_some() {
            continue; // a long command holds up leases and commits
        }
        warnings.leases(node);
        // Coordinators also suspect live members when the chain is stalled, so suspicions during a
        // stall do not mean that the timeouts are too short.
        if !warnings.stalls(node) {
            warnings.suspicions(node);
        }
    }
}

impl Warnings {
    /// Warns if this member has had no read lease for `LEASELESS`, which means that it cannot reach
    /// a majority of the coordinators.
    fn leases(&mut self, node: &Context<ChainProtocol>) {
        let Some(actor) = node.registry.with_role(Role::Replica).next() else { return };
        let Some(view) = actor.view() else { return };
        let needs = view.chain.contains(&actor.config.id) && !view.coordinators.is_empty();
        if !needs || actor.status().lease {
            if self.lease_warned_at.take().is_some() && needs {
                info!("a majority of the chain's coordinators is reachable again");
            }
            self.leaseless = None;
            return;
        }
        let since = *self.leaseless.get_or_insert_with(Instant::now);
        let has_warned = self.lease_warned_at.is_some_and(|at| at.elapsed() < REPEAT_INTERVAL);
        if since.elapsed() < LEASELESS || has_warned {
            return;
        }
        self.lease_warned_at = Some(Instant::now());
        warn!(
            coordinators = coordinators(node, &view),
            "no majority of the chain's coordinators has answered for {} s: linearizable reads \
             are refused, and membership cannot change. Start those nodes, or repair the network. \
             If their disks are lost for good, run `chainring recover`",
            since.elapsed().as_secs()
        );
    }

    /// Warns once per epoch if the chain has fewer members than `min-copies`.
    fn copies(&mut self, node: &Context<ChainProtocol>, copies: usize) {
        let Some(actor) = node.registry.with_role(Role::Replica).next() else { return };
        let Some(view) = actor.view() else { return };
        let degraded_epoch =
            (view.chain.len() < copies && !view.chain.is_empty()).then_some(view.epoch);
        if degraded_epoch.is_some() && degraded_epoch != self.degraded_epoch {
            let (members, epoch) = (view.chain.len(), view.epoch);
            if view.has_copies(copies) {
                warn!(
                    epoch,
                    members,
                    copies,
                    "running with fewer copies than min-copies, after a force-remove"
                );
            } else {
                warn!(
                    epoch,
                    members, copies, "fewer copies than min-copies: writes wait for another member"
                );
            }
        }
        self.degraded_epoch = degraded_epoch;
    }

    /// Returns whether writes are pending with no commit since the last check. Warns if the stall
    /// persists.
    fn stalls(&mut self, node: &Context<ChainProtocol>) -> bool {
        let Some(actor) = node.registry.with_role(Role::Replica).next() else { return false };
        let is_member = actor.view().is_some_and(|view| view.chain.contains(&actor.config.id));
        let status = actor.status();
        let (committed, received) = (status.committed, status.received);
        let waits = is_member && received > committed && committed == self.waiting.0;
        self.waiting = (committed, if waits { self.waiting.1.saturating_add(1) } else { 0 });
        if self.waiting.1 == STALLED_CHECKS {
            warn!(committed, received, "writes are stalled: the chain commits nothing");
        }
        waits
    }

    /// Warns if this node's coordinator keeps suspecting live members, which means that its
    /// timeouts are too short for the machines.
    fn suspicions(&mut self, node: &Context<ChainProtocol>) {
        let Some(actor) = node.coordinator() else { return };
        let (wrong, doubt) = {
            let status = actor.status();
            (status.wrong, status.doubt)
        };
        if wrong >= self.wrong + FALSE_SUSPICIONS {
            self.wrong = wrong;
            let suspect = node.with_roster(|cluster| cluster.timeouts.views().suspect.start);
            warn!(
                wrong,
                "this coordinator has repeatedly suspected live members, and now waits {} times \
                 as long: `suspect = {}` in [timeouts] is too short for these machines, or a \
                 node is missing from another node's cluster file",
                1_u32 << doubt.min(16),
                suspect.as_millis()
            );
        }
    }
}

/// Adds a warning to `health` if the node's slow disk keeps it out of its chain.
pub(crate) fn health(node: &Context<ChainProtocol>, health: &mut NodeHealth) {
    if node.registry.with_role(Role::Replica).any(|it| it.status().has_slow_disk) {
        health.warnings.push(format!("it {SLOW_DISK}"));
    }
}

/// Formats a view's coordinators as `node 1, node 2`.
fn coordinators(node: &Context<ChainProtocol>, view: &View) -> String {
    let node_of = |id: &Id| {
        node.with_roster(|cluster| {
            let node = cluster.node_of_coordinator(*id);
            node.map_or("?".to_string(), |node| format!("node {}", node.id))
        })
    };
    view.coordinators.iter().map(node_of).collect::<Vec<_>>().join(", ")
}
