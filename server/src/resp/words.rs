//! Helpers that parse, check and print arguments, and the errors that many commands share.

use super::wire::Words;
use chainring_commands::Reply;
use chainring_commands::glob::Pattern;
use chainring_model::kv::Value;

/// Maximum number of names in one `COMMAND INFO`, `COMMAND DOCS` or `CONFIG GET`.
const MAX_NAMES: usize = 256;

/// The error for invalid options.
pub(super) const SYNTAX: Reply = Reply::error("ERR syntax error");

/// The error for an argument that must be an integer.
pub(super) const NOT_AN_INTEGER: Reply =
    Reply::error("ERR value is not an integer or out of range");

/// The error for a command that needs a node, on a server without one.
pub(super) const NO_NODE: Reply = Reply::error("ERR this server is not attached to a cluster node");

/// Parses an integer by Redis's rules.
pub(super) fn number(text: &[u8]) -> Option<i64> {
    // No integer is longer than `i64::MIN`, so longer text is rejected without a copy.
    if text.len() > 20 { None } else { Value::from(text).as_number() }
}

/// Parses the argument at index `at` as an integer, by Redis's rules.
pub(super) fn integer(words: &Words<'_>, at: usize) -> Result<i64, Reply> {
    words.get(at).and_then(|text| number(text)).ok_or(NOT_AN_INTEGER)
}

/// Refuses a key or a value that is too long.
#[inline]
pub(super) fn check_length(what: &str, word: &[u8], limit: usize) -> Result<(), Reply> {
    let length = word.len();
    if length <= limit {
        return Ok(());
    }
    let text = format!(
        "ERR {what} of {length} bytes is longer than the limit of {limit} bytes; nothing was stored"
    );
    Err(Reply::Error(text.into()))
}

/// Compiles a glob pattern, unless it is too long.
pub(super) fn pattern(text: &[u8]) -> Result<Pattern, Reply> {
    Pattern::new(text).map_err(|why| Reply::Error(why.into()))
}

/// Refuses more than [`MAX_NAMES`] arguments, for commands that do much work for each.
pub(super) fn few<'a, 'b>(words: &'a Words<'b>) -> Result<&'a Words<'b>, Reply> {
    if words.len() > MAX_NAMES {
        return Err(Reply::Error(
            format!(
                "ERR {} names exceed the limit of {MAX_NAMES}: ask for fewer at once",
                words.len()
            )
            .into(),
        ));
    }
    Ok(words)
}

/// Makes a client's bytes safe for a reply line: truncates them to `longest`, and replaces control
/// characters, which could end the line.
pub(super) fn printable(bytes: &[u8], longest: usize) -> String {
    let bytes = &bytes[..bytes.len().min(longest)];
    let text = String::from_utf8_lossy(bytes);
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect()
}
