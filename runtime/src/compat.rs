//! Names of an earlier release, so that programs written for it compile.
//! `docs/library/crates.md` lists what has no alias.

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
