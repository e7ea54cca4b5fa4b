use super::*;
use crate::ring::Ring;
use crate::store::MapStore;
use stateright::actor::Command;

type Ours = MapStore<Key, Row>;

/// A gateway of this client that has started, in a ring of these nodes.
fn started(client: Id, nodes: &[Id]) -> (Gateway<Ours>, GatewayState<Ours>) {
    let gateway = Gateway::new(vec![client], 16, Timeouts::default());
    let mut store = Ours::default();
    Gateway::init(&mut store, View::stable(1, Ring::of(nodes.iter().copied())));
    let RingState::Gateway(state) = gateway.on_start(&Some(store), &mut Out::new()) else {
        panic!("it has a store");
    };
    (gateway, state)
}

#[test]
fn what_no_store_takes_is_refused() {
    let (own, client, node) = (Id::from(1), Id::from(2), Id::from(0));
    let (gateway, state) = started(client, &[node]);
    let id = OpId { gateway: own, incarnation: 1, lane: 0, seq: 1 };
    let key = kv::Key::from(vec![b'k'; MAX_KEY_BYTES + 1]);
    let (mut state, mut out) = (Cow::Owned(state), Out::new());
    let invoke = Msg::Invoke(Invoke { id, key, op: Op::Get });
    gateway.on_msg(own, &mut state, client, invoke, &mut out);
    let outcome = Outcome::Refused(Refusal::TooLarge);
    let refused = Msg::Return(Return { id, outcome });
    assert!(matches!(&out[..], [Command::Send(to, said)] if *to == client && *said == refused));
}

#[test]
fn replicas_are_given_time_for_large_values() {
    let (own, client, nodes) = (Id::from(4), Id::from(5), [0, 1, 2].map(Id::from));
    let (gateway, state) = started(client, &nodes);
    let usual = Timeouts::default().resend;
    let id = OpId { gateway: own, incarnation: 1, lane: 0, seq: 1 };
    let ballot = Ballot { epoch: 1, n: 1, gateway: own, incarnation: 1 };
    // How long the gateway waits before it asks again, when it has heard these answers.
    let patience = |op: Op, answers: Vec<(Id, Msg)>| {
        let (mut state, mut out) = (Cow::Owned(state.clone()), Out::new());
        let invoke = Msg::Invoke(Invoke { id, key: "k".into(), op });
        gateway.on_msg(own, &mut state, client, invoke, &mut out);
        for (node, answer) in answers {
            gateway.on_msg(own, &mut state, node, answer, &mut out);
        }
        let set = out.iter().rev().find_map(|command| match command {
            Command::SetTimer(Timer::Resend(0), after) => Some(after.clone()),
            _ => None,
        });
        set.expect("it asks again")
    };
    let value = |bytes: usize| Value::from(vec![0; bytes]);
    for (bytes, times) in [(1000, 1), (kv::MAX_VALUE_BYTES, 9)] {
        let longer = usual.start * times..usual.end * times;
        let value = value(bytes);
        let vote = Vote { epoch: 1, id, accepted: ballot, voted: true, value: Some(value.clone()) };
        assert_eq!(patience(Op::Get, vec![(nodes[0], Msg::Vote(vote))]), longer);
        let (accepted, content) = (Ballot::default(), Content::default());
        let promise = Msg::Promise(Promise { id, ballot, accepted, voted: false, content });
        let promises = [nodes[0], nodes[1]].map(|node| (node, promise.clone()));
        assert_eq!(patience(Op::Put(value), promises.to_vec()), longer);
    }
}
