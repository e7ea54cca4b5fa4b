//! Lends the new form of a released state or message to code that takes references.

use crate::checker::intern::{Intern, Interned, QuickMap};
use std::cell::RefCell;

/// The value that each address had last, with its conversion.
pub(super) type Conversions<Old, New> = RefCell<QuickMap<usize, Interned<(Old, New)>>>;

/// Converts a value. Nearly all are interned, so their addresses find earlier conversions.
pub(super) fn converted<Old: Intern + Clone, New: Intern + From<Old>>(
    old: &Old,
    known: &Conversions<Old, New>,
) -> &'static New {
    let convert = || Interned::new((old.clone(), New::from(old.clone())));
    let mut known = known.borrow_mut();
    let pair = known.entry(std::ptr::from_ref(old).addr()).or_insert_with(convert);
    if pair.0 != *old {
        *pair = convert();
    }
    &Interned::get(*pair).1
}
