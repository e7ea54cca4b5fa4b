//! Pins the bytes of the signals that nodes send through the log.

use super::Signal;
use crate::golden::{Lines, variants};
use chainring_runtime::codec::encode;
use serde::Serialize;

fn bytes(sample: &impl Serialize) -> Vec<u8> {
    encode(sample).expect("samples are short")
}

#[test]
fn bytes_are_what_they_were() {
    let mut lines = Lines::default();
    variants! { lines.add(bytes), Signal as "Signal",
        Question: Of::Question { number: 300, is_sharded: true, channels: vec![b"news".into()] };
        Counts: Of::Counts { number: 300, counts: vec![5, 70_000] };
    }
    lines.assert_pinned("signals");
}
