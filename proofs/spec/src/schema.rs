//! What the build script generates for each specification, in types that all of them share.

use crate::logic::{Scope, Sort, Step, Values};
use crate::term::Term;

/// The declarations and formulas of a specification.
pub struct Schema {
    /// Each sort's name, and whether it is ordered. The first is `Bool`.
    pub sorts: &'static [(&'static str, bool)],
    pub rules: &'static [&'static str],
    pub fields: &'static [Field],
    pub functions: &'static [Function],
    /// The name and the doc comment of each function.
    pub comments: &'static [(&'static str, &'static str)],
    /// The path and the text of each source file.
    pub files: &'static [(&'static str, &'static str)],
    pub hints: &'static [Hint],
    pub new: fn(Scope) -> Box<dyn Machine>,
}

/// A proof hint `(steps, goals, facts)`: the queries for these steps and goals may assume these
/// axioms and invariants.
///
/// Each part is a list of names. `*` means all, and the pseudo-step `claim` selects the queries for
/// safety properties. A fact with parameters is instantiated with the query's constants:
/// `fact(a,b|c)` allows only `a` as the first argument, and `b` or `c` as the second. `+fact` adds
/// the fact's existential variables to the constants. A wrong hint can make a proof fail, but
/// cannot make it unsound.
pub type Hint = (&'static str, &'static str, &'static str);

pub struct Field {
    pub symbol: &'static str,
    pub keys: &'static [usize],
    pub sort: usize,
    pub is_constant: bool,
    pub comment: &'static str,
}

pub struct Function {
    pub number: usize,
    pub name: &'static str,
    pub kind: Kind,
    pub params: &'static [&'static str],
    pub sorts: &'static [usize],
    /// The value of a predicate, or the guard of a step.
    pub formula: &'static str,
    /// The index and the new definition of each field that a step writes.
    pub updates: &'static [(usize, &'static str)],
}

#[derive(Clone, Copy, PartialEq)]
pub enum Kind {
    Claim,
    Step,
    Axiom,
    Invariant,
    Situation,
}

/// A specification's state, with its compiled steps and predicates. Each argument is passed as an
/// element's index in its sort.
pub trait Machine: crate::logic::Logic {
    fn visit_fields(&mut self, visit: &mut dyn FnMut(&mut dyn Cells));
    fn take(&mut self, step: &Function, args: &[u8]) -> Step;
    fn evaluate(&self, predicate: &Function, args: &[u8]) -> bool;
}

impl dyn Machine {
    /// Returns whether a predicate holds: for some arguments if it is a reachability goal,
    /// otherwise for all arguments.
    pub fn holds(&self, predicate: &Function) -> bool {
        let for_all = predicate.kind != Kind::Situation;
        let mut test = |args: &[u8]| self.evaluate(predicate, args) == for_all;
        self.scope().every(predicate.sorts, &mut test) == for_all
    }

    pub fn save(&mut self) -> Vec<u8> {
        let mut cells = Vec::new();
        self.visit_fields(&mut |field| field.save(&mut cells));
        cells
    }

    pub fn load(&mut self, mut cells: &[u8]) {
        self.visit_fields(&mut |field| cells = &cells[field.load(cells)..]);
    }
}

/// Serializes a state field as bytes, one byte for each map entry.
pub trait Cells {
    fn save(&self, cells: &mut Vec<u8>);
    /// Loads the field from the start of `cells`, and returns the number of bytes read.
    fn load(&mut self, cells: &[u8]) -> usize;
}

impl<S: Sort> Cells for S {
    fn save(&self, cells: &mut Vec<u8>) {
        cells.push(self.rank());
    }

    fn load(&mut self, cells: &[u8]) -> usize {
        *self = S::from_rank(cells[0]);
        1
    }
}

impl<S: Sort> Cells for Values<S> {
    fn save(&self, cells: &mut Vec<u8>) {
        for value in &self.values {
            cells.push(value.rank());
        }
    }

    fn load(&mut self, cells: &[u8]) -> usize {
        let mut count = 0;
        for value in &mut self.values {
            *value = S::from_rank(cells[count]);
            count += 1;
        }
        count
    }
}

impl Schema {
    pub fn all(&self, kind: Kind) -> Vec<&'static Function> {
        self.functions.iter().filter(|it| it.kind == kind).collect()
    }

    /// Finds a function named in a proof hint or a recorded trace. The tests cover all such names.
    pub fn function(&self, name: &str) -> &'static Function {
        let found = self.functions.iter().find(|it| it.name == name);
        found.unwrap_or_else(|| panic!("the specification has no function `{name}`"))
    }

    /// Lists every location in a state, as a field and its map keys, in serialization order.
    pub fn cells(&self, scope: &Scope) -> Vec<(&'static Field, Vec<u8>)> {
        let mut cells = Vec::new();
        for field in self.fields {
            for keys in scope.tuples(field.keys) {
                cells.push((field, keys));
            }
        }
        cells
    }

    /// Names an element with its sort, as in `ballot 2`. Nodes have letters, as in `node A`.
    pub fn element(&self, sort: usize, rank: u8) -> String {
        match self.sorts[sort].0 {
            "Bool" => (rank == 1).to_string(),
            "Node" => format!("node {}", node_name(rank)),
            sort => format!("{} {rank}", sort.to_lowercase()),
        }
    }

    /// Formats a call. It names a parameter unless that is called like its sort.
    pub fn call(&self, function: &Function, args: &[u8]) -> String {
        let mut shown = Vec::new();
        for (n, rank) in args.iter().enumerate() {
            let (param, sort) = (name(function.params[n]), function.sorts[n]);
            let element = self.element(sort, *rank);
            let is_plain = param.eq_ignore_ascii_case(self.sorts[sort].0);
            shown.push(if is_plain { element } else { format!("{param}: {element}") });
        }
        format!("{}({})", function.name, shown.join(", "))
    }

    /// Parses a formula, with all rules enabled except `without`.
    pub fn formula(&self, text: &str, without: Option<&str>) -> Term {
        let term = text.parse().expect("the build script has printed a term");
        self.resolve_rules(&term, without)
    }

    fn resolve_rules(&self, term: &Term, without: Option<&str>) -> Term {
        let rule = term.head().strip_prefix("rule.").and_then(|it| name(it).parse::<usize>().ok());
        match (rule, term.quantified()) {
            (Some(number), _) => Term::truth(without != Some(self.rules[number])),
            (_, Some((bound, body))) => {
                Term::quantify(term.head(), &bound, self.resolve_rules(body, without))
            }
            _ => {
                Term::apply(term.head(), &term.map_args(&mut |it| self.resolve_rules(it, without)))
            }
        }
    }
}

/// Returns a node's letter.
pub fn node_name(rank: u8) -> char {
    char::from(b'A' + rank)
}

/// Returns the name that a symbol has in the source.
#[inline(never)]
pub fn name(symbol: &str) -> &str {
    symbol.split_once('.').map_or(symbol, |(name, _)| name)
}

/// Splits a list, and trims its items. Not inlined, to reduce compile time.
#[inline(never)]
pub fn split<'a>(list: &'a str, separator: &str) -> Vec<&'a str> {
    list.split(separator).map(str::trim).filter(|item| !item.is_empty()).collect()
}
