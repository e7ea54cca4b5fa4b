//! Creates a node's stores, and opens them if they match the cluster file.

mod added;
mod rescue;
mod upkeep;

pub(crate) use added::retire;
pub use rescue::{History, Rescue};
pub use upkeep::{compact, verify};

use crate::config::{self, Cluster, NodeConfig, Tuning};
use crate::node::chain::ChainProtocol;
use crate::node::protocol::{ActorConfig, Protocol, Role, StoreOf, actors, read_kind, suffix};
use crate::node::ring::RingProtocol;
use crate::status::me;
use chainring_commands::limits::Memory;
use chainring_commands::shard_map::{Base, Hashing};
use chainring_model::coordinator::View as _;
use chainring_model::ring::{self, SPANS};
use chainring_runtime::disk::{DiskError, Disks};
use chainring_runtime::journal::{Journal, JournalOptions};
use chainring_runtime::store::{DATA, FORMAT, Identity, LmdbDisk, LmdbOptions, LmdbStore, whose};
use std::path::{Path, PathBuf};
use thiserror::Error;

// The store format assumes that a ring replica fetches at most four token ranges at a time: see
// `ring::SPANS`.
const _: () =
    assert!(SPANS <= 4 || FORMAT > 4, "more spans at a time need a higher FORMAT of stores");

/// An error from creating or opening a node's stores.
#[derive(Debug, Error)]
pub enum StoresError {
    /// The replica's store has a different identity than the cluster file specifies.
    #[error(
        "the replica's store in {} has the identity {found}, but the cluster file names {named}. \
         A recreated store lacks data that the {what} relies on: restore the original one",
        dir.display()
    )]
    OtherStore {
        /// The node's directory.
        dir: PathBuf,
        /// The identity in the cluster file.
        named: String,
        /// The identity in the store.
        found: String,
        /// The protocol's name: `chain` or `ring`.
        what: &'static str,
    },
    /// A store was created for a different chain or ring.
    #[error(
        "the store in {} was created for a different {what} than the cluster file describes: the \
         initial members or the coordinators differ. A {what}'s initial members, their order and \
         its first coordinators are fixed when its stores are created: restore the file, including \
         all nodes that have joined since",
        dir.display()
    )]
    OtherView {
        /// The store's directory.
        dir: PathBuf,
        /// The protocol's name: `chain` or `ring`.
        what: &'static str,
    },
    /// Some of the node's stores exist, but at least one is missing.
    #[error(
        "the node's {lost} store is missing from {}, but its other stores exist. If this node has \
         run before, it must not start without that store: restore it, or leave the node stopped \
         and add a replacement (`{} replace`). If the node has never run, its `init` was \
         interrupted: delete {} and run `init` again",
        dir.display(),
        me(),
        dir.display()
    )]
    LostStore {
        /// The node's directory.
        dir: PathBuf,
        /// The name of the missing store.
        lost: String,
    },
    /// A store belongs to the other protocol.
    #[error(
        "the store in {} belongs to a {found}, but the cluster file says that the cluster is a \
         {what}. A store cannot change its protocol: put `protocol = \"{found}\"` back into the \
         file, or give this node its own directory",
        dir.display()
    )]
    OtherProtocol {
        /// The store's directory.
        dir: PathBuf,
        /// The store's protocol.
        found: &'static str,
        /// The protocol in the cluster file.
        what: &'static str,
    },
    /// The directory is not a node's data directory.
    #[error(
        "there is no replica store in {}. Give a node's data directory, which contains `replica` \
         and `journal` and is called `node-ID` by default",
        dir.display()
    )]
    NoNode {
        /// The directory.
        dir: PathBuf,
    },
    /// A store cannot be created or opened.
    #[error("{0}")]
    Disk(#[from] DiskError),
}

/// Creates a new node's stores, and returns the identity of the replica's store.
///
/// # Errors
/// When the stores already exist or cannot be created.
pub fn init(cluster: &Cluster, node: &NodeConfig, base: &Path) -> Result<Identity, StoresError> {
    init_with(cluster, &Tuning::default(), node, base)
}

/// Creates the stores like [`init`], but with the cluster file's tuning. A cluster with [hash
/// tags](Tuning::hash_tags) must use this function.
///
/// # Errors
/// See [`init`].
pub fn init_with(
    cluster: &Cluster,
    tuning: &Tuning,
    node: &NodeConfig,
    base: &Path,
) -> Result<Identity, StoresError> {
    let hashing = tuning.hashing().filter(|_| cluster.first_chains() > 1).unwrap_or_default();
    match cluster.protocol {
        config::Protocol::Chain => init_all::<ChainProtocol>(cluster, hashing, node, base),
        config::Protocol::Ring => init_all::<RingProtocol>(cluster, hashing, node, base),
    }
}

/// Returns the placement that a node's stores were created with, or `None` if the replica's store
/// cannot be read.
pub(crate) fn recorded_base(node: &NodeConfig, base: &Path) -> Option<Base> {
    let (_, kind) = whose(&node.directory(base).join(Role::Replica.name())).ok()?;
    let hashing = [Hashing::Tag, Hashing::Slot].into_iter().find(|it| kind.ends_with(suffix(*it)));
    let chains = read_kind(&kind)?.1.map_or(1, |(_, chains)| chains);
    Some(Base { chains, hashing: hashing.unwrap_or_default() })
}

fn init_all<P: Protocol>(
    cluster: &Cluster,
    hashing: Hashing,
    node: &NodeConfig,
    base: &Path,
) -> Result<Identity, StoresError> {
    let dir = node.directory(base);
    let mut identity = Identity(0);
    let actors = actors::<P>(cluster, node);
    are_all_or_none(&dir, actors.iter().map(|(actor, _)| actor.directory(cluster)))?;
    for (actor, _) in actors {
        let made = init_one::<P>(cluster, hashing, &actor, &dir)?;
        if actor.role == Role::Replica {
            identity = made;
        }
    }
    Ok(identity)
}

fn init_one<P: Protocol>(
    cluster: &Cluster,
    hashing: Hashing,
    actor: &ActorConfig,
    dir: &Path,
) -> Result<Identity, DiskError> {
    let (role, mut first) = (actor.role, P::first_view(cluster, actor.chain));
    // The placeholder view of epoch 0 lists every possible coordinator. Clear the list, so that a
    // standby does not mistake itself for an active coordinator.
    if role == Role::Coordinator && first.epoch() == 0 {
        first = first.with_coordinators(0, Vec::new()).unwrap_or(first);
    }
    let fill = |store: &mut StoreOf<P>| P::init(role, first, store);
    let (path, mut kind) = (dir.join(actor.directory(cluster)), actor.kind(cluster, hashing));
    if actor.is_added_gateway(cluster) {
        kind = added::label(&kind, cluster, actor.chain);
    }
    LmdbDisk::init(&path, cluster.cluster, &kind, options(role), fill)
}

/// Counts the last actors that have never had a store: gateways to added chains, and a standby
/// coordinator if an earlier release initialized the node. The journal lists every store that may
/// have been used, which distinguishes these from lost ones.
fn count_new<P: Protocol>(
    cluster: &Cluster,
    actors: &[(ActorConfig, P::Actor)],
    retired: &[Identity],
    dir: &Path,
) -> Result<usize, DiskError> {
    let is_missing = |actor: &ActorConfig| !may_be_there(&dir.join(actor.directory(cluster)), DATA);
    let may_be_new =
        |it: &ActorConfig| it.role == Role::Coordinator || it.is_added_gateway(cluster);
    let new = actors.iter().rev().take_while(|(it, _)| may_be_new(it) && is_missing(it)).count();
    let old = &actors[..actors.len() - new];
    if new == 0 || old.iter().any(|(actor, _)| is_missing(actor)) {
        return Ok(0);
    }
    let journal = dir.join(JOURNAL);
    let listed = if journal.exists() { DisksOf::<P>::stores(&journal)? } else { Vec::new() };
    let in_use = listed.iter().filter(|store| !retired.contains(store)).count();
    Ok(if in_use <= old.len() { new } else { 0 })
}

/// Returns whether any of a node's stores exists.
pub fn is_initialised(cluster: &Cluster, node: &NodeConfig, base: &Path) -> bool {
    let dir = node.directory(base);
    names(cluster, node).iter().any(|name| may_be_there(&dir, name))
}

/// Returns whether a node has ever opened the stores in this directory.
#[doc(hidden)]
pub fn were_opened(dir: &Path) -> bool {
    may_be_there(dir, JOURNAL)
}

/// Returns the names of a node's stores in its directory.
#[doc(hidden)]
pub fn names(cluster: &Cluster, node: &NodeConfig) -> Vec<String> {
    match cluster.protocol {
        config::Protocol::Chain => directories::<ChainProtocol>(cluster, node).collect(),
        config::Protocol::Ring => directories::<RingProtocol>(cluster, node).collect(),
    }
}

fn directories<P: Protocol>(cluster: &Cluster, node: &NodeConfig) -> impl Iterator<Item = String> {
    actors::<P>(cluster, node).into_iter().map(|(actor, _)| actor.directory(cluster))
}

fn options(role: Role) -> LmdbOptions {
    let map_size = if role == Role::Replica { 64 << 20 } else { 1 << 20 };
    LmdbOptions { map_size, ..LmdbOptions::default() }
}

/// The directory name of the write-ahead journal that a node's stores share.
const JOURNAL: &str = "journal";

pub(crate) type DiskOf<P> = LmdbDisk<<P as Protocol>::Key, <P as Protocol>::Row>;

/// The stores of a node's actors, accessed through their write-ahead journal.
pub(crate) type DisksOf<P> = Journal<<P as Protocol>::Key, <P as Protocol>::Row>;

/// Opens a node's stores, one for each actor, and their journal.
pub(crate) fn open<P: Protocol>(
    cluster: &Cluster,
    hashing: Hashing,
    node: &NodeConfig,
    actors: &[(ActorConfig, P::Actor)],
    base: &Path,
    memory: Memory,
) -> Result<DisksOf<P>, StoresError> {
    let dir = node.directory(base);
    let retired = retire::<P>(cluster, cluster.first_chains(), &dir)?;
    let old = &actors[..actors.len() - count_new::<P>(cluster, actors, &retired, &dir)?];
    are_all_or_none(&dir, old.iter().map(|(actor, _)| actor.directory(cluster)))?;
    let mut disks = Vec::new();
    for (actor, _) in actors {
        // A new store is created only after all other stores have passed their checks.
        if disks.len() >= old.len() {
            init_one::<P>(cluster, hashing, actor, &dir)?;
        }
        disks.push(open_one::<P>(cluster, hashing, node, actor, &dir)?);
    }
    let memory = Some(memory.checkpoint_bytes());
    Ok(Journal::open_within(
        &dir.join(JOURNAL),
        disks,
        &retired,
        JournalOptions::default(),
        memory,
    )?)
}

/// Opens one actor's store, if it matches the cluster file.
fn open_one<P: Protocol>(
    cluster: &Cluster,
    hashing: Hashing,
    node: &NodeConfig,
    actor: &ActorConfig,
    dir: &Path,
) -> Result<DiskOf<P>, StoresError> {
    let path = dir.join(actor.directory(cluster));
    let (role, mut kind) = (actor.role, actor.kind(cluster, hashing));
    if actor.is_added_gateway(cluster) {
        kind = added::recorded_label(kind, &path);
    }
    let opened = LmdbDisk::open(&path, cluster.cluster, &kind, options(role));
    let disk: DiskOf<P> =
        opened.map_err(|error| match other_protocol::<P>(&path, cluster, &kind, &error) {
            Some(found) => StoresError::OtherProtocol { dir: path.clone(), found, what: P::NAME },
            None => error.into(),
        })?;
    let found = disk.identity().to_string();
    let named = node.store.as_ref().filter(|_| role == Role::Replica);
    if let Some(named) = named.filter(|named| **named != found) {
        let named = named.clone();
        return Err(StoresError::OtherStore { dir: dir.into(), named, found, what: P::NAME });
    }
    let fits = match P::stored_view(role, &disk.store()) {
        Some(view) => belongs::<P>(&view, cluster, actor.chain),
        // A gateway may not have stored a view yet, and the failure detector never stores one.
        None => matches!(role, Role::Gateway | Role::Member),
    };
    if !fits {
        return Err(StoresError::OtherView { dir: path, what: P::NAME });
    }
    Ok(disk)
}

/// Opens the store of a running node's gateway to a new chain. Creates it, unless an earlier
/// attempt has.
pub(crate) fn open_added<P: Protocol>(
    cluster: &Cluster,
    hashing: Hashing,
    node: &NodeConfig,
    gateway: &ActorConfig,
    dir: &Path,
) -> Result<DiskOf<P>, StoresError> {
    if !may_be_there(&dir.join(gateway.directory(cluster)), DATA) {
        init_one::<P>(cluster, hashing, gateway, dir)?;
    }
    open_one::<P>(cluster, hashing, node, gateway, dir)
}

/// Opens the replica's store of a stopped node of a ring, for tests and inspection.
///
/// # Errors
/// When the stores fail any of the checks that the node makes at startup.
pub fn ring_replica(
    cluster: &Cluster,
    node: &NodeConfig,
    base: &Path,
) -> Result<LmdbStore<ring::Key, ring::Row>, StoresError> {
    let actors = actors::<RingProtocol>(cluster, node);
    let mut journal =
        open::<RingProtocol>(cluster, Hashing::Key, node, &actors, base, Memory::LEAST)?;
    let index = actors.iter().position(|(actor, _)| actor.role == Role::Replica);
    // Every node has a replica, and every opened store can be loaded.
    Ok(journal.load(index.unwrap_or_default())?.unwrap_or_else(LmdbStore::in_memory))
}

/// Fails if only some of a node's stores exist. Such a node must neither start nor recreate the
/// missing stores.
fn are_all_or_none(dir: &Path, names: impl Iterator<Item = String>) -> Result<(), StoresError> {
    let (there, lost): (Vec<_>, Vec<_>) = names.partition(|name| may_be_there(dir, name));
    match lost.into_iter().next() {
        Some(lost) if !there.is_empty() => {
            Err(StoresError::LostStore { dir: dir.to_path_buf(), lost })
        }
        _ => Ok(()),
    }
}

/// Returns whether a store may exist. An unreadable directory counts, so that opening it reports
/// the real error.
fn may_be_there(dir: &Path, name: &str) -> bool {
    dir.join(name).try_exists().unwrap_or(true)
}

/// Checks whether a store that appears damaged actually belongs to the other protocol, and if so
/// returns that protocol's name.
fn other_protocol<P: Protocol>(
    path: &Path,
    cluster: &Cluster,
    kind: &str,
    error: &DiskError,
) -> Option<&'static str> {
    if !matches!(error, DiskError::Damaged { .. }) {
        return None;
    }
    let is_of = |opened: Result<(), DiskError>, name| opened.is_ok().then_some(name);
    let (number, options) = (cluster.cluster, options(Role::Replica));
    match P::NAME {
        RingProtocol::NAME => {
            let disk = DiskOf::<ChainProtocol>::open(path, number, kind, options);
            is_of(disk.map(drop), ChainProtocol::NAME)
        }
        _ => {
            let disk = DiskOf::<RingProtocol>::open(path, number, kind, options);
            is_of(disk.map(drop), RingProtocol::NAME)
        }
    }
}

/// Returns whether a stored view is consistent with the cluster file. It must be the initial view,
/// or a later view in which each replica is listed in the file, has been removed, or may have
/// joined after the file was written.
fn belongs<P: Protocol>(view: &P::View, cluster: &Cluster, chain: u32) -> bool {
    let first = P::first_view(cluster, chain);
    // A view of epoch 0 is only a placeholder, so there is nothing to check.
    if view.epoch() == 0 {
        return true;
    }
    if view.epoch() <= first.epoch() || first.coordinators().is_empty() {
        return *view == first;
    }
    let is_known = |actor| cluster.knows(chain, actor) || cluster.may_come_to_know(actor);
    let is_coordinator =
        |actor: &_| cluster.node_of_coordinator(*actor).is_some() || is_known(*actor);
    !view.coordinators().is_empty()
        && view.coordinators().iter().all(is_coordinator)
        && P::can_follow(view, &first, &is_known)
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring_model::chain::{self, Row, View};
    use chainring_model::kv::{self, Key, Op, Value};
    use chainring_model::store::{OrderedKey, Store};

    /// The protocol's maximum key length matches LMDB's.
    #[test]
    fn the_longest_key_of_a_chain_fits_its_store() {
        let longest = Key::from(vec![b'k'; kv::MAX_KEY_BYTES]);
        let longer = Key::from(vec![b'k'; kv::MAX_KEY_BYTES + 1]);
        let put = Op::Put(Value::from("v"));
        assert!(put.check(&longest).is_ok() && put.check(&longer).is_err());
        let mut store = LmdbStore::in_memory();
        let (key, row) = (chain::Key::Data(longest), Row::Data { index: 1, value: "v".into() });
        assert_eq!(key.to_bytes().len(), 511);
        store.put(key.clone(), row.clone());
        assert_eq!(store.get(&key), Some(row));
    }

    #[test]
    fn a_later_view_of_the_same_chain_belongs_to_it() {
        let node = |id: u32, more: &str| {
            format!(
                "[[node]]\nid = {id}\nudp = \"127.0.0.1:{}\"\nresp = \"127.0.0.1:{}\"\nreplica = {id}\n\
                 gateway = {}\ndoor = {}\n{more}",
                7000 + id,
                8000 + id,
                10 + id,
                20 + id
            )
        };
        let nodes =
            [node(1, "coordinator = 31\n"), node(2, ""), node(3, "joins = true\n")].concat();
        let cluster =
            Cluster::parse(&format!("cluster = 1\nprotocol = \"chain\"\n{nodes}")).unwrap();
        let view = |epoch, chain: &[usize], coordinators: &[usize]| {
            let ids = |ids: &[usize]| ids.iter().copied().map(Into::into).collect();
            View::new(epoch, ids(chain)).decided_by(ids(coordinators))
        };
        for (view, fits) in [
            (view(1, &[1, 2], &[31]), true),
            (view(1, &[2, 1], &[31]), false),
            (view(1, &[1, 2, 3], &[31]), false),
            (view(2, &[2], &[31]), true),
            (view(9, &[2, 3], &[31]), true),
            (view(2, &[2], &[]), false),
            (view(2, &[2], &[30]), false),
            (view(2, &[2], &[32]), true),
            // Actor 4 cannot belong to a node that joined later: new actors get higher ids than all
            // initial actors.
            (view(2, &[2, 4], &[31]), false),
            (view(2, &[2, 32], &[31]), true),
            (view(1, &[1, 32], &[31]), false),
        ] {
            assert_eq!(belongs::<ChainProtocol>(&view, &cluster, 1), fits, "{view:?}");
        }
    }
}
