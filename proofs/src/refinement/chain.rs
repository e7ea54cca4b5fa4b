//! Maps the handler calls of a chain's actors to the steps of the specifications `chain`, `slots`
//! and `copy`.
//!
//! - `fields` reads the specification's fields from a replica's memory or from its `tables`.
//! - `numbering` builds the small state in which the steps run.
//! - `replica` chooses the steps, and says what each message stands for.
//! - `entries` checks what a head appends and what a commit stores, with the rows of `overlay`.
//! - `answers` checks the replies to reads and writes.
//! - `tail` and `learner` check the rows of a transfer, in the states that `copy` builds.
//! - `slots` runs the steps that admit a request, and that copy the deduplication table.
//! - `gateway` checks a gateway's requests and outcomes.
//! - `views` checks each view where a coordinator first proposes it.
//!
//! The calls of a model's scripted clients are not checked.

mod answers;
mod copy;
mod entries;
mod fields;
mod gateway;
mod learner;
mod numbering;
mod overlay;
mod replica;
mod slots;
mod tables;
mod tail;
mod views;

pub use crate::compat::chain_actors::map;

use super::{Broken, Call, Event, Exemption, Steps, Verdict};
use chainring_model::Mechanisms;
use chainring_model::chain::{Actor, ActorState, Key, Message, Row};
use chainring_model::internal::reads_ahead;
use chainring_model::kv::OpId;
use chainring_model::machine::{Machine, Rows};
use chainring_model::release::Release;
use chainring_model::store::Store;
use fields::Fields;
use stateright::actor::Id;
use tables::Tables;

/// The calls of a chain's actors that leave the specification on purpose.
pub const EXEMPTIONS: &[&Exemption] = &[&REBOOTSTRAP, &EVENTUAL_READ];

const REBOOTSTRAP: Exemption = Exemption {
    name: "re-bootstrap",
    reason: "An operator restarts a chain from older data, and accepts the loss of writes.",
};

const EVENTUAL_READ: Exemption = Exemption {
    name: "eventual read",
    reason: "The client has asked for a read that may be stale.",
};

/// A replica's handler call, without the type of its store.
struct ReplicaCall<'a> {
    id: Id,
    is_start: bool,
    received: Option<Message>,
    /// The fields in memory, or on the disk at a start.
    before: Fields,
    after: Fields,
    /// The fields in the store that the call has saved.
    saved: Option<Fields>,
    /// Whether the save is synced before any message leaves, and before the next call.
    is_barrier: bool,
    /// The messages that leave at once, with their receivers.
    early: Vec<(Id, &'a Message)>,
    /// The messages that wait for the sync.
    late: Vec<(Id, &'a Message)>,
    has_lease: bool,
    /// Whether a page may have been read before the replica asked for it.
    reads_ahead: bool,
    /// Whether the replica counts as whole after the call.
    is_whole: bool,
    /// Whether `store` is the last one that was saved.
    has_saved_all: bool,
    /// The committed rows after the call.
    rows: &'a dyn Rows,
    /// The store after the call.
    store: &'a dyn Tables,
    old_store: &'a dyn Tables,
    /// The distinct stores that the call saves, in order, and then `store`.
    new_stores: Vec<&'a dyn Tables>,
    machine: Option<&'a dyn Machine>,
}

impl ReplicaCall<'_> {
    fn sent(&self) -> impl Iterator<Item = &Message> {
        self.early.iter().chain(&self.late).map(|(_, msg)| *msg)
    }

    /// Returns the machine, for a call that has executed a batch.
    fn machine(&self, steps: &Steps) -> Result<&dyn Machine, Broken> {
        self.machine.ok_or_else(|| steps.broken("a replica without a machine runs a batch".into()))
    }

    /// Returns the request of the entry that the store has at an index.
    fn request_at(&self, index: u64) -> Option<OpId> {
        Some(self.store.row(&Key::Log(index))?.touched()?.0)
    }
}

/// Checks a call of any actor of a chain. `machine` is the one that its replicas have.
pub fn map_call<S: Store<Key, Row>, M: Mechanisms>(
    call: &Call<'_, Actor<S, M>>,
    machine: Option<&dyn Machine>,
    steps: &mut Steps,
) -> Verdict {
    super::coordinators::map_chain_call(call, steps)?;
    let steps = steps.of("chain");
    let (id, actor) = (call.id, call.actor);
    let incomplete =
        |steps: &Steps| steps.broken("the store lacks its view or commit index".into());
    let on_disk =
        |store: &S, steps: &Steps| Fields::on_disk(id, store).ok_or_else(|| incomplete(steps));
    let received = if let Event::Deliver(_, msg) = call.event { Some(msg) } else { None };
    let (before, old_store, after) = match (&call.event, call.before, call.after) {
        (Event::Start(store), _, ActorState::Replica(after)) => {
            let store = store.ok_or_else(|| incomplete(steps))?;
            (on_disk(store, steps)?, store, after)
        }
        (Event::Start(_), _, ActorState::Gateway(after)) => {
            return gateway::check(call, None, after, steps);
        }
        (Event::Start(_), _, ActorState::Coordinator(_, _)) => return Ok(()),
        (_, ActorState::Replica(before), ActorState::Replica(after)) => {
            (Fields::of(before), &before.store, after)
        }
        (_, ActorState::Gateway(before), ActorState::Gateway(after)) => {
            return gateway::check(call, Some(before), after, steps);
        }
        (_, ActorState::Coordinator(before, _), ActorState::Coordinator(after, _)) => {
            let before = views::Known::of(before, received);
            let after = views::Known::of(after, call.sent().map(|(_, msg)| msg));
            return views::check(&before, &after, steps);
        }
        (_, _, ActorState::Stopped) => {
            return steps.need("a stopped actor does nothing", call.out.is_empty());
        }
        _ => return steps.skip(),
    };
    let is_start = matches!(call.event, Event::Start(_));
    let (early, late) = call.sent().partition(|(dst, msg)| actor.leaves_at_once(id, *dst, msg));
    let mut stores: Vec<_> = call.saves().chain([&after.store]).collect();
    stores.dedup();
    let call = ReplicaCall {
        id,
        is_start,
        received: received.map(|msg| msg.clone().heard_by(id, &before.view)),
        before,
        after: Fields::of(after),
        saved: call.saved().map(|store| on_disk(store, steps)).transpose()?,
        is_barrier: is_start && actor.starts_durably()
            || received.is_some_and(|msg| actor.is_barrier(msg)),
        early,
        late,
        // Without coordinators no view can remove a member.
        has_lease: after.lease.is_live() || after.view.coordinators.is_empty(),
        reads_ahead: matches!(actor, Actor::Replica(it) if reads_ahead(it)),
        is_whole: after.is_whole(),
        has_saved_all: *call.saved().unwrap_or(old_store) == after.store,
        rows: after,
        store: &after.store,
        old_store,
        new_stores: stores.into_iter().map(|store| store as &dyn Tables).collect(),
        machine,
    };
    replica::check(&call, steps)
}
