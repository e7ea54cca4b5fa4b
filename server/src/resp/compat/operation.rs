//! Executes a command on one key by [`Service::call`](crate::resp::Service::call).
//!
//! No operation both writes and returns the old value. So `SET … GET` and `GETSET` are built from
//! several operations, as a get-and-set ([`Exchange`]) that is still linearizable.

use crate::resp::backend::Failure;
use crate::resp::command::{Action, Call, CommandResult};
use crate::resp::item::{Item, Operation, UNAVAILABLE};
use crate::resp::service::DynService;
use crate::resp::split::{self, Kind, Part, Split, check_space};
use crate::resp::words::check_length;
use chainring_commands::Reply;
use chainring_model::Intact;
use chainring_model::chain::Reads;
use chainring_model::front::{Exchange, Next};
use chainring_model::kv::{self, Key, Op, Outcome, Refusal};
use futures_util::future::BoxFuture;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Converts an outcome to a command's reply. Returns the outcome as `Err` if it needs no
/// command-specific handling.
type ToReply = fn(Outcome) -> Result<Reply, Outcome>;

const CONTENDED: &str =
    "TRYAGAIN other clients kept writing this key concurrently; nothing was changed";

#[derive(Clone)]
struct Request {
    service: Arc<dyn DynService>,
    key: Key,
    op: Op,
    reads: Reads,
    /// For a get-and-set, the maximum number of attempts and the timeout.
    exchange: Option<(usize, Duration)>,
    reply: ToReply,
}

/// Runs an operation on the command's key.
pub(super) fn one(call: &Call<'_>, op: Op, reply: ToReply) -> CommandResult {
    Request::new(call, op, reply).checked()
}

/// Runs a get-and-set on the command's key. `reply` receives the outcome that a read just before
/// the write would have had.
pub(super) fn exchange(call: &Call<'_>, op: Op, reply: ToReply) -> CommandResult {
    let exchange = Some((call.shared.limits.exchange_tries, call.shared.limits.exchange_time));
    Request { exchange, ..Request::new(call, op, reply) }.checked()
}

/// Runs an operation on each of the command's keys.
pub(super) fn each(call: &Call<'_>, kind: Kind, reply: ToReply) -> CommandResult {
    let longest = (call.service.longest_key(), kv::MAX_VALUE_BYTES);
    let parts = split::parts(kind, call.words, &|key| call.service.full(key), longest)?;
    let first = Request::new(call, if kind.is_read() { Op::Get } else { Op::Delete }, reply);
    let item = move |(key, value): Part| {
        let request = first.clone();
        Request { key, op: value.map_or(request.op, Op::Put), ..request }.into_item()
    };
    Ok(Action::Split(Split { kind, parts, item: Box::new(item) }))
}

impl Request {
    fn new(call: &Call<'_>, op: Op, reply: ToReply) -> Self {
        let (service, key) = (Arc::clone(call.service), call.words[1].into());
        Request { service, key, op, reads: call.settings.reads, exchange: None, reply }
    }

    fn checked(self) -> CommandResult {
        check_length("key", &self.key, self.service.longest_key())?;
        for value in self.op.values().into_iter().flatten() {
            check_length("value", value, kv::MAX_VALUE_BYTES)?;
        }
        if !self.op.is_read() {
            check_space(self.service.full(&self.key))?;
        }
        Ok(Action::Run(self.into_item().into()))
    }

    fn into_item(self) -> Item {
        let item = Item::new(0, self.op.is_read().then_some(self.reads), |_| {});
        let (key, stored) = (Some(self.key.clone()), self.service.size_hint(&self.key));
        Item { key, stored, operation: Some(Box::new(self)), ..item }
    }

    /// Executes the request. Returns `None` if a get-and-set gave up after repeated conflicts with
    /// other writers.
    async fn outcome(self) -> Option<Outcome> {
        let Request { service, key, op, reads, exchange, .. } = self;
        let Some((max_tries, timeout)) = exchange else {
            return Some(service.call(key, op, reads).await);
        };
        let (exchange, began) = (Exchange(op), Instant::now());
        let (mut op, mut tries) = (Exchange::FIRST, 1);
        loop {
            let outcome = service.call(key.clone(), op.clone(), Reads::Any).await;
            op = match exchange.next(&op, outcome, &Intact) {
                Next::Ask(op) => op,
                Next::Again if tries < max_tries && began.elapsed() < timeout => {
                    tries += 1;
                    Exchange::FIRST
                }
                Next::Again => return None,
                Next::End(outcome) => return Some(outcome),
            };
        }
    }
}

impl Operation for Request {
    fn size(&self) -> usize {
        self.key.len() + self.op.bytes()
    }

    fn start(&self) -> BoxFuture<'static, Result<(Reply, usize), Failure>> {
        let (reply, request) = (self.reply, self.clone());
        Box::pin(async move {
            let Some(outcome) = request.outcome().await else {
                return Ok((Reply::error(CONTENDED), 0));
            };
            let fetched = if let Outcome::Value(value) = &outcome { value.len() } else { 0 };
            match reply(outcome) {
                Ok(reply) => Ok((reply, fetched)),
                Err(Outcome::Unknown) => Err(Failure::Unknown),
                Err(Outcome::Refused(Refusal::Unavailable)) => Err(Failure::Unavailable),
                Err(Outcome::Refused(refusal)) => Ok((refused(refusal), 0)),
                Err(outcome) => {
                    error!(?outcome, "an operation returned an impossible outcome");
                    Ok((Reply::error("ERR unexpected reply from the cluster"), 0))
                }
            }
        })
    }
}

fn refused(refusal: Refusal) -> Reply {
    match refusal {
        Refusal::Unavailable => UNAVAILABLE,
        Refusal::NotANumber => Reply::error("ERR value is not an integer or out of range"),
        Refusal::Overflow => Reply::error("ERR increment or decrement would overflow"),
        Refusal::TooLarge => Reply::Error(
            format!(
                "ERR a key is longer than the limit of {} bytes, or a value is longer than {}; \
                 nothing was stored",
                kv::MAX_KEY_BYTES,
                kv::MAX_VALUE_BYTES
            )
            .into(),
        ),
        Refusal::Absent => Reply::error("ERR no such key"),
        Refusal::Exists => Reply::error("ERR the key exists already"),
        Refusal::Mismatch => Reply::error("ERR the key holds another value"),
    }
}
