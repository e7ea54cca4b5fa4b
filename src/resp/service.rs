//! The cluster as a command sees it.

use super::{Doors, Lines, Order, Position, ScanPage, Service};
use crate::address::Address;
use chainring_model::chain::Reads;
use chainring_model::kv::{Key, Op, Outcome};
use futures_util::future::BoxFuture;
use std::collections::BTreeSet;

/// A [`Service`] behind a pointer, so that one function carries a command out whatever the service
/// is.
///
/// Operations on the keys of a command do not go this way, but by
/// [`Job::run`](super::job::Job::run), which sets nothing aside for each.
pub(super) trait DynService: Send + Sync {
    /// See [`Service::call`].
    fn call(&self, key: Key, op: Op, reads: Reads) -> BoxFuture<'_, Outcome>;
    /// See [`Service::scan`].
    fn scan(&self, from: Position, limit: usize) -> BoxFuture<'_, Option<ScanPage>>;
    /// See [`Service::size`].
    fn size(&self) -> BoxFuture<'_, Option<u64>>;
    /// See [`Service::info`].
    fn info(&self) -> Vec<(String, Lines)>;
    /// See [`Service::doors`].
    fn doors(&self) -> Doors;
    /// See [`Service::announced`].
    fn announced(&self, node: Option<u32>) -> Option<Address>;
    /// See [`Service::gone`].
    fn gone(&self) -> BTreeSet<u32>;
    /// See [`Service::is_cut_off`].
    fn is_cut_off(&self) -> bool;
    /// See [`Service::status`].
    fn status(&self) -> Option<String>;
    /// See [`Service::order`].
    fn order(&self, order: Order) -> Result<(), String>;
    /// See [`Service::change_coordinators`].
    fn change_coordinators(&self, epoch: u64, actors: &[u32]) -> Result<(), String>;
    /// See [`Service::impose_coordinators`].
    fn impose_coordinators(&self, epoch: u64, actors: &[u32]) -> Result<(), String>;
}

impl<S: Service> DynService for S {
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

    fn doors(&self) -> Doors {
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

    fn order(&self, order: Order) -> Result<(), String> {
        Service::order(self, order)
    }

    fn change_coordinators(&self, epoch: u64, actors: &[u32]) -> Result<(), String> {
        Service::change_coordinators(self, epoch, actors)
    }

    fn impose_coordinators(&self, epoch: u64, actors: &[u32]) -> Result<(), String> {
        Service::impose_coordinators(self, epoch, actors)
    }
}
