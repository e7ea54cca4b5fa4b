//! A node's HTTP port: metrics, health probes and a live cluster status page.
//!
//! The server has no timer and is idle between requests. Each request reads its statistics from the
//! same sources as `INFO`. The port opens before the stores do, so that liveness probes succeed
//! while a node with a large store is starting.

mod compare;
mod metrics;
mod page;
mod peers;
mod ready;
mod server;
mod source;

pub(super) use peers::{PeerMessages, peer_listener};

use super::NodeError;
use super::context::{Context, Operate};
use crate::config::Http;
use crate::resp::{Histogram, ServerMetrics};
use crate::tasks::SpawnBoxed;
use peers::Peers;
use ready::Readiness;
use server::Response;
use source::Source;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

/// Maximum delay that throttling adds between two requests.
const MAX_DELAY: Duration = Duration::from_millis(100);

/// A node's HTTP port. Dropping it closes the port and its connections.
pub(super) struct Port {
    address: Option<SocketAddr>,
    syncs: Arc<Histogram>,
    site: Arc<Site>,
    tasks: JoinSet<()>,
}

/// State shared by all HTTP requests.
#[derive(Default)]
struct Site {
    /// The handles to the running node. Unset until the node serves Redis clients.
    running: OnceLock<Arc<Running>>,
    /// Earliest time at which the next `/metrics` or `/state.json` may be rendered.
    next_render: tokio::sync::Mutex<Option<Instant>>,
}

/// The state that request handlers use once the node has started.
struct Running {
    source: Arc<Source>,
    peers: Peers,
    readiness: Readiness,
}

impl Port {
    /// Opens the HTTP port according to the cluster file's `http` setting.
    pub async fn open(http: Http, node: u32) -> Result<Self, NodeError> {
        let listener = listen(http, node).await?;
        let address = listener.as_ref().and_then(|listener| listener.local_addr().ok());
        let (site, mut tasks) = (Arc::<Site>::default(), JoinSet::new());
        if let Some((listener, address)) = listener.zip(address) {
            info!("the live page, metrics and health probes are at http://{address}/");
            let site = Arc::clone(&site);
            tasks
                .spawn_boxed(server::serve(listener, move |path| respond(Arc::clone(&site), path)));
        }
        Ok(Port { address, syncs: Arc::default(), site, tasks })
    }

    /// Returns the listening address, or `None` if the port is disabled.
    pub fn address(&self) -> Option<SocketAddr> {
        self.address
    }

    /// Returns the histogram of the node's sync durations.
    pub fn syncs(&self) -> Arc<Histogram> {
        Arc::clone(&self.syncs)
    }

    /// Connects the port to the started node. The node exchanges statistics with other nodes
    /// even if its own port is disabled.
    pub fn attach<P: Operate>(
        &mut self,
        node: Arc<Context<P>>,
        server: ServerMetrics,
        messages: PeerMessages,
    ) {
        let source = Arc::new(Source::new(Arc::clone(&node), server, self.syncs()));
        let peers = Peers::new(Arc::clone(&source));
        let running = Arc::new(Running { source, peers, readiness: Readiness::default() });
        self.site.running.get_or_init(|| Arc::clone(&running));
        self.tasks.spawn_boxed(async move {
            let Running { source, peers, .. } = &*running;
            tokio::join!(peers.run(messages), compare::run(source, peers, &node.slow));
        });
    }
}

async fn listen(http: Http, node: u32) -> Result<Option<TcpListener>, NodeError> {
    let ip = match http {
        Http::Off => return Ok(None),
        Http::Host(ip) => ip,
        Http::Exactly(address) => {
            return TcpListener::bind(address)
                .await
                .map(Some)
                .map_err(|error| refusal(address, &error));
        }
    };
    let usual = SocketAddr::new(ip, Http::default_port(node));
    let error = match TcpListener::bind(usual).await {
        Ok(listener) => return Ok(Some(listener)),
        Err(error) => error,
    };
    info!("cannot listen for HTTP at {usual}, so a free port is used: {error}");
    match TcpListener::bind((ip, 0)).await {
        Ok(listener) => Ok(Some(listener)),
        // If `http` has its default value, failing to bind must not prevent the node from starting.
        Err(error) if http == Http::default() => {
            warn!("this node has no HTTP port: cannot listen at {ip}: {error}");
            Ok(None)
        }
        Err(error) => Err(refusal(usual, &error)),
    }
}

fn refusal(address: SocketAddr, error: &std::io::Error) -> NodeError {
    NodeError::Door(format!(
        "could not listen for HTTP at {address}: {error}. Change `http` in the cluster file; \
         without a port in it, each node finds one of its own"
    ))
}

async fn respond(site: Arc<Site>, path: String) -> Response {
    if let Some(file) = page::file(&path) {
        return file;
    }
    match (&*path, site.running.get()) {
        ("/health/live", _) => Response::text(200, "live"),
        ("/health/ready" | "/metrics" | "/state.json", None) => {
            Response::text(503, "not ready: the node is starting")
        }
        ("/health/ready", Some(node)) => {
            match node.readiness.check(&node.source, &node.peers).await {
                Ok(()) => Response::text(200, "ready"),
                Err(why) => Response::text(503, &format!("not ready: {why}")),
            }
        }
        ("/metrics", Some(node)) => site.throttled(|| metrics::render(&node.source)).await,
        ("/state.json", Some(node)) => {
            page::refresh(&node.peers).await;
            site.throttled(|| page::state(&node.source, &node.peers)).await
        }
        _ => {
            Response::text(404, "not found: there are /, /metrics, /health/live and /health/ready")
        }
    }
}

impl Site {
    /// Runs `work` with rate limiting. It shares a thread with the node's actors, so requests are
    /// spaced out to use at most a tenth of that thread's time.
    async fn throttled(&self, work: impl FnOnce() -> Response) -> Response {
        let mut next_render = self.next_render.lock().await;
        if let Some(next_render) = next_render.filter(|next| *next > Instant::now()) {
            tokio::time::sleep_until(next_render.into()).await;
        }
        let began = Instant::now();
        let response = work();
        // Wait nine times as long as the work took. The delay is capped in case the whole process
        // was paused during the work.
        *next_render = Some(Instant::now() + (began.elapsed() * 9).min(MAX_DELAY));
        response
    }
}
