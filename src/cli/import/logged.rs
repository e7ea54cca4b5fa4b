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

/// Returns the number of arguments for each key, if the command can be applied key by key.
pub fn part_width(command: &Logged) -> Option<usize> {
    match &command.words[0][..] {
        b"DEL" | b"UNLINK" => Some(1),
        b"MSET" | b"MSETNX" => Some(2),
        _ => None,
    }
}

/// Lets a command that has added libraries to the source overwrite those of an earlier import.
pub fn replace_libraries(command: &mut Logged) {
    let [name, verb, _] = &command.words[..] else { return };
    match (name == b"FUNCTION").then(|| verb.to_ascii_lowercase()).as_deref() {
        Some(b"load") => command.words.insert(2, "REPLACE".into()),
        Some(b"restore") => command.words.push("REPLACE".into()),
        _ => {}
    }
}
