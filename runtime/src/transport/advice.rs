//! What to do about an address that cannot be bound.

use std::io::{self, ErrorKind};

/// Returns advice for an operator on how to fix a `bind` error. Returns `None` if there is no
/// general advice, as for an address that is already in use.
pub fn bind_advice(error: &io::Error) -> Option<&'static str> {
    match error.kind() {
        ErrorKind::AddrNotAvailable => Some(
            "No interface of this machine has that address. Give one that it has (behind NAT, not \
             the public one), or start again when the interface is up",
        ),
        ErrorKind::PermissionDenied => {
            Some("Use a port from 1024 on, or give the program CAP_NET_BIND_SERVICE")
        }
        _ => None,
    }
}
