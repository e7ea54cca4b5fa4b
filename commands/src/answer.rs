//! The encoding of the reply to a run.

use crate::codec::{Reader, put_bytes, put_counted, put_list, put_optional};
use crate::run::Version;

const REPLY: u8 = 0;
const WATCHED: u8 = 1;
const PAGE: u8 = 2;
const NEEDS_WRITE: u8 = 3;
const BLOCKED: u8 = 4;
const TOO_LARGE: u8 = 5;
const MOVED: u8 = 6;
const REPORT: u8 = 7;

/// The bytes of an [`Answer::Reply`] besides the reply.
pub(crate) const FRAME_BYTES: usize = 5;

/// The answer to one item. `NeedsWrite`, `Blocked` and `TooLarge` are the last of their run.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Answer<'a> {
    /// A reply in RESP2 or RESP3.
    Reply(&'a [u8]),
    /// The versions of the watched keys, in their order.
    Watched(Vec<Version>),
    /// A slice of a listing or of a flush.
    Page(Page<'a>),
    /// The item was given to [`read`](crate::read), but it writes, publishes, finds a due key or is
    /// a script in a run without [limits](crate::Header::limits).
    NeedsWrite,
    /// A blocking command found nothing. It changed nothing but due keys.
    Blocked(Blocked<'a>),
    /// The item alone exceeds a bound on bytes or work. It changed nothing.
    TooLarge,
    /// The item was sent by another map than the chain's, which this is. It changed nothing, and
    /// is the last of its run.
    #[doc(hidden)]
    Moved(&'a [u8]),
    /// The encoded report on a step of a move, which is the last of its run.
    #[doc(hidden)]
    Report(&'a [u8]),
}

/// A slice of a listing or of a flush.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Page<'a> {
    /// The names of keys. A page that is not the last may have none.
    pub names: Vec<&'a [u8]>,
    /// The position after which to go on, of at most 511 bytes, or `None` at the end.
    pub next: Option<&'a [u8]>,
}

/// What a blocking command waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Blocked<'a> {
    /// How long to wait. 0 is forever.
    pub timeout_ms: u64,
    /// The encoded reply when the time is up.
    pub on_timeout: &'a [u8],
    /// The keys whose change is a reason to try again.
    pub keys: Vec<&'a [u8]>,
    /// The command to try next time, if it is not the same.
    pub words: Option<Vec<&'a [u8]>>,
}

/// The answers to a prefix of a run's items. The caller sends the other items again.
#[derive(Clone, Debug)]
pub struct Answers<'a>(Reader<'a>);

impl<'a> Answers<'a> {
    /// Decodes the reply to a run. Bytes that are no answer end the iteration.
    pub fn new(reply: &'a [u8]) -> Self {
        Answers(Reader(reply))
    }

    /// Decodes an answer that is no reply.
    fn decode(&mut self) -> Option<Answer<'a>> {
        let reader = &mut self.0;
        Some(match reader.u8()? {
            WATCHED => {
                let versions = (0..reader.u32()?).map(|_| reader.u64().map(Version));
                Answer::Watched(versions.collect::<Option<_>>()?)
            }
            PAGE => Answer::Page(Page { names: reader.list()?, next: reader.optional()? }),
            NEEDS_WRITE => Answer::NeedsWrite,
            BLOCKED => Answer::Blocked(Blocked {
                timeout_ms: reader.u64()?,
                on_timeout: reader.bytes()?,
                keys: reader.list()?,
                words: Some(reader.list()?).filter(|words| !words.is_empty()),
            }),
            TOO_LARGE => Answer::TooLarge,
            MOVED => Answer::Moved(reader.bytes()?),
            REPORT => Answer::Report(reader.bytes()?),
            _ => return None,
        })
    }
}

impl<'a> Iterator for Answers<'a> {
    type Item = Answer<'a>;

    #[inline]
    fn next(&mut self) -> Option<Answer<'a>> {
        if let (&REPLY, rest) = self.0.0.split_first()? {
            let mut reader = Reader(rest);
            let reply = reader.bytes()?;
            self.0 = reader;
            return Some(Answer::Reply(reply));
        }
        let answer = self.decode();
        if answer.is_none() {
            self.0 = Reader(&[]);
        }
        answer
    }
}

/// Encodes the answers to a run whose first item gets an error reply.
pub fn refusal(text: &str) -> Vec<u8> {
    let mut answers = Vec::new();
    put_reply(&mut answers, |out| out.extend([b"-", text.as_bytes(), b"\r\n"].concat()));
    answers
}

/// Appends an [`Answer::Reply`] with the bytes that `write` appends.
pub(crate) fn put_reply(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    out.push(REPLY);
    put_counted(out, |out| {
        let start = out.len();
        write(out);
        out.len() - start
    });
}

pub(crate) fn put_watched(out: &mut Vec<u8>, versions: &[Version]) {
    out.push(WATCHED);
    out.extend_from_slice(&(versions.len() as u32).to_be_bytes());
    out.extend(versions.iter().flat_map(|version| version.0.to_be_bytes()));
}

pub(crate) fn put_page(out: &mut Vec<u8>, names: &[Vec<u8>], next: Option<&[u8]>) {
    out.push(PAGE);
    put_list(out, names);
    put_optional(out, next);
}

/// `words` is empty if the same command is to be tried again.
pub(crate) fn put_blocked(
    out: &mut Vec<u8>,
    timeout_ms: u64,
    on_timeout: &[u8],
    keys: &[Vec<u8>],
    words: &[Vec<u8>],
) {
    out.push(BLOCKED);
    out.extend_from_slice(&timeout_ms.to_be_bytes());
    put_bytes(out, on_timeout);
    put_list(out, keys);
    put_list(out, words);
}

pub(crate) fn put_needs_write(out: &mut Vec<u8>) {
    out.push(NEEDS_WRITE);
}

pub(crate) fn put_too_large(out: &mut Vec<u8>) {
    out.push(TOO_LARGE);
}

pub(crate) fn put_moved(out: &mut Vec<u8>, map: &[u8]) {
    out.push(MOVED);
    put_bytes(out, map);
}

pub(crate) fn put_report(out: &mut Vec<u8>, report: &[u8]) {
    out.push(REPORT);
    put_bytes(out, report);
}
