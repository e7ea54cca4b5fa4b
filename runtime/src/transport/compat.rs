//! The transport of releases up to 0.1.9, with its own handshake, fragments and probes.
//!
//! It serves older peers, unencrypted clusters, paths below 1,200 bytes, and programs that do not
//! ask for QUIC. It has flow control, and no congestion control.

pub(super) mod fragmenter;
pub(super) mod path;
pub(super) mod probe;
pub(super) mod reassembly;
pub(super) mod session;
