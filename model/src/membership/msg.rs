//! The messages of the failure detector.

use super::Rumour;
use serde::{Deserialize, Serialize};
use stateright::actor::Id;
use std::collections::BTreeSet;
use std::fmt::{self, Debug, Formatter};

// An alias for the name used by earlier releases.
pub use self::GossipKind as Say;

/// The id that matches an acknowledgement to its probe. It is unique across restarts.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Number {
    /// The probing member's incarnation at startup.
    pub start: u64,
    /// The sequence number of the probing member's current period.
    pub round: u64,
}

/// A message of the failure detector. The [module's table](super) lists senders and receivers.
#[derive(Clone, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Msg {
    /// A message from one member to another.
    Gossip(Gossip),
    /// A member tells its coordinator which nodes are dead or have left.
    Report(Report),
    /// The operator takes the member out of the ring. Accepted only from the member's own id.
    Leave,
}

/// A message between two members, with piggybacked rows.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Gossip {
    /// The request or answer itself.
    pub say: GossipKind,
    /// The sender's row, its row for the receiver, and some recently changed rows.
    pub news: Vec<Rumour>,
}

/// A member's report to the coordinator on its node. It is sent when the set of failed nodes
/// changes, and periodically from then on.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Report {
    /// All nodes that are dead or have left.
    pub gone: BTreeSet<Id>,
}

impl Debug for Msg {
    /// Prints only the payload, since its type has the variant's name.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Msg::Gossip(payload) => payload.fmt(f),
            Msg::Report(payload) => payload.fmt(f),
            Msg::Leave => f.write_str("Leave"),
        }
    }
}

/// The request or answer in a [`Gossip`] message.
#[derive(Clone, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum GossipKind {
    /// Asks whether the receiver is alive.
    Ping(Ping),
    /// Asks the receiver to ping a member that has not answered.
    Seek(Seek),
    /// Answers a ping, or relays such an answer.
    Ack(Ack),
    /// Asks the receiver to compare a page of its table with a digest.
    Compare(Compare),
    /// Answers that the compared page is the same.
    Same(Same),
    /// Answers that the compared page differs, with its rows.
    Rows(Rows),
    /// Sends missing rows, a suspicion or a refutation.
    Tell(Tell),
}

/// A probe of whether the receiver is alive, sent directly or by a relay. The answer is an [`Ack`].
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Ping {
    /// The member that started the probe: the sender, or the member on whose behalf it pings.
    pub origin: Id,
    /// The probe's id.
    pub number: Number,
}

/// A request to [`Ping`] a member that has not answered the sender (SWIM's indirect probe).
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Seek {
    /// The member to ping.
    pub target: Id,
    /// The probe's id.
    pub number: Number,
}

/// The answer to a [`Ping`]. A relay passes it on to the member that started the probe.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Ack {
    /// The member that started the probe.
    pub origin: Id,
    /// The member that is alive.
    pub target: Id,
    /// The probe's id.
    pub number: Number,
}

/// A request to compare one page of two tables. The answer is [`Same`] or [`Rows`].
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Compare {
    /// The incarnation with which the sender started.
    pub start: u64,
    /// The lowest id in the page.
    pub from: Id,
    /// The first id after the page, or `None` at the end of the table.
    pub until: Option<Id>,
    /// Digest of the sender's rows in the page.
    pub digest: u64,
}

/// The answer to a [`Compare`] whose digest matches.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Same {
    /// The asker's starting incarnation, copied from the `Compare`.
    pub start: u64,
    /// The end of the page, copied from the `Compare`.
    pub until: Option<Id>,
}

/// The answer to a [`Compare`] whose digest differs.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Rows {
    /// The asker's starting incarnation, copied from the `Compare`.
    pub start: u64,
    /// The start of the page, copied from the `Compare`.
    pub from: Id,
    /// The first id after these rows, which may be before the end of the requested page.
    pub until: Option<Id>,
    /// All of the sender's rows in the range, with suspects shown as alive.
    pub rows: Vec<Rumour>,
}

/// Membership rows that the receiver lacks. A `Tell` without rows is sent just to carry a
/// piggybacked suspicion or refutation.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Tell {
    /// The rows that the receiver lacks.
    pub rows: Vec<Rumour>,
}

impl Debug for GossipKind {
    /// Prints only the payload, since its type has the variant's name.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            GossipKind::Ping(payload) => payload.fmt(f),
            GossipKind::Seek(payload) => payload.fmt(f),
            GossipKind::Ack(payload) => payload.fmt(f),
            GossipKind::Compare(payload) => payload.fmt(f),
            GossipKind::Same(payload) => payload.fmt(f),
            GossipKind::Rows(payload) => payload.fmt(f),
            GossipKind::Tell(payload) => payload.fmt(f),
        }
    }
}

impl GossipKind {
    /// Returns the rows of a `Rows` or a `Tell`. Other kinds have none.
    pub fn rows(&self) -> &[Rumour] {
        match self {
            GossipKind::Rows(Rows { rows, .. }) | GossipKind::Tell(Tell { rows }) => rows,
            GossipKind::Ping(_)
            | GossipKind::Seek(_)
            | GossipKind::Ack(_)
            | GossipKind::Compare(_)
            | GossipKind::Same(_) => &[],
        }
    }
}
