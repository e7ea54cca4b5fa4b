//! Hashes and verifies passwords.
//!
//! Passwords are stored as Argon2id hashes, which deliberately take some 20 MiB and tens of
//! milliseconds per guess. A verified password is cached as an HMAC, whose key is drawn at each
//! start and never leaves the process, so that a reconnecting client costs microseconds.

use argon2::password_hash::phc;
use argon2::{Algorithm, Argon2, Params, PasswordHasher, PasswordVerifier, Version};
use ring::{hmac, rand};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt::{self, Debug, Formatter};
use std::sync::OnceLock;

/// The hash of a password, in the PHC format: `$argon2id$v=19$m=…,t=…,p=…$salt$hash`. During
/// password rotation it holds the hashes of the old and the new password. Both are valid, and the
/// cluster file has them as a list.
///
/// The hash is never shown in logs or status output, since it would allow offline guessing.
#[derive(Clone, Deserialize, Eq, PartialEq, Serialize)]
#[serde(from = "Written", into = "Written")]
pub struct PasswordHash(String, Option<String>);

#[derive(Deserialize, Serialize)]
#[serde(untagged, expecting = "a password is a hash in quotes, or a list of one or two hashes")]
enum Written {
    One(String),
    Listed([String; 1]),
    Two([String; 2]),
}

impl From<Written> for PasswordHash {
    fn from(written: Written) -> Self {
        match written {
            Written::One(hash) | Written::Listed([hash]) => PasswordHash(hash, None),
            Written::Two([older, newer]) => PasswordHash(older, Some(newer)),
        }
    }
}

impl From<PasswordHash> for Written {
    fn from(PasswordHash(first, second): PasswordHash) -> Self {
        match second {
            Some(second) => Written::Two([first, second]),
            None => Written::One(first),
        }
    }
}

impl Debug for PasswordHash {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("PasswordHash(…)")
    }
}

/// Limits on a hash's cost, so that a hash in the cluster file cannot stall a node: memory in KiB,
/// passes, and their product.
const MAX_MEMORY: u32 = 256 << 10;
const MAX_PASSES: u32 = 64;
const MAX_WORK: u32 = 1 << 20;

/// The longest password, in bytes.
pub const LONGEST: usize = 1024;

impl PasswordHash {
    /// Hashes a password with a fresh salt.
    ///
    /// # Errors
    /// When the password is empty or too long, or the system has no random numbers.
    pub fn of(password: &[u8]) -> Result<Self, String> {
        if password.is_empty() || password.len() > LONGEST {
            return Err(format!("a password must have 1 to {LONGEST} bytes"));
        }
        let hash = Argon2::default().hash_password(password);
        hash.map(|hash| PasswordHash(hash.to_string(), None))
            .map_err(|error| format!("the password cannot be hashed: {error}"))
    }

    /// Combines this password with a newer one, so that both are valid. Returns `None` if there
    /// would be more than two passwords.
    pub fn and(&self, newer: &Self) -> Option<Self> {
        let are_two = self.1.is_none() && newer.1.is_none();
        are_two.then(|| PasswordHash(self.0.clone(), Some(newer.0.clone())))
    }

    /// Returns the newer of two passwords, or `None` if there is only one.
    pub fn newer(&self) -> Option<Self> {
        self.1.clone().map(|newer| PasswordHash(newer, None))
    }

    /// Splits this into single hashes, oldest first. `verify` and `cost` need a single hash.
    pub(super) fn each(&self) -> impl Iterator<Item = Self> + use<> {
        [PasswordHash(self.0.clone(), None)].into_iter().chain(self.newer())
    }

    /// Verifies a password, which is slow by design.
    pub(super) fn verify(&self, password: &[u8]) -> bool {
        let Ok(hash) = phc::PasswordHash::new(&self.0) else { return false };
        Argon2::default().verify_password(password, &hash).is_ok()
    }

    /// Returns the hash's Argon2 parameters: memory, passes and parallelism.
    fn cost(&self) -> Option<(u32, u32, u32)> {
        let hash = phc::PasswordHash::new(&self.0).ok()?;
        let params = Params::try_from(&hash).ok()?;
        Some((params.m_cost(), params.t_cost(), params.p_cost()))
    }
}

/// Picks one hash for each distinct set of Argon2 cost parameters, preferring the user's `own`
/// hash. Checking a password against all of them takes equally long for every user, and for an
/// unknown user.
pub(super) fn one_per_cost<'a>(
    own: Option<&'a PasswordHash>,
    all: impl Iterator<Item = &'a PasswordHash>,
) -> Vec<PasswordHash> {
    let mut of_each = BTreeMap::new();
    for hash in own.into_iter().chain(all) {
        of_each.entry(hash.cost()).or_insert_with(|| hash.clone());
    }
    of_each.into_values().collect()
}

/// Validates a hash from the cluster file. The error text is worded to follow "the password of user
/// x".
pub(super) fn check(hash: &PasswordHash) -> Result<(), String> {
    let unknown = |_| {
        "is not a hash: write what `chainring passwd` prints, never the password itself".to_string()
    };
    let hash = phc::PasswordHash::new(&hash.0).map_err(unknown)?;
    if Algorithm::try_from(hash.algorithm.as_str()) != Ok(Algorithm::Argon2id)
        || hash.version != Some(Version::V0x13.into())
        || hash.hash.is_none()
        || hash.salt.is_none()
    {
        return Err(
            "is not an argon2id hash of version 19: create one with `chainring passwd`".to_string()
        );
    }
    let params =
        Params::try_from(&hash).map_err(|error| format!("has an invalid hash: {error}"))?;
    let (memory, passes) = (params.m_cost(), params.t_cost());
    if memory > MAX_MEMORY || passes > MAX_PASSES || memory * passes > MAX_WORK {
        return Err(format!(
            "would take {memory} KiB and {passes} passes for each login, which would stall the \
             node: create a cheaper hash with `chainring passwd`"
        ));
    }
    Ok(())
}

/// The HMAC key of the password cache.
#[derive(Debug)]
pub(super) struct Fingerprinter(hmac::Key);

/// The HMAC of a user's password, once it has been verified.
#[derive(Debug, Default)]
pub(super) struct CachedPassword(OnceLock<hmac::Tag>);

impl Default for Fingerprinter {
    fn default() -> Self {
        let random = rand::SystemRandom::new();
        let drawn = hmac::Key::generate(hmac::HMAC_SHA256, &random);
        // Panicking is acceptable: the standard library's hash maps also panic without a source of
        // randomness.
        Fingerprinter(drawn.expect("the system has random numbers"))
    }
}

impl CachedPassword {
    /// Returns whether `password` is the cached one.
    pub(super) fn is(&self, password: &[u8], fingerprinter: &Fingerprinter) -> bool {
        let tag = self.0.get();
        tag.is_some_and(|tag| hmac::verify(&fingerprinter.0, password, tag.as_ref()).is_ok())
    }

    /// Caches a verified password. Only one password can match a hash, so the cached value never
    /// changes.
    pub(super) fn learn(&self, password: &[u8], fingerprinter: &Fingerprinter) {
        self.0.get_or_init(|| hmac::sign(&fingerprinter.0, password));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hash_knows_its_password_and_says_nothing_of_it() {
        let hash = PasswordHash::of(b"open sesame").unwrap();
        assert_eq!(check(&hash), Ok(()));
        assert!(hash.0.starts_with("$argon2id$v=19$m=19456,t=2,p=1$"), "{}", hash.0);
        assert!(hash.verify(b"open sesame") && !hash.verify(b"open barley"));
        assert_ne!(hash, PasswordHash::of(b"open sesame").unwrap(), "each has a salt of its own");
        assert_eq!(format!("{hash:?}"), "PasswordHash(…)");
        assert!(PasswordHash::of(b"").is_err() && PasswordHash::of(&[b'x'; 1025]).is_err());

        let (known, fingerprinter) = (CachedPassword::default(), Fingerprinter::default());
        assert!(!known.is(b"open sesame", &fingerprinter));
        known.learn(b"open sesame", &fingerprinter);
        assert!(
            known.is(b"open sesame", &fingerprinter) && !known.is(b"open barley", &fingerprinter)
        );
        assert!(!known.is(b"open sesame", &Fingerprinter::default()), "another start, another key");
    }

    #[test]
    fn a_guess_costs_the_same_for_every_user_and_for_none() {
        let of = |cost: &str, salt: &str| {
            PasswordHash(
                format!("$argon2id$v=19${cost}${salt}$MTIzNDU2Nzg5MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTI"),
                None,
            )
        };
        let (cheap, dear) = ("m=4096,t=3,p=1", "m=19456,t=2,p=1");
        let all = [of(cheap, "c29tZXNhbHQ"), of(dear, "c29tZXNhbHQ"), of(dear, "b3RoZXJzYWx0")];
        let costs = |own| {
            let hashes = one_per_cost(own, all.iter());
            assert!(own.is_none_or(|own| hashes.contains(own)));
            hashes.iter().map(PasswordHash::cost).collect::<Vec<_>>()
        };
        assert_eq!(costs(None), [Some((4096, 3, 1)), Some((19456, 2, 1))]);
        for own in &all {
            assert_eq!(costs(Some(own)), costs(None));
        }
    }

    #[test]
    fn what_is_no_hash_or_would_hold_up_the_node_is_refused() {
        let end = "$c29tZXNhbHQ$MTIzNDU2Nzg5MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTI";
        for (text, why) in [
            ("open sesame".to_string(), "is not a hash"),
            (format!("$argon2i$v=19$m=4096,t=3,p=1{end}"), "not an argon2id hash"),
            (format!("$argon2id$v=16$m=4096,t=3,p=1{end}"), "not an argon2id hash"),
            (format!("$argon2id$v=19$m=4194304,t=1,p=1{end}"), "4194304 KiB"),
            (format!("$argon2id$v=19$m=262144,t=64,p=1{end}"), "64 passes"),
        ] {
            let message = check(&PasswordHash(text.clone(), None)).expect_err(&text);
            assert!(message.contains(why), "{text}: {message}");
        }
        assert_eq!(
            check(&PasswordHash(format!("$argon2id$v=19$m=4096,t=3,p=1{end}"), None)),
            Ok(())
        );
    }
}
