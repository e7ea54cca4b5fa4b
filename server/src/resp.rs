//! A node's Redis server.
//!
//! A [`Server`] listens on a TCP port, speaks RESP2 and RESP3, and passes commands on data to a
//! [`Service`], which is the cluster. It answers commands such as `PING` and `CLIENT` by itself.
//!
//! # The path of a command
//!
//! 1. `socket` reads bytes, through [`Tls`] if that is configured, and `wire` parses them.
//! 2. `command` finds the command's entry in the command table, and checks its arity and the user's
//!    rights. Without any [`User`], every client may do everything.
//! 3. The entry's handler in `commands` returns a reply, or an *item*: the command, encoded for the
//!    cluster.
//! 4. `connection` queues the items, and sends several at once, as a *run*, to the `executor`.
//! 5. The run joins the runs of other connections in a batch, and [`chainring_commands`] executes
//!    it. That crate alone defines what commands on data mean.
//!
//! # Order and atomicity
//!
//! Replies come in the order of the commands. A connection's commands take effect in that order
//! within each chain, or for each key of a ring. A command, transaction or script is atomic, with
//! two exceptions:
//!
//! - `MGET`, `MSET`, `DEL`, `UNLINK` and `EXISTS` are split by keys if they span chains or keys of
//!   a ring, or, at feature level 1, are too large for one batch.
//! - `SCAN`, `KEYS`, `FLUSHALL` and `FLUSHDB` work a page at a time, and `DBSIZE` sums the key
//!   counts of several chains or of the pages of a ring. These commands wait for the connection's
//!   earlier commands, and block its later commands.
//!
//! On a chain, a connection chooses the replica for its reads with `CONFIG SET read-policy`. Both
//! `tail` and the default, `any`, are linearizable. `eventual` is not: it reads whatever the
//! nearest member has committed. A ring always reads from a quorum.
//!
//! # Failures
//!
//! | reply | meaning |
//! |---|---|
//! | `TRYAGAIN …` | Nothing was changed, for example because no replica answered in time. |
//! | `UNKNOWN the operation …` | A write may have happened, or may still happen. |
//! | `UNKNOWN of N keys: …` | A split write may be partly done. The text counts each outcome. |
//! | `UNKNOWN in a pipeline: …` | This command changed nothing, but its pipeline may have. |
//! | `OOM …` | A write was refused: a disk is nearly full, or `maxmemory` is exceeded. |
//! | `ERR Protocol error: …` | The input is malformed or too long. The connection closes. |
//!
//! # Bounds
//!
//! [`Limits`] bounds the number of connections, and each connection's commands in flight and unsent
//! replies. The server stops reading from a connection at a limit, so TCP slows the client down. A
//! client that reads no replies may be sending its whole pipeline first, so its input is buffered
//! up to [`Limits::waiting_bytes`] before it is disconnected. While the queued commands of all
//! connections take a third of [`Limits::memory_bytes`], each connection takes one command at a
//! time. When they exceed that limit all the same, those that use the most memory are closed.
//!
//! Pipelines and key scans yield the thread after about 2 ms. A single handler is not interrupted,
//! but `EXEC` gives up after 150 ms of CPU time. As in Redis, a request from a web page (`POST`,
//! `Host:`) closes the connection.
//!
//! # A service of your own
//!
//! A service without [`Chains`] gets the smaller command table in `compat`. There `GET`, `SET`,
//! `DEL`, `INCR` and a few more become one [`Op`] per key, and each [`Outcome`] becomes a reply.
//! Order is kept for each key. Keys do not expire. `MULTI` is refused, and so are the commands up
//! to `EXEC` or `DISCARD`.
//!
//! No operation both writes and returns the old value, so `SET … GET` and `GETSET` are built from
//! several operations, as a linearizable get-and-set
//! ([`Exchange`](chainring_model::front::Exchange)). A get-and-set that keeps conflicting with
//! other writers fails with `TRYAGAIN` after [`Limits::exchange_tries`] or
//! [`Limits::exchange_time`].

mod backend;
mod budget;
mod client;
mod command;
mod commands;
mod compat;
mod connection;
mod cursor;
mod events;
mod executor;
mod guard;
mod info_cache;
mod item;
mod keyspace;
mod large;
mod left_out;
mod manual;
mod metadata;
mod metrics;
mod mode;
mod monitors;
mod password;
mod peers;
mod pushes;
mod rare;
mod ring;
mod scope;
mod secrets;
mod server;
mod service;
mod settings;
mod shared;
mod socket;
mod span;
mod split;
mod stats;
mod syntax;
mod tls;
mod topic;
mod tracking;
mod users;
mod window;
mod wire;
mod words;

pub(crate) use backend::{Backend, BackupSnapshot, Peer, Registers, Stored, TooOld, Unready};
#[doc(hidden)]
pub use backend::{Failure, ReadSnapshot, Run};
pub(crate) use commands::objection_word;
pub(crate) use events::Events;
pub use executor::Executor as Chains;
pub(crate) use executor::Executor;
pub use guard::Authenticator;
pub use manual::commands_md;
pub(crate) use metadata::{SharedMetadata, WITHOUT_VOTERS};
pub(crate) use metrics::ServerMetrics;
pub use password::PasswordHash;
pub(crate) use peers::calls::Network;
pub use server::Server;
pub use shared::{Limits, ServerOptions};
pub(crate) use span::shared_rows::keep_shared_rows_equal;
pub(crate) use stats::{Histogram, Latencies};
pub use tls::{Tls, TlsFiles};
pub use users::{Permission, User};
pub(crate) use window::{LARGE, Share, Window};

// Aliases for compatibility with earlier releases.
pub use self::{
    Authenticator as Guard, ClientAddresses as Doors, MembershipRequest as Order,
    Permission as May, ServerOptions as Terms,
};

use crate::address::Address;
use chainring_model::chain::Reads;
use chainring_model::kv::{self, Key, Op, Outcome};
use std::collections::BTreeSet;
use std::future::Future;
use std::net::SocketAddr;
use std::time::Duration;

/// The default deadline of an operation. Client libraries commonly wait for 3 s or 5 s, and some
/// then send the command again.
pub(crate) const DEADLINE: Duration = Duration::from_millis(2500);

/// The cluster behind a [`Server`].
///
/// Dropping a future returned by this trait discards the result, but the operation may still take
/// effect.
pub trait Service: Clone + Send + Sync + 'static {
    /// The longest key accepted, in bytes. Longer ones are refused before anything is sent.
    const LONGEST_KEY: usize = kv::MAX_KEY_BYTES;

    /// Carries out one operation; `reads` says which replica may answer it, if it is a read.
    ///
    /// Once sent, the operation completes by its deadline. On a timeout, a write that may have
    /// taken effect returns [`Outcome::Unknown`]. A read, or a write that can never take effect, is
    /// refused as [`Unavailable`](chainring_model::kv::Refusal::Unavailable).
    fn call(&self, key: Key, op: Op, reads: Reads) -> impl Future<Output = Outcome> + Send;

    /// Returns a handle to the chains or the ring, if the service executes batches of commands. All
    /// commands on keys then use that handle; otherwise they use [`call`](Self::call),
    /// [`scan`](Self::scan) and [`size`](Self::size). A server calls this once.
    fn chains(&self) -> Option<Chains> {
        None
    }

    /// Returns how long an operation may take once it was sent.
    fn deadline(&self) -> Duration {
        DEADLINE
    }

    /// Estimates the bytes stored under a key, if known and more than a few KiB; otherwise returns
    /// 0. The server starts only a few operations on large values at a time.
    fn size_hint(&self, key: &Key) -> usize {
        let _ = key;
        0
    }

    /// Returns whether this node has been unable to reach a majority of its cluster for several
    /// seconds.
    ///
    /// When the node becomes cut off from the majority, the server closes all connections but those
    /// with `read-policy eventual`. While it is cut off, `SENTINEL`, `CLUSTER`, `ROLE`, `INFO` and
    /// `PING` direct clients to other nodes. New connections are served, and closed after their
    /// first failed operation.
    fn is_cut_off(&self) -> bool {
        false
    }

    /// Returns the reason why data cannot be added under `key` now, or `None` if it can. The text
    /// completes the error `OOM command not allowed while …`. Reads and deletes continue.
    fn full(&self, key: &Key) -> Option<String> {
        let _ = key;
        None
    }

    /// Lists up to `limit` keys after `from`, in an order that is fixed within each partition of
    /// the keyspace. Returns `None` if no replica could answer in time.
    ///
    /// A key that exists throughout the call is returned, unless the page ends before that key. A
    /// scan therefore reflects every write acknowledged before it started. The next page's position
    /// is after this page's, or in a later partition. An empty page is not necessarily the last.
    fn scan(&self, from: Position, limit: usize) -> impl Future<Output = Option<ScanPage>> + Send;

    /// Counts the keys. A key that exists throughout the call is counted, and a key that is absent
    /// throughout is not. Returns `None` if no replica could answer in time.
    fn size(&self) -> impl Future<Output = Option<u64>> + Send;

    /// Returns the service's own `INFO` sections, each with its name and fields.
    fn info(&self) -> Vec<(String, Lines)>;

    /// Returns the nodes' client addresses, for `SENTINEL` and `CLUSTER`. The default has none.
    fn doors(&self) -> ClientAddresses {
        ClientAddresses::default()
    }

    /// Returns the address to advertise to clients for `node` (`None` means this node), if it
    /// overrides the address from [`doors`](Self::doors). The address may contain a host name.
    fn announced(&self, node: Option<u32>) -> Option<Address> {
        let _ = node;
        None
    }

    /// Returns the ids of other nodes known to have failed or not to be members. `CLUSTER` omits
    /// them.
    fn gone(&self) -> BTreeSet<u32> {
        BTreeSet::new()
    }

    /// Returns the JSON reply to `CHAINRING STATUS`, or `None` if the service is not a node.
    fn status(&self) -> Option<String> {
        None
    }

    /// Submits an operator's request, such as `CHAINRING LEAVE`, without waiting for its effect.
    ///
    /// # Errors
    /// When the request is refused, with the reason for the operator.
    fn order(&self, order: MembershipRequest) -> Result<(), String> {
        let _ = order;
        Err("this server is not attached to a cluster node".to_string())
    }

    /// Asks the coordinators of the view with the given epoch to make the given actors the new set
    /// of coordinators.
    ///
    /// # Errors
    /// When the change is refused, with the reason for the operator.
    fn change_coordinators(&self, _epoch: u64, _actors: &[u32]) -> Result<(), String> {
        Err("this server is not attached to a cluster node".to_string())
    }

    /// Makes the given actors the coordinators, without consensus among the coordinators of the
    /// given epoch.
    ///
    /// # Errors
    /// When the change is refused, with the reason for the operator.
    fn impose_coordinators(&self, _epoch: u64, _actors: &[u32]) -> Result<(), String> {
        Err("this server is not attached to a cluster node".to_string())
    }
}

/// The lines of a section of `INFO`: names and values.
pub type Lines = Vec<(String, String)>;

/// An operator's request to change the membership.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum MembershipRequest {
    /// Makes the node join (`true`) or leave (`false`).
    Belong(bool),
    /// Force-removes the failed replicas with the given ids from the view with the given epoch. On
    /// a ring, an empty list means all failed replicas.
    Reform(u64, Vec<u32>),
    /// Re-bootstraps a chain from this node's data, after the chain's only member in the given
    /// epoch was lost.
    BeginAnew(u64),
}

/// The addresses at which a cluster's nodes serve clients.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct ClientAddresses {
    /// This node's address in the cluster file.
    pub own: Option<SocketAddr>,
    /// The id and address of each other node.
    pub others: Vec<(u32, SocketAddr)>,
}

/// A position in a key scan: a partition of the keyspace, and the last key returned from it.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Position {
    /// The zero-based index of the keyspace partition. A cluster has one partition per chain.
    pub part: usize,
    /// The key after which the scan resumes, or `None` to begin at the start of the partition.
    pub after: Option<Key>,
}

/// A page of keys.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct ScanPage {
    /// The keys, in order.
    pub keys: Vec<Key>,
    /// Where the next page starts, or `None` on the last page.
    pub next: Option<Position>,
}
