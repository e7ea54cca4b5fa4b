//! The background tasks that keep a ring's replica and its failure detector up to date.

pub(super) mod catch_up;
pub(super) mod detector;
pub(super) mod rewrites;
