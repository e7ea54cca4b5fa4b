//! Shows the commands that a node receives to the connections that have sent `MONITOR`.

use super::client::Client;
use super::pushes::Push;
use super::secrets::Secrets;
use super::users::Rights;
use super::wire::Words;
use crate::mutex::lock;
use chainring_commands::Bytes;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::UNIX_EPOCH;

/// A monitor sees the values and messages of all users.
pub(super) const NEEDS: Rights = Rights::ADMIN.and(Rights::READ).and(Rights::NO_PATTERNS);

/// The length of a line from which the rest of its command is left out.
const LINE_BYTES: usize = 64 << 10;

#[derive(Debug, Default)]
pub(super) struct Monitors {
    /// Each connection, with the number of replies up to that to its `MONITOR`.
    clients: Mutex<Vec<(Arc<Client>, u64)>>,
    has_clients: AtomicBool,
}

/// Keeps a connection among the monitors until it is dropped.
pub(super) struct Monitoring(Arc<Monitors>, Arc<Client>);

impl Monitors {
    /// Adds a monitor. It gets lines once its own `MONITOR` has been [shown](Self::show).
    pub fn enter(self: &Arc<Self>, client: &Arc<Client>) -> Monitoring {
        let mut clients = self.clients();
        clients.push((Arc::clone(client), u64::MAX));
        self.has_clients.store(true, Relaxed);
        client.show_monitoring(true);
        Monitoring(Arc::clone(self), Arc::clone(client))
    }

    #[inline]
    pub fn has_clients(&self) -> bool {
        self.has_clients.load(Relaxed)
    }

    /// Shows a command of `sender`, whose reply has the number `reply`. A hidden command is `None`,
    /// and makes no line.
    #[cold]
    pub fn show(
        &self,
        (sender, reply): (&Client, u64),
        db: u8,
        command: Option<(&Words, Secrets)>,
    ) {
        let line = command.map(|(words, secrets)| {
            let now = UNIX_EPOCH.elapsed().unwrap_or_default();
            let (time, micros, peer) = (now.as_secs(), now.subsec_micros(), sender.peer);
            let line = format!("+{time}.{micros:06} [{db} {peer}]{}\r\n", quoted(words, secrets));
            Bytes::from(line.as_bytes())
        });
        for (client, start) in &mut *self.clients() {
            let own = (client.number == sender.number).then_some(reply + 1);
            *start = own.unwrap_or(u64::MAX).min(*start);
            if let Some(line) = line.clone().filter(|_| *start != u64::MAX) {
                client.push(own.unwrap_or(*start), Push::Line(line));
            }
        }
    }

    fn clients(&self) -> MutexGuard<'_, Vec<(Arc<Client>, u64)>> {
        lock(&self.clients)
    }
}

impl Drop for Monitoring {
    fn drop(&mut self) {
        let mut clients = self.0.clients();
        clients.retain(|(client, _)| client.number != self.1.number);
        self.0.has_clients.store(!clients.is_empty(), Relaxed);
        self.1.show_monitoring(false);
    }
}

/// Quotes a command's words, each behind a space, and hides the credentials.
fn quoted(words: &Words<'_>, secrets: Secrets) -> String {
    let mut line = String::new();
    for (at, word) in words.iter().enumerate() {
        if line.len() >= LINE_BYTES {
            return format!("{line} \"... ({} more arguments)\"", words.len() - at);
        }
        // A mistyped `HELLO` can have its password anywhere.
        let is_plain = at == 1 && word.len() == 1 || at == 2 && word.eq_ignore_ascii_case(b"auth");
        let is_secret = at > 0
            && (secrets == Secrets::Arguments || secrets == Secrets::AuthOption && !is_plain);
        let mut rest = if is_secret { b"(redacted)".iter() } else { word.iter() };
        line += " \"";
        while line.len() < LINE_BYTES
            && let Some(byte) = rest.next()
        {
            match byte {
                b'\'' => line.push('\''),
                7 => line += "\\a",
                8 => line += "\\b",
                _ => line.extend(byte.escape_ascii().map(char::from)),
            }
        }
        if let left @ 1.. = rest.len() {
            line += &format!("... ({left} more bytes)");
        }
        line.push('"');
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::commands::OF_CHAINS;

    #[test]
    fn a_line_is_bounded_and_has_no_password() {
        let long = quoted(&[b"SET", &vec![b'x'; 2 * LINE_BYTES], b"v"], Secrets::None);
        assert_eq!(&long[LINE_BYTES..], r#"... (65544 more bytes)" "... (1 more arguments)""#);
        for line in ["auth secret", "AUTH a secret", "hello 3 auth a secret", "HELLO secret"] {
            let words = Vec::from_iter(line.split(' ').map(str::as_bytes));
            let secrets = OF_CHAINS.find(words[0]).unwrap().secrets;
            assert!(quoted(&words, secrets).ends_with(r#" "(redacted)""#), "{line}");
        }
    }
}
