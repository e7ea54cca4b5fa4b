//! Two chains, their movers, an operator and the clients.

use super::chain::{Chain, Fault, KEY};
use super::refinement::Spec;
use chainring_commands::move_state::step::{Report, Step};
use chainring_commands::move_state::{Mode, Outcome, Plan, Role, Status};
use chainring_commands::mover::{Request, Wish, first_step, next_step};
use chainring_commands::shard_map::Selection;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Rule {
    NotesWrites,
    SealEndsOwnership,
    AppliesInOrder,
    SealIsFinal,
    Erases,
}

/// The bounds of a model, and the rule that a mutant lacks.
#[derive(Clone, Copy)]
pub(super) struct Setup {
    pub moves: u8,
    pub writes: u8,
    pub cancels: bool,
    pub replaces: bool,
    pub lacks: Option<Rule>,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Action {
    Write(usize, u8),
    Order,
    Cancel(usize),
    AskOwn(usize),
    AskOther(usize),
    Deliver(usize, String),
    Replace(usize),
    DeliverLate(String),
}

#[derive(Clone, Debug, Hash, PartialEq)]
enum Mover {
    Idle,
    /// It has the status of its own chain, and not yet that of the other.
    Asks(Box<Status>),
    /// It has sent a step, and remembers the plan of its own chain.
    Waits(Box<(Message, Option<Plan>)>),
}

#[derive(Clone, Debug, Hash, PartialEq)]
struct Message {
    request: Request,
    /// For a page: where the specification's log ended when it was read.
    through: u8,
}

#[derive(Clone, Debug, Hash, PartialEq)]
pub(super) struct World {
    chains: [Chain; 2],
    movers: [Mover; 2],
    /// The last step of the mover that was replaced.
    late: Option<Message>,
    /// The last value that a client has written. 0 is none.
    pub latest: u8,
    writes: u8,
    has_cancelled: bool,
    pub spec: Spec,
}

impl Message {
    fn name(&self) -> String {
        format!("{:?}", self.request.1).chars().take_while(char::is_ascii_alphabetic).collect()
    }
}

impl World {
    pub fn new(setup: &Setup) -> World {
        let mut world = World {
            chains: [0, 1].map(Chain::new),
            movers: [Mover::Idle, Mover::Idle],
            late: None,
            latest: 0,
            writes: 0,
            has_cancelled: false,
            spec: Spec::new(setup.moves, setup.writes),
        };
        world.step(setup, Action::Write(0, 1));
        World { writes: 0, ..world }
    }

    pub fn actions(&self, setup: &Setup) -> Vec<Action> {
        let orders = &self.chains[0].status.orders;
        let mut all = Vec::from_iter(self.late.iter().map(|it| Action::DeliverLate(it.name())));
        all.extend((orders.last < setup.moves.into()).then_some(Action::Order));
        for (at, mover) in self.movers.iter().enumerate() {
            let values = (0..3).filter(|it| *it != self.latest && self.writes < setup.writes);
            all.extend(values.map(|value| Action::Write(at, value)));
            let is_source = orders.open.as_ref().is_some_and(|it| it.source as usize == at);
            let cancels = setup.cancels && !self.has_cancelled && is_source;
            all.extend(cancels.then_some(Action::Cancel(at)));
            match mover {
                Mover::Idle => all.extend(self.first_step(at, None).map(|_| Action::AskOwn(at))),
                Mover::Asks(_) => all.push(Action::AskOther(at)),
                Mover::Waits(sent) => {
                    all.push(Action::Deliver(at, sent.0.name()));
                    let replaces = setup.replaces && self.late.is_none();
                    all.extend(replaces.then_some(Action::Replace(at)));
                }
            }
        }
        all
    }

    /// Takes an action, or returns `None` if it is refused.
    pub fn step(&mut self, setup: &Setup, action: Action) -> Option<()> {
        match action {
            Action::Write(at, value) => {
                let (fault, digit) = (self.fault_of_clients(setup, at), value.to_string());
                let words = if value == 0 { &["DEL", KEY][..] } else { &["SET", KEY, &digit] };
                self.chains[at].run(words, fault)?;
                self.spec.write(&self.chains[at], value);
                (self.latest, self.writes) = (value, self.writes + 1);
            }
            Action::Order => {
                let source = self.chains[0].status.ownership.map.place(0, KEY.as_bytes());
                let keys = Selection { prefix: KEY.into(), ..Selection::ALL };
                let wish = Wish { keys, source, target: 1 - source, mode: Mode::Move, watch_ms: 0 };
                let order = wish.order(&self.chains.each_ref().map(|it| it.status.clone())).ok()?;
                let report = self.deliver(setup, Message { request: (0, order), through: 0 });
                self.spec.order(&report.status.orders.open?);
            }
            Action::Cancel(at) => {
                let number = self.chains[0].status.orders.last;
                let step = match self.chains[at].status.ownership.role {
                    Role::Sealed(..) if setup.lacks == Some(Rule::SealIsFinal) => {
                        Step::Reclaim(number)
                    }
                    _ => Step::Cancel(number, Outcome::Cancelled),
                };
                self.deliver(setup, Message { request: (at as u32, step), through: 0 });
                self.has_cancelled = true;
            }
            Action::AskOwn(at) => {
                self.movers[at] = Mover::Asks(self.chains[at].status.clone().into())
            }
            Action::Replace(at) => match std::mem::replace(&mut self.movers[at], Mover::Idle) {
                Mover::Waits(sent) => self.late = Some(sent.0),
                Mover::Idle | Mover::Asks(_) => return None,
            },
            Action::AskOther(at) | Action::Deliver(at, _) => self.run_mover(setup, at),
            Action::DeliverLate(_) => _ = self.deliver(setup, self.late.clone()?),
        }
        Some(())
    }

    fn run_mover(&mut self, setup: &Setup, at: usize) {
        let (next, plan, through) = match std::mem::replace(&mut self.movers[at], Mover::Idle) {
            Mover::Idle => return,
            Mover::Asks(own) => (self.first_step(at, Some(&own)), own.ownership.plan().cloned(), 0),
            Mover::Waits(sent) => {
                let (message, plan) = *sent;
                let (report, (chain, step)) =
                    (self.deliver(setup, message.clone()), message.request);
                let through = if report.page.is_some() { self.spec.end(chain) } else { 0 };
                (next_step(plan.as_ref(), step, report), plan, through)
            }
        };
        if let Some(request) = next {
            self.movers[at] = Mover::Waits((Message { request, through }, plan).into());
        }
    }

    /// Returns what a mover would begin with, by its own chain's earlier or present status.
    fn first_step(&self, at: usize, own: Option<&Status>) -> Option<Request> {
        let mut all = self.chains.each_ref().map(|it| Some(it.status.clone()));
        let own = own.unwrap_or(&self.chains[at].status);
        all[at] = Some(own.clone());
        first_step(own, &all)
    }

    fn deliver(&mut self, setup: &Setup, Message { request, through }: Message) -> Report {
        let (chain, mut step) = (&mut self.chains[request.0 as usize], request.1);
        if let (Step::Apply(page), Some(Rule::AppliesInOrder)) = (&mut step, setup.lacks) {
            page.from = chain.status.progress.position.clone();
            page.to = [&page.from, &page.to].into_iter().max_by_key(|it| it.note).unwrap().clone();
        }
        let keeps_key = step == Step::Erase && setup.lacks == Some(Rule::Erases);
        let (before, fault) = (chain.clone(), Fault { keeps_key, ..Fault::default() });
        let report = chain.take(&step, fault);
        self.spec.take(&before, (&step, through), chain);
        report
    }

    fn fault_of_clients(&self, setup: &Setup, at: usize) -> Fault {
        match (setup.lacks, &self.chains[at].status.ownership.role) {
            (Some(Rule::NotesWrites), _) => Fault { lost: b"MN", ..Fault::default() },
            (Some(Rule::SealEndsOwnership), Role::Sealed(..)) => {
                Fault { hidden: b"m", ..Fault::default() }
            }
            _ => Fault::default(),
        }
    }

    /// Returns the value that a client gets from each chain that answers a `GET`.
    pub fn served(&self, setup: &Setup) -> Vec<u8> {
        let get = |at: usize| match self.chains[at]
            .clone()
            .run(&["GET", KEY], self.fault_of_clients(setup, at))?[..]
        {
            [b'$', b'1', _, _, digit, ..] => Some(digit - b'0'),
            _ => Some(0),
        };
        (0..2).filter_map(get).collect()
    }

    pub fn has_work(&self) -> bool {
        (0..2).any(|at| self.movers[at] != Mover::Idle || self.first_step(at, None).is_some())
    }

    /// Says whether the chains agree on the key's owner, and have nothing left of a move.
    pub fn is_settled(&self) -> bool {
        let [one, other] = self.chains.each_ref().map(|it| &it.status);
        let is_clean = |it: &Chain| {
            let has_only_own = it.owns() || it.stored() == 0;
            has_only_own
                && it.status.ownership.role == Role::Idle
                && it.status.progress.note_bytes == 0
        };
        let is_agreed = one.ownership.map == other.ownership.map && one.orders.open.is_none();
        is_agreed && self.chains.iter().all(is_clean)
    }

    /// Says whether a chain was the source of a move that has ended like this.
    pub fn has_ended(&self, source: usize, how: Outcome) -> bool {
        self.chains[source].status.progress.outcome == Some(how) && self.is_settled()
    }
}
