//! Checks that the walk's own interpreter agrees with the model.

use super::Protocol;
use crate::catalogue::{Lack, Subject};
use crate::checker::reduce::Pruning;
use crate::ring::traffic::Traffic;
use crate::simulate::dice::SeededRng;
use crate::{chain, ring};

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_moves_of_a_walk_lead_to_the_same_state_in_its_model() {
    let intact = Lack::from(None);
    for seed in 0..40 {
        let Subject::Chain(setup) = Protocol::Chain.subject(seed) else { panic!("a chain") };
        let walked = chain::walk::walked(&setup, intact.chain(&setup, Pruning::Off));
        assert!(walked.agrees_with_model(SeededRng::new(seed)), "{seed}: {setup}");
        let Subject::Ring(setup) = Protocol::Ring.subject(seed) else { panic!("a ring") };
        let walked = ring::walk::walked(&setup, intact.ring(&setup, Traffic::Single, Pruning::Off));
        assert!(walked.agrees_with_model(SeededRng::new(seed)), "{seed}: {setup}");
    }
}
