//! The chains that a command without keys concerns.
//!
//! With `cluster-mode`, a `SCAN` during which a move ends goes on through all chains, and a flush
//! during which a move ends answers `UNKNOWN`. What a client publishes on a `__keyspace@` or
//! `__keyevent@` channel counts as a notification of chain 1.

use super::mode::Mode;
use chainring_commands::shard_map::ShardMap;

/// Whose keys a command such as `DBSIZE` covers.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum Scope {
    #[default]
    Cluster,
    /// Those of one chain. In cluster mode, a library asks each master and combines the replies.
    Chain(u32),
}

impl Scope {
    /// Returns the scope of a connection that has not asked for all chains.
    pub fn usual(mode: &Mode) -> Scope {
        let executor = mode.chains().filter(|executor| executor.slot_ranges().is_some());
        executor.map_or(Scope::Cluster, |it| Scope::Chain(it.node().own_chain() as u32))
    }

    /// Lists the chains whose functions change. Chain 0 keeps the functions even without slots, and
    /// no library asks it then.
    pub fn chains_with_functions(self, map: &ShardMap) -> Vec<u32> {
        let mut chains = self.chains(map, None);
        let has_slots = || map.slot_ranges().is_none_or(|all| all.iter().any(|range| range.2 == 0));
        if !chains.contains(&0) && !has_slots() {
            chains.push(0);
        }
        chains
    }

    /// Lists the chains to ask about a database, or about all, in order.
    pub fn chains(self, map: &ShardMap, db: Option<u8>) -> Vec<u32> {
        match self {
            Scope::Cluster => map.chains_of(db),
            Scope::Chain(chain) => vec![chain],
        }
    }
}
