//! The key `http`: where a node serves its metrics, its probes and its live page.

use serde::{Deserialize, Serialize};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// The default port of node 1. The next 99 nodes have the following ports.
const FIRST_PORT: u16 = 9380;

/// Where a node listens for HTTP.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(try_from = "toml::Value", into = "String")]
pub(crate) enum Http {
    /// HTTP is turned off.
    Off,
    /// At the node's default port, or at a free one if that is taken.
    Host(IpAddr),
    /// At this address and port, with no fallback.
    Exactly(SocketAddr),
}

impl Http {
    /// The default port of the node with this id.
    pub fn default_port(node: u32) -> u16 {
        FIRST_PORT + (node.saturating_sub(1) % 100) as u16
    }
}

impl Default for Http {
    fn default() -> Self {
        Http::Host(Ipv4Addr::LOCALHOST.into())
    }
}

impl TryFrom<toml::Value> for Http {
    type Error = String;

    fn try_from(value: toml::Value) -> Result<Self, String> {
        match value {
            toml::Value::String(text) => text.try_into(),
            other => Err(format!(
                "http = {other} is not an address: write one in quotes, as in \
                 \"127.0.0.1:{FIRST_PORT}\", or \"off\""
            )),
        }
    }
}

impl TryFrom<String> for Http {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if text == "off" {
            return Ok(Http::Off);
        }
        text.parse().map(Http::Exactly).or_else(|_| text.parse().map(Http::Host)).map_err(|_| {
            format!(
                "http = {text:?} is not an IP address: write one with or without a port, as in \
                 \"0.0.0.0:{FIRST_PORT}\", or \"off\""
            )
        })
    }
}

impl From<Http> for String {
    fn from(http: Http) -> String {
        match http {
            Http::Off => "off".to_string(),
            Http::Host(ip) => ip.to_string(),
            Http::Exactly(address) => address.to_string(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_may_lack_its_port_and_is_written_as_it_was_read() {
        for text in ["off", "0.0.0.0", "::1", "10.0.0.1:80", "[::]:9380"] {
            assert_eq!(String::from(Http::try_from(text.to_string()).unwrap()), text);
        }
        for text in ["", "9380", "localhost:9380", "10.0.0.1:70000"] {
            assert!(Http::try_from(text.to_string()).unwrap_err().contains("is not an IP address"));
        }
        for value in [toml::Value::Integer(9380), toml::Value::Boolean(false)] {
            assert!(Http::try_from(value).unwrap_err().contains("\"127.0.0.1:9380\", or \"off\""));
        }
        assert_eq!([1, 3, 100, 101].map(Http::default_port), [9380, 9382, 9479, 9380]);
    }
}
