//! From a command's keys to operations: what waits, what runs, and in which order.
//!
//! A command's pieces wait in `backlog`. While there is room they go on, in order, each into the
//! queue of its key. When a piece leaves its queue and runs is the decision of [`Queues`], so that
//! operations on one key happen in the order in which they were sent.
//!
//! [`Queues`]: chainring_model::front::Queues

use super::{Connection, Finished, Piece, Slot, SlotState, Turn};
use crate::resp::LARGE;
use crate::resp::budget::BULK;
use crate::resp::command::Alone;
use crate::resp::fold::{Fold, Many};
use crate::resp::item;
use crate::resp::job::{Answer, Job};
use crate::resp::tally::Tally;
use chainring_commands::Reply;
use chainring_commands::limits::KEY_BYTES;
use chainring_model::Intact;
use chainring_model::kv::{Key, Outcome, Refusal};
use std::sync::Arc;
use tokio::sync::OwnedSemaphorePermit;

/// One key of a command, waiting.
pub(super) struct Waiting {
    pub(super) slot: u64,
    /// How its command's reply is made, and its database.
    of: (&'static Fold, u8),
    index: usize,
    key: Key,
    job: Job,
    size: Size,
    /// How many bytes its key is known to hold, if that is much.
    stored: usize,
    /// Whether the reply of its command is known to be large.
    is_bulk: bool,
}

/// What a piece counts for.
#[derive(Clone, Copy)]
pub(super) struct Size {
    bytes: usize,
    pub(super) reads: usize,
    /// How many bytes it moves, if that is much.
    moves: usize,
}

/// How many bytes of large values the pieces of one connection move at once. So the large
/// operations of other connections wait behind a few, and not behind a whole pipeline.
const MOVING: usize = 4 << 20;

/// The answer for a piece that was not sent.
const UNSENT: Answer = Answer::Outcome(Outcome::Refused(Refusal::Unavailable));

const NO_TURN: &str = "TRYAGAIN other large replies are being read; nothing was changed: ask for \
                       fewer keys at once";

/// The reply where nothing can be added.
fn no_room(why: String) -> Reply {
    Reply::Error(format!("OOM command not allowed while {why}").into())
}

impl Connection {
    /// Queues a command on keys, unless one of them is too large, or there is no room for more.
    /// Then nothing of it is done.
    pub(super) fn submit(&mut self, fold: &'static Fold, jobs: Vec<(Key, Job)>) {
        let longest =
            if self.shared.executor().is_some() { KEY_BYTES } else { self.service.longest_key() };
        let refusal = jobs.iter().find_map(|(key, job)| match job.check(key, longest) {
            Ok(()) if job.adds() => self.service.full(key).map(no_room),
            checked => checked.err(),
        });
        if let Some(refusal) = refusal {
            return self.push(refusal);
        }
        let slot = self.queue(SlotState::Gathering(Tally::new(fold, jobs.len())), !fold.is_read);
        self.add_pieces(slot, (fold, self.settings.db), jobs);
    }

    /// Puts the pieces of the command in a slot into the backlog, before those of later commands.
    pub(super) fn add_pieces(&mut self, slot: u64, of: (&'static Fold, u8), jobs: Vec<(Key, Job)>) {
        let first = self.backlog.partition_point(|piece| piece.slot < slot);
        let (mut later, mut expected) = (self.backlog.split_off(first), 0);
        for (index, (key, job)) in jobs.into_iter().enumerate() {
            let (reads, stored) = (usize::from(job.is_read()), self.service.size_hint(&key));
            let moves = Some(job.bytes() + stored).filter(|moves| *moves > LARGE).unwrap_or(0);
            let size = Size { bytes: key.len() + job.bytes() + size_of::<Waiting>(), reads, moves };
            self.pending += size.bytes;
            expected += stored;
            let is_bulk = false;
            self.backlog.push_back(Waiting { slot, of, index, key, job, size, stored, is_bulk });
        }
        if of.0.many == Many::List && expected > 2 * BULK {
            self.backlog.range_mut(first..).for_each(|piece| piece.is_bulk = true);
        }
        self.backlog.append(&mut later);
    }

    /// Moves pieces from the backlog into queues while there is room, and starts a command that
    /// waited for everything before it; whether any moved.
    pub(super) fn admit(&mut self) -> bool {
        let mut any = false;
        while self.may_admit()
            && let Some(piece) = self.backlog.pop_front()
        {
            any = true;
            (self.admitted, self.admitted_slot) = (self.admitted + 1, piece.slot);
            self.reading += piece.size.reads;
            self.moving += piece.size.moves;
            if let Some(piece) = self.queues.enter(piece.key.clone(), piece, &Intact) {
                self.start(piece);
            }
        }
        if self.admitted == 0
            && self.backlog.is_empty()
            && let Some(Slot { state: SlotState::Alone, .. }) = self.slots.front()
            && let Some(alone) = self.alone.take()
        {
            self.start_alone(alone);
            any = true;
        }
        any
    }

    /// Whether the next piece of the backlog may go into its queue; it asks for a turn if it needs
    /// one.
    fn may_admit(&mut self) -> bool {
        let Some(Waiting { slot, size, is_bulk, .. }) = self.backlog.front() else { return false };
        let (slot, Size { reads, moves, .. }, is_bulk) = (*slot, *size, *is_bulk);
        // On chains a command keeps its place in the order, also where it is split.
        let is_behind = self.runs.has_earlier(slot)
            || self.shared.chains.is_some() && self.admitted > 0 && self.admitted_slot != slot;
        if is_behind
            || self.admitted >= self.shared.limits.operations
            || (reads > 0 && self.reading >= self.window.width())
            || (moves > 0 && self.moving >= MOVING)
        {
            return false;
        }
        let at = usize::try_from(slot - self.first).unwrap_or(usize::MAX);
        let state = self.slots.get(at).map(|slot| &slot.state);
        let has_grown = matches!(state, Some(SlotState::Gathering(tally)) if tally.held() > BULK);
        if !is_bulk && !has_grown {
            return true;
        }
        match &mut self.turn {
            Turn::Had(of, _) => *of = slot,
            Turn::Asked(_) => return false,
            Turn::None => {
                self.turn = Turn::Asked(slot);
                let shared = Arc::clone(&self.shared);
                self.running
                    .push(Box::pin(async move { Finished::Turn(shared.budget.turn().await) }));
                return false;
            }
        }
        true
    }

    fn start(&mut self, piece: Waiting) {
        let Waiting { slot, of, index, key, job, size, stored, .. } = piece;
        let (service, began, is_shed) =
            (Arc::clone(&self.service), self.began, self.pipeline.sheds());
        let lately = self.window.expects().filter(|_| size.reads > 0);
        let expects = if stored > 0 && job.fetches() { Some(stored) } else { lately };
        let shared = expects.map(|_| Arc::clone(&self.shared));
        let has_turn = matches!(self.turn, Turn::Had(..));
        let chains = self.shared.executor().cloned();
        self.running.push_operation(Box::pin(async move {
            let run = async |key: &Key| match &chains {
                Some(chains) => Answer::Outcome(Box::pin(item::piece(chains, of, key, job)).await),
                None => job.run(&*service, key).await,
            };
            let answer = match (expects, shared) {
                _ if is_shed => UNSENT,
                // In a box, since every operation would be as large otherwise.
                (Some(bytes), Some(shared)) => {
                    match Box::pin(shared.budget.room(bytes, has_turn)).await {
                        Some(room) => {
                            let answer = run(&key).await;
                            room.leave(!answer.is_late(), service.deadline());
                            answer
                        }
                        None => UNSENT,
                    }
                }
                _ => run(&key).await,
            };
            Finished::Piece(slot, Piece { index, key, answer, size, began })
        }));
    }

    /// Refuses the pieces that wait behind one that has missed its deadline.
    pub(super) fn refuse_queue(&mut self, key: &Key) {
        while let Some(Waiting { slot, index, size, .. }) = self.queues.leave(key) {
            self.take_answer((slot, index), UNSENT, size);
        }
    }

    /// Starts the next piece in the queue of a key whose piece is answered.
    pub(super) fn pass_queue(&mut self, key: &Key) {
        if let Some(next) = self.queues.leave(key) {
            self.start(next);
        }
    }

    fn start_alone(&mut self, alone: Alone) {
        let slot = self.first;
        let work = alone(Arc::clone(&self.service), Arc::clone(&self.shared));
        self.running.push(Box::pin(async move { Finished::Reply(slot, work.await) }));
    }

    /// Forgets those pieces of a command that were not begun: its reply is known without them.
    pub(super) fn forget(&mut self, slot: u64) {
        let (mut dropped, mut admitted) = (Vec::new(), Vec::new());
        let of_slot = |piece: &Waiting, into: &mut Vec<Size>| {
            let is = piece.slot == slot;
            if is {
                into.push(piece.size);
            }
            !is
        };
        self.backlog.retain(|piece| of_slot(piece, &mut dropped));
        self.queues.retain(|piece| of_slot(piece, &mut admitted));
        let unasked = dropped.len() + admitted.len();
        self.pending -= dropped.iter().map(|size| size.bytes).sum::<usize>();
        for size in admitted {
            self.leave(size);
        }
        if let Some(SlotState::Gathering(tally)) = self.state(slot) {
            tally.skip(unasked);
        }
    }

    /// Counts a piece out that was in a queue.
    pub(super) fn leave(&mut self, size: Size) {
        self.admitted -= 1;
        self.reading -= size.reads;
        self.moving -= size.moves;
        self.pending -= size.bytes;
    }

    pub(super) fn take_turn(&mut self, permit: Option<OwnedSemaphorePermit>) {
        let asked = std::mem::replace(&mut self.turn, Turn::None);
        let Some(slot) = self.backlog.front().map(|piece| piece.slot) else { return };
        match permit {
            Some(permit) => self.turn = Turn::Had(slot, permit),
            // The command that asked was given up meanwhile; this one may need no turn.
            None if !matches!(asked, Turn::Asked(of) if of == slot) => {}
            None => {
                if let Some(SlotState::Gathering(tally)) = self.state(slot) {
                    let held = tally.held();
                    tally.give_up(Reply::error(NO_TURN));
                    self.held -= held;
                    self.forget(slot);
                    self.settle(slot);
                }
            }
        }
    }
}
