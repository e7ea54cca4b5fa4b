//! Checks that the walk's own interpreter agrees with the model.

use super::Protocol;
use crate::checker::reduce::Pruning;
use crate::models::{Config, lack};
use crate::simulate::dice::SeededRng;
use crate::{chain, ring};

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_moves_of_a_walk_lead_to_the_same_state_in_its_model() {
    for seed in 0..40 {
        let Config::Chain(config) = Protocol::Chain.config(seed) else { panic!("a chain") };
        let walked = chain::walk::walked(&config, lack::chain(None, &config, Pruning::Off));
        assert!(walked.agrees_with_model(SeededRng::new(seed)), "{seed}: {config}");
        let Config::Ring(config) = Protocol::Ring.config(seed) else { panic!("a ring") };
        let walked = ring::walk::walked(&config, lack::ring(None, &config, Pruning::Off));
        assert!(walked.agrees_with_model(SeededRng::new(seed)), "{seed}: {config}");
    }
}
