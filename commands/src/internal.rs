//! What only Chainring's other crates need. Any release may change or remove it.

pub mod cold;
pub mod entry_rows;

/// Copies the functions and `notify-keyspace-events` from chain 0 to another chain.
pub mod shared {
    pub use crate::shared::{Content, Copier, Inventory, Patch, Request, Response};
}

/// Chooses the steps of `chains move` and `chains remove`.
pub mod task {
    pub use crate::move_task::*;
}

pub use crate::answer::refusal;
pub use crate::entry::execute_limited;
pub use crate::import_state::plan::position::{imported_offset, loading_place};
pub use crate::move_limits::MoveLimits;
pub use crate::moves::outrun::next_mover_step;
pub use crate::run::chain_of;
