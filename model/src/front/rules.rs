//! The rules of connection handling that a mutant can disable.

pub use crate::compat::rules::front::Rule;
pub use crate::rule::Rules;
