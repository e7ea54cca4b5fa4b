//! One call that runs one actor over UDP, with its storage on disk.

use std::net::SocketAddr;
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;
use stateright::actor::{Actor, Id};
use thiserror::Error;

use crate::disk::Disk;
use crate::driver::{Driver, DriverError, Handle, Inbox, Outbox, Routes};
use crate::transport::{
    AddressBook, Endpoint, Transport, TransportConfig, TransportError, UdpOutbox,
};

/// Why an actor did not start.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SpawnError {
    /// The `addresses` passed to `spawn` have no entry for the actor being started. Contains the
    /// actor's id.
    #[error("actor {0} has no address to listen at; add its own to the addresses")]
    NoAddress(usize),
    /// The actor's socket cannot be opened.
    #[error(transparent)]
    Transport(#[from] TransportError),
    /// The actor's storage cannot be loaded, or its threads cannot start.
    #[error(transparent)]
    Driver(#[from] DriverError),
}

/// Runs `actor` as `id`, on dedicated threads. Each save is durable on `disk` before any message
/// from the same step is sent.
///
/// - `addresses` says where each actor listens, this one included.
/// - `config` needs [`keys`](TransportConfig::keys) unless this actor's address is a loopback one.
/// - `listener` gets each message that the actor sends to an `Id` without an address, with that
///   `Id`. This is how the actor talks to your program. It runs on the actor's thread, so it must
///   not block.
///
/// For several actors in one process, or for traces, use a [`Driver`] and an [`Endpoint`].
///
/// # Errors
/// When the actor has no address, its socket cannot be opened, or its storage cannot be loaded.
pub fn spawn<A>(
    id: Id,
    actor: A,
    disk: impl Disk<Storage = A::Storage>,
    addresses: impl IntoIterator<Item = (Id, SocketAddr)>,
    config: TransportConfig,
    listener: impl FnMut(Id, A::Msg) + Send + 'static,
) -> Result<Spawned<A::Msg>, SpawnError>
where
    A: Actor + Send + 'static,
    A::Msg: Serialize + DeserializeOwned + Send + 'static,
    A::State: Send + Sync,
    A::Storage: Send,
    A::Timer: Send,
    A::Random: Send,
{
    start(id, actor, disk, addresses, |address| Endpoint::bind(address, config), listener)
}

/// Works like [`spawn`], but speaks QUIC if `config` has a key: see [`Endpoint::with_quic`].
///
/// # Errors
/// As [`spawn`].
pub fn spawn_with_quic<A>(
    id: Id,
    actor: A,
    disk: impl Disk<Storage = A::Storage>,
    addresses: impl IntoIterator<Item = (Id, SocketAddr)>,
    config: TransportConfig,
    listener: impl FnMut(Id, A::Msg) + Send + 'static,
) -> Result<Spawned<A::Msg>, SpawnError>
where
    A: Actor + Send + 'static,
    A::Msg: Serialize + DeserializeOwned + Send + 'static,
    A::State: Send + Sync,
    A::Storage: Send,
    A::Timer: Send,
    A::Random: Send,
{
    let bind = |address| Endpoint::bind(address, config).map(Endpoint::with_quic);
    start(id, actor, disk, addresses, bind, listener)
}

fn start<A>(
    id: Id,
    actor: A,
    disk: impl Disk<Storage = A::Storage>,
    addresses: impl IntoIterator<Item = (Id, SocketAddr)>,
    bind: impl FnOnce(SocketAddr) -> Result<Endpoint, TransportError>,
    listener: impl FnMut(Id, A::Msg) + Send + 'static,
) -> Result<Spawned<A::Msg>, SpawnError>
where
    A: Actor + Send + 'static,
    A::Msg: Serialize + DeserializeOwned + Send + 'static,
    A::State: Send + Sync,
    A::Storage: Send,
    A::Timer: Send,
    A::Random: Send,
{
    let book: AddressBook = addresses.into_iter().collect();
    let address = book.address(id).ok_or(SpawnError::NoAddress(id.into()))?;
    let driver = Driver::new(id, actor, disk);
    let routes = Arc::new(Routes::new().inbox(id, driver.inbox()));
    let transport = bind(address)?.start(book.clone(), routes)?;
    let actor = driver.spawn(ByAddress { book, post: transport.post(), listener })?;
    Ok(Spawned { actor, transport })
}

/// An actor that [`spawn`] has started. Dropping this stops it without waiting.
#[must_use = "the actor stops when this is dropped"]
pub struct Spawned<Msg> {
    actor: Handle<Msg>,
    transport: Transport,
}

impl<Msg> Spawned<Msg> {
    /// Returns the inbox through which your program sends to the actor, under an `Id` of its own.
    pub fn inbox(&self) -> Inbox<Msg> {
        self.actor.inbox()
    }

    /// Returns the address that the actor listens at.
    pub fn address(&self) -> SocketAddr {
        self.transport.address()
    }

    /// Returns whether the actor has stopped on its own, for example after a disk failure.
    /// [`stop`](Self::stop) then returns the error.
    pub fn is_finished(&self) -> bool {
        self.actor.is_finished()
    }

    /// Stops the actor, and waits until all that it has saved is on disk.
    ///
    /// # Errors
    /// The failure that stopped the actor, if any.
    pub fn stop(self) -> Result<(), DriverError> {
        self.actor.stop();
        self.actor.join()
    }
}

/// An outbox that sends a message over UDP if its destination has an address, and otherwise passes
/// it to the listener callback.
struct ByAddress<Msg, L> {
    book: AddressBook,
    post: UdpOutbox<Msg>,
    listener: L,
}

impl<Msg: Serialize, L: FnMut(Id, Msg) + Send> Outbox<Msg> for ByAddress<Msg, L> {
    fn send(&mut self, src: Id, dst: Id, msg: Msg) {
        match self.book.address(dst) {
            Some(_) => self.post.send(src, dst, msg),
            None => (self.listener)(dst, msg),
        }
    }

    fn flush(&mut self) {
        self.post.flush();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::whole::WholeDisk;
    use stateright::actor::Out;
    use std::borrow::Cow;
    use std::net::UdpSocket;
    use std::path::Path;
    use std::sync::mpsc::{Receiver, sync_channel};
    use std::time::{Duration, Instant};

    const PROGRAM: usize = 9;

    /// Keeps the largest number received. Actor 0 forwards it to actor 1, which sends it to the
    /// program.
    struct Largest;

    impl Actor for Largest {
        type Msg = u64;
        type Timer = ();
        type State = u64;
        type Storage = u64;
        type Random = ();

        fn on_start(&self, _: Id, saved: &Option<u64>, _: &mut Out<Self>) -> u64 {
            saved.unwrap_or(0)
        }

        fn on_msg(&self, id: Id, state: &mut Cow<u64>, _: Id, heard: u64, out: &mut Out<Self>) {
            *state.to_mut() = heard.max(**state);
            out.save(**state);
            out.send(Id::from(if id == Id::from(0) { 1 } else { PROGRAM }), **state);
        }
    }

    type Heard = Receiver<(Id, u64)>;

    fn start(
        id: usize,
        file: &Path,
        at: &[SocketAddr],
    ) -> Result<(Spawned<u64>, Heard), SpawnError> {
        let (tell, heard) = sync_channel(1024);
        let addresses = at.iter().enumerate().map(|(id, at)| (Id::from(id), *at));
        let (disk, config) = (WholeDisk::open(file).unwrap(), TransportConfig::default());
        let listener = move |dst, number| tell.send((dst, number)).unwrap_or_default();
        Ok((spawn(id.into(), Largest, disk, addresses, config, listener)?, heard))
    }

    /// Starts both actors, sends `number` to the first, and returns the second one's output.
    fn round(dir: &Path, number: u64) -> (Id, u64) {
        let since = Instant::now();
        let [(first, silent), (second, heard)] = loop {
            assert!(since.elapsed() < Duration::from_secs(60), "the actors do not start");
            let sockets = [0, 1].map(|_| UdpSocket::bind("127.0.0.1:0").unwrap());
            let at = sockets.map(|socket| socket.local_addr().unwrap());
            match [0, 1].map(|id| start(id, &dir.join(id.to_string()), &at)) {
                [Ok(first), Ok(second)] => break [first, second],
                // Another process has taken a port meanwhile.
                started => started.into_iter().flatten().for_each(|it| it.0.stop().unwrap()),
            }
        };
        let answer = loop {
            assert!(since.elapsed() < Duration::from_secs(60) && !second.is_finished());
            first.inbox().try_deliver(PROGRAM.into(), number); // resent, as datagrams may be lost
            if let Ok(answer) = heard.recv_timeout(Duration::from_millis(100)) {
                break answer;
            }
        };
        [first, second].into_iter().for_each(|actor| actor.stop().unwrap());
        assert_eq!(silent.try_iter().count(), 0, "what has an address is not for the listener");
        answer
    }

    #[test]
    fn actors_talk_over_udp_and_to_their_program_and_keep_what_they_saved() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["0", "1"] {
            WholeDisk::<u64>::init(dir.path().join(name)).unwrap();
        }
        assert_eq!(round(dir.path(), 7), (PROGRAM.into(), 7));
        assert_eq!(round(dir.path(), 3), (PROGRAM.into(), 7));
    }

    #[test]
    fn an_actor_needs_a_free_address_of_its_own() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("0");
        WholeDisk::<u64>::init(&file).unwrap();
        assert!(matches!(start(0, &file, &[]), Err(SpawnError::NoAddress(0))));
        let taken = UdpSocket::bind("127.0.0.1:0").unwrap();
        let at = [taken.local_addr().unwrap()];
        assert!(matches!(start(0, &file, &at), Err(SpawnError::Transport(_))));
    }
}
