//! Tests of selecting models by name. (As unit tests of the library, they would compile all models
//! a second time.)

use chainring_proofs::catalogue::{Effort, select};
use chainring_proofs::mutants;

fn names(pattern: &str, effort: Effort) -> Vec<&'static str> {
    let chosen = select(&[pattern.to_string()], effort).expect("it names models");
    chosen.iter().map(|entry| entry.name).collect()
}

#[test]
fn a_whole_name_is_one_model_and_a_first_part_is_a_family() {
    assert_eq!(names("chain-reads", Effort::Default), ["chain-reads"]);
    assert_eq!(names("chain-reads*", Effort::Default), ["chain-reads", "chain-reads-tail"]);
    assert_eq!(names("ring-recent", Effort::Default).len(), 4);
    assert_eq!(names("coordinators", Effort::Default), ["coordinators"]);
    let (family, star) = (names("chain", Effort::Default), names("chain-*", Effort::Default));
    assert!(family.len() > 20 && family == star, "{family:?}");
    // A slow model is selected by its full name, but by default not by its family's prefix.
    assert_eq!(names("chain-four", Effort::Default), ["chain-four"]);
    assert!(!family.contains(&"chain-four"));
    assert!(names("chain", Effort::Deep).contains(&"chain-four"));
}

#[test]
fn a_mistyped_name_gets_the_nearest_ones() {
    for (mistyped, meant) in
        [("chian", "`chain`"), ("chain-raeds", "`chain-reads`"), ("ring-mvoe", "`ring-move`")]
    {
        let said = select(&[mistyped.to_string()], Effort::Default).expect_err(mistyped);
        assert!(said.starts_with(&format!("there is no model `{mistyped}`")), "{said}");
        assert!(said.contains(meant) && said.len() < 200, "{said}");
    }
}

#[test]
fn every_mutant_names_a_model_that_makes_its_claim() {
    for mutant in mutants::all() {
        let (model, falls) = (mutant.entry.name, mutant.falls);
        assert!(mutant.entry.claims().contains(&falls.name()), "{model} does not claim {falls}");
    }
}
