//! The `tracing` subscriber, which filters and formats every line that a node logs.

use std::io::Write;
use tracing_subscriber::EnvFilter;

/// Sets the global subscriber. It calls `writer` for each line.
pub fn install(filter: EnvFilter, is_json: bool, writer: fn() -> Box<dyn Write>) {
    let colours = std::io::IsTerminal::is_terminal(&std::io::stderr());
    let log = tracing_subscriber::fmt();
    let log = log.with_env_filter(filter).with_writer(writer).log_internal_errors(false);
    if is_json {
        log.json().flatten_event(true).init();
    } else {
        log.with_ansi(colours).init();
    }
}
