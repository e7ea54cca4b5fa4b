//! Turns the steps of sampled operations into OpenTelemetry spans.
//!
//! Messages carry no trace context, only an operation id. From this id every node derives the
//! sampling decision, the trace id, and the id of the gateway's span, which is the parent of the
//! replicas' spans. The actors are therefore unaware of tracing. Spans never contain keys or
//! values.
//!
//! Each node is a service named like `chainring-1`, with the attribute `chainring.cluster`, and
//! times its spans by its own clock. A root span is an error if the operation timed out, or if its
//! first command returned an error. `EVAL` appears as `EVALSHA`, and `EVAL_RO` as `EVALSHA_RO`.

mod export;

use super::{ActorObservers, Observe};
use crate::config::Tuning;
use chainring_commands::{Answer, Answers};
use chainring_model::kv::{OpId, Outcome, Refusal};
use chainring_runtime::clock::{BootClock, Clock};
use chainring_runtime::driver::{Observer, Step};
use export::Exporter;
use std::time::{Duration, SystemTime};
use xxhash_rust::xxh3::xxh3_128_with_seed;

/// Maximum number of open spans. At the limit the oldest span is dropped, since it may never end.
const OPEN: usize = 1024;

/// How a protocol's steps become spans.
pub(crate) struct Rules<P: Observe> {
    /// Returns the ids of the operations for which a message can start or end a span.
    pub operations: fn(&P::Msg) -> Vec<OpId>,
    /// Starts and ends spans in response to an actor's step.
    pub observe: fn(&mut Spans, &Step<'_, P::Actor>),
}

/// A span that has begun.
pub(crate) struct Span {
    operation: OpId,
    name: String,
    /// Whether this is the gateway's span, the root of the trace.
    is_root: bool,
    /// The index of the log entry that the span waits for.
    index: Option<u64>,
    start: SystemTime,
    error: Option<&'static str>,
}

/// The open spans of a node.
pub(crate) struct Spans {
    cluster: u64,
    one_in: u32,
    open: Vec<Span>,
    exporter: Exporter,
    /// The driver's clock reading before the current step.
    now: Duration,
}

/// An observer that also records spans, if tracing is configured.
pub(crate) struct WithSpans<P: Observe> {
    observer: ActorObservers<P>,
    spans: Option<Spans>,
}

impl<P: Observe> WithSpans<P> {
    /// Wraps `observer`, and records spans if `tuning` configures an OTLP collector.
    pub fn new(observer: ActorObservers<P>, tuning: &Tuning, cluster: u64, node: u32) -> Self {
        let spans = tuning.otlp.as_ref().map(|otlp| {
            let (one_in, exporter) =
                (otlp.one_in.get(), Exporter::start(otlp.clone(), cluster, node));
            Spans { cluster, one_in, open: Vec::new(), exporter, now: Duration::ZERO }
        });
        WithSpans { observer, spans }
    }
}

impl<P: Observe> Observer<P::Actor> for WithSpans<P> {
    fn wants(&self, msg: &P::Msg) -> bool {
        let is_sampled =
            |spans: &Spans| (P::SPANS.operations)(msg).into_iter().any(|id| spans.samples(id));
        self.observer.wants(msg) || self.spans.as_ref().is_some_and(is_sampled)
    }

    fn step(&mut self, step: Step<'_, P::Actor>, trace: &mut Vec<u8>) {
        if let Some(spans) = &mut self.spans {
            spans.now = step.now;
            (P::SPANS.observe)(spans, &step);
        }
        self.observer.step(step, trace);
    }
}

impl Spans {
    /// Returns whether an operation is sampled. All nodes with the same sampling rate make the same
    /// decision.
    pub fn samples(&self, operation: OpId) -> bool {
        ((self.trace_id(operation) >> 64) as u64).is_multiple_of(self.one_in.into())
    }

    /// Starts the root span when the gateway receives an operation from its client.
    pub fn invoke(&mut self, operation: OpId, name: &str) {
        self.begin(Span { is_root: true, ..self.span(operation, name) });
    }

    /// Ends the root span when the gateway returns the operation's outcome.
    pub fn end_root(&mut self, operation: OpId, outcome: &Outcome) {
        let is_its = |span: &Span| span.is_root && span.operation == operation;
        let Some(place) = self.open.iter().position(is_its) else { return };
        let span = self.open.remove(place);
        self.end(Span { error: error(outcome), ..span });
    }

    /// Emits a span that covers only the replica's current step.
    pub fn step(&mut self, operation: OpId, name: &str) {
        self.end(self.span(operation, name));
    }

    /// Starts one span per name for an operation logged at `index`; [`Self::reach`] ends them. A
    /// retransmitted entry starts no further span.
    pub fn wait(&mut self, operation: OpId, index: u64, names: &[&str]) {
        if !self.open.iter().any(|span| span.operation == operation && span.index == Some(index)) {
            for name in names {
                self.begin(Span { index: Some(index), ..self.span(operation, name) });
            }
        }
    }

    /// Ends the spans that wait for a log index up to `index`. If `name` is given, ends only the
    /// spans with that name.
    pub fn reach(&mut self, index: u64, name: Option<&str>) {
        let is_due = |span: &mut Span| {
            span.index.is_some_and(|its| its <= index) && name.is_none_or(|name| name == span.name)
        };
        for span in self.open.extract_if(.., is_due).collect::<Vec<_>>() {
            self.end(span);
        }
    }

    /// Creates a span backdated to the start of this step, since observers run after the handler.
    fn span(&self, operation: OpId, name: &str) -> Span {
        let start = SystemTime::now() - BootClock.now().saturating_sub(self.now);
        Span { operation, name: name.to_string(), is_root: false, index: None, start, error: None }
    }

    fn begin(&mut self, span: Span) {
        if self.open.len() >= OPEN {
            self.open.remove(0);
        }
        self.open.push(span);
    }

    fn end(&self, span: Span) {
        self.exporter.send(self.trace_id(span.operation), span);
    }

    fn trace_id(&self, OpId { gateway, incarnation, lane, seq }: OpId) -> u128 {
        let numbers = [usize::from(gateway) as u64, incarnation.into(), lane.into(), seq];
        xxh3_128_with_seed(numbers.map(u64::to_le_bytes).as_flattened(), self.cluster)
    }
}

/// Returns the error of a root span. The text of an error reply is left out, because it may quote a
/// key or a value.
fn error(outcome: &Outcome) -> Option<&'static str> {
    match outcome {
        Outcome::Unknown => Some("the outcome was not known before the deadline"),
        Outcome::Refused(Refusal::Unavailable) => Some("no replica answered in time"),
        _ => {
            let first = Answers::new(outcome.replies()?.first()?.as_deref()?).next()?;
            matches!(first, Answer::Reply([b'-', ..])).then_some("the command returned an error")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_reply_to_the_first_command_is_an_error_of_the_span() {
        let error_of = |replies: [&[u8]; 2]| {
            let run = |reply: &[u8]| {
                let answer = [&[0, 0, 0, 0, reply.len() as u8][..], reply].concat();
                assert_eq!(Answers::new(&answer).next(), Some(Answer::Reply(reply)));
                Some(answer.into())
            };
            error(&Outcome::of_runs(replies.into_iter().map(run).collect()))
        };
        let (wrong, number) = (b"-WRONGTYPE secret\r\n", b":-1\r\n");
        assert_eq!(error_of([wrong, number]), Some("the command returned an error"));
        assert_eq!(error_of([number, wrong]), None);
    }
}
