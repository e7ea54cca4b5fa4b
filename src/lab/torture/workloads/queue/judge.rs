//! No acknowledged job is lost, none is delivered twice, and none is invented.

use super::{Op, Queue};
use crate::lab::torture::workloads::{Finding, Outcome, Sent, described};
use chainring_proofs::checker::run::grouped;
use std::collections::{BTreeMap, HashMap, HashSet};

/// Judges a history.
pub fn judge(history: &[(Sent, Op)]) -> Finding {
    let say = |at: usize| described(&history[at]);
    let (mut pushes, mut deliveries) = (BTreeMap::new(), HashMap::new());
    let (mut unknown_pops, mut taken, mut violations) = (0, None, Vec::new());
    for (at, (sent, op)) in history.iter().enumerate() {
        match (op, sent.outcome) {
            (Op::Push(queue, job), Outcome::Done | Outcome::Unknown) => {
                pushes.insert(*job, (*queue, at));
            }
            (Op::Take(Queue::Popped, _), Outcome::Unknown) => unknown_pops += 1,
            (Op::Taken(jobs), _) => taken = Some(jobs),
            (Op::Push(..) | Op::Take(..), _) => {}
        }
    }
    let was_pushed = |job: &u64, to| pushes.get(job).is_some_and(|(queue, _)| *queue == to);
    let mut moved = HashSet::new();
    for job in taken.into_iter().flatten() {
        if !was_pushed(job, Queue::Moved) {
            violations.push(format!("job {job} was moved, but its push was refused or never sent"));
        } else if !moved.insert(*job) {
            violations.push(format!("job {job} was moved twice"));
        }
    }
    for (at, (_, op)) in history.iter().enumerate() {
        let Op::Take(queue, Some(job)) = op else { continue };
        if !was_pushed(job, *queue) {
            violations.push(format!("the push was refused or never sent: {}", say(at)));
        } else if let Some(other) = deliveries.insert(*job, at) {
            violations.push(format!("a job was delivered twice: {} and {}", say(other), say(at)));
        } else if *queue == Queue::Moved && taken.is_some() && !moved.contains(job) {
            violations.push(format!("a move was lost: {}", say(at)));
        }
    }
    let is_lost = |(job, (_, at)): &(&u64, &(Queue, usize))| {
        let is_there = deliveries.contains_key(job) || moved.contains(job);
        taken.is_some() && history[*at].0.outcome == Outcome::Done && !is_there
    };
    let lost = pushes.iter().filter(is_lost).map(|(_, push)| push);
    let (popped, unmoved): (Vec<_>, Vec<_>) = lost.partition(|(queue, _)| *queue == Queue::Popped);
    violations.extend(unmoved.iter().map(|(_, at)| format!("a job was lost: {}", say(*at))));
    if popped.len() > unknown_pops {
        violations.push(format!(
            "{} jobs were lost, and only {unknown_pops} pops had an unknown outcome; the first: {}",
            popped.len(),
            say(popped[0].1)
        ));
    }
    let summary = format!(
        "{} jobs were delivered once each; {unknown_pops} pops with an unknown outcome took {}, \
         and no other job was lost",
        grouped(deliveries.len()),
        popped.len()
    );
    let gap = match taken {
        None => Some("the queues could not be emptied in the end"),
        Some(_) => deliveries.is_empty().then_some("no job was delivered"),
    };
    Finding { summary, violations, gap }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Op::{Push, Take};
    use Outcome::{Done, Refused, Unknown};
    use Queue::{Moved, Popped};

    fn judged(ops: &[(Op, Outcome)], taken: &[u64]) -> Finding {
        let ops = ops.iter().cloned().chain([(Op::Taken(taken.to_vec()), Done)]);
        judge(&ops.map(|(op, outcome)| (Sent::between(0, 1, outcome), op)).collect::<Vec<_>>())
    }

    #[test]
    fn only_a_pop_with_an_unknown_outcome_excuses_a_lost_job() {
        let (push, unknown) = (|job| (Push(Popped, job), Done), (Take(Popped, None), Unknown));
        judged(&[push(1), (Take(Popped, Some(1)), Done), (Push(Popped, 2), Unknown)], &[])
            .assert("");
        judged(&[push(1), unknown.clone()], &[]).assert("");
        judged(&[push(1), push(2), unknown], &[]).assert("2 jobs were lost");
        judged(&[push(1), (Take(Popped, None), Refused)], &[]).assert("1 jobs were lost");
        judged(&[push(1), (Take(Moved, None), Unknown)], &[]).assert("1 jobs were lost");
    }

    #[test]
    fn a_moved_job_is_in_the_list_of_taken_ones_once() {
        let ops = [(Push(Moved, 1), Done), (Take(Moved, None), Unknown)];
        judged(&ops, &[1]).assert("");
        judged(&ops, &[]).assert("a job was lost");
        judged(&ops, &[1, 1]).assert("moved twice");
        judged(&ops, &[1, 2]).assert("never sent");
        judged(&[ops[0].clone(), (Take(Moved, Some(1)), Done)], &[]).assert("a move was lost");
    }

    #[test]
    fn a_delivered_job_was_pushed_and_is_not_delivered_again() {
        let take = (Take(Popped, Some(1)), Done);
        judged(&[(Push(Popped, 1), Unknown), take.clone()], &[]).assert("");
        judged(&[(Push(Popped, 1), Refused), take.clone()], &[]).assert("refused or never sent");
        judged(&[(Push(Moved, 1), Unknown), take.clone()], &[]).assert("refused or never sent");
        judged(&[(Push(Popped, 1), Done), take.clone(), take], &[]).assert("delivered twice");
    }

    #[test]
    fn a_history_without_its_final_read_is_not_enough() {
        let finding = judge(&[(Sent::between(0, 1, Done), Push(Popped, 1))]);
        assert!(finding.violations.is_empty() && finding.gap.is_some());
    }
}
