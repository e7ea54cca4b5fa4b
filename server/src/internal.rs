//! What only the `chainring` program needs. Any release may change or remove it.

pub use crate::config::cluster_file::ClusterFile;
pub use crate::config::user::user_table;
pub use crate::members::remote::{Unconfirmed, relay_members, tell_members};

use crate::local::processes::Processes;
use chainring_model::roster::Objection;
use std::process::ExitStatus;

/// Kills a node with SIGKILL. Returns its exit status if it had ended by itself.
pub fn end_node(processes: &mut Processes, id: u32) -> Result<Option<ExitStatus>, String> {
    processes.end(id)
}

/// Returns the HTTP port of a node whose cluster file names none.
pub fn default_http_port(node: u32) -> u16 {
    crate::config::Http::default_port(node)
}

/// What a node logs and reports when its data differs from another member's.
pub const DATA_DIFFERS: &str = crate::status::DATA_DIFFERS;

/// How a node's refusal of a list of nodes begins if the voters have not decided.
pub const NOT_AGREED: &str = crate::members::NOT_AGREED;

/// What a node's refusal says of a new node whose number is too low.
pub const TOO_LATE: &str = crate::members::TOO_LATE;

/// Returns a replica of a chain, which tells it from a later chain with its number.
pub fn replica_of_chain(cluster: &crate::config::Cluster, chain: u32) -> u32 {
    cluster.newest_replica(chain)
}

/// A node's refusal of an operation, if the command has to take the steps itself.
pub const WITHOUT_VOTERS: &str = crate::resp::WITHOUT_VOTERS;

/// Returns the reply of `CHAINRING OBJECTION` for an objection.
pub fn objection_word(objection: Objection) -> &'static str {
    crate::resp::objection_word(objection)
}
