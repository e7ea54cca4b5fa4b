//! The rules that a mutant can break, to show that each of them is needed.
//!
//! Code calls `self.keeps(Rule::…)` before it applies a rule, and only a mutant gets `false`.
//! `rule/table.rs` lists the rules, and the proofs crate has the model that catches each mutant.
//!
//! Two rules belong to the process that hosts the actors, so only the proofs crate asks for them:
//! [`Rule::SaveThenSend`] and [`Rule::StoreRequired`].

mod table;

pub use table::Rule;
pub(crate) use table::doc_of_rule;

/// The rules that some code keeps: by default all, and in a mutant all but one.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
pub struct Rules(Option<Rule>);

/// Lets code ask whether to apply a rule.
pub trait Keeps {
    /// Returns `true`, except in the mutant that lacks `rule`.
    fn keeps(&self, rule: Rule) -> bool;
}

/// An actor that can be made a mutant.
pub trait Mutable {
    /// Returns the actor that keeps only these rules. One that is also a `Mechanism` is decided by
    /// the constructor instead, so that production code does not ask for it at run time.
    fn keeping(self, rules: Rules) -> Self;
}

impl Rules {
    /// Returns all rules except `rule`.
    pub(crate) fn lacking(rule: Option<impl Into<Rule>>) -> Self {
        Rules(rule.map(Into::into))
    }
}

impl From<Option<Rule>> for Rules {
    /// Returns all rules except the given one.
    fn from(lacks: Option<Rule>) -> Self {
        Rules(lacks)
    }
}

impl Keeps for Rules {
    #[inline]
    fn keeps(&self, rule: Rule) -> bool {
        self.0 != Some(rule)
    }
}
