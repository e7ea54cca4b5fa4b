//! What other crates of this workspace need of this one. Any release may change it.

pub use crate::refinement::ring::calls::map_call as map_ring;
