//! Chain replication.
//!
//! van Renesse & Schneider, "Chain Replication for Supporting High Throughput and Availability"
//! (OSDI '04), with reads of clean keys at every replica as in Terrace & Freedman, "Object Storage
//! on CRAQ" (USENIX ATC '09). The replicas form a linear chain. Updates enter at the *head*, each
//! replica passes them to its *successor*, and an update is *committed* when every replica has it.
//! The *tail* is the first to know that. It replies to the client's gateway, and acknowledgements
//! travel back to the head.
//!
//! In the paper a failed replica never returns, so an update counts as stored as soon as it is
//! received. Here replicas restart with their disks, so an update counts only once it is synced. A
//! write should not wait for the disks to sync sequentially. So updates are forwarded before they
//! are synced, and confirmations of the syncs follow them.
//!
//! # Batches
//!
//! A node sends its clients' pending commands as one [`Batch`](crate::kv::Batch). The head executes
//! a *write batch* once, and logs its [`Effects`](crate::kv::Effects) as one entry. The other
//! replicas only apply them. Any member answers a *read batch* from its committed rows, unless an
//! uncommitted entry writes a row that the batch reads; in that case the tail answers. Single-key
//! operations take the same path, but nodes send only batches.
//!
//! # Messages
//!
//! Each is a variant of [`Message`]. Diagrams call a `Request` with a batch a `WriteBatch` or a
//! `ReadBatch`.
//!
//! | message | from → to | purpose | source |
//! |---|---|---|---|
//! | [`Opened`](Message::Opened) | gateway → client | a gateway has started; requests that were in flight have an unknown outcome | |
//! | [`Invoke`](Message::Invoke) / [`Return`](Message::Return) | client ↔ gateway | a request and its outcome | |
//! | [`Request`](Message::Request) | gateway → head (writes), any replica (reads); replica → tail (dirty reads) | a batch, or one operation | OSDI '04 §3, ATC '09 §2.3 |
//! | [`Reply`](Message::Reply) | tail (writes), any replica (reads), head (duplicates) → gateway | its outcome | OSDI '04 §3 |
//! | [`Redirect`](Message::Redirect) | replica → gateway | the sender's view, where the request should have gone | |
//! | [`Update`](Message::Update) | predecessor → successor | the entry at an index of the log | OSDI '04 §3 |
//! | [`Synced`](Message::Synced) | replica → itself | its disk has the log up to an index | |
//! | [`Durable`](Message::Durable) | predecessor → successor; head → replica in doubt | all disks before the receiver have it | |
//! | [`Missing`](Message::Missing) | successor → predecessor | asks for the entries from an index on | |
//! | [`Ack`](Message::Ack) | successor → predecessor | everything up to an index is committed | OSDI '04 §3.3 |
//! | [`CommitNotice`](Message::CommitNotice) | replica → its node | a batch is committed | |
//! | [`CommitQuery`](Message::CommitQuery) | replica → head; member → members | asks how far the receiver has committed, after a restart or an install | |
//! | [`Committed`](Message::Committed) | member → head | how far it has committed, and in which term | |
//! | [`DataDiverged`](Message::DataDiverged) | auditor → its replica | its data differs from that of a majority | |
//! | [`Join`](Message::Join), [`Leave`](Message::Leave), [`Rebootstrap`](Message::Rebootstrap) | operator → replica | be in the chain; leave it; start it again from this data | |
//! | [`Level`](Message::Level) | node → its actors | the feature level in use | |
//! | [`Ping`](Message::Ping) / [`Pong`](Message::Pong) | gateway, coordinator ↔ replica | whether a link is cut | SWIM, DSN '02 §3.1 |
//! | [`Relay`](Message::Relay) | gateway → member; member → predecessor | a write that cannot go straight to the head | |
//! | [`DiskProbe`](Message::DiskProbe) | removed replica → itself | how long a sync takes | |
//! | [`JoinIfNeeded`](Message::JoinIfNeeded) | removed replica → coordinator | it asks to join only a chain that lacks copies | |
//! | [`Scan`](Message::Scan) / [`Scanned`](Message::Scanned) | client ↔ replica | a consistent page of keys | ATC '09 §2.3, for a range of keys |
//! | [`ScanFor`](Message::ScanFor) | replica → tail | forwards a scan whose range has a dirty key | |
//! | [`Fetch`](Message::Fetch) / [`Rows`](Message::Rows) | learner ↔ tail | the tail's rows, page by page | OSDI '04 §3.3, "extending a chain" |
//! | [`ReadAhead`](Message::ReadAhead) | tail → itself | the next page, before the learner asks | |
//! | [`Caught`](Message::Caught) / [`Changes`](Message::Changes) | learner ↔ tail | what the tail has committed meanwhile | |
//! | [`Resume`](Message::Resume) / [`Resumed`](Message::Resumed) | learner ↔ tail | whether a returning member can skip the full copy | |
//! | [`Views`](Message::Views) | replica, gateway ↔ coordinator | views, heartbeats, leases and reports: see [`coordinator`] | OSDI '04 §3.1 |
//!
//! Messages may be lost, duplicated and reordered. Only a replica's messages to itself are
//! reliable, until it crashes. `Update` and `Durable` carry the head's [`Term`], while `Missing`,
//! `Ack` and `CommitQuery` carry the epoch of their sender's view. A replica accepts these messages
//! only in that same epoch. The messages between a learner and its tail carry the epoch that named
//! the learner. Requests, replies and key scans carry no epoch: a replica answers according to its
//! current view.
//!
//! # One write
//!
//! 1. A client invokes the write; the gateway identifies it by an [`OpId`], and sends a
//!    `WriteBatch` to the head.
//! 2. The head executes it, appends the effects to its log, sends an `Update` to its successor,
//!    *and then* waits for its disk (`Synced`).
//! 3. Each replica does the same, at the same index, until the tail has it. All disks sync in
//!    parallel.
//! 4. When the head's disk has the entry, the head notifies its successor (`Durable`). Each replica
//!    passes that on when its own disk has the entry, too.
//! 5. Once the tail knows that all disks have the entry, including its own, the entry is committed.
//!    The tail applies it, sends the `Reply` to the gateway and an `Ack` to its predecessor.
//! 6. Each replica that gets the `Ack` applies the entry, trims its log, and acknowledges in turn.
//!
//! After step 4 nothing waits for a disk: a committed entry is in every log, so no crash loses it.
//! `replica/updates.rs` has the rules behind this, and [`Message::leaves_at_once`] lists the
//! messages that do not wait for a sync.
//!
//! [`OpId`]: crate::kv::OpId
//! [`coordinator`]: crate::coordinator

mod actor;
pub mod audit;
mod bounds;
#[doc(hidden)]
pub mod encoding;
pub mod gateway;
mod lease;
mod links;
mod message;
pub mod msg;
pub(crate) mod obsolete;
pub mod replica;
mod rows;
mod script;
#[doc(hidden)]
pub mod snapshot;
pub(crate) mod stores;
mod term;
mod timeouts;
mod view;
mod window;
pub(crate) mod wire;

pub use crate::compat::chain::{ChainActor, ChainState, GatewayState, Msg, ReplicaState};
pub use crate::compat::chain::{belong, is_barrier, leaves_at_once};
pub use crate::nested::Nested;
pub use actor::{Actor, ActorState};
pub use gateway::Gateway;
pub use lease::{Heartbeat, Lease};
pub use links::Links;
pub use message::Message;
pub use msg::{Entry, Reads};
pub use replica::{Cursor, Replica, RetainedLog, SCAN_KEYS, Transfer, retained_bytes};
pub use rows::{Key, Row};
pub use script::{Script, ScriptState};
pub use term::{Progress, Term};
pub use timeouts::{Timeouts, Timer};
pub use view::{Report, View};
pub use window::Window;

// Aliases for the names used by earlier releases.
pub use self::{Cursor as Place, RetainedLog as Held};
