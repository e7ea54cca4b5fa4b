//! The unique id of a store.

use std::{fmt, io};

use serde::{Deserialize, Serialize};

/// Key of the store's identity record, which is the only entry in the LMDB database `about`.
pub(super) const IDENTITY: &[u8] = b"identity";

/// The unique id of a store, chosen at random when it is created.
///
/// The id is recorded in the configuration, so that a store recreated after a disk loss is not
/// mistaken for the original store.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Identity(pub u128);

impl Identity {
    pub(crate) fn generate() -> io::Result<Self> {
        let mut bytes = [0; 16];
        getrandom::fill(&mut bytes).map_err(|why| io::Error::other(why.to_string()))?;
        Ok(Identity(u128::from_le_bytes(bytes)))
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Identity({self})")
    }
}
