//! The protocol between the Redis servers of a cluster, outside the log, and the state that they
//! share through it. The [executor](super::executor) runs its tasks.

pub(super) mod calls;
pub(super) mod scripts;
pub(super) mod updates;
