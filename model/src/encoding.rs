//! The parts that the [chain's](crate::chain::encoding) and the [ring's](crate::ring::encoding)
//! encodings share.
//!
//! The released enums cannot grow, so earlier releases gave some of their values a second meaning.
//! Those values are on disks and on the wire, and only the `encoding` modules know them. Add no
//! more: a new message gets a variant and a number of its own, as in `ring/wire.rs`.

use std::fmt::{Debug, Formatter};

/// A flag in the epoch of a `Reform` report that turns the report into a request to change the set
/// of coordinators.
pub(crate) const CHANGE_COORDINATORS: u64 = 1 << 63;

/// The kind of receiver of a message. Some encoded messages mean different things to different
/// receivers.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Route {
    /// The sender itself.
    ToSelf,
    /// The head of a chain, which is not the sender.
    ToHead,
    /// A client in the sender's process.
    ToClient,
    /// Any other actor.
    ToPeer,
}

/// Formats a value like `{:?}`, but decodes enum variants that were reused for a second meaning.
///
/// Plain `{:?}` still prints the released variant names, because users' schedule files refer to
/// them. Decoding is requested with the format flag `-`, which derived `Debug` implementations pass
/// on and otherwise ignore.
pub fn print_decoded(value: &dyn Debug) -> String {
    format!("{value:-?}")
}

/// Tells a `Debug` implementation whether [`print_decoded`] has called it.
pub(crate) fn prints_decoded(f: &Formatter<'_>) -> bool {
    f.sign_minus()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::{Batch, Op};

    #[test]
    fn a_nested_batch_is_printed_as_a_put_only_in_its_released_form() {
        let ops = [Op::of_batch(Batch::reading(vec![])), Op::Increment(-1), Op::Put("a".into())];
        let batch = "Batch { is_read: true, runs: [], shared: [] }";
        let rest = r#"Increment(-1), Put("a")"#;
        assert_eq!(print_decoded(&ops), format!("[{batch}, {rest}]"));
        assert_eq!(format!("{ops:?}"), format!("[Put(Batch({batch})), {rest}]"));
    }
}
