//! What other crates of this workspace need of this one. Any release may change it.

pub use crate::picture::depict::is_definite;
pub use crate::refinement::chain::map_call as map_chain;
pub use crate::refinement::moves::{CheckedMoves, MoveCheck};
pub use crate::refinement::ring::calls::map_call as map_ring;

/// The catalogue of all models, with their mutants.
pub mod catalogue {
    pub use crate::models::*;
    pub use crate::runs::listed::{Mutant, mutants};
}
