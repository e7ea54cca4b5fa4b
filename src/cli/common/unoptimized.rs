//! The line with which an unoptimized program says that it is slow.

use chainring_tools::internal::IS_OPTIMIZED;

/// Returns the line that names this consequence and the remedy, unless the program is optimized.
pub fn warning(consequence: &str) -> Option<String> {
    let remedy = "build it with `--release`";
    (!IS_OPTIMIZED).then(|| format!("this program is unoptimized, so {consequence}: {remedy}"))
}

/// Prints that line to standard error, where it disturbs no JSON.
pub fn warn(consequence: &str) {
    if let Some(warning) = warning(consequence) {
        show!("note: {warning}\n");
    }
}
