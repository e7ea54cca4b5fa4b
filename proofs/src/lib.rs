//! What Chainring claims about its protocols, and what checks it.
//!
//! The actors in here are the values of `chainring-model` that run in production, interpreted by
//! a model checker instead of by a network and a disk:
//!
//! - [`checker`] explores a system of actors, whichever they are: [`checker::model::Checked`] is
//!   the model around it, [`checker::crash_points`] one that tears an actor's step apart and
//!   crashes it in between;
//! - [`history`] records what clients saw, and [`history::linearizable`] judges whether it is
//!   linearizable;
//! - [`chain`], [`ring`], [`coordinators`], [`membership`], [`witness`] and [`front`] have a folder
//!   each, of one shape: `setup` makes models of configurations, `world` is what properties look
//!   at, `invariants` are those that must hold, `reached` what must be possible, `reductions` what
//!   need not be told apart, `model` the model of a configuration, `models` the configurations by
//!   name, `mutants` (the ring's alone) the schedules of controls whose runs are too long to be
//!   searched for, `simulate` the protocol as it is simulated;
//! - [`picture`] shows a run, whichever interpreter took it;
//! - [`claim`] names what is claimed, [`catalogue`] lists all models by name, and [`mutants`] those
//!   that must fail: one for each mechanism; [`runs`] shows what was found, step by step;
//! - [`record`] has the number of states that each model was last found to have;
//! - [`certificate`] writes all states of a model down, so that they are verified without a search;
//! - [`simulate`] takes a random walk through systems that are too large to be explored, in virtual
//!   time, and [`simulations`] lists those;
//! - [`walk`] takes random runs without time, with every feature of a node switched on.
//!
//! [`checker`], [`simulate`] and [`picture`] work with any stateright actor. The page
//! `docs/library/check-your-actor.md` says what yours needs, and `examples/cache.rs` shows one.

pub mod catalogue;
pub mod certificate;
pub mod claim;
pub mod compat;
pub mod history;
#[doc(hidden)]
pub mod machine;
pub mod mutants;
pub mod picture;
pub mod record;
pub mod rules;
pub mod runs;
pub mod simulate;
pub mod simulations;
mod sorted;
pub mod threads;
pub mod walk;

#[doc(no_inline)]
pub use compat::{
    checked, council, drive, graph, invariants, possible, run, shared, system, torn, world,
};

/// What explores a system of actors, whichever they are.
pub mod checker {
    pub mod checked;
    pub mod clock;
    pub mod crash_points;
    pub mod disks;
    pub mod entry;
    pub mod explore;
    pub mod graph;
    mod idle;
    pub mod intern;
    pub mod liveness;
    pub(crate) mod memo;
    pub mod model;
    pub mod reduce;
    mod retell;
    pub mod run;
    pub mod schedule;
    pub mod state;
    mod stateright;
    mod step;
    mod sync;
    pub(crate) mod told;
    pub(crate) mod walk;

    pub use chainring_model::prune::Prune;
    pub use chainring_model::release::Release;

    #[cfg(test)]
    pub(crate) use stateright::to_stateright;
}

/// Chains.
pub mod chain {
    pub mod invariants;
    pub mod liveness;
    mod model;
    pub mod models;
    pub mod moment;
    mod reached;
    pub mod reductions;
    mod setup;
    pub(crate) mod simulate;
    #[cfg(test)]
    mod tests;
    pub(crate) mod walk;
    pub mod world;

    pub use reached::Reached;
    pub use setup::{Absent, Client, Mortal, Setup, Since, Stored};
    pub use world::FIRST_EPOCH;
}

/// Rings.
pub mod ring {
    pub(crate) mod invariants;
    pub mod liveness;
    mod machine;
    mod model;
    pub mod models;
    pub mod mutants;
    mod reached;
    mod reductions;
    mod setup;
    pub(crate) mod simulate;
    pub(crate) mod walk;
    pub mod world;

    pub use crate::compat::ring::*;
    pub use invariants::of_ring;
    pub use reached::Reached;
    pub use setup::{Client, How, Mortal, Planted, Setup};
    pub use world::{Action, ProofActor, ProofStore, RingModel, State, System, finished};
}

/// Coordinators by themselves.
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

/// Disks that go back in time, and the witnesses that find them out.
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

/// Front doors, before a cluster that is a map.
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

/// Members by themselves.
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
