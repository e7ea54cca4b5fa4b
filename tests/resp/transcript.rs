//! Runs `transcript.txt` on a chain in memory and on a real node, and `operations.txt` on a user's
//! own `Service`.

use super::memory::{Client, Memory, Path, TestServer, eventually, frame};
use crate::harness::{Cluster, Setup};
use chainring::resp::{Guard, May, PasswordHash, Terms, User};
use chainring_commands::Level;
use std::fmt::Write;
use tokio::net::TcpStream;

on_all_paths!(every_command_gets_the_bytes_that_the_transcript_says);

async fn every_command_gets_the_bytes_that_the_transcript_says(path: Path) {
    let name = if path == Path::Operations { "operations" } else { "transcript" };
    let transcript = std::fs::read_to_string(file(name)).expect("the transcript can be read");
    let open = async |has_users| {
        let users = if has_users { users() } else { Vec::new() };
        let terms = Terms { guard: Guard::of(users), ..Terms::default() };
        let server = TestServer::open(Memory::new(path), terms).await;
        (server.connect().await, server)
    };
    let actual = play(&transcript, true, open).await;
    if !is_updating() {
        compare(name, &actual, &transcript);
    } else if !matches!(path, Path::LevelOne(_)) {
        std::fs::write(file(name), &actual).expect("the transcript can be written");
    }
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
async fn a_real_node_sends_the_same_bytes() {
    if !is_updating() {
        let transcript = std::fs::read_to_string(file("transcript")).expect("it can be read");
        compare("transcript", &play(&transcript, false, start_node).await, &transcript);
    }
}

fn file(name: &str) -> String {
    format!("{}/tests/resp/{name}.txt", env!("CARGO_MANIFEST_DIR"))
}

fn is_updating() -> bool {
    std::env::var_os("UPDATE").is_some()
}

/// Returns the transcript with the replies that came. `open` starts the server of a scene, with or
/// without users. A command that is not sent keeps its reply.
async fn play<S>(
    transcript: &str,
    is_in_memory: bool,
    open: impl AsyncFn(bool) -> (Client, S),
) -> String {
    let (mut actual, mut connected) = (String::new(), None);
    let (mut has_users, mut was_sent) = (false, false);
    for line in transcript.lines() {
        if line.starts_with('<') && was_sent {
            continue;
        }
        writeln!(actual, "{line}").expect("strings take everything");
        if line.starts_with("==") {
            has_users = line.starts_with("== users");
            connected = Some(open(has_users).await);
        }
        let words = line.strip_prefix("> ").or(line.strip_prefix(">> ").filter(|_| is_in_memory));
        was_sent = words.is_some();
        if let Some(words) = words {
            let (client, _) = connected.as_mut().expect("a scene begins with ==");
            let (asked, mark) = if has_users { OPEN_MARK } else { MARK };
            client.send(&[frame(&split(words)), frame(asked)].concat()).await;
            let reply = client.until(mark).await;
            actual.push_str(&show(&reply, mark));
        }
    }
    actual
}

fn compare(name: &str, actual: &str, transcript: &str) {
    for (number, (actual, expected)) in actual.lines().zip(transcript.lines()).enumerate() {
        assert_eq!(actual, expected, "{name}.txt, line {}", number + 1);
    }
    assert_eq!(actual.lines().count(), transcript.lines().count());
}

/// Starts a cluster of one node. Returns its first connection once it uses the newest level.
async fn start_node(has_users: bool) -> (Client, Cluster) {
    let (options, before_start) = (&["--nodes", "1"], has_users.then_some(add_users as fn(&_)));
    let cluster = Cluster::set_up(Setup { options, before_start, ..Setup::default() });
    let connect = async || Client(TcpStream::connect(cluster.resp[0]).await.expect("it serves"));
    let (first, mut operator) = (connect().await, connect().await);
    if has_users {
        assert_eq!(operator.ask("AUTH operator secret").await, "+OK");
    }
    let newest = format!("\"feature_level\":{}", Level::NEWEST.number());
    eventually(async || operator.ask("CHAINRING STATUS").await.contains(&newest)).await;
    // The transcript counts the operator's connections.
    operator.send(b"RESET\r\n").await;
    operator.expect(b"+RESET\r\n").await;
    (first, cluster)
}

/// What is asked behind each command, and answered behind its reply.
const MARK: (&[&[u8]], &[u8]) = (&[b"ECHO", b"\x00mark"], b"$5\r\n\x00mark\r\n");

/// The same, for strangers.
const OPEN_MARK: (&[&[u8]], &[u8]) =
    (&[b"HELLO", b"9"], b"-NOPROTO unsupported protocol version\r\n");

/// The users of scenes that begin with that word; `secret` is the password of each.
const USERS: [(&str, &[May], &[&str]); 4] = [
    ("app", &[May::Read, May::Write], &["app:*", "shared"]),
    ("reader", &[May::Read], &["*"]),
    ("writer", &[May::Write], &["*"]),
    ("operator", &[May::Admin], &["*"]),
];

fn users() -> Vec<User> {
    let password = PasswordHash::of(b"secret").expect("a password");
    let users = USERS.map(|(name, may, keys)| {
        let keys: Vec<_> = keys.iter().map(|key| key.to_string()).collect();
        User::new(name, Some(&password), may, &keys).expect("a user")
    });
    users.into()
}

fn add_users(file: &std::path::Path) {
    let password = PasswordHash::of(b"secret").expect("a password");
    let password = serde_json::to_string(&password).expect("a string in quotes");
    let mut text = std::fs::read_to_string(file).expect("a cluster file");
    for (name, may, keys) in USERS {
        let may = Vec::from_iter(may.iter().map(|it| format!("{it:?}").to_lowercase()));
        text += &format!("\n[[user]]\nname = '{name}'\npassword = {password}\n");
        text += &format!("permissions = {may:?}\nkeys = {keys:?}\n");
    }
    std::fs::write(file, text).expect("a cluster file");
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
        let end = rest.windows(2).position(|pair| pair == b"\r\n").unwrap_or(rest.len());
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
