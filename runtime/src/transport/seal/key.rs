//! The cluster's key, and what follows from it.

use std::fmt::{self, Debug, Formatter};
use std::io;

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, Tag, UnboundKey};
use ring::{hkdf, hmac};

use crate::transport::wire::{self, CLEAR, HEADER, Header};

/// A secret that all nodes of a cluster share: 256 random bits. A program that has it is a node.
///
/// Nothing is sealed with the key itself. Each use has a key of its own, by HKDF-Expand of RFC
/// 5869, whose first half (extraction) is for secrets that are not uniformly random.
#[derive(Clone, Eq, PartialEq)]
pub struct Key([u8; 32]);

impl Key {
    /// A key that no cluster has.
    ///
    /// # Errors
    /// When the system gives no random numbers.
    pub fn generate() -> io::Result<Self> {
        let mut bytes = [0; 32];
        getrandom::fill(&mut bytes).map_err(io::Error::other)?;
        Ok(Self(bytes))
    }

    /// The key of these bytes.
    pub fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// The secret itself, for the one file that holds it.
    pub fn secret(&self) -> &[u8; 32] {
        &self.0
    }

    /// What the key is called where people read it. It tells nothing of the secret.
    pub fn name(&self) -> String {
        format!("{:08x}", self.number())
    }

    pub(in crate::transport) fn number(&self) -> u32 {
        u32::from_le_bytes(self.derive(&[b"chainring name"]))
    }

    /// What signs calls, and proves them.
    pub(super) fn signer(&self) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA256, &self.derive::<32>(&[b"chainring call"]))
    }

    fn derive<const N: usize>(&self, info: &[&[u8]]) -> [u8; N] {
        let mut derived = [0; N];
        let secret = hkdf::Prk::new_less_safe(hkdf::HKDF_SHA256, &self.0);
        let expanded = secret.expand(info, Length(N)).and_then(|okm| okm.fill(&mut derived));
        expanded.expect("far below 255 times the length of a hash");
        derived
    }
}

impl Debug for Key {
    /// Says which it is, and not the secret: keys are in configurations, and those in logs.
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

/// One direction of a link: what its sender seals with, and its receiver opens with.
pub(in crate::transport) struct Way {
    /// What datagrams call it. Never 0, which stands for links that are not sealed.
    pub name: u32,
    key: LessSafeKey,
}

impl Way {
    /// The way from the node with one start to the node with another.
    pub fn new(key: &Key, from: u128, to: u128) -> Self {
        Self::derived(key, b"chainring link", from, to)
    }

    /// The way of one request, or of a reply to the request with the salt `answered`.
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

    /// Seals a datagram in its place. No two may have the same number.
    pub fn seal(&self, datagram: &mut [u8], number: u64) {
        let (head, body) = datagram.split_at_mut(HEADER);
        let clear = Aad::from(&head[..CLEAR]);
        let tag = self.key.seal_in_place_separate_tag(nonce(number), clear, body);
        let tag = tag.expect("a datagram is far below 64 GiB");
        wire::close(datagram, self.name, number, tag.as_ref());
    }

    /// Opens a datagram in its place; `None` if it is not one that was sealed so.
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
            [(1, 2), (2, 1), (1, 3), (3, 2)].map(|(from, to)| Way::new(&key, from, to).name);
        let distinct: std::collections::BTreeSet<_> = names.into_iter().collect();
        assert_eq!(distinct.len(), 4);
        assert_eq!(Way::new(&key, 1, 2).name, names[0]);
        assert_ne!(Way::new(&Key::from_bytes([2; 32]), 1, 2).name, names[0]);
    }
}
