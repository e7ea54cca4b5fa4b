//! The text of a script: its name, its first line, and the bounds that keep compiling short.

use crate::args::shown;
use sha1::{Digest, Sha1};

/// The longest script, in bytes.
pub const SCRIPT_BYTES: usize = 256 << 10;

/// Lua keeps the jumps of these words in lists, and walks a whole list for each new jump.
const JUMP_WORDS: [&[u8]; 4] = [b"and", b"or", b"elseif", b"break"];

/// How many of [`JUMP_WORDS`] a script may have, comments and strings included.
const MAX_JUMPS: usize = 4000;

pub(super) fn sha1_hex(bytes: &[u8]) -> [u8; 40] {
    let digest = Sha1::digest(bytes);
    std::array::from_fn(|place| {
        let half = if place % 2 == 0 { digest[place / 2] >> 4 } else { digest[place / 2] & 15 };
        b"0123456789abcdef"[usize::from(half)]
    })
}

/// The flags of a first line such as `#!lua flags=no-writes` that have an effect here.
#[derive(Clone, Copy, Default)]
pub(super) struct Flags {
    pub no_writes: bool,
    pub allow_oom: bool,
}

/// All flags. A function stores each as the bit of its place.
pub(crate) const FLAG_NAMES: [&str; 5] =
    ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"];

impl Flags {
    pub fn of_bits(bits: u8) -> Flags {
        Flags { no_writes: bits & 1 != 0, allow_oom: bits & 2 != 0 }
    }
}

/// Says whether a library or a function may have this name.
pub(crate) fn is_name(name: &[u8]) -> bool {
    (1..=256).contains(&name.len())
        && name.iter().all(|it| it.is_ascii_alphanumeric() || *it == b'_')
}

/// The flags, if the script starts with `#!`, and its code. The error is the text of a reply.
pub(super) fn shebang(body: &[u8]) -> Result<(Option<Flags>, &[u8]), String> {
    if !body.starts_with(b"#!") {
        return Ok((None, body));
    }
    let end = memchr::memchr(b'\n', body).ok_or("ERR Invalid script shebang")?;
    let (line, code) = body.split_at(end);
    let mut words = line.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    if let Some(engine) = words.next().filter(|engine| engine != b"#!lua") {
        return Err(format!("ERR Unexpected engine in script shebang: {}", shown(engine)));
    }
    let mut bits = 0;
    for word in words {
        let list = (word.strip_prefix(b"flags="))
            .ok_or_else(|| format!("ERR Unknown lua shebang option: {}", shown(word)))?;
        for flag in list.split(|byte| *byte == b',').filter(|_| !list.is_empty()) {
            let unknown = || format!("ERR Unexpected flag in script shebang: {}", shown(flag));
            bits |=
                1 << FLAG_NAMES.iter().position(|it| it.as_bytes() == flag).ok_or_else(unknown)?;
        }
    }
    Ok((Some(Flags::of_bits(bits)), code))
}

/// The code to give to the compiler. The error is the text of a reply.
pub(super) fn code(body: &[u8]) -> Result<Vec<u8>, String> {
    if body.len() > SCRIPT_BYTES {
        let bytes = body.len();
        return Err(format!(
            "ERR script of {bytes} bytes is longer than the limit of {SCRIPT_BYTES} bytes"
        ));
    }
    let (_, code) = shebang(body)?;
    let words = code.split(|byte| !byte.is_ascii_alphanumeric() && *byte != b'_');
    if words.filter(|word| JUMP_WORDS.contains(word)).count() > MAX_JUMPS {
        return Err(format!(
            "ERR script has more than {MAX_JUMPS} of the words and, or, elseif and break"
        ));
    }
    // Lua takes a chunk for bytecode only by its first byte.
    Ok([b" ", code].concat())
}
