//! The cluster key, and the keys derived from it.

use std::fmt::{self, Debug, Formatter};
use std::io;

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, Tag, UnboundKey};
use ring::{hkdf, hmac};

use super::wire::{self, CLEAR, HEADER, Header};

/// A 256-bit secret that all nodes of a cluster share. Any program that has it can act as a node.
///
/// It is never used directly. Each purpose derives its own key by HKDF-Expand (RFC 5869). The
/// extract step is unnecessary for a uniformly random secret.
#[derive(Clone, Eq, PartialEq)]
pub struct Key([u8; 32]);

impl Key {
    /// Generates a random key.
    ///
    /// # Errors
    /// If the system's random number generator fails.
    pub fn generate() -> io::Result<Self> {
        let mut bytes = [0; 32];
        getrandom::fill(&mut bytes).map_err(io::Error::other)?;
        Ok(Self(bytes))
    }

    /// Creates a key from its secret bytes.
    pub fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// Returns the secret bytes, for writing the key file.
    pub fn secret(&self) -> &[u8; 32] {
        &self.0
    }

    /// Returns a short fingerprint for display, which does not reveal the secret.
    pub fn name(&self) -> String {
        format!("{:08x}", self.number())
    }

    pub(super) fn number(&self) -> u32 {
        u32::from_le_bytes(self.derive(&[b"chainring name"]))
    }

    /// Derives the key that signs and verifies handshakes.
    pub(super) fn signer(&self) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA256, &self.derive::<32>(&[b"chainring call"]))
    }

    pub(super) fn derive<const N: usize>(&self, info: &[&[u8]]) -> [u8; N] {
        let mut derived = [0; N];
        let secret = hkdf::Prk::new_less_safe(hkdf::HKDF_SHA256, &self.0);
        let expanded = secret.expand(info, Length(N)).and_then(|okm| okm.fill(&mut derived));
        expanded.expect("far below 255 times the length of a hash");
        derived
    }
}

impl Debug for Key {
    /// Prints only the fingerprint, since configurations with keys end up in logs.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "Key({})", self.name())
    }
}

struct Length(usize);

impl hkdf::KeyType for Length {
    fn len(&self) -> usize {
        self.0
    }
}

/// The encryption key for one direction of a session.
pub(super) struct SessionKey {
    /// The session id in datagram headers. Never 0, which means unencrypted.
    pub name: u32,
    key: LessSafeKey,
}

impl SessionKey {
    /// Derives the key for one direction from the sender's and the receiver's boot ids.
    pub fn new(key: &Key, from: u128, to: u128) -> Self {
        Self::derived(key, b"chainring link", from, to)
    }

    /// Derives a single-use key for a request or a reply from its random `salt`. For a reply,
    /// `answered` is the salt of the request; for a request, it is zero.
    pub fn once(key: &Key, salt: u128, answered: u128) -> Self {
        Self::derived(key, b"chainring once", salt, answered)
    }

    fn derived(key: &Key, purpose: &[u8], from: u128, to: u128) -> Self {
        let info: [&[u8]; 3] = [purpose, &from.to_le_bytes(), &to.to_le_bytes()];
        let derived = key.derive::<36>(&info);
        let (secret, name) = derived.split_at(32);
        let name = name.iter().fold(0, |name, byte| name << 8 | u32::from(*byte));
        let key = UnboundKey::new(&AES_256_GCM, secret).expect("as long as keys of AES-256 are");
        Self { name: name.max(1), key: LessSafeKey::new(key) }
    }

    /// Encrypts a datagram in place. `number` is the nonce, and must never be reused.
    pub fn seal(&self, datagram: &mut [u8], number: u64) {
        let (head, body) = datagram.split_at_mut(HEADER);
        let clear = Aad::from(&head[..CLEAR]);
        let tag = self.key.seal_in_place_separate_tag(nonce(number), clear, body);
        let tag = tag.expect("a datagram is far below 64 GiB");
        wire::close(datagram, self.name, number, tag.as_ref());
    }

    /// Decrypts a datagram in place. Returns `None` if authentication fails.
    pub fn open<'a>(&self, header: &Header, datagram: &'a mut [u8]) -> Option<&'a [u8]> {
        let (head, body) = datagram.split_at_mut(HEADER);
        let (nonce, clear, tag) = (nonce(header.number), &head[..CLEAR], Tag::from(header.tag));
        let opened = self.key.open_in_place_separate_tag(nonce, Aad::from(clear), tag, body, 0..);
        opened.ok().map(|body| &*body)
    }
}

fn nonce(number: u64) -> Nonce {
    let mut nonce = [0; 12];
    nonce[..8].copy_from_slice(&number.to_le_bytes());
    Nonce::assume_unique_for_key(nonce)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_shown_by_its_name_alone() {
        let key = Key::from_bytes([0xab; 32]);
        let shown = format!("{key:?}");
        assert_eq!(shown, format!("Key({})", key.name()));
        assert!(key.name().len() == 8 && !shown.contains("abab") && !shown.contains("171"));
        assert_ne!(Key::generate().unwrap(), Key::generate().unwrap());
    }

    #[test]
    fn each_way_has_a_key_of_its_own() {
        let key = Key::from_bytes([1; 32]);
        let names =
            [(1, 2), (2, 1), (1, 3), (3, 2)].map(|(from, to)| SessionKey::new(&key, from, to).name);
        let distinct: std::collections::BTreeSet<_> = names.into_iter().collect();
        assert_eq!(distinct.len(), 4);
        assert_eq!(SessionKey::new(&key, 1, 2).name, names[0]);
        assert_ne!(SessionKey::new(&Key::from_bytes([2; 32]), 1, 2).name, names[0]);
    }
}
