//! Changes a chain's members at an operator's request, or because the node stops.

pub(super) mod handover;
pub(super) mod leave;
pub(super) mod reform;
