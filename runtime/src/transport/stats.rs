//! What a transport has measured of the link to one peer.

use std::net::SocketAddr;
use std::time::Duration;

/// Measurements of the link to one peer.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct LinkStats {
    /// The peer's address.
    pub peer: SocketAddr,
    /// Whether messages travel over QUIC, which repairs loss and keeps their order.
    pub is_quic: bool,
    /// The smoothed round-trip time.
    pub round_trip: Duration,
    /// The share of recent packets to the peer that were lost, from 0 to 1. Only QUIC measures it.
    pub loss: Option<f64>,
    /// How long the oldest message has been waiting for the congestion window. It is zero if none
    /// waits, or if the peer acknowledges nothing.
    pub queue_delay: Duration,
}

/// Tells the operator that the longest datagram that `passes` to a peer has changed.
pub(super) fn log_path_mtu(peer: SocketAddr, passes: usize, mtu: usize) {
    if passes < mtu {
        tracing::warn!(
            %peer, passes, mtu,
            "the path MTU to this peer is smaller than `mtu`: sending shorter datagrams"
        );
    } else {
        tracing::info!(%peer, mtu, "datagrams of `mtu` bytes reach this peer again");
    }
}
