//! The names, labels and annotations of each kind of actor in diagrams.

use super::handlers;
use crate::history::batches;
use crate::machine::single;
use crate::refinement;
use crate::source::{Handler, identifier};
use chainring_model::chain::msg::{Ack, Durable, Invoke, Reply, Request, Return, Update};
use chainring_model::chain::{self, Message};
use chainring_model::coordinator::msg::Install;
use chainring_model::coordinator::{self, Coordinator, CoordinatorState, StateOf};
use chainring_model::encoding::{Route, print_decoded};
use chainring_model::internal::singles;
use chainring_model::kv::{Key, Op, OpId, Outcome, Refusal, Value};
use chainring_model::mechanism::Mechanisms;
use chainring_model::membership::{self, Member};
use chainring_model::ring::group::PromiseKeys;
use chainring_model::ring::msg::{Accept, Prepare, Promise, Read, Rows, Vote};
use chainring_model::ring::{self, ActorState};
use chainring_model::store::Store;
use stateright::actor::{Actor, Envelope, Id};

/// Describes an actor and its messages for sequence diagrams.
pub trait Depict: Actor {
    /// Returns the letter that starts this kind of actor's name. Lowercase letters are captioned as
    /// Chainring's roles, so use a capital for your own actors.
    fn letter(&self) -> char;

    /// Returns annotations for a state change. Printed ids are replaced by actor names later.
    fn marks(_before: &Self::State, _after: &Self::State) -> Vec<String> {
        Vec::new()
    }

    /// Returns the client operation that a message invokes or completes, if any.
    fn operation(_msg: &Self::Msg) -> Option<OperationEvent> {
        None
    }

    /// Returns a short label for a message, or `None` to abbreviate its `Debug` output.
    fn label(_msg: &Self::Msg) -> Option<String> {
        None
    }

    /// Returns whether the actor is a client that only issues operations.
    fn is_client(&self) -> bool {
        false
    }

    /// Formats a message. The `Route` gives the kind of receiver, which can change what the message
    /// means.
    #[doc(hidden)]
    fn print(msg: &Self::Msg, _: Route) -> String {
        print_decoded(msg)
    }

    /// Returns a message's [label](Self::label), given the kind of receiver (`Route`).
    #[doc(hidden)]
    fn label_on(msg: &Self::Msg, _: Route) -> Option<String> {
        Self::label(msg)
    }

    /// Classifies a delivery as a `Route` (to a peer, a client and so on), given the receiver's
    /// state.
    #[doc(hidden)]
    fn route(_src: Id, _dst: Id, _receiver: &Self::State) -> Route {
        Route::ToPeer
    }

    /// Returns the place in Chainring's source that takes a call's event.
    #[doc(hidden)]
    fn handler(_call: &refinement::Call<'_, Self>) -> Option<Handler> {
        None
    }

    /// Returns the `Stage`s that client operations reach when this message is delivered. Needed for
    /// operations whose invocation is recorded later than the client's call.
    #[doc(hidden)]
    fn stages_of_message(_envelope: Envelope<&Self::Msg>) -> Vec<Stage> {
        Vec::new()
    }

    /// Returns the `Stage`s that client operations reach when the actor's state changes.
    #[doc(hidden)]
    fn stages_of_change(&self, _: Id, _before: &Self::State, _after: &Self::State) -> Vec<Stage> {
        Vec::new()
    }
}

/// The invocation or completion of a client operation.
pub enum OperationEvent {
    /// An operation on a key is invoked.
    Begins(OpId, Key, Op),
    /// An operation returns with this outcome.
    Ends(OpId, String),
}

/// A step in an operation's progress that [`Depict::operation`] cannot express.
#[derive(Clone, Debug)]
pub enum Stage {
    /// The client has called the operation, but no replica has received it yet.
    Waits(OpId),
    /// A client calls an operation directly, without a gateway. Its bar starts only at `Begins`.
    Called(Call),
    /// The operation counts as invoked from now on. Ignored if it was already invoked.
    Begins(OpId),
    /// The operation returns with this outcome. Ignored if it has already returned.
    Ends(OpId, String),
}

/// A client's request.
#[derive(Clone, Debug)]
pub struct Call {
    pub id: OpId,
    pub client: Id,
    pub key: Key,
    pub op: Op,
    /// The operation's description.
    pub what: String,
}

impl Call {
    /// Creates the call for a key listing (`Scan`), which reads every key.
    fn listing(client: Id, ticket: u64) -> Self {
        let id = OpId { gateway: client, incarnation: 0, lane: (ticket >> 32) as u32, seq: ticket };
        Call { id, client, key: "*".into(), op: Op::Get, what: "list keys".to_string() }
    }
}

/// Describes an operation for a diagram, as the command that a client would send.
pub(crate) fn spelled(key: &Key, op: &Op) -> String {
    if let Some((key, op)) = single::operation(op) {
        return spelled(&key, &op);
    }
    if let Some(batch) = batches::spell(op) {
        return batch;
    }
    single::command(key, op).join(&b' ').escape_ascii().to_string()
}

/// Describes an outcome for a diagram.
pub(crate) fn told(outcome: &Outcome) -> String {
    let outcome = &single::decoded(outcome);
    if let Some(replies) = batches::spell_replies(outcome) {
        return replies;
    }
    match outcome {
        Outcome::Value(value) => value.escape_ascii().to_string(),
        Outcome::Done => "done".to_string(),
        Outcome::Number(number) => number.to_string(),
        Outcome::Refused(refusal) => format!("{refusal:?}").to_lowercase(),
        Outcome::Unknown => "unknown".to_string(),
    }
}

/// Returns whether a printed outcome shows that the operation was executed, rather than abandoned
/// or rejected.
pub fn is_definite(outcome: &str) -> bool {
    let refusals = [Refusal::Unavailable, Refusal::TooLarge].map(Outcome::Refused);
    refusals.iter().chain([&Outcome::Unknown]).all(|other| told(other) != outcome)
}

/// Returns the `Stage`s that start a key listing, when the first replica receives its request.
fn listing_begins(client: Id, ticket: u64) -> Vec<Stage> {
    let call = Call::listing(client, ticket);
    let begins = Stage::Begins(call.id);
    vec![Stage::Called(call), begins]
}

/// Returns the `Stage` that ends a key listing. Its outcome shows `keys`, or the count `total` if
/// `keys` is empty.
fn listing_ends(client: Id, ticket: u64, keys: &[String], total: u64) -> Vec<Stage> {
    let outcome = match (keys, total) {
        ([], 0) => "no keys".to_string(),
        ([], 1) => "1 key".to_string(),
        ([], total) => format!("{total} keys"),
        (keys, _) => format!("keys: {}", keys.join(" ")),
    };
    vec![Stage::Ends(Call::listing(client, ticket).id, outcome)]
}

impl OperationEvent {
    fn ends(Return { id, outcome }: &Return) -> Self {
        OperationEvent::Ends(*id, told(outcome))
    }
}

/// Returns an annotation if a value has changed.
fn changed<T: PartialEq>(before: Option<T>, after: T, mark: impl Fn(&T) -> String) -> Vec<String> {
    if before.as_ref() == Some(&after) { Vec::new() } else { vec![mark(&after)] }
}

fn of_coordinator<V: coordinator::View, R, S>(
    before: Option<&CoordinatorState<V, R, S>>,
    after: &CoordinatorState<V, R, S>,
    spell: impl Fn(&V) -> String,
) -> Vec<String> {
    let decided = changed(before.map(|it| &it.decided), &after.decided, |view| spell(view));
    let known = |id| before.is_some_and(|before| before.suspects.contains(id));
    let suspects = after.suspects.iter().filter(|id| !known(id));
    decided.into_iter().chain(suspects.map(|id| format!("suspects {id:?}"))).collect()
}

/// Names a chain's request by what it carries.
fn request_name(request: &Request) -> &'static str {
    match request.op.batch() {
        Some(batch) if batch.is_read => "ReadBatch",
        Some(_) => "WriteBatch",
        None => "Request",
    }
}

/// Formats a chain's view, from head to tail.
fn chain_view(view: &chain::View) -> String {
    let learner = view.learner.map(|(id, _)| format!(", {id:?} learns"));
    format!("view {}: {}{}", view.epoch, ids(&view.chain), learner.unwrap_or_default())
}

fn ids<'a>(ids: impl IntoIterator<Item = &'a Id>) -> String {
    ids.into_iter().map(|id| format!("{id:?}")).collect::<Vec<_>>().join(" ")
}

impl<S, M> Depict for chain::Actor<S, M>
where
    S: Store<chain::Key, chain::Row>,
    M: Mechanisms,
{
    fn marks(before: &chain::ActorState<S>, after: &chain::ActorState<S>) -> Vec<String> {
        match (before, after) {
            (before, chain::ActorState::Replica(after)) => {
                let before = match before {
                    chain::ActorState::Replica(before) => Some(before),
                    _ => None,
                };
                let mut marks =
                    changed(before.map(|it| &it.view), &after.view, |it| chain_view(it));
                let had_lease = before.is_some_and(|before| before.lease.held.is_some());
                match (had_lease, after.lease.held.is_some()) {
                    (false, true) => marks.push("lease".to_string()),
                    (true, false) => marks.push("lease over".to_string()),
                    (true, true) | (false, false) => {}
                }
                if after.window.last() > before.and_then(|before| before.window.last()) {
                    marks.extend(after.window.last().map(|last| format!("logs {last}")));
                }
                if before.is_some_and(|before| before.committed < after.committed) {
                    marks.push(format!("commits {}", after.committed));
                }
                marks
            }
            (chain::ActorState::Gateway(before), chain::ActorState::Gateway(after)) => {
                changed(Some(&before.view), &after.view, |it| chain_view(it))
            }
            (
                chain::ActorState::Coordinator(before, _),
                chain::ActorState::Coordinator(after, _),
            ) => of_coordinator(Some(before), after, chain_view),
            _ => Vec::new(),
        }
    }

    fn operation(msg: &Message) -> Option<OperationEvent> {
        if let Message::Invoke(Invoke { id, key, op, .. }) = msg {
            let (key, op) = single::operation(op).unwrap_or((key.clone(), op.clone()));
            return Some(OperationEvent::Begins(*id, key, op));
        }
        if let Message::Return(returned) = msg {
            Some(OperationEvent::ends(returned))
        } else {
            None
        }
    }

    fn label(msg: &Message) -> Option<String> {
        Some(match msg {
            Message::Request(it) => format!("{}: {}", request_name(it), spelled(&it.key, &it.op)),
            Message::Update(Update { index, entry, .. }) => {
                format!("Update {index}: {}", spelled(&entry.key, &entry.op))
            }
            Message::CommitNotice(Update { index, entry, .. }) => {
                format!("CommitNotice {index}: {}", spelled(&entry.key, &entry.op))
            }
            Message::Rows(page) => format!("Rows as of index {}", page.committed),
            Message::Changes(changes) => format!("Changes from index {}", changes.from),
            Message::Synced(Durable { index, .. }) => format!("Synced up to {index}"),
            Message::Durable(Durable { index, .. }) => format!("Durable up to {index}"),
            Message::Committed(Durable { index, .. }) => format!("Committed up to {index}"),
            Message::Ack(Ack { index, .. }) => format!("Ack {index}"),
            Message::Views(coordinator::Msg::Install(Install { view })) => {
                format!("Install {}", chain_view(view))
            }
            Message::Reply(Reply { outcome, .. }) => format!("Reply: {}", told(outcome)),
            _ => return None,
        })
    }

    fn print(msg: &Message, _: Route) -> String {
        match msg {
            Message::Request(request @ Request { id, op, reads, .. }) if op.batch().is_some() => {
                let name = request_name(request);
                format!("{name} {{ id: {id:?}, batch: {}, reads: {reads:?} }}", print_decoded(op))
            }
            _ => print_decoded(msg),
        }
    }

    fn handler(call: &refinement::Call<'_, Self>) -> Option<Handler> {
        Some(handlers::of_chain(call))
    }

    fn letter(&self) -> char {
        match self {
            chain::Actor::Replica(_) => 'r',
            chain::Actor::Gateway(_) => 'g',
            chain::Actor::Script(_) => 's',
            _ => 'c',
        }
    }

    fn is_client(&self) -> bool {
        matches!(self, chain::Actor::Script(_))
    }

    fn stages_of_message(Envelope { src, dst, msg }: Envelope<&Message>) -> Vec<Stage> {
        if let Message::Invoke(Invoke { id, .. }) = msg {
            return vec![Stage::Waits(*id)];
        }
        if let Message::Request(Request { id, .. }) = msg {
            return vec![Stage::Begins(*id)];
        }
        if let Message::Scan(scan) = msg {
            return listing_begins(src, scan.ticket);
        }
        let Message::Scanned(page) = msg else { return Vec::new() };
        let keys: Vec<_> = page.keys.iter().map(|key| key.escape_ascii().to_string()).collect();
        listing_ends(dst, page.ticket, &keys, page.total)
    }
}

/// Formats a ring's view: one ring, or two while keys move.
fn ring_view(view: &ring::View) -> String {
    let of = |ring: &ring::Ring| ids(&ring.members());
    match view.old == view.new {
        true => format!("view {}: {}", view.epoch, of(&view.new)),
        false => format!("view {}: {} → {}", view.epoch, of(&view.old), of(&view.new)),
    }
}

impl<S, M> Depict for ring::Actor<S, M>
where
    S: Store<ring::Key, ring::Row>,
    M: Mechanisms,
{
    fn marks(before: &ActorState<S>, after: &ActorState<S>) -> Vec<String> {
        match (before, after) {
            (ActorState::Node(before), ActorState::Node(after)) => {
                let mut marks = changed(Some(&before.view), &after.view, |it| ring_view(it));
                if marks.is_empty() && before.store != after.store {
                    marks.push("saves".to_string()); // it saved a promise or a value
                }
                marks
            }
            (ActorState::Gateway(before), ActorState::Gateway(after)) => {
                changed(Some(&before.view), &after.view, |it| ring_view(it))
            }
            (ActorState::Coordinator(before), ActorState::Coordinator(after)) => {
                of_coordinator(Some(before), after, ring_view)
            }
            _ => Vec::new(),
        }
    }

    fn operation(msg: &ring::Message) -> Option<OperationEvent> {
        if let [ring::msg::Invoke { id, key, op }, ..] = msg.invocations() {
            let (key, op) = single::operation(op).unwrap_or((key.clone(), op.clone()));
            return Some(OperationEvent::Begins(*id, key, op));
        }
        if let ring::Message::Return(returned) = msg {
            Some(OperationEvent::ends(returned))
        } else {
            None
        }
    }

    fn print(msg: &ring::Message, _: Route) -> String {
        print_decoded(msg)
    }

    fn label(msg: &ring::Message) -> Option<String> {
        let held = |value: &Option<Value>| match value {
            Some(value) => value.escape_ascii().to_string(),
            None => "absent".to_string(),
        };
        if let ring::Message::Views(coordinator::Msg::Install(Install { view })) = msg {
            return Some(format!("Install {}", ring_view(view)));
        }
        if let ring::Message::Vote(Vote { value, .. }) = msg {
            return Some(format!("Vote: {}", held(value)));
        }
        if let ring::Message::Prepare(Prepare { key, .. }) = msg {
            return Some(format!("Prepare {}", key.escape_ascii()));
        }
        if let ring::Message::Promise(Promise { content, .. }) = msg {
            return Some(format!("Promise: {}", held(&content.value)));
        }
        if let ring::Message::Accept(Accept { key, content, .. }) = msg {
            return Some(format!("Accept {} = {}", key.escape_ascii(), held(&content.value)));
        }
        if let ring::Message::Rows(Rows { rows, .. }) = msg {
            let keys: Vec<_> = rows.iter().map(|row| row.key.escape_ascii().to_string()).collect();
            let keys = if keys.is_empty() { "none".to_string() } else { keys.join(" ") };
            return Some(format!("Rows: {keys}"));
        }
        if let ring::Message::Fetch(_) = msg {
            return Some("Fetch".to_string());
        }
        match msg {
            ring::Message::Accepted(_) => Some("Accepted".to_string()),
            ring::Message::PromiseKeys(answer) => Some(label_promises(answer)),
            ring::Message::PrepareKeys(_)
            | ring::Message::AcceptKeys(_)
            | ring::Message::AcceptedKeys(_) => {
                let labels: Vec<_> = singles(msg).iter().map(Self::label).collect::<Option<_>>()?;
                let details = Vec::from_iter(labels.iter().map(|it| &it[identifier(it).len()..]));
                Some(identifier(&format!("{msg:?}")).to_string() + &details.join(","))
            }
            _ => None,
        }
    }

    fn handler(call: &refinement::Call<'_, Self>) -> Option<Handler> {
        handlers::of_ring(call)
    }

    fn letter(&self) -> char {
        match self {
            ring::Actor::Node(_) => 'n',
            ring::Actor::Gateway(_) => 'g',
            ring::Actor::Script(_) => 's',
            ring::Actor::Coordinator(_) => 'c',
            ring::Actor::Oracle(_) => 'o',
            ring::Actor::Member(_) => 'm',
            _ => 'a',
        }
    }

    fn is_client(&self) -> bool {
        matches!(self, ring::Actor::Script(_))
    }

    fn stages_of_message(Envelope { src, msg, .. }: Envelope<&ring::Message>) -> Vec<Stage> {
        let stages = singles(msg).into_iter().flat_map(|msg| match msg {
            ring::Message::Invoke(invoke) => vec![Stage::Waits(invoke.id)],
            ring::Message::Read(Read { id, .. })
            | ring::Message::Prepare(Prepare { id, .. })
            | ring::Message::Accept(Accept { id, .. }) => vec![Stage::Begins(id)],
            ring::Message::Scan(scan) => listing_begins(src, scan.ticket),
            _ => Vec::new(),
        });
        stages.collect()
    }

    /// Ends a key listing once the client has merged the replicas' pages. A key on which the
    /// replicas disagree is shown with a question mark.
    fn stages_of_change(&self, id: Id, _: &ActorState<S>, after: &ActorState<S>) -> Vec<Stage> {
        let ActorState::Script(after) = after else { return Vec::new() };
        let Some((ticket, found)) = &after.found else { return Vec::new() };
        let spell = |(key, is_agreed): &(Key, bool)| {
            format!("{}{}", key.escape_ascii(), if *is_agreed { "" } else { "?" })
        };
        listing_ends(id, *ticket, &found.iter().map(spell).collect::<Vec<_>>(), 0)
    }
}

fn label_promises(answer: &PromiseKeys) -> String {
    let promised = answer.promises.iter().map(|promise| match &promise.content {
        None => "as known".to_string(),
        Some(content) => match &content.value {
            None => "absent".to_string(),
            Some(value) => value.escape_ascii().to_string(),
        },
    });
    let delayed = answer.delayed.iter().map(|_| "after a sync".to_string());
    format!("PromiseKeys: {}", Vec::from_iter(promised.chain(delayed)).join(", "))
}

impl<S, M> Depict for Coordinator<chain::View, S, M>
where
    S: Store<coordinator::Key, coordinator::Row<chain::View>>,
    M: Mechanisms,
{
    fn handler(call: &refinement::Call<'_, Self>) -> Option<Handler> {
        Some(handlers::of_coordinator(call))
    }

    fn letter(&self) -> char {
        'c'
    }

    fn marks(
        before: &Option<StateOf<chain::View, S>>,
        after: &Option<StateOf<chain::View, S>>,
    ) -> Vec<String> {
        let after = after.as_ref();
        after.map_or(Vec::new(), |after| of_coordinator(before.as_ref(), after, chain_view))
    }
}

impl<S, M> Depict for Member<S, M>
where
    S: Store<membership::Key, membership::Row>,
    M: Mechanisms,
{
    fn letter(&self) -> char {
        'm'
    }
}
