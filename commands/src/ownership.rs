//! Holds commands to the keys that their chain owns.
//!
//! The sender's map is only a hint. The chain judges by its [`Ownership`], which each entry and
//! each read takes from the rows. So a member that lags cannot answer for a key that has left.

use crate::args::database;
use crate::codec::from_bincode;
use crate::context::{Context, Used};
use crate::error::{Error, Result};
use crate::fact::Fact;
use crate::layout::{OWNERSHIP_ROW, PROGRESS_ROW};
use crate::limits::DATABASES;
use crate::move_state::{Ownership, Progress, Role};
use crate::rows::Table;
use crate::spec::Spec;

/// Lists the databases of which a command reads or changes all keys.
pub(crate) fn whole_databases(spec: &Spec, words: &[&[u8]], selected: u8) -> Vec<u8> {
    match spec.name() {
        _ if spec.has(Fact::ReadsAllKeys) => vec![selected],
        _ if !spec.has(Fact::FlushesKeys) => Vec::new(),
        "flushdb" => vec![selected],
        "swapdb" => words[1..].iter().filter_map(|word| database(word).ok()).collect(),
        _ => (0..DATABASES).collect(),
    }
}

impl Context<'_> {
    /// Reads the chain's row, which counts as no work: entries end where they did without it.
    pub fn load_ownership(&mut self) {
        if self.register.is_none()
            && let Some(row) = self.buffer.stored(Table::Parts, OWNERSHIP_ROW)
        {
            let ownership = Ownership::decode(&row.value);
            self.ownership = Some(ownership.expect("the row of the chain's keys is intact").into());
        }
    }

    pub fn load_progress(&mut self) -> Result<Progress> {
        let row = self.buffer.get(Table::Parts, PROGRESS_ROW)?;
        row.map_or(Ok(Progress::default()), |row| from_bincode(&row.value).ok_or(Error::CORRUPT))
    }

    /// Returns the number of the chain's map.
    pub fn map_number(&self) -> u32 {
        self.ownership.as_ref().map_or(0, |it| it.map.number)
    }

    /// Returns the number of the map by which the run was sent here.
    pub fn route_number(&self) -> u32 {
        self.header.route.map_or(0, |route| route.number)
    }

    /// Says whether a stored key is the chain's own. Others are hidden, and do not expire.
    pub fn owns(&self, db: u8, key: &[u8]) -> bool {
        self.ownership.as_ref().is_none_or(|it| it.owns(db, key))
    }

    /// Ends the item unless the chain owns this key of the selected database.
    #[inline]
    pub fn require_owner(&mut self, key: &[u8]) -> Result<()> {
        if self.ownership.is_none() { Ok(()) } else { self.check_owner(key) }
    }

    fn check_owner(&mut self, key: &[u8]) -> Result<()> {
        if !self.owns(self.db, key) {
            return Err(self.refusal());
        }
        self.record_use(self.db, key);
        Ok(())
    }

    /// A sender with a newer map may be right, and the keys are about to arrive.
    fn refusal(&self) -> Error {
        if self.route_number() > self.map_number() { Error::Moved } else { Error::Foreign }
    }

    /// Records for a move that the item uses a key, and may have changed any of its rows.
    #[inline]
    pub fn record_use(&mut self, db: u8, key: &[u8]) {
        let Some(Ownership { role: Role::Sending(plan), .. }) = self.ownership.as_deref() else {
            return;
        };
        let moves = plan.keys.has(db, key);
        self.used[usize::from(moves)].get_or_insert_with(|| Used::Key(key.into()));
        if moves && plan.copies() && self.buffer.index.is_some() {
            self.touched.insert((db, key.into()));
        }
    }

    /// Ends an item that concerns all keys of a database, or else the whole chain, while some of
    /// them have left their source and have not reached their target.
    pub fn require_settled(&self, db: Option<u8>) -> Result<()> {
        let plan = match self.ownership.as_ref().map(|it| &it.role) {
            Some(Role::Sealed(plan, _)) => plan,
            Some(Role::Receiving(plan)) if self.route_number() > self.map_number() => plan,
            _ => return Ok(()),
        };
        if db.is_none_or(|db| plan.keys.has_some_of(db)) { Err(Error::Moved) } else { Ok(()) }
    }

    /// Checks a command that concerns more than the keys that it names. A node adds up the chains'
    /// answers to a plain `DBSIZE`. Any other use needs all of the database here.
    pub fn require_whole(&mut self, spec: &Spec, words: &[&[u8]]) -> Result<()> {
        if spec.changes_functions() {
            return self.require_settled(None);
        }
        if spec.has(Fact::PicksKey) {
            return self.require_settled(Some(self.db));
        }
        let is_part = spec.is_read_only() && !self.in_script && !self.in_transaction;
        for db in whole_databases(spec, words, self.db) {
            self.require_settled(Some(db))?;
            let Some(it) = self.ownership.as_deref().filter(|_| !is_part) else { continue };
            if it.map.sole_owner(db) != Some(it.chain) {
                return Err(self.refusal());
            }
            if let Role::Sending(plan) = &it.role {
                let sides = [!plan.keys.has_all_of(db), plan.keys.has_some_of(db)];
                for (used, _) in self.used.iter_mut().zip(sides).filter(|(_, is_used)| *is_used) {
                    used.get_or_insert(Used::Database(db));
                }
            }
        }
        Ok(())
    }

    /// Counts the keys of a database that the chain stores and does not own, and those of them
    /// that have a deadline.
    pub fn foreign_keys(&mut self, db: u8) -> Result<[u64; 2]> {
        match self.ownership.as_ref().map(|it| &it.role) {
            Some(Role::Receiving(_) | Role::Erasing(Some(_))) => {
                Ok(self.load_progress()?.foreign[usize::from(db)])
            }
            _ => Ok([0; 2]),
        }
    }

    /// Says whether sweeps must leave the garbage of existing collections alone. A sweep does not
    /// know whose rows it deletes, so it cannot note them, and a target may not have all of them.
    pub fn keeps_garbage(&self) -> bool {
        self.ownership.as_ref().and_then(|it| it.plan()).is_some_and(|plan| plan.copies())
    }
}
