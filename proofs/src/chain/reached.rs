//! Reachability checks, which show that the invariants do not hold vacuously.

use crate::chain::access::FIRST_EPOCH;
use crate::chain::access::{
    Member, SystemAccess, World, believed, chain, coordinators, finished, members, messages,
    newest, replicas, teachings,
};
use crate::machine::single;
use chainring_model::chain::msg::{Changes, Reply, Resumed, Scanned};
use chainring_model::chain::{Actor, ActorState, Message, View};
use chainring_model::kv::Outcome;
use stateright::Property;
use stateright::actor::{Actor as _, Command, Envelope, Id, Out};
use std::borrow::Cow;
use std::rc::Rc;

/// A reachability goal: a condition that some execution of a model must reach.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Reached {
    /// Every client finished, and every outcome is known.
    AllReturned,
    /// A read found a value.
    ReadFound,
    /// A successor lacks an update that its predecessor has.
    SuccessorLags,
    /// Updates are in flight on two links of the chain at once.
    TwoLinksBusy,
    /// A member's commit index is lower than its successor's.
    StableLags,
    /// All members hold the same non-empty data.
    AllAgree,
    /// An update is acknowledged.
    Acknowledged,
    /// The head answered a duplicate request with the recorded outcome.
    DuplicateAnswered,
    /// A replica forwarded a read of a key that has an uncommitted write.
    DirtyForwarded,
    /// A replica forwarded a listing of a key range with an uncommitted write.
    ListingForwarded,
    /// A key listing returned at least one key.
    Listed,
    /// An actor crashed, everything is up again, and every client finished.
    RecoveredAndServed,
    /// A gateway restarted and abandoned an operation that was in flight.
    GivenUp,
    /// A gateway followed a redirect, and every client finished.
    Redirected,
    /// A replica's log holds the maximum number of uncommitted entries.
    WindowFull,
    /// An operation's outcome is unknown to its client, and yet it took effect.
    UnknownTookEffect,
    /// The head was removed, and every client finished.
    HeadLost,
    /// A member that was neither head nor tail was removed, and every client finished.
    MiddleLost,
    /// The tail was removed, and every client finished.
    TailLost,
    /// Every client finished, and a member that is removed does not know it.
    RemovedUnaware,
    /// A replica has no lease, but is in the view.
    LeaseLapsed,
    /// A replica has installed a new view and has uncommitted log entries.
    InstalledBusy,
    /// A coordinator delays its vote until a lease that it granted expires.
    VoteWaits,
    /// A restarted coordinator delays its vote for a lease that it granted before the crash.
    ForgottenGrantAwaited,
    /// A coordinator has voted to remove a replica that holds a lease.
    VoteAgainstLease,
    /// Two coordinators have voted, for different views.
    VotesDiffer,
    /// A learner became the tail, and every client finished.
    Appended,
    /// A removed member has rejoined, and every client finished.
    Returned,
    /// A learner was dropped, and every client finished.
    LearnerDropped,
    /// The tail has handed committing over to its learner, which now has the higher commit index.
    HandedOver,
    /// A learner lacks entries that its tail committed during the state transfer.
    LearnerLags,
    /// A tail lets a returning learner resume from its old data.
    GoesOn,
    /// A tail makes a returning learner resync from scratch.
    BeginsAnew,
    /// A learner has a tombstone for a key that the state transfer has not reached.
    Buried,
    /// A tail sends its learner the changes of several entries in one message.
    ChangesTogether,
    /// An update failed with a definite error, since the gateway never sent it to a replica.
    Denied,
    /// A suspected member is kept, because removing it would leave too few copies.
    KeptForCopies,
    /// The chain was re-bootstrapped, and every client finished.
    BegunAnew,
    /// All force-removed members have rejoined, and every client finished.
    LostReturned,
}

/// Returns the view that the model begins with.
fn first_view<W: World>(world: &W) -> Option<View> {
    world.actors().iter().find_map(|actor| match actor {
        Actor::Gateway(gateway) => Some(gateway.view().clone()),
        _ => None,
    })
}

/// Returns whether an actor is in the newest decided view.
fn is_member(system: &impl SystemAccess, id: Id) -> bool {
    newest(system).is_some_and(|newest| newest.chain.contains(&id))
}

/// Returns whether every client finished and an initial member that matches `which` was removed.
fn lost<W: World>(world: &W, state: &W::State, which: fn(&View, Id) -> bool) -> bool {
    finished(world, state)
        && first_view(world).is_some_and(|first| {
            let is_lost = |id: &Id| !is_member(W::system(state), *id) && which(&first, *id);
            first.chain.iter().any(is_lost)
        })
}

impl Reached {
    /// Returns the property's name in output and documentation.
    pub fn name(self) -> &'static str {
        match self {
            Reached::AllReturned => "every operation returned",
            Reached::ReadFound => "a read found a value",
            Reached::SuccessorLags => "a successor lags",
            Reached::TwoLinksBusy => "two links are busy",
            Reached::StableLags => "a stable store lags",
            Reached::AllAgree => "all members hold the same",
            Reached::Acknowledged => "an update is acknowledged",
            Reached::DuplicateAnswered => "a duplicate is answered by the head",
            Reached::DirtyForwarded => "a dirty read is forwarded",
            Reached::ListingForwarded => "a listing is forwarded",
            Reached::Listed => "a listing showed a key",
            Reached::RecoveredAndServed => "the recovered have served",
            Reached::GivenUp => "a start gave up an operation",
            Reached::Redirected => "a redirect was followed",
            Reached::WindowFull => "a window is full",
            Reached::UnknownTookEffect => "an unknown operation took effect",
            Reached::HeadLost => "the head was lost",
            Reached::MiddleLost => "the middle was lost",
            Reached::TailLost => "the tail was lost",
            Reached::RemovedUnaware => "a removed member is unaware",
            Reached::LeaseLapsed => "a lease has lapsed",
            Reached::InstalledBusy => "a view is installed under way",
            Reached::Appended => "a learner was appended",
            Reached::Returned => "a member has returned",
            Reached::LearnerDropped => "a learner was dropped",
            Reached::HandedOver => "a tail lags its learner",
            Reached::LearnerLags => "a learner lags its tail",
            Reached::GoesOn => "a learner goes on",
            Reached::BeginsAnew => "a learner begins anew",
            Reached::Buried => "a learner holds a tombstone",
            Reached::ChangesTogether => "two changes in one message",
            Reached::Denied => "an update was denied",
            Reached::KeptForCopies => "a suspect is kept for its copy",
            Reached::BegunAnew => "begun anew",
            Reached::LostReturned => "the lost have returned",
            Reached::VoteWaits => "a vote waits for a grant",
            Reached::ForgottenGrantAwaited => "a vote waits for a forgotten grant",
            Reached::VoteAgainstLease => "a vote is against a lease",
            Reached::VotesDiffer => "two views have votes",
        }
    }

    /// Builds the `sometimes` property for this reachability goal.
    pub fn property<W: World>(self) -> Property<W> {
        let holds: fn(&W, &W::State) -> bool = match self {
            Reached::AllReturned => all_returned,
            Reached::ReadFound => read_found,
            Reached::SuccessorLags => successor_lags,
            Reached::TwoLinksBusy => two_links_busy,
            Reached::StableLags => stable_lags,
            Reached::AllAgree => all_agree,
            Reached::Acknowledged => acknowledged,
            Reached::DuplicateAnswered => duplicate_answered,
            Reached::DirtyForwarded => dirty_forwarded,
            Reached::ListingForwarded => listing_forwarded,
            Reached::Listed => listed,
            Reached::RecoveredAndServed => recovered_and_served,
            Reached::GivenUp => given_up,
            Reached::Redirected => redirected,
            Reached::WindowFull => window_full,
            Reached::UnknownTookEffect => unknown_took_effect,
            Reached::HeadLost => head_lost,
            Reached::MiddleLost => middle_lost,
            Reached::TailLost => tail_lost,
            Reached::RemovedUnaware => removed_unaware,
            Reached::LeaseLapsed => lease_lapsed,
            Reached::InstalledBusy => installed_busy,
            Reached::Appended => appended,
            Reached::Returned => returned,
            Reached::LearnerDropped => learner_dropped,
            Reached::HandedOver => handed_over,
            Reached::LearnerLags => learner_lags,
            Reached::GoesOn => goes_on,
            Reached::BeginsAnew => begins_anew,
            Reached::Buried => buried,
            Reached::ChangesTogether => changes_together,
            Reached::Denied => denied,
            Reached::KeptForCopies => kept_for_copies,
            Reached::BegunAnew => begun_anew,
            Reached::LostReturned => lost_returned,
            Reached::VoteWaits => vote_waits,
            Reached::ForgottenGrantAwaited => forgotten_grant_awaited,
            Reached::VoteAgainstLease => vote_against_lease,
            Reached::VotesDiffer => votes_differ,
        };
        Property::sometimes(self.name(), holds)
    }
}

/// The name of the [`failover`] property.
pub(crate) const FAILOVER: &str = "the head crashed and a write committed in the next view";

/// Builds the property that the head has crashed, and that its disk lacks a write which is
/// acknowledged. Only a later view can have committed that write.
pub(super) fn failover<W: World>() -> Property<W> {
    Property::sometimes(FAILOVER, |world, state| {
        let system = W::system(state);
        let Some(head) = first_view(world).and_then(|view| view.head()) else { return false };
        let has_crashed = believed(system, head).is_none_or(|replica| replica.lease.boot > 1);
        let members = members(system);
        let mut stored = members.iter().filter(|member| member.id == head);
        let acknowledged = system.history().acknowledged();
        has_crashed
            && stored
                .any(|it| acknowledged.iter().any(|id| !it.has_logged(id) && !it.has_applied(id)))
    })
}

fn all_returned<W: World>(world: &W, state: &W::State) -> bool {
    finished(world, state) && W::system(state).history().unknown().is_empty()
}

fn read_found<W: World>(_: &W, state: &W::State) -> bool {
    messages(W::system(state)).any(|envelope| {
        let Message::Reply(reply) = envelope.msg else { return false };
        matches!(single::decoded(&reply.outcome), Outcome::Value(_))
    })
}

fn successor_lags<W: World>(_: &W, state: &W::State) -> bool {
    chain(W::system(state)).windows(2).any(|pair| pair[1].last() < pair[0].last())
}

fn two_links_busy<W: World>(_: &W, state: &W::State) -> bool {
    let chain = chain(W::system(state));
    let busy = chain.windows(2).filter(|pair| pair[1].last() < pair[0].last());
    busy.count() >= 2
}

fn stable_lags<W: World>(_: &W, state: &W::State) -> bool {
    let chain = chain(W::system(state));
    chain.windows(2).any(|pair| pair[0].committed < pair[1].committed)
}

fn all_agree<W: World>(_: &W, state: &W::State) -> bool {
    let chain = chain(W::system(state));
    chain.windows(2).all(|pair| pair[0].data == pair[1].data)
        && chain.first().is_some_and(|head| !head.data.is_empty())
}

fn acknowledged<W: World>(_: &W, state: &W::State) -> bool {
    !W::system(state).history().acknowledged().is_empty()
}

fn duplicate_answered<W: World>(world: &W, state: &W::State) -> bool {
    request_causes(world, state, |view, id, sent| match sent {
        Message::Reply(Reply { outcome, .. }) => {
            view.chain.len() > 1
                && view.head() == Some(id)
                && !matches!(single::decoded(outcome), Outcome::Value(_) | Outcome::Refused(_))
        }
        _ => false,
    })
}

fn dirty_forwarded<W: World>(world: &W, state: &W::State) -> bool {
    request_causes(
        world,
        state,
        |_, _, sent| matches!(sent, Message::Request(it) if it.op.is_read()),
    )
}

/// Returns whether a request in flight makes its replica send a message that `is_wanted` accepts,
/// given the replica's view and id. The network cannot tell that, since a reduction renames the
/// senders of requests and replies.
fn request_causes<W: World>(
    world: &W,
    state: &W::State,
    is_wanted: impl Fn(&View, Id, &Message) -> bool,
) -> bool {
    let system = W::system(state);
    let mut requests = messages(system).filter(|it| matches!(it.msg, Message::Request(_)));
    requests.any(|Envelope { src, dst, msg }| {
        let at = usize::from(dst);
        let Some(before @ ActorState::Replica(replica)) = system.states().nth(at) else {
            return false;
        };
        let mut out = Out::new();
        world.actors()[at].on_msg(dst, &mut Cow::Borrowed(before), src, msg.clone(), &mut out);
        out.iter()
            .any(|it| matches!(it, Command::Send(_, sent) if is_wanted(&replica.view, dst, sent)))
    })
}

fn listing_forwarded<W: World>(_: &W, state: &W::State) -> bool {
    let mut messages = messages(W::system(state));
    messages.any(|envelope| matches!(envelope.msg, Message::ScanFor(_)))
}

fn listed<W: World>(_: &W, state: &W::State) -> bool {
    messages(W::system(state)).any(|envelope| match envelope.msg {
        Message::Scanned(Scanned { keys, total, .. }) => !keys.is_empty() || *total > 0,
        _ => false,
    })
}

fn recovered_and_served<W: World>(world: &W, state: &W::State) -> bool {
    W::crashes(state) > 0 && !W::system(state).is_anyone_down() && finished(world, state)
}

fn given_up<W: World>(_: &W, state: &W::State) -> bool {
    W::crashes(state) > 0 && !W::system(state).history().unknown().is_empty()
}

fn redirected<W: World>(world: &W, state: &W::State) -> bool {
    let actors = world.actors();
    let mut gateways = actors.iter().zip(W::system(state).states()).filter_map(|(actor, state)| {
        match (actor, state) {
            (Actor::Gateway(gateway), ActorState::Gateway(state)) => {
                Some((gateway.view().epoch, state.view.epoch))
            }
            _ => None,
        }
    });
    finished(world, state) && gateways.any(|(first, now)| now > first)
}

fn window_full<W: World>(world: &W, state: &W::State) -> bool {
    members(W::system(state)).iter().any(|member| match &world.actors()[usize::from(member.id)] {
        Actor::Replica(replica) => member.log.len() == replica.window_bound(),
        _ => false,
    })
}

fn unknown_took_effect<W: World>(_: &W, state: &W::State) -> bool {
    let system = W::system(state);
    let unknown = system.history().unknown();
    let members = members(system);
    unknown.iter().any(|id| members.iter().any(|member| member.is_newest(id)))
}

fn head_lost<W: World>(world: &W, state: &W::State) -> bool {
    lost(world, state, |first, member| first.head() == Some(member))
}

fn middle_lost<W: World>(world: &W, state: &W::State) -> bool {
    let inner = |first: &View, member| first.head() != Some(member) && first.tail() != Some(member);
    lost(world, state, inner)
}

fn tail_lost<W: World>(world: &W, state: &W::State) -> bool {
    lost(world, state, |first, member| first.tail() == Some(member))
}

fn removed_unaware<W: World>(world: &W, state: &W::State) -> bool {
    let system = W::system(state);
    let unaware = |member: &Rc<Member>| {
        !is_member(system, member.id) && member.view.chain.contains(&member.id)
    };
    finished(world, state) && members(system).iter().any(unaware)
}

fn lease_lapsed<W: World>(_: &W, state: &W::State) -> bool {
    replicas(W::system(state)).any(|(_, replica)| replica.lease.counted().next().is_none())
}

fn installed_busy<W: World>(_: &W, state: &W::State) -> bool {
    let members = members(W::system(state));
    let mut busy = members.iter().filter(|member| !member.log.is_empty());
    busy.any(|member| member.view.epoch > FIRST_EPOCH)
}

fn appended<W: World>(world: &W, state: &W::State) -> bool {
    let system = W::system(state);
    let tail = newest(system).and_then(|newest| newest.tail());
    let is_new = |tail: Id| first_view(world).is_some_and(|first| !first.chain.contains(&tail));
    let knows = |member: &Rc<Member>| Some(member.id) == member.view.tail();
    finished(world, state)
        && tail.is_some_and(is_new)
        && members(system).iter().any(|member| Some(member.id) == tail && knows(member))
}

fn returned<W: World>(world: &W, state: &W::State) -> bool {
    let newest = newest(W::system(state));
    finished(world, state)
        && newest.zip(first_view(world)).is_some_and(|(newest, first)| {
            newest.chain.len() == first.chain.len() && newest.epoch >= first.epoch + 3
        })
}

fn learner_dropped<W: World>(world: &W, state: &W::State) -> bool {
    let newest = newest(W::system(state));
    let learned = |member: &Rc<Member>| member.transfer.is_some() && member.learns().is_none();
    finished(world, state)
        && newest.is_some_and(|newest| newest.learner.is_none())
        && members(W::system(state)).iter().any(learned)
}

fn handed_over<W: World>(_: &W, state: &W::State) -> bool {
    let teachings = teachings(W::system(state));
    teachings
        .iter()
        .any(|(tail, learner)| tail.has_handed_over() && tail.committed < learner.committed)
}

fn learner_lags<W: World>(_: &W, state: &W::State) -> bool {
    let teachings = teachings(W::system(state));
    teachings.iter().any(|(tail, _)| !tail.retained.is_empty())
}

fn goes_on<W: World>(_: &W, state: &W::State) -> bool {
    let mut messages = messages(W::system(state));
    messages.any(|it| matches!(it.msg, Message::Resumed(Resumed { goes_on: true, .. })))
}

fn begins_anew<W: World>(_: &W, state: &W::State) -> bool {
    let mut messages = messages(W::system(state));
    messages.any(|it| matches!(it.msg, Message::Resumed(Resumed { goes_on: false, .. })))
}

fn buried<W: World>(_: &W, state: &W::State) -> bool {
    members(W::system(state)).iter().any(|member| !member.tombstones.is_empty())
}

fn changes_together<W: World>(_: &W, state: &W::State) -> bool {
    let mut messages = messages(W::system(state));
    messages
        .any(|it| matches!(it.msg, Message::Changes(Changes { changes, .. }) if changes.len() > 1))
}

fn denied<W: World>(_: &W, state: &W::State) -> bool {
    !W::system(state).history().denied().is_empty()
}

fn begun_anew<W: World>(world: &W, state: &W::State) -> bool {
    let newest = newest(W::system(state));
    finished(world, state) && newest.is_some_and(|view| view.is_begun_anew())
}

fn lost_returned<W: World>(world: &W, state: &W::State) -> bool {
    let newest = newest(W::system(state));
    finished(world, state)
        && newest.zip(first_view(world)).is_some_and(|(newest, first)| {
            newest.allowed.is_some() && first.chain.iter().all(|id| newest.chain.contains(id))
        })
}

fn kept_for_copies<W: World>(world: &W, state: &W::State) -> bool {
    let mut states = W::system(state).states();
    let is_smaller =
        |view: &View| first_view(world).is_some_and(|first| view.chain.len() < first.chain.len());
    states.any(|state| match state {
        ActorState::Coordinator(state, _) => {
            let mut members = state.decided.chain.iter();
            is_smaller(&state.decided)
                && state.proposal.is_none()
                && members.any(|member| state.suspects.contains(member))
        }
        _ => false,
    })
}

fn vote_waits<W: World>(_: &W, state: &W::State) -> bool {
    coordinators(W::system(state)).any(|(_, coordinator)| {
        let proposal = coordinator.proposal.as_ref();
        proposal.is_some_and(|this| this.view.is_some() && this.votes.is_empty())
    })
}

/// Returns whether a restarted coordinator delays its vote for a lease granted before its crash:
/// the replica still counts the grant, and the coordinator has not heard from it since restarting.
fn forgotten_grant_awaited<W: World>(_: &W, state: &W::State) -> bool {
    let system = W::system(state);
    coordinators(system).any(|(id, coordinator)| {
        let proposed = coordinator.proposal.as_ref().and_then(|this| this.view.as_ref());
        let asked = coordinator.withheld.iter().chain(proposed);
        replicas(system).any(|(member, replica)| {
            let mut grants = replica.lease.counted().map(|heartbeat| &heartbeat.grants);
            grants.any(|grants| grants.contains(&id))
                && !coordinator.heard.contains_key(&member)
                && coordinator.leases.get(&member) == Some(&true)
                && asked.clone().any(|view| !view.chain.contains(&member))
        })
    })
}

fn vote_against_lease<W: World>(_: &W, state: &W::State) -> bool {
    let system = W::system(state);
    replicas(system).filter(|(_, replica)| replica.lease.is_live()).any(|(member, _)| {
        let mut votes = coordinators(system).filter_map(|(_, it)| it.accepted.as_ref());
        votes.any(|(_, view)| !view.chain.contains(&member))
    })
}

fn votes_differ<W: World>(_: &W, state: &W::State) -> bool {
    let system = W::system(state);
    let votes = || coordinators(system).filter_map(|(_, it)| it.accepted.as_ref());
    votes().any(|(_, one)| {
        votes().any(|(_, other)| one.epoch == other.epoch && one.chain != other.chain)
    })
}
