//! What a node of a chain reports about itself.

pub(super) mod import;
pub(super) mod ready;
pub(super) mod status;
pub(super) mod warnings;
