use super::*;
use crate::chain::Reads;
use crate::chain::msg::Durable;
use crate::store::MapStore;

pub type Ours = MapStore<Key, Row>;

/// A replica that starts with this view, and with these rows beside it; and what it puts out
/// then.
pub fn started(
    replica: &Replica<Ours>,
    own: Id,
    view: View,
    rows: impl IntoIterator<Item = (Key, Row)>,
) -> (ReplicaState<Ours>, Out<ChainActor<Ours>>) {
    let (mut store, mut out) = (Ours::default(), Out::new());
    Replica::init(&mut store, view);
    rows.into_iter().for_each(|(key, row)| store.put(key, row));
    let ChainState::Replica(state) = replica.on_start(own, &Some(store), &mut out) else {
        panic!("it has a store");
    };
    (state, out)
}

/// The head of this chain, which retains so much, after so many writes of so many bytes.
fn written(chain: Vec<Id>, retained: usize, writes: u64, bytes: usize) -> ReplicaState<Ours> {
    let (own, gateway) = (Id::from(0), Id::from(4));
    let replica = Replica::new(Timeouts::default()).retaining(retained);
    let view = View::new(1, chain).decided_by(vec![Id::from(9)]);
    let (state, _) = started(&replica, own, view, []);
    let (mut state, value) = (Cow::Owned(state), kv::Value::from(vec![b'v'; bytes]));
    for seq in 1..=writes {
        let id = OpId { gateway, incarnation: 1, lane: 0, seq };
        let (op, reads) = (Op::Put(value.clone()), Reads::Any);
        let request = Msg::Request(Request { id, key: "x".into(), op, reads });
        replica.on_msg(own, &mut state, gateway, request, &mut Out::new());
        let durable = Msg::Durable(Durable { term: state.progress.term, index: seq });
        replica.on_msg(own, &mut state, own, durable, &mut Out::new());
    }
    replica.on_timeout(own, &mut state, &Timer::Heartbeat, &mut Out::new());
    state.into_owned()
}

#[test]
fn no_value_stays_in_the_log() {
    let log = |retained| {
        let state = written(vec![Id::from(0)], retained, 3, KEPT_BYTES + 9);
        assert_eq!(state.committed, 3);
        let (first, last) = (Key::Log(0), Key::Log(u64::MAX));
        state.store.scan(Bound::Included(&first), Bound::Included(&last), 9)
    };
    assert_eq!(log(0), []);
    let kept = log(1 << 20);
    assert!(!kept.is_empty());
    assert!(kept.iter().all(|(_, row)| matches!(row, Row::Touched { .. })));
}

#[test]
fn long_values_fill_a_window() {
    let state = written(vec![Id::from(0), Id::from(1)], 0, 70, kv::MAX_VALUE_BYTES);
    assert_eq!(state.window.len(), 64);
}

/// What is missing in the middle is missing for good: a member that returns is told to begin
/// anew where its next entry is before the gap.
#[test]
fn a_log_with_a_gap_has_only_what_is_behind_it() {
    let mut held = Held::default();
    for index in [3, 4, 7, 8] {
        held.add(index, &"key".into(), 1 << 20);
    }
    let has = |held: &Held| [3, 4, 5, 7, 8, 9].map(|from| held.has(from, 8));
    assert_eq!(has(&held), [false, false, false, true, true, true]);
    assert!(!held.has(7, 9), "the newest entry is not among them");
    assert_eq!(held.bytes, 4 * retained_bytes(&"key".into()));
    assert!(!held.has(9, 9), "nor is it of use to one that lacks no other");
    held.remove(4);
    assert_eq!(held.bytes, 2 * retained_bytes(&"key".into()));
    assert_eq!(has(&held), [false, false, false, true, true, true]);
}
