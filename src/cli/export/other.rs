//! Another store that speaks Redis' protocol: where its keys are, and what an export of them
//! may lack.

use crate::cli::common::pages::PAUSE;
use crate::cli::common::source::Source;
use crate::cli::common::way;
use chainring_client::Connection;
use redis::{InfoDict, RedisResult, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// How long a replica may take to receive what its primary has.
const CATCH_UP: Duration = Duration::from_secs(5);

/// How many slots a Redis Cluster has.
const SLOTS: u64 = 16_384;

/// What Redis and Valkey call the count of hashes with expiring fields, in `INFO keyspace`.
const FIELD_DEADLINES: [&str; 2] = ["subexpiry", "keys_with_volatile_items"];

/// The ranges of slots of each master of a Redis Cluster, by its address.
pub type Shards = BTreeMap<String, BTreeSet<(i64, i64)>>;

/// One server of the store.
pub struct Server {
    pub source: Source,
    pub connection: Connection,
    /// `None` if it refuses `INFO`.
    info: Option<InfoDict>,
    databases: Option<BTreeSet<u32>>,
}

impl Server {
    pub fn connect(source: Source) -> Result<Self, String> {
        let connection = source.connect()?;
        let mut server = Server { source, connection, info: None, databases: None };
        server.refresh()?;
        if server.is_chainring() {
            let covers = way::cover_all_chains(&mut server.connection);
            covers.map_err(|error| server.source.explain(&error))?;
        }
        Ok(server)
    }

    /// Asks for `INFO` again.
    pub fn refresh(&mut self) -> Result<(), String> {
        let source = &self.source;
        let info = match redis::cmd("INFO").query::<String>(&mut self.connection) {
            Ok(info) => Some(info),
            Err(error) if matches!(error.code(), Some("ERR" | "NOPERM")) => None,
            Err(error) if error.code().is_some() => return Err(source.explain(&error)),
            Err(error) => return Err(source.explain_silence(&error)),
        };
        self.databases = info.as_deref().map(listed_databases);
        self.info = info.as_deref().map(InfoDict::new);
        Ok(())
    }

    /// Returns a field of `INFO`.
    pub fn field(&self, name: &str) -> Option<String> {
        self.info.as_ref()?.get(name)
    }

    /// Returns a field of `INFO` that is a number.
    pub fn number(&self, name: &str) -> Option<u64> {
        self.field(name)?.parse().ok()
    }

    /// Returns a part of a field such as `keys=1,expires=0`.
    fn part(&self, field: &str, name: &str) -> Option<String> {
        let field = self.field(field)?;
        field.split(',').find_map(|it| Some(it.strip_prefix(name)?.strip_prefix('=')?.into()))
    }

    /// Returns a database's number of `keys` or of `expires`.
    pub fn count(&self, db: u32, name: &str) -> u64 {
        self.part(&format!("db{db}"), name).and_then(|it| it.parse().ok()).unwrap_or(0)
    }

    /// Returns the address of its primary, if it is a replica.
    pub fn primary(&self) -> Option<String> {
        Some(format!("{}:{}", self.field("master_host")?, self.field("master_port")?))
    }

    /// Returns the addresses of its replicas. An importer has no port, and is not among them.
    pub fn replicas(&self) -> Vec<String> {
        let part = |number: u32, name| self.part(&format!("slave{number}"), name);
        let all = (0..).map_while(|number| part(number, "ip").zip(part(number, "port")));
        all.filter(|(_, port)| port != "0").map(|(ip, port)| format!("{ip}:{port}")).collect()
    }

    /// Says whether it was written to, if its counter of changes tells. That also counts the fields
    /// that expire, and on a replica the keys. A save subtracts the changes before its start.
    pub fn is_written_since(&self, earlier: &Server) -> Option<bool> {
        let has_grown = |name| self.number(name) > earlier.number(name);
        let counter = "rdb_changes_since_last_save";
        let (before, changes) = (earlier.number(counter)?, self.number(counter)?);
        let is_saved = has_grown("rdb_last_save_time") || changes < before;
        if !is_saved && changes == before {
            return (!self.is_chainring()).then_some(false);
        }
        let was_saving = earlier.number("rdb_bgsave_in_progress") == Some(1);
        let has_changed = changes > before || (changes > 0 && !was_saving);
        let may_be_expiry =
            self.primary().is_some() || has_grown("expired_subkeys") || has_grown("expired_fields");
        (has_changed && !may_be_expiry).then_some(true)
    }

    /// Says whether it has at least the commands of Redis 7.
    pub fn is_version_7(&self) -> bool {
        self.field("redis_version").and_then(|it| it.split('.').next()?.parse().ok()) >= Some(7_u32)
    }

    /// Whether it is a node of Chainring.
    pub fn is_chainring(&self) -> bool {
        self.field("chainring_version").is_some()
    }

    /// Of a Redis Cluster: its masters, and how many slots none of them has.
    pub fn shards(&mut self) -> RedisResult<Option<(Shards, u64)>> {
        if self.field("cluster_enabled").as_deref() != Some("1") || self.is_chainring() {
            return Ok(None);
        }
        let ranges: Vec<Vec<Value>> =
            redis::cmd("CLUSTER").arg("SLOTS").query(&mut self.connection)?;
        let (mut masters, mut missing) = (Shards::new(), SLOTS);
        for range in &ranges {
            let [Value::Int(first), Value::Int(last), Value::Array(master), ..] = &range[..] else {
                continue;
            };
            let [host, Value::Int(port), ..] = &master[..] else { continue };
            // A server that names no host means the one at which it was asked.
            let named = redis::from_redis_value_ref::<String>(host).unwrap_or_default();
            let asked = self.source.address.rsplit_once(':').map_or("", |(host, _)| host);
            let host = if named.is_empty() { asked } else { &named };
            masters.entry(format!("{host}:{port}")).or_default().insert((*first, *last));
            missing = missing.saturating_sub(last.abs_diff(*first).saturating_add(1));
        }
        Ok(Some((masters, missing)))
    }

    /// Selects the database of `--db`.
    pub fn select(&mut self, database: u32) -> Result<(), String> {
        let selected = redis::cmd("SELECT").arg(database).exec(&mut self.connection);
        selected.map_err(|error| format!("--db {database}: {}", self.source.explain(&error)))
    }

    /// The databases that have keys, and database 0; `None` if `INFO` does not tell.
    pub fn databases(&self) -> Option<BTreeSet<u32>> {
        self.databases.clone().filter(|_| !self.is_chainring())
    }

    /// Says whether fields of its hashes may have deadlines.
    pub fn may_expire_fields(&self) -> bool {
        let has_some = |count: &str| {
            count.split_once('=').is_some_and(|it| FIELD_DEADLINES.contains(&it.0) && it.1 != "0")
        };
        let Some(databases) = self.databases() else { return true };
        let mut lines = databases.iter().filter_map(|db| self.field(&format!("db{db}")));
        lines.any(|line| line.split(',').any(has_some))
    }

    /// Waits until a replica has the writes that its primary has now. Returns a warning if that
    /// cannot be shown.
    fn lag(&mut self) -> Option<String> {
        let primary = self.primary().filter(|_| !self.is_chainring())?;
        let replica = format!("{} is a replica of {primary}", self.source.address);
        let wanted = Server::connect(self.source.at(&primary));
        let Some(wanted) = wanted.ok().and_then(|it| it.number("master_repl_offset")) else {
            return Some(format!("{replica}, which cannot be asked: its data may be stale"));
        };
        let start = Instant::now();
        while self.number("master_repl_offset") < Some(wanted) {
            if start.elapsed() > CATCH_UP || self.refresh().is_err() {
                return Some(format!("{replica}, and lacks its newest writes: copy the primary"));
            }
            std::thread::sleep(PAUSE);
        }
        show!("{replica}, and has caught up with it.\n");
        None
    }

    /// Returns a warning if the server's listing may miss keys.
    pub fn doubt(&mut self) -> Option<String> {
        let address = &self.source.address;
        if self.info.is_none() {
            return Some(format!("{address} refuses INFO: it may have other databases or shards"));
        }
        if self.field("master_link_status").as_deref() == Some("down") {
            return Some(format!(
                "{address} is a replica that has lost its master: its data may be stale"
            ));
        }
        if let Some(lag) = self.lag() {
            return Some(lag);
        }
        let address = &self.source.address;
        self.field("cluster_enabled").filter(|it| it == "1")?;
        let nodes: String = redis::cmd("CLUSTER").arg("NODES").query(&mut self.connection).ok()?;
        (nodes.contains("->-") || nodes.contains("-<-"))
            .then(|| format!("{address} is moving slots: keys that moved meanwhile may be missing"))
    }
}

/// Returns database 0, and each that has a line in `INFO`. Not all servers write `db3:…` there.
fn listed_databases(info: &str) -> BTreeSet<u32> {
    let number = |line: &str| line.strip_prefix("db")?.split([':', ' ', '_']).next()?.parse().ok();
    info.lines().filter_map(number).chain([0]).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_database_is_found_whatever_follows_its_number() {
        let info = "db_size:9\r\n# Keyspace\r\ndb2:keys=1\r\ndb17 Strings_keys=90\r\n";
        assert_eq!(super::listed_databases(info), [0, 2, 17].into());
    }
}
