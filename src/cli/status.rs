//! `chainring status`: asks every node of a cluster, and says what they know together.

mod health;
mod links;
mod report;
mod ring;
mod verdict;
mod words;

use crate::cli::file::{CLUSTER_FILE, read};
use crate::cli::{me, way};
use chainring::config::{Cluster, NodeConfig, Protocol};
use chainring::tell;
use clap::{Args, ValueEnum};
use health::Health;
use redis::FromRedisValue;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::fmt::Display;
use std::io::{IsTerminal, Write, stdout};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};
use verdict::{State, Verdict};

pub use report::{Chain, NodeOfChain, Report, Role};
#[cfg(test)]
pub use report::{Coordinator, Replica};
pub use ring::{NodeOfRing, RingReport};

/// What is said of an actor in the view that the cluster file does not have.
const NOT_HERE: &str =
    "it is in another copy of the cluster file, and not in this one: give all machines the same";

/// Which cluster.
#[derive(Args, Debug)]
pub struct Where {
    /// The cluster file. [default: cluster.toml in --dir]
    #[arg(long, value_name = "FILE", conflicts_with = "dir")]
    config: Option<PathBuf>,
    /// The directory that `chainring cluster` has made, with the cluster file in it.
    #[arg(long, default_value = "chainring-data")]
    dir: PathBuf,
}

/// Which cluster to ask, and how to say it.
#[derive(Args, Debug)]
pub struct StatusArgs {
    #[command(flatten)]
    cluster: Where,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    /// Ask again until the cluster is in this state, and then print how it is; see --timeout.
    #[arg(long, value_name = "STATE")]
    wait: Option<Wanted>,
    /// How many seconds --wait waits; what is so by then is printed, and its exit code returned.
    #[arg(long, requires = "wait", default_value_t = 60)]
    timeout: u32,
    /// Print it again every second, until Ctrl-C, or until its reader has gone.
    #[arg(long, conflicts_with = "wait")]
    watch: bool,
}

/// What is waited for.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Wanted {
    /// Nothing is missing.
    Healthy,
    /// Clients are served.
    Serving,
}

/// The exit code where a cluster cannot be asked about: its file cannot be read, or no node lets
/// this program in.
const UNKNOWN: u8 = 3;

/// How often a cluster is looked at again.
const AGAIN: Duration = Duration::from_secs(1);

/// How long a node may take to accept a connection, and to answer.
const PATIENCE: Duration = Duration::from_secs(2);

impl Where {
    /// The cluster file.
    pub fn file(&self) -> PathBuf {
        self.config.clone().unwrap_or_else(|| self.dir.join(CLUSTER_FILE))
    }

    /// What is in it.
    pub fn read(&self) -> Result<Cluster, String> {
        read(&self.file())
    }
}

/// A report with its verdict, which is said first.
#[derive(Serialize)]
struct Said<R> {
    verdict: Verdict,
    /// Whether the cluster file knows no users.
    open_to_all: bool,
    /// What each node reports of itself.
    health: Health,
    #[serde(flatten)]
    report: R,
}

impl<R: Display + Serialize> Said<R> {
    fn text(&self, json: bool) -> String {
        if json {
            // Numbers, words and lists of them: all have a JSON form.
            return serde_json::to_string_pretty(self).unwrap_or_default();
        }
        let open = match self.open_to_all {
            true => format!(
                "\nno users: whoever can connect may do everything (`{} passwd` makes a user)",
                me()
            ),
            false => String::new(),
        };
        let Said { verdict, health, report, .. } = self;
        format!("{verdict}\n{}{health}{open}", report.to_string().trim_end())
    }
}

/// Prints the status of a cluster; the exit code is the verdict's.
pub fn run(args: &StatusArgs) -> Result<ExitCode, String> {
    let start = Instant::now();
    let mut known = None;
    loop {
        // Nodes may join or be forgotten meanwhile. A file that is being copied here is whole a
        // moment later: until then it is as it was.
        let read = args.cluster.read().or_else(|why| known.take().ok_or(why));
        // A password or certificate that cannot be read says nothing of the cluster.
        let cluster = match read.and_then(|cluster| way::to(&cluster).map(|_| cluster)) {
            Ok(cluster) => cluster,
            Err(why) => {
                tell::complain(format_args!("chainring: {why}"));
                return Ok(ExitCode::from(UNKNOWN));
            }
        };
        let (state, text, answering) = match look(&cluster, args.json) {
            Ok(seen) => seen,
            Err(why) => {
                tell::complain(format_args!("chainring: no node lets this program in: {why}"));
                return Ok(ExitCode::from(UNKNOWN));
            }
        };
        let is_late = start.elapsed() >= Duration::from_secs(args.timeout.into());
        let is_over = match args.wait {
            Some(Wanted::Healthy) => state == State::Healthy || is_late,
            Some(Wanted::Serving) => state < State::Down || is_late,
            None => true,
        };
        if is_over {
            let clear = if args.watch && stdout().is_terminal() { "\x1b[2J\x1b[H" } else { "" };
            let asked = answering.filter(|_| !args.json && cluster.protocol == Protocol::Ring);
            let text = text + &asked.and_then(|node| keys(&cluster, node)).unwrap_or_default();
            let is_read = writeln!(stdout(), "{clear}{text}").is_ok();
            if !args.watch || !is_read {
                return Ok(state.code());
            }
        }
        known = Some(cluster);
        std::thread::sleep(AGAIN);
    }
}

/// How many keys a ring has, as this node has counted them a moment ago, in a line; of a chain its
/// replicas say it. To count is to ask for all keys, and to read those on which replicas differ. So
/// this is for people alone: programs look often, and have `INFO keyspace`.
fn keys(cluster: &Cluster, node: &NodeConfig) -> Option<String> {
    let mut connection = way::connect(cluster, node, PATIENCE).ok()?.ok()?;
    let said: String = redis::cmd("INFO").arg("keyspace").query(&mut connection).ok()?;
    let keys = said.split_once("keys=")?.1.split(',').next()?;
    Some(format!("\nkeys in the ring: {keys}"))
}

/// How a cluster is at this moment, in a word and in full, and a node that answers; an error if it
/// lets this program see nothing of that.
fn look(cluster: &Cluster, json: bool) -> Result<(State, String, Option<&NodeConfig>), String> {
    fn first<'a, T>(cluster: &'a Cluster, answers: &[Answer<T>]) -> Option<&'a NodeConfig> {
        let mut nodes = cluster.nodes.iter().zip(answers);
        nodes.find(|(_, answer)| answer.is_ok()).map(|(node, _)| node)
    }
    let open_to_all = cluster.users.is_empty();
    match cluster.protocol {
        Protocol::Chain => {
            let (answers, health) = Health::split(cluster, let_in(ask_each(cluster))?);
            let report = Report::of(cluster, &answers);
            let verdict = health.judged(report.verdict(cluster));
            let (state, answering) = (verdict.state, first(cluster, &answers));
            Ok((state, Said { verdict, open_to_all, health, report }.text(json), answering))
        }
        Protocol::Ring => {
            let (answers, health) = Health::split(cluster, let_in(ask_each(cluster))?);
            let report = RingReport::of(cluster, &answers);
            let verdict = health.judged(report.verdict());
            let (state, answering) = (verdict.state, first(cluster, &answers));
            Ok((state, Said { verdict, open_to_all, health, report }.text(json), answering))
        }
    }
}

/// Answers, unless no node lets this program in: then nothing is known, and nothing is down.
pub fn let_in<T>(answers: Vec<Answer<T>>) -> Result<Vec<Answer<T>>, String> {
    way::is_shut(&answers).map_or(Ok(()), |why| Err(why.to_string()))?;
    Ok(answers)
}

/// Whether nothing is missing in a cluster, and how it is in words.
pub fn is_healthy(cluster: &Cluster) -> (bool, String) {
    match look(cluster, false) {
        Ok((state, text, _)) => (state == State::Healthy, text),
        Err(why) => (false, why),
    }
}

/// What a node said of itself, or why it did not.
pub type Answer<T> = Result<T, String>;

/// Asks all nodes at the same time, so that the numbers are of about one moment and dead nodes
/// delay no others.
pub fn ask_each<T: DeserializeOwned + Send>(cluster: &Cluster) -> Vec<Answer<T>> {
    std::thread::scope(|scope| {
        let asking: Vec<_> =
            cluster.nodes.iter().map(|node| scope.spawn(|| ask(cluster, node))).collect();
        let answers = asking.into_iter().map(|asked| asked.join());
        answers.map(|answer| answer.unwrap_or(Err("asking it failed".to_string()))).collect()
    })
}

/// The same, and an error where none of them answers.
pub fn ask_all<T>(place: &Where, cluster: &Cluster) -> Result<Vec<Answer<T>>, String>
where
    T: DeserializeOwned + Send,
{
    let answers = ask_each(cluster);
    if answers.iter().all(Result::is_err) {
        return Err(format!(
            "no node of the cluster in {} answers; of node {}: {}",
            place.file().display(),
            cluster.nodes[0].id, // a cluster file without nodes is refused
            answers.into_iter().find_map(Result::err).unwrap_or_default()
        ));
    }
    Ok(answers)
}

/// Says `CHAINRING` and these words to a node.
pub fn tell<T: FromRedisValue>(
    cluster: &Cluster,
    node: &NodeConfig,
    words: &[&str],
) -> Result<T, String> {
    let connection = way::connect(cluster, node, PATIENCE)?;
    let told = connection
        .and_then(|mut connection| redis::cmd("CHAINRING").arg(words).query(&mut connection));
    told.map_err(|error| match (way::explain(&error), error.detail()) {
        (Some(why), _) => why,
        (None, Some(why)) if error.code() == Some("ERR") => why.to_string(),
        _ => format!("it does not answer at {}: {error}", node.resp),
    })
}

/// Gives a node an operator's order: `CHAINRING` and these words. A node of another cluster that is
/// at its address hears nothing of it: it would take the order for its own cluster.
pub fn order(cluster: &Cluster, node: &NodeConfig, words: &[&str]) -> Result<(), String> {
    ask::<Value>(cluster, node)?;
    tell(cluster, node, words)
}

/// Asks one node what it says of itself.
pub fn ask<T: DeserializeOwned>(cluster: &Cluster, node: &NodeConfig) -> Answer<T> {
    let text: String = tell(cluster, node, &["STATUS"])?;
    let status = way::said_by(cluster, node, &text)?;
    serde_json::from_value(status)
        .map_err(|error| format!("what answers at {} is no such node: {error}", node.resp))
}
