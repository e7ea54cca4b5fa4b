//! Keys of any type: finding, storing, deleting and expiring them.

use crate::codec::Reader;
use crate::collection::Collection;
use crate::context::Context;
use crate::error::{Error, Result, SEVERAL_KEYS};
use crate::layout::{COUNTS, EXPIRED_ROW, Kind, MainRow, PLAIN_KEY_BYTES, Value};
use crate::layout::{DEADLINE, FIELD_DEADLINE, deadline_row, deleted_row, is_long, main_key};
use crate::limits::{DATABASES, KEY_BYTES};
use crate::notify::Class;
use crate::register_layout::{self, Held, is_own_key};
use crate::rows::{Bytes, Table};

/// A key as it is stored, whether it is due or not.
pub(crate) struct Stored {
    pub value: Value,
    /// The index of the entry that changed it last.
    pub index: u64,
}

/// All of these work in the selected database.
impl Context<'_> {
    /// What a key holds. A due key is deleted, and is absent.
    pub fn find(&mut self, key: &[u8]) -> Result<Option<Value>> {
        let Some(Stored { value, .. }) = self.stored(key)? else { return Ok(None) };
        if !self.is_due(key, value.deadline)? {
            return Ok(Some(value));
        }
        if self.buffer.index.is_some() || !self.header.hides_due {
            self.expire(key, &value)?;
        }
        Ok(None)
    }

    /// As [`find`](Self::find), with `WRONGTYPE` for a key of another type.
    pub fn find_kind(&mut self, key: &[u8], kind: Kind) -> Result<Option<Value>> {
        match self.find(key)? {
            Some(value) if value.kind != kind => Err(Error::WRONG_TYPE),
            found => Ok(found),
        }
    }

    /// A string's value.
    pub fn string(&mut self, key: &[u8]) -> Result<Option<Bytes>> {
        self.find_kind(key, Kind::String)?.map(|value| self.bytes_of(&value)).transpose()
    }

    /// The collection at `key`, or `WRONGTYPE` for a key of another type.
    pub fn collection(&mut self, key: &[u8], kind: Kind) -> Result<Option<Collection>> {
        if self.has_quick_path(key) {
            self.require_owner(key)?;
            self.note_use(self.db, key)?;
            let Some(row) = self.buffer.get(Table::Keys, &main_key(self.db, key))? else {
                let is_plain = self.db == 0 && self.buffer.get(Table::Strings, key)?.is_some();
                return if is_plain { Err(Error::WRONG_TYPE) } else { Ok(None) };
            };
            let row = MainRow::decode(&row.value)?;
            if row.kind == kind && !self.is_due(key, row.deadline)? {
                return Collection::of_row(key, &row).map(Some);
            }
        }
        self.find_kind(key, kind)?.map(|value| Collection::decode(key, &value)).transpose()
    }

    /// Says whether a collection may go straight to its main row. That counts as less work than in
    /// release 0.1.8, whose entries would end elsewhere in a replay.
    fn has_quick_path(&self, key: &[u8]) -> bool {
        self.may_write_chunks() && !is_long(key)
    }

    /// Writes the main row, which every change of a collection must do, and which aborts `WATCH`.
    /// If the collection is empty and no stream, this deletes the key instead, and notifies `del`
    /// if it existed. The element rows of an empty collection that remain are deleted with it.
    pub fn save(&mut self, collection: &Collection) -> Result<()> {
        let key = &collection.key;
        if collection.total() > 0 || collection.kind == Kind::Stream {
            if self.has_quick_path(key)
                && let row_key = main_key(self.db, key)
                && let Some(old) = self.buffer.get(Table::Keys, &row_key)?
                && let Some(new) = collection.updated_row(&old.value)?
            {
                self.require_owner(key)?;
                self.notes.write(key, true);
                self.note_write(self.db, key, [None; 2])?;
                return self.buffer.write(Table::Keys, &row_key, Some(new));
            }
            self.store(key, &collection.value())
        } else if self.delete(key)? {
            self.notify(Class::Generic, "del", key)
        } else {
            Ok(())
        }
    }

    /// Saves a collection and notifies `event`, in Redis's order: after `new`, and before `del`.
    pub fn save_and_notify(&mut self, it: &Collection, class: Class, event: &str) -> Result<()> {
        if it.total() == 0 && it.kind != Kind::Stream {
            self.notify(class, event, &it.key)?;
            return self.save(it);
        }
        self.save(it)?;
        self.notify(class, event, &it.key)
    }

    /// Makes `key` hold `value`, in place of whatever it holds.
    pub fn store(&mut self, key: &[u8], value: &Value) -> Result<()> {
        if value.kind == Kind::String {
            self.check_value(value.string_len())?;
        }
        let old = self.find(key)?;
        self.replace(key, old.as_ref(), value)
    }

    /// As [`store`](Self::store), for a caller that has just found `old` there.
    pub fn replace(&mut self, key: &[u8], old: Option<&Value>, value: &Value) -> Result<()> {
        if value.object().is_none()
            && (self.wants_chunks(value.body.len()) || self.must_keep_main_row(key, old, value))
        {
            let long = self.new_long_string(old, &value.body, value.deadline)?;
            return self.replace(key, old, &long);
        }
        if let Some(old) = old.filter(|old| old.object() != value.object()) {
            self.drop_elements(old)?;
        }
        self.write_key(key, old, Some(value))?;
        if old.is_none() { self.notify(Class::New, "new", key) } else { Ok(()) }
    }

    /// Says whether a string must not move to `Table::Strings`. A listing takes long names from
    /// that table first, and would miss one that moves there meanwhile.
    pub fn must_keep_main_row(&self, key: &[u8], old: Option<&Value>, new: &Value) -> bool {
        is_long(key)
            && self.may_be_plain(key)
            && new.deadline.is_none()
            && self.may_write_chunks()
            && match old {
                Some(old) => old.deadline.is_some() || old.object().is_some(),
                // To other clients, a key that one entry deletes and sets again was never absent.
                None => self.buffer.has_written(Table::Keys, &main_key(self.db, key)),
            }
    }

    /// Deletes a key of any type, and says whether it existed. It sends no notification.
    pub fn delete(&mut self, key: &[u8]) -> Result<bool> {
        match self.find(key)? {
            Some(old) => self.remove(key, &old).map(|()| true),
            // An import may not have brought the key yet.
            None => self.note_write(self.db, key, [None; 2]).map(|()| false),
        }
    }

    /// Deletes a key that holds `old`.
    pub fn remove(&mut self, key: &[u8], old: &Value) -> Result<()> {
        self.write_key(key, Some(old), None)?;
        self.drop_elements(old)
    }

    /// Deletes a due key that holds `old`.
    pub fn expire(&mut self, key: &[u8], old: &Value) -> Result<()> {
        self.remove(key, old)?;
        self.notes.write(key, false);
        self.note_expiry(key)?;
        self.expired.push((self.db, key.to_vec()));
        let row = self.buffer.get(Table::Parts, EXPIRED_ROW)?;
        let count = row.and_then(|row| Reader(&row.value).u64()).unwrap_or(0).wrapping_add(1);
        self.buffer.write(Table::Parts, EXPIRED_ROW, Some(count.to_be_bytes().into()))?;
        self.notify(Class::Expired, "expired", key)
    }

    /// Says whether a deadline of a key or of one of its fields has passed.
    pub fn is_due(&mut self, key: &[u8], deadline: Option<i64>) -> Result<bool> {
        Ok(deadline.is_some()
            && self.clock() > deadline
            && (self.expiry_clock()? > deadline || self.is_client_key(key)?))
    }

    pub fn stored(&mut self, key: &[u8]) -> Result<Option<Stored>> {
        if key.len() > KEY_BYTES {
            return Err(Error::too_long("key", key.len(), KEY_BYTES));
        }
        if self.register.is_some() {
            return self.stored_in_register(key);
        }
        self.require_owner(key)?;
        self.note_use(self.db, key)?;
        if self.may_be_plain(key)
            && let Some(row) = self.buffer.get(Table::Strings, key)?
        {
            return Ok(Some(Stored { value: Value::string(row.value, None), index: row.index }));
        }
        // Hashing a long key is work too.
        self.spend(key.len() / 64)?;
        let Some(row) = self.buffer.get(Table::Keys, &main_key(self.db, key))? else {
            return Ok(None);
        };
        Ok(Some(Stored { value: MainRow::decode(&row.value)?.value(), index: row.index }))
    }

    fn may_be_plain(&self, key: &[u8]) -> bool {
        self.db == 0 && key.len() <= PLAIN_KEY_BYTES
    }

    /// Changes a key's row from `old` to `new`, with the rows that index and count it. Elements
    /// stay as they are.
    pub fn write_key(
        &mut self,
        key: &[u8],
        old: Option<&Value>,
        new: Option<&Value>,
    ) -> Result<()> {
        if self.register.is_some() {
            return self.write_register(key, new);
        }
        self.record_use(self.db, key);
        self.notes.write(key, true);
        self.note_write(self.db, key, [old, new])?;
        let may_be_plain = self.may_be_plain(key);
        let is_plain = |it: &&Value| may_be_plain && it.object().is_none() && it.deadline.is_none();
        if new.is_none() {
            self.buffer.write(Table::Parts, &deleted_row(self.db, key), Some(Bytes::default()))?;
        }
        if old.iter().chain(&new).any(is_plain) {
            let value = new.filter(is_plain).map(|new| new.body.clone());
            self.buffer.write(Table::Strings, key, value)?;
        }
        let (old, new) = (old.filter(|it| !is_plain(it)), new.filter(|it| !is_plain(it)));
        if old.is_none() && new.is_none() {
            return Ok(());
        }
        let row = main_key(self.db, key);
        self.buffer.write(Table::Keys, &row, new.map(|new| new.encode(key)))?;
        let (before, after) = (old.and_then(|it| it.deadline), new.and_then(|it| it.deadline));
        let fields = [old, new].map(|it| it.and_then(|it| it.field_deadline));
        for (tag, [before, after]) in [(DEADLINE, [before, after]), (FIELD_DEADLINE, fields)] {
            for (deadline, exists) in [(before, false), (after, true)] {
                if let Some(deadline) = deadline.filter(|_| before != after) {
                    let value = exists.then(Bytes::default);
                    self.buffer.write(Table::Parts, &deadline_row(tag, deadline, &row), value)?;
                }
            }
        }
        let change = |before: bool, after: bool| i64::from(after) - i64::from(before);
        let keys = if self.db == 0 { 0 } else { change(old.is_some(), new.is_some()) };
        self.add_to_counts(keys, change(before.is_some(), after.is_some()))
    }

    fn add_to_counts(&mut self, keys: i64, deadlines: i64) -> Result<()> {
        if (keys, deadlines) == (0, 0) {
            return Ok(());
        }
        let old = self.counts(self.db)?;
        let new = [old.0.saturating_add_signed(keys), old.1.saturating_add_signed(deadlines)];
        let value = (new != [0, 0]).then(|| new.map(u64::to_be_bytes).as_flattened().into());
        self.buffer.write(Table::Parts, &[COUNTS, self.db], value)
    }

    /// The stored counts of a database: its keys (0 for database 0), and those with a deadline.
    pub fn counts(&mut self, db: u8) -> Result<(u64, u64)> {
        let Some(row) = self.buffer.get(Table::Parts, &[COUNTS, db])? else { return Ok((0, 0)) };
        let mut reader = Reader(&row.value);
        reader.u64().zip(reader.u64()).ok_or(Error::CORRUPT)
    }

    /// The number of the chain's own keys in a database, including due ones.
    pub fn size(&mut self, db: u8) -> Result<u64> {
        Ok(self.stored_size(db)?.saturating_sub(self.foreign_keys(db)?[0]))
    }

    fn stored_size(&mut self, db: u8) -> Result<u64> {
        if db != 0 {
            return Ok(self.counts(db)?.0);
        }
        let all = self.buffer.keys();
        (1..DATABASES).try_fold(all, |rest, db| Ok(rest.saturating_sub(self.counts(db)?.0)))
    }
}

/// These take the place of the main rows where commands run on a register.
impl Context<'_> {
    fn stored_in_register(&mut self, name: &[u8]) -> Result<Option<Stored>> {
        // Hashing a long key is work too.
        self.spend(name.len() / 64)?;
        if self.register != Some(Some(&*register_layout::key(self.db, name))) {
            return Err(Error::fixed(SEVERAL_KEYS));
        }
        let Some(row) = self.buffer.get(Table::Strings, b"")? else { return Ok(None) };
        let notes = self.buffer.get(Table::Parts, b"")?.map(|notes| notes.value);
        let Held { value, deadline, .. } = Held::of_rows(row.value, notes);
        Ok(Some(Stored { value: Value::string(value, deadline), index: row.index }))
    }

    /// The caller has found the key, so it is the register's.
    fn write_register(&mut self, name: &[u8], new: Option<&Value>) -> Result<()> {
        let name = Some(name).filter(|name| is_long(name) && !is_own_key(self.db, name));
        self.buffer.write(Table::Strings, b"", new.map(|new| new.body.clone()))?;
        self.buffer.write(Table::Parts, b"", new.and_then(|new| Held::notes(new.deadline, name)))
    }
}
