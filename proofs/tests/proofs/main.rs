//! The checker's tests. They are one program, so that the checker is compiled for them once.
//!
//! The `#[ignore]` tests repeat `chainring check` with all models or mutants. `.ci/run` runs them.
//! Other long searches are ignored only in a build with debug assertions.

mod agreement;
mod assumptions;
mod catalogue;
mod certificate;
mod contents;
mod copies;
mod coverage;
mod gateways;
mod large_entries;
mod liveness;
mod machine;
mod membership;
mod mutants;
mod reductions;
mod refinement;
mod ring;
mod ring_contents;
mod ring_refinement;
mod simulate;
mod views;
mod walk;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
