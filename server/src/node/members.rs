//! Tracks the cluster's nodes and their addresses. The list combines the cluster file with the
//! [`Members`] learned from peers, and has host names resolved.
//!
//! At run time, updates come from the cluster file, the [`agreement`], [`gossip`] and the
//! [`resolver`]. All go through [`Membership`], which keeps the node list and the transport's
//! address book consistent.

mod agreement;
mod gossip;
mod resolver;
mod saved_metadata;
mod settings;
mod standing;

pub(crate) use gossip::DIGEST;
pub(crate) use saved_metadata::{MetadataStore, load as load_metadata, save as save_metadata};

use crate::address::Address;
use crate::config::{
    Addresses, Changes, Cluster, ClusterFile, NodeConfig, Protocol, Tuning, UNRESOLVED,
};
use crate::members::{Members, UNCONFIRMED};
use crate::node::observe::Roster;
use crate::resp::SharedMetadata;
use crate::status::NodeHealth;
use crate::tasks::{SpawnBoxed, spawn_blocking};
use chainring_commands::internal::cold;
use chainring_commands::limits::Memory;
use chainring_model::roster::Record;
use chainring_runtime::transport::{AddressBook, Transport};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock};
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;

/// A callback that checks whether a node can be removed now, and returns the reason if it cannot.
type RemovalCheck = Arc<dyn Fn(&NodeConfig) -> Result<(), String> + Send + Sync>;

/// A node's list of the cluster's nodes, and their resolved addresses.
pub(crate) struct Membership {
    /// This node, with the addresses that it listens on.
    pub own: NodeConfig,
    /// The tuning with which the node started.
    pub tuning: Tuning,
    /// This node's memory. Its default depends on the nodes that were listed at the start.
    pub memory: Memory,
    /// Says so if that is more than the node can have.
    pub memory_warning: Option<String>,
    announced: Addresses,
    /// The `min-copies` with which this node's replica started.
    first_copies: usize,
    dir: PathBuf,
    pub roster: Roster,
    pub book: AddressBook,
    pub metadata: SharedMetadata,
    state: Mutex<State>,
    /// The node list as last saved in the node's directory. The lock is held during a save.
    saved: tokio::sync::Mutex<Option<Members>>,
    /// Wakes the DNS resolver task when a peer's host name may have been added or changed.
    renamed: Notify,
    /// Signals each change of the file or of the list.
    changed: watch::Sender<()>,
    /// Wakes the task that stops this node once the node is removed from the cluster.
    removed: Notify,
}

struct State {
    /// The last cluster file that could be applied.
    file: ClusterFile,
    /// The merged list of nodes, from the file and from peers.
    known: Members,
    /// The cluster file with `known` applied.
    applied: ClusterFile,
    /// Whether the file has `cluster-mode`, once it has had that key while the node ran. Until then
    /// the node's tuning counts, which an embedding program may have set.
    cluster_mode: Option<bool>,
    /// Whether the node has taken other users than those of `applied`.
    has_other_users: bool,
    /// The DNS result for each host name in a peer's `udp` setting.
    resolved: BTreeMap<Address, Result<SocketAddr, String>>,
    /// The last error from merging a peer's node list. `unsaved` is the last error from saving the
    /// list.
    unlearned: Option<String>,
    unsaved: Option<String>,
    /// The warning that a peer gives one of this list's numbers to another node.
    conflict: Option<String>,
    /// Whether this node's store is confirmed to be its first, rather than a replacement for lost
    /// data.
    is_confirmed: bool,
    /// Whether a peer was created with another number of chains than this node's file says.
    has_other_chains: bool,
    /// For each peer, whether its last response listed this node's current store, another store or
    /// none.
    records: BTreeMap<u32, Record>,
    /// The UDP addresses of the nodes of removed chains, whose last datagrams are no fault.
    of_removed_chains: BTreeSet<SocketAddr>,
    /// Whether the list that removed this node had no other node of its chain either.
    has_lost_own_chain: bool,
    /// The callback that validates requests to remove a node. `None` until the actors have started.
    check: Option<RemovalCheck>,
}

impl Membership {
    /// Applies the node list saved on disk to the cluster configuration, and finds the addresses to
    /// listen on.
    ///
    /// # Errors
    /// When this node was removed from the cluster, its file would bring a removed node back, or
    /// its host name does not resolve. The error is a message for the operator.
    pub async fn open(
        cluster: &Cluster,
        tuning: &Tuning,
        node: &NodeConfig,
        base: &Path,
        stored: &MetadataStore,
    ) -> Result<Arc<Self>, String> {
        let dir = node.directory(base);
        let file = ClusterFile::render(cluster, tuning);
        let on_disk = Members::load(&dir).ok().flatten();
        let is_removed = |node| on_disk.as_ref().is_some_and(|it| it.has_forgotten(node));
        if is_removed(node) {
            return Err(standing::explain_removal(&dir));
        }
        let mut state = State {
            applied: file.clone(),
            cluster_mode: None,
            file,
            known: Members::of(cluster, tuning),
            resolved: BTreeMap::new(),
            unlearned: None,
            unsaved: None,
            conflict: None,
            is_confirmed: !(cluster.sealed && dir.join(UNCONFIRMED).exists()),
            has_other_chains: false,
            has_other_users: false,
            records: BTreeMap::new(),
            of_removed_chains: BTreeSet::new(),
            has_lost_own_chain: false,
            check: None,
        };
        let removed = cluster.nodes.iter().find(|it| is_removed(it)).map(|it| it.id);
        let (mut cluster, mut tuning) = (cluster.clone(), tuning.clone());
        let saved = match (state.recall(&dir, &mut cluster, &mut tuning), removed) {
            (Ok(saved), _) => saved,
            (Err(why), Some(id)) => {
                return Err(format!(
                    "the cluster file still has node {id}, which was removed, and does not fit the \
                     cluster without it: {why}"
                ));
            }
            (Err(why), None) => {
                warn!("this node starts with the nodes of its cluster file alone: {why}");
                None
            }
        };
        let announced = tuning.addresses(node);
        let own = NodeConfig {
            udp: listen(&announced.udp, announced.udp_listen, "udp-listen").await?,
            resp: listen(&announced.resp, announced.resp_listen, "resp-listen").await?,
            store: node.store.clone().or_else(|| state.known.store_of(node).map(String::from)),
            ..node.clone()
        };
        resolver::check_ip_version(&cluster, &tuning, node).await?;
        let memory = tuning.limits.unwrap_or_default().memory_of(&cluster, &tuning, node.id);
        let memory_warning = crate::config::memory_warning(memory);
        memory_warning.iter().for_each(|warning| warn!("{warning}"));
        let this = Membership {
            own,
            memory,
            memory_warning,
            first_copies: tuning.copies(&cluster, node.chain),
            tuning,
            announced,
            dir,
            roster: Arc::new(RwLock::new(cluster.clone())),
            book: AddressBook::new(),
            metadata: SharedMetadata::new(saved_metadata::decided(stored)),
            state: Mutex::new(state),
            changed: watch::Sender::new(()),
            saved: saved.into(),
            renamed: Notify::new(),
            removed: Notify::new(),
        };
        this.enter(&this.lock(), cluster);
        Ok(Arc::new(this))
    }

    /// Starts the tasks that gossip the node list and resolve peers' host names. An unencrypted
    /// cluster runs on a single machine and needs neither.
    pub fn run(self: &Arc<Self>, transport: &Arc<OnceLock<Transport>>) -> JoinSet<()> {
        let mut tasks = JoinSet::new();
        if self.cluster().sealed {
            tasks.spawn_boxed(resolver::run(Arc::clone(self), Arc::clone(transport)));
            tasks.spawn_boxed(gossip::answer(Arc::clone(self), Arc::clone(transport)));
            tasks.spawn_boxed(gossip::ask(Arc::clone(self), Arc::clone(transport)));
        }
        tasks
    }

    /// Returns the cluster configuration with the currently known nodes.
    pub fn cluster(&self) -> Cluster {
        self.roster.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns whether a node of a chain that has been removed had this UDP address.
    pub fn was_of_removed_chain(&self, udp: SocketAddr) -> bool {
        self.lock().of_removed_chains.contains(&udp)
    }

    /// Returns whether this node has been removed together with its whole chain.
    pub fn has_lost_own_chain(&self) -> bool {
        self.lock().has_lost_own_chain
    }

    /// Returns a receiver that is woken when the file or the list changes.
    pub fn subscribe(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    /// Returns the addresses that a node announces.
    pub fn addresses(&self, id: u32) -> Option<Addresses> {
        if id == self.own.id {
            return Some(self.announced.clone());
        }
        self.lock().known.addresses(id).cloned()
    }

    /// Returns the name of a node's machine.
    pub fn host(&self, id: u32) -> Option<String> {
        Some(self.lock().known.addresses(id)?.udp.host().to_lowercase())
    }

    /// See [`Members::digest`].
    pub fn digest(&self) -> u64 {
        self.lock().known.digest()
    }

    /// Sets the callback that validates requests to remove a node.
    pub fn check_with(&self, check: RemovalCheck) {
        self.lock().check = Some(check);
    }

    /// Validates the removal of each node that `requested` marks as removed but this node still
    /// lists.
    fn check_removals(&self, requested: &Members) -> Result<(), String> {
        let (check, nodes) = (self.lock().check.clone(), self.cluster().nodes);
        let mut removed = nodes.iter().filter(|node| requested.has_forgotten(node));
        removed.try_for_each(|node| check.as_ref().ok_or("this node is starting")?(node))
    }

    /// Applies the updated contents of the cluster file.
    ///
    /// # Errors
    /// When a change needs a restart, or removes a node that is running or still needed. No change
    /// is applied in that case.
    pub async fn follow(&self, file: &ClusterFile) -> Result<(), String> {
        let newer = file.cluster();
        let mut known = file.members();
        let older = self.lock().file.cluster().nodes.clone();
        for node in older.iter().filter(|node| node.id <= newer.given_out.node) {
            if newer.node(node.id).is_err() {
                known.forget(node);
            }
        }
        let removes = |why| format!("it removes a node, but {why}");
        let differs = |why| {
            format!(
                "only users, joining nodes and addresses can change without a restart, but {why}"
            )
        };
        let merged = |state: &State| {
            let mut merged = known.clone();
            merged.merge(&state.known);
            merged
        };
        self.check_removals(&known).map_err(removes)?;
        if self.has_agreed_list() && self.cluster().nodes.iter().any(|it| known.has_forgotten(it)) {
            let fit = |state: &State| self.fit(state, file, &merged(state)).map(drop);
            fit(&self.lock()).map_err(differs)?;
            let check = |_: &Members| self.check_removals(&known).map(|()| known.clone());
            self.agree(check).await.map_err(removes)?;
        }
        let mut state = self.lock();
        let merged = merged(&state);
        self.take(&mut state, file.clone(), merged).map_err(differs)
    }

    /// Notes the cluster file whose users are in force, even if the rest of it was refused.
    pub fn note_users(&self, file: &Cluster) {
        let differ = file.users != self.cluster().users;
        self.lock().has_other_users = differ;
    }

    /// Notes what a cluster file says of `cluster-mode`, even if the rest of it was refused.
    pub fn note_cluster_mode(&self, file: &Tuning) {
        let mut state = self.lock();
        state.cluster_mode = file.cluster_mode.or(state.cluster_mode.and(Some(false)));
        self.changed.send_replace(());
    }

    /// Merges a node list received from a peer or from the command-line tool.
    ///
    /// # Errors
    /// When the list conflicts with this node's. Nothing is merged then.
    fn learn(&self, other: &Members) -> Result<(), String> {
        let mut state = self.lock();
        let (file, mut known) = (state.file.clone(), state.known.clone());
        known.merge(other);
        if known == state.known { Ok(()) } else { self.take(&mut state, file, known) }
    }

    fn take(&self, state: &mut State, file: ClusterFile, known: Members) -> Result<(), String> {
        if known.has_forgotten(&self.own) {
            // This node was removed, so it stops even if the rest of the node list conflicts with
            // its cluster file.
            state.has_lost_own_chain = !known.has_chain(self.own.chain);
            state.known.forget(&self.own);
            self.removed.notify_one();
            return Ok(());
        }
        let (applied, Changes { added, forgotten }) = self.fit(state, &file, &known)?;
        let newer = applied.cluster().clone();
        let older = self.cluster();
        for node in &forgotten {
            if newer.has_removed_chain(node.chain, older.newest_replica(node.chain)) {
                state.of_removed_chains.extend(self.book.address(node.replica()));
            }
            older.actors_of(node).for_each(|actor| self.book.remove(actor));
            info!(node = node.id, "a node was removed from the cluster");
        }
        for node in &added {
            info!(node = node.id, "a node was added to the cluster");
        }
        for node in newer.nodes.iter().filter(|node| node.id != self.own.id) {
            let [old, new] = [&state.known, &known].map(|it| Some(&it.addresses(node.id)?.udp));
            if let Some((_, udp)) = old.zip(new).filter(|(old, new)| old != new) {
                info!(node = node.id, %udp, "a node has moved to another address");
            }
        }
        state.file = file;
        state.known = known;
        state.applied = applied;
        state.unlearned = None;
        self.enter(state, newer);
        self.renamed.notify_one();
        self.changed.send_replace(());
        Ok(())
    }

    /// Returns a file with a list applied, and how that differs from what the node uses.
    ///
    /// # Errors
    /// When the result is invalid, or needs a restart.
    fn fit(
        &self,
        state: &State,
        file: &ClusterFile,
        known: &Members,
    ) -> Result<(ClusterFile, Changes), String> {
        let applied = file.with_members(known)?;
        let is_edited = file.tuning().default_copies != state.file.tuning().default_copies;
        if is_edited && applied.copies(self.own.chain) != state.applied.copies(self.own.chain) {
            return Err("it changes this chain's min-copies, which needs a restart".into());
        }
        let newer = applied.cluster();
        let older = self.cluster();
        let mut compared = comparable(newer);
        let has_same_settings = !is_edited && file.min_copies == state.file.min_copies;
        let is_kept = |(chain, _)| {
            let [old, new] = [&state.applied, &applied].map(|file| file.copies(chain));
            match chain == self.own.chain {
                // A list can correct the default of a chain that the file lacks.
                true => old == new || old < new && has_same_settings,
                // Another chain's members apply their own value.
                false => old <= new || has_same_settings,
            }
        };
        // The same values can be written in several ways, so the key itself is not compared.
        if older.chains().zip(newer.chains()).all(is_kept) {
            compared.min_copies = older.min_copies;
        }
        let changes = comparable(&older).changes(&compared)?;
        Ok((applied, changes))
    }

    /// Installs `cluster` as the current node list, with resolved addresses, and updates the
    /// transport's address book.
    fn enter(&self, state: &State, mut cluster: Cluster) {
        let all = cluster.clone();
        for node in &mut cluster.nodes {
            let written = state.known.addresses(node.id).map(|addresses| &addresses.udp);
            let resolved = || state.resolved.get(written?)?.clone().ok();
            let own = (node.id == self.own.id).then_some(self.own.udp);
            let udp = own.or_else(|| written?.socket()).or_else(resolved);
            for actor in all.actors_of(node).filter(|actor| self.book.address(*actor) != udp) {
                match udp {
                    Some(udp) => self.book.insert(actor, udp),
                    None => self.book.remove(actor),
                }
            }
            node.udp = udp.unwrap_or(UNRESOLVED);
        }
        *self.roster.write().unwrap_or_else(PoisonError::into_inner) = cluster;
    }

    /// Saves the node list to disk if it has changed, and returns whether it is saved. Most callers
    /// go on without that, since the node learns the list from its peers again after a restart.
    pub async fn save(&self) -> bool {
        let mut saved = self.saved.lock().await;
        let (known, dir) = (self.lock().known.clone(), self.dir.clone());
        if saved.as_ref() == Some(&known) {
            return true;
        }
        let Ok(done) = spawn_blocking(move || known.save(&dir).map(|()| known)).await else {
            return false;
        };
        note(&mut self.lock().unsaved, done.as_ref().err().cloned());
        *saved = done.ok();
        saved.is_some()
    }

    /// Adds warnings to `health` about unresolved host names, failures to merge or save the node
    /// list, and changes that need a restart.
    pub fn report(&self, health: &mut NodeHealth) {
        self.report_zones(health);
        let state = self.lock();
        health.warnings.extend(state.resolved.values().filter_map(|found| found.clone().err()));
        let noted = [&state.conflict, &state.unlearned, &state.unsaved];
        health.warnings.extend(noted.into_iter().flatten().cloned());
        let copies = state.applied.copies(self.own.chain);
        if state.applied.protocol == Protocol::Chain && copies != self.first_copies {
            health.warnings.push(format!(
                "its chain's min-copies is {copies}, but it uses {} until it is restarted",
                self.first_copies
            ));
        }
        if let Some(mut written) = state.known.addresses(self.own.id).cloned() {
            (written.moves, written.zone) = (self.announced.moves, self.announced.zone.clone());
            if written != self.announced {
                let why = "its addresses have changed, which takes effect when it is restarted";
                health.warnings.push(why.to_string());
            }
        }
    }

    /// Locks the state. Poisoning is ignored, because no update can panic halfway through.
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Merges the node list saved in `dir` into the state, and returns the saved list.
    fn recall(
        &mut self,
        dir: &Path,
        cluster: &mut Cluster,
        tuning: &mut Tuning,
    ) -> Result<Option<Members>, String> {
        let Some(saved) = Members::load(dir)? else { return Ok(None) };
        let mut known = self.known.clone();
        known.merge(&saved);
        if known != self.known {
            let applied = self.file.with_members(&known)?;
            tuning.update(applied.tuning());
            cluster.clone_from(applied.cluster());
            self.known = known;
            self.applied = applied;
        }
        Ok(Some(saved))
    }
}

/// Returns the address to bind: `given`, or else the resolved `announced` one.
async fn listen(
    announced: &Address,
    given: Option<SocketAddr>,
    key: &str,
) -> Result<SocketAddr, String> {
    if let Some(socket) = given.or(announced.socket()) {
        return Ok(socket);
    }
    let name = announced.clone();
    let found = spawn_blocking(move || name.resolve()).await.map_err(|error| error.to_string())?;
    found.map(|all| all[0]).map_err(|error| {
        format!("{error}. Correct the name, or say with `{key}` where this node is to listen")
    })
}

/// Normalizes the parts that may change while nodes run, but that [`Cluster::changes`] would
/// refuse: addresses, and the order of nodes that have joined.
fn comparable(cluster: &Cluster) -> Cluster {
    let mut cluster = cluster.clone();
    cluster.nodes.iter_mut().for_each(|node| (node.udp, node.resp) = (UNRESOLVED, UNRESOLVED));
    let first_chains = cluster.first_chains();
    cold::sort_by_key(&mut cluster.nodes, |it| {
        (it.joins || it.chain > first_chains).then_some(it.id)
    });
    cluster
}

/// Stores the warning `why` in `kept`, and logs it if it has changed.
pub(super) fn note(kept: &mut Option<String>, why: Option<String>) {
    if let Some(why) = why.as_ref().filter(|why| kept.as_ref() != Some(why)) {
        warn!("{why}");
    }
    *kept = why;
}

#[cfg(test)]
mod tests;
