//! The RESP front door: any Redis client can talk to a node.
//!
//! A [`Server`] listens on a TCP port, speaks RESP2 and RESP3, and hands commands to a [`Service`],
//! which is the cluster. What a command *means* is not decided here. There are two ways:
//!
//! - **Batches**, in a node, whose service has [`Chains`]. A command travels as its words, and the
//!   replicas execute it by [`chainring_commands`]. Each command, transaction and script is atomic.
//!   The commands of a connection take effect in the order in which they were sent, across all keys
//!   of a chain, or for each key of a ring. `MGET`, `MSET`, `DEL` and `EXISTS` are split by keys if
//!   they span chains or keys of a ring, or are too large for one batch.
//! - **Operations**, for a service of your own. `GET`, `SET`, `DEL`, `INCR` and a few more are
//!   translated into one [`Op`] for each key, and the [`Outcome`]s back into replies. Operations of
//!   one connection on the *same* key happen in order, and those on different keys side by side.
//!
//! Replies come in the order of the commands. `SCAN`, `KEYS` and `FLUSHALL` wait for every command
//! sent before them, and hold up those sent after.
//!
//! **Three kinds of answers.** An operation that was refused changed nothing, and the reply is what
//! Redis' would be, or one of the errors below. An operation whose deadline passed is neither done
//! nor refused, and no Redis reply says so; it gets an error with a code word of its own:
//!
//! | reply | meaning |
//! |---|---|
//! | `UNKNOWN the operation may or may not have happened: …` | a write whose deadline passed, or, on a ring, one behind which too many others came before it was known. It may also happen later. Read the key before trying again, or use `SET … IFEQ` |
//! | `UNKNOWN of N keys: …` | a write of several keys, of which some were carried out or may have been, and some were not: how many of which |
//! | `UNKNOWN in a pipeline: …` | as `TRYAGAIN`, where another command of the pipeline is a write that was carried out or may be: some libraries would send all of it again |
//! | `TRYAGAIN …` | nothing was changed: a read that no replica could answer in time, a write that waited behind operations that missed their deadline, or that a ring had not proposed by its deadline, or `SET … GET` that lost to other writers again and again |
//! | `OOM command not allowed while …` | nothing was changed: the command may add something, and there is a disk that is nearly full. Reads and deletes go on |
//! | `ERR value of N bytes is longer than …` | refused before it was sent anywhere; the connection goes on |
//! | `ERR Protocol error: …` | bytes that make no sense, or a command beyond [`Limits::command_bytes`]; the connection ends |
//!
//! For a command on several keys the error counts them: carried out, not carried out, unknown
//! (`MSET`, `DEL`), or how many could not be read (`MGET`, `EXISTS`). When one key could not be
//! read, no further one is asked for.
//!
//! **What is refused takes with it what depends on it.** Without batches, `MULTI` is
//! refused, and so is every command up to `EXEC` or `DISCARD`. `CLIENT REPLY` is carried out, since
//! without it replies would be taken for those of other commands.
//!
//! **The value before**, without batches. There is no operation that writes and returns what was
//! there, so `SET … GET` and `GETSET` are put together of several, as an
//! [`Exchange`](chainring_model::front::Exchange) says, and are one linearizable operation all the
//! same. An exchange that loses to other writers again and again is given up after
//! [`Limits::exchange_tries`] or [`Limits::exchange_time`]; it has changed nothing and says
//! `TRYAGAIN`. If it is unknown whether it has written, the command is unknown. There is no
//! `GETDEL`: a delete that depends on the value would need an operation that the specification does
//! not have.
//!
//! **Which replica answers reads** a connection chooses for itself: `CONFIG SET read-policy tail`
//! (strong reads at the tail), `any` (at the nearest member, through the tail while the key is
//! being written: as strong, and the default), or `eventual` (at the nearest member, from what it
//! has committed: **not linearizable**, and a read may see less than the one before it). Writes,
//! and the reads inside `SET … GET`, are not concerned.
//!
//! **Bounds.** Every byte from a socket is hostile. A connection has a bounded number of operations
//! in flight, of commands waiting, of bytes of replies waiting; when one bound is reached it is not
//! read any more until there is room, and TCP tells the client. A client that takes no replies may
//! be one that sends everything first: it is read up to [`Limits::waiting_bytes`], and beyond that
//! closed with an error. What all connections hold together is bounded by [`Limits::memory_bytes`]:
//! those that hold the most are closed. A command that was begun has to go on within
//! [`Limits::unfinished_time`]. Patterns are bounded and compiled once; long work is done in slices
//! of 2 ms, and ends when its reply will not fit or its client has gone. Connections themselves are
//! bounded, and clients that are no users yet take no place that another one needs. Requests from
//! web pages (`POST`, `Host:`) end the connection, as in Redis.
//!
//! **Users.** A [`Guard`] knows them. Without any, every program that can connect may do
//! everything; with them, what a command needs stands in its row of the table. [`Tls`] stands
//! between a connection and its socket.

mod budget;
mod chains;
mod client;
mod command;
mod commands;
mod compat;
mod connection;
mod cursor;
mod guard;
mod item;
mod keyspace;
mod left_out;
mod manual;
mod memo;
mod monitor;
mod password;
mod ring;
mod server;
mod service;
mod settings;
mod shared;
mod socket;
mod split;
mod stats;
mod syntax;
mod tls;
mod users;
mod window;
mod wire;
mod words;

pub use chains::Chains;
pub(crate) use chains::{Backend, Events, Frozen};
#[doc(hidden)]
pub use chains::{Failure, Run};
pub use guard::Guard;
pub use manual::commands_md;
pub(crate) use monitor::Monitor;
pub use password::PasswordHash;
pub(crate) use ring::{Registers, Stored};
pub use server::Server;
pub use shared::{Limits, Terms};
pub(crate) use stats::{Histogram, Latencies};
pub use tls::{Tls, TlsFiles};
pub use users::{May, User};
pub(crate) use window::{LARGE, Share, Window};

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
/// Dropping a future abandons its outcome. The operation may still take effect.
pub trait Service: Clone + Send + Sync + 'static {
    /// The longest key accepted, in bytes. Longer ones are refused before anything is sent.
    const LONGEST_KEY: usize = kv::MAX_KEY_BYTES;

    /// Carries out one operation; `reads` says which replica may answer it, if it is a read.
    ///
    /// Ends by the operation's deadline at the latest, once it was sent: then a write that may have
    /// happened is [`Outcome::Unknown`], and a read, or a write that never can, is refused as
    /// [`Unavailable`](chainring_model::kv::Refusal::Unavailable).
    fn call(&self, key: Key, op: Op, reads: Reads) -> impl Future<Output = Outcome> + Send;

    /// Returns the chains or the ring, if they execute batches. All commands on keys then go there;
    /// otherwise they use [`call`](Self::call), [`scan`](Self::scan) and [`size`](Self::size). A
    /// server calls this once.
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

    /// Returns whether this node has reached no majority of its cluster for some seconds.
    ///
    /// When that begins, the server closes all connections but those with `read-policy eventual`.
    /// While it lasts, `SENTINEL`, `CLUSTER`, `ROLE`, `INFO` and `PING` send clients elsewhere. New
    /// connections are served, and closed after their first failed operation.
    fn is_cut_off(&self) -> bool {
        false
    }

    /// Returns why no data may be added under `key` now, if so. The text completes the error
    /// `OOM command not allowed while …`. Reads and deletes continue.
    fn full(&self, key: &Key) -> Option<String> {
        let _ = key;
        None
    }

    /// Lists up to `limit` keys after `from`, in an order that is fixed within each part. Returns
    /// `None` if no replica could answer in time.
    ///
    /// A key that exists throughout the call is on the page, unless the page ends before it. So a
    /// listing shows every write that was acknowledged before it. The next page's position is after
    /// this page's, or in a later part. An empty page may have a successor.
    fn scan(&self, from: Position, limit: usize) -> impl Future<Output = Option<ScanPage>> + Send;

    /// Counts the keys, including each that exists throughout the call and none that is absent
    /// throughout. Returns `None` if no replica could answer in time.
    fn size(&self) -> impl Future<Output = Option<u64>> + Send;

    /// Returns the service's own `INFO` sections, each with its name and fields.
    fn info(&self) -> Vec<(String, Lines)>;

    /// Returns the nodes' client addresses, for `SENTINEL` and `CLUSTER`. The default has none.
    fn doors(&self) -> Doors {
        Doors::default()
    }

    /// Returns the address to advertise for another node, or for this one (`None`), instead of the
    /// one in [`doors`](Self::doors). It may have a host name.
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
    fn order(&self, order: Order) -> Result<(), String> {
        let _ = order;
        Err("this server is not attached to a cluster node".to_string())
    }

    /// Asks the coordinators of the view of this epoch to change their set to these actors.
    ///
    /// # Errors
    /// When the change is refused, with the reason for the operator.
    fn change_coordinators(&self, _epoch: u64, _actors: &[u32]) -> Result<(), String> {
        Err("this server is not attached to a cluster node".to_string())
    }

    /// Makes these actors the coordinators, without the consent of those in this epoch's view.
    ///
    /// # Errors
    /// When the change is refused, with the reason for the operator.
    fn impose_coordinators(&self, _epoch: u64, _actors: &[u32]) -> Result<(), String> {
        Err("this server is not attached to a cluster node".to_string())
    }
}

/// The lines of a section of `INFO`: names and values.
pub type Lines = Vec<(String, String)>;

/// An operator's request to change the membership. Also named [`MembershipRequest`].
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Order {
    /// Makes the node join (`true`) or leave (`false`).
    Belong(bool),
    /// Force-removes failed nodes from the view of this epoch: the replicas with these ids, or on a
    /// ring all failed ones if none is named.
    Reform(u64, Vec<u32>),
    /// Re-bootstraps a chain from this node's data, after the loss of its only member in this
    /// epoch.
    BeginAnew(u64),
}

/// The addresses at which a cluster's nodes serve clients. Also named [`ClientAddresses`].
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Doors {
    /// This node's address in the cluster file.
    pub own: Option<SocketAddr>,
    /// The id and address of each other node.
    pub others: Vec<(u32, SocketAddr)>,
}

/// A position in a listing of keys: a part of the keyspace, and the last key listed in it.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Position {
    /// The zero-based index of the part. A cluster has one part per chain.
    pub part: usize,
    /// The listing continues after this key, or at the start of the part if `None`.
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
