//! The keys and values of a Chainring cluster, page by page.

use crate::cli::common::way;
use chainring_client::Connection;
use redis::{Cmd, ConnectionLike, FromRedisValue, RedisError, RedisResult};
use std::time::{Duration, Instant};

/// How long an answer may take, with all that a cluster may be busy with.
pub const PATIENCE: Duration = Duration::from_secs(30);

/// How long to wait before a cluster that could not answer is asked again.
pub const PAUSE: Duration = Duration::from_millis(50);

/// The keys behind a cursor, and the next cursor.
pub fn page(connection: &mut Connection, cursor: u64) -> RedisResult<(u64, Vec<Vec<u8>>)> {
    ask(connection, &redis::cmd("SCAN").arg(cursor).arg("COUNT").arg(1000).take())
}

/// The values of some keys: together, or one by one where all of them are too much for a reply.
pub fn values(connection: &mut Connection, keys: &[Vec<u8>]) -> RedisResult<Vec<Option<Vec<u8>>>> {
    let together = ask(connection, &redis::cmd("MGET").arg(keys).take());
    if together.is_ok() || keys.len() == 1 || !connection.is_open() {
        return together;
    }
    let alone = |key| Ok(values(connection, std::slice::from_ref(key))?.pop().flatten());
    keys.iter().map(alone).collect()
}

/// Whether the user may read some keys only. A listing passes over the others without a word, but a
/// read is refused, and no pattern short of `*` matches both of these keys.
pub fn is_restricted(connection: &mut Connection) -> bool {
    let keys: [&[u8]; 2] = [b"\x01", b"\xfe\xff"];
    let asked = redis::cmd("EXISTS").arg(&keys).exec(connection);
    asked.is_err_and(|error| error.code() == Some("NOPERM"))
}

/// What an error of the cluster means, and what to do.
pub fn explain(error: &RedisError) -> String {
    way::explain_data(error).unwrap_or_else(|| {
        format!(
            "the store stopped answering: {error}. Try again when it is back; if the cluster is \
             lost, see `export --store`"
        )
    })
}

/// Asks, and asks again while a cluster cannot answer because it changes.
fn ask<T: FromRedisValue>(connection: &mut Connection, command: &Cmd) -> RedisResult<T> {
    let start = Instant::now();
    loop {
        match command.query(connection) {
            Err(error) if error.code() == Some("TRYAGAIN") && start.elapsed() < PATIENCE => {
                std::thread::sleep(PAUSE);
            }
            answer => return answer,
        }
    }
}
