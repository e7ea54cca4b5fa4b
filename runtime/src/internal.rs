//! What only Chainring's other crates need. Any release may change or remove it.

use crate::disk::DiskError;
use crate::driver::Loop;
use crate::whole::WholeDisk;
use serde::Serialize;
use serde::de::DeserializeOwned;
use stateright::actor::Actor;
use std::path::PathBuf;

pub use crate::filesystem::create_dir_durably;

/// Makes a loop fire the timers that `may_take_long` picks in detached steps, like the messages
/// that its shaper picks.
pub fn detach_timers<A: Actor, O>(
    actors: &mut Loop<A, O>,
    may_take_long: fn(&A::State, &A::Timer) -> bool,
) {
    actors.timer_may_take_long = may_take_long;
}

/// Opens or creates a store without a lock file, in a directory that is locked in another way.
pub fn unlocked_disk<T: Serialize + DeserializeOwned>(
    path: PathBuf,
) -> Result<WholeDisk<T>, DiskError> {
    if path.exists() { WholeDisk::open_unlocked(path) } else { WholeDisk::init_unlocked(path) }
}
