//! Re-exports under the module paths of an earlier release, so that programs written for that
//! release still compile. New code should import the original items.
//!
//! Each module here is re-exported at the crate root, or merged into the top-level module of the
//! same name. `compat/` has what the released actors need in order to be checked.
//!
//! These items of commit cd87285 have no alias. Each is followed by what replaces it.
//!
//! - the model's `Mechanism::TailCommitsLog`: nothing; `Mechanism::ALL` lists the mechanisms
//! - the model's `coordinator::Coordinator::is_past`: `prune::Prune`
//! - `catalogue::Subject::Council`: `Subject::Coordinators`
//! - `catalogue::Steps::Torn`: `Steps::CrashPoints`
//! - `torn::{Torn, TornState, TornAction}`, `chain::Setup::{torn, check_torn}`:
//!   `Checked::crash_points`, of any model
//! - `drive::drive`: `checker::schedule::follow`
//! - `drive::numbered`: `checker::schedule::names`
//! - `explore::serve`: the command `chainring explore`; `checker::explore` for the steps of a state
//! - `ring::catalogue`: `ring::models::all`, or `catalogue::all`
//! - `ring::{mutant, script}`: `mutants::of`
//! - `mutants::Mutant::{property, script}`: the fields `falls` and `schedule`
//! - `history::History::invoke`: `History::call` and `History::begin`
//! - `history::Decisions::{grant, keep_grants, end_grants, ended}`: nothing; `checker::clock`
//!   orders timers
//! - `simulate::{chain::Simulated, ring::Simulated, ring::Chronicle}`: `simulations::Simulation`
//! - `simulate::engine::DID_NOT_FINISH`: `claim::Claim::DidNotFinish.name()`
//! - the field `simulate::scene::Scene::under_way`: the method of that name
//! - `invariants::pending`, `shared::Table`, `spent::alike`: nothing

mod calls;
pub(crate) mod catalogue;
pub(crate) mod chain_actors;
pub(crate) mod chain_models;
pub(crate) mod chain_setup;
pub(crate) mod chain_world;
mod conversions;
pub(crate) mod entry;
pub(crate) mod mutants;
pub(crate) mod ring_actors;
pub(crate) mod ring_setup;
pub(crate) mod ring_world;
pub(crate) mod rules;

/// See [`checker::checked`](crate::checker::checked).
pub mod checked {
    pub use crate::checker::checked::{Checked, Pruning};
    pub use crate::checker::state::CheckedState;
}

/// See [`coordinators`](crate::coordinators).
pub mod council {
    pub use crate::coordinators::Setup as Council;
    pub use crate::coordinators::world::{
        CoordinatorsModel as CouncilModel, ProofActor as CouncilActor, ProofStore as CouncilStore,
    };
}

/// See [`checker::schedule`](crate::checker::schedule).
pub mod drive {
    pub use crate::checker::schedule::{Followed as Drive, names, show};
}

/// See [`checker::graph`](crate::checker::graph).
pub mod graph {
    use crate::claim::Claim;

    pub use crate::checker::graph::{Graph, run};

    /// The name of [`Claim::CanFinish`].
    pub const CAN_FINISH: &str = Claim::CanFinish.name();
}

/// See [`chain::invariants`](crate::chain::invariants).
pub mod invariants {
    pub use crate::chain::Reached;
    pub use crate::chain::invariants::{
        agreement, at_most_once, bounded, durable, epochs_advance, finish, handover, held,
        in_process_requests, incarnations_grow, linearizable, of_chain, one_view, refused,
        retained, stable, update_propagation,
    };
}

/// See [`membership`](crate::membership).
pub mod membership {
    pub use crate::membership::world::{
        Lives, ProofActor as MemberActor, ProofStore as MemberStore,
    };
    pub use crate::membership::{Reached as Met, Setup as Membership};
}

/// See [`history::linearizable`](crate::history::linearizable).
pub mod possible {
    pub use crate::history::linearizable::Linearizations as Possible;
}

/// See [`checker::schedule`](crate::checker::schedule).
pub mod ring {
    pub use crate::checker::schedule::names;
}

/// See [`checker::run`](mod@crate::checker::run).
pub mod run {
    pub use crate::checker::run::{Options, Progress, Report, Search, Trace, Verdict, run};
}

/// See [`checker::intern`](crate::checker::intern).
pub mod shared {
    pub use crate::checker::intern::{Intern as Share, Interned as Shared, Mix};
}

/// See [`simulations`](crate::simulations).
pub mod simulate {
    pub use crate::simulations::{Failure, Options, Progress, Report, Simulation};
}

/// See [`checker::state`](crate::checker::state).
pub mod system {
    pub use crate::checker::state::{
        Effect as Deed, EffectOf as DeedOf, EnvelopeOf as Parcel, Envelopes as Parcels,
        Internable as Part, System, effects as deeds, opened,
    };
}

/// See [`checker::crash_points`](crate::checker::crash_points).
pub mod torn {
    pub use crate::checker::checked::Order;
}

/// See [`chain::world`](crate::chain::world).
pub mod world {
    pub use crate::chain::world::{
        ChainModel, Member, ProofActor, ProofStore, Sight, System, World, chain, decided, finished,
        installed, members, messages, newest, teachings, views,
    };
}
