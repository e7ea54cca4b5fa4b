//! Links between the nodes of a cluster on one machine, which can be cut, and can lose, double and
//! delay what passes: for tests, for `chainring torture` and for `--network`. A datagram first
//! crosses the simulated network, if there is one, and then meets the faults. Only its length
//! matters to either.
//!
//! Nothing in a node misbehaves for this. Each node is given a cluster file of its own, in which
//! every other node has an address of this process; what arrives there is passed on to that other
//! node, from the address by which *that* one knows the sender. So what is tried is the program
//! as it is released, and no switch in it could be turned on by accident.

use crate::config::{Cluster, ClusterFile};
use crate::local::network::{Network, Shaper, Traffic};
use crate::local::ports::somewhere;
use crate::mutex::lock;
use chainring_runtime::transport::{Faults, LossyLink};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::{RecvFlags, recv, sockopt};
use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// The links of a cluster: one each way between any two nodes. They end when this goes.
pub struct Links {
    all: Arc<Mutex<Arc<Vec<Link>>>>,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
    seed: u64,
    network: Option<Network>,
}

/// What passes from one node to another.
#[derive(Clone)]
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
    under_way: Arc<Mutex<UnderWay>>,
}

/// The datagrams that are crossing a link's simulated network, each with its time of arrival.
struct UnderWay {
    shaper: Option<Shaper>,
    datagrams: VecDeque<(Instant, Box<[u8]>)>,
}

/// The headers of IPv4 and UDP.
const HEADERS: usize = 28;

/// The highest `mtu` of a node on a simulated network: the default of a cluster file.
const NODE_MTU: u16 = 1400;

/// How many datagrams of a link are passed on before the next one's turn.
const TURN: usize = 64;

/// The longest wait before the thread looks for new links, and whether it is to stop.
const TICK: Duration = Duration::from_millis(20);

impl Links {
    /// No links yet. What chance does to them follows from the seed.
    pub fn new(seed: u64) -> Result<Self, String> {
        Self::over(None, seed)
    }

    /// Like [`Links::new`], for links that cross a simulated network.
    #[doc(hidden)]
    pub fn over(network: Option<Network>, seed: u64) -> Result<Self, String> {
        let all: Arc<Mutex<Arc<Vec<Link>>>> = Arc::default();
        let stop = Arc::new(AtomicBool::new(false));
        let thread = {
            let (all, stop) = (Arc::clone(&all), Arc::clone(&stop));
            thread::Builder::new().name("links".to_string()).spawn(move || pass_on(&all, &stop))
        };
        let thread =
            thread.map_err(|error| format!("cannot start a thread for the links: {error}"))?;
        Ok(Links { all, stop, thread: Some(thread), seed, network })
    }

    /// Lays the links that are missing between the nodes of a cluster, and follows nodes that have
    /// moved.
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
                        under_way: Arc::new(Mutex::new(UnderWay {
                            shaper: self.network.map(|network| Shaper::new(network, !seed)),
                            datagrams: VecDeque::new(),
                        })),
                    });
                }
            }
        }
        laid.extend(links.iter().map(|link| {
            let address = cluster.node(link.to).map_or(link.address, |node| node.udp);
            Link { address, ..link.clone() }
        }));
        *links = Arc::new(laid);
        Ok(())
    }

    /// The cluster file of a node: the others are where their links begin.
    pub fn file_of(&self, node: u32, cluster: &Cluster) -> Result<String, String> {
        self.rewrite(node, &cluster.to_text())
    }

    /// Like [`Links::file_of`], from the text of the common file. All its settings are kept, but
    /// for an `mtu` that exceeds the simulated network's.
    #[doc(hidden)]
    pub fn rewrite(&self, node: u32, text: &str) -> Result<String, String> {
        let mut file = ClusterFile::parse(text.to_string()).map_err(|error| error.to_string())?;
        if self.network.is_some() && file.mtu > NODE_MTU.into() {
            file = file.with_mtu(NODE_MTU)?;
        }
        let links = self.lock();
        let entry = |other: u32| {
            let link = links.iter().find(|link| (link.from, link.to) == (node, other));
            let link = link.ok_or_else(|| format!("no link leads to node {other}"))?;
            let address = link.entry.local_addr();
            Ok((other, address.map_err(|error| format!("a link has no address: {error}"))?))
        };
        let others = file.nodes.iter().map(|other| other.id).filter(|other| *other != node);
        let entries: Vec<_> = others.map(entry).collect::<Result<_, String>>()?;
        Ok(file.with_udp_addresses(&entries)?.text().to_string())
    }

    /// Lets what one node sends to another cross this network from now on.
    #[doc(hidden)]
    pub fn shape(&self, from: u32, to: u32, network: Network) {
        self.of(from, to, |link| {
            let new = || Shaper::new(network, self.seed);
            lock(&link.under_way).shaper.get_or_insert_with(new).network = network;
        });
    }

    /// Returns what the simulated network has been given so far, and has dropped. The faults'
    /// losses do not count.
    #[doc(hidden)]
    pub fn traffic(&self) -> Traffic {
        let of = |link: &Link| lock(&link.under_way).shaper.as_ref().map(|it| it.traffic);
        self.lock().iter().filter_map(of).sum()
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
        lock(&self.all)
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

impl Link {
    /// Takes the datagrams that the node has sent.
    fn receive(&self, buffer: &mut [u8]) {
        let UnderWay { shaper, datagrams } = &mut *lock(&self.under_way);
        for _ in 0..TURN {
            let Ok((length, _)) = recv(&self.entry, &mut *buffer, RecvFlags::DONTWAIT) else {
                break;
            };
            match shaper {
                Some(shaper) => {
                    let arrival = shaper.offer(HEADERS + length, Instant::now());
                    datagrams.extend(arrival.map(|at| (at, buffer[..length].into())));
                }
                None => self.send(&buffer[..length]),
            }
        }
    }

    /// Passes on the datagrams that are due, and returns when the next one is.
    fn deliver(&self, now: Instant) -> Option<Instant> {
        let datagrams = &mut lock(&self.under_way).datagrams;
        let due = datagrams.iter().take(TURN).take_while(|(at, _)| *at <= now).count();
        datagrams.drain(..due).for_each(|(_, datagram)| self.send(&datagram));
        self.lossy.release(&self.exit, now);
        datagrams.front().map(|(at, _)| *at).into_iter().chain(self.lossy.next_release()).min()
    }

    fn send(&self, datagram: &[u8]) {
        // What cannot be sent is lost, as on any link.
        let _ = self.lossy.send(&self.exit, datagram, self.address);
    }
}

/// Passes on what arrives, until it is told to stop.
fn pass_on(all: &Mutex<Arc<Vec<Link>>>, stop: &AtomicBool) {
    let mut buffer = vec![0; 1 << 16];
    while !stop.load(Ordering::Relaxed) {
        let (links, now) = (Arc::clone(&lock(all)), Instant::now());
        let next = links.iter().filter_map(|link| link.deliver(now)).fold(now + TICK, Instant::min);
        let mut entries: Vec<_> =
            links.iter().map(|link| PollFd::new(&*link.entry, PollFlags::IN)).collect();
        let wait = Timespec::try_from(next.saturating_duration_since(Instant::now()));
        // An interrupted wait is a short one.
        let _ = poll(&mut entries, Some(&wait.unwrap_or_default()));
        for (link, entry) in links.iter().zip(&entries) {
            if !entry.revents().is_empty() {
                link.receive(&mut buffer);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        while recv(&cut.entry, &mut [0; 8][..], peek).is_ok() {
            thread::yield_now();
        }
        sockets[1].send_to(b"back", files[1].nodes[0].udp).expect("it goes");
        assert_eq!(sockets[0].recv_from(&mut [0; 8]).expect("it arrives").0, 4);
        links.mend(1, 2);
        say(b"three");
        hear(b"three");

        // The faults apply behind a network too, and its MTU counts the headers.
        links.shape(1, 2, "regions".parse().unwrap());
        links.misbehave(&Faults { duplicate: 1.0, ..Faults::default() });
        let start = Instant::now();
        say(&[0; 1473]);
        say(b"four");
        hear(b"four");
        hear(b"four");
        assert!(start.elapsed() >= Duration::from_millis(15));
        let counted = Traffic { offered_bytes: 1533, overflowed_bytes: 0, lost_bytes: 1501 };
        assert_eq!(links.traffic(), counted);
    }
}
