//! The names and descriptions of the checked properties.
//!
//! A claim is a variant in code, and appears as [`Claim::name`] in `chainring check`, the README
//! and `docs/`. Each protocol's `invariants` module defines the property and cites its source.

use stateright::{Model, Property};
use std::fmt::{self, Display, Formatter};

/// The property that a message is sent only after its sender's earlier saves are synced, unless the
/// proofs list it as an exception. It has no [`Claim`], because that enum is closed.
pub(crate) const PERSIST_THEN_SEND: &str = "persist, then send";

/// Names of the properties of chains that execute batches. They have no [`Claim`] either.
pub(crate) mod of_batches {
    pub const SERIALIZABLE: &str = "strictly serializable";
    pub const ON_PREFIX: &str = "executed on its prefix";
    pub const TOLD_COMMITTED: &str = "committed entries are told in order";
    pub const ONE_MOMENT: &str = "a whole learner holds one moment";
    pub const SMALL_CHANGES: &str = "a change is no larger than its entry";

    /// Each batch property's name and description.
    pub(super) const ALL: [(&str, &str); 5] = [
        (
            SERIALIZABLE,
            "Some order of the batches, each with its commands as sent, explains all replies.",
        ),
        (ON_PREFIX, "Each entry of a log is what the machine gives for the rows before it."),
        (TOLD_COMMITTED, "A listener is told of committed entries only, in the order of the log."),
        (
            ONE_MOMENT,
            "A learner that counts as whole has the rows of the index that it has committed.",
        ),
        (
            SMALL_CHANGES,
            "A learner gets no more bytes of values for a batch than that has written.",
        ),
    ];
}

/// Returns the description of a [`Claim`] or batch property, by name.
pub fn sentence(property: &str) -> Option<&'static str> {
    let of_batches = of_batches::ALL.iter().find(|(name, _)| *name == property);
    Claim::named(property).map(Claim::sentence).or(of_batches.map(|(_, sentence)| *sentence))
}

macro_rules! claims {
    ($($variant:ident = $name:literal, $sentence:literal;)+) => {
        /// A property claimed for every run of a protocol.
        #[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
        pub enum Claim {
            $(#[doc = $sentence] $variant,)+
        }

        impl Claim {
            /// All claims: the shared ones, then those of the chain, ring, failure detector,
            /// rollback detector and client connections, and finally liveness.
            pub const ALL: &[Claim] = &[$(Claim::$variant,)+];

            /// Returns the claim's name in output and documentation.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Claim::$variant => $name,)+
                }
            }

            /// Finds a claim by name.
            pub fn named(name: &str) -> Option<Claim> {
                Claim::ALL.iter().copied().find(|claim| claim.name() == name)
            }

            /// Returns a one-sentence description of the claim.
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
        "Every acknowledged update is where the next view will find it.";
    AtMostOnce = "at most once",
        "No operation takes effect twice.";
    IncarnationsGrow = "incarnations grow",
        "No start of a gateway has the number of an earlier one.";
    OneView = "one view an epoch",
        "No two views are decided, told of or installed for one epoch.";
    EpochsAdvance = "epochs never go back",
        "No actor shows to know an older view than it has shown before, also not after a crash.";
    Durable = "durable",
        "What a live actor acts on is what it has saved.";
    Bounded = "bounded",
        "No log outgrows its window, and no message its bounds.";

    UpdatePropagation = "update propagation",
        "In one term, neighbours have the same history, as far as both were told.";
    InProcessRequests = "in-process requests",
        "What a successor has committed is in its predecessor's table or log, without gaps.";
    Vouched = "vouched",
        "What is said to be durable is on every disk that it is said of.";
    Stable = "stable",
        "What a predecessor has committed is in its successor's table or log.";
    Agreement = "agreement",
        "Two members that have committed as much hold the same.";
    Retained = "retained",
        "What a learner lacks of its tail's committed entries is in the tail's log.";
    Handover = "handover",
        "A tail hands over to a learner that has every row.";
    Copies = "copies",
        "Every acknowledged update is on as many disks of members as copies are to be kept.";
    Passable = "passable",
        "A coordinator votes only for what a majority of them would vote for, as to copies.";
    LeasesEnd = "leases end first",
        "A member that has a lease is in every decided view, from its own one on.";
    MissedWait = "a missed node waits",
        "No coordinator heeds a node's wish to join while another one does not hear the node.";
    RefusedIsRefused = "refused is refused",
        "What a client was told did not happen never does.";

    OneValuePerBallot = "one value per ballot",
        "A ballot of a key stands for one content, wherever it is.";
    OneLineage = "one lineage",
        "What is chosen is built upon by every higher ballot.";
    RefusedForGood = "refused for good",
        "What was told to be unavailable is in no content.";
    NothingGivenUp = "nothing given up",
        "Where a majority of the coordinators would not give nodes up, no node is given up.";
    GoneForGood = "gone for good",
        "Where copies are repaired, no node holds what was accepted before a purged tombstone.";
    UnknownWhenItMustBe = "unknown when it must be",
        "No outcome is unknown where the registers remember enough to tell.";
    ListingsCurrent = "listings are current",
        "A listing shows what was there when it began, and not what was deleted before.";

    IncarnationsNeverGoBack = "incarnations never go back",
        "On no table, saved or not, does a row go back to an older incarnation.";
    DeadStayDead = "the dead stay dead",
        "A member that was once held dead or gone in a life is never held alive in it again.";
    RestartIsNewLife = "a restart is a new life",
        "A member starts in an incarnation in which no other member has known it.";
    NobodyIsAhead = "nobody is ahead",
        "No row is of a later incarnation than its member has saved.";
    SaidIsRefuted = "what is said is refuted",
        "A member that hears worse of itself than it knows takes a later incarnation.";

    OlderCopiesDoNotServe = "older copies do not serve",
        "A node does not serve with less on its disk than another one had seen when it started.";
    SeenStaysSeen = "what was seen stays seen",
        "A witness gives up no mark of a disk for one that lacks something of it.";
    OnlyOlderCopiesAreRefused = "only older copies are refused",
        "A node whose disk kept what was synced is never refused.";

    InOrderSent = "in the order sent",
        "A connection's commands on one key, but for unknown ones, take effect in the order sent.";

    NoDeadEnd = "no dead end",
        "Where nothing can happen any more, every script has finished.";
    CanFinish = "can always finish",
        "From every state some way leads to one in which everything is finished.";
    OperationsEnd = "every operation ends",
        "On every fair run, each client hears of each of its operations.";
    LearnersJoin = "every learner becomes a member",
        "On every fair run, a node that is up, and would serve, is a member at last.";
    SuspicionsEnd = "every suspicion is refuted or decided",
        "On every fair run, a suspected member is heard again, or removed.";
    VotesDecided = "every vote is decided",
        "On every fair run, what an acceptor has voted for, or another view, is decided.";
    ViewsKnown = "every view is known",
        "On every fair run, all that a decided view concerns hear of it, or of a later one.";
    WishesKnown = "every wish is known",
        "On every fair run, a coordinator learns at last whether a node would come, go, or stay.";
    JointViewsEnd = "every joint view becomes stable",
        "On every fair run, what a joint view moves is moved at last.";
    OlderCopiesFound = "every older copy is found out",
        "On every fair run, a node learns at last that another one has seen more of its disk.";
    DisksTold = "every witness knows every disk",
        "On every fair run, each other node saves at last how far a disk is.";
    TablesAgree = "all tables agree",
        "On every fair run, live members hold each other the same at last.";
    DidNotFinish = "did not finish",
        "In a simulation, everything is finished within a generous time after it has calmed down.";
    NoPanic = "no panic",
        "In a simulation, no handler panics.";
}

impl Claim {
    /// Finds a claim by name.
    pub fn of(name: &str) -> Option<Claim> {
        Claim::ALL.iter().copied().find(|claim| claim.name() == name)
    }

    /// Builds a property with this claim's name that must hold in every state.
    pub fn always<W: Model>(self, holds: fn(&W, &W::State) -> bool) -> Property<W> {
        Property::always(self.name(), holds)
    }

    /// Builds a property with this claim's name that must hold by the end of every finite run.
    pub fn eventually<W: Model>(self, holds: fn(&W, &W::State) -> bool) -> Property<W> {
        Property::eventually(self.name(), holds)
    }
}

/// Removes the properties for `claims` from a list.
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
