//! A complete example of a custom actor: model-checked, run over faulty links, restarted from disk,
//! recorded and replayed.
//!
//! Use it as a template. (`examples/counter.rs` is smaller, and runs real processes.)

#![expect(clippy::disallowed_methods, reason = "a test bounds what it sends")]

use std::borrow::Cow;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use chainring_runtime::driver::{Driver, Handle, Router, Routes};
use chainring_runtime::store::{Check, LmdbDisk, LmdbOptions, LmdbStore};
use chainring_runtime::trace::{self, Recording, ReplayActor, TraceFile, Traced, digest_of};
use chainring_runtime::transport::{AddressBook, Endpoint, Faults, Transport, TransportConfig};
use chainring_store::{MapStore, OrderedKey, Store};
use stateright::actor::{Actor, ActorModel, Envelope, Id, Network, Out, model_peers};
use stateright::{Checker, Expectation, Model};

/// How many nodes run.
const NODES: usize = 3;

/// The id under which the host program talks to the actors. At run time it is a listener callback;
/// the model has no actor with this id.
const PROGRAM: usize = 99;

// The actor.

/// The only key in a node's store. Its value is the highest number that the node has received.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
struct Highest;

impl OrderedKey for Highest {
    fn to_bytes(&self) -> Vec<u8> {
        vec![0]
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        (bytes == [0]).then_some(Highest)
    }
}

/// A node that keeps the highest number received, and sends it to its peers and the host program.
///
/// Its storage is any `Store`: a [`MapStore`] in the model checker, and an [`LmdbStore`] at run
/// time.
struct Node<S> {
    others: Vec<Id>,
    /// The store to start with if nothing was saved. The model needs it, because it has no `init`
    /// step that creates a store.
    first: S,
}

impl<S: Store<Highest, u64>> Node<S> {
    fn new(id: usize, nodes: usize, first: S) -> Self {
        Node { others: model_peers(id, nodes), first }
    }

    /// Broadcasts the highest number, and schedules a repeat, since messages may be lost.
    fn tell(&self, store: &S, out: &mut Out<Self>) {
        if let Some(highest) = store.get(&Highest) {
            out.broadcast(&self.others, &highest);
            out.send(PROGRAM.into(), highest);
        }
        out.set_timer((), Duration::from_millis(10)..Duration::from_millis(20));
    }
}

impl<S: Store<Highest, u64>> Actor for Node<S> {
    type Msg = u64;
    type Timer = ();
    type State = S;
    type Storage = S;
    type Random = ();

    fn on_start(&self, _: Id, saved: &Option<S>, out: &mut Out<Self>) -> S {
        let store = saved.clone().unwrap_or_else(|| self.first.clone());
        self.tell(&store, out);
        store
    }

    fn on_msg(&self, _: Id, state: &mut Cow<S>, _: Id, heard: u64, out: &mut Out<Self>) {
        if state.get(&Highest).is_none_or(|known| known < heard) {
            let store = state.to_mut();
            store.put(Highest, heard);
            out.save(store.clone());
            self.tell(store, out);
        }
    }

    fn on_timeout(&self, _: Id, state: &mut Cow<S>, (): &(), out: &mut Out<Self>) {
        self.tell(state, out);
    }
}

// Model checking: every order of messages and timers, with loss, duplication and a crash.

#[test]
fn what_a_node_has_told_it_knows_for_ever() {
    let told = |dst: usize, msg| Envelope { src: PROGRAM.into(), dst: dst.into(), msg };
    ActorModel::new((), ())
        .actors((0..2).map(|id| Node::new(id, 2, MapStore::<Highest, u64>::default())))
        .init_network(Network::new_unordered_duplicating([told(0, 1), told(1, 2)]))
        .max_crashes(1)
        .property(Expectation::Always, "nothing told is forgotten", |_, state| {
            state.network.iter_all().all(|told| {
                let teller = state.actor_states.get(usize::from(told.src));
                teller.is_none_or(|store| store.get(&Highest) >= Some(*told.msg))
            })
        })
        .property(Expectation::Sometimes, "both know the highest", |_, state| {
            state.actor_states.iter().all(|store| store.get(&Highest) == Some(2))
        })
        .checker()
        .spawn_bfs()
        .join()
        .assert_properties();
}

// Running the actor on real sockets and disks.

type Rows = LmdbStore<Highest, u64>;
type Disk = LmdbDisk<Highest, u64>;

const OPTIONS: LmdbOptions = LmdbOptions { map_size: 1 << 20, check: Check::Rows };

/// A node that runs in this process.
struct Running {
    node: Handle<u64>,
    /// The numbers that the node sends to the host program.
    told: Receiver<u64>,
    _transport: Transport,
}

/// Starts the nodes from their stores in `directory`, with these network faults.
fn start(directory: &Path, faults: &Faults) -> Vec<Running> {
    let book = AddressBook::new();
    let endpoints = (0..NODES).map(|id| {
        let faults = Some(Faults { seed: id as u64, ..faults.clone() });
        let config = TransportConfig { faults, ..TransportConfig::default() };
        let endpoint = Endpoint::bind(SocketAddr::from(([127, 0, 0, 1], 0)), config).unwrap();
        book.insert(id.into(), endpoint.address());
        endpoint
    });
    // Bind all sockets before any node sends.
    let endpoints: Vec<_> = endpoints.collect();
    let start = |(id, endpoint): (usize, Endpoint)| {
        let disk = Disk::open(&disk_of(directory, id), 1, "node", OPTIONS).unwrap();
        let driver = Driver::new(id.into(), Node::new(id, NODES, Rows::in_memory()), disk);
        let (tell, told) = channel();
        let routes = Routes::new().inbox(id.into(), driver.inbox());
        let routes = routes.listener(PROGRAM.into(), move |_, _, known| {
            let _ = tell.send(known); // fails only after the test has ended
        });
        let routes = Arc::new(routes);
        let transport = endpoint.start(book.clone(), Arc::clone(&routes)).unwrap();
        let about = NODES.to_string();
        let trace = TraceFile::append(&trace_of(directory, id), id as u32, &about).unwrap();
        let driver = driver.observed(Recording::<Nodes>::new(), trace);
        let node = driver.spawn(Router::new(routes, transport.post())).unwrap();
        Running { node, told, _transport: transport }
    };
    endpoints.into_iter().enumerate().map(start).collect()
}

fn disk_of(directory: &Path, id: usize) -> PathBuf {
    directory.join(format!("node-{id}"))
}

fn trace_of(directory: &Path, id: usize) -> PathBuf {
    directory.join(format!("trace-{id}"))
}

/// Asserts that the first number each node sends to the host program is `number`, then stops the
/// nodes.
fn all_know(number: u64, nodes: Vec<Running>) {
    for Running { told, .. } in &nodes {
        assert_eq!(told.recv_timeout(Duration::from_secs(60)), Ok(number));
    }
    for Running { node, .. } in nodes {
        node.stop();
        node.join().unwrap();
    }
}

#[test]
fn nodes_learn_over_bad_links_remember_without_any_and_do_it_all_again() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    for id in 0..NODES {
        // A store is initialised only once, not at each start.
        Disk::init(&disk_of(directory, id), 1, "node", OPTIONS, |_| ()).unwrap();
    }
    let bad = Faults {
        drop: 0.3,
        duplicate: 0.3,
        delay: 0.3,
        delay_for: Duration::ZERO..Duration::from_millis(20),
        seed: 0,
    };
    let nodes = start(directory, &bad);
    assert!(nodes[0].node.inbox().try_deliver(PROGRAM.into(), 7));
    all_know(7, nodes);

    // All datagrams are dropped, so the number can only come from disk.
    let nodes = start(directory, &Faults { drop: 1.0, ..Faults::default() });
    all_know(7, nodes);

    let traces: Vec<_> = (0..NODES).map(|id| trace_of(directory, id)).collect();
    let replayed = trace::replay::<Nodes>(&traces, None).unwrap();
    assert_eq!((replayed.files, replayed.starts, replayed.torn), (NODES, 2 * NODES, 0));
}

// Recording and replay.

/// Describes the nodes for tracing. The trace header holds their count.
struct Nodes;

impl Traced for Nodes {
    type Storage = Rows;
    type Msg = u64;
    type Timer = ();
    type State = Rows;
    type Actor = Node<Rows>;

    fn digest(state: &Rows, _: u64) -> u64 {
        digest_of(state)
    }

    fn stopped() -> Rows {
        Rows::in_memory()
    }

    fn actors(process: u32, about: &str) -> Result<Vec<ReplayActor<Node<Rows>>>, String> {
        let nodes: usize = about.parse().map_err(|_| format!("`{about}` is no number of nodes"))?;
        let id = process as usize;
        Ok(vec![(id.into(), Node::new(id, nodes, Rows::in_memory()), None)])
    }
}
