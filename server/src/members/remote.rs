//! Fetches and updates a running node's list of members. Both nodes and commands use this.
//!
//! These are [requests](chainring_runtime::transport::Request) to the node's UDP port, so only the
//! cluster key is needed. Every request is safe to repeat.

use super::Members;
use crate::address::Address;
use chainring_runtime::codec;
use chainring_runtime::transport::{LONGEST_REPLY, Requester};
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::time::Duration;
use xxhash_rust::xxh3::xxh3_64;

/// Maximum bytes of text in one answer.
const PAGE: usize = LONGEST_REPLY - 32;

/// The longest text that is fetched.
const LONGEST: usize = 1 << 20;

/// How long a node that has answered once may take for each further answer. It syncs a file.
const PATIENCE: Duration = Duration::from_secs(5);

/// How long a [`Question::Relay`] is repeated. Nodes try again a second later.
const RELAY_TIMEOUT: Duration = Duration::from_secs(1);

/// New variants go to the end, and a node that does not know one gives no answer.
#[derive(Deserialize, Serialize)]
pub(crate) enum Question {
    /// Requests the receiver's serialized [`Members`], from this byte offset.
    Members(u32),
    /// Requests the receiver's cluster file with its members applied, from this byte offset.
    File(u32),
    /// Proposes serialized [`Members`] to merge. The receiver checks new removals, and may refuse.
    Tell(String),
    /// Forwards serialized [`Members`] that another node has already accepted. The receiver merges
    /// them without checking their removals again.
    Relay(String),
}

#[derive(Deserialize, Serialize)]
pub(crate) enum Answer {
    /// A part of the text with this digest.
    Page {
        digest: u64,
        is_last: bool,
        bytes: Vec<u8>,
    },
    Taken,
    Refused(String),
}

impl Answer {
    pub fn page(text: &str, from: u32) -> Self {
        let rest = text.as_bytes().get(from as usize..).unwrap_or_default();
        let bytes = rest[..rest.len().min(PAGE)].to_vec();
        Answer::Page { digest: xxh3_64(text.as_bytes()), is_last: rest.len() <= PAGE, bytes }
    }

    pub fn refused(why: &str) -> Self {
        Answer::Refused(why.chars().take(PAGE / 4).collect())
    }
}

/// Why a node is not known to have taken a change of the members.
#[derive(Debug)]
pub enum Unconfirmed {
    /// The node has refused it, for this reason.
    Refused(String),
    /// No answer was understood, so the change may still take effect.
    Unanswered(String),
}

impl Unconfirmed {
    /// Returns the reason as a sentence.
    pub fn why(self) -> String {
        let (Self::Refused(why) | Self::Unanswered(why)) = self;
        why
    }
}

/// A running node that has answered a request. Methods block until its reply.
#[derive(Clone, Debug)]
pub struct Remote {
    requester: Requester,
    address: SocketAddr,
    members: Members,
}

impl Remote {
    /// Asks the node at an address for its members. Each IP address of a name gets `patience`.
    ///
    /// # Errors
    /// When no node with one of the requester's keys answers.
    pub fn ask(requester: &Requester, at: &Address, patience: Duration) -> Result<Self, String> {
        let mut why = String::new();
        for address in at.resolve().map_err(|error| error.to_string())? {
            let text = fetch(requester, address, Question::Members, patience);
            match text.and_then(|text| Members::parse(&text)) {
                Ok(members) => {
                    return Ok(Remote { requester: requester.clone(), address, members });
                }
                Err(error) => why = error,
            }
        }
        Err(why)
    }

    /// The members that it knew when it was asked.
    pub fn members(&self) -> &Members {
        &self.members
    }

    /// Whether it is a node of the same cluster as these members.
    pub fn is_of(&self, members: &Members) -> bool {
        self.members.cluster == members.cluster
    }

    /// Its cluster file, with all members that it knows.
    ///
    /// # Errors
    /// When it does not answer.
    pub fn file(&self) -> Result<String, String> {
        fetch(&self.requester, self.address, Question::File, PATIENCE)
    }

    /// Sends the node the entries that it lacks, as one change.
    ///
    /// # Errors
    /// When it does not answer or refuses them. It refuses a node whose number another one has
    /// taken since it was asked, and the removal of a node that runs or is needed.
    pub fn tell(&self, members: &Members) -> Result<(), String> {
        tell_members(self, members).map_err(Unconfirmed::why)
    }

    /// Forwards members that another node has already accepted.
    #[doc(hidden)]
    pub fn relay(&self, members: &Members) -> Result<(), String> {
        relay_members(self, members).map_err(Unconfirmed::why)
    }

    /// Sends the members that the node lacks.
    fn send(
        &self,
        question: fn(String) -> Question,
        members: &Members,
        timeout: Duration,
    ) -> Result<(), Unconfirmed> {
        let Some(news) = members.news_for(&self.members) else { return Ok(()) };
        let answer = ask(&self.requester, self.address, &question(news.to_text()), timeout);
        match answer.map_err(Unconfirmed::Unanswered)? {
            Answer::Taken => Ok(()),
            Answer::Refused(why) => Err(Unconfirmed::Refused(why)),
            Answer::Page { .. } => Err(Unconfirmed::Unanswered(unexpected(self.address))),
        }
    }
}

/// Does [`Remote::tell`], with an error that tells a refusal from a missing answer.
pub fn tell_members(node: &Remote, members: &Members) -> Result<(), Unconfirmed> {
    node.send(Question::Tell, members, PATIENCE)
}

/// Like [`tell_members`], for members that another node has already accepted.
pub fn relay_members(node: &Remote, members: &Members) -> Result<(), Unconfirmed> {
    // Earlier releases ignore `Relay`, and refuse no removal.
    match tell_members(node, members) {
        Err(Unconfirmed::Refused(_)) => node.send(Question::Relay, members, RELAY_TIMEOUT),
        told => told,
    }
}

/// Fetches a text page by page, and again if it changes meanwhile.
fn fetch(
    requester: &Requester,
    address: SocketAddr,
    question: fn(u32) -> Question,
    mut patience: Duration,
) -> Result<String, String> {
    let mut text = Vec::new();
    for _ in 0..=LONGEST / PAGE {
        let from = text.len() as u32; // less than `LONGEST` and a page
        let answer = ask(requester, address, &question(from), patience)?;
        let (digest, is_last, bytes) = match answer {
            Answer::Page { digest, is_last, bytes } => (digest, is_last, bytes),
            Answer::Refused(why) => return Err(format!("the node at {address} refuses: {why}")),
            Answer::Taken => break,
        };
        patience = PATIENCE;
        text.extend(bytes);
        if is_last && xxh3_64(&text) == digest {
            return String::from_utf8(text).map_err(|_| unexpected(address));
        } else if is_last {
            text.clear();
        }
    }
    Err(unexpected(address))
}

fn ask(
    requester: &Requester,
    address: SocketAddr,
    question: &Question,
    patience: Duration,
) -> Result<Answer, String> {
    let bytes = codec::encode(question).map_err(|error| error.to_string())?;
    let reply = requester.ask(address, &bytes, patience);
    let reply = reply.map_err(|error| format!("no node answers at UDP {address}: {error}"))?;
    codec::decode_message(&reply).map(|(answer, _)| answer).map_err(|_| unexpected(address))
}

fn unexpected(address: SocketAddr) -> String {
    format!("the answer of the node at UDP {address} is too long, or not understood")
}

#[cfg(test)]
mod golden;
