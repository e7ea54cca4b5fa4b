//! Tests of the ring's mapping with more keys, token ranges and pages than a model has.

use chainring_model::Without;
use chainring_model::coordinator::{self, msg::Install, recovered};
use chainring_model::kv::{Op, OpId};
use chainring_model::ring::msg::Invoke;
use chainring_model::ring::{
    Gateway, Msg, Node, Oracle, Ring, RingActor, RingState, Timeouts, Timer, View,
};
use chainring_proofs::refinement::ring::map;
use chainring_proofs::refinement::{Call, Event};
use chainring_proofs::ring::world::{ProofActor, ProofStore};
use stateright::actor::{Actor, Command, Id, Out};
use std::borrow::Cow;
use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;

const GATEWAY: usize = 4;
const ORACLE: usize = 5;
const CLIENT: usize = 6;

/// Four nodes, a gateway and an oracle, on a network that keeps the order of messages.
struct Cluster {
    actors: Vec<(ProofActor, RingState<ProofStore>)>,
    network: VecDeque<(Id, Id, Msg)>,
    /// The node that receives nothing.
    deaf: Option<Id>,
    /// Changes each message before the check sees it.
    falsify: fn(&mut Msg),
    /// The names of the steps and exemptions so far.
    taken: BTreeSet<&'static str>,
    seq: u64,
}

impl Cluster {
    fn new(falsify: fn(&mut Msg)) -> Self {
        let (old, new) =
            (Ring::with((0..3).map(Id::from), 4, 3), Ring::with((0..4).map(Id::from), 4, 3));
        let view = View::stable(1, old.clone()).decided_by(vec![ORACLE.into()]);
        let (mut store, mechanisms) = (ProofStore::default(), Without(None));
        Node::init(&mut store, view.clone());
        Gateway::init(&mut store, view.clone());
        let node = Node::with(4, Timeouts::default(), mechanisms).parts(3).fetching(2);
        let gateway = Gateway::with(vec![CLIENT.into()], 4, None, Timeouts::default(), mechanisms);
        let plan = vec![(old.clone(), new.clone()), (old, new.clone()), (new.clone(), new)];
        let oracle = Oracle { view, plan, told: Id::vec_from(0..ORACLE), mechanisms };
        let mut actors = vec![RingActor::Node(node); GATEWAY];
        actors.extend([RingActor::Gateway(gateway), RingActor::Oracle(oracle)]);
        let started = actors.into_iter().enumerate().map(|(id, actor)| {
            let state = actor.on_start(id.into(), &Some(store.clone()), &mut Out::new());
            (actor, state)
        });
        let (network, taken) = Default::default();
        Cluster { actors: started.collect(), network, deaf: None, falsify, taken, seq: 0 }
    }

    fn call(&mut self, id: Id, event: Event<'_, ProofActor>) -> Result<(), String> {
        let Some((actor, before)) = self.actors.get(usize::from(id)) else { return Ok(()) };
        let (mut after, mut out) = (Cow::Borrowed(before), Out::new());
        match event {
            Event::Deliver(src, msg) => actor.on_msg(id, &mut after, src, msg.clone(), &mut out),
            Event::Timeout(timer) => actor.on_timeout(id, &mut after, timer, &mut out),
            Event::Start(_) => unreachable!(),
        }
        let mut out = Vec::from_iter(out);
        for command in &mut out {
            if let Command::Send(dst, msg) = command {
                self.network.push_back((id, *dst, msg.clone()));
                (self.falsify)(msg);
            }
        }
        let steps = Call { actor, id, event, before, after: &after, out: &out }.check(map)?;
        self.taken.extend(steps.exemption.map(|it| it.name));
        self.taken.extend(steps.taken.iter().map(|(_, step)| step));
        self.actors[usize::from(id)].1 = after.into_owned();
        Ok(())
    }

    /// Makes a call, and delivers all messages that follow from it.
    fn settle(&mut self, id: usize, event: Event<'_, ProofActor>) -> Result<(), String> {
        self.call(id.into(), event)?;
        while let Some((src, dst, msg)) = self.network.pop_front() {
            if Some(dst) != self.deaf {
                self.call(dst, Event::Deliver(src, &msg))?;
            }
        }
        Ok(())
    }

    fn invoke(&mut self, mut keys: Range<u8>, op: Op) -> Result<(), String> {
        keys.try_for_each(|key| {
            self.seq += 1;
            let id =
                OpId { gateway: GATEWAY.into(), incarnation: 1, lane: key.into(), seq: self.seq };
            let invoke = Msg::Invoke(Invoke { id, key: vec![key].into(), op: op.clone() });
            self.settle(GATEWAY, Event::Deliver(CLIENT.into(), &invoke))
        })
    }
}

/// Writes, deletes and purges keys, and moves them through two joint views. Returns the steps.
fn run(falsify: fn(&mut Msg)) -> Result<Vec<&'static str>, String> {
    let mut cluster = Cluster::new(falsify);
    cluster.invoke(0..40, Op::Increment(1))?;
    cluster.deaf = Some(0.into());
    cluster.invoke(30..60, Op::Increment(1))?;
    cluster.invoke(0..10, Op::Delete)?;
    cluster.deaf = None;
    cluster.settle(1, Event::Timeout(&Timer::Sweep))?;
    for view in 0..3 {
        cluster.settle(ORACLE, Event::Timeout(&Timer::Decide(view)))?;
    }
    assert_eq!(cluster.actors[3].1.view().map(|view| view.epoch), Some(4));
    cluster.settle(3, Event::Timeout(&Timer::Sweep))?;
    cluster.settle(0, Event::Timeout(&Timer::Repair))?;
    cluster.invoke(0..60, Op::Get)?;
    Ok(Vec::from_iter(cluster.taken))
}

#[test]
fn a_ring_that_purges_and_moves_takes_every_step() {
    assert_eq!(
        run(|_| {}).unwrap().join(" "),
        "accept answer attempt complete decide finish finish_fetch install invoke is_requested \
         prepare propose purge raise_floor repair send_held send_reply send_rows take_rows"
    );
}

#[test]
fn a_false_message_fails() {
    macro_rules! fails {
        ($variant:ident, |$it:ident| $change:expr, $failure:literal) => {
            let found = run(|msg| {
                if let Msg::$variant($it) = msg {
                    $change;
                }
            });
            assert!(found.as_ref().is_err_and(|it| it.contains($failure)), "{found:?}");
        };
    }
    fails!(Rows, |page| page.more = false, "no step sends Rows");
    fails!(Rows, |page| page.rows.retain(|row| *row.key != [35]), "no step sends Rows");
    fails!(Rows, |page| page.floors.version += 1, "the floors of a page");
    fails!(Rows, |page| page.rows.iter_mut().for_each(|it| it.content.recent.clear()), "one value");
    fails!(Copies, |page| page.epoch += 1, "no step sends Rows");
    fails!(Vote, |vote| vote.voted = true, "no step sends Vote");
    fails!(Vote, |vote| vote.value = None, "a ballot stands for one value");
    fails!(Vote, |vote| vote.id.seq += 1, "names the operation");
    fails!(Promise, |promise| promise.accepted = Default::default(), "no step sends Promise");
    fails!(Promise, |promise| promise.content.version += 1, "a ballot stands for one value");
    fails!(Accepted, |accepted| accepted.ballot.epoch += 1, "reply in the epoch");
    fails!(Accept, |accept| accept.content.version += 1, "a ballot is used once");
    fails!(Held, |held| held.ballot.n += 1, "`send_held` breaks");
}

#[test]
fn recovery_is_exempt_only_while_keys_move() {
    for is_moving in [false, true] {
        let mut cluster = Cluster::new(|_| {});
        if is_moving {
            cluster.settle(ORACLE, Event::Timeout(&Timer::Decide(0))).unwrap();
        }
        let view = recovered(cluster.actors[3].1.view().unwrap(), &[CLIENT.into()].into()).unwrap();
        let install = Msg::Views(coordinator::Msg::Install(Install { view }));
        cluster.call(3.into(), Event::Deliver(CLIENT.into(), &install)).unwrap();
        assert_eq!(cluster.taken.contains("recovery of a moving ring"), is_moving);
    }
}
