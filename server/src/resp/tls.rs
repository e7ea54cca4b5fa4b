//! TLS in front of a connection.
//!
//! [`Tls`] holds a server's certificate and key, and reloads them when their files change.
//! [`Encryption`] sits between one socket and its connection. It passes bytes through or hands them
//! to rustls, which does no I/O itself. So plain and TLS connections share one socket loop.
//!
//! A plaintext client of a TLS-only port gets a readable error. Such a client is recognized by its
//! first byte, since no command starts like a TLS handshake.
//!
//! A connection with TLS 1.2 and AES-GCM cannot renew its keys, and is closed after about 16
//! million records, so clients should prefer TLS 1.3.

mod certificates;
mod refusals;

use certificates::{Identity, Validity, configure, verifier};
use futures_util::FutureExt;
use refusals::log_refusal;
use rustls::server::danger::ClientCertVerifier;
use rustls::{ServerConfig, ServerConnection};
use std::io::{self, Read, Write};
use std::path::PathBuf;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};
use std::time::SystemTime;
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use xxhash_rust::xxh3::xxh3_64;

/// The paths of a server's TLS files.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct TlsFiles {
    /// The server's certificate and any intermediate certificates, as PEM.
    pub certificate: PathBuf,
    /// The certificate's private key, as PEM.
    pub key: PathBuf,
    /// The CA certificates for verifying clients, as PEM. If set, clients must present a
    /// certificate.
    pub client_ca: Option<PathBuf>,
    /// Whether clients without TLS are served, too.
    pub also_plain: bool,
}

/// A server's reloadable TLS configuration. Clones share it.
#[derive(Clone, Debug)]
pub struct Tls(Arc<Credentials>);

#[derive(Debug)]
struct Credentials {
    files: TlsFiles,
    current: RwLock<Current>,
}

/// The TLS configuration for new connections, with the server identity and client verifier that it
/// was built from. Each of the two is paired with a hash of its source files.
#[derive(Clone, Debug)]
struct Current {
    config: Arc<ServerConfig>,
    identity: (Identity, u64),
    clients: (Arc<dyn ClientCertVerifier>, u64),
}

/// The first byte of a TLS connection.
const HANDSHAKE: u8 = 22;

/// Maximum encrypted bytes read in one call, so that other connections get the thread.
const MAX_READ_BYTES: usize = 64 << 10;

/// Maximum encrypted output buffered ahead of the socket.
const MAX_BUFFERED_BYTES: usize = 32 << 10;

impl Tls {
    /// Reads certificate and key.
    ///
    /// # Errors
    /// When the files cannot be read, or the key does not match the certificate.
    pub fn read(files: TlsFiles) -> Result<Self, String> {
        let (own, of_clients) = hashes(&files);
        let identity = (Identity::read(&files.certificate, &files.key)?, own);
        let clients = (verifier(files.client_ca.as_deref())?, of_clients);
        let config = configure(&identity.0, &clients.0)?;
        let current = RwLock::new(Current { config, identity, clients });
        Ok(Tls(Arc::new(Credentials { files, current })))
    }

    /// Reloads changed files for new connections, and returns whether any had changed. A
    /// certificate that has expired, or is not valid yet, does not replace a valid one.
    ///
    /// # Errors
    /// When a changed file cannot be used. The previous version then stays in use. The server
    /// certificate and the client CA are reloaded independently, so a bad certificate does not keep
    /// an old client CA in effect.
    pub fn renew(&self) -> Result<bool, String> {
        let (files, mut next) = (&self.0.files, self.current().clone());
        let (before, (own, of_clients)) = ((next.identity.1, next.clients.1), hashes(files));
        let mut faults = Vec::new();
        if own != next.identity.1 {
            match successor(files, &next.identity.0) {
                Ok(identity) => next.identity = (identity, own),
                Err(why) => faults.push(why),
            }
        }
        if of_clients != next.clients.1 {
            match verifier(files.client_ca.as_deref()) {
                Ok(clients) => next.clients = (clients, of_clients),
                Err(why) => faults.push(why),
            }
        }
        let has_changed = before != (next.identity.1, next.clients.1);
        if has_changed {
            next.config = configure(&next.identity.0, &next.clients.0)?;
            *self.0.current.write().unwrap_or_else(PoisonError::into_inner) = next;
        }
        if faults.is_empty() { Ok(has_changed) } else { Err(faults.join("; ")) }
    }

    /// Returns the validity period of the certificate in use.
    pub(crate) fn validity(&self) -> Validity {
        self.current().identity.0.validity
    }

    fn current(&self) -> RwLockReadGuard<'_, Current> {
        self.0.current.read().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Reads the new certificate. Fails if it is outside its validity period and the current one is
/// not.
fn successor(files: &TlsFiles, shown: &Identity) -> Result<Identity, String> {
    let (newer, now) = (Identity::read(&files.certificate, &files.key)?, SystemTime::now());
    match (newer.validity.fault(now), shown.validity.fault(now)) {
        (Some(fault), None) => {
            Err(format!("the certificate in {} {fault}", files.certificate.display()))
        }
        _ => Ok(newer),
    }
}

/// Hashes the certificate and key files, and separately the client CA file.
fn hashes(files: &TlsFiles) -> (u64, u64) {
    let hash = |path: &PathBuf| xxh3_64(&std::fs::read(path).unwrap_or_default());
    let own = [&files.certificate, &files.key].map(|path| hash(path).to_le_bytes());
    (xxh3_64(own.as_flattened()), files.client_ca.as_ref().map_or(0, hash))
}

/// The TLS state of one connection.
#[derive(Debug)]
pub(super) enum Encryption {
    /// The connection is plaintext.
    None,
    /// The server has TLS, and the client's first byte has not arrived yet.
    Unknown(Tls),
    /// A TLS session, and the number of bytes received since it last produced plaintext. The
    /// session buffers such input, for example during a handshake.
    Active(Box<ServerConnection>, usize),
}

/// The error for a plaintext client on a TLS-only port.
pub(super) const TLS_ONLY: &str =
    "ERR this port accepts TLS only: connect with TLS, for example with `redis-cli --tls`";

impl Encryption {
    /// Returns the initial state of a new connection.
    pub(super) fn of(tls: Option<&Tls>) -> Self {
        tls.map_or(Encryption::None, |tls| Encryption::Unknown(tls.clone()))
    }

    /// Returns whether the first byte or the end of the handshake is still awaited.
    pub(super) fn is_negotiating(&self) -> bool {
        match self {
            Encryption::None => false,
            Encryption::Unknown(_) => true,
            Encryption::Active(tls, _) => tls.is_handshaking(),
        }
    }

    /// Estimates the bytes of input that the TLS session buffers.
    pub(super) fn weight(&self) -> usize {
        match self {
            Encryption::None | Encryption::Unknown(_) => 0,
            // Round down, so that small changes do not update the shared memory budget.
            Encryption::Active(_, held) => held / 4096 * 4096,
        }
    }

    /// Returns whether the TLS session has buffered records to send.
    pub(super) fn wants_write(&self) -> bool {
        matches!(self, Encryption::Active(tls, _) if tls.wants_write())
    }

    /// Appends the available plaintext to `into`, and returns its length; 0 at the end of input.
    ///
    /// # Errors
    /// [`WouldBlock`](io::ErrorKind::WouldBlock) if no plaintext is available yet.
    /// [`Unsupported`](io::ErrorKind::Unsupported) once for a plain client of a TLS-only port; the
    /// connection is then plaintext, so that it can be told why.
    pub(super) fn read(
        &mut self,
        input: &mut ReadHalf<'_>,
        into: &mut Vec<u8>,
    ) -> io::Result<usize> {
        match self {
            // `read_buf` clears readiness after a short read, which saves a system call.
            Encryption::None => (input.read_buf(into).now_or_never())
                .unwrap_or_else(|| Err(io::ErrorKind::WouldBlock.into())),
            Encryption::Active(tls, held) => decrypt(tls, held, &mut NonBlocking(&*input), into)
                .inspect_err(|error| log_refusal(input, error)),
            Encryption::Unknown(tls) => {
                let mut first = [0; 4096];
                let bytes = input.try_read(&mut first)?;
                let first = &first[..bytes];
                match first.first() {
                    None => Ok(0),
                    Some(&HANDSHAKE) => {
                        let (mut session, mut held) = (begin(tls)?, 0);
                        let taken = decrypt(&mut session, &mut held, &mut FirstBytes(first), into);
                        *self = Encryption::Active(Box::new(session), held);
                        taken
                    }
                    Some(_) => {
                        let allows_plain = tls.0.files.also_plain;
                        *self = Encryption::None;
                        if !allows_plain {
                            return Err(io::ErrorKind::Unsupported.into());
                        }
                        into.extend_from_slice(first);
                        Ok(bytes)
                    }
                }
            }
        }
    }

    /// Writes to a plaintext connection without waiting. Returns the bytes written, or `None` if
    /// the write would block or needs TLS.
    ///
    /// # Errors
    /// When the connection has broken.
    pub(super) fn try_write(
        &self,
        output: &WriteHalf<'_>,
        bytes: &[u8],
    ) -> io::Result<Option<usize>> {
        let Encryption::None = self else { return Ok(None) };
        match output.try_write(bytes) {
            Ok(0) => Err(io::ErrorKind::WriteZero.into()),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
            written => written.map(Some),
        }
    }

    /// Writes some of `bytes`, and returns how many. That may be 0 if only buffered TLS records
    /// were sent.
    pub(super) async fn write(
        &mut self,
        output: &mut WriteHalf<'_>,
        bytes: &[u8],
    ) -> io::Result<usize> {
        let Encryption::Active(tls, _) = self else {
            return match output.write(bytes).await? {
                0 => Err(io::ErrorKind::WriteZero.into()),
                written => Ok(written),
            };
        };
        loop {
            match encrypt(tls, &mut NonBlocking(&*output), bytes) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    // Boxed to keep this future small: plaintext connections also create it in each
                    // iteration of the socket loop.
                    Box::pin(output.ready(Interest::WRITABLE)).await?;
                }
                done => return done,
            }
        }
    }

    /// Writes all of `bytes`, and flushes buffered TLS records.
    pub(super) async fn write_all(
        &mut self,
        output: &mut WriteHalf<'_>,
        mut bytes: &[u8],
    ) -> io::Result<()> {
        while !bytes.is_empty() || self.wants_write() {
            let written = self.write(output, bytes).await?;
            bytes = &bytes[written..];
        }
        Ok(())
    }

    /// Closes the sending half, after TLS's `close_notify` if there is a session.
    pub(super) async fn shutdown(&mut self, output: &mut WriteHalf<'_>) -> io::Result<()> {
        if let Encryption::Active(tls, _) = self {
            tls.send_close_notify();
            self.write_all(output, &[]).await?;
        }
        output.shutdown().await
    }

    /// Sends the TLS alert for a failed [`read`](Self::read), if that needs no waiting.
    pub(super) fn send_alert(&mut self, output: &WriteHalf<'_>) {
        if let Encryption::Active(tls, _) = self {
            // The connection closes whether or not the alert is sent.
            let _ = tls.write_tls(&mut NonBlocking(output));
        }
    }
}

fn begin(tls: &Tls) -> io::Result<ServerConnection> {
    let mut session =
        ServerConnection::new(Arc::clone(&tls.current().config)).map_err(io::Error::other)?;
    session.set_buffer_limit(Some(MAX_BUFFERED_BYTES));
    Ok(session)
}

/// Decrypts input from `raw` and appends it to `into`. `held` counts the bytes received since the
/// last plaintext.
fn decrypt(
    tls: &mut ServerConnection,
    held: &mut usize,
    raw: &mut dyn Read,
    into: &mut Vec<u8>,
) -> io::Result<usize> {
    let (mut encrypted, mut taken) = (0, 0);
    while encrypted < MAX_READ_BYTES {
        match tls.read_tls(raw) {
            // End of input. If plaintext is returned now, the next read reports the end.
            Ok(0) => return Ok(taken),
            Ok(bytes) => {
                encrypted += bytes;
                // rustls never buffers more than this.
                *held = (*held + bytes).min(MAX_READ_BYTES);
            }
            // A client that closes with unread session tickets resets the connection.
            Err(_) if taken > 0 => break,
            Err(error) => return Err(error),
        }
        let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, error);
        let more = tls.process_new_packets().map_err(invalid)?.plaintext_bytes_to_read();
        let begin = into.len();
        into.resize(begin + more, 0);
        tls.reader().read_exact(&mut into[begin..])?;
        taken += more;
        if more > 0 {
            *held = 0;
        }
    }
    // Returning 0 would signal the end of input.
    if taken == 0 { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(taken) }
}

/// Encrypts and writes some of `bytes`, and returns how many were consumed.
fn encrypt(tls: &mut ServerConnection, raw: &mut dyn Write, bytes: &[u8]) -> io::Result<usize> {
    let taken = tls.writer().write(bytes)?;
    while tls.wants_write() {
        match tls.write_tls(raw) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock && taken > 0 => break,
            Err(error) => return Err(error),
        }
    }
    Ok(taken)
}

/// Replays the first bytes of a connection, which were read to detect TLS.
struct FirstBytes<'a>(&'a [u8]);

impl Read for FirstBytes<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        // Running out of these bytes is not the end of the connection.
        if self.0.is_empty() {
            Err(io::ErrorKind::WouldBlock.into())
        } else {
            Read::read(&mut self.0, buffer)
        }
    }
}

/// Adapts half of a socket to nonblocking `Read` or `Write`.
struct NonBlocking<'a, H>(&'a H);

impl Read for NonBlocking<'_, ReadHalf<'_>> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.try_read(buffer)
    }
}

impl Write for NonBlocking<'_, WriteHalf<'_>> {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        self.0.try_write(buffer)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
