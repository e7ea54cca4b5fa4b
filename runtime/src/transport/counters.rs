//! A transport's counters, which include every kind of loss.

use std::sync::atomic::{AtomicU64, Ordering};

macro_rules! counters {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// A snapshot of a transport's traffic and loss counters.
        #[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
        pub struct TransportCounters {
            $($(#[$doc])* pub $name: u64,)*
        }

        /// The live, atomic counters.
        #[derive(Default)]
        pub(super) struct AtomicCounters {
            $(pub $name: AtomicU64,)*
        }

        impl AtomicCounters {
            pub fn snapshot(&self) -> TransportCounters {
                TransportCounters {
                    $($name: self.$name.load(Ordering::Relaxed),)*
                }
            }
        }

        impl TransportCounters {
            /// Returns each counter's name and value.
            pub fn named(&self) -> impl Iterator<Item = (&'static str, u64)> {
                [$((stringify!($name), self.$name),)*].into_iter()
            }
        }
    };
}

counters! {
    /// Messages accepted for sending.
    messages_sent,
    /// Datagrams given to the operating system.
    datagrams_sent,
    /// Total bytes of the sent datagrams.
    bytes_sent,
    /// Datagrams that the operating system rejected, or that overflowed the send queue.
    send_failed,
    /// Datagrams dropped because the handshake with their peer was not complete.
    no_link,
    /// Messages for an `Id` that has no address.
    no_address,
    /// Messages that could not be encoded, or are larger than allowed.
    not_sendable,
    /// Messages too large for one datagram.
    large_sent,
    /// Fragments and QUIC packets sent, including retransmissions.
    fragments_sent,
    /// Fragments retransmitted, and QUIC packets lost.
    fragments_repeated,
    /// Fragmented messages abandoned because of a timeout or a full retransmission buffer.
    large_given_up,
    /// Datagrams received.
    datagrams_received,
    /// Total bytes of the received datagrams.
    bytes_received,
    /// Messages received and handed to a local actor or listener.
    messages_received,
    /// Messages reassembled from fragments.
    large_received,
    /// Datagrams rejected because they use a different protocol or wire version.
    foreign,
    /// Datagrams rejected because they carry a different cluster id.
    other_cluster,
    /// Datagrams with an unknown key, or without the required encryption.
    other_key,
    /// Datagrams that failed authentication: corrupted or forged.
    forged,
    /// Datagrams of an unknown session: from before either node restarted, or forged. Also each
    /// QUIC packet that is repeated, or fails authentication.
    of_no_link,
    /// Malformed datagrams and messages.
    damaged,
    /// Datagrams or messages whose source address differs from the claimed sender's entry in the
    /// address book.
    wrong_source,
    /// Messages for an `Id` that is not in this process.
    nobody_here,
    /// Duplicate fragments.
    fragments_useless,
    /// Fragments dropped because the reassembly buffer is full or their message is too large.
    fragments_refused,
    /// Fragmented messages whose reassembly timed out.
    large_incomplete,
    /// Failed receive calls on the socket.
    receive_failed,
}

pub(super) fn add(counter: &AtomicU64, more: u64) {
    counter.fetch_add(more, Ordering::Relaxed);
}
