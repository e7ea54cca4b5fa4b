//! Builds the queries of a proof by induction. Each is unsatisfiable if its goal holds.
//!
//! A query asserts that the goal fails. All else in it follows from the axioms, from the
//! invariants before the step, and from the step's guard.

use crate::schema::{Function, Kind, Schema, name, split};
use crate::term::Term;
use std::fmt;

/// A proof obligation: one goal for the solver to prove.
#[derive(Clone, Copy)]
pub struct Obligation {
    /// The step that must preserve `goal`. If `None`, an invariant must hold in the initial state,
    /// and a safety property must follow from the invariants.
    pub step: Option<&'static Function>,
    pub goal: &'static Function,
}

impl Obligation {
    pub fn all(schema: &Schema) -> Vec<Obligation> {
        let mut all = Vec::new();
        for goal in schema.all(Kind::Invariant) {
            all.push(Obligation { step: None, goal });
            for step in schema.all(Kind::Step) {
                all.push(Obligation { step: Some(step), goal });
            }
        }
        for goal in schema.all(Kind::Claim) {
            all.push(Obligation { step: None, goal });
        }
        all
    }

    pub fn is_start(self) -> bool {
        self.step.is_none() && self.goal.kind == Kind::Invariant
    }
}

impl fmt::Display for Obligation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.step {
            Some(step) => write!(f, "`{}` keeps `{}`", step.name, self.goal.name),
            None if self.is_start() => write!(f, "`{}` holds at the start", self.goal.name),
            None => write!(f, "the invariants imply `{}`", self.goal.name),
        }
    }
}

/// The parsed formulas of a specification or of a mutant, indexed by function number.
pub struct Theory {
    pub schema: &'static Schema,
    pub without: Option<&'static str>,
    pub formulas: Vec<Term>,
    pub updates: Vec<Vec<(&'static str, Term)>>,
}

#[derive(Default, PartialEq)]
pub struct Query {
    /// The SMT constants: the goal's arguments, then the step's arguments, then Skolem constants.
    pub constants: Vec<Term>,
    pub facts: Vec<Term>,
}

impl Theory {
    pub fn new(schema: &'static Schema, without: Option<&'static str>) -> Theory {
        let mut theory = Theory { schema, without, formulas: Vec::new(), updates: Vec::new() };
        for function in schema.functions {
            let mut updates = Vec::new();
            for (field, new) in function.updates {
                updates.push((schema.fields[*field].symbol, schema.formula(new, without)));
            }
            theory.formulas.push(schema.formula(function.formula, without));
            theory.updates.push(updates);
        }
        theory
    }

    /// Builds the solver query for an obligation, or returns `None` if the step writes nothing that
    /// the goal reads.
    pub fn query(&self, obligation: Obligation) -> Option<Query> {
        let Obligation { step, goal } = obligation;
        let mut query = Query { constants: params(goal), facts: Vec::new() };
        let before = &self.formulas[goal.number];
        let is_witness = goal.name.starts_with("witness_");
        if let Some(step) = step {
            let after = rewrite(before, &self.updates[step.number]);
            if after == *before {
                return None;
            }
            query.constants.append(&mut params(step));
            query.assume(after.negated(), true);
            query.assume(self.formulas[step.number].clone(), true);
            query.assume(before.clone(), is_witness);
        } else if obligation.is_start() {
            query.assume(rewrite(before, &self.zeros()).negated(), true);
        } else {
            query.assume(before.clone().negated(), true);
        }
        for hint in self.hints(obligation) {
            self.assume_hint(&mut query, hint);
        }
        if is_witness {
            // Try only the known constants as witnesses for the goal's existential quantifier. This
            // weakens the query, which is sound, and keeps it decidable.
            query.facts[0] =
                replace_outer(&query.facts[0], false, &mut |quantifier, bound, body| {
                    let body = Term::quantify(quantifier, &bound[1..], body.clone());
                    let is_all = quantifier == "forall";
                    let mut cases = Term::truth(is_all);
                    for constant in self.constants(&query, bound[0].sort()) {
                        let case = body.substitute(&bound[..1], &[constant]);
                        cases = Term::apply(if is_all { "and" } else { "or" }, &[cases, case]);
                    }
                    cases
                });
        }
        Some(query)
    }

    /// Asserts the axioms for all arguments.
    pub fn axioms(&self) -> Query {
        let mut query = Query::default();
        for axiom in self.schema.all(Kind::Axiom) {
            let formula = self.formulas[axiom.number].clone();
            query.facts.push(Term::quantify("forall", &params(axiom), formula));
        }
        query
    }

    /// Formats a query's declarations and assertions as SMT-LIB, without `check-sat`.
    pub fn script(&self, query: &Query) -> String {
        let mut script = String::from("(set-option :produce-models true)\n(set-logic UF)\n");
        for (sort, is_ordered) in &self.schema.sorts[1..] {
            script += &format!("(declare-sort {sort} 0)\n(declare-const zero.{sort} {sort})\n");
            if *is_ordered {
                script += &TOTAL_ORDER.replace("S", sort);
            }
        }
        for field in self.schema.fields {
            script += &format!("(declare-fun {} (", field.symbol);
            for key in field.keys {
                script += &format!(" {}", self.schema.sorts[*key].0);
            }
            script += &format!(") {})\n", self.schema.sorts[field.sort].0);
        }
        for constant in &query.constants {
            script += &format!("(declare-const {constant} {})\n", constant.sort());
        }
        for fact in &query.facts {
            script += &format!("(assert {fact})\n");
        }
        script
    }

    /// Returns the initial value, zero or false, of each non-constant field.
    fn zeros(&self) -> Vec<(&'static str, Term)> {
        let mut zeros = Vec::new();
        for field in self.schema.fields.iter().filter(|field| !field.is_constant) {
            let zero = format!("zero.{}", self.schema.sorts[field.sort].0);
            zeros.push((field.symbol, Term::atom(if field.sort == 0 { "false" } else { &zero })));
        }
        zeros
    }

    /// Lists the axioms and invariants to assume for an obligation. Those that introduce Skolem
    /// constants come first.
    fn hints(&self, obligation: Obligation) -> Vec<&'static str> {
        if obligation.is_start() {
            return self.schema.all(Kind::Axiom).iter().map(|axiom| axiom.name).collect();
        }
        let names = |list, name| list == "*" || split(list, " ").contains(&name);
        let step = obligation.step.map_or("claim", |step| step.name);
        let mut hints = Vec::new();
        for adds_constants in [true, false] {
            for &(steps, goals, facts) in self.schema.hints {
                let applies = names(steps, step) && names(goals, obligation.goal.name);
                for fact in split(if applies { facts } else { "" }, " ") {
                    if fact.starts_with('+') == adds_constants && !hints.contains(&fact) {
                        hints.push(fact);
                    }
                }
            }
        }
        hints
    }

    fn assume_hint(&self, query: &mut Query, hint: &str) {
        let parts = split(hint.trim_matches(['+', ')']), "(");
        let (fact, wanted) =
            (self.schema.function(parts[0]), split(parts.get(1).unwrap_or(&""), ","));
        assert!(matches!(fact.kind, Kind::Axiom | Kind::Invariant), "`{hint}` cannot be assumed");
        let (params, mut tuples) = (params(fact), vec![Vec::new()]);
        for (n, param) in params.iter().enumerate() {
            for tuple in std::mem::take(&mut tuples) {
                for arg in self.constants(query, param.sort()) {
                    if wanted.get(n).is_none_or(|it| split(it, "|").contains(&name(arg.head()))) {
                        tuples.push([&tuple[..], &[arg]].concat());
                    }
                }
            }
        }
        for args in &tuples {
            let instance = self.formulas[fact.number].substitute(&params, args);
            query.assume(instance, hint.starts_with('+'));
        }
    }

    /// Lists the query's constants of a sort, and the scalar state fields of that sort.
    fn constants(&self, query: &Query, sort: &str) -> Vec<Term> {
        let mut constants = query.constants.clone();
        for field in self.schema.fields.iter().filter(|field| field.keys.is_empty()) {
            constants.push(Term::atom(field.symbol));
        }
        constants.retain(|it| it.sort() == sort);
        constants
    }
}

const TOTAL_ORDER: &str = "\
(declare-fun le.S (S S) Bool)
(assert (forall ((a S)) (le.S zero.S a)))
(assert (forall ((a S) (b S)) (or (le.S a b) (le.S b a))))
(assert (forall ((a S) (b S)) (=> (and (le.S a b) (le.S b a)) (= a b))))
(assert (forall ((a S) (b S) (c S)) (=> (and (le.S a b) (le.S b c)) (le.S a c))))
";

impl Query {
    /// Adds a fact. With `skolemize`, its outer existential variables become new constants.
    fn assume(&mut self, mut fact: Term, skolemize: bool) {
        let mut is_open = skolemize;
        while std::mem::take(&mut is_open) {
            fact = replace_outer(&fact, true, &mut |_, bound, body| {
                let first = self.constants.len();
                for (n, it) in bound.iter().enumerate() {
                    let symbol = format!("{}.c{}.{}", name(it.head()), first + n, it.sort());
                    self.constants.push(Term::atom(&symbol));
                }
                is_open = true;
                body.substitute(bound, &self.constants[first..])
            });
        }
        self.facts.push(fact);
    }
}

/// A callback that builds the replacement for a quantified term from its quantifier, variables and
/// body.
type Replacement<'a> = dyn FnMut(&str, &[Term], &Term) -> Term + 'a;

/// Replaces the outermost existential quantifiers, or the universal ones if `existential` is false.
/// A negated quantifier counts as its dual.
fn replace_outer(term: &Term, existential: bool, replace: &mut Replacement) -> Term {
    match (term.head(), term.quantified()) {
        (head, Some((bound, body))) if term.is("exists") == existential => {
            replace(head, &bound, body)
        }
        (head @ ("and" | "or" | "not"), _) => {
            let existential = existential != (head == "not");
            Term::apply(head, &term.map_args(&mut |arg| replace_outer(arg, existential, replace)))
        }
        _ => term.clone(),
    }
}

/// Replaces fields by their new definitions, so that `term` speaks of the state after a step.
pub fn rewrite(term: &Term, updates: &[(&str, Term)]) -> Term {
    if let Some((bound, body)) = term.quantified() {
        return Term::quantify(term.head(), &bound, rewrite(body, updates));
    }
    let args = term.map_args(&mut |arg| rewrite(arg, updates));
    match updates.iter().find(|(field, _)| term.is(field)) {
        Some((_, new)) => new.at(&args),
        None => Term::apply(term.head(), &args),
    }
}

fn params(function: &Function) -> Vec<Term> {
    function.params.iter().map(|param| Term::atom(param)).collect()
}
