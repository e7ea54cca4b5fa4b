//! What a node reports of itself whatever protocol it runs: the field `health` of the reply to
//! `CHAINRING STATUS`.

use super::measured::MeasuredLink;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::net::SocketAddr;

/// What a node reports beside the state of its actors.
///
/// Every field has a default, which is what a node of an earlier version reports.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(default)]
#[non_exhaustive]
pub struct NodeHealth {
    /// What is wrong at this node, so that the cluster is not healthy. Each is a sentence that
    /// follows "node 3: ", and says what to do.
    pub problems: Vec<String>,
    /// What an operator should know, though the cluster is healthy. Sentences of the same form.
    pub warnings: Vec<String>,
    /// The version of its datagrams: nodes hear each other only if it is the same.
    pub wire_version: Option<u32>,
    /// The version of the format of its stores.
    pub store_version: Option<u32>,
    /// The feature level that it uses.
    pub feature_level: Option<u32>,
    /// The highest feature level that its release supports.
    pub supported_feature_level: Option<u32>,
    /// The fingerprint of the users that it lets in; empty if its cluster file has none.
    pub users: Option<String>,
    /// Where it serves its live page, metrics and health probes, unless that port is off.
    pub http: Option<SocketAddr>,
    /// Whether it was told to leave its chain.
    pub is_leaving: bool,
    /// Whether it is working on a long command, or has just been.
    pub is_busy: bool,
    /// The replicas and coordinators of the nodes that it has heard in about the last two seconds,
    /// and its own. Empty if links are not encrypted.
    pub heard_actors: BTreeSet<u32>,
    /// Its links to the nodes that answer, in the order of their numbers.
    pub links: Vec<MeasuredLink>,
    /// The size of its replica's store on the disk, in bytes.
    pub store_bytes: Option<u64>,
    /// The median of its recent syncs in microseconds, unless there were hardly any.
    pub sync_median_us: Option<u64>,
    /// The members of its chain whose disk or links are far worse than the others'.
    pub slow_members: BTreeSet<u32>,
    /// The progress of a move of keys, if it is the head of their chain.
    pub moving: Option<String>,
    /// The commands of operators that the cluster is carrying out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub operations: Vec<String>,
    /// Its zone, if it has one.
    pub zone: Option<String>,
    /// The other nodes that it knows to have been told to leave, or to have been force-removed from
    /// a ring.
    pub taken_out: BTreeSet<u32>,
    /// The chains that may have keys, as far as it knows. Empty on a ring.
    pub chains_with_keys: BTreeSet<u32>,
    /// The chains that must answer before the node uses one that was recovered.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub awaited_chains: BTreeSet<u32>,
}
