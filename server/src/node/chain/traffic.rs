//! The chain's implementation of `Traffic`: finds values in messages and rows, builds liveness
//! probes, and decides which messages to delay or drop.

use super::ChainProtocol;
use super::machine::table;
use super::observe::Snapshot;
use crate::config::NodeConfig;
use crate::node::protocol::{Needs, StoreOf, Traffic, Write};
use crate::node::rivals::SharedTurns;
use chainring_commands::{first_rows, long_string_len, trial_read};
use chainring_model::busy::Heard;
use chainring_model::chain::{self, ActorState, Reads, Report, gateway, replica};
use chainring_model::coordinator::{self, msg::Ask, msg::Install};
use chainring_model::internal::BusyPolicy;
use chainring_model::internal::Rules;
use chainring_model::internal::{ChainShaper, Received};
use chainring_model::kv::{Key, OpId, Table, Value};
use chainring_runtime::driver::RequestId;
use chainring_runtime::transport::Purpose;
use stateright::actor::Id;
use std::ops::Range;
use std::time::Duration;

/// Number of bytes in flight at which the head stops delaying writes to group them. At this size,
/// disk syncs and datagrams are already used efficiently.
const PACED_BYTES: usize = 32 << 10;

/// Maximum time by which busy messages postpone the retry of a large request. A head with a full
/// window drops requests, and may stay busy with other clients' writes.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The same for each byte and link, if the retry would cross the network: a second for 8 MB.
const RETRY_DELAY_PER_BYTE: Duration = Duration::from_nanos(125);

/// The most bytes of a run for which rows are read ahead.
const PREFETCHED_BYTES: usize = 512 << 10;

impl Traffic for ChainProtocol {
    type Shaper<R: Received<chain::Message> + Send> = ChainShaper<R>;

    const MOVES_OLD_VALUE: bool = false;
    const SERVES_BY_QUORUM: bool = false;

    fn shaper<R: Received<chain::Message> + Send>(_: &SharedTurns) -> ChainShaper<R> {
        ChainShaper::new(Rules::default())
    }

    fn values(msg: &chain::Message, mut each: impl FnMut(&[u8], usize)) {
        let mut rows = |rows: &[(chain::Key, chain::Row)]| {
            for (key, bytes) in rows.iter().filter_map(|(key, row)| Self::value(key, row)) {
                each(key, bytes);
            }
        };
        match msg {
            chain::Message::Rows(copied) => rows(&copied.rows),
            chain::Message::Changes(missed) => {
                missed.changes.iter().for_each(|change| rows(change))
            }
            // The sizes of a batch's values are recorded later, when the batch commits.
            _ => {}
        }
    }

    fn written_values(msg: &chain::Message, each: &mut dyn FnMut(&Value)) {
        match msg {
            chain::Message::Request(request) | chain::Message::Relay(request) => {
                request.op.batch().into_iter().flat_map(|batch| &batch.runs).for_each(each);
            }
            chain::Message::Update(update) => {
                let writes = update.entry.op.effects().into_iter().flat_map(|it| &it.writes);
                writes.filter_map(|(_, value)| value.as_ref()).for_each(each);
            }
            _ => {}
        }
    }

    fn purpose(msg: &chain::Message) -> Purpose {
        match msg {
            chain::Message::Request(_) | chain::Message::Relay(_) => Purpose::Request,
            chain::Message::Fetch(_) | chain::Message::Caught(_) => Purpose::PageRequest,
            chain::Message::Rows(_) | chain::Message::Changes(_) => Purpose::Page,
            chain::Message::Update(_) => Purpose::Log,
            chain::Message::Views(_)
            | chain::Message::Ping(_)
            | chain::Message::Pong(_)
            | chain::Message::JoinIfNeeded(_) => Purpose::Urgent,
            _ => Purpose::Other,
        }
    }

    fn replica_store(state: &Self::State) -> Option<&StoreOf<Self>> {
        let ActorState::Replica(replica) = state else { return None };
        Some(&replica.store)
    }

    fn release_stored(state: &mut Self::State) {
        if let ActorState::Replica(replica) = state {
            replica.store.release_stored();
        }
    }

    /// Picks a replica's note to itself that an entry is synced. Without it nothing commits,
    /// wherever the replica is in the chain, and yet it answers its neighbours.
    fn write(msg: &chain::Message) -> Option<Write> {
        matches!(msg, chain::Message::Synced(_)).then_some(Write {
            rows: 1,
            bytes: 0,
            may_be_lost: false,
        })
    }

    fn needs(msg: &chain::Message) -> Option<Needs<Self>> {
        let chain::Message::Request(request) = msg else { return None };
        let (batch, bytes) = (request.op.batch()?, request.op.bytes());
        let (mut keys, mut runs) = (Vec::new(), Vec::new());
        let mut add = |of, key: &[u8]| keys.push(chain::Key::Data(Key::of(table(of), key.into())));
        for run in batch.runs.iter().filter(|run| run.len() <= PREFETCHED_BYTES) {
            if first_rows(run, &mut add) {
                runs.push(run.clone());
            }
        }
        let has_trial = !runs.is_empty();
        let trial = move |store: &StoreOf<Self>| {
            let (store, view) = (store.clone(), chain::View::new(0, Vec::new()));
            let rows = Snapshot { store, committed: 0, last: 0, keys: 0, view };
            runs.iter().for_each(|run| trial_read(run, &rows));
        };
        Some(Needs { keys, trial: has_trial.then(|| Box::new(trial) as _), bytes })
    }

    fn value<'a>(key: &'a chain::Key, row: &chain::Row) -> Option<(&'a [u8], usize)> {
        let (chain::Key::Data(key), chain::Row::Data { value, .. }) = (key, row) else {
            return None;
        };
        match (key.table(), &key[..]) {
            (Table::Plain, name) => Some((name, value.len())),
            (Table::Keys, [_db, name @ ..]) => Some((name, long_string_len(value)?)),
            _ => None,
        }
    }

    /// Builds a view request for the node's coordinator. It uses epoch 0 to force a reply, because
    /// a coordinator sends its view to any sender with an older epoch.
    fn probe(node: &NodeConfig, _: u64) -> Option<(Id, chain::Message)> {
        let ask = coordinator::Msg::Ask(Ask { epoch: 0 });
        Some((node.coordinator_actor(), chain::Message::Views(ask)))
    }

    fn may_take_long(state: &Self::State, msg: &chain::Message) -> bool {
        matches!(state, ActorState::Replica(_)) && !matches!(msg, chain::Message::Views(_))
    }

    fn postpone(
        policy: &BusyPolicy,
        heard: &Heard,
        state: &Self::State,
        timer: Self::Timer,
        set: Range<Duration>,
    ) -> Option<Duration> {
        let bound = match (state, timer) {
            (
                ActorState::Gateway(gateway::State { view, lanes, .. }),
                chain::Timer::Retry(lane),
            ) => {
                let bytes = lanes.get(&lane)?.pending.as_ref()?.1.bytes();
                let links = if view.head() == Some(policy.own) { 0 } else { view.chain.len() };
                let transfers = RETRY_DELAY_PER_BYTE * bytes as u32 * links as u32;
                MAX_RETRY_DELAY + transfers.min(policy.bound)
            }
            _ => policy.bound,
        };
        BusyPolicy { bound, ..*policy }.postpone_chain_timer(heard, state, timer, set)
    }

    fn request(msg: &chain::Message) -> Option<RequestId> {
        let (chain::Message::Request(request) | chain::Message::Relay(request)) = msg else {
            return None;
        };
        let OpId { gateway, incarnation, lane, seq } = request.id;
        Some((gateway, u64::from(incarnation) << 32 | u64::from(lane), seq))
    }

    fn is_heartbeat(msg: &chain::Message) -> bool {
        use coordinator::Msg::{Heartbeat, Report as Reported};
        matches!(
            msg,
            chain::Message::Views(Heartbeat(_) | Reported(Report::Join))
                | chain::Message::JoinIfNeeded(_)
        )
    }

    fn asks_for_lease(msg: &chain::Message) -> bool {
        matches!(msg, chain::Message::Views(coordinator::Msg::Heartbeat(_)))
    }

    /// Picks a view that the actor already has. Several coordinators send each view, and repeat it
    /// for each heartbeat of an earlier epoch.
    fn is_needless_barrier(state: &Self::State, msg: &chain::Message) -> bool {
        matches!(msg, chain::Message::Views(coordinator::Msg::Install(Install { view }))
            if state.view().is_some_and(|own| view.epoch <= own.epoch))
    }

    /// Returns whether `later` supersedes a learner's `earlier` state transfer request. A learner
    /// retries every 50 ms, and a busy tail may take longer than that to answer each request.
    ///
    /// A view supersedes an older one too. Each install waits for the disk, so a node with a slow
    /// one would otherwise fall further behind with each view.
    fn repeats(earlier: &chain::Message, later: &chain::Message) -> bool {
        use chain::Message::{Caught, Fetch, Views};
        match (earlier, later) {
            (Views(coordinator::Msg::Install(old)), Views(coordinator::Msg::Install(new))) => {
                old.view.epoch <= new.view.epoch
            }
            (Fetch(old), Fetch(new)) => old.since == new.since && old.after <= new.after,
            (Caught(old), Caught(new)) => {
                old.since == new.since && old.upto <= new.upto && old.done <= new.done
            }
            _ => false,
        }
    }

    fn defers(msg: &chain::Message) -> bool {
        matches!(msg, chain::Message::Request(it) if it.op.is_read() && it.reads != Reads::Eventual)
    }

    /// Returns false just after a view change, while a member has no lease or a new tail is unsure
    /// of the commit index. The replica would ignore a read, and the gateway retries only after 200
    /// ms.
    fn is_ready(id: Id, state: &Self::State) -> bool {
        let ActorState::Replica(replica) = state else { return true };
        let replica::State { view, lease, committed, doubt, .. } = replica;
        let lacks_lease = !lease.is_live() && !view.coordinators.is_empty();
        let doubts = committed < doubt && view.tail() == Some(id);
        !(lacks_lease && view.chain.contains(&id) || doubts)
    }

    /// Returns the number of clients that wait for a write batch (one per element of `runs`). The
    /// head delays writes so that its successors receive them in a few large groups. Once as many
    /// clients' writes are queued as are in flight, few other clients are left to wait for.
    fn work(msg: &chain::Message) -> usize {
        let chain::Message::Request(request) = msg else { return 0 };
        request.op.batch().filter(|batch| !batch.is_read).map_or(0, |batch| batch.runs.len())
    }

    fn under_way(id: Id, state: &Self::State) -> usize {
        let ActorState::Replica(replica::State { view, window, .. }) = state else { return 0 };
        if view.head() != Some(id) || window.bytes() >= PACED_BYTES {
            return 0;
        }
        window.iter().filter_map(|(_, entry)| entry.op.effects()).map(|it| it.replies.len()).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring_model::chain::msg::{Caught, Fetch};

    #[test]
    fn a_view_replaces_no_newer_one() {
        let install = |epoch| {
            let view = chain::View::new(epoch, Vec::new());
            chain::Message::Views(coordinator::Msg::Install(Install { view }))
        };
        let replaces = [4, 5, 6].map(|epoch| ChainProtocol::repeats(&install(5), &install(epoch)));
        assert_eq!(replaces, [false, true, true]);
    }

    #[test]
    fn only_a_request_of_the_same_transfer_that_is_as_far_replaces_another() {
        let caught = |since, upto, done| chain::Message::Caught(Caught { since, upto, done });
        let fetch = |since, after| chain::Message::Fetch(Fetch { since, after });
        let key = || Some(chain::Key::Data("k".into()));
        for (earlier, later) in [
            (caught(3, 7, true), caught(3, 8, true)),
            (caught(3, 7, false), caught(3, 7, true)),
            (fetch(3, None), fetch(3, key())),
        ] {
            assert!(ChainProtocol::repeats(&earlier, &earlier));
            assert!(ChainProtocol::repeats(&earlier, &later));
            assert!(!ChainProtocol::repeats(&later, &earlier));
            assert!(!ChainProtocol::repeats(&earlier, &caught(4, 9, true)));
            assert!(!ChainProtocol::repeats(&earlier, &fetch(4, key())));
        }
    }
}
