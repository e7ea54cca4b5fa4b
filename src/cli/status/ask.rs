//! Asks nodes for their status, and gives them an operator's orders.

use crate::cli::common::failure::{Cause, Failure};
use crate::cli::common::members::UNTIL_SILENT;
use crate::cli::common::{Where, way};
use chainring::config::NodeConfig;
use chainring::internal::ClusterFile;
use redis::FromRedisValue;
use serde::de::DeserializeOwned;
use serde_json::Value;
use stateright::actor::Id;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// How long a node may take to accept a connection, and to answer.
pub const PATIENCE: Duration = Duration::from_secs(2);

/// A node's status, or the error in fetching it.
pub type Answer<T> = Result<T, String>;

/// Like [`Answer`], with the cause of the failure.
pub type Probed<T> = Result<T, Failure>;

/// Fetches one node's status.
pub fn probe<T: DeserializeOwned>(cluster: &ClusterFile, node: &NodeConfig) -> Probed<T> {
    // The password or a certificate cannot be read.
    let unread = |why| Cause::Password.because(why);
    let connection = way::connect(cluster, node, PATIENCE).map_err(unread)?;
    let said: String = connection
        .and_then(|mut connection| redis::cmd("CHAINRING").arg("STATUS").query(&mut connection))
        .map_err(|error| Failure::of(cluster, node, &error))?;
    let status = way::said_by(cluster, node, &said)?;
    let version: String = status["version"].to_string().chars().take(20).collect();
    serde_json::from_value(status).map_err(|error| {
        Cause::OtherVersion.because(format!(
            "it runs version {version}, and its status is not understood ({error}): use that \
             version of this program, and check `protocol` in the cluster file"
        ))
    })
}

/// Fails if no node answered and one refused this program. The cluster's state is then unknown, not
/// down.
pub fn refusal<T>(cluster: &ClusterFile, replies: &[Probed<T>]) -> Result<(), Failure> {
    if replies.iter().any(Result::is_ok) {
        return Ok(());
    }
    let failures = cluster.nodes.iter().zip(replies);
    let mut failures = failures.filter_map(|(node, reply)| Some((node.id, reply.as_ref().err()?)));
    match failures.find(|(_, failure)| failure.cause.is_refusal()) {
        Some((node, Failure { cause, why })) => Err(cause.because(format!("node {node}: {why}"))),
        None => Ok(()),
    }
}

/// Fetches every node's status. It fails if none answers and one refuses this program.
pub fn ask_each<T: DeserializeOwned + Send>(
    cluster: &ClusterFile,
) -> Result<Vec<Answer<T>>, String> {
    let replies = way::for_each(cluster, |_, node| probe(cluster, node));
    refusal(cluster, &replies).map_err(|failure| failure.why)?;
    Ok(replies.into_iter().map(|reply| reply.map_err(|failure| failure.why)).collect())
}

/// Like [`ask_each`], but fails whenever no node answers.
pub fn ask_all<T>(place: &Where, cluster: &ClusterFile) -> Result<Vec<Answer<T>>, String>
where
    T: DeserializeOwned + Send,
{
    let none = |why| format!("no node of the cluster in {} answers; {why}", place.file().display());
    let answers = ask_each(cluster).map_err(none)?;
    if answers.iter().all(Result::is_err) {
        let id = cluster.nodes[0].id; // a cluster file without nodes is refused
        let why = answers.into_iter().find_map(Result::err).unwrap_or_default();
        return Err(none(format!("node {id}: {why}")));
    }
    Ok(answers)
}

/// Returns the replicas and coordinators of the nodes that answer this program or their peers. A
/// node that only its peers hear may just have stopped, so they get time to notice that.
pub fn answering(cluster: &ClusterFile) -> BTreeSet<Id> {
    let (start, mut reached) = (Instant::now(), cluster.cluster().clone());
    loop {
        let is_late = start.elapsed() >= UNTIL_SILENT;
        let replies = way::for_each(&reached, |_, node| probe::<Value>(cluster, node));
        let mut has_replied = replies.iter().map(Result::is_ok);
        reached.nodes.retain(|_| has_replied.next() == Some(true));
        let direct = reached.nodes.iter().flat_map(|it| [it.replica(), it.coordinator_actor()]);
        let direct: BTreeSet<_> = direct.collect();
        let lists =
            replies.iter().flatten().filter_map(|it| it["health"]["heard_actors"].as_array());
        let heard = lists.flatten().filter_map(Value::as_u64).map(|id| Id::from(id as usize));
        let all: BTreeSet<_> = heard.chain(direct.iter().copied()).collect();
        if all == direct || is_late {
            return all;
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Sends a `CHAINRING` subcommand to a node.
pub fn tell<T: FromRedisValue>(
    cluster: &ClusterFile,
    node: &NodeConfig,
    words: &[&str],
) -> Result<T, String> {
    let connection = way::connect(cluster, node, PATIENCE)?;
    let told = connection
        .and_then(|mut connection| redis::cmd("CHAINRING").arg(words).query(&mut connection));
    told.map_err(|error| match (Failure::of(cluster, node, &error), error.detail()) {
        // A node that refuses an order says why.
        (Failure { cause: Cause::OtherProgram, .. }, Some(why)) if error.code() == Some("ERR") => {
            why.to_string()
        }
        (failure, _) => failure.why,
    })
}

/// Sends an operator's `CHAINRING` subcommand. It checks the node's identity first, since a node of
/// another cluster at that address would obey too.
pub fn order(cluster: &ClusterFile, node: &NodeConfig, words: &[&str]) -> Result<(), String> {
    probe::<Value>(cluster, node).map_err(|failure| failure.why)?;
    tell(cluster, node, words)
}
