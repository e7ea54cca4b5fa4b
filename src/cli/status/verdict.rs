//! Summarizes a cluster's status as one word and an exit code.
//!
//! *Healthy*: every node of the cluster file does what it is there for. *Degraded*: clients are
//! served, and something is missing; the sentence says what the next failure costs. With a disk
//! that is nearly full a cluster is degraded, too: keys can be read and deleted. *Down*: some keys
//! cannot be written. A node that this machine cannot ask counts as long as its peers hear it, and
//! the cluster is degraded at best.
//!
//! A chain is also down if it has pending writes and commits nothing for 3 s. A ring that has lost
//! most replicas of some keys may count as degraded, and not as down, for the few seconds until
//! those nodes are suspected. After a start or a pause, a ring is healthy once the replica has
//! compared all its keys with the others.

use super::absence::Absences;
use super::links::Links;
use super::report::{Chain, Coordinator, Report, Role};
use super::ring::{self, NodeOfRing, RingReport};
use super::words::{nodes, note};
use crate::cli::common::plural::count;
use chainring::internal::ClusterFile;
use chainring::status::nearly_full;
use serde::Serialize;
use std::collections::BTreeSet;
use std::fmt::{self, Display, Formatter};
use std::process::ExitCode;
use std::time::Duration;

/// How long a chain may commit nothing while writes wait, and how long peers may take to miss a
/// node.
pub const SETTLES: Duration = Duration::from_secs(3);

/// A cluster's state, with its reason.
#[derive(Clone, Debug, Eq, PartialEq, Serialize)]
pub struct Verdict {
    /// Healthy, degraded or down.
    pub state: State,
    /// Why, and what to do.
    pub why: String,
}

/// A cluster's state, from best to worst.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// When nothing is missing.
    Healthy,
    /// When clients are served, and something is missing.
    Degraded,
    /// When some keys cannot be written.
    Down,
}

impl State {
    /// The exit code of `chainring status`.
    pub fn code(self) -> ExitCode {
        ExitCode::from(self as u8)
    }
}

impl Display for Verdict {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let word = match self.state {
            State::Healthy => "HEALTHY",
            State::Degraded => "DEGRADED",
            State::Down => "DOWN",
        };
        write!(f, "{word}: {}", self.why)
    }
}

/// The live, total and required numbers of copies or coordinators.
#[derive(Clone, Copy, Debug)]
struct Count {
    live: usize,
    of: usize,
    needed: usize,
}

impl Count {
    fn is_whole(self) -> bool {
        self.live >= self.of
    }

    fn is_enough(self) -> bool {
        self.live >= self.needed
    }

    /// How many more may fail.
    fn spare(self) -> usize {
        self.live.saturating_sub(self.needed)
    }

    fn of_coordinators(coordinators: &[Coordinator], absent: &Absences) -> Self {
        let live = coordinators.iter().filter(|one| {
            one.reachable || absent.is_alive(one.node) || absent.is_unlisted(one.actor)
        });
        let (live, of) = (live.count(), coordinators.len());
        Count { live, of, needed: if of == 0 { 0 } else { of / 2 + 1 } }
    }
}

/// Combines named verdicts into one with the worst state.
fn worst(verdicts: Vec<(String, Verdict)>) -> Verdict {
    let state = verdicts.iter().map(|(_, verdict)| verdict.state).max();
    let state = state.unwrap_or(State::Healthy);
    if let [(_, only)] = &verdicts[..] {
        return only.clone();
    }
    let named = verdicts.iter().filter(|(_, verdict)| verdict.state == state);
    let mut why: Vec<_> =
        named.map(|(name, Verdict { why, .. })| format!("{name}: {why}")).collect();
    if state == State::Healthy {
        why = vec![format!("{} chains, each with all copies and coordinators", verdicts.len())];
    }
    Verdict { state, why: why.join("; ") }
}

/// Returns the verdict of a chain that has no keys, and so keeps none from being written.
fn without_keys(verdict: Verdict) -> Verdict {
    match verdict.state {
        State::Down => {
            Verdict { state: State::Degraded, why: format!("it has no keys; {}", verdict.why) }
        }
        State::Healthy | State::Degraded => verdict,
    }
}

impl Report {
    /// Returns the cluster's verdict.
    pub fn verdict(&self, cluster: &ClusterFile, absent: &Absences) -> Verdict {
        let verdict = worst(
            (self.chains.iter())
                .map(|chain| {
                    let is_busy = self.busy.contains(&chain.chain);
                    let verdict = chain.verdict(chain.least_copies(cluster), absent, is_busy);
                    let verdict = match self.stalled.get(&chain.chain) {
                        Some(committed) => stalled(*committed, &verdict),
                        None => verdict,
                    };
                    let is_empty = self.empty.contains(&chain.chain);
                    let verdict = if is_empty { without_keys(verdict) } else { verdict };
                    (format!("chain {}", chain.chain), verdict)
                })
                .collect(),
        );
        self.links.judged(verdict)
    }
}

/// Returns the verdict on a stalled chain, and appends the reason of its `otherwise` verdict.
fn stalled(committed: u64, otherwise: &Verdict) -> Verdict {
    let why = format!(
        "writes are stalled: nothing has been committed after index {committed} for {} s. Check \
         the members' disks, and the network between them; {}",
        SETTLES.as_secs(),
        otherwise.why
    );
    Verdict { state: State::Down, why }
}

impl Links {
    /// Returns the problems that are reported with any verdict.
    fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if !self.differences.is_empty() {
            notes.push("the nodes' cluster files or keys differ".to_string());
        }
        let others = self.of_other_versions();
        if !others.is_empty() {
            notes.push(format!(
                "datagrams from {} are refused, because they have another wire version: run the \
                 same version on all nodes",
                nodes(&others)
            ));
        }
        if !self.full.is_empty() {
            notes.push(format!(
                "writes other than deletes are refused while {}",
                nearly_full(&self.full)
            ));
        }
        notes
    }

    fn judged(&self, Verdict { state, why }: Verdict) -> Verdict {
        let notes = self.notes();
        let state = if notes.is_empty() { state } else { state.max(State::Degraded) };
        Verdict { state, why: [vec![why], notes].concat().join("; ") }
    }
}

impl Chain {
    /// Returns the minimum number of disks that an acknowledged write is on.
    pub fn least_copies(&self, cluster: &ClusterFile) -> usize {
        let kept = self.min_copies.unwrap_or_else(|| cluster.copies(self.chain));
        self.allowed.map_or(kept, |allowed| kept.min(allowed as usize)).max(1)
    }

    fn verdict(&self, needed: usize, absent: &Absences, is_busy: bool) -> Verdict {
        let is_live = |place: &&super::report::NodeOfChain| {
            place.replica.is_some()
                || place.node.is_some_and(|node| absent.is_alive(node))
                || absent.is_unlisted(place.actor)
        };
        let members = || self.nodes.iter().filter(|place| place.role.is_member());
        // Without coordinators no member is ever left out, and a write waits for every member.
        let needed = if self.coordinators.is_empty() { members().count() } else { needed };
        let copies =
            Count { live: members().filter(is_live).count(), of: self.nodes.len(), needed };
        let deciding = Count::of_coordinators(&self.coordinators, absent);
        let gone: BTreeSet<u32> = (self.nodes.iter())
            .filter(|place| place.replica.is_none())
            .filter_map(|place| place.node)
            .collect();
        let counts = format!(
            "{} of {}, {}",
            copies.live,
            count(copies.of, "copy", "copies"),
            deciding.words()
        );
        if !(copies.is_enough() && deciding.is_enough()) {
            let is_asked = self.nodes.iter().any(|place| place.replica.is_some());
            let mut remedy = absent.remedy(&gone);
            // A forgotten node stays in the view for as long as the chain cannot do without it.
            let existing = self.nodes.iter().filter(|it| it.node.is_some() || is_live(it));
            if existing.count() < needed && deciding.is_enough() {
                remedy += &format!(
                    "; the cluster file has too few nodes for that: add one with `join --chain {}`",
                    self.chain
                );
            }
            remedy += deciding.last_resort(is_asked);
            return down(&counts, copies, deciding, &remedy);
        }
        let without_lease: BTreeSet<u32> = members()
            .filter(|place| place.replica.as_ref().is_some_and(|it| it.lease == Some(false)))
            .filter(|_| !is_busy) // a lease ends during a long step
            .filter_map(|place| place.node)
            .collect();
        if deciding.of > 0 && without_lease.len() >= copies.live {
            let why = format!(
                "{counts}, and no member has a lease: if this lasts, the nodes cannot reach each \
                 other (is UDP blocked between them?)"
            );
            return Verdict { state: State::Down, why };
        }
        let learning: BTreeSet<u32> = (self.nodes.iter())
            .filter(|place| place.role == Role::Learner && place.replica.is_some())
            .filter_map(|place| place.node)
            .collect();
        let waiting: BTreeSet<u32> = (self.nodes.iter())
            .filter(|place| matches!(place.role, Role::Removed | Role::Outside))
            .filter(|place| place.replica.is_some())
            .filter_map(|place| place.node)
            .collect();
        let mut notes = absent.notes(&gone, self.epoch);
        notes.extend(vacancy(&self.coordinators));
        for (who, one, several) in [
            (&learning, "is catching up", "are catching up"),
            (&waiting, "is waiting to join", "are waiting to join"),
            (
                &without_lease,
                "has no lease, and cannot answer reads itself",
                "have no lease, and cannot answer reads themselves",
            ),
        ] {
            notes.extend(note(who, one, several));
        }
        if copies.is_whole() && deciding.is_whole() && notes.is_empty() {
            return healthy(counts, copies, deciding);
        }
        degraded(&counts, "writes", copies, deciding, &notes)
    }
}

impl Count {
    /// Returns the advice for lost disks, given this count of coordinators. It needs a node that
    /// answers.
    fn last_resort(self, is_asked: bool) -> &'static str {
        match (is_asked && self.of > 0, self.is_enough()) {
            (false, _) => "",
            (true, true) => "; if disks are lost for good, run `force-remove --all`",
            (true, false) => "; if disks are lost for good, run `recover`",
        }
    }

    /// Describes this count as one of coordinators.
    fn words(self) -> String {
        match self.of {
            0 => "no coordinators".to_string(),
            of => format!("{} of {}", self.live, coordinators(of)),
        }
    }
}

/// What to do if the node of a coordinator was forgotten.
fn vacancy(coordinators: &[Coordinator]) -> Option<String> {
    coordinators.iter().any(|one| one.node == 0 && !one.reachable).then(|| {
        format!(
            "a coordinator's node is not in the cluster file: if it was forgotten, the next member \
             that joins takes its role, or run `{} coordinators --count N`",
            crate::cli::me()
        )
    })
}

fn coordinators(number: usize) -> String {
    count(number, "coordinator", "coordinators")
}

fn healthy(counts: String, copies: Count, deciding: Count) -> Verdict {
    let mut why = counts;
    if next_failure_stops(copies, deciding) {
        why += ": the next failure stops writes";
    }
    Verdict { state: State::Healthy, why }
}

fn degraded(counts: &str, what: &str, copies: Count, deciding: Count, notes: &[String]) -> Verdict {
    let mut why = counts.to_string();
    if next_failure_stops(copies, deciding) {
        why += &format!(": the next failure stops {what}");
    }
    for note in notes {
        why += &format!("; {note}");
    }
    Verdict { state: State::Degraded, why }
}

/// Returns whether one more failed node, which may be both a copy and a coordinator, stops writes.
fn next_failure_stops(copies: Count, deciding: Count) -> bool {
    copies.spare() == 0 || (deciding.of > 0 && deciding.spare() == 0)
}

fn down(counts: &str, copies: Count, deciding: Count, remedy: &str) -> Verdict {
    let (needs, is_one) = match (copies.is_enough(), deciding.is_enough()) {
        (false, true) => (count(copies.needed, "copy", "copies"), copies.needed == 1),
        (true, _) => (coordinators(deciding.needed), deciding.needed == 1),
        (false, false) => {
            let copies = count(copies.needed, "copy", "copies");
            (format!("{copies} and {}", coordinators(deciding.needed)), false)
        }
    };
    let verb = if is_one { "is" } else { "are" };
    Verdict { state: State::Down, why: format!("{counts}, and {needs} {verb} needed{remedy}") }
}

impl RingReport {
    /// Returns the ring's verdict.
    pub fn verdict(&self, absent: &Absences) -> Verdict {
        let deciding = Count::of_coordinators(&self.coordinators, absent);
        let members = || self.nodes.iter().filter(|place| place.role != ring::Role::Outside);
        let those = |is: fn(&NodeOfRing) -> bool| -> BTreeSet<u32> {
            members().filter(|place| is(place)).filter_map(|place| place.node).collect()
        };
        let unasked = those(|place| place.unreachable.is_some());
        let cut_off = those(|place| place.unreachable.is_none() && place.suspected);
        let dead = unasked.iter().filter(|node| !absent.is_alive(**node));
        let gone: BTreeSet<u32> = dead.chain(&cut_off).copied().collect();
        let cut_off = note(
            &cut_off,
            "runs, but its peers do not hear it: check UDP between them",
            "run, but their peers do not hear them: check UDP between them",
        );
        // A forgotten node leaves the cluster file at once, but keeps its ranges until removed.
        let unknown = || members().filter(|place| place.node.is_none());
        let missing = gone.len() + unknown().filter(|place| place.suspected).count();
        let (all, of) = (members().count(), members().count() - missing);
        // A node that the ring has removed is still missed, unless an operator has taken it out.
        let outside = self.nodes.iter().filter(|place| place.role == ring::Role::Outside);
        let silent = outside.filter(|place| place.unreachable.is_some()).filter_map(|it| it.node);
        let silent = BTreeSet::from_iter(silent);
        let removed = &silent - &self.taken_out;
        let counts = format!(
            "{of} of {}, {}",
            count(all + removed.len(), "node", "nodes"),
            deciding.words()
        );
        let replicas = usize::from(self.replicas).min(all);
        let majority = replicas / 2 + 1;
        // Assume the worst case: a key that had a copy on every missing node.
        let copies =
            Count { live: replicas.saturating_sub(missing), of: replicas, needed: majority };
        // Without a majority of the coordinators to ask, judge by the unreachable nodes.
        if self.without_majority > 0 || of < majority || !self.judged && !copies.is_enough() {
            let what = match self.without_majority {
                0 => "some keys have".to_string(),
                1 => format!("1 of {} has", count(self.ranges, "range", "ranges")),
                ranges => format!("{ranges} of {} ranges have", self.ranges),
            };
            let mut why = format!("{counts}: {what} no majority of replicas");
            why += &absent.remedy(&unasked);
            why += deciding.last_resort(members().any(|place| place.unreachable.is_none()));
            for note in cut_off.into_iter().chain(self.links.notes()) {
                why += &format!("; {note}");
            }
            return Verdict { state: State::Down, why };
        }
        let waiting: BTreeSet<u32> = (self.nodes.iter())
            .filter(|place| !place.is_in_view() && place.wants_to_join)
            .filter(|place| place.unreachable.is_none())
            .filter_map(|place| place.node)
            .collect();
        // A ring that is short of copies misses those too.
        let is_short = all < usize::from(self.replicas) && !silent.is_empty();
        let missed = &unasked | if is_short { &silent } else { &removed };
        let mut notes = absent.notes(&missed, self.epoch);
        if is_short {
            notes.insert(0, format!("keys have {all} of {} copies", self.replicas));
        }
        notes.extend(vacancy(&self.coordinators));
        notes.extend(cut_off);
        if unknown().count() > 0 {
            notes.push(format!(
                "{} not in the cluster file: if it was replaced or forgotten, wait until its \
                 keys have moved",
                count(unknown().count(), "member is", "members are")
            ));
        }
        notes.extend(note(&waiting, "is waiting to join", "are waiting to join"));
        if !self.stable {
            notes.push(count(self.ranges_left, "range is", "ranges are") + " still to be fetched");
            notes.extend(self.upgrade_advice().map(String::from));
        }
        if self.copies_missing > 0 {
            notes.push(
                count(self.copies_missing, "copy of a key is", "copies of keys are") + " missing",
            );
        }
        notes.extend(self.links.notes());
        if !deciding.is_enough() {
            // Reads and writes go on: coordinators are needed only to change the ring's members.
            let (needed, advice) = (coordinators(deciding.needed), deciding.last_resort(true));
            notes.push(format!("replacing a failed node needs {needed}{advice}"));
        }
        if gone.is_empty() && notes.is_empty() && deciding.is_whole() {
            return healthy(counts, copies, Count { of: 0, ..deciding });
        }
        degraded(&counts, "writes of some keys", copies, Count { of: 0, ..deciding }, &notes)
    }
}
