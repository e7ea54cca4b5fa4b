//! The clients of a node's gateways, which come and go with the cluster's chains.

use super::client::GatewayClient;
use crate::mutex::lock;
use crate::node::protocol::Protocol;
use std::sync::Mutex;

/// The client of each chain's gateway, in the order of the chains. A ring has one.
pub(crate) struct GatewayClients<P: Protocol> {
    first: GatewayClient<P>,
    all: Mutex<Vec<GatewayClient<P>>>,
}

impl<P: Protocol> GatewayClients<P> {
    /// Takes the clients of the node's start, of which there is at least one.
    pub fn new(all: Vec<GatewayClient<P>>) -> Self {
        GatewayClients { first: all[0].clone(), all: all.into() }
    }

    /// Returns the client of the first chain, or of the ring.
    pub fn first(&self) -> &GatewayClient<P> {
        &self.first
    }

    /// Returns the client of the chain with this zero-based index.
    pub fn get(&self, chain: usize) -> Option<GatewayClient<P>> {
        lock(&self.all).get(chain).cloned()
    }

    pub fn all(&self) -> Vec<GatewayClient<P>> {
        lock(&self.all).clone()
    }

    pub fn count(&self) -> usize {
        lock(&self.all).len()
    }

    pub fn push(&self, client: GatewayClient<P>) {
        lock(&self.all).push(client);
    }

    pub fn pop(&self) {
        lock(&self.all).pop();
    }
}
