//! A model of node removal. An operator runs `replace`, `forget` and `recover` on a cluster of
//! three nodes, and may name any node. A command is interrupted once one node has applied it, and
//! may be repeated at any node.
//!
//! Each step picks the group of nodes that can reach each other; the rest reboot or are cut off. A
//! group uses the newest view that one of its nodes knows.
//!
//! Bounds: one write, one lost disk, two removed nodes, one new node, and one new view, which is
//! decided or imposed by `recover`. Commands do not go to the nodes that `recover` named as lost.
//! Two more assumptions are [rules](Rule) that no code enforces.

use super::{List, Set, System, each, ids};
use chainring_model::roster::{Objection, Standing, against_removal, may_recover, standing};
use chainring_model::{chain, ring};
use stateright::{Model, Property};
use std::collections::BTreeMap;

const KEPT: &str = "a write on a surviving disk is not given up without an explicit flag";
const SPARED: &str = "a node that its peers hear is not removed";
const CONSENSUS: &str = "a majority of the coordinators is not bypassed";

const FOUNDERS: Set = 0b0111;
const NEWCOMER: usize = 3;

fn has_majority(group: Set, of: Set) -> bool {
    (group & of).count_ones() * 2 > of.count_ones()
}

fn removed(list: &List) -> Set {
    list.removed.iter().map(|node| 1 << node).sum()
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Rule {
    Heed(Objection),
    CheckRecovery,
    StopWhenRemoved,
    MergeOlderFile,
    /// A node that validates a removal knows of all earlier ones, as `metadata-lists` checks.
    RemovalsAgreed,
    /// Assumption: a disk fails only before the first node removal, or after the data has been
    /// re-replicated.
    NoFailureBeforeCopying,
    /// Assumption: `recover` is not run on a node that was removed without its knowledge.
    NoRecoveryFromRemoved,
}

#[derive(Clone, Copy, Debug)]
struct Removal {
    is_ring: bool,
    coordinators: Set,
    dropped: Option<Rule>,
}

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
struct View {
    members: Set,
    coordinators: Set,
}

#[derive(Clone, Debug, Default, Hash, PartialEq)]
struct State {
    lists: [List; 4],
    /// The second view, and the nodes that have installed it.
    second: Option<(View, Set)>,
    created: Set,
    destroyed: Set,
    /// The nodes that have stored the model's single client write.
    written: Set,
    /// The nodes that `recover --yes` named as lost.
    named_lost: Set,
    /// The nodes whose copy of the client's write the operator agreed to lose, with `recover
    /// --yes`.
    given_up: Set,
    /// The nodes whose removal was accepted. `notified` has those that have learned of their
    /// removal.
    removed: Set,
    notified: Set,
    has_removed_running: bool,
    has_bypassed_majority: bool,
}

#[derive(Clone, Debug, PartialEq)]
enum Action {
    Write(Set),
    ChangeView(Set),
    Recover(Set),
    Remove { at: usize, named: usize, replaces: bool, was_heard: bool },
    Ask { node: usize, peer: usize },
    ReadFirstFile(usize),
    LoseDisk(usize),
}

impl Removal {
    fn lacks(&self, rule: Rule) -> bool {
        self.dropped == Some(rule)
    }

    fn view(&self, state: &State, group: Set) -> View {
        match state.second {
            Some((view, installed)) if installed & group != 0 => view,
            _ => View { members: FOUNDERS, coordinators: self.coordinators },
        }
    }

    fn serving(&self, state: &State) -> Set {
        let serves = |node: &usize| {
            let is_removed = removed(&state.lists[*node]) & 1 << node != 0;
            standing(is_removed, true, &BTreeMap::new()) == Standing::Serves
                || self.lacks(Rule::StopWhenRemoved)
        };
        each(state.created & !state.destroyed).filter(serves).map(|node| 1 << node).sum()
    }

    fn allows_removal(&self, view: View, named: usize, group: Set) -> bool {
        let (members, coordinators): (Vec<_>, _) = (ids(view.members), ids(view.coordinators));
        let objections = if self.is_ring {
            let view = ring::View::stable(1, ring::Ring::with(members, 1, 3));
            against_removal(&view.decided_by(coordinators), named.into(), &ids(group))
        } else {
            let view = chain::View::new(1, members);
            against_removal(&view.decided_by(coordinators), named.into(), &ids(group))
        };
        objections.into_iter().all(|objection| self.lacks(Rule::Heed(objection)))
    }

    /// Adds the steps of replication and consensus that a group of connected nodes can take.
    fn protocol_steps(&self, state: &State, group: Set, actions: &mut Vec<Action>) {
        let View { members, coordinators } = self.view(state, group);
        let (can_write, can_copy) = match self.is_ring {
            true => (has_majority(group, members), group.count_ones() == 3),
            false => (group == members, group & members != 0),
        };
        if state.written == 0 && can_write && group & !members == 0 {
            actions.push(Action::Write(group));
        }
        let can_decide = state.second.is_none() && has_majority(group, coordinators);
        if can_decide && can_copy && group != members {
            actions.push(Action::ChangeView(group));
        }
    }

    /// Adds the operator commands that a group of connected nodes would accept.
    fn commands(&self, state: &State, group: Set, actions: &mut Vec<Action>) {
        let view = self.view(state, group);
        if state.second.is_none()
            && group & view.members != 0
            && (group & state.removed == 0 || self.lacks(Rule::NoRecoveryFromRemoved))
            && (may_recover(&ids::<Vec<_>>(view.coordinators), &ids(group))
                || self.lacks(Rule::CheckRecovery))
        {
            actions.push(Action::Recover(group));
        }
        for named in each(state.created) {
            let earlier = state.removed & !(1 << named);
            if earlier.count_ones() == 2 || !self.allows_removal(view, named, group) {
                continue;
            }
            let knows = |at: &usize| earlier & !removed(&state.lists[*at]) == 0;
            for at in each(group).filter(|at| knows(at) || self.lacks(Rule::RemovalsAgreed)) {
                let was_heard = group & 1 << named != 0;
                let remove = |replaces| Action::Remove { at, named, replaces, was_heard };
                actions.extend([false, true].map(remove));
            }
        }
    }
}

impl State {
    /// Installs the second view with the nodes in `group` as members. If any of them has the
    /// client's write, copies it to all of them.
    fn install(&mut self, group: Set, coordinators: Set) {
        self.second = Some((View { members: group, coordinators }, group));
        if self.written & group != 0 {
            self.written |= group;
        }
    }
}

impl Model for Removal {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        // The replacement node is listed from the start, and takes no step until `replace` creates
        // it.
        let lists = [(); 4].map(|()| List::of_file(4));
        vec![State { lists, created: FOUNDERS, ..State::default() }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let serving = self.serving(state);
        for group in (1..=serving).filter(|group| group & !serving == 0) {
            // A node drops the messages of the peers that it has removed.
            if each(group).all(|node| removed(&state.lists[node]) & group & !(1 << node) == 0) {
                self.protocol_steps(state, group, actions);
                if group & state.named_lost == 0 {
                    self.commands(state, group, actions);
                }
            }
        }
        for node in each(serving) {
            let peers = each(serving).filter(|peer| state.lists[*peer] != state.lists[node]);
            actions.extend(peers.map(|peer| Action::Ask { node, peer }));
        }
        actions.extend(each(state.created & !state.destroyed).map(Action::ReadFirstFile));
        let members = state.second.map_or(FOUNDERS, |(view, _)| view.members);
        let is_copied = members & state.removed == 0 && members.count_ones() >= 3;
        let may_fail = state.removed == 0 || is_copied || self.lacks(Rule::NoFailureBeforeCopying);
        if state.destroyed == 0 && may_fail {
            actions.extend(each(state.created).map(Action::LoseDisk));
        }
    }

    fn next_state(&self, before: &State, action: Action) -> Option<State> {
        let mut state = before.clone();
        match action {
            Action::Write(group) => {
                state.written = group;
                // `recover --yes` permits losing a node's writes only until that node learns of its
                // removal.
                state.given_up &= !state.notified;
            }
            Action::ChangeView(group) => state.install(group, self.coordinators),
            Action::Recover(group) => {
                state.has_bypassed_majority = has_majority(group, self.coordinators);
                state.named_lost = state.created & !group;
                state.given_up = state.named_lost;
                state.install(group, group);
            }
            Action::Remove { at, named, replaces, was_heard } => {
                state.lists[at].merge(&List { nodes: vec![], removed: [named as u32].into() });
                state.removed |= 1 << named;
                state.has_removed_running |= was_heard;
                if replaces && state.created == FOUNDERS {
                    state.created |= 1 << NEWCOMER;
                    state.lists[NEWCOMER] = state.lists[at].clone();
                }
            }
            Action::Ask { node, peer } => {
                state.lists[node].merge(&before.lists[peer]);
                state.notified |= removed(&before.lists[peer]) & 1 << node;
            }
            Action::ReadFirstFile(node) => {
                state.lists[node] = List::of_file(4);
                if !self.lacks(Rule::MergeOlderFile) {
                    state.lists[node].merge(&before.lists[node]);
                }
            }
            Action::LoseDisk(node) => state.destroyed = 1 << node,
        }
        Some(state)
    }

    fn format_action(&self, action: &Action) -> String {
        let nodes = |group| Vec::from_iter(each(group));
        match *action {
            Action::Write(group) => format!("nodes {:?} store the write", nodes(group)),
            Action::ChangeView(group) => format!("nodes {:?} form a new view", nodes(group)),
            Action::Recover(group) => format!("`recover` keeps nodes {:?}", nodes(group)),
            Action::Remove { at, named, replaces, .. } => {
                let command = if replaces { "replace" } else { "forget" };
                format!("node {at} takes `{command}` for node {named}")
            }
            Action::Ask { node, peer } => format!("node {node} gets the list of node {peer}"),
            Action::ReadFirstFile(node) => format!("node {node} reads the first cluster file"),
            Action::LoseDisk(node) => format!("node {node} loses its disk"),
        }
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always(KEPT, |_, state| {
                let surviving = state.written & !state.destroyed;
                let usable = surviving & !state.removed & !state.named_lost;
                usable != 0 || surviving & !state.given_up == 0
            }),
            Property::<Self>::always(SPARED, |_, state| !state.has_removed_running),
            Property::<Self>::always(CONSENSUS, |_, state| !state.has_bypassed_majority),
            Property::<Self>::sometimes("a lost disk is replaced without a flag", |_, state| {
                let is_replaced = state.removed & state.destroyed & state.written != 0;
                is_replaced && state.named_lost == 0 && state.written & 1 << NEWCOMER != 0
            }),
            Property::<Self>::sometimes("a node returns after `recover`, and stops", |_, state| {
                state.notified & state.named_lost != 0
            }),
        ]
    }
}

pub(super) fn systems() -> [System; 4] {
    let system = |name, is_ring, coordinators: Set, mutants: &[_]| {
        let bounds = if coordinators == FOUNDERS {
            "3 nodes and 1 new one, 3 coordinators; 1 write, 1 lost disk, 2 removals, 1 new view"
        } else {
            "3 nodes and 1 new one, 1 coordinator; 1 write, 1 lost disk, 2 removals, 1 new view"
        };
        let build = move |dropped| Removal { is_ring, coordinators, dropped };
        System::new(name, bounds, build, mutants)
    };
    let of_chain = [
        ("a running node is removed", Rule::Heed(Objection::Running), SPARED),
        ("a removal needs no coordinators", Rule::Heed(Objection::NoMajority), KEPT),
    ];
    let of_ring = [
        ("recover bypasses a majority", Rule::CheckRecovery, CONSENSUS),
        ("a removed node goes on serving", Rule::StopWhenRemoved, KEPT),
        ("an older file undoes a removal", Rule::MergeOlderFile, KEPT),
        ("a disk fails between removal and copy", Rule::NoFailureBeforeCopying, KEPT),
        ("a removal does not know of the last", Rule::RemovalsAgreed, KEPT),
        ("recover runs on a removed node", Rule::NoRecoveryFromRemoved, KEPT),
    ];
    let of_sole = [("the last copy is removed", Rule::Heed(Objection::Needed), KEPT)];
    [
        system("roster-removal-chain", false, FOUNDERS, &of_chain),
        system("roster-removal-ring", true, FOUNDERS, &of_ring),
        system("roster-removal-chain-sole", false, 1, &[]),
        system("roster-removal-ring-sole", true, 1, &of_sole),
    ]
}
