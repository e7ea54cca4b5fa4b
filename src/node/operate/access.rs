//! What a node reports of its users, its certificate, and changes of its files that it has not
//! applied.

use crate::resp::{Lines, Tls};
use crate::status::NodeHealth;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// How long before its end a certificate is warned of. Tools that renew one of 90 days do so 30
/// days before.
const EXPIRES_SOON: Duration = Duration::from_secs(28 * 24 * 60 * 60);

/// The state of a node's client listener, as the tasks that follow its files keep it.
pub(crate) struct Access {
    tls: Option<Tls>,
    /// The fingerprint of the users that are in effect.
    users: Mutex<String>,
    unapplied: Mutex<BTreeMap<Unapplied, String>>,
}

/// What can be in a file and not in effect.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) enum Unapplied {
    /// When the cluster file cannot be read, or has a change that is refused.
    File,
    /// When it has settings that a node takes only when it starts.
    Settings,
    /// When the certificate's files cannot be used.
    Certificate,
}

impl Access {
    /// Of a node that starts with this certificate, and with the users of this fingerprint.
    pub fn new(tls: Option<Tls>, users: String) -> Self {
        Access { tls, users: Mutex::new(users), unapplied: Mutex::default() }
    }

    /// The users of this fingerprint are in effect from now on.
    pub fn set_users(&self, fingerprint: String) {
        *lock(&self.users) = fingerprint;
    }

    /// Keeps why something is not in effect, and logs that if it is new; `None` when it is.
    pub fn set_unapplied(&self, what: Unapplied, why: Option<String>) {
        let mut unapplied = lock(&self.unapplied);
        let before = unapplied.remove(&what);
        let Some(why) = why else { return };
        if before.as_ref() != Some(&why) {
            tracing::warn!("{why}");
        }
        unapplied.insert(what, why);
    }

    /// Adds all of it to what the node reports.
    pub fn report(&self, health: &mut NodeHealth) {
        health.users = Some(lock(&self.users).clone());
        health.warnings.extend(lock(&self.unapplied).values().cloned());
        health.problems.extend(self.invalid_certificate());
        health.warnings.extend(self.expiring_certificate());
    }

    /// That the certificate which clients are shown is not valid, if so.
    pub fn invalid_certificate(&self) -> Option<String> {
        let fault = self.tls.as_ref()?.validity().fault(SystemTime::now())?;
        Some(format!("the TLS certificate {fault}, so clients refuse it: replace it"))
    }

    /// That it ends soon, if so.
    pub fn expiring_certificate(&self) -> Option<String> {
        let until = self.tls.as_ref()?.validity().until;
        let left = until.duration_since(SystemTime::now()).ok()?;
        let date = humantime::format_rfc3339_seconds(until);
        (left < EXPIRES_SOON).then(|| format!("the TLS certificate expires at {date}: renew it"))
    }

    /// What `INFO` says of the certificate: when it ends, in seconds since 1970 and from now.
    pub fn lines(&self) -> Lines {
        let Some(tls) = &self.tls else { return Lines::new() };
        let since = |time| tls.validity().until.duration_since(time).unwrap_or_default().as_secs();
        [("expires_at", UNIX_EPOCH), ("expires_in_seconds", SystemTime::now())]
            .map(|(name, time)| (format!("tls_certificate_{name}"), since(time).to_string()))
            .into()
    }
}

/// Each value is replaced as a whole, so a poisoned lock is sound.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
