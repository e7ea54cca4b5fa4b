//! Free ports for the nodes of a cluster on one machine.

use std::io;
use std::os::unix::net::UnixDatagram;
use std::sync::{Mutex, PoisonError};

/// Binds to a free port that the system does not hand out by itself (Linux: from 32768 on), so that
/// no connection that a program opens takes it before its node starts, or while its node is down.
/// Nor does another Chainring draw it as long as this process lives.
pub fn somewhere<T>(bind: impl Fn(u16) -> io::Result<T>) -> io::Result<T> {
    /// How often a port is drawn before any will do.
    const DRAWN: usize = 100;
    let ports = 10_000..32_768_u32;
    for _ in 0..DRAWN {
        let Ok(number) = getrandom::u32() else { break };
        let port = (ports.start + number % (ports.end - ports.start)) as u16;
        let name = name_of(port);
        if name.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse) {
            continue; // another Chainring has drawn it
        }
        if let Ok(bound) = bind(port) {
            // Some sandboxes refuse such names. A port has none there.
            TAKEN.lock().unwrap_or_else(PoisonError::into_inner).extend(name.ok());
            return Ok(bound);
        }
    }
    bind(0)
}

/// Keeps other Chainrings from drawing a port that was drawn before, as long as this process lives.
pub fn keep(port: u16) {
    if let Ok(name) = name_of(port) {
        TAKEN.lock().unwrap_or_else(PoisonError::into_inner).push(name);
    }
}

/// The names of the ports that this process has drawn.
static TAKEN: Mutex<Vec<UnixDatagram>> = Mutex::new(Vec::new());

/// Takes the name of a port, which one process of this machine can have at a time. It has no file,
/// and goes with the process.
#[cfg(target_os = "linux")]
fn name_of(port: u16) -> io::Result<UnixDatagram> {
    use std::os::linux::net::SocketAddrExt;
    use std::os::unix::net::SocketAddr;

    UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(format!("chainring port {port}"))?)
}

/// Other systems have no abstract socket names.
#[cfg(not(target_os = "linux"))]
fn name_of(_: u16) -> io::Result<UnixDatagram> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use std::net::{Ipv4Addr, UdpSocket};

    #[test]
    fn a_port_whose_node_is_down_is_not_drawn_again() {
        let bind = |port| UdpSocket::bind((Ipv4Addr::LOCALHOST, port));
        let port = somewhere(bind).and_then(|socket| socket.local_addr()).expect("a port").port();
        assert!(bind(port).is_ok(), "nothing listens there");
        assert!(name_of(port).is_err(), "and yet no other program takes it");
    }
}
