//! A row of the table of commands.

use crate::args::{is, parse_integer, shown};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::fact::Fact;
use crate::key_use::{Place, READS, UPDATES, VARIES};
use crate::reply::Reply;
use std::ops::Range;

/// Executes a command. The first word is its name, and the number of words fits its arity.
pub(crate) type Handler = fn(&mut Context, &[&[u8]]) -> Result;

/// Finds keys whose places depend on the words. It must accept any words that fit the arity.
pub(crate) type KeyFinder = fn(&[&[u8]]) -> Vec<usize>;

/// Says something about a command with these words.
type Test = fn(&[&[u8]]) -> bool;

/// Chooses the flags of the first key of a command with these words.
type KeyFlags = fn(&[&[u8]]) -> &'static str;

const WRITE: u8 = 1;
const READ_ONLY: u8 = 2;
const DENY_OOM: u8 = 4;
const BLOCKING: u8 = 8;
const ALSO_READS: u8 = 16;

/// A command or a subcommand.
#[derive(Clone, Copy, Debug)]
pub struct Spec {
    group: &'static str,
    name: &'static str,
    arity: i32,
    flags: &'static str,
    bits: u8,
    /// One bit for each [`Fact`].
    facts: u64,
    pub(crate) handler: Handler,
    key_range: (i32, i32, i32),
    key_finder: Option<KeyFinder>,
    /// The flags of the first key, and those of later keys.
    pub(crate) key_flags: [&'static str; 2],
    pub(crate) key_flags_by: Option<KeyFlags>,
    pub(crate) more_keys: &'static [(Place, &'static str)],
    reads_if: Option<Test>,
    since: &'static str,
    syntax: &'static str,
    summary: &'static str,
    differs: Option<&'static str>,
    subcommands: &'static [Spec],
}

/// How a row is written.
impl Spec {
    /// A command whose one key is its first argument. `name` is in lower case, and that of a
    /// subcommand is like `object|encoding`. `flags` are Redis's, with spaces between them.
    pub(crate) const fn new(
        group: &'static str,
        name: &'static str,
        arity: i32,
        flags: &'static str,
        handler: Handler,
    ) -> Spec {
        let bits = bit(flags, "write", WRITE)
            | bit(flags, "readonly", READ_ONLY)
            | bit(flags, "denyoom", DENY_OOM)
            | bit(flags, "blocking", BLOCKING);
        Spec {
            group,
            name,
            arity,
            flags,
            bits,
            facts: 0,
            handler,
            key_range: (1, 1, 1),
            key_finder: None,
            key_flags: [if bits & WRITE == 0 { READS } else { UPDATES }; 2],
            key_flags_by: None,
            more_keys: &[],
            reads_if: None,
            since: "",
            syntax: "",
            summary: "",
            differs: None,
            subcommands: &[],
        }
    }

    /// A command that only has subcommands.
    pub(crate) const fn container(
        group: &'static str,
        name: &'static str,
        subcommands: &'static [Spec],
    ) -> Spec {
        Spec { subcommands, ..Spec::new(group, name, -2, "", |_, _| Err(Error::SYNTAX)).no_keys() }
    }

    /// The first version of Redis with the command, its arguments, and a sentence about it.
    pub(crate) const fn doc(
        self,
        since: &'static str,
        syntax: &'static str,
        summary: &'static str,
    ) -> Spec {
        Spec { since, syntax, summary, ..self }
    }

    /// The places of the keys. A negative `last` counts from the end.
    pub(crate) const fn keys_at(self, first: i32, last: i32, step: i32) -> Spec {
        Spec { key_range: (first, last, step), ..self }
    }

    pub(crate) const fn no_keys(self) -> Spec {
        self.keys_at(0, 0, 0)
    }

    /// `finder` gives the places of all keys, including those of [`keys_at`](Self::keys_at).
    pub(crate) const fn movable_keys(self, finder: KeyFinder) -> Spec {
        Spec { key_finder: Some(finder), ..self }
    }

    /// The flags of all keys. The default is [`UPDATES`] for a write, and otherwise [`READS`].
    pub(crate) const fn key_flags(self, flags: &'static str) -> Spec {
        Spec { key_flags: [flags; 2], ..self }
    }

    /// The flags of the keys after the first. It follows [`key_flags`](Self::key_flags).
    pub(crate) const fn later_key_flags(self, flags: &'static str) -> Spec {
        Spec { key_flags: [self.key_flags[0], flags], ..self }
    }

    /// The flags of the key depend on the words.
    pub(crate) const fn key_flags_by(self, choose: KeyFlags) -> Spec {
        Spec { key_flags_by: Some(choose), ..self.key_flags(VARIES) }
    }

    /// The places and flags of the keys that are neither in the key range nor follow `numkeys`.
    pub(crate) const fn more_keys(self, more_keys: &'static [(Place, &'static str)]) -> Spec {
        Spec { more_keys, ..self }
    }

    /// Adds facts. A subcommand does not inherit those of its command.
    pub(crate) const fn with(self, facts: &[Fact]) -> Spec {
        let [fact, rest @ ..] = facts else { return self };
        Spec { facts: self.facts | 1 << *fact as u32, ..self }.with(rest)
    }

    /// The command writes, and also returns or copies stored data, so it needs both rights.
    pub(crate) const fn also_reads(self) -> Spec {
        Spec { bits: self.bits | ALSO_READS, ..self }
    }

    /// As [`also_reads`](Self::also_reads), for some words only.
    pub(crate) const fn also_reads_if(self, test: Test) -> Spec {
        Spec { reads_if: Some(test), ..self }
    }

    /// A sentence about how the command differs from Redis's.
    pub(crate) const fn differing(self, how: &'static str) -> Spec {
        Spec { differs: Some(how), ..self }
    }
}

impl Spec {
    /// The name in lower case. That of a subcommand is like `object|encoding`.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// The number of words with the name. `-n` means at least `n`.
    pub fn arity(&self) -> i32 {
        self.arity
    }

    /// The flags, as Redis's `COMMAND` lists them.
    pub fn flags(&self) -> impl Iterator<Item = &'static str> + use<> {
        let fixed = self.flags.split_whitespace().filter(|flag| *flag != "movablekeys");
        fixed.chain(self.key_finder.map(|_| "movablekeys"))
    }

    /// Whether the command is worth giving to [`read`](crate::read): it is no script, and neither
    /// writes nor publishes.
    #[inline]
    pub fn is_read_only(&self) -> bool {
        self.bits & WRITE == 0 && !matches!(self.group, "scripting" | "pubsub")
    }

    /// Whether the command's row states this fact.
    #[doc(hidden)]
    #[inline]
    pub fn has(&self, fact: Fact) -> bool {
        self.facts & 1 << fact as u32 != 0
    }

    /// Whether the command is `EVAL` or one of its variants, whose script is no stored function.
    #[doc(hidden)]
    #[inline]
    pub fn is_eval(&self) -> bool {
        self.has(Fact::Evaluates)
    }

    /// Whether an argument holds a whole key, and so may be longer than a value.
    #[doc(hidden)]
    pub fn takes_payload(&self) -> bool {
        self.has(Fact::TakesPayload)
    }

    /// Whether the command has the flag `write`.
    pub(crate) fn is_write(&self) -> bool {
        self.bits & WRITE != 0
    }

    /// Whether the command can answer [`Blocked`](crate::Blocked).
    pub fn may_block(&self) -> bool {
        self.bits & BLOCKING != 0
    }

    /// Whether a nearly full disk refuses the command.
    pub fn denies_oom(&self) -> bool {
        self.bits & DENY_OOM != 0
    }

    /// Whether the command with these words needs the right to read.
    #[inline]
    pub fn needs_read(&self, words: &[&[u8]]) -> bool {
        self.bits & (READ_ONLY | ALSO_READS) != 0 || self.reads_if.is_some_and(|test| test(words))
    }

    /// Whether the command needs the right to write. Publishing does.
    pub fn needs_write(&self) -> bool {
        self.bits & WRITE != 0 || self.group == "pubsub"
    }

    /// Whether the command changes whole databases. It then needs an administrator who may use
    /// every key.
    #[inline]
    pub fn needs_admin(&self) -> bool {
        self.bits & WRITE != 0 && self.group == "server"
    }

    /// Whether it changes the libraries of functions, of which each chain has a copy.
    #[doc(hidden)]
    pub fn changes_functions(&self) -> bool {
        self.bits & WRITE != 0 && self.group == "scripting"
    }

    /// The group in Redis's `COMMAND DOCS`, such as `sorted-set`.
    pub fn group(&self) -> &'static str {
        self.group
    }

    /// The first version of Redis with the command. It is empty for a command of Chainring's own.
    pub fn since(&self) -> &'static str {
        self.since
    }

    /// The arguments in one line, such as `key value [NX|XX]`.
    pub fn syntax(&self) -> &'static str {
        self.syntax
    }

    /// What the command does, in one sentence.
    pub fn summary(&self) -> &'static str {
        self.summary
    }

    /// How the command differs from Redis's, if it does.
    pub fn differs(&self) -> Option<&'static str> {
        self.differs
    }

    /// The first key, the last key and the step between keys, as Redis's `COMMAND` lists them.
    pub fn key_range(&self) -> (i32, i32, i32) {
        self.key_range
    }

    /// The subcommands.
    pub fn subcommands(&self) -> &'static [Spec] {
        self.subcommands
    }

    /// The subcommand that this word names, in any case.
    #[doc(hidden)]
    pub fn subcommand(&self, word: &[u8]) -> Option<&'static Spec> {
        self.subcommands.iter().find(|it| is(word, &it.name[self.name.len() + 1..]))
    }

    /// The subcommand that `words` name, or else this command. Ask that one for keys and rights.
    ///
    /// # Errors
    /// The text of the error reply to an unknown subcommand or a wrong number of words.
    pub fn resolve(&'static self, words: &[&[u8]]) -> std::result::Result<&'static Spec, String> {
        let mut spec = self;
        if let (Some(word), [_, ..]) = (words.get(1), self.subcommands) {
            spec = self.subcommand(word).ok_or_else(|| {
                let name = self.name.to_uppercase();
                format!("ERR unknown subcommand '{}'. Try {name} HELP.", shown(word))
            })?;
        }
        if spec.fits(words) {
            return Ok(spec);
        }
        Err(format!("ERR wrong number of arguments for '{}' command", spec.name))
    }

    fn fits(&self, words: &[&[u8]]) -> bool {
        let least = self.arity.unsigned_abs() as usize;
        words.len() == least || (self.arity < 0 && words.len() > least)
    }

    /// The places of the keys in `words`. There are none if the number of words is wrong.
    #[inline]
    pub fn keys(&self, words: &[&[u8]]) -> impl Iterator<Item = usize> + use<> {
        let (count, (first, last, step)) = (words.len(), self.key_range);
        let (fixed, found) = match self.key_finder {
            _ if !self.fits(words) => (0..0, Vec::new()),
            Some(finder) => (0..0, finder(words)),
            None if first == 0 => (0..0, Vec::new()),
            None => {
                let last = if last < 0 { count as i32 + last } else { last };
                (first as usize..(last + 1).max(0) as usize, Vec::new())
            }
        };
        fixed.step_by(step.max(1) as usize).chain(found).filter(move |place| *place < count)
    }
}

/// The places of the keys that follow their number, which is the word at `at`. There are none if
/// that number is wrong.
pub(crate) fn counted_keys(words: &[&[u8]], at: usize) -> Range<usize> {
    let count = words.get(at).and_then(|word| usize::try_from(parse_integer(word)?).ok());
    count.filter(|count| *count < words.len() - at).map_or(0..0, |count| at + 1..at + 1 + count)
}

/// The reply to the subcommand `HELP` of the command `name`, which is in upper case.
pub(crate) fn help(name: &str, subcommands: &[Spec]) -> Reply {
    let mut lines = vec![format!("{name} <subcommand> [<arg> ...]. Subcommands are:")];
    for spec in subcommands {
        let subcommand = spec.name()[name.len() + 1..].to_uppercase();
        lines.push(format!("{subcommand} {}", spec.syntax()).trim_end().into());
        lines.push(format!("    {}", spec.summary()));
    }
    Reply::Array(lines.into_iter().map(|line| Reply::Simple(line.into())).collect())
}

/// `bit` if `flags` contain `flag`, and otherwise 0.
const fn bit(flags: &str, flag: &str, bit: u8) -> u8 {
    let (flags, flag) = (flags.as_bytes(), flag.as_bytes());
    let mut start = 0;
    while start + flag.len() <= flags.len() {
        let mut same = 0;
        while same < flag.len() && flags[start + same] == flag[same] {
            same += 1;
        }
        if same == flag.len() {
            return bit;
        }
        start += 1;
    }
    0
}
