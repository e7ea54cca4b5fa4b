//! Compares the translated formulas with the compiled specifications.
//!
//! In a wholly random state nearly every guard and invariant is false. So the states here come from
//! recorded traces, with a varying fraction of their values randomized.

use crate::query::{Theory, rewrite};
use crate::schema::{Function, Kind};
use crate::term::Term;
use crate::{ALL, Snapshot, Specification};
use fastrand::Rng;
use std::collections::{BTreeMap, BTreeSet};

/// Evaluates terms in one state, as SMT-LIB defines them.
struct Evaluator<'a> {
    state: &'a Snapshot,
    /// Each field's offset in `state.cells`, and the sorts of its keys.
    fields: BTreeMap<&'static str, (usize, &'static [usize])>,
    variables: Vec<(Term, u8)>,
}

impl<'a> Evaluator<'a> {
    fn new(state: &'a Snapshot) -> Self {
        let (mut fields, mut first) = (BTreeMap::new(), 0);
        for field in state.schema.fields {
            fields.insert(field.symbol, (first, field.keys));
            first += state.scope.count(field.keys);
        }
        Evaluator { state, fields, variables: Vec::new() }
    }

    fn bind(&mut self, function: &Function, args: &[u8]) {
        self.variables.extend(function.params.iter().map(|it| Term::atom(it)).zip(args.to_vec()));
    }

    fn value_with(&mut self, term: &Term, variables: &[Term], values: &[u8]) -> u8 {
        let outer = self.variables.len();
        self.variables.extend(variables.iter().cloned().zip(values.iter().copied()));
        let value = self.value(term);
        self.variables.truncate(outer);
        value
    }

    fn holds(&mut self, term: &Term) -> bool {
        self.value(term) == 1
    }

    fn value(&mut self, term: &Term) -> u8 {
        let Snapshot { schema, scope, cells } = self.state;
        u8::from(match (term.head(), term.args()) {
            ("and", [a, b]) => self.holds(a) && self.holds(b),
            ("or", [a, b]) => self.holds(a) || self.holds(b),
            ("not", [a]) => !self.holds(a),
            ("=", [a, b]) => self.value(a) == self.value(b),
            ("ite", [test, a, _]) if self.holds(test) => return self.value(a),
            ("ite", [_, _, b]) => return self.value(b),
            ("forall" | "exists", _) => {
                let ((bound, body), for_all) = (term.quantified().unwrap(), term.is("forall"));
                let sort = |it: &Term| schema.sorts.iter().position(|s| s.0 == it.sort()).unwrap();
                let sorts: Vec<_> = bound.iter().map(sort).collect();
                let mut test = |at: &[u8]| self.value_with(body, &bound, at) == u8::from(for_all);
                scope.every(&sorts, &mut test) == for_all
            }
            ("true", []) => true,
            (head, []) if head == "false" || head.starts_with("zero.") => false,
            (head, [a, b]) if head.starts_with("le.") => self.value(a) <= self.value(b),
            (head, keys) => {
                if let Some((_, value)) = self.variables.iter().rfind(|(it, _)| it == term) {
                    return *value;
                }
                let ((first, sorts), mut offset) = (self.fields[head], 0);
                for (key, sort) in keys.iter().zip(sorts) {
                    offset =
                        offset * usize::from(scope.sizes[*sort]) + usize::from(self.value(key));
                }
                return cells[first + offset];
            }
        })
    }
}

struct Comparison {
    rng: Rng,
    /// The (function name, result) pairs seen so far, to check that both results are covered.
    seen: BTreeSet<(&'static str, bool)>,
}

impl Comparison {
    fn random_args(&mut self, function: &Function, state: &Snapshot) -> Vec<u8> {
        function.sorts.iter().map(|sort| self.rng.u8(..state.scope.sizes[*sort])).collect()
    }

    fn disturb(&mut self, state: &Snapshot) -> Snapshot {
        let (mut state, one_in) = (state.clone(), self.rng.choice([1, 4, 16, 64]).unwrap());
        let mut cells = state.cells.iter_mut();
        for field in state.schema.fields {
            for cell in cells.by_ref().take(state.scope.count(field.keys)) {
                if self.rng.u8(..one_in) == 0 {
                    *cell = self.rng.u8(..state.scope.sizes[field.sort]);
                }
            }
        }
        state
    }

    /// Checks that a step's formulas and its compiled code agree on the guard, on the next state,
    /// and on one random invariant in that state.
    fn step(&mut self, theory: &Theory, step: &Function, args: &[u8], state: &Snapshot) {
        let (mut machine, mut evaluator) = (state.machine(), Evaluator::new(state));
        evaluator.bind(step, args);
        let allowed = evaluator.holds(&theory.formulas[step.number]);
        let call = || state.schema.call(step, args);
        assert_eq!(machine.take(step, args).is_ok(), allowed, "{}\n{state:?}", call());
        self.seen.insert((step.name, allowed));
        let updates = if allowed { &theory.updates[step.number][..] } else { &[] };
        let mut next = state.clone();
        for (field, new) in updates {
            let (first, sorts) = evaluator.fields[field];
            let key = |(n, sort): (usize, &usize)| Term::key(n, state.schema.sorts[*sort].0);
            let keys: Vec<_> = sorts.iter().enumerate().map(key).collect();
            for (n, at) in state.scope.tuples(sorts).iter().enumerate() {
                next.cells[first + n] = evaluator.value_with(new, &keys, at);
            }
        }
        assert_eq!(Snapshot::of(state.schema, &mut *machine), next, "{}", call());
        let goal = self.rng.choice(state.schema.all(Kind::Invariant)).unwrap();
        let args = self.random_args(goal, state);
        evaluator.bind(goal, &args);
        let holds = evaluator.holds(&rewrite(&theory.formulas[goal.number], updates));
        assert_eq!(machine.evaluate(goal, &args), holds, "{} after {}", goal.name, step.name);
    }

    /// Checks that a predicate's formula agrees with its compiled code. Prefers arguments that give
    /// the rarer result: true for a reachability goal, otherwise false.
    fn predicate(&mut self, theory: &Theory, predicate: &Function, state: &Snapshot) {
        let (machine, mut evaluator) = (state.machine(), Evaluator::new(state));
        let mut args = self.random_args(predicate, state);
        for _ in 0..10 * args.len() {
            if machine.evaluate(predicate, &args) != (predicate.kind == Kind::Situation) {
                args = self.random_args(predicate, state);
            }
        }
        evaluator.bind(predicate, &args);
        let holds = evaluator.holds(&theory.formulas[predicate.number]);
        assert_eq!(machine.evaluate(predicate, &args), holds, "{}\n{state:?}", predicate.name);
        self.seen.insert((predicate.name, holds));
    }
}

fn compare(specification: &Specification) {
    let schema = specification.schema;
    let mut comparison = Comparison { rng: Rng::with_seed(1), seen: BTreeSet::new() };
    let whole = Theory::new(schema, None);
    for run in super::runs(specification) {
        let (transitions, last) = run.replay(specification).unwrap();
        let mutant = Theory::new(schema, last.scope.without);
        for (step, args, state) in &transitions {
            comparison.step(&mutant, step, args, state);
            let mut state = comparison.disturb(state);
            state.scope.without = None;
            comparison.step(&whole, step, args, &state);
        }
        // A claim or an invariant that has not failed yet gets more states.
        for goal in [Kind::Claim, Kind::Invariant].into_iter().flat_map(|it| schema.all(it)) {
            for _ in 0..100 {
                if !comparison.seen.contains(&(goal.name, false)) {
                    let state = comparison.disturb(&last);
                    comparison.predicate(&mutant, goal, &state);
                }
            }
        }
        for state in [comparison.disturb(&last), comparison.disturb(&last), last] {
            for function in schema.functions {
                if function.kind == Kind::Step {
                    let args = comparison.random_args(function, &state);
                    comparison.step(&mutant, function, &args, &state);
                } else {
                    comparison.predicate(&mutant, function, &state);
                }
            }
        }
    }
    for function in schema.functions {
        let has_given = |result| comparison.seen.contains(&(function.name, result));
        assert!(has_given(true), "`{}` was never true", function.name);
        assert!(has_given(false) || function.formula == "true", "`{}` never failed", function.name);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn formulas_agree_with_the_compiled_code_on_random_states() {
    ALL.iter().for_each(compare);
}
