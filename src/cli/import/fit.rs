//! What a file has, and which of that a cluster can hold. A ring has only strings.

use super::logged::{empties, keys, part_width};
use super::redis_files::Item;
use crate::cli::common::keys::{Command, Counted, DATABASES};
use chainring::config::Protocol;
use chainring_commands::limits::KEY_BYTES;
use chainring_commands::shard_map::ShardMap;
use chainring_commands::{SCRIPT_BYTES, Spec, lookup};
use chainring_tools::log::Logged;
use std::collections::{BTreeMap, BTreeSet};

/// The most kinds of things that are named as left out.
const KINDS: usize = 100;

/// A summary of a file's contents, checked against the target cluster's protocol.
#[derive(Default)]
pub struct Contents {
    is_ring: bool,
    /// How keys are spread, if there are several chains.
    pub placement: Option<ShardMap>,
    /// Whether its log has a command such as `FLUSHALL`, which deletes keys without naming them.
    pub empties: bool,
    /// How many keys are to be written.
    pub keys: u64,
    /// How many commands of a log follow them.
    pub logged: u64,
    /// The database in which the log after a snapshot begins.
    pub log_database: u32,
    /// The databases that are written, and database 0.
    pub databases: BTreeSet<u32>,
    /// Whether libraries of functions are written or deleted.
    pub has_functions: bool,
    /// The keys that the cluster will refuse for their size.
    pub too_long: Counted,
    last_too_long: u64,
    elsewhere: Counted,
    collections: Counted,
    left_out: BTreeMap<String, Counted>,
}

impl Contents {
    pub fn new(protocol: Protocol) -> Self {
        Contents { is_ring: protocol == Protocol::Ring, databases: [0].into(), ..Self::default() }
    }

    /// Counts one more part of the file.
    pub fn add(&mut self, item: &Item) {
        match item {
            Item::Key(command) => self.add_key(command),
            Item::LeftOut(what, key) => self.leave_out(what, key),
            Item::LogDatabase(db) => self.log_database = *db,
            Item::Logged(command) => {
                self.logged += 1;
                let (name, key) =
                    (&command.words[0], command.words.get(1).map_or(&[][..], |it| it));
                self.has_functions |= name == b"FUNCTION";
                self.empties |= empties(command);
                if command.db >= DATABASES {
                    self.leave_out("databases above 15", key);
                } else if lookup(name).is_none() {
                    let name = name[..name.len().min(64)].escape_ascii();
                    self.leave_out(&format!("the command {name}"), key);
                } else if lookup(name).is_some_and(Spec::is_eval) {
                    self.leave_out("scripts that are logged in place of their writes", b"EVAL");
                } else if self.spans_chains(command) {
                    self.leave_out("commands on keys of several chains", key);
                } else if command.is_cut {
                    self.too_long.add(key);
                }
                let written = [command.db].into_iter().chain(command.other_database());
                self.databases.extend(written.filter(|db| *db < DATABASES));
            }
        }
    }

    fn spans_chains(&self, command: &Logged) -> bool {
        self.placement.as_ref().filter(|_| part_width(command).is_none()).is_some_and(|map| {
            let place = |key| map.place(command.db as u8, key);
            keys(command).windows(2).any(|it| place(it[0]) != place(it[1]))
        })
    }

    fn add_key(&mut self, command: &Command) {
        let (key, number) = (command.key(), command.number);
        if (command.is_cut || key.len() > KEY_BYTES) && self.last_too_long != number {
            self.last_too_long = number;
            self.too_long.add(key);
        }
        self.has_functions |= command.is_library() && !self.is_ring;
        if command.is_library() && self.is_ring {
            self.leave_out("functions on a ring", key);
        } else if command.is_library() && command.words.iter().any(|it| it.len() > SCRIPT_BYTES) {
            self.leave_out(&format!("libraries above {} KiB", SCRIPT_BYTES >> 10), key);
        }
        if !command.is_first() || command.is_library() {
            return;
        }
        if command.db >= DATABASES {
            return self.elsewhere.add(key);
        }
        if self.is_ring && !command.is_string() {
            return self.collections.add(key);
        }
        self.keys += 1;
        self.databases.insert(command.db);
    }

    fn leave_out(&mut self, what: &str, key: &[u8]) {
        let has_room = self.left_out.len() < KINDS || self.left_out.contains_key(what);
        self.left_out.entry(if has_room { what } else { "more" }.into()).or_default().add(key);
    }

    /// The command, if the cluster can hold its key.
    pub fn fitted(&self, command: Command) -> Option<Command> {
        (command.db < DATABASES && (!self.is_ring || command.is_string())).then_some(command)
    }

    /// What the cluster cannot hold, in a sentence, if there is any.
    pub fn misfits(&self) -> Option<String> {
        let each = [
            self.collections.said("key is a collection", "keys are collections"),
            self.elsewhere.said("key is in another database", "keys are in other databases"),
        ];
        let each: Vec<_> = each.into_iter().flatten().collect();
        let holds = match self.is_ring {
            true => "a ring holds only strings, in databases 0 to 15",
            false => "a chain has databases 0 to 15",
        };
        let keys = (!each.is_empty()).then(|| format!("{holds}, but {}", each.join("; ")));
        let lacking = self.left_out.iter().flat_map(|(what, cases)| {
            cases.said("case", "cases").map(|cases| format!("Chainring lacks {what} ({cases})"))
        });
        keys.into_iter().chain(lacking).reduce(|all, next| format!("{all}; {next}"))
    }

    /// Refuses what the cluster cannot hold whole, unless a `partial` import is wanted.
    pub fn accept(&self, partial: bool) -> Result<(), String> {
        let remedy = match (self.is_ring, self.left_out.is_empty()) {
            (true, _) => {
                "Import the file into a chain, or pass --partial to import what a ring can hold"
            }
            (false, true) => {
                "Pass --partial to leave them out; `export --from --db N` exports a database as \
                 database 0"
            }
            (false, false) => "Pass --partial to leave that out",
        };
        match self.misfits() {
            Some(misfits) if !partial => {
                return Err(format!("nothing was imported: {misfits}. {remedy}"));
            }
            Some(misfits) => show!("Not all is imported: {misfits}.\n"),
            None => {}
        }
        Ok(())
    }
}
