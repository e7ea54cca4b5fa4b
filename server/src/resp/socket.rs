//! Moves bytes between a connection and its socket, and enforces the client's timeouts.
//!
//! A socket may wait indefinitely for the next command, or for the client to read a reply, which
//! costs little. Waits that hold up other clients or fill memory have a timeout: a missing login,
//! an incomplete command, a client that sends without reading, a large-reply permit that other
//! connections need, and a key scan whose client has closed its side of the connection.

use super::budget::Account;
use super::connection::{Connection, SLICE};
use super::rare::Rare;
use super::shared::{Limits, Shared};
use super::tls::{Encryption, TLS_ONLY};
use chainring_commands::Reply;
use futures_util::StreamExt;
use std::future::poll_fn;
use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::{AsyncReadExt, Interest};
use tokio::net::TcpStream;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// Time allowed for each step of closing a connection, such as sending the last error.
pub(super) const LINGER: Duration = Duration::from_millis(500);

/// A client that reads no replies for this long is assumed to be sending its whole pipeline first.
const STALL: Duration = Duration::from_millis(100);

/// Maximum time that a client may hold a large-reply permit without reading. Also the time allowed
/// for sending each MiB of a large command for which memory is reserved.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a client with full buffers may go without reading before it is closed.
const OVERRUN: Duration = Duration::from_secs(5);

/// How long a command such as `KEYS` continues after the client has closed its sending half.
const LISTING: Duration = Duration::from_secs(5);

/// The commands of a client that has gone are executed until their replies have this size.
const DISCARDED_BYTES: usize = 4 << 20;

/// A connection with its socket, and the times from which its timeouts run.
struct Socket<'a> {
    connection: Connection,
    input: ReadHalf<'a>,
    output: WriteHalf<'a>,
    encryption: Encryption,
    /// Since when the login or the TLS handshake has been pending.
    login_pending_since: Option<Instant>,
    /// The number of bytes of `connection.out` already written to the socket. The remaining bytes
    /// are not moved, so a slow reader causes no copying.
    written: usize,
    /// Whether the connection's output buffer starts at a reply boundary.
    clean: bool,
    /// When input last arrived from the client.
    received: Instant,
    /// The last time that the socket accepted output, or that there was no output to send.
    taken: Instant,
    /// Whether further input is read and discarded.
    discards_input: bool,
    /// The bytes of replies that were dropped, once it is known that the client has closed both
    /// halves of the connection.
    discarded: Option<usize>,
}

/// The kinds of timeout on a connection.
#[derive(Clone, Copy, Debug)]
enum Timeout {
    Stall,
    Login,
    Permit,
    Intake,
    Overrun,
    Unfinished,
    Listing,
    Cut,
}

/// Serves a connection until it ends. `stopped` changes when the node loses contact with the
/// majority, and is closed when the server shuts down.
pub(super) async fn serve_socket(
    connection: Connection,
    accounts: [Account; 2],
    limits: &Limits,
    (stream, encryption): (&mut TcpStream, Encryption),
    stopped: watch::Receiver<()>,
) -> io::Result<()> {
    let (input, output) = stream.split();
    let now = Instant::now();
    let mut here = Socket {
        connection,
        input,
        output,
        encryption,
        login_pending_since: None,
        written: 0,
        clean: true,
        received: now,
        taken: now,
        discards_input: false,
        discarded: None,
    };
    let client = here.connection.client();
    let interrupted = Rare::new(async {
        tokio::select! {
            biased;
            () = client.killed() => None,
            limit = accounts[0].eviction() => Some(limit),
            limit = accounts[1].eviction() => Some(limit),
        }
    });
    let exceeded = tokio::select! {
        biased;
        // A killed or unauthenticated client is closed at once and without an error reply, since
        // another client may be waiting for its connection slot.
        limit = interrupted => {
            let limit = limit.filter(|_| here.login_pending_since.is_none());
            Some(limit.ok_or(io::ErrorKind::ConnectionAborted)?)
        }
        ended = here.run(&accounts, limits, stopped) => { ended?; None }
    };
    // Boxed, to keep the task small.
    let close = Box::pin(async {
        match exceeded {
            None => here.end().await,
            Some(limit) => here.evicted(limit).await,
        }
    });
    tokio::select! {
        biased;
        () = client.killed() => Err(io::ErrorKind::ConnectionAborted.into()),
        ended = close => ended,
    }
}

impl Socket<'_> {
    async fn run(
        &mut self,
        accounts: &[Account; 2],
        limits: &Limits,
        stopped: watch::Receiver<()>,
    ) -> io::Result<()> {
        let (client, shared) = (self.connection.client(), self.connection.shared());
        // Created once, to avoid registering a new waiter in each iteration.
        let mut stopped = Rare::new(signal(stopped));
        // Time spent working since this task last yielded.
        let mut worked = Duration::ZERO;
        loop {
            if worked >= SLICE {
                worked = Duration::ZERO;
                self.connection.announce_before_yield();
                tokio::task::yield_now().await;
            }
            let (connection, began) = (&mut self.connection, Instant::now());
            if connection.out.is_empty() {
                self.taken = began;
            }
            if connection.wants_peek() {
                connection.peeked(rustix::io::ioctl_fionread(self.input.as_ref())? > 0);
            }
            connection.advance(began.into_std());
            worked += began.elapsed();
            if self.discard_output(&shared)? {
                continue;
            }
            let connection = &mut self.connection;
            let has_tls_output = self.encryption.wants_write() && self.discarded.is_none();
            if connection.out.is_empty() && connection.is_finished() && !has_tls_output {
                if connection.is_sent_away {
                    self.await_next_command().await;
                }
                return Ok(());
            }
            let is_login_pending = self.encryption.is_negotiating() || connection.needs_login();
            if is_login_pending != self.login_pending_since.is_some() {
                self.login_pending_since = is_login_pending.then(Instant::now);
                shared.clients.note(&client, is_login_pending);
                accounts[0].set_needs_login(is_login_pending);
            }
            self.note_memory(accounts);
            let connection = &self.connection;
            let reads = connection.wants_input() || connection.looks_ahead() || self.discards_input;
            let waits = !connection.running.is_empty();
            // Fast path: the socket usually accepts all output at once, and no work remains.
            let unwritten = &connection.out[self.written..];
            if !unwritten.is_empty()
                && let Some(result) = self.encryption.try_write(&self.output, unwritten).transpose()
            {
                self.on_write(result, &shared)?;
                if !self.connection.is_at_rest() {
                    continue;
                }
                self.note_memory(accounts);
            }
            let writes = self.written < self.connection.out.len();
            let (stoppable, paused) = (!self.connection.closing, self.connection.paused);
            let due = self.due(limits);
            let connection = &mut self.connection;
            let input: &TcpStream = self.input.as_ref();
            // Writing comes before reading, so that input does not pile up for a client that reads
            // its replies.
            tokio::select! {
                biased;
                goes_on = &mut stopped, if stoppable => match goes_on {
                    Some(it) if connection.stays_when_cut_off() => stopped = Rare::new(signal(it)),
                    Some(_) => connection.close_as_cut_off(),
                    None => connection.closing = true,
                },
                result = self.encryption.write(&mut self.output, &connection.out[self.written..]),
                    if writes || has_tls_output => self.on_write(result, &shared)?,
                Some(finished) = connection.running.next(), if waits => connection.finish(finished),
                () = poll_fn(|cx| client.inbox.poll(cx)) => {}
                // Wait for readiness first, so that an idle connection needs no buffer. This is the
                // socket's only reader, so it can poll without a list of waiters.
                result = poll_fn(|cx| input.poll_read_ready(cx)), if reads => {
                    result?;
                    let bytes = self.read(&shared)?;
                    shared.bytes_in.fetch_add(bytes as u64, Ordering::Relaxed);
                }
                // Notice a disconnected client, even if no read or write is pending.
                error = gone(input), if !reads && self.discarded.is_none() => {
                    self.on_write(Err(error), &shared)?;
                }
                () = std::future::ready(()), if paused => {}
                due = sleep_until_due(due), if due.is_some() => {
                    if self.handle_timeout(due, limits) {
                        return Err(io::ErrorKind::TimedOut.into());
                    }
                }
            }
        }
    }

    /// Waits briefly for the client's next command before closing, without executing it. A
    /// connection pool that finds an idle connection closed just reconnects to the same node.
    /// Client libraries fail over only when a connection breaks during a command.
    async fn await_next_command(&mut self) {
        const LINGER: Duration = Duration::from_secs(1);
        let input: &TcpStream = self.input.as_ref();
        // The connection closes whatever the result.
        let _ = tokio::time::timeout(LINGER, input.peek(&mut [0])).await;
    }

    /// Charges the connection's memory to its accounts.
    fn note_memory(&self, [ordinary, large]: &[Account; 2]) {
        let (bytes, large_bytes) = self.connection.weight();
        ordinary.note(bytes + self.encryption.weight());
        ordinary.note_commands(self.connection.weight_of_commands());
        large.note(large_bytes);
    }

    /// Handles the result of a write. A broken pipe shows that the client closed the connection in
    /// order after its last command, so its commands still run. A reset drops the unsent ones.
    fn on_write(&mut self, result: io::Result<usize>, shared: &Shared) -> io::Result<()> {
        match result {
            Ok(bytes) => {
                shared.bytes_out.fetch_add(bytes as u64, Ordering::Relaxed);
                self.wrote(bytes);
            }
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => self.discarded = Some(0),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Drops the replies to a client that has gone, and returns whether there were any. Gives its
    /// remaining commands up if the node is overloaded, if they mostly read, or if one may wait
    /// without end: the end of the input, which would cancel it, may lie behind a full buffer.
    fn discard_output(&mut self, shared: &Shared) -> io::Result<bool> {
        let Some(discarded) = &mut self.discarded else { return Ok(false) };
        let bytes = self.connection.out.len() - self.written;
        *discarded += bytes;
        if *discarded > DISCARDED_BYTES
            || shared.budget.is_crowded()
            || self.connection.is_waiting()
        {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        self.wrote(bytes);
        Ok(bytes > 0)
    }

    /// Records that `bytes` of output are done with.
    fn wrote(&mut self, bytes: usize) {
        self.written += bytes;
        self.connection.stalled = false;
        if self.written < self.connection.out.len() {
            self.taken = Instant::now();
        } else {
            // Update `clean` now: the connection may be evicted before it continues a long reply.
            (self.written, self.clean) = (0, self.connection.is_between_replies());
            self.connection.sent();
        }
    }

    /// Reads the available input, and returns the number of bytes.
    fn read(&mut self, shared: &Shared) -> io::Result<usize> {
        let mut dropped = Vec::new();
        let into = if self.discards_input {
            dropped.reserve(4096);
            &mut dropped
        } else {
            if !shared.budget.is_tight() && !shared.budget.is_crowded() {
                self.connection.reader.borrow_spare();
            }
            self.connection.reader.space()
        };
        let bytes = match self.encryption.read(&mut self.input, into) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(0),
            Err(error) if error.kind() == io::ErrorKind::Unsupported => {
                self.connection.close(TLS_ONLY.to_string());
                return Ok(0);
            }
            Err(error) => {
                self.encryption.send_alert(&self.output);
                return Err(error);
            }
            Ok(bytes) => bytes,
        };
        if bytes == 0 {
            self.connection.ended = true;
            self.connection.client().has_ended.store(true, Ordering::Relaxed);
            self.discards_input = false;
        }
        self.received = Instant::now();
        Ok(bytes)
    }

    /// Returns the earliest pending timeout.
    fn due(&self, limits: &Limits) -> Option<(Instant, Timeout)> {
        let connection = &self.connection;
        let writes = self.written < connection.out.len();
        // The usual case: no timeout runs between a client's commands.
        let is_ending = connection.ended || connection.closing;
        let is_receiving = connection.reader.waiting() > 0 || connection.intake_since().is_some();
        if !(writes || is_ending || is_receiving || self.login_pending_since.is_some()) {
            return None;
        }
        let at = |holds: bool, since: Instant, after: Duration, due: Timeout| {
            holds.then(|| (since + after, due))
        };
        let stalls = writes && connection.is_held_up() && !connection.stalled;
        let keeps_permit = writes && connection.keeps_permit();
        let login_pending_since = self.login_pending_since.filter(|_| !connection.closing);
        let login = |since| (since + limits.unfinished_time, Timeout::Login);
        [
            login_pending_since.map(login),
            at(stalls, self.taken, STALL, Timeout::Stall),
            connection
                .intake_since()
                .map(|since| (Instant::from_std(since) + PERMIT_TIMEOUT, Timeout::Intake)),
            at(keeps_permit, self.taken, PERMIT_TIMEOUT, Timeout::Permit),
            at(writes && connection.is_overrun(), self.taken, OVERRUN, Timeout::Overrun),
            at(
                connection.is_unfinished(),
                self.received,
                limits.unfinished_time,
                Timeout::Unfinished,
            ),
            at(
                connection.ended && connection.is_listing(),
                self.received,
                LISTING,
                Timeout::Listing,
            ),
            at(
                (writes || self.encryption.wants_write()) && connection.closing,
                self.taken,
                limits.unfinished_time,
                Timeout::Cut,
            ),
        ]
        .into_iter()
        .flatten()
        .min_by_key(|(when, _)| *when)
    }

    /// Handles a timeout. Returns whether to drop the connection at once.
    fn handle_timeout(&mut self, due: Timeout, limits: &Limits) -> bool {
        let connection = &mut self.connection;
        match due {
            Timeout::Stall => connection.stalled = true,
            Timeout::Login if self.encryption.is_negotiating() => return true,
            Timeout::Login => connection.close(format!(
                "NOAUTH the client did not log in within {} s",
                limits.unfinished_time.as_secs_f32()
            )),
            Timeout::Permit => connection.release_permit(),
            Timeout::Intake => connection.give_up_intake(),
            Timeout::Overrun => {
                connection.close(format!(
                    "ERR {} bytes of commands and as many of unread replies are buffered: read \
                     replies while sending; no further commands are executed",
                    limits.waiting_bytes
                ));
                // Discard further input, so that the client can finish sending and read the error.
                self.discards_input = true;
            }
            Timeout::Unfinished => connection.close(format!(
                "ERR Protocol error: a command was incomplete and no more input arrived for {} s",
                limits.unfinished_time.as_secs_f32()
            )),
            Timeout::Listing | Timeout::Cut => return true,
        }
        false
    }

    /// Closes the connection gracefully.
    async fn end(mut self) -> io::Result<()> {
        // The timeout keeps a client that does not read from delaying the close.
        tokio::time::timeout(LINGER, self.encryption.shutdown(&mut self.output)).await??;
        if !self.connection.ended {
            drain(&mut self.input).await;
        }
        Ok(())
    }

    /// Closes an evicted connection. Sends an error first, unless a reply is half written.
    async fn evicted(self, limit: usize) -> io::Result<()> {
        let whole = self.written == 0 && self.clean
            || self.written == self.connection.out.len() && self.connection.is_between_replies();
        let mut error = Vec::new();
        Reply::Error(
            format!(
                "ERR connections used more than {} bytes in total, and this one used the most, so \
                 it is closed: its pending commands may or may not have happened",
                limit
            )
            .into(),
        )
        .encode(false, &mut error, usize::MAX);
        let Socket { connection, mut input, mut output, mut encryption, .. } = self;
        drop(connection);
        if whole {
            // A client that does not read misses the error.
            let _ = tokio::time::timeout(LINGER, encryption.write_all(&mut output, &error)).await;
        }
        let _ = tokio::time::timeout(LINGER, encryption.shutdown(&mut output)).await;
        drain(&mut input).await;
        Ok(())
    }
}

/// Reads and discards input for a moment. Closing a socket with unread input resets it, and the
/// client would lose its unread replies, including the final error.
async fn drain(input: &mut ReadHalf<'_>) {
    let mut rest = [0; 4096];
    let all = async { while input.read(&mut rest).await.is_ok_and(|bytes| bytes > 0) {} };
    let _ = tokio::time::timeout(LINGER, all).await;
}

/// Waits until the node is cut off from the majority, and returns the receiver for reuse. Returns
/// `None` if the server shuts down.
async fn signal(mut stopped: watch::Receiver<()>) -> Option<watch::Receiver<()>> {
    stopped.changed().await.ok()?;
    Some(stopped)
}

/// Waits until the client has disconnected, and returns how.
async fn gone(input: &TcpStream) -> io::Error {
    // Boxed, since each iteration of the socket loop creates this future and few poll it. An error
    // also means that the client has disconnected.
    let _ = Box::pin(input.ready(Interest::ERROR)).await;
    input.take_error().ok().flatten().unwrap_or(io::ErrorKind::ConnectionReset.into())
}

/// Sleeps until the timeout, or forever if there is none.
async fn sleep_until_due(due: Option<(Instant, Timeout)>) -> Timeout {
    match due {
        Some((when, due)) => {
            Box::pin(sleep_until(when)).await; // boxed to keep this future small
            due
        }
        None => std::future::pending().await,
    }
}
