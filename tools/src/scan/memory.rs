//! Sizes requests by the free memory of the server that is read.
//!
//! A Redis evicts keys to make room for its replies. So keys are measured with `STRLEN` and
//! `MEMORY USAGE`, and pages have about 1 MiB or less. A list or a string is read in one reply only
//! if that needs at most 64 MiB, and an eighth of what is free below `maxmemory`.

use crate::pages::{self, PAGE_BYTES};
use chainring_client::Connection;
use redis::{InfoDict, RedisResult};

/// The size of the buffer that Redis has for a client's replies anyway.
const SMALL_REPLY: u64 = 16 << 10;

/// The most bytes that are asked of a server with plenty of memory.
const LARGEST_REPLY: u64 = 64 << 20;

/// What a server tells of its memory.
pub struct Memory {
    /// The largest reply to ask for: a small part of what is left below `maxmemory`.
    pub reply_bytes: u64,
    /// How many keys the server has evicted since its start.
    pub evicted: u64,
}

impl Memory {
    /// Asks `INFO`. A server that refuses it is taken to have room for one page.
    pub fn of(connection: &mut Connection) -> RedisResult<Memory> {
        let asks = ["memory", "stats"].map(|section| redis::cmd("INFO").arg(section).take());
        let replies = pages::all(connection, asks)?.into_iter();
        let sections: Vec<InfoDict> = replies.flat_map(redis::from_redis_value).collect();
        let number = |name| sections.iter().find_map(|section| section.get::<u64>(name));
        let reply_bytes = match number("maxmemory").zip(number("used_memory")) {
            Some((0, _)) => LARGEST_REPLY,
            Some((limit, used)) => {
                (limit.saturating_sub(used) / 8).clamp(SMALL_REPLY, LARGEST_REPLY)
            }
            None => PAGE_BYTES,
        };
        Ok(Memory { reply_bytes, evicted: number("evicted_keys").unwrap_or(0) })
    }

    /// Returns the size of a page, for what need not be read in one reply.
    pub fn page_bytes(&self) -> u64 {
        self.reply_bytes.min(PAGE_BYTES)
    }
}
