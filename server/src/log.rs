//! The macros of `tracing`, with targets that begin with `chainring::`.
//!
//! Users know this crate's modules by the paths under which `chainring` re-exports them, and filter
//! their logs by those.

/// The path of the calling module, with `chainring` as the crate's name.
macro_rules! log_target {
    () => {{
        const MODULE: &str = module_path!().split_at(env!("CARGO_CRATE_NAME").len()).1;
        const BYTES: [u8; $crate::log::CRATE.len() + MODULE.len()] = $crate::log::target(MODULE);
        const TARGET: &str = match str::from_utf8(&BYTES) {
            Ok(target) => target,
            Err(_) => unreachable!(),
        };
        TARGET
    }};
}

macro_rules! error {
    ($($event:tt)*) => { tracing::error!(target: log_target!(), $($event)*) };
}

macro_rules! warn {
    ($($event:tt)*) => { tracing::warn!(target: log_target!(), $($event)*) };
}

macro_rules! info {
    ($($event:tt)*) => { tracing::info!(target: log_target!(), $($event)*) };
}

macro_rules! debug {
    ($($event:tt)*) => { tracing::debug!(target: log_target!(), $($event)*) };
}

pub(crate) const CRATE: &str = "chainring";

/// Appends `module` to [`CRATE`]. `N` is the length of both.
pub(crate) const fn target<const N: usize>(module: &str) -> [u8; N] {
    let mut bytes = [0; N];
    let (name, rest) = bytes.split_at_mut(CRATE.len());
    name.copy_from_slice(CRATE.as_bytes());
    rest.copy_from_slice(module.as_bytes());
    bytes
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_target_is_the_path_that_users_know() {
        assert_eq!(log_target!(), "chainring::log::tests");
    }
}
