//! How this program comes in at the front doors of a cluster: as which user, and by which keys.
//!
//! The user is in the environment, or the password in a file that not all users may read; never on
//! the command line, which every user of a machine can read. [`identity`] has what TLS needs.

use crate::cli::failure::{Cause, Failure};
use crate::cli::{identity, secret};
use chainring::config::{Cluster, NodeConfig};
use chainring::files;
use chainring_client::{Connection, Login, Way};
use redis::{RedisError, RedisResult};
use serde_json::Value;
use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

/// The user; `default`, if it is not there.
const USER: &str = "CHAINRING_USER";
/// That user's password.
const PASSWORD: &str = "CHAINRING_PASSWORD";
/// Or a file with it.
const PASSWORD_FILE: &str = "CHAINRING_PASSWORD_FILE";

/// Connects to a node's front door.
pub fn connect(
    cluster: &Cluster,
    node: &NodeConfig,
    patience: Duration,
) -> Result<RedisResult<Connection>, String> {
    let way = to(cluster)?;
    Ok(chainring_client::connect_by(&way, node.resp, patience))
}

/// Connects to the front door of a node that answers, and is one of this cluster.
pub fn connect_to_any(cluster: &Cluster, patience: Duration) -> Result<Connection, String> {
    // A node that turns this program away says more than one that is down.
    let (mut why, mut refusal) = (String::new(), None);
    for node in &cluster.nodes {
        let asked = connect(cluster, node, patience)?.and_then(|mut connection| {
            let said: String = redis::cmd("CHAINRING").arg("STATUS").query(&mut connection)?;
            Ok((connection, said))
        });
        match asked {
            Ok((connection, said)) => match said_by(cluster, node, &said) {
                Ok(_) => return Ok(connection),
                Err(other) => why = other.why,
            },
            Err(error) => {
                let failure = Failure::of(cluster, node, &error);
                if failure.cause.is_refusal() {
                    refusal.get_or_insert(format!("node {}: {}", node.id, failure.why));
                }
                why = format!("node {}: {}", node.id, failure.why);
            }
        }
    }
    Err(format!("no node of the cluster answers; {}", refusal.unwrap_or(why)))
}

/// What a front door has said of its node (`CHAINRING STATUS`), if that is this node of this
/// cluster: while a node is down, another cluster on its machine may take its port.
pub fn said_by(cluster: &Cluster, node: &NodeConfig, said: &str) -> Result<Value, Failure> {
    let status: Value = serde_json::from_str(said).unwrap_or_default();
    if !(status["cluster"].is_u64() && status["node"].is_u64()) {
        return Err(Failure::other_program(node, "its reply is no node's status"));
    }
    if status["cluster"] != cluster.cluster || status["node"] != node.id {
        return Err(Cause::OtherNode.because(format!(
            "at {} answers node {} of cluster {}, and not node {} of cluster {}: check that this is \
             the right cluster file, and `resp` in it",
            node.resp, status["node"], status["cluster"], node.id, cluster.cluster
        )));
    }
    Ok(status)
}

/// How a sentence begins that says why a node does not let this program in.
const NOT_LET_IN: &str = "it does not let this program in";

/// What a node's refusal of a user means; `None` for other errors.
pub fn explain(error: &RedisError) -> Option<String> {
    match error.code()? {
        "NOAUTH" => Some(format!("{NOT_LET_IN}: set {USER}, and {PASSWORD} or {PASSWORD_FILE}")),
        "WRONGPASS" => Some(format!("{NOT_LET_IN}: {}", wrong_password())),
        "NOPERM" => Some(format!(
            "the user may not do this, and needs `admin` in the cluster file: see {USER}"
        )),
        _ => None,
    }
}

/// The same, of a command that reads and writes keys.
pub fn explain_data(error: &RedisError) -> Option<String> {
    match (error.code()?, error.detail()) {
        ("NOPERM", Some(why)) => Some(format!(
            "{why}. `export` needs `read`, and `import` `read` and `write`, for all keys concerned"
        )),
        _ => explain(error),
    }
}

/// Who this program is to a cluster's nodes, and how it comes to them.
///
/// # Errors
/// When the password or a certificate cannot be read: a sentence.
pub fn to(cluster: &Cluster) -> Result<Way, String> {
    let (user, password) = (secret::word(USER)?, password()?);
    if password.is_none()
        && !cluster.users.is_empty()
        && user.as_ref().is_some_and(|it| it != "default")
    {
        return Err(format!(
            "{USER} has no effect without a password: set {PASSWORD} or {PASSWORD_FILE}"
        ));
    }
    let user = user.unwrap_or_else(|| "default".to_string());
    let login = password.map(|(password, _)| Login { user, password });
    Ok(Way { login, tls: identity::tls(cluster)? })
}

/// The password and the variable that it is from.
fn password() -> Result<Option<(String, &'static str)>, String> {
    // A pipe can be read only once.
    static PIPED: OnceLock<String> = OnceLock::new();
    if let Some(password) = secret::variable(PASSWORD)? {
        return Ok(Some((password, PASSWORD)));
    }
    let Some(file) = secret::word(PASSWORD_FILE)? else { return Ok(None) };
    let file = files::resolve(Path::new(""), Path::new(&file));
    let password =
        PIPED.get().cloned().map_or_else(|| secret::in_file(PASSWORD_FILE, &file), Ok)?;
    if !file.is_file() {
        PIPED.get_or_init(|| password.clone());
    }
    Ok(Some((password, PASSWORD_FILE)))
}

/// Which variables to look at where a node refuses the user or the password.
fn wrong_password() -> String {
    let (password, from) = password().ok().flatten().unwrap_or((String::new(), PASSWORD));
    let mut why = format!("it knows no such user and password, see {USER} and {from}");
    if let Some(odd) = secret::oddity(&password) {
        why += &format!(". The password in {from} {odd}");
    }
    if from == PASSWORD && secret::word(PASSWORD_FILE).is_ok_and(|file| file.is_some()) {
        why += &format!(". {PASSWORD_FILE} is not read while {PASSWORD} is set");
    }
    why
}
