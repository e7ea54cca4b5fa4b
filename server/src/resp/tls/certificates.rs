//! Loads TLS certificates and keys from files, with descriptive errors for unusable files.

use crate::files;
use der::asn1::{AnyRef, GeneralizedTime, UtcTime};
use der::{Decode, Reader, SliceReader, Tag, Tagged};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{RootCertStore, ServerConfig};
use std::path::Path;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

/// A node's certificate with its key.
#[derive(Clone, Debug)]
pub(super) struct Identity {
    key: Arc<CertifiedKey>,
    pub validity: Validity,
}

/// The period in which a certificate and all its intermediates are valid.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct Validity {
    pub from: SystemTime,
    pub until: SystemTime,
}

impl Validity {
    /// Returns why the certificate is invalid at `now`, as text that follows "the certificate".
    pub fn fault(&self, now: SystemTime) -> Option<String> {
        let date = humantime::format_rfc3339_seconds;
        if now > self.until {
            return Some(format!("expired at {}", date(self.until)));
        }
        (now < self.from).then(|| format!("is not valid before {}", date(self.from)))
    }
}

impl Identity {
    /// Reads a certificate and its key.
    pub fn read(certificate: &Path, key: &Path) -> Result<Self, String> {
        let chain = certificates(certificate)?;
        let der = read_pem(key).and_then(|pem| PrivateKeyDer::from_pem_slice(pem.as_bytes()));
        let der = der.map_err(|error| match error {
            pem::Error::NoItemsFound => format!(
                "cannot read the key {}: it is not a PEM private key, or it has a passphrase \
                 (`openssl pkey` removes one)",
                key.display()
            ),
            error => format!("cannot read the key {}: {error}", key.display()),
        })?;
        let unusable = |why: &str| {
            let (certificate, key) = (certificate.display(), key.display());
            format!("the certificate {certificate} and the key {key} cannot be used: {why}")
        };
        let validity = validity(&chain).map_err(|why| unusable(&why))?;
        let signer = provider().key_provider.load_private_key(der).map_err(|_| {
            unusable(
                "the key type is not supported (P-521, for example): use P-256, P-384, Ed25519, \
                 or RSA of 2048 to 4096 bits",
            )
        })?;
        let key = CertifiedKey::new(chain, signer);
        key.keys_match().map_err(|error| match error {
            rustls::Error::InconsistentKeys(_) => {
                unusable("the key does not belong to the first certificate in that file")
            }
            error => unusable(&error.to_string()),
        })?;
        Ok(Identity { key: Arc::new(key), validity })
    }
}

/// The fields of a certificate that a node checks at its start (RFC 5280, section 4.1).
struct Fields {
    is_version_3: bool,
    is_self_issued: bool,
    validity: Validity,
}

impl Fields {
    fn parse(certificate: &[u8]) -> der::Result<Self> {
        let signed: AnyRef<'_> = SliceReader::new(certificate)?.decode()?;
        let body: AnyRef<'_> = SliceReader::new(signed.value())?.decode()?;
        let mut fields = SliceReader::new(body.value())?;
        let mut next = || AnyRef::decode(&mut fields);
        // Version 1 has no version field, and begins with the serial number.
        let (first, mut version) = (next()?, 0);
        if first.tag().is_context_specific() {
            version = u8::from_der(first.value())?;
            let _serial_number = next()?;
        }
        let (_algorithm, issuer, period, subject) = (next()?, next()?, next()?, next()?);
        let mut period = SliceReader::new(period.value())?;
        let validity = Validity { from: time(period.decode()?)?, until: time(period.decode()?)? };
        Ok(Fields { is_version_3: version == 2, is_self_issued: issuer == subject, validity })
    }
}

/// Decodes a certificate timestamp. Times before 1970, which `der` rejects, are clamped to the Unix
/// epoch.
fn time(field: AnyRef<'_>) -> der::Result<SystemTime> {
    let since_1970 = match (field.tag(), field.value()) {
        (Tag::UtcTime, [b'5' | b'6', ..]) => return Ok(UNIX_EPOCH),
        (Tag::GeneralizedTime, digits) if digits < b"1970".as_slice() => return Ok(UNIX_EPOCH),
        (Tag::UtcTime, _) => field.decode_as::<UtcTime>()?.to_unix_duration(),
        _ => field.decode_as::<GeneralizedTime>()?.to_unix_duration(),
    };
    Ok(UNIX_EPOCH + since_1970)
}

/// Returns the period in which a whole certificate chain is valid. A root certificate at the end is
/// ignored, since clients use their own copy.
fn validity(chain: &[CertificateDer<'_>]) -> Result<Validity, String> {
    let mut all: Option<Validity> = None;
    for der in chain {
        let parsed =
            Fields::parse(der).map_err(|error| format!("the certificate is damaged: {error}"))?;
        let Validity { from, until } = parsed.validity;
        all = Some(match all {
            None if !parsed.is_version_3 => {
                return Err(
                    "the certificate is X.509 version 1, but version 3 is required: have it \
                     signed with an extension, such as `subjectAltName` (`-extfile` of `openssl \
                     x509`)"
                        .to_string(),
                );
            }
            None => Validity { from, until },
            Some(all) if parsed.is_self_issued => all,
            Some(all) => Validity { from: all.from.max(from), until: all.until.min(until) },
        });
    }
    all.ok_or_else(|| "there is no certificate".to_string())
}

/// Builds the verifier of client certificates from a CA file. Without a file, clients need no
/// certificate.
pub(super) fn verifier(client_ca: Option<&Path>) -> Result<Arc<dyn ClientCertVerifier>, String> {
    let Some(path) = client_ca else { return Ok(WebPkiClientVerifier::no_client_auth()) };
    let refused = |error: String| {
        format!("the client CA certificates in {} cannot be used: {error}", path.display())
    };
    let mut roots = RootCertStore::empty();
    for root in certificates(path)? {
        roots.add(root).map_err(|error| refused(error.to_string()))?;
    }
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider());
    verifier.build().map_err(|error| refused(error.to_string()))
}

/// Builds the rustls configuration for new connections.
pub(super) fn configure(
    identity: &Identity,
    clients: &Arc<dyn ClientCertVerifier>,
) -> Result<Arc<ServerConfig>, String> {
    let config = ServerConfig::builder_with_provider(provider());
    let config = config.with_safe_default_protocol_versions();
    let config = config.map_err(|error| format!("TLS cannot be set up: {error}"))?;
    let shown = Arc::new(SingleCertAndKey::from(Arc::clone(&identity.key)));
    let mut config =
        config.with_client_cert_verifier(Arc::clone(clients)).with_cert_resolver(shown);
    if clients.offer_client_auth() {
        // A resumed session would skip the check of a certificate that has expired since.
        config.session_storage = Arc::new(rustls::server::NoServerSessionStorage {});
    }
    Ok(Arc::new(config))
}

fn provider() -> Arc<CryptoProvider> {
    // Use `ring`, because the alternative provider, aws-lc, is a large C library.
    #[expect(deprecated, reason = "only that it has no post-quantum algorithms")]
    Arc::new(ring::default_provider())
}

/// Reads a PEM file as text, tolerating the encodings that editors use.
fn read_pem(path: &Path) -> Result<String, pem::Error> {
    match files::read_text(path) {
        // Text around the PEM blocks may be in any encoding.
        Err(error) if error.kind() == std::io::ErrorKind::InvalidData => {
            std::fs::read(path).map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
        }
        read => read,
    }
    .map_err(pem::Error::Io)
}

/// Reads the certificates in a file, and fails if there is none.
fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let unread = |error| format!("cannot read certificates from {}: {error}", path.display());
    let pem = read_pem(path).map_err(unread)?;
    let read = CertificateDer::pem_slice_iter(pem.as_bytes());
    let read: Vec<_> = read.collect::<Result<_, _>>().map_err(unread)?;
    if read.is_empty() {
        return Err(format!("there is no certificate in {}", path.display()));
    }
    Ok(read)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_of_time_are_read_from_year_1_to_9999() {
        for (tag, text, expected) in [
            (Tag::UtcTime, "491231235959Z", "2049-12-31T23:59:59Z"),
            (Tag::UtcTime, "500101000000Z", "1970-01-01T00:00:00Z"),
            (Tag::UtcTime, "700101000001Z", "1970-01-01T00:00:01Z"),
            (Tag::GeneralizedTime, "00010101000000Z", "1970-01-01T00:00:00Z"),
            (Tag::GeneralizedTime, "99991231235959Z", "9999-12-31T23:59:59Z"),
        ] {
            let read = time(AnyRef::new(tag, text.as_bytes()).unwrap()).unwrap();
            assert_eq!(humantime::format_rfc3339_seconds(read).to_string(), expected);
        }
    }
}
