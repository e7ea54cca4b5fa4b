//! The names and descriptions of the checked properties.
//!
//! Each property is a variant of `Claim`, and appears as [`Claim::name`] in `chainring check`, the
//! README and `docs/`. Each protocol's `invariants` module defines the property and cites its
//! source.

use crate::refinement::REFINES;
use stateright::{Model, Property};
use std::fmt::{self, Display, Formatter};

/// The property that a message is sent only after its sender's earlier saves are synced, unless the
/// proofs list it as an exception. It is not a [`Claim`] variant, because adding a variant to that
/// public enum would be a breaking change.
pub(crate) const PERSIST_THEN_SEND: &str = "persist, then send";

/// Names of the properties of chains that execute command batches. These properties are not
/// [`Claim`] variants.
pub(crate) mod of_batches {
    pub const SERIALIZABLE: &str = "strictly serializable";
    pub const ON_PREFIX: &str = "executed on its prefix";
    pub const TOLD_COMMITTED: &str = "committed entries are told in order";
    pub const ONE_MOMENT: &str = "a whole learner holds one moment";
    pub const SMALL_CHANGES: &str = "a change is no larger than its entry";

    /// The name and description of each property in this module.
    pub(super) const ALL: [(&str, &str); 5] = [
        (
            SERIALIZABLE,
            "Some order of the batches, each with its commands as sent, explains all replies.",
        ),
        (ON_PREFIX, "Each log entry is the result of executing its batch after the earlier ones."),
        (TOLD_COMMITTED, "A commit listener receives only committed entries, in log order."),
        (ONE_MOMENT, "A complete learner's rows match its commit index."),
        (SMALL_CHANGES, "A learner is sent no more value bytes for a batch than the batch wrote."),
    ];
}

/// The name of a property of coordinators that is no [`Claim`] variant.
pub(crate) const SOURCE_HEARD: &str = "a learner has a source";

// Names of the ring's properties that are no `Claim` variants.
pub(crate) const ANNOTATIONS_KEPT: &str = "annotations are kept";
pub(crate) const LISTED_IS_CHOSEN: &str = "listed is chosen";
pub(crate) const PURGED_IS_CHOSEN: &str = "purged is chosen";

/// The names and descriptions of the protocols' other properties.
const OTHERS: [(&str, &str); 6] = [
    (REFINES, "Each step of an actor maps to allowed steps of its specification, or to none."),
    (PERSIST_THEN_SEND, "A message waits for its sender's disk, unless it is a listed exception."),
    (SOURCE_HEARD, "No node becomes a learner until a coordinator has heard a member."),
    (ANNOTATIONS_KEPT, "A value keeps its expiry time, name and write time wherever it is copied."),
    (LISTED_IS_CHOSEN, "Every higher ballot builds on a value that a quorum would list."),
    (PURGED_IS_CHOSEN, "Every ballot above a purged tombstone builds on the delete."),
];

/// Returns the description of a property, by name.
pub fn sentence(property: &str) -> Option<&'static str> {
    let components = include_str!("components/sentences.txt").lines();
    let components = components.filter_map(|line| line.rsplit_once(": "));
    let mut others = of_batches::ALL.into_iter().chain(OTHERS).chain(components);
    let other = || Some(others.find(|(name, _)| *name == property)?.1);
    Claim::named(property).map(Claim::sentence).or_else(other)
}

macro_rules! claims {
    ($($variant:ident = $name:literal, $sentence:literal;)+) => {
        /// A property that must hold on every run of a protocol.
        #[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
        pub enum Claim {
            $(#[doc = $sentence] $variant,)+
        }

        impl Claim {
            /// All properties: first those common to several protocols, then those of the chain,
            /// ring, failure detector, rollback detector and client connections, and finally the
            /// liveness properties.
            pub const ALL: &[Claim] = &[$(Claim::$variant,)+];

            /// Returns the property's name in output and documentation.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Claim::$variant => $name,)+
                }
            }

            /// Finds a property by name.
            pub fn named(name: &str) -> Option<Claim> {
                Claim::ALL.iter().copied().find(|claim| claim.name() == name)
            }

            /// Returns a one-sentence description of the property.
            pub const fn sentence(self) -> &'static str {
                match self {
                    $(Claim::$variant => $sentence,)+
                }
            }
        }
    };
}

claims! {
    Linearizable = "linearizable",
        "Some order of the operations explains what every client saw.";
    Held = "held",
        "Every acknowledged update is on all members of a chain, or in every quorum of a ring.";
    AtMostOnce = "at most once",
        "No operation takes effect twice.";
    IncarnationsGrow = "incarnations grow",
        "A restarted gateway never reuses an incarnation number.";
    OneView = "one view an epoch",
        "Each epoch has only one view that is decided, announced or installed.";
    EpochsAdvance = "epochs never go back",
        "No actor returns to an older view, even after a crash.";
    Durable = "durable",
        "A running actor's memory matches the state that it has saved.";
    Bounded = "bounded",
        "Logs and messages stay within their size limits.";

    UpdatePropagation = "update propagation",
        "Within a term, neighbours agree on the log entries that both have received.";
    InProcessRequests = "in-process requests",
        "Logs have no gaps, and a replica has every entry that its successor has committed.";
    Vouched = "vouched",
        "Entries reported as durable are on every disk that the report covers.";
    Stable = "stable",
        "A replica has every entry that its predecessor has committed.";
    Agreement = "agreement",
        "Members with the same commit index have the same data.";
    Retained = "retained",
        "The tail retains every committed entry that its learner lacks.";
    Handover = "handover",
        "A tail hands over only to a learner that has every row.";
    Copies = "copies",
        "Every acknowledged update is on the required number of members' disks.";
    Passable = "passable",
        "A coordinator votes only for views that keep enough copies to win a majority.";
    LeasesEnd = "leases end first",
        "No view removes a member while its lease is valid.";
    MissedWait = "a missed node waits",
        "No coordinator accepts a node's join request while another cannot reach the node.";
    RefusedIsRefused = "refused is refused",
        "An operation that was refused to its client never takes effect.";

    OneValuePerBallot = "one value per ballot",
        "All copies of a key's ballot, stored or in flight, have the same value.";
    OneLineage = "one lineage",
        "Once a value is chosen, every higher ballot builds on it.";
    RefusedForGood = "refused for good",
        "No register contains a write that was refused as unavailable.";
    NothingGivenUp = "nothing given up",
        "No node is force-removed unless a majority of the coordinators agree.";
    GoneForGood = "gone for good",
        "Repair never brings back a value that is older than a purged tombstone.";
    UnknownWhenItMustBe = "unknown when it must be",
        "No outcome is unknown if the registers remember enough operations to decide it.";
    ListingsCurrent = "listings are current",
        "A listing reflects every write and delete that was acknowledged before it began.";

    IncarnationsNeverGoBack = "incarnations never go back",
        "No row of a member table, saved or in memory, returns to an older incarnation.";
    DeadStayDead = "the dead stay dead",
        "A member seen as dead or departed is never seen as alive in the same incarnation.";
    RestartIsNewLife = "a restart is a new life",
        "A member restarts with an incarnation that no other member has seen.";
    NobodyIsAhead = "nobody is ahead",
        "No table lists a member with a later incarnation than that member has saved.";
    SaidIsRefuted = "what is said is refuted",
        "A member raises its incarnation when it learns that it is suspected or declared dead.";

    OlderCopiesDoNotServe = "older copies do not serve",
        "A node does not serve if its disk lacks records that a peer had seen before its start.";
    SeenStaysSeen = "what was seen stays seen",
        "A node never forgets records that it has seen on a peer's disk.";
    OnlyOlderCopiesAreRefused = "only older copies are refused",
        "A node is refused only if its disk was rolled back.";

    InOrderSent = "in the order sent",
        "A connection's commands on one key take effect in order, unless an outcome is unknown.";

    NoDeadEnd = "no dead end",
        "If no step is possible, every client has finished.";
    CanFinish = "can always finish",
        "Every state can reach one in which all work is finished.";
    OperationsEnd = "every operation ends",
        "On every fair run, each operation returns to its client.";
    LearnersJoin = "every learner becomes a member",
        "On every fair run, a running node that asks to join eventually becomes a member.";
    SuspicionsEnd = "every suspicion is refuted or decided",
        "On every fair run, a suspected member eventually responds or is removed.";
    VotesDecided = "every vote is decided",
        "On every fair run, an epoch in which a coordinator has voted is eventually decided.";
    ViewsKnown = "every view is known",
        "On every fair run, each actor affected by a view learns of it or of a later one.";
    WishesKnown = "every wish is known",
        "On every fair run, a coordinator learns whether a node wants to join, leave or stay.";
    JointViewsEnd = "every joint view becomes stable",
        "On every fair run, a joint view eventually finishes moving its keys.";
    OlderCopiesFound = "every older copy is found out",
        "On every fair run, a node eventually detects a rollback of records that a peer has seen.";
    DisksTold = "every witness knows every disk",
        "On every fair run, each peer eventually saves the current position of a node's disk.";
    TablesAgree = "all tables agree",
        "On every fair run, running members eventually agree on each other's status.";
    DidNotFinish = "did not finish",
        "In a simulation, all work finishes within a generous time after faults stop.";
    NoPanic = "no panic",
        "In a simulation, no handler panics.";
}

impl Claim {
    /// Finds a property by name.
    pub fn of(name: &str) -> Option<Claim> {
        Claim::ALL.iter().copied().find(|claim| claim.name() == name)
    }

    /// Builds a stateright property, named after `self`, that must hold in every state.
    pub fn always<W: Model>(self, holds: fn(&W, &W::State) -> bool) -> Property<W> {
        Property::always(self.name(), holds)
    }

    /// Builds a stateright property, named after `self`, that must hold by the end of every finite
    /// run.
    pub fn eventually<W: Model>(self, holds: fn(&W, &W::State) -> bool) -> Property<W> {
        Property::eventually(self.name(), holds)
    }
}

/// Removes the properties named in `claims` from `properties`.
pub fn without<W: Model>(mut properties: Vec<Property<W>>, claims: &[Claim]) -> Vec<Property<W>> {
    properties.retain(|property| !claims.iter().any(|claim| claim.name() == property.name));
    properties
}

impl AsRef<str> for Claim {
    fn as_ref(&self) -> &str {
        self.name()
    }
}

impl Display for Claim {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn a_name_is_one_claim() {
        let names: BTreeSet<_> = Claim::ALL.iter().map(|claim| claim.name()).collect();
        assert_eq!(names.len(), Claim::ALL.len());
        for claim in Claim::ALL {
            assert_eq!(Claim::of(claim.name()), Some(*claim));
            assert!(claim.sentence().ends_with('.') && claim.sentence().len() < 100);
        }
    }
}
