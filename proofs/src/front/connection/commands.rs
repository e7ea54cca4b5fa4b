//! Models clients that pipeline commands to one node, using the node's real command queues, retry
//! logic and gateway. A *run* is a group of one connection's commands that are sent together.
//!
//! The chain is abstracted to the guarantees that its own models verify: it executes a batch at
//! most once, atomically, at any time after the batch was sent, even after its deadline. A log
//! entry may fill up after any command. In a read batch with several runs, the first run may hit an
//! uncommitted write and have to be retried at the tail.

use super::Clients;
use super::events::Event;
use super::kinds::{Command, Kind};
use crate::chain::access::ProofStore;
use chainring_model::Without;
use chainring_model::chain::msg::{Invoke, Reply, Return};
use chainring_model::chain::{Actor, ActorState, Gateway, Message, Reads, Timeouts, Timer, View};
use chainring_model::front::queue::{self, Answer, Queue};
use chainring_model::front::resend::{Failure, Step, settle};
use chainring_model::internal::Rules;
use chainring_model::kv::{Batch, Op, OpId, Outcome, Refusal, Value};
use stateright::actor::{self, Actor as _, Id, Out};
use std::borrow::Cow;
use std::fmt::{self, Display, Formatter};
use std::ops::Range;

pub(super) const FORBIDDEN: &[Event] = &[
    Event::ExecutedTwice,
    Event::Overtaken,
    Event::RefusedWrite,
    Event::WrongReply,
    Event::WrongPolicy,
    Event::JobLost,
    Event::ResentInVain,
    Event::Stuck,
    Event::FailedInVain,
    Event::WrongRoute,
];

/// The ids of the replica, the gateway and its client.
const IDS: [usize; 3] = [0, 1, 2];

/// The first of the gateway's request slots whose operations have no deadline.
const PERSISTENT: u32 = 100;

/// The `Answer` variants, indexed by the byte that encodes them in a reply.
const ANSWERS: [Answer; 4] = [Answer::Reply, Answer::NeedsWrite, Answer::Blocked, Answer::TooLarge];

pub(super) struct Setup {
    /// Whether the model has all pipelines. Its connection may also withdraw commands.
    has_all_pipelines: bool,
    rules: Rules,
    gateway: Actor<ProofStore, Without>,
}

#[derive(Clone, Debug, Hash, PartialEq)]
pub(super) struct World {
    clients: Vec<Client>,
    /// The groups of commands that connections have submitted, but that are not yet in a batch.
    waiting: Vec<Run>,
    batches: Vec<Sent>,
    /// Whether a batch has missed its deadline or was refused, or commands were withdrawn.
    is_disturbed: bool,
    /// The length of the Redis list that the clients push to and pop from.
    jobs: u8,
    events: Vec<Event>,
}

#[derive(Clone, Debug, Hash, PartialEq)]
struct Client {
    queue: Queue<Command>,
    was_woken: bool,
    /// The number of answers that have left the first command queued, since it was last woken.
    retries: u8,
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
    gateway: ActorState<ProofStore>,
    is_late: bool,
    /// Whether the gateway has given its outcome to the connections.
    has_returned: bool,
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
    Deadline { batch: usize, is_overdue: bool },
    Refuse { batch: usize },
    Withdraw { client: usize, from: usize, to: usize },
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
            Action::Deadline { batch, is_overdue } => {
                let more = when(is_overdue, ", long after its commands came");
                write!(f, "the deadline of open batch {batch} passes{more}")
            }
            Action::Refuse { batch } => write!(f, "the chain refuses open batch {batch}"),
            Action::Withdraw { client, from, to } => {
                write!(f, "connection {client} withdraws its unsent commands in {from}..{to}")
            }
        }
    }
}

impl Setup {
    pub(super) fn new(clients: Clients, rules: Rules) -> Self {
        let [replica, _, client] = IDS.map(Id::from);
        let view = View::new(1, vec![replica]);
        let gateway = Gateway::with(client, None, view, Timeouts::default(), Without(None));
        let gateway = Actor::Gateway(gateway.persistent_from(PERSISTENT));
        Setup { has_all_pipelines: matches!(clients, Clients::AnyPipeline), rules, gateway }
    }

    /// Returns the initial state. All commands are already queued, but a connection may send any
    /// prefix of its queue at a time.
    pub(super) fn start(&self, pipelines: &[&[Kind]]) -> World {
        let client = |kinds: &&[Kind]| {
            let mut queue = Queue::new(self.rules);
            // All pipelines end with the same number, so that equal rests are one state.
            let numbers = (0..5).map(|index| 2 * index).skip(5 - kinds.len());
            numbers.zip(*kinds).for_each(|(number, kind)| queue.push(Command(number, *kind)));
            Client { queue, was_woken: false, retries: 0, executed: Vec::new(), failed: Vec::new() }
        };
        let clients = pipelines.iter().map(client).collect();
        let (waiting, batches, events) = Default::default();
        World { clients, waiting, batches, is_disturbed: false, jobs: 0, events }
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
        let invoke = Message::Invoke(Invoke { id, key, op, reads });
        self.gateway.on_msg(gateway, &mut state, client, invoke, out);
        Sent {
            runs,
            id,
            gateway: state.into_owned(),
            is_late: false,
            has_returned: false,
            outcome: None,
        }
    }

    /// Delivers `reply` to the gateway, or fires the batch's deadline timer if `reply` is `None`.
    /// Returns the outcome that the gateway reports to its client, if any.
    fn end(&self, sent: &mut Sent, reply: Option<Outcome>) -> Option<Outcome> {
        let ([replica, gateway, _], id, mut out) = (IDS.map(Id::from), sent.id, Out::new());
        let mut state = Cow::Borrowed(&sent.gateway);
        match reply.map(|outcome| Message::Reply(Reply { id, outcome })) {
            Some(reply) => self.gateway.on_msg(gateway, &mut state, replica, reply, &mut out),
            None => {
                self.gateway.on_timeout(gateway, &mut state, &Timer::Deadline(id.lane), &mut out)
            }
        }
        sent.gateway = state.into_owned();
        out.into_iter().find_map(|command| {
            let actor::Command::Send(_, Message::Return(Return { outcome, .. })) = command else {
                return None;
            };
            Some(outcome)
        })
    }
}

impl World {
    pub(super) fn actions(&self, setup: &Setup) -> Vec<Action> {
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
            let length = queue.commands().len();
            if setup.has_all_pipelines && !self.is_disturbed && length > 1 {
                let ranges = [(0, 1), (0, length), (1, 2)];
                actions.extend(ranges.map(|(from, to)| Action::Withdraw { client, from, to }));
            }
        }
        let route = |run: &Run| (run.reads, run.is_persistent);
        let alike = self.waiting.iter().take_while(|run| route(run) == route(&self.waiting[0]));
        actions.extend((1..=alike.count()).map(|runs| Action::Gather { runs }));
        for (batch, Sent { runs, outcome, .. }) in self.batches.iter().enumerate() {
            if !self.is_disturbed {
                actions
                    .extend([false, true].map(|is_overdue| Action::Deadline { batch, is_overdue }));
                actions.extend(outcome.is_none().then_some(Action::Refuse { batch }));
            }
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
                let commands = Vec::from_iter(queue.commands().range(..count).copied());
                let is_logged_pop = reads.is_none() && commands.iter().any(|it| it.1 == Kind::Pop);
                if is_persistent && (!is_logged_pop || count > 1) {
                    self.events.push(Event::WrongRoute);
                }
                self.waiting.push(Run { client, commands, reads, is_persistent });
            }
            Action::Wake { client, skips_read } => {
                let Client { queue, was_woken, retries, .. } = &mut self.clients[client];
                (*was_woken, *retries) = (true, 0);
                // A node may change the pop's arguments before it tries again.
                let is_pop = queue.first_mut().is_some_and(|first| first.1 == Kind::Pop);
                self.events.extend((!is_pop).then_some(Event::WrongReply));
                queue.wake(skips_read);
                self.events.extend(queue.next_run(|_| true).is_none().then_some(Event::Stuck));
            }
            Action::Timeout { client } => {
                let Client { queue, failed, retries, was_woken, .. } = &mut self.clients[client];
                let has_blocked = std::mem::take(retries) > 0 || *was_woken;
                failed.extend(queue.cancel().map(|pop| (pop, Failure::Unavailable)));
                let is_due = has_blocked && failed.last().is_some_and(|it| it.0.1 == Kind::Pop);
                self.events.push(if is_due { Event::TimedOut } else { Event::FailedInVain });
            }
            Action::Withdraw { client, from, to } => self.withdraw(client, from..to),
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
            Action::Refuse { batch } => {
                self.is_disturbed = true;
                self.batches[batch].outcome = Some(Outcome::Refused(Refusal::Unavailable));
            }
            Action::Deadline { batch, is_overdue } => {
                (self.is_disturbed, self.batches[batch].is_late) = (true, true);
                if let Some(outcome) = setup.end(&mut self.batches[batch], None) {
                    self.batches[batch].has_returned = true;
                    self.settle(setup, self.batches[batch].clone(), &outcome, is_overdue);
                }
            }
        }
        self.judge(setup);
        if setup.has_all_pipelines {
            self.forget();
        }
        std::mem::take(&mut self.events)
    }

    /// Returns the run of a connection that it has sent, and that has not returned.
    fn open_run(&self, client: usize) -> Option<&Run> {
        let open = self.batches.iter().filter(|sent| !sent.has_returned).flat_map(|it| &it.runs);
        self.waiting.iter().chain(open).find(|run| run.client == client)
    }

    fn withdraw(&mut self, client: usize, range: Range<usize>) {
        let sent = self.open_run(client).map_or(0, |run| run.commands.len());
        let Client { queue, failed, retries, .. } = &mut self.clients[client];
        let unsent = range.clone().filter(|place| *place >= sent);
        let unsent = Vec::from_iter(unsent.map(|place| queue.commands()[place]));
        *retries *= u8::from(sent > 0 || range.start > 0);
        self.events.extend((queue.withdraw(range) != unsent).then_some(Event::WrongReply));
        self.is_disturbed |= !unsent.is_empty();
        failed.extend(unsent.into_iter().map(|command| (command, Failure::Unavailable)));
    }

    /// Forgets the commands that nothing can affect any more, so that equal futures are one state.
    fn forget(&mut self) {
        let is_quiet = self.batches.is_empty() && self.waiting.is_empty();
        for Client { queue, executed, failed, .. } in self.clients.iter_mut().filter(|_| is_quiet) {
            let first = queue.commands().iter().map(|it| it.0).min().unwrap_or(u8::MAX);
            executed.retain(|command| command.0 >= first);
            failed.retain(|(command, _)| command.0 >= first);
        }
    }

    /// Executes up to `limit` commands, and returns a reply for each of `runs`. A reply encodes
    /// each command's sequence number and `Answer`.
    fn execute(&mut self, runs: &[Run], mut limit: usize, is_dirty: bool) -> Vec<Option<Value>> {
        // A log entry stops taking commands far below its size limit, so only its first command can
        // make it too large. The replies are then missing or empty.
        if runs[0].commands[0].1 == Kind::HugeSet {
            return vec![Some("".into()); if limit == 1 { 0 } else { runs.len() }];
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
        match (command.1.answer(run.reads.is_none(), self.jobs), command.1) {
            (Answer::Reply, Kind::Push) => self.jobs += 1,
            (Answer::Reply, Kind::Pop) => self.jobs -= 1,
            (Answer::Reply, _) => {}
            (answer, _) => return answer,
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
            let Client { queue, failed, retries, .. } = &mut self.clients[run.client];
            match settle(outcome, index, || is_overdue, setup.rules) {
                Step::Return(Ok(reply)) => self.take_answers(run.client, &reply, sent.is_late),
                Step::Return(Err(failure)) => {
                    let ended = queue.on_failure(failure);
                    let has_cause = |(command, failure): &(Command, Failure)| match failure {
                        _ if !run.commands.contains(command) => false,
                        Failure::TooLarge => command.1.is_huge(),
                        Failure::Unknown => {
                            *outcome == Outcome::Unknown && queue::Command::writes(command)
                        }
                        Failure::Unavailable => outcome.replies().is_none() || is_overdue,
                    };
                    self.events
                        .extend((!ended.iter().all(has_cause)).then_some(Event::FailedInVain));
                    self.events.extend(ended.is_empty().then_some(Event::ResentInVain));
                    failed.extend(ended);
                    *retries = 0;
                }
                step @ (Step::Resend | Step::AskTail) => {
                    let is_dirty = outcome.replies().is_some_and(|it| it.get(index) == Some(&None));
                    self.events
                        .extend((is_dirty != (step == Step::AskTail)).then_some(Event::WrongRoute));
                    let reads = if step == Step::AskTail { Some(Reads::Tail) } else { run.reads };
                    self.waiting.insert(0, Run { reads, ..run });
                    self.events.push(if is_alone || is_overdue {
                        Event::ResentInVain
                    } else {
                        Event::Resent
                    });
                }
            }
        }
    }

    fn take_answers(&mut self, client: usize, reply: &[u8], is_late: bool) {
        let Client { queue, failed, retries, .. } = &mut self.clients[client];
        self.events.extend(reply.is_empty().then_some(Event::ResentInVain));
        for pair in reply.chunks(2).take(queue.on_returned()) {
            let answer = ANSWERS[usize::from(pair[1])];
            let Some(command @ Command(number, kind)) = queue.on_answer(answer) else {
                // A command changes its route at most twice.
                *retries += 1;
                self.events.extend((*retries > 2).then_some(Event::ResentInVain));
                break;
            };
            *retries = 0;
            match (answer, kind) {
                _ if number != pair[0] => self.events.push(Event::WrongReply),
                (Answer::Reply, Kind::Pop) if is_late => self.events.push(Event::LateJob),
                (Answer::Reply, _) => {}
                (_, Kind::Delete) => {
                    queue.push_parts([number, number + 1].map(|it| Command(it, Kind::Set)).into());
                }
                _ if kind.is_huge() => failed.push((command, Failure::TooLarge)),
                _ => self.events.push(Event::FailedInVain),
            }
        }
    }

    /// Compares what the clients were told with what the chain has executed.
    fn judge(&mut self, setup: &Setup) {
        for (client, Client { queue, .. }) in self.clients.iter().enumerate() {
            let is_reading = self.open_run(client).is_some_and(|run| run.reads.is_some());
            let overflows = |room: usize| {
                let mut places = 0..room;
                queue.next_run(|_| places.next().is_some()).is_some_and(|run| run.count > room)
            };
            if queue.is_reading() != is_reading || (0..2).any(overflows) {
                self.events.push(Event::WrongRoute);
            }
        }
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
            self.events.extend(self.actions(setup).is_empty().then_some(Event::Stuck));
        } else if self.clients.iter().all(|client| client.failed.is_empty()) {
            self.events.push(Event::AllExecuted);
        }
    }
}
