//! Connects commands to the nodes' client ports, with a login and TLS.
//!
//! [`login`] has the user, and [`identity`] what TLS needs.

use crate::cli::common::failure::{Cause, Failure};
use crate::cli::common::{identity, login};
use chainring::config::{Cluster, NodeConfig};
use chainring::internal::ClusterFile;
use chainring_client::{Connection, Way};
use redis::{RedisError, RedisResult};
use serde_json::Value;
use std::time::Duration;

/// Connects to a node's client listener. A host name is resolved, and is what its certificate must
/// name.
pub fn connect(
    cluster: &ClusterFile,
    node: &NodeConfig,
    patience: Duration,
) -> Result<RedisResult<Connection>, String> {
    let address = cluster.resp(node);
    let mut cluster = cluster.cluster().clone();
    if let Some(tls) = cluster.tls.as_mut().filter(|_| address.socket().is_none()) {
        tls.name.get_or_insert(address.host());
    }
    let way = to(&cluster)?;
    let all = match address.resolve() {
        Ok(all) => all,
        Err(error) => return Ok(Err(error.into())),
    };
    let mut connected = chainring_client::connect_by(&way, all[0], patience);
    for other in &all[1..] {
        if connected.as_ref().is_err_and(RedisError::is_io_error) {
            match chainring_client::connect_by(&way, *other, patience) {
                // The first error stands, unless a timeout or a reply shows a process here.
                Err(error) if error.is_io_error() && !error.is_timeout() => {}
                further => connected = further,
            }
        }
    }
    Ok(connected)
}

/// Connects to the client listener of a node of this cluster: the first that can read keys, or else
/// the first that answers.
pub fn connect_to_any(cluster: &ClusterFile, patience: Duration) -> Result<Connection, String> {
    choose_and_connect(cluster, patience).map(|(_, connection)| connection)
}

/// Works like [`connect_to_any`], and also returns the node.
pub fn choose_and_connect(
    cluster: &ClusterFile,
    patience: Duration,
) -> Result<(&NodeConfig, Connection), String> {
    // A node's refusal is a more useful error than another node being down.
    let (mut why, mut refusal) = (String::new(), None);
    let mut chosen = None;
    for node in &cluster.nodes {
        let asked = connect(cluster, node, patience.min(TRYING))?.and_then(|mut connection| {
            let said: String = redis::cmd("CHAINRING").arg("STATUS").query(&mut connection)?;
            Ok((connection, said))
        });
        match asked {
            Ok((mut connection, said)) => match said_by(cluster, node, &said) {
                Ok(_) if reaches_keys(&mut connection) => {
                    chosen = Some(node);
                    break;
                }
                Ok(_) => chosen = chosen.or(Some(node)),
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
    let Some(node) = chosen else {
        return Err(format!("no node of the cluster answers; {}", refusal.unwrap_or(why)));
    };
    let connected = connect(cluster, node, patience)?;
    let connected = connected.and_then(|mut it| cover_all_chains(&mut it).map(|()| (node, it)));
    connected
        .map_err(|error| format!("node {}: {}", node.id, Failure::of(cluster, node, &error).why))
}

/// Asks all nodes in parallel, passing each one's index in the file. So the replies are from about
/// one moment, and dead nodes delay no others.
pub fn for_each<T: Send>(
    cluster: &Cluster,
    ask: impl Fn(usize, &NodeConfig) -> T + Sync,
) -> Vec<T> {
    std::thread::scope(|scope| {
        let ask = &ask;
        let nodes = cluster.nodes.iter().enumerate();
        let asking: Vec<_> = nodes.map(|(at, node)| scope.spawn(move || ask(at, node))).collect();
        let answers = asking.into_iter().map(|asked| asked.join());
        answers.map(|answer| answer.unwrap_or_else(|it| std::panic::resume_unwind(it))).collect()
    })
}

/// Makes a connection's listings cover all chains, even in cluster mode. An earlier release has no
/// such mode, and refuses the command.
pub fn cover_all_chains(connection: &mut Connection) -> RedisResult<()> {
    let done = redis::cmd("CHAINRING").arg("ALLCHAINS").exec(connection);
    done.or_else(|error| if error.code() == Some("ERR") { Ok(()) } else { Err(error) })
}

/// How long a node is tried before the next one is.
const TRYING: Duration = Duration::from_secs(5);

/// Whether a node can read keys. One that is cut off from the others cannot, and says so only after
/// some seconds.
fn reaches_keys(connection: &mut Connection) -> bool {
    [redis::cmd("PING"), redis::cmd("SCAN").arg(0).arg("COUNT").arg(1).clone()].iter().all(|ask| {
        let error = ask.exec(connection).err();
        // `NOPERM` would be the same at every node, so do not try another.
        error.is_none_or(|error| error.code() == Some("NOPERM"))
    })
}

/// Parses a reply to `CHAINRING STATUS`, and checks that it is from this node of this cluster.
/// While a node is down, another cluster on its machine may take its port.
pub fn said_by(cluster: &ClusterFile, node: &NodeConfig, said: &str) -> Result<Value, Failure> {
    let status: Value = serde_json::from_str(said).unwrap_or_default();
    if !(status["cluster"].is_u64() && status["node"].is_u64()) {
        return Err(Failure::other_program(
            &cluster.resp(node),
            "its reply is not a node's status",
        ));
    }
    if status["cluster"] != cluster.cluster || status["node"] != node.id {
        return Err(Cause::OtherNode.because(format!(
            "the address {} is used by node {} of cluster {}, not by node {} of cluster {}: check \
             that this is the right cluster file, and `resp` in it",
            cluster.resp(node),
            status["node"],
            status["cluster"],
            node.id,
            cluster.cluster
        )));
    }
    Ok(status)
}

/// Explains a login or permission error, for a command that reads and writes keys.
pub fn explain_data(error: &RedisError) -> Option<String> {
    match (error.code()?, error.detail()) {
        ("NOPERM", Some(why)) => Some(format!(
            "{why}. `export` needs the `read` permission, and `import` needs `read` and `write`, \
             for all keys involved"
        )),
        _ => login::explain(error),
    }
}

/// Returns the login and the TLS settings for a cluster's nodes.
///
/// # Errors
/// When the password or a certificate cannot be read.
pub fn to(cluster: &Cluster) -> Result<Way, String> {
    Ok(Way { login: login::of(cluster)?, tls: identity::tls(cluster)? })
}

/// What an error of the cluster means, and what to do.
pub fn explain_read(error: &RedisError) -> String {
    explain_data(error).unwrap_or_else(|| {
        format!(
            "the store stopped answering: {error}. Try again when it is back; if the cluster is \
             lost, see `export --store`"
        )
    })
}
