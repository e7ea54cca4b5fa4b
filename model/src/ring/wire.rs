//! The number, the feature level and the size bound of each of a ring's messages.
//!
//! A new message gets the next free number, and the level of the release that adds it. No number is
//! ever changed or used again. Messages that stay within a node have numbers too, for traces.
//! `ring/bounds.rs` checks the keys, ballots and pages inside a message.

use super::Message;
use super::group::MAX_KEYS;
use crate::wire::Number::{One, Two};

/// The feature level from which nodes send groups, and keep promises in memory.
pub const GROUPS: u32 = 3;

crate::wire::table! {
    Message {
        Opened = One(0), level 1;
        Invoke = One(1), level 1;
        Return = One(2), level 1;
        Read = One(3), level 1;
        Vote = One(4), level 1;
        Prepare = One(5), level 1;
        Promise = One(6), level 1;
        Accept = One(7), level 1;
        Accepted = One(8), level 1;
        Refuse = One(9), level 1;
        Sweep = One(10), level 1;
        Held = One(11), level 1;
        Fetch = One(12), level 1;
        Rows = One(13), level 1;
        Scan = One(14), level 1;
        Scanned = One(15), level 1;
        Belong = One(16), level 1;
        Views = One(17), level 1;
        Members = One(18), level 1;
        Compare = One(19), level 1;
        Compared = One(20), level 1;
        Want = One(21), level 1;
        Copies = One(22), level 1;
        Behind = One(23), level 1;
        Outbid = One(24), level 1;
        ReadKeys = Two(5), level GROUPS, at most MAX_KEYS of |it| it.keys.len();
        Votes = Two(6), level GROUPS, at most MAX_KEYS of |it| it.votes.len();
        InvokeKeys = Two(7), level GROUPS, at most MAX_KEYS of |it| it.len();
        PrepareKeys = Two(8), level GROUPS, at most MAX_KEYS of |it| it.len();
        PromiseKeys = Two(9), level GROUPS, at most MAX_KEYS of |it| it.len();
        AcceptKeys = Two(10), level GROUPS, at most MAX_KEYS of |it| it.len();
        AcceptedKeys = Two(11), level GROUPS, at most MAX_KEYS of |it| it.len();
        Level = Two(15), level 1;
        Rewrite = Two(16), level 1;
        InvokeReads = Two(25), level 1, at most MAX_KEYS of |it| it.reads.len();
        ReturnReads = Two(26), level 1;
    }
    without fields {
        Synced = Two(12);
        Stopping = Two(13);
        CompareNow = Two(14);
        Wake = Two(17);
    }
}

#[cfg(test)]
mod tests;
