//! Mutual TLS 1.3 from the cluster key alone.
//!
//! Both sides derive one Ed25519 key pair from the cluster key and the cluster id, and sign the
//! handshake with it. So there is no authority, and nothing expires. In place of an X.509
//! certificate each side sends its [`Identity`], which that signature covers. Traffic keys come
//! from an ephemeral key exchange. Sessions are never resumed, so there is no 0-RTT.
//!
//! A client's first connection id ends in a MAC. It tells the server which of its keys to use, and
//! lets it drop a stranger's packet before any public-key operation.
//!
//! An identity is an actor (8 bytes), its process's boot id (16) and a count of connections (8),
//! all little endian. A peer is refused unless that actor has the peer's address.

use std::net::SocketAddr;
use std::sync::Arc;

use quinn_proto::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use quinn_proto::{ClientConfig, Connection, ConnectionId, ServerConfig};
use ring::hmac;
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};
use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::sign::any_eddsa_type;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::{CertifiedKey, SigningKey, SingleCertAndKey};
use rustls::version::TLS13;
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use stateright::actor::Id;

use crate::transport::book::AddressBook;
use crate::transport::key::Key;
use crate::transport::peer_errors::normalize;

/// Names the format of identities, datagrams and records.
pub const ALPN: &[u8] = b"chainring/1";

/// What precedes an Ed25519 seed in PKCS #8 (RFC 8410).
const PKCS8_PREFIX: [u8; 16] = [48, 46, 2, 1, 0, 48, 5, 6, 3, 43, 101, 112, 4, 34, 4, 32];

/// Who is at one end of a connection.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Identity {
    /// One of the process's actors.
    pub actor: Id,
    /// A number that the process drew when it started.
    pub boot_id: u128,
    /// A client's count of the connections between these two; 0 for a server.
    pub generation: u64,
}

impl Identity {
    /// Returns who is at the other end of an established connection.
    pub fn of_peer(connection: &Connection) -> Option<Self> {
        let chain = connection.crypto_session().peer_identity()?;
        Self::read(chain.downcast_ref::<Vec<CertificateDer<'static>>>()?.first()?)
    }

    /// Returns whether the book has this process at `address`.
    pub fn is_at(self, address: SocketAddr, book: &AddressBook) -> bool {
        book.address(self.actor).map(normalize) == Some(address)
    }

    pub fn to_bytes(self) -> Vec<u8> {
        let actor = (usize::from(self.actor) as u64).to_le_bytes();
        [&actor[..], &self.boot_id.to_le_bytes(), &self.generation.to_le_bytes()].concat()
    }

    fn read(bytes: &[u8]) -> Option<Self> {
        let (actor, rest) = bytes.split_first_chunk()?;
        let (boot_id, generation) = rest.split_first_chunk()?;
        Some(Identity {
            actor: usize::try_from(u64::from_le_bytes(*actor)).ok()?.into(),
            boot_id: u128::from_le_bytes(*boot_id),
            generation: u64::from_le_bytes(generation.try_into().ok()?),
        })
    }
}

/// What is derived from one cluster key.
pub struct Credentials {
    pub key: Key,
    pub signer: Arc<dyn SigningKey>,
    verifier: Arc<Verifier>,
    id_key: hmac::Key,
}

impl Credentials {
    pub fn of(keys: &[Key], cluster: u64) -> Vec<Self> {
        let derive = |key: &Key| {
            let [seed, id_key] = [b"chainring sign", b"chainring dial"]
                .map(|purpose| key.derive::<32>(&[purpose, &cluster.to_le_bytes()]));
            let pair = Ed25519KeyPair::from_seed_unchecked(&seed).expect("any 32 bytes are a seed");
            let signer = any_eddsa_type(&[&PKCS8_PREFIX[..], &seed].concat().into());
            Credentials {
                key: key.clone(),
                signer: signer.expect("this is PKCS #8"),
                verifier: Arc::new(Verifier(pair.public_key().as_ref().to_vec())),
                id_key: hmac::Key::new(hmac::HMAC_SHA256, &id_key),
            }
        };
        keys.iter().map(derive).collect()
    }

    pub fn client(&self, own: Identity) -> ClientConfig {
        let mut tls = rustls::ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13])
            .expect("ring has TLS 1.3")
            .dangerous()
            .with_custom_certificate_verifier(Arc::clone(&self.verifier) as _)
            .with_client_cert_resolver(self.certificate(own));
        (tls.resumption, tls.enable_sni) = (Resumption::disabled(), false);
        tls.alpn_protocols = vec![ALPN.to_vec()];
        let tls = QuicClientConfig::try_from(tls).expect("ring has QUIC's initial cipher");
        let id = self.first_id(own.boot_id as u64 ^ fastrand::u64(..));
        let mut config = ClientConfig::new(Arc::new(tls));
        config.initial_dst_cid_provider(Arc::new(move || id));
        config
    }

    pub fn server(&self, own: Identity) -> ServerConfig {
        let mut tls = rustls::ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13])
            .expect("ring has TLS 1.3")
            .with_client_cert_verifier(Arc::clone(&self.verifier) as _)
            .with_cert_resolver(self.certificate(own));
        (tls.session_storage, tls.send_tls13_tickets) = (Arc::new(NoServerSessionStorage {}), 0);
        tls.alpn_protocols = vec![ALPN.to_vec()];
        let tls = QuicServerConfig::try_from(tls).expect("ring has QUIC's initial cipher");
        let mut config = ServerConfig::with_crypto(Arc::new(tls));
        config.migration(false);
        config
    }

    /// Returns whether a client's first connection id was made with this key.
    pub fn has_made(&self, id: &ConnectionId) -> bool {
        id.first_chunk().is_some_and(|nonce| self.first_id(u64::from_le_bytes(*nonce)) == *id)
    }

    pub fn first_id(&self, nonce: u64) -> ConnectionId {
        let nonce = nonce.to_le_bytes();
        ConnectionId::new(&[&nonce, &hmac::sign(&self.id_key, &nonce).as_ref()[..12]].concat())
    }

    fn certificate(&self, own: Identity) -> Arc<SingleCertAndKey> {
        Arc::new(CertifiedKey::new(vec![own.to_bytes().into()], Arc::clone(&self.signer)).into())
    }
}

#[allow(deprecated, reason = "the other provider is a large C library")]
fn provider() -> Arc<CryptoProvider> {
    rustls::crypto::ring::default_provider().into()
}

/// Accepts any identity in a handshake that was signed for this public key.
#[derive(Debug)]
struct Verifier(Vec<u8>);

type Verified = Result<HandshakeSignatureValid, Error>;

impl Verifier {
    fn identity<T>(certificate: &[u8], verified: T) -> Result<T, Error> {
        Identity::read(certificate).map(|_| verified).ok_or(CertificateError::BadEncoding.into())
    }

    fn signature(&self, transcript: &[u8], signed: &DigitallySignedStruct) -> Verified {
        match UnparsedPublicKey::new(&ED25519, &self.0).verify(transcript, signed.signature()) {
            Ok(()) => Ok(HandshakeSignatureValid::assertion()),
            Err(_) => Err(CertificateError::BadSignature.into()),
        }
    }
}

/// Defines the methods that the verifiers of clients and of servers have in common.
macro_rules! verify_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Verified {
            Err(rustls::PeerIncompatible::Tls13RequiredForQuic.into())
        }

        fn verify_tls13_signature(
            &self,
            transcript: &[u8],
            _: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Verified {
            self.signature(transcript, signed)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            vec![SignatureScheme::ED25519]
        }
    };
}

impl ServerCertVerifier for Verifier {
    verify_signatures!();

    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Self::identity(certificate, ServerCertVerified::assertion())
    }
}

impl ClientCertVerifier for Verifier {
    verify_signatures!();

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Self::identity(certificate, ClientCertVerified::assertion())
    }
}
