use super::*;
use crate::chain::msg::{Changes, Invoke, Rows, Update};
use crate::chain::{Actor, Cursor, Entry, Gateway, Nested, Reads, Replica, Row, Term};
use crate::chain::{Timeouts, Transfer, View};
use crate::coordinator::Coordinator;
use crate::kv::{Op, OpId};
use crate::shaping::Incoming;
use crate::shaping::link::tests::ms;
use crate::store::{MapStore, Store};
use crate::tests::Solo;

type Disk = MapStore<Key, Row>;
type State = ActorState<Disk>;
type Tested = ChainShaper<Incoming<Message>>;

pub const LINKS: [u64; 4] = [10, 20, 50, 30];
const TERM: Term = Term { epoch: 5, boot: 1, last: 0 };

/// Returns the chain of the replicas 0 to 2, with the learner 3.
fn view() -> View {
    View { learner: Some((3.into(), 5)), ..View::new(5, (0..3).map(Id::from).collect()) }
}

fn write(bytes: usize) -> Entry {
    let id = OpId { gateway: 5.into(), incarnation: 1, lane: 0, seq: 1 };
    Entry { id, key: "".into(), op: Op::Put(vec![0; bytes].into()) }
}

/// Returns a replica with an uncommitted entry of this size.
pub fn replica(bytes: usize, change: impl FnOnce(&mut replica::State<Disk>)) -> State {
    let mut store = Disk::default();
    Replica::init(&mut store, view());
    store.put(Key::Log(1), Row::Entry(write(bytes)));
    store.put(Key::Term, Row::Term(TERM));
    let actor = Actor::Replica(Replica::new(Timeouts::default()));
    let ActorState::Replica(mut state) = Solo::start(actor, 1, store).state else { panic!() };
    change(&mut state);
    ActorState::Replica(state)
}

fn key(name: &str) -> Key {
    Key::Data(name.into())
}

pub fn learner(after: &str, committed: u64) -> State {
    let transfer = Some(Transfer::Learning { since: 5, place: Cursor::After(Some(key(after))) });
    replica(0, |it| (it.transfer, it.committed) = (transfer, committed))
}

pub fn row(bytes: usize) -> Vec<(Key, Row)> {
    vec![(key("zz"), Row::Data { index: 1, value: vec![0; bytes].into() })]
}

pub fn page(after: &str, committed: u64) -> Rows {
    Rows { since: 5, after: Some(key(after)), rows: row(3), last: false, committed }
}

fn changes(since: u64, from: u64, count: usize) -> Message {
    Message::Changes(Changes { since, from, changes: vec![row(3); count] })
}

fn update(index: u64, bytes: usize) -> Message {
    Message::Update(Update { term: TERM, index, entry: write(bytes) })
}

fn fetch(since: u64, after: &str) -> Message {
    Message::Fetch(Fetch { since, after: Some(key(after)) })
}

fn incoming(msg: Message) -> Incoming<Message> {
    Envelope { src: 3.into(), dst: 2.into(), msg: Box::new(msg) }
}

impl Tested {
    fn passes(&mut self, state: &State, msg: Message) -> bool {
        self.hold(state, incoming(msg), &LINKS, ms(100)).is_some()
    }

    fn sends(&mut self, msg: &Message) {
        let sent = Envelope { src: 2.into(), dst: 3.into(), msg };
        Shaper::<State, _, _, _>::on_send(self, sent, ms(100));
    }

    fn released(&mut self, state: &State) -> Vec<Message> {
        let states = |id| (id == Id::from(2)).then_some(state);
        std::iter::from_fn(|| Some(*self.release(&states, &LINKS, ms(101))?.msg)).collect()
    }

    /// Returns the whole wait of a timer that was set at `start` for 50 ms.
    fn wait(&mut self, id: usize, state: &State, timer: Timer, start: u64) -> Option<u128> {
        let set = ms(start)..ms(start + 50);
        let until = self.postpone((id.into(), state), timer, set, &LINKS, ms(0))?;
        Some((until - ms(start)).as_millis())
    }
}

#[test]
fn a_resend_waits_for_the_rest_of_the_chain_until_the_successor_is_silent() {
    for (id, bytes, unheard, wait) in [
        (0, 2000, 0, Some(346)),
        (0, 1 << 20, 0, Some(1540)),
        (0, 1 << 20, 1, Some(60)),
        (2, 2000, 0, Some(102)),
        (3, 2000, 0, None),
    ] {
        let state = replica(bytes, |it| it.unheard = unheard);
        assert_eq!(Tested::new(Rules::default()).wait(id, &state, Timer::Resend, 7), wait);
    }
}

/// The usual links, with this delay in each queue.
struct Queued(Duration);

impl Network for Queued {
    fn link(&self, actor: Id) -> Option<Link> {
        LINKS.link(actor).map(|link| Link { queue_delay: self.0, ..link })
    }

    fn share_node(&self, own: Id, actor: Id) -> bool {
        LINKS.share_node(own, actor)
    }

    fn farthest(&self) -> Duration {
        LINKS.farthest()
    }
}

#[test]
fn a_retry_waits_for_the_whole_path_of_its_request() {
    let (small, large) = (write(2000).op, write(1 << 20).op);
    for (op, wait, behind_queue) in [(Op::Get, 140, 140), (small, 246, 746), (large, 1440, 1940)] {
        let mut store = Disk::default();
        Gateway::init(&mut store);
        let gateway = Gateway::new(6.into(), None, view(), Timeouts::default());
        let mut gateway = Solo::start(Actor::Gateway(gateway), 5, store);
        let invoke = Invoke { id: write(0).id, key: "k".into(), op, reads: Reads::Any };
        gateway.hears(6, Message::Invoke(invoke));
        assert_eq!(
            Tested::new(Rules::default()).wait(5, &gateway.state, Timer::Retry(0), 7),
            Some(wait)
        );
        let ActorState::Gateway(state) = &gateway.state else { unreachable!() };
        assert_eq!(reply_time(state, 0, &Queued(ms(500))), Some(ms(behind_queue)));
    }
}

#[test]
fn nothing_waits_after_a_new_view_and_no_lease_ever() {
    let (mut this, state) = (Tested::new(Rules::default()), learner("a", 0));
    assert_eq!(this.wait(3, &state, Timer::Lapse(0), 0), None);
    assert_eq!(this.postpone((3.into(), &state), Timer::Learn, ms(1)..ms(1), &LINKS, ms(1)), None);
    for (epoch, waits) in [(5, [Some(90); 2]), (6, [None, Some(90)])] {
        assert!(
            this.passes(&state, Message::Redirect(Redirect { view: View { epoch, ..view() } }))
        );
        assert_eq!([399, 400].map(|start| this.wait(3, &state, Timer::Learn, start)), waits);
    }
}

#[test]
fn a_ballot_that_has_begun_gets_three_round_trips() {
    let (mut store, drive) = (Nested(Disk::default()), Timer::Views(coordinator::Timer::Drive));
    Coordinator::init(&mut store, view().decided_by(vec![8.into(), 2.into()]));
    let actor = Actor::Coordinator(Coordinator::new(vec![], Default::default()));
    let mut this = Solo::start(actor, 8, store.0);
    let wait = |state: &State| Tested::new(Rules::default()).wait(8, state, drive, 7);
    this.fires(Timer::Views(coordinator::Timer::Suspect(1.into())));
    assert_eq!(wait(&this.state), None);
    this.fires(drive);
    assert_eq!(wait(&this.state), Some(100));
    let ActorState::Coordinator(state, _) = &mut this.state else { panic!("it has a store") };
    state.accepted = state.proposal.take().map(|proposal| (proposal.ballot, view()));
    assert_eq!(wait(&this.state), Some(100));
}

#[test]
fn a_tail_gets_no_request_for_what_is_on_its_way() {
    let tail = replica(0, |_| ());
    let caught = |upto| Message::Caught(Caught { since: 5, upto, done: false });
    for without in [None, Some(Rule::PagesOnce)] {
        let mut this = Tested::new(without.into());
        this.sends(&changes(4, 8, 1));
        assert!(this.passes(&tail, caught(7)) && this.passes(&tail, fetch(5, "a")));
        this.sends(&changes(5, 8, 1));
        this.sends(&Message::Rows(page("a", 0)));
        assert!(this.passes(&tail, fetch(4, "a")));
        let copies = [caught(7), fetch(5, "a")].map(|msg| this.passes(&tail, msg));
        assert_eq!(copies, [without.is_some(); 2]);
        assert!(this.passes(&tail, caught(8)) && this.passes(&tail, fetch(5, "zz")));
        assert_eq!(this.wait(2, &tail, Timer::Silence, 70), Some(80));
    }
}

#[test]
fn a_tail_reads_ahead_after_a_pause_while_the_link_has_room() {
    let mut this = Tested::new(Rules::default());
    let tail = replica(0, |_| ());
    let next = Message::ReadAhead(Fetch { since: 5, after: Some(key("zz")) });
    for (bytes, due) in [(1 << 18, None), (0, Some(ms(102)))] {
        this.sends(&Message::Rows(Rows { rows: row(bytes), ..page("a", 0) }));
        assert_eq!(Shaper::<State, _, _, _>::due(&this), None, "a page replaces the next one");
        assert!(!this.passes(&tail, next.clone()));
        assert_eq!((Shaper::<State, _, _, _>::due(&this), this.released(&tail)), (due, vec![]));
    }
    for next in [Some(incoming(next)), None] {
        assert_eq!(this.release(&|_| Some(&tail), &LINKS, ms(102)), next);
    }
    assert_eq!([Message::Rows(page("a", 0)), changes(5, 1, 2)].map(|it| bytes(&it)), [69, 138]);
}

#[test]
fn only_the_first_copy_of_a_large_update_waits_behind_a_gap() {
    let mut this = Tested::new(Rules::default());
    let at = |said| replica(0, |it| (it.progress.said, it.early) = (said, 9));
    assert!(this.passes(&replica(0, |it| it.view.epoch = 6), update(5, 8193)));
    assert!(this.passes(&replica(0, |it| it.progress.term.boot = 0), update(5, 8193)));
    let updates = [(4, 8193), (5, 8192), (6, 8193), (5, 8193), (5, 8193)];
    let passed = updates.map(|(index, bytes)| this.passes(&at(3), update(index, bytes)));
    assert_eq!(passed, [true, true, false, false, true]);
    assert!(this.released(&at(3)).is_empty() && this.released(&at(4)) == [update(5, 8193)]);
    for (bytes, kept) in [(8193, 128), (8 << 20, 2)] {
        let (mut this, state) = (Tested::new(Rules::default()), at(0));
        assert_eq!(
            (2..kept + 4).find(|it| this.passes(&state, update(*it, bytes))),
            Some(kept + 2)
        );
    }
}

#[test]
fn a_replica_is_shown_each_gap_once() {
    let (mut this, at) =
        (Tested::new(Rules::default()), |said| replica(0, |it| it.progress.said = said));
    assert_eq!([5, 7].map(|index| this.passes(&at(3), update(index, 8193))), [true, false]);
    let next = [3, 4, 5, 5, 6, 7].map(|said| {
        let state = at(said);
        this.release(&|_| Some(&state), &LINKS, ms(101))
    });
    let indexes = [None, Some(5), Some(7), None, Some(7), None];
    assert_eq!(next, indexes.map(|index| index.map(|it| incoming(update(it, 8193)))));
}

#[test]
fn a_learner_gets_pages_in_order() {
    let mut this = Tested::new(Rules::default());
    let rows = |after| Message::Rows(page(after, 7));
    let other = Message::Rows(Rows { since: 4, ..page("c", 0) });
    let pages = [other, rows("a"), rows("b"), rows("c")];
    assert_eq!(pages.map(|msg| this.passes(&learner("b", 7), msg)), [true, true, true, false]);
    assert_eq!(this.released(&learner("b", 7)), []);
    assert_eq!(this.released(&learner("c", 7)), [rows("c")]);
}

#[test]
fn changes_wait_for_a_page_that_is_as_new() {
    let (mut this, state) = (Tested::new(Rules::default()), learner("b", 7));
    assert!(this.passes(&state, Message::Rows(page("b", 9))));
    assert!(this.passes(&state, Message::Rows(page("a", 10))), "the learner takes no old page");
    let sent = [(6, 8, 3), (5, 7, 3), (5, 8, 2), (5, 8, 3), (5, 8, 3)];
    let passed = sent.map(|(since, from, count)| this.passes(&state, changes(since, from, count)));
    assert_eq!((passed, this.released(&state)), ([true, true, true, false, false], vec![]));
    assert!(this.passes(&state, Message::Rows(page("b", 10))));
    assert_eq!(this.released(&state), [changes(5, 8, 3)]);
    assert!(Tested::new(Some(Rule::ChangesWait).into()).passes(&state, changes(5, 8, 3)));
}
