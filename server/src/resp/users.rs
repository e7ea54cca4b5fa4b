//! Users, and what each may do.
//!
//! A user has a name, a password hash, [`Rights`], and optional patterns that keys and channels
//! have to match. The command table lists the rights that each command needs, so for a user without
//! patterns the check is one bitmask comparison.
//!
//! The pattern `*` is the same as no pattern. A channel that begins with `__key` and is no keyspace
//! notification needs all keys. `PUBSUB CHANNELS` leaves forbidden channels out, and commands that
//! name one are refused. No client may publish on Sentinel's channels, because libraries connect to
//! the address in such a message.
//!
//! A subscriber is closed if its user loses `read` or a pattern. A blocked command that the user
//! may no longer run ends with `NOPERM`, and takes nothing. A running node without users refuses
//! all clients once `without-passwords` is deleted.

use super::password::{self, CachedPassword, PasswordHash};
use chainring_commands::glob::Pattern;
use chainring_commands::{Reply, channel};
use serde::{Deserialize, Serialize};

/// A user's permission in the cluster file.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Permission {
    /// Allows reading values and listing keys.
    Read,
    /// Allows writing and deleting.
    Write,
    /// Allows operators' commands, such as changing the membership or closing other connections.
    Admin,
}

/// A set of rights that a client has, or that a command needs.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) struct Rights(u8);

impl Rights {
    /// The empty set, which a client has before login.
    pub(super) const NONE: Rights = Rights(0);
    /// Being logged in as any user.
    pub(super) const LOGIN: Rights = Rights(1);
    /// Running and loading scripts, which comes with either `READ` or `WRITE`.
    pub(super) const SCRIPTS: Rights = Rights(64).and(Rights::LOGIN);
    pub(super) const READ: Rights = Rights(2).and(Rights::SCRIPTS);
    pub(super) const WRITE: Rights = Rights(4).and(Rights::SCRIPTS);
    pub(super) const ADMIN: Rights = Rights(8).and(Rights::LOGIN);
    /// Access to all keys, without patterns.
    pub(super) const EVERY_KEY: Rights = Rights(16);
    /// Access to all keys and all channels, without patterns.
    pub(super) const NO_PATTERNS: Rights = Rights(32).and(Rights::EVERY_KEY);
    /// The union of `READ`, `WRITE` and `ADMIN`.
    const ALL: Rights = Rights::READ.and(Rights::WRITE).and(Rights::ADMIN);

    /// Returns the union of two sets.
    #[inline]
    pub(super) const fn and(self, other: Rights) -> Rights {
        Rights(self.0 | other.0)
    }

    /// Returns whether this set contains all of `other`.
    #[inline]
    pub(super) const fn has(self, other: Rights) -> bool {
        other.0 & !self.0 == 0
    }

    pub(super) const fn bits(self) -> u8 {
        self.0
    }

    /// Rebuilds a set from its [`bits`](Self::bits).
    #[inline]
    pub(super) const fn of_bits(bits: u8) -> Rights {
        Rights(bits)
    }
}

/// A user of a server, with its password hash and permissions.
#[derive(Debug)]
pub struct User {
    name: String,
    /// The password's hash. Without one, any client may log in as this user.
    password: Option<PasswordHash>,
    rights: Rights,
    keys: Patterns,
    channels: Patterns,
    /// Caches the verified password, so that later logins skip the slow hash.
    pub(super) known: CachedPassword,
}

/// The glob patterns for allowed key or channel names, in source and compiled form. A name must
/// match at least one. `None` allows all names.
#[derive(Clone, Debug)]
struct Patterns(Option<(Vec<String>, Vec<Pattern>)>);

impl Patterns {
    const ALL: Patterns = Patterns(None);

    fn new(texts: &[String]) -> Result<Self, String> {
        let compiled = texts.iter().map(|text| {
            Pattern::new(text.as_bytes())
                .map_err(|_| format!("a pattern of {} bytes is too long", text.len()))
        });
        let compiled = compiled.collect::<Result<_, _>>()?;
        let matches_all = |text: &String| !text.is_empty() && text.bytes().all(|byte| byte == b'*');
        Ok(Patterns((!texts.iter().any(matches_all)).then(|| (texts.to_vec(), compiled))))
    }

    fn texts(&self) -> Option<Vec<&[u8]>> {
        self.0.as_ref().map(|(texts, _)| texts.iter().map(String::as_bytes).collect())
    }

    fn compiled(&self) -> Option<&[Pattern]> {
        self.0.as_ref().map(|(_, compiled)| &compiled[..])
    }

    /// Returns whether these patterns allow all names, or contain each pattern of `other`.
    fn includes(&self, other: &Patterns) -> bool {
        let Some(own) = self.texts() else { return true };
        other.texts().is_some_and(|others| others.iter().all(|text| own.contains(text)))
    }

    /// Formats the patterns as `ACL LIST` does, each prefixed with `sign`.
    fn rules(&self, sign: char) -> String {
        let Some((texts, _)) = &self.0 else { return format!(" {sign}*") };
        texts.iter().map(|text| format!(" {sign}{text}")).collect::<Vec<_>>().concat()
    }
}

/// The user name for clients that do not specify one.
pub(super) const DEFAULT: &str = "default";

/// Maximum length of a user name.
const LONGEST_NAME: usize = 64;

impl User {
    /// Creates a user with the permissions `may` on keys that match a pattern in `keys`, or on all
    /// keys if that is empty.
    ///
    /// # Errors
    /// When the name, the hash or a pattern is invalid.
    pub fn new(
        name: &str,
        password: Option<&PasswordHash>,
        may: &[Permission],
        keys: &[String],
    ) -> Result<Self, String> {
        let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_.@".contains(byte);
        if name.is_empty() || name.len() > LONGEST_NAME || !name.as_bytes().iter().all(is_plain) {
            return Err(format!(
                "name = {name:?} is not a valid user name: use up to {LONGEST_NAME} letters, \
                 digits, -, _, . and @"
            ));
        }
        if let Some(password) = password {
            (password.each().try_for_each(|hash| password::check(&hash)))
                .map_err(|why| format!("the password of user {name} {why}"))?;
        } else if name != DEFAULT {
            return Err(format!(
                "user {name} has no password, which is allowed only for `{DEFAULT}`, the user of \
                 clients that do not log in: set one with `chainring passwd {name}`"
            ));
        }
        let keys = if keys.is_empty() { Patterns::ALL } else { Patterns::new(keys)? };
        let rights = may.iter().map(|may| match may {
            Permission::Read => Rights::READ,
            Permission::Write => Rights::WRITE,
            Permission::Admin => Rights::ADMIN,
        });
        Ok(User {
            name: name.to_string(),
            password: password.cloned(),
            rights: rights.fold(Rights::LOGIN, Rights::and),
            keys,
            channels: Patterns::ALL,
            known: CachedPassword::default(),
        })
    }

    /// Restricts the user to the channels that match one of the patterns. An empty list allows
    /// none. Without this call, a user may use all channels.
    ///
    /// # Errors
    /// When a pattern is too long.
    pub fn with_channels(self, patterns: &[String]) -> Result<Self, String> {
        Ok(User { channels: Patterns::new(patterns)?, ..self })
    }

    /// Creates the unrestricted user that all clients share when no users are configured.
    pub(super) fn anybody() -> Self {
        User {
            name: DEFAULT.to_string(),
            password: None,
            rights: Rights::ALL,
            keys: Patterns::ALL,
            channels: Patterns::ALL,
            known: CachedPassword::default(),
        }
    }

    /// Splits this user into one entry per password. A client gets the entry whose password it
    /// gave.
    pub(super) fn by_password(self) -> Vec<User> {
        let Some(passwords) = &self.password else { return vec![self] };
        let with = |password| User {
            name: self.name.clone(),
            password: Some(password),
            rights: self.rights,
            keys: self.keys.clone(),
            channels: self.channels.clone(),
            known: CachedPassword::default(),
        };
        passwords.each().map(with).collect()
    }

    /// Returns whether this is the unrestricted `default` user without a password.
    pub(super) fn is_anybody(&self) -> bool {
        self.password.is_none()
            && self.rights() == Rights::ALL.and(Rights::NO_PATTERNS)
            && self.name == DEFAULT
    }

    /// Returns the user's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub(super) fn password(&self) -> Option<&PasswordHash> {
        self.password.as_ref()
    }

    pub(super) fn rights(&self) -> Rights {
        self.rights.and(match (&self.keys.0, &self.channels.0) {
            (None, None) => Rights::NO_PATTERNS,
            (None, Some(_)) => Rights::EVERY_KEY,
            (Some(_), _) => Rights::NONE,
        })
    }

    /// Returns whether both users have the same name, password, rights and patterns.
    pub(super) fn same_as(&self, other: &User) -> bool {
        (&self.name, &self.password, self.rights) == (&other.name, &other.password, other.rights)
            && self.keys.texts() == other.keys.texts()
            && self.channels.texts() == other.channels.texts()
    }

    /// Returns whether this user's patterns allow a key.
    pub(super) fn may_use(&self, key: &[u8]) -> bool {
        self.keys.compiled().is_none_or(|patterns| patterns.iter().any(|it| it.matches(key)))
    }

    /// Returns whether this user may publish or receive `payload` on the channel `name`. If
    /// `payload` is `None`, returns whether the user may subscribe.
    pub(super) fn may_use_channel(&self, name: &[u8], payload: Option<&[u8]>) -> bool {
        channel::allows(self.keys.compiled(), self.channels.compiled(), name, payload)
    }

    /// Returns whether this user is sure to get every message that `other` gets.
    pub(super) fn receives_all_of(&self, other: &User) -> bool {
        self.rights.has(Rights::READ)
            && self.keys.includes(&other.keys)
            && self.channels.includes(&other.channels)
    }

    /// Returns the rights that replicas enforce inside this user's scripts and transactions.
    pub(super) fn inside_scripts(&self) -> chainring_commands::Rights<'_> {
        let mut rights = chainring_commands::Rights::default();
        rights.user = &self.name;
        rights.may_read = self.rights.has(Rights::READ);
        rights.may_write = self.rights.has(Rights::WRITE);
        rights.is_admin = self.rights.has(Rights::ADMIN);
        (rights.patterns, rights.channels) = (self.keys.texts(), self.channels.texts());
        rights
    }

    /// Builds the refusal of a command that this user may not run.
    pub(super) fn may_not(&self, command: &str) -> Refusal {
        let name = &self.name;
        Refusal::Command(format!(
            "NOPERM User {name} has no permissions to run the '{command}' command"
        ))
    }

    /// Formats the user's line of `ACL LIST` in Redis's rule syntax, without hashes.
    pub(super) fn rules(&self) -> String {
        let mut rules = format!("user {} on", self.name);
        if self.password.is_none() {
            rules.push_str(" nopass");
        }
        rules.push_str(&self.keys.rules('~'));
        if self.channels.0.is_some() {
            rules.push_str(" resetchannels");
        }
        rules.push_str(&self.channels.rules('&'));
        rules.push_str(" -@all +@connection");
        let rights =
            [(Rights::READ, " +@read"), (Rights::WRITE, " +@write"), (Rights::ADMIN, " +@admin")];
        for (_, rule) in rights.iter().filter(|(right, _)| self.rights.has(*right)) {
            rules.push_str(rule);
        }
        rules
    }
}

/// Why a user may not do something.
#[derive(Debug, Eq, PartialEq)]
pub(super) enum Refusal {
    /// The command is not allowed. Holds the error text.
    Command(String),
    /// One of the command's keys is not allowed.
    Key,
    /// One of the command's channels is not allowed.
    Channel,
}

impl Refusal {
    /// Returns Redis's error for this refusal.
    pub(super) fn reply(self) -> Reply {
        match self {
            Refusal::Command(text) => Reply::Error(text.into()),
            Refusal::Key => Reply::error("NOPERM No permissions to access a key"),
            Refusal::Channel => Reply::error("NOPERM No permissions to access a channel"),
        }
    }
}
