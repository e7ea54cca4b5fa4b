//! The properties of Chainring's protocols, and the tools that check them.
//!
//! The checked actors are those of `chainring-model` that run in production. Here a model checker
//! drives them instead of a network and a disk:
//!
//! - [`checker`] explores any system of actors: [`checker::model::Checked`] is the model, and
//!   [`checker::crash_points`] adds crashes in the middle of a step;
//! - [`history`] records client operations, and [`history::linearizable`] checks their
//!   linearizability;
//! - [`chain`], [`ring`], [`coordinators`], [`membership`], [`witness`] and [`front`] share one
//!   layout: `config` or `setup` (configurations), `model` (builds a model from one), `models`
//!   (named configurations), `world` (accessors for properties), `invariants`, `reached`
//!   (reachability checks), `reductions`, `simulate`, and for the ring `mutants` (counterexamples
//!   too long for a search);
//! - [`picture`] draws a run as a sequence diagram;
//! - [`claim`] names the properties, [`catalogue`] lists the models, and [`mutants`] has one
//!   variant per mechanism that must fail; [`runs`] replays counterexamples step by step;
//! - [`record`] has the number of states that each model was last found to have;
//! - [`certificate`] writes all states of a model down, so that they are verified without a search;
//! - [`simulate`] takes a random walk through systems that are too large to be explored, in virtual
//!   time, and [`simulations`] lists the simulated systems;
//! - [`walk`] runs random walks that have no clock, with every feature of a node switched on.
//!
//! [`checker`], [`simulate`] and [`picture`] work with any stateright actor. The page
//! `docs/library/check-your-actor.md` says what yours needs, and `examples/cache.rs` shows one.

pub mod certificate;
pub mod claim;
pub mod compat;
#[doc(hidden)]
pub mod components;
#[doc(hidden)]
pub mod coverage;
pub mod history;
#[doc(hidden)]
pub mod internal;
#[doc(hidden)]
pub mod machine;
mod models;
pub mod mutants;
pub mod picture;
pub mod record;
#[doc(hidden)]
pub mod refinement;
pub mod runs;
pub mod simulate;
pub mod simulations;
mod sorted;
#[doc(hidden)]
pub mod source;
pub mod threads;
pub mod walk;

#[doc(no_inline)]
pub use compat::{
    checked, council, drive, graph, invariants, possible, run, shared, system, torn, world,
};

/// The catalogue of the systems of actors that `chainring check` runs.
pub mod catalogue {
    #[doc(hidden)]
    pub use crate::compat::catalogue::custom;
    pub use crate::compat::catalogue::{
        Entry, Subject, all, endings, find, select, select_endings,
    };
    pub use crate::models::{Effort, Steps, nearest, unknown};
}

/// Mutants that break one `Rule`, each with the property that it must violate. [`mutants`] has
/// those that lack one `Mechanism`.
pub mod rules {
    pub use crate::compat::rules::{Breach, RuleMutant, all};
}

/// The model checker, for any system of actors.
pub mod checker {
    pub mod checked;
    pub mod clock;
    pub mod crash_points;
    pub mod disks;
    pub mod entry;
    pub(crate) mod erased;
    mod expand;
    pub mod explore;
    pub mod graph;
    mod idle;
    pub mod intern;
    pub mod liveness;
    pub(crate) mod memo;
    pub mod model;
    pub mod reduce;
    mod refine;
    pub mod run;
    pub mod schedule;
    pub mod state;
    mod stateright;
    mod step;
    pub(crate) mod step_log;
    mod sync;
    pub(crate) mod walk;

    pub use chainring_model::prune::Prune;
    pub use chainring_model::release::Release;
    #[doc(hidden)]
    pub use erased::plain;

    #[cfg(test)]
    pub(crate) use stateright::to_stateright;
}

/// Models of chain replication.
pub mod chain {
    pub(crate) mod access;
    pub(crate) mod config;
    pub mod invariants;
    pub mod liveness;
    mod model;
    pub mod models;
    pub mod moment;
    mod reached;
    pub mod reductions;
    pub(crate) mod simulate;
    #[cfg(test)]
    mod tests;
    pub(crate) mod walk;

    /// Read access to a system of a chain's released actors, for properties.
    pub mod world {
        pub use crate::compat::chain_world::*;
    }

    pub use crate::compat::chain_setup::Setup;
    pub use access::FIRST_EPOCH;
    pub(crate) use config::Config;
    pub use config::{Client, CrashTargets, PermanentFaults, Retention, Stored};
    pub(crate) use reached::FAILOVER;
    pub use reached::Reached;

    // Aliases for compatibility with earlier releases.
    pub use config::{Absent, Mortal, Since};
}

/// Models of the quorum ring.
pub mod ring {
    pub(crate) mod actor;
    pub(crate) mod config;
    pub(crate) mod groups;
    pub(crate) mod invariants;
    pub mod liveness;
    mod machine;
    pub(crate) mod model;
    pub mod models;
    pub mod mutants;
    mod pipeline;
    mod reached;
    mod reductions;
    pub(crate) mod simulate;
    pub(crate) mod traffic;
    pub(crate) mod walk;
    pub mod world;

    pub use crate::compat::ring::*;
    pub use crate::compat::ring_setup::Setup;
    pub use crate::compat::ring_world::of_ring;
    pub(crate) use config::Config;
    pub use config::{Client, CrashTargets, InitialRegister, WriteProgress};
    pub use reached::Reached;
    pub use world::{Action, ProofActor, ProofStore, RingModel, State, System, finished};

    // Aliases for compatibility with earlier releases.
    pub use config::{How, Mortal, Planted};
}

/// Models of the coordinators' consensus on views.
pub mod coordinators {
    pub mod invariants;
    pub mod liveness;
    pub mod models;
    mod reached;
    mod returns;
    mod setup;
    pub mod world;

    pub use setup::Setup;
}

/// Models of the detection of rolled-back disks.
pub mod witness {
    pub mod invariants;
    pub mod liveness;
    pub mod models;
    mod reached;
    mod setup;
    pub mod world;

    pub use reached::Reached;
    pub use setup::Setup;
    pub use world::are_judged;
}

/// Models of client connections in front of an abstract store.
pub mod front {
    #[doc(hidden)]
    pub mod connection;
    pub mod invariants;
    pub mod liveness;
    pub mod models;
    mod reached;
    mod setup;
    pub mod world;

    pub use reached::Reached;
    pub use setup::Setup;
    pub use world::finished;
}

/// Models of the ring's failure detector.
pub mod membership {
    pub mod invariants;
    pub mod liveness;
    pub mod models;
    mod reached;
    mod setup;
    pub mod world;

    pub use crate::compat::membership::*;
    pub use reached::Reached;
    pub use setup::Setup;
    pub use world::{MembershipModel, agree};
}
