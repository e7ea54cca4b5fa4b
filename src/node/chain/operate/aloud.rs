//! What a node of a chain says aloud in its log: that there are few copies, that no coordinator
//! decides, that timeouts are too short. It tells, and changes nothing.

use crate::node::chain::ChainProtocol;
use crate::node::operate::Context;
use crate::node::protocol::Role;
use chainring_model::chain::View;
use stateright::actor::Id;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior, interval};

/// How often it looks: as often as all else that looks at something, so that a node wakes up for
/// all of it at once.
const LOOK: Duration = Duration::from_secs(1);

/// For how long a member is without a lease before that is said: longer than any change of a view
/// takes.
const LEASELESS: Duration = Duration::from_secs(5);

/// How long the same is not said again.
const AGAIN: Duration = Duration::from_secs(60);

/// How many false suspicions in a row are worth a word.
const WRONG: u64 = 3;

/// At how many looks in a row writes wait and none is committed before that is said.
const STALLED: u32 = 4;

/// What was said, and what was seen.
#[derive(Default)]
struct Notes {
    leaseless: Option<Instant>,
    said_leaseless: Option<Instant>,
    few: Option<u64>,
    wrong: u64,
    /// The committed index, and at how many looks in a row writes have waited behind it.
    waiting: (u64, u32),
}

/// Looks again and again; ends with the node.
pub(super) async fn tell(node: &Context<ChainProtocol>) {
    let chain = node.node.chain;
    let copies = node.with_roster(|cluster| cluster.copies(chain));
    if copies == 1 {
        tracing::warn!(
            chain,
            "min-copies = 1: the chain may shrink to a single member, and acknowledged writes are \
             then on one disk"
        );
    }
    let mut look = interval(LOOK);
    look.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut notes = Notes::default();
    loop {
        look.tick().await;
        notes.leases(node);
        notes.copies(node, copies);
        // Where a chain stands still, suspicions are a result of that.
        if !notes.stalls(node) {
            notes.suspicions(node);
        }
    }
}

impl Notes {
    /// A member that lives and has no lease for long hears no majority of the coordinators.
    fn leases(&mut self, node: &Context<ChainProtocol>) {
        let Some(actor) = node.board.with_role(Role::Replica).next() else { return };
        let Some(view) = actor.view() else { return };
        let needs = view.chain.contains(&actor.config.id) && !view.coordinators.is_empty();
        if !needs || actor.status().lease {
            if self.said_leaseless.take().is_some() && needs {
                tracing::info!("a majority of the chain's coordinators is reachable again");
            }
            self.leaseless = None;
            return;
        }
        let since = *self.leaseless.get_or_insert_with(Instant::now);
        let is_said = self.said_leaseless.is_some_and(|said| said.elapsed() < AGAIN);
        if since.elapsed() < LEASELESS || is_said {
            return;
        }
        self.said_leaseless = Some(Instant::now());
        tracing::warn!(
            coordinators = coordinators(node, &view),
            "no majority of the chain's coordinators has answered for {} s: linearizable reads \
             are refused, and membership cannot change. Start those nodes, or repair the network. \
             If their disks are lost for good, run `chainring recover`",
            since.elapsed().as_secs()
        );
    }

    /// A chain of fewer members than copies are to be kept takes no writes, or does by an
    /// operator's word.
    fn copies(&mut self, node: &Context<ChainProtocol>, copies: usize) {
        let Some(actor) = node.board.with_role(Role::Replica).next() else { return };
        let Some(view) = actor.view() else { return };
        let few = (view.chain.len() < copies && !view.chain.is_empty()).then_some(view.epoch);
        if few.is_some() && few != self.few {
            let (members, epoch) = (view.chain.len(), view.epoch);
            if view.has_copies(copies) {
                tracing::warn!(
                    epoch,
                    members,
                    copies,
                    "running with fewer copies than min-copies, after a force-remove"
                );
            } else {
                tracing::warn!(
                    epoch,
                    members,
                    copies,
                    "fewer copies than min-copies: writes wait for another member"
                );
            }
        }
        self.few = few;
    }

    /// Whether this member has had writes since the last look, and committed none.
    fn stalls(&mut self, node: &Context<ChainProtocol>) -> bool {
        let Some(actor) = node.board.with_role(Role::Replica).next() else { return false };
        let is_member = actor.view().is_some_and(|view| view.chain.contains(&actor.config.id));
        let status = actor.status();
        let (committed, received) = (status.committed, status.received);
        let waits = is_member && received > committed && committed == self.waiting.0;
        self.waiting = (committed, if waits { self.waiting.1.saturating_add(1) } else { 0 });
        if self.waiting.1 == STALLED {
            tracing::warn!(committed, received, "writes are stalled: the chain commits nothing");
        }
        waits
    }

    /// A coordinator whose suspicions are false again and again has timeouts that are too short for
    /// the machine.
    fn suspicions(&mut self, node: &Context<ChainProtocol>) {
        let Some(actor) = node.coordinator() else { return };
        let (wrong, doubt) = {
            let status = actor.status();
            (status.wrong, status.doubt)
        };
        if wrong >= self.wrong + WRONG {
            self.wrong = wrong;
            let suspect = node.with_roster(|cluster| cluster.timeouts.views().suspect.start);
            tracing::warn!(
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

/// The nodes of a view's coordinators, as people number them.
fn coordinators(node: &Context<ChainProtocol>, view: &View) -> String {
    let node_of = |id: &Id| {
        node.with_roster(|cluster| {
            let node = cluster.node_of_coordinator(*id);
            node.map_or("?".to_string(), |node| format!("node {}", node.id))
        })
    };
    view.coordinators.iter().map(node_of).collect::<Vec<_>>().join(", ")
}
