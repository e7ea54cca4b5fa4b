//! Sorted set commands.

use crate::spec::Spec;

pub(crate) static COMMANDS: &[Spec] = &[];
