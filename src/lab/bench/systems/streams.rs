//! Relays that give the other stores' TCP connections the delay and the rate of `--network`.
//!
//! TCP ends at the relay, so it meets no loss and needs no congestion control: a full queue only
//! makes the sender wait. Each connection has the whole rate. Both favour the other store.

use chainring::local::network::{MTU, Network, Shaper, Traffic};
use chainring::local::ports::somewhere;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

/// The headers of IPv4 and of TCP with timestamps.
const HEADERS: usize = 52;

/// The most bytes that are passed on at once, and the most such pieces under way.
const PIECE: usize = 12 * (MTU - HEADERS);
const PIECES: usize = 16 << 10;

/// How often a relay looks for new connections.
const LOOK: Duration = Duration::from_millis(20);

/// The relays of one store. They stop listening once this and their connections have gone.
pub struct Streams {
    network: Option<Network>,
    offered: Arc<AtomicU64>,
}

impl Streams {
    /// Starts no relay yet.
    pub fn over(network: Option<Network>) -> Self {
        Streams { network, offered: Arc::default() }
    }

    /// Returns the address at which the other servers reach this one: that of a new relay, if there
    /// is a network.
    pub fn to(&self, server: SocketAddr) -> Result<SocketAddr, String> {
        let relay = self.network.map_or(Ok(server), |network| self.listen(server, network));
        relay.map_err(|error| format!("cannot start a relay for --network: {error}"))
    }

    /// Returns what the network has carried, without TCP's acknowledgements.
    pub fn traffic(&self) -> Option<Traffic> {
        let mut traffic = Traffic::default();
        traffic.offered_bytes = self.offered.load(Relaxed);
        self.network.map(|_| traffic)
    }

    fn listen(&self, server: SocketAddr, network: Network) -> io::Result<SocketAddr> {
        let listener = somewhere(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)))?;
        listener.set_nonblocking(true)?;
        let (address, offered) = (listener.local_addr()?, Arc::downgrade(&self.offered));
        thread::Builder::new().spawn(move || {
            while offered.strong_count() > 0 {
                match listener.accept().ok().zip(offered.upgrade()) {
                    // If the server is down, the connection closes.
                    Some(((client, _), offered)) => _ = connect(client, server, network, &offered),
                    None => thread::sleep(LOOK),
                }
            }
        })?;
        Ok(address)
    }
}

/// Passes bytes both ways until one side closes.
fn connect(
    client: TcpStream,
    server: SocketAddr,
    network: Network,
    offered: &Arc<AtomicU64>,
) -> io::Result<()> {
    let server = TcpStream::connect(server)?;
    client.set_nonblocking(false)?;
    for (mut from, mut to) in [(client.try_clone()?, server.try_clone()?), (server, client)] {
        to.set_nodelay(true)?;
        let (sender, under_way) = mpsc::sync_channel(PIECES);
        let (mut shaper, offered) = (Shaper::new(network, fastrand::u64(..)), Arc::clone(offered));
        thread::Builder::new().spawn(move || {
            let mut buffer = [0; PIECE];
            while let Ok(read @ 1..) = from.read(&mut buffer) {
                let (bytes, now) = (read + HEADERS * read.div_ceil(MTU - HEADERS), Instant::now());
                offered.fetch_add(bytes as u64, Relaxed);
                if sender.send((shaper.carry(bytes, now), buffer[..read].to_vec())).is_err() {
                    break;
                }
                thread::sleep(shaper.time_until_room(0, now));
            }
        })?;
        thread::Builder::new().spawn(move || {
            // An error means that the other side has closed.
            let _ = under_way.into_iter().try_for_each(|(arrival, bytes)| {
                thread::sleep(arrival.saturating_duration_since(Instant::now()));
                to.write_all(&bytes)
            });
            let _ = to.shutdown(Shutdown::Both);
        })?;
    }
    Ok(())
}
