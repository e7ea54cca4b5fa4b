//! What a command of a log touches.

use chainring_tools::log::Logged;

/// Says whether a command deletes data that it does not name.
pub fn empties(command: &Logged) -> bool {
    match &command.words[..] {
        [name, verb, ..] if name == b"FUNCTION" => verb.eq_ignore_ascii_case(b"flush"),
        [name, ..] => matches!(&name[..], b"FLUSHALL" | b"FLUSHDB" | b"SWAPDB"),
        [] => false,
    }
}

/// Returns the keys that a command names.
pub fn keys(command: &Logged) -> Vec<&[u8]> {
    let words: Vec<_> = command.words.iter().map(Vec::as_slice).collect();
    let spec = chainring_commands::lookup(words[0]).and_then(|spec| spec.resolve(&words).ok());
    spec.into_iter().flat_map(|spec| spec.keys(&words)).map(|at| words[at]).collect()
}
