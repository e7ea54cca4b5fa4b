//! Which keys of an export a cluster can hold. A ring has only strings.

use crate::cli::common::keys::{Command, Counted, DATABASES};
use chainring::config::Protocol;
use std::collections::BTreeSet;

/// What a file has, for a cluster of one protocol.
#[derive(Default)]
pub struct Contents {
    is_ring: bool,
    /// How many keys are to be written.
    pub keys: u64,
    /// Their databases, and database 0.
    pub databases: BTreeSet<u32>,
    elsewhere: Counted,
    collections: Counted,
}

impl Contents {
    pub fn new(protocol: Protocol) -> Self {
        Contents { is_ring: protocol == Protocol::Ring, databases: [0].into(), ..Self::default() }
    }

    /// Counts one more command of the file.
    pub fn add(&mut self, command: &Command) {
        if !command.is_first() {
            return;
        }
        if command.db >= DATABASES {
            return self.elsewhere.add(command.key());
        }
        if self.is_ring && !command.is_string() {
            return self.collections.add(command.key());
        }
        self.keys += 1;
        self.databases.insert(command.db);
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
        (!each.is_empty()).then(|| format!("{holds}, but {}", each.join("; ")))
    }

    /// What to do about them.
    pub fn remedy(&self) -> &'static str {
        match self.is_ring {
            true => {
                "Import the file into a chain, or pass --partial to import what a ring can hold"
            }
            false => {
                "Pass --partial to leave them out; `export --from --db N` exports a database as \
                 database 0"
            }
        }
    }
}
