//! The interface through which command handlers access the cluster.

use super::{ClientAddresses, Lines, MembershipRequest, Position, ScanPage, Service};
use crate::address::Address;
use chainring_model::chain::Reads;
use chainring_model::kv::{Key, Op, Outcome};
use futures_util::future::BoxFuture;
use std::collections::BTreeSet;
use std::time::Duration;

/// A dyn-compatible version of [`Service`] with the same methods, so that the server is not
/// compiled once per service type.
pub(super) trait DynService: Send + Sync {
    fn longest_key(&self) -> usize;
    fn deadline(&self) -> Duration;
    fn size_hint(&self, key: &Key) -> usize;
    fn full(&self, key: &Key) -> Option<String>;
    fn call(&self, key: Key, op: Op, reads: Reads) -> BoxFuture<'_, Outcome>;
    fn scan(&self, from: Position, limit: usize) -> BoxFuture<'_, Option<ScanPage>>;
    fn size(&self) -> BoxFuture<'_, Option<u64>>;
    fn info(&self) -> Vec<(String, Lines)>;
    fn doors(&self) -> ClientAddresses;
    fn announced(&self, node: Option<u32>) -> Option<Address>;
    fn gone(&self) -> BTreeSet<u32>;
    fn is_cut_off(&self) -> bool;
    fn status(&self) -> Option<String>;
    fn order(&self, order: MembershipRequest) -> Result<(), String>;
    fn change_coordinators(&self, epoch: u64, actors: &[u32]) -> Result<(), String>;
    fn impose_coordinators(&self, epoch: u64, actors: &[u32]) -> Result<(), String>;
}

impl<S: Service> DynService for S {
    fn longest_key(&self) -> usize {
        S::LONGEST_KEY
    }

    fn deadline(&self) -> Duration {
        Service::deadline(self)
    }

    fn size_hint(&self, key: &Key) -> usize {
        Service::size_hint(self, key)
    }

    fn full(&self, key: &Key) -> Option<String> {
        Service::full(self, key)
    }

    fn call(&self, key: Key, op: Op, reads: Reads) -> BoxFuture<'_, Outcome> {
        Box::pin(Service::call(self, key, op, reads))
    }

    fn scan(&self, from: Position, limit: usize) -> BoxFuture<'_, Option<ScanPage>> {
        Box::pin(Service::scan(self, from, limit))
    }

    fn size(&self) -> BoxFuture<'_, Option<u64>> {
        Box::pin(Service::size(self))
    }

    fn info(&self) -> Vec<(String, Lines)> {
        Service::info(self)
    }

    fn doors(&self) -> ClientAddresses {
        Service::doors(self)
    }

    fn announced(&self, node: Option<u32>) -> Option<Address> {
        Service::announced(self, node)
    }

    fn gone(&self) -> BTreeSet<u32> {
        Service::gone(self)
    }

    fn is_cut_off(&self) -> bool {
        Service::is_cut_off(self)
    }

    fn status(&self) -> Option<String> {
        Service::status(self)
    }

    fn order(&self, order: MembershipRequest) -> Result<(), String> {
        Service::order(self, order)
    }

    fn change_coordinators(&self, epoch: u64, actors: &[u32]) -> Result<(), String> {
        Service::change_coordinators(self, epoch, actors)
    }

    fn impose_coordinators(&self, epoch: u64, actors: &[u32]) -> Result<(), String> {
        Service::impose_coordinators(self, epoch, actors)
    }
}
