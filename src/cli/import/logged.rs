//! What a command of a log touches.

use chainring_commands::{Fact, lookup};
use chainring_tools::log::Logged;

/// Says whether a command deletes data that it does not name.
pub fn empties(command: &Logged) -> bool {
    let word = |at| command.words.get(at).map_or(&[][..], Vec::as_slice);
    let spec = lookup(word(0)).map(|spec| spec.subcommand(word(1)).unwrap_or(spec));
    spec.is_some_and(|it| it.has(Fact::FlushesKeys) || it.has(Fact::FlushesFunctions))
}

/// Says whether a server logs such a command when a key or a field expires.
pub fn may_be_expiry(command: &Logged) -> bool {
    matches!(&command.words[0][..], b"DEL" | b"UNLINK" | b"HDEL")
}

/// Returns the keys that a command names.
pub fn keys(command: &Logged) -> Vec<&[u8]> {
    let words: Vec<_> = command.words.iter().map(Vec::as_slice).collect();
    let spec = lookup(words[0]).and_then(|spec| spec.resolve(&words).ok());
    spec.into_iter().flat_map(|spec| spec.keys(&words)).map(|at| words[at]).collect()
}

/// Returns the number of arguments for each key, if the command can be applied key by key.
pub fn part_width(command: &Logged) -> Option<usize> {
    let spec = lookup(&command.words[0])?;
    let splits = [Fact::DeletesEach, Fact::SetsEach, Fact::SetsAllOrNone];
    splits.iter().any(|fact| spec.has(*fact)).then(|| spec.key_range().2 as usize)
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
