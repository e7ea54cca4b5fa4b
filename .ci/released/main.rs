//! A program for release 0.1.10, which `.ci/api` runs against today's crates. Add to it, but never
//! change it to follow them.

mod search;
mod spawn;
mod types;

use chainring_model::store::MapStore;
use chainring_model::{chain, ring};
use std::error::Error;

type ChainStore = MapStore<chain::Key, chain::Row>;
type Chain = chain::ChainActor<ChainStore>;
type RingStore = MapStore<ring::Key, ring::Row>;
type Ring = ring::RingActor<RingStore>;

fn main() -> Result<(), Box<dyn Error>> {
    types::of_chain();
    types::of_ring();
    types::of_ring_states();
    types::of_both();
    search::chain();
    search::ring();
    spawn::chain()?;
    spawn::ring()
}
