//! The chains that a command without keys concerns.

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

    /// Lists the chains to ask about a database, or about all, in order.
    pub fn chains(self, map: &ShardMap, db: Option<u8>) -> Vec<u32> {
        match self {
            Scope::Cluster => map.chains_of(db),
            Scope::Chain(chain) => vec![chain],
        }
    }
}
