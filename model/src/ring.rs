//! A quorum ring in which every key is a register that changes by consensus.
//!
//! Keys are placed by consistent hashing, as in DeCandia et al., "Dynamo: Amazon's Highly Available
//! Key-value Store" (SOSP '07): each on the N successive nodes of a ring ([`place`]), read and
//! written at majorities of them. Dynamo merges conflicting writes afterwards, or leaves that to
//! its clients. Here consensus orders them: each key is a *register* in the sense of Rystsov,
//! "CASPaxos: Replicated State Machines without logs" (arXiv 1802.07000), one instance of Paxos
//! whose value changes from ballot to ballot. There is no log and no leader. The *proposer* of an
//! operation is the gateway that received it, and the nodes are the *acceptors*.
//!
//! [`Actor`] is what nodes and models run. [`RingActor`] adapts it to the types of earlier
//! releases.
//!
//! # Messages
//!
//! | message | from → to | purpose | source |
//! |---|---|---|---|
//! | [`Opened`](Message::Opened) | gateway → client | a gateway has started; requests that were in flight have an unknown outcome | |
//! | [`Invoke`](Message::Invoke) / [`Return`](Message::Return) | client ↔ gateway | one operation and its outcome | |
//! | [`Read`](Message::Read) / [`Vote`](Message::Vote) | gateway ↔ node | what a register has accepted, and whether that is a vote | |
//! | [`Prepare`](Message::Prepare) / [`Promise`](Message::Promise) | gateway ↔ node | no lower ballot from now on; what was accepted last | 1802.07000 §2.2 |
//! | [`Accept`](Message::Accept) / [`Accepted`](Message::Accepted) | gateway ↔ node | the register's next content; with a *rider*, the promise of the next ballot | 1802.07000 §2.2 |
//! | [`Refuse`](Message::Refuse) | node → gateway | a higher ballot was promised | 1802.07000 §2.2 |
//! | [`Outbid`](Message::Outbid) | node → gateway | another gateway has superseded its piggybacked prepare; only a hint | |
//! | [`Sweep`](Message::Sweep) / [`Held`](Message::Held) | node ↔ node | a tombstone, on its way to being purged | |
//! | [`Fetch`](Message::Fetch) / [`Rows`](Message::Rows) | newcomer ↔ old replica | registers of a span of the ring | |
//! | [`Compare`](Message::Compare) / [`Compared`](Message::Compared) | node ↔ node | whether both have the same registers in a slice of the ring | |
//! | [`Want`](Message::Want) / [`Copies`](Message::Copies) | node ↔ node | registers that one of two replicas has missed | |
//! | [`Behind`](Message::Behind) | gateway → node | a read shows that the node has missed a write | |
//! | [`Rewrite`](Message::Rewrite) | node → client | a key has to be written again | |
//! | [`InvokeReads`](Message::InvokeReads) / [`ReturnReads`](Message::ReturnReads) | client ↔ gateway | a group of reads, and their outcomes | |
//! | [`ReadKeys`](Message::ReadKeys) / [`Votes`](Message::Votes) | gateway ↔ node | a `Read` and its `Vote`, for each key of a group | |
//! | [`InvokeKeys`](Message::InvokeKeys) | client → gateway | an `Invoke` for each key of a group | |
//! | [`PrepareKeys`](Message::PrepareKeys) / [`PromiseKeys`](Message::PromiseKeys) | gateway ↔ node | a `Prepare` and its `Promise`, for each key | |
//! | [`AcceptKeys`](Message::AcceptKeys) / [`AcceptedKeys`](Message::AcceptedKeys) | gateway ↔ node | an `Accept` and its `Accepted`, for each key | |
//! | [`Synced`](Message::Synced) | node → itself | its disk has all earlier saves | |
//! | [`Level`](Message::Level) | process → its node and gateway | the feature level that it has stored | |
//! | [`Stopping`](Message::Stopping), [`CompareNow`](Message::CompareNow), [`Wake`](Message::Wake) | process → its node | save all promises; compare at once; take a step | |
//! | [`Scan`](Message::Scan) / [`Scanned`](Message::Scanned) | client ↔ node | a page of the node's keys; not linearizable | |
//! | [`Belong`](Message::Belong) | operator → node | join or leave the ring | |
//! | [`Members`](Message::Members) | member ↔ member | failure detection: see the table of [`membership`] | |
//! | [`Views`](Message::Views) | node, gateway ↔ coordinator, and each other | views, and reports of finished fetches, joins and leaves: see [`coordinator`]; nodes and gateways answer [`Ask`](crate::coordinator::Msg::Ask), too | |
//!
//! Messages may be lost, duplicated and reordered. Every message between gateways and nodes carries
//! its sender's epoch (a ballot begins with it), and is served in that same epoch only.
//!
//! # One write
//!
//! 1. The gateway takes a ballot that it has never used, and sends `Prepare` to the key's replicas.
//! 2. Each replica that has promised no higher ballot promises this one, and reports what it has
//!    accepted. The promise outlasts a crash: it is saved, or see `node/memory.rs`.
//! 3. With promises of a *quorum* the gateway takes the content with the highest accepted ballot,
//!    applies the operation, and sends the next content with `Accept`.
//! 4. Each replica that has promised no higher ballot accepts the content, durably. With a quorum
//!    of `Accepted` the content is *chosen*, and the gateway replies.
//! 5. If a replica refuses, the gateway retries with a higher ballot: immediately if its ballot
//!    counter was merely behind, or after a random backoff if another gateway is competing for the
//!    key.
//!
//! Why is only one content ever built upon? Two quorums share a node. Say that a content was chosen
//! with ballot b. The node that its quorum shares with the quorum of a higher ballot had accepted b
//! before it promised the higher one, or it would have refused b. So every higher `Prepare` sees
//! the content. Each chosen content is made from the one chosen before it, and the chosen contents
//! of a key form one *lineage*.
//!
//! # The next write
//!
//! An `Accept` may name a *rider*, a piggybacked `Prepare`: a further ballot of its gateway, which
//! a replica promises as it accepts. A quorum of `Accepted` is then steps 1 and 2 of the gateway's
//! next write of the key, and that write takes one round. See `gateway/rider.rs` for its rules, and
//! for when it pays off.
//!
//! # One read
//!
//! The gateway asks all replicas. If a quorum *votes* for the same ballot, its content was chosen,
//! and it was the newest when the read began: a newer chosen content would show in one of the
//! answers. So one round is enough. If no ballot has a quorum, a write is half done, or its gateway
//! has crashed. A later proposer may build on that write or not, so a read that returned it, or the
//! content before it, would guess. So the read *completes* the write first: it prepares, and has
//! the content that it finds accepted, unchanged, by a quorum.
//!
//! The reads of different keys can share their messages, and so can writes: see `ring/group.rs`.
//!
//! # At most once
//!
//! An attempt that was refused may have taken effect all the same: one node accepted, and another
//! proposer built on that. So the content carries `recent`, the last K operations with their
//! outcomes, and a `version`, the number of operations in its lineage. An attempt that finds its
//! operation in `recent` knows that it has happened, and with which outcome. If the operation is
//! not there, the version decides. An attempt that saw version v can take effect as number v + 1,
//! or not at all. So if the version is at most K beyond the *smallest* that any attempt of the
//! operation has seen, the operation would still be in `recent`: it has not happened. Otherwise its
//! outcome is *unknown*, unless it was never proposed.
//!
//! If a quorum of promises votes for one ballot, its content is *chosen*, and the lineage up to
//! there is settled:
//!
//! - If the content does not include the operation, no attempt that saw an older version can take
//!   effect any more. So this version becomes the smallest seen, and only other gateways' writes
//!   between two attempts count against K, not all writes since the first attempt.
//! - If the content includes the operation, the gateway replies immediately.
//! - If the content causes the operation to be refused, and the operation was never proposed, the
//!   gateway replies immediately. (If it was proposed, that proposal may still be built upon. And a
//!   tombstone is accepted again first, because it cannot be purged while a higher ballot is
//!   promised.)
//!
//! If the content is not known to be chosen, the client is told only after a quorum has accepted
//! the register unchanged. Until then the content may be a half-done write that no proposer will
//! ever see again.
//!
//! # Batches
//!
//! A client's commands travel as a batch on one key, which the gateway executes with a [`Machine`]:
//! see `gateway/batches.rs`. A value may then have a deadline. No acceptor looks at a clock: a key
//! is gone when a batch has deleted it.
//!
//! # Deletes
//!
//! A deleted key leaves a *tombstone*, a content without value, because a replica that missed the
//! delete would otherwise bring the old value back. The nodes sweep: each sends its tombstones to
//! the key's other replicas, which take them as copies if they have nothing newer. A node purges a
//! tombstone when all replicas of a stable view hold it, none of them as a copy whose ballot is
//! below that replica's promise, and the node has itself promised no higher ballot.
//!
//! A missing register is not blank: it reads as having promised the node's *ballot floor*, at its
//! *version floor*. A purge raises the ballot floor to the tombstone's ballot, so that no late
//! duplicate of an older write is accepted, and the version floor to K beyond the tombstone's
//! version, so that a late retry of an operation that was in its `recent` comes out as unknown
//! rather than being applied again. (A gateway whose attempts all came after the purge sees the
//! floor as its base, and is not affected.) The replicas' floors differ: see `gateway/absent.rs`.
//!
//! # Repairs
//!
//! A write completes once a quorum has accepted it. A replica that missed it would lack it until
//! the next write. So the replicas of a stable view compare what they hold, round after round, and
//! each copies what it lacks: see `node/repair.rs`. A read whose votes show that a replica is
//! behind tells it so. A repaired register, like a fetched register, does not count as a vote. A
//! register that cannot be copied or purged is written again: see `node/rewrite.rs`.
//!
//! # Views
//!
//! See [`view`] for the allowed view transitions, and for how coordinators choose among them. A
//! lost announcement repairs itself: nodes and gateways ask the coordinators from time to time; an
//! actor that gets a message of an older epoch answers with its view, and one that gets a message
//! of a newer epoch asks for the newer view. In a joint view every quorum is a majority of the
//! key's old replica set and one of its new set. A node that joins a set *fetches, then votes*: it
//! discards what it held there before, asks the old replicas in the new epoch, takes per key the
//! content with the highest ballot from a majority of them, and only then answers gateways. An old
//! replica that answers has left the previous epoch, so nothing can be chosen there that the
//! newcomer does not hear of. **A copy is not a vote**: a fetched content was accepted by another
//! node, not by the newcomer. If copies counted as votes, two readers could find two quorums for
//! two contents of which neither was chosen. A copy counts only if every answer of that majority
//! voted for the same ballot, because then the content was chosen.
//!
//! If the old and new replica sets differ in size, an old replica may have to fetch too. It then
//! counts as one of its own sources and keeps its data: it is an acceptor of the old set, so
//! discarding the data would retract a vote.
//!
//! [`coordinator`]: crate::coordinator
//! [`membership`]: crate::membership

mod actor;
pub(crate) mod bounds;
#[doc(hidden)]
pub mod encoding;
pub(crate) mod gateway;
#[doc(hidden)]
pub mod group;
pub(crate) mod limits;
pub mod listing;
mod machine;
mod message;
pub mod msg;
mod node;
pub(crate) mod obsolete;
mod oracle;
mod packing;
pub mod place;
mod register;
mod rows;
mod script;
pub(crate) mod singles;
mod timeouts;
pub mod view;
pub(crate) mod wire;

#[doc(hidden)]
pub use crate::compat::ring::promises;
pub use crate::compat::ring::{GatewayState, Msg, NodeState, RingActor, RingState};
#[doc(hidden)]
pub use crate::compat::rules::memory::Rule as MemoryRule;
pub use crate::nested::Nested;
pub use actor::{Actor, ActorState};
pub use gateway::{
    Gateway, Pending, Phase, PiggybackedPrepare, ProposerState, ReadGroup, RequestSlot,
};
pub use machine::{Executed, Machine};
pub use message::Message;
pub use msg::{Copied, Digest, Listed, Slice};
#[doc(hidden)]
pub use node::memory::Memory;
pub use node::{AcceptorState, Node, RepairCursor, SPANS};
pub use oracle::{Oracle, OracleState};
pub use place::{Ring, Span};
pub use register::{Ballot, Content, Floors, RECENT, Register};
pub use rows::{Key, MAX_KEY_BYTES, Row, Transfer};
pub use script::{Lists, Script, ScriptState};
pub use timeouts::{Timeouts, Timer};
pub use view::{Report, View};

// Aliases for the names used by earlier releases.
pub use self::{PiggybackedPrepare as Kept, RepairCursor as Walk, RequestSlot as Lane};
