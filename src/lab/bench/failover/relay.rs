//! TCP relays between the machines of a store, which a partition stops.
//!
//! Each server announces the port of its relay to the others, and connects from its machine's own
//! loopback address. So a relay knows both ends of a connection.

use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

/// How often a relay looks for connections, and for the end of a partition.
const LOOK: Duration = Duration::from_millis(20);

/// The relays of one store. They stop listening when this is dropped.
#[derive(Default)]
pub struct Relays(Arc<State>);

#[derive(Default)]
struct State {
    /// Whether the first machine is cut off.
    is_cut: AtomicBool,
    is_over: AtomicBool,
}

/// The address that the servers of a machine connect from.
pub fn source(machine: usize) -> IpAddr {
    Ipv4Addr::new(127, 0, 0, 11 + machine as u8).into()
}

impl Relays {
    /// Starts a relay to a server of this machine, and returns its port.
    pub fn to(&self, machine: usize, server: SocketAddr) -> io::Result<u16> {
        let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port));
        let listener = chainring::local::ports::somewhere(bind)?;
        listener.set_nonblocking(true)?;
        let (port, state) = (listener.local_addr()?.port(), Arc::clone(&self.0));
        thread::Builder::new().name(format!("relay-{port}")).spawn(move || {
            while !state.is_over.load(Relaxed) {
                match listener.accept() {
                    Ok((stream, from)) => {
                        let crosses = (from.ip() == source(0)) != (machine == 0);
                        // If the server is down, the connection closes.
                        let _ = join(stream, server, crosses, &state);
                    }
                    Err(_) => thread::sleep(LOOK),
                }
            }
        })?;
        Ok(port)
    }

    /// Holds back all bytes between the first machine and the others, or lets them pass again.
    pub fn partition(&self, is_cut: bool) {
        self.0.is_cut.store(is_cut, Relaxed);
    }
}

impl Drop for Relays {
    fn drop(&mut self) {
        self.0.is_over.store(true, Relaxed);
        self.partition(false);
    }
}

/// Passes bytes both ways until one side closes.
fn join(
    client: TcpStream,
    server: SocketAddr,
    crosses: bool,
    state: &Arc<State>,
) -> io::Result<()> {
    let server = TcpStream::connect(server)?;
    client.set_nonblocking(false)?;
    for (mut from, mut to) in [(client.try_clone()?, server.try_clone()?), (server, client)] {
        to.set_nodelay(true)?;
        let state = Arc::clone(state);
        thread::Builder::new().spawn(move || {
            let mut buffer = [0; 16 << 10];
            loop {
                let read = from.read(&mut buffer).unwrap_or(0);
                while crosses && state.is_cut.load(Relaxed) {
                    thread::sleep(LOOK);
                }
                if read == 0 || to.write_all(&buffer[..read]).is_err() {
                    // The other side may have closed already.
                    let _ = to.shutdown(Shutdown::Both);
                    return;
                }
            }
        })?;
    }
    Ok(())
}
