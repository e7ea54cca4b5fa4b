//! The TLS certificates that commands trust and present.
//!
//! A flag overrides its environment variable, which overrides the cluster file.

use crate::cli::common::secret;
use chainring::config::Cluster;
use chainring::files;
use chainring_client::Tls;
use clap::Args;
use std::env;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

/// How to give the command line a certificate of its own.
pub const GIVE_CERTIFICATE: &str = "give this program a client certificate with --tls-cert and \
                                    --tls-key, or CHAINRING_TLS_CERT and CHAINRING_TLS_KEY";

// The arguments of a command that connects to nodes. A doc comment here would become its help.
#[derive(Args, Debug)]
pub struct Connecting<T: Args> {
    #[command(flatten)]
    command: T,
    #[command(flatten)]
    tls: Flags,
}

#[derive(Args, Clone, Debug, Default, PartialEq)]
struct Flags {
    /// Client certificate (PEM), for nodes that set `client-ca`. [default: $CHAINRING_TLS_CERT, or
    /// the node's own]
    #[arg(long, value_name = "FILE", help_heading = "TLS")]
    tls_cert: Option<PathBuf>,
    /// Private key (PEM) of that certificate. [default: $CHAINRING_TLS_KEY, or the certificate's
    /// file]
    #[arg(long, value_name = "FILE", help_heading = "TLS")]
    tls_key: Option<PathBuf>,
    /// CA certificates (PEM) to verify the nodes with. [default: $CHAINRING_TLS_CA, or `ca` in the
    /// cluster file]
    #[arg(long, value_name = "FILE", help_heading = "TLS")]
    tls_ca: Option<PathBuf>,
}

/// The flags of the one command that this process runs.
static FLAGS: OnceLock<Flags> = OnceLock::new();

impl<T: Args> Connecting<T> {
    /// Stores the TLS flags for all connections of this process, and returns the other arguments.
    pub fn apply(self) -> T {
        FLAGS.get_or_init(|| self.tls);
        self.command
    }
}

/// Fails if TLS flags were given. `reason` says why the connection uses no TLS.
pub fn refuse_flags(reason: &str) -> Result<(), String> {
    match FLAGS.get() {
        Some(flags) if *flags != Flags::default() => {
            Err(format!("--tls-cert, --tls-key and --tls-ca have no effect: {reason}"))
        }
        _ => Ok(()),
    }
}

/// The flags, and the environment where one is missing.
fn given() -> Flags {
    let Flags { tls_cert, tls_key, tls_ca } = FLAGS.get().cloned().unwrap_or_default();
    let variable = |name| match secret::word(name) {
        Ok(path) => path.map(|path| files::resolve(Path::new(""), Path::new(&path))),
        Err(_) => env::var_os(name).map(PathBuf::from), // a path need not be UTF-8
    };
    Flags {
        tls_cert: tls_cert.or_else(|| variable("CHAINRING_TLS_CERT")),
        tls_key: tls_key.or_else(|| variable("CHAINRING_TLS_KEY")),
        tls_ca: tls_ca.or_else(|| variable("CHAINRING_TLS_CA")),
    }
}

/// The certificate that this program was given as its own.
pub fn certificate() -> Option<PathBuf> {
    given().tls_cert
}

/// How to speak TLS with the nodes of a cluster; `None` if they speak none.
///
/// # Errors
/// When a certificate or the key cannot be used.
pub fn tls(cluster: &Cluster) -> Result<Option<Tls>, String> {
    let Some(tls) = &cluster.tls else {
        return refuse_flags("the cluster file has no [tls]").map(|()| None);
    };
    let Flags { tls_cert, tls_key, tls_ca } = given();
    let roots = tls_ca.as_ref().or(tls.ca.as_ref()).unwrap_or(&tls.certificate);
    let showing = |own| Tls::new(roots, own, tls.name.as_deref()).map(Some);
    match (&tls_cert, &tls_key) {
        (Some(certificate), key) => {
            showing(Some((certificate, key.as_ref().unwrap_or(certificate))))
        }
        (None, Some(_)) => {
            Err(format!("a TLS key was given without a certificate: {GIVE_CERTIFICATE}"))
        }
        (None, None) if tls.client_ca.is_none() => showing(None),
        // Fall back to the node certificate of this machine, which may work as a client
        // certificate.
        (None, None) => {
            showing(None)?; // so that an error below is one of the node's certificate
            showing(Some((&tls.certificate, &tls.key)))
                .map_err(|why| format!("{why}. The nodes have `client-ca`: {GIVE_CERTIFICATE}"))
        }
    }
}
