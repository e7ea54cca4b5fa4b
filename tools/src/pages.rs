//! The keys and values of a Chainring cluster, page by page.

use chainring_client::Connection;
use redis::{Cmd, ConnectionLike, FromRedisValue, RedisError, RedisResult, Value};
use std::time::{Duration, Instant};

/// Timeout of a reply, long enough for a busy cluster.
pub const PATIENCE: Duration = Duration::from_secs(30);

/// How long to wait before a cluster that could not answer is asked again.
pub const PAUSE: Duration = Duration::from_millis(50);

/// The size that the replies to one request should have together. A Redis builds them in memory,
/// and evicts keys to make room for them.
pub const PAGE_BYTES: u64 = 1 << 20;

/// The most elements on a page of a list or a stream, in which large elements may follow small ones
/// without warning.
pub const ORDERED_PAGE: u64 = 128;

/// Works out how many elements fit into `bytes`, from the reply to a request for `count`. Pages
/// grow step by step, since a few elements say little about the rest.
pub fn next_count(count: u64, reply: &Value, bytes: u64) -> u64 {
    (count * bytes / size(reply)).clamp(1, count * 4)
}

/// Estimates the bytes of a reply.
fn size(reply: &Value) -> u64 {
    16 + match reply {
        Value::BulkString(bytes) => bytes.len() as u64,
        Value::Array(items) => items.iter().map(size).sum(),
        _ => 0,
    }
}

/// Returns the next cursor and one page of keys from `cursor` on.
pub fn page(connection: &mut Connection, cursor: u64) -> RedisResult<(u64, Vec<Vec<u8>>)> {
    ask(connection, &redis::cmd("SCAN").arg(cursor).arg("COUNT").arg(1000).take())
}

/// Sends read-only commands, and returns their replies, including errors. Resends all while any
/// gets a temporary error.
pub fn all(
    connection: &mut Connection,
    commands: impl IntoIterator<Item = Cmd>,
) -> RedisResult<Vec<Value>> {
    let packed: Vec<_> = commands.into_iter().map(|command| command.get_packed_command()).collect();
    let (count, packed, start) = (packed.len(), packed.concat(), Instant::now());
    let is_early = |it: &Value| matches!(it, Value::ServerError(error) if is_passing(error.code()));
    loop {
        let replies = connection.req_packed_commands(&packed, 0, count)?;
        if !replies.iter().any(is_early) || start.elapsed() >= PATIENCE {
            return Ok(replies);
        }
        std::thread::sleep(PAUSE);
    }
}

/// The reply to a command that reads `count` elements of a key, or fewer if so many are too much
/// for one reply. `None` if the key, or its group, has gone since it was found.
#[deprecated(note = "it depends on the wording of errors")]
pub fn fitting(
    connection: &mut Connection,
    count: &mut u64,
    command: impl Fn(u64) -> Cmd,
) -> RedisResult<Option<Value>> {
    match shrink_to_fit(connection, count, &command) {
        Err(error) if error.detail() == Some("no such key") => Ok(None),
        reply => reply,
    }
}

/// Does the same as [`fitting`], and asks the server whether `key` has gone.
pub(crate) fn fitting_page(
    connection: &mut Connection,
    key: &[u8],
    count: &mut u64,
    command: impl Fn(u64) -> Cmd,
) -> RedisResult<Option<Value>> {
    let mut is_repeated = false;
    loop {
        match shrink_to_fit(connection, count, &command) {
            Err(error) if error.code() == Some("ERR") => {
                if !ask::<bool>(connection, redis::cmd("EXISTS").arg(key))? {
                    return Ok(None);
                }
                // The key may have been deleted and created again.
                if std::mem::replace(&mut is_repeated, true) {
                    return Err(error);
                }
            }
            reply => return reply,
        }
    }
}

fn shrink_to_fit(
    connection: &mut Connection,
    count: &mut u64,
    command: &dyn Fn(u64) -> Cmd,
) -> RedisResult<Option<Value>> {
    loop {
        let error = match ask(connection, &command(*count)) {
            Ok(reply) => return Ok(Some(reply)),
            Err(error) => error,
        };
        match error.code() {
            Some("WRONGTYPE" | "NOGROUP") => return Ok(None),
            Some("ERR") if *count > 1 => *count = count.div_ceil(4),
            _ => return Err(error),
        }
    }
}

/// Says whether the server has a command. `words` are a call that is valid, cheap and harmless, so
/// that only a server without the command answers with the code `ERR`.
pub fn knows(connection: &mut Connection, words: &[&str]) -> RedisResult<bool> {
    let reply = all(connection, [Cmd::new().arg(words).take()])?.remove(0);
    Ok(!matches!(reply, Value::ServerError(error) if error.code() == "ERR"))
}

/// Says whether the server can have libraries of functions.
pub fn knows_functions(connection: &mut Connection) -> RedisResult<bool> {
    knows(connection, &["FUNCTION", "STATS"])
}

/// Says whether a cluster has refused a command because of its `[limits]`.
#[deprecated(note = "it depends on the wording of errors: decide by the error's code")]
pub fn exceeds_limit(error: &RedisError) -> bool {
    error.detail().is_some_and(|why| why.contains("` in [limits]"))
}

/// Says whether a node has failed while it executed the command, which has had no effect.
pub fn is_node_failure(error: &RedisError) -> bool {
    error.code().zip(error.detail()) == chainring_commands::NODE_FAILED.split_once(' ')
}

/// Ends a `WATCH`, and says whether its key has changed.
pub fn has_changed(connection: &mut Connection) -> RedisResult<bool> {
    Ok(all(connection, ["MULTI", "EXEC"].map(redis::cmd))?.last() == Some(&Value::Nil))
}

/// Returns whether an error is temporary. Even a read may get `UNKNOWN`, since it writes if it
/// finds an expired key.
fn is_passing(code: &str) -> bool {
    matches!(code, "TRYAGAIN" | "UNKNOWN")
}

/// Returns whether the user has key patterns. Listings silently omit other keys, so this tries to
/// read two keys that only `*` matches both of.
pub fn is_restricted(connection: &mut Connection) -> bool {
    let keys: [&[u8]; 2] = [b"\x01", b"\xfe\xff"];
    let asked = redis::cmd("EXISTS").arg(&keys).exec(connection);
    asked.is_err_and(|error| error.code() == Some("NOPERM"))
}

/// Sends a command, and retries while the cluster is temporarily unavailable.
pub fn ask<T: FromRedisValue>(connection: &mut Connection, command: &Cmd) -> RedisResult<T> {
    let start = Instant::now();
    loop {
        match command.query(connection) {
            Err(error) if error.code().is_some_and(is_passing) && start.elapsed() < PATIENCE => {
                std::thread::sleep(PAUSE);
            }
            answer => return answer,
        }
    }
}
