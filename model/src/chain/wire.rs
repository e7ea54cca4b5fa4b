//! The number, the feature level and the bounds of each of a chain's messages.
//!
//! A new message gets the next free number, and the level of the release that adds it. No number is
//! ever changed or used again. Messages that stay within a node have numbers too, for traces.
//!
//! Actors drop a message that fails its check in `chain/bounds.rs`. The others need none: a gateway
//! refuses an oversized `Invoke`, and the numbers in the rest are only compared.

use super::Message;
use super::bounds::{
    has_members, is_changes, is_fetch, is_part, is_request, is_scan, is_scan_for, is_update,
    is_view_message,
};
use crate::wire::Number::{One, Two};

/// The feature level from which all learners refuse stale pages, so that a tail may read ahead.
pub const READS_AHEAD: u32 = 3;

/// The feature level from which actors work around cut links, lossy links and slow disks, and a
/// tail slows writes down for its learner.
pub const PARTIAL_FAILURES: u32 = 4;

crate::wire::table! {
    Message {
        Opened = One(0), level 1;
        Invoke = One(1), level 1;
        Return = One(2), level 1;
        Request = One(3), level 1, if is_request;
        Reply = One(4), level 1;
        Redirect = One(5), level 1, if has_members;
        Update = One(6), level 1, if is_update;
        Missing = One(7), level 1;
        Ack = One(8), level 1;
        Scan = One(9), level 1, if is_scan;
        Scanned = One(10), level 1;
        Fetch = One(11), level 1, if is_fetch;
        Rows = One(12), level 1, if is_part;
        Caught = One(13), level 1;
        Changes = One(14), level 1, if is_changes;
        Views = One(15), level 1, if is_view_message;
        ScanFor = One(16), level 1, if is_scan_for;
        Resume = One(17), level 1;
        Resumed = One(18), level 1;
        Durable = One(19), level 1;
        CommitQuery = One(20), level 1;
        Level = Two(15), level 1;
        Synced = Two(18), level 1;
        CommitNotice = Two(19), level 1;
        DataDiverged = Two(20), level 1;
        Rebootstrap = Two(21), level 1;
        ReadAhead = Two(22), level READS_AHEAD;
        Ping = Two(27), level PARTIAL_FAILURES;
        Pong = Two(28), level PARTIAL_FAILURES;
        Relay = Two(29), level PARTIAL_FAILURES, if is_request;
        JoinIfNeeded = Two(30), level PARTIAL_FAILURES;
    }
    without fields {
        Join = Two(23);
        Leave = Two(24);
        DiskProbe = Two(31);
    }
    decoded as the message that has the number {
        Committed = One(19);
    }
}

#[cfg(test)]
mod tests;
