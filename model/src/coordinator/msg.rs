//! The messages about views and leases.

use super::View;
use serde::{Deserialize, Serialize};
use stateright::actor::Id;
use std::fmt::{self, Debug, Formatter};

/// A Paxos ballot number, which identifies one attempt to decide an epoch's view.
#[derive(Clone, Copy, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Ballot {
    /// The round number, which increases with every attempt to decide the epoch's view.
    pub round: u32,
    /// The proposer, which makes the ballots of one round distinct.
    pub proposer: Id,
}

/// A message to or from a coordinator. The [module's table](super) lists senders and receivers.
#[derive(Clone, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Msg<V, R> {
    /// A member shows that it is alive, and asks for a lease.
    Heartbeat(Heartbeat),
    /// A coordinator grants a lease request. A lease needs grants from a majority.
    Lease(Lease),
    /// An actor asks whether there is a newer view.
    Ask(Ask),
    /// A decided view is announced, or sent to an actor that is behind.
    Install(Install<V>),
    /// A member or an operator gives information for choosing the next view.
    Report(R),
    /// A proposer begins a ballot for the next epoch.
    Prepare(Prepare<V>),
    /// An acceptor promises to take part in no lower ballot.
    Promise(Promise<V>),
    /// A proposer asks for votes.
    Accept(Accept<V>),
    /// An acceptor has voted.
    Accepted(Accepted),
    /// A coordinator still receives nothing from a removed member.
    Unheard(Unheard),
}

/// A member's sign of life and request for a lease. It goes to all coordinators at each
/// [`heartbeat`](super::Timeouts::heartbeat) interval.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Heartbeat {
    /// The member's boot counter, which increases with every restart.
    pub boot: u32,
    /// Sequence number of the heartbeat since the member's last restart.
    pub n: u64,
    /// The epoch that the member has installed.
    pub epoch: u64,
}

/// One coordinator's grant for a heartbeat. The grants of a majority form a lease, which is timed
/// from the sending of the heartbeat.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Lease {
    /// The member's boot counter, copied from the heartbeat.
    pub boot: u32,
    /// Sequence number of the granted heartbeat.
    pub n: u64,
}

/// A request for a newer view, answered with an [`Install`] if there is one. Coordinators answer
/// it, and so do a ring's nodes and gateways.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Ask {
    /// The epoch of the newest view that the sender knows.
    pub epoch: u64,
}

/// A decided view. Its proposer announces it to members, gateways and coordinators. It is also the
/// answer to a message that shows an older epoch.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Install<V> {
    /// The decided view.
    pub view: V,
}

/// A proposer's request for promises, for the epoch after `decided` (Paxos, phase 1).
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Prepare<V> {
    /// The proposer's newest decided view.
    pub decided: V,
    /// The ballot to promise.
    pub ballot: Ballot,
}

/// An acceptor's promise to take part in no lower ballot. It is saved before it is sent.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Promise<V> {
    /// The epoch to be decided.
    pub epoch: u64,
    /// The promised ballot.
    pub ballot: Ballot,
    /// The acceptor's newest vote in this epoch.
    pub accepted: Option<(Ballot, V)>,
}

/// A proposer's request for votes, once a majority has promised (Paxos, phase 2).
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Accept<V> {
    /// The proposal's ballot.
    pub ballot: Ballot,
    /// The view to vote for.
    pub view: V,
}

/// An acceptor's vote. It is saved before it is sent.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Accepted {
    /// The epoch to be decided.
    pub epoch: u64,
    /// The ballot that was voted for.
    pub ballot: Ballot,
}

/// A coordinator's periodic notice that it receives nothing from a removed member, and so would
/// remove the member again if it rejoined. A coordinator that does hear from the member relays the
/// notice once.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Unheard {
    /// The removed member.
    pub member: Id,
    /// The coordinator that receives nothing from the member.
    pub by: Id,
    /// The replica on the same node as `by`, if there is one.
    pub beside: Option<Id>,
    /// Epoch of the newest view that `by` knows.
    pub epoch: u64,
    /// Sequence number of this notice among those that `by` has sent since it started.
    pub n: u64,
}

impl<V: Debug, R: Debug> Debug for Msg<V, R> {
    /// Prints only the payload, since its type has the variant's name.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Msg::Heartbeat(payload) => payload.fmt(f),
            Msg::Lease(payload) => payload.fmt(f),
            Msg::Ask(payload) => payload.fmt(f),
            Msg::Install(payload) => payload.fmt(f),
            Msg::Report(inner) => f.debug_tuple("Report").field(inner).finish(),
            Msg::Prepare(payload) => payload.fmt(f),
            Msg::Promise(payload) => payload.fmt(f),
            Msg::Accept(payload) => payload.fmt(f),
            Msg::Accepted(payload) => payload.fmt(f),
            Msg::Unheard(payload) => payload.fmt(f),
        }
    }
}

/// The message type of coordinators with the view type `V`.
pub type MsgOf<V> = Msg<V, <V as View>::Report>;

impl Debug for Ballot {
    /// Prints `round.proposer`, short enough for sequence diagrams.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.round, usize::from(self.proposer))
    }
}
