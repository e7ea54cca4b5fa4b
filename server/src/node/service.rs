//! Implements [`Service`] for a node, which connects the Redis server to the gateways.
//!
//! Every node has a gateway to each chain, or one to the ring, so any node serves any key. An
//! operation goes to the gateway of its key's chain.

use crate::address::Address;
use crate::node::context::{Context, Operate};
use crate::resp::{
    ClientAddresses, Executor, Lines, MembershipRequest, Position, ScanPage, Service, Stored,
};
use chainring_commands::shard_map::ShardMap;
use chainring_model::chain::Reads;
use chainring_model::coordinator::View as _;
use chainring_model::kv::{Key, Op, Outcome, Refusal};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The [`Service`] of a node. Clones share the node.
pub(crate) struct NodeService<P: Operate>(Arc<Context<P>>, Option<Executor>);

impl<P: Operate> Clone for NodeService<P> {
    fn clone(&self) -> Self {
        NodeService(Arc::clone(&self.0), self.1.clone())
    }
}

impl<P: Operate> NodeService<P> {
    pub fn of(node: Arc<Context<P>>, executor: Option<Executor>) -> Self {
        NodeService(node, executor)
    }

    /// Returns the zero-based index of the chain of a key in database 0.
    fn place(&self, key: &[u8]) -> usize {
        let map =
            self.1.as_ref().map_or_else(|| ShardMap::new(self.0.base()).into(), Executor::map);
        map.place(0, key) as usize
    }
}

impl<P: Operate> Service for NodeService<P> {
    const LONGEST_KEY: usize = P::LONGEST_KEY;

    async fn call(&self, key: Key, op: Op, reads: Reads) -> Outcome {
        let clients = &self.0.clients;
        match clients.get(self.place(&key)) {
            Some(client) => client.call(key, op, reads).await,
            None => Outcome::Refused(Refusal::Unavailable),
        }
    }

    fn chains(&self) -> Option<Executor> {
        self.1.clone()
    }

    fn deadline(&self) -> Duration {
        self.0.clients.first().deadline()
    }

    fn size_hint(&self, key: &Key) -> usize {
        self.0.registry.sizes().of(key)
    }

    fn is_cut_off(&self) -> bool {
        self.0.reach().minority.is_some()
    }

    fn full(&self, key: &Key) -> Option<String> {
        self.0.full(self.place(key))
    }

    /// Lists a ring's keys. A chain executes `SCAN` as an ordinary command instead.
    async fn scan(&self, from: Position, limit: usize) -> Option<ScanPage> {
        let Stored { keys, next } = self.1.as_ref()?.node().registers()?.list(from, limit).await?;
        Some(ScanPage { keys: keys.into_iter().map(|(key, _)| key).collect(), next })
    }

    /// Returns `None`, since the server counts a node's keys through its [`Executor`].
    async fn size(&self) -> Option<u64> {
        None
    }

    fn info(&self) -> Vec<(String, Lines)> {
        self.0.sections()
    }

    fn doors(&self) -> ClientAddresses {
        let own = &self.0.node;
        self.0.with_roster(|cluster| {
            let others = cluster.nodes.iter().filter(|node| node.id != own.id);
            let others = others.map(|node| (node.id, node.resp)).collect();
            ClientAddresses { own: Some(own.resp), others }
        })
    }

    fn announced(&self, node: Option<u32>) -> Option<Address> {
        Some(self.0.members.addresses(node.unwrap_or(self.0.node.id))?.resp)
    }

    fn gone(&self) -> BTreeSet<u32> {
        let mut newest: BTreeMap<u32, P::View> = BTreeMap::new();
        for actor in self.0.registry.actors() {
            let Some(view) = actor.view() else { continue };
            let known = newest.get(&actor.config.chain);
            if known.is_none_or(|known| known.epoch() < view.epoch()) {
                newest.insert(actor.config.chain, view);
            }
        }
        let mut there: BTreeSet<_> = newest.values().flat_map(|view| view.members()).collect();
        // The suspicions of a node that is cut off are ignored: it suspects the healthy majority.
        let minority = self.0.reach().minority.clone();
        if minority.is_none() {
            for replica in P::gone(&self.0) {
                there.remove(&replica);
            }
        }
        let own = self.0.node.id;
        self.0.with_roster(|cluster| {
            let others = cluster.nodes.iter().filter(|node| node.id != own);
            let gone = others.filter(|node| !there.contains(&node.replica()));
            gone.map(|node| node.id).chain(minority.into_iter().flatten()).collect()
        })
    }

    fn status(&self) -> Option<String> {
        Some(P::status(&self.0))
    }

    fn order(&self, order: MembershipRequest) -> Result<(), String> {
        if matches!(order, MembershipRequest::Belong(true)) {
            self.0.check_join()?;
        }
        P::order(&self.0, order)
    }

    fn change_coordinators(&self, epoch: u64, actors: &[u32]) -> Result<(), String> {
        self.0.change_coordinators(epoch, actors)
    }

    fn impose_coordinators(&self, epoch: u64, actors: &[u32]) -> Result<(), String> {
        self.0.impose_coordinators(epoch, actors)
    }
}
