//! Models of an operator's commands in the middle of a change of view.
//!
//! The views are those that a protocol's own functions choose, for any suspicions and reports. A
//! state has every write that could have been acknowledged so far, as the set of nodes that hold
//! it. In each state, any nodes may be silent, and an operator may name any node.

use super::{Set, System, each, ids};
use chainring_commands::internal::cold;
use chainring_model::coordinator::{self, View as _};
use chainring_model::roster::{Replicated, against_removal, may_recover};
use chainring_model::{chain, ring};
use stateright::actor::Id;
use stateright::{Model, Property};
use std::collections::{BTreeMap, BTreeSet};
use std::marker::PhantomData;

const KEPT: &str = "a removal leaves each write on a node that answers";
const ALLOWED: &str = "a silent node that is not needed can be removed";
const MAJORITY: &str = "a removal has a majority, and a recovery has none";

/// The id of the first node's coordinator.
const COORDINATOR: usize = 10;

/// The nodes that may have the coordinators.
const COORDINATORS: [Set; 3] = [0b0111, 0b1010, 0b1000];

pub(super) fn systems() -> [System; 2] {
    [
        System::new(
            "roster-views-chain",
            "4 nodes and 4 changes of a chain's view: learners, handovers, forced removals, other \
             coordinators; any nodes silent",
            |fault| Views::<chain::View> { changes: 4, fault, protocol: PhantomData },
            &[("a learner counts as a copy", Fault::TrustsTarget, KEPT)],
        ),
        System::new(
            "roster-views-ring",
            "5 nodes and 3 changes of a ring's view: joins, departures, forced removals, other \
             coordinators; any nodes silent",
            |fault| Views::<ring::View> { changes: 3, fault, protocol: PhantomData },
            &[
                ("a ring's newcomer counts as a copy", Fault::TrustsTarget, KEPT),
                ("every silent node is needed", Fault::NeedsAll, ALLOWED),
            ],
        ),
    ]
}

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    /// The command looks at the view that the change aims at.
    TrustsTarget,
    NeedsAll,
}

/// An acknowledged write: its key's position on a ring, and the nodes that hold it.
type Write = (u64, Set);

/// What the coordinators know when they choose a view.
#[derive(Clone, Copy, Debug)]
enum Cause {
    Fail(Set),
    ForceRemove(Set),
    Join(usize),
    Leave(usize),
    /// The learner or the ring's newcomers have all the data.
    Copied,
    Coordinators(Set),
}

/// What a model knows of a protocol, besides its functions.
trait Protocol: Replicated + 'static {
    /// The nodes of the model.
    const ALL: Set;

    fn first() -> Vec<Self>;
    fn reports(&self, cause: Cause) -> BTreeMap<Id, Self::Report>;
    /// Returns the writes that this view can acknowledge.
    fn writes(&self) -> Vec<Write>;
    /// Returns who holds a write in the view `next`, or `None` if an operator has given it up.
    fn carry(&self, next: &Self, write: Write) -> Option<Set>;
    /// Returns whether the view relies on this node for a position.
    fn relies_on(&self, position: u64, node: usize) -> bool;
    /// Returns whether the nodes that answer can serve all the keys of a silent node.
    fn can_spare(&self, node: usize, answering: Set) -> bool;
    fn target(&self) -> Self;
}

fn set<'a>(ids: impl IntoIterator<Item = &'a Id>) -> Set {
    ids.into_iter().fold(0, |set, id| set | 1 << (usize::from(*id) % COORDINATOR))
}

fn coordinators(nodes: Set) -> Vec<Id> {
    each(nodes).map(|node| Id::from(COORDINATOR + node)).collect()
}

impl Protocol for chain::View {
    const ALL: Set = 0b1111;

    fn first() -> Vec<Self> {
        vec![chain::View::new(1, ids(0b0111))]
    }

    fn reports(&self, cause: Cause) -> BTreeMap<Id, chain::Report> {
        let (epoch, tail) = (self.epoch, self.chain[self.chain.len() - 1]);
        cold::map(match cause {
            Cause::ForceRemove(lost) if set(&self.chain) == lost => each(Self::ALL & !lost)
                .next()
                .map(|it| (it.into(), chain::Report::BeginAnew { epoch })),
            Cause::ForceRemove(lost) => {
                Some((tail, chain::Report::Reform { epoch, lost: ids(lost) }))
            }
            Cause::Join(node) => Some((node.into(), chain::Report::Join)),
            Cause::Copied => self.learner.map(|(_, since)| (tail, chain::Report::Ready { since })),
            Cause::Fail(_) | Cause::Leave(_) | Cause::Coordinators(_) => None,
        })
    }

    /// A write reaches the learner only after the handover.
    fn writes(&self) -> Vec<Write> {
        vec![(0, set(&self.chain)), (0, set(&self.members()))]
    }

    fn carry(&self, next: &Self, (_, holders): Write) -> Option<Set> {
        let emptied = if next.learner == self.learner { 0 } else { set(&next.learner()) };
        (!self.abandons(next)).then_some(holders & !emptied | set(&next.chain))
    }

    /// If the members' disks are lost, a former member has the last copy.
    fn relies_on(&self, _: u64, _: usize) -> bool {
        true
    }

    fn can_spare(&self, _: usize, answering: Set) -> bool {
        set(&self.chain) & answering != 0
    }

    fn target(&self) -> Self {
        chain::View { chain: self.members(), learner: None, ..self.clone() }
    }
}

impl Protocol for ring::View {
    const ALL: Set = 0b1_1111;

    fn first() -> Vec<Self> {
        let ring = |(members, copies)| ring::Ring::with(ids::<Vec<_>>(members), 1, copies);
        let rings = [(0b0111, 3), (0b1111, 3), (0b0011, 2), (Self::ALL, 5)];
        rings.map(|it| ring::View::stable(1, ring(it))).into()
    }

    fn reports(&self, cause: Cause) -> BTreeMap<Id, ring::Report> {
        let (epoch, [detector, operator]) = (self.epoch, [0, 1].map(Id::from));
        let gone = |nodes| (detector, ring::Report::Members { gone: ids(nodes) });
        cold::map(match cause {
            Cause::Fail(nodes) => vec![gone(nodes)],
            Cause::ForceRemove(nodes) => {
                vec![gone(nodes), (operator, ring::Report::Reform { epoch, lost: ids(nodes) })]
            }
            Cause::Join(node) => vec![(node.into(), ring::Report::Join)],
            Cause::Leave(node) => vec![(node.into(), ring::Report::Leave)],
            Cause::Copied => each(Self::ALL)
                .map(|node| (node.into(), ring::Report::Stabilized { epoch }))
                .collect(),
            Cause::Coordinators(_) => Vec::new(),
        })
    }

    fn writes(&self) -> Vec<Write> {
        let mut writes = Vec::new();
        for position in ring::Ring::with(ids::<Vec<_>>(Self::ALL), 1, 1).tokens.keys().copied() {
            let replicas = set(&self.replicas(position));
            let is_quorum = |nodes: &Set| {
                nodes & !replicas == 0 && self.is_quorum(position, |id| set([&id]) & nodes != 0)
            };
            writes.extend((1..=Self::ALL).filter(is_quorum).map(|nodes| (position, nodes)));
        }
        writes
    }

    fn carry(&self, next: &Self, (position, holders): Write) -> Option<Set> {
        let holders = holders & !set(&next.lost);
        if next.old == self.old && next.lost.is_superset(&self.lost) {
            return (holders & set(&next.old_replicas(position)) != 0).then_some(holders);
        }
        let has_fetched = |node: &usize| self.must_fetch(position, (*node).into());
        let holders =
            each(Self::ALL).filter(has_fetched).fold(holders, |set, node| set | 1 << node);
        Some(holders & set(&next.replicas(position)))
    }

    fn relies_on(&self, position: u64, node: usize) -> bool {
        self.old_replicas(position).contains(&node.into())
    }

    fn can_spare(&self, node: usize, answering: Set) -> bool {
        let survivors = answering & !set(&self.lost);
        let mut ranges = self.spans().into_iter().filter(|span| self.relies_on(span.upto, node));
        ranges.all(|span| {
            let replicas = set(&self.old.replicas(span.upto));
            // A write may have missed fewer than half of a full set.
            (replicas & survivors).count_ones() * 2 >= self.old.replicas.into()
        })
    }

    fn target(&self) -> Self {
        ring::View { old: self.new.clone(), ..self.clone() }
    }
}

struct Views<V> {
    changes: u64,
    fault: Option<Fault>,
    protocol: PhantomData<V>,
}

#[derive(Clone, Debug, Hash)]
struct State<V> {
    view: V,
    writes: BTreeSet<Write>,
    /// For each broken property: the node to remove, if any, and the nodes that answer.
    wrong: BTreeMap<&'static str, (Option<usize>, Set)>,
}

impl<V: Protocol> Views<V> {
    /// Builds a state, and judges each command that an operator could give in it.
    fn state(&self, view: V, writes: BTreeSet<Write>) -> State<V> {
        let seen =
            if self.fault == Some(Fault::TrustsTarget) { view.target() } else { view.clone() };
        let mut wrong = BTreeMap::new();
        for nodes in 0..=V::ALL {
            let (answering, can_decide) = (answering(nodes), can_decide(&view, nodes));
            if may_recover(view.coordinators(), &answering) == can_decide {
                wrong.insert(MAJORITY, (None, nodes));
            }
            for named in each(V::ALL & !nodes) {
                let objections = against_removal(&seen, named.into(), &answering);
                let is_removed = objections.is_empty() && self.fault != Some(Fault::NeedsAll);
                let is_lost = |&(position, holders): &Write| {
                    holders & (nodes | 1 << named) == 1 << named && view.relies_on(position, named)
                };
                let broken = match (is_removed, can_decide) {
                    (true, false) => Some(MAJORITY),
                    (true, true) => writes.iter().any(is_lost).then_some(KEPT),
                    (false, true) => view.can_spare(named, nodes).then_some(ALLOWED),
                    (false, false) => None,
                };
                wrong.extend(broken.map(|property| (property, (Some(named), nodes))));
            }
        }
        State { view, writes, wrong }
    }
}

fn answering(nodes: Set) -> BTreeSet<Id> {
    coordinators(nodes).into_iter().chain(ids::<Vec<_>>(nodes)).collect()
}

/// Returns whether more coordinators answer than are silent.
fn can_decide(view: &impl coordinator::View, answering: Set) -> bool {
    let all = set(view.coordinators());
    (all & answering).count_ones() > (all & !answering).count_ones()
}

impl<V: Protocol> Model for Views<V> {
    type State = State<V>;
    type Action = Cause;

    fn init_states(&self) -> Vec<State<V>> {
        let start = |view: V| {
            let view = view.with_coordinators(1, coordinators(COORDINATORS[0]))?;
            Some(self.state(view.clone(), view.writes().into_iter().collect()))
        };
        V::first().into_iter().filter_map(start).collect()
    }

    fn actions(&self, State { view, .. }: &State<V>, actions: &mut Vec<Cause>) {
        if view.epoch() > self.changes {
            return;
        }
        let members = set(&view.members());
        for nodes in (1..=V::ALL).filter(|it| it & !members == 0 && it.count_ones() <= 2) {
            actions.extend([Cause::Fail(nodes), Cause::ForceRemove(nodes)]);
        }
        actions.extend(each(members).map(Cause::Leave).chain(each(V::ALL).map(Cause::Join)));
        actions.push(Cause::Copied);
        if view.is_settled() && set(view.coordinators()) == COORDINATORS[0] {
            actions.extend(COORDINATORS[1..].iter().copied().map(Cause::Coordinators));
        }
    }

    fn next_state(&self, State { view, writes, .. }: &State<V>, cause: Cause) -> Option<State<V>> {
        let mut reports = view.reports(cause);
        reports.retain(|src, report| view.heeds(*src, report));
        let next = match cause {
            Cause::Coordinators(nodes) => {
                view.with_coordinators(view.epoch() + 1, coordinators(nodes))
            }
            Cause::Fail(nodes) | Cause::ForceRemove(nodes) => view.next(&ids(nodes), &reports),
            Cause::Join(_) | Cause::Leave(_) | Cause::Copied => view.next(&ids(0), &reports),
        }?;
        let carried = writes.iter().filter_map(|write| Some((write.0, view.carry(&next, *write)?)));
        let writes = carried.chain(next.writes()).collect();
        Some(self.state(next, writes))
    }

    fn format_action(&self, cause: &Cause) -> String {
        let nodes = |nodes| Vec::from_iter(each(nodes));
        match *cause {
            Cause::Fail(it) => format!("nodes {:?} are suspected", nodes(it)),
            Cause::ForceRemove(it) => format!("nodes {:?} are force-removed", nodes(it)),
            Cause::Join(node) => format!("node {node} asks to join"),
            Cause::Leave(node) => format!("node {node} asks to leave"),
            Cause::Copied => "the newcomers have copied the data".into(),
            Cause::Coordinators(it) => format!("the coordinators move to nodes {:?}", nodes(it)),
        }
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            always(KEPT, |_, it| !it.wrong.contains_key(KEPT)),
            always(ALLOWED, |_, it| !it.wrong.contains_key(ALLOWED)),
            always(MAJORITY, |_, it| !it.wrong.contains_key(MAJORITY)),
            sometimes("a newcomer lacks a write", |_, State { view, writes, .. }| {
                let newcomers = set(&view.on_probation());
                newcomers != 0 && writes.iter().any(|(_, holders)| holders & newcomers == 0)
            }),
            sometimes("a view has two coordinators", |_, it| it.view.coordinators().len() == 2),
        ]
    }
}
