//! Another store that speaks Redis' protocol: where its keys are, and what an export of them
//! may lack.

use crate::cli::common::pages::{self, PAGE_BYTES, PATIENCE};
use crate::cli::common::secret;
use chainring_client::{Connection, Login, Way};
use redis::{InfoDict, RedisError, RedisResult, Value};
use std::collections::BTreeSet;
use std::net::ToSocketAddrs;

/// The store's password, as `redis-cli` takes it. The cluster's own are none of its business.
const PASSWORD: &str = "REDISCLI_AUTH";

/// How many slots a Redis Cluster has.
const SLOTS: u64 = 16_384;

/// What Redis and Valkey call the count of hashes with expiring fields, in `INFO keyspace`.
const FIELD_DEADLINES: [&str; 2] = ["subexpiry", "keys_with_volatile_items"];

/// The size of the buffer that Redis has for a client's replies anyway.
const SMALL_REPLY: u64 = 16 << 10;

/// The most bytes that are asked of a server with plenty of memory.
const LARGEST_REPLY: u64 = 64 << 20;

/// One server of the store.
pub struct Server {
    pub address: String,
    pub connection: Connection,
    /// `None` if it refuses `INFO`.
    info: Option<InfoDict>,
}

impl Server {
    /// Connects to `HOST:PORT`.
    pub fn connect(address: &str) -> Result<Self, String> {
        let mut connection = connect(address)?;
        let info = match redis::cmd("INFO").query(&mut connection) {
            Ok(info) => Some(info),
            Err(error) if matches!(error.code(), Some("ERR" | "NOPERM")) => None,
            Err(error) if error.code().is_some() => return Err(explain(address, &error)),
            Err(error) => {
                return Err(format!(
                    "the server at {address} does not speak the Redis protocol: {error}. If it \
                     requires TLS, which --from does not support, use a tunnel such as stunnel"
                ));
            }
        };
        Ok(Server { address: address.to_string(), connection, info })
    }

    fn field(&self, name: &str) -> Option<String> {
        self.info.as_ref()?.get(name)
    }

    /// Whether it is a node of Chainring.
    pub fn is_chainring(&self) -> bool {
        self.field("chainring_version").is_some()
    }

    /// Of a Redis Cluster: the addresses of its masters, and how many slots none of them has.
    pub fn shards(&mut self) -> RedisResult<Option<(BTreeSet<String>, u64)>> {
        if self.field("cluster_enabled").as_deref() != Some("1") {
            return Ok(None);
        }
        let ranges: Vec<Vec<Value>> =
            redis::cmd("CLUSTER").arg("SLOTS").query(&mut self.connection)?;
        let (mut masters, mut missing) = (BTreeSet::new(), SLOTS);
        for range in &ranges {
            let [Value::Int(first), Value::Int(last), Value::Array(master), ..] = &range[..] else {
                continue;
            };
            let [host, Value::Int(port), ..] = &master[..] else { continue };
            // A server that names no host means the one at which it was asked.
            let named = redis::from_redis_value_ref::<String>(host).unwrap_or_default();
            let asked = self.address.rsplit_once(':').map_or("", |(host, _)| host);
            let host = if named.is_empty() { asked } else { &named };
            masters.insert(format!("{host}:{port}"));
            missing = missing.saturating_sub(last.abs_diff(*first).saturating_add(1));
        }
        Ok(Some((masters, missing)))
    }

    /// Selects the database of `--db`.
    pub fn select(&mut self, database: u32) -> Result<(), String> {
        let selected = redis::cmd("SELECT").arg(database).exec(&mut self.connection);
        selected.map_err(|error| format!("--db {database}: {}", explain(&self.address, &error)))
    }

    /// The databases that have keys, and database 0; `None` if `INFO` does not tell.
    pub fn databases(&self) -> Option<BTreeSet<u32>> {
        let names = self.info.as_ref().filter(|_| !self.is_chainring())?.keys();
        let numbers = names.filter_map(|name| name.strip_prefix("db")?.parse().ok());
        Some(numbers.chain([0]).collect())
    }

    /// That fields of its hashes have deadlines of their own, in a sentence. Only the given
    /// database counts, if there is one.
    pub fn expiring_fields(&self, only: Option<u32>) -> Option<String> {
        let has_some = |count: &str| match count.split_once('=') {
            Some((name, count)) => FIELD_DEADLINES.contains(&name) && count != "0",
            None => false,
        };
        let databases = self.databases()?.into_iter().filter(|db| only.is_none_or(|it| it == *db));
        let mut lines = databases.filter_map(|db| self.field(&format!("db{db}")));
        (lines.any(|line| line.split(',').any(has_some)))
            .then(|| format!("fields of hashes at {} lose their own expiry times", self.address))
    }

    /// Why its listing may lack keys, in a sentence.
    pub fn doubt(&mut self) -> Option<String> {
        let address = &self.address;
        if self.info.is_none() {
            return Some(format!("{address} refuses INFO: it may have other databases or shards"));
        }
        if self.field("master_link_status").as_deref() == Some("down") {
            return Some(format!(
                "{address} is a replica that has lost its master: its data may be stale"
            ));
        }
        self.field("cluster_enabled").filter(|it| it == "1")?;
        let nodes: String = redis::cmd("CLUSTER").arg("NODES").query(&mut self.connection).ok()?;
        (nodes.contains("->-") || nodes.contains("-<-"))
            .then(|| format!("{address} is moving slots: keys that moved meanwhile may be missing"))
    }
}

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

fn connect(address: &str) -> Result<Connection, String> {
    // Not repeated in the message: a URL may hold a password.
    if address.contains(['/', '@']) {
        return Err(format!(
            "--from takes HOST:PORT, not a URL: put the password in {PASSWORD}, and select the \
             database with --db"
        ));
    }
    let found = address.trim().to_socket_addrs().map_err(|error| {
        format!("cannot find {address}: {error}. --from takes HOST:PORT, such as 127.0.0.1:6379")
    })?;
    let login = secret::variable(PASSWORD)?;
    let login = login.map(|password| Login { user: "default".to_string(), password });
    let way = Way { login, tls: None };
    let mut why = format!("{address} has no IP address");
    // A name may have several, as `localhost` does, and a store may listen at one of them alone.
    for found in found {
        match chainring_client::connect_by(&way, found, PATIENCE) {
            Ok(connection) => return Ok(connection),
            Err(error) if error.code().is_some() => return Err(explain(address, &error)),
            Err(error) => why = format!("nothing answers at {address}: {error}"),
        }
    }
    Err(why)
}

/// What an error of the store means, and what to do.
pub fn explain(address: &str, error: &RedisError) -> String {
    match error.code() {
        Some("NOAUTH") => format!("{address} requires a password: set {PASSWORD}"),
        Some("WRONGPASS") => {
            let password = secret::variable(PASSWORD).ok().flatten().unwrap_or_default();
            let odd = secret::oddity(&password).map(|odd| format!(", which {odd}"));
            let odd = odd.unwrap_or_default();
            format!("{address} refuses, for its user `default`, the password in {PASSWORD}{odd}")
        }
        Some("NOPERM") => {
            format!("{address} does not let its user `default` read all keys: {error}")
        }
        Some("MOVED" | "ASK") => {
            format!("{address} has moved keys to another shard: try again when no slots are moving")
        }
        Some(_) => format!("{address} refuses: {error}"),
        None => format!("{address} stopped answering: {error}. Try again when it is back"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{Ipv4Addr, TcpListener};

    /// `localhost` is mostly an address of IPv6, too, and that one comes first.
    #[test]
    fn a_store_is_found_at_any_address_of_its_name() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let port = listener.local_addr().unwrap().port();
        let found = connect(&format!("localhost:{port}"));
        assert!(found.is_ok(), "{:?}", found.err());
    }
}
