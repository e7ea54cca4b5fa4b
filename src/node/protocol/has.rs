//! Which mechanisms the actors of a node have: all, unless this is a build that can be tortured
//! without one (`--features mutants`).

#[cfg(not(feature = "mutants"))]
pub(crate) use whole::{Has, has};

#[cfg(feature = "mutants")]
pub use lacking::lack;
#[cfg(feature = "mutants")]
pub(crate) use lacking::{Has, has};

#[cfg(not(feature = "mutants"))]
mod whole {
    use chainring_model::Intact;

    /// All of them.
    pub(crate) type Has = Intact;

    /// All of them.
    pub(crate) fn has() -> Has {
        Intact
    }
}

#[cfg(feature = "mutants")]
mod lacking {
    use chainring_model::{Mechanism, Without};
    use std::sync::OnceLock;

    static LACKING: OnceLock<Mechanism> = OnceLock::new();

    /// All of them, or all but one.
    pub(crate) type Has = Without;

    /// What this process has.
    pub(crate) fn has() -> Has {
        Without(LACKING.get().copied())
    }

    /// Takes a mechanism away from all nodes that this process starts from now on. The first one
    /// counts.
    pub fn lack(mechanism: Mechanism) {
        let _ = LACKING.set(mechanism);
    }
}
