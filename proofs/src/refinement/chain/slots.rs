//! Runs a replica's steps of the specification `slots`, which describes one request slot.

use super::ReplicaCall;
use super::copy::Progress;
use crate::refinement::{Broken, Ranks, Steps, Verdict};
use chainring_model::chain::{Entry, Key, Row};
use chainring_model::kv::OpId;
use chainring_spec::logic::Scope;
use chainring_spec::slots::{Index, Node, Request, State};

const NODE: Node = Node(0);

/// A request's incarnation and sequence number. `None` stands for zero.
pub(super) type Number = Option<(u32, u64)>;

pub(super) fn number(id: &OpId) -> Number {
    Some((id.incarnation, id.seq))
}

/// Returns the request that a row of the deduplication table names.
pub(super) fn recorded(row: Option<&Row>) -> Number {
    let Row::Lane { incarnation, seq, .. } = row? else { return None };
    Some((*incarnation, *seq))
}

/// Returns the key of the row that records the last request of an operation's slot.
pub(super) fn slot(id: &OpId) -> Key {
    Key::Lane(id.gateway, id.lane)
}

/// Builds the state of a replica that has this `row`. Also returns the elements for the row, and
/// for further indexes and requests.
fn load<const N: usize, const M: usize>(
    progress: &Progress,
    row: Number,
    indexes: [u64; N],
    requests: [Number; M],
) -> (State, [Index; N], [Request; M]) {
    let of_indexes = Ranks::with_gaps(indexes.into_iter().chain([progress.committed]));
    let of_requests = Ranks::new(requests.into_iter().chain([None, row]));
    let scope = Scope::default().with::<Index>(of_indexes.size());
    let mut state = State::new(scope.with::<Request>(of_requests.size()));
    state.committed[NODE] = of_indexes.of(&progress.committed);
    state.row[NODE] = of_requests.of(&row);
    state.copying[NODE] = progress.cursor.is_some();
    (state, indexes.map(|it| of_indexes.of(&it)), requests.map(|it| of_requests.of(&it)))
}

/// Admits the request that the call has received and appended, behind the `earlier` entries.
pub(super) fn admit(
    call: &ReplicaCall<'_>,
    (index, id): (u64, &OpId),
    earlier: &[(u64, Entry)],
    steps: &mut Steps,
) -> Verdict {
    let newest = earlier.iter().rfind(|(_, entry)| slot(&entry.id) == slot(id));
    let (newest, logged) = newest.map_or((0, None), |(at, entry)| (*at, number(&entry.id)));
    let row = recorded(call.store.row(&slot(id)).as_ref());
    let (mut state, [index, newest], [request, logged]) =
        load(&Progress::of(&call.after, call.store), row, [index, newest], [number(id), logged]);
    (state.history[newest], state.history[index]) = (logged, request);
    state.requested[request] = true;
    steps.of("slots").take("admit", state.admit(NODE, index, newest))
}

/// Sends the page that covers a slot. Returns whether the page may have `sent` at the index `at`.
pub(super) fn send_page(
    (progress, row): (&Progress, Number),
    (at, sent): (u64, Number),
    steps: &mut Steps,
) -> Result<bool, Broken> {
    let (mut state, [at], [sent]) = load(progress, row, [at], [sent]);
    steps.of("slots").take_once("send_page", state.send_page(NODE))?;
    Ok(state.page[(at, sent)])
}

/// Sends the change of the entry of a request, with or without the slot's `row`.
pub(super) fn send_change(
    (progress, row): (&Progress, Number),
    (index, id): (u64, &OpId),
    omits: bool,
    steps: &mut Steps,
) -> Verdict {
    let (mut state, [index], [request]) = load(progress, row, [index], [number(id)]);
    state.history[index] = request;
    steps.of("slots").take_once("send_change", state.send_change(NODE, index, omits))
}

/// Takes the row in a page that was read at the index `at`. Returns whether it replaces `row`.
pub(super) fn take_page(
    (progress, row): (&Progress, Number),
    (at, sent): (u64, Number),
    steps: &mut Steps,
) -> Result<bool, Broken> {
    let (mut state, [at], [sent, kept]) = load(progress, row, [at], [sent, row]);
    state.page[(at, sent)] = true;
    steps.of("slots").take_once("take_page", state.take_page(NODE, at, sent))?;
    Ok(state.row[NODE] != kept)
}

/// Takes the row in the change of the entry at `index`. Returns whether it replaces `row`.
pub(super) fn take_change(
    (progress, row): (&Progress, Number),
    (index, sent): (u64, Number),
    steps: &mut Steps,
) -> Result<bool, Broken> {
    let (mut state, [index], [sent, kept]) = load(progress, row, [index], [sent, row]);
    state.change[(index, sent)] = true;
    steps.of("slots").take_once("take_change", state.take_change(NODE, index, sent))?;
    Ok(state.row[NODE] != kept)
}
