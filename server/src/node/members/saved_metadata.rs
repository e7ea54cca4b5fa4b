//! The file `metadata` in a node's directory, with its version of the metadata and its votes.

use crate::tasks::spawn_blocking;
use chainring_model::coordinator::{Key, Row};
use chainring_model::internal::metadata::{Metadata, MetadataActor};
use chainring_model::store::{MapStore, Store};
use chainring_runtime::disk::{Disk, DiskError};
use chainring_runtime::internal::unlocked_disk;
use serde::{Deserialize, Serialize};
use std::path::Path;

const FILE: &str = "metadata";

/// The store of the metadata's actor.
pub(crate) type MetadataStore = MapStore<Key, Row<Metadata>>;

/// The file's value. A new format is a new variant.
#[derive(Deserialize, Serialize)]
enum Saved {
    Format1(Vec<(Key, Row<Metadata>)>),
}

/// Reads a node's store. A node that has never had a version has no file.
pub(crate) fn load(dir: &Path) -> Result<MetadataStore, DiskError> {
    let mut store = MetadataStore::default();
    MetadataActor::init(&mut store);
    let path = dir.join(FILE);
    if path.exists()
        && let Some(Saved::Format1(rows)) = unlocked_disk(path)?.load()?
    {
        rows.into_iter().for_each(|(key, row)| store.put(key, row));
    }
    Ok(store)
}

/// Returns the version in a store.
pub(super) fn decided(store: &MetadataStore) -> Metadata {
    match store.get(&Key::Decided) {
        Some(Row::Decided(metadata)) => metadata,
        _ => Metadata::default(),
    }
}

/// Writes a node's store durably.
pub(crate) async fn save(dir: &Path, store: &MetadataStore) -> Result<(), String> {
    let rows = store.iter().map(|(key, row)| (*key, row.clone())).collect();
    let path = dir.join(FILE);
    let saved = spawn_blocking(move || unlocked_disk(path)?.commit(Saved::Format1(rows))).await;
    saved.map_err(|panic| panic.to_string())?.map_err(|error: DiskError| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring_model::coordinator::Ballot;
    use chainring_model::internal::metadata::{
        Basis, Goal, List, Operation, Request, Stage, Update, Voters, Zone,
    };

    const FIXTURE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/upgrade/metadata-1");

    fn sample() -> MetadataStore {
        let voters = Voters { epoch: 3, nodes: vec![9.into()] };
        let mut metadata = Metadata::founded(voters);
        let basis = Basis { epoch: 4, coordinators: [9.into()].into(), change: None };
        let leave = Operation { id: 5, chain: 1, goal: Goal::Leave(9.into()), stage: Stage::Told };
        for request in [
            Request::List(List { version: metadata.version, text: "list".into() }),
            Request::Operate(Update::Begin(leave, basis)),
            Request::Operate(Update::BeginTask(6, vec![1, 2])),
            Request::Operate(Update::BeginTask(7, vec![3])),
            Request::Zone(9.into(), Zone { name: Some("west".into()), moves: 2 }),
            Request::File(9.into(), true),
            Request::Remove(10.into()),
            Request::BeginRestore { id: 77, after: metadata.restore.begun },
        ] {
            metadata.apply(&request);
        }
        let promised = Ballot { round: 4, proposer: 9.into() };
        let next = Metadata { version: metadata.version + 1, ..metadata.clone() };
        let mut store = MetadataStore::default();
        store.put(Key::Decided, Row::Decided(metadata));
        store.put(Key::Vote, Row::Vote { promised, accepted: Some((promised, next)) });
        store
    }

    #[tokio::test]
    async fn format_1_opens_whole_and_damage_is_found() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(FILE);
        assert_eq!(decided(&load(dir.path()).unwrap()), Metadata::default());
        save(dir.path(), &sample()).await.unwrap();
        assert_eq!(load(dir.path()).unwrap(), sample());

        let mut bytes = std::fs::read(FIXTURE).unwrap();
        std::fs::write(&path, &bytes).unwrap();
        assert_eq!(load(dir.path()).unwrap(), sample());
        bytes[30] ^= 1;
        std::fs::write(&path, &bytes).unwrap();
        assert!(matches!(load(dir.path()), Err(DiskError::Damaged { .. })));
    }
}
