//! Aliases for the names of an earlier release, so that programs written for it still compile.
//!
//! These items of commit cd87285 have no alias. Each is followed by what replaces it.
//!
//! - `node::{init, is_initialised}`: `chainring::node::stores::{init, is_initialised}`
//! - `resp::markdown_table`: `chainring::resp::commands_md`
//! - `driver::DriverConfig::depth`, `driver::Counters::saves`: nothing; `Counters::commits` counts
//!   commits
//! - `driver::Driver::at_end`: `Handle::is_finished`, `Handle::join`
//! - `driver::Handle::id`: the `Id` given to `Driver::new`: a driver may have several actors
//! - `store::LmdbStore::writes_since`: nothing

use stateright::actor::Id;

use crate::driver::Routes;

pub use crate::disk::Failed as StoreFailed;
pub use crate::driver::{Scheduler as Lead, SendRules as Releases};
pub use crate::journal::FreeSpace as Room;
pub use crate::trace::ReplayActor as Made;
pub use crate::transport::{PeerErrorKind as Trouble, PeerErrors as Troubled, UdpOutbox as Post};

impl<Msg> Routes<Msg> {
    /// Adds a listener. This is the earlier name of [`listener`](Self::listener).
    pub fn door(self, id: Id, door: impl Fn(Id, Id, Msg) + Send + Sync + 'static) -> Self {
        self.listener(id, door)
    }
}
