//! The text of the files that have the actors' handlers, which the explorer shows.

macro_rules! files {
    ($($path:literal,)+) => { &[$((concat!("model/src/", $path), include_str!($path))),+] };
}

/// Each file's path in the repository, and its text.
pub static FILES: &[(&str, &str)] = files![
    "chain/gateway.rs",
    "chain/replica.rs",
    "chain/replica/batches.rs",
    "chain/replica/compat.rs",
    "chain/replica/disk.rs",
    "chain/replica/learn.rs",
    "chain/replica/leave.rs",
    "chain/replica/outage.rs",
    "chain/replica/reads.rs",
    "chain/replica/relay.rs",
    "chain/replica/resync.rs",
    "chain/replica/rollback.rs",
    "chain/replica/teach.rs",
    "chain/replica/updates.rs",
    "chain/replica/views.rs",
    "chain/script.rs",
    "coordinator.rs",
    "coordinator/consensus.rs",
    "coordinator/leases.rs",
    "coordinator/suspicion.rs",
    "ring/gateway.rs",
    "ring/gateway/absent.rs",
    "ring/gateway/groups.rs",
    "ring/gateway/reads.rs",
    "ring/gateway/rider.rs",
    "ring/node.rs",
    "ring/node/fetch.rs",
    "ring/node/groups.rs",
    "ring/node/list.rs",
    "ring/node/memory.rs",
    "ring/node/repair.rs",
    "ring/node/sweep.rs",
    "ring/oracle.rs",
    "ring/script.rs",
];
