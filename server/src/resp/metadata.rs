//! A node's version of the [metadata](chainring_model::internal::metadata), and what its clients
//! ask of it.

use super::client::Client;
use crate::mutex::lock;
use chainring_model::internal::metadata::{Metadata, Request};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

/// How long a command waits for the voters.
const PATIENCE: Duration = Duration::from_secs(5);

/// The most requests that wait at one node.
const MAX_REQUESTS: usize = 32;

/// Why a node takes no change of members, which the command then carries out itself.
pub(crate) const WITHOUT_VOTERS: &str = "an operator has given up the coordinators of chain 1";

/// Connects the task that runs the metadata's actor with the rest of the node.
pub(crate) struct SharedMetadata {
    current: watch::Sender<Arc<Metadata>>,
    /// Each request belongs to the command that waits for it.
    requests: Mutex<Vec<Weak<Request>>>,
    submitted: Notify,
    reaches_voters: AtomicBool,
    are_voters_given_up: AtomicBool,
    /// The connections of restores by their numbers, each with its restore's id.
    restoring: Mutex<BTreeMap<u64, (u64, Weak<Client>)>>,
}

impl SharedMetadata {
    /// Begins with the version that the node has saved.
    pub fn new(saved: Metadata) -> Self {
        SharedMetadata {
            current: watch::Sender::new(saved.into()),
            requests: Mutex::default(),
            submitted: Notify::new(),
            reaches_voters: AtomicBool::new(false),
            are_voters_given_up: AtomicBool::new(false),
            restoring: Mutex::default(),
        }
    }

    pub fn current(&self) -> Arc<Metadata> {
        Arc::clone(&self.current.borrow())
    }

    pub fn subscribe(&self) -> watch::Receiver<Arc<Metadata>> {
        self.current.subscribe()
    }

    /// Makes a saved version the current one. First closes the connections of other restores.
    pub fn publish(&self, metadata: &Metadata) {
        if self.current.borrow().version == metadata.version {
            return;
        }
        let mut restoring = lock(&self.restoring);
        restoring.retain(|_, (id, client)| {
            let is_running = metadata.restore.running == Some(*id);
            client.upgrade().filter(|_| !is_running).inspect(|client| client.kill());
            is_running
        });
        self.current.send_replace(metadata.clone().into());
    }

    /// Returns whether most voters answered in the actor's last round. A request that is not
    /// submitted without them is certain to have no effect.
    pub fn reaches_voters(&self) -> bool {
        self.reaches_voters.load(Relaxed)
    }

    pub fn set_reaches_voters(&self, reaches_voters: bool) {
        self.reaches_voters.store(reaches_voters, Relaxed);
        self.are_voters_given_up.fetch_and(!reaches_voters, Relaxed);
    }

    /// Lets nodes and coordinators change as without metadata, until the voters answer or this node
    /// restarts. Returns `false` if they answer now.
    pub(super) fn give_up_voters(&self) -> bool {
        self.are_voters_given_up.store(!self.reaches_voters(), Relaxed);
        self.are_voters_given_up()
    }

    pub fn are_voters_given_up(&self) -> bool {
        self.are_voters_given_up.load(Relaxed)
    }

    /// Lists the requests that commands wait for.
    pub fn requests(&self) -> Vec<Request> {
        lock(&self.requests).iter().filter_map(Weak::upgrade).map(|it| (*it).clone()).collect()
    }

    /// Waits until a command submits a request.
    pub async fn submitted(&self) {
        self.submitted.notified().await;
    }

    /// Submits a request, and returns the first version in which it is done or refused.
    pub async fn submit(&self, request: Request) -> Option<Arc<Metadata>> {
        let request = Arc::new(request);
        {
            let mut requests = lock(&self.requests);
            requests.retain(|it| it.strong_count() > 0);
            (requests.len() < MAX_REQUESTS).then(|| requests.push(Arc::downgrade(&request)))?;
        }
        self.submitted.notify_one();
        let mut versions = self.subscribe();
        let decided = timeout(PATIENCE, versions.wait_for(|it| !it.is_changed_by(&request))).await;
        Some(Arc::clone(&*decided.ok()?.ok()?))
    }

    /// Lets a connection last only as long as a restore. Returns `false` if that is not running.
    pub(super) fn bind_to_restore(&self, id: u64, client: &Arc<Client>) -> bool {
        let mut restoring = lock(&self.restoring);
        let is_running = self.current.borrow().restore.running == Some(id);
        if is_running {
            restoring.retain(|_, (_, client)| client.strong_count() > 0);
            restoring.insert(client.number, (id, Arc::downgrade(client)));
        }
        is_running
    }

    /// Returns whether a restore is connected to this node.
    pub fn is_restoring(&self) -> bool {
        lock(&self.restoring).values().any(|(_, client)| client.strong_count() > 0)
    }
}
