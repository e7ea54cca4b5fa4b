use super::*;
use crate::chain::replica::tests::started;
use crate::chain::{Entry, Timeouts};
use crate::kv::{Op, OpId};
use stateright::actor::Command;

/// A removed member begins the chain anew: it commits what it had received, counts from far
/// beyond the lost history, retains nothing of the old one, and takes nothing before it has a
/// lease.
#[test]
fn a_history_that_begins_anew_shares_no_index_with_the_lost_one() {
    let (lost, own, coordinator) = (Id::from(0), Id::from(1), Id::from(9));
    let replica = Replica::new(Timeouts::default()).retaining(1 << 20).alone_with_lease();
    let old = View::new(5, vec![lost, own]).decided_by(vec![coordinator]);
    let id = OpId { gateway: Id::from(4), incarnation: 1, lane: 0, seq: 1 };
    let entry = |seq| Entry { id: OpId { seq, ..id }, key: "x".into(), op: Op::Put("a".into()) };
    let rows = [
        (Key::Committed, Row::Committed { index: 3, keys: 0 }),
        (Key::Log(3), Row::Touched { id, key: "x".into() }),
        (Key::Log(4), Row::Entry(entry(2))),
    ];
    let (mut state, _) = started(&replica, own, old.clone(), rows);
    let install = |state: &mut ReplicaState<_>, view: View| {
        let mut cow = Cow::Borrowed(&*state);
        let msg = Msg::Views(coordinator::Msg::Install(Install { view }));
        replica.on_msg(own, &mut cow, coordinator, msg, &mut Out::new());
        *state = cow.into_owned();
    };
    install(&mut state, View { epoch: 6, chain: vec![lost], ..old.clone() });
    assert!(state.is_whole() && state.committed == 3);
    let learner = Some((Id::from(2), 7));
    install(&mut state, View { epoch: 7, chain: vec![lost], learner, ..old.clone() });
    assert!(state.is_whole() && state.committed == 3, "another one learns, and it keeps all");
    let begun = View { epoch: 8, chain: vec![own], allowed: Some(0), ..old };
    install(&mut state, begun);
    assert_eq!((state.committed, state.keys, state.last()), (8 << 40, 1, 8 << 40));
    let log = (Bound::Included(&Key::Log(0)), Bound::Included(&Key::Log(u64::MAX)));
    assert_eq!(state.store.scan(log.0, log.1, 9), []);
    assert!(!replica.may_acknowledge(own, &state), "it has no lease yet");
}

/// An operator says that the chain is to begin anew from a removed replica: it tells the
/// coordinators, if that word is about the view that it knows, and if its copy is whole.
#[test]
fn an_operators_word_is_passed_on_from_a_whole_copy_alone() {
    let (own, coordinator, operator) = (Id::from(1), Id::from(9), Id::from(77));
    let replica = Replica::new(Timeouts::default());
    let view = View::new(5, vec![Id::from(0)]).decided_by(vec![coordinator]);
    let (mut state, _) = started(&replica, own, view, []);
    let learns = |place| Some(Transfer::Learning { since: 4, place });
    for (transfer, epoch, is_told) in [
        (None, 5, true),
        (None, 4, false),
        (learns(Place::After(None)), 5, false),
        (learns(Place::Resuming), 5, true),
    ] {
        state.transfer = transfer;
        let (mut cow, mut out) = (Cow::Borrowed(&state), Out::new());
        let word = Msg::Views(coordinator::Msg::Report(Report::BeginAnew { epoch }));
        replica.on_msg(own, &mut cow, operator, word.clone(), &mut out);
        let told = out.iter().any(|command| match command {
            Command::Send(dst, msg) => (*dst, msg) == (coordinator, &word),
            _ => false,
        });
        assert_eq!(told, is_told, "{epoch} {:?}", state.transfer);
    }
}
