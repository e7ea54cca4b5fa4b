//! A lock only moves forward: held with token 1, free, held with token 2, and so on. It is free
//! only after a release or after its deadline, and deadlines follow the true time.

use super::{Action, MARGIN, Op, State, TOLERANCE};
use crate::lab::torture::workloads::{Finding, Outcome, Sent, described};
use chainring_proofs::checker::run::grouped;
use std::collections::{BTreeMap, HashMap};

type Entry = (Sent, Op);

/// An operation that was answered.
#[derive(Clone, Copy)]
struct Answered<'a> {
    entry: &'a Entry,
    sent: Sent,
    action: Action,
    state: State,
}

impl Answered<'_> {
    /// Returns the lock's position in its sequence of grants and releases.
    fn stage(&self) -> (u64, bool) {
        (self.state.counter, self.state.holder.is_none())
    }

    fn is_grant(&self) -> bool {
        self.state.succeeded && matches!(self.action, Action::Acquire { .. })
    }

    fn beside(&self, what: &str, other: &Answered<'_>) -> String {
        format!("{what}: {} and {}", described(self.entry), described(other.entry))
    }
}

fn millis(nanos: u64) -> i64 {
    (nanos / 1_000_000) as i64
}

/// Judges a history.
pub fn judge(history: &[Entry]) -> Finding {
    let mut locks = BTreeMap::<u64, Vec<Answered<'_>>>::new();
    // For each lock and token, the start of the first release that may have taken effect.
    let mut releases = HashMap::new();
    for entry @ (sent, Op { lock, action, state }) in history {
        if let Some(state) = *state {
            let answered = Answered { entry, sent: *sent, action: *action, state };
            locks.entry(*lock).or_default().push(answered);
        }
        if let Action::Release { token } = action
            && (sent.outcome == Outcome::Unknown || state.is_some_and(|state| state.succeeded))
        {
            let first = releases.entry((*lock, *token)).or_insert(sent.began);
            *first = sent.began.min(*first);
        }
    }
    let (mut violations, mut grants, mut expired) = (Vec::new(), 0, 0);
    for (lock, ops) in &mut locks {
        let released = |token| releases.get(&(*lock, token)).copied();
        violations.extend(ops.iter().filter_map(check_reply));
        violations.extend(check_order(ops));
        violations.extend(check_holds(ops, released));
        let last = ops.iter().map(Answered::stage).max().unwrap_or_default();
        for grant in ops.iter().filter(|op| op.is_grant()) {
            grants += 1;
            expired += usize::from(grant.stage() < last && released(grant.state.counter).is_none());
        }
    }
    let summary = format!(
        "{} locks were granted and {} expired; tokens only grew, no lock came back, and none ended \
         more than {MARGIN} ms early",
        grouped(grants),
        grouped(expired)
    );
    Finding { summary, violations, gap: (grants == 0).then_some("no lock was granted") }
}

/// Checks that one reply is consistent in itself.
fn check_reply(op: &Answered<'_>) -> Option<String> {
    let State { holder, counter, succeeded, deadline } = op.state;
    let is_possible = match op.action {
        Action::Acquire { .. } => holder.is_some(),
        Action::Renew { token, .. } => succeeded == (holder == Some(token)),
        Action::Release { token } if succeeded => holder.is_none() && counter == token,
        Action::Release { token } => holder != Some(token),
        Action::Read => true,
    };
    if !is_possible || holder.is_some_and(|token| token != counter) {
        return Some(format!("a reply contradicts itself: {}", described(op.entry)));
    }
    let (Action::Acquire { lifetime } | Action::Renew { lifetime, .. }) = op.action else {
        return None;
    };
    let stamp = deadline?.saturating_sub(lifetime);
    let possible = millis(op.sent.began) - TOLERANCE..=millis(op.sent.ended) + TOLERANCE;
    (!possible.contains(&stamp))
        .then(|| format!("a deadline was set by a wrong clock: {}", described(op.entry)))
}

/// No operation finds the lock at an earlier stage than one that had ended before it began.
fn check_order(ops: &mut [Answered<'_>]) -> Vec<String> {
    ops.sort_by_key(|op| op.sent.ended);
    // For each operation, the one at the latest stage among those that had ended by then.
    let mut furthest = Vec::<&Answered<'_>>::new();
    for op in ops.iter() {
        furthest.push(furthest.last().copied().filter(|it| it.stage() >= op.stage()).unwrap_or(op));
    }
    let (mut grants, mut violations) = (HashMap::new(), Vec::new());
    for op in ops.iter() {
        if op.is_grant()
            && let Some(other) = grants.insert(op.state.counter, op)
        {
            violations.push(other.beside("a token was given out twice", op));
        }
        let earlier = ops.partition_point(|other| other.sent.ended < op.sent.began);
        let Some(before) = furthest[..earlier].last() else { continue };
        let is_same = op.state.counter == before.state.counter;
        if op.state.counter < before.state.counter || (is_same && op.is_grant()) {
            violations.push(before.beside("a token did not grow", op));
        } else if op.stage() < before.stage() {
            violations.push(before.beside("a lock that was gone came back", op));
        }
    }
    violations
}

/// Nobody finds a lock free, or granted again, before its deadline unless it was released.
fn check_holds(ops: &mut [Answered<'_>], released: impl Fn(u64) -> Option<u64>) -> Vec<String> {
    ops.sort_by_key(|op| std::cmp::Reverse(op.stage()));
    let mut violations = Vec::new();
    // Of the operations at later stages, the one that ended first.
    let mut first: Option<&Answered<'_>> = None;
    for stage in ops.chunk_by(|one, next| one.stage() == next.stage()) {
        for (op, next) in stage.iter().filter_map(|op| Some((op, first?))) {
            let early = |deadline: i64| millis(next.sent.ended) + TOLERANCE < deadline;
            let is_released = released(op.state.counter).is_some_and(|at| at <= next.sent.ended);
            if op.state.deadline.is_some_and(early) && !is_released {
                violations.push(op.beside("a lock ended before its deadline", next));
            }
        }
        first = stage.iter().chain(first).min_by_key(|op| op.sent.ended);
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::super::LONG;
    use super::*;

    /// Creates an operation that starts at `began` and takes 5 ms.
    fn at(began: u64, action: Action, holder: Option<u64>, counter: u64) -> Entry {
        let deadline = match action {
            Action::Acquire { lifetime } | Action::Renew { lifetime, .. } => {
                Some(began as i64 + lifetime)
            }
            Action::Release { .. } | Action::Read => None,
        };
        let state = Some(State { holder, counter, succeeded: action != Action::Read, deadline });
        (Sent::between(began, began + 5, Outcome::Done), Op { lock: 0, action, state })
    }

    fn grant(began: u64, token: u64, lifetime: i64) -> Entry {
        at(began, Action::Acquire { lifetime }, Some(token), token)
    }

    fn release(began: u64, outcome: Outcome) -> Entry {
        let op = Op { lock: 0, action: Action::Release { token: 1 }, state: None };
        (Sent::between(began, began + 5, outcome), op)
    }

    #[test]
    fn a_lock_is_granted_again_only_after_its_deadline_or_a_release() {
        let (first, second) = (grant(0, 1, LONG), grant(100, 2, 50));
        judge(&[first, grant(LONG as u64, 2, 50)]).assert("");
        judge(&[first, grant(LONG as u64 - 56, 2, 50)]).assert("before its deadline");
        judge(&[first, at(100, Action::Read, None, 1)]).assert("before its deadline");
        judge(&[first, at(50, Action::Release { token: 1 }, None, 1), second]).assert("");
        judge(&[first, release(50, Outcome::Unknown), second]).assert("");
        judge(&[first, release(50, Outcome::Refused), second]).assert("before its deadline");
        judge(&[first, release(200, Outcome::Unknown), second]).assert("before its deadline");
    }

    #[test]
    fn a_renewal_counts() {
        let renewal = at(10, Action::Renew { token: 1, lifetime: LONG }, Some(1), 1);
        judge(&[grant(0, 1, 50), grant(100, 2, 50)]).assert("");
        judge(&[grant(0, 1, 50), renewal, grant(100, 2, 50)]).assert("before its deadline");
    }

    #[test]
    fn tokens_only_grow() {
        judge(&[grant(0, 2, 1), grant(3, 1, 1)]).assert("");
        judge(&[grant(0, 2, 1), grant(10, 1, 1)]).assert("did not grow");
        judge(&[grant(0, 1, 1), grant(3, 1, 1)]).assert("given out twice");
        judge(&[at(0, Action::Read, Some(1), 1), grant(10, 1, 1)]).assert("did not grow");
        judge(&[at(0, Action::Read, Some(1), 2)]).assert("contradicts itself");
    }

    #[test]
    fn an_expired_lock_does_not_come_back() {
        let (gone, held) =
            (at(60, Action::Read, None, 1), |began| at(began, Action::Read, Some(1), 1));
        judge(&[grant(0, 1, 50), gone, held(62)]).assert("");
        judge(&[grant(0, 1, 50), gone, held(70)]).assert("came back");
    }

    #[test]
    fn a_deadline_follows_the_true_time() {
        for (shift, words) in [(55, ""), (-50, ""), (56, "wrong clock"), (-51, "wrong clock")] {
            let mut entry = grant(0, 1, 50);
            entry.1.state.as_mut().unwrap().deadline = Some(50 + shift);
            judge(&[entry]).assert(words);
        }
        assert!(judge(&[]).gap.is_some());
    }
}
