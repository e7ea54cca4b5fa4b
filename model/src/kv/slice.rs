//! Values that are a part of another value, and share its memory.
//!
//! A slice compares, hashes and serializes like a copy of its bytes.

use super::Value;
use super::batch::{Payload, Slice};
use std::ops::Range;

impl Value {
    /// Returns a part of the bytes without a copy. It keeps the whole value in memory. The range
    /// must be within the value.
    #[doc(hidden)]
    pub fn slice(&self, Range { start, end }: Range<usize>) -> Self {
        Value::holding(Payload::Slice(Slice { whole: self.clone(), start, end }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::{Key, Op, is_storable};
    use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

    #[test]
    fn a_slice_differs_from_a_copy_only_in_its_address() {
        let (whole, copy) = (Value::from("abcde"), Value::from("bc"));
        let slice = whole.slice(1..3);
        assert_eq!(slice.as_ptr_range(), whole[1..3].as_ptr_range());
        assert_eq!(slice, copy);
        assert_ne!(slice, whole.slice(1..4));
        assert!(Value::from("bb") < slice && slice < Value::from("bd"));
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        assert_eq!(hasher.hash_one(&slice), hasher.hash_one(&copy));
        assert_eq!(format!("{slice:?}"), r#""bc""#);
        assert!(is_storable(&Key::from("k"), Some(&slice)) && Op::Put(slice.clone()).is_plain());
        assert_eq!(&*slice.into_shared(), b"bc");
    }
}
