//! A state of any specification, as bytes.

use crate::logic::Scope;
use crate::schema::{Function, Kind, Machine, Schema, name};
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
    pub(crate) fn changes(&self, before: &[u8]) -> String {
        let (mut text, mut previous) = (String::new(), "");
        for (n, (field, keys)) in self.schema.cells(&self.scope).iter().enumerate() {
            if self.cells[n] == before.get(n).copied().unwrap_or(0) {
                continue;
            }
            if std::mem::replace(&mut previous, field.symbol) != field.symbol {
                text += &format!("\n{}:", name(field.symbol));
            }
            text += &match (field.sort, self.cells[n], keys.is_empty()) {
                (0, value, true) => format!(" {}", value == 1),
                (0, 0, false) => format!(" {keys:?}=false"),
                (0, _, false) => format!(" {keys:?}"),
                (_, value, true) => format!(" {value}"),
                (_, value, false) => format!(" {keys:?}={value}"),
            };
        }
        text.trim_start().to_string()
    }
}

impl fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("sizes:")?;
        for n in 1..self.schema.sorts.len() {
            write!(f, " {}={}", self.schema.sorts[n].0, self.scope.sizes[n])?;
        }
        write!(f, "\n{}", self.changes(&[]))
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
