use super::*;
use crate::coordinator::Coordinator;
use crate::ring::{Nested, Ring};
use crate::store::MapStore;
use stateright::actor::{Actor, Command};

type Ours = MapStore<Key, Row>;

/// A node, and the only coordinator of its ring, which hears what the node says.
struct Pair {
    id: Id,
    node: RingState<Ours>,
    council: RingState<Ours>,
}

fn council_id() -> Id {
    Id::from(99)
}

fn node() -> RingActor<Ours> {
    RingActor::Node(Node::new(16, Timeouts::default()))
}

fn council() -> RingActor<Ours> {
    RingActor::Coordinator(Coordinator::new(Vec::new(), Timeouts::default().views))
}

fn ring(members: usize) -> Ring {
    Ring::of((0..members).map(Id::from))
}

impl Pair {
    /// Both have started in this view.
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

    /// The coordinator hears what the node has said to it.
    fn pass_on(&mut self, out: &Out<RingActor<Ours>>) {
        for command in out.iter() {
            if let Command::Send(dst, msg) = command
                && *dst == council_id()
            {
                self.tell(self.id, msg.clone());
            }
        }
    }

    fn tell(&mut self, src: Id, msg: Msg) {
        let mut next = Cow::Borrowed(&self.council);
        council().on_msg(council_id(), &mut next, src, msg, &mut Out::new());
        self.council = next.into_owned();
    }

    /// Another node reports something.
    fn report(&mut self, src: usize, report: Report) {
        self.tell(Id::from(src), Msg::Views(coordinator::Msg::Report(report)));
    }

    /// An operator tells the node whether it is to be in the ring. What it says then is lost.
    fn order(&mut self, wanted: bool) {
        let mut next = Cow::Borrowed(&self.node);
        let belong = Msg::Belong(Belong { wanted });
        node().on_msg(self.id, &mut next, Id::from(77), belong, &mut Out::new());
        self.node = next.into_owned();
    }

    /// The node says again what it wishes.
    fn repeat(&mut self) {
        let (mut next, mut out) = (Cow::Borrowed(&self.node), Out::new());
        node().on_timeout(self.id, &mut next, &Timer::Follow, &mut out);
        self.node = next.into_owned();
        self.pass_on(&out);
    }

    /// The node crashes, and starts with what it has saved.
    fn restart(&mut self) {
        let RingState::Node(NodeState { store, .. }) = &self.node else {
            panic!("it is no node, or does not run");
        };
        let (store, mut out) = (Some(store.clone()), Out::new());
        self.node = node().on_start(self.id, &store, &mut out);
        self.pass_on(&out);
    }

    /// The view that the coordinator has decided.
    fn view(&mut self) -> &View {
        let (mut next, drive) = (Cow::Borrowed(&self.council), coordinator::Timer::Drive);
        council().on_timeout(council_id(), &mut next, &Timer::Views(drive), &mut Out::new());
        self.council = next.into_owned();
        self.council.view().expect("it runs")
    }

    /// The members of the ring that the coordinator has decided to move to.
    fn members(&mut self) -> BTreeSet<Id> {
        self.view().new.members()
    }
}

/// A ring as small as it may be lets no member leave before another node joins.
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

/// While one node joins, another one waits.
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

/// The coordinator has heard that it wants to leave, and nothing of what it said before it
/// crashed.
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

/// A coordinator keeps one report of each node. Two nodes fetch, and the ring moves when it has
/// both reports.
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
