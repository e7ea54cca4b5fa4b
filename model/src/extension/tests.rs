//! A model whose network carries a chain's released messages and the audit's extensions.

use super::*;
use crate::chain::audit::{self, Auditor, AuditorState, Finding};
use crate::chain::{ChainActor, ChainState, Key, Msg, Replica, Row, Timeouts, View};
use crate::kv::{Op, OpId};
use crate::nested::lift;
use crate::ring::group::{KeyPromise, KeyVote, MAX_KEYS, MAX_VALUE_BYTES};
use crate::ring::msg::Prepare;
use crate::ring::{self, Ballot, Content};
use crate::store::MapStore;
use stateright::actor::{Actor, ActorModel, Id, Network, Out};
use stateright::{Checker, Expectation, Model};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::convert::identity;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

type Store = MapStore<Key, Row>;
type State = (ChainState<Store>, AuditorState);

/// A replica and its auditor, in a chain of three. Members 0 and 1 each run one audit at startup.
struct Member {
    replica: ChainActor<Store>,
    /// The digest of the replica's rows.
    digest: u64,
    /// The feature level that this member's node uses.
    level: u32,
}

impl Member {
    fn send(&self, to: &[Id], msg: Extension, out: &mut Out<Self>) {
        if let Some(packet) = msg.at_level(self.level) {
            out.broadcast(to, &packet);
        }
    }
}

fn audited(id: Id, state: &AuditorState, src: Id, msg: audit::Msg) -> AuditorState {
    let mut state = Cow::Borrowed(state);
    Auditor.on_msg(id, &mut state, src, msg, &mut Out::new());
    state.into_owned()
}

impl Actor for Member {
    type Msg = Packet<Msg>;
    type Timer = chain::Timer;
    type State = State;
    type Storage = Store;
    type Random = ();

    fn on_start(&self, id: Id, _: &Option<Store>, out: &mut Out<Self>) -> State {
        let (mut store, mut nested) = (Store::default(), Out::new());
        Replica::init(&mut store, View::new(1, Id::vec_from(0..3)));
        let replica = self.replica.on_start(id, &Some(store), &mut nested);
        lift(nested, out, Packet::Released, identity, identity);
        let others: Vec<_> = (0..3).map(Id::from).filter(|other| *other != id).collect();
        if usize::from(id) < 2 {
            let (after, upto) = (None, None);
            let ask = Extension::AuditQuestion { epoch: 1, round: 7, committed: 0, after, upto };
            self.send(&others, ask, out);
        }
        let round = audit::Msg::Round { number: 7, others, digests: vec![self.digest] };
        (replica, audited(id, &AuditorState::default(), id, round))
    }

    fn on_msg(&self, id: Id, state: &mut Cow<State>, src: Id, msg: Self::Msg, out: &mut Out<Self>) {
        let (replica, auditor) = state.to_mut();
        match msg {
            Packet::Released(msg) => {
                let (mut part, mut nested) = (Cow::Borrowed(&*replica), Out::new());
                self.replica.on_msg(id, &mut part, src, msg, &mut nested);
                *replica = part.into_owned();
                lift(nested, out, Packet::Released, identity, identity);
            }
            Packet::Extension(Extension::AuditQuestion { round, .. }) => {
                let digests = vec![Some(self.digest)];
                self.send(&[src], Extension::AuditAnswer { round, digests }, out);
            }
            Packet::Extension(Extension::AuditAnswer { round, digests }) => {
                *auditor = audited(id, auditor, src, audit::Msg::Answer { number: round, digests });
                if auditor.finding() == Finding::Outvoted {
                    out.send(id, Packet::Released(audit::resync(1)));
                }
            }
            Packet::Extension(_) => {}
        }
    }
}

/// Returns the names of the `Sometimes` properties that are reached when the members use the given
/// feature levels and member 0's rows have diverged.
fn reachable(levels: [u32; 3]) -> BTreeSet<&'static str> {
    fn has_diverged((replica, _): &State) -> bool {
        matches!(replica, ChainState::Replica(replica) if replica.has_diverged())
    }
    let replica = || ChainActor::Replica(Replica::new(Timeouts::default()));
    let member = |(level, digest)| Member { replica: replica(), digest, level };
    let model = ActorModel::new((), ())
        .actors(levels.into_iter().zip([9, 1, 1]).map(member))
        .init_network(Network::new_unordered_nonduplicating([]))
        .property(Expectation::Sometimes, "sent", |_, it| it.network.len() > 0)
        .property(Expectation::Sometimes, "found", |_, it| has_diverged(&it.actor_states[0]))
        .property(Expectation::Sometimes, "misjudged", |_, it| has_diverged(&it.actor_states[1]));
    model.checker().spawn_bfs().join().discoveries().into_keys().collect()
}

#[test]
fn a_model_carries_extensions_from_their_level_on() {
    assert_eq!(reachable([0, 0, 0]), [].into());
    assert_eq!(reachable([1, 1, 0]), ["sent"].into());
    assert_eq!(reachable([1, 1, 2]), ["sent", "found"].into());
}

#[test]
fn a_released_message_keeps_its_hash_and_its_printed_form() {
    let (hasher, msg) = (BuildHasherDefault::<DefaultHasher>::default(), audit::resync(1));
    assert_eq!(hasher.hash_one(Packet::Released(&msg)), hasher.hash_one(&msg));
    assert_eq!(format!("{:?}", Packet::Released(&msg)), format!("{msg:?}"));
    let answer = |round| Extension::AuditAnswer { round, digests: vec![] }.at_level::<Msg>(1);
    assert_ne!(hasher.hash_one(answer(1)), hasher.hash_one(answer(2)));
}

#[test]
fn the_list_has_the_number_and_the_size_of_each_message() {
    let (most, key) = (u64::MAX, || Some(crate::chain::Key::Data(vec![0; 511].into())));
    let id = OpId { gateway: usize::MAX.into(), incarnation: u32::MAX, lane: u32::MAX, seq: most };
    let accepted = Ballot { epoch: most, n: most, gateway: id.gateway, incarnation: u32::MAX };
    let vote = KeyVote { accepted, voted: true, value: Some(vec![0; MAX_VALUE_BYTES].into()) };
    let (name, ballot) = (crate::kv::Key::from(vec![0; ring::MAX_KEY_BYTES]), accepted);
    let keys = vec![(name.clone(), true); MAX_KEYS];
    let content = Content { version: most, value: vote.value.clone(), recent: Vec::new() };
    let op = Op::Put(vec![0; 4 << 10].into());
    let prepare = Prepare { id, key: name.clone(), ballot };
    let promise = KeyPromise { id, ballot, accepted, voted: true, content: Some(content.clone()) };
    let accept = Accept { id, key: name.clone(), ballot, content, rider: Some(ballot) };
    let largest: [_; LIST.len()] = [
        Extension::AuditQuestion {
            epoch: most,
            round: most,
            committed: most,
            after: key(),
            upto: key(),
        },
        Extension::AuditAnswer { round: most, digests: vec![Some(most); 256] },
        Extension::Busy,
        Extension::Backlog,
        Extension::Executing { command: Some(most) },
        Extension::ReadKeys(ReadKeys { epoch: most, id, keys }),
        Extension::Votes(Votes { id, votes: vec![Some(vote); MAX_KEYS] }),
        Extension::InvokeKeys(vec![Invoke { id, key: name, op }; MAX_KEYS]),
        Extension::PrepareKeys(vec![KeyPrepare { prepare, known: Some(ballot) }; MAX_KEYS]),
        Extension::PromiseKeys(PromiseKeys {
            promises: vec![promise; MAX_KEYS],
            ..Default::default()
        }),
        Extension::AcceptKeys(vec![accept; MAX_KEYS]),
        Extension::AcceptedKeys(vec![Accepted { id, ballot }; MAX_KEYS]),
        Extension::Synced,
        Extension::Stopping,
    ];
    for (msg, listed) in largest.into_iter().zip(LIST) {
        assert_eq!(msg.listed(), listed);
        let packet = Packet::<Msg>::Extension(msg);
        let bytes = bincode::serde::encode_to_vec(&packet, bincode::config::standard()).unwrap();
        assert!(bytes[1] == listed.number && bytes.len() <= listed.max_bytes, "{packet:?}");
    }
}
