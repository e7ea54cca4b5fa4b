//! Authenticates clients, and throttles password guessing.
//!
//! A new client is the user `default` if that user has no password. Otherwise it must log in with
//! `AUTH` or `HELLO … AUTH`. A password that is not cached is hashed on a separate thread, one at a
//! time in the whole node, so that guessing costs other clients little. After a wrong password, the
//! next attempt from that address waits, twice as long each time and up to a second, even if the
//! client disconnected before the reply.
//!
//! Neither the login delay nor the hashing time reveals whether a user exists. A randomly keyed
//! hash divides user names into a few [`BUCKETS`], and attempts from one address in one bucket wait
//! for each other. So a program with a wrong password delays few other clients on its machine, and
//! inventing names gives no more guesses.
//!
//! Users can change while clients are connected. A client whose user or password is removed is
//! disconnected; the others get their new rights at once. A user with two passwords has one entry
//! for each.

use super::client::{Client, Clients};
use super::password::{Fingerprinter, one_per_cost};
use super::users::{DEFAULT, Refusal, User};
use crate::mutex::lock;
use crate::tasks::spawn_blocking;
use chainring_commands::Reply;
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard};
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;
use tokio::time::{sleep_until, timeout};

/// The backoff delay after the first failed login. It grows up to `LONGEST_WAIT`.
const FIRST_WAIT: Duration = Duration::from_millis(50);
const LONGEST_WAIT: Duration = Duration::from_secs(1);

/// Time without a failed login after which the backoff starts over.
const BACKOFF_RESET: Duration = Duration::from_secs(600);

/// Maximum time that a login waits for its verification to start.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Size at which the throttling tables drop their idle entries.
const ORIGINS: usize = 4096;

/// Number of buckets of user names per address, each with its own backoff.
const BUCKETS: u64 = 8;

/// Burst of password cache misses allowed per address, refilled at one per second. Beyond it, the
/// address's logins bypass the cache and are throttled.
const GUESSES: u32 = 100;

/// A server's users and login checks. Clones share their state.
#[derive(Clone, Debug)]
pub struct Authenticator(Arc<AuthState>);

#[derive(Debug)]
struct AuthState {
    users: RwLock<Vec<Arc<User>>>,
    clients: Arc<Clients>,
    fingerprinter: Fingerprinter,
    /// Lets one password be hashed at a time.
    permit: Arc<Semaphore>,
    /// Hashes user names to buckets.
    buckets: RandomState,
    origins: Mutex<HashMap<Origin, Arc<tokio::sync::Mutex<Backoff>>>>,
    /// Each address's recent password cache misses, and the time of the last one.
    guesses: Mutex<HashMap<IpAddr, (u32, Instant)>>,
    denied: Denied,
}

/// The key for login backoff: the client's address, and the bucket of the user name.
type Origin = (IpAddr, u64);

/// The login backoff of one [`Origin`].
#[derive(Debug)]
struct Backoff {
    /// Number of failed logins since the backoff was last reset.
    wrong: u32,
    /// Earliest time at which the next password is verified.
    next: Instant,
}

/// Counts of denied logins, commands, keys and channels, for `INFO`.
#[derive(Debug, Default)]
pub(super) struct Denied {
    pub(super) passwords: AtomicU64,
    pub(super) commands: AtomicU64,
    pub(super) keys: AtomicU64,
    pub(super) channels: AtomicU64,
}

/// The result of looking credentials up in the password cache.
#[derive(Debug)]
pub(super) enum CacheLookup {
    /// The credentials belong to this user.
    Hit(Arc<User>),
    /// The password needs a full verification.
    Miss,
}

/// The error for a wrong password or an unknown user.
const WRONG_PASS: Reply =
    Reply::error("WRONGPASS invalid username-password pair or user is disabled.");

impl Default for Authenticator {
    /// Lets every client do everything.
    fn default() -> Self {
        Authenticator::of(Vec::new())
    }
}

impl Authenticator {
    /// Creates an authenticator for these users. Without any, every client may do everything.
    pub fn of(users: Vec<User>) -> Self {
        Authenticator(Arc::new(AuthState {
            users: RwLock::new(or_anybody(users)),
            clients: Arc::default(),
            fingerprinter: Fingerprinter::default(),
            permit: Arc::new(Semaphore::new(1)),
            buckets: RandomState::new(),
            origins: Mutex::default(),
            guesses: Mutex::default(),
            denied: Denied::default(),
        }))
    }

    /// Returns whether users are configured. If not, every client may do everything.
    pub fn knows_users(&self) -> bool {
        !matches!(&self.users()[..], [only] if only.is_anybody())
    }

    /// Replaces all users, and returns whether anything changed.
    pub fn replace(&self, users: Vec<User>) -> bool {
        self.replace_by(or_anybody(users))
    }

    /// Removes all users, which disconnects every client and refuses all logins. Returns whether
    /// anything changed.
    pub(crate) fn revoke_all(&self) -> bool {
        self.replace_by(Vec::new())
    }

    fn replace_by(&self, users: Vec<Arc<User>>) -> bool {
        // The write lock keeps clients from logging in during the change.
        let mut known = self.0.users.write().unwrap_or_else(PoisonError::into_inner);
        let kept = |user: Arc<User>| {
            let same = known.iter().find(|known| known.same_as(&user));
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
                // Leave an unchanged user's client alone, so that it keeps the read permission that
                // `Client::grant` added for a ring backup.
                Some(newer) if Arc::ptr_eq(newer, &user) => {}
                // A subscriber that loses rights is closed, or it would silently miss messages.
                Some(newer)
                    if client.listens.load(Ordering::Relaxed) && !newer.receives_all_of(&user) =>
                {
                    client.set_user(Some(Arc::clone(newer)));
                    client.kill();
                }
                Some(newer) => client.set_user(Some(Arc::clone(newer))),
                None => client.kill(),
            }
        });
        *known = newer;
        true
    }

    /// Returns the server's connected clients.
    pub(super) fn clients(&self) -> &Arc<Clients> {
        &self.0.clients
    }

    pub(super) fn denied(&self) -> &Denied {
        &self.0.denied
    }

    /// Returns each user's line of `ACL LIST`.
    pub(super) fn rules(&self) -> Vec<String> {
        self.of_each_user(User::rules)
    }

    /// Returns the names of the users.
    pub(super) fn names(&self) -> Vec<String> {
        self.of_each_user(|user| user.name().to_string())
    }

    fn of_each_user(&self, text: impl Fn(&User) -> String) -> Vec<String> {
        let users = self.users();
        users.chunk_by(|one, next| one.name() == next.name()).map(|it| text(&it[0])).collect()
    }

    /// Logs a client in as `default` if that user has no password, and otherwise logs it out.
    pub(super) fn log_in_default(&self, client: &Client) {
        let users = self.users();
        client.set_user(open_to_all(&users).cloned());
    }

    /// Returns whether clients are logged in without `AUTH`.
    pub(super) fn is_open(&self) -> bool {
        open_to_all(&self.users()).is_some()
    }

    /// Looks credentials up in the password cache, unless the client's address has caused too many
    /// cache misses.
    pub(super) fn lookup_cached(
        &self,
        client: &Client,
        name: &[u8],
        password: &[u8],
    ) -> CacheLookup {
        let address = network(client.peer.ip());
        if self.is_throttled(address, false) {
            return CacheLookup::Miss;
        }
        let users = self.users();
        let fits = |it: &&Arc<User>| {
            it.password().is_none() || it.known.is(password, &self.0.fingerprinter)
        };
        match named(&users, name).find(fits) {
            Some(user) => CacheLookup::Hit(Arc::clone(user)),
            None => {
                self.is_throttled(address, true);
                CacheLookup::Miss
            }
        }
    }

    /// Returns whether an address has used up its allowance of password cache misses. If `misses`
    /// is set, counts one more miss.
    ///
    /// The cache miss is counted before any await, so that a client cannot evade the count by
    /// disconnecting early.
    fn is_throttled(&self, address: IpAddr, misses: bool) -> bool {
        let mut guesses = lock(&self.0.guesses);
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
        // When the table is full, untracked addresses get no free guesses.
        wrong >= GUESSES || wrong == 0 && guesses.len() >= ORIGINS
    }

    /// Logs a client in as `user`.
    ///
    /// # Errors
    /// When the user has been changed or removed meanwhile.
    pub(super) fn admit(&self, client: &Client, user: &Arc<User>) -> Result<(), Reply> {
        let users = self.users();
        if !users.iter().any(|known| Arc::ptr_eq(known, user)) {
            return Err(WRONG_PASS);
        }
        client.set_user(Some(Arc::clone(user)));
        Ok(())
    }

    /// Verifies a password against its slow hash, and logs the client in if it is right. Closes the
    /// connection if too many other logins are waiting.
    ///
    /// # Errors
    /// When the password is wrong.
    pub(super) async fn verify_password(
        &self,
        client: &Client,
        name: &[u8],
        password: Vec<u8>,
    ) -> Result<(), Reply> {
        let own: Vec<_> = named(&self.users(), name).cloned().collect();
        let origin = self.origin(client.peer.ip(), name);
        let backoff = self.backoff(origin);
        let permit = async {
            let backoff = backoff.lock_owned().await;
            sleep_until(backoff.next.into()).await;
            let permit = Arc::clone(&self.0.permit).acquire_owned().await;
            // The semaphore is never closed.
            permit.ok().map(|permit| (backoff, permit))
        };
        let Ok(Some((mut backoff, permit))) = timeout(TIMEOUT, permit).await else {
            // Libraries do not repeat a login that is refused, but they connect again.
            debug!(peer = %client.peer, "closing a connection whose login has waited too long");
            client.kill();
            return std::future::pending().await;
        };
        // Verification finishes and a failure is counted even if the client disconnects.
        let guard = self.clone();
        let verified = spawn_blocking(move || {
            // Rejecting a password must take equally long for every user, whether the user has one
            // password or two.
            let are_two = guard.users().windows(2).any(|pair| pair[0].name() == pair[1].name());
            let mut tried =
                (0..own.len().max(1 + usize::from(are_two))).map(|place| own.get(place));
            let right = tried.find(|user| guard.is_right(user.map(|user| &**user), &password));
            drop(permit);
            guard.count(origin.0, own.first().map(|user| &**user), &mut backoff, right.is_some());
            right.flatten().cloned()
        });
        match verified.await {
            Ok(Some(user)) => self.admit(client, &user),
            Ok(None) | Err(_) => Err(WRONG_PASS),
        }
    }

    /// Returns whether `password` is the user's. Rejecting a wrong password takes equally long for
    /// every user, and for an unknown user.
    fn is_right(&self, user: Option<&User>, password: &[u8]) -> bool {
        if user.is_some_and(|user| user.known.is(password, &self.0.fingerprinter)) {
            return true; // another login cached this password while this login waited
        }
        let own = user.and_then(User::password);
        let hashes = one_per_cost(own, self.users().iter().filter_map(|user| user.password()));
        let mut right = hashes.iter().filter(|hash| hash.verify(password));
        let fits = right.any(|hash| own == Some(hash));
        if let Some(user) = user.filter(|_| fits) {
            user.known.learn(password, &self.0.fingerprinter);
        }
        // A user without a password accepts any password.
        fits || user.is_some() && own.is_none()
    }

    /// Extends the backoff after a failed login, and logs the 1st, 2nd, 4th failure and so on.
    /// Unknown user names are not logged: they may be passwords.
    ///
    /// A successful login does not reset the backoff. Several user names share one backoff, so a
    /// client could otherwise log in as itself to clear the delay between guesses at other users'
    /// passwords.
    fn count(&self, address: IpAddr, user: Option<&User>, backoff: &mut Backoff, right: bool) {
        if right {
            return;
        }
        let now = Instant::now();
        self.0.denied.passwords.fetch_add(1, Ordering::Relaxed);
        let is_first = now.duration_since(backoff.next) > BACKOFF_RESET;
        let wrong = if is_first { 1 } else { backoff.wrong.saturating_add(1) };
        let wait = FIRST_WAIT * 2_u32.saturating_pow((wrong - 1).min(10));
        *backoff = Backoff { wrong, next: now + wait.min(LONGEST_WAIT) };
        if wrong.is_power_of_two() {
            match user.map(User::name) {
                Some(user) => {
                    warn!(%address, user, wrong, "failed logins; the last one had a wrong password");
                }
                None => {
                    warn!(%address, wrong, "failed logins; the last one was for an unknown user");
                }
            }
        }
    }

    /// Returns the backoff key for a login. It does not depend on which users exist.
    fn origin(&self, address: IpAddr, name: &[u8]) -> Origin {
        (network(address), self.0.buckets.hash_one(name) % BUCKETS)
    }

    /// Returns the backoff state of an origin, creating it if needed.
    fn backoff(&self, origin: Origin) -> Arc<tokio::sync::Mutex<Backoff>> {
        let mut origins = lock(&self.0.origins);
        if origins.len() >= ORIGINS {
            let now = Instant::now();
            let matters = |backoff: &Arc<tokio::sync::Mutex<Backoff>>| {
                backoff.try_lock().map_or(true, |backoff| backoff.next > now)
            };
            origins.retain(|_, backoff| Arc::strong_count(backoff) > 1 || matters(backoff));
        }
        let new = || Backoff { wrong: 0, next: Instant::now() };
        let backoff = origins.entry(origin);
        Arc::clone(backoff.or_insert_with(|| Arc::new(tokio::sync::Mutex::new(new()))))
    }

    /// Counts a denied command, and returns its error reply.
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
        // Poisoning is harmless, since the list is only replaced whole.
        self.0.users.read().unwrap_or_else(PoisonError::into_inner)
    }
}

fn or_anybody(users: Vec<User>) -> Vec<Arc<User>> {
    let anybody = users.is_empty().then(User::anybody);
    users.into_iter().chain(anybody).flat_map(User::by_password).map(Arc::new).collect()
}

/// Returns the entries of the user with this name, one per password.
fn named<'a>(users: &'a [Arc<User>], name: &'a [u8]) -> impl Iterator<Item = &'a Arc<User>> {
    users.iter().filter(move |user| user.name().as_bytes() == name)
}

/// Returns the user `default`, if it has no password.
fn open_to_all(users: &[Arc<User>]) -> Option<&Arc<User>> {
    named(users, DEFAULT.as_bytes()).find(|user| user.password().is_none())
}

/// Returns the address by which logins are throttled: the whole IPv4 address, or the /64 prefix for
/// IPv6, since a host can choose any address within its prefix.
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

    /// A failed login with an unknown name delays the next attempt in the same hash bucket of user
    /// names, whether or not that attempt is for a real user.
    #[tokio::test]
    async fn how_long_a_password_waits_does_not_tell_which_users_there_are() {
        let hash = PasswordHash::of(b"a").unwrap();
        let guard = Authenticator::of(vec![User::new("app", Some(&hash), &[], &[]).unwrap()]);
        let at = SocketAddr::from(([127, 0, 0, 1], 1));
        let client = guard.clients().register(1, 0, (at, at));
        let origin = |name: &str| guard.origin(at.ip(), name.as_bytes());
        let mut names = (0..).map(|number| format!("no-user-{number}"));
        let unknown = names.find(|name| origin(name) == origin("app")).unwrap();
        let wrong = async || guard.backoff(origin("app")).lock().await.wrong;
        for (name, password, is_right, expected) in [
            (unknown.as_str(), "a", false, 1),
            ("app", "b", false, 2),
            ("app", "a", true, 2),
            (unknown.as_str(), "a", false, 3),
        ] {
            let verified =
                guard.verify_password(&client, name.as_bytes(), password.as_bytes().to_vec()).await;
            assert_eq!(
                (verified.is_ok(), wrong().await),
                (is_right, expected),
                "{name} {password}"
            );
        }
    }

    #[test]
    fn an_address_that_has_guessed_too_often_waits_and_others_do_not() {
        let (guard, [one, other]) =
            (Authenticator::default(), [[127, 0, 0, 1], [10, 0, 0, 1]].map(IpAddr::from));
        for _ in 0..GUESSES {
            assert!(!guard.is_throttled(one, true));
        }
        assert!(guard.is_throttled(one, false) && !guard.is_throttled(other, false));
    }
}
