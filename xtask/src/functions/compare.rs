//! Compares the marks of nodes and of models with the reasons.

use super::REASONS;
use super::instrument::{Function, mark};
use crate::mutate::report::Reason;
use std::collections::BTreeSet;

/// The marks that each side has left.
pub struct Marked {
    pub nodes: BTreeSet<String>,
    pub models: BTreeSet<String>,
    pub walks: BTreeSet<String>,
}

impl Marked {
    /// Returns the differences as text, with those that walks execute apart, and the totals.
    pub fn summary(&self, functions: &[Function], reasons: &[Reason]) -> String {
        let has = |marks: &BTreeSet<String>, it: &Function| marks.contains(&mark(it));
        let unchecked = functions.iter().filter(|it| !has(&self.models, it));
        let (differences, unreached): (Vec<_>, Vec<_>) =
            unchecked.partition(|it| has(&self.nodes, it));
        let (walked, unwalked): (Vec<_>, Vec<_>) =
            differences.iter().copied().partition(|it| has(&self.walks, it));
        let (listed, unlisted): (Vec<_>, Vec<_>) =
            unreached.into_iter().partition(|it| has_reason(it, reasons));
        let mut text = String::new();
        for (title, functions) in [
            ("executed by neither nodes nor models", unlisted),
            ("listed, but not executed by nodes this time", listed),
            ("executed by nodes and by walks, but by no model", walked),
            ("executed by nodes, but by no model or walk", unwalked),
        ] {
            text += &format!("\n## {} {title}\n\n", functions.len());
            text.extend(functions.into_iter().map(|it| said(it) + "\n"));
        }
        let count = |marks| functions.iter().filter(|it| has(marks, it)).count();
        let (all, nodes, models) = (functions.len(), count(&self.nodes), count(&self.models));
        text + &format!(
            "\nOf {all} functions, nodes execute {nodes} and models {models}. Nodes execute {} \
             that no model does.\n",
            differences.len()
        )
    }

    /// Returns the differences without a reason, and the stale reasons. Whether a reason is stale
    /// does not depend on what torture has reached.
    pub fn complaints(&self, functions: &[Function], reasons: &[Reason]) -> Vec<String> {
        let (checked, unchecked): (Vec<_>, Vec<_>) =
            functions.iter().partition(|it| self.models.contains(&mark(it)));
        let open = unchecked.into_iter().filter(|it| self.nodes.contains(&mark(it)));
        let open = open.filter(|it| !has_reason(it, reasons)).map(|it| {
            format!("{}: let a default model execute it, or give a reason in {REASONS}", said(it))
        });
        let stale = reasons.iter().filter(|reason| checked.iter().any(|it| reason.is_of(it)));
        let stale = stale.map(|reason| remove(reason, "a model executes it"));
        open.chain(stale).chain(gone(functions, reasons)).collect()
    }
}

/// Returns a complaint for each reason that names no function.
pub fn gone(functions: &[Function], reasons: &[Reason]) -> Vec<String> {
    let gone = reasons.iter().filter(|reason| !functions.iter().any(|it| reason.is_of(it)));
    gone.map(|reason| remove(reason, "there is no such function")).collect()
}

fn has_reason(function: &Function, reasons: &[Reason]) -> bool {
    reasons.iter().any(|reason| reason.is_of(function))
}

fn remove(Reason { line, of: [_, function, _], .. }: &Reason, why: &str) -> String {
    format!("{REASONS}:{line}: {function}: {why}, so remove this line")
}

fn said(Function { file, line, function, what, .. }: &Function) -> String {
    format!("{file}:{line}: {function}: {what}")
}
