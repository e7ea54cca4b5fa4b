//! The parameters of endpoints and connections.
//!
//! A packet counts as lost when it is a quarter of a round trip late, however many have overtaken
//! it.

use std::sync::Arc;
use std::time::Duration;

use quinn_proto::{
    AckFrequencyConfig, ConnectionId, ConnectionIdGenerator, Endpoint, EndpointConfig,
    MtuDiscoveryConfig, ServerConfig, VarInt,
};

use super::congestion::Signals;
use super::mtu;
use super::queue::Stream;
use super::records::Budget;
use crate::codec;
use crate::transport::TransportConfig;
use crate::transport::wire::LARGEST_DATAGRAM;

/// The smallest datagrams with which QUIC works, in bytes.
pub const SMALLEST_PATH: usize = 1200;

/// A packet is acknowledged after this time, or with `ACK_EVERY - 1` others. By then a reply has
/// usually carried the acknowledgement. A lost packet that is the last one waits this much longer.
pub const ACK_DELAY: Duration = Duration::from_millis(10);
pub const ACK_EVERY: u32 = 4;

/// Bytes of urgent messages that may wait in either direction.
pub const DATAGRAM_BUFFER: usize = 256 << 10;

/// The first byte of each connection id. `CHRG`, which starts the earlier transport's datagrams,
/// would otherwise be a valid short header.
const MARK: u8 = b'Q';
const ID_LENGTH: usize = 6;

/// Returns whether a datagram starts with a long header of version 1, or with our short header.
pub fn is_quic(datagram: &[u8]) -> bool {
    matches!(datagram, [0xc0..=0xff, 0, 0, 0, 1, ..] | [0x40..0x80, MARK, ..])
}

/// The limits that a transport's connections share.
#[derive(Clone)]
pub struct Settings {
    pub cluster: u64,
    pub kept: usize,
    pub patience: Duration,
    pub budget: Arc<Budget>,
    pub mtu: u16,
    receive_window: u32,
}

impl Settings {
    pub fn of(config: &TransportConfig) -> Self {
        let TransportConfig { cluster, kept, patience, held, held_per_peer, .. } = *config;
        Settings {
            cluster,
            kept,
            // Idle connections are probed once a second.
            patience: patience.max(Duration::from_secs(2)),
            budget: Budget::new(config.largest.min(codec::MAX_BYTES), held, config.mtu),
            mtu: config.mtu.min(LARGEST_DATAGRAM) as u16,
            receive_window: held_per_peer.min(held / 2).clamp(64 << 10, 1 << 30) as u32,
        }
    }

    /// Returns the parameters of one connection, whose congestion controller has `signals`.
    pub fn connection(&self, signals: &Arc<Signals>) -> Arc<quinn_proto::TransportConfig> {
        let mut acks = AckFrequencyConfig::default();
        acks.ack_eliciting_threshold((ACK_EVERY - 1).into()).max_ack_delay(Some(ACK_DELAY));
        acks.reordering_threshold(VarInt::from_u32(1));
        let mut discovery = MtuDiscoveryConfig::default();
        discovery.upper_bound(self.mtu).black_hole_cooldown(mtu::COOLDOWN);
        let mut config = quinn_proto::TransportConfig::default();
        config
            .max_concurrent_bidi_streams(VarInt::from_u32(0))
            .max_concurrent_uni_streams(VarInt::from_u32(Stream::COUNT as u32))
            .max_idle_timeout(self.patience.try_into().ok())
            .receive_window(self.receive_window.into())
            .stream_receive_window((self.receive_window / 4 * 3).into())
            .send_window(u64::MAX) // the queues bound what is written
            .datagram_receive_buffer_size(Some(DATAGRAM_BUFFER))
            .datagram_send_buffer_size(DATAGRAM_BUFFER)
            // Only time shows a loss, as in RFC 8985: quinn cannot undo its reaction to reordering.
            .packet_threshold(u32::MAX)
            .time_threshold(1.25)
            .initial_rtt(Duration::from_millis(50))
            .ack_frequency_config(Some(acks))
            .mtu_discovery_config(Some(discovery))
            .congestion_controller_factory(Arc::clone(signals) as _);
        Arc::new(config)
    }
}

/// Creates an endpoint. `server` only opens first packets: each connection gets its own.
pub fn endpoint(server: ServerConfig) -> Endpoint {
    let mut config = EndpointConfig::default();
    config.cid_generator(|| Box::new(MarkedIds)).grease_quic_bit(false).supported_versions(vec![1]);
    config.max_udp_payload_size(LARGEST_DATAGRAM as u16).expect("QUIC allows any UDP payload");
    Endpoint::new(Arc::new(config), Some(Arc::new(server)), true, cfg!(test).then_some([1; 32]))
}

struct MarkedIds;

impl ConnectionIdGenerator for MarkedIds {
    fn generate_cid(&mut self) -> ConnectionId {
        let mut id = [MARK; ID_LENGTH];
        fastrand::fill(&mut id[1..]);
        ConnectionId::new(&id)
    }

    fn cid_len(&self) -> usize {
        ID_LENGTH
    }

    fn cid_lifetime(&self) -> Option<Duration> {
        None
    }
}
