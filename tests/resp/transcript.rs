//! Runs `transcript.txt` on a chain, and `operations.txt` on a user's own `Service`.

use super::memory::{Client, Memory, Path, TestServer, frame};
use chainring::resp::{Guard, May, PasswordHash, Terms, User};
use std::fmt::Write;

on_both_paths!(every_command_gets_the_bytes_that_the_transcript_says);

async fn every_command_gets_the_bytes_that_the_transcript_says(path: Path) {
    let name = if path == Path::Operations { "operations" } else { "transcript" };
    let file = format!("{}/tests/resp/{name}.txt", env!("CARGO_MANIFEST_DIR"));
    let transcript = std::fs::read_to_string(&file).expect("the transcript can be read");
    let mut actual = String::new();
    let mut connected: Option<(TestServer, Client)> = None;
    let mut has_users = false;
    for line in transcript.lines() {
        if line.starts_with('<') {
            continue;
        }
        writeln!(actual, "{line}").expect("strings take everything");
        if line.starts_with("==") {
            has_users = line.starts_with("== users");
            let users = if has_users { users() } else { Vec::new() };
            let terms = Terms { guard: Guard::of(users), ..Terms::default() };
            let server = TestServer::open(Memory::new(path), terms).await;
            let client = server.connect().await;
            connected = Some((server, client));
        }
        if let Some(words) = line.strip_prefix("> ") {
            let (_, client) = connected.as_mut().expect("a scene begins with ==");
            client.send(&frame(&split(words))).await;
            let (asked, mark) = if has_users { OPEN_MARK } else { MARK };
            client.send(&frame(asked)).await;
            let reply = client.until(mark).await;
            actual.push_str(&show(&reply, mark));
        }
    }
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&file, &actual).expect("the transcript can be written");
        return;
    }
    for (number, (actual, expected)) in actual.lines().zip(transcript.lines()).enumerate() {
        assert_eq!(actual, expected, "{name}.txt, line {}", number + 1);
    }
    assert_eq!(actual.lines().count(), transcript.lines().count());
}

/// What is asked behind each command, and answered behind its reply.
const MARK: (&[&[u8]], &[u8]) = (&[b"ECHO", b"\x00mark"], b"$5\r\n\x00mark\r\n");

/// The same, for strangers.
const OPEN_MARK: (&[&[u8]], &[u8]) =
    (&[b"HELLO", b"9"], b"-NOPROTO unsupported protocol version\r\n");

/// The users of scenes that begin with that word; `secret` is the password of each.
fn users() -> Vec<User> {
    let password = PasswordHash::of(b"secret").expect("a password");
    let user = |name: &str, may: &[May], keys: &[&str]| {
        let keys: Vec<_> = keys.iter().map(|key| key.to_string()).collect();
        User::new(name, Some(&password), may, &keys).expect("a user")
    };
    vec![
        user("app", &[May::Read, May::Write], &["app:*", "shared"]),
        user("reader", &[May::Read], &[]),
        user("writer", &[May::Write], &[]),
        user("operator", &[May::Admin], &[]),
    ]
}

/// The reply without the mark that follows it, as lines of the transcript. What differs between two
/// runs is replaced.
fn show(reply: &[u8], mark: &[u8]) -> String {
    let (reply, ended) = match reply.strip_suffix(mark) {
        Some(reply) => (reply, false),
        None => (reply, true),
    };
    let mut shown = String::new();
    let mut rest = reply;
    while !rest.is_empty() {
        let end = rest.windows(2).position(|pair| pair == b"\r\n").map_or(rest.len(), |at| at);
        let line = rest[..end].escape_ascii().to_string().replace("\\\"", "\"").replace("\\'", "'");
        writeln!(shown, "< {line}").expect("strings take everything");
        rest = &rest[(end + 2).min(rest.len())..];
    }
    if ended {
        shown.push_str("< (end)\n");
    }
    shown
}

fn split(line: &str) -> Vec<Vec<u8>> {
    let (mut words, mut quoted) = (Vec::new(), false);
    let mut word: Option<Vec<u8>> = None;
    let mut bytes = line.bytes();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => {
                quoted = !quoted;
                word.get_or_insert_default();
            }
            b' ' if !quoted => words.extend(word.take()),
            b'\\' => {
                let byte = match bytes.next() {
                    Some(b'r') => b'\r',
                    Some(b'n') => b'\n',
                    Some(b'x') => {
                        let digits: String = bytes.by_ref().take(2).map(char::from).collect();
                        u8::from_str_radix(&digits, 16).expect("two hexadecimal digits")
                    }
                    other => panic!("unknown escape {other:?} in {line}"),
                };
                word.get_or_insert_default().push(byte);
            }
            byte => word.get_or_insert_default().push(byte),
        }
    }
    words.extend(word);
    words
}
