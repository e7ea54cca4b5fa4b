//! Checks that each query is in a decidable fragment of first-order logic.
//!
//! A function of a universal variable, or an `exists` under a `forall`, makes terms of one sort
//! from those of another. Each such dependency is an edge in a graph of sorts. If the graph is
//! acyclic, a solver needs only finitely many terms.

use crate::ALL;
use crate::query::{Obligation, Theory};
use crate::term::Term;
use std::collections::{BTreeMap, BTreeSet};

type Edges = BTreeSet<(String, String)>;

/// The universal variables that each bound variable depends on.
type Bound = BTreeMap<String, BTreeSet<String>>;

/// Adds the dependencies between sorts in `term` to `edges`, and returns the term's free universal
/// variables. `signs` lists the polarities in which the term occurs.
fn visit(term: &Term, signs: &[bool], bound: &Bound, edges: &mut Edges) -> BTreeSet<String> {
    let edge = |from: &String, to: &Term| (Term::atom(from).sort().into(), to.sort().into());
    let mut free = bound.get(term.head()).cloned().unwrap_or_default();
    if let Some((variables, body)) = term.quantified() {
        for sign in signs {
            let mut inner = bound.clone();
            if *sign == term.is("forall") {
                inner.extend(variables.iter().map(|it| (it.to_string(), [it.to_string()].into())));
            } else {
                let outer = visit(body, &[*sign], bound, &mut Edges::new());
                for variable in &variables {
                    edges.extend(outer.iter().map(|from| edge(from, variable)));
                    inner.insert(variable.to_string(), outer.clone());
                }
            }
            free.extend(visit(body, &[*sign], &inner, edges));
        }
        free.retain(|name| !variables.iter().any(|it| it.is(name)));
        return free;
    }
    let signs: &[bool] = match (term.head(), signs) {
        ("and" | "or", _) => signs,
        ("not", [sign]) => &[!sign],
        _ => &[true, false],
    };
    for arg in term.args() {
        free.extend(visit(arg, signs, bound, edges));
    }
    if !term.args().is_empty() && !term.is("ite") && term.sort() != "Bool" {
        edges.extend(free.iter().map(|from| edge(from, term)));
    }
    free
}

/// Returns the edges of the sort dependency graph from which a cycle is reachable.
fn cycles(facts: &[Term]) -> Edges {
    let mut edges = Edges::new();
    for fact in facts {
        visit(fact, &[true], &Bound::new(), &mut edges);
    }
    loop {
        let before = edges.clone();
        edges.retain(|(_, to)| before.iter().any(|(from, _)| from == to));
        if edges == before {
            return edges;
        }
    }
}

#[test]
fn no_query_has_a_cycle_of_sorts() {
    for specification in &ALL {
        let theory = Theory::new(specification.schema, None);
        for obligation in Obligation::all(theory.schema) {
            let query = theory.query(obligation).unwrap_or_default();
            assert_eq!(cycles(&query.facts), Edges::new(), "{}: {obligation}", specification.name);
        }
    }
}

#[test]
fn a_cycle_through_a_function_and_a_witness_is_found() {
    let fact: Term = "(forall ((a.A A)) (exists ((b.B B)) (= a.A (f.A b.B))))".parse().unwrap();
    assert!(cycles(&[fact.clone().negated()]).is_empty());
    assert!(!cycles(&[fact]).is_empty());
}
