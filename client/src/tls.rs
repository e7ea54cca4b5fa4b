//! TLS on the client's side.

mod pinned;

use pinned::Pinned;
use redis::{ErrorKind, RedisError};
use rustls::client::WebPkiServerVerifier;
use rustls::crypto::ring;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use std::fs::File;
use std::io::Read;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::sync::Arc;

/// What is needed to speak TLS with a front door.
#[derive(Clone, Debug)]
pub struct Tls {
    config: Arc<ClientConfig>,
    /// What the door's certificate has to name, if that is not its address.
    name: Option<ServerName<'static>>,
}

impl Tls {
    /// Believes certificates that are signed by those in the file `roots`, or that are one of them
    /// themselves; shows `own`, a certificate and its key, where it is asked for one.
    ///
    /// # Errors
    /// When the files cannot be used: a sentence.
    pub fn new(
        roots: &Path,
        own: Option<(&Path, &Path)>,
        name: Option<&str>,
    ) -> Result<Self, String> {
        let wrong = |path: &Path, why: &dyn std::fmt::Display| {
            format!("{} cannot be used for TLS: {why}", path.display())
        };
        let mut store = RootCertStore::empty();
        let trusted = certificates(roots).map_err(|why| wrong(roots, &why))?;
        for root in &trusted {
            store.add(root.clone()).map_err(|why| wrong(roots, &why))?;
        }
        #[expect(deprecated, reason = "only that it has no post-quantum algorithms")]
        let provider = Arc::new(ring::default_provider());
        let usual = WebPkiServerVerifier::builder_with_provider(store.into(), provider.clone());
        let usual = usual.build().map_err(|why| wrong(roots, &why))?;
        let verifier = Arc::new(Pinned { usual, roots: trusted });
        let config = ClientConfig::builder_with_provider(provider);
        let config = config.with_safe_default_protocol_versions();
        let config = config.map_err(|why| wrong(roots, &why))?.dangerous();
        let config = config.with_custom_certificate_verifier(verifier);
        let config = match own {
            None => config.with_no_client_auth(),
            Some((certificate, key)) => {
                let shown = certificates(certificate).map_err(|why| wrong(certificate, &why))?;
                let own = read_pem(key).and_then(|pem| PrivateKeyDer::from_pem_slice(&pem));
                let own = own.map_err(|why| match why {
                    pem::Error::NoItemsFound => {
                        wrong(key, &"it is not a PEM private key, or it has a passphrase")
                    }
                    why => wrong(key, &why),
                })?;
                let config = config.with_client_auth_cert(shown, own);
                config.map_err(|why| wrong(certificate, &unusable(&why)))?
            }
        };
        let name = name.map(|name| {
            let known = ServerName::try_from(name.to_string());
            known.map_err(|_| format!("`{name}` is not a valid name for a certificate"))
        });
        Ok(Tls { config: Arc::new(config), name: name.transpose()? })
    }

    /// Begins to speak it.
    pub(crate) fn begin(
        &self,
        stream: TcpStream,
        address: SocketAddr,
    ) -> Result<StreamOwned<ClientConnection, TcpStream>, RedisError> {
        let name = self.name.clone().unwrap_or(ServerName::IpAddress(address.ip().into()));
        let begun = ClientConnection::new(Arc::clone(&self.config), name);
        let begun =
            begun.map_err(|why| RedisError::from((ErrorKind::Io, "TLS", why.to_string())))?;
        Ok(StreamOwned::new(begun, stream))
    }
}

/// Why a client's certificate and its key cannot be used.
fn unusable(error: &rustls::Error) -> String {
    let said = match error {
        rustls::Error::InconsistentKeys(_) => "the key does not belong to it",
        // rustls has no variants for these two.
        _ if error.to_string().contains("UnsupportedCertVersion") => {
            "it is X.509 version 1, but version 3 is required: have it signed with an extension, \
             such as `extendedKeyUsage=clientAuth`"
        }
        _ if error.to_string().contains("failed to parse private key") => {
            "its key type is not supported (P-521, for example): use P-256, P-384, Ed25519, or \
             RSA of 2048 to 4096 bits"
        }
        _ => return error.to_string(),
    };
    said.to_string()
}

/// The ASCII of a file, which is all that PEM needs: without the byte order marks and the zero
/// bytes of UTF-16 that an editor may have added.
fn read_pem(path: &Path) -> Result<Vec<u8>, pem::Error> {
    /// Many times a system's bundle of authorities.
    const LONGEST: u64 = 16 << 20;
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(LONGEST).read_to_end(&mut bytes));
    read.map_err(pem::Error::Io)?;
    bytes.retain(|byte| (1..0x80).contains(byte));
    Ok(bytes)
}

/// The certificates in a file: one at least.
fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let read = read_pem(path)
        .and_then(|pem| CertificateDer::pem_slice_iter(&pem).collect::<Result<Vec<_>, _>>());
    match read.map_err(|why| why.to_string())? {
        none if none.is_empty() => Err("it contains no PEM certificate".to_string()),
        some => Ok(some),
    }
}
