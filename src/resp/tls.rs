//! TLS in front of a connection.
//!
//! [`Tls`] is what a door needs for it: certificate and key, read from files, and read again when
//! they change. [`Encryption`] is what stands between one socket and its connection: nothing, or
//! rustls, which takes bytes and gives bytes and knows no socket. So a connection without TLS goes
//! the way that it always went, and one with it waits for its socket in the same loop.
//!
//! A client without TLS that comes to a door with it is told so in words. The first byte shows it:
//! no command begins as a TLS handshake does.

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

/// Where certificate and key are.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct TlsFiles {
    /// The certificate that the door shows, and those between it and its authority, as PEM.
    pub certificate: PathBuf,
    /// Its key, as PEM.
    pub key: PathBuf,
    /// If clients have to show certificates, the authorities that sign these, as PEM.
    pub client_ca: Option<PathBuf>,
    /// Whether clients without TLS are served, too.
    pub also_plain: bool,
}

/// What a door needs to speak TLS. Clones are the same.
#[derive(Clone, Debug)]
pub struct Tls(Arc<Credentials>);

#[derive(Debug)]
struct Credentials {
    files: TlsFiles,
    current: RwLock<Current>,
}

/// What new connections get, and its two parts, each with a hash of the files that it was made of.
#[derive(Clone, Debug)]
struct Current {
    config: Arc<ServerConfig>,
    identity: (Identity, u64),
    clients: (Arc<dyn ClientCertVerifier>, u64),
}

/// The first byte of a TLS connection.
const HANDSHAKE: u8 = 22;

/// As much as is read of a connection before others have the thread.
const ENOUGH: usize = 64 << 10;

/// As much as is sealed ahead of what the client takes.
const AHEAD: usize = 32 << 10;

impl Tls {
    /// Reads certificate and key.
    ///
    /// # Errors
    /// When they cannot be read, or do not belong together: a sentence.
    pub fn read(files: TlsFiles) -> Result<Self, String> {
        let (own, of_clients) = hashes(&files);
        let identity = (Identity::read(&files.certificate, &files.key)?, own);
        let clients = (verifier(files.client_ca.as_deref())?, of_clients);
        let config = configure(&identity.0, &clients.0)?;
        let current = RwLock::new(Current { config, identity, clients });
        Ok(Tls(Arc::new(Credentials { files, current })))
    }

    /// Reads them again if the files have changed, for connections that begin from now on; whether
    /// they had. A certificate that has expired, or is not valid yet, does not replace a valid one.
    ///
    /// # Errors
    /// When what is there now cannot be used: a sentence. The door goes on with what it has of
    /// that part, and takes the other: a bad certificate keeps no authority of clients in effect.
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

    /// When the certificate that clients are shown is valid.
    pub(crate) fn validity(&self) -> Validity {
        self.current().identity.0.validity
    }

    fn current(&self) -> RwLockReadGuard<'_, Current> {
        self.0.current.read().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The certificate in the files, unless clients would refuse it and take the one that is shown.
fn successor(files: &TlsFiles, shown: &Identity) -> Result<Identity, String> {
    let (newer, now) = (Identity::read(&files.certificate, &files.key)?, SystemTime::now());
    match (newer.validity.fault(now), shown.validity.fault(now)) {
        (Some(fault), None) => {
            Err(format!("the certificate in {} {fault}", files.certificate.display()))
        }
        _ => Ok(newer),
    }
}

/// A hash of the certificate with its key, and one of the authorities of clients.
fn hashes(files: &TlsFiles) -> (u64, u64) {
    let hash = |path: &PathBuf| xxh3_64(&std::fs::read(path).unwrap_or_default());
    let own = [&files.certificate, &files.key].map(|path| hash(path).to_le_bytes());
    (xxh3_64(own.as_flattened()), files.client_ca.as_ref().map_or(0, hash))
}

/// What stands between a socket and its connection.
#[derive(Debug)]
pub(super) enum Encryption {
    /// When bytes are what they look like.
    None,
    /// Before the first byte of a connection to a door that speaks TLS.
    Unknown(Tls),
    /// When they are sealed; and how many have come since the connection last got something of
    /// them. As long as a handshake is not whole, they are held.
    Sealed(Box<ServerConnection>, usize),
}

/// The error for a client that does not speak TLS where it has to.
pub(super) const TLS_ONLY: &str =
    "ERR this port accepts TLS only: connect with TLS, for example with `redis-cli --tls`";

impl Encryption {
    /// Before a connection.
    pub(super) fn of(tls: Option<&Tls>) -> Self {
        tls.map_or(Encryption::None, |tls| Encryption::Unknown(tls.clone()))
    }

    /// Whether it is still open what the client speaks, or by which keys.
    pub(super) fn is_beginning(&self) -> bool {
        match self {
            Encryption::None => false,
            Encryption::Unknown(_) => true,
            Encryption::Sealed(tls, _) => tls.is_handshaking(),
        }
    }

    /// About how many bytes it holds.
    pub(super) fn weight(&self) -> usize {
        match self {
            Encryption::None | Encryption::Unknown(_) => 0,
            // Small changes are not worth counting.
            Encryption::Sealed(_, held) => held / 4096 * 4096,
        }
    }

    /// Whether something is to be written beside what the connection says.
    pub(super) fn wants_write(&self) -> bool {
        matches!(self, Encryption::Sealed(tls, _) if tls.wants_write())
    }

    /// Takes what has come, as far as it is for the connection; 0 at its end.
    ///
    /// # Errors
    /// [`WouldBlock`](io::ErrorKind::WouldBlock) if there is nothing for it yet, and
    /// [`Unsupported`](io::ErrorKind::Unsupported) once for a client that has to speak TLS and does
    /// not: from then on the veil is none.
    pub(super) fn read(
        &mut self,
        input: &mut ReadHalf<'_>,
        into: &mut Vec<u8>,
    ) -> io::Result<usize> {
        match self {
            // This way a socket that had less than there was room for is not asked again before
            // there is more.
            Encryption::None => (input.read_buf(into).now_or_never())
                .unwrap_or_else(|| Err(io::ErrorKind::WouldBlock.into())),
            Encryption::Sealed(tls, held) => unseal(tls, held, &mut Raw(&*input), into)
                .inspect_err(|error| log_refusal(input, error)),
            Encryption::Unknown(tls) => {
                let mut first = [0; 4096];
                let bytes = input.try_read(&mut first)?;
                let first = &first[..bytes];
                match first.first() {
                    None => Ok(0),
                    Some(&HANDSHAKE) => {
                        let (mut begun, mut held) = (begin(tls)?, 0);
                        let taken = unseal(&mut begun, &mut held, &mut Begun(first), into);
                        *self = Encryption::Sealed(Box::new(begun), held);
                        taken
                    }
                    Some(_) => {
                        let is_welcome = tls.0.files.also_plain;
                        *self = Encryption::None;
                        if !is_welcome {
                            return Err(io::ErrorKind::Unsupported.into());
                        }
                        into.extend_from_slice(first);
                        Ok(bytes)
                    }
                }
            }
        }
    }

    /// Writes without waiting, where there is no TLS: how many of these bytes the client takes at
    /// once, if any.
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

    /// Writes, as far as the client takes it: how many of these bytes are on their way. None may
    /// be, where only what the veil itself has to say was written.
    pub(super) async fn write(
        &mut self,
        output: &mut WriteHalf<'_>,
        bytes: &[u8],
    ) -> io::Result<usize> {
        let Encryption::Sealed(tls, _) = self else {
            return match output.write(bytes).await? {
                0 => Err(io::ErrorKind::WriteZero.into()),
                written => Ok(written),
            };
        };
        loop {
            match seal(tls, &mut Raw(&*output), bytes) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    // In a box, since connections without TLS make this for nothing, in each round.
                    Box::pin(output.ready(Interest::WRITABLE)).await?;
                }
                done => return done,
            }
        }
    }

    /// Writes all of these, and what the veil has to say.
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

    /// Says that nothing more will be said.
    pub(super) async fn shutdown(&mut self, output: &mut WriteHalf<'_>) -> io::Result<()> {
        if let Encryption::Sealed(tls, _) = self {
            tls.send_close_notify();
            self.write_all(output, &[]).await?;
        }
        output.shutdown().await
    }

    /// After an error of [`read`](Self::read): says why, if that can be done at once.
    pub(super) fn complain(&mut self, output: &WriteHalf<'_>) {
        if let Encryption::Sealed(tls, _) = self {
            // The connection ends whether or not this is heard.
            let _ = tls.write_tls(&mut Raw(output));
        }
    }
}

fn begin(tls: &Tls) -> io::Result<ServerConnection> {
    let mut begun =
        ServerConnection::new(Arc::clone(&tls.current().config)).map_err(io::Error::other)?;
    begun.set_buffer_limit(Some(AHEAD));
    Ok(begun)
}

/// Takes sealed bytes, and puts what was in them behind what `into` holds. `held` counts those that
/// have come since there last was something in them.
fn unseal(
    tls: &mut ServerConnection,
    held: &mut usize,
    raw: &mut dyn Read,
    into: &mut Vec<u8>,
) -> io::Result<usize> {
    let (mut sealed, mut taken) = (0, 0);
    while sealed < ENOUGH {
        match tls.read_tls(raw) {
            // If something was taken now, the next read says it again.
            Ok(0) => return Ok(taken),
            Ok(bytes) => {
                sealed += bytes;
                // More than that it never holds.
                *held = (*held + bytes).min(ENOUGH);
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock && taken > 0 => break,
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
    // Of none it would be the end.
    if taken == 0 { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(taken) }
}

/// Seals bytes, and writes what is sealed: how many of them were taken.
fn seal(tls: &mut ServerConnection, raw: &mut dyn Write, bytes: &[u8]) -> io::Result<usize> {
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

/// What was read of a connection before it was known that it is sealed.
struct Begun<'a>(&'a [u8]);

impl Read for Begun<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        // Their end is not that of the connection.
        if self.0.is_empty() {
            Err(io::ErrorKind::WouldBlock.into())
        } else {
            Read::read(&mut self.0, buffer)
        }
    }
}

/// A half of a socket, as far as it goes without waiting.
struct Raw<'a, H>(&'a H);

impl Read for Raw<'_, ReadHalf<'_>> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.try_read(buffer)
    }
}

impl Write for Raw<'_, WriteHalf<'_>> {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        self.0.try_write(buffer)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
