//! The clients that are connected: what `CLIENT LIST` tells of each connection, and how
//! `CLIENT KILL` ends one.
//!
//! Each connection has a [`Registration`] among the [`Clients`] of its door for as long as it
//! lives. What others may know of it is in its [`Client`], which it keeps up to date by itself; a
//! list of clients is a look at all of these. Lines have the fields of Redis 7.2, because client
//! libraries take them apart by name and stumble over one that is missing. Those of subscriptions,
//! transactions and tracking are constant.

use super::users::{Rights, User};
use super::wire::Protocol;
use super::words::printable;
use chainring_commands::{Reply, channel};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;
use tokio::sync::Notify;

/// The connections of a door, by number: the oldest first.
#[derive(Debug, Default)]
pub(super) struct Clients {
    all: Mutex<BTreeMap<u64, Arc<Client>>>,
    /// Those of clients that have to become users and are none yet.
    unauthenticated: Mutex<BTreeMap<u64, Arc<Client>>>,
}

/// A connection, as others see it.
#[derive(Debug)]
pub(super) struct Client {
    pub(super) number: u64,
    pub(super) peer: SocketAddr,
    pub(super) local: SocketAddr,
    descriptor: i32,
    since: Instant,
    /// What its user may do: the bits of [`Rights`], which each command asks for.
    rights: AtomicU8,
    /// Whether it speaks RESP3.
    is_resp3: AtomicBool,
    /// Its database.
    db: AtomicU8,
    /// Whether published messages reach it.
    pub(super) listens: AtomicBool,
    /// When it is to end.
    killed: Notify,
    weight: Weight,
    details: Mutex<Details>,
}

/// How many bytes wait.
#[derive(Debug, Default)]
struct Weight {
    /// Of commands that are not whole.
    input: AtomicUsize,
    /// Room for more of these.
    room: AtomicUsize,
    /// Of replies that are written.
    output: AtomicUsize,
    /// Of replies and answers that are not.
    held: AtomicUsize,
}

/// What a client has said of itself, and asked.
#[derive(Debug)]
struct Details {
    name: String,
    library: String,
    library_version: String,
    /// Its user; `None` for a stranger.
    user: Option<Arc<User>>,
    keeps_memory: bool,
    touches_nothing: bool,
    /// The command of its last request, and the subcommand; nothing if there was none.
    last: Option<(&'static str, Option<&'static str>)>,
    /// When that came.
    received: Instant,
}

/// A connection's place among the clients, until it ends.
#[derive(Debug)]
pub(super) struct Registration {
    clients: Arc<Clients>,
    client: Arc<Client>,
}

/// Which connections are meant; all by default.
#[derive(Clone, Debug, Default)]
pub(super) struct Filter {
    /// One of these, which may be as many as a command has words.
    pub(super) numbers: Option<BTreeSet<u64>>,
    pub(super) peer: Option<Vec<u8>>,
    pub(super) local: Option<Vec<u8>>,
    /// The name of its user.
    pub(super) user: Option<Vec<u8>>,
    /// Whether it is of a type that there are none of.
    pub(super) is_none: bool,
    /// Whether it is a subscriber.
    pub(super) listens: Option<bool>,
    /// Not the one that asks.
    pub(super) skips: Option<u64>,
}

impl Clients {
    /// Seats a new connection.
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
            keeps_memory: false,
            touches_nothing: false,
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
            killed: Notify::new(),
            weight: Weight::default(),
            details: Mutex::new(details),
        });
        self.all().insert(number, Arc::clone(&client));
        Registration { clients: Arc::clone(self), client }
    }

    /// The lines of `CLIENT LIST`.
    pub(super) fn list(&self, choice: &Filter) -> String {
        let mut lines = String::new();
        for client in self.all().values().filter(|client| choice.takes(client)) {
            client.describe(&mut lines);
        }
        lines
    }

    /// Ends connections; how many, and whether `own` is one of them.
    pub(super) fn kill(&self, choice: &Filter, own: u64) -> (usize, bool) {
        let all = self.all();
        let (mut killed, mut itself) = (0, false);
        for client in all.values().filter(|client| choice.takes(client)) {
            killed += 1;
            if client.number == own {
                itself = true; // once it has heard of it
            } else {
                client.kill();
            }
        }
        (killed, itself)
    }

    /// Notes whether a client still has to become a user.
    pub(super) fn note(&self, client: &Arc<Client>, needs_login: bool) {
        let mut unauthenticated = self.unauthenticated();
        if needs_login {
            unauthenticated.insert(client.number, Arc::clone(client));
        } else {
            unauthenticated.remove(&client.number);
        }
    }

    /// Ends the oldest connection of a stranger, so that another client has its place; whether
    /// there was one.
    pub(super) fn close_unauthenticated(&self) -> bool {
        let oldest = self.unauthenticated().pop_first();
        oldest.is_some_and(|(_, client)| {
            client.kill();
            true
        })
    }

    /// Looks at each of them.
    pub(super) fn each(&self, look: impl FnMut(&Client)) {
        self.all().values().map(|client| &**client).for_each(look);
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<Client>>> {
        // A seat is taken or left at once.
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn unauthenticated(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<Client>>> {
        // As above.
        self.unauthenticated.lock().unwrap_or_else(PoisonError::into_inner)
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
    /// Ends when this connection is to end at once.
    pub(super) async fn killed(&self) {
        self.killed.notified().await;
    }

    /// Ends it.
    pub(super) fn kill(&self) {
        self.killed.notify_one();
    }

    /// It is this user from now on, or a stranger.
    pub(super) fn is(&self, user: Option<Arc<User>>) {
        let rights = user.as_ref().map_or(Rights::NONE, |user| user.rights());
        let mut details = self.details();
        details.user = user;
        self.rights.store(rights.bits(), Ordering::Relaxed);
    }

    /// It has these rights too, until it logs in again or the users change.
    pub(super) fn grant(&self, rights: Rights) {
        self.rights.fetch_or(rights.bits(), Ordering::Relaxed);
    }

    /// Its user.
    pub(super) fn user(&self) -> Option<Arc<User>> {
        self.details().user.clone()
    }

    /// Whether its user may publish or receive a message, or without a payload subscribe.
    pub(super) fn may_use_channel(&self, name: &[u8], payload: Option<&[u8]>) -> bool {
        if self.rights().has(Rights::NO_PATTERNS) {
            return channel::allows(None, None, name, payload);
        }
        self.user().is_some_and(|user| user.may_use_channel(name, payload))
    }

    /// What it may do.
    #[inline]
    pub(super) fn rights(&self) -> Rights {
        Rights::of_bits(self.rights.load(Ordering::Relaxed))
    }

    /// It asks for something, at this moment.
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

    /// So many bytes wait: of input, and the room for more; of replies that are written, and of
    /// others.
    pub(super) fn set_buffer_sizes(
        &self,
        (input, room): (usize, usize),
        output: usize,
        held: usize,
    ) {
        let Weight { input: i, room: r, output: o, held: h } = &self.weight;
        for (place, now) in [(i, input), (r, room), (o, output), (h, held)] {
            place.store(now, Ordering::Relaxed);
        }
    }

    /// It speaks another version of the protocol.
    pub(super) fn set_protocol(&self, protocol: Protocol) {
        self.is_resp3.store(protocol == Protocol::Resp3, Ordering::Relaxed);
    }

    /// It goes on in this database.
    pub(super) fn set_db(&self, db: u8) {
        self.db.store(db, Ordering::Relaxed);
    }

    /// What it speaks.
    #[inline]
    pub(super) fn protocol(&self) -> Protocol {
        if self.is_resp3.load(Ordering::Relaxed) { Protocol::Resp3 } else { Protocol::Resp2 }
    }

    /// Its name; empty for none.
    pub(super) fn name(&self) -> String {
        self.details().name.clone()
    }

    /// `CLIENT SETNAME`.
    pub(super) fn rename(&self, name: String) {
        self.details().name = name;
    }

    /// `RESET`: it is as it was when it connected, but for its library.
    pub(super) fn reset(&self) {
        let mut details = self.details();
        details.name.clear();
        self.set_protocol(Protocol::Resp2);
        self.set_db(0);
        (details.keeps_memory, details.touches_nothing) = (false, false);
    }

    /// `CLIENT NO-EVICT`. A client that holds the most is closed all the same; the flag
    /// shows in its line.
    pub(super) fn keep_memory(&self, on: bool) {
        self.details().keeps_memory = on;
    }

    /// `CLIENT NO-TOUCH`. No access is noted here; the flag shows in its line.
    pub(super) fn touch_nothing(&self, on: bool) {
        self.details().touches_nothing = on;
    }

    /// `CLIENT SETINFO`.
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

    /// The line of `CLIENT INFO`, in which every field of Redis 7.2 is.
    pub(super) fn describe(&self, lines: &mut String) {
        let Client { number, peer, local, descriptor, since, .. } = self;
        let details = self.details();
        let load = |bytes: &AtomicUsize| bytes.load(Ordering::Relaxed);
        let Weight { input, room, output, held } = &self.weight;
        let (input, room, output, held) = (load(input), load(room), load(output), load(held));
        let mut flags = String::new();
        let listens = self.listens.load(Ordering::Relaxed);
        for (flag, is_set) in
            [('P', listens), ('e', details.keeps_memory), ('T', details.touches_nothing)]
        {
            if is_set {
                flags.push(flag);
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
             events={events} cmd={command} user={user} redir=-1 resp={} lib-name={library} \
             lib-ver={library_version}",
            self.protocol().number()
        );
    }

    fn details(&self) -> MutexGuard<'_, Details> {
        // Each field is replaced as a whole.
        self.details.lock().unwrap_or_else(PoisonError::into_inner)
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

/// How long a client's name may be, and what it says of its library.
const LONGEST_NAME: usize = 256;

/// The name of a client.
pub(super) fn client_name(name: &[u8]) -> Result<String, Reply> {
    graphic("Client names", name)
}

/// Text that can stand in a line of `CLIENT INFO`; the error says what it is that cannot.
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
