//! The listener, and the sockets of its connections.

use super::Service;
use super::connection::Connection;
use super::metrics::ServerMetrics;
use super::service::DynService;
use super::shared::{ServerOptions, Shared};
use super::socket::{LINGER, serve_socket};
use super::tls::Encryption;
use std::future::Future;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsRawFd;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream, ToSocketAddrs};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};

/// Idle time before TCP keepalive probes start, as in Redis.
const KEEP_ALIVE: Duration = Duration::from_secs(300);

/// Maximum number of accepted clients waiting for a connection slot. Each holds a file descriptor,
/// and the last descriptors are reserved for the node's stores.
const MAX_PENDING: usize = 64;

/// The listen backlog: as large as `net.core.somaxconn` allows. When a node dies, all of its
/// clients reconnect to other nodes at once.
const BACKLOG: i32 = 65_535;

/// Interval between checks of whether the node is cut off from the cluster's majority.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A Redis server that is bound to its address.
#[derive(Debug)]
pub struct Server<S> {
    listener: TcpListener,
    service: S,
    shared: Arc<Shared>,
    /// The runtimes that serve connections, round-robin. If empty, the accepting runtime does.
    workers: Vec<Handle>,
}

// These auto traits are part of `Server`'s public API, but the Tokio mutex in `Budget` lacks them.
// That mutex guards a single flag, which a panic cannot leave half written.
impl<S: UnwindSafe> UnwindSafe for Server<S> {}
impl<S: RefUnwindSafe> RefUnwindSafe for Server<S> {}

impl<S: Service> Server<S> {
    /// Listens at an address. If no users are configured, any program that can connect may read and
    /// write everything: the loopback address is the usual choice then.
    ///
    /// # Errors
    /// When the address cannot be bound.
    pub async fn bind(
        addr: impl ToSocketAddrs,
        service: S,
        options: impl Into<ServerOptions>,
    ) -> io::Result<Self> {
        let listener = TcpListener::bind(addr).await?;
        rustix::net::listen(&listener, BACKLOG)?;
        let shared = Arc::new(Shared::new(options.into(), service.chains()));
        Ok(Server { listener, service, shared, workers: Vec::new() })
    }

    /// Distributes connections round-robin over these runtimes.
    pub fn on(self, runtimes: Vec<Handle>) -> Self {
        Server { workers: runtimes, ..self }
    }

    /// Sets whether `HELLO` and `INFO` report Redis 7.4.
    pub(crate) fn answer_as_redis(&self, is_on: bool) {
        self.shared.answers_as_redis.store(is_on, Ordering::Relaxed);
    }

    /// Returns a handle that reads the server's statistics while it runs.
    pub(crate) fn metrics(&self) -> ServerMetrics {
        ServerMetrics(Arc::clone(&self.shared))
    }

    /// Returns the listening address, with the actual port if 0 was requested.
    ///
    /// # Errors
    /// When the operating system cannot report the address.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// Serves connections until `shutdown` completes. Then stops accepting connections and reading
    /// commands, waits up to [`Limits::drain_time`](super::Limits::drain_time) for operations in
    /// flight, and closes all connections.
    pub async fn serve(self, shutdown: impl Future<Output = ()>) {
        let Server { listener, service, shared, workers } = self;
        let (stop, stopped) = oneshot::channel();
        let signal = async {
            shutdown.await;
            // Sending cannot fail, since the receiver waits for this signal.
            let _ = stop.send(());
        };
        tokio::join!(signal, serve(listener, Arc::new(service), shared, workers, stopped));
    }
}

/// Does the work of [`Server::serve`] without its type parameters.
async fn serve(
    listener: TcpListener,
    service: Arc<dyn DynService>,
    shared: Arc<Shared>,
    workers: Vec<Handle>,
    mut shutdown: oneshot::Receiver<()>,
) {
    let mut workers = workers.iter().cycle().peekable();
    let stop = watch::Sender::new(());
    let (mut ticks, mut was_cut_off) = (interval(POLL_INTERVAL), false);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut connections = JoinSet::new();
    let admissions = Arc::new(Semaphore::new(MAX_PENDING));
    loop {
        tokio::select! {
            _ = &mut shutdown => break,
            _ = ticks.tick() => {
                let is_cut_off = service.is_cut_off();
                if !std::mem::replace(&mut was_cut_off, is_cut_off) && is_cut_off {
                    stop.send_replace(());
                }
            }
            Some(ended) = connections.join_next(), if !connections.is_empty() => {
                if let Err(error) = ended {
                    error!(%error, "a connection's task failed");
                }
            }
            accepted = accept(&listener, workers.peek().copied()) => match accepted {
                Ok((stream, peer)) => {
                    // The semaphore is never closed.
                    let entering = Arc::clone(&admissions).acquire_owned().await.ok();
                    let serve = admit(
                        (stream, entering),
                        peer,
                        service.clone(),
                        shared.clone(),
                        stop.subscribe(),
                    );
                    match workers.next() {
                        Some(runtime) => connections.spawn_on(serve, runtime),
                        None => connections.spawn(serve),
                    };
                }
                Err(error) => {
                    // For example, descriptors have run out. Connected clients are still served.
                    warn!(%error, "a connection could not be accepted");
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
            }
        }
    }
    shared.is_stopping.store(true, Ordering::Relaxed);
    drop(listener);
    drop(stop);
    let all = async { while connections.join_next().await.is_some() {} };
    if tokio::time::timeout(shared.limits.drain_time, all).await.is_err() {
        warn!(left = shared.connected(), "connections closed at shutdown");
    }
}

/// Accepts a connection, and registers its socket with the runtime that will serve it.
async fn accept(
    listener: &TcpListener,
    workers: Option<&Handle>,
) -> io::Result<(TcpStream, SocketAddr)> {
    let (stream, peer) = listener.accept().await?;
    let Some(runtime) = workers else { return Ok((stream, peer)) };
    let (stream, _within) = (stream.into_std()?, runtime.enter());
    Ok((TcpStream::from_std(stream)?, peer))
}

/// Acquires a connection slot. If all are taken, the oldest unauthenticated client is disconnected,
/// so that such clients cannot lock users out.
async fn slot(shared: &Shared) -> Option<OwnedSemaphorePermit> {
    if let Ok(slot) = Arc::clone(&shared.slots).try_acquire_owned() {
        return Some(slot);
    }
    if !shared.clients.close_unauthenticated() {
        return None;
    }
    shared.rejected.fetch_add(1, Ordering::Relaxed);
    // The killed connection frees its slot when its task next runs.
    let slot = Arc::clone(&shared.slots).acquire_owned();
    tokio::time::timeout(LINGER, slot).await.ok()?.ok()
}

/// Serves an accepted connection, or refuses it if the connection limit is reached.
async fn admit(
    (mut stream, entering): (TcpStream, Option<OwnedSemaphorePermit>),
    peer: SocketAddr,
    service: Arc<dyn DynService>,
    shared: Arc<Shared>,
    stopped: watch::Receiver<()>,
) {
    let number = shared.connections.fetch_add(1, Ordering::Relaxed) + 1;
    let Some(_slot) = slot(&shared).await else {
        shared.rejected.fetch_add(1, Ordering::Relaxed);
        let error = b"-ERR max number of clients reached\r\n";
        // The connection closes whether or not the client reads the error.
        let _ = tokio::time::timeout(LINGER, stream.write_all(error)).await;
        return;
    };
    drop(entering);
    let served = async {
        stream.set_nodelay(true)?;
        // Keepalive detects a client whose machine has died, and so frees its descriptor.
        rustix::net::sockopt::set_socket_keepalive(&stream, true)?;
        rustix::net::sockopt::set_tcp_keepidle(&stream, KEEP_ALIVE)?;
        let at = (plain(peer), plain(stream.local_addr()?));
        let client = shared.clients.register(number, stream.as_raw_fd(), at);
        let accounts = [&shared.budget, &shared.large.budget].map(|budget| budget.open(number));
        let encryption = Encryption::of(shared.tls.as_ref());
        let connection = Connection::new(service, Arc::clone(&shared), client);
        serve_socket(connection, accounts, &shared.limits, (&mut stream, encryption), stopped).await
    };
    if let Err(error) = served.await {
        debug!(%peer, %error, "a connection broke");
    }
}

/// Converts the IPv4-mapped addresses of a dual-stack listener to IPv4. `SENTINEL` and `CLUSTER`
/// report these addresses to clients, which may lack IPv6.
fn plain(address: SocketAddr) -> SocketAddr {
    match address.ip().to_canonical() {
        IpAddr::V4(ip) => SocketAddr::from((ip, address.port())),
        IpAddr::V6(_) => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_hears_of_addresses_of_its_own_family() {
        for (seen, expected) in [
            ("[::ffff:10.0.0.1]:6379", "10.0.0.1:6379"),
            ("10.0.0.1:6379", "10.0.0.1:6379"),
            ("[fe80::1%2]:6379", "[fe80::1%2]:6379"),
        ] {
            assert_eq!(plain(seen.parse().unwrap()).to_string(), expected);
        }
    }
}
