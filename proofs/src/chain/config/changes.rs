//! Scenarios in which a chain model's set of coordinators changes.

use super::Config;
use crate::chain::access::{Action, FIRST_EPOCH, SystemAccess, World, replicas, views};
use chainring_model::chain::{Message, Timer, View};
use chainring_model::coordinator::msg::Install;
use chainring_model::coordinator::{self, RECOVERY_GAP, View as _};
use stateright::Property;
use stateright::actor::{ActorModelAction, Envelope, Id};
use std::collections::BTreeSet;

/// A set of coordinators, by index.
type Indices = &'static [usize];

/// Identifies a scenario for changing the coordinators, by its index in [`PLANS`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Change {
    Only,
    Leases,
    Rivals,
    Removed,
    Shrink,
    Back,
    Recovery,
    Walk,
    Again,
    Overtaken,
    Fewer,
    More,
}

/// A scenario that scripts how a model's set of coordinators changes. Its views are numbered from
/// 0.
pub(in crate::chain) struct Plan {
    /// The coordinators of each view. After the last change, a member may be removed.
    sets: &'static [Indices],
    /// The coordinators that propose the successor of each view.
    proposers: &'static [Indices],
    /// The coordinators that get no request, but start a ballot to get their first vote decided.
    finishers: Indices,
    /// A competing set of coordinators, which the last proposer of the first change proposes
    /// instead.
    rival: Option<Indices>,
    /// Each coordinator's initial view number. Unlisted coordinators start with view 0.
    known: &'static [usize],
    /// The view that the members start with.
    pub known_to_members: usize,
    /// The coordinators that receive nothing but heartbeats and an operator's requests.
    cut_off: Indices,
    /// The coordinators that receive no heartbeat from the tail.
    miss_heartbeats: Indices,
    /// The members that receive view announcements.
    informed: Indices,
    /// The coordinators whose disks are lost. An operator then forces the change to the
    /// coordinators in `sets[1]`.
    lost: Indices,
    /// The scenario's description, as printed in reports.
    pub description: &'static str,
}

const PLAIN: Plan = Plan {
    sets: &[],
    proposers: &[],
    finishers: &[],
    rival: None,
    known: &[],
    known_to_members: 0,
    cut_off: &[],
    miss_heartbeats: &[],
    informed: &[0, 1],
    lost: &[],
    description: "",
};

const LEASES: Plan = Plan {
    sets: &[&[0, 1, 2], &[0, 1, 3]],
    proposers: &[&[0], &[0]],
    cut_off: &[2],
    miss_heartbeats: &[0],
    informed: &[],
    description: "coordinator 2 of three receives only heartbeats and is replaced, then 0, \
                  which misses the tail's heartbeats, removes the tail; one ballot each, \
                  members receive no view, only the tail's second heartbeat arrives",
    ..PLAIN
};

const PLANS: [Plan; 12] = [
    Plan {
        sets: &[&[0], &[1]],
        proposers: &[&[0], &[1]],
        description: "the only coordinator is replaced, and the new one removes the tail",
        ..PLAIN
    },
    LEASES,
    Plan {
        sets: &[&[0, 1, 2], &[0, 1, 3]],
        proposers: &[&[0, 2], &[3]],
        rival: Some(&[1, 2, 3]),
        informed: &[],
        description: "two of three coordinators each propose to replace the other, then the new \
                      one removes the tail; one round of ballots, members receive no view",
        ..PLAIN
    },
    Plan {
        sets: &[&[0, 1], &[1]],
        proposers: &[&[0, 1], &[0, 1]],
        informed: &[],
        description: "one of two coordinators is removed, then both suspect any member; one round \
                      of ballots, members receive no view",
        ..PLAIN
    },
    Plan {
        sets: &[&[0, 1, 2, 3, 4], &[0, 1, 2, 4], &[0, 1, 4]],
        proposers: &[&[], &[], &[0]],
        known: &[2, 2, 2],
        cut_off: &[2, 3, 4],
        miss_heartbeats: &[2],
        informed: &[1],
        description: "five coordinators have become 0, 1 and 4, while 3 and 4 get only heartbeats; \
                      0 removes the tail in one ballot, the head receives no view",
        ..PLAIN
    },
    Plan {
        sets: &[&[0, 1, 2], &[0, 1, 3], &[0, 1, 2]],
        proposers: &[&[], &[0], &[1]],
        known: &[1, 0, 0, 1],
        known_to_members: 1,
        informed: &[],
        description: "a change that two of three coordinators have missed is undone, then one of \
                      these removes the tail; one ballot each, members receive no later view",
        ..PLAIN
    },
    Plan {
        sets: &[&[0, 1, 2], &[2]],
        proposers: &[&[], &[2]],
        lost: &[0, 1],
        description: "two of three coordinators are lost, an operator imposes the third alone, and \
                      that one may remove the tail",
        ..PLAIN
    },
    Plan {
        sets: &[&[0, 1, 2], &[0, 1, 3], &[1, 2, 3], &[0, 1, 2, 3], &[0, 2, 3], &[2, 3], &[0, 3]],
        proposers: &[&[0, 1, 2, 3]],
        informed: &[0, 1, 2, 3],
        description: "3 coordinators and a standby, a request to change them in each of 6 epochs, \
                      any number of view changes",
        ..PLAIN
    },
    Plan {
        finishers: &[1],
        description: "coordinator 2 of three receives only heartbeats and is replaced, 1 may begin \
                      a second ballot, then 0, which misses the tail's heartbeats, removes the \
                      tail; members receive no view, only the tail's second heartbeat arrives",
        ..LEASES
    },
    Plan {
        proposers: &[&[0, 2], &[0]],
        description: "coordinator 2 of three begins a ballot, hears no answer and is replaced, \
                      then 0, which misses the tail's heartbeats, removes the tail; members \
                      receive no view, only the tail's second heartbeat arrives",
        ..LEASES
    },
    Plan {
        sets: &[&[0, 1, 2], &[0, 1], &[0]],
        informed: &[1],
        description: "coordinator 2 of three receives only heartbeats and is removed, then 1 is, \
                      then 0, which misses the tail's heartbeats, removes the tail; one ballot \
                      each, the head receives no view, the tail's first heartbeat is lost",
        ..LEASES
    },
    Plan {
        sets: &[&[0], &[0, 1], &[0, 1, 2]],
        proposers: &[&[0], &[0], &[2]],
        description: "two coordinators are added to one in turn, then the last one removes the \
                      head; one ballot each",
        ..PLAIN
    },
];

impl Plan {
    /// Returns the initial view number of the coordinator with this index.
    pub fn known_to(&self, place: usize) -> usize {
        self.known.get(place).copied().unwrap_or(0)
    }

    /// Returns the coordinators that propose the successor of this view.
    fn proposers_of(&self, view: usize) -> Indices {
        self.proposers[view.min(self.proposers.len() - 1)]
    }
}

impl Config {
    /// Makes the set of coordinators change as in the scenario `change`.
    pub(in crate::chain) fn changing(mut self, change: Change) -> Self {
        let plan = &PLANS[change as usize];
        let places = plan.sets.iter().flat_map(|set| set.iter());
        self.coordinators = places.max().map_or(0, |last| last + 1);
        self.proposers = self.coordinators;
        self.change = Some(change);
        if self.is_unbounded {
            return self;
        }
        Config { views: plan.sets.len() as u64, ends_early: true, ..self.rounds(1) }
    }

    /// Returns the scenario for changing the coordinators, if any.
    pub(in crate::chain) fn plan(&self) -> Option<&'static Plan> {
        Some(&PLANS[self.change? as usize])
    }

    /// Returns whether a member receives views that change the coordinators. Such a member trusts
    /// only some coordinators, so the checker must not treat them as interchangeable senders.
    pub(in crate::chain) fn is_informed(&self, id: Id) -> bool {
        self.plan().is_some_and(|plan| plan.informed.contains(&usize::from(id)))
    }

    /// Returns how many epochs before `view` were skipped when an operator replaced lost
    /// coordinators.
    pub(in crate::chain) fn skipped(&self, view: &View) -> u64 {
        if self.plan().is_some() && view.epoch > RECOVERY_GAP { RECOVERY_GAP - 1 } else { 0 }
    }

    /// Returns whether the coordinator with this index has lost its disk in this model's scenario.
    pub(super) fn is_lost(&self, place: usize) -> bool {
        self.plan().is_some_and(|plan| plan.lost.contains(&place))
    }

    fn coordinator_at(&self, place: usize) -> Id {
        Id::from(self.all_replicas() + 2 * self.clients.len() + place)
    }

    fn coordinators_at(&self, places: Indices) -> BTreeSet<Id> {
        places.iter().map(|place| self.coordinator_at(*place)).collect()
    }

    /// Returns view `number` of the coordinator-change scenario.
    pub(super) fn planned_view(&self, number: usize) -> View {
        let set = self.plan().map_or(&[][..], |plan| plan.sets[number]);
        let chain = (0..self.replicas).map(Id::from).collect();
        View::new(FIRST_EPOCH + number as u64, chain)
            .decided_by(self.coordinators_at(set).into_iter().collect())
    }

    /// Returns the operator's requests to change the coordinators. Each change has its own sender
    /// id, which belongs to no actor in the model.
    pub(super) fn requests(&self, plan: &Plan) -> Vec<Envelope<Message>> {
        let mut requests = Vec::new();
        for (number, set) in plan.sets[1..].iter().enumerate() {
            let src = self.coordinator_at(self.coordinators + number);
            let proposers = plan.proposers_of(number);
            for place in proposers {
                let rival = plan.rival.filter(|_| proposers.last() == Some(place));
                let wanted = self.coordinators_at(rival.unwrap_or(set));
                let request = View::request(FIRST_EPOCH + number as u64, wanted);
                let msg = request.map(|report| Message::Views(coordinator::Msg::Report(report)));
                requests.extend(msg.map(|msg| Envelope {
                    src,
                    dst: self.coordinator_at(*place),
                    msg,
                }));
            }
            let imposed = coordinator::recovered(&self.view(), &self.coordinators_at(set));
            if let Some(view) = imposed.filter(|_| !plan.lost.is_empty()) {
                let dst = view.coordinators[0];
                let msg = Message::Views(coordinator::Msg::Install(Install { view }));
                requests.push(Envelope { src, dst, msg });
            }
        }
        requests
    }

    /// Returns the reachability checks of the coordinator-change scenario, if any.
    pub(in crate::chain) fn goals_of_plan<W: World>(&self) -> Vec<Property<W>> {
        if self.plan().is_none() || self.is_unbounded {
            return Vec::new();
        }
        let removes = |_: &W, state: &W::State| {
            views(W::system(state)).iter().any(|view| view.chain.len() == 1)
        };
        let is_leased = |_: &W, state: &W::State| {
            replicas(W::system(state)).last().is_some_and(|(_, tail)| tail.lease.is_live())
        };
        vec![
            Property::sometimes("the new coordinators remove a member", removes),
            Property::sometimes("the tail has a lease", is_leased),
        ]
    }

    /// Returns whether the coordinator-change scenario, if any, allows an action.
    pub(in crate::chain) fn is_planned(&self, system: &impl SystemAccess, action: &Action) -> bool {
        let Some(plan) = self.plan() else { return true };
        let is_among = |places: Indices, id| places.iter().any(|it| self.coordinator_at(*it) == id);
        if let ActorModelAction::Deliver { dst, msg, .. } = action {
            let Message::Views(msg) = &**msg else { return true };
            if let coordinator::Msg::Heartbeat(heartbeat) = msg {
                let is_early = !self.swift_leases && heartbeat.n <= self.heartbeats;
                return !is_early && !is_among(plan.miss_heartbeats, *dst);
            }
            let is_unheard = matches!(msg, coordinator::Msg::Install(_))
                && usize::from(*dst) < self.replicas
                && !self.is_informed(*dst);
            let is_request =
                matches!(msg, coordinator::Msg::Report(it) if View::requested(it).is_some());
            return is_request || !is_unheard && !is_among(plan.cut_off, *dst);
        }
        if let ActorModelAction::Timeout(id, Timer::Heartbeat) = action {
            return usize::from(*id) + 1 == self.replicas; // only the tail's lease is at stake
        }
        let ActorModelAction::Timeout(id, Timer::Views(timer)) = action else { return true };
        let Some(view) = system.state(*id).view() else { return true };
        let number = (view.epoch - FIRST_EPOCH) as usize;
        let proposes = is_among(plan.proposers_of(number), *id);
        match timer {
            coordinator::Timer::Suspect(_) => proposes && number + 1 >= plan.sets.len(),
            coordinator::Timer::Drive => proposes || number == 0 && is_among(plan.finishers, *id),
            coordinator::Timer::Expire(_) | coordinator::Timer::GiveUp => true,
        }
    }
}
