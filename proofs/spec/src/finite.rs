//! Passes finite states to a solver, and reads them back.

use crate::logic::Scope;
use crate::query::{Query, Theory};
use crate::schema::{Field, Schema};
use crate::snapshot::Snapshot;
use crate::solver::{Answer, Seek, Solver};
use crate::term::Term;

/// Tells whether the solver finds that `state` satisfies the query.
pub fn satisfies(
    solver: Solver,
    theory: &Theory,
    query: &Query,
    state: &Snapshot,
) -> Result<bool, String> {
    let schema = theory.schema;
    let mut script = theory.script(query) + &domains(schema, &state.scope, true);
    for ((field, keys), value) in schema.cells(&state.scope).iter().zip(&state.cells) {
        let (cell, value) = (cell(schema, field, keys), element(schema, field.sort, *value));
        script += &format!("(assert (= {cell} {value}))\n");
    }
    Ok(matches!(solver.check(&script, "", Seek::Model)?, Answer::Sat(_)))
}

/// Looks for a small state that satisfies the query, and for the values of its constants.
pub fn find(
    solver: Solver,
    theory: &Theory,
    query: &Query,
) -> Result<Option<(Snapshot, Vec<u8>)>, String> {
    let schema = theory.schema;
    for size in [2, 3, 4] {
        let mut bound = Scope::default();
        bound.sizes[1..].fill(size);
        let mut asked = query.constants.clone();
        for (sort, &size) in bound.sizes[..schema.sorts.len()].iter().enumerate() {
            for rank in 0..size {
                asked.push(element(schema, sort, rank));
            }
        }
        for (field, keys) in &schema.cells(&bound) {
            asked.push(cell(schema, field, keys));
        }
        let script = theory.script(query) + &domains(schema, &bound, false);
        let command = format!("(get-value {})", Term::List(asked.into()));
        if let Answer::Sat(values) = solver.check(&script, &command, Seek::Model)? {
            return Ok(values.parse().ok().and_then(|it| decode(theory, query, &bound, &it)));
        }
    }
    Ok(None)
}

/// Decodes the solver's reply to `get-value`, merging elements that are equal in its model.
fn decode(
    theory: &Theory,
    query: &Query,
    bound: &Scope,
    values: &Term,
) -> Option<(Snapshot, Vec<u8>)> {
    let schema = theory.schema;
    let value = |term: &Term| {
        values.items().iter().find(|pair| pair.items().first() == Some(term))?.args().first()
    };
    // For each sort, one representative element (the first) for each distinct value.
    let mut distinct: Vec<Vec<u8>> = Vec::new();
    let rank = |sort: usize, among: &[u8], term: &Term| {
        let wanted = Some(value(term)?);
        Some(among.iter().position(|it| value(&element(schema, sort, *it)) == wanted)? as u8)
    };
    let mut scope = Scope { without: theory.without, ..Scope::default() };
    for sort in 0..schema.sorts.len() {
        distinct.push(Vec::new());
        for n in 0..bound.sizes[sort] {
            if rank(sort, &distinct[sort], &element(schema, sort, n)).is_none() {
                distinct[sort].push(n);
            }
        }
        scope.sizes[sort] = distinct[sort].len() as u8;
    }
    let (mut cells, mut constants) = (Vec::new(), Vec::new());
    for (field, keys) in &mut schema.cells(&scope) {
        for (key, sort) in keys.iter_mut().zip(field.keys) {
            *key = distinct[*sort][usize::from(*key)];
        }
        cells.push(rank(field.sort, &distinct[field.sort], &cell(schema, field, keys))?);
    }
    for constant in &query.constants {
        let sort = schema.sorts.iter().position(|(name, _)| *name == constant.sort())?;
        constants.push(rank(sort, &distinct[sort], constant)?);
    }
    Some((Snapshot { schema, scope, cells }, constants))
}

/// Declares the elements of each sort in SMT-LIB, in order. Unless `exact` is set, elements may
/// coincide, so a sort may be smaller than `scope` says.
fn domains(schema: &Schema, scope: &Scope, exact: bool) -> String {
    let mut script = String::new();
    for (sort, (name, is_ordered)) in schema.sorts.iter().enumerate().skip(1) {
        let mut cases = format!("false (= a zero.{name})");
        for rank in 1..scope.sizes[sort] {
            let new = element(schema, sort, rank);
            script += &format!("(declare-const {new} {name})\n");
            cases += &format!(" (= a {new})");
            for lower in (0..rank).map(|rank| element(schema, sort, rank)) {
                if *is_ordered {
                    script += &format!("(assert (le.{name} {lower} {new}))\n");
                }
                if exact {
                    script += &format!("(assert (distinct {lower} {new}))\n");
                }
            }
        }
        script += &format!("(assert (forall ((a {name})) (or {cases})))\n");
    }
    script
}

fn element(schema: &Schema, sort: usize, rank: u8) -> Term {
    match (schema.sorts[sort].0, rank) {
        ("Bool", _) => Term::truth(rank == 1),
        (sort, 0) => Term::atom(&format!("zero.{sort}")),
        (sort, _) => Term::atom(&format!("element.{rank}.{sort}")),
    }
}

fn cell(schema: &Schema, field: &Field, keys: &[u8]) -> Term {
    let keys: Vec<_> = (0..keys.len()).map(|n| element(schema, field.keys[n], keys[n])).collect();
    Term::apply(field.symbol, &keys)
}
