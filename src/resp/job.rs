//! What a command asks of the service about one key, and what becomes of it.

use super::service::DynService;
use chainring_commands::Reply;
use chainring_model::Intact;
use chainring_model::chain::Reads;
use chainring_model::front::{Exchange, Next};
use chainring_model::kv::{self, Key, Op, Outcome, Refusal, Value};
use std::time::Duration;
use tokio::time::Instant;

/// What a command wants of one key.
#[derive(Clone, Debug)]
pub(super) enum Job {
    /// One operation.
    Operation(Op, Reads),
    /// A write that returns the value before.
    Exchange(Exchange, Patience),
}

/// When an exchange that always loses to other writers gives up.
#[derive(Clone, Copy, Debug)]
pub(super) struct Patience {
    /// After so many attempts.
    pub(super) tries: usize,
    /// Before an attempt that would begin later than this.
    pub(super) time: Duration,
}

/// What became of a job.
#[derive(Clone, Debug)]
pub(super) enum Answer {
    /// Of an operation; or of an exchange, where it is what a read would have found just before.
    Outcome(Outcome),
    /// Of an exchange that gave up and has changed nothing.
    Contended,
}

impl Job {
    /// Carries the job out.
    pub(super) async fn run(self, service: &dyn DynService, key: &Key) -> Answer {
        match self {
            Job::Operation(op, reads) => {
                Answer::Outcome(service.call(key.clone(), op, reads).await)
            }
            Job::Exchange(exchange, patience) => carry_out(service, key, &exchange, patience).await,
        }
    }

    /// Whether it is one read.
    pub(super) fn is_read(&self) -> bool {
        matches!(self, Job::Operation(op, _) if op.is_read())
    }

    /// Whether its answer brings the stored value.
    pub(super) fn fetches(&self) -> bool {
        self.is_read() || matches!(self, Job::Exchange(..))
    }

    /// Whether it may leave more than there was.
    pub(super) fn adds(&self) -> bool {
        let (Job::Operation(op, _) | Job::Exchange(Exchange(op), _)) = self;
        !matches!(op, Op::Get | Op::Delete)
    }

    /// The values that it holds: what it writes, and what it expects to find.
    fn values(&self) -> [Option<&Value>; 2] {
        let (Job::Operation(op, _) | Job::Exchange(Exchange(op), _)) = self;
        op.values()
    }

    /// How many bytes of values it holds.
    pub(super) fn bytes(&self) -> usize {
        self.values().into_iter().flatten().map(|value| value.len()).sum()
    }

    /// Refuses what is too large before anything is sent, keys beyond `longest` bytes among it; the
    /// reply names the limit.
    pub(super) fn check(&self, key: &Key, longest: usize) -> Result<(), Reply> {
        if key.len() > longest {
            return Err(too_large("key", key.len(), longest));
        }
        match self.values().into_iter().flatten().find(|value| value.len() > kv::MAX_VALUE_BYTES) {
            Some(value) => Err(too_large("value", value.len(), kv::MAX_VALUE_BYTES)),
            None => Ok(()),
        }
    }
}

/// Carries an exchange out. It says itself what it asks next; when to give up is decided here.
async fn carry_out(
    service: &dyn DynService,
    key: &Key,
    exchange: &Exchange,
    patience: Patience,
) -> Answer {
    let end = Instant::now() + patience.time;
    let (mut op, mut tries) = (Exchange::FIRST, 1);
    loop {
        let outcome = service.call(key.clone(), op.clone(), Reads::Any).await;
        op = match exchange.next(&op, outcome, &Intact) {
            Next::Ask(op) => op,
            Next::Again if tries < patience.tries && Instant::now() < end => {
                tries += 1;
                Exchange::FIRST
            }
            Next::Again => return Answer::Contended,
            Next::End(outcome) => return Answer::Outcome(outcome),
        };
    }
}

impl Answer {
    /// About how many bytes the answer holds while it waits for its turn.
    pub(super) fn weight(&self) -> usize {
        match self {
            Answer::Outcome(Outcome::Value(value)) => value.len(),
            _ => 0,
        }
    }

    /// Whether it says of a read that no replica answered in time.
    pub(super) fn is_late(&self) -> bool {
        matches!(self, Answer::Outcome(Outcome::Unknown | Outcome::Refused(Refusal::Unavailable)))
    }
}

/// The reply to a key or a value that is too long.
pub(super) fn too_large(what: &str, length: usize, limit: usize) -> Reply {
    Reply::Error(
        format!(
            "ERR {what} of {length} bytes is longer than the limit of {limit} bytes; nothing was \
             stored"
        )
        .into(),
    )
}
