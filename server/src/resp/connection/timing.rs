//! Times the commands of a connection, for the server's statistics and its slow log.
//!
//! A command's latency runs from when it was read until its reply is written to the output buffer.
//! Timing is on the hot path, so it avoids per-command locks, allocations and clock reads: commands
//! that are read together share one reading of the clock, and so do replies that are written
//! together. Consecutive commands with the same name and latency are counted in one update.

use crate::resp::client::Client;
use crate::resp::command::Call;
use crate::resp::secrets::Secrets;
use crate::resp::stats::{CommandId, SlowCommand, Stats, pack};
use std::collections::VecDeque;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Instant, SystemTime};

/// The prefixes of the errors that refuse a command before it runs.
const REJECTIONS: [&str; 3] = ["ERR wrong number of arguments", "NOPERM ", "OOM "];

/// Maximum capacity of the argument buffer that an idle connection keeps.
const IDLE_BYTES: usize = 4 << 10;

/// Timing state for a connection's unanswered commands.
#[derive(Default)]
pub(super) struct Timing {
    /// The unanswered commands, in reply order.
    commands: VecDeque<Timed>,
    /// The commands' encoded arguments, kept for the slow log. Bytes before offset `start` are no
    /// longer in use.
    words: Vec<u8>,
    start: usize,
}

struct Timed {
    slot: u64,
    id: CommandId,
    since: Instant,
    /// The length of this command's arguments in `Timing::words`.
    bytes: u32,
    secrets: Secrets,
    is_rejected: bool,
    /// Whether the reply is an error whose code a script may have chosen.
    is_script_error: bool,
}

impl Timing {
    /// Starts timing the command in reply slot `slot`. Unknown commands are not timed.
    #[inline]
    pub(super) fn begin(&mut self, slot: u64, since: Instant, call: &Call<'_>) {
        let (Call { command, row, words, .. }, container) = (call, call.container());
        if row.name.is_empty() {
            return;
        }
        call.client.note_command(command.name, container.and(Some(row.name)), since);
        let Some(id) = call.shared.stats.id(*row, || row.full_name(container)) else { return };
        let before = self.words.len();
        pack(words, &mut self.words);
        let bytes = (self.words.len() - before) as u32; // a few KiB at the most
        self.commands.push_back(Timed {
            slot,
            id,
            since,
            bytes,
            secrets: call.secrets(),
            is_rejected: false,
            is_script_error: false,
        });
    }

    /// Restarts the timer of the blocked command, which is always the newest command. Time spent
    /// blocked does not count as latency.
    pub(super) fn wake(&mut self) {
        if let Some(last) = self.commands.back_mut() {
            last.since = Instant::now();
        }
    }

    /// Records the error reply to the command in `slot` in the statistics.
    #[cold]
    pub(super) fn fail(&mut self, slot: u64, error: &str, stats: &Stats) {
        let Some(timed) = self.find(slot) else { return stats.count_error(error) };
        if timed.is_script_error {
            stats.count_script_error(error)
        } else {
            stats.count_error(error)
        }
        timed.is_rejected = REJECTIONS.iter().any(|start| error.starts_with(start));
        if let Some(counters) = stats.counters(timed.id) {
            let counter = if timed.is_rejected { &counters.rejected } else { &counters.failed };
            counter.fetch_add(1, Relaxed);
        }
    }

    /// Records the latencies of the commands before reply slot `end`, whose replies were just
    /// written.
    pub(super) fn finish(&mut self, end: u64, stats: &Stats, client: &Client) {
        if self.commands.front().is_none_or(|first| first.slot >= end) {
            return;
        }
        let (now, threshold) = (Instant::now(), stats.slow_log.threshold());
        let (mut alike, mut last_since) = (0, None);
        while let Some(timed) = self.pop_before(end) {
            let words = self.start..self.start + timed.bytes as usize;
            self.start = words.end;
            if timed.is_rejected {
                continue;
            }
            // Commands that were read and answered together have the same latency, and share one
            // slow log entry.
            let is_first = last_since.replace(timed.since) != Some(timed.since);
            if threshold.is_some_and(|it| it.is_zero() || is_first && now - timed.since >= it) {
                stats.slow_log.push(SlowCommand {
                    at: SystemTime::now(),
                    took: now - timed.since,
                    packed: self.words[words].to_vec(),
                    secrets: timed.secrets,
                    peer: client.peer,
                    client: client.name(),
                });
            }
            alike += 1;
            let is_next_alike = self.commands.front().is_some_and(|next| {
                next.slot < end
                    && !next.is_rejected
                    && (next.id, next.since) == (timed.id, timed.since)
            });
            if !is_next_alike && let Some(counters) = stats.counters(timed.id) {
                counters.latency.add(now - timed.since, std::mem::take(&mut alike));
            }
        }
        if self.start > self.words.len() / 2 {
            self.words.drain(..std::mem::take(&mut self.start));
        }
        if self.commands.is_empty() {
            self.words.shrink_to(IDLE_BYTES);
        }
    }

    /// Estimates the memory held beyond that of an idle connection.
    pub(super) fn weight(&self) -> usize {
        self.words.capacity().saturating_sub(IDLE_BYTES)
    }

    /// Records that the script in reply slot `slot` was executed, and has returned an error.
    pub(super) fn note_script_error(&mut self, slot: u64) {
        if let Some(timed) = self.find(slot) {
            timed.is_script_error = true;
        }
    }

    fn find(&mut self, slot: u64) -> Option<&mut Timed> {
        let at = self.commands.binary_search_by_key(&slot, |timed| timed.slot).ok()?;
        self.commands.get_mut(at)
    }

    fn pop_before(&mut self, end: u64) -> Option<Timed> {
        self.commands.pop_front_if(|first| first.slot < end)
    }
}
