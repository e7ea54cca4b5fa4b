//! How far a chain has applied another server's log. **This is a stored format**: the row `i` of
//! `Parts` has the fields of [`ImportState`] in their order, in 8, 8, 8, 1, 1 bytes and the rest.
//!
//! A later command of that log may extend a key's deadline. So while it is applied, keys expire by
//! the log's time. That only ever makes them expire later.

use crate::codec::Reader;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::IMPORT_ROW;
use crate::rows::Table;

const LOCKED: Error =
    Error::fixed("TRYAGAIN an import is emptying the cluster; nothing was changed");

#[derive(Default)]
pub(crate) struct ImportState {
    /// All that the source has written before this time has been applied.
    pub source_time: i64,
    /// The import counts as abandoned after this time, and keys expire as usual.
    pub lease_end: i64,
    /// The number of the source's keys and commands that were not applied.
    pub failures: u64,
    /// Whether the chain has data that is not from the source.
    pub has_other_data: bool,
    /// Whether a client's first write is refused, since the import is emptying the chains.
    pub is_locked: bool,
    /// The importer's name for the place in the log.
    pub position: Vec<u8>,
}

impl ImportState {
    pub fn load(context: &mut Context) -> Result<Option<ImportState>> {
        if context.register.is_some() {
            return Ok(None);
        }
        let decode = |mut row: Reader| {
            let (source_time, lease_end, failures) = (row.i64()?, row.i64()?, row.u64()?);
            let (has_other_data, is_locked, position) = (row.bool()?, row.bool()?, row.0.into());
            Some(ImportState {
                source_time,
                lease_end,
                failures,
                has_other_data,
                is_locked,
                position,
            })
        };
        let row = context.buffer.get(Table::Parts, IMPORT_ROW)?;
        row.map(|row| decode(Reader(&row.value)).ok_or(Error::CORRUPT)).transpose()
    }

    pub fn save(&self, context: &mut Context) -> Result<()> {
        let numbers =
            [self.source_time, self.lease_end, self.failures as i64].map(i64::to_be_bytes);
        let flags = [self.has_other_data, self.is_locked].map(u8::from);
        let row = [numbers.as_flattened(), &flags, &self.position].concat();
        context.has_no_import = false;
        context.buffer.write(Table::Parts, IMPORT_ROW, Some(row.into()))
    }
}

impl Context<'_> {
    /// Returns the time by which keys expire, if the clocks can be trusted.
    pub fn expiry_clock(&mut self) -> Result<Option<i64>> {
        let Some(now) = self.clock() else { return Ok(None) };
        let import = self.import_state()?.filter(|import| now <= import.lease_end);
        Ok(Some(import.map_or(now, |import| now.min(import.source_time))))
    }

    /// Records that a client writes, so that no import deletes its data by starting again.
    pub fn note_client_write(&mut self) -> Result<()> {
        match self.import_state()? {
            Some(import) if !import.has_other_data => {
                if import.is_locked && self.now()? <= import.lease_end {
                    return Err(LOCKED);
                }
                ImportState { has_other_data: true, ..import }.save(self)
            }
            // An import that is over leaves no row, so that later writes need not read it.
            Some(import) if self.clock().is_some_and(|now| now > import.lease_end) => {
                self.buffer.write(Table::Parts, IMPORT_ROW, None)
            }
            _ => Ok(()),
        }
    }

    /// Records that a client empties a database, after which an import must start again.
    pub fn note_client_flush(&mut self) -> Result<()> {
        self.notes.has_flushed |= self.run_level().has_tracking_notes();
        self.import_state()?.map_or(Ok(()), |it| ImportState { lease_end: 0, ..it }.save(self))
    }

    fn import_state(&mut self) -> Result<Option<ImportState>> {
        let import = if self.has_no_import { None } else { ImportState::load(self)? };
        self.has_no_import = import.is_none();
        Ok(import)
    }
}
