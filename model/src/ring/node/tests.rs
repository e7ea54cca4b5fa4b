//! Tests of one node, alone and with a coordinator. The tests of fetches and sweeps use these
//! fixtures, too.

use super::*;
use crate::coordinator::Coordinator;
use crate::kv::OpId;
use crate::ring::{Content, Copied, Nested, Ring, Span};
use crate::store::MapStore;
use crate::tests::Solo;
use stateright::actor::{Actor as _, Command};

type Ours = MapStore<Key, Row>;

/// A node under test.
pub(super) type Lone = Solo<Actor<Ours>>;

pub(super) const GATEWAY: usize = 19;
pub(super) const COUNCIL: usize = 99;
const OPERATOR: usize = 77;

pub(super) const CIRCLE: Span = Span { from: 0, upto: u64::MAX };

/// Returns a node with the default settings.
pub(super) fn usual() -> Node<Ours> {
    Node::new(16, Timeouts::default())
}

/// Starts a node with this id, view and registers.
pub(super) fn start(node: Node<Ours>, id: usize, view: View, held: &[(&str, Register)]) -> Lone {
    let mut store = Ours::default();
    Node::init(&mut store, view);
    for (key, register) in held {
        Node::plant(&mut store, &(*key).into(), register.clone());
    }
    Solo::start(Actor::Node(node), id, store)
}

/// Returns a node's state, after checking that its store is saved.
#[track_caller]
pub(super) fn saved(node: &Lone) -> &AcceptorState<Ours> {
    let ActorState::Node(state) = &node.state else { panic!("the node does not run") };
    assert_eq!(node.disk.as_ref(), Some(&state.store));
    state
}

/// Returns the register of a key on a node's disk.
#[track_caller]
pub(super) fn stored(node: &Lone, key: &str) -> Option<Register> {
    let (state, (at, key)) = (saved(node), cursor(key));
    state.has(at, &key).then(|| state.register(at, &key))
}

pub(super) fn cursor(key: &str) -> (u64, kv::Key) {
    (position(key.as_bytes()), key.into())
}

/// Returns three keys in ring order.
pub(super) fn three_keys() -> [&'static str; 3] {
    let mut keys = ["x", "y", "z"];
    keys.sort_by_key(|key| cursor(key));
    keys
}

/// Returns a stable view of the nodes 0, 1 and 2.
pub(super) fn stable(epoch: u64) -> View {
    View::stable(epoch, ring(3)).decided_by(vec![council_id()])
}

/// Returns a joint view in which node 3 replaces node 0 for all keys.
pub(super) fn joint(epoch: u64) -> View {
    View { new: Ring::of((1..4).map(Id::from)), ..stable(epoch) }
}

/// Returns a ballot of epoch 1.
pub(super) fn ballot(n: u64) -> Ballot {
    Ballot { epoch: 1, n, gateway: Id::from(GATEWAY), incarnation: 1 }
}

/// Returns a register that has voted for a delete in ballot `n`.
pub(super) fn tombstone(n: u64) -> Register {
    let content = Content { version: n, ..Content::default() };
    Register { promised: ballot(n), accepted: ballot(n), voted: true, content }
}

/// Returns a register that has voted for a value in ballot `n`.
pub(super) fn vote(n: u64) -> Register {
    vote_of_size(n, 1)
}

pub(super) fn vote_of_size(n: u64, bytes: usize) -> Register {
    let mut register = tombstone(n);
    register.content.value = Some(vec![b'v'; bytes].into());
    register
}

/// Returns a register that has copied the value of ballot `n`.
pub(super) fn copy(n: u64) -> Register {
    Register { voted: false, ..vote(n) }
}

/// Returns a register that has promised this ballot, and has accepted nothing.
pub(super) fn promise(n: u64) -> Register {
    Register { promised: ballot(n), ..Register::missing(&Floors::default()) }
}

fn op() -> OpId {
    OpId { gateway: Id::from(GATEWAY), incarnation: 1, lane: 0, seq: 1 }
}

pub(super) fn read(epoch: u64, key: &str) -> Message {
    Message::Read(Read { epoch, id: op(), key: key.into() })
}

pub(super) fn prepare(key: &str, n: u64) -> Message {
    Message::Prepare(Prepare { id: op(), key: key.into(), ballot: ballot(n) })
}

/// Returns the `Accept` message that makes a node store the given register.
pub(super) fn accept(key: &str, Register { accepted, content, .. }: Register) -> Message {
    Message::Accept(Accept { id: op(), key: key.into(), ballot: accepted, content, rider: None })
}

pub(super) fn refuse(n: u64, promised: u64) -> Message {
    Message::Refuse(Refuse { id: op(), ballot: ballot(n), promised: ballot(promised) })
}

/// Returns an old replica's registers of the whole ring, as one page of epoch 2.
pub(super) fn whole(held: &[(&str, Register)]) -> Rows {
    let rows = held.iter().cloned().map(|(key, Register { accepted, voted, content, .. })| {
        Copied { key: key.into(), accepted, voted, content }
    });
    let (rows, floors) = (rows.collect(), Floors::default());
    Rows { epoch: 2, span: CIRCLE, after: None, rows, more: false, floors }
}

pub(super) fn report(report: Report) -> Message {
    Message::Views(coordinator::Msg::Report(report))
}

fn ask(epoch: u64) -> Message {
    Message::Views(coordinator::Msg::Ask(Ask { epoch }))
}

fn belong(wanted: bool) -> Message {
    Message::Belong(Belong { wanted })
}

#[test]
fn a_node_sets_no_timer_for_work_that_it_does_not_have() {
    let timeouts = Timeouts { sweep: None, repair: None, ..Timeouts::default() };
    let node = start(Node::new(16, timeouts), 1, joint(1).decided_by(Vec::new()), &[]);
    for timer in [Timer::Sweep, Timer::Repair, Timer::Fetch, Timer::Follow] {
        assert_eq!(node.timer(&timer), None, "{timer:?}");
    }
}

#[test]
fn a_node_tells_its_view_to_an_actor_that_asks_and_is_behind() {
    let mut node = start(usual(), 0, stable(3), &[]);
    assert_eq!(node.hears(GATEWAY, read(2, "x")), [(GATEWAY, install(&stable(3)))]);
    assert_eq!(node.hears(1, ask(2)), [(1, install(&stable(3)))]);
    assert!(node.ignores(1, ask(3)));
    assert!(node.ignores(1, Message::Rows(whole(&[]))), "a late answer asks for nothing");
}

#[test]
fn a_node_asks_for_the_view_of_an_actor_that_is_ahead() {
    let mut node = start(usual(), 0, stable(1), &[]);
    assert_eq!(node.hears(GATEWAY, read(2, "x")), [(GATEWAY, ask(1))]);
}

#[test]
fn only_a_replica_that_has_nothing_to_fetch_answers_gateways() {
    for (id, answers) in [(0, true), (1, true), (3, false), (4, false)] {
        let mut node = start(usual(), id, stable(0), &[]);
        node.hears(COUNCIL, install(&joint(1)));
        for msg in [read(1, "x"), prepare("x", 1), accept("x", vote(1))] {
            assert_eq!(node.ignores(GATEWAY, msg.clone()), !answers, "node {id}: {msg:?}");
        }
    }
}

#[test]
fn a_node_tells_gateways_whether_it_has_voted_or_copied() {
    for register in [vote(1), copy(1)] {
        let mut node = start(usual(), 0, stable(1), &[("x", register.clone())]);
        let Register { accepted, voted, content, .. } = register;
        let vote = Vote { epoch: 1, id: op(), accepted, voted, value: content.value.clone() };
        assert_eq!(node.hears(GATEWAY, read(1, "x")), [(GATEWAY, Message::Vote(vote))]);
        let promise = Promise { id: op(), ballot: ballot(2), accepted, voted, content };
        assert_eq!(node.hears(GATEWAY, prepare("x", 2)), [(GATEWAY, Message::Promise(promise))]);
    }
}

#[test]
fn a_proposal_turns_its_copy_into_a_vote_unless_a_higher_ballot_was_promised() {
    let mut node = start(usual(), 0, stable(1), &[("x", copy(1)), ("y", copy(1))]);
    let accepted = Message::Accepted(Accepted { id: op(), ballot: ballot(1) });
    assert_eq!(node.hears(GATEWAY, accept("x", vote(1))), [(GATEWAY, accepted)]);
    assert_eq!(stored(&node, "x"), Some(vote(1)));

    node.hears(GATEWAY, prepare("y", 2));
    assert_eq!(node.hears(GATEWAY, accept("y", vote(1))), [(GATEWAY, refuse(1, 2))]);
}

#[test]
fn a_proposal_that_comes_again_is_acknowledged_and_takes_back_no_promise() {
    let held = Register { promised: ballot(2), ..vote(1) };
    let mut node = start(usual(), 0, stable(1), &[("x", held.clone())]);
    let accepted = Message::Accepted(Accepted { id: op(), ballot: ballot(1) });
    assert_eq!(node.hears(GATEWAY, accept("x", vote(1))), [(GATEWAY, accepted)]);
    assert_eq!(stored(&node, "x"), Some(held));
}

#[test]
fn a_new_view_begins_a_new_round_of_repairs() {
    let held = three_keys().map(|key| (key, vote_of_size(1, 1 << 20)));
    let mut node = start(usual(), 0, stable(1), &held);
    let next_slice = |node: &mut Lone| match node.fires(Timer::Repair).pop() {
        Some((_, Message::Compare(compare))) => compare.slice,
        other => panic!("the node does not compare: {other:?}"),
    };
    let first = next_slice(&mut node);
    assert!(first.upto.is_some(), "the round is under way");
    node.hears(COUNCIL, install(&stable(3)));
    assert_eq!(next_slice(&mut node), first);
}

#[test]
fn a_newcomer_that_still_fetches_reports_each_change_of_its_orders() {
    let mut node = start(usual(), 3, stable(1), &[]);
    node.hears(COUNCIL, install(&joint(2)));
    for (wanted, wish) in [(false, Report::Leave), (true, Report::Stay)] {
        let sent = node.hears(OPERATOR, belong(wanted));
        assert_eq!(sent, [(COUNCIL, ask(2)), (COUNCIL, report(wish))]);
        assert!(node.ignores(OPERATOR, belong(wanted)));
    }
}

/// A node, connected to the only coordinator of its ring.
struct Pair {
    id: Id,
    node: ActorState<Ours>,
    council: ActorState<Ours>,
}

fn council_id() -> Id {
    Id::from(COUNCIL)
}

fn node() -> Actor<Ours> {
    Actor::Node(usual())
}

fn council() -> Actor<Ours> {
    Actor::Coordinator(Coordinator::new(Vec::new(), Timeouts::default().views))
}

fn ring(members: usize) -> Ring {
    Ring::of((0..members).map(Id::from))
}

impl Pair {
    /// Starts the node and the coordinator in this view.
    fn of(id: usize, view: View) -> Self {
        let (id, view) = (Id::from(id), view.decided_by(vec![council_id()]));
        let (mut store, mut nested) = (Ours::default(), Nested(Ours::default()));
        Node::init(&mut store, view.clone());
        Coordinator::init(&mut nested, view);
        let mut out = Out::new();
        let node = node().on_start(id, &Some(store), &mut out);
        let council = council().on_start(council_id(), &Some(nested.0), &mut Out::new());
        let mut pair = Pair { id, node, council };
        pair.pass_on(&out);
        pair
    }

    /// Delivers the node's messages to the coordinator.
    fn pass_on(&mut self, out: &Out<Actor<Ours>>) {
        for command in out.iter() {
            if let Command::Send(dst, msg) = command
                && *dst == council_id()
            {
                self.tell(self.id, msg.clone());
            }
        }
    }

    fn tell(&mut self, src: Id, msg: Message) {
        let mut next = Cow::Borrowed(&self.council);
        council().on_msg(council_id(), &mut next, src, msg, &mut Out::new());
        self.council = next.into_owned();
    }

    /// Delivers another node's report to the coordinator.
    fn report(&mut self, src: usize, report: Report) {
        self.tell(Id::from(src), Message::Views(coordinator::Msg::Report(report)));
    }

    /// Tells the node to join or leave, and drops the messages that it sends in response.
    fn order(&mut self, wanted: bool) {
        let mut next = Cow::Borrowed(&self.node);
        node().on_msg(self.id, &mut next, Id::from(OPERATOR), belong(wanted), &mut Out::new());
        self.node = next.into_owned();
    }

    /// Fires the timer that makes the node resend its report to the coordinator.
    fn repeat(&mut self) {
        let (mut next, mut out) = (Cow::Borrowed(&self.node), Out::new());
        node().on_timeout(self.id, &mut next, &Timer::Follow, &mut out);
        self.node = next.into_owned();
        self.pass_on(&out);
    }

    /// Restarts the node from its saved store.
    fn restart(&mut self) {
        let ActorState::Node(AcceptorState { store, .. }) = &self.node else {
            panic!("it is no node, or does not run");
        };
        let (store, mut out) = (Some(store.clone()), Out::new());
        self.node = node().on_start(self.id, &store, &mut out);
        self.pass_on(&out);
    }

    /// Lets the coordinator propose, and returns its decided view.
    fn view(&mut self) -> &View {
        let (mut next, drive) = (Cow::Borrowed(&self.council), coordinator::Timer::Drive);
        council().on_timeout(council_id(), &mut next, &Timer::Views(drive), &mut Out::new());
        self.council = next.into_owned();
        self.council.view().expect("it runs")
    }

    /// Returns the members of the ring that the coordinator has decided to move to.
    fn members(&mut self) -> BTreeSet<Id> {
        self.view().new.members()
    }
}

/// A ring of the minimum size lets no member leave before another node joins.
#[test]
fn a_member_that_is_to_join_again_does_not_leave() {
    for (orders, members) in [(&[false][..], 1..4), (&[false, true], 0..4)] {
        let mut pair = Pair::of(0, View::stable(1, ring(3)));
        for wanted in orders {
            pair.order(*wanted);
            pair.repeat();
            assert_eq!(pair.members(), ring(3).members());
        }
        pair.report(3, Report::Join);
        let members: BTreeSet<Id> = members.map(Id::from).collect();
        assert_eq!(pair.members(), members);
    }
}

/// Node 4 is waiting for node 3 to finish joining when it gets the operator's orders.
#[test]
fn a_node_that_is_to_leave_before_it_has_joined_does_not_join() {
    for (orders, members) in [(&[false][..], 4), (&[false, true], 5), (&[], 5)] {
        let mut pair = Pair::of(4, View::joint(1, ring(3), ring(4)));
        for wanted in orders {
            pair.order(*wanted);
            pair.repeat();
            assert_eq!(pair.members(), ring(4).members());
        }
        pair.report(3, Report::Stabilized { epoch: 1 });
        assert_eq!(pair.members(), ring(members).members());
    }
}

/// The coordinator has the node's request to leave. Its withdrawal was lost before the crash.
#[test]
fn a_member_that_was_told_to_stay_knows_it_after_a_crash() {
    let mut pair = Pair::of(0, View::stable(1, ring(3)));
    pair.order(false);
    pair.repeat();
    pair.order(true);
    pair.restart();
    pair.report(3, Report::Join);
    assert_eq!(pair.members(), ring(4).members());
}

/// One node is being removed when another one is told to leave, too.
#[test]
fn a_member_on_its_way_out_does_not_come_back_for_another_one_that_leaves() {
    for (first, second) in [(0, 1), (1, 0)] {
        let rest = Ring::of((0..5).filter(|id| *id != first).map(Id::from));
        let mut pair = Pair::of(first, View::joint(1, ring(5), rest.clone()));
        pair.order(false);
        pair.repeat();
        pair.report(second, Report::Leave);
        assert_eq!(pair.members(), rest.members());
    }
}

/// A coordinator keeps only the latest report from each node. Two new replicas fetch data, and the
/// view becomes stable once both have reported completion.
#[test]
fn a_newcomer_that_is_to_stay_does_not_take_back_that_it_has_fetched() {
    let mut pair = Pair::of(3, View::joint(1, ring(3), ring(5)));
    pair.order(false);
    pair.order(true);
    pair.repeat();
    assert!(!pair.view().is_stable());
    pair.report(4, Report::Stabilized { epoch: 1 });
    assert_eq!(*pair.view(), View::stable(2, ring(5)).decided_by(vec![council_id()]));
}

#[test]
fn an_order_to_compare_ends_the_pause_of_a_node_that_repairs() {
    for repair in [Timeouts::default().repair, None] {
        let actor = Node::new(16, Timeouts { repair: repair.clone(), ..Timeouts::default() });
        let mut node = start(actor, 0, stable(1), &[]);
        node.hears(9, Message::CompareNow);
        assert_eq!(node.timer(&Timer::Repair), repair.map(|_| Default::default()));
    }
}
