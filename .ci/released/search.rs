//! Searches both released actors with stateright's own model of actors.

use crate::{Chain, ChainStore, Ring, RingStore};
use chainring_model::kv::{Key, Op, Outcome};
use chainring_model::{chain, ring};
use stateright::actor::{Actor, ActorModel, Id, Network, Out};
use stateright::{Checker, Expectation, Model};
use std::borrow::Cow;

/// An actor with its first store, which stateright's model cannot give it.
#[derive(Clone)]
struct Initialized<A: Actor> {
    actor: A,
    store: Option<A::Storage>,
}

impl<A: Actor<Random = ()>> Initialized<A> {
    fn call<T>(out: &mut Out<Self>, handler: impl FnOnce(&mut Out<A>) -> T) -> T {
        let mut commands = Out::new();
        let result = handler(&mut commands);
        out.append(&mut commands);
        result
    }
}

impl<A: Actor<Random = ()>> Actor for Initialized<A> {
    type Msg = A::Msg;
    type Timer = A::Timer;
    type State = A::State;
    type Storage = A::Storage;
    type Random = ();

    fn on_start(&self, id: Id, _: &Option<A::Storage>, out: &mut Out<Self>) -> A::State {
        Self::call(out, |out| self.actor.on_start(id, &self.store, out))
    }

    fn on_msg(&self, id: Id, state: &mut Cow<A::State>, src: Id, msg: A::Msg, out: &mut Out<Self>) {
        Self::call(out, |out| self.actor.on_msg(id, state, src, msg, out));
    }
}

/// Each client counts a key up twice.
fn operations() -> Vec<(Key, Op)> {
    vec![("x".into(), Op::Increment(1)); 2]
}

/// Requires that the second operation can return 2, and that each returns its own number.
fn search<A>(actors: Vec<(A, Option<A::Storage>)>, returned: fn(&A::Msg) -> Option<(u64, &Outcome)>)
where
    A: Actor<Random = (), Msg: Ord + Send + Sync, Timer: Ord + Send + Sync> + Send + Sync + 'static,
    A: Actor<State: Send + Sync, Storage: Send + Sync>,
{
    let actors = actors.into_iter().map(|(actor, store)| Initialized { actor, store });
    let model = ActorModel::<_, _, ()>::new(returned, ())
        .actors(actors)
        .init_network(Network::new_unordered_nonduplicating([]))
        .property(Expectation::Always, "each operation counts once", |model, state| {
            let mut returned = state.network.iter_all().filter_map(|it| (model.cfg)(it.msg));
            returned.all(|(seq, outcome)| *outcome == Outcome::Number(seq as i64))
        })
        .property(Expectation::Sometimes, "both operations return", |model, state| {
            state.network.iter_all().filter_map(|it| (model.cfg)(it.msg)).any(|(seq, _)| seq == 2)
        });
    model.checker().spawn_bfs().join().assert_properties();
}

pub fn chain() {
    let view = chain::View::new(1, Id::vec_from(0..2));
    let timeouts = chain::Timeouts::default();
    let [mut of_replica, mut of_gateway] = [(); 2].map(|()| ChainStore::default());
    chain::Replica::init(&mut of_replica, view.clone());
    chain::Gateway::init(&mut of_gateway);
    let replica = (Chain::Replica(chain::Replica::new(timeouts.clone())), Some(of_replica));
    let gateway = Chain::Gateway(chain::Gateway::new(3.into(), None, view, timeouts));
    let reads = chain::Reads::Tail;
    let script = chain::Script { gateway: 2.into(), reads, lanes: vec![operations()], lists: None };
    let actors =
        vec![replica.clone(), replica, (gateway, Some(of_gateway)), (Chain::Script(script), None)];
    search(actors, |msg| match msg {
        chain::Msg::Return(returned) => Some((returned.id.seq, &returned.outcome)),
        _ => None,
    });
}

pub fn ring() {
    let view = ring::View::stable(1, ring::Ring::with(Id::vec_from(0..2), 1, 3));
    let timeouts = ring::Timeouts::default();
    let [mut of_node, mut of_gateway] = [(); 2].map(|()| RingStore::default());
    ring::Node::init(&mut of_node, view.clone());
    ring::Gateway::init(&mut of_gateway, view);
    let node = (Ring::Node(ring::Node::new(ring::RECENT, timeouts.clone())), Some(of_node));
    let gateway = Ring::Gateway(ring::Gateway::new(vec![3.into()], ring::RECENT, timeouts));
    let script = ring::Script { gateway: 2.into(), lane: 0, ops: operations(), lists: None };
    let actors =
        vec![node.clone(), node, (gateway, Some(of_gateway)), (Ring::Script(script), None)];
    search(actors, |msg| match msg {
        ring::Msg::Return(returned) => Some((returned.id.seq, &returned.outcome)),
        _ => None,
    });
}
