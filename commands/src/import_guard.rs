//! Keeps an import and the cluster's clients from undoing each other's writes.
//!
//! A key that a client writes or deletes during an import is the client's from then on. It expires
//! by the cluster's clock, and no imported command may use it. Other keys expire by the time of the
//! source's log, because a command that is still to come may extend their deadlines.
//!
//! A write counts even if it changes nothing, and so does a read of a stream in a group. With
//! several chains, any imported flush after a client's write is a conflict. Imported keys do not
//! expire while a snapshot or an append-only file loads, and the expiry of clients' keys may be
//! counted and notified late.
//!
//! **This is a stored format.** The [guard's](crate::import_state::Guard) element rows are:
//!
//! | suffix | value |
//! |---|---|
//! | database, short name | empty; a client's key |
//! | 254, short name | empty; a client's library |
//! | 255, database | keys that clients have added, without and with a deadline (8 each, signed) |

use crate::buffer::Cursor;
use crate::codec::Reader;
use crate::context::{Context, Writer};
use crate::error::{Error, Result};
use crate::import_state::{Failure, Guard, ImportState};
use crate::layout::{IMPORT_ROW, Object, Value, element_row, garbage_row, main_key};
use crate::rows::{Bytes, Table};

/// Takes the place of a library's database.
pub(crate) const LIBRARIES: u8 = 254;
const ADDED: u8 = 255;

const LOCKED: Error =
    Error::fixed("TRYAGAIN an import is emptying the cluster; nothing was changed");

/// The import's row.
impl Context<'_> {
    pub fn load_import(&mut self) -> Result<Option<ImportState>> {
        if self.register.is_some() {
            return Ok(None);
        }
        let row = self.buffer.get(Table::Parts, IMPORT_ROW)?;
        row.map(|row| ImportState::decode(&row.value).ok_or(Error::CORRUPT)).transpose()
    }

    /// Writes or deletes the row. The sweep deletes a list of keys that is no longer needed.
    pub fn save_import(&mut self, import: Option<&ImportState>) -> Result<()> {
        let object = |import: Option<&ImportState>| Some(import?.active_guard()?.object);
        let old = object(self.load_import()?.as_ref());
        if let Some(old) = old.filter(|old| Some(*old) != object(import)) {
            self.buffer.write(Table::Parts, &garbage_row(&old), Some(Bytes::default()))?;
        }
        self.has_no_import = false;
        self.buffer.write(Table::Parts, IMPORT_ROW, import.map(|it| it.encode().into()))
    }

    /// Ends an import for good, unless it has ended already.
    pub fn fail_import(&mut self, import: ImportState, why: Failure) -> Result<()> {
        let failed = import.active_guard().map(|guard| Guard { failure: Some(why), ..guard });
        let guard = failed.or(import.guard);
        self.save_import(Some(&ImportState { lease_end: 0, guard, ..import }))
    }

    /// Returns the import, if writes or expiry have to heed it.
    #[inline]
    fn open_import(&mut self) -> Result<Option<ImportState>> {
        if self.has_no_import {
            return Ok(None);
        }
        let is_over = |it: &ImportState| {
            let has_failed = it.failure().is_some() && it.has_client_writes();
            it.has_other_data && it.guard.is_some() && (it.is_finished() || has_failed)
        };
        let import = self.load_import()?.filter(|import| !is_over(import));
        // A write of this entry may yet be undone.
        self.has_no_import = import.is_none() && !self.buffer.has_written(Table::Parts, IMPORT_ROW);
        Ok(import)
    }
}

/// Expiry during an import.
impl Context<'_> {
    /// Returns the time by which imported keys expire, if the clocks can be trusted. A client's
    /// write goes by the cluster's clock, so that it does not build on a key that is due.
    pub fn expiry_clock(&mut self) -> Result<Option<i64>> {
        let Some(now) = self.clock() else { return Ok(None) };
        let import = self.open_import()?.filter(|import| now <= import.lease_end);
        let import = import.filter(|it| it.guard.is_none() || self.writer != Writer::Client);
        Ok(Some(import.map_or(now, |import| now.min(import.source_time))))
    }

    /// Records that a key or some of its fields expire.
    pub fn note_expiry(&mut self, key: &[u8]) -> Result<()> {
        if let Some(import) = self.open_import()?
            && import.active_guard().is_some()
            && self.clock() > Some(import.lease_end)
            && self.writer != Writer::Client
            && !self.is_client_key(key)?
        {
            return self.fail_import(import, Failure::Expired);
        }
        Ok(())
    }
}

/// The keys of clients.
impl Context<'_> {
    /// Says whether a client has written this key during an import that can go on.
    pub fn is_client_key(&mut self, key: &[u8]) -> Result<bool> {
        let guard = self.open_import()?.and_then(|import| import.active_guard());
        guard.map_or(Ok(false), |guard| self.is_recorded(&guard.object, self.db, key))
    }

    fn is_recorded(&mut self, object: &Object, db: u8, key: &[u8]) -> Result<bool> {
        Ok(self.buffer.get(Table::Parts, &element_row(object, &main_key(db, key)))?.is_some())
    }

    /// Notes a conflict if an imported command uses a client's key.
    #[inline]
    pub fn note_use(&mut self, db: u8, key: &[u8]) -> Result<()> {
        if let Writer::Import(Some(object)) = self.writer {
            self.has_conflict |= self.is_recorded(&object, db, key)?;
        }
        Ok(())
    }

    /// Notes a conflict if an imported command empties a database in which a client has a key.
    pub fn note_use_of_all(&mut self, db: u8) -> Result<()> {
        if let Writer::Import(Some(object)) = self.writer {
            let mut keys = Cursor::prefixed(Table::Parts, &element_row(&object, &[db]));
            self.has_conflict |= keys.next(&mut self.buffer)?.is_some();
        }
        Ok(())
    }

    /// Records a write of a key. `change` has its old and its new value, unless the write neither
    /// adds nor removes the key or its deadline.
    #[inline]
    pub fn note_write(&mut self, db: u8, key: &[u8], change: [Option<&Value>; 2]) -> Result<()> {
        match self.writer {
            _ if self.has_no_import => Ok(()),
            Writer::Import(_) => self.note_use(db, key),
            _ => self.record_write(db, key, change),
        }
    }

    fn record_write(&mut self, db: u8, key: &[u8], change: [Option<&Value>; 2]) -> Result<()> {
        let Some(import) = self.open_import()? else { return Ok(()) };
        let Some(guard) = import.guard.filter(|_| !import.is_finished()) else { return Ok(()) };
        // Also after a failure, so that no later import overwrites the key.
        if self.writer == Writer::Client && !guard.has_client_keys {
            self.note_client_write()?;
            let guard = Some(Guard { has_client_keys: true, ..guard });
            self.save_import(Some(&ImportState { guard, has_other_data: true, ..import }))?;
        }
        let Guard { object, failure: None, .. } = guard else { return Ok(()) };
        if !self.is_recorded(&object, db, key)? {
            if self.writer != Writer::Client {
                return Ok(());
            }
            let row = element_row(&object, &main_key(db, key));
            self.buffer.write(Table::Parts, &row, Some(Bytes::default()))?;
        }
        let [old, new] = change.map(|value| value.map(|it| usize::from(it.deadline.is_some())));
        if old == new {
            return Ok(());
        }
        let mut added = self.added_by_clients(&object, db)?;
        old.into_iter().for_each(|at| added[at] -= 1);
        new.into_iter().for_each(|at| added[at] += 1);
        let row = added.map(i64::to_be_bytes).as_flattened().into();
        self.buffer.write(Table::Parts, &element_row(&object, &[ADDED, db]), Some(row))
    }

    /// Returns by how much clients have changed the numbers of keys without and with a deadline.
    pub fn added_by_clients(&mut self, object: &Object, db: u8) -> Result<[i64; 2]> {
        let row = self.buffer.get(Table::Parts, &element_row(object, &[ADDED, db]))?;
        let decode = |mut row: Reader| Some([row.i64()?, row.i64()?]);
        row.map_or(Ok([0; 2]), |row| decode(Reader(&row.value)).ok_or(Error::CORRUPT))
    }

    /// Records that a client writes, so that no import deletes its data by starting again.
    pub fn note_client_write(&mut self) -> Result<()> {
        match self.open_import()? {
            Some(import) if !import.has_other_data => {
                if import.is_locked && self.now()? <= import.lease_end {
                    return Err(LOCKED);
                }
                // Level 2 cannot record the key, so there the import has to end.
                let lease_end = import.guard.map_or(0, |_| import.lease_end);
                self.save_import(Some(&ImportState { has_other_data: true, lease_end, ..import }))
            }
            Some(ImportState { guard: None, lease_end, .. }) if self.clock() > Some(lease_end) => {
                self.save_import(None)
            }
            _ => Ok(()),
        }
    }

    /// Records that a client has flushed or swapped keys. An emptied chain forgets its import.
    pub fn note_client_flush(&mut self) -> Result<()> {
        self.notes.has_flushed |= self.run_level().has_tracking_notes();
        match self.load_import()? {
            None => Ok(()),
            Some(_) if self.buffer.keys() == 0 => self.save_import(None),
            Some(it) => {
                self.fail_import(ImportState { has_other_data: true, ..it }, Failure::Flushed)
            }
        }
    }
}
