//! The ring's implementation of `Traffic`: finds values in messages and rows, and builds liveness
//! probes.

use super::RingProtocol;
use crate::config::NodeConfig;
use crate::node::protocol::{Needs, StoreOf, Traffic, Write};
use crate::node::rivals::SharedTurns;
use chainring_model::busy::Heard;
use chainring_model::internal::BusyPolicy;
use chainring_model::internal::{Received, RingShaper, promised_by_quorum};
use chainring_model::kv;
use chainring_model::kv::Value;
use chainring_model::ring::msg::Scan;
use chainring_model::ring::{self, ActorState, Message};
use chainring_runtime::transport::Purpose;
use stateright::actor::{Envelope, Id};
use std::ops::Range;
use std::time::Duration;

/// The length of a value that costs little to send again.
const SHORT_BYTES: usize = 64 << 10;

impl Traffic for RingProtocol {
    type Shaper<R: Received<Message> + Send> = RingShaper<R, SharedTurns>;

    const MOVES_OLD_VALUE: bool = true;
    const SERVES_BY_QUORUM: bool = true;

    fn shaper<R: Received<Message> + Send>(rivals: &SharedTurns) -> RingShaper<R, SharedTurns> {
        RingShaper::new(rivals.clone())
    }

    fn values(msg: &Self::Msg, mut each: impl FnMut(&[u8], usize)) {
        msg.proposals().iter().for_each(|accept| each(&accept.key, length(&accept.content)));
        let copies = match msg {
            Message::Rows(fetched) => &fetched.rows,
            Message::Copies(repaired) => &repaired.rows,
            _ => return,
        };
        for copy in copies {
            each(&copy.key, length(&copy.content));
        }
    }

    fn written_values(msg: &Self::Msg, each: &mut dyn FnMut(&Value)) {
        msg.proposals().iter().filter_map(|accept| accept.content.value.as_ref()).for_each(each);
    }

    fn purpose(msg: &Self::Msg) -> Purpose {
        match msg {
            Message::Read(_) | Message::Prepare(_) => Purpose::Request,
            Message::Fetch(_) | Message::Want(_) => Purpose::PageRequest,
            Message::Rows(_) | Message::Copies(_) => Purpose::Page,
            Message::Views(_) | Message::Members(_) => Purpose::Urgent,
            _ => Purpose::Other,
        }
    }

    fn replica_store(state: &Self::State) -> Option<&StoreOf<Self>> {
        let ActorState::Node(node) = state else { return None };
        Some(&node.store)
    }

    fn release_stored(state: &mut Self::State) {
        if let ActorState::Node(node) = state {
            node.store.release_stored();
        }
    }

    fn write(msg: &Self::Msg) -> Option<Write> {
        let (rows, bytes) = match msg {
            Message::Prepare(_) => (1, 0),
            Message::PrepareKeys(prepares) => {
                (1, prepares.iter().map(|it| size_of_val(it) + it.prepare.key.len()).sum())
            }
            _ => (msg.proposals().len(), value_bytes(msg)),
        };
        // The keys of a group are sent again one by one.
        let may_be_lost = msg.proposals().iter().all(|it| length(&it.content) <= SHORT_BYTES);
        (rows > 0).then_some(Write { rows, bytes, may_be_lost })
    }

    fn adds_share(state: &Self::State, sent: &Envelope<Box<Self::Msg>>) -> bool {
        let Message::Rows(page) = &*sent.msg else { return false };
        let ActorState::Node(node) = state else { return false };
        !node.view.old_replicas(page.span.upto).contains(&sent.dst)
    }

    fn needs(msg: &Self::Msg) -> Option<Needs<Self>> {
        let keys: Vec<&kv::Key> = match msg {
            Message::Read(read) => vec![&read.key],
            Message::Prepare(prepare) => vec![&prepare.key],
            Message::ReadKeys(read) => read.keys.iter().map(|(key, _)| key).collect(),
            Message::PrepareKeys(prepares) => prepares.iter().map(|it| &it.prepare.key).collect(),
            _ => msg.proposals().iter().map(|accept| &accept.key).collect(),
        };
        let bytes = value_bytes(msg) + keys.iter().map(|key| key.len()).sum::<usize>();
        let row = |key: &&kv::Key| ring::Key::Register(ring::place::position(key), (*key).clone());
        (!keys.is_empty()).then(|| Needs {
            keys: keys.iter().map(row).collect(),
            trial: None,
            bytes,
        })
    }

    fn value<'a>(key: &'a ring::Key, row: &ring::Row) -> Option<(&'a [u8], usize)> {
        match (key, row) {
            (ring::Key::Register(_, key), ring::Row::Register(register)) => {
                Some((key, length(&register.content)))
            }
            _ => None,
        }
    }

    /// Returns whether a message may give the gateway the value on which it executes commands.
    fn may_take_long(state: &Self::State, msg: &Self::Msg) -> bool {
        match msg {
            _ if !matches!(state, ActorState::Gateway(_)) => false,
            Message::Invoke(invoke) => !invoke.op.is_read(),
            Message::Vote(_) | Message::Promise(_) => true,
            Message::InvokeKeys(_) | Message::PromiseKeys(_) | Message::Votes(_) => true,
            _ => false,
        }
    }

    /// Returns whether a timer ends a wait for promises, after which the gateway executes commands.
    fn timer_may_take_long(state: &Self::State, timer: &ring::Timer) -> bool {
        matches!(state, ActorState::Gateway(state) if promised_by_quorum(state, *timer).is_some())
    }

    fn postpone(
        policy: &BusyPolicy,
        heard: &Heard,
        _: &Self::State,
        timer: Self::Timer,
        set: Range<Duration>,
    ) -> Option<Duration> {
        policy.postpone_in_ring(heard, timer, set)
    }

    /// Scans past the last key, so that the answer is short. A ring's view may be large.
    fn probe(node: &NodeConfig, epoch: u64) -> Option<(Id, Self::Msg)> {
        let after = Some((u64::MAX, kv::Key::from("")));
        Some((node.replica(), Message::Scan(Scan { epoch, ticket: u64::MAX, after, limit: 1 })))
    }
}

/// Returns the length of the values that a message proposes.
fn value_bytes(msg: &Message) -> usize {
    msg.proposals().iter().map(|accept| length(&accept.content)).sum()
}

fn length(content: &ring::Content) -> usize {
    content.value.as_ref().map_or(0, |value| value.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring_model::ring::group::KeyPrepare;
    use chainring_model::ring::msg::{Accept, Prepare};

    #[test]
    fn a_group_is_held_and_dropped_like_its_keys() {
        let id = kv::OpId { gateway: 9.into(), incarnation: 1, lane: 0, seq: 1 };
        let (key, ballot) = (kv::Key::from("k"), ring::Ballot::default());
        let write = |msg| {
            let write = RingProtocol::write(&msg);
            write.map(|it| (it.rows, it.bytes, it.may_be_lost))
        };
        let accept = |bytes| {
            let content =
                ring::Content { value: Some(vec![0; bytes].into()), ..Default::default() };
            Accept { id, key: key.clone(), ballot, content, rider: None }
        };
        assert_eq!(write(Message::AcceptKeys(vec![accept(1000); 100])), Some((100, 100_000, true)));
        assert_eq!(write(Message::AcceptKeys(vec![accept(100_000)])), Some((1, 100_000, false)));
        let prepare = KeyPrepare { prepare: Prepare { id, key, ballot }, known: None };
        let (bytes, group) = (size_of_val(&prepare) + 1, Message::PrepareKeys(vec![prepare; 3]));
        assert_eq!(write(group), Some((1, 3 * bytes, true)));
        assert_eq!(write(Message::Synced), None);
    }
}
