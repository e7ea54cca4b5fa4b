//! Submits an operation to a cluster, and asks how far it is. The nodes carry it out, so it goes on
//! if this program ends.

use super::chains::{self, Refusal, command};
use chainring::config::NodeConfig;
use chainring::internal::ClusterFile;
use chainring::internal::WITHOUT_VOTERS;
use chainring::status::me;
use chainring_model::internal::metadata::Standing;
use std::time::{Duration, Instant};

/// The pause before the nodes are asked again to take an operation.
const AGAIN: Duration = Duration::from_millis(100);

/// How long one node is asked for the standing. It may have been cut off.
const TURN: Duration = Duration::from_secs(10);

/// Draws the id of an operation or a restore. It fits a signed integer of RESP.
pub fn new_id() -> u64 {
    fastrand::u64(..1 << 63)
}

/// An operation with a random id, which may be sent any number of times.
pub struct Submission<'a> {
    cluster: &'a ClusterFile,
    id: u64,
    begin: redis::Cmd,
    /// Whether a node may have passed it on without saying so.
    may_be_pending: bool,
}

/// Why a cluster has not taken an operation.
pub enum Untaken {
    /// It is below feature level 4, or has lost chain 1.
    NoMetadata,
    /// No node answers.
    Silent(String),
    /// It may take the operation later.
    NotYet(String),
    Refused(String),
}

/// An operation that a cluster has taken.
pub struct Submitted<'a> {
    cluster: &'a ClusterFile,
    id: u64,
    /// The newest version of the metadata that a node has had.
    version: u64,
    /// The node that is asked, and since when.
    asked: (&'a NodeConfig, Instant),
}

impl Untaken {
    /// Returns the reason for the user.
    pub fn why(self) -> String {
        match self {
            Untaken::NoMetadata => "this needs feature level 4: upgrade and start all nodes, or \
                                    use the program of the earlier release"
                .to_string(),
            Untaken::Silent(why) | Untaken::NotYet(why) | Untaken::Refused(why) => why,
        }
    }
}

impl<'a> Submission<'a> {
    /// Prepares `CHAINRING <name> <id> <arguments>`.
    pub fn new(cluster: &'a ClusterFile, name: &str, arguments: &[String]) -> Self {
        let id = new_id();
        let begin = command(name).arg(id).arg(arguments).take();
        Submission { cluster, id, begin, may_be_pending: false }
    }

    /// Offers the operation to these nodes, until one takes it or `patience` is over.
    pub fn send(
        &mut self,
        nodes: &[&'a NodeConfig],
        patience: Duration,
    ) -> Result<Submitted<'a>, Untaken> {
        let began = Instant::now();
        loop {
            match self.offer(nodes) {
                Err(Untaken::NotYet(_)) if began.elapsed() < patience => std::thread::sleep(AGAIN),
                Err(Untaken::NotYet(why)) if self.may_be_pending => {
                    let why = format!("{why}. The command may still take effect: run it again");
                    return Err(Untaken::NotYet(why));
                }
                result => return result,
            }
        }
    }

    fn offer(&mut self, nodes: &[&'a NodeConfig]) -> Result<Submitted<'a>, Untaken> {
        let Submission { cluster, id, .. } = *self;
        let mut untaken = Untaken::Silent("no node answers".into());
        for node in nodes {
            match chains::ask::<(u64, String)>(cluster, node, &self.begin) {
                Ok((version, _)) => {
                    return Ok(Submitted { cluster, id, version, asked: (node, Instant::now()) });
                }
                Err(Refusal::Old) => return Err(Untaken::NoMetadata),
                Err(Refusal::Error(code, why)) if code == "TRYAGAIN" || code == "UNKNOWN" => {
                    self.may_be_pending |= code == "UNKNOWN";
                    untaken = Untaken::NotYet(why);
                }
                Err(Refusal::Error(_, why)) if why == WITHOUT_VOTERS => {
                    return Err(Untaken::NoMetadata);
                }
                Err(Refusal::Login(why) | Refusal::Error(_, why)) => {
                    return Err(Untaken::Refused(why));
                }
                Err(Refusal::Silent(_)) if matches!(untaken, Untaken::NotYet(_)) => {}
                Err(Refusal::Silent(why)) => untaken = Untaken::Silent(why),
            }
        }
        match chains::level(cluster) {
            Some(level) if !level.has_metadata() => Err(Untaken::NoMetadata),
            _ => Err(untaken),
        }
    }
}

impl Submitted<'_> {
    /// Asks one node how far the operation is. Returns `None` if that node cannot tell.
    ///
    /// # Errors
    /// When the cluster no longer knows the operation.
    pub fn standing(&mut self) -> Result<Option<Standing>, String> {
        let (node, since) = self.asked;
        let asked = chains::ask(self.cluster, node, command("OUTCOME").arg(self.id));
        let reply = asked.ok().filter(|(version, _): &(u64, String)| *version >= self.version);
        if reply.is_none() || since.elapsed() > TURN {
            let all = &self.cluster.nodes;
            let next = all.iter().skip_while(|other| other.id != node.id).nth(1);
            self.asked = (next.unwrap_or(&all[0]), Instant::now());
        }
        let Some((version, text)) = reply else { return Ok(None) };
        self.version = version;
        let standing: Option<Standing> = serde_json::from_str(&text).map_err(|_| UNKNOWN_REPLY)?;
        standing.map(Some).ok_or_else(|| {
            format!(
                "the cluster no longer knows this command, because it was recovered or has taken \
                 many others: see `{} status`, and run it again if it is still needed",
                me()
            )
        })
    }
}

/// The error for a standing that this program does not know.
pub const UNKNOWN_REPLY: &str = "the nodes' reply is not understood: use their program";
