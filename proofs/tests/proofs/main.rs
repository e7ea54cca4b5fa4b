//! The checker's tests. They are one program, so that the checker is compiled for them once.

mod agreement;
mod catalogue;
mod certificate;
mod liveness;
mod membership;
mod mutants;
mod ring;
mod simulate;
mod views;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
