//! Tests of changes to the set of coordinators.

use super::*;
use crate::chain::{Report, View as Chain};
use crate::coordinator::Timeouts;
use crate::coordinator::msg::{Accepted, Promise};
use crate::coordinator::tests::*;
use crate::ring::{self, Ring};

const STANDBY: usize = 8;
const OPERATOR: usize = 20;

fn set(ids: &[usize]) -> BTreeSet<Id> {
    ids.iter().copied().map(Id::from).collect()
}

fn reconfigurable(id: usize) -> One {
    solo(Coordinator::new(Vec::new(), Timeouts::default()).reconfigurable(), id, view(1, &ALL))
}

fn decided_by(epoch: u64, coordinators: &[usize]) -> Chain {
    view(epoch, &ALL).decided_by(Id::vec_from(coordinators.to_vec()))
}

fn request(epoch: u64, wanted: &[usize]) -> MsgOf<Chain> {
    Msg::Report(Chain::request(epoch, set(wanted)).unwrap())
}

/// Delivers a promise for coordinator 0's first ballot, and returns the view that it proposes.
fn proposed(this: &mut One) -> Option<Chain> {
    let epoch = known(this).decided.epoch + 1;
    this.hears(1, Msg::Promise(Promise { epoch, ballot: ballot(1, 0), accepted: None }));
    known(this).proposal.as_ref()?.view.clone()
}

#[test]
fn a_coordinator_is_reconfigurable_only_on_request() {
    type Disk = crate::store::MapStore<Key, Row<Chain>>;
    let fixed = Coordinator::<Chain, Disk>::new(Vec::new(), Timeouts::default());
    assert!(!fixed.is_reconfigurable());
    assert!(fixed.reconfigurable().is_reconfigurable());
}

#[test]
fn a_change_adds_removes_or_replaces_one_coordinator() {
    for (wanted, next) in [
        (&[0, 1, 2, 8][..], Some(&[0, 1, 2, 8][..])),
        (&[0, 2], Some(&[0, 2])),
        (&[1, 2, 8], Some(&[1, 2, 8])),
        (&[0, 1, 2], None),
        (&[0], None),
        (&[0, 1, 2, 8, 9], None),
        (&[0, 8, 9], None),
    ] {
        assert_eq!(changed(&view(1, &ALL), &set(wanted)), next.map(|it| decided_by(2, it)));
    }
    assert_eq!(changed(&decided_by(1, &[0]), &set(&[])), None);
    assert_eq!(changed(&decided_by(1, &[8]), &set(&[0, 8])), Some(decided_by(2, &[8, 0])));
}

#[test]
fn the_coordinators_of_a_ring_change_in_a_stable_view() {
    let ring = |members: usize| Ring::of((0..members).map(Id::from));
    let (old, new) = (vec![Id::from(8)], vec![Id::from(9)]);
    let stable = |epoch, by: &[Id]| ring::View::stable(epoch, ring(3)).decided_by(by.to_vec());
    assert_eq!(changed(&stable(4, &old), &set(&[9])), Some(stable(5, &new)));
    let joint = ring::View::joint(4, ring(3), ring(4)).decided_by(old);
    assert_eq!(changed(&joint, &set(&[9])), None);
    assert_eq!(recovered(&joint, &set(&[9])).map(|view| view.epoch), Some(4 + RECOVERY_GAP));
    let request = ring::View::request(4, set(&[9])).unwrap();
    assert_eq!(ring::View::requested(&request), Some((4, &set(&[9]))));
    assert_eq!(ring::View::requested(&ring::Report::Reform { epoch: 4, lost: set(&[9]) }), None);
}

#[test]
fn a_recovered_view_keeps_the_members_and_has_a_coordinator() {
    let next = recovered(&view(7, &ALL), &set(&[2, 8]));
    assert_eq!(next, Some(decided_by(7 + RECOVERY_GAP, &[2, 8])));
    assert_eq!(recovered(&view(7, &ALL), &set(&[])), None);
}

#[test]
fn a_request_is_proposed_in_its_own_epoch() {
    let mut this = reconfigurable(0);
    assert!(this.ignores(OPERATOR, request(0, &[0, 1, STANDBY])));
    assert_eq!(this.hears(OPERATOR, request(2, &[0, 1, STANDBY])), []);
    this.hears(1, install(view(2, &ALL)));
    this.fires(Timer::Drive);
    assert_eq!(proposed(&mut this), Some(decided_by(3, &[0, 1, STANDBY])));
    let sent = this.hears(1, Msg::Accepted(Accepted { epoch: 3, ballot: ballot(1, 0) }));
    let told: Vec<_> = sent.iter().map(|(to, _)| *to).collect();
    assert_eq!(told, [1, 2, HEAD, MIDDLE, TAIL, STANDBY]);
    assert!(known(&this).reports.is_empty());
}

#[test]
fn a_change_of_the_members_goes_first_and_is_not_hidden_by_a_request() {
    let mut this = reconfigurable(0);
    this.hears(OPERATOR, request(1, &[0, 1]));
    this.hears(OPERATOR + 1, Msg::Report(Report::Reform { epoch: 1, lost: set(&[TAIL]) }));
    assert_eq!(proposed(&mut this), Some(view(2, &[HEAD, MIDDLE])));
}

#[test]
fn a_coordinator_that_is_not_reconfigurable_takes_no_part_in_a_change() {
    let mut this = coordinator(0, &ALL);
    assert!(this.ignores(OPERATOR, request(1, &[0, 1])));
    assert!(this.ignores(1, accept(ballot(1, 1), decided_by(2, &[0, 1]))));
    assert!(this.ignores(STANDBY, install(view(2, &ALL))));
    this.fires(expire(HEAD));
    this.hears(1, install(view(4, &ALL)));
    assert_eq!(this.timer(&expire(HEAD)), None);
    assert_eq!(this.hears(HEAD, heartbeat(1, 1)).len(), 2, "the view, and a grant");
}

#[test]
fn a_vote_is_for_one_change_and_ends_all_grants() {
    let mut this = reconfigurable(0);
    let both = view(2, &[HEAD, MIDDLE]).decided_by(Id::vec_from(0..2));
    for refused in [decided_by(2, &[0]), decided_by(3, &[0, 1]), both] {
        assert!(this.ignores(1, accept(ballot(1, 1), refused)));
    }
    this.hears(1, accept(ballot(1, 1), teaching(2, &ALL)));
    assert!(known(&this).accepted.is_some() && grants(&mut this, HEAD, 1));
    this.hears(1, accept(ballot(2, 1), decided_by(2, &[0, 1])));
    assert!(!grants(&mut this, HEAD, 2));
    this.hears(1, install(decided_by(2, &[0, 1])));
    assert_eq!(this.hears(HEAD, heartbeat(3, 1)), [(HEAD, install(decided_by(2, &[0, 1])))]);
    assert!(grants(&mut this, HEAD, 4));
}

#[test]
fn grants_are_assumed_after_a_change_and_after_a_gap() {
    for (next, is_assumed) in
        [(view(2, &ALL), false), (decided_by(2, &[0, 1]), true), (view(3, &ALL), true)]
    {
        let mut this = reconfigurable(0);
        this.fires(expire(TAIL));
        this.hears(1, install(next));
        assert_eq!(known(&this).leases[&Id::from(TAIL)], is_assumed);
        assert_eq!(this.timer(&expire(TAIL)).is_some(), is_assumed);
    }
}

#[test]
fn decided_views_are_accepted_from_unknown_coordinators() {
    let mut this = reconfigurable(0);
    assert!(this.ignores(STANDBY, install(view(u64::MAX / 2, &ALL))));
    assert!(this.ignores(STANDBY, prepare(ballot(1, STANDBY), view(1, &ALL))));
    assert!(this.ignores(STANDBY, accept(ballot(1, STANDBY), teaching(2, &ALL))));
    let sent = this.hears(STANDBY, prepare(ballot(1, STANDBY), decided_by(4, &[0, STANDBY])));
    assert!(matches!(sent[..], [(STANDBY, Msg::Promise(_))]));
    this.hears(OPERATOR, install(view(5, &ALL)));
    assert_eq!(known(&this).decided.epoch, 5);
}

#[test]
fn a_removed_coordinator_only_tells_the_newer_view() {
    let (mut this, next) = (reconfigurable(0), decided_by(2, &[1, 2]));
    this.hears(1, install(next.clone()));
    assert_eq!(this.hears(2, prepare(ballot(1, 2), view(1, &ALL))), [(2, install(next))]);
    this.fires(suspect(TAIL));
    assert!(known(&this).suspects.is_empty());
    this.fires(expire(TAIL));
    assert!(!known(&this).leases[&Id::from(TAIL)]);
}

#[test]
fn a_standby_begins_no_ballot_for_an_urgent_report() {
    let mut this = solo(Coordinator::new(Vec::new(), Timeouts::default()), 0, view(1, &[HEAD]));
    this.fires(suspect(HEAD));
    this.hears(1, install(view(2, &[HEAD]).decided_by(Id::vec_from(1..3))));
    assert_eq!(this.hears(NEWCOMER, Msg::Report(Report::BeginAnew { epoch: 2 })), []);
}

#[test]
fn a_standby_that_becomes_a_coordinator_gives_each_member_time() {
    let mut this = reconfigurable(0);
    this.fires(suspect(HEAD));
    this.hears(1, install(decided_by(2, &[1, 2])));
    assert_eq!(known(&this).suspects, set(&[HEAD]));
    this.fires(suspect(TAIL));
    this.hears(1, install(decided_by(3, &[0, 1, 2])));
    assert!(known(&this).suspects.is_empty());
    assert_eq!(this.timer(&suspect(TAIL)), Some(Timeouts::default().first_heartbeat));
}

#[test]
fn a_coordinator_that_has_been_a_standby_proposes_no_learner_until_it_hears_a_member_again() {
    let mut this = reconfigurable(0);
    grants(&mut this, HEAD, 1);
    this.hears(1, install(decided_by(2, &[1, 2])));
    this.hears(1, install(decided_by(1002, &[0])));
    this.hears(NEWCOMER, JOIN);
    assert_eq!(known(&this).decided.learner, None);
    grants(&mut this, HEAD, 2);
    this.fires(Timer::Drive);
    assert_eq!(known(&this).decided.learner(), Some(NEWCOMER.into()));
}
