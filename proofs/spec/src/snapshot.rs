//! A state of any specification, as bytes.

use crate::logic::Scope;
use crate::schema::{Function, Kind, Machine, Schema, name, node_name};
use crate::{chain, purge, ring};
use std::fmt;
use std::hash::{Hash, Hasher};

/// A state of a specification. Its `Debug` output shows only the values that are not zero or false.
#[derive(Clone)]
pub struct Snapshot {
    pub(crate) schema: &'static Schema,
    pub(crate) scope: Scope,
    pub(crate) cells: Vec<u8>,
}

impl Snapshot {
    pub(crate) fn of(schema: &'static Schema, machine: &mut (dyn Machine + 'static)) -> Self {
        Snapshot { schema, scope: *machine.scope(), cells: machine.save() }
    }

    pub(crate) fn machine(&self) -> Box<dyn Machine> {
        let mut machine = (self.schema.new)(self.scope);
        machine.load(&self.cells);
        machine
    }

    /// Returns the first predicate of this kind that does not hold.
    pub(crate) fn violated(&self, kind: Kind) -> Option<&'static Function> {
        let machine = self.machine();
        self.schema.functions.iter().find(|it| it.kind == kind && !machine.holds(it))
    }

    /// Formats a line for each field whose values differ from `before`. An empty `before` counts as
    /// all zeros.
    fn differences(&self, before: &[u8]) -> String {
        let (schema, mut text, mut previous) = (self.schema, String::new(), "");
        for (n, (field, ranks)) in schema.cells(&self.scope).iter().enumerate() {
            if self.cells[n] == before.get(n).copied().unwrap_or(0) {
                continue;
            }
            text += &match std::mem::replace(&mut previous, field.symbol) == field.symbol {
                true => ", ".to_string(),
                false => format!("\n{}: ", name(field.symbol)),
            };
            let keys = field.keys.iter().zip(ranks);
            let keys: Vec<_> = keys.map(|(sort, rank)| schema.element(*sort, *rank)).collect();
            let key = if keys.len() > 1 { format!("({})", keys.join(", ")) } else { keys.concat() };
            let value = schema.element(field.sort, self.cells[n]);
            text += &match &*value {
                _ if keys.is_empty() => value,
                "true" => key,
                _ => format!("{key} → {value}"),
            };
        }
        text.trim_start().to_string()
    }
}

/// What the pages of the explorer show of a state. Not a stable API.
#[doc(hidden)]
impl Snapshot {
    /// Formats a line for each field that differs from an earlier state of the same system.
    pub fn changes(&self, before: &Snapshot) -> String {
        self.differences(&before.cells)
    }

    /// Returns the state as the chain's own type, if it is of the chain.
    pub fn chain(&self) -> Option<chain::State> {
        self.typed(&chain::proof::SCHEMA, chain::State::new)
    }

    /// Returns the state as the ring's own type, if it is of the ring.
    pub fn ring(&self) -> Option<ring::State> {
        self.typed(&ring::proof::SCHEMA, ring::State::new)
    }

    /// Returns the state as the type of `purge`, if it is of that specification.
    pub fn purge(&self) -> Option<purge::State> {
        self.typed(&purge::proof::SCHEMA, purge::State::new)
    }

    /// Lists each node's letter, with the fields that have one value for each node.
    pub fn nodes(&self) -> Vec<(char, Vec<(&'static str, String)>)> {
        let Some(sort) = self.schema.sorts.iter().position(|(name, _)| *name == "Node") else {
            return Vec::new();
        };
        let mut nodes: Vec<_> =
            (0..self.scope.sizes[sort]).map(|rank| (node_name(rank), Vec::new())).collect();
        for ((field, ranks), value) in self.schema.cells(&self.scope).iter().zip(&self.cells) {
            if field.keys == [sort] {
                let value = self.schema.element(field.sort, *value);
                nodes[usize::from(ranks[0])].1.push((name(field.symbol), value));
            }
        }
        nodes
    }

    fn typed<S: Machine + 'static>(&self, schema: &Schema, new: fn(Scope) -> S) -> Option<S> {
        std::ptr::eq(self.schema, schema).then(|| {
            let mut state = new(self.scope);
            (&mut state as &mut dyn Machine).load(&self.cells);
            state
        })
    }
}

impl fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("sizes of the sorts:")?;
        for n in 1..self.schema.sorts.len() {
            write!(f, " {}={}", self.schema.sorts[n].0, self.scope.sizes[n])?;
        }
        write!(f, "\n{}", self.differences(&[]))
    }
}

impl PartialEq for Snapshot {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self.schema, other.schema)
            && self.scope == other.scope
            && self.cells == other.cells
    }
}

impl Hash for Snapshot {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.cells.hash(hasher);
    }
}
