//! What an importer may do with the chains' states, decided before it changes any of them.

pub(crate) mod position;

use super::ImportState;
use position::imported_offset;

/// The logs whose writes a source has.
#[derive(Clone, Debug, Default, Hash, PartialEq)]
pub struct History {
    /// The ID of its own log.
    pub id: String,
    /// How many bytes it has of that. A replica may have fewer than the cluster.
    pub offset: u64,
    /// The ID of its log before a failover or a restart, and how many bytes it has of that.
    pub previous: Option<(String, u64)>,
}

impl History {
    /// Says whether a chain has imported nothing that the source lacks.
    fn includes(&self, chain: &ImportState) -> bool {
        let is_ahead = self.id == chain.log_id() && imported_offset(chain) > Some(self.offset);
        self.continues(chain) && !is_ahead
    }

    /// Says whether the source's log begins with all that a chain has imported, or will once the
    /// source has caught up.
    fn continues(&self, chain: &ImportState) -> bool {
        let is_prefix = |(id, end): &(String, u64)| {
            id == chain.log_id() && chain.offset().is_some_and(|offset| offset <= *end)
        };
        self.id == chain.log_id() || self.previous.as_ref().is_some_and(is_prefix)
    }
}

/// What becomes of the cluster's data when a snapshot is loaded.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Load {
    /// There is none.
    IntoEmpty,
    /// It is from an unfinished import of the same source, and is deleted first.
    Again,
    /// It stays unless the snapshot overwrites it. Only the user can ask for this.
    Beside,
}

/// Why a snapshot may not be loaded.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Obstacle {
    /// A move is finished.
    Finished,
    /// Clients have written to the cluster.
    OtherData,
    /// The cluster has imported writes that the source lacks.
    OtherSource,
}

/// Says whether an importer that has left the chains at these positions may go on after a break.
/// Otherwise another importer has taken over, or a client has emptied the cluster.
pub fn still_owns(chains: &[ImportState], positions: &[Vec<u8>]) -> bool {
    chains.iter().map(|chain| &chain.position).eq(positions)
}

/// Returns the chain that is furthest behind, if the import can be resumed at its place.
pub fn resume<'a>(chains: &'a [ImportState], source: &History) -> Option<&'a ImportState> {
    let can_resume = |chain: &ImportState| {
        chain.active_guard().is_some() && chain.offset().is_some() && source.continues(chain)
    };
    chains.iter().min_by_key(|chain| chain.offset()).filter(|_| chains.iter().all(can_resume))
}

/// Decides how a snapshot is loaded. `has_data` must have been read after the chains' states.
///
/// # Errors
/// If that would overwrite or delete data for which the user's consent is needed.
pub fn load(chains: &[ImportState], source: &History, has_data: bool) -> Result<Load, Obstacle> {
    let is_written = chains.iter().any(|chain| chain.has_other_data);
    if !has_data && !is_written {
        Ok(Load::IntoEmpty)
    } else if chains.iter().any(ImportState::is_finished) {
        Err(Obstacle::Finished)
    } else if is_written || chains.iter().any(|chain| chain.position.is_empty()) {
        Err(Obstacle::OtherData)
    } else if chains.iter().all(|chain| source.includes(chain)) {
        Ok(Load::Again)
    } else {
        Err(Obstacle::OtherSource)
    }
}
