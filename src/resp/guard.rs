//! The guard of a front door: it makes users of clients.
//!
//! A new client is the user `default` if that one has no password, and otherwise a stranger, which
//! is heard only as far as `AUTH` and `HELLO … AUTH` go. A password that is not known from before
//! is looked at on a thread of its own, one at a time in the whole node, so that guessing costs
//! others little. After a wrong one the next from the same address waits, twice as long each time,
//! up to a second; that holds whether or not the client has stayed to hear it.
//!
//! Neither how long a password waits nor how long it is looked at depends on whether there is such
//! a user. The names of an address are divided into a few [`LANES`], by a hash that is another one
//! in each process, and passwords for names of one lane wait for each other. So one program with a
//! wrong password holds up few others of its machine, and an address that makes names up gets no
//! more guesses.
//!
//! Users can change while clients are connected: those whose user or password is gone are cut off;
//! others may do from then on what the new file says. A user with two passwords is known twice,
//! once with each.

use super::client::{Client, Clients};
use super::password::{Fingerprinter, of_each_cost};
use super::users::{DEFAULT, Refusal, User};
use chainring_commands::Reply;
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard};
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;
use tokio::time::{sleep_until, timeout};

/// How long a password waits after a wrong one, and after many.
const FIRST_WAIT: Duration = Duration::from_millis(50);
const LONGEST_WAIT: Duration = Duration::from_secs(1);

/// After so long without a wrong password the next wrong one is the first again.
const FORGIVEN: Duration = Duration::from_secs(600);

/// How long a client waits for its password to be looked at.
const TIMEOUT: Duration = Duration::from_secs(10);

/// How many origins are remembered whose passwords are not looked at just now.
const ORIGINS: usize = 4096;

/// Into how many lanes the names are divided that come from an address.
const LANES: u64 = 8;

/// How often an address may miss when its passwords are compared with remembered ones, beyond once
/// a second. After that its passwords wait as if none was remembered.
const GUESSES: u32 = 100;

/// The guard of a front door. Clones are the same one.
#[derive(Clone, Debug)]
pub struct Guard(Arc<GuardState>);

#[derive(Debug)]
struct GuardState {
    users: RwLock<Vec<Arc<User>>>,
    clients: Arc<Clients>,
    fingerprinter: Fingerprinter,
    /// Whose turn it is to have a password looked at.
    turn: Arc<Semaphore>,
    /// Says in which lane a name is.
    lanes: RandomState,
    origins: Mutex<HashMap<Origin, Arc<tokio::sync::Mutex<Tries>>>>,
    /// How often each address has missed lately, and when it did last.
    guesses: Mutex<HashMap<IpAddr, (u32, Instant)>>,
    denied: Denied,
}

/// Where passwords come from, and the lane of the names that they are for.
type Origin = (IpAddr, u64);

/// What came from an origin.
#[derive(Debug)]
struct Tries {
    /// How many wrong passwords there were, with no long pause between two of them.
    wrong: u32,
    /// When the next is looked at.
    next: Instant,
}

/// How often something was denied, as `INFO` counts it.
#[derive(Debug, Default)]
pub(super) struct Denied {
    pub(super) passwords: AtomicU64,
    pub(super) commands: AtomicU64,
    pub(super) keys: AtomicU64,
    pub(super) channels: AtomicU64,
}

/// What is known of a name and a password without looking long.
#[derive(Debug)]
pub(super) enum CacheLookup {
    /// They are this user's.
    Hit(Arc<User>),
    /// It has to be looked at.
    Miss,
}

/// The error of a wrong password, and of a user that is not there.
const WRONG_PASS: Reply =
    Reply::error("WRONGPASS invalid username-password pair or user is disabled.");

const BUSY: Reply =
    Reply::error("TRYAGAIN too many logins are waiting, or recent ones from this address failed");

impl Default for Guard {
    /// Lets every client do everything.
    fn default() -> Self {
        Guard::of(Vec::new())
    }
}

impl Guard {
    /// A guard that knows these users. Where there are none, every client may do everything.
    pub fn of(users: Vec<User>) -> Self {
        Guard(Arc::new(GuardState {
            users: RwLock::new(or_anybody(users)),
            clients: Arc::default(),
            fingerprinter: Fingerprinter::default(),
            turn: Arc::new(Semaphore::new(1)),
            lanes: RandomState::new(),
            origins: Mutex::default(),
            guesses: Mutex::default(),
            denied: Denied::default(),
        }))
    }

    /// Whether there are users, or every client may do everything.
    pub fn knows_users(&self) -> bool {
        !matches!(&self.users()[..], [only] if only.is_anybody())
    }

    /// Knows these users from now on, and no others; whether that is a change.
    pub fn replace(&self, users: Vec<User>) -> bool {
        self.replace_by(or_anybody(users))
    }

    /// Knows no user from now on, so that every client is cut off and none comes in; whether that
    /// is a change.
    pub(crate) fn revoke_all(&self) -> bool {
        self.replace_by(Vec::new())
    }

    fn replace_by(&self, users: Vec<Arc<User>>) -> bool {
        // No client comes in meanwhile.
        let mut known = self.0.users.write().unwrap_or_else(PoisonError::into_inner);
        let kept = |user: Arc<User>| {
            let same = known.iter().find(|known| known.is_as(&user));
            same.map_or(user, Arc::clone)
        };
        let newer: Vec<_> = users.into_iter().map(kept).collect();
        let is_same = |(one, other): (&Arc<User>, &Arc<User>)| Arc::ptr_eq(one, other);
        if newer.len() == known.len() && newer.iter().zip(&*known).all(is_same) {
            return false;
        }
        self.0.clients.each(|client| {
            let Some(user) = client.user() else { return };
            let mut same = named(&newer, user.name().as_bytes());
            match same.find(|newer| newer.password() == user.password()) {
                // It would miss messages without knowing.
                Some(newer)
                    if client.listens.load(Ordering::Relaxed) && !newer.receives_all_of(&user) =>
                {
                    client.is(Some(Arc::clone(newer)));
                    client.kill();
                }
                Some(newer) => client.is(Some(Arc::clone(newer))),
                None => client.kill(),
            }
        });
        *known = newer;
        true
    }

    /// The clients of this door.
    pub(super) fn clients(&self) -> &Arc<Clients> {
        &self.0.clients
    }

    pub(super) fn denied(&self) -> &Denied {
        &self.0.denied
    }

    /// The users, by their lines in `ACL LIST`.
    pub(super) fn rules(&self) -> Vec<String> {
        self.of_each_user(User::rules)
    }

    /// The names of the users.
    pub(super) fn names(&self) -> Vec<String> {
        self.of_each_user(|user| user.name().to_string())
    }

    fn of_each_user(&self, text: impl Fn(&User) -> String) -> Vec<String> {
        let users = self.users();
        users.chunk_by(|one, next| one.name() == next.name()).map(|it| text(&it[0])).collect()
    }

    /// Makes a client the user that it is as long as it says nothing: `default`, or none.
    pub(super) fn log_in_default(&self, client: &Client) {
        let users = self.users();
        client.is(open_to_all(&users).cloned());
    }

    /// Whether every client is a user without saying anything.
    pub(super) fn is_open(&self) -> bool {
        open_to_all(&self.users()).is_some()
    }

    /// Says at once whose name and password these are, if that is known.
    pub(super) fn look(&self, client: &Client, name: &[u8], password: &[u8]) -> CacheLookup {
        let address = network(client.peer.ip());
        if self.has_guessed(address, false) {
            return CacheLookup::Miss;
        }
        let users = self.users();
        let fits = |it: &&Arc<User>| {
            it.password().is_none() || it.known.is(password, &self.0.fingerprinter)
        };
        match named(&users, name).find(fits) {
            Some(user) => CacheLookup::Hit(Arc::clone(user)),
            None => {
                self.has_guessed(address, true);
                CacheLookup::Miss
            }
        }
    }

    /// Whether an address has lately missed too often; with `misses`, it has done so again.
    ///
    /// It is counted before anything is awaited: a client that does not stay to hear that it was
    /// wrong has been wrong all the same.
    fn has_guessed(&self, address: IpAddr, misses: bool) -> bool {
        let mut guesses = self.0.guesses.lock().unwrap_or_else(PoisonError::into_inner);
        let left = |(wrong, since): &(u32, Instant)| {
            wrong.saturating_sub(u32::try_from(since.elapsed().as_secs()).unwrap_or(u32::MAX))
        };
        let wrong = guesses.get(&address).map_or(0, left);
        if misses && wrong < GUESSES {
            if guesses.len() >= ORIGINS {
                guesses.retain(|_, had| left(had) > 0);
            }
            if guesses.len() < ORIGINS || wrong > 0 {
                guesses.insert(address, (wrong + 1, Instant::now()));
            }
        }
        // Where there is no room to count, nobody guesses for nothing.
        wrong >= GUESSES || wrong == 0 && guesses.len() >= ORIGINS
    }

    /// Makes a client a user that the guard knows.
    ///
    /// # Errors
    /// When the guard knows no such user any more.
    pub(super) fn admit(&self, client: &Client, user: &Arc<User>) -> Result<(), Reply> {
        let users = self.users();
        if !users.iter().any(|known| Arc::ptr_eq(known, user)) {
            return Err(WRONG_PASS);
        }
        client.is(Some(Arc::clone(user)));
        Ok(())
    }

    /// Looks at a password, which takes its time, and lets the client in if it is right.
    ///
    /// # Errors
    /// The reply to a wrong one, and where too many others wait.
    pub(super) async fn verify_password(
        &self,
        client: &Client,
        name: &[u8],
        password: Vec<u8>,
    ) -> Result<(), Reply> {
        let own: Vec<_> = named(&self.users(), name).cloned().collect();
        let origin = self.origin(client.peer.ip(), name);
        let tries = self.tries(origin);
        let turn = async {
            let tries = tries.lock_owned().await;
            sleep_until(tries.next.into()).await;
            let turn = Arc::clone(&self.0.turn).acquire_owned().await;
            // The semaphore is never closed.
            turn.ok().map(|turn| (tries, turn))
        };
        let Ok(Some((mut tries, turn))) = timeout(TIMEOUT, turn).await else { return Err(BUSY) };
        // What has begun goes on where its client does not wait for it, and counts.
        let guard = self.clone();
        let judged = tokio::task::spawn_blocking(move || {
            // A wrong password takes as long for every name, however many passwords that has.
            let are_two = guard.users().windows(2).any(|pair| pair[0].name() == pair[1].name());
            let mut tried =
                (0..own.len().max(1 + usize::from(are_two))).map(|place| own.get(place));
            let right = tried.find(|user| guard.is_right(user.map(|user| &**user), &password));
            drop(turn);
            guard.count(origin.0, own.first().map(|user| &**user), &mut tries, right.is_some());
            right.flatten().cloned()
        });
        match judged.await {
            Ok(Some(user)) => self.admit(client, &user),
            Ok(None) | Err(_) => Err(WRONG_PASS),
        }
    }

    /// Whether this is the user's password. It takes as long for every name, also for one that no
    /// user has.
    fn is_right(&self, user: Option<&User>, password: &[u8]) -> bool {
        if user.is_some_and(|user| user.known.is(password, &self.0.fingerprinter)) {
            return true; // another client came in by it while this one waited
        }
        let own = user.and_then(User::password);
        let hashes = of_each_cost(own, self.users().iter().filter_map(|user| user.password()));
        let mut right = hashes.iter().filter(|hash| hash.is_of(password));
        let fits = right.any(|hash| own == Some(hash));
        if let Some(user) = user.filter(|_| fits) {
            user.known.learn(password, &self.0.fingerprinter);
        }
        // Of a user without a password every one is right.
        fits || user.is_some() && own.is_none()
    }

    /// Notes how it ended, and says so in the log: at the first, the second, the fourth wrong one,
    /// and so on. Names that no user has are not logged: they may be passwords.
    ///
    /// A right one changes nothing: other names are in the same lane, and with a password of its
    /// own a client could guess those of others without waiting.
    fn count(&self, address: IpAddr, user: Option<&User>, tries: &mut Tries, right: bool) {
        if right {
            return;
        }
        let now = Instant::now();
        self.0.denied.passwords.fetch_add(1, Ordering::Relaxed);
        let is_first = now.duration_since(tries.next) > FORGIVEN;
        let wrong = if is_first { 1 } else { tries.wrong.saturating_add(1) };
        let wait = FIRST_WAIT * 2_u32.saturating_pow((wrong - 1).min(10));
        *tries = Tries { wrong, next: now + wait.min(LONGEST_WAIT) };
        if wrong.is_power_of_two() {
            match user.map(User::name) {
                Some(user) => {
                    tracing::warn!(%address, user, wrong, "failed logins; the last one had a wrong password");
                }
                None => {
                    tracing::warn!(%address, wrong, "failed logins; the last one was for an unknown user");
                }
            }
        }
    }

    /// Where a password comes from, and the lane of the name that it is for. Which users there are
    /// makes no difference.
    fn origin(&self, address: IpAddr, name: &[u8]) -> Origin {
        (network(address), self.0.lanes.hash_one(name) % LANES)
    }

    /// What came from an origin so far.
    fn tries(&self, origin: Origin) -> Arc<tokio::sync::Mutex<Tries>> {
        let mut origins = self.0.origins.lock().unwrap_or_else(PoisonError::into_inner);
        if origins.len() >= ORIGINS {
            let now = Instant::now();
            let matters = |tries: &Arc<tokio::sync::Mutex<Tries>>| {
                tries.try_lock().map_or(true, |tries| tries.next > now)
            };
            origins.retain(|_, tries| Arc::strong_count(tries) > 1 || matters(tries));
        }
        let new = || Tries { wrong: 0, next: Instant::now() };
        let tries = origins.entry(origin);
        Arc::clone(tries.or_insert_with(|| Arc::new(tokio::sync::Mutex::new(new()))))
    }

    /// Counts what a user was not allowed; its reply.
    pub(super) fn refuse(&self, refusal: Refusal) -> Reply {
        let Denied { commands, keys, channels, .. } = &self.0.denied;
        let counter = match refusal {
            Refusal::Command(_) => commands,
            Refusal::Key => keys,
            Refusal::Channel => channels,
        };
        counter.fetch_add(1, Ordering::Relaxed);
        refusal.reply()
    }

    fn users(&self) -> RwLockReadGuard<'_, Vec<Arc<User>>> {
        // They are replaced as a whole.
        self.0.users.read().unwrap_or_else(PoisonError::into_inner)
    }
}

fn or_anybody(users: Vec<User>) -> Vec<Arc<User>> {
    let anybody = users.is_empty().then(User::anybody);
    users.into_iter().chain(anybody).flat_map(User::by_password).map(Arc::new).collect()
}

/// The user of this name, once for each of its passwords.
fn named<'a>(users: &'a [Arc<User>], name: &'a [u8]) -> impl Iterator<Item = &'a Arc<User>> {
    users.iter().filter(move |user| user.name().as_bytes() == name)
}

/// The user of clients that say nothing.
fn open_to_all(users: &[Arc<User>]) -> Option<&Arc<User>> {
    named(users, DEFAULT.as_bytes()).find(|user| user.password().is_none())
}

/// An address, or the network that one machine may choose its addresses from.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => {
            let prefix = u128::from(address) & !u128::from(u64::MAX);
            IpAddr::V6(Ipv6Addr::from(prefix))
        }
        address => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::password::PasswordHash;
    use std::net::SocketAddr;

    /// A wrong password for a name that no user has makes the next one wait as long for a user's
    /// name as for any other of its lane.
    #[tokio::test]
    async fn how_long_a_password_waits_does_not_tell_which_users_there_are() {
        let hash = PasswordHash::of(b"a").unwrap();
        let guard = Guard::of(vec![User::new("app", Some(&hash), &[], &[]).unwrap()]);
        let at = SocketAddr::from(([127, 0, 0, 1], 1));
        let client = guard.clients().register(1, 0, (at, at));
        let origin = |name: &str| guard.origin(at.ip(), name.as_bytes());
        let mut names = (0..).map(|number| format!("no-user-{number}"));
        let stranger = names.find(|name| origin(name) == origin("app")).unwrap();
        let wrong = async || guard.tries(origin("app")).lock().await.wrong;
        for (name, password, is_right, expected) in [
            (stranger.as_str(), "a", false, 1),
            ("app", "b", false, 2),
            ("app", "a", true, 2),
            (stranger.as_str(), "a", false, 3),
        ] {
            let judged =
                guard.verify_password(&client, name.as_bytes(), password.as_bytes().to_vec()).await;
            assert_eq!((judged.is_ok(), wrong().await), (is_right, expected), "{name} {password}");
        }
    }

    #[test]
    fn an_address_that_has_guessed_too_often_waits_and_others_do_not() {
        let (guard, [one, other]) =
            (Guard::default(), [[127, 0, 0, 1], [10, 0, 0, 1]].map(IpAddr::from));
        for _ in 0..GUESSES {
            assert!(!guard.has_guessed(one, true));
        }
        assert!(guard.has_guessed(one, false) && !guard.has_guessed(other, false));
    }
}
