//! Chooses the next steps of the [operations](super::operations) on members and coordinators.
//!
//! A node takes the steps of its own departure or return, by the rules of [`leave`]. The
//! coordinators take those that choose their successors.

use super::operations::{Basis, Goal, Operation, Operations, Outcome, Stage, Step, Update};
use crate::leave::{self, Place, Seen};
use stateright::actor::Id;
use std::collections::BTreeSet;

/// What a node knows of its own chain or ring.
#[derive(Clone, Debug, Default, Hash)]
pub struct Group {
    /// The chain, numbered from 1.
    pub chain: u32,
    /// The epoch of the newest view that the node knows.
    pub epoch: u64,
    /// That view's coordinators.
    pub coordinators: BTreeSet<Id>,
    /// The members of the chain, or of the new ring.
    pub members: BTreeSet<Id>,
    /// All nodes in the view, also a learner or one that is leaving a ring.
    pub in_view: BTreeSet<Id>,
    /// The number of members that must remain.
    pub least: usize,
    /// Whether the view allows a change of the coordinators.
    pub is_settled: bool,
    /// The nodes that do not answer.
    pub silent: BTreeSet<Id>,
    /// The nodes that have only just begun or ceased to answer, as after a restart. An operation
    /// does not yet give up on them.
    pub unsteady: BTreeSet<Id>,
    /// Whether the node's own replica has stored an order to leave.
    pub is_leaving: bool,
    /// Whether a member with that order goes on serving, as a ring's does. A chain's has no lease.
    pub serves_while_leaving: bool,
}

/// What a node tells the actors of its chain or ring.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub enum Order {
    /// Its replica is to be a member, or not.
    Belong(bool),
    /// These are to be the coordinators of the view after this epoch.
    Coordinators(u64, BTreeSet<Id>),
}

/// What a node does in one round.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Next {
    /// The steps that it proposes.
    pub updates: Vec<Update>,
    /// The orders that it gives.
    pub orders: Vec<Order>,
}

impl Group {
    /// Returns the view as the basis of a step that changes no coordinator.
    pub fn basis(&self) -> Basis {
        Basis { epoch: self.epoch, coordinators: self.coordinators.clone(), change: None }
    }

    /// Returns whether a node can be chosen as a coordinator now.
    fn is_fit(&self, node: &Id) -> bool {
        !self.silent.contains(node)
            && (self.members.contains(node) || self.coordinators.contains(node))
    }

    /// Returns whether the node `own` keeps its chain from serving with its order to leave. Silent
    /// members count as running: a node that is cut off may have been removed without knowing it.
    fn is_held_up_by(&self, own: Id) -> bool {
        self.is_leaving
            && !self.serves_while_leaving
            && self.members.contains(&own)
            && self.members.len() <= self.least
    }

    /// Adds, removes or replaces one coordinator. Silent ones go first, and `last` goes last.
    fn towards(&self, wanted: &BTreeSet<Id>, last: Option<Id>) -> BTreeSet<Id> {
        let surplus = self.coordinators.difference(wanted);
        let out = surplus.min_by_key(|node| (Some(**node) == last, !self.silent.contains(node)));
        let kept = self.coordinators.iter().filter(|node| Some(*node) != out);
        kept.chain(wanted.difference(&self.coordinators).next()).copied().collect()
    }

    /// Chooses the coordinators without the node `own`. If no member is free, they become fewer.
    fn successors(&self, own: Id, leavers: &BTreeSet<Id>) -> BTreeSet<Id> {
        let all = self.coordinators.union(&self.members).copied().filter(|node| *node != own);
        let (mut down, mut nodes): (Vec<_>, Vec<_>) = all.partition(|it| self.silent.contains(it));
        nodes.sort_by_key(|node| {
            let is_new = !self.coordinators.contains(node);
            (is_new, !self.members.contains(node), leavers.contains(node))
        });
        // A coordinator that is only down keeps its role, if the others are a majority without it.
        down.retain(|node| self.coordinators.contains(node));
        let count = odd(self.coordinators.len());
        if nodes.len() + down.len() >= count && down.len() * 2 < count {
            return down.into_iter().chain(nodes).take(count).collect();
        }
        nodes.truncate(odd(nodes.len().min(count)));
        nodes.into_iter().collect()
    }
}

/// Returns the largest odd number up to this one, or 0.
pub fn odd(number: usize) -> usize {
    number.saturating_sub(1 - number % 2)
}

/// Returns [`Group::least`] for a ring with so many members in its new ring. One that has fewer
/// members than a key has replicas may shrink further.
pub fn least_of_ring(members: usize, replicas: usize, can_spare_one: bool) -> usize {
    match can_spare_one {
        false => members,
        true if members >= replicas => replicas,
        true => 1,
    }
}

/// One node's look at one operation.
struct Turn<'a> {
    own: Id,
    group: &'a Group,
    operation: &'a Operation,
    /// All operations of the chain, oldest first.
    all: &'a [&'a Operation],
    may_finish: bool,
    next: &'a mut Next,
}

impl Operations {
    /// Returns what the node `own` does next. `voters` decide this version. An operation of chain 1
    /// reaches its goal only once they are its coordinators, so that the old ones may be stopped.
    pub fn next_steps(&self, own: Id, group: &Group, voters: &[Id]) -> Next {
        let mut next = Next::default();
        if let Some(Basis { epoch, coordinators, change: Some(change) }) =
            self.views.get(&group.chain)
            && (*epoch, coordinators) == (group.epoch, &group.coordinators)
        {
            next.orders.push(Order::Coordinators(*epoch, change.clone()));
        }
        if !self.is_current(group.chain, group.epoch) {
            return next;
        }
        let may_finish = group.chain != 1 || group.coordinators == voters.iter().copied().collect();
        let all = Vec::from_iter(self.running.iter().filter(|it| it.chain == group.chain));
        for operation in &all {
            Turn { own, group, operation, all: &all, may_finish, next: &mut next }.take();
        }
        // An order has no operation if an earlier release gave it, or `recover` has dropped that.
        if group.is_held_up_by(own) && !all.iter().any(|it| it.goal == Goal::Leave(own)) {
            next.orders.push(Order::Belong(true));
        }
        next
    }
}

impl Turn<'_> {
    fn take(&mut self) {
        let Operation { goal, stage, .. } = self.operation;
        match goal {
            Goal::Leave(node) | Goal::Stay(node) if *node != self.own => {}
            Goal::Stay(_) => self.stay(Outcome::Done),
            Goal::Leave(_) if *stage == Stage::Withdrawing => self.stay(Outcome::Needed),
            Goal::Leave(_) => self.leave(*stage == Stage::Told),
            Goal::Coordinators { .. } if !self.group.coordinators.contains(&self.own) => {}
            Goal::Coordinators { wanted, members } => self.seat(wanted, members),
        }
    }

    /// The order is given in any case, since one to leave may still be on its way to the replica.
    fn stay(&mut self, outcome: Outcome) {
        self.next.orders.push(Order::Belong(true));
        if !self.group.is_leaving {
            self.propose(Step::End(outcome), None);
        }
    }

    fn leave(&mut self, has_told: bool) {
        if has_told && !self.group.is_leaving {
            // An operator has told the node directly to join.
            return self.propose(Step::End(Outcome::Replaced), None);
        }
        let is_coordinator = self.group.coordinators.contains(&self.own);
        let seen = Seen { place: self.place(has_told), is_coordinator, hands_over_first: false };
        match leave::next_step(seen, has_told) {
            leave::Step::Refuse | leave::Step::Withdraw => {
                self.propose(Step::Enter(Stage::Withdrawing), None);
            }
            leave::Step::Tell if has_told => {}
            leave::Step::Tell if self.group.is_leaving => {
                self.propose(Step::Enter(Stage::Told), None);
            }
            leave::Step::Tell => self.next.orders.push(Order::Belong(false)),
            leave::Step::HandOver => self.hand_over(),
            leave::Step::Finish => self.finish(),
        }
    }

    /// Before the node is told, the members that are silent or leave before it do not count.
    fn place(&self, has_told: bool) -> Place {
        let Group { members, in_view, least, silent, .. } = self.group;
        let earlier = self.all.iter().take_while(|it| it.id != self.operation.id);
        let earlier = leavers(earlier.copied());
        let stays = |node: &&Id| has_told || !silent.contains(node) && !earlier.contains(node);
        let others = members.iter().filter(|node| **node != self.own).filter(stays);
        if !in_view.contains(&self.own) {
            Place::Outside
        } else if members.contains(&self.own) && others.count() < *least {
            Place::Needed
        } else {
            Place::Spare
        }
    }

    fn hand_over(&mut self) {
        // An operator's own choice comes first. It is refused if it names this node.
        if self.all.iter().any(|it| matches!(it.goal, Goal::Coordinators { .. })) {
            return;
        }
        let wanted = self.group.successors(self.own, &leavers(self.all.iter().copied()));
        let Group { coordinators, unsteady, .. } = self.group;
        let may_come = |node: &Id| *node != self.own && !self.group.is_fit(node);
        if wanted.len() < odd(coordinators.len()) && unsteady.iter().any(may_come) {
            return;
        }
        match wanted.is_empty() {
            true => self.propose(Step::End(Outcome::NoSuccessor), None),
            // If the coordinators become fewer, the operation must not end at an even number.
            false => self.change(&wanted, Some(self.own)),
        }
    }

    fn seat(&mut self, wanted: &BTreeSet<Id>, were_members: &BTreeSet<Id>) {
        let Group { coordinators, members, silent, unsteady, .. } = self.group;
        if coordinators == wanted {
            return self.finish();
        }
        let leavers = leavers(self.all.iter().copied());
        let has_left = |node| {
            were_members.contains(node) && !members.contains(node) && !coordinators.contains(node)
        };
        match wanted.iter().find(|it| silent.contains(it) || leavers.contains(it) || has_left(it)) {
            Some(node) if unsteady.contains(node) && !leavers.contains(node) => {}
            Some(node) => self.propose(Step::End(Outcome::Unfit(*node)), None),
            None => self.change(wanted, None),
        }
    }

    fn change(&mut self, wanted: &BTreeSet<Id>, last: Option<Id>) {
        if self.group.is_settled {
            self.propose(Step::Enter(self.operation.stage), Some(self.group.towards(wanted, last)));
        }
    }

    fn finish(&mut self) {
        if self.may_finish {
            self.propose(Step::End(Outcome::Done), None);
        }
    }

    fn propose(&mut self, step: Step, change: Option<BTreeSet<Id>>) {
        let basis = Basis { change, ..self.group.basis() };
        self.next.updates.push(Update::Advance(self.operation.id, basis, step));
    }
}

fn leavers<'a>(operations: impl Iterator<Item = &'a Operation>) -> BTreeSet<Id> {
    let leaver = |operation: &Operation| match operation.goal {
        Goal::Leave(node) if operation.stage != Stage::Withdrawing => Some(node),
        _ => None,
    };
    operations.filter_map(leaver).collect()
}

#[cfg(test)]
mod tests;
