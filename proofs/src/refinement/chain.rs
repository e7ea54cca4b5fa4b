//! Maps the handler calls of a chain's actors to the steps of [`chainring_spec::chain`].
//!
//! - `fields` reads the specification's fields from a replica's memory or disk.
//! - `numbering` builds the small state in which the steps run.
//! - `replica` chooses the steps, and says what each message stands for.
//! - `entries` checks what a head appends and what a commit stores, with the rows of `overlay`.
//! - `answers` checks the replies to reads and writes.
//! - `views` checks each view where a coordinator first proposes it.
//!
//! The specification has no gateways or clients, so their calls are not checked.

mod answers;
mod entries;
mod fields;
mod numbering;
mod overlay;
mod replica;
mod views;

use super::{Call, Event, Exemption, Steps, Verdict};
use chainring_model::Mechanisms;
use chainring_model::chain::encoding::{Message, route};
use chainring_model::chain::{ChainActor, ChainState, Key, Msg, Row};
use chainring_model::machine::{Machine, Rows};
use chainring_model::release::Release;
use chainring_model::store::Store;
use fields::Fields;
use stateright::actor::Id;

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

/// Reads a row of a store.
type Stored<'a> = &'a dyn Fn(&Key) -> Option<Row>;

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
    early: Vec<(Id, &'a Msg)>,
    /// The messages that wait for the sync.
    late: Vec<(Id, &'a Msg)>,
    has_lease: bool,
    /// The committed rows after the call.
    rows: &'a dyn Rows,
    /// The store after the call.
    store: Stored<'a>,
    old_store: Stored<'a>,
    /// The distinct stores that the call saves, in order, and then `store`.
    new_stores: &'a [Stored<'a>],
    machine: &'a dyn Machine,
}

/// Checks a call of any actor of a chain. `machine` is the one that executes its batches.
pub fn map<S: Store<Key, Row>, M: Mechanisms>(
    call: &Call<'_, ChainActor<S, M>>,
    machine: &dyn Machine,
    steps: &mut Steps,
) -> Verdict {
    super::coordinators::map_chain(call, steps)?;
    let steps = steps.of("chain");
    let (id, actor) = (call.id, call.actor);
    let on_disk = |store: &S| Fields::on_disk(id, &|key| store.get(key));
    let received = if let Event::Deliver(src, msg) = call.event { Some((src, msg)) } else { None };
    let (before, old_store, after) = match (&call.event, call.before, call.after) {
        (Event::Start(store), _, ChainState::Replica(after)) => {
            (store.and_then(on_disk), *store, after)
        }
        (Event::Start(_), _, ChainState::Coordinator(_)) => return Ok(()),
        (Event::Start(_), ..) => return steps.skip(),
        (_, ChainState::Replica(before), ChainState::Replica(after)) => {
            (Some(Fields::of(before)), Some(&before.store), after)
        }
        (_, ChainState::Coordinator(before), ChainState::Coordinator(after)) => {
            let before = views::Known::of(before, received.map(|(_, msg)| msg));
            let after = views::Known::of(after, call.sent().map(|(_, msg)| msg));
            return views::check(&before, &after, steps);
        }
        (_, _, ChainState::Stopped) => {
            return steps.need("a stopped actor does nothing", call.out.is_empty());
        }
        _ => return steps.skip(),
    };
    let incomplete = || steps.broken("the store lacks its view or its commit index".into());
    let before = before.ok_or_else(incomplete)?;
    let is_start = matches!(call.event, Event::Start(_));
    let (early, late) = call.sent().partition(|(dst, msg)| actor.leaves_at_once(id, *dst, msg));
    let mut stores: Vec<_> = call.saves().chain([&after.store]).collect();
    stores.dedup();
    let stores: Vec<_> = stores.into_iter().map(|store| |key: &Key| store.get(key)).collect();
    let new_stores: Vec<_> = stores.iter().map(|store| store as Stored<'_>).collect();
    let call = ReplicaCall {
        id,
        is_start,
        received: received
            .map(|(src, msg)| Message::decode(msg.clone(), route(src, id, &before.view))),
        before,
        after: Fields::of(after),
        saved: call.saved().map(|store| on_disk(store).ok_or_else(incomplete)).transpose()?,
        is_barrier: is_start && actor.starts_durably()
            || received.is_some_and(|(_, msg)| actor.is_barrier(msg)),
        early,
        late,
        // Without coordinators no view can remove a member.
        has_lease: after.lease.is_live() || after.view.coordinators.is_empty(),
        rows: after,
        store: &|key| after.store.get(key),
        old_store: &|key| old_store?.get(key),
        new_stores: &new_stores,
        machine,
    };
    replica::check(&call, steps)
}
