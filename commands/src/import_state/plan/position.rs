//! The position of an import that loads a snapshot. It cannot be resumed, but it shows whether
//! another source is behind the snapshot.

use crate::import_state::ImportState;

/// Marks the offset of a snapshot.
const SNAPSHOT: &str = "snapshot:";

/// Returns the place of an import that loads a snapshot from this offset of a log.
pub fn loading_place(log_id: &str, offset: u64) -> String {
    format!("{log_id} {SNAPSHOT}{offset}")
}

/// Returns the offset up to which a chain may have writes of the log.
pub fn imported_offset(chain: &ImportState) -> Option<u64> {
    let of_snapshot = || chain.place().split(' ').nth(1)?.strip_prefix(SNAPSHOT)?.parse().ok();
    chain.offset().or_else(of_snapshot)
}

#[cfg(test)]
mod tests {
    use super::super::{History, Load, Obstacle, load, resume};
    use super::*;

    #[test]
    fn a_replica_behind_a_half_loaded_snapshot_does_not_replace_it() {
        let position = format!("7f {}", loading_place("log", 100)).into();
        let chains = [ImportState { position, ..ImportState::default() }];
        let source = |offset| History { id: "log".into(), offset, previous: None };
        assert_eq!(load(&chains, &source(99), true), Err(Obstacle::OtherSource));
        assert_eq!(load(&chains, &source(100), true), Ok(Load::Again));
        assert!(resume(&chains, &source(100)).is_none());
    }
}
