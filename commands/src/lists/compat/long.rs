//! The elements of more than 1 MiB that stand among a list's rows of format 5. **This is a stored
//! format**: later releases must read it.
//!
//! Such an element has an empty row. For each, the list's roots end with the varint of its index
//! among the rows, and its [cell](crate::chunks).

use crate::chunks::{Cell, Chunks};
use crate::codec::{Reader, put_varint};
use crate::context::Context;
use crate::error::Result;
use crate::layout::Object;
use crate::limits::VALUE_BYTES;
use crate::rows::Bytes;
use std::collections::BTreeMap;

/// The cells by their indices.
pub(in crate::lists) struct LongElements(BTreeMap<u64, Cell<'static>>);

impl LongElements {
    pub fn read(roots: &mut Reader) -> Option<LongElements> {
        let mut cells = BTreeMap::new();
        while !roots.0.is_empty() {
            let index = roots.varint()?;
            let Cell::Apart { len, first } = Cell::read(roots)? else { return None };
            cells.insert(index, Cell::Apart { len, first });
        }
        Some(LongElements(cells))
    }

    pub fn save(&self, roots: &mut Vec<u8>) {
        for (index, cell) in &self.0 {
            put_varint(roots, *index);
            cell.put(roots);
        }
    }

    pub fn get(&self, index: u64) -> Option<Cell<'static>> {
        self.0.get(&index).copied()
    }

    /// Removes an element, and leaves its chunks to the caller.
    pub fn take(&mut self, index: u64) -> Option<Cell<'static>> {
        self.0.remove(&index)
    }

    /// Replaces the element at `index`, and returns the value of its row.
    pub fn set(
        &mut self,
        context: &mut Context,
        chunks: &mut Chunks,
        index: u64,
        element: &[u8],
    ) -> Result<Bytes> {
        if let Some(old) = self.take(index) {
            old.free(context, &chunks.object)?;
        }
        let Cell::Apart { len, first } = chunks.cell(context, element, VALUE_BYTES)? else {
            return Ok(element.into());
        };
        self.0.insert(index, Cell::Apart { len, first });
        Ok(Bytes::default())
    }

    /// Gives each element the index that `moved` returns, or deletes it.
    pub fn renumber(
        &mut self,
        context: &mut Context,
        object: &Object,
        moved: &dyn Fn(u64) -> Option<u64>,
    ) -> Result<()> {
        context.spend(self.0.len())?;
        for (index, cell) in std::mem::take(&mut self.0) {
            match moved(index) {
                Some(index) => self.0.extend([(index, cell)]),
                None => cell.free(context, object)?,
            }
        }
        Ok(())
    }
}
