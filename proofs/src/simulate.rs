//! Random simulation of systems that are too large to explore exhaustively. A run uses virtual time
//! and is reproducible from its seed.
//!
//! A search visits every state of a small system; a simulation visits a few states of a large one.
//! It runs the same actors, and checks the same properties after every step that saves or records
//! something. It adds production timeouts, network delays, crashes, pauses, partitions and clock
//! drift, following TigerBeetle's VOPR and FoundationDB's simulator. It can find and replay bugs,
//! but proves nothing.
//!
//! - [`engine`] executes a run, [`weather`] defines its faults, and [`dice`] is its random
//!   generator. A run can also be [scripted](engine::Lead) to replay a search's counterexample;
//! - [`scene`] defines a [`Subject`](scene::Subject): any system of stateright actors with
//!   properties;
//! - `chain::simulate` and `ring::simulate` are such systems, and `clients` is their workload;
//! - [`simulations`](crate::simulations) runs ranges of seeds and reports the results.
//!
//! Faults are injected at random for a while and then stop. All work must finish within a generous
//! time after that, or the run fails with *did not finish*. This is the only liveness property
//! here, and it is tested, not proved.
//!
//! # What is not simulated
//!
//! Handlers are atomic, as in the models. The runtime's own tests check that, so the mutant *send
//! before save* is not caught here. Commit latency is modelled as a delay of the messages that wait
//! for the commit, which looks the same to other actors. Clock rates differ only within the [clock
//! assumption](crate::chain).

pub(crate) mod clients;
pub mod dice;
pub mod engine;
pub mod scene;
pub mod weather;
pub(crate) mod workload;

pub use crate::compat::simulate::*;
