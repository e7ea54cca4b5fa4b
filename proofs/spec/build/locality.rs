//! Checks that one actor can take a step on its own.
//!
//! A local step touches only the `Local` fields of its first parameter, never depends on the
//! absence of a message, and takes no message back.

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

    /// Checks a read or a write.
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

    /// Checks an assignment. A message may only be set, or raised with `|=` or `max`.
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

    /// Compares the exceptions with those that the step's comment names after `Not local:`.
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

    /// `rising` says whether a greater value of `term` favours the guard, if that is known.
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
