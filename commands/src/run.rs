//! The encoding of a run: a header, then items.
//!
//! The top bit of the header's first byte is clear at feature level 1. From level 2 on, the header
//! ends with the limits and a byte whose upper seven bits are the level minus 2. A run of a level
//! that this release does not support cannot be decoded. From level 3 on, a tag and the memory of
//! the smallest node may follow. Then, at any level, a tag and the [`Route`] may follow.

use crate::changes::Tag;
use crate::channel;
use crate::codec::{Reader, put_bytes, put_counted, put_list, put_optional};
use crate::glob::Pattern;
use crate::level::Level;
use crate::limits::{DATABASES, Limits, Memory};
use crate::move_state::Route;
use crate::move_state::step::Step;
use crate::placement::Placement;
use crate::shard_map::{Base, Hashing};
use std::ops::Range;
use std::time::Duration;

const COMMAND: u8 = 0;
const WATCH: u8 = 1;
const EXEC: u8 = 2;
const LITERAL: u8 = 3;
const SWEEP: u8 = 4;
const FLUSH: u8 = 5;
const LIST: u8 = 6;
const NOTIFICATIONS: u8 = 7;
const KEYSPACE: u8 = 8;
const SIGNAL: u8 = 9;
const SCRIPT: u8 = 10;
const INDEX: u8 = 11;
const STEP: u8 = 12;
const SHARED: u8 = 13;
const TAG: u8 = 20;
const MEMORY: u8 = 30;
const ROUTE: u8 = 31;

/// Stands for the database in a flush of all of them.
const ALL_DATABASES: u8 = 255;

/// What the commands of a run cannot learn from the rows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Header<'a> {
    /// Milliseconds since 1970, or `None` if the clocks cannot be trusted. Then nothing expires,
    /// and a relative deadline gets `TRYAGAIN`.
    pub now: Option<i64>,
    /// Whether replies are in RESP3.
    pub resp3: bool,
    /// Whether [`read`](crate::read) treats a due key as absent instead of asking for a write.
    pub hides_due: bool,
    /// Why commands with the flag `denyoom` are refused: "OOM command not allowed while {full}".
    pub full: Option<&'a str>,
    /// Whether the node uses more memory than its `maxmemory`, which refuses the same commands.
    pub over_memory: bool,
    /// What scripts may do.
    pub rights: Rights<'a>,
    /// A number that differs from run to run. It seeds commands such as `SRANDMEMBER`. Its last
    /// three decimal digits are the microseconds of `TIME` in the first item. Each item adds one.
    pub seed: u64,
    /// In a cluster of several chains: how keys are placed, and which chain this is.
    pub home: Option<(Placement, u32)>,
    /// The limits of each item. One that exceeds them gets an error reply that names the limit.
    /// Release 0.1.8 can decode neither such a run nor the rows that it writes.
    pub limits: Option<Limits>,
    /// With `limits`: whether a read that is long or large gets `TooLarge` well below them, so that
    /// its sender can run it where it delays nobody. So does a chain's write with a large reply,
    /// and from level 3 on a ring's write that makes a value much longer.
    pub is_brief: bool,
    /// Set once a cluster has added a chain or moved keys, or if it places keys by slot. Release
    /// 0.1.9 cannot decode such a run.
    #[doc(hidden)]
    pub route: Option<Route>,
    /// The feature level if it is above 2. Levels 1 and 2 differ in whether there are `limits`.
    pub(crate) later_level: Option<Level>,
}

impl Header<'_> {
    /// Creates the header of a run at `level`. It has `limits` if that level carries any.
    #[doc(hidden)]
    #[inline]
    pub fn at(level: Level, limits: Limits) -> Self {
        Header {
            limits: level.carries_limits().then_some(limits),
            later_level: (level > Level::TWO).then_some(level),
            ..Header::default()
        }
    }

    /// Returns the feature level of the node that sent the run.
    #[doc(hidden)]
    #[inline]
    pub fn level(&self) -> Level {
        if self.limits.is_some() { self.later_level.unwrap_or(Level::TWO) } else { Level::ONE }
    }

    /// Returns the limits of each item, at any level.
    pub(crate) fn item_limits(&self) -> &Limits {
        self.limits.as_ref().unwrap_or(&Limits::FIXED)
    }

    /// The text of the error reply to commands with the flag `denyoom`, if they are refused.
    pub(crate) fn out_of_space(&self) -> Option<String> {
        let disk = self.full.map(|why| format!("OOM command not allowed while {why}"));
        disk.or_else(|| self.over_memory.then(|| OVER_MEMORY.into()))
    }
}

/// The text of the error reply where [`Header::over_memory`] refuses a command.
pub const OVER_MEMORY: &str = "OOM command not allowed when used memory > 'maxmemory'.";

/// A user's rights. The default allows everything.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Rights<'a> {
    /// The user's name, for error messages.
    pub user: &'a str,
    /// Whether the user may read.
    pub may_read: bool,
    /// Whether the user may write.
    pub may_write: bool,
    /// Whether the user is an administrator, which commands on whole databases need too.
    pub is_admin: bool,
    /// Glob patterns of which each key must match one, or `None` for all keys.
    pub patterns: Option<Vec<&'a [u8]>>,
    /// The same for channels. Release 0.1.8 cannot decode a run that has any, and so refuses it.
    pub channels: Option<Vec<&'a [u8]>>,
}

impl Rights<'_> {
    /// Whether the patterns allow a message.
    pub(crate) fn may_publish(&self, channel: &[u8], payload: &[u8]) -> bool {
        let [keys, channels] = [&self.patterns, &self.channels].map(|texts| {
            Some(Vec::from_iter(texts.as_ref()?.iter().filter_map(|it| Pattern::new(it).ok())))
        });
        channel::allows(keys.as_deref(), channels.as_deref(), channel, Some(payload))
    }
}

impl Default for Rights<'_> {
    fn default() -> Self {
        Rights {
            user: "default",
            may_read: true,
            may_write: true,
            is_admin: true,
            patterns: None,
            channels: None,
        }
    }
}

/// The state of a watched key. It differs after any change of the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Version(pub(crate) u64);

/// Writes a run. Each item gets one [`Answer`](crate::Answer).
#[derive(Clone, Debug)]
pub struct RunWriter(Vec<u8>);

impl RunWriter {
    /// Starts a run without items.
    pub fn new(header: &Header) -> Self {
        let mut out = Vec::with_capacity(256);
        let Header {
            now,
            resp3,
            hides_due,
            full,
            over_memory,
            rights,
            seed,
            home,
            limits,
            is_brief,
            route,
            later_level: _,
        } = header;
        let Rights { may_read, may_write, is_admin, .. } = *rights;
        let flags = [
            now.is_some(),
            *resp3,
            *hides_due,
            may_read,
            may_write,
            is_admin,
            *over_memory,
            header.level().carries_limits(),
        ];
        out.push(flags.iter().rev().fold(0, |bits, flag| bits << 1 | u8::from(*flag)));
        out.extend_from_slice(&now.unwrap_or(0).to_be_bytes());
        out.extend_from_slice(&seed.to_be_bytes());
        put_optional(&mut out, full.map(str::as_bytes));
        put_bytes(&mut out, rights.user.as_bytes());
        out.push(u8::from(rights.patterns.is_some()) | u8::from(rights.channels.is_some()) << 1);
        for patterns in rights.patterns.iter().chain(&rights.channels) {
            put_list(&mut out, patterns);
        }
        out.push(home.is_some().into());
        if let Some((placement, chain)) = home {
            out.extend([placement.chains, *chain].iter().flat_map(|number| number.to_be_bytes()));
            out.push(placement.hash_tags.into());
        }
        if let Some(limits) = *limits {
            let Limits {
                value_bytes,
                command_bytes,
                work,
                script_time,
                script_bytes,
                time,
                memory,
            } = limits;
            let millis = |time: Duration| time.as_millis().try_into().unwrap_or(usize::MAX);
            let figures =
                [value_bytes, command_bytes, work, millis(script_time), script_bytes, millis(time)];
            let figures = figures.map(|it| u32::try_from(it).unwrap_or(u32::MAX).to_be_bytes());
            out.extend_from_slice(figures.as_flattened());
            let above_two = (header.level().number() - Level::TWO.number()) as u8;
            out.push(above_two << 1 | u8::from(*is_brief));
            if let Some(Memory(mib)) = memory.filter(|_| header.level().carries_memory()) {
                out.push(MEMORY);
                out.extend_from_slice(&mib.to_be_bytes());
            }
        }
        if let Some(Route { number, chain, base }) = route {
            out.extend([ROUTE, base.hashing as u8]);
            out.extend([*number, *chain, base.chains].map(u32::to_be_bytes).as_flattened());
        }
        RunWriter(out)
    }

    /// Starts items that are [appended](Self::append) to a run later.
    #[inline]
    pub fn without_header() -> Self {
        RunWriter(Vec::with_capacity(192))
    }

    /// Makes room for a command with so many words and bytes, which then are copied only once.
    #[doc(hidden)]
    #[inline]
    pub fn reserve(&mut self, words: usize, bytes: usize) {
        self.0.reserve(11 + 4 * words + bytes);
    }

    /// Adds the items that a writer [without a header](Self::without_header) has written.
    #[inline]
    pub fn append(&mut self, items: &[u8]) {
        self.0.extend_from_slice(items);
    }

    /// Adds a command, whose name is the first word. Without `may_block`, a blocking command that
    /// finds nothing replies as if its time were up. `receivers` is the reply to `PUBLISH`.
    pub fn command(
        &mut self,
        db: u8,
        words: impl IntoIterator<Item = impl AsRef<[u8]>>,
        may_block: bool,
        receivers: u32,
    ) {
        self.0.extend_from_slice(&[COMMAND, db, may_block.into()]);
        self.0.extend_from_slice(&receivers.to_be_bytes());
        put_list(&mut self.0, words);
    }

    /// Asks for the versions of keys. The answer is `Watched`, or an error reply.
    pub fn watch(&mut self, db: u8, keys: impl IntoIterator<Item = impl AsRef<[u8]>>) {
        self.0.extend_from_slice(&[WATCH, db]);
        put_list(&mut self.0, keys);
    }

    /// Adds a transaction. The next `steps` calls of [`command`](Self::command) and
    /// [`literal`](Self::literal) are its steps, and get no answers of their own. The steps start
    /// in `db` and follow `SELECT`; their own `db` and `may_block` are ignored.
    pub fn exec(
        &mut self,
        db: u8,
        watched: impl IntoIterator<Item = (u8, impl AsRef<[u8]>, Version)>,
        steps: usize,
    ) {
        self.0.extend_from_slice(&[EXEC, db]);
        put_counted(&mut self.0, |out| {
            let mut count = 0;
            for (db, key, version) in watched {
                out.push(db);
                put_bytes(out, key.as_ref());
                out.extend_from_slice(&version.0.to_be_bytes());
                count += 1;
            }
            count
        });
        self.0.extend_from_slice(&(steps as u32).to_be_bytes());
    }

    /// Adds an item or a step whose encoded reply is already known.
    pub fn literal(&mut self, reply: &[u8]) {
        self.0.push(LITERAL);
        put_bytes(&mut self.0, reply);
    }

    /// Deletes a bounded slice of due keys and of the elements of deleted collections. The reply is
    /// the integer 1 if more is left, and otherwise 0.
    pub fn sweep(&mut self) {
        self.0.push(SWEEP);
    }

    /// Deletes a bounded slice of the keys of one database, or of all. The answer is a `Page`
    /// without names, whose position is the next `after`.
    pub fn flush(&mut self, db: Option<u8>, after: Option<&[u8]>) {
        self.0.extend_from_slice(&[FLUSH, db.unwrap_or(ALL_DATABASES)]);
        put_optional(&mut self.0, after);
    }

    /// Asks for a `Page` of the names among the next `count` keys, or fewer if they are large. Due
    /// keys are left out, and so are those whose type is not `kind`, a name that `TYPE` replies.
    pub fn list(&mut self, db: u8, after: Option<&[u8]>, count: u32, kind: Option<&[u8]>) {
        self.0.extend_from_slice(&[LIST, db]);
        put_optional(&mut self.0, after);
        self.0.extend_from_slice(&count.to_be_bytes());
        put_optional(&mut self.0, kind);
    }

    /// Sets `notify-keyspace-events`, with the reply of `CONFIG SET`. With `None`, the reply is the
    /// setting as a bulk string.
    pub fn notifications(&mut self, flags: Option<&[u8]>) {
        self.0.push(NOTIFICATIONS);
        put_optional(&mut self.0, flags);
    }

    /// Asks for the lines of `INFO keyspace`, without a heading, as a bulk string.
    pub fn keyspace(&mut self) {
        self.0.push(KEYSPACE);
    }

    /// Puts bytes among the entry's messages that are meant for the nodes and not for subscribers.
    /// [`decode_signal`](crate::decode_signal) finds them. The reply is `OK`.
    pub fn signal(&mut self, content: &[u8]) {
        self.0.push(SIGNAL);
        put_bytes(&mut self.0, content);
    }

    /// Adds a script that the items of a [`read`](crate::read) with [limits](Header::limits) may
    /// call: 40 hex digits of its SHA-1, and its body. It is no item, and gets no answer.
    pub fn script(&mut self, script: &[u8]) {
        self.0.push(SCRIPT);
        put_bytes(&mut self.0, script);
    }

    /// Asks for the index of the run's log entry, as an integer. Release 0.1.8 cannot decode this.
    #[doc(hidden)]
    pub fn index(&mut self) {
        self.0.push(INDEX);
    }

    /// Adds a step of a move of keys. Release 0.1.9 cannot decode this.
    #[doc(hidden)]
    pub fn step(&mut self, step: &Step) {
        self.0.push(STEP);
        step.encode(&mut self.0);
    }

    /// Adds an encoded request about the shared rows. Release 0.1.10 cannot decode this.
    pub(crate) fn shared(&mut self, request: &[u8]) {
        self.0.push(SHARED);
        put_bytes(&mut self.0, request);
    }

    /// Asks for notes on the next item. Release 0.1.8 cannot decode this.
    #[doc(hidden)]
    pub fn tag(&mut self, Tag { tracker, reply, no_loop }: Tag) {
        self.0.extend_from_slice(&[TAG, no_loop.into(), reply.is_some().into()]);
        self.0.extend([reply.unwrap_or(0), tracker].map(u64::to_be_bytes).as_flattened());
    }

    /// The run so far.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The finished run.
    pub fn into_bytes(self) -> Vec<u8> {
        self.0
    }
}

/// The commands of a run as a person would type them, separated by `; `. `None` if it is no run.
pub fn describe(run: &[u8]) -> Option<Vec<u8>> {
    let run = Run::decode(run)?;
    Some(run.describe(&run.items))
}

/// Returns the chain that a run's header names, if it names one.
pub fn chain_of(run: &[u8]) -> Option<u32> {
    let Header { route, home, .. } = header(&mut Reader(run))?;
    route.map(|route| route.chain).or(home.map(|(_, chain)| chain))
}

/// A decoded item. Ranges are places in [`Run::words`].
#[derive(Debug)]
pub(crate) enum Item<'a> {
    Command { db: u8, words: Range<usize>, may_block: bool, receivers: u32 },
    Literal(&'a [u8]),
    Watch { db: u8, keys: Vec<&'a [u8]> },
    Exec { db: u8, watched: Vec<(u8, &'a [u8], Version)>, steps: Vec<Item<'a>> },
    Sweep,
    Flush { db: Option<u8>, after: Option<&'a [u8]> },
    List { db: u8, after: Option<&'a [u8]>, count: u32, kind: Option<&'a [u8]> },
    Notifications(Option<&'a [u8]>),
    Keyspace,
    Signal(&'a [u8]),
    Index,
    Step(Box<Step>),
    Shared(&'a [u8]),
}

impl Item<'_> {
    /// Whether its sender has chosen the chain by a map of the keys.
    pub fn is_routed(&self) -> bool {
        !matches!(self, Item::Literal(_) | Item::Sweep | Item::Signal(_) | Item::Index)
    }
}

/// A decoded run.
#[derive(Debug)]
pub(crate) struct Run<'a> {
    pub header: Header<'a>,
    pub items: Vec<Item<'a>>,
    /// The words of all commands.
    pub words: Vec<&'a [u8]>,
    pub scripts: Vec<&'a [u8]>,
    /// The tags, each with the place of its item.
    pub tags: Vec<(usize, Tag)>,
}

impl<'a> Run<'a> {
    pub fn decode(bytes: &'a [u8]) -> Option<Self> {
        let reader = &mut Reader(bytes);
        Run::decode_items(header(reader)?, reader)
    }

    pub fn decode_items(header: Header<'a>, reader: &mut Reader<'a>) -> Option<Self> {
        // A short command takes about 32 bytes.
        let count = (reader.0.len() / 32).min(16);
        let (items, words) = (Vec::with_capacity(count), Vec::with_capacity(3 * count));
        let (scripts, tags) = Default::default();
        let mut run = Run { header, items, words, scripts, tags };
        while let Some(tag) = reader.u8() {
            if tag == TAG {
                let (no_loop, reply) = (reader.bool()?, reader.bool()?.then_some(reader.u64()?));
                run.tags.push((run.items.len(), Tag { tracker: reader.u64()?, reply, no_loop }));
                continue;
            }
            if tag == SCRIPT {
                run.scripts.push(reader.bytes()?);
                continue;
            }
            let item = run.item(tag, reader)?;
            run.items.push(item);
        }
        Some(run)
    }

    fn describe(&self, items: &[Item]) -> Vec<u8> {
        let one = |item: &Item| match item {
            Item::Command { words, .. } => self.words[words.clone()].join(&b' '),
            Item::Watch { keys, .. } => [&b"WATCH "[..], &keys.join(&b' ')].concat(),
            Item::Exec { steps, .. } => {
                [&b"MULTI; "[..], &self.describe(steps), b"; EXEC"].concat()
            }
            Item::Literal(_) => b"(answered by the node)".to_vec(),
            Item::Sweep => b"(delete what has expired)".to_vec(),
            Item::Flush { .. } => b"FLUSHDB".to_vec(),
            Item::List { .. } => b"SCAN".to_vec(),
            Item::Notifications(_) => b"CONFIG notify-keyspace-events".to_vec(),
            Item::Keyspace => b"INFO keyspace".to_vec(),
            Item::Index => b"(before a large read)".to_vec(),
            Item::Step(_) => b"(step of a move of keys)".to_vec(),
            Item::Shared(_) => b"(step of a copy of functions)".to_vec(),
            Item::Signal(_) => b"(signal to the nodes)".to_vec(),
        };
        items.iter().map(one).collect::<Vec<_>>().join(&b"; "[..])
    }

    fn item(&mut self, tag: u8, reader: &mut Reader<'a>) -> Option<Item<'a>> {
        let db = |reader: &mut Reader| reader.u8().filter(|db| *db < DATABASES);
        Some(match tag {
            COMMAND => {
                let (db, may_block, receivers) = (db(reader)?, reader.bool()?, reader.u32()?);
                let start = self.words.len();
                let count = reader.u32().filter(|count| *count > 0)?;
                self.words.reserve(count.min(64) as usize);
                for _ in 0..count {
                    self.words.push(reader.bytes()?);
                }
                Item::Command { db, words: start..self.words.len(), may_block, receivers }
            }
            LITERAL => Item::Literal(reader.bytes()?),
            WATCH => Item::Watch { db: db(reader)?, keys: reader.list()? },
            EXEC => {
                let first = db(reader)?;
                let watched = (0..reader.u32()?)
                    .map(|_| Some((db(reader)?, reader.bytes()?, Version(reader.u64()?))))
                    .collect::<Option<_>>()?;
                let steps = (0..reader.u32()?).map(|_| {
                    let tag = reader.u8().filter(|tag| [COMMAND, LITERAL].contains(tag))?;
                    self.item(tag, reader)
                });
                Item::Exec { db: first, watched, steps: steps.collect::<Option<_>>()? }
            }
            SWEEP => Item::Sweep,
            FLUSH => {
                let db = reader.u8().filter(|db| *db < DATABASES || *db == ALL_DATABASES)?;
                Item::Flush { db: (db != ALL_DATABASES).then_some(db), after: reader.optional()? }
            }
            LIST => Item::List {
                db: db(reader)?,
                after: reader.optional()?,
                count: reader.u32()?,
                kind: reader.optional()?,
            },
            NOTIFICATIONS => Item::Notifications(reader.optional()?),
            KEYSPACE => Item::Keyspace,
            INDEX => Item::Index,
            STEP => Item::Step(Step::decode(reader)?.into()),
            SHARED => Item::Shared(reader.bytes()?),
            SIGNAL => Item::Signal(reader.bytes()?),
            _ => return None,
        })
    }
}

fn header<'a>(reader: &mut Reader<'a>) -> Option<Header<'a>> {
    let flags = reader.u8()?;
    let flag = |bit: u8| flags >> bit & 1 == 1;
    let (now, seed) = (reader.i64()?, reader.u64()?);
    let full = reader.optional()?.map(str::from_utf8).transpose().ok()?;
    let user = str::from_utf8(reader.bytes()?).ok()?;
    let lists = reader.u8().filter(|lists| *lists < 4)?;
    let patterns = if lists & 1 != 0 { Some(reader.list()?) } else { None };
    let channels = if lists & 2 != 0 { Some(reader.list()?) } else { None };
    let rights = Rights {
        user,
        may_read: flag(3),
        may_write: flag(4),
        is_admin: flag(5),
        patterns,
        channels,
    };
    let now = flag(0).then_some(now);
    let mut home = None;
    if reader.bool()? {
        let (chains, chain) = (reader.u32()?, reader.u32()?);
        home = Some((Placement { chains, hash_tags: reader.bool()? }, chain));
    }
    let (mut limits, last) =
        if flag(7) { (Some(limits(reader)?), reader.u8()?) } else { (None, 0) };
    let later_level = match u32::from(last >> 1) {
        0 => None,
        above_two => Some(Level::new(Level::TWO.number() + above_two)?),
    };
    if later_level.is_some_and(Level::carries_memory) && reader.0.first() == Some(&MEMORY) {
        reader.u8()?;
        limits.as_mut()?.memory = Some(Memory(reader.u32()?));
    }
    let route = if reader.0.first() == Some(&ROUTE) { Some(route(reader)?) } else { None };
    Some(Header {
        now,
        resp3: flag(1),
        hides_due: flag(2),
        full,
        over_memory: flag(6),
        rights,
        seed,
        home,
        limits,
        is_brief: last & 1 == 1,
        route,
        later_level,
    })
}

fn route(reader: &mut Reader) -> Option<Route> {
    let [_, hashing] = reader.array()?;
    let hashing = *[Hashing::Key, Hashing::Tag, Hashing::Slot].get(usize::from(hashing))?;
    let (number, chain) = (reader.u32()?, reader.u32()?);
    let base = Some(Base { chains: reader.u32()?, hashing }).filter(|base| base.is_valid())?;
    Some(Route { number, chain, base })
}

fn limits(reader: &mut Reader) -> Option<Limits> {
    Some(Limits {
        value_bytes: reader.u32()? as usize,
        command_bytes: reader.u32()? as usize,
        work: reader.u32()? as usize,
        script_time: Duration::from_millis(reader.u32()?.into()),
        script_bytes: reader.u32()? as usize,
        time: Duration::from_millis(reader.u32()?.into()),
        memory: None,
    })
}

#[cfg(test)]
mod tests;
