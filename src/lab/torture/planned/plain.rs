//! A client that owns a few collections, and so knows each answer that one plain store would give.
//!
//! It gives a key up after a write of unknown outcome. A `WATCH` may always fail, as it does at the
//! end of a move.

use super::record::Judge;
use super::site::Site;
use crate::lab::torture::workloads::session::{Session, number};
use crate::lab::torture::workloads::{Outcome, Sent};
use redis::{Cmd, Value};
use std::collections::VecDeque;
use std::time::Duration;

/// The lifetime of a key that is to expire during the run, and how far clocks may be off, in ms.
const SHORT: u64 = 1500;
const MARGIN: u64 = 250;

/// How long a node that starts may lack the agreed time, without which it expires nothing.
const STARTING: Duration = Duration::from_secs(5);

/// The lifetime of a key that is not to expire.
const LONG: u64 = 10_000_000;

/// How many elements one command adds at times: more than a small collection's layout holds.
const MANY: u64 = 150;

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    List,
    Hash,
    Set,
    SortedSet,
}

#[derive(Clone, Copy, PartialEq)]
enum Expiry {
    None,
    Late,
    /// By the command that was sent and answered at these times, in ms.
    Soon(u64, u64),
}

/// A collection of rising numbers.
struct Collection {
    key: String,
    kind: Kind,
    elements: VecDeque<u64>,
    expiry: Expiry,
}

struct Client<'a> {
    site: &'a Site<'a>,
    session: Session<'a>,
    /// The last number that an element or a key's name has got.
    last: u64,
}

/// The key may have been changed in an unknown way.
struct GivenUp;

/// Works on one collection of each kind until it is stopped, or writes may have been lost.
pub fn run<'a>(site: &'a Site<'a>, session: Session<'a>) {
    let mut client = Client { site, session, last: 0 };
    let mut all = [Kind::List, Kind::Hash, Kind::Set, Kind::SortedSet].map(|it| client.create(it));
    while client.session.goes_on() && !site.ledger.has_forgiven() {
        let collection = &mut all[client.session.dice.below(4) as usize];
        if client.step(collection).is_err() {
            *collection = client.create(collection.kind);
        }
    }
}

impl Client<'_> {
    fn create(&mut self, kind: Kind) -> Collection {
        self.last += 1;
        let key = format!("plain:{}:{}", self.session.dice.below(2), self.last);
        Collection { key, kind, elements: VecDeque::new(), expiry: Expiry::None }
    }

    fn step(&mut self, it: &mut Collection) -> Result<(), GivenUp> {
        if let Expiry::Soon(sent, answered) = it.expiry {
            return self.await_expiry(it, sent, answered);
        }
        match self.session.dice.below(40) {
            0 if it.elements.len() < MANY as usize => self.add(it, MANY).map(drop),
            0..12 => self.add(it, 1).map(drop),
            12..20 => self.remove_oldest(it),
            20..22 => self.expire(it, LONG),
            22 if !self.site.plan.shifts_clocks() => self.expire(it, SHORT),
            22..28 => self.read_lifetime(it),
            28..30 => self.watch(it),
            _ => self.read(it),
        }
    }

    /// Sends a command, and checks its reply. Returns how it went, unless it had no effect.
    fn expect(
        &mut self,
        command: &Cmd,
        is_right: impl Fn(&Value, &Sent) -> bool,
    ) -> Result<Option<Sent>, GivenUp> {
        match self.session.ask(command, |reply| Some(reply.clone())) {
            Some((sent, Some(reply))) => {
                let is_right = is_right(&reply, &sent);
                self.judge(command, (!is_right).then(|| format!("{reply:?}")));
                is_right.then_some(Some(sent)).ok_or(GivenUp)
            }
            Some((sent, None)) if sent.outcome == Outcome::Unknown => Err(GivenUp),
            _ => Ok(None),
        }
    }

    fn expect_number(&mut self, command: &Cmd, wanted: usize) -> Result<Option<Sent>, GivenUp> {
        self.expect(command, |reply, _| number(reply) == Some(wanted))
    }

    fn judge(&self, command: &Cmd, wrong_reply: Option<String>) {
        let packed = String::from_utf8_lossy(&command.get_packed_command()).into_owned();
        let words = Vec::from_iter(packed.lines().skip(2).step_by(2).take(2)).join(": ");
        let time = self.site.now().as_secs_f64();
        let finding =
            wrong_reply.map(|it| format!("a wrong reply to {words} gets {it:.300} at {time:.3} s"));
        if !self.site.ledger.has_forgiven() {
            self.site.record().check(Judge::Plain, finding);
        }
    }

    /// Adds elements. Returns whether that was done.
    fn add(&mut self, it: &mut Collection, count: u64) -> Result<bool, GivenUp> {
        let new = self.last + 1..=self.last + count;
        self.last += count;
        let mut command = redis::cmd(["RPUSH", "HSET", "SADD", "ZADD"][it.kind as usize]);
        command.arg(&it.key);
        let has_pairs = matches!(it.kind, Kind::Hash | Kind::SortedSet);
        new.clone().for_each(|element| _ = command.arg(element).arg(has_pairs.then_some(element)));
        let wanted = count as usize + if it.kind == Kind::List { it.elements.len() } else { 0 };
        let is_done = self.expect_number(&command, wanted)?.is_some();
        it.elements.extend(new.filter(|_| is_done));
        Ok(is_done)
    }

    fn remove_oldest(&mut self, it: &mut Collection) -> Result<(), GivenUp> {
        let Some(&oldest) = it.elements.front() else { return Ok(()) };
        let mut command = redis::cmd(["LPOP", "HDEL", "SREM", "ZREM"][it.kind as usize]);
        command.arg(&it.key).arg((it.kind != Kind::List).then_some(oldest));
        let wanted = if it.kind == Kind::List { oldest as usize } else { 1 };
        if self.expect_number(&command, wanted)?.is_some() {
            it.elements.pop_front();
        }
        if it.elements.is_empty() {
            it.expiry = Expiry::None;
        }
        Ok(())
    }

    fn read(&mut self, it: &Collection) -> Result<(), GivenUp> {
        let is_ordered = matches!(it.kind, Kind::List | Kind::SortedSet);
        let mut command = redis::cmd(["LRANGE", "HKEYS", "SMEMBERS", "ZRANGE"][it.kind as usize]);
        command.arg(&it.key).arg(is_ordered.then_some((0, -1)));
        let is_right = |reply: &Value, _: &Sent| {
            let elements = reply.as_sequence().map(|all| all.iter().map(number::<u64>));
            let Some(mut elements) = elements.map(Vec::from_iter) else { return false };
            if !is_ordered {
                elements.sort_unstable();
            }
            elements.into_iter().eq(it.elements.iter().copied().map(Some))
        };
        self.expect(&command, is_right).map(drop)
    }

    fn expire(&mut self, it: &mut Collection, lifetime: u64) -> Result<(), GivenUp> {
        let exists = !it.elements.is_empty();
        let command = redis::cmd("PEXPIRE").arg(&it.key).arg(lifetime).clone();
        if let Some(sent) = self.expect_number(&command, exists.into())?.filter(|_| exists) {
            let soon = Expiry::Soon(millis(sent.began), millis(sent.ended));
            it.expiry = if lifetime == LONG { Expiry::Late } else { soon };
        }
        Ok(())
    }

    fn read_lifetime(&mut self, it: &Collection) -> Result<(), GivenUp> {
        let wanted = match it.expiry {
            _ if it.elements.is_empty() => -2..=-2,
            Expiry::None => -1..=-1,
            _ => LONG as i64 / 2..=2 * LONG as i64,
        };
        let is_right =
            |reply: &Value, _: &Sent| number(reply).is_some_and(|it| wanted.contains(&it));
        self.expect(redis::cmd("PTTL").arg(&it.key), is_right).map(drop)
    }

    /// Checks that a key exists until its time, and no longer. After that it is used again.
    fn await_expiry(
        &mut self,
        it: &mut Collection,
        sent: u64,
        answered: u64,
    ) -> Result<(), GivenUp> {
        let site = self.site;
        let is_over = |asked: &Sent| {
            let began = Duration::from_nanos(asked.began);
            let record = site.record();
            let mut processes = record.nodes.values().flat_map(|node| &node.processes);
            millis(asked.began) > answered + SHORT + MARGIN
                && processes.all(|it| it.began + STARTING < began)
        };
        let is_right = |reply: &Value, asked: &Sent| match number::<u64>(reply) {
            Some(0) => millis(asked.ended) + MARGIN >= sent + SHORT,
            Some(1) => !is_over(asked),
            _ => false,
        };
        if self.expect(redis::cmd("EXISTS").arg(&it.key), is_right)?.is_some_and(|it| is_over(&it))
        {
            it.elements.clear();
            it.expiry = Expiry::None;
        }
        Ok(())
    }

    /// Checks that a transaction fails if its watched key has been changed.
    fn watch(&mut self, it: &mut Collection) -> Result<(), GivenUp> {
        let watch = redis::cmd("WATCH").arg(&it.key).clone();
        let connection = self.session.shared.connect(&mut self.session.dice);
        let Some((_, mut connection)) = connection else { return Ok(()) };
        if watch.exec(&mut connection).is_err() {
            return Ok(());
        }
        self.session.pause(500);
        if self.add(it, 1)? {
            self.session.pause(500);
            let result = redis::pipe().atomic().exists(&it.key).query::<Value>(&mut connection);
            if let Ok(reply) = result {
                self.judge(&watch, (reply != Value::Nil).then(|| format!("{reply:?} from EXEC")));
            }
        }
        Ok(())
    }
}

fn millis(nanos: u64) -> u64 {
    nanos / 1_000_000
}
