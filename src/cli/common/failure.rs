//! Why a node could not be asked: the cause behind an error of a connection, and what to do.
//!
//! `status --json` has the cause under `absent.N.cause`, in kebab case, such as `not-listening`. A
//! node counts as silent after 2 s.

mod tls;

use crate::cli::common::login;
use chainring::address::Address;
use chainring::config::NodeConfig;
use chainring::internal::ClusterFile;
use redis::RedisError;
use serde::Serialize;
use std::error::Error;
use std::io::{self, ErrorKind};
use std::sync::Arc;

/// Maximum length of a quote from an unknown program's reply.
const LONGEST_QUOTE: usize = 100;

/// Why a node could not be asked.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The kind.
    pub cause: Cause,
    /// A sentence about the node, with what to do.
    pub why: String,
}

/// What kept a node from answering.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    /// The node's machine refuses the connection.
    NotListening,
    /// The connection is neither established nor refused.
    NoRoute,
    /// The node accepts the connection, but does not reply in time.
    Silent,
    /// The node accepts the connection, and closes it without a reply.
    Closed,
    /// The node refuses the user or the password.
    Password,
    /// When the TLS handshake fails, or only one side speaks TLS.
    Tls,
    /// The node is at its connection limit.
    Busy,
    /// A program other than Chainring answers.
    OtherProgram,
    /// Another node answers, perhaps of another cluster.
    OtherNode,
    /// The right node answers, but its reply cannot be parsed.
    OtherVersion,
}

impl Cause {
    /// Returns whether the node runs, but does not give this program its status.
    pub fn is_refusal(self) -> bool {
        matches!(self, Cause::Password | Cause::Tls | Cause::Busy | Cause::OtherVersion)
    }

    /// A failure of this kind.
    pub fn because(self, why: impl Into<String>) -> Failure {
        Failure { cause: self, why: why.into() }
    }
}

impl Failure {
    /// Classifies an error from connecting to a node or asking for its status.
    pub fn of(cluster: &ClusterFile, node: &NodeConfig, error: &RedisError) -> Self {
        let at = cluster.resp(node);
        let Some(io) = io_error(error) else { return Self::of_reply(cluster, node, error) };
        if let Some(failure) = tls::failure(cluster, node, io) {
            return failure;
        }
        match io.kind() {
            ErrorKind::ConnectionRefused => {
                Cause::NotListening.because(format!("it does not answer at {at}: {error}"))
            }
            // A read that times out says this; a connect says `TimedOut`.
            ErrorKind::WouldBlock => Cause::Silent.because(format!(
                "it does not answer at {at}, though it accepts connections: its process is paused \
                 or overloaded"
            )),
            _ if is_closed(io) => Cause::Closed.because(format!(
                "it does not answer at {at}, and closes the connection: it is shutting down, or a \
                 proxy or another program has that port"
            )),
            _ => Cause::NoRoute.because(format!(
                "it does not answer at {at} ({error}): check its machine, and the network and \
                 firewalls on the way"
            )),
        }
    }

    /// Classifies an error reply, or a reply that cannot be parsed.
    fn of_reply(cluster: &ClusterFile, node: &NodeConfig, error: &RedisError) -> Self {
        let (at, detail) = (cluster.resp(node), error.detail().unwrap_or_default());
        if let Some(mut why) = login::explain(error) {
            if cluster.users.is_empty() {
                why += ". This cluster file has no [[user]]. A node whose last user was removed \
                    refuses all logins until its file has a user again, or it is restarted";
            }
            return Cause::Password.because(why);
        }
        match error.code() {
            Some("ERR") if detail.contains("max number of clients") => {
                Cause::Busy.because(format!(
                    "it has reached its connection limit at {at} (max number of clients): close \
                     some clients, or raise `connections` under [clients] and the limit of open \
                     files"
                ))
            }
            Some("ERR") if detail.contains("TLS only") => Cause::Tls.because(format!(
                "it speaks only TLS at {at}, and this cluster file has no [tls]: use the file that \
                 the node was started with"
            )),
            Some("TRYAGAIN") => Cause::Busy.because("it is busy checking passwords: try again"),
            Some(code) => {
                let said = format!("{code} {detail}");
                let said = said.chars().take(LONGEST_QUOTE).flat_map(char::escape_debug);
                Self::other_program(&at, &format!("it says \"{}\"", String::from_iter(said)))
            }
            None => Self::other_program(&at, "its reply is not that of a Chainring node"),
        }
    }

    /// Reports that another program answers at a node's address, and quotes `evidence`.
    pub fn other_program(at: &Address, evidence: &str) -> Self {
        Cause::OtherProgram.because(format!(
            "another program answers at {at} ({evidence}): free that port, or correct `resp` in \
             the cluster file"
        ))
    }
}

/// Whether the other side has closed the connection.
fn is_closed(error: &io::Error) -> bool {
    use ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof)
}

/// The error of the socket, if that is what failed. The redis crate keeps it in an `Arc`.
fn io_error(error: &RedisError) -> Option<&io::Error> {
    let source = error.source()?;
    match source.downcast_ref::<Arc<dyn Error + Send + Sync>>() {
        Some(shared) => shared.downcast_ref(),
        None => source.downcast_ref(),
    }
}
