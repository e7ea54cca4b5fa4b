//! Collects the evidence that a replica has its keys: since it last may have missed writes, it has
//! compared each range of the ring with each of that range's other replicas.
//!
//! A lost answer leaves a gap, which the next round closes. So an interrupted round is not wasted.

use super::StepOf;
use crate::mutex::lock;
use chainring_model::ring::listing::At;
use chainring_model::ring::msg::{Compared, Copies};
use chainring_model::ring::{Message, RepairCursor, Timer, View};
use chainring_runtime::driver::Event;
use stateright::actor::{Command, Id};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// Copies of this size show that the replica has missed much. It then asks for one page at a time.
const MUCH_BYTES: usize = 64 << 10;

/// After this long without an answer, the open requests count as lost.
const SILENCE: Duration = Duration::from_millis(250);

/// How long the copies that were asked for may take, once all ranges are compared.
const COPIES_TIME: Duration = Duration::from_secs(1);

/// How often all ranges are compared again at full speed for copies that have not arrived.
const REPEATS: u8 = 3;

/// A replica's progress, shared by its observer and the task that drives it.
#[derive(Clone, Debug, Default)]
pub(crate) struct CatchUp(Arc<(Mutex<Progress>, Notify)>);

#[derive(Debug, Default)]
pub(crate) struct Progress {
    is_complete: bool,
    /// The epoch of the stable view that `compared` belongs to.
    epoch: Option<u64>,
    compared: BTreeMap<Id, Ranges>,
    /// Since when all ranges have been compared.
    covered: Option<Instant>,
    repeats: u8,
    /// The number of requests without an answer.
    open: usize,
    /// How many of them there may be before another slice is compared. It grows with each answer.
    window: usize,
    last_step: Option<Instant>,
}

/// Disjoint ranges of positions on the ring: the end of each, by its start.
#[derive(Debug, Default)]
struct Ranges(BTreeMap<u64, u64>);

impl Ranges {
    fn add(&mut self, after: Option<&At>, upto: Option<&At>) {
        let mut start = after.map_or(0, |(at, _)| *at);
        let mut end = upto.map_or(u64::MAX, |(at, _)| *at);
        while let Some((&from, &to)) = self.0.range(..=end).next_back().filter(|it| *it.1 >= start)
        {
            self.0.remove(&from);
            start = start.min(from);
            end = end.max(to);
        }
        self.0.insert(start, end);
    }

    fn is_whole(&self) -> bool {
        self.0.get(&0) == Some(&u64::MAX)
    }

    fn percent(&self) -> u64 {
        self.0.iter().map(|(start, end)| end.saturating_sub(*start)).sum::<u64>() / (u64::MAX / 100)
    }
}

impl CatchUp {
    pub fn progress(&self) -> MutexGuard<'_, Progress> {
        lock(&self.0.0)
    }

    /// Waits for a step of the comparison.
    pub async fn changed(&self) {
        self.0.1.notified().await;
    }

    /// Takes a step of the replica, after which it has this view and cursor.
    pub(super) fn observe(&self, step: &StepOf<'_>, view: &View, walk: &RepairCursor) {
        let mut progress = self.progress();
        if !progress.is_complete && progress.observe(step, view, walk) {
            self.0.1.notify_one();
        }
    }
}

impl Progress {
    /// Returns how much of the ring has been compared, in percent, unless the replica is known to
    /// have its keys.
    pub fn unfinished(&self) -> Option<u64> {
        let percent = self.compared.values().map(Ranges::percent).min().unwrap_or(0);
        (!self.is_complete).then_some(percent)
    }

    /// Forgets the evidence, because the replica may have missed writes.
    pub fn restart(&mut self) {
        *self = Progress::default();
    }

    /// Returns whether the replica should compare its next slice now. It may have up to `widest`
    /// open requests, and `misses_keys` if it waits for copies.
    pub fn is_next_due(&mut self, widest: usize, misses_keys: bool, now: Instant) -> bool {
        if let Some(covered) = self.covered.filter(|_| !self.is_complete) {
            self.is_complete = !misses_keys || self.repeats == REPEATS;
            if self.is_complete || now.duration_since(covered) < COPIES_TIME {
                return false;
            }
            *self = Progress { repeats: self.repeats + 1, ..Progress::default() };
        }
        if self.last_step.is_some_and(|last| now.duration_since(last) >= SILENCE) {
            self.open = 0;
            self.window = 0;
        }
        !self.is_complete && self.open <= self.window.min(widest)
    }

    /// Returns whether the step belongs to the comparison.
    fn observe(&mut self, step: &StepOf<'_>, view: &View, walk: &RepairCursor) -> bool {
        if !view.is_stable() || !view.new.has(step.id) {
            return false;
        }
        if self.epoch != Some(view.epoch) {
            let others = view.members().into_iter().filter(|member| *member != step.id);
            self.compared = others.map(|other| (other, Ranges::default())).collect();
            self.epoch = Some(view.epoch);
            self.covered = None;
        }
        let asked = Vec::from_iter(step.out.iter().filter_map(|command| match command {
            Command::Send(dst, Message::Compare(_) | Message::Want(_)) => Some(*dst),
            _ => None,
        }));
        match step.event {
            // A member that is not asked has no key of the slice in common with this one.
            Event::Timeout { timer: Timer::Repair } => {
                for (_, ranges) in self.compared.iter_mut().filter(|it| !asked.contains(it.0)) {
                    ranges.add(walk.from.as_ref(), walk.upto.as_ref());
                }
            }
            Event::Deliver { src, msg: Message::Compared(it) } if it.epoch == view.epoch => {
                self.on_compared(*src, it);
            }
            Event::Deliver { msg: Message::Copies(Copies { rows, .. }), .. } => {
                self.open = self.open.saturating_sub(1);
                if rows.iter().map(|row| row.content.bytes()).sum::<usize>() > MUCH_BYTES {
                    self.window = 0;
                }
            }
            _ => return false,
        }
        let now = Instant::now();
        self.open += asked.len();
        self.last_step = Some(now);
        if self.compared.values().all(Ranges::is_whole) {
            self.covered.get_or_insert(now);
        }
        true
    }

    fn on_compared(&mut self, src: Id, Compared { slice, looked, .. }: &Compared) {
        self.open = self.open.saturating_sub(1);
        // An answer for part of a slice comes from a replica with far more keys.
        self.window = if looked.is_some() { 0 } else { self.window + 1 };
        if let Some(ranges) = self.compared.get_mut(&src) {
            ranges.add(slice.after.as_ref(), looked.as_ref().or(slice.upto.as_ref()));
        }
    }
}

#[cfg(test)]
mod tests;
