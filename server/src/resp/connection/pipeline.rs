//! The effect of one command's failure on the rest of its pipeline.
//!
//! **A pipeline times out only once.** When an operation misses its deadline and no other operation
//! on its connection has succeeded lately, the commands that have arrived after it are *shed*: they
//! are refused without being sent. Otherwise each batch of a long pipeline would wait for a
//! deadline of its own.
//!
//! **`TRYAGAIN` applies to the whole pipeline.** Some libraries resend a whole pipeline when one of
//! its replies is `TRYAGAIN`; go-redis does so if it is the first reply. So `TRYAGAIN` is sent only
//! if no other command of the pipeline has changed data or still may. Otherwise the reply is
//! `UNKNOWN in a pipeline: …`, whose text explains that this command changed nothing. A pipeline is
//! everything that a client sends until it has received all outstanding replies.

use super::{Connection, Slot, SlotState};
use chainring_commands::Reply;
use std::time::Instant;

const TRY_AGAIN: &str = "TRYAGAIN ";

/// The state of the commands that a client has sent together.
pub(super) struct Pipeline {
    /// Whether an answered command of the pipeline may have changed data.
    pub(super) has_written: bool,
    /// Whether an operation has succeeded since `progress` was set.
    pub(super) has_progressed: bool,
    /// The last time that an operation succeeded or the connection had no operation in flight.
    progress: Instant,
    /// The time at which load shedding ends at the latest. Until then, commands are refused without
    /// being sent to the cluster.
    sheds_until: Option<Instant>,
    /// Whether a `TRYAGAIN` reply is held back until the socket has been checked for unread input.
    is_in_doubt: bool,
    /// Whether the socket has unread bytes, if that was checked for the current call of
    /// `Connection::advance`.
    unread: Option<bool>,
}

impl Pipeline {
    pub(super) fn new() -> Self {
        Pipeline {
            has_written: false,
            has_progressed: false,
            progress: Instant::now(),
            sheds_until: None,
            is_in_doubt: false,
            unread: None,
        }
    }

    /// Returns whether the connection is shedding load: refusing commands without sending them to
    /// the cluster.
    pub(super) fn sheds(&self) -> bool {
        self.sheds_until.is_some_and(|until| !self.has_progressed && Instant::now() < until)
    }
}

impl Slot {
    /// Returns whether the slot's command has changed data, or still may.
    pub(super) fn may_have_written(&self) -> bool {
        self.writes && !matches!(&self.state, SlotState::Ready(reply) if invites_retry(reply))
    }
}

/// Returns whether a reply is `TRYAGAIN`.
pub(super) fn invites_retry(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(text) if text.starts_with(TRY_AGAIN))
}

impl Connection {
    /// Returns whether the connection needs to know if its socket has unread bytes.
    pub(in crate::resp) fn wants_peek(&self) -> bool {
        self.pipeline.is_in_doubt || self.pipeline.sheds_until.is_some()
    }

    /// Records whether the socket has unread bytes, for the next [`advance`](Self::advance).
    pub(in crate::resp) fn peeked(&mut self, unread: bool) {
        self.pipeline.unread = Some(unread);
    }

    /// Updates the time of the last successful operation, and resets the pipeline's state when the
    /// pipeline ends.
    pub(super) fn follow_pipeline(&mut self, was_idle: bool) {
        let is_read = !self.full && self.reader.waiting() == 0;
        let pipeline = &mut self.pipeline;
        let has_progressed = std::mem::take(&mut pipeline.has_progressed);
        if has_progressed || was_idle {
            pipeline.progress = self.began;
        }
        let unread = pipeline.unread.take();
        if pipeline.sheds_until.is_some_and(|until| {
            has_progressed || until <= self.began || (is_read && unread == Some(false))
        }) {
            pipeline.sheds_until = None;
        }
        if is_read && self.slots.is_empty() && unread != Some(true) {
            pipeline.has_written = false;
        }
    }

    /// Records the failure of a request sent at `began`, and returns whether it timed out. If
    /// nothing else has succeeded lately, the commands queued after it are refused.
    pub(super) fn note_failure(&mut self, began: Instant) -> bool {
        let long = self.service.deadline() / 4;
        let is_overdue = began.elapsed() > long;
        if is_overdue && !self.pipeline.has_progressed && self.pipeline.progress.elapsed() > long {
            // The command of a client that has left may only have waited too long for its share.
            if !self.ended {
                self.shared.budget.note_stall();
            }
            self.shed();
        }
        is_overdue
    }

    /// Starts shedding load: data commands that have already arrived are refused without being sent
    /// to the cluster.
    pub(super) fn shed(&mut self) {
        self.pipeline.sheds_until = Some(Instant::now() + self.service.deadline() / 2);
    }

    /// Turns a `TRYAGAIN` at the front of the reply queue into `UNKNOWN` if the pipeline must not
    /// be sent again. Returns `false` if more of the pipeline has to be read to decide that.
    pub(super) fn judge_retry(&mut self) -> bool {
        let mut is_unsafe =
            self.pipeline.has_written || self.slots.iter().any(Slot::may_have_written);
        if !is_unsafe && !self.closing {
            self.pipeline.is_in_doubt = true;
            match self.pipeline.unread {
                None => {
                    self.paused = true;
                    return false;
                }
                Some(true) if self.wants_input() => return false,
                // Unparsed input may contain a write.
                Some(unread) => is_unsafe = unread || self.reader.waiting() > 0,
            }
        }
        self.pipeline.is_in_doubt = false;
        if is_unsafe
            && let Some(Slot { state: SlotState::Ready(Reply::Error(text)), .. }) =
                self.slots.front_mut()
        {
            *text = format!(
                "UNKNOWN in a pipeline: other commands may have been executed, so retry only this \
                 one: {}",
                &text[TRY_AGAIN.len()..]
            )
            .into();
        }
        true
    }
}
