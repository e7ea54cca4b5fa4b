//! The registry of connected clients, for `CLIENT LIST` and `CLIENT KILL`.
//!
//! Each connection holds a [`Registration`] in its server's [`Clients`], and keeps its [`Client`]
//! up to date for other connections to read. `CLIENT LIST` prints all fields of Redis 7.2, because
//! client libraries parse them by name and fail on a missing one. The fields for subscriptions
//! and transactions are constant.

use super::pushes::{Inbox, Push};
use super::users::{Rights, User};
use super::wire::Protocol;
use super::words::printable;
use crate::mutex::lock;
use chainring_commands::{Reply, channel};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Instant;
use tokio::sync::Notify;

/// A server's connections, ordered by id and therefore oldest first.
#[derive(Debug, Default)]
pub(super) struct Clients {
    all: Mutex<BTreeMap<u64, Arc<Client>>>,
    /// The connections that have yet to log in.
    unauthenticated: Mutex<BTreeMap<u64, Arc<Client>>>,
}

/// The part of a connection's state that other connections can read.
#[derive(Debug)]
pub(super) struct Client {
    pub(super) number: u64,
    pub(super) peer: SocketAddr,
    pub(super) local: SocketAddr,
    descriptor: i32,
    since: Instant,
    /// The bits of the user's [`Rights`], copied here so that commands check them without a lock.
    rights: AtomicU8,
    is_resp3: AtomicBool,
    /// The selected database.
    db: AtomicU8,
    /// Whether the connection is a subscriber that receives published messages.
    pub(super) listens: AtomicBool,
    pub(super) inbox: Inbox,
    /// Whether the connection has ended, although its socket may linger.
    pub(super) is_closing: AtomicBool,
    /// Whether the client has closed its side of the connection.
    pub(super) has_ended: AtomicBool,
    /// Notified when the connection must close.
    killed: Notify,
    buffers: BufferSizes,
    details: Mutex<Details>,
}

/// The sizes of a connection's buffers, in bytes.
#[derive(Debug, Default)]
struct BufferSizes {
    /// Input that is not yet parsed into commands.
    input: AtomicUsize,
    /// Free capacity of the input buffer.
    room: AtomicUsize,
    /// Encoded replies waiting to be sent.
    output: AtomicUsize,
    /// Replies that are not yet encoded.
    held: AtomicUsize,
}

/// A client's name, user, flags and last command.
#[derive(Debug)]
struct Details {
    name: String,
    library: String,
    library_version: String,
    /// The user, or `None` before login.
    user: Option<Arc<User>>,
    no_evict: bool,
    no_touch: bool,
    is_monitor: bool,
    /// The flags of tracking, and the field `redir`.
    tracking: (&'static str, i64),
    /// The last command and its subcommand, if any.
    last: Option<(&'static str, Option<&'static str>)>,
    /// When the last command arrived.
    received: Instant,
}

/// Keeps a connection in the registry until it is dropped.
#[derive(Debug)]
pub(super) struct Registration {
    clients: Arc<Clients>,
    client: Arc<Client>,
}

/// Selects connections for `CLIENT LIST` and `CLIENT KILL`. The default selects all.
#[derive(Clone, Debug, Default)]
pub(super) struct Filter {
    /// The ids to select. A set, because a command may name very many.
    pub(super) numbers: Option<BTreeSet<u64>>,
    pub(super) peer: Option<Vec<u8>>,
    pub(super) local: Option<Vec<u8>>,
    /// The user name to select.
    pub(super) user: Option<Vec<u8>>,
    /// Selects nothing, for the client types `master` and `replica`.
    pub(super) is_none: bool,
    /// Selects only subscribers (`true`), or only other clients (`false`).
    pub(super) listens: Option<bool>,
    /// The id to exclude, for `SKIPME`.
    pub(super) skips: Option<u64>,
}

impl Clients {
    /// Registers a new connection.
    pub(super) fn register(
        self: &Arc<Self>,
        number: u64,
        descriptor: i32,
        (peer, local): (SocketAddr, SocketAddr),
    ) -> Registration {
        let now = Instant::now();
        let details = Details {
            name: String::new(),
            library: String::new(),
            library_version: String::new(),
            user: None,
            no_evict: false,
            no_touch: false,
            is_monitor: false,
            tracking: ("", -1),
            last: None,
            received: now,
        };
        let client = Arc::new(Client {
            number,
            peer,
            local,
            descriptor,
            since: now,
            rights: AtomicU8::new(Rights::NONE.bits()),
            is_resp3: AtomicBool::new(false),
            db: AtomicU8::new(0),
            listens: AtomicBool::new(false),
            inbox: Inbox::default(),
            is_closing: AtomicBool::new(false),
            has_ended: AtomicBool::new(false),
            killed: Notify::new(),
            buffers: BufferSizes::default(),
            details: Mutex::new(details),
        });
        self.all().insert(number, Arc::clone(&client));
        Registration { clients: Arc::clone(self), client }
    }

    /// Finds an open connection by its id.
    pub(super) fn find(&self, number: u64) -> Option<Arc<Client>> {
        self.all().get(&number).filter(|it| !it.is_closing.load(Ordering::Relaxed)).cloned()
    }

    /// Formats the reply to `CLIENT LIST`.
    pub(super) fn list(&self, selection: &Filter) -> String {
        let mut lines = String::new();
        for client in self.all().values().filter(|client| selection.takes(client)) {
            client.describe(&mut lines);
        }
        lines
    }

    /// Closes the selected connections, except `own`. Returns how many were selected, and whether
    /// `own` was.
    pub(super) fn kill(&self, selection: &Filter, own: u64) -> (usize, bool) {
        let all = self.all();
        let (mut killed, mut itself) = (0, false);
        for client in all.values().filter(|client| selection.takes(client)) {
            killed += 1;
            if client.number == own {
                itself = true; // the caller's connection closes after the reply is sent
            } else {
                client.kill();
            }
        }
        (killed, itself)
    }

    /// Records whether a client has yet to log in.
    pub(super) fn note(&self, client: &Arc<Client>, needs_login: bool) {
        let mut unauthenticated = self.unauthenticated();
        if needs_login {
            unauthenticated.insert(client.number, Arc::clone(client));
        } else {
            unauthenticated.remove(&client.number);
        }
    }

    /// Closes the oldest unauthenticated connection to free its slot. Returns whether there was
    /// one.
    pub(super) fn close_unauthenticated(&self) -> bool {
        let oldest = self.unauthenticated().pop_first();
        oldest.is_some_and(|(_, client)| {
            client.kill();
            true
        })
    }

    /// Calls a function for each connected client.
    pub(super) fn each(&self, visit: impl FnMut(&Client)) {
        self.all().values().map(|client| &**client).for_each(visit);
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<Client>>> {
        lock(&self.all)
    }

    fn unauthenticated(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<Client>>> {
        lock(&self.unauthenticated)
    }
}

impl std::ops::Deref for Registration {
    type Target = Arc<Client>;

    fn deref(&self) -> &Arc<Client> {
        &self.client
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.clients.all().remove(&self.client.number);
        self.clients.note(&self.client, false);
    }
}

impl Client {
    /// Waits until the connection is killed.
    pub(super) async fn killed(&self) {
        self.killed.notified().await;
    }

    /// Makes the connection close at once.
    pub(super) fn kill(&self) {
        self.killed.notify_one();
    }

    /// Queues a push behind this many replies. If too many wait, closes the connection and returns
    /// `false`.
    pub(super) fn push(&self, replies: u64, push: Push) -> bool {
        let fits = self.inbox.put(replies, push);
        if !fits {
            self.kill();
        }
        fits
    }

    pub(super) fn show_tracking(&self, flags: &'static str, redirect: i64) {
        self.details().tracking = (flags, redirect);
    }

    pub(super) fn show_monitoring(&self, is_monitor: bool) {
        self.details().is_monitor = is_monitor;
    }

    /// Sets the connection's user and rights. `None` logs it out.
    pub(super) fn set_user(&self, user: Option<Arc<User>>) {
        let rights = user.as_ref().map_or(Rights::NONE, |user| user.rights());
        let mut details = self.details();
        details.user = user;
        self.rights.store(rights.bits(), Ordering::Relaxed);
    }

    /// Adds rights, which last until the next login or change of this user.
    pub(super) fn grant(&self, rights: Rights) {
        self.rights.fetch_or(rights.bits(), Ordering::Relaxed);
    }

    /// Returns the user, or `None` before login.
    pub(super) fn user(&self) -> Option<Arc<User>> {
        self.details().user.clone()
    }

    /// Returns whether the user may publish or receive a message on a channel. Without a payload,
    /// returns whether it may subscribe.
    pub(super) fn may_use_channel(&self, name: &[u8], payload: Option<&[u8]>) -> bool {
        if self.rights().has(Rights::NO_PATTERNS) {
            return channel::allows(None, None, name, payload);
        }
        self.user().is_some_and(|user| user.may_use_channel(name, payload))
    }

    #[inline]
    pub(super) fn rights(&self) -> Rights {
        Rights::of_bits(self.rights.load(Ordering::Relaxed))
    }

    /// Records the latest command and its arrival time.
    pub(super) fn note_command(
        &self,
        command: &'static str,
        sub: Option<&'static str>,
        now: Instant,
    ) {
        let mut details = self.details();
        details.last = Some((command, sub));
        details.received = now;
    }

    /// Publishes the connection's buffer sizes for `CLIENT LIST`.
    pub(super) fn set_buffer_sizes(
        &self,
        (input, room): (usize, usize),
        output: usize,
        held: usize,
    ) {
        let BufferSizes { input: i, room: r, output: o, held: h } = &self.buffers;
        for (place, now) in [(i, input), (r, room), (o, output), (h, held)] {
            place.store(now, Ordering::Relaxed);
        }
    }

    pub(super) fn set_protocol(&self, protocol: Protocol) {
        self.is_resp3.store(protocol == Protocol::Resp3, Ordering::Relaxed);
    }

    pub(super) fn set_db(&self, db: u8) {
        self.db.store(db, Ordering::Relaxed);
    }

    #[inline]
    pub(super) fn protocol(&self) -> Protocol {
        if self.is_resp3.load(Ordering::Relaxed) { Protocol::Resp3 } else { Protocol::Resp2 }
    }

    /// Returns the connection's name, which is empty if none is set.
    pub(super) fn name(&self) -> String {
        self.details().name.clone()
    }

    pub(super) fn rename(&self, name: String) {
        self.details().name = name;
    }

    /// Restores the initial name, protocol, database and flags, for `RESET`. The library's name
    /// stays.
    pub(super) fn reset(&self) {
        let mut details = self.details();
        details.name.clear();
        self.set_protocol(Protocol::Resp2);
        self.set_db(0);
        (details.no_evict, details.no_touch) = (false, false);
    }

    /// Sets the `CLIENT NO-EVICT` flag. It only shows in `CLIENT LIST`, and prevents no eviction.
    pub(super) fn set_no_evict(&self, on: bool) {
        self.details().no_evict = on;
    }

    /// Sets the `CLIENT NO-TOUCH` flag. It only shows in `CLIENT LIST`: access times are not
    /// tracked.
    pub(super) fn set_no_touch(&self, on: bool) {
        self.details().no_touch = on;
    }

    /// Sets the library's name or version, for `CLIENT SETINFO`.
    pub(super) fn note(&self, attribute: &[u8], value: &[u8]) -> Result<Reply, Reply> {
        let mut details = self.details();
        let (field, name) = match &attribute.to_ascii_lowercase()[..] {
            b"lib-name" => (&mut details.library, "lib-name"),
            b"lib-ver" => (&mut details.library_version, "lib-ver"),
            _ => {
                let attribute = printable(attribute, 128);
                return Err(Reply::Error(format!("ERR Unrecognized option '{attribute}'").into()));
            }
        };
        *field = graphic(name, value)?;
        Ok(Reply::OK)
    }

    /// Appends the connection's `CLIENT INFO` line, with every field of Redis 7.2.
    pub(super) fn describe(&self, lines: &mut String) {
        let Client { number, peer, local, descriptor, since, .. } = self;
        let details = self.details();
        let load = |bytes: &AtomicUsize| bytes.load(Ordering::Relaxed);
        let BufferSizes { input, room, output, held } = &self.buffers;
        let (input, room, output, held) = (load(input), load(room), load(output), load(held));
        let mut flags = String::new();
        let listens = self.listens.load(Ordering::Relaxed);
        let Details { is_monitor, tracking: (tracks, redirect), no_evict, no_touch, .. } = *details;
        for (flag, is_set) in
            [("O", is_monitor), ("P", listens), (tracks, true), ("e", no_evict), ("T", no_touch)]
        {
            if is_set {
                flags.push_str(flag);
            }
        }
        if flags.is_empty() {
            flags.push('N');
        }
        let events = if output > 0 { "rw" } else { "r" };
        let command = match details.last {
            None => "NULL".to_string(),
            Some((command, None)) => command.to_ascii_lowercase(),
            Some((command, Some(sub))) => format!("{command}|{sub}").to_ascii_lowercase(),
        };
        let (age, idle) = (since.elapsed().as_secs(), details.received.elapsed().as_secs());
        let Details { name, library, library_version, user, .. } = &*details;
        let user = user.as_ref().map_or("(none)", |user| user.name());
        let db = self.db.load(Ordering::Relaxed);
        let total = input + room + output + held;
        // Writing to a string cannot fail.
        let _ = writeln!(
            lines,
            "id={number} addr={peer} laddr={local} fd={descriptor} name={name} age={age} \
             idle={idle} flags={flags} db={db} sub=0 psub=0 ssub=0 multi=-1 qbuf={input} \
             qbuf-free={room} argv-mem=0 multi-mem=0 rbs={output} rbp={output} obl={output} \
             oll=0 omem={held} tot-mem={total} \
             events={events} cmd={command} user={user} redir={redirect} resp={} \
             lib-name={library} lib-ver={library_version}",
            self.protocol().number()
        );
    }

    fn details(&self) -> MutexGuard<'_, Details> {
        lock(&self.details)
    }
}

impl Filter {
    fn takes(&self, client: &Client) -> bool {
        let is = |address: SocketAddr, wanted: &Option<Vec<u8>>| {
            wanted.as_ref().is_none_or(|wanted| address.to_string().as_bytes() == &wanted[..])
        };
        !self.is_none
            && self.listens.is_none_or(|it| it == client.listens.load(Ordering::Relaxed))
            && self.skips != Some(client.number)
            && self.numbers.as_ref().is_none_or(|numbers| numbers.contains(&client.number))
            && self.user.as_ref().is_none_or(|wanted| {
                client.user().is_some_and(|user| user.name().as_bytes() == &wanted[..])
            })
            && is(client.peer, &self.peer)
            && is(client.local, &self.local)
    }
}

/// Maximum length of a client's name, and of its library's name and version.
const LONGEST_NAME: usize = 256;

/// Validates a client's name.
pub(super) fn client_name(name: &[u8]) -> Result<String, Reply> {
    graphic("Client names", name)
}

/// Validates text for a field of `CLIENT INFO`. `what` names the field in the error.
fn graphic(what: &str, text: &[u8]) -> Result<String, Reply> {
    let error = if text.len() > LONGEST_NAME {
        format!("ERR {what} cannot be longer than {LONGEST_NAME} bytes.")
    } else if !text.iter().all(u8::is_ascii_graphic) {
        format!("ERR {what} cannot contain spaces, newlines or special characters.")
    } else {
        return Ok(String::from_utf8_lossy(text).into_owned());
    };
    Err(Reply::Error(error.into()))
}
