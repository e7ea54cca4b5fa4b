//! The steps that a gateway's call maps to: those of a gateway in `slots`, and those of a client in
//! `chain`. A call is checked once for each request slot that it changes or sends a message of.
//!
//! | the gateway | `slots` | `chain` |
//! |---|---|---|
//! | starts | `open` | |
//! | takes an `Invoke` | `begin` | `invoke` |
//! | sends a write | `send_request` | |
//! | returns a reply | `end` | `finish` |
//! | returns an unknown outcome, or refuses | `end` | |
//!
//! A read is never admitted, so `slots` counts it as never sent.

use super::EVENTUAL_READ;
use super::slots::{Number, number};
use crate::refinement::{Call, Event, Ranks, Steps, Verdict};
use chainring_model::chain::msg::{Invoke, Opened, Request, Return};
use chainring_model::chain::{Actor, Key, Message, Reads, Row, gateway};
use chainring_model::kv::{self, Op, OpId, Outcome, Refusal};
use chainring_model::release::Release;
use chainring_model::store::Store;
use chainring_model::{Mechanisms, coordinator};
use chainring_spec::chain;
use chainring_spec::logic::Scope;
use chainring_spec::slots::{self, Gateway, Incarnation, State};
use stateright::actor::Id;
use std::collections::BTreeMap;

const GATEWAY: Gateway = Gateway(0);

/// What a client asks for.
type Operation<'a> = (&'a kv::Key, &'a Op, Reads);

/// A request slot.
#[derive(Default)]
struct Slot<'a> {
    /// The id of the slot's last request in this incarnation.
    last: Option<OpId>,
    /// That request's operation, while it is in flight.
    pending: Option<Operation<'a>>,
    /// Whether it is a write in flight that was sent.
    was_sent: bool,
}

impl<'a> Slot<'a> {
    fn of<S>(gateway: Id, state: &'a gateway::State<S>, lane: u32) -> Self {
        let Some(slot) = state.lanes.get(&lane) else { return Slot::default() };
        let pending = slot.pending.as_ref().map(|(key, op, reads)| (key, op, *reads));
        Slot {
            last: Some(OpId { gateway, incarnation: state.incarnation, lane, seq: slot.seq }),
            pending,
            was_sent: slot.sent && pending.is_some_and(|(_, op, _)| !op.is_read()),
        }
    }

    fn number(&self) -> Number {
        self.last.as_ref().and_then(number)
    }
}

/// The part of a call that concerns one request slot.
struct SlotCall<'a> {
    id: Id,
    incarnation: u32,
    before: Slot<'a>,
    after: Slot<'a>,
    /// The client's request, if it is for this slot.
    invoked: Option<&'a Invoke>,
    received: Option<&'a Message>,
    sent: Vec<&'a Message>,
}

/// Checks a gateway's call. `before` is `None` at a start.
pub(super) fn check<S: Store<Key, Row>, M: Mechanisms>(
    call: &Call<'_, Actor<S, M>>,
    before: Option<&gateway::State<S>>,
    after: &gateway::State<S>,
    steps: &mut Steps,
) -> Verdict {
    let (id, incarnation, steps) = (call.id, after.incarnation, steps.of("slots"));
    let started = |store: Option<&S>| match store?.get(&Key::Started)? {
        Row::Incarnation(started) => Some(started),
        _ => None,
    };
    let (disk, received) = match call.event {
        Event::Start(disk) => (disk, None),
        Event::Deliver(_, msg) => (before.map(|it| &it.store), Some(msg)),
        Event::Timeout(_) => (before.map(|it| &it.store), None),
    };
    match before {
        Some(before) => steps.same("incarnation", before.incarnation, incarnation)?,
        None => open(started(disk), incarnation, call.actor.starts_durably(), steps)?,
    }
    steps.same("incarnation, on disk", Some(incarnation), started(call.saved().or(disk)))?;
    let mut lanes = BTreeMap::<u32, Vec<&Message>>::new();
    for (_, msg) in call.sent() {
        match msg {
            Message::Request(Request { id, .. })
            | Message::Relay(Request { id, .. })
            | Message::Return(Return { id, .. }) => {
                lanes.entry(id.lane).or_default().push(msg);
            }
            Message::Views(coordinator::Msg::Ask(_)) | Message::Ping(_) => {}
            _ if *msg == Message::Opened(Opened { incarnation }) => {}
            _ => return Err(steps.unsent(msg)),
        }
    }
    let old = |lane| before.and_then(|before| before.lanes.get(lane));
    let changed = after.lanes.iter().filter(|(lane, slot)| old(lane) != Some(slot));
    let dropped = before.iter().flat_map(|before| &before.lanes);
    for (lane, _) in changed.chain(dropped.filter(|(lane, _)| !after.lanes.contains_key(lane))) {
        lanes.entry(*lane).or_default();
    }
    lanes.into_iter().try_for_each(|(lane, sent)| {
        let before = before.map(|before| Slot::of(id, before, lane)).unwrap_or_default();
        let invoked = match received {
            Some(Message::Invoke(invoke)) if invoke.id.lane == lane => Some(invoke),
            _ => None,
        };
        let after = Slot::of(id, after, lane);
        SlotCall { id, incarnation, before, after, invoked, received, sent }.check(steps)
    })
}

/// Checks the incarnation with which a gateway starts from a disk that has `old`.
fn open(old: Option<u32>, new: u32, is_synced: bool, steps: &mut Steps) -> Verdict {
    let Some(old) = old else { return steps.need("a gateway starts from its store", false) };
    let incarnations = Ranks::new([old, new]);
    let mut state = State::new(Scope::default().with::<Incarnation>(incarnations.size()));
    state.incarnation[GATEWAY] = incarnations.of(&old);
    steps.take("open", state.open(GATEWAY, incarnations.of(&new)))?;
    steps.need("a start is synced within its step", is_synced)
}

impl SlotCall<'_> {
    fn check(&self, steps: &mut Steps) -> Verdict {
        let SlotCall { before, after, invoked, .. } = self;
        let invoked = invoked.map(|it| (it.id, (&it.key, &it.op, it.reads)));
        let Some((id, operation)) = invoked.or(before.last.zip(before.pending)) else {
            return steps.of("slots").need("a free slot waits for a client's request", false);
        };
        let requests = Ranks::new([None, before.number(), number(&id)]);
        let (mut state, request) = (self.load(&requests), requests.of(&number(&id)));
        // The operation is the only one of `chain`, and its reply has the only entry and index.
        let (op, entry, index) = (chain::Op(0), chain::Entry(0), chain::Index::ZERO);
        let mut client = chain::State::new(Scope::default());
        let is_read = operation.1.is_read();
        client.is_read[op] = is_read;
        client.invoked[op] = id.incarnation < self.incarnation || number(&id) <= before.number();
        if invoked.is_some() {
            state.owner = if id.gateway == self.id { GATEWAY } else { Gateway(1) };
            steps.of("slots").take("begin", state.begin(GATEWAY, request))?;
            steps.of("chain").take("invoke", client.invoke(op))?;
        }
        for msg in &self.sent {
            match msg {
                Message::Request(it) | Message::Relay(it)
                    if (it.id, (&it.key, &it.op, it.reads)) == (id, operation) =>
                {
                    if !is_read {
                        let result = state.send_request(GATEWAY, request);
                        steps.of("slots").take_once("send_request", result)?;
                    }
                }
                Message::Return(Return { id: of, outcome }) if *of == id => {
                    let is_reply = matches!(self.received, Some(Message::Reply(reply))
                        if (reply.id, &reply.outcome) == (id, outcome));
                    let refuses = !is_reply
                        && matches!(
                            outcome,
                            Outcome::Refused(Refusal::Unavailable | Refusal::TooLarge)
                        );
                    steps.of("slots").take("end", state.end(GATEWAY, request, refuses))?;
                    if is_reply && is_read && operation.2 == Reads::Eventual {
                        steps.exempt(&EVENTUAL_READ)?;
                    } else if !refuses && *outcome != Outcome::Unknown {
                        client.read_reply[(op, index)] = is_reply && is_read;
                        client.write_reply[(entry, index)] = is_reply && !is_read;
                        steps.of("chain").take("finish", client.finish(op, entry, index))?;
                    }
                }
                _ => return Err(steps.of("slots").unsent(msg)),
            }
        }
        let (steps, is_in_flight) = (steps.of("slots"), state.in_flight[(GATEWAY, request)]);
        steps.same("last_request", *requests.value(state.last_request[GATEWAY]), after.number())?;
        steps.same("in_flight", is_in_flight.then_some(operation), after.pending)?;
        steps.same("was_sent", is_in_flight && state.was_sent[GATEWAY], after.was_sent)
    }

    /// Builds the state of `slots` before the call.
    fn load(&self, requests: &Ranks<Number>) -> State {
        let numbers = requests.values().iter().flatten();
        let incarnations = Ranks::new(numbers.clone().map(|it| it.0).chain([self.incarnation]));
        let scope = Scope::default().with::<Gateway>(2).with::<slots::Request>(requests.size());
        let mut state = State::new(scope.with::<Incarnation>(incarnations.size()));
        for number in numbers {
            state.incarnation_of[requests.of(&Some(*number))] = incarnations.of(&number.0);
        }
        let last = requests.of(&self.before.number());
        state.incarnation[GATEWAY] = incarnations.of(&self.incarnation);
        state.last_request[GATEWAY] = last;
        state.in_flight[(GATEWAY, last)] = self.before.pending.is_some();
        state.was_sent[GATEWAY] = self.before.was_sent;
        state
    }
}
