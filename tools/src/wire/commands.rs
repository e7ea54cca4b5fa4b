//! The writes of `redis-benchmark`, and commands that applications often send.

use super::{Answer, Wire, value};
use clap::ValueEnum;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use serde::Serialize;
use std::io::Write;
use std::rc::Rc;

/// Takes a lock that is free, and releases one that is not.
const LOCK: &str = "if redis.call('set', KEYS[1], ARGV[1], 'nx', 'px', 30000) then return 1 end \
                    return redis.call('del', KEYS[1])";

/// Reads one key.
const READ: &str = "return redis.call('get', KEYS[1])";

/// Takes one job through a queue: stores it as a hash, moves it between lists, logs two events, and
/// keeps the last 1,000 finished jobs.
const JOB: &str = "local id = redis.call('incr', 'jobs:id') local job = 'job:' .. id \
    redis.call('hset', job, 'name', 'mail', 'data', ARGV[1], 'options', '{}', 'added', id, \
      'delay', 0, 'priority', 0) \
    redis.call('lpush', 'jobs:waiting', job) \
    redis.call('xadd', 'jobs:events', 'maxlen', '~', 10000, '*', 'added', id) \
    redis.call('rpoplpush', 'jobs:waiting', 'jobs:active') \
    redis.call('hgetall', job) \
    redis.call('hset', job, 'started', id, 'attempts', 1, 'finished', id, 'result', 'null') \
    redis.call('lrem', 'jobs:active', -1, job) \
    redis.call('zadd', 'jobs:done', id, job) \
    redis.call('xadd', 'jobs:events', 'maxlen', '~', 10000, '*', 'finished', id) \
    for _, old in ipairs(redis.call('zrevrange', 'jobs:done', 1000, -1)) do \
      redis.call('del', old) \
    end \
    return redis.call('zremrangebyrank', 'jobs:done', 0, -1001)";

/// How many keys an `MSET` writes.
const MSET_KEYS: u64 = 10;

/// A command. Those on a collection all use one key, and writes draw its elements.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs, reason = "each is the command of that name")]
pub enum Command {
    Set,
    Incr,
    Lpush,
    Rpush,
    Lpop,
    Rpop,
    Sadd,
    Hset,
    Spop,
    Zadd,
    Zpopmin,
    /// Of ten keys.
    Mset,
    /// A script that takes a lock or releases it.
    Lock,
    Setex,
    Publish,
    /// A script that takes a job through a queue: a hash, two lists, a sorted set and a stream.
    Job,
    Get,
    /// Of 20 fields.
    Hgetall,
    /// Of 100 elements.
    Lrange,
    /// Of 100 members among 1,000.
    Zrange,
    /// Of the 700th member among 1,000.
    Zrank,
    /// A script that reads one key.
    Eval,
}

impl Command {
    /// For a pop: the command that adds what it takes.
    pub fn filled_by(self) -> Option<Command> {
        match self {
            Command::Lpop | Command::Rpop => Some(Command::Rpush),
            Command::Spop => Some(Command::Sadd),
            Command::Zpopmin => Some(Command::Zadd),
            _ => None,
        }
    }

    /// Returns whether it only reads.
    pub fn is_read(self) -> bool {
        use Command::{Eval, Get, Hgetall, Lrange, Zrange, Zrank};
        matches!(self, Get | Hgetall | Lrange | Zrange | Zrank | Eval)
    }

    fn script(self) -> Option<&'static str> {
        match self {
            Command::Lock => Some(LOCK),
            Command::Job => Some(JOB),
            Command::Eval => Some(READ),
            _ => None,
        }
    }

    /// What it is called in tables.
    pub fn name(self) -> String {
        format!("{self:?}").to_uppercase()
    }
}

/// A connection that sends one command again and again.
#[derive(Clone, Debug)]
pub struct Commands {
    command: Command,
    keys: u64,
    value: Vec<u8>,
    /// The SHA-1 of the command's script, in hex digits.
    sha: Rc<str>,
    /// Whether the connection first writes the collection that its command reads.
    fills: bool,
    /// After a batch, so many replicas are waited for.
    wait: Option<u32>,
    /// How many answers are to come to what was said before the first batch.
    unheard: usize,
    /// How many commands the batch has, and how many of them are answered.
    asked: usize,
    answered: usize,
}

impl Commands {
    /// A connection for so many keys or elements, with values of this size.
    pub fn new(command: Command, keys: u64, size: usize, wait: Option<u32>) -> Self {
        let sha =
            digest(&SHA1_FOR_LEGACY_USE_ONLY, command.script().unwrap_or_default().as_bytes());
        let sha = sha.as_ref().iter().map(|byte| format!("{byte:02x}")).collect::<String>().into();
        Commands {
            command,
            keys,
            value: value(size),
            sha,
            fills: false,
            wait: wait.filter(|_| !command.is_read()),
            unheard: 0,
            asked: 0,
            answered: 0,
        }
    }

    /// Makes the connection first write the collection that its command reads.
    pub fn filling(self) -> Self {
        Commands { fills: true, ..self }
    }

    fn fill(&mut self, out: &mut Vec<u8>) {
        let (key, elements): (&[u8], _) = match self.command {
            Command::Hgetall => (b"readhash", 20),
            Command::Lrange => (b"readlist", 100),
            Command::Zrange | Command::Zrank => (b"readzset", 1000),
            _ => return,
        };
        put(out, &[b"DEL", key]);
        for number in 1..=elements {
            let element = &name("element", number);
            match self.command {
                Command::Hgetall => put(out, &[b"HSET", key, element, &self.value]),
                Command::Lrange => put(out, &[b"RPUSH", key, &self.value]),
                _ => put(out, &[b"ZADD", key, number.to_string().as_bytes(), element]),
            }
        }
        self.unheard += 1 + elements as usize;
    }
}

fn name(kind: &str, number: u64) -> Vec<u8> {
    format!("{kind}:{number:012}").into_bytes()
}

fn put(out: &mut Vec<u8>, words: &[&[u8]]) {
    // A vector takes all that is written to it.
    let _ = write!(out, "*{}\r\n", words.len());
    for word in words {
        let _ = write!(out, "${}\r\n", word.len());
        out.extend_from_slice(word);
        out.extend_from_slice(b"\r\n");
    }
}

impl Wire for Commands {
    fn greet(&mut self, out: &mut Vec<u8>) {
        if self.fills {
            self.fill(out);
        }
        if let Some(script) = self.command.script() {
            put(out, &[b"SCRIPT", b"LOAD", script.as_bytes()]);
            self.unheard += 1;
        }
    }

    fn begin(&mut self) {
        (self.asked, self.answered) = (0, 0);
    }

    fn ask(&mut self, out: &mut Vec<u8>, key: u64, _is_write: bool) {
        self.asked += 1;
        self.value.iter_mut().take(8).for_each(|letter| *letter = fastrand::lowercase() as u8);
        let (element, value) = (|| name("element", key), &self.value[..]);
        match self.command {
            Command::Set => put(out, &[b"SET", &name("key", key), value]),
            Command::Incr => put(out, &[b"INCR", &name("counter", key)]),
            Command::Lpush => put(out, &[b"LPUSH", b"mylist", value]),
            Command::Rpush => put(out, &[b"RPUSH", b"mylist", value]),
            Command::Lpop => put(out, &[b"LPOP", b"mylist"]),
            Command::Rpop => put(out, &[b"RPOP", b"mylist"]),
            Command::Sadd => put(out, &[b"SADD", b"myset", &element()]),
            Command::Hset => put(out, &[b"HSET", b"myhash", &element(), value]),
            Command::Spop => put(out, &[b"SPOP", b"myset"]),
            Command::Zadd => {
                let score = fastrand::u64(..self.keys).to_string();
                put(out, &[b"ZADD", b"myzset", score.as_bytes(), &element()]);
            }
            Command::Zpopmin => put(out, &[b"ZPOPMIN", b"myzset"]),
            Command::Mset => {
                let keys =
                    [(); MSET_KEYS as usize].map(|()| name("key", fastrand::u64(..self.keys)));
                let pairs = keys.iter().flat_map(|key| [key, value]);
                put(out, &[&b"MSET"[..]].into_iter().chain(pairs).collect::<Vec<_>>());
            }
            Command::Lock => {
                put(out, &[b"EVALSHA", self.sha.as_bytes(), b"1", &name("lock", key), value]);
            }
            Command::Setex => put(out, &[b"SETEX", &name("session", key), b"3600", value]),
            Command::Publish => put(out, &[b"PUBLISH", b"mychannel", value]),
            Command::Job => put(out, &[b"EVALSHA", self.sha.as_bytes(), b"0", value]),
            Command::Get => put(out, &[b"GET", &name("key", key)]),
            Command::Hgetall => put(out, &[b"HGETALL", b"readhash"]),
            Command::Lrange => put(out, &[b"LRANGE", b"readlist", b"0", b"99"]),
            Command::Zrange => put(out, &[b"ZRANGE", b"readzset", b"0", b"99"]),
            Command::Zrank => put(out, &[b"ZRANK", b"readzset", &name("element", 700)]),
            Command::Eval => put(out, &[b"EVALSHA", self.sha.as_bytes(), b"1", &name("key", key)]),
        }
    }

    fn end(&mut self, out: &mut Vec<u8>) {
        if let Some(replicas) = self.wait {
            put(out, &[b"WAIT", replicas.to_string().as_bytes(), b"0"]);
        }
    }

    fn take(&mut self, input: &[u8], _: &mut Vec<u8>) -> Result<Option<(usize, Answer)>, String> {
        let Some(length) = reply_length(input)? else { return Ok(None) };
        let answer = if self.unheard > 0 {
            self.unheard -= 1;
            Answer::None
        } else if self.answered < self.asked {
            self.answered += 1;
            if self.wait.is_some() { Answer::None } else { Answer::To(self.answered - 1) }
        } else if number(&input[..length - 2]) >= self.wait.map(i64::from) {
            Answer::ToWrites
        } else {
            return Err("WAIT counts too few replicas".to_string());
        };
        Ok(Some((length, answer)))
    }
}

/// How long the first reply is, if it is whole. An error reply is an error, and so is an empty one:
/// a pop that finds nothing writes nothing.
fn reply_length(input: &[u8]) -> Result<Option<usize>, String> {
    let Some(end) = input.windows(2).position(|pair| pair == b"\r\n") else { return Ok(None) };
    let (line, mut length) = (&input[..end], end + 2);
    match (line.first(), number(line)) {
        (Some(b'+' | b':'), _) => {}
        (Some(b'$'), Some(bytes @ 0..)) => length += bytes as usize + 2,
        (Some(b'*'), Some(elements @ 1..)) => {
            for _ in 0..elements {
                let Some(element) = reply_length(&input[length..])? else { return Ok(None) };
                length += element;
            }
        }
        (Some(b'$' | b'*'), _) => return Err("a collection ran empty".to_string()),
        _ => return Err(String::from_utf8_lossy(line).into_owned()),
    }
    Ok((length <= input.len()).then_some(length))
}

/// The number behind the first byte of a line.
fn number(line: &[u8]) -> Option<i64> {
    std::str::from_utf8(line.get(1..)?).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_counts_when_it_is_whole_and_has_taken_something() {
        let popped = b"*2\r\n$2\r\n\r\n\r\n$1\r\n7\r\n";
        assert_eq!(reply_length(popped), Ok(Some(popped.len())));
        assert!((0..popped.len()).all(|end| reply_length(&popped[..end]) == Ok(None)));
        for empty in [&b"$-1\r\n"[..], b"*0\r\n"] {
            assert_eq!(reply_length(empty), Err("a collection ran empty".to_string()));
        }
        assert_eq!(reply_length(b"-ERR no\r\n"), Err("-ERR no".to_string()));
    }

    #[test]
    fn a_command_that_waits_is_answered_by_the_wait() {
        let (mut wire, out) = (Commands::new(Command::Incr, 9, 1, Some(2)), &mut Vec::new());
        wire.ask(out, 7, true);
        assert_eq!(wire.take(b":5\r\n", out), Ok(Some((4, Answer::None))));
        assert!(wire.take(b":1\r\n", out).is_err());
        assert_eq!(wire.take(b":2\r\n", out), Ok(Some((4, Answer::ToWrites))));
    }
}
