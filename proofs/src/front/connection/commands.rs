//! Models clients that pipeline commands to one node, using the node's real command queues, retry
//! logic and gateway. A *run* is a group of one connection's commands that are sent together.
//!
//! The chain is abstracted to the guarantees that its own models verify: it executes a batch at
//! most once, atomically, at any time after the batch was sent, even after its deadline. A log
//! entry may fill up after any command. In a read batch with several runs, the first run may hit an
//! uncommitted write and have to be retried at the tail.

use super::events::Event;
use crate::chain::world::ProofStore;
use chainring_model::Without;
use chainring_model::chain::msg::{Invoke, Reply, Return};
use chainring_model::chain::{ChainActor, ChainState, Gateway, Msg, Reads, Timeouts, Timer, View};
use chainring_model::front::queue::{self, Answer, Queue};
use chainring_model::front::resend::{Failure, Step, settle};
use chainring_model::front::rules::Rules;
use chainring_model::kv::{Batch, Op, OpId, Outcome, Value};
use stateright::actor::{self, Actor, Id, Out};
use std::borrow::Cow;
use std::fmt::{self, Display, Formatter};

pub(super) const FORBIDDEN: &[Event] = &[
    Event::ExecutedTwice,
    Event::Overtaken,
    Event::RefusedWrite,
    Event::WrongReply,
    Event::WrongPolicy,
    Event::JobLost,
    Event::ResentInVain,
    Event::Stuck,
];

/// The ids of the replica, the gateway and its client.
const IDS: [usize; 3] = [0, 1, 2];

/// The first of the gateway's request slots whose operations have no deadline.
const PERSISTENT: u32 = 100;

/// The `Answer` variants, indexed by the byte that encodes them in a reply.
const ANSWERS: [Answer; 4] = [Answer::Reply, Answer::NeedsWrite, Answer::Blocked, Answer::TooLarge];

pub(super) type Pipelines = &'static [&'static [Kind]];

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
pub(super) enum Kind {
    Get,
    EventualGet,
    /// A read that finds an expired key, and has to delete it.
    DueGet,
    /// A read whose reply is too large for a log entry.
    LargeGet,
    Set,
    /// A write that makes its whole batch too large for a log entry.
    HugeSet,
    /// A delete that is too large for one log entry, and is split into two commands.
    Delete,
    Push,
    Pop,
}

/// A command's sequence number and kind. A pipeline uses ascending even numbers, so that the second
/// part of a split command can take the next odd number.
#[derive(Clone, Copy, Debug, Hash, PartialEq)]
struct Command(u8, Kind);

impl queue::Command for Command {
    fn reads(&self) -> Option<Reads> {
        match self.1 {
            Kind::Get | Kind::DueGet | Kind::LargeGet | Kind::Pop => Some(Reads::Any),
            Kind::EventualGet => Some(Reads::Eventual),
            Kind::Set | Kind::HugeSet | Kind::Delete | Kind::Push => None,
        }
    }

    fn writes(&self) -> bool {
        self.reads().is_none() || self.is_blocking_pop()
    }

    fn is_blocking_pop(&self) -> bool {
        self.1 == Kind::Pop
    }
}

pub(super) struct Setup {
    pipelines: Pipelines,
    rules: Rules,
    gateway: ChainActor<ProofStore, Without>,
}

#[derive(Clone, Debug, Hash, PartialEq)]
pub(super) struct World {
    clients: Vec<Client>,
    /// The groups of commands that connections have submitted, but that are not yet in a batch.
    waiting: Vec<Run>,
    batches: Vec<Sent>,
    has_missed_deadline: bool,
    /// The length of the Redis list that the clients push to and pop from.
    jobs: u8,
    events: Vec<Event>,
}

#[derive(Clone, Debug, Hash, PartialEq)]
struct Client {
    queue: Queue<Command>,
    was_woken: bool,
    /// The commands that the chain has executed, in execution order.
    executed: Vec<Command>,
    /// The commands that ended without the chain's reply. A timeout counts as a refusal.
    failed: Vec<(Command, Failure)>,
}

#[derive(Clone, Debug, Hash, PartialEq)]
struct Run {
    client: usize,
    commands: Vec<Command>,
    reads: Option<Reads>,
    is_persistent: bool,
}

/// A batch that was sent to the chain. A gateway's request slots are independent, so each batch has
/// its own copy of the gateway's state. This merges states that would differ only in operation ids.
#[derive(Clone, Debug, Hash, PartialEq)]
struct Sent {
    runs: Vec<Run>,
    id: OpId,
    gateway: ChainState<ProofStore>,
    is_late: bool,
    /// The chain's reply, once it has executed the batch.
    outcome: Option<Outcome>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Action {
    Send { client: usize, run: queue::Run },
    Wake { client: usize, skips_read: bool },
    Timeout { client: usize },
    Gather { runs: usize },
    Execute { batch: usize, commands: usize, is_dirty: bool },
    Reply { batch: usize, is_overdue: bool },
    Deadline { batch: usize },
}

impl Display for Action {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let when = |holds, text| if holds { text } else { "" };
        match *self {
            Action::Send { client, run } => {
                let route = if run.reads.is_some() { "as a read" } else { "through the log" };
                let more = when(run.is_persistent, ", without a deadline");
                write!(f, "connection {client} sends {} of its commands {route}{more}", run.count)
            }
            Action::Wake { client, skips_read } => {
                write!(f, "connection {client} is woken{}", when(skips_read, " as first in line"))
            }
            Action::Timeout { client } => write!(f, "the pop of connection {client} times out"),
            Action::Gather { runs } => write!(f, "a batch leaves with {runs} of the waiting runs"),
            Action::Execute { batch, commands, is_dirty } => {
                let more = when(is_dirty, ", whose first run is dirty");
                write!(
                    f,
                    "the chain executes {commands} of the commands of open batch {batch}{more}"
                )
            }
            Action::Reply { batch, is_overdue } => {
                write!(f, "the reply to open batch {batch} arrives{}", when(is_overdue, " late"))
            }
            Action::Deadline { batch } => write!(f, "the deadline of open batch {batch} passes"),
        }
    }
}

impl Setup {
    pub(super) fn new(pipelines: Pipelines, rules: Rules) -> Self {
        let [replica, _, client] = IDS.map(Id::from);
        let view = View::new(1, vec![replica]);
        let gateway = Gateway::with(client, None, view, Timeouts::default(), Without(None));
        let gateway = ChainActor::Gateway(gateway.persistent_from(PERSISTENT));
        Setup { pipelines, rules, gateway }
    }

    /// Returns the initial state. All commands are already queued, but a connection may send any
    /// prefix of its queue at a time.
    pub(super) fn start(&self) -> World {
        let client = |kinds: &&[Kind]| {
            let mut queue = Queue::new(self.rules);
            (0..).zip(*kinds).for_each(|(index, kind)| queue.push(Command(2 * index, *kind)));
            Client { queue, was_woken: false, executed: Vec::new(), failed: Vec::new() }
        };
        let clients = self.pipelines.iter().map(client).collect();
        let (waiting, batches, events) = Default::default();
        World { clients, waiting, batches, has_missed_deadline: false, jobs: 0, events }
    }

    /// Submits the connections' command groups (`runs`) to the gateway as one batch.
    fn invoke(&self, runs: Vec<Run>) -> Sent {
        let ([_, gateway, client], mut store) = (IDS.map(Id::from), ProofStore::default());
        Gateway::init(&mut store);
        let (Run { reads, is_persistent, .. }, out) = (&runs[0], &mut Out::new());
        let lane = if *is_persistent { PERSISTENT } else { 0 };
        let id = OpId { gateway, incarnation: 1, lane, seq: 1 };
        let batch = reads.map_or(Batch::writing(vec![], vec![]), |_| Batch::reading(vec![]));
        let (key, op, reads) = (Batch::chain_key(), Op::of_batch(batch), reads.unwrap_or_default());
        let mut state = Cow::Owned(self.gateway.on_start(gateway, &Some(store), out));
        let invoke = Msg::Invoke(Invoke { id, key, op, reads });
        self.gateway.on_msg(gateway, &mut state, client, invoke, out);
        Sent { runs, id, gateway: state.into_owned(), is_late: false, outcome: None }
    }

    /// Delivers `reply` to the gateway, or fires the batch's deadline timer if `reply` is `None`.
    /// Returns the outcome that the gateway reports to its client, if any.
    fn end(&self, sent: &mut Sent, reply: Option<Outcome>) -> Option<Outcome> {
        let ([replica, gateway, _], id, mut out) = (IDS.map(Id::from), sent.id, Out::new());
        let mut state = Cow::Borrowed(&sent.gateway);
        match reply.map(|outcome| Msg::Reply(Reply { id, outcome })) {
            Some(reply) => self.gateway.on_msg(gateway, &mut state, replica, reply, &mut out),
            None => {
                self.gateway.on_timeout(gateway, &mut state, &Timer::Deadline(id.lane), &mut out)
            }
        }
        sent.gateway = state.into_owned();
        out.into_iter().find_map(|command| {
            let actor::Command::Send(_, Msg::Return(Return { outcome, .. })) = command else {
                return None;
            };
            Some(outcome)
        })
    }
}

impl World {
    pub(super) fn actions(&self) -> Vec<Action> {
        let mut actions = Vec::new();
        for (client, Client { queue, was_woken, .. }) in self.clients.iter().enumerate() {
            for count in 1..=queue.commands().len() {
                let mut room = 0..count;
                let run = queue.next_run(|_| room.next().is_some()).filter(|it| it.count == count);
                actions.extend(run.map(|run| Action::Send { client, run }));
            }
            if queue.clone().cancel().is_some() {
                actions.push(Action::Timeout { client });
                let wakes = [false, true].map(|skips_read| Action::Wake { client, skips_read });
                actions.extend(wakes.into_iter().filter(|_| !was_woken));
            }
        }
        let route = |run: &Run| (run.reads, run.is_persistent);
        let alike = self.waiting.iter().take_while(|run| route(run) == route(&self.waiting[0]));
        actions.extend((1..=alike.count()).map(|runs| Action::Gather { runs }));
        for (batch, Sent { runs, outcome, .. }) in self.batches.iter().enumerate() {
            actions.extend((!self.has_missed_deadline).then_some(Action::Deadline { batch }));
            if outcome.is_some() {
                actions.extend([false, true].map(|is_overdue| Action::Reply { batch, is_overdue }));
                continue;
            }
            for commands in 1..=runs.iter().map(|run| run.commands.len()).sum() {
                actions.push(Action::Execute { batch, commands, is_dirty: false });
                if runs.len() > 1 && runs[0].reads == Some(Reads::Any) {
                    actions.push(Action::Execute { batch, commands, is_dirty: true });
                }
            }
        }
        actions
    }

    pub(super) fn step(&mut self, setup: &Setup, action: Action) -> Vec<Event> {
        match action {
            Action::Send { client, run: run @ queue::Run { count, reads, is_persistent } } => {
                let queue = &mut self.clients[client].queue;
                queue.on_sent(run);
                let commands = queue.commands().range(..count).copied().collect();
                self.waiting.push(Run { client, commands, reads, is_persistent });
            }
            Action::Wake { client, skips_read } => {
                self.clients[client].was_woken = true;
                self.clients[client].queue.wake(skips_read);
            }
            Action::Timeout { client } => {
                let Client { queue, failed, .. } = &mut self.clients[client];
                failed.extend(queue.cancel().map(|pop| (pop, Failure::Unavailable)));
                self.events.push(Event::TimedOut);
            }
            Action::Gather { runs } => {
                self.batches.push(setup.invoke(self.waiting.drain(..runs).collect()));
            }
            Action::Execute { batch, commands, is_dirty } => {
                let replies = self.execute(&self.batches[batch].runs.clone(), commands, is_dirty);
                self.batches[batch].outcome = Some(Outcome::of_runs(replies));
            }
            Action::Reply { batch, is_overdue } => {
                let mut sent = self.batches.remove(batch);
                let reply = sent.outcome.take();
                if let Some(outcome) = setup.end(&mut sent, reply) {
                    self.settle(setup, sent, &outcome, is_overdue);
                }
            }
            Action::Deadline { batch } => {
                (self.has_missed_deadline, self.batches[batch].is_late) = (true, true);
                if let Some(outcome) = setup.end(&mut self.batches[batch], None) {
                    self.settle(setup, self.batches[batch].clone(), &outcome, false);
                }
            }
        }
        self.judge();
        std::mem::take(&mut self.events)
    }

    /// Executes up to `limit` commands, and returns a reply for each of `runs`. A reply encodes
    /// each command's sequence number and `Answer`.
    fn execute(&mut self, runs: &[Run], mut limit: usize, is_dirty: bool) -> Vec<Option<Value>> {
        // A log entry stops taking commands far below its size limit, so only its first command can
        // make it too large.
        if runs[0].commands[0].1 == Kind::HugeSet {
            return Vec::new();
        }
        let mut replies = vec![None; usize::from(is_dirty)];
        for run in &runs[replies.len()..] {
            let mut reply = Vec::new();
            for command in run.commands.iter().take(limit).take_while(|it| it.1 != Kind::HugeSet) {
                let answer = self.answer(run, *command);
                reply.extend([command.0, answer as u8]);
                limit -= 1;
                if answer != Answer::Reply {
                    break;
                }
            }
            replies.push(Some(reply.into()));
        }
        replies
    }

    fn answer(&mut self, run: &Run, command: Command) -> Answer {
        if run.reads == Some(Reads::Eventual) && command.1 != Kind::EventualGet {
            self.events.push(Event::WrongPolicy);
        }
        match (command.1, run.reads) {
            (Kind::Pop, _) if self.jobs == 0 => return Answer::Blocked,
            (Kind::Get | Kind::EventualGet, _) | (Kind::LargeGet, Some(_)) => {}
            (_, Some(_)) => return Answer::NeedsWrite,
            (Kind::LargeGet | Kind::Delete | Kind::HugeSet, None) => return Answer::TooLarge,
            (Kind::Push, None) => self.jobs += 1,
            (Kind::Pop, None) => self.jobs -= 1,
            (Kind::Set | Kind::DueGet, None) => {}
        }
        let executed = &mut self.clients[run.client].executed;
        if executed.contains(&command) && queue::Command::writes(&command) {
            self.events.push(Event::ExecutedTwice);
        }
        executed.push(command);
        Answer::Reply
    }

    fn settle(&mut self, setup: &Setup, sent: Sent, outcome: &Outcome, is_overdue: bool) {
        let is_alone = sent.runs.len() == 1;
        for (index, run) in sent.runs.into_iter().enumerate() {
            let Client { queue, failed, .. } = &mut self.clients[run.client];
            match settle(outcome, index, || is_overdue, setup.rules) {
                Step::Return(Ok(reply)) => self.take_answers(run.client, &reply, sent.is_late),
                Step::Return(Err(failure)) => failed.extend(queue.on_failure(failure)),
                step @ (Step::Resend | Step::AskTail) => {
                    let reads = if step == Step::AskTail { Some(Reads::Tail) } else { run.reads };
                    self.waiting.insert(0, Run { reads, ..run });
                    self.events.push(if is_alone { Event::ResentInVain } else { Event::Resent });
                }
            }
        }
    }

    fn take_answers(&mut self, client: usize, reply: &[u8], is_late: bool) {
        let Client { queue, failed, .. } = &mut self.clients[client];
        for pair in reply.chunks(2).take(queue.on_returned()) {
            let answer = ANSWERS[usize::from(pair[1])];
            let Some(command @ Command(number, kind)) = queue.on_answer(answer) else { break };
            match (answer, kind) {
                _ if number != pair[0] => self.events.push(Event::WrongReply),
                (Answer::Reply, Kind::Pop) if is_late => self.events.push(Event::LateJob),
                (Answer::Reply, _) => {}
                (_, Kind::Delete) => {
                    queue.push_parts([number, number + 1].map(|it| Command(it, Kind::Set)).into());
                }
                _ => failed.push((command, Failure::TooLarge)),
            }
        }
    }

    /// Compares what the clients were told with what the chain has executed.
    fn judge(&mut self) {
        for Client { executed, failed, .. } in &self.clients {
            let has_reply = |command: &&Command| failed.iter().all(|(it, _)| it != *command);
            if !executed.iter().filter(has_reply).is_sorted_by_key(|command| command.0) {
                self.events.push(Event::Overtaken);
            }
            for (command, failure) in failed.iter().filter(|(it, _)| executed.contains(it)) {
                self.events.extend(match failure {
                    _ if command.1 == Kind::Pop => Some(Event::JobLost),
                    Failure::Unknown => Some(Event::Unknown),
                    _ => queue::Command::writes(command).then_some(Event::RefusedWrite),
                });
            }
        }
        if self.clients.iter().any(|client| !client.queue.commands().is_empty()) {
            self.events.extend(self.actions().is_empty().then_some(Event::Stuck));
        } else if self.clients.iter().all(|client| client.failed.is_empty()) {
            self.events.push(Event::AllExecuted);
        }
    }
}
