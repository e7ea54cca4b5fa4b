//! What the program logs, and how: `CHAINRING_LOG` and `CHAINRING_LOG_FORMAT`.
//!
//! A setting that makes no sense is reported, and the default is taken: a wrong log setting is no
//! reason to end. The filter's own parser does not find such mistakes. It takes `inof` for the name
//! of a target, and then logs only what comes from that target, which is nothing.
//!
//! The target `chainring::operations` logs an operation at the node that received it (info), and at
//! every replica (debug).

use crate::cli::common::secret;
use chainring::tell;
use chainring_tools::subscriber;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;

/// What is logged where nothing is asked for.
const USUAL: &str = "info";

/// The target that logs each operation with its key. It is off unless it is named, or the level is
/// `debug` or `trace`.
const OPERATIONS: &str = "chainring::operations";

/// The words for how much is logged.
const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];

/// Begins to log, to standard error.
pub fn init() {
    let asked = |name: &str| secret::word(name).ok().flatten();
    let mut wrong = Vec::new();
    let filter = match asked("CHAINRING_LOG").map(|asked| filter(&asked)) {
        Some(Ok(filter)) => filter,
        Some(Err(why)) => {
            wrong.push(format!("CHAINRING_LOG: {why}. Using the default: {USUAL}"));
            EnvFilter::new(completed(USUAL))
        }
        None => EnvFilter::new(completed(USUAL)),
    };
    let is_json = match asked("CHAINRING_LOG_FORMAT").map(|it| it.to_lowercase()).as_deref() {
        Some("json") => true,
        None | Some("text") => false,
        Some(other) => {
            wrong.push(format!("CHAINRING_LOG_FORMAT: `{other}` is neither `text` nor `json`"));
            false
        }
    };
    subscriber::install(filter, is_json, || Box::new(tell::log()));
    for what in wrong {
        tell::complain(format_args!("chainring: {what}"));
    }
}

/// Reads `info,chainring::operations=debug`, and refuses what would log nothing by mistake.
fn filter(asked: &str) -> Result<EnvFilter, String> {
    for part in asked.split(',').map(str::trim).filter(|part| !part.is_empty()) {
        let (target, level) = match part.rsplit_once('=') {
            Some((target, level)) => (Some(target), Some(level)),
            None if is_level(part) => (None, Some(part)),
            None => (Some(part), None),
        };
        if let Some(level) = level.filter(|level| !is_level(level)) {
            return Err(format!("`{level}` is not a level; the levels are {}", LEVELS.join(", ")));
        }
        let is_ours = |target: &str| target.starts_with("chainring") || target.starts_with('[');
        if let Some(target) = target.filter(|target| !is_ours(target)) {
            return Err(format!(
                "`{target}` is neither a level ({}) nor a target, which begins with `chainring`",
                LEVELS.join(", ")
            ));
        }
    }
    EnvFilter::try_new(completed(asked))
        .map_err(|error| format!("`{asked}` cannot be read: {error}"))
}

/// Switches the log of operations off, unless the filter asks for it.
fn completed(asked: &str) -> String {
    let parts = || asked.rsplit(',').map(str::trim).filter(|part| !part.is_empty());
    let of_ours = |part: &str| match part {
        "chainring" => Some(LevelFilter::TRACE),
        _ => part.strip_prefix("chainring=")?.parse().ok(),
    };
    // The more specific target counts.
    let level = parts().find_map(of_ours).or_else(|| parts().find_map(|part| part.parse().ok()));
    if asked.contains(OPERATIONS) || level > Some(LevelFilter::INFO) {
        return asked.to_string();
    }
    format!("{asked},{OPERATIONS}=off")
}

fn is_level(word: &str) -> bool {
    LEVELS.iter().any(|level| level.eq_ignore_ascii_case(word))
        || matches!(word, "0" | "1" | "2" | "3" | "4" | "5")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_are_logged_only_by_name_or_at_a_verbose_level() {
        for quiet in ["info", "3", "debug,chainring=info", "warn,chainring::node=debug", "info,"] {
            assert!(completed(quiet).ends_with("operations=off"), "{quiet}");
        }
        for verbose in ["debug", "TRACE", "4", "warn, chainring=trace", "chainring", OPERATIONS] {
            assert_eq!(completed(verbose), verbose);
        }
    }

    #[test]
    fn a_mistyped_filter_is_refused_with_what_is_wrong_in_it() {
        for fine in [
            USUAL,
            "debug",
            "WARN",
            "off",
            "2",
            "chainring=trace",
            "chainring::node",
            "info,,chainring::operations=debug",
        ] {
            assert!(filter(fine).is_ok(), "{fine}");
        }
        for (asked, what) in [
            ("inof", "`inof` is neither a level"),
            ("verbose", "`verbose` is neither a level"),
            ("chainring=lots", "`lots` is not a level"),
            ("info,operations=debug", "`operations` is neither a level"),
            ("chainring[", "cannot be read"),
        ] {
            let why = filter(asked).err().unwrap_or_default();
            assert!(why.contains(what), "{asked}: {why}");
        }
    }
}
