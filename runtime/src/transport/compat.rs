//! The transport of releases up to 0.1.9, with its own handshake, fragments and probes.
//!
//! It serves older peers, unencrypted clusters, paths below 1,200 bytes, and programs that do not
//! ask for QUIC. It has flow control, and no congestion control.
//!
//! While QUIC connects, or a node's loop is stalled, it carries the urgent messages, which hold no
//! user's data. Its handshake also tells the operator why a peer is refused.
//!
//! Small messages are not repeated. The transfer of a longer one is abandoned after 5 s without
//! progress (20 s above 8 MiB), or without becoming next in line. Messages of up to 64 KiB share
//! the window evenly with longer ones.

pub(super) mod fragmenter;
pub(super) mod path;
pub(super) mod probe;
pub(super) mod reassembly;
pub(super) mod session;
