//! Asks a node for the members that it knows, and tells it others. Nodes do that among themselves,
//! and so do commands.
//!
//! These are [requests](chainring_runtime::transport::Request) to the node's UDP port, so the
//! cluster's key is all that is needed. Anything that is told may be told again without harm.

use super::Members;
use crate::address::Address;
use chainring_runtime::codec;
use chainring_runtime::transport::{LONGEST_REPLY, Requester};
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::time::Duration;
use xxhash_rust::xxh3::xxh3_64;

/// How many bytes of a text an answer has.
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
    /// Asks for the text of its [`Members`], from this byte on.
    Members(u32),
    /// Asks for its cluster file with those members applied, from this byte on.
    File(u32),
    /// Asks it to take the text of [`Members`]. It checks the removals that are new to it.
    Tell(String),
    /// Passes on the text of [`Members`] that another node has taken, so its removals are final.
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

/// A node that answers. Each method blocks until it does.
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
    /// When no node with one of the requester's keys answers: a sentence.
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
    /// When it does not answer: a sentence.
    pub fn file(&self) -> Result<String, String> {
        fetch(&self.requester, self.address, Question::File, PATIENCE)
    }

    /// Tells it what it lacks of these members, all in one step.
    ///
    /// # Errors
    /// When it does not answer or refuses them: a sentence. It refuses a node whose number another
    /// one has taken since it was asked, and the removal of a node that runs or is needed.
    pub fn tell(&self, members: &Members) -> Result<(), String> {
        self.send(Question::Tell, members, PATIENCE)?
    }

    /// Passes on members that another node has taken.
    #[doc(hidden)]
    pub fn relay(&self, members: &Members) -> Result<(), String> {
        // Earlier releases ignore `Relay`, and refuse no removal.
        let told = self.send(Question::Tell, members, PATIENCE)?;
        told.or_else(|_| self.send(Question::Relay, members, RELAY_TIMEOUT)?)
    }

    /// Sends the members that the node lacks. The inner error is its refusal.
    fn send(
        &self,
        question: fn(String) -> Question,
        members: &Members,
        timeout: Duration,
    ) -> Result<Result<(), String>, String> {
        let Some(news) = members.news_for(&self.members) else { return Ok(Ok(())) };
        match ask(&self.requester, self.address, &question(news.to_text()), timeout)? {
            Answer::Taken => Ok(Ok(())),
            Answer::Refused(why) => Ok(Err(why)),
            Answer::Page { .. } => Err(unexpected(self.address)),
        }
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
        let Answer::Page { digest, is_last, bytes } = answer else { break };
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
