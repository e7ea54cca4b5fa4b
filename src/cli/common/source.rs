//! How to reach the server that `--from` names: its address, its user and TLS.

use crate::cli::common::pages::PATIENCE;
use crate::cli::common::secret;
use chainring_client::{ConnectOptions, Connection, Login, Tls};
use clap::Args;
use percent_encoding::percent_decode_str;
use redis::RedisError;
use std::net::ToSocketAddrs;
use std::path::PathBuf;

/// The variable with the source's password, as for `redis-cli`. The cluster's password is never
/// sent there.
const PASSWORD: &str = "REDISCLI_AUTH";

/// Where Debian, Red Hat, SUSE, and Alpine or macOS keep the public certificate authorities.
const AUTHORITIES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

// A doc comment here would become the command's help.
#[derive(Args, Clone, Debug, Default, PartialEq)]
pub struct SourceTls {
    /// CA certificates (PEM) to verify a rediss:// server with. [default: $SSL_CERT_FILE, or the
    /// system's]
    #[arg(long, value_name = "FILE", requires = "from", help_heading = "TLS")]
    from_ca: Option<PathBuf>,
    /// Client certificate (PEM) to show to a rediss:// server.
    #[arg(long, value_name = "FILE", requires = "from", help_heading = "TLS")]
    from_cert: Option<PathBuf>,
    /// Private key (PEM) of that certificate. [default: the certificate's file]
    #[arg(long, value_name = "FILE", requires = "from_cert", help_heading = "TLS")]
    from_key: Option<PathBuf>,
}

/// A server that speaks Redis's protocol.
#[derive(Clone)]
pub struct Source {
    /// `HOST:PORT`. Messages show this and never the URL, which may hold a password.
    pub address: String,
    login: Option<Login>,
    /// Where the password comes from.
    password_from: &'static str,
    tls: Option<SourceTls>,
}

impl Source {
    /// Parses `HOST:PORT` or `redis[s]://[USER[:PASSWORD]@]HOST[:PORT]`.
    pub fn parse(text: &str, flags: &SourceTls) -> Result<Self, String> {
        let (mut address, mut tls) = (text.trim().to_string(), None);
        let (mut user, mut password, mut password_from) =
            (None, secret::variable(PASSWORD)?, PASSWORD);
        if address.contains(['/', '@']) {
            let url = redis::parse_redis_url(&address).filter(|url| url.has_host()).ok_or(
                "--from takes HOST:PORT, or a URL such as rediss://user@host:6379. Put the password \
                 in REDISCLI_AUTH, or percent-encode it",
            )?;
            if !matches!(url.path(), "" | "/" | "/0") || url.query().or(url.fragment()).is_some() {
                return Err("--from reads all databases, so end its URL after the port. `export \
                            --from … --db N` reads one"
                    .into());
            }
            let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
            user = Some(decode(url.username())).filter(|user| !user.is_empty());
            if let Some(given) = url.password() {
                (password, password_from) = (Some(decode(given)), "the URL");
            }
            tls = matches!(url.scheme(), "rediss" | "valkeys").then(|| flags.clone());
            address = format!("{}:{}", url.host_str().unwrap_or(""), url.port().unwrap_or(6379));
        }
        if tls.is_none() && *flags != SourceTls::default() {
            return Err(format!("--from-ca and --from-cert need TLS: use rediss://{address}"));
        }
        let login = (user.is_some() || password.is_some()).then(|| Login {
            user: user.unwrap_or("default".into()),
            password: password.unwrap_or_default(),
        });
        Ok(Source { address, login, password_from, tls })
    }

    /// Returns another shard of the same Redis Cluster.
    pub fn at(&self, address: &str) -> Source {
        Source { address: address.into(), ..self.clone() }
    }

    /// Connects and logs in.
    pub fn connect(&self) -> Result<Connection, String> {
        let address = &self.address;
        let found = address.to_socket_addrs().map_err(|error| {
            format!(
                "cannot find {address}: {error}. --from takes HOST:PORT, such as 127.0.0.1:6379"
            )
        })?;
        let tls = self.tls.as_ref().map(|flags| self.tls(flags)).transpose()?;
        let options = ConnectOptions { login: self.login.clone(), tls };
        let mut why = format!("{address} has no IP address");
        // A name such as `localhost` may have several addresses, and the server may listen on only
        // one.
        for found in found {
            match chainring_client::connect_by(&options, found, PATIENCE) {
                Ok(connection) => return Ok(connection),
                Err(error) if error.code().is_some() => return Err(self.explain(&error)),
                Err(error) if error.is_connection_refusal() && why.contains("protocol") => {}
                Err(error) if error.is_connection_refusal() || self.login.is_none() => {
                    why = format!("nothing answers at {address}: {error}");
                }
                Err(error) => why = self.explain_silence(&error),
            }
        }
        Err(why)
    }

    fn tls(&self, flags: &SourceTls) -> Result<Tls, String> {
        let system = || AUTHORITIES.map(PathBuf::from).into_iter().find(|path| path.exists());
        let named = flags.from_ca.clone().or(secret::word("SSL_CERT_FILE")?.map(PathBuf::from));
        let roots = named.or_else(system).ok_or("no CA certificates were found: pass --from-ca")?;
        let own =
            flags.from_cert.as_deref().map(|it| (it, flags.from_key.as_deref().unwrap_or(it)));
        let host = self.address.rsplit_once(':').map(|(host, _)| host.trim_matches(['[', ']']));
        Tls::new(&roots, own, host)
    }

    /// Explains why the first command of a connection got no reply.
    pub fn explain_silence(&self, error: &RedisError) -> String {
        let (address, advice) = (
            &self.address,
            match self.tls {
                None => "If it requires TLS, use --from rediss://HOST:PORT",
                Some(_) => {
                    "Name its certificate authority with --from-ca, and a client certificate with \
                 --from-cert. If it has no TLS, use redis://"
                }
            },
        );
        format!("the server at {address} does not speak the Redis protocol: {error}. {advice}")
    }

    /// Says what an error of the server means, and what to do.
    pub fn explain(&self, error: &RedisError) -> String {
        let Source { address, login, password_from, .. } = self;
        let (user, password) =
            login.as_ref().map_or(("default", ""), |it| (&it.user, &it.password));
        match error.code() {
            Some("NOAUTH" | "WRONGPASS") if password.is_empty() => {
                format!("{address} requires a password: set {PASSWORD}")
            }
            Some("WRONGPASS") => {
                let odd = secret::oddity(password).map(|odd| format!(", which {odd}"));
                let odd = odd.unwrap_or_default();
                format!(
                    "{address} refuses, for its user `{user}`, the password in {password_from}{odd}"
                )
            }
            Some("NOPERM") => {
                format!("{address} does not let its user `{user}` read all keys: {error}")
            }
            Some("MOVED" | "ASK") => {
                format!(
                    "{address} has moved keys to another shard: try again when no slots are moving"
                )
            }
            Some(_) => format!("{address} refuses: {error}"),
            None => format!("{address} stopped answering: {error}. Try again when it is back"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{Ipv4Addr, TcpListener};

    fn parse(text: &str) -> Result<Source, String> {
        Source::parse(text, &SourceTls::default())
    }

    /// `localhost` usually has an IPv6 address too, which comes first.
    #[test]
    fn a_server_is_found_at_any_address_of_its_name() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let port = listener.local_addr().unwrap().port();
        let found = parse(&format!("localhost:{port}")).unwrap().connect();
        assert!(found.is_ok(), "{:?}", found.err());
    }

    #[test]
    fn a_url_gives_the_login_and_no_error_shows_it() {
        let Source { address, login, tls, .. } = parse(" rediss://me:s%40cret@[::1]/0").unwrap();
        let Login { user, password } = login.unwrap();
        assert_eq!([address, user, password], ["[::1]:6379", "me", "s@cret"]);
        assert!(tls.is_some());
        for wrong in ["me:secret@host:1", "http://:secret@host", "redis://:secret@host/3"] {
            assert!(parse(wrong).is_err_and(|why| !why.contains("secret")), "{wrong}");
        }
    }
}
