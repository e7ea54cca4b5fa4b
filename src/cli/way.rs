//! How this program comes in at the front doors of a cluster: as which user, and by which keys.
//!
//! The user is in the environment, or the password in a file that only its owner may read; never on
//! the command line, which every user of a machine can read. [`identity`] has what TLS needs.

use crate::cli::failure::{Cause, Failure};
use crate::cli::identity;
use chainring::config::{Cluster, NodeConfig};
use chainring_client::{Connection, Login, Way};
use redis::{RedisError, RedisResult};
use serde_json::Value;
use std::env;
use std::fmt::Display;
use std::fs::File;
use std::io::Read;
use std::net::ToSocketAddrs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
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

/// Connects to any store that speaks Redis' protocol. The cluster's passwords are none of its
/// business: it gets the one that `redis-cli` would give it.
pub fn connect_to(address: &str, patience: Duration) -> Result<Connection, String> {
    identity::refuse_flags("--from connects without TLS")?;
    let failed = |error: &dyn Display| format!("nothing answers at {address}: {error}");
    let password = env::var("REDISCLI_AUTH").ok();
    let login = password.map(|password| Login { user: "default".to_string(), password });
    let way = Way { login, tls: None };
    let mut why = failed(&"it has no address");
    // A name may have several, as `localhost` does, and a store may listen at one of them alone.
    for found in address.to_socket_addrs().map_err(|error| failed(&error))? {
        match chainring_client::connect_by(&way, found, patience) {
            Ok(connection) => return Ok(connection),
            Err(error) => match explain(&error) {
                Some(refused) => return Err(refused),
                None => why = failed(&error),
            },
        }
    }
    Err(why)
}

/// How a sentence begins that says why a node does not let this program in.
const NOT_LET_IN: &str = "it does not let this program in";

/// What a node's refusal of a user means; `None` for other errors.
pub fn explain(error: &RedisError) -> Option<String> {
    match error.code()? {
        "NOAUTH" => Some(format!("{NOT_LET_IN}: set {USER}, and {PASSWORD} or {PASSWORD_FILE}")),
        "WRONGPASS" => Some(format!(
            "{NOT_LET_IN}: it knows no such user and password, see {USER} and {PASSWORD}"
        )),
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
    Ok(Way { login: login()?, tls: identity::tls(cluster)? })
}

fn login() -> Result<Option<Login>, String> {
    let of = |name: &str| match env::var(name) {
        Ok(value) => Ok(Some(value)),
        Err(env::VarError::NotPresent) => Ok(None),
        Err(_) => Err(format!("{name} is no text")),
    };
    let password = match (of(PASSWORD)?, of(PASSWORD_FILE)?) {
        (Some(password), _) => password,
        (None, Some(file)) => kept(Path::new(&file))?,
        (None, None) => return Ok(None),
    };
    let user = of(USER)?.unwrap_or_else(|| "default".to_string());
    Ok(Some(Login { user, password }))
}

/// The password in a file.
fn kept(path: &Path) -> Result<String, String> {
    let failed = |error| format!("cannot read the password in {}: {error}", path.display());
    let mut file = File::open(path).map_err(failed)?;
    if file.metadata().map_err(failed)?.permissions().mode() & 0o077 != 0 {
        return Err(format!(
            "others may read the password in {path}: `chmod 600 {path}` changes that",
            path = path.display()
        ));
    }
    let mut text = String::new();
    file.read_to_string(&mut text).map_err(failed)?;
    Ok(text.trim_end_matches(['\r', '\n']).to_string())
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
        let found = connect_to(&format!("localhost:{port}"), Duration::from_secs(30));
        assert!(found.is_ok(), "{:?}", found.err());
    }
}
