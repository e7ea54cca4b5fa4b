//! Lists in store format 5.

pub(super) mod long;
pub(super) mod unpacked;
