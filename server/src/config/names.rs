//! Keys of the cluster file that have two names.
//!
//! Both names are read, by `#[serde(alias)]`. Files are written with the older ones, which every
//! release can read. Error messages use the name that the file uses.

use super::document::as_plain_toml;
use toml::{Table, Value};

/// A key with two names.
pub(super) struct Alias {
    /// The older name of its table; empty at the top of the file.
    pub table: &'static str,
    pub plain: &'static str,
    pub older: &'static str,
}

/// All such keys. A table counts as a key at the top of the file.
pub(super) const ALIASES: [Alias; 11] = [
    Alias { table: "", plain: "threads", older: "loops" },
    Alias { table: "", plain: "encrypted", older: "sealed" },
    Alias { table: "", plain: "clients", older: "door" },
    Alias { table: "", plain: "highest-ids", older: "given-out" },
    Alias { table: "ring", plain: "force-remove-after", older: "reform-after" },
    Alias { table: "door", plain: "buffer-mib", older: "waiting-mib" },
    Alias { table: "door", plain: "input-timeout", older: "unfinished-after" },
    Alias { table: "tls", plain: "allow-plaintext", older: "also-plain" },
    Alias { table: "user", plain: "permissions", older: "may" },
    Alias { table: "node", plain: "listener", older: "door" },
    Alias { table: "node", plain: "failure-detector", older: "member" },
];

/// Which names one file uses.
#[derive(Default)]
pub(super) struct Names(Table);

impl Names {
    /// Collects the key names in `text`. Invalid TOML yields none.
    pub fn of(text: &str) -> Self {
        Names(as_plain_toml(text).parse().unwrap_or_default())
    }

    /// The older name of a key if the file uses it, and otherwise the plain one.
    pub fn written(&self, plain: &'static str) -> &'static str {
        let alias = ALIASES.iter().find(|alias| alias.plain == plain);
        let is_used =
            |alias: &&Alias| self.tables(alias.table).iter().any(|it| it.contains_key(alias.older));
        alias.filter(is_used).map_or(plain, |alias| alias.older)
    }

    /// A new `[[node]]` table, with the plain names that the file's other nodes use.
    pub fn in_node(&self, table: String) -> String {
        let nodes = self.tables("node");
        let is_used = |alias: &&Alias| nodes.iter().any(|node| node.contains_key(alias.plain));
        ALIASES.iter().filter(is_used).fold(table, |table, Alias { plain, older, .. }| {
            table.replace(&format!("\n{older} = "), &format!("\n{plain} = "))
        })
    }

    /// Returns the alias with this older name, if a table uses both of its names.
    pub fn doubled(&self, older: &str) -> Option<&'static Alias> {
        ALIASES.iter().filter(|alias| alias.older == older).find(|alias| {
            let has_both = |it: &&Table| it.contains_key(alias.plain) && it.contains_key(older);
            self.tables(alias.table).iter().any(has_both)
        })
    }

    /// The tables with this older name, under either of their names.
    fn tables(&self, older: &str) -> Vec<&Table> {
        if older.is_empty() {
            return vec![&self.0];
        }
        let alias = ALIASES.iter().find(|alias| alias.table.is_empty() && alias.older == older);
        match self.0.get(older).or_else(|| self.0.get(alias?.plain)) {
            Some(Value::Array(all)) => all.iter().filter_map(Value::as_table).collect(),
            other => other.and_then(Value::as_table).into_iter().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Changes, Cluster, UserConfig};
    use crate::resp::May;

    /// Has every key of [`ALIASES`], none with its default.
    const PLAIN: &str = r#"cluster = 42
protocol = "ring"
threads = 2
encrypted = false
[ring]
on-quorum-loss = "force-remove"
force-remove-after = "1min"
[clients]
buffer-mib = "8MiB"
input-timeout = 5
[tls]
certificate = "node.crt"
key = "node.key"
allow-plaintext = true
[highest-ids]
node = 2
actor = 9
[[user]]
name = "default"
permissions = ["read"]
[[node]]
id = 1
udp = "127.0.0.1:7001"
resp = "127.0.0.1:6380"
replica = 0
gateway = 1
listener = 2
coordinator = 3
failure-detector = 4
"#;

    fn older(text: &str) -> String {
        let text =
            ALIASES.iter().fold(text.to_string(), |text, it| text.replace(it.plain, it.older));
        text.replace("force-remove", "reform")
    }

    fn error(text: &str) -> String {
        Cluster::parse(text).unwrap_err().to_string()
    }

    #[test]
    fn both_names_mean_the_same_and_the_older_ones_are_written() {
        let (plain, old) = (Cluster::parse(PLAIN).unwrap(), Cluster::parse(&older(PLAIN)).unwrap());
        assert_eq!(plain, old);
        assert_eq!(old.changes(&plain), Ok(Changes::default()));
        let written = plain.to_text();
        assert_eq!(written, older(&written));
        for Alias { plain, older, .. } in ALIASES {
            assert!(PLAIN.contains(plain) && written.contains(older), "{plain}: {written}");
        }
    }

    #[test]
    fn a_file_with_both_names_of_a_key_is_refused() {
        for Alias { plain, older, .. } in ALIASES {
            let line = PLAIN.lines().find(|line| line.contains(plain)).unwrap();
            let said =
                error(&PLAIN.replace(line, &format!("{}\n{line}", line.replace(plain, older))));
            let both = format!("`{plain}` and `{older}` are two names for the same setting");
            assert!(said.contains(&both), "{said}");
        }
    }

    #[test]
    fn errors_use_the_name_that_the_file_uses() {
        for (from, to, what) in [
            ("threads = 2", "threads = 0", "threads = 0 is not between"),
            ("\"8MiB\"", "1", "buffer-mib = 1 is not between"),
            ("input-timeout = 5", "input-timeout = 0", "input-timeout = 0 is not between"),
            ("127.0.0.1:7001", "10.0.0.1:7001", "encrypted = false is"),
            ("listener = 2", "listener = 4", "listener = 4 is already the failure-detector of"),
            ("listener = 2", "listener = [2, 5]", "needs one listener id"),
            ("listener = 2", "", "missing field `listener`"),
            ("threads = 2", "connections = 2", "belongs under [clients]"),
            ("threads = 2", "Input_Timeout = 2", "belongs under [clients]"),
            ("[clients]", "[[clients]]", "write [clients]"),
        ] {
            let text = PLAIN.replace(from, to);
            assert!(error(&text).contains(what), "{}", error(&text));
            // Where no node has the key, the file uses neither name.
            if !to.is_empty() {
                assert!(error(&older(&text)).contains(&older(what)), "{}", error(&older(&text)));
            }
        }
    }

    #[test]
    fn edits_keep_the_plain_names() {
        let cluster = Cluster::parse(PLAIN).unwrap();
        let at = |port| ([127, 0, 0, 1], port).into();
        let node = cluster.newcomer(None, at(7002), at(6381), "/no/such".as_ref(), 0).unwrap();
        let (_, text) = Cluster::append(PLAIN, &node).unwrap();
        assert!(ALIASES.iter().all(|alias| !text.contains(alias.older)), "{text}");
        let text = Cluster::with_store(&text, 1, &"ab".repeat(16)).unwrap();
        let text = Cluster::forget(&text, node.id).unwrap();
        let user = UserConfig { may: vec![May::Admin], ..cluster.users[0].clone() };
        let text = Cluster::with_user(&text, &user).unwrap();
        for Alias { plain, older, .. } in ALIASES {
            assert!(text.contains(plain) && !text.contains(older), "{plain}: {text}");
        }
        let edited = Cluster::parse(&text).unwrap();
        assert_eq!((edited.given_out.node, edited.users), (node.id, vec![user]));
    }
}
