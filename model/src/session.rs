//! A client's session with its gateway, whatever the protocol behind the gateway is.
//!
//! - **Incarnations.** A gateway counts its starts, durably, before it says anything, and tells its
//!   clients of each ([`Opened`]). An operation of an earlier start can never be taken for one of
//!   this start; its client was told that it is unknown.
//! - **Lanes.** A lane has one operation under way; many operations at a time take many lanes.
//!   Within a start the numbers of a lane's operations only grow.
//! - **Names.** A client names an operation after the gateway's start ([`OpId`]), and every retry
//!   has that name. So a late or duplicate call is refused by its name alone, and of several
//!   answers the first one counts.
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

/// A gateway's record of its lanes, and the checks of operation ids against it.
pub trait Sessions {
    /// Returns the gateway's start counter.
    fn incarnation(&self) -> u32;

    /// Returns the sequence number of a lane's newest operation, and whether it is in flight.
    fn newest(&self, lane: u32) -> Option<(u64, bool)>;

    /// Returns whether an operation is new, of this incarnation, and in a free lane.
    fn takes(&self, id: &OpId) -> bool {
        let is_free = |(seq, is_pending): (u64, bool)| !is_pending && seq < id.seq;
        id.incarnation == self.incarnation() && self.newest(id.lane).is_none_or(is_free)
    }

    /// Returns whether an `Invoke` is obsolete: its incarnation is over, or its lane has reached
    /// its sequence number.
    fn has_come_to(&self, id: &OpId) -> bool {
        id.incarnation < self.incarnation()
            || self.newest(id.lane).is_some_and(|(seq, _)| seq >= id.seq)
    }

    /// Returns whether an operation is its lane's newest, in flight or not.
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

    /// A gateway in its second start, whose lane 0 waits for operation 3 and whose lane 1 has ended
    /// 5.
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
