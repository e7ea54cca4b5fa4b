//! Builds a node's driver with its actors, and connects them to their clients and to the network.

use super::resources::{ActorsOf, Stores};
use crate::config::Cluster;
use crate::node::activity::Activity;
use crate::node::context::{Access, Clocks, Context, Operate};
use crate::node::inputs::InputSource;
use crate::node::listeners::{Receivers, listeners};
use crate::node::members::Membership;
use crate::node::observe::{ActorObservers, StatusRegistry};
use crate::node::peers::{Heard, clock_listener};
use crate::node::protocol::Protocol;
use crate::node::round_trips::RoundTrips;
use crate::node::session::client::{GatewayClient, MessageSender};
use crate::node::session::clients::GatewayClients;
use crate::node::shaper::{Heartbeats, NodeShaper};
use crate::node::stores::DisksOf;
use crate::node::syncs::Timed;
use crate::node::topics::dispatch;
use crate::node::{NodeError, NodeOptions, http, witness};
use crate::resp::ServerOptions;
use chainring_model::release::Release;
use chainring_runtime::driver::{
    Driver, DriverConfig, Inbox, Observer, Outbox, Releases, Router, Routes,
};
use chainring_runtime::internal::StoreList;
use chainring_runtime::journal::{self, Upgrade};
use chainring_runtime::trace::TraceFile;
use chainring_runtime::transport::{Endpoint, Post, Receiver, Transport};
use serde::Serialize;
use stateright::actor::Id;
use std::io;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

/// Maximum size in memory of the messages that wait for the actors. The largest entry has to fit.
const INBOX_BYTES: usize = 2 << 30;

/// A node's actors before they start, and the state that its tasks share.
pub(super) struct Assembled<P: Operate> {
    pub context: Arc<Context<P>>,
    pub driver: DriverOf<P>,
    pub wiring: Wiring<P>,
    pub disks: DiskHandles<P>,
}

/// The ways to a node's actors.
pub(super) struct Wiring<P: Operate> {
    pub inboxes: Vec<(Id, Inbox<P::Msg>)>,
    pub courier: Arc<MessageSender<P::Msg>>,
    /// The router that `courier` uses, once there is one.
    out: Arc<OnceLock<Mutex<Out<P::Msg>>>>,
    pub heartbeats: Heartbeats,
    /// Whether a test scheduler chooses the actors' steps.
    pub is_led: bool,
}

/// What tasks can do with the journal, which belongs to the driver.
pub(super) struct DiskHandles<P: Operate> {
    pub activity: journal::Activity,
    pub upgrade: Upgrade,
    pub list: StoreList<P::Key, P::Row>,
}

/// A node's ends of the network. `post` takes the actors' messages.
pub(super) struct Connected<P: Operate, O> {
    pub routes: Arc<Routes<P::Msg>>,
    pub heard: Receivers,
    pub clocks: Heard,
    pub receiver: Receiver<P::Msg>,
    pub post: O,
}

impl<P: Operate> Assembled<P> {
    /// Builds the driver. Call this on the thread that is to run the actors.
    pub fn new(
        members: &Arc<Membership>,
        cluster: &Cluster,
        stores: Stores<P>,
        server: &ServerOptions,
        http: &http::Port,
        #[cfg_attr(not(feature = "mutants"), expect(unused))] options: &NodeOptions,
    ) -> Self {
        let Stores { dir, level, hashing, actors, disks: journal, trace } = stores;
        let Membership { tuning, own: node, .. } = &**members;
        let room = journal.room();
        let disks = DiskHandles {
            activity: journal.activity(),
            upgrade: journal.upgrade(),
            list: StoreList::of(&journal),
        };
        let registry = StatusRegistry::of(&actors, &members.roster);
        let activity = Activity::new(node.replica(), tuning.busy());
        let inputs = InputSource::new(Arc::clone(&level), Arc::clone(&activity));
        inputs.enter(trace.is_some());
        let watches = ActorObservers::of(&registry, trace.is_some());
        #[cfg(feature = "otlp")]
        let watches =
            crate::node::observe::spans::WithSpans::new(watches, tuning, cluster.cluster, node.id);
        let heartbeats = Heartbeats::new();
        let transport = Arc::<OnceLock<Transport>>::default();
        let round_trips = RoundTrips::new(&transport);
        let shaper = NodeShaper::<P>::new(&heartbeats, &activity, &round_trips, &disks.activity);
        let driver =
            driver::<P>(actors, Timed(journal, http.syncs()), watches, trace).shaped(shaper);
        #[cfg(feature = "mutants")]
        let (is_led, driver) = match &options.lead {
            Some(crate::node::Leader(make)) => (true, driver.led(make())),
            None => (false, driver),
        };
        #[cfg(not(feature = "mutants"))]
        let is_led = false;

        let inboxes: Vec<_> = driver.inboxes().collect();
        let out = Arc::default();
        let courier = courier(Arc::clone(&out));
        let clients = gateway_clients(&registry, &inboxes, &courier, tuning.deadline(cluster));
        let users = cluster.users_fingerprint_with(tuning);
        let context = Arc::new(Context {
            node: node.clone(),
            dir,
            clients: GatewayClients::new(clients),
            hashing,
            roster: Arc::clone(&members.roster),
            members: Arc::clone(members),
            level,
            activity,
            round_trips,
            registry,
            transport,
            access: Arc::new(Access::new(server.tls.clone(), users)),
            room,
            full: Mutex::default(),
            findings: Default::default(),
            reach: Mutex::default(),
            slow: Mutex::default(),
            clocks: Clocks::new(Arc::clone(&inputs.time)),
            inputs,
            http: http.address(),
        });
        let wiring = Wiring { inboxes, courier, out, heartbeats, is_led };
        Assembled { context, driver, wiring, disks }
    }
}

impl<P: Operate> Wiring<P> {
    /// Attaches the actors, their clients and the topics' listeners to the node's socket.
    pub fn connect(
        &self,
        node: &Context<P>,
        endpoint: Endpoint,
        witness: &witness::Prepared,
    ) -> Result<Connected<P, impl Outbox<P::Msg> + use<P>>, NodeError> {
        let routes = routes(&node.registry, &self.inboxes, &node.clients.all());
        let (of_clocks, clocks) = clock_listener();
        let (topics, heard) = listeners(&node.activity, &self.heartbeats, of_clocks);
        let routes = routes.beside(node.node.witness(), dispatch(topics, witness.listener()));
        // Skip the rollback detector's message filter when a test scheduler drives the actors,
        // because the schedule relies on every message being delivered.
        let routes = Arc::new(if self.is_led { routes } else { routes.filter(witness.filter()) });
        let (attached, mut receiver) =
            endpoint.attach(node.members.book.clone(), Arc::clone(&routes));
        let transport = node.transport.get_or_init(|| attached);
        let router = Router::new(Arc::clone(&routes), transport.post_by(P::purpose));
        self.out.get_or_init(|| Mutex::new(router));
        let large = receiver.carry_large_sharing(transport, P::purpose, P::written_values)?;
        Ok(Connected { routes, heard, clocks, receiver, post: large.post() })
    }
}

pub(super) type DriverOf<P> = Driver<<P as Protocol>::Actor, Timed<DisksOf<P>>>;

/// Creates the driver of a node's actors, with their observer and trace.
fn driver<P: Operate>(
    actors: ActorsOf<P>,
    disks: Timed<DisksOf<P>>,
    watches: impl Observer<P::Actor> + 'static,
    trace: Option<TraceFile>,
) -> DriverOf<P> {
    let actors = actors.into_iter().map(|(config, actor)| (config.id, actor)).collect();
    let releases = Releases {
        leaves_at_once: |actor: &P::Actor, src, dst, msg| actor.leaves_at_once(src, dst, msg),
        barrier: |actor, msg| actor.is_barrier(msg),
        covers: |actor, earlier, later| actor.is_covered(earlier, later),
        waits_for_company: |actor, timer| actor.waits_for_company(timer),
    };
    let config = DriverConfig { inbox_bytes: INBOX_BYTES, ..DriverConfig::default() };
    let driver = Driver::of(actors, disks, config).releases(releases);
    match trace {
        Some(file) => driver.observed(watches, file),
        None => driver.observed(watches, io::sink()),
    }
}

/// Creates the in-process client of each gateway.
fn gateway_clients<P: Operate>(
    registry: &StatusRegistry<P>,
    inboxes: &[(Id, Inbox<P::Msg>)],
    courier: &Arc<MessageSender<P::Msg>>,
    deadline: Duration,
) -> Vec<GatewayClient<P>> {
    let actors = registry.actors().into_iter().zip(inboxes);
    let gateways = actors.filter_map(|(status, inbox)| Some((status.config.client?, inbox)));
    let client = |(id, gateway): (Id, &(Id, Inbox<P::Msg>))| {
        let (courier, sizes) = (Arc::clone(courier), Arc::clone(registry.sizes()));
        GatewayClient::new(id, gateway.clone(), courier, sizes, deadline)
    };
    gateways.map(client).collect()
}

/// Builds the routes to this process's actors and to the gateways' clients.
fn routes<P: Operate>(
    registry: &StatusRegistry<P>,
    inboxes: &[(Id, Inbox<P::Msg>)],
    clients: &[GatewayClient<P>],
) -> Routes<P::Msg> {
    let mut routes = Routes::new();
    for (id, inbox) in inboxes {
        routes = routes.inbox(*id, inbox.clone());
    }
    for (id, client) in registry.actors().iter().filter_map(|it| it.config.client).zip(clients) {
        let client: GatewayClient<P> = client.clone();
        routes = routes.listener(id, move |src, _, msg| client.deliver(src, msg));
    }
    routes
}

/// A router for senders that are not actors. It reaches local actors and the network.
type Out<Msg> = Router<Msg, Post<Msg>>;

/// Returns the function that gateway clients use to send messages. It drops them until `out` is
/// set. The lock is rarely taken, since operations go straight to the gateway's inbox.
fn courier<Msg>(out: Arc<OnceLock<Mutex<Out<Msg>>>>) -> Arc<MessageSender<Msg>>
where
    Msg: Serialize + Send + 'static,
{
    Arc::new(move |src, dst, msg| {
        let Some(out) = out.get() else { return };
        let mut out = out.lock().unwrap_or_else(PoisonError::into_inner);
        out.flush(); // picks up changed peer addresses
        out.send(src, dst, msg);
        out.flush();
    })
}
