//! External inputs: values that a handler reads from outside the event it handles, such as the
//! timestamp for a batch of commands.
//!
//! A trace records the inputs just before their step, and a replay feeds them to the handler in the
//! same order.

use crate::codec;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::cell::RefCell;
use std::collections::VecDeque;

thread_local! {
    /// The encoded inputs of the step that this thread runs or replays.
    pub(super) static INPUTS: RefCell<VecDeque<Vec<u8>>> = const { RefCell::new(VecDeque::new()) };
}

/// Records an external value that the running handler has read, for use in a replay. Call this only
/// if the step is traced, since only a [`Tracer`](super::Tracer) drains the recorded values.
pub fn record_input(input: &impl Serialize) {
    INPUTS.with_borrow_mut(|inputs| inputs.extend(codec::encode(input).ok()));
}

/// Returns the next recorded external input of the step that is being replayed, if it has one.
pub fn replayed_input<T: DeserializeOwned>() -> Option<T> {
    codec::decode(&INPUTS.with_borrow_mut(VecDeque::pop_front)?).ok()
}
