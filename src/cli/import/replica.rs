//! The replica's side of Redis's replication protocol, up to the start of the log.

use super::progress::Progress;
use crate::cli::common::source::Source;
use crate::cli::export::other::Server;
use bytesize::ByteSize;
use chainring_client::Stream;
use chainring_commands::import_state::plan::History;
use chainring_tools::log::{Log, pack};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};

/// The longest text of a place. A chain keeps it with a random word, in 256 bytes.
const PLACE_BYTES: usize = 230;

/// The addresses of a server's replicas, each with the second since 1970 at which it was last
/// attached.
pub type Replicas = BTreeMap<String, i64>;

/// A place in a server's log.
#[derive(Clone)]
pub struct Place {
    /// The replication ID, which names the log.
    pub id: String,
    pub log: Log,
    /// With these, a later run notices that the server has been replaced by one of them.
    pub replicas: Replicas,
}

impl Place {
    pub fn parse(text: &str) -> Option<Place> {
        let mut words = text.split(' ');
        let (id, offset) = (words.next()?.into(), words.next()?.parse().ok()?);
        let db = words.next().map_or(Some(0), |db| db.parse().ok())?;
        let replica = |word: &str| {
            let (address, time) = word.rsplit_once('@')?;
            Some((address.to_string(), time.parse().ok()?))
        };
        let log = Log { offset, db, is_in_transaction: false };
        Some(Place { id, log, replicas: words.filter_map(replica).collect() })
    }

    /// If not all replicas fit, it prefers those that have left.
    pub fn text(&self) -> String {
        let mut text = format!("{} {} {}", self.id, self.log.offset, self.log.db);
        let by_time: BTreeSet<_> = self.replicas.iter().map(|(name, time)| (time, name)).collect();
        for (time, address) in by_time {
            let word = format!(" {address}@{time}");
            if text.len() + word.len() <= PLACE_BYTES {
                text += &word;
            }
        }
        text
    }
}

/// A connection on which the server sends its log.
pub struct Replica {
    pub stream: BufReader<Stream>,
    /// Where that log begins.
    pub place: Place,
    /// The data at that place, unless the server resumes where it was asked to.
    pub snapshot: Option<File>,
}

pub enum Refusal {
    /// Another attempt may succeed.
    Passing(String),
    /// The same, after the source has had the work of a snapshot.
    Dropped(String),
    Lasting(String),
    /// The last check of the move has failed.
    Unconfirmed(String),
}

/// Returns the logs whose writes a server has.
pub fn history(server: &Server) -> History {
    let end = server.number("second_repl_offset").and_then(|next| next.checked_sub(1));
    let id = server.field("master_replid").unwrap_or_default();
    let offset = server.number("master_repl_offset").unwrap_or(u64::MAX);
    History { id, offset, previous: server.field("master_replid2").zip(end) }
}

/// Finds out whether `PSYNC` is allowed, with a call that is too wrong to start a snapshot. Before
/// Redis 7 only a call without arguments is, which does not show the user's rights.
pub fn probe(server: &mut Server) -> Result<(), String> {
    let arguments = server.is_version_7().then_some(("?", "none"));
    let said = redis::cmd("PSYNC").arg(arguments).exec(&mut server.connection).err();
    let is_refusal = |error: &redis::RedisError| {
        let why = error.detail().unwrap_or_default();
        !why.contains("not an integer") && !why.contains("number of arguments")
    };
    said.filter(is_refusal)
        .map_or(Ok(()), |it| Err(forbidden(&server.source.address, &it.to_string())))
}

/// Attaches to a server, and asks it to resume after `known`.
pub fn attach(source: &Source, known: Option<Place>) -> Result<Replica, Refusal> {
    let (address, mut connection) = (&source.address, source.connect().map_err(Refusal::Passing)?);
    // Valkey sends expiring fields only to a replica of version 9. Others refuse that option.
    for options in [&["capa", "eof", "capa", "psync2"][..], &["version", "9.0.0"]] {
        let _ = redis::cmd("REPLCONF").arg(options).exec(&mut connection);
    }
    let broken = |error: io::Error| match error.kind() {
        ErrorKind::Other => Refusal::Lasting(error.to_string()),
        _ => Refusal::Passing(format!("the connection to {address} broke: {error}")),
    };
    let mut stream = BufReader::with_capacity(256 << 10, connection.into_stream());
    let next = known.as_ref().map_or("-1".into(), |it| it.log.offset.saturating_add(1).to_string());
    send(stream.get_mut(), &["PSYNC", known.as_ref().map_or("?", |it| &it.id), &next])
        .map_err(broken)?;
    let reply = line(&mut stream).map_err(broken)?;
    let (code, rest) = reply.split_once(' ').unwrap_or((&reply, ""));
    match (code, known, Place::parse(rest)) {
        ("+CONTINUE", Some(Place { id, log, replicas }), _) => {
            let id = if rest.is_empty() { id } else { rest.into() };
            Ok(Replica { stream, place: Place { id, log, replicas }, snapshot: None })
        }
        ("+FULLRESYNC", _, Some(place)) => match download(&mut stream).map_err(broken) {
            Err(Refusal::Passing(why)) => Err(Refusal::Dropped(why)),
            file => Ok(Replica { snapshot: Some(file?), stream, place }),
        },
        ("-LOADING" | "-NOMASTERLINK" | "-BUSY", ..) => {
            Err(Refusal::Passing(format!("{address} is not ready: {rest:?}")))
        }
        _ => Err(Refusal::Lasting(forbidden(address, &reply))),
    }
}

pub fn forbidden(address: &str, reply: &str) -> String {
    format!(
        "{address} does not allow replication: {reply:?}. Its user needs +psync and +replconf, which \
         hosted servers often forbid. Otherwise stop its writers and make a plain copy: `import \
         --from` without --follow, or `export --from`"
    )
}

pub fn send(stream: &mut Stream, words: &[&str]) -> io::Result<()> {
    stream.write_all(&pack(words, &[]))?;
    stream.flush()
}

/// Reads the next line that is not empty. A server sends empty ones while it prepares a snapshot.
fn line(stream: &mut impl BufRead) -> io::Result<String> {
    loop {
        let mut line = Vec::new();
        stream.take(1024).read_until(b'\n', &mut line)?;
        match line.trim_ascii() {
            _ if !line.ends_with(b"\n") => return Err(ErrorKind::UnexpectedEof.into()),
            [] => {}
            text => return Ok(String::from_utf8_lossy(text).into()),
        }
    }
}

/// Copies the snapshot to a temporary file. The server gives its length, or a mark that ends it.
fn download(stream: &mut BufReader<Stream>) -> io::Result<File> {
    let header = line(stream)?;
    let (mark, length) = match (header.strip_prefix("$EOF:"), header.get(1..).map(str::parse)) {
        (Some(mark), _) => (mark.as_bytes(), u64::MAX),
        (None, Some(Ok(length))) => (&[][..], length),
        _ => return Err(io::Error::new(ErrorKind::InvalidData, format!("it said {header:?}"))),
    };
    let (mut file, mut progress) = (tempfile::tempfile().map_err(no_room)?, Progress::new());
    // The last bytes are kept back, since they may be the mark.
    let (mut from, mut kept) = (stream.take(length), Vec::new());
    while from.limit() > 0 && (mark.is_empty() || kept != mark) {
        let bytes @ [_, ..] = from.fill_buf()? else { return Err(ErrorKind::UnexpectedEof.into()) };
        kept.extend_from_slice(bytes);
        let (read, sure) = (bytes.len(), kept.len().saturating_sub(mark.len()));
        from.consume(read);
        file.write_all(&kept[..sure]).map_err(no_room)?;
        kept = kept.split_off(sure);
        progress.show(|| format!("{} of the snapshot received", ByteSize(length - from.limit())));
    }
    Ok(file)
}

pub fn no_room(error: io::Error) -> io::Error {
    io::Error::other(format!(
        "cannot keep the server's data in {}: {error}. Set TMPDIR to a directory with room for it",
        std::env::temp_dir().display()
    ))
}
