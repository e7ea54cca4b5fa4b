//! Checks strict serializability: each list has one order, and the transactions' dependency graph
//! has no cycle.
//!
//! A transaction with an unknown outcome is in the graph if one of its values was seen. It may have
//! taken effect at any time after it was sent.

use super::{Step, Transaction};
use crate::lab::torture::workloads::{Finding, Outcome, Sent, described};
use chainring_proofs::checker::run::grouped;
use petgraph::Direction::Incoming;
use petgraph::algo::{astar, toposort};
use petgraph::graph::{DiGraph, NodeIndex};
use std::collections::{BTreeMap, HashMap, HashSet};

type History = [(Sent, Transaction)];

/// Why one transaction comes before another.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Before {
    WriteWrite,
    WriteRead,
    ReadWrite,
    Pipeline,
    Time,
}

impl Before {
    fn words(self) -> &'static str {
        match self {
            Before::WriteWrite => "appended before",
            Before::WriteRead => "was seen by",
            Before::ReadWrite => "did not see",
            Before::Pipeline => "was sent in a pipeline before",
            Before::Time => "ended before the start of",
        }
    }
}

/// Judges a history.
pub fn judge(history: &History) -> Finding {
    let done = history.iter().filter(|(sent, _)| sent.outcome == Outcome::Done).count();
    let (violation, is_empty) = match Lists::of(history) {
        Ok(lists) => (cycle(history, &graph(history, &lists)), lists.placed.is_empty()),
        Err(violation) => (Some(violation), false),
    };
    Finding {
        summary: format!("{} transactions are strictly serializable", grouped(done)),
        violations: violation.into_iter().collect(),
        gap: is_empty.then_some("no append was answered"),
    }
}

/// The steps of the transactions that were answered, each with its transaction's place.
fn answered(history: &History) -> impl Iterator<Item = (usize, &Step)> {
    let done = history.iter().enumerate().filter(|(_, (sent, _))| sent.outcome == Outcome::Done);
    done.flat_map(|(at, (_, transaction))| transaction.steps.iter().map(move |step| (at, step)))
}

/// What the replies say of the lists.
struct Lists {
    /// Which transaction appended at which place of which list.
    writers: BTreeMap<(u32, usize), usize>,
    /// The values whose places are known, each with a transaction that showed it.
    placed: HashMap<u32, usize>,
}

impl Lists {
    fn of(history: &History) -> Result<Self, String> {
        history.iter().try_for_each(check_own_steps)?;
        let mut appends = HashMap::new();
        for (at, (_, transaction)) in history.iter().enumerate() {
            for step in &transaction.steps {
                if let Step::Append { list, value, .. } = step {
                    appends.insert((*list, *value), at);
                }
            }
        }
        let say = |at: usize| described(&history[at]);
        let mut lists = Lists { writers: BTreeMap::new(), placed: HashMap::new() };
        for ((list, place), (value, witness)) in places(history)? {
            let Some(&writer) = appends.get(&(list, value)) else {
                return Err(format!("nobody appended {value} to list {list}: {}", say(witness)));
            };
            if history[writer].0.outcome == Outcome::Refused {
                return Err(format!("{} was refused, and seen by {}", say(writer), say(witness)));
            }
            if let Some(other) = lists.placed.insert(value, witness) {
                let (one, other) = (say(witness), say(other));
                return Err(format!("{value} is in list {list} at two places: {one} and {other}"));
            }
            lists.writers.insert((list, place), writer);
        }
        Ok(lists)
    }

    /// Returns the transaction that wrote the first known position of a list at or after `place`.
    fn next_writer(&self, list: u32, place: usize) -> Option<usize> {
        self.writers.range((list, place)..=(list, usize::MAX)).next().map(|(_, writer)| *writer)
    }
}

/// Within a transaction a list changes by that transaction's appends alone.
fn check_own_steps(entry @ (sent, transaction): &(Sent, Transaction)) -> Result<(), String> {
    let mut lengths = BTreeMap::new();
    for step in transaction.steps.iter().filter(|_| sent.outcome == Outcome::Done) {
        let (before, after) = match step {
            Step::Append { length, .. } => (*length as usize - 1, *length as usize),
            Step::Read { values, .. } => (values.len(), values.len()),
        };
        if lengths.insert(step.list(), after).is_some_and(|last| last != before) {
            return Err(format!("list {} changed within {}", step.list(), described(entry)));
        }
    }
    Ok(())
}

/// The value at each known place of each list, and a transaction that showed it.
type Places = BTreeMap<(u32, usize), (u32, usize)>;

fn places(history: &History) -> Result<Places, String> {
    let conflict = |list: u32, one: usize, other: usize| {
        let [one, other] = [one, other].map(|at| described(&history[at]));
        format!("list {list} has two orders: {one} and {other}")
    };
    let mut longest = HashMap::<u32, (&[u32], usize)>::new();
    for (at, step) in answered(history) {
        let Step::Read { list, values } = step else { continue };
        let (known, witness) = longest.entry(*list).or_insert((values, at));
        if values.starts_with(known) {
            (*known, *witness) = (values, at);
        } else if !known.starts_with(values) {
            return Err(conflict(*list, *witness, at));
        }
    }
    let mut places = Places::new();
    for (list, (values, witness)) in longest {
        places.extend(values.iter().enumerate().map(|(at, value)| ((list, at), (*value, witness))));
    }
    for (at, step) in answered(history) {
        let Step::Append { list, value, length } = *step else { continue };
        let (known, witness) = *places.entry((list, length as usize - 1)).or_insert((value, at));
        if known != value {
            return Err(conflict(list, witness, at));
        }
    }
    Ok(places)
}

/// The first nodes are the transactions. The others are the moments at which one was answered, so
/// that the order in time takes three edges for each transaction, and not one for each pair.
fn graph(history: &History, lists: &Lists) -> DiGraph<(), Before> {
    let is_done = |at: &usize| history[*at].0.outcome == Outcome::Done;
    let mut ends: Vec<_> = (0..history.len()).filter(is_done).collect();
    ends.sort_by_key(|at| history[*at].0.ended);
    let mut graph = DiGraph::new();
    for _ in 0..history.len() + ends.len() {
        graph.add_node(());
    }
    let mut edge = |from: usize, to: usize, why| {
        if from != to {
            graph.add_edge(NodeIndex::new(from), NodeIndex::new(to), why);
        }
    };
    for (number, at) in ends.iter().enumerate() {
        let moment = history.len() + number;
        edge(*at, moment, Before::Time);
        edge(moment - number.min(1), moment, Before::Time);
    }
    let mut last_of_pipeline = None;
    for (at, (sent, transaction)) in history.iter().enumerate() {
        let earlier = ends.partition_point(|end| history[*end].0.ended < sent.began);
        if earlier > 0 {
            edge(history.len() + earlier - 1, at, Before::Time);
        }
        last_of_pipeline = last_of_pipeline.filter(|_| transaction.is_pipelined);
        if let Some(before) = last_of_pipeline {
            edge(before, at, Before::Pipeline);
        }
        last_of_pipeline = Some(at).filter(is_done).or(last_of_pipeline);
    }
    for ((list, place), writer) in &lists.writers {
        if let Some(next) = lists.next_writer(*list, place + 1) {
            edge(*writer, next, Before::WriteWrite);
        }
    }
    let unseen = unseen_appends(history, lists);
    for (at, step) in answered(history) {
        let Step::Read { list, values } = step else { continue };
        if let Some(last) = values.len().checked_sub(1) {
            edge(lists.writers[&(*list, last)], at, Before::WriteRead);
        }
        let unseen = unseen.get(list).into_iter().flatten().copied();
        for writer in lists.next_writer(*list, values.len()).into_iter().chain(unseen) {
            edge(at, writer, Before::ReadWrite);
        }
    }
    graph
}

/// By list, the transactions that took effect and whose append to it nobody saw. They come after
/// all reads of it.
fn unseen_appends(history: &History, lists: &Lists) -> HashMap<u32, Vec<usize>> {
    let is_unknown = |at: &usize| history[*at].0.outcome == Outcome::Unknown;
    let took_effect: HashSet<_> = lists.writers.values().copied().filter(is_unknown).collect();
    let mut unseen = HashMap::<_, Vec<_>>::new();
    for at in took_effect {
        for step in &history[at].1.steps {
            if matches!(step, Step::Append { value, .. } if !lists.placed.contains_key(value)) {
                unseen.entry(step.list()).or_default().push(at);
            }
        }
    }
    unseen
}

/// A short cycle in words, if the graph has one.
fn cycle(history: &History, graph: &DiGraph<(), Before>) -> Option<String> {
    let start = toposort(graph, None).err()?.node_id();
    let closing: HashSet<_> = graph.neighbors_directed(start, Incoming).collect();
    let is_transaction = |node: NodeIndex| node.index() < history.len();
    let cost = |edge: petgraph::graph::EdgeReference<'_, Before>| {
        usize::from(is_transaction(petgraph::visit::EdgeRef::target(&edge)))
    };
    let path = astar(graph, start, |node| closing.contains(&node), cost, |_| 0);
    let path = path.map(|(_, path)| path).unwrap_or_default();
    let mut said = "no order explains this cycle:".to_string();
    for (node, next) in path.iter().zip(path.iter().cycle().skip(1)) {
        if let Some(edge) = graph.find_edge(*node, *next).filter(|_| is_transaction(*node)) {
            said += &format!("\n  {} {}", described(&history[node.index()]), graph[edge].words());
        }
    }
    Some(said + " the first")
}

#[cfg(test)]
mod tests {
    use super::*;
    use Outcome::{Done, Refused, Unknown};

    fn append(list: u32, value: u32, length: u32) -> Step {
        Step::Append { list, value, length }
    }

    fn read(list: u32, values: &[u32]) -> Step {
        Step::Read { list, values: values.into() }
    }

    /// Creates a transaction that starts at `began` and takes 5 ms.
    fn at(began: u64, outcome: Outcome, steps: &[Step]) -> (Sent, Transaction) {
        let transaction = Transaction { steps: steps.to_vec(), is_pipelined: false };
        (Sent::between(began, began + 5, outcome), transaction)
    }

    fn behind(mut entry: (Sent, Transaction)) -> (Sent, Transaction) {
        entry.1.is_pipelined = true;
        entry
    }

    #[test]
    fn concurrent_transactions_may_take_effect_in_either_order() {
        let both = at(0, Done, &[append(0, 1, 1), append(1, 2, 1), read(0, &[1])]);
        let before = at(4, Done, &[read(0, &[]), read(1, &[])]);
        let after = at(1, Done, &[read(0, &[1]), append(1, 3, 2)]);
        judge(&[both, before, after]).assert("");
        assert!(judge(&[at(0, Done, &[read(0, &[])])]).gap.is_some());
    }

    #[test]
    fn half_a_transaction_is_a_cycle() {
        let torn = at(0, Done, &[read(0, &[1]), read(1, &[])]);
        judge(&[at(0, Done, &[append(0, 1, 1), append(1, 2, 1)]), torn.clone()])
            .assert("did not see");
        judge(&[at(0, Unknown, &[append(0, 1, 0), append(1, 2, 0)]), torn]).assert("did not see");
        let between = at(0, Done, &[read(0, &[1])]);
        judge(&[at(0, Done, &[append(0, 1, 1), append(0, 2, 2)]), between]).assert("was seen by");
    }

    #[test]
    fn write_skew_and_crossed_writes_are_cycles() {
        let skew = |reads, writes| at(0, Done, &[read(reads, &[]), append(writes, writes, 1)]);
        judge(&[skew(0, 1), skew(1, 0)]).assert("did not see");
        let one = at(0, Done, &[append(0, 1, 1), append(1, 2, 2)]);
        judge(&[one, at(0, Done, &[append(0, 3, 2), append(1, 4, 1)])]).assert("appended before");
    }

    #[test]
    fn a_stale_read_is_a_cycle_through_time() {
        let (write, other) = (at(0, Done, &[append(0, 1, 1)]), at(2, Done, &[read(1, &[])]));
        judge(&[write, other, at(9, Done, &[read(0, &[])])]).assert("ended before the start of");
    }

    #[test]
    fn an_unknown_outcome_stays_open_and_a_refusal_means_never() {
        let [absent, present] = [at(10, Done, &[read(0, &[])]), at(20, Done, &[read(0, &[1])])];
        let write = |began, outcome| at(began, outcome, &[append(0, 1, 0)]);
        judge(&[write(0, Unknown), absent.clone()]).assert("");
        judge(&[write(0, Unknown), absent, present.clone()]).assert("");
        judge(&[write(30, Unknown), present.clone()]).assert("cycle");
        judge(&[write(0, Refused), present.clone()]).assert("was refused");
        judge(&[write(0, Unknown), present, at(30, Done, &[read(0, &[])])]).assert("cycle");
    }

    #[test]
    fn a_pipeline_keeps_its_order_across_keys() {
        let (first, second) = (at(0, Done, &[append(0, 1, 1)]), at(0, Done, &[append(1, 2, 1)]));
        let reader = at(0, Done, &[read(0, &[]), read(1, &[2])]);
        judge(&[first.clone(), second.clone(), reader.clone()]).assert("");
        let refused = behind(at(0, Refused, &[read(2, &[])]));
        judge(&[first, refused, behind(second.clone()), reader.clone()]).assert("in a pipeline");
        let (unknown, late) = (at(0, Unknown, &[append(0, 1, 0)]), at(9, Done, &[read(0, &[1])]));
        judge(&[unknown, behind(second), reader, late]).assert("");
    }

    #[test]
    fn a_list_has_one_order_of_values_that_were_appended_once() {
        let with = |steps: &[Step]| {
            let (one, two) = (at(0, Done, &[append(0, 1, 1)]), at(0, Unknown, &[append(0, 2, 0)]));
            judge(&[one, two, at(0, Done, &[read(0, &[1])]), at(0, Done, steps)])
        };
        with(&[read(0, &[1, 2])]).assert("");
        with(&[read(0, &[2, 1])]).assert("two orders");
        with(&[append(0, 3, 1)]).assert("two orders");
        with(&[read(0, &[1, 2, 1])]).assert("at two places");
        with(&[read(0, &[1, 7])]).assert("nobody appended 7");
        with(&[read(1, &[1])]).assert("nobody appended 1 to list 1");
        with(&[read(0, &[1]), read(0, &[1, 2])]).assert("changed within");
    }
}
