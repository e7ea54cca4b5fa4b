//! Reads the keys from a stopped node's disk, to salvage data from an unrecoverable cluster.
//!
//! The stores record their cluster's id, so the cluster file, which may be lost or modified, is not
//! needed. Only the replica's store is opened and locked, and the journal is replayed in memory.
//! Nothing is written, so this also works on a full disk.

use super::{DiskOf, JOURNAL, StoresError};
use crate::config;
use crate::node::chain::ChainProtocol;
use crate::node::chain::machine::Stored;
use crate::node::protocol::{Protocol, Role, StoreOf, read_kind};
use crate::node::ring::{RingProtocol, named};
use chainring_commands::{long_strings, read_string};
use chainring_model::{chain, kv, ring};
use chainring_runtime::disk::DiskError;
use chainring_runtime::journal::Journal;
use chainring_runtime::store::{LmdbOptions, whose};
use stateright::actor::Id;
use std::fs;
use std::io;
use std::path::Path;
use std::time::SystemTime;

/// The data of a stopped node, and how current it is.
pub struct Rescue {
    /// The id of the node's cluster.
    pub cluster: u64,
    /// The cluster's protocol.
    pub protocol: config::Protocol,
    /// The node's chain number and the total number of chains, if the cluster has several.
    pub chain: Option<(u32, u32)>,
    /// The epoch of the newest view that the node knows.
    pub epoch: u64,
    /// Whether the node is a member of the newest view that it knows.
    pub is_member: bool,
    /// Whether the node's data is complete, with no state transfer in progress.
    pub is_whole: bool,
    /// The extent of the replica's log; `None` for a ring.
    pub history: Option<History>,
    /// The last modification time of the node's journal.
    pub written: Option<SystemTime>,
    /// The keys, each with its value.
    pub pairs: Box<dyn Iterator<Item = (Vec<u8>, Vec<u8>)>>,
}

/// The extent of a chain replica's log.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct History {
    /// The index of the last entry.
    pub last: u64,
    /// The number of entries at the end of the log that are not known to be committed, and may
    /// never have been acknowledged.
    pub unsure: u64,
}

type ActorState = chain::replica::State<StoreOf<ChainProtocol>>;

/// The recovered state of a chain or ring replica, from which its keys are read.
pub(super) enum Keys {
    Chain(Box<ActorState>),
    Ring(Id, Box<ring::AcceptorState<StoreOf<RingProtocol>>>),
}

/// An opened replica store, with the cluster, actor and chain that it belongs to.
struct Found<P: Protocol> {
    store: StoreOf<P>,
    cluster: u64,
    id: Id,
    chain: Option<(u32, u32)>,
    written: Option<SystemTime>,
}

impl Rescue {
    /// Opens the replica's store in a node's directory.
    ///
    /// # Errors
    /// When `dir` is not a node's directory, the node is running, or the replica's store or the
    /// journal is damaged. Also fails if the store has keys that [`pairs`](Self::pairs) would omit:
    /// collections, and strings that have an expiry time, a long key or a database other than 0.
    /// Use [`recreate`](Self::recreate) to read such keys.
    pub fn open(dir: &Path) -> Result<Self, StoresError> {
        let (rescue, state) = Self::look(dir)?;
        let (has_others, pairs): (_, Box<dyn Iterator<Item = _>>) = match state {
            Keys::Chain(state) => {
                let (long, rows) = (long_strings(&Stored(&*state)), state.clone());
                let has_others = long.is_none();
                let long = long.into_iter().flatten().map(move |key| {
                    let value =
                        read_string(&Stored(&*rows), &key).expect("the key was just listed");
                    (kv::Key::from(&key[..]), kv::Value::of(value))
                });
                (has_others, Box::new(state.into_pairs().chain(long)))
            }
            Keys::Ring(id, state) => {
                let is_other = |(key, value): (kv::Key, kv::Value)| {
                    value.deadline().is_some() || named(&key, &value) != (0, &key[..])
                };
                (state.clone().into_pairs(id).any(is_other), Box::new(state.into_pairs(id)))
            }
        };
        if has_others {
            let what = "it has keys that are not plain strings. Read it with `chainring export \
                        --store`, or with `Rescue::recreate`";
            let path = dir.join(Role::Replica.name());
            return Err(DiskError::Foreign { path, what: what.to_string() }.into());
        }
        Ok(Rescue { pairs: Box::new(pairs.map(bytes)), ..rescue })
    }

    /// Opens a node's directory, and calls `emit` for each of the Redis commands that recreate its
    /// keys: with the database, the key, and the arguments. A key's commands are consecutive, and
    /// the last is `PEXPIREAT` if the key has an expiry time. The result has no
    /// [`pairs`](Self::pairs).
    ///
    /// # Errors
    /// A [`StoresError`] when the directory cannot be opened, `InvalidData` when a key cannot be
    /// read, or the first error of `emit`.
    pub fn recreate(
        dir: &Path,
        mut emit: impl FnMut(u8, &[u8], &[&[u8]]) -> io::Result<()>,
    ) -> io::Result<Self> {
        let (rescue, state) = Self::look(dir).map_err(io::Error::other)?;
        match state {
            Keys::Chain(state) => chainring_commands::recreate(&Stored(&*state), emit)?,
            Keys::Ring(id, state) => {
                for (key, value) in state.into_pairs(id) {
                    let (db, name) = named(&key, &value);
                    emit(db, name, &[b"SET", name, &value])?;
                    if let Some(deadline) = value.deadline() {
                        emit(db, name, &[b"PEXPIREAT", name, deadline.to_string().as_bytes()])?;
                    }
                }
            }
        }
        Ok(rescue)
    }

    pub(super) fn look(dir: &Path) -> Result<(Self, Keys), StoresError> {
        // Only a ring's nodes have a store for the failure detector, and nearly all of them do.
        if dir.join(Role::Member.name()).exists() {
            return of_ring(dir);
        }
        match of_chain(dir) {
            // A store that cannot be decoded as a chain's may be a ring's.
            Err(error @ StoresError::Disk(DiskError::Damaged { .. })) => {
                of_ring(dir).map_err(|_| error)
            }
            opened => opened.map(|(rescue, state)| (rescue, Keys::Chain(Box::new(state)))),
        }
    }
}

fn of_chain(dir: &Path) -> Result<(Rescue, ActorState), StoresError> {
    let Found { store, cluster, id, chain, written } = find::<ChainProtocol>(dir)?;
    let replica = chain::Replica::new(chain::Timeouts::default());
    let (state, unsure) = replica.rescued(id, store).ok_or_else(|| without_view(dir))?;
    let rescue = Rescue {
        cluster,
        protocol: config::Protocol::Chain,
        chain,
        epoch: state.view.epoch,
        is_member: state.view.chain.contains(&id),
        is_whole: state.is_whole(),
        history: Some(History { last: state.committed, unsure }),
        written,
        pairs: Box::new(std::iter::empty()),
    };
    Ok((rescue, state))
}

fn of_ring(dir: &Path) -> Result<(Rescue, Keys), StoresError> {
    let Found { store, cluster, id, chain, written } = find::<RingProtocol>(dir)?;
    let node = ring::Node::new(ring::RECENT, ring::Timeouts::default());
    let state = node.rescued(id, store).ok_or_else(|| without_view(dir))?;
    let rescue = Rescue {
        cluster,
        protocol: config::Protocol::Ring,
        chain,
        epoch: state.view.epoch,
        is_member: state.view.members().contains(&id),
        is_whole: state.transfers.is_empty(),
        history: None,
        written,
        pairs: Box::new(std::iter::empty()),
    };
    Ok((rescue, Keys::Ring(id, Box::new(state))))
}

fn bytes((key, value): (kv::Key, kv::Value)) -> (Vec<u8>, Vec<u8>) {
    (key.to_vec(), value.to_vec())
}

/// Opens the replica's store in the node directory `dir`, assuming that it uses protocol `P`.
fn find<P: Protocol>(dir: &Path) -> Result<Found<P>, StoresError> {
    let (path, journal) = (dir.join(Role::Replica.name()), dir.join(JOURNAL));
    let none = || StoresError::NoNode { dir: dir.to_path_buf() };
    let (cluster, kind) = whose(&path).map_err(|error| match error {
        DiskError::Missing { .. } => none(),
        error => error.into(),
    })?;
    let (id, chain) = read_kind(&kind).ok_or_else(none)?;
    let disk = DiskOf::<P>::open(&path, cluster, &kind, LmdbOptions::default())?;
    let store = Journal::look(&journal, &disk)?;
    Ok(Found { store, cluster, id, chain, written: last_written(&journal) })
}

/// Returns the latest modification time of any file in `dir`.
fn last_written(dir: &Path) -> Option<SystemTime> {
    let files = fs::read_dir(dir).ok()?.flatten();
    files.filter_map(|file| file.metadata().ok()?.modified().ok()).max()
}

fn without_view(dir: &Path) -> StoresError {
    let what = "it has no view, which every replica's store has".to_string();
    StoresError::Disk(DiskError::Damaged { path: dir.join(Role::Replica.name()), what })
}
