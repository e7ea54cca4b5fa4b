//! A client's session with its gateway, whatever the protocol behind the gateway is.
//!
//! - **Incarnations.** At startup, a gateway increments and persists its incarnation number before
//!   it sends anything, and then notifies its clients ([`Opened`]). An operation from an earlier
//!   incarnation is never mistaken for a current operation, and its client treats its outcome as
//!   unknown.
//! - **Lanes.** A lane is a request slot with at most one operation in flight, so concurrent
//!   operations use different lanes. Within an incarnation, a lane's sequence numbers only
//!   increase.
//! - **Ids.** A client gives each operation an id that includes the gateway's incarnation
//!   ([`OpId`]), and every retry uses the same id. So a late or duplicate request is rejected by
//!   its id alone, and only the first of several answers counts.
//!
//! Each protocol has its own `Invoke`, because a chain lets a client choose which replica may
//! answer a read. Each also has its own state for a lane. [`Sessions`] has the shared rules.

use crate::kv::{OpId, Outcome};
use serde::{Deserialize, Serialize};
use stateright::actor::Id;

/// Tells clients that their gateway has started. They give up any operations in flight.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Opened {
    /// The gateway's start counter, which is part of each new operation's id.
    pub incarnation: u32,
}

/// Tells a client that its operation has ended.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Return {
    /// The operation's id.
    pub id: OpId,
    /// The operation's result.
    pub outcome: Outcome,
}

/// A gateway's record of its request slots (*lanes*), with methods to validate operation ids.
pub trait Sessions {
    /// Returns the gateway's start counter.
    fn incarnation(&self) -> u32;

    /// Returns the sequence number of a request slot's newest operation, and whether it is in
    /// flight.
    fn newest(&self, lane: u32) -> Option<(u64, bool)>;

    /// Returns whether an operation is new, of this incarnation, and in a free request slot.
    fn takes(&self, id: &OpId) -> bool {
        let is_free = |(seq, is_pending): (u64, bool)| !is_pending && seq < id.seq;
        id.incarnation == self.incarnation() && self.newest(id.lane).is_none_or(is_free)
    }

    /// Returns whether a request is obsolete: it is from an earlier incarnation, or its request
    /// slot has already reached its sequence number.
    fn has_come_to(&self, id: &OpId) -> bool {
        id.incarnation < self.incarnation()
            || self.newest(id.lane).is_some_and(|(seq, _)| seq >= id.seq)
    }

    /// Returns whether an operation is the newest in its request slot, whether in flight or
    /// finished.
    fn is_newest(&self, id: &OpId) -> bool {
        let newest = self.newest(id.lane).map(|(seq, _)| seq);
        id.incarnation == self.incarnation() && newest == Some(id.seq)
    }

    /// Returns whether an operation is in flight, so that a reply to it counts.
    fn is_pending(&self, id: &OpId) -> bool {
        id.incarnation == self.incarnation() && self.newest(id.lane) == Some((id.seq, true))
    }

    /// Returns the id of an operation of this incarnation.
    fn op_id(&self, gateway: Id, lane: u32, seq: u64) -> OpId {
        OpId { gateway, incarnation: self.incarnation(), lane, seq }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A gateway in incarnation 2. Request slot 0 has operation 3 in flight, and slot 1 has
    /// completed operation 5.
    struct Known;

    impl Sessions for Known {
        fn incarnation(&self) -> u32 {
            2
        }

        fn newest(&self, lane: u32) -> Option<(u64, bool)> {
            [(3, true), (5, false)].get(lane as usize).copied()
        }
    }

    #[test]
    fn an_operation_is_judged_by_its_name() {
        let id = |incarnation, lane, seq| OpId { gateway: Id::from(9), incarnation, lane, seq };
        let takes = |incarnation, lane, seq| Known.takes(&id(incarnation, lane, seq));
        assert!(takes(2, 1, 6) && takes(2, 2, 1), "a free lane and a new one");
        assert!(!takes(2, 0, 4), "the lane is not free");
        assert!(!takes(2, 1, 5) && !takes(2, 1, 4), "a duplicate");
        assert!(!takes(1, 1, 6) && !takes(3, 1, 6), "of another start");
        assert!(Known.is_pending(&id(2, 0, 3)) && !Known.is_pending(&id(1, 0, 3)));
        assert!(!Known.is_pending(&id(2, 1, 5)) && Known.is_newest(&id(2, 1, 5)));
        assert!(!Known.is_newest(&id(1, 1, 5)), "an earlier start has used the same number");
        assert!(Known.has_come_to(&id(1, 7, 9)) && Known.has_come_to(&id(2, 0, 3)));
        assert!(!Known.has_come_to(&id(2, 0, 4)) && !Known.has_come_to(&id(2, 2, 1)));
        assert_eq!(Known.op_id(Id::from(9), 0, 3), id(2, 0, 3));
    }
}
