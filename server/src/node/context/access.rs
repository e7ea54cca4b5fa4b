//! Reports a node's users, its certificate, and configuration changes that have not taken effect.

use crate::mutex::lock;
use crate::resp::{Lines, Tls};
use crate::status::NodeHealth;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Remaining validity below which a certificate causes a warning. Renewal tools replace a 90-day
/// certificate 30 days before it expires.
const EXPIRES_SOON: Duration = Duration::from_secs(28 * 24 * 60 * 60);

/// The status of the node's users and TLS certificate, updated by the tasks that reload them.
pub(crate) struct Access {
    tls: Option<Tls>,
    /// The fingerprint of the users that are in effect.
    users: Mutex<String>,
    unapplied: Mutex<BTreeMap<Unapplied, String>>,
}

/// The kind of configuration change that has not taken effect.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) enum Unapplied {
    /// The cluster file cannot be read, or has a change that is refused.
    File,
    /// The cluster file has settings that need a restart.
    Settings,
    /// The certificate's files cannot be used.
    Certificate,
}

impl Access {
    /// Creates the initial state. `users` is the fingerprint of the users.
    pub fn new(tls: Option<Tls>, users: String) -> Self {
        Access { tls, users: Mutex::new(users), unapplied: Mutex::default() }
    }

    /// Records the fingerprint of the users now in effect.
    pub fn set_users(&self, fingerprint: String) {
        *lock(&self.users) = fingerprint;
    }

    /// Records why a configuration change has not taken effect, and logs the reason if it is new.
    /// `None` clears the record.
    pub fn set_unapplied(&self, what: Unapplied, why: Option<String>) {
        let mut unapplied = lock(&self.unapplied);
        let before = unapplied.remove(&what);
        let Some(why) = why else { return };
        if before.as_ref() != Some(&why) {
            warn!("{why}");
        }
        unapplied.insert(what, why);
    }

    /// Adds the users' fingerprint, unapplied changes and certificate trouble to `health`.
    pub fn report(&self, health: &mut NodeHealth) {
        health.users = Some(lock(&self.users).clone());
        health.warnings.extend(lock(&self.unapplied).values().cloned());
        health.problems.extend(self.invalid_certificate());
        health.warnings.extend(self.expiring_certificate());
    }

    /// Returns a message if the certificate has expired or is not valid yet.
    pub fn invalid_certificate(&self) -> Option<String> {
        let fault = self.tls.as_ref()?.validity().fault(SystemTime::now())?;
        Some(format!("the TLS certificate {fault}, so clients refuse it: replace it"))
    }

    /// Returns a warning if the certificate expires soon.
    pub fn expiring_certificate(&self) -> Option<String> {
        let until = self.tls.as_ref()?.validity().until;
        let left = until.duration_since(SystemTime::now()).ok()?;
        let date = humantime::format_rfc3339_seconds(until);
        (left < EXPIRES_SOON).then(|| format!("the TLS certificate expires at {date}: renew it"))
    }

    /// Returns the `INFO` fields for the certificate's expiry: Unix time, and seconds from now.
    pub fn lines(&self) -> Lines {
        let Some(tls) = &self.tls else { return Lines::new() };
        let since = |time| tls.validity().until.duration_since(time).unwrap_or_default().as_secs();
        [("expires_at", UNIX_EPOCH), ("expires_in_seconds", SystemTime::now())]
            .map(|(name, time)| (format!("tls_certificate_{name}"), since(time).to_string()))
            .into()
    }
}
