//! The collector and the sampling rate of a node's spans.

use std::num::NonZeroU32;

/// A collector of OpenTelemetry spans, which takes OTLP over HTTP.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct Otlp {
    /// The host and the port.
    pub authority: String,
    pub path: String,
    /// One operation in so many is traced.
    pub one_in: NonZeroU32,
}

impl Otlp {
    /// The collector at this URL. The port and the path default to those of OTLP.
    pub fn parse(url: &str, one_in: NonZeroU32) -> Result<Self, String> {
        let wrong = |why: &str| {
            format!("cannot send spans to {url:?}: {why}. A URL looks like http://localhost:4318")
        };
        let rest = url.strip_prefix("http://").ok_or_else(|| wrong("only http:// is supported"))?;
        if rest.len() > 2048 || rest.chars().any(|it| !it.is_ascii_graphic() || "@#".contains(it)) {
            return Err(wrong("it is too long, or has a space, a user or a fragment"));
        }
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        let (host, port) = match authority.rsplit_once(':') {
            Some((host, port)) if !authority.ends_with(']') => (host, port),
            _ => (authority, "4318"),
        };
        if host.is_empty() || !port.parse::<u16>().is_ok_and(|port| port > 0) {
            return Err(wrong("its host or its port is invalid"));
        }
        let path = format!("/{}", if path.is_empty() { "v1/traces" } else { path });
        Ok(Otlp { authority: format!("{host}:{port}"), path, one_in })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_gets_the_port_and_the_path_of_otlp_unless_it_has_its_own() {
        let parsed = |url| Otlp::parse(url, NonZeroU32::MIN).map(|it| it.authority + &it.path);
        for (url, whole) in [
            ("http://localhost", "localhost:4318/v1/traces"),
            ("http://[::1]/", "[::1]:4318/v1/traces"),
            ("http://[::1]:80/spans", "[::1]:80/spans"),
        ] {
            assert_eq!(parsed(url).unwrap(), whole);
        }
        for url in
            ["localhost", "https://a", "http://", "http://a:b", "http://a/\r\n", "http://u@a"]
        {
            assert!(parsed(url).is_err(), "{url}");
        }
    }
}
