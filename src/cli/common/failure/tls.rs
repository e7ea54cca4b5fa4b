//! Why a TLS handshake with a node failed.

use super::{Cause, Failure, is_closed};
use crate::cli::common::identity::{self, GIVE_CERTIFICATE};
use chainring::config::NodeConfig;
use chainring::internal::ClusterFile;
use redis::RedisResult;
use rustls::pki_types::UnixTime;
use rustls::{AlertDescription, CertificateError, Error};
use std::io;
use std::time::{Duration, UNIX_EPOCH};

/// How long a node may take to answer without TLS.
const PATIENCE: Duration = Duration::from_secs(1);

/// The failure, if this error of a connection is one of TLS.
pub(super) fn failure(
    cluster: &ClusterFile,
    node: &NodeConfig,
    error: &io::Error,
) -> Option<Failure> {
    let tls = cluster.tls.as_ref()?;
    let why = match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
        Some(Error::InvalidMessage(_)) => return Some(without_tls(cluster, node)),
        Some(Error::InvalidCertificate(why)) => of_node(why),
        Some(Error::AlertReceived(alert)) => of_client(*alert),
        Some(other) => other.to_string(),
        None if !is_closed(error) => return None,
        None => match ping(cluster, node) {
            Err(error) if error.is_io_error() => return None,
            Err(error) if Failure::of_reply(cluster, node, &error).cause == Cause::Busy => {
                return Some(Failure::of_reply(cluster, node, &error));
            }
            // The alert can be lost when the connection is reset.
            _ if tls.client_ca.is_some() => {
                format!("it closes the connection; its log says why. Perhaps {GIVE_CERTIFICATE}")
            }
            _ => return None,
        },
    };
    Some(Cause::Tls.because(format!("the TLS handshake at {} fails: {why}", cluster.resp(node))))
}

/// Asks without TLS, and so without a password.
fn ping(cluster: &ClusterFile, node: &NodeConfig) -> RedisResult<()> {
    let address = cluster.resp(node).resolve()?[0];
    redis::cmd("PING").exec(&mut chainring_client::connect(address, PATIENCE)?)
}

/// Diagnoses a server that answers a handshake without TLS, as a node at its connection limit also
/// does.
fn without_tls(cluster: &ClusterFile, node: &NodeConfig) -> Failure {
    let cause = ping(cluster, node).err().map(|error| Failure::of_reply(cluster, node, &error));
    match cause {
        Some(Failure { cause: Cause::Tls, .. }) => {
            Cause::Busy.because("it was at its connection limit a moment ago: try again")
        }
        Some(failure) if failure.cause != Cause::Password => failure,
        _ => Cause::Tls.because(format!(
            "it does not speak TLS at {}, but this cluster file has [tls]: restart the node to \
             apply that table",
            cluster.resp(node)
        )),
    }
}

/// Why this program does not trust the node's certificate.
fn of_node(why: &CertificateError) -> String {
    let date = |time: &UnixTime| {
        humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_secs(time.as_secs()))
    };
    // rustls has no variants for some errors of webpki.
    let is = |name: &str| format!("{why:?}").contains(name);
    match why {
        CertificateError::ExpiredContext { not_after, .. } => {
            format!("its certificate expired at {}: replace it", date(not_after))
        }
        CertificateError::NotValidYetContext { not_before, .. } => format!(
            "its certificate is not valid before {}: replace it, or check this machine's clock",
            date(not_before)
        ),
        CertificateError::NotValidForNameContext { .. } => {
            format!("{why}: add that to its `subjectAltName`, or set `name` under [tls]")
        }
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "its certificate is signed by an unknown authority: give the CA certificate with `ca` \
             under [tls], or with --tls-ca"
                .to_string()
        }
        _ if is("CaUsedAsEndEntity") => {
            "its certificate is self-signed and not known here: add it to the file that `ca` under \
             [tls], or --tls-ca, names"
                .to_string()
        }
        _ if is("UnsupportedSignatureAlgorithm") => {
            "its certificate is signed in a way that is not supported, such as by SHA-1 or a P-521 \
             key: have it signed with P-256, P-384, Ed25519 or RSA"
                .to_string()
        }
        _ => format!("its certificate is refused: {why}"),
    }
}

/// Why the node does not take this program's certificate.
fn of_client(alert: AlertDescription) -> String {
    let fault = match alert {
        AlertDescription::CertificateRequired => {
            return format!("it asks for a client certificate: {GIVE_CERTIFICATE}");
        }
        AlertDescription::UnknownCA | AlertDescription::DecryptError => {
            "no authority in its `client-ca` has signed it"
        }
        AlertDescription::CertificateExpired => "it has expired, or is not valid yet",
        AlertDescription::UnsupportedCertificate => "its extended key usage lacks `clientAuth`",
        AlertDescription::BadCertificate | AlertDescription::CertificateUnknown => {
            "the node's log says why"
        }
        other => return format!("it sends the alert {other:?}"),
    };
    match identity::certificate() {
        Some(own) => format!("it refuses the client certificate {} ({fault})", own.display()),
        None => {
            format!("it refuses the node's certificate as a client's ({fault}): {GIVE_CERTIFICATE}")
        }
    }
}
