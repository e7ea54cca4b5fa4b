//! The full state graph of a small model, used to check that it can always finish.
//!
//! stateright's checkers evaluate states and discard the edges. Detecting a trap needs the edges:
//! from every reachable state, is there *some* path to a state in which every client has finished
//! (AG EF in CTL)? On a lossy network this checks retransmission. It is weaker than liveness, since
//! the path need not be taken.
//!
//! This module shares no code with stateright's checkers, so that its state counts are an
//! independent check of stateright's.

use crate::checker::intern::{QuickMap, fingerprint};
use crate::checker::run::{Report, Trace, Verdict};
use crate::claim::Claim;
use stateright::{Expectation, Model};
use std::collections::VecDeque;
use std::collections::hash_map::Entry;
use std::fmt::Debug;
use std::hash::Hash;
use std::time::Instant;

/// A state graph, in the order of a breadth-first search.
pub struct Graph<W: Model> {
    /// Every reachable state, with its predecessors.
    nodes: Vec<Node<W>>,
    edges: usize,
}

struct Node<W: Model> {
    state: W::State,
    depth: usize,
    /// The predecessor that discovered this state, the action taken there, and that action's index.
    parent: Option<(usize, W::Action, usize)>,
    predecessors: Vec<usize>,
}

impl<W: Model> Graph<W>
where
    W::State: Clone + Debug + Hash + PartialEq,
    W::Action: Clone + Debug + PartialEq,
{
    /// Builds the graph of all reachable states. As in stateright, a 64-bit hash identifies a
    /// state.
    pub fn of(model: &W) -> Self {
        let mut nodes: Vec<Node<W>> = Vec::new();
        let mut known: QuickMap<u64, usize> = QuickMap::default();
        let mut queue = VecDeque::new();
        let mut edges = 0;
        for state in model.init_states() {
            if let Entry::Vacant(vacant) = known.entry(fingerprint(&state)) {
                queue.push_back(*vacant.insert(nodes.len()));
                nodes.push(Node { state, depth: 1, parent: None, predecessors: Vec::new() });
            }
        }
        while let Some(from) = queue.pop_front() {
            let mut actions = Vec::new();
            model.actions(&nodes[from].state, &mut actions);
            for (place, action) in actions.into_iter().enumerate() {
                let Some(state) = model.next_state(&nodes[from].state, action.clone()) else {
                    continue;
                };
                edges += 1;
                match known.entry(fingerprint(&state)) {
                    Entry::Occupied(to) => nodes[*to.get()].predecessors.push(from),
                    Entry::Vacant(vacant) => {
                        queue.push_back(*vacant.insert(nodes.len()));
                        let depth = nodes[from].depth + 1;
                        let parent = Some((from, action, place));
                        nodes.push(Node { state, depth, parent, predecessors: vec![from] });
                    }
                }
            }
        }
        Graph { nodes, edges }
    }

    /// Returns every reachable state.
    pub fn states(&self) -> impl Iterator<Item = &W::State> {
        self.nodes.iter().map(|node| &node.state)
    }

    /// Returns each state's distance to the nearest state that satisfies `goal`, or `None` if it
    /// reaches none.
    pub(crate) fn distances(&self, goal: impl Fn(&W::State) -> bool) -> Vec<Option<usize>> {
        let mut distances: Vec<_> = self.states().map(|state| goal(state).then_some(0)).collect();
        let mut queue: VecDeque<_> =
            (0..distances.len()).filter(|node| distances[*node].is_some()).collect();
        while let Some(to) = queue.pop_front() {
            let farther = distances[to].map(|steps| steps + 1);
            for from in &self.nodes[to].predecessors {
                if distances[*from].is_none() {
                    distances[*from] = farther;
                    queue.push_back(*from);
                }
            }
        }
        distances
    }

    /// Returns a shortest path to a state.
    fn trace(&self, model: &W, mut node: usize) -> Trace {
        let (mut steps, mut path) = (Vec::new(), Vec::new());
        while let Some((parent, action, place)) = &self.nodes[node].parent {
            steps.push(model.format_action(action));
            path.push(place.to_string());
            node = *parent;
        }
        path.push(node.to_string());
        steps.reverse();
        path.reverse();
        Trace { steps, path: path.join("/") }
    }
}

/// Checks a model's properties, and that every state can reach one that satisfies `finished`.
pub fn run<W: Model>(model: &W, finished: impl Fn(&W, &W::State) -> bool) -> Report
where
    W::State: Clone + Debug + Hash + PartialEq,
    W::Action: Clone + Debug + PartialEq,
{
    let start = Instant::now();
    let graph = Graph::of(model);
    let mut properties = Vec::new();
    for property in model.properties() {
        let sought = match property.expectation {
            Expectation::Always => false,
            Expectation::Sometimes => true,
            Expectation::Eventually => continue, // implied by "can always finish", checked below
        };
        let found = graph.states().position(|state| (property.condition)(model, state) == sought);
        let trace = found.map(|node| graph.trace(model, node));
        properties.push(Verdict::new(property.name, property.expectation, trace, true));
    }
    let distances = graph.distances(|state| finished(model, state));
    let trapped = distances.iter().position(Option::is_none);
    let trace = trapped.map(|node| graph.trace(model, node));
    properties.push(Verdict::new(Claim::CanFinish.name(), Expectation::Always, trace, true));
    Report {
        name: String::new(),
        configuration: String::new(),
        exhaustive: true,
        unique_states: graph.nodes.len(),
        states: graph.edges + 1,
        depth: graph.nodes.iter().map(|node| node.depth).max().unwrap_or(0),
        seconds: start.elapsed().as_secs_f64(),
        properties,
    }
}
