//! Subtrees that a trim has detached, and that sweeps delete.

use super::{Nodes, Shape};
use crate::buffer::Cursor;
use crate::chunks;
use crate::codec::Reader;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::{DETACHED, numbered_row};
use crate::rows::Table;

/// Says whether a sweep has done enough.
type IsFull<'a> = &'a dyn Fn(&Context) -> bool;

/// Deletes detached subtrees, and says whether more may be left.
pub(crate) fn delete_detached(context: &mut Context, is_full: IsFull) -> Result<bool> {
    let mut markers = Cursor::prefixed(Table::Parts, &[DETACHED]);
    while let Some((marker, value)) = markers.next(&mut context.buffer)? {
        context.require_head()?;
        let decode = |mut key: Reader, mut value: Reader| {
            let shape = Shape { width: value.u8()?.into(), has_cell: value.bool()? };
            Some((Nodes { object: key.array()?, shape }, key.u64()?))
        };
        let (nodes, number) = decode(Reader(&marker[1..]), Reader(&value)).ok_or(Error::CORRUPT)?;
        if !nodes.delete(context, number, is_full)? {
            return Ok(true);
        }
        context.buffer.write(Table::Parts, &marker, None)?;
    }
    Ok(false)
}

impl Nodes {
    /// Leaves a subtree to sweeps.
    pub(super) fn detach(&self, context: &mut Context, number: u64) -> Result<()> {
        let shape = [self.shape.width as u8, self.shape.has_cell.into()];
        let marker = numbered_row(DETACHED, &self.object, number);
        context.buffer.write(Table::Parts, &marker, Some(shape.into()))
    }

    /// Deletes a subtree, and says whether it got to the end. A node goes after its children, so
    /// the next sweep finds the rest.
    fn delete(&self, context: &mut Context, number: u64, is_full: IsFull) -> Result<bool> {
        if is_full(context) {
            return Ok(false);
        }
        let Some(node) = self.load(context, number)? else { return Ok(true) };
        if node.height == 0 {
            self.free(context, &node, 0..node.len())?;
        }
        for child in &node.children {
            if !self.delete(context, child.number, is_full)? {
                return Ok(false);
            }
        }
        chunks::delete(context, &self.object, number).map(|()| true)
    }
}
