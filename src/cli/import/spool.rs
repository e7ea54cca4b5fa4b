//! Receives a server's log into a temporary file, on a thread of its own. A server drops a replica
//! that does not read, and loading its snapshot can take minutes.

use super::replica::{no_room, send};
use chainring_client::Stream;
use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read};
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How often the server is told what has been applied, which is what its `WAIT` waits for.
const ACKNOWLEDGING: Duration = Duration::from_millis(100);

/// A server pings every 10 s, and gives a replica up after this long, by default.
const SILENCE: Duration = Duration::from_secs(60);

/// Reads what has been received, and waits for more. Dropping it closes the connection.
pub struct Spool(Arc<Shared>);

struct Shared {
    file: File,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// The part of the file that is still to be read. An empty part moves back to the start.
    unread: std::ops::Range<u64>,
    applied: u64,
    /// Why nothing more will come.
    end: Option<io::Error>,
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn receive(self: &Arc<Self>, mut stream: BufReader<Stream>) -> io::Result<()> {
        stream.get_ref().socket().set_read_timeout(Some(ACKNOWLEDGING))?;
        let (mut heard, mut acknowledged) = (Instant::now(), Instant::now());
        while Arc::strong_count(self) > 1 {
            match stream.fill_buf() {
                Ok([]) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(bytes) => {
                    let (mut state, length) = (self.state(), bytes.len());
                    if state.unread.is_empty() {
                        state.unread = 0..0;
                    }
                    self.file.write_all_at(bytes, state.unread.end).map_err(no_room)?;
                    (state.unread.end, heard) = (state.unread.end + length as u64, Instant::now());
                    stream.consume(length);
                    self.changed.notify_one();
                }
                Err(_) if heard.elapsed() > SILENCE => return Err(ErrorKind::TimedOut.into()),
                Err(error)
                    if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
                Err(error) => return Err(error),
            }
            if acknowledged.elapsed() >= ACKNOWLEDGING {
                let applied = self.state().applied.to_string();
                send(stream.get_mut(), &["REPLCONF", "ACK", &applied])?;
                acknowledged = Instant::now();
            }
        }
        Ok(())
    }
}

impl Spool {
    pub fn start(stream: BufReader<Stream>) -> io::Result<Spool> {
        let file = tempfile::tempfile().map_err(no_room)?;
        let shared = Arc::new(Shared { file, state: Mutex::default(), changed: Condvar::new() });
        let spool = Spool(Arc::clone(&shared));
        std::thread::spawn(move || {
            let end = shared.receive(stream).err();
            shared.state().end = end;
            shared.changed.notify_one();
        });
        Ok(spool)
    }

    /// Waits at most `timeout` until a read would not wait, and says whether that is so.
    pub fn is_readable(&self, timeout: Duration) -> bool {
        let is_idle = |state: &mut State| state.unread.is_empty() && state.end.is_none();
        let waited = self.0.changed.wait_timeout_while(self.0.state(), timeout, is_idle);
        !waited.is_ok_and(|(_, result)| result.timed_out())
    }

    /// Sets the log offset that is acknowledged to the source as applied.
    pub fn acknowledge(&self, offset: u64) {
        self.0.state().applied = offset;
    }
}

impl Read for Spool {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while !self.is_readable(SILENCE) {}
        let mut state = self.0.state();
        let length = (state.unread.end - state.unread.start).min(buffer.len() as u64);
        if let (0, Some(end)) = (length, &state.end) {
            return Err(io::Error::new(end.kind(), end.to_string()));
        }
        self.0.file.read_exact_at(&mut buffer[..length as usize], state.unread.start)?;
        state.unread.start += length;
        Ok(length as usize)
    }
}
