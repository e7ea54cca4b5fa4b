//! Models a pub/sub subscriber connected to one chain member. Each log entry is a published
//! message.
//!
//! The chain is reduced to counters. It keeps two properties of the chain's models: a member has
//! received every acknowledged entry, and no member is removed while it has a lease.

use super::events::Event;
use chainring_model::front::delivery::{Barrier, Delivery, Member};
use chainring_model::internal::Rules;

pub(super) const FORBIDDEN: &[Event] =
    &[Event::MessageMissed, Event::OldMessage, Event::Unconfirmed, Event::ClosedInVain];

const ENTRIES: u64 = 3;

#[derive(Clone, Debug, Hash, PartialEq)]
pub(super) struct World {
    /// The index of the last entry that the tail has acknowledged.
    acknowledged: u64,
    replica: Member,
    view: View,
    /// The number of polls in which the node may still find the gap of a removal.
    polls_after_removal: u8,
    /// The index of a committed entry that `delivery` has not yet been notified of, and whether the
    /// node has polled the replica since that commit.
    notice: Option<(u64, bool)>,
    /// The replica's commit index when the node last polled it.
    polled: u64,
    delivery: Delivery,
    /// The client's pending `SUBSCRIBE` or `UNSUBSCRIBE`: the log barrier that it waits for, the
    /// value of `acknowledged` when it was sent, and the last entry that it may wait for.
    command: Option<(Barrier, u64, Option<u64>)>,
    subscription: Option<Subscription>,
}

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
enum View {
    Member,
    RemovedUnaware,
    Removed,
}

#[derive(Clone, Copy, Debug, Default, Hash, PartialEq)]
struct Subscription {
    /// The last entry that was acknowledged before `SUBSCRIBE` was sent.
    before: u64,
    /// The index of the next log entry that the subscriber must receive.
    next: u64,
    has_messages: bool,
    start: Barrier,
    is_confirmed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Action {
    Receive,
    Drop,
    Acknowledge,
    Commit,
    Notify,
    Lapse,
    Renew,
    Remove,
    Install,
    Rejoin,
    Rebootstrap,
    Poll,
    Subscribe,
    Start,
    Confirm,
    Unsubscribe,
    TryBarrier,
}

impl Action {
    pub(super) fn text(self) -> &'static str {
        match self {
            Action::Receive => "the replica receives a PUBLISH",
            Action::Drop => "a new head drops the unacknowledged entries",
            Action::Acknowledge => "the tail acknowledges a PUBLISH",
            Action::Commit => "the replica commits an entry",
            Action::Notify => "the node delivers that entry's message",
            Action::Lapse => "the replica's lease lapses",
            Action::Renew => "the replica gets a lease",
            Action::Remove => "a new view removes the replica",
            Action::Install => "the replica learns of its removal",
            Action::Rejoin => "the replica copies the rows and rejoins",
            Action::Rebootstrap => "after a poll, the chain starts again from an empty copy",
            Action::Poll => "the node polls its replica",
            Action::Subscribe => "the client sends SUBSCRIBE, which waits",
            Action::Start => "the client sends SUBSCRIBE, which starts at once",
            Action::Confirm => "the subscription is confirmed if its barrier has passed",
            Action::Unsubscribe => "the client sends UNSUBSCRIBE",
            Action::TryBarrier => "the command is confirmed if its barrier has passed",
        }
    }
}

impl World {
    pub(super) fn new(rules: Rules) -> Self {
        World {
            acknowledged: 0,
            replica: Member { committed: 0, received: 0, has_lease: true },
            view: View::Member,
            polls_after_removal: 0,
            notice: None,
            polled: 0,
            delivery: Delivery::new(rules),
            command: None,
            subscription: None,
        }
    }

    pub(super) fn actions(&self) -> impl Iterator<Item = Action> {
        let Member { committed, received, has_lease } = self.replica;
        let (is_member, is_idle) = (self.view == View::Member, self.command.is_none());
        let may_commit = self.view != View::Removed && self.notice.is_none();
        [
            (Action::Receive, is_member && received < ENTRIES),
            (Action::Drop, received > self.acknowledged),
            (Action::Acknowledge, self.acknowledged < if is_member { received } else { ENTRIES }),
            (Action::Commit, may_commit && committed < received.min(self.acknowledged)),
            (Action::Notify, self.notice.is_some()),
            (Action::Lapse, has_lease),
            (Action::Renew, is_member && !has_lease),
            (Action::Remove, is_member && !has_lease),
            (Action::Install, self.view == View::RemovedUnaware),
            (Action::Rejoin, self.view == View::Removed),
            (Action::Rebootstrap, self.view == View::Removed && self.notice.is_none()),
            (Action::Poll, !matches!(self.notice, Some((_, true)))),
            (Action::Subscribe, is_idle && self.subscription.is_none()),
            (Action::Start, is_idle && self.subscription.is_none()),
            (Action::Confirm, self.subscription.is_some_and(|it| !it.is_confirmed)),
            (Action::Unsubscribe, is_idle && self.subscription.is_some_and(|it| it.is_confirmed)),
            (Action::TryBarrier, !is_idle),
        ]
        .into_iter()
        .filter_map(|(action, is_enabled)| is_enabled.then_some(action))
    }

    pub(super) fn step(&mut self, action: Action) -> Vec<Event> {
        let (replica, acknowledged, mut event) = (&mut self.replica, self.acknowledged, None);
        match action {
            Action::Receive => replica.received += 1,
            Action::Drop => replica.received = acknowledged,
            Action::Acknowledge => self.acknowledged += 1,
            Action::Commit => {
                replica.committed += 1;
                self.notice = Some((replica.committed, false));
            }
            Action::Notify => event = self.notify(),
            Action::Lapse | Action::Renew => replica.has_lease = action == Action::Renew,
            Action::Remove => (self.view, self.polls_after_removal) = (View::RemovedUnaware, 2),
            Action::Install => self.view = View::Removed,
            Action::Rejoin => {
                (replica.committed, replica.received) = (acknowledged, acknowledged);
                self.view = View::Member;
            }
            Action::Rebootstrap => {
                event = self.poll();
                (self.acknowledged, self.polled, self.command) = (0, 0, None);
                self.replica = Member { committed: 0, received: 0, has_lease: false };
                self.view = View::Member;
            }
            Action::Poll => {
                event = self.poll();
                let counts = self.view == View::Member && self.polls_after_removal > 0;
                self.polls_after_removal -= u8::from(counts);
            }
            Action::Subscribe | Action::Unsubscribe => {
                self.command = Some((Barrier::default(), acknowledged, None));
            }
            Action::Start => {
                let (before, next) = (acknowledged, replica.received + 1);
                let start = self.member().and_then(|member| self.delivery.start(member));
                let is_current =
                    self.replica.has_lease && self.has_delivered(self.replica.committed);
                event = (start.is_none() && is_current).then_some(Event::Unconfirmed);
                self.subscription = start.map(|start| Subscription {
                    before,
                    next,
                    start,
                    ..Subscription::default()
                });
            }
            Action::Confirm => {
                if let (Some(member), Some(it)) = (self.member(), &mut self.subscription)
                    && self.delivery.has_passed(&mut it.start, member)
                {
                    (it.is_confirmed, it.next) = (true, it.next.min(acknowledged + 1));
                }
            }
            Action::TryBarrier => event = self.try_barrier(),
        }
        Vec::from_iter(event)
    }

    fn member(&self) -> Option<Member> {
        (self.view != View::Removed).then_some(self.replica)
    }

    /// Returns whether the node has certainly delivered the entries up to `index`.
    fn has_delivered(&self, index: u64) -> bool {
        self.polls_after_removal == 0 && self.notice.is_none() && index <= self.replica.committed
    }

    fn notify(&mut self) -> Option<Event> {
        let (index, _) = self.notice.take()?;
        if self.delivery.on_commit(index) {
            return self.close();
        }
        let subscription =
            self.subscription.as_mut().filter(|it| self.delivery.reaches(it.start))?;
        if index > subscription.next {
            return Some(Event::MessageMissed);
        }
        (subscription.next, subscription.has_messages) = (subscription.next.max(index + 1), true);
        (index <= subscription.before).then_some(Event::OldMessage)
    }

    /// Polls the replica. A subscriber must not be left waiting for a message that cannot come.
    fn poll(&mut self) -> Option<Event> {
        self.notice = self.notice.map(|(index, _)| (index, true));
        let polled = std::mem::replace(&mut self.polled, self.replica.committed);
        if self.delivery.on_poll(self.member()) {
            return self.close();
        }
        let due = if self.view == View::Removed { self.acknowledged } else { polled };
        (self.subscription?.next <= due).then_some(Event::MessageMissed)
    }

    fn close(&mut self) -> Option<Event> {
        self.subscription.take()?;
        self.command = None;
        Some(if self.polls_after_removal > 0 { Event::Closed } else { Event::ClosedInVain })
    }

    /// Confirms the pending `SUBSCRIBE` or `UNSUBSCRIBE` if its log barrier has passed, and
    /// otherwise leaves it pending. Rejects the command if the replica has left the chain.
    fn try_barrier(&mut self) -> Option<Event> {
        let (mut barrier, before, awaited) = self.command.take()?;
        if !self.delivery.has_passed(&mut barrier, self.member()?) {
            // The command need not wait for more than the shortest log that it has met.
            let received = self.replica.has_lease.then_some(self.replica.received);
            let awaited = awaited.into_iter().chain(received).min();
            self.command = Some((barrier, before, awaited));
            return awaited.filter(|index| self.has_delivered(*index)).map(|_| Event::Unconfirmed);
        }
        match self.subscription.take() {
            Some(ended) if ended.next <= before => Some(Event::MessageMissed),
            Some(ended) => ended.has_messages.then_some(Event::Unsubscribed),
            None => {
                let next = self.acknowledged + 1;
                self.subscription = Some(Subscription {
                    before,
                    next,
                    is_confirmed: true,
                    ..Subscription::default()
                });
                None
            }
        }
    }
}
