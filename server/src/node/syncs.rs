//! Measures the latency of a node's disk syncs.

use crate::resp::Histogram;
use chainring_runtime::disk::{DiskError, Disks};
use std::sync::Arc;
use std::time::Instant;

/// Disks whose commits are timed. A commit is one write to the journal and its sync.
pub(super) struct Timed<D>(pub D, pub Arc<Histogram>);

impl<D: Disks> Disks for Timed<D> {
    type Storage = D::Storage;

    fn load(&mut self, place: usize) -> Result<Option<D::Storage>, DiskError> {
        self.0.load(place)
    }

    fn commit(&mut self, saves: &mut Vec<(usize, D::Storage)>) -> Result<(), DiskError> {
        let began = Instant::now();
        self.0.commit(saves).inspect(|()| self.1.add(began.elapsed(), 1))
    }

    fn tend(&mut self) -> Result<(), DiskError> {
        self.0.tend()
    }
}
