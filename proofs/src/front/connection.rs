//! The `connection-*` models, which follow a command from a client's socket into a batch for the
//! chain.
//!
//! They run the state machines of [`chainring_model::front`] and the chain's gateway, as a node
//! does. The chain behind them is abstracted to the guarantees that its own models verify.

mod commands;
mod events;
mod kinds;
mod messages;
mod search;

use crate::checker::erased::{self, Searchable};
use crate::checker::run::Report;
use chainring_model::internal::{Rule, Rules};
use events::Event;
use kinds::Kind::{Delete, DueGet, EventualGet, Get, HugeSet, LargeGet, Pop, Push, Set};
use search::Searched;

/// A named `connection-*` model.
#[derive(Debug)]
#[non_exhaustive]
pub struct System {
    /// The name for `chainring check`.
    pub name: &'static str,
    /// A human-readable description of the model and its bounds.
    pub configuration: &'static str,
    clients: Clients,
    /// The events that must each occur in some execution.
    reaches: &'static [Event],
}

/// What a model's clients send.
#[derive(Clone, Copy, Debug)]
enum Clients {
    /// These commands, for each client.
    Fixed(&'static [&'static [kinds::Kind]]),
    /// Any pipeline of up to three commands, from one client.
    AnyPipeline,
    Subscriber,
}

/// A model with one protocol rule disabled, and the property that it must then violate.
#[derive(Debug)]
#[non_exhaustive]
pub struct Mutant {
    /// The name for `chainring check --mutant`.
    pub name: &'static str,
    /// The model in which the checker catches this mutant.
    pub system: &'static System,
    pub(crate) rule: Rule,
    violation: Event,
}

/// All `connection-*` models.
pub const SYSTEMS: [&System; 5] = [&ORDER, &RESEND, &POP, &PIPELINES, &SUBSCRIBE];

const ORDER: System = System {
    name: "connection-order",
    configuration: "1 client pipelines an eventual GET, a GET of an expired key, a DEL that is \
        split in two, a GET too large for an entry, and a SET; 1 missed deadline or refusal",
    clients: Clients::Fixed(&[&[EventualGet, DueGet, Delete, LargeGet, Set]]),
    reaches: &[Event::AllExecuted, Event::Unknown],
};

const RESEND: System = System {
    name: "connection-resend",
    configuration: "2 clients share batches: GET and SET; GET, a SET that fits no entry, and \
        SET; 1 missed deadline or refusal",
    clients: Clients::Fixed(&[&[Get, Set], &[Get, HugeSet, Set]]),
    reaches: &[Event::Resent, Event::Unknown],
};

const POP: System = System {
    name: "connection-pop",
    configuration: "2 clients: LPUSH and BRPOP; BRPOP. Each is woken once at most, and may time \
        out; 1 missed deadline or refusal",
    clients: Clients::Fixed(&[&[Push, Pop], &[Pop]]),
    reaches: &[Event::LateJob, Event::TimedOut],
};

const PIPELINES: System = System {
    name: "connection-pipelines",
    configuration: "1 client sends any pipeline of up to 3 commands of 11 kinds; 1 missed \
        deadline, refusal or withdrawal",
    clients: Clients::AnyPipeline,
    reaches: &[Event::AllExecuted, Event::Unknown, Event::LateJob],
};

const SUBSCRIBE: System = System {
    name: "connection-subscribe",
    configuration: "1 client subscribes and unsubscribes at a member; 3 messages; any lapses of \
        the lease; the member is removed and returns, or the chain starts again, any number of \
        times",
    clients: Clients::Subscriber,
    reaches: &[Event::Unsubscribed, Event::Closed],
};

/// One mutant for each rule.
pub const MUTANTS: [Mutant; 17] = {
    use {Event::*, Rule::*};
    const fn of(name: &'static str, rule: Rule, system: &'static System, event: Event) -> Mutant {
        Mutant { name, system, rule, violation: event }
    }
    [
        of("a run does not wait for the last one", OneRunInFlight, &RESEND, ExecutedTwice),
        of("a run mixes read policies", OnePolicy, &ORDER, WrongPolicy),
        of("a retried read goes last", RetryStaysFirst, &ORDER, Overtaken),
        of("the parts of a command go last", PartsStayFirst, &ORDER, Overtaken),
        of("an unknown run is refused", UnknownReported, &RESEND, RefusedWrite),
        of("a blocking pop has a deadline", PopPersists, &POP, JobLost),
        of("a blocking pop follows a write", PopGoesAlone, &POP, JobLost),
        of("a pop times out during a try", CancelWaits, &POP, JobLost),
        of("an unknown run is resent", UnknownNotResent, &RESEND, ExecutedTwice),
        of("an oversize run is resent", OversizeRefused, &RESEND, ResentInVain),
        of("subscribers outlast a gap", GapCloses, &SUBSCRIBE, MessageMissed),
        of("subscribers outlast a resync", SkipCloses, &SUBSCRIBE, MessageMissed),
        of("subscribers outlast a removal", RemovalCloses, &SUBSCRIBE, MessageMissed),
        of("a lapsed lease closes subscribers", LapseTolerated, &SUBSCRIBE, ClosedInVain),
        of("a subscription changes at once", BarrierAwaitsLog, &SUBSCRIBE, OldMessage),
        of("a subscription gets older entries", BarrierFilters, &SUBSCRIBE, OldMessage),
        of("a subscription changes without a lease", BarrierNeedsLease, &SUBSCRIBE, MessageMissed),
    ]
};

impl System {
    /// Explores every reachable state of the model, and reports the result.
    pub fn search(&self) -> Report {
        self.search_with(Rules::default(), None)
    }

    pub(crate) fn model(&self, rules: Rules) -> impl Searchable + use<> {
        Searched::new(self.clients, self.reaches, rules)
    }

    fn search_with(&self, rules: Rules, until: Option<&'static str>) -> Report {
        let report = erased::search(Box::new(self.model(rules)), until);
        Report { name: self.name.into(), configuration: self.configuration.into(), ..report }
    }
}

impl Mutant {
    /// Returns the name of the property that this mutant must violate.
    pub fn property(&self) -> &'static str {
        self.violation.property::<Searched>().name
    }

    /// Returns the steps of a shortest counterexample, or `None` if the mutant is not caught.
    pub fn counterexample(&self) -> Option<Vec<String>> {
        let report = self.system.search_with(Some(self.rule).into(), Some(self.property()));
        Some(report.verdict(self.property())?.trace.clone()?.steps)
    }
}
