//! Clock agreement: how nodes agree on the time that is used to expire keys.
//!
//! An expiry cannot be undone, so no single wall clock decides it. A node keeps the time as an
//! offset from its monotonic clock, and asks its peers for their wall clocks in rounds. A peer
//! reads its clock at some point during the round trip, so each answer gives an *interval* of
//! offsets, as in Marzullo and Owicki, "Maintaining the time in a distributed system" (PODC '83).
//!
//! A quorum has at least two clocks, so it includes a correct clock. If a quorum is ahead of the
//! node's time, the time moves forward just until no quorum is ahead, and likewise backward. It
//! therefore never moves past the correct clocks, whatever a faulty clock reports and however late
//! an answer is. Otherwise the time follows the monotonic clock. After startup, a node has no
//! agreed time until a quorum has answered and two clocks bound the time closely from each side.
//! Nothing is persisted.
//!
//! The time is within half of [`MARGIN`] of the true time: 10 ms for the error of a correct clock,
//! 30 ms for the initial estimate or a round trip, and 10 ms for drift. `chainring check clocks`
//! checks that. To correct a large error, chrony *slews* the monotonic clock by up to 83 ms a
//! second. A node sees that from the hardware's clock, and then begins its rounds early.
//!
//! Nodes of different chains may share a machine, so only the clocks of one chain vote. A node
//! whose peers' clocks give it no time *adopts* the time of a peer that has one. That adds at most
//! [`ADOPTION_ERROR`], and is no vote: the node still answers with its wall clock.
//!
//! This module is not part of the released API.

pub(crate) mod actor;

pub use crate::compat::clocks::Timekeeper;
pub use crate::compat::rules::clocks::Rule;

use serde::{Deserialize, Serialize};
use stateright::actor::Id;
use std::collections::BTreeMap;

/// A timestamp or a time difference, in microseconds.
pub type Micros = i64;

/// The maximum time by which a key can expire early, under the assumptions in `docs/guarantees.md`.
pub const MARGIN: Micros = 100_000;

/// The round-trip time above which an answer counts as late. Also the maximum distance of a node's
/// initial agreed time from the correct clocks.
pub const PRECISION: Micros = 30_000;

/// The maximum distance of an adopted time from the agreed time that it stems from.
pub const ADOPTION_ERROR: Micros = 15_000;

/// The interval between rounds of clock queries, and the age at which an answer expires.
pub const ROUND: Micros = 1_000_000;

/// A clock query or its answer. `sent` is the querying node's monotonic time when it sent the
/// query.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub enum Msg {
    Question {
        sent: Micros,
    },
    Answer {
        sent: Micros,
        wall: Micros,
    },
    /// Asks for a time to adopt. An earlier release ignores this.
    TimeQuestion {
        sent: Micros,
    },
    /// The sender's time, and its distance from an agreed time at most.
    TimeAnswer {
        sent: Micros,
        time: Micros,
        error: Micros,
    },
}

/// The lowest and the highest offset that a wall clock may have from the monotonic clock.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub struct Interval(pub Micros, pub Micros);

impl Interval {
    /// Returns the signed distance from `offset` to this interval: positive if the clock is ahead,
    /// negative if it is behind, and 0 if the interval contains `offset`.
    pub fn ahead_of(self, offset: Micros) -> Micros {
        offset.clamp(self.0, self.1).saturating_sub(offset)
    }
}

/// A timekeeper's state.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct State {
    /// The agreed time, as an offset from the monotonic clock.
    pub agreed: Option<Micros>,
    /// The offset of the node's own wall clock. It is set only while the node can accept writes
    /// alone and no peer answers.
    pub fallback: Option<Micros>,
    /// Each peer's latest clock offset, with the monotonic time at which the query was sent.
    pub answers: BTreeMap<Id, (Interval, Micros)>,
    /// The number of peers that answered in the last round.
    pub heard: usize,
    /// For each peer, the number of consecutive late answers and the arrival time of the latest.
    /// Cleared once a time is agreed.
    pub late: BTreeMap<Id, (u8, Micros)>,
    /// The number of consecutive rounds in which the node served alone and no peer answered.
    pub silent: u8,
    /// A peer's time as an offset, and the error that adopting it has added. Cleared once a time is
    /// agreed.
    pub adopted: Option<(Micros, Micros)>,
    /// Whether the time stems from the node's own clock alone. No peer adopts such a time.
    pub is_unconfirmed: bool,
}

impl State {
    /// Returns the node's time, as an offset from the monotonic clock.
    pub fn offset(&self) -> Option<Micros> {
        self.agreed.or(self.adopted.map(|(offset, _)| offset)).or(self.fallback)
    }

    /// Stops following the node's own wall clock. Keeps the current offset, because keys' expiry
    /// times were computed from it.
    fn end_fallback(&mut self) {
        if self.agreed.is_none() && self.adopted.is_none() {
            (self.agreed, self.is_unconfirmed) = (self.fallback, self.fallback.is_some());
        }
        (self.fallback, self.silent) = (None, 0);
    }
}
