//! Trusts a server's certificate that is itself among the roots.
//!
//! To webpki a root is only an issuer. So it refuses a certificate that an authority has signed
//! where the authority is not known, and one that is marked as an authority, as
//! `openssl req -x509` marks it, even if that very certificate was given as a root.

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, SignatureScheme};
use std::sync::Arc;

/// The usual verifier, and the certificates that need no issuer.
#[derive(Debug)]
pub(super) struct Pinned {
    pub usual: Arc<WebPkiServerVerifier>,
    pub roots: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for Pinned {
    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verified = self.usual.verify_server_cert(shown, intermediates, name, ocsp, now);
        let is_root = self.roots.iter().any(|root| root == shown);
        match verified {
            Err(Error::InvalidCertificate(why)) if is_root && pinning_settles(&why) => {
                verify_name(shown, name).map(|()| ServerCertVerified::assertion())
            }
            verified => verified,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual.verify_tls12_signature(message, shown, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual.verify_tls13_signature(message, shown, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.usual.supported_verify_schemes()
    }
}

/// Whether this is an error that a root may have. webpki checks the dates before any of these, so
/// a root that has expired is still refused. The name is checked again.
fn pinning_settles(why: &CertificateError) -> bool {
    match why {
        CertificateError::UnknownIssuer | CertificateError::NotValidForNameContext { .. } => true,
        // rustls has no variant for this error of webpki.
        CertificateError::Other(other) => format!("{other:?}").contains("CaUsedAsEndEntity"),
        _ => false,
    }
}

/// A root that names hosts is good for those only; one without `subjectAltName`, for any.
fn verify_name(shown: &CertificateDer<'_>, name: &ServerName<'_>) -> Result<(), Error> {
    match verify_server_name(&ParsedCertificate::try_from(shown)?, name) {
        Err(Error::InvalidCertificate(CertificateError::NotValidForNameContext {
            presented,
            ..
        })) if presented.is_empty() => Ok(()),
        verified => verified,
    }
}
