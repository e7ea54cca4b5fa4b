//! Which parts of a command `MONITOR` and the slow log must not show.

/// Where a command may have a password.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Secrets {
    None,
    /// In any argument. All of them are redacted.
    Arguments,
    /// After a protocol version and the option `AUTH`, which `MONITOR` shows.
    AuthOption,
    /// After the subcommand, where the slow log redacts. `MONITOR` leaves the command out.
    Settings,
}

impl Secrets {
    /// Returns how many words the slow log shows, counting the command's name.
    pub fn safe_words(self) -> usize {
        match self {
            Secrets::None => usize::MAX,
            Secrets::Arguments | Secrets::AuthOption => 1,
            Secrets::Settings => 2,
        }
    }
}
