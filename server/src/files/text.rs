//! Text as editors and shells save it.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

/// The longest text file that is read, in MiB.
const LONGEST_MIB: usize = 16;

/// Reads a text file, and [decodes](decode) it.
///
/// # Errors
/// When it cannot be read, is longer than 16 MiB, or is not text.
pub fn read_text(path: &Path) -> io::Result<String> {
    let (mut bytes, longest) = (Vec::new(), LONGEST_MIB << 20);
    File::open(path)?.take(longest as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > longest {
        let why = format!("it is longer than {LONGEST_MIB} MiB: is it the right file?");
        return Err(io::Error::new(ErrorKind::FileTooLarge, why));
    }
    decode(&bytes)
}

/// The text in some bytes: UTF-8 or UTF-16, with or without a byte order mark. Its lines end with
/// LF, whether they ended with LF, CRLF or CR.
///
/// # Errors
/// When they are in another encoding. The message names the line.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    let text = match bytes {
        [0xff, 0xfe, ..] | [1..=0xff, 0, 1..=0xff, 0, ..] => utf16(bytes, u16::from_le_bytes)?,
        [0xfe, 0xff, ..] | [0, 1..=0xff, 0, 1..=0xff, ..] => utf16(bytes, u16::from_be_bytes)?,
        _ => utf8(bytes)?.to_string(),
    };
    let text = text.trim_start_matches('\u{feff}');
    Ok(if text.contains('\n') { text.replace("\r\n", "\n") } else { text.replace('\r', "\n") })
}

fn utf8(bytes: &[u8]) -> io::Result<&str> {
    str::from_utf8(bytes).map_err(|error| {
        let line = bytes[..error.valid_up_to()].split(|byte| *byte == b'\n').count();
        let why = format!("line {line} has a character that is not UTF-8: save it as UTF-8");
        io::Error::new(ErrorKind::InvalidData, why)
    })
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> io::Result<String> {
    let (pairs, rest) = bytes.as_chunks();
    let units: Vec<u16> = pairs.iter().copied().map(unit).collect();
    let text = String::from_utf16(&units).ok();
    text.filter(|text| rest.is_empty() && !text.contains('\0')).ok_or_else(|| {
        let why = "it begins as UTF-16 but is not valid UTF-16: save it as UTF-8";
        io::Error::new(ErrorKind::InvalidData, why)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_usual_encoding_gives_the_same_text() {
        let clean = "# Büro\nid = 1\n";
        for end in ["\n", "\r\n", "\r"] {
            for mark in ["", "\u{feff}"] {
                let text = format!("{mark}{}", clean.replace('\n', end));
                let little = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
                let big = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
                for bytes in [text.into_bytes(), little, big] {
                    assert_eq!(decode(&bytes).unwrap(), clean, "{bytes:?}");
                }
            }
        }
    }

    #[test]
    fn what_is_not_text_is_refused_with_the_cause() {
        let said = |bytes: &[u8]| decode(bytes).unwrap_err().to_string();
        assert!(said(b"id = 1\n# B\xfcro\n").starts_with("line 2 has a character"));
        assert!(said(b"\xff\xfea\0b").contains("UTF-16"));
        let endless = read_text(Path::new("/dev/zero")).unwrap_err();
        assert_eq!(endless.kind(), ErrorKind::FileTooLarge);
    }
}
