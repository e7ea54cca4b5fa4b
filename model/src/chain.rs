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
//! Handlers, diagrams and scripted model runs use the message names below. Each links to the
//! variant of [`Msg`] that carries it; `chain/encoding.rs` translates between the two.
//!
//! | message | from → to | purpose | source |
//! |---|---|---|---|
//! | [`Opened`](Msg::Opened) | gateway → client | a gateway has started; requests that were in flight have an unknown outcome | |
//! | [`Invoke`](Msg::Invoke) / [`Return`](Msg::Return) | client ↔ gateway | a request and its outcome | |
//! | [`WriteBatch`, `ReadBatch`, `Request`](Msg::Request) | gateway → head (writes), any replica (reads); replica → tail (dirty reads) | a batch, or one operation | OSDI '04 §3, ATC '09 §2.3 |
//! | [`Reply`](Msg::Reply) | tail (writes), any replica (reads), head (duplicates) → gateway | its outcome | OSDI '04 §3 |
//! | [`Redirect`](Msg::Redirect) | replica → gateway | the sender's view, where the request should have gone | |
//! | [`Update`](Msg::Update) | predecessor → successor | the entry at an index of the log | OSDI '04 §3 |
//! | [`Synced`](Msg::Durable) | replica → itself | its disk has the log up to an index | |
//! | [`Durable`](Msg::Durable) | predecessor → successor; head → replica in doubt | all disks before the receiver have it | |
//! | [`Missing`](Msg::Missing) | successor → predecessor | asks for the entries from an index on | |
//! | [`Ack`](Msg::Ack) | successor → predecessor | everything up to an index is committed | OSDI '04 §3.3 |
//! | [`CommitNotice`](Msg::Update) | replica → its node | a batch is committed | |
//! | [`CommitQuery`](Msg::Unsure) | replica → head; member → members | asks how far the receiver has committed, after a restart or an install | |
//! | [`Committed`](Msg::Durable) | member → head | how far it has committed, and in which term | |
//! | [`DataDiverged`](Msg::Resumed) | auditor → its replica | its data differs from that of a majority | |
//! | [`Join`, `Leave`, `Rebootstrap`](Msg::Views) | operator → replica | be in the chain; leave it; start it again from this data | |
//! | [`Scan`](Msg::Scan) / [`Scanned`](Msg::Scanned) | client ↔ replica | a consistent page of keys | ATC '09 §2.3, for a range of keys |
//! | [`ScanFor`](Msg::ScanFor) | replica → tail | forwards a scan whose range has a dirty key | |
//! | [`Fetch`](Msg::Fetch) / [`Rows`](Msg::Rows) | learner ↔ tail | the tail's rows, page by page | OSDI '04 §3.3, "extending a chain" |
//! | [`Caught`](Msg::Caught) / [`Changes`](Msg::Changes) | learner ↔ tail | what the tail has committed meanwhile | |
//! | [`Resume`](Msg::Resume) / [`Resumed`](Msg::Resumed) | learner ↔ tail | whether a returning member can skip the full copy | |
//! | [`Views`](Msg::Views) | replica, gateway ↔ coordinator | views, heartbeats, leases and reports: see [`coordinator`] | OSDI '04 §3.1 |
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
//! `replica/updates.rs` has the rules behind this, and [`leaves_at_once`] lists the messages that
//! do not wait for a sync.
//!
//! [`OpId`]: crate::kv::OpId
//! [`coordinator`]: crate::coordinator

mod actor;
pub mod audit;
mod bounds;
#[doc(hidden)]
pub mod encoding;
mod gateway;
mod lease;
pub mod msg;
mod obsolete;
mod replica;
mod rows;
mod script;
#[doc(hidden)]
pub mod snapshot;
mod term;
mod timeouts;
mod view;
mod window;

pub use crate::nested::Nested;
pub use actor::{ChainActor, ChainState, is_barrier, leaves_at_once};
pub use gateway::{Gateway, GatewayState};
pub use lease::{Heartbeat, Lease};
pub use msg::{Entry, Msg, Reads};
pub use replica::{Cursor, Replica, ReplicaState, RetainedLog, SCAN_KEYS, Transfer};
pub use replica::{belong, retained_bytes};
pub use rows::{Key, Row};
pub use script::{Script, ScriptState};
pub use term::{Progress, Term};
pub use timeouts::{Timeouts, Timer};
pub use view::{Report, View};
pub use window::Window;

// Aliases for the names used by earlier releases.
pub use self::{Cursor as Place, RetainedLog as Held};
