//! Keeps the node's [`Trust`] in each chain, and asks for the chains' maps after a recovery.

use crate::mutex::lock;
use crate::node::chain::ChainProtocol;
use crate::node::context::{Context, Note};
use crate::node::level::Levels;
use crate::resp::Executor;
use chainring_commands::Level;
use chainring_commands::move_state::{Role, Status};
use chainring_model::internal::Trust;
use chainring_runtime::transport::Transport;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const FILE: &str = "recoveries.json";

const INTERVAL: Duration = Duration::from_millis(200);

/// The trust in each chain, by its zero-based index.
pub(super) struct Recoveries {
    node: Arc<Context<ChainProtocol>>,
    trusts: Mutex<BTreeMap<u32, Trust>>,
    /// Whether the file was damaged. Any recovery since a chain's creation may then be unconfirmed.
    has_lost_trusts: bool,
}

impl Recoveries {
    /// Reads what the node has saved.
    pub fn open(node: &Arc<Context<ChainProtocol>>) -> (Self, Note) {
        let (note, saved) = Note::open(&node.dir, FILE);
        let has_lost_trusts = saved.is_none() && note.exists();
        let trusts = Mutex::new(saved.unwrap_or_default());
        (Recoveries { node: Arc::clone(node), trusts, has_lost_trusts }, note)
    }

    /// Calls `with` once the trust has seen the gateway's view, unless the gateway has not started.
    fn with<T>(&self, chain: u32, with: impl FnOnce(&mut Trust) -> T) -> Option<T> {
        let gateway = self.node.gateway(chain as usize)?;
        let mut trusts = lock(&self.trusts);
        let trust = match trusts.entry(chain) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) if self.has_lost_trusts => {
                new.insert(Trust::new(self.node.with_roster(|it| it.first_view(chain + 1))))
            }
            Entry::Vacant(new) => new.insert(Trust::new(gateway.first_view()?)),
        };
        gateway.with_view(|view| trust.see(view));
        Some(with(trust))
    }

    /// See [`Trust::ticket`].
    pub fn ticket(&self, chain: u32) -> Option<u64> {
        let ticket = self.with(chain, |trust| trust.ticket()).unwrap_or(Some(0));
        ticket.or_else(|| (!self.may_have_moved_keys()).then_some(0))
    }

    /// Returns whether the cluster's feature level has moves. A new node has its peers' greetings
    /// before it has their views, but may take their level only later.
    fn may_have_moved_keys(&self) -> bool {
        if self.node.level.in_use().moves_keys() {
            return true;
        }
        let greetings = self.node.transport.get().map(Transport::greetings).unwrap_or_default();
        let mut levels = greetings.values().filter_map(|greeting| Levels::of(greeting));
        levels.any(|it| Level::new(it.in_use).is_none_or(Level::moves_keys))
    }

    /// Uses all chains by the maps that they have.
    pub fn accept_loss(&self) {
        for chain in 0..self.node.clients.count() as u32 {
            self.with(chain, Trust::accept_loss);
        }
    }

    /// Confirms the chains that are not trusted, until the node stops.
    pub async fn follow(self: Arc<Self>, executor: Executor, mut note: Note) {
        self.node.level.reached(Level::moves_keys).await;
        loop {
            let has_one_chain = self.known_chains() == 1;
            if has_one_chain {
                self.accept_loss();
            }
            let chains = 0..executor.chains_in_use();
            let doubted = Vec::from_iter(chains.filter(|chain| self.ticket(*chain).is_none()));
            if !has_one_chain {
                let trusts = lock(&self.trusts).clone();
                note.save(&trusts).await;
            }
            let silent = match doubted.first() {
                Some(first) => self.confirm(&doubted, executor.statuses(*first)).await,
                None => Vec::new(),
            };
            *lock(&self.node.findings.awaited_chains) = silent.iter().map(|it| it + 1).collect();
            tokio::time::sleep(INTERVAL).await;
        }
    }

    /// Counts the chains in the node's list, including those whose gateways have not started yet.
    fn known_chains(&self) -> usize {
        self.node.with_roster(|cluster| cluster.chains().count())
    }

    /// Asks all chains, and returns the other chains that have not answered.
    async fn confirm(
        &self,
        doubted: &[u32],
        statuses: impl Future<Output = Vec<Option<Status>>>,
    ) -> Vec<u32> {
        let setbacks = doubted.iter().map(|chain| self.with(*chain, |trust| trust.setbacks()));
        let setbacks = Vec::from_iter(setbacks);
        let mut all = statuses.await;
        all.resize(all.len().max(self.known_chains()), None);
        let maps = Vec::from_iter(all.iter().map(|it| it.as_ref().map(decided_map)));
        for (chain, setbacks) in doubted.iter().zip(setbacks) {
            let own = all.get(*chain as usize).and_then(Option::as_ref);
            if let Some((own, setbacks)) = own.zip(setbacks) {
                // A closed chain has no keys, and takes no further map.
                let is_closed = own.ownership.role == Role::Closed;
                let own = if is_closed { u32::MAX } else { own.ownership.map.number };
                self.with(*chain, |trust| trust.confirm(setbacks, own, &maps));
            }
        }
        let is_awaited = |chain: &u32| doubted.iter().any(|other| other != chain);
        (0..).zip(&all).filter(|(_, it)| it.is_none()).map(|it| it.0).filter(is_awaited).collect()
    }
}

/// Returns the number of a chain's map. A sealed source may yet take its newer one back.
fn decided_map(status: &Status) -> u32 {
    match &status.ownership.role {
        Role::Sealed(plan, _) => plan.follows,
        _ => status.ownership.map.number,
    }
}
