//! Protocol mechanisms that can be disabled by name, to show that each of them is needed.
//!
//! Production actors are built with [`Intact`], which returns a constant, so the check of a
//! mechanism compiles to nothing. A *mutant* is the same actor built [`Without`] one mechanism. The
//! proofs crate lists the property that each mutant violates. It builds the unmodified protocol as
//! `Without(None)`, so that each model is compiled only once.
//!
//! [`Mechanism`] is a closed enum, which programs may match on. An actor's method `breaking` takes
//! the further [`Rule`]s. Both enums name rows of the one list in `rule/table.rs`.

pub use crate::compat::rules::{Mechanism, Rule};

use crate::rule::{self, Keeps, Rules};
use std::fmt::Debug;

/// The set of protocol mechanisms that are enabled in an actor.
pub trait Mechanisms: Clone + Debug + Send + Sync + 'static {
    /// Returns whether `mechanism` is enabled.
    fn has(&self, mechanism: Mechanism) -> bool;

    /// Returns whether `mechanism` is disabled. Code guarded by this check runs only in a mutant.
    #[inline(always)]
    fn lacks(&self, mechanism: Mechanism) -> bool {
        !self.has(mechanism)
    }
}

/// Enables all mechanisms. This is the configuration that runs in production.
#[derive(Clone, Copy, Debug, Default)]
pub struct Intact;

/// All mechanisms except at most one. Models use it for both the protocol and its mutants.
#[derive(Clone, Copy, Debug)]
pub struct Without(pub Option<Mechanism>);

impl Mechanisms for Intact {
    #[inline(always)]
    fn has(&self, _: Mechanism) -> bool {
        true
    }
}

impl Mechanisms for Without {
    fn has(&self, mechanism: Mechanism) -> bool {
        self.0 != Some(mechanism)
    }
}

impl<M: Mechanisms> Keeps for M {
    #[inline]
    fn keeps(&self, rule: rule::Rule) -> bool {
        keeps(self, Rules::default(), rule)
    }
}

/// Asks `mechanisms` for a rule that is a [`Mechanism`], and `rules` for any other.
#[inline]
pub(crate) fn keeps(mechanisms: &impl Mechanisms, rules: Rules, rule: rule::Rule) -> bool {
    match Mechanism::of(rule) {
        Some(mechanism) => mechanisms.has(mechanism),
        None => rules.keeps(rule),
    }
}

/// Implements `Keeps` and `Mutable` for an actor with the fields `mechanisms` and `rules`.
macro_rules! impl_keeps {
    ($actor:ident<$($param:ident),+>) => {
        impl<$($param),+> $crate::rule::Keeps for $actor<$($param),+>
        where
            M: $crate::mechanism::Mechanisms,
        {
            #[inline]
            fn keeps(&self, rule: $crate::rule::Rule) -> bool {
                $crate::mechanism::keeps(&self.mechanisms, self.rules, rule)
            }
        }

        impl<$($param),+> $crate::rule::Mutable for $actor<$($param),+> {
            fn keeping(mut self, rules: $crate::rule::Rules) -> Self {
                self.rules = rules;
                self
            }
        }
    };
}

pub(crate) use impl_keeps;
