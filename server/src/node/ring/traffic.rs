//! The ring's implementation of `Traffic`: finds values in messages and rows, and builds liveness
//! probes.

use super::RingProtocol;
use crate::config::NodeConfig;
use crate::node::protocol::{Needs, StoreOf, Traffic, Write};
use chainring_model::busy::{Heard, Policy};
use chainring_model::extension::{Extension, Packet};
use chainring_model::kv;
use chainring_model::ring::encoding::Message;
use chainring_model::ring::{self, RingState};
use chainring_model::shaping::RingShaping;
use chainring_runtime::transport::Purpose;
use stateright::actor::Id;
use std::ops::Range;
use std::time::Duration;

/// The length of a value that costs little to send again.
const SHORT_BYTES: usize = 64 << 10;

impl Traffic for RingProtocol {
    type Shaping = RingShaping;

    const MOVES_OLD_VALUE: bool = true;
    const SERVES_BY_QUORUM: bool = true;

    fn values(msg: &Self::Msg, mut each: impl FnMut(&[u8], usize)) {
        let Some(msg) = msg.released() else { return };
        let copies = match msg {
            ring::Msg::Accept(accept) => return each(&accept.key, length(&accept.content)),
            ring::Msg::Rows(fetched) => &fetched.rows,
            ring::Msg::Copies(repaired) => &repaired.rows,
            _ => return,
        };
        for copy in copies {
            each(&copy.key, length(&copy.content));
        }
    }

    fn purpose(msg: &Self::Msg) -> Purpose {
        let Some(msg) = msg.released() else { return Purpose::Other };
        match msg {
            ring::Msg::Read(_) | ring::Msg::Prepare(_) => Purpose::Request,
            ring::Msg::Fetch(_) | ring::Msg::Want(_) => Purpose::PageRequest,
            ring::Msg::Rows(_) | ring::Msg::Copies(_) => Purpose::Page,
            ring::Msg::Views(_) | ring::Msg::Members(_) => Purpose::Urgent,
            _ => Purpose::Other,
        }
    }

    fn replica_store(state: &Self::State) -> Option<&StoreOf<Self>> {
        let RingState::Node(node) = state else { return None };
        Some(&node.store)
    }

    fn release_stored(state: &mut Self::State) {
        if let RingState::Node(node) = state {
            node.store.release_stored();
        }
    }

    fn write(_: Id, _: Id, msg: &Self::Msg) -> Option<Write> {
        let bytes = match msg.released()? {
            ring::Msg::Prepare(_) => 0,
            ring::Msg::Accept(accept) => length(&accept.content),
            _ => return None,
        };
        Some(Write { bytes, may_be_lost: bytes <= SHORT_BYTES })
    }

    fn needs(msg: &Self::Msg) -> Option<Needs<Self>> {
        let row = |key: &kv::Key| ring::Key::Register(ring::place::position(key), key.clone());
        if let Packet::Extension(Extension::ReadKeys(read)) = msg {
            let keys = read.keys.iter().map(|(key, _)| key);
            let bytes = keys.clone().map(|key| key.len()).sum();
            return Some(Needs { keys: keys.map(row).collect(), trial: None, bytes });
        }
        let (key, bytes) = match msg.released()? {
            ring::Msg::Read(read) => (&read.key, 0),
            ring::Msg::Prepare(prepare) => (&prepare.key, 0),
            ring::Msg::Accept(accept) => (&accept.key, length(&accept.content)),
            _ => return None,
        };
        Some(Needs { keys: vec![row(key)], trial: None, bytes: bytes + key.len() })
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
        let (RingState::Gateway(_), Some(msg)) = (state, msg.released()) else { return false };
        match msg {
            ring::Msg::Invoke(invoke) => !invoke.op.is_read(),
            msg => matches!(msg, ring::Msg::Vote(_) | ring::Msg::Promise(_)),
        }
    }

    fn postpone(
        policy: &Policy,
        heard: &Heard,
        _: &Self::State,
        timer: Self::Timer,
        set: Range<Duration>,
    ) -> Option<Duration> {
        policy.postpone_in_ring(heard, timer, set)
    }

    /// Pings the replica instead of asking for its view, which may be large in a ring.
    fn probe(node: &NodeConfig, epoch: u64) -> Option<(Id, Self::Msg)> {
        Some((node.replica(), Packet::Released(Message::Ping { epoch }.encode())))
    }
}

fn length(content: &ring::Content) -> usize {
    content.value.as_ref().map_or(0, |value| value.len())
}
