//! Links between the nodes of a cluster on one machine, which can be cut, and can lose, double and
//! delay what passes: for tests, and for `chainring torture`.
//!
//! Nothing in a node misbehaves for this. Each node is given a cluster file of its own, in which
//! every other node has an address of this process; what arrives there is passed on to that other
//! node, from the address by which *that* one knows the sender. So what is tried is the program
//! as it is released, and no switch in it could be turned on by accident.

use crate::config::Cluster;
use crate::local::ports::somewhere;
use chainring_runtime::transport::{Faults, LossyLink};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::{RecvFlags, recvfrom, sockopt};
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Instant;

/// The links of a cluster: one each way between any two nodes. They end when this goes.
pub struct Links {
    all: Arc<Mutex<Arc<Vec<Link>>>>,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
    seed: u64,
}

/// What passes from one node to another.
struct Link {
    from: u32,
    to: u32,
    /// Where the one sends what is for the other.
    entry: Arc<UdpSocket>,
    /// Where the other one expects it from: the entry of the link that leads back.
    exit: Arc<UdpSocket>,
    /// Where the other one is.
    address: SocketAddr,
    lossy: LossyLink,
}

/// How many datagrams of a link are passed on before the next one's turn.
const TURN: usize = 64;

/// How long nothing may come before what was delayed is looked after.
const TICK: Timespec = Timespec { tv_sec: 0, tv_nsec: 1_000_000 };

impl Links {
    /// No links yet. What chance does to them follows from the seed.
    pub fn new(seed: u64) -> Result<Self, String> {
        let all: Arc<Mutex<Arc<Vec<Link>>>> = Arc::default();
        let stop = Arc::new(AtomicBool::new(false));
        let thread = {
            let (all, stop) = (Arc::clone(&all), Arc::clone(&stop));
            thread::Builder::new().name("links".to_string()).spawn(move || pass_on(&all, &stop))
        };
        let thread =
            thread.map_err(|error| format!("cannot start a thread for the links: {error}"))?;
        Ok(Links { all, stop, thread: Some(thread), seed })
    }

    /// Lays the links that are missing between the nodes of a cluster.
    pub fn lay(&self, cluster: &Cluster) -> Result<(), String> {
        let bind = || somewhere(|port| UdpSocket::bind((Ipv4Addr::LOCALHOST, port))).map(Arc::new);
        let failed = |error| format!("there is no free port for a link: {error}");
        let mut links = self.lock();
        let mut laid = Vec::new();
        for (place, one) in cluster.nodes.iter().enumerate() {
            for other in &cluster.nodes[..place] {
                if links.iter().any(|link| (link.from, link.to) == (one.id, other.id)) {
                    continue;
                }
                let ends = [bind().map_err(failed)?, bind().map_err(failed)?];
                for end in &ends {
                    // A link must take the bursts that a node's own buffer allows.
                    let _ = sockopt::set_socket_recv_buffer_size(&**end, 4 << 20);
                }
                for (from, to, entry, exit) in
                    [(one, other, &ends[0], &ends[1]), (other, one, &ends[1], &ends[0])]
                {
                    let seed = self.seed ^ (u64::from(from.id) << 32 | u64::from(to.id));
                    laid.push(Link {
                        from: from.id,
                        to: to.id,
                        entry: Arc::clone(entry),
                        exit: Arc::clone(exit),
                        address: to.udp,
                        lossy: LossyLink::new(Faults { seed, ..Faults::default() }),
                    });
                }
            }
        }
        laid.extend(links.iter().map(Link::clone));
        *links = Arc::new(laid);
        Ok(())
    }

    /// The cluster file of a node: the others are where their links begin.
    pub fn file_of(&self, node: u32, cluster: &Cluster) -> Result<String, String> {
        let links = self.lock();
        let mut cluster = cluster.clone();
        for other in cluster.nodes.iter_mut().filter(|other| other.id != node) {
            let link = links.iter().find(|link| (link.from, link.to) == (node, other.id));
            let link = link.ok_or_else(|| format!("no link leads to node {}", other.id))?;
            let address = link.entry.local_addr();
            other.udp = address.map_err(|error| format!("a link has no address: {error}"))?;
        }
        Ok(cluster.to_text())
    }

    /// Loses everything that one node sends to another, until they are mended.
    pub fn cut(&self, from: u32, to: u32) {
        self.of(from, to, |link| link.lossy.cut(link.address));
    }

    /// Undoes [`Links::cut`].
    pub fn mend(&self, from: u32, to: u32) {
        self.of(from, to, |link| link.lossy.mend(link.address));
    }

    /// Lets all links misbehave like this from now on.
    pub fn misbehave(&self, faults: &Faults) {
        self.lock().iter().for_each(|link| link.lossy.set(faults.clone()));
    }

    /// Lets all links lose every datagram of more than so many bytes from now on.
    pub fn narrow(&self, longest: usize) {
        self.lock().iter().for_each(|link| link.lossy.narrow(longest));
    }

    fn of(&self, from: u32, to: u32, what: impl Fn(&Link)) {
        let links = self.lock();
        links.iter().filter(|link| (link.from, link.to) == (from, to)).for_each(what);
    }

    /// The list is replaced as a whole, so a poisoned lock is sound.
    fn lock(&self) -> std::sync::MutexGuard<'_, Arc<Vec<Link>>> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Links {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            // If it panicked, that was reported on stderr, and there is nothing to add.
            let _ = thread.join();
        }
    }
}

impl Clone for Link {
    fn clone(&self) -> Self {
        let (entry, exit) = (Arc::clone(&self.entry), Arc::clone(&self.exit));
        Link { entry, exit, lossy: self.lossy.clone(), ..*self }
    }
}

/// Passes on what arrives, until it is told to stop.
fn pass_on(all: &Mutex<Arc<Vec<Link>>>, stop: &AtomicBool) {
    let mut buffer = vec![0; 1 << 16];
    while !stop.load(Ordering::Relaxed) {
        let links = Arc::clone(&all.lock().unwrap_or_else(PoisonError::into_inner));
        let mut entries: Vec<_> =
            links.iter().map(|link| PollFd::new(&*link.entry, PollFlags::IN)).collect();
        // An interrupted wait is a short one.
        let _ = poll(&mut entries, Some(&TICK));
        let ready: Vec<_> = entries.iter().map(|entry| !entry.revents().is_empty()).collect();
        let now = Instant::now();
        for (link, is_ready) in links.iter().zip(ready) {
            link.lossy.release(&link.exit, now);
            for _ in 0..if is_ready { TURN } else { 0 } {
                let Ok((length, ..)) = recvfrom(&link.entry, &mut buffer[..], RecvFlags::DONTWAIT)
                else {
                    break;
                };
                // What cannot be sent is lost, as on any link.
                let _ = link.lossy.send(&link.exit, &buffer[..length], link.address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn a_link_passes_on_under_the_right_address_until_it_is_cut() {
        let sockets = [(); 2].map(|()| {
            let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
            socket.set_read_timeout(Some(Duration::from_secs(30))).expect("it is ours");
            socket
        });
        let node = |(id, socket): (usize, &UdpSocket)| {
            let udp = socket.local_addr().expect("it is bound");
            format!(
                "[[node]]\nid = {id}\nudp = \"{udp}\"\nresp = \"127.0.0.1:{id}\"\n\
                 replica = 1{id}\ngateway = 2{id}\ndoor = 3{id}\n"
            )
        };
        let nodes: String = (1..).zip(&sockets).map(node).collect();
        let text = format!("cluster = 7\nprotocol = \"chain\"\n{nodes}");
        let cluster = Cluster::parse(&text).expect("two nodes");
        let links = Links::new(1).expect("a thread");
        links.lay(&cluster).expect("free ports");
        let file = |id: u32| Cluster::parse(&links.file_of(id, &cluster).expect("links")).unwrap();
        let files = [file(1), file(2)];
        assert_eq!(files[0].nodes[0].udp, cluster.nodes[0].udp, "a node's own address is real");

        let mut buffer = [0; 8];
        let mut hear = |what: &[u8]| {
            let (length, from) = sockets[1].recv_from(&mut buffer).expect("it arrives");
            assert_eq!((&buffer[..length], from), (what, files[1].nodes[0].udp));
        };
        let say = |what: &[u8]| sockets[0].send_to(what, files[0].nodes[1].udp).expect("it goes");
        say(b"one");
        hear(b"one");
        links.cut(1, 2);
        say(b"two");
        // The thread has taken it from the cut link, and then passes on what comes back: so it is
        // done with it.
        let all = Arc::clone(&links.lock());
        let cut = all.iter().find(|link| (link.from, link.to) == (1, 2)).expect("it is laid");
        let peek = RecvFlags::PEEK | RecvFlags::DONTWAIT;
        while recvfrom(&cut.entry, &mut [0; 8][..], peek).is_ok() {
            thread::yield_now();
        }
        sockets[1].send_to(b"back", files[1].nodes[0].udp).expect("it goes");
        assert_eq!(sockets[0].recv_from(&mut [0; 8]).expect("it arrives").0, 4);
        links.mend(1, 2);
        say(b"three");
        hear(b"three");
    }
}
