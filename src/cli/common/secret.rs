//! Passwords as people type and save them: in variables, in files, and on standard input.
//!
//! Spaces and quotes are part of a password.

use chainring::files;
use std::env;
use std::fs;
use std::io::{self, BufRead};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// The longest line that is read as a password, in bytes.
const LONGEST: usize = 64 << 10;

/// The value of a variable, without the line end that a file of variables may have left in it. An
/// empty one is not set.
pub fn variable(name: &str) -> Result<Option<String>, String> {
    match env::var(name) {
        Ok(value) => Ok(Some(without_line_end(&value)).filter(|value| !value.is_empty())),
        Err(env::VarError::NotPresent) => Ok(None),
        Err(_) => Err(format!("{name} is not UTF-8 text")),
    }
}

/// Like [`variable`], for a name or a path. It also trims blanks and quotes, which
/// `docker run --env-file` passes on.
pub fn word(name: &str) -> Result<Option<String>, String> {
    let word = variable(name)?.map(|value| unquoted(value.trim()).to_string());
    Ok(word.filter(|word| !word.is_empty()))
}

/// The password in the file that a variable names.
pub fn in_file(variable: &str, path: &Path) -> Result<String, String> {
    let name = path.display();
    let failed = |error| format!("cannot read the password in {name} ({variable}): {error}");
    let password = without_line_end(&files::read_text(path).map_err(failed)?);
    if fs::metadata(path).map_err(failed)?.permissions().mode() & 0o007 != 0 {
        return Err(format!(
            "others may read the password in {name}: `chmod 600 {name}` changes that, and so does \
             mode 0440 for a mounted secret"
        ));
    }
    if password.is_empty() {
        return Err(format!("there is no password in {name} ({variable}): the file is empty"));
    }
    Ok(password)
}

/// The password in the first line of some input.
pub fn first_line(input: impl BufRead) -> io::Result<String> {
    let mut line = Vec::new();
    input.take(LONGEST as u64).read_until(b'\n', &mut line)?;
    if line.len() == LONGEST {
        return Err(io::Error::other(format!("its line has {LONGEST} bytes or more")));
    }
    if matches!(line[..], [0xff, 0xfe, .., b'\n'] | [_, 0, .., b'\n']) && line.len() % 2 == 1 {
        line.push(0); // the other half of the line feed, in little-endian UTF-16
    }
    Ok(without_line_end(&files::decode(&line)?))
}

/// Describes characters that are probably in a password by accident. They may be intended, so they
/// are not removed.
pub fn oddity(password: &str) -> Option<&'static str> {
    if password.contains('\n') {
        Some("has several lines")
    } else if password.trim() != password {
        Some("begins or ends with whitespace")
    } else if unquoted(password) != password {
        Some("has quotes around it")
    } else {
        None
    }
}

fn without_line_end(text: &str) -> String {
    text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']).to_string()
}

fn unquoted(text: &str) -> &str {
    let inside = |quote| text.strip_prefix(quote)?.strip_suffix(quote);
    inside('"').or_else(|| inside('\'')).unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_the_same_password_however_it_was_saved() {
        for text in ["sécret", "sécret\n", "\u{feff}sécret\r\n", "sécret\nsécret\n"] {
            let little = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let big = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
            for bytes in [text.as_bytes().to_vec(), little, big] {
                assert_eq!(first_line(&bytes[..]).unwrap(), "sécret", "{bytes:?}");
            }
        }
        assert!(first_line(io::BufReader::new(io::repeat(b'x'))).is_err());
    }
}
