//! What only the `chainring` program needs. Any release may change or remove it.

/// Returns the HTTP port of a node whose cluster file names none.
pub fn default_http_port(node: u32) -> u16 {
    crate::config::Http::default_port(node)
}

/// What a node logs and reports when its data differs from another member's.
pub const DATA_DIFFERS: &str = "data differs from that of";
