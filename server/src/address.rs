//! The address of a node as people write it: a host name or an IP address, and a port.
//!
//! Commands wait for a slow resolver, even beyond their `--timeout`.

use chainring_commands::internal::cold;
use serde::{Deserialize, Serialize};
use std::fmt::{self, Display, Formatter};
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::str::FromStr;

/// A host and a port, such as `db-1.example:6379`, `10.0.0.1:6379` or `[fd00::1]:6379`.
#[derive(Clone, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
#[serde(into = "String", try_from = "String")]
pub struct Address(Kind);

#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
enum Kind {
    Ip(SocketAddr),
    /// In lower case.
    Name(String, u16),
}

impl Address {
    /// The address itself, unless it has a host name.
    pub fn socket(&self) -> Option<SocketAddr> {
        match self.0 {
            Kind::Ip(socket) => Some(socket),
            Kind::Name(..) => None,
        }
    }

    /// The host name, or the IP address without brackets.
    pub fn host(&self) -> String {
        match &self.0 {
            Kind::Ip(socket) => socket.ip().to_string(),
            Kind::Name(name, _) => name.clone(),
        }
    }

    /// Whether it names a host, which `0.0.0.0` and `[::]` do not.
    pub(crate) fn is_specified(&self) -> bool {
        !self.socket().is_some_and(|socket| socket.ip().is_unspecified())
    }

    /// The port.
    pub fn port(&self) -> u16 {
        match self.0 {
            Kind::Ip(socket) => socket.port(),
            Kind::Name(_, port) => port,
        }
    }

    /// The same host with another port.
    #[must_use]
    pub fn with_port(mut self, new: u16) -> Self {
        match &mut self.0 {
            Kind::Ip(socket) => socket.set_port(new),
            Kind::Name(_, port) => *port = new,
        }
        self
    }

    /// What it stands for at this moment: at least one address, in ascending order, so those of
    /// IPv4 come first. For a name it asks the system's resolver, which can block for seconds.
    ///
    /// # Errors
    /// When the name has no address. The error names it.
    pub fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        let (name, port) = match &self.0 {
            Kind::Ip(socket) => return Ok(vec![*socket]),
            Kind::Name(name, port) => (name.as_str(), *port),
        };
        let failed = |why: &dyn Display| io::Error::other(format!("cannot resolve {name}: {why}"));
        let found = (name, port).to_socket_addrs().map_err(|error| failed(&error))?;
        // Some resolvers answer 0.0.0.0 for a name that they block.
        let mut found: Vec<_> = found.filter(|socket| !socket.ip().is_unspecified()).collect();
        cold::sort(&mut found);
        found.dedup();
        if found.is_empty() { Err(failed(&"it has no address")) } else { Ok(found) }
    }
}

/// Whether a text is a host name. One that ends in a number is a mistyped IP address.
fn is_name(name: &str) -> bool {
    let name = name.strip_suffix('.').unwrap_or(name);
    let is_label = |label: &str| {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        (1..=63).contains(&label.len()) && label.bytes().all(is_plain) && !label.starts_with('-')
    };
    let last = name.rsplit('.').next().unwrap_or_default();
    name.len() <= 253
        && name.split('.').all(is_label)
        && !last.bytes().all(|it| it.is_ascii_digit())
}

impl FromStr for Address {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let named = || {
            let (name, port) = text.rsplit_once(':').filter(|(name, _)| is_name(name))?;
            Some(Kind::Name(name.to_ascii_lowercase(), port.parse().ok()?))
        };
        text.parse().ok().map(Kind::Ip).or_else(named).map(Address).ok_or_else(|| {
            "invalid address: write a host name or an IP address, and a port, such as \
             \"db-1.example:6380\", \"10.0.0.1:6380\" or \"[fd00::1]:6380\""
                .to_string()
        })
    }
}

impl Display for Address {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Kind::Ip(socket) => socket.fmt(f),
            Kind::Name(name, port) => write!(f, "{name}:{port}"),
        }
    }
}

impl From<SocketAddr> for Address {
    fn from(socket: SocketAddr) -> Self {
        Address(Kind::Ip(socket))
    }
}

impl From<Address> for String {
    fn from(address: Address) -> Self {
        address.to_string()
    }
}

impl TryFrom<String> for Address {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_ip_addresses_are_read_and_mistakes_are_not() {
        for (text, host, is_name) in [
            ("10.0.0.1:7", "10.0.0.1", false),
            ("[fd00::1]:7", "fd00::1", false),
            ("a:7", "a", true),
            ("Node_1.db-2.example.:7", "node_1.db-2.example.", true),
        ] {
            let address: Address = text.parse().unwrap();
            assert_eq!((address.host(), address.port()), (host.to_string(), 7));
            assert_eq!(address.socket().is_none(), is_name);
            assert_eq!(address.to_string(), text.to_lowercase());
        }
        let long = format!("{}:7", "a".repeat(64));
        let wrong = ["a", "a:", ":7", "a:70000", "10.0.0.300:7", "127.1:7", "fd00::1:7", "a b:7"];
        for text in wrong.into_iter().chain(["a..b:7", "-a:7", "redis://a:7", "a\r\n:7", &long]) {
            assert!(text.parse::<Address>().is_err(), "{text}");
        }
    }
}
