//! What only Chainring's other crates need. Any release may change or remove it.

use crate::disk::DiskError;
use crate::driver::{Inbox, Loop, Routes};
use crate::whole::WholeDisk;
use serde::Serialize;
use serde::de::DeserializeOwned;
use stateright::actor::{Actor, Id};
use std::path::PathBuf;

pub use crate::driver::changes::ActorList;
pub use crate::filesystem::create_dir_durably;
pub use crate::journal::plan::note_memory_limit;
pub use crate::journal::store_list::StoreList;

/// Adds or replaces the routes to an actor and to its client, while the table is in use.
pub fn add_routes<Msg>(
    routes: &Routes<Msg>,
    actor: (Id, Inbox<Msg>),
    client: Id,
    listener: impl Fn(Id, Id, Msg) + Send + Sync + 'static,
) {
    routes.add(actor, (client, Box::new(listener)));
}

/// Keeps the resident memory of a long-running process close to what it uses.
pub fn disable_huge_pages() {
    crate::allocator::disable_huge_pages();
}

/// Tells a trace of an actor that a running process adds. This has to precede the actor's first
/// step. `about` describes the process with that actor.
pub fn trace_added(id: Id, about: &str, trace: &mut Vec<u8>) {
    crate::trace::write_added(id, about, trace);
}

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
