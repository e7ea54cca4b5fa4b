use super::walked;
use crate::ring::walk::draw;
use crate::simulate::dice::SeededRng;
use chainring_model::internal::Rule::*;

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn walks_agree_with_their_models() {
    for seed in 0..30 {
        let walk = walked(&draw(&mut SeededRng::new(seed)), None);
        assert!(walk.agrees_with_model(SeededRng::new(!seed)), "{seed}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn walks_find_each_missing_rule_of_promises_in_memory() {
    for rule in [AcceptFenced, PurgeFenced, CopyFenced, CeilingSynced, RegisterSynced] {
        let fails = |seed: u64| {
            let walk = walked(&draw(&mut SeededRng::new(seed)), Some(rule));
            walk.run(SeededRng::new(!seed)).violation.is_some()
        };
        assert!((0..5_000).any(fails), "{rule:?}");
    }
}
