//! Logs the cause of certificate-related TLS handshake failures. The client sees only a TLS alert
//! code.

use crate::mutex::lock;
use rustls::{AlertDescription, CertificateError, Error};
use std::collections::BTreeMap;
use std::io;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use tokio::net::tcp::ReadHalf;

/// Minimum interval between log lines for the same cause, since any client can trigger them.
const REPEAT_INTERVAL: Duration = Duration::from_secs(60);

/// Logs the cause of a connection error if it is a certificate problem.
pub(super) fn log_refusal(input: &ReadHalf<'_>, error: &io::Error) {
    static LOGGED: Mutex<BTreeMap<&str, Instant>> = Mutex::new(BTreeMap::new());
    let Some(cause) = error.get_ref().and_then(|error| cause(error.downcast_ref()?)) else {
        return;
    };
    let mut logged = lock(&LOGGED);
    if logged.get(cause).is_none_or(|at| at.elapsed() >= REPEAT_INTERVAL) {
        logged.insert(cause, Instant::now());
        let peer = input.peer_addr().ok().map(tracing::field::display);
        warn!(peer, "a TLS handshake failed: {cause}");
    }
}

fn cause(error: &Error) -> Option<&'static str> {
    use AlertDescription::{BadCertificate, CertificateExpired, CertificateUnknown, UnknownCA};
    Some(match error {
        Error::NoCertificatesPresented => {
            "`client-ca` requires a certificate, but the client sent none: it has none, or one \
             with an unsupported key, such as P-521"
        }
        Error::InvalidCertificate(why) => of_certificate(why),
        Error::AlertReceived(CertificateExpired) => {
            "the client says that this node's certificate has expired, or is not valid yet"
        }
        Error::AlertReceived(BadCertificate | CertificateUnknown | UnknownCA) => {
            "the client does not trust this node's certificate"
        }
        _ => return None,
    })
}

fn of_certificate(why: &CertificateError) -> &'static str {
    // rustls has no variants for these errors of webpki.
    let is = |name: &str| format!("{why:?}").contains(name);
    match why {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "no authority in `client-ca` has signed the client's certificate"
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            "the client's certificate has expired"
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "the client's certificate is not valid yet"
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "the client's certificate lacks `clientAuth` in its extended key usage"
        }
        _ if is("UnsupportedCertVersion") => {
            "the client's certificate is X.509 version 1, but version 3 is required: have it \
             signed with an extension, such as `extendedKeyUsage=clientAuth`"
        }
        _ if is("CaUsedAsEndEntity") => {
            "the client's certificate is marked as a CA: create it with \
             `basicConstraints=critical,CA:FALSE`"
        }
        _ if is("UnsupportedSignatureAlgorithm") => {
            "the client's certificate has an unsupported signature, such as SHA-1 or P-521"
        }
        _ => "the client's certificate is not valid",
    }
}
