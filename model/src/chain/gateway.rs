//! The gateway, which sends clients' requests to the chain so that each takes effect at most once.
//!
//! Client retries are a common source of bugs in replicated stores, so the client side is a
//! model-checked actor too. Each operation has an id that all its retries share. The gateway sends
//! it to the replica that its view names, retries until a reply arrives, and follows redirects. At
//! the deadline it reports a read as *unavailable*, and a write as *unknown*.
//!
//! - **Lanes.** A lane is a request slot that holds one operation at a time. So replicas need to
//!   remember only one outcome per lane, and their deduplication table is bounded.
//! - **Incarnations.** A gateway durably increments its boot counter (its incarnation) before it
//!   sends anything. So an operation of an earlier incarnation, whose outcome is unknown to its
//!   client, is never mistaken for a new one.
//! - **Views.** A gateway saves and follows the newest view that it receives, from coordinators, in
//!   a redirect, or by polling. It resends operations in flight according to the new view, with the
//!   same ids. So an operation whose head or tail has died still completes, exactly once.
//! - **Copies.** While its view has fewer members than `min-copies`, a gateway holds writes back,
//!   because the head would not accept them. A write that is still unsent at its deadline has not
//!   happened, and is reported as *unavailable*.
//! - **Cut links.** A gateway that cannot reach the head or the tail uses another member: see
//!   `gateway/reach.rs`.
//! - **Clients** learn the incarnation from [`Message::Opened`], and put it in their operations'
//!   ids. A duplicate [`Message::Invoke`], or one of an earlier incarnation, is ignored.

mod mutants;
mod reach;

pub(crate) use reach::Reach;

use super::bounds::check_request;
use super::{Actor, ActorState, Key, Message, Reads, Row, Timeouts, Timer, View};
use crate::chain::msg::{Invoke, Opened, Redirect, Reply, Request, Return};
use crate::coordinator;
use crate::coordinator::msg::{Ask, Install};
use crate::kv::{self, Op, OpId, Outcome, Refusal};
use crate::mechanism::{Intact, Mechanisms, impl_keeps};
use crate::rule::{Keeps, Rule, Rules};
use crate::session::Sessions;
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::marker::PhantomData;

/// The configuration of a gateway actor. Its state is a [`State`].
#[derive(Clone, Debug)]
pub struct Gateway<S, M = Intact> {
    client: Id,
    nearest: Option<Id>,
    view: View,
    timeouts: Timeouts,
    copies: usize,
    persistent_from: Option<u32>,
    /// The feature level with which the gateway starts.
    pub(crate) level: u32,
    mechanisms: M,
    rules: Rules,
    store: PhantomData<S>,
}

impl_keeps!(Gateway<S, M>);

/// The state of a chain's gateway.
#[derive(Clone, Debug, Hash, PartialEq)]
#[non_exhaustive]
pub struct State<S> {
    /// Durable state: the incarnation and the view. Invariant: equal to what was last saved, after
    /// every handler.
    pub store: S,
    /// The gateway's boot counter. Invariant: increases with every restart.
    pub incarnation: u32,
    /// The newest known view. Mirrors [`Key::View`], unless it is the configured first view.
    /// Invariant: its epoch never decreases.
    pub view: View,
    /// The request slots in use, by lane number.
    pub lanes: BTreeMap<u32, RequestSlot>,
    /// The members that the gateway reaches. Not saved.
    pub(crate) reach: Reach,
}

/// An operation in flight, with its key and its read policy.
pub type Pending = (kv::Key, Op, Reads);

/// A gateway's request slot (a *lane*), which holds one operation at a time.
#[derive(Clone, Debug, Hash, PartialEq)]
pub struct RequestSlot {
    /// Sequence number of the slot's newest operation. Invariant: only grows.
    pub seq: u64,
    /// The newest operation, while it is in flight.
    pub pending: Option<Pending>,
    /// Whether the slot's newest operation was ever sent to a replica. If not, it cannot have taken
    /// effect.
    pub sent: bool,
}

impl<S: Store<Key, Row>> Gateway<S> {
    /// Creates a gateway for one client (a node's session, or a model's scripted client). It begins
    /// with `view`, and reads from the `nearest` replica, or else from the tail.
    pub fn new(client: Id, nearest: Option<Id>, view: View, timeouts: Timeouts) -> Self {
        Self::with(client, nearest, view, timeouts, Intact)
    }

    /// Initializes a new store. Call this only once for a store.
    pub fn init(store: &mut S) {
        store.put(Key::Started, Row::Incarnation(0));
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Gateway<S, M> {
    /// Creates a gateway with the given protocol mechanisms enabled. A mutant disables one of them.
    pub fn with(
        client: Id,
        nearest: Option<Id>,
        view: View,
        timeouts: Timeouts,
        mechanisms: M,
    ) -> Self {
        let (persistent_from, store) = (None, PhantomData);
        Gateway {
            client,
            nearest,
            view,
            timeouts,
            copies: 1,
            persistent_from,
            level: 1,
            mechanisms,
            rules: Rules::default(),
            store,
        }
    }

    /// Makes the request slots numbered `lane` and above retry indefinitely: once sent, a write is
    /// retried past its deadline until a replica answers, so its outcome is never unknown.
    #[doc(hidden)]
    pub fn persistent_from(mut self, lane: u32) -> Self {
        self.persistent_from = Some(lane);
        self
    }

    /// Sets `min-copies`. The gateway holds writes back while the chain has fewer members.
    pub fn copies(mut self, copies: usize) -> Self {
        self.copies = copies;
        self
    }

    /// Returns the configured first view.
    pub fn view(&self) -> &View {
        &self.view
    }

    /// Increments the incarnation, durably, and tells the client. A gateway without its store
    /// refuses to run: it would reuse an incarnation, and be given other operations' outcomes.
    pub(super) fn on_start(
        &self,
        storage: &Option<S>,
        out: &mut Out<Actor<S, M>>,
    ) -> ActorState<S> {
        let Some(mut store) = storage.clone() else {
            return ActorState::Stopped;
        };
        let Some(Row::Incarnation(started)) = store.get(&Key::Started) else {
            return ActorState::Stopped;
        };
        let incarnation = if self.keeps(Rule::IncarnationGrows) { started + 1 } else { 1 };
        store.put(Key::Started, Row::Incarnation(incarnation));
        out.save(store.clone());
        out.send(self.client, Message::Opened(Opened { incarnation }));
        let view = match store.get(&Key::View) {
            Some(Row::View(view)) if view.epoch > self.view.epoch => view,
            _ => self.view.clone(),
        };
        if !view.coordinators.is_empty() {
            out.set_timer(Timer::Follow, self.timeouts.follow.clone());
        }
        let reach = Reach::at_level(self.level);
        ActorState::Gateway(State { store, incarnation, view, lanes: BTreeMap::new(), reach })
    }

    pub(super) fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        src: Id,
        msg: Message,
        out: &mut Out<Actor<S, M>>,
    ) {
        if !msg.is_within_bound() {
            return;
        }
        match msg {
            Message::Invoke(invoke) if src == self.client && invoke.id.gateway == id => {
                self.on_invoke(state, invoke, out)
            }
            Message::Reply(reply) => self.on_reply(state, reply, out),
            Message::Redirect(Redirect { view })
            | Message::Views(coordinator::Msg::Install(Install { view })) => {
                self.on_view(id, state, view, out)
            }
            Message::Pong(_) if state.reach.awaits(src) => state.to_mut().reach.on_pong(src),
            Message::Level(level) if level > state.reach.level => {
                state.to_mut().reach.level = level
            }
            _ => {} // not for gateways
        }
    }

    /// Starts a client's operation, or refuses it if it exceeds the limits.
    fn on_invoke(
        &self,
        state: &mut Cow<'_, State<S>>,
        Invoke { id, key, op, reads }: Invoke,
        out: &mut Out<Actor<S, M>>,
    ) {
        if !state.takes(&id) {
            return;
        }
        let refused = check_request(&key, &op).err();
        let pending = refused.is_none().then(|| (key.clone(), op.clone(), reads));
        let seq = id.seq;
        let target = self.target(state, &op, reads);
        let sent = target.is_some();
        state.to_mut().lanes.insert(id.lane, RequestSlot { seq, pending, sent });
        if let Some(refusal) = refused {
            let outcome = Outcome::Refused(refusal);
            return out.send(self.client, Message::Return(Return { id, outcome }));
        }
        self.request(&state.view, target, id, (key, op, reads), out);
        if let Some(deadline) = self.timeouts.deadline {
            out.set_timer(Timer::Deadline(id.lane), deadline..deadline);
        }
    }

    /// Passes a replica's reply to the client. Only the first reply counts.
    fn on_reply(
        &self,
        state: &mut Cow<'_, State<S>>,
        Reply { id, outcome }: Reply,
        out: &mut Out<Actor<S, M>>,
    ) {
        if !state.is_pending(&id) {
            return;
        }
        out.cancel_timer(Timer::Retry(id.lane));
        out.cancel_timer(Timer::Deadline(id.lane));
        self.end(state.to_mut(), id, outcome, out);
    }

    /// Installs a newer view, and resends the operations in flight to the replicas that it names.
    fn on_view(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        view: View,
        out: &mut Out<Actor<S, M>>,
    ) {
        if view.epoch <= state.view.epoch {
            return;
        }
        let state = state.to_mut();
        state.store.put(Key::View, Row::View(view.clone()));
        out.save(state.store.clone());
        state.reach.keep_only(&view.chain);
        state.view = view;
        let mut sent = BTreeSet::new();
        for (number, lane) in &state.lanes {
            if let Some((key, op, reads)) = lane.pending.clone() {
                let op_id = state.op_id(id, *number, lane.seq);
                let target = self.target(state, &op, reads);
                sent.extend(target.map(|_| *number));
                self.request(&state.view, target, op_id, (key, op, reads), out);
            }
        }
        for (number, lane) in &mut state.lanes {
            mutants::after_install(self, lane);
            lane.sent |= sent.contains(number);
        }
    }

    pub(super) fn on_timeout(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        timer: &Timer,
        out: &mut Out<Actor<S, M>>,
    ) {
        match timer {
            Timer::Retry(lane) => self.on_retry(id, state, *lane, out),
            Timer::Deadline(lane) => self.on_deadline(id, state, *lane, out),
            Timer::Follow => {
                self.ping_again(id, state, out);
                self.on_follow(state, out);
            }
            // Timers of other actors.
            Timer::Resend
            | Timer::Learn
            | Timer::Silence
            | Timer::Heartbeat
            | Timer::Lapse(_)
            | Timer::Views(_) => {}
        }
    }

    /// Asks all coordinators for a newer view, since the coordinator that should announce it may be
    /// down.
    fn on_follow(&self, state: &State<S>, out: &mut Out<Actor<S, M>>) {
        if !self.keeps(Rule::GatewaysFollow) {
            return;
        }
        let epoch = state.view.epoch;
        let ask = Message::Views(coordinator::Msg::Ask(Ask { epoch }));
        out.broadcast(&state.view.coordinators, &ask);
        out.set_timer(Timer::Follow, self.timeouts.follow.clone());
    }

    /// Resends an unanswered operation. A read now goes to the tail, which can answer even for keys
    /// with uncommitted writes.
    fn on_retry(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        number: u32,
        out: &mut Out<Actor<S, M>>,
    ) {
        let Some(lane) = state.lanes.get(&number) else {
            return;
        };
        let Some((key, op, reads)) = lane.pending.clone() else {
            return;
        };
        let target = if op.is_read() { state.last_reachable() } else { self.entry(state) };
        let asks = number == 0 || self.keeps(Rule::RetryInEachLane);
        if asks && self.keeps(Rule::Retry) {
            let op_id = state.op_id(id, number, lane.seq);
            let is_first = target.is_some() && !lane.sent;
            if is_first && let Some(lane) = state.to_mut().lanes.get_mut(&number) {
                lane.sent = true;
            }
            self.request(&state.view, target, op_id, (key, op, reads), out);
            self.ping_members(id, state, out);
        }
    }

    /// Ends an operation at its deadline. A read or an unsent write has had no effect. Any other
    /// write may have happened, or still may.
    fn on_deadline(
        &self,
        id: Id,
        state: &mut Cow<'_, State<S>>,
        number: u32,
        out: &mut Out<Actor<S, M>>,
    ) {
        let Some(lane) = state.lanes.get(&number) else {
            return;
        };
        let Some((_, op, _)) = &lane.pending else {
            return;
        };
        let known = op.is_read() || !lane.sent || !self.keeps(Rule::UnknownIsUnknown);
        if !known && self.persistent_from.is_some_and(|first| number >= first) {
            return;
        }
        let outcome = if known { Outcome::Refused(Refusal::Unavailable) } else { Outcome::Unknown };
        let op_id = state.op_id(id, number, lane.seq);
        out.cancel_timer(Timer::Retry(number));
        self.end(state.to_mut(), op_id, outcome, out);
    }

    /// Frees an operation's request slot, and returns its outcome to the client.
    fn end(&self, state: &mut State<S>, id: OpId, outcome: Outcome, out: &mut Out<Actor<S, M>>) {
        if let Some(lane) = state.lanes.get_mut(&id.lane) {
            lane.pending = None;
        }
        out.send(self.client, Message::Return(Return { id, outcome }));
    }

    /// Sends an operation to `target`, if there is one, and sets its retry timer.
    fn request(
        &self,
        view: &View,
        target: Option<Id>,
        id: OpId,
        (key, op, reads): Pending,
        out: &mut Out<Actor<S, M>>,
    ) {
        if let Some(target) = target {
            let is_direct = op.is_read() || view.head() == Some(target);
            let request = Request { id, key, op, reads };
            out.send(
                target,
                if is_direct { Message::Request(request) } else { Message::Relay(request) },
            );
        }
        out.set_timer(Timer::Retry(id.lane), self.timeouts.retry.clone());
    }

    /// Chooses the replica for a first attempt: the head for a write, and the nearest member that
    /// may answer for a read.
    fn target(&self, state: &State<S>, op: &Op, reads: Reads) -> Option<Id> {
        if !op.is_read() {
            return self.entry(state);
        }
        if reads == Reads::Tail {
            return state.last_reachable();
        }
        let nearest = self.nearest.filter(|id| state.view.chain.contains(id));
        nearest.or_else(|| state.last_reachable())
    }

    /// Returns the member that gets writes, which is normally the head, or `None` while the chain
    /// has too few members to accept writes.
    fn entry(&self, state: &State<S>) -> Option<Id> {
        let has_copies = state.view.has_copies(self.copies);
        let sends = has_copies || !self.keeps(Rule::CopiesAwaited);
        state.first_reachable().filter(|_| sends)
    }
}

impl<S> Sessions for State<S> {
    fn incarnation(&self) -> u32 {
        self.incarnation
    }

    fn newest(&self, lane: u32) -> Option<(u64, bool)> {
        self.lanes.get(&lane).map(|lane| (lane.seq, lane.pending.is_some()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chain::replica::tests::{
        COORDINATOR, GATEWAY, Ours, STRANGER, Tested, done, entry, op_id, request, view,
    };
    use crate::tests::Solo;

    const CLIENT: usize = 5;

    /// Returns a gateway whose nearest replica is replica 1, with `min-copies` set to 2.
    fn configured(view: View) -> Actor<Ours> {
        let gateway = Gateway::new(CLIENT.into(), Some(Id::from(1)), view, Timeouts::default());
        Actor::Gateway(gateway.copies(2))
    }

    fn started(chain: &[usize]) -> Tested {
        let mut store = Ours::default();
        Gateway::init(&mut store);
        Solo::start(configured(view(5, chain, None)), GATEWAY, store)
    }

    fn read() -> Invoke {
        Invoke { id: op_id(1), key: "x".into(), op: Op::Get, reads: Reads::Any }
    }

    fn write() -> Invoke {
        Invoke { op: entry(1).op, ..read() }
    }

    fn returned(outcome: Outcome) -> (usize, Message) {
        (CLIENT, Message::Return(Return { id: op_id(1), outcome }))
    }

    fn asks(epoch: u64) -> (usize, Message) {
        (COORDINATOR, Message::Views(coordinator::Msg::Ask(Ask { epoch })))
    }

    #[test]
    fn oversized_operations_are_refused() {
        let invoke = Invoke { key: vec![b'k'; kv::MAX_KEY_BYTES + 1].into(), ..read() };
        let sent = started(&[0]).hears(CLIENT, Message::Invoke(invoke));
        assert_eq!(sent, [returned(Outcome::Refused(Refusal::TooLarge))]);
    }

    #[test]
    fn a_gateway_serves_its_own_client_under_its_own_name_alone() {
        let (gateway, id) = (started(&[0]), OpId { gateway: STRANGER.into(), ..op_id(1) });
        assert!(gateway.ignores(STRANGER, Message::Invoke(read())));
        assert!(gateway.ignores(CLIENT, Message::Invoke(Invoke { id, ..read() })));
    }

    #[test]
    fn a_chain_that_lacks_a_copy_is_asked_again_for_reads() {
        let mut gateway = started(&[0]);
        gateway.hears(CLIENT, Message::Invoke(read()));
        assert!(matches!(gateway.fires(Timer::Retry(0))[..], [(0, Message::Request(_))]));
    }

    #[test]
    fn a_read_goes_to_the_nearest_member_that_may_answer_it() {
        for (chain, reads, asked) in [
            (&[0, 1, 2][..], Reads::Any, 1),
            (&[0, 1, 2], Reads::Tail, 2),
            (&[0, 2], Reads::Any, 2),
        ] {
            let sent = started(chain).hears(CLIENT, Message::Invoke(Invoke { reads, ..read() }));
            assert!(matches!(sent[..], [(dst, Message::Request(_))] if dst == asked), "{sent:?}");
        }
    }

    #[test]
    fn at_its_deadline_only_a_write_that_was_sent_is_unknown() {
        let unavailable = Outcome::Refused(Refusal::Unavailable);
        for (chain, invoke, outcome) in [
            (&[0, 1][..], write(), Outcome::Unknown),
            (&[0, 1], read(), unavailable.clone()),
            (&[0], write(), unavailable),
        ] {
            let mut gateway = started(chain);
            gateway.hears(CLIENT, Message::Invoke(invoke));
            gateway.fires(Timer::Retry(0));
            assert_eq!(gateway.fires(Timer::Deadline(0)), [returned(outcome)]);
            assert_eq!(gateway.timer(&Timer::Retry(0)), None);
        }
    }

    #[test]
    fn a_persistent_lane_retries_a_sent_write_past_its_deadline() {
        for (chain, lane, persists) in
            [(&[0, 1][..], 0, false), (&[0, 1], 1, true), (&[0, 1], 2, true), (&[0], 1, false)]
        {
            let (view, mut store) = (view(5, chain, None), Ours::default());
            let gateway = Gateway::new(CLIENT.into(), None, view, Timeouts::default());
            Gateway::init(&mut store);
            let gateway = Actor::Gateway(gateway.copies(2).persistent_from(1));
            let mut gateway: Tested = Solo::start(gateway, GATEWAY, store);
            let id = OpId { lane, ..op_id(1) };
            gateway.hears(CLIENT, Message::Invoke(Invoke { id, ..write() }));
            assert_eq!(gateway.fires(Timer::Deadline(lane)).is_empty(), persists);
            assert_eq!(gateway.timer(&Timer::Retry(lane)).is_some(), persists);
            let returned = gateway.hears(1, Message::Reply(Reply { id, outcome: Outcome::Done }));
            assert_eq!(returned.len(), usize::from(persists));
        }
    }

    #[test]
    fn a_redirected_write_goes_to_the_new_head_at_once_and_leaves_no_timer() {
        let mut gateway = started(&[0, 1, 2]);
        gateway.hears(CLIENT, Message::Invoke(write()));
        let redirect = Message::Redirect(Redirect { view: view(6, &[1, 2], None) });
        assert_eq!(gateway.hears(0, redirect), [(1, request(entry(1)))]);
        assert_eq!(gateway.hears(2, done(1)), [returned(Outcome::Done)]);
        assert_eq!(gateway.timer(&Timer::Retry(0)), None);
        assert_eq!(gateway.timer(&Timer::Deadline(0)), None);
    }

    #[test]
    fn a_gateway_keeps_asking_what_follows_the_newest_view_that_it_has_known() {
        let mut gateway = started(&[0, 1]);
        assert_eq!(gateway.fires(Timer::Follow), [asks(5)]);
        gateway.installs(view(6, &[1], None));
        assert_eq!(gateway.fires(Timer::Follow), [asks(6)]);
        gateway.restart();
        assert_eq!(gateway.fires(Timer::Follow), [asks(6)]);
        gateway.actor = configured(view(8, &[1, 2], None));
        gateway.restart();
        assert_eq!(gateway.fires(Timer::Follow), [asks(8)]);
    }
}
