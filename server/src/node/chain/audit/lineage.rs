//! Keeps the epochs by which the [auditor](chainring_model::chain::audit) tells a copy of another
//! member from an independent one. They are in a file, since a pass over a large store takes days.

use super::digests::BUCKETS;
use crate::node::chain::ChainProtocol;
use crate::node::context::{Context, Note, Notice};
use crate::node::observe::ActorStatus;
use chainring_model::chain::audit::{AuditorState, Finding, Msg};
use serde::{Deserialize, Serialize};
use stateright::actor::Id;

const FILE: &str = "audit.json";

/// A bucket that is being written is not compared, and each round draws the buckets anew. The
/// members count as agreed on all keys once a cold key has escaped every pass with less than this
/// probability. One pass suffices without writes.
const NEGLIGIBLE: f64 = 1e-6;

#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
struct Epochs {
    copied_in: u64,
    agreed_in: u64,
}

/// Where this node's replica has its data from.
pub(super) struct Lineage {
    note: Note,
    epochs: Option<Epochs>,
    /// The full copies since the node's start that `epochs` accounts for.
    copies: u64,
    passes: Passes,
}

/// The passes over all keys in one view.
#[derive(Debug, Default)]
struct Passes {
    epoch: u64,
    /// The largest share of buckets that a round of the current pass has not compared. `None` until
    /// a pass begins at the first key.
    skipped: Option<f64>,
    /// The product of those shares over the finished passes.
    escaped: f64,
}

impl Lineage {
    pub fn open(node: &Context<ChainProtocol>) -> Self {
        let (note, epochs) = Note::open(&node.dir, FILE);
        Lineage { note, epochs, copies: 0, passes: Passes::default() }
    }

    /// Notes a full copy, saves the epochs, and then announces them for the replica's view.
    pub async fn update(
        &mut self,
        node: &Context<ChainProtocol>,
        replica: &ActorStatus<ChainProtocol>,
    ) {
        // A copy that begins after this view was read makes its member part of a later one.
        let Some(epoch) = replica.with_view(|view| view.epoch) else { return };
        let copies = replica.status().began_anew;
        // Nothing is known of an added node whose file is missing, so it counts as a new copy.
        let unknown = Epochs { copied_in: if node.node.joins { epoch } else { 0 }, agreed_in: 0 };
        let epochs = self.epochs.get_or_insert(unknown);
        if std::mem::replace(&mut self.copies, copies) != copies {
            *epochs = Epochs { copied_in: epoch, agreed_in: epoch };
        }
        let is_original = epochs.copied_in == 0 && epochs.agreed_in == 0;
        if is_original || self.note.save(epochs).await {
            node.announce(Notice::CopiedIn, Some(epochs.copied_in));
            node.announce(Notice::CopiedAsOf, Some(epoch));
        }
    }

    /// Returns the message for the auditor, and whether all of the `others` have announced their
    /// epochs for this view. One that has not counts as a new copy.
    pub fn copies(&self, node: &Context<ChainProtocol>, epoch: u64, others: &[Id]) -> (Msg, bool) {
        let notices = node.notices();
        let copied_in = |member: Id| {
            let id = node.with_roster(|cluster| {
                cluster.nodes.iter().find(|node| node.replica() == member).map(|node| node.id)
            })?;
            let said = notices.get(&id).filter(|it| it.get(Notice::CopiedAsOf) == Some(epoch))?;
            said.get(Notice::CopiedIn)
        };
        let is_known = others.iter().all(|member| copied_in(*member).is_some());
        let all = others.iter().map(|member| (*member, copied_in(*member).unwrap_or(u64::MAX)));
        (Msg::copies(self.epochs.unwrap_or_default().agreed_in, all.collect()), is_known)
    }

    /// Takes the result of a round in `epoch`, whose range may have the first and the last key.
    pub fn on_round(&mut self, epoch: u64, ends: [bool; 2], auditor: &AuditorState) {
        let skipped = 1.0 - auditor.unanimous_buckets() as f64 / BUCKETS as f64;
        let differs = auditor.finding() >= Finding::Disputed;
        if self.passes.add(epoch, ends, (!differs).then_some(skipped))
            && let Some(epochs) = &mut self.epochs
        {
            epochs.agreed_in = epoch;
        }
    }
}

impl Passes {
    /// Adds a round that has `skipped` a share of its buckets, or has found a difference. Returns
    /// whether the members now count as agreed on all keys.
    fn add(&mut self, epoch: u64, [is_first, is_last]: [bool; 2], skipped: Option<f64>) -> bool {
        if epoch != self.epoch || skipped.is_none() {
            *self = Passes { epoch, skipped: None, escaped: 1.0 };
        }
        let before = if is_first { Some(0.0) } else { self.skipped };
        self.skipped = before.zip(skipped).map(|(before, now)| now.max(before));
        self.escaped *= self.skipped.take_if(|_| is_last).unwrap_or(1.0);
        self.escaped < NEGLIGIBLE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: [bool; 2] = [true, false];
    const LAST: [bool; 2] = [false, true];

    #[test]
    fn members_agree_after_a_whole_pass_in_one_view_without_a_difference() {
        let mut passes = Passes::default();
        assert!(!passes.add(3, LAST, Some(0.0)), "the pass has no beginning");
        assert!(!passes.add(3, FIRST, Some(0.0)));
        assert!(!passes.add(4, LAST, Some(0.0)), "the view has changed");
        assert!(!passes.add(4, FIRST, None));
        assert!(!passes.add(4, LAST, Some(0.0)), "a range differed");
        assert!(!passes.add(4, FIRST, Some(0.0)));
        assert!(passes.add(4, LAST, Some(0.0)));
    }

    #[test]
    fn writes_call_for_more_passes() {
        let mut passes = Passes::default();
        let mut pass = || {
            passes.add(3, FIRST, Some(0.02));
            passes.add(3, LAST, Some(0.0))
        };
        assert_eq!([pass(), pass(), pass(), pass()], [false, false, false, true]);
    }
}
