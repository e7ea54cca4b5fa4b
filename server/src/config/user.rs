//! What the cluster file says of users: the tables `[[user]]`.

use super::grow::said;
use super::{Cluster, ClusterFile, Document, NodeConfig, Tuning, UNRESOLVED};
use crate::resp::{May, PasswordHash, User};
use crate::status::me;
use chainring_commands::internal::cold;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

/// A user that clients log in as.
///
/// A running node applies changes of these tables within a second. Each node uses its own copy of
/// the file, and `chainring status` warns if they differ.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct UserConfig {
    /// What `AUTH` calls the user; `default` is the user of clients that give no name.
    pub name: String,
    /// The password hash, as `chainring passwd` prints it. Only `default` may lack one, and clients
    /// then need not log in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<PasswordHash>,
    /// What the user may do: `read`, `write`, `admin`.
    #[serde(default, alias = "permissions")]
    pub may: Vec<May>,
    /// The user may use the keys that match any of these patterns. The default is all keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<Vec<String>>,
}

/// A `[[user]]` table. It has the keys of [`UserConfig`], which cannot grow, and `channels`, which
/// [`Tuning`] holds.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(super) struct UserTable {
    pub name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    password: Option<PasswordHash>,
    #[serde(default, alias = "permissions")]
    may: Vec<May>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    keys: Option<Vec<String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub channels: Option<Vec<String>>,
}

impl UserTable {
    pub fn new(user: &UserConfig, tuning: &Tuning) -> Self {
        let UserConfig { name, password, may, keys } = user.clone();
        UserTable { channels: tuning.channels.get(&name).cloned(), name, password, may, keys }
    }

    pub fn config(&self) -> UserConfig {
        let (name, password) = (self.name.clone(), self.password.clone());
        UserConfig { name, password, may: self.may.clone(), keys: self.keys.clone() }
    }

    pub fn user(&self) -> Result<User, String> {
        let user = self.config().user()?;
        match &self.channels {
            Some(patterns) => user.with_channels(patterns),
            None => Ok(user),
        }
    }
}

impl UserConfig {
    /// Converts the table to the client listener's [`User`].
    ///
    /// # Errors
    /// When the table is invalid.
    pub fn user(&self) -> Result<User, String> {
        let UserConfig { name, password, may, keys } = self;
        if keys.as_ref().is_some_and(Vec::is_empty) {
            return Err(format!(
                "user {name} has keys = [], which no key matches: remove the line to allow every \
                 key"
            ));
        }
        let user = User::new(name, password.as_ref(), may, keys.as_deref().unwrap_or_default());
        // The client listener does not know what the program is called.
        user.map_err(|why| why.replace("`chainring passwd", &format!("`{} passwd", me())))
    }
}

impl Cluster {
    /// The users that the client listener of a node knows; none if every client may do everything.
    /// They may use all channels: see [`users_with`](Self::users_with).
    ///
    /// # Errors
    /// When the node has no users and listens beyond loopback, unless the file explicitly allows
    /// that.
    pub fn users_at(&self, node: &NodeConfig) -> Result<Vec<User>, String> {
        self.users_with(node, &Tuning::default())
    }

    /// Returns the same users, restricted to the `channels` of their tables.
    ///
    /// # Errors
    /// As [`users_at`](Self::users_at).
    pub fn users_with(&self, node: &NodeConfig, tuning: &Tuning) -> Result<Vec<User>, String> {
        let is_local = node.resp.ip().is_loopback();
        if self.users.is_empty() && !is_local && !self.door.without_passwords {
            let is_named = node.resp == UNRESOLVED;
            let at = if is_named { format!("node {}", node.id) } else { node.resp.to_string() };
            return Err(format!(
                "anyone who can reach {at} could read, write and delete all data, because the \
                 cluster file has no [[user]]. Add one (`{} passwd NAME`), or allow this with \
                 `without-passwords = true` under [clients] (older name: [door])",
                me()
            ));
        }
        self.users.iter().map(|user| UserTable::new(user, tuning).user()).collect()
    }

    /// Eight hexadecimal digits that are the same for two files with the same users, password
    /// hashes and rights, in whatever order; empty where there are no users.
    ///
    /// It may be shown: no password can be tried against it without the salts of all hashes.
    pub fn users_fingerprint(&self) -> String {
        let table = |user: &UserConfig| {
            let mut user = user.clone();
            cold::sort(&mut user.may);
            user.may.dedup();
            user.keys.iter_mut().for_each(|keys| cold::sort(keys));
            user.to_text()
        };
        let mut tables: Vec<_> = self.users.iter().map(table).collect();
        if tables.is_empty() {
            return String::new();
        }
        cold::sort(&mut tables);
        let digest = digest(&SHA256, tables.concat().as_bytes());
        digest.as_ref()[..4].iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat()
    }

    /// Returns the fingerprint of the users, followed by one of their channels if any has some.
    pub(crate) fn users_fingerprint_with(&self, tuning: &Tuning) -> String {
        let (users, mut channels) = (self.users_fingerprint(), tuning.channels.clone());
        if channels.is_empty() {
            return users;
        }
        channels.values_mut().for_each(|patterns| cold::sort(patterns));
        let text = toml::to_string(&channels).unwrap_or_default();
        format!("{users}+{:08x}", xxh3_64(text.as_bytes()) as u32)
    }

    /// Returns a copy without secrets, which is safe to show.
    pub fn without_secrets(&self) -> Cluster {
        Cluster { users: Vec::new(), tls: None, ..self.clone() }
    }
}

impl Cluster {
    /// The text of a cluster file with this user, in place of one of the same name. What else is in
    /// the text stays as it is.
    ///
    /// # Errors
    /// When the text is invalid.
    pub fn with_user(text: &str, user: &UserConfig) -> Result<String, String> {
        let mut document = Document::parse(text)?;
        put_user(&mut document, user)?;
        let text = document.to_string();
        Self::parse(&text).map_err(said)?;
        Ok(text)
    }
}

impl ClusterFile {
    /// Adds a user, or replaces one of the same name. Without `channels`, its patterns stay.
    ///
    /// # Errors
    /// When the user or a pattern is invalid.
    pub fn with_user(&self, user: &UserConfig, channels: &[String]) -> Result<Self, String> {
        self.edit(|document| {
            put_user(document, user)?;
            put_channels(document, user, channels)
        })
    }
}

/// Returns the table of a user with these patterns of channels, for a cluster file.
///
/// # Errors
/// When the user or a pattern is invalid.
pub fn user_table(user: &UserConfig, channels: &[String]) -> Result<String, String> {
    let mut document = Document::parse(&user.to_text())?;
    put_channels(&mut document, user, channels)?;
    Ok(document.to_string())
}

/// Checks a user, and writes these patterns into its table, if there are any.
fn put_channels(
    document: &mut Document,
    user: &UserConfig,
    channels: &[String],
) -> Result<(), String> {
    user.user()?.with_channels(channels)?;
    let tables = document.tables("user")?.iter_mut();
    for table in tables.filter(|table| table["name"].as_str() == Some(&user.name)) {
        if !channels.is_empty() {
            table["channels"] = toml_edit::value(toml_edit::Array::from_iter(channels));
        }
        // The permissions come last, so that a copy that is cut short lacks no restriction on them.
        let grants = |key: &toml_edit::Key| matches!(key.get(), "may" | "permissions");
        table.sort_values_by(|one, _, other, _| grants(one).cmp(&grants(other)));
    }
    Ok(())
}

/// Writes a user's table, in place of one with the same name.
fn put_user(document: &mut Document, user: &UserConfig) -> Result<(), String> {
    let table: toml_edit::DocumentMut = user.to_text().parse().map_err(said)?;
    let new = table.get("user").and_then(|item| item.as_array_of_tables()?.get(0));
    let new = new.ok_or("the user cannot be written as a TOML table")?;
    let users = document.tables("user")?;
    let is_same = |table: &toml_edit::Table| {
        table.get("name").and_then(toml_edit::Item::as_str) == Some(&user.name)
    };
    let known = users.iter().position(is_same);
    match known.and_then(|at| users.get_mut(at)) {
        Some(known) => {
            let may = if known.contains_key("permissions") { "permissions" } else { "may" };
            known.retain(|key, _| key == may || key == "channels" || new.contains_key(key));
            for (key, value) in new {
                let (old, mut value) =
                    (&mut known[if key == "may" { may } else { key }], value.clone());
                if let (Some(old), Some(value)) = (old.as_value(), value.as_value_mut()) {
                    *value.decor_mut() = old.decor().clone(); // its comment
                }
                *old = value;
            }
        }
        // A cloned table would keep its position from the document that it was parsed in.
        None => users.push(new.iter().map(|(key, value)| (key, value.clone())).collect()),
    }
    Ok(())
}

impl UserConfig {
    /// The user's table, as it stands in a cluster file.
    pub fn to_text(&self) -> String {
        #[derive(Serialize)]
        struct Tables<'a> {
            user: [&'a UserConfig; 1],
        }
        // Serializing these plain values to TOML cannot fail.
        toml::to_string(&Tables { user: [self] }).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = r#"cluster = 42 # ours
protocol = "chain"

[[node]]
id = 1
udp = "10.0.0.1:7001"
resp = "10.0.0.1:6380"
replica = 0
gateway = 2
door = 4
"#;

    fn user(name: &str, may: &[May]) -> UserConfig {
        let password = Some(PasswordHash::of(b"secret").unwrap());
        UserConfig { name: name.to_string(), password, may: may.to_vec(), keys: None }
    }

    #[test]
    fn a_user_is_written_and_written_again() {
        let one = Cluster::with_user(FILE, &user("app", &[May::Read])).unwrap();
        let both = Cluster::with_user(&one, &user("ops", &[May::Admin])).unwrap();
        let changed = UserConfig { keys: Some(vec!["a*".into()]), ..user("app", &[May::Write]) };
        let both = Cluster::with_user(&both, &changed).unwrap();
        assert!(both.starts_with("cluster = 42 # ours\n"), "{both}");
        let cluster = Cluster::parse(&both).unwrap();
        assert_eq!(Cluster::parse(&cluster.to_text()).unwrap(), cluster);
        let names: Vec<_> = cluster.users.iter().map(|user| (&user.name[..], &user.may)).collect();
        assert_eq!(names, [("app", &vec![May::Write]), ("ops", &vec![May::Admin])]);
        assert_eq!(Cluster::parse(FILE).unwrap().changes(&cluster), Ok(Default::default()));
        let text = format!("{cluster:?} {}", cluster.without_secrets().to_text());
        assert!(!text.contains("argon2id"), "{text}");
    }

    #[test]
    fn a_fingerprint_changes_with_passwords_and_rights_and_not_with_their_order() {
        let of = |users: &[&UserConfig]| {
            let users = users.iter().copied().cloned().collect();
            Cluster { users, ..Cluster::parse(FILE).unwrap() }.users_fingerprint()
        };
        let (app, ops) = (user("app", &[May::Read, May::Write]), user("ops", &[May::Admin]));
        let reordered = UserConfig { may: vec![May::Write, May::Read], ..app.clone() };
        assert_eq!(of(&[&app, &ops]), of(&[&ops, &reordered]));
        for other in [
            UserConfig { password: ops.password.clone(), ..app.clone() },
            UserConfig { may: vec![May::Read], ..app.clone() },
            UserConfig { keys: Some(vec!["a*".into()]), ..app.clone() },
        ] {
            assert_ne!(of(&[&app]), of(&[&other]));
        }
        assert_eq!((of(&[&app]).len(), of(&[]).len()), (8, 0));
    }

    #[test]
    fn what_is_open_to_all_has_to_be_meant() {
        let users = |text: &str| {
            let cluster = Cluster::parse(text).unwrap();
            cluster.users_at(&cluster.nodes[0]).map(|users| users.len())
        };
        assert!(users(FILE).is_err_and(|why| why.contains("10.0.0.1:6380 could read, write")));
        assert_eq!(users(&FILE.replace("resp = \"10.0.0.1", "resp = \"127.0.0.1")), Ok(0));
        assert_eq!(users(&format!("{FILE}[door]\nwithout-passwords = true\n")), Ok(0));
        assert_eq!(users(&Cluster::with_user(FILE, &user("app", &[])).unwrap()), Ok(1));
    }

    #[test]
    fn channels_outlast_a_new_password_and_a_rewrite_and_change_the_fingerprint() {
        let text = Cluster::with_user(FILE, &user("app", &[])).unwrap() + "channels = ['a*']\n";
        let text = text.replace("may = []", "# above\nmay = [] # beside");
        let text = Cluster::with_user(&text, &user("app", &[May::Read])).unwrap();
        assert!(text.contains("# above\nmay = [\"read\"] # beside"), "{text}");
        let (cluster, tuning) = (Cluster::parse(&text).unwrap(), Tuning::parse(&text).unwrap());
        assert_eq!(tuning.channels["app"], ["a*"]);
        assert_eq!(Tuning::parse(&cluster.to_text_with(&tuning)).unwrap(), tuning);
        assert_ne!(cluster.users_fingerprint_with(&tuning), cluster.users_fingerprint());
        assert_eq!(cluster.users_fingerprint_with(&Tuning::default()), cluster.users_fingerprint());
    }

    #[test]
    fn mistakes_are_named() {
        for (table, what) in [
            ("name = \"app\"", "user app has no password"),
            ("name = \"default\"\nkeys = []", "no key matches"),
            ("name = \"a b\"", "not a valid user name"),
            ("name = \"app\"\npassword = \"secret\"", "is not a hash"),
            ("name = \"default\"\nmay = [\"pray\"]", "unknown variant `pray`"),
            ("name = \"default\"\n[[user]]\nname = \"default\"", "user default is defined twice"),
        ] {
            let said =
                Cluster::parse(&format!("{FILE}[[user]]\n{table}\n")).unwrap_err().to_string();
            assert!(said.contains(what), "{said}");
        }
    }
}
