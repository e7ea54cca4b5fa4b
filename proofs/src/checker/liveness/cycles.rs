//! The search for fair cycles in a state graph.
//!
//! An infinite run eventually stays in one strongly connected component. Two tests decide whether
//! it can do so fairly (Emerson & Lei, "Modalities for Model Checking", 1987):
//!
//! - Is an event *due* in every state of the component, while no inner edge performs or cancels it?
//!   Then no fair run stays in the component or in any part of it.
//! - Is a message sent by an inner edge and *deliverable* in every state, while no inner edge
//!   delivers it? Then a fair run must avoid the edges that send it. They are removed, and the rest
//!   is split into components again.
//!
//! If a component passes both tests, the run that takes each of its edges infinitely often is fair.
//! A single state without edges is tested too, since a run may stop.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// An edge label: the aspects of a step that matter for fairness. Events are given by index.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub(super) struct Mark {
    /// The event that the step performs.
    pub(super) event: u32,
    /// Whether weak fairness applied to the event in the source state.
    pub(super) is_due: bool,
    /// The timeouts that the step cancels or re-arms.
    pub(super) ends: Vec<u32>,
    /// The delivery events of the messages that the step sends.
    pub(super) sends: Vec<u32>,
}

/// A graph with labelled edges. A state has at most one outgoing edge per event.
#[derive(Default)]
pub(super) struct Net {
    /// The offset in `edges` of each state's first edge, followed by the total length.
    pub(super) starts: Vec<usize>,
    /// Each edge's target state and index in `marks`.
    pub(super) edges: Vec<(u32, u32)>,
    /// The distinct edge labels.
    pub(super) marks: Vec<Mark>,
}

/// A subgraph: a set of states, without the edges that send a message in `lost`.
#[derive(Clone, Debug)]
pub(super) struct Part {
    /// State indices, ascending.
    pub(super) states: Vec<u32>,
    lost: BTreeSet<u32>,
}

/// An edge: source state, label and target state.
pub(super) type Edge = (u32, u32, u32);

/// Statistics on one event within a component or a cycle.
#[derive(Clone, Copy, Default)]
struct Tally {
    possible: usize,
    due: usize,
    done: bool,
    sent: bool,
}

impl Tally {
    /// Returns whether the event violates weak fairness: it is enabled and required in every state,
    /// but never happens.
    fn is_denied(self, states: usize) -> bool {
        self.due == states && !self.done
    }

    /// Returns whether a message violates channel fairness: it is resent and always deliverable,
    /// but never delivered.
    fn is_withheld(self, states: usize) -> bool {
        self.sent && self.possible == states && !self.done
    }
}

/// Whether a fair run can stay in a component.
enum Judgement {
    Fair,
    Unfair,
    /// A fair run must avoid the edges that send these messages.
    Without(BTreeSet<u32>),
}

impl Net {
    /// Returns the target and label of each outgoing edge of a state.
    pub(super) fn edges_of(&self, state: u32) -> &[(u32, u32)] {
        let state = state as usize;
        &self.edges[self.starts[state]..self.starts[state + 1]]
    }

    fn len(&self) -> usize {
        self.starts.len() - 1
    }

    fn mark(&self, mark: u32) -> &Mark {
        &self.marks[mark as usize]
    }

    fn is_kept(&self, mark: u32, lost: &BTreeSet<u32>) -> bool {
        lost.is_empty() || !self.mark(mark).sends.iter().any(|sent| lost.contains(sent))
    }

    /// Finds a strongly connected component in which a fair run can stay forever, among the states
    /// marked in `open`. Prefers the component with the lowest state index.
    pub(super) fn fair_part(&self, open: &[bool]) -> Option<Part> {
        let all = (0..self.len() as u32).filter(|state| open[*state as usize]).collect();
        let mut left = vec![Part { states: all, lost: BTreeSet::new() }];
        let mut search = Search::new(self.len());
        let mut best: Option<Part> = None;
        while let Some(part) = left.pop() {
            for states in search.components(self, &part) {
                let lost = part.lost.clone();
                match self.judge(&search.of, &states, &lost) {
                    Judgement::Unfair => {}
                    Judgement::Fair => {
                        if best.as_ref().is_none_or(|best| states[0] < best.states[0]) {
                            best = Some(Part { states, lost });
                        }
                    }
                    Judgement::Without(more) => {
                        let lost = lost.union(&more).copied().collect();
                        left.push(Part { states, lost });
                    }
                }
            }
        }
        best
    }

    /// Decides whether a fair run can stay in a component. `of` maps each state to its component.
    fn judge(&self, of: &[u32], states: &[u32], lost: &BTreeSet<u32>) -> Judgement {
        let mut tallies: BTreeMap<u32, Tally> = BTreeMap::new();
        let here = of[states[0] as usize];
        for state in states {
            for (to, mark) in self.edges_of(*state) {
                let is_inside = of[*to as usize] == here && self.is_kept(*mark, lost);
                self.count(&mut tallies, *mark, is_inside);
            }
        }
        if tallies.values().any(|tally| tally.is_denied(states.len())) {
            return Judgement::Unfair;
        }
        let withheld = tallies.iter().filter(|(_, tally)| tally.is_withheld(states.len()));
        let withheld: BTreeSet<_> = withheld.map(|(event, _)| *event).collect();
        if withheld.is_empty() { Judgement::Fair } else { Judgement::Without(withheld) }
    }

    /// Counts an edge's event as enabled in `tallies`. If `is_taken` is set, also records the
    /// events that the edge performs or cancels and the messages that it sends.
    fn count(&self, tallies: &mut BTreeMap<u32, Tally>, mark: u32, is_taken: bool) {
        let Mark { event, is_due, ends, sends } = self.mark(mark);
        let tally = tallies.entry(*event).or_default();
        tally.possible += 1;
        tally.due += usize::from(*is_due);
        if is_taken {
            tally.done = true;
            for ended in ends {
                tallies.entry(*ended).or_default().done = true;
            }
            for sent in sends {
                tallies.entry(*sent).or_default().sent = true;
            }
        }
    }

    /// Greedily builds a short fair cycle through the first state of a fair component. The cycle is
    /// empty if a fair run may stop there.
    pub(super) fn cycle(&self, part: &Part) -> Vec<Edge> {
        let start = part.states[0];
        let mut path: Vec<Edge> = Vec::new();
        loop {
            let end = path.last().map_or(start, |(_, _, to)| *to);
            let mut cycle = path.clone();
            cycle.extend(
                self.way(part, end, |at, edge| edge.is_none() && at == start).unwrap_or_default(),
            );
            let Some(unmet) = self.unmet(start, &cycle) else { return cycle };
            let serves = |state: u32, edge: Option<(u32, u32)>| match edge {
                None => !self.asks(state, unmet),
                Some((_, mark)) => {
                    let Mark { event, ends, .. } = self.mark(mark);
                    *event == unmet.0 || ends.contains(&unmet.0)
                }
            };
            match self.way(part, end, serves) {
                Some(more) if !more.is_empty() => path.extend(more),
                _ => return cycle, // unreachable in a fair component
            }
        }
    }

    /// Returns whether the event `asked` is enabled in a state. If `matters` is set, weak fairness
    /// must also apply to the event in that state.
    fn asks(&self, state: u32, (asked, matters): (u32, bool)) -> bool {
        let asks = |mark: u32| {
            let Mark { event, is_due, .. } = self.mark(mark);
            *event == asked && (*is_due || !matters)
        };
        self.edges_of(state).iter().any(|(_, mark)| asks(*mark))
    }

    /// Returns an event that a cycle unfairly omits. The flag is `true` if the omission violates
    /// weak fairness, and `false` if it violates channel fairness.
    fn unmet(&self, start: u32, cycle: &[Edge]) -> Option<(u32, bool)> {
        let states: BTreeSet<u32> = cycle.iter().map(|(from, ..)| *from).chain([start]).collect();
        let taken: BTreeSet<_> = cycle.iter().map(|(from, mark, _)| (*from, *mark)).collect();
        let mut tallies = BTreeMap::new();
        for state in &states {
            for (_, mark) in self.edges_of(*state) {
                self.count(&mut tallies, *mark, taken.contains(&(*state, *mark)));
            }
        }
        let mut unmet = tallies
            .iter()
            .filter(|(_, tally)| tally.is_denied(states.len()) || tally.is_withheld(states.len()));
        unmet.next().map(|(event, tally)| (*event, tally.is_denied(states.len())))
    }

    /// Returns the shortest path inside `part` that ends with a `wanted` state or edge.
    fn way(
        &self,
        part: &Part,
        from: u32,
        wanted: impl Fn(u32, Option<(u32, u32)>) -> bool,
    ) -> Option<Vec<Edge>> {
        let is_inside = |state: &u32| part.states.binary_search(state).is_ok();
        let mut before: BTreeMap<u32, Edge> = BTreeMap::new();
        let mut queue = VecDeque::from([from]);
        let back = |before: &BTreeMap<u32, Edge>, mut at: u32| {
            let mut way = Vec::new();
            while at != from {
                let edge = before[&at];
                way.push(edge);
                at = edge.0;
            }
            way.reverse();
            way
        };
        while let Some(state) = queue.pop_front() {
            if wanted(state, None) {
                return Some(back(&before, state));
            }
            for (to, mark) in self.edges_of(state) {
                if !is_inside(to) || !self.is_kept(*mark, &part.lost) {
                    continue;
                }
                if wanted(state, Some((*to, *mark))) {
                    let mut way = back(&before, state);
                    way.push((state, *mark, *to));
                    return Some(way);
                }
                if *to != from && !before.contains_key(to) {
                    before.insert(*to, (state, *mark, *to));
                    queue.push_back(*to);
                }
            }
        }
        None
    }
}

/// Tarjan's search for strongly connected components ("Depth-first search and linear graph
/// algorithms", 1972), without recursion.
struct Search {
    /// Each state's discovery number in the current search, or 0 if it is unvisited.
    found: Vec<u32>,
    low: Vec<u32>,
    /// For each state, the id of its component or of the subgraph being searched.
    of: Vec<u32>,
    next: u32,
}

impl Search {
    fn new(states: usize) -> Self {
        Search { found: vec![0; states], low: vec![0; states], of: vec![0; states], next: 1 }
    }

    /// Returns the strongly connected components of a subgraph, each sorted by state index.
    fn components(&mut self, net: &Net, part: &Part) -> Vec<Vec<u32>> {
        let here = self.next;
        self.next += 1;
        for state in &part.states {
            self.of[*state as usize] = here;
            self.found[*state as usize] = 0;
        }
        let mut components = Vec::new();
        let (mut stack, mut count) = (Vec::new(), 0);
        for root in &part.states {
            if self.found[*root as usize] == 0 {
                self.search(net, part, here, *root, (&mut stack, &mut count), &mut components);
            }
        }
        components
    }

    fn search(
        &mut self,
        net: &Net,
        part: &Part,
        here: u32,
        root: u32,
        (stack, count): (&mut Vec<u32>, &mut u32),
        components: &mut Vec<Vec<u32>>,
    ) {
        let mut calls: Vec<(u32, usize)> = Vec::new();
        let mut enter = Some(root);
        loop {
            if let Some(state) = enter.take() {
                *count += 1;
                (self.found[state as usize], self.low[state as usize]) = (*count, *count);
                stack.push(state);
                calls.push((state, net.starts[state as usize]));
            }
            let Some((state, edge)) = calls.last_mut() else { return };
            let (from, end) = (*state as usize, net.starts[*state as usize + 1]);
            while *edge < end {
                let (to, mark) = net.edges[*edge];
                *edge += 1;
                let to = to as usize;
                if self.of[to] != here || !net.is_kept(mark, &part.lost) {
                    continue; // outside the subgraph, or in a finished component
                }
                if self.found[to] == 0 {
                    enter = Some(to as u32);
                    break;
                }
                self.low[from] = self.low[from].min(self.found[to]);
            }
            if enter.is_some() {
                continue;
            }
            calls.pop();
            if let Some((caller, _)) = calls.last() {
                let caller = *caller as usize;
                self.low[caller] = self.low[caller].min(self.low[from]);
            }
            if self.low[from] == self.found[from] {
                components.push(self.cut(stack, from as u32));
            }
        }
    }

    /// Pops a finished component off the stack, down to its root.
    fn cut(&mut self, stack: &mut Vec<u32>, root: u32) -> Vec<u32> {
        let mut states = Vec::new();
        while let Some(state) = stack.pop() {
            self.of[state as usize] = self.next;
            states.push(state);
            if state == root {
                break;
            }
        }
        self.next += 1;
        states.sort_unstable();
        states
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a graph from edges: source, target, event, whether weak fairness applies, and
    /// messages sent.
    fn net(states: u32, edges: &[(u32, u32, u32, bool, &[u32])]) -> Net {
        let mut net = Net::default();
        for state in 0..states {
            net.starts.push(net.edges.len());
            for (_, to, event, is_due, sends) in edges.iter().filter(|edge| edge.0 == state) {
                net.edges.push((*to, net.marks.len() as u32));
                let (ends, sends) = (Vec::new(), sends.to_vec());
                net.marks.push(Mark { event: *event, is_due: *is_due, ends, sends });
            }
        }
        net.starts.push(net.edges.len());
        net
    }

    fn stays(net: &Net, open: &[bool]) -> Option<(Vec<u32>, usize)> {
        let part = net.fair_part(open)?;
        let cycle = net.cycle(&part);
        assert_eq!(net.unmet(part.states[0], &cycle), None);
        Some((part.states, cycle.len()))
    }

    #[test]
    fn what_is_due_is_done() {
        // State 0 can loop forever, unless weak fairness applies to the edge to state 1.
        for is_due in [false, true] {
            let net = net(2, &[(0, 0, 0, true, &[]), (0, 1, 1, is_due, &[])]);
            let stays = stays(&net, &[true, false]);
            assert_eq!(stays, (!is_due).then_some((vec![0], 1)));
        }
        // The edge that leaves the cycle is enabled only intermittently, so weak fairness does not
        // force it.
        let edges: [(u32, u32, u32, bool, &[u32]); 3] =
            [(0, 1, 0, true, &[]), (1, 0, 0, true, &[]), (0, 2, 1, true, &[])];
        assert_eq!(stays(&net(3, &edges), &[true, true, false]), Some((vec![0, 1], 2)));
    }

    #[test]
    fn what_is_sent_again_and_again_arrives() {
        // Event 0 is a self-loop on state 0 that keeps resending message 1.
        let sending = net(2, &[(0, 0, 0, true, &[1]), (0, 1, 1, false, &[])]);
        assert_eq!(stays(&sending, &[true, false]), None);
        // The message was sent once and is never resent.
        let silent = net(2, &[(0, 0, 0, true, &[]), (0, 1, 1, false, &[])]);
        assert_eq!(stays(&silent, &[true, false]), Some((vec![0], 1)));
        // Only one of the cycles sends the message, so a fair run can stay on the other.
        let edges: [(u32, u32, u32, bool, &[u32]); 6] = [
            (0, 1, 0, false, &[2]),
            (1, 0, 1, false, &[]),
            (0, 0, 3, true, &[]),
            (0, 2, 2, false, &[]),
            (1, 2, 2, false, &[]),
            (1, 1, 3, true, &[]),
        ];
        assert_eq!(stays(&net(3, &edges), &[true, true, false]), Some((vec![0], 1)));
    }

    #[test]
    fn what_arrives_where_it_does_nothing_has_arrived() {
        // The message sent in state 0 leads to state 2 if it arrives in state 0, but has no effect
        // if it arrives in state 1.
        let edges: [(u32, u32, u32, bool, &[u32]); 3] =
            [(0, 1, 0, true, &[1]), (1, 0, 0, true, &[]), (0, 2, 1, false, &[])];
        assert_eq!(stays(&net(3, &edges), &[true, true, false]), Some((vec![0, 1], 2)));
    }

    /// Compares the search with brute force on small random graphs: a fair cycle is a strongly
    /// connected set of edges that omits no required event.
    #[test]
    fn all_sets_of_edges_say_the_same() {
        let mut seed = 1_u32;
        let mut rng = |sides: u32| {
            seed = seed.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            (seed >> 16) % sides
        };
        let mut stalled = 0;
        for _ in 0..3000 {
            let states = 1 + rng(4);
            let mut edges: Vec<(u32, u32, u32, bool, Vec<u32>)> = Vec::new();
            for _ in 0..rng(9) {
                let (from, to, event) = (rng(states), rng(states), rng(4));
                let sends = if rng(3) == 0 { vec![rng(4)] } else { Vec::new() };
                if !edges.iter().any(|(other, _, of, ..)| (*other, *of) == (from, event)) {
                    edges.push((from, to, event, rng(2) == 0, sends));
                }
            }
            let edges: Vec<_> = (edges.iter())
                .map(|(from, to, event, due, sends)| (*from, *to, *event, *due, &sends[..]))
                .collect();
            let net = net(states, &edges);
            let open: Vec<_> = (0..states).map(|_| rng(4) > 0).collect();
            let found = stays(&net, &open).is_some();
            assert_eq!(found, is_there_a_way(&net, &open), "{edges:?} {open:?}");
            stalled += u32::from(found);
        }
        assert!((300..2700).contains(&stalled), "{stalled}");
    }

    fn is_there_a_way(net: &Net, open: &[bool]) -> bool {
        let is_open = |state: &u32| open[*state as usize];
        let states: Vec<u32> = (0..open.len() as u32).filter(is_open).collect();
        let mut all: Vec<Edge> = Vec::new();
        for from in &states {
            let edges = net.edges_of(*from).iter().filter(|(to, _)| is_open(to));
            all.extend(edges.map(|(to, mark)| (*from, *mark, *to)));
        }
        let is_fair = |start: u32, edges: &[Edge]| net.unmet(start, edges).is_none();
        let reaches = |edges: &[Edge], from: u32, to: u32| {
            let mut found = BTreeSet::from([from]);
            for _ in edges {
                let next = edges.iter().filter(|(from, ..)| found.contains(from));
                let next: Vec<_> = next.map(|(.., to)| *to).collect();
                found.extend(next);
            }
            found.contains(&to)
        };
        let holds_together = |edges: &[Edge]| {
            let mut pairs =
                edges.iter().flat_map(|one| edges.iter().map(move |other| (one, other)));
            pairs.all(|((.., from), (to, ..))| reaches(edges, *from, *to))
        };
        states.iter().any(|state| is_fair(*state, &[]))
            || (1..1_u32 << all.len()).any(|set| {
                let edges = all.iter().enumerate().filter(|(place, _)| set >> place & 1 == 1);
                let edges: Vec<Edge> = edges.map(|(_, edge)| *edge).collect();
                holds_together(&edges) && is_fair(edges[0].0, &edges)
            })
    }

    #[test]
    fn a_run_may_end() {
        let dead = net(2, &[(0, 1, 0, true, &[])]);
        assert_eq!(stays(&dead, &[true, true]), Some((vec![1], 0)));
        assert_eq!(stays(&dead, &[true, false]), None);
    }

    #[test]
    fn a_cycle_does_all_that_is_due_on_it() {
        // Two cycles pass through state 0, and only the longer one performs the event that weak
        // fairness requires.
        let edges: [(u32, u32, u32, bool, &[u32]); 5] = [
            (0, 0, 0, false, &[]),
            (0, 1, 1, true, &[]),
            (1, 2, 2, true, &[]),
            (2, 0, 3, true, &[]),
            (0, 3, 4, false, &[]),
        ];
        assert_eq!(stays(&net(4, &edges), &[true, true, true, false]), Some((vec![0, 1, 2], 3)));
    }
}
