//! Models a member that measures how far it is behind its own chain.
//!
//! It may learn of a commit at any later time, as a busy one does, and may be removed without ever
//! learning of that. It has every acknowledged entry until then, and no lease afterwards.

use crate::components::System;
use chainring_model::front::delivery::{Delivery, Member};
use chainring_model::front::reader::{Audience, Lag, MAX_LAG};
use stateright::{Model, Property};
use std::time::Duration;

const ENTRIES: u64 = 3;

const FRESH: &str = "no cache is stale beyond the timeout";
const CURRENT: &str = "a current member is at most a second behind";
const CALM: &str = "a member that has caught up is current, and keeps its caches";

pub(super) fn system() -> System {
    System::new(
        "reader-lag",
        "1 member with a cache, and 3 entries; any delays and lapsed leases; an unnoticed removal",
        Setup,
        &[
            ("a member with a lease counts as current", Fault::IgnoresLog, CURRENT),
            ("a removed member trusts its log", Fault::IgnoresLease, FRESH),
        ],
    )
}

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    IgnoresLog,
    IgnoresLease,
}

struct Setup(Option<Fault>);

#[derive(Clone, Debug, Hash, PartialEq)]
struct State {
    member: Member,
    is_removed: bool,
    delivery: Delivery,
    lag: Lag,
    /// For each acknowledged entry that is not delivered: its age, and whether the cache was
    /// emptied since.
    due: Vec<(Duration, bool)>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Receive,
    Acknowledge,
    Commit,
    Lapse,
    Renew,
    Remove,
    Tick,
}

impl Model for Setup {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let member = Member { committed: 0, received: 0, has_lease: true };
        let (is_removed, delivery, lag, due) = Default::default();
        vec![State { member, is_removed, delivery, lag, due }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let Member { committed, received, has_lease } = state.member;
        let (acknowledged, is_member) = (committed + state.due.len() as u64, !state.is_removed);
        let mut add = |action, is_enabled: bool| actions.extend(is_enabled.then_some(action));
        add(Action::Receive, is_member && received < ENTRIES);
        add(Action::Acknowledge, acknowledged < if is_member { received } else { ENTRIES });
        add(Action::Commit, committed < received.min(acknowledged));
        add(Action::Lapse, has_lease);
        add(Action::Renew, is_member && !has_lease);
        add(Action::Remove, is_member && !has_lease);
        add(Action::Tick, true);
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut state = state.clone();
        match action {
            Action::Receive => state.member.received += 1,
            Action::Acknowledge => state.due.push((Duration::ZERO, false)),
            Action::Commit => {
                state.member.committed += 1;
                state.delivery.on_commit(state.member.committed);
                state.due.remove(0);
            }
            Action::Lapse | Action::Renew => state.member.has_lease = action == Action::Renew,
            Action::Remove => state.is_removed = true,
            Action::Tick => {
                let mut seen = state.member;
                match self.0 {
                    Some(Fault::IgnoresLog) => seen.received = seen.committed,
                    Some(Fault::IgnoresLease) => seen.has_lease = true,
                    None => {}
                }
                let resets = state.lag.on_tick(MAX_LAG, &state.delivery, Some(seen));
                for (age, was_reset) in &mut state.due {
                    *age = Audience::Caches.timeout().min(*age + MAX_LAG);
                    *was_reset |= resets;
                }
            }
        }
        Some(state)
    }

    fn format_action(&self, action: &Action) -> String {
        String::from(match action {
            Action::Receive => "the member receives a write",
            Action::Acknowledge => "the tail acknowledges a write",
            Action::Commit => "the member commits an entry",
            Action::Lapse => "the member's lease lapses",
            Action::Renew => "the member gets a lease",
            Action::Remove => "a new view removes the member",
            Action::Tick => "a second passes",
        })
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always(FRESH, |_, state| {
                let timeout = Audience::Caches.timeout();
                state.due.iter().all(|(age, was_reset)| *was_reset || *age < timeout)
            }),
            Property::<Self>::always(CURRENT, |_, State { lag, member, due, .. }| {
                !lag.is_current(*member) || due.iter().all(|(age, _)| *age <= MAX_LAG)
            }),
            Property::<Self>::always(CALM, |_, State { lag, member, delivery, .. }| {
                let (mut lag, lapsed) = (lag.clone(), Member { has_lease: false, ..*member });
                let has_caught_up = member.has_lease && member.committed == member.received;
                // The first tick may still end an earlier silence.
                !has_caught_up
                    || (0..4).all(|tick| {
                        let resets = lag.on_tick(MAX_LAG, delivery, Some(*member)) && tick > 0;
                        !resets && lag.is_current(*member) && !lag.is_current(lapsed)
                    })
            }),
            Property::<Self>::sometimes("a member is current under load", |_, state| {
                state.lag.is_current(state.member) && state.due.iter().any(|it| it.0 == MAX_LAG)
            }),
            Property::<Self>::sometimes("a removed member empties its cache", |_, state| {
                state.is_removed && state.due.iter().any(|(_, was_reset)| *was_reset)
            }),
        ]
    }
}
