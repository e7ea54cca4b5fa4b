//! Which parts of a command `MONITOR` and the slow log must not show.

/// Where a command may have a password.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Secrets {
    None,
    /// In any argument. All of them are redacted.
    Arguments,
    /// After a protocol version and the option `AUTH`, which `MONITOR` shows.
    AuthOption,
    /// In a setting. `MONITOR` leaves the command out.
    Settings,
}

impl Secrets {
    /// Returns whether the arguments are credentials, which the slow log redacts.
    pub fn are_credentials(self) -> bool {
        matches!(self, Secrets::Arguments | Secrets::AuthOption)
    }
}
