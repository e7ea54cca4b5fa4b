//! Sends several datagrams in one system call (`sendmmsg`), where available.

use std::io;
use std::net::{SocketAddr, UdpSocket};

/// Maximum datagrams in one batch.
const MAX_BATCH: usize = 16;

/// A batch of encrypted datagrams with their destinations.
#[derive(Default)]
pub(super) struct Bundle {
    /// The datagrams, concatenated.
    bytes: Vec<u8>,
    /// Destination and length of each datagram.
    datagrams: Vec<(SocketAddr, usize)>,
}

impl Bundle {
    pub fn push(&mut self, datagram: &[u8], to: SocketAddr) {
        self.bytes.extend_from_slice(datagram);
        self.datagrams.push((to, datagram.len()));
    }

    pub fn is_full(&self) -> bool {
        self.datagrams.len() >= MAX_BATCH
    }

    /// Sends all datagrams in order, and reports each result to `report`. A datagram that cannot be
    /// sent is dropped without blocking the others.
    pub fn send(
        &mut self,
        socket: &UdpSocket,
        mut report: impl FnMut(SocketAddr, io::Result<usize>),
    ) {
        let (mut bytes, mut datagrams) = (&self.bytes[..], &self.datagrams[..]);
        while let Some(&(to, _)) = datagrams.first() {
            let sent = match datagrams.len() {
                1 => socket.send_to(bytes, to).map(|_| 1),
                _ => send_some(socket, bytes, datagrams),
            };
            let (done, rest) = datagrams.split_at(*sent.as_ref().unwrap_or(&1));
            match sent {
                Ok(_) => done.iter().for_each(|&(to, length)| report(to, Ok(length))),
                Err(error) => report(to, Err(error)),
            }
            let length: usize = done.iter().map(|(_, length)| length).sum();
            (bytes, datagrams) = (&bytes[length..], rest);
        }
        self.bytes.clear();
        self.datagrams.clear();
    }
}

/// Sends a non-empty prefix of `datagrams`, and returns how many were sent. An error means that the
/// first datagram could not be sent.
#[cfg(target_os = "linux")]
fn send_some(
    socket: &UdpSocket,
    mut bytes: &[u8],
    datagrams: &[(SocketAddr, usize)],
) -> io::Result<usize> {
    use rustix::net::{MMsgHdr, SendAncillaryBuffer, SendFlags, SocketAddrAny, sendmmsg};

    // The headers borrow from `parts`, so neither vector can be reused across calls.
    let part = |&(to, length): &(SocketAddr, usize)| {
        let datagram = bytes.split_off(..length).unwrap_or_default();
        (SocketAddrAny::from(to), [io::IoSlice::new(datagram)], SendAncillaryBuffer::default())
    };
    let mut parts: Vec<_> = datagrams.iter().map(part).collect();
    let headers = parts.iter_mut().map(|(to, bytes, none)| MMsgHdr::new_with_addr(to, bytes, none));
    match sendmmsg(socket, &mut headers.collect::<Vec<_>>(), SendFlags::empty())? {
        0 => Err(io::ErrorKind::WriteZero.into()),
        sent => Ok(sent),
    }
}

/// Sends only the first datagram, on systems without `sendmmsg`.
#[cfg(not(target_os = "linux"))]
fn send_some(socket: &UdpSocket, bytes: &[u8], all: &[(SocketAddr, usize)]) -> io::Result<usize> {
    let (to, length) = all[0];
    socket.send_to(&bytes[..length], to).map(|_| 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn a_datagram_that_is_refused_holds_up_no_other() {
        let [sender, one, other] = [(); 3].map(|()| UdpSocket::bind("127.0.0.1:0").unwrap());
        let [here, there] = [&one, &other].map(|socket| socket.local_addr().unwrap());
        let nowhere = SocketAddr::from(([127, 0, 0, 1], 0));
        let mut bundle = Bundle::default();
        let all = [(nowhere, "a"), (here, "bb"), (there, "c"), (nowhere, "dd"), (here, "eee")];
        all.iter().for_each(|(to, text)| bundle.push(text.as_bytes(), *to));
        let mut told = Vec::new();
        bundle.send(&sender, |to, sent| told.push((to, sent.ok())));
        assert_eq!(told, all.map(|(to, text)| (to, (to != nowhere).then_some(text.len()))));
        for (socket, text) in [(&one, "bb"), (&other, "c"), (&one, "eee")] {
            let mut buffer = [0; 16];
            socket.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
            let length = socket.recv(&mut buffer).unwrap();
            assert_eq!(&buffer[..length], text.as_bytes());
        }
        bundle.send(&sender, |to, _| panic!("one for {to} leaves twice"));
    }
}
