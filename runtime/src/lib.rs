//! Runs stateright actors for real: processes, sockets and disks.
//!
//! It runs *any* stateright actor, and depends on no protocol, client or configuration: only on the
//! [`Store`](chainring_store::Store) trait.
//!
//! - [`spawn()`] runs one actor over UDP with its storage on disk, in one call. Start there;
//!   `examples/counter.rs` uses it. It is built from the modules below.
//! - [`driver`] is the event loop. It persists saves before it sends messages.
//! - [`transport`] carries messages over UDP, and [`codec`] encodes them.
//! - [`trace`] records what actors do, and replays it.
//! - [`disk`] defines durable storage. [`store`] keeps a `Store` in LMDB, [`journal`] lets several
//!   of those share one sync, and [`whole`] keeps a serde value in a file.
//!
//! # A program and its actor
//!
//! A program sends messages to an actor under an `Id` of its own, and listens there for replies.
//!
//! ```
//! use chainring_runtime::driver::{Driver, Router, Routes};
//! use chainring_runtime::whole::WholeDisk;
//! use stateright::actor::{Actor, Id, Out};
//! use std::borrow::Cow;
//! use std::sync::{Arc, mpsc};
//! use std::time::Duration;
//!
//! /// Keeps the last number that it was told, and answers with the one before.
//! struct Register;
//!
//! impl Actor for Register {
//!     type Msg = u64;
//!     type Timer = ();
//!     type State = u64;
//!     type Storage = u64;
//!     type Random = ();
//!
//!     fn on_start(&self, _: Id, saved: &Option<u64>, _: &mut Out<Self>) -> u64 {
//!         saved.unwrap_or(0)
//!     }
//!
//!     fn on_msg(&self, _: Id, state: &mut Cow<u64>, src: Id, new: u64, out: &mut Out<Self>) {
//!         out.send(src, **state); // leaves when the new number is on disk
//!         *state.to_mut() = new;
//!         out.save(new);
//!     }
//! }
//!
//! let directory = tempfile::tempdir()?;
//! let file = directory.path().join("register");
//! WholeDisk::<u64>::init(&file)?; // only before the first start
//!
//! let (register, program) = (Id::from(0), Id::from(1));
//! let driver = Driver::new(register, Register, WholeDisk::open(&file)?);
//! let (tell, told) = mpsc::channel();
//! let routes = Routes::new().inbox(register, driver.inbox());
//! let routes = routes.listener(program, move |_, _, old| {
//!     let _ = tell.send(old); // the program may have ended
//! });
//! // There is no other process: `()` drops messages for any other id.
//! let actor = driver.spawn(Router::new(Arc::new(routes), ()))?;
//!
//! assert!(actor.inbox().try_deliver(program, 7));
//! assert_eq!(told.recv_timeout(Duration::from_secs(60))?, 0);
//! assert!(actor.inbox().try_deliver(program, 8));
//! assert_eq!(told.recv_timeout(Duration::from_secs(60))?, 7);
//! actor.stop();
//! actor.join()?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! In a node of several processes a [`UdpOutbox`](transport::UdpOutbox) takes the place of `()`.
//! The page `docs/library/run-your-actor.md` continues from here. It covers the requirements on an
//! actor's types, multiple processes, faults and traces.

#[doc(hidden)]
pub mod allocator;
pub mod clock;
pub mod codec;
mod compat;
pub mod disk;
pub mod driver;
mod filesystem;
#[cfg(test)]
#[path = "../../tests/golden/lines.rs"]
mod golden;
#[doc(hidden)]
pub mod internal;
pub mod journal;
#[doc(hidden)]
pub mod memory;
mod spawn;
pub mod store;
pub mod trace;
pub mod transport;
pub mod whole;

pub use spawn::{SpawnError, Spawned, spawn, spawn_with_quic};
