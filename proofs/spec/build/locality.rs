//! Checks that each step of a specification is local, so that one actor can take it on its own.
//!
//! A local step touches only the `Local` fields of the actor given as its first parameter, never
//! depends on the absence of a message, and never retracts a sent message.

use crate::source::{Field, Function, Result, Role};
use crate::term::Term;
use std::collections::BTreeSet;

pub struct Locality<'a> {
    fields: &'a [Field],
    pub actor: Option<Term>,
    /// The fields that the step uses in a way that is not local.
    exceptions: BTreeSet<&'a str>,
}

impl<'a> Locality<'a> {
    pub fn new(fields: &'a [Field]) -> Self {
        Locality { fields, actor: None, exceptions: BTreeSet::new() }
    }

    /// Records a read or write of `field` as non-local if it is a clock or another actor's state.
    pub fn access(&mut self, field: &'a Field, keys: &[Term]) {
        let is_own = self.actor.is_some() && keys.first() == self.actor.as_ref();
        if field.role == Role::Clock || field.role == Role::Local && !is_own {
            self.exceptions.insert(&field.name);
        }
    }

    /// Checks that a guard stays true when more messages are sent.
    pub fn guard(&mut self, term: &Term) {
        self.visit(term, Some(true));
    }

    /// Checks that a key, a value or the condition of a branch is independent of messages.
    pub fn operand(&mut self, term: &Term) {
        self.visit(term, None);
    }

    /// Checks that an assignment is local. A `Sent` field may only be set to true, or increased
    /// with `|=` or `max`.
    pub fn write(&mut self, field: &'a Field, old: &Term, new: &Term) {
        match (new.head(), new.args()) {
            _ if field.role != Role::Sent => self.operand(new),
            ("true", _) => {}
            ("or", [kept, added]) if kept == old => self.operand(added),
            ("ite", [test, higher, kept])
                if kept == old
                    && test.head().starts_with("le.")
                    && test.args() == [old.clone(), higher.clone()] =>
            {
                self.operand(higher);
            }
            _ => _ = self.exceptions.insert(&field.name),
        }
    }

    /// Checks that the step's doc comment lists, after `Not local:`, exactly the fields that the
    /// step uses non-locally.
    pub fn finish(&self, step: &Function) -> Result<()> {
        let declared = step.comment.split_once("Not local:").map_or("", |(_, rest)| rest);
        let declared: BTreeSet<_> = declared.split('`').skip(1).step_by(2).collect();
        if declared == self.exceptions {
            return Ok(());
        }
        Err(format!(
            "it is not local in {:?}, but its comment names {declared:?} after `Not local:`",
            self.exceptions
        ))
    }

    /// Records the `Sent` fields in `term` for which another message could falsify the guard.
    /// `rising` is the polarity of `term`: `Some(true)` if the guard is monotone in it,
    /// `Some(false)` if antitone, and `None` if unknown.
    fn visit(&mut self, term: &Term, rising: Option<bool>) {
        let falling = rising.map(|rising| !rising);
        match (term.head(), term.args()) {
            ("not", [inner]) => self.visit(inner, falling),
            ("forall" | "exists", [_, body]) => self.visit(body, rising),
            ("and" | "or", args) => args.iter().for_each(|arg| self.visit(arg, rising)),
            (head, [low, high]) if head.starts_with("le.") => {
                self.visit(low, falling);
                self.visit(high, rising);
            }
            (head, args) => {
                let sent = self.fields.iter().find(|f| f.role == Role::Sent && f.symbol() == head);
                if let Some(field) = sent.filter(|_| rising != Some(true)) {
                    self.exceptions.insert(&field.name);
                }
                args.iter().for_each(|arg| self.operand(arg));
            }
        }
    }
}
