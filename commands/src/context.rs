//! What a command runs in. Other modules add methods for keys, collections and notifications.

use crate::answer::FRAME_BYTES;
use crate::buffer::Buffer;
use crate::changes::Notes;
use crate::error::{Error, Result, Wait};
use crate::glob::Pattern;
use crate::inputs::Inputs;
use crate::interrupts::Watched;
use crate::layout::Object;
use crate::level::Level;
use crate::limits::Limits;
use crate::message::{Message, MessageKind};
use crate::move_limits::MoveLimits;
use crate::move_state::{Ownership, Split};
use crate::reply::Reply;
use crate::rows::Rows;
use crate::run::Header;
use crate::stopwatch::Stopwatch;
use std::collections::BTreeSet;

/// On whose behalf keys are written.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Writer {
    /// A sweep, a flush, or a read that finds a due key.
    Node,
    Client,
    /// An import, with the object that lists the keys of clients, if there are any.
    Import(Option<Object>),
}

/// What ties an item to the keys that a move takes, or to those that it leaves.
#[derive(PartialEq)]
pub(crate) enum Used {
    Key(Vec<u8>),
    Database(u8),
    Functions,
    /// It is a script that names no key, and is sent to the chain of that side.
    NoKeys,
}

pub(crate) struct Context<'a> {
    pub buffer: Buffer<'a>,
    pub header: &'a Header<'a>,
    /// The executing node's inputs. Without them, each run has the time in its header.
    pub inputs: Option<&'a Inputs<'a>>,
    scripts: &'a [&'a [u8]],
    /// On a ring: the key of the one register that commands may use, if there is one.
    pub register: Option<Option<&'a [u8]>>,
    /// The selected database.
    pub db: u8,
    /// Whether the caller of the running command speaks RESP3.
    pub resp3: bool,
    pub may_block: bool,
    /// Whether a script has called the running command.
    pub in_script: bool,
    /// Whether the item is a transaction.
    pub in_transaction: bool,
    /// The keys of the chain, unless it has all keys that it may be asked for.
    pub ownership: Option<Box<Ownership>>,
    /// The limits of the steps of moves, and of their notes.
    pub move_limits: &'a MoveLimits,
    /// During a move: the first thing that the item has used of what stays, and of what moves.
    pub used: [Option<Used>; 2],
    /// During a move: the moving keys that the entry has used, with their databases.
    pub touched: BTreeSet<(u8, Vec<u8>)>,
    /// During a move: the items of the entry that it would split.
    pub splits: Vec<Split>,
    /// Whether the item has the lower limits of a [brief](Header::is_brief) read.
    pub is_brief: bool,
    /// The reply to `PUBLISH`.
    pub receivers: u32,
    random: u64,
    /// How many items of the run have been answered.
    pub answered: u64,
    /// The name at which the run's last `SCAN` goes on, and how many keys it has passed.
    pub scanned: Option<(Vec<u8>, usize)>,
    /// The keys that the item has deleted because they were due.
    pub expired: Vec<(u8, Vec<u8>)>,
    /// The flags of keyspace notifications, once they have been read.
    pub notifications: Option<u16>,
    /// Whether the row of an import has been looked for, and does not concern writes.
    pub has_no_import: bool,
    pub writer: Writer,
    /// Whether an imported command has used a client's key.
    pub has_conflict: bool,
    /// Runs from the entry's first script on.
    pub stopwatch: Option<Stopwatch>,
    /// Lets `SCRIPT KILL` reach a slow transaction between its scripts.
    pub watched: Option<Watched>,
    /// The error of the last command or script that was refused for lack of space.
    pub lacked_space: Option<String>,
    /// What the entry tells clients that cache keys.
    pub notes: Notes,
    /// The user's key patterns, once they have been compiled.
    patterns: Option<Vec<Pattern>>,
}

impl<'a> Context<'a> {
    pub fn new(
        rows: &'a dyn Rows,
        index: Option<u64>,
        header: &'a Header<'a>,
        scripts: &'a [&'a [u8]],
    ) -> Self {
        Context {
            random: index.unwrap_or(0).wrapping_mul(0xd134_2543_de82_ef95),
            buffer: Buffer::new(rows, index, header.level(), *header.item_limits()),
            header,
            inputs: None,
            scripts,
            register: None,
            db: 0,
            resp3: false,
            may_block: false,
            in_script: false,
            in_transaction: false,
            ownership: None,
            move_limits: &MoveLimits::NODE,
            used: [None, None],
            touched: BTreeSet::new(),
            splits: Vec::new(),
            is_brief: false,
            receivers: 0,
            answered: 0,
            scanned: None,
            expired: Vec::new(),
            notifications: None,
            has_no_import: false,
            writer: Writer::Node,
            has_conflict: false,
            stopwatch: None,
            watched: None,
            lacked_space: None,
            notes: Notes::default(),
            patterns: None,
        }
    }

    pub fn start_run(&mut self, header: &'a Header<'a>) {
        (self.header, self.resp3, self.patterns) = (header, header.resp3, None);
        (self.answered, self.scanned) = (0, None);
        if let Some(route) = header.route.filter(|_| self.ownership.is_none()) {
            let has_all = (route.chain, route.base.chains) == (0, 1);
            self.ownership = (!has_all).then(|| Ownership::first(route).into());
        }
        self.buffer.level = header.level();
        self.buffer.interrupts = self.inputs.map(|inputs| inputs.interrupts);
        self.random = self.random.wrapping_add(header.seed.wrapping_mul(0xda94_2042_e4dd_58b5));
    }

    /// Gives the next item its budgets. `is_read` says whether its sender can run it elsewhere.
    pub fn start_item(&mut self, is_read: bool) {
        self.is_brief = is_read && self.header.is_brief;
        let limits = self.header.item_limits();
        let limits = if self.is_brief { limits.brief() } else { *limits };
        (self.buffer.limits, self.buffer.ceiling) = (limits.lowered(), limits.command_bytes);
        if self.register.is_some() {
            self.buffer.limits.value_bytes = limits.longest_value(true);
        }
        self.buffer.start_item();
        if self.register.is_some() && !self.is_brief {
            // Even `GETRANGE` reads a whole register, which may be older than a lowered limit.
            self.buffer.raise_held_limit(Limits::RING.command_bytes);
        }
    }

    /// The limits of the running item.
    pub fn limits(&self) -> Limits {
        self.buffer.limits
    }

    /// Lowers `limit`, the furthest end of an answer that begins at `start`, to what the memory
    /// allows. That depends on the values that the item has read so far.
    pub fn reply_limit(&self, start: usize, limit: usize) -> usize {
        let Limits { memory, command_bytes, .. } = self.buffer.limits;
        memory.map_or(limit, |_| limit.min(start + command_bytes + FRAME_BYTES))
    }

    /// The feature level of the node that sent the run. It decides the limits and the answers.
    pub fn run_level(&self) -> Level {
        self.buffer.level
    }

    /// The highest feature level that is known to be in use. It decides which rows may be written.
    /// Nodes learn of a level at different times, so rows of a higher one may exist.
    pub fn cluster_level(&self) -> Level {
        self.inputs.map_or(self.run_level(), |inputs| inputs.level.max(self.run_level()))
    }

    /// Refuses a command whose rows an earlier release would not know.
    pub fn require_auxiliary_rows(&self) -> Result<()> {
        let text = "TRYAGAIN this needs feature level 2: upgrade and start all nodes";
        if self.cluster_level().has_auxiliary_rows() { Ok(()) } else { Err(Error::fixed(text)) }
    }

    /// Refuses a string, element, field or member of this many bytes if it is too long.
    #[inline]
    pub fn check_value(&self, bytes: usize) -> Result<()> {
        let limit = self.buffer.limits.value_bytes;
        if bytes <= limit { Ok(()) } else { Err(self.value_error(bytes, limit)) }
    }

    #[cold]
    fn value_error(&self, bytes: usize, limit: usize) -> Error {
        if self.run_level().carries_limits() {
            Error::new(self.limits().value_error(bytes))
        } else {
            Error::too_long("value", bytes, limit)
        }
    }

    /// Pays for memory that a command is about to fill with something other than rows that it has
    /// read, such as the repeated members of `SRANDMEMBER`.
    pub fn hold(&mut self, bytes: usize) -> Result<()> {
        self.buffer.hold(bytes)
    }

    /// The time in ms since 1970, if the clocks can be trusted.
    pub fn clock(&self) -> Option<i64> {
        self.inputs.map_or(self.header.now, |it| it.clock.millis())
    }

    /// The time in ms since 1970, for a command that cannot do without it.
    pub fn now(&self) -> Result<i64> {
        self.clock().ok_or(Error::NoTime)
    }

    /// The microseconds that `TIME` adds to [`now`](Self::now). Queues make ids of them, so they
    /// grow from item to item.
    pub fn micros(&self) -> i64 {
        let stamped = (self.header.seed % 1000 + self.answered).min(999) as i64;
        self.inputs.map_or(stamped, |it| it.clock.show_micros())
    }

    /// The next number of a deterministic sequence (SplitMix64).
    pub fn random(&mut self) -> u64 {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.random ^ self.random >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ mixed >> 31
    }

    /// A random number below `bound`, or 0 if that is 0.
    pub fn random_below(&mut self, bound: u64) -> u64 {
        ((u128::from(self.random()) * u128::from(bound)) >> 64) as u64
    }

    /// Pays for work that reads no rows, before it is done. A unit is about 0.2 µs, or 512 bytes.
    pub fn spend(&mut self, work: usize) -> Result<()> {
        self.buffer.spend(work)
    }

    /// Ends a command that must run at the head, if it is being read.
    pub fn require_head(&self) -> Result<()> {
        self.buffer.index.map(drop).ok_or(Error::NeedsWrite)
    }

    /// The body of the script with this SHA-1, in hex digits of any case.
    pub fn script(&self, sha: &[u8]) -> Option<&'a [u8]> {
        let mut scripts = self.scripts.iter().filter_map(|script| script.split_at_checked(40));
        scripts.find(|(name, _)| name.eq_ignore_ascii_case(sha)).map(|(_, body)| body)
    }

    pub fn publish(&mut self, kind: MessageKind, channel: &[u8], payload: &[u8]) -> Result<()> {
        self.buffer.publish(Message { kind, channel, payload }.encode())
    }

    /// The result of a blocking command that found nothing. Where it may not block, as in a
    /// transaction or a script, that is `on_timeout`.
    pub fn block(&self, keys: &[&[u8]], timeout_ms: u64, on_timeout: Reply) -> Result {
        self.block_as(keys, timeout_ms, on_timeout, Vec::new())
    }

    /// As [`block`](Self::block), with the command that is to be tried next time.
    pub fn block_as(
        &self,
        keys: &[&[u8]],
        timeout_ms: u64,
        on_timeout: Reply,
        words: Vec<Vec<u8>>,
    ) -> Result {
        if !self.may_block {
            return Ok(on_timeout);
        }
        let keys = keys.iter().map(|key| key.to_vec()).collect();
        Err(Error::Blocked(Box::new(Wait { keys, timeout_ms, on_timeout, words })))
    }

    /// Whether `key` matches one of the user's key patterns.
    pub fn may_access(&mut self, key: &[u8]) -> bool {
        let Some(patterns) = &self.header.rights.patterns else { return true };
        let compile = || patterns.iter().filter_map(|it| Pattern::new(it).ok()).collect();
        self.patterns.get_or_insert_with(compile).iter().any(|pattern| pattern.matches(key))
    }

    /// The error for what would add data, if there is no space for that. It ends a transaction.
    pub fn refuse_growth(&mut self) -> Option<String> {
        self.lacked_space = self.header.out_of_space();
        self.lacked_space.clone()
    }
}
