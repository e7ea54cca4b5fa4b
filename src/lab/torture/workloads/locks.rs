//! Locks that expire, with a fencing token from a counter beside each.
//!
//! A holder lets its lock expire, or releases it, often after a renewal. Other clients try to take
//! it, and read it with `MGET`. Every reply shows the lock and its counter at one moment.

mod judge;

pub use judge::judge;

use super::session::{Session, number};
use super::{Edn, Outcome, Sent};
use redis::Value;

/// How many locks there are.
const LOCKS: u64 = 3;

/// The most by which a lock may end early, in milliseconds, as `docs/guarantees.md` states.
const MARGIN: i64 = chainring_model::clocks::MARGIN / 1000;

/// How far a node's time may be from the true time, both when it sets a deadline and when it
/// judges one.
const TOLERANCE: i64 = MARGIN / 2;

/// A lifetime that outlasts most faults, so that an early end of the lock can be told.
const LONG: i64 = 10_000;

/// A lifetime that outlasts the margin, for a lock that is left to expire.
const MEDIUM: i64 = 4 * MARGIN;

/// Takes the lock and its counter, then an action, a token and a lifetime. Replies with the lock,
/// the counter, whether the action succeeded, and the deadline.
const SCRIPT: &str = "local lock, done = KEYS[1], 0 \
    if ARGV[1] == 'acquire' then \
      if redis.call('SET', lock, 0, 'NX', 'PX', ARGV[3]) then \
        redis.call('SET', lock, redis.call('INCR', KEYS[2]), 'KEEPTTL') \
        done = 1 \
      end \
    elseif redis.call('GET', lock) == ARGV[2] then \
      if ARGV[1] == 'renew' then done = redis.call('PEXPIRE', lock, ARGV[3]) \
      else done = redis.call('DEL', lock) end \
    end \
    return {redis.call('GET', lock), redis.call('GET', KEYS[2]), done, \
      redis.call('PEXPIRETIME', lock)}";

/// What a client does with a lock. Lifetimes are in milliseconds.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Action {
    Acquire { lifetime: i64 },
    Renew { token: u64, lifetime: i64 },
    Release { token: u64 },
    Read,
}

/// What a reply shows.
#[derive(Clone, Copy, Debug)]
pub struct State {
    /// The token in the lock.
    pub holder: Option<u64>,
    /// The last token that was given out.
    pub counter: u64,
    /// Whether the action changed the lock.
    pub succeeded: bool,
    /// After a grant or a renewal: the deadline, in milliseconds since the run began.
    pub deadline: Option<i64>,
}

/// An action on a lock, with the state that it left.
#[derive(Clone, Copy, Debug)]
pub struct Op {
    pub lock: u64,
    pub action: Action,
    pub state: Option<State>,
}

impl Edn for Op {
    fn edn(&self, with_reply: bool) -> (&'static str, String) {
        let (name, mut said) = match self.action {
            Action::Acquire { lifetime } => ("acquire", format!(" :lifetime {lifetime}")),
            Action::Renew { token, lifetime } => {
                ("renew", format!(" :token {token} :lifetime {lifetime}"))
            }
            Action::Release { token } => ("release", format!(" :token {token}")),
            Action::Read => ("read-lock", String::new()),
        };
        if let Some(State { holder, counter, succeeded, deadline }) =
            self.state.filter(|_| with_reply)
        {
            let holder = holder.map_or("nil".to_string(), |token| token.to_string());
            said += &format!(" :holder {holder} :counter {counter} :succeeded {succeeded}");
            said.extend(deadline.map(|deadline| format!(" :deadline {deadline}")));
        }
        (name, format!("{{:lock {}{said}}}", self.lock))
    }
}

struct Client<'a> {
    session: Session<'a>,
    history: Vec<(Sent, Op)>,
}

/// Runs a client until the run ends.
pub fn run(session: Session<'_>) -> Vec<(Sent, Op)> {
    let mut client = Client { session, history: Vec::new() };
    while client.session.goes_on() {
        let lock = client.session.dice.below(LOCKS);
        match client.session.dice.below(3) {
            0 => client.hold(lock),
            _ => _ = client.act(lock, Action::Read),
        }
        client.session.pause(4);
    }
    client.history
}

impl Client<'_> {
    /// Tries to take a lock, and holds it for a while.
    fn hold(&mut self, lock: u64) {
        let dice = &mut self.session.dice;
        let (short, plan) = (dice.within(5..80) as i64, dice.below(8));
        // A long grant with an unknown outcome blocks its lock, so only one lock gets those.
        let lifetime = match (plan, lock) {
            (0, 0) => LONG,
            (4.., 1) => MEDIUM,
            _ => short,
        };
        let state = self.act(lock, Action::Acquire { lifetime });
        let Some(token) = state.filter(|state| state.succeeded).and_then(|state| state.holder)
        else {
            return;
        };
        match plan {
            0 | 1 => self.session.pause(40),
            2 | 3 => {
                self.act(lock, Action::Renew { token, lifetime: LONG });
                // This pause often outlasts the lock's first deadline.
                self.session.pause(300);
            }
            _ => return,
        }
        while self.session.goes_on() && self.act(lock, Action::Release { token }).is_none() {}
    }

    fn act(&mut self, lock: u64, action: Action) -> Option<State> {
        let keys = [format!("lock:{{{lock}}}"), format!("lock:{{{lock}}}:token")];
        let script = |name: &str, token: u64, lifetime: i64| {
            let mut command = redis::cmd("EVAL");
            command.arg(SCRIPT).arg(2).arg(&keys).arg(name).arg(token).arg(lifetime).clone()
        };
        let command = match action {
            Action::Acquire { lifetime } => script("acquire", 0, lifetime),
            Action::Renew { token, lifetime } => script("renew", token, lifetime),
            Action::Release { token } => script("release", token, 0),
            Action::Read => redis::cmd("MGET").arg(&keys).clone(),
        };
        let epoch = self.session.shared.epoch();
        let (sent, state) = self.session.ask(&command, |reply| state(reply, action, epoch))?;
        self.history.push((sent, Op { lock, action, state }));
        state.filter(|_| sent.outcome == Outcome::Done)
    }
}

/// Reads a reply, in a run that began at `epoch`.
fn state(reply: &Value, action: Action, epoch: i64) -> Option<State> {
    let token =
        |reply: &Value| if *reply == Value::Nil { Some(None) } else { number(reply).map(Some) };
    let (holder, counter, succeeded, deadline) = match (reply.as_sequence()?, action) {
        ([holder, counter], Action::Read) => (holder, counter, false, None),
        ([holder, counter, Value::Int(0), _], _) => (holder, counter, false, None),
        ([holder, counter, Value::Int(1), _], Action::Release { .. }) => {
            (holder, counter, true, None)
        }
        ([holder, counter, Value::Int(1), Value::Int(deadline)], _) => {
            (holder, counter, true, Some(deadline.saturating_sub(epoch)))
        }
        _ => return None,
    };
    Some(State {
        holder: token(holder)?,
        counter: token(counter)?.unwrap_or(0),
        succeeded,
        deadline,
    })
}
