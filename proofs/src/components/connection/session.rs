//! A model of the ids by which a gateway tells its client's operations apart.
//!
//! It runs a chain's gateway, which restarts once. Any request and any reply may arrive at any
//! time, and again.

use crate::chain::access::ProofStore;
use crate::components::{System, steps};
use chainring_model::Without;
use chainring_model::chain::msg::{Invoke, Reply};
use chainring_model::chain::{Actor, ActorState, Gateway, Message, Reads, Timeouts, View};
use chainring_model::kv::{Op, OpId, Outcome};
use chainring_model::session::Sessions;
use stateright::{Model, Property};

const STARTS: &str = "exactly the new operations of a free lane start";
const ENDS: &str = "exactly the operation in flight is ended by its reply";
const KNOWN: &str = "a gateway knows which ids are old";

const REPLICA: usize = 0;
const GATEWAY: usize = 1;
const CLIENT: usize = 2;

pub(super) fn system() -> System {
    System::new(
        "connection-session",
        "1 gateway with 2 lanes and 1 restart; requests and replies of 3 numbers and 3 \
         incarnations, in any order and repeated",
        |forgets: Option<()>| Session { forgets_incarnation: forgets.is_some() },
        &[("a gateway starts with its old incarnation", (), STARTS)],
    )
}

struct Session {
    forgets_incarnation: bool,
}

#[derive(Clone, Debug, Hash)]
struct World {
    gateway: ActorState<ProofStore>,
    starts: u32,
    /// For each lane: the last operation that has started since then, and whether it has ended.
    lanes: [Option<(u64, bool)>; 2],
    broken: Option<&'static str>,
}

#[derive(Clone, Copy, Debug)]
enum Action {
    Invoke(OpId),
    Reply(OpId),
    Restart,
}

fn actor() -> Actor<ProofStore, Without> {
    let (view, timeouts) = (View::new(1, vec![REPLICA.into()]), Timeouts::default());
    Actor::Gateway(Gateway::with(CLIENT.into(), None, view, timeouts, Without(None)))
}

fn ids() -> impl Iterator<Item = OpId> {
    let id = |n: u32| OpId {
        gateway: GATEWAY.into(),
        incarnation: 1 + n % 3,
        lane: n / 3 % 2,
        seq: u64::from(1 + n / 6),
    };
    (0..18).map(id)
}

impl World {
    fn start(disk: ProofStore, starts: u32) -> Self {
        let gateway = steps::start(&actor(), GATEWAY, disk);
        World { gateway, starts, lanes: [None; 2], broken: None }
    }

    /// Returns whether the gateway's answers about an id fit what it has done.
    fn knows(&self, id: &OpId) -> bool {
        let ActorState::Gateway(gateway) = &self.gateway else { return false };
        let last = self.lanes[id.lane as usize].map(|(seq, _)| (self.starts, seq));
        let is_past = (id.incarnation, id.seq) <= last.unwrap_or((self.starts, 0));
        // No client has an id of a later incarnation.
        (id.incarnation > self.starts || gateway.has_come_to(id) == is_past)
            && gateway.is_newest(id) == (last == Some((id.incarnation, id.seq)))
    }
}

impl Model for Session {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let mut disk = ProofStore::default();
        Gateway::init(&mut disk);
        vec![World::start(disk, 1)]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        actions.extend(ids().flat_map(|id| [Action::Invoke(id), Action::Reply(id)]));
        actions.extend((world.starts == 1).then_some(Action::Restart));
    }

    fn next_state(&self, before: &World, action: Action) -> Option<World> {
        let mut world = before.clone();
        let mut deliver =
            |src, msg| steps::deliver(&actor(), &mut world.gateway, (src, GATEWAY, msg));
        match action {
            Action::Invoke(id) => {
                let invoke = Invoke { id, key: "x".into(), op: Op::Delete, reads: Reads::Any };
                let sent = deliver(CLIENT, Message::Invoke(invoke));
                let starts =
                    sent.iter().any(|it| matches!(&it.2, Message::Request(it) if it.id == id));
                let lane = &mut world.lanes[id.lane as usize];
                let is_new = lane.is_none_or(|(last, has_ended)| has_ended && id.seq > last);
                world.broken =
                    (starts != (is_new && id.incarnation == world.starts)).then_some(STARTS);
                *lane = starts.then_some((id.seq, false)).or(*lane);
            }
            Action::Reply(id) => {
                let sent = deliver(REPLICA, Message::Reply(Reply { id, outcome: Outcome::Done }));
                let ends = sent.iter().any(|it| matches!(it.2, Message::Return(_)));
                let lane = &mut world.lanes[id.lane as usize];
                let is_awaited = *lane == Some((id.seq, false)) && id.incarnation == world.starts;
                world.broken = (ends != is_awaited).then_some(ENDS);
                *lane = ends.then_some((id.seq, true)).or(*lane);
            }
            Action::Restart if self.forgets_incarnation => {
                world = World { starts: 2, ..self.init_states().remove(0) };
            }
            Action::Restart => {
                let ActorState::Gateway(gateway) = world.gateway else { return None };
                world = World::start(gateway.store, 2);
            }
        }
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            always(STARTS, |_, it| it.broken != Some(STARTS)),
            always(ENDS, |_, it| it.broken != Some(ENDS)),
            always(KNOWN, |_, it| ids().all(|id| it.knows(&id))),
            sometimes("a lane is used after the restart", |_, it| {
                it.starts == 2 && it.lanes[1] == Some((3, true))
            }),
        ]
    }
}
