//! Selects the safety mechanisms of a node's actors. All are on, except that a build with
//! `--features mutants` can disable one for torture tests.

#[cfg(not(feature = "mutants"))]
pub(crate) use whole::{Has, has};

#[cfg(feature = "mutants")]
pub use lacking::lack;
#[cfg(feature = "mutants")]
pub(crate) use lacking::{Has, has};

#[cfg(not(feature = "mutants"))]
mod whole {
    use chainring_model::Intact;

    /// The protocol's enabled safety mechanisms. In this build all are always enabled.
    pub(crate) type Has = Intact;

    pub(crate) fn has() -> Has {
        Intact
    }
}

#[cfg(feature = "mutants")]
mod lacking {
    use chainring_model::{Mechanism, Without};
    use std::sync::OnceLock;

    static LACKING: OnceLock<Mechanism> = OnceLock::new();

    /// The protocol's enabled safety mechanisms. A mutant build can disable one of them.
    pub(crate) type Has = Without;

    /// Returns the protocol safety mechanisms enabled in this process.
    pub(crate) fn has() -> Has {
        Without(LACKING.get().copied())
    }

    /// Disables one of the protocol's safety mechanisms in all nodes that this process starts from
    /// now on. Only the first call has an effect.
    pub fn lack(mechanism: Mechanism) {
        let _ = LACKING.set(mechanism);
    }
}
