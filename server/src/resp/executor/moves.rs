//! Asks the chains which keys they own, and runs the [mover] of this node's chain.
//!
//! A move copies 256 KiB at a time, with several round trips for each part. After each part it
//! pauses for as long as that part took, up to a second. The source frees the space afterwards.

mod check;

use super::{Executor, RunOptions};
use crate::mutex::lock;
use crate::resp::backend::encoded;
use chainring_commands::internal::next_mover_step;
use chainring_commands::move_state::step::{Report, Step};
use chainring_commands::move_state::{Role, Status};
use chainring_commands::{Answer, Answers, mover};
use chainring_model::chain::Reads;
use check::Check;
use futures_util::future::{join, join_all};
use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

/// The interval between two rounds of questions to all chains.
const POLL: Duration = Duration::from_secs(1);

/// The same for a head during a move.
const QUICK_POLL: Duration = Duration::from_millis(100);

/// How long a chain may take to report.
const REPORT_TIME: Duration = Duration::from_secs(1);

/// The pause of a mover that has nothing to copy, while its source looks for split commands.
const IDLE_PAUSE: Duration = Duration::from_millis(20);

/// Notes of more bytes than this show that clients write faster than a move copies.
const BACKLOG_BYTES: u64 = 1 << 20;

/// So does a move that has copied each key once, and has not ended after this time.
const CATCHING_UP: Duration = Duration::from_secs(5);

/// How often the mover of such a move asks for the seal, although more than a page is left.
const SEAL_INTERVAL: Duration = Duration::from_secs(2);

/// What this node has last heard from the chains.
#[derive(Default)]
pub(super) struct Chains {
    /// The status of each chain that has answered, or `None` before the first round.
    statuses: watch::Sender<Option<Vec<Option<Status>>>>,
    /// The chains whose functions or `notify-keyspace-events` differ from those of chain 0.
    differing: Mutex<Vec<u32>>,
    check: Check,
}

/// Follows a source until the target has each key once.
#[derive(Default)]
struct FirstCopy {
    /// The number of the move, and the end of its notes when the walk was done.
    notes: Option<(u32, u64)>,
    applied: Option<Instant>,
}

impl FirstCopy {
    /// Takes a chain's status, and returns whether clients keep its move from ending. A short note
    /// may name a large key, so the size of the notes alone does not tell.
    fn is_outrun(&mut self, Status { ownership, progress, .. }: &Status) -> bool {
        let Role::Sending(plan) = &ownership.role else { return false };
        if self.notes.is_none_or(|(number, _)| number != plan.number()) {
            let notes = progress.walk.is_done().then_some((plan.number(), progress.end.next));
            *self = FirstCopy { notes, applied: None };
        }
        if self.notes.is_some_and(|(_, end)| progress.first_note >= end) {
            self.applied.get_or_insert_with(Instant::now);
        }
        let patience = CATCHING_UP + Duration::from_millis(plan.watch_ms.into());
        progress.note_bytes > BACKLOG_BYTES
            || self.applied.is_some_and(|it| it.elapsed() > patience)
    }
}

/// Describes the part of a chain in a move that takes keys from it.
fn progress(own: &Status, all: &[Option<Status>]) -> Option<String> {
    let chain = own.ownership.chain + 1;
    match &own.ownership.role {
        Role::Sending(plan) if !plan.copies() => {
            Some(format!("checking a move of {} from chain {chain}", plan.keys))
        }
        Role::Sending(plan) | Role::Sealed(plan, _) => {
            let target = all.get(plan.target as usize).and_then(Option::as_ref);
            let target = target.filter(|it| it.ownership.is_in(plan.number()));
            Some(format!(
                "moving {} from chain {chain} to chain {}: {} of {}{} keys copied",
                plan.keys,
                plan.target + 1,
                target.map_or(0, |it| it.progress.foreign_keys()),
                if own.progress.walk.is_done() { "about " } else { "at least " },
                own.progress.found
            ))
        }
        Role::Erasing(Some(_)) => Some(format!(
            "chain {chain} is erasing its copies of moved keys: {} left",
            own.progress.foreign_keys()
        )),
        Role::Idle | Role::Receiving(_) | Role::Erasing(None) | Role::Closed => None,
    }
}

impl Executor {
    /// Notes a client's command, for `chains move --check`.
    #[inline]
    pub(in crate::resp) fn note_command(&self, item: &[u8]) {
        self.0.chains.check.note(item);
    }

    /// Returns how many commands have used the keys of a move while it was checked.
    pub(in crate::resp) fn checked_commands(&self) -> u64 {
        self.0.chains.check.commands()
    }

    /// Has a chain take a step. Returns `None` if the outcome is unknown.
    pub(crate) async fn step(&self, chain: u32, step: &Step) -> Option<Report> {
        (chain < self.chains_in_use() && self.level().moves_keys()).then_some(())?;
        let (reads, item) = (step.is_read().then_some(Reads::Any), encoded(|run| run.step(step)));
        let options = RunOptions { reads, needs_route: true, ..RunOptions::default() };
        let answers = self.ask_as(chain as usize, options, &item).await.ok()?;
        let report = match Answers::new(&answers).next()? {
            Answer::Report(report) => Report::decode(report)?,
            Answer::Reply(error) => {
                let why = String::from_utf8_lossy(error);
                warn!(chain = chain + 1, why = why.trim_end(), "a step of a move has failed");
                return None;
            }
            _ => return None,
        };
        self.events().learn(&report.status.ownership.map);
        Some(report)
    }

    /// Asks one chain for its status, and then the others, whose answers are thus no older.
    pub(crate) async fn statuses(&self, first: u32) -> Vec<Option<Status>> {
        let known = self.status(first).await;
        let ask =
            async |chain| if chain == first { known.clone() } else { self.status(chain).await };
        join_all((0..self.chains_in_use()).map(ask)).await
    }

    /// Asks a chain for its status, and learns its map.
    pub(crate) async fn status(&self, chain: u32) -> Option<Status> {
        Some(timeout(REPORT_TIME, self.step(chain, &Step::Status)).await.ok()??.status)
    }

    /// Lists the chains that may have keys, numbered from 1. The source of a move counts until its
    /// target has taken them.
    pub(crate) fn chains_with_keys(&self) -> BTreeSet<u32> {
        let statuses = self.0.chains.statuses.borrow();
        let plans = statuses.iter().flatten().flatten().filter_map(|it| it.ownership.plan());
        let map = self.map();
        let all = map.active().iter().copied().chain(plans.map(|plan| plan.source));
        all.map(|chain| chain + 1).collect()
    }

    /// Returns whether a chain had an unfinished import at the last poll.
    pub(in crate::resp) fn is_importing(&self) -> bool {
        self.0.chains.statuses.borrow().iter().flatten().flatten().any(|it| it.is_importing)
    }

    /// Sets the chains that the node's status names for their different functions.
    pub(in crate::resp) fn set_differing(&self, chains: Vec<u32>) {
        *lock(&self.0.chains.differing) = chains;
    }

    /// Waits briefly for the chains' maps. By an old one, a node would refuse commands whose keys
    /// have since come together.
    pub(crate) async fn await_maps(&self) {
        if self.chains_in_use() > 1 && self.level().moves_keys() {
            let mut statuses = self.0.chains.statuses.subscribe();
            _ = timeout(REPORT_TIME, statuses.wait_for(Option::is_some)).await;
        }
    }

    /// Follows the chains and moves keys, until the node stops.
    pub(crate) async fn watch_chains(self) {
        while self.node().nodes().values().all(|chain| *chain == 0) {
            sleep(POLL).await;
        }
        join(self.poll(), self.move_keys()).await;
    }

    async fn poll(&self) {
        let mut copy = FirstCopy::default();
        loop {
            let all = join_all((0..self.chains_in_use()).map(|chain| self.status(chain))).await;
            let is_busy = |it: &Status| {
                it.orders.open.is_some() || !matches!(it.ownership.role, Role::Idle | Role::Closed)
            };
            let is_quick = self.node().is_head() && all.iter().flatten().any(is_busy);
            let own = all.get(self.node().own_chain()).and_then(Option::as_ref);
            self.report(&all, own.is_some_and(|own| copy.is_outrun(own)));
            self.node().report_move(
                own.filter(|_| self.node().is_head()).and_then(|own| progress(own, &all)),
            );
            self.0.chains.check.follow(&all);
            self.0.chains.statuses.send_replace(Some(all));
            sleep(if is_quick { QUICK_POLL } else { POLL }).await;
        }
    }

    async fn move_keys(&self) {
        let (own, mut polled) = (self.node().own_chain(), self.0.chains.statuses.subscribe());
        let first_step = |all: &[Option<Status>]| mover::first_step(all.get(own)?.as_ref()?, all);
        let mut copy = FirstCopy::default();
        let mut asked = Instant::now();
        let mut is_outrun = false;
        while polled.changed().await.is_ok() {
            if !self.node().is_head() || polled.borrow().as_deref().and_then(first_step).is_none() {
                continue;
            }
            let all = self.statuses(own as u32).await;
            let plan = all.get(own).and_then(|it| it.as_ref()?.ownership.plan());
            let (mut next, mut rested, mut is_idle) = (first_step(&all), Instant::now(), false);
            while let Some((chain, step)) = next.take().filter(|_| self.node().is_head()) {
                // Leave half of the time to clients. No pause falls between the seal and its end.
                if matches!(step, Step::Advance(..) | Step::Erase) {
                    sleep(if is_idle { IDLE_PAUSE } else { rested.elapsed().min(POLL) }).await;
                    rested = Instant::now();
                }
                let Some(report) = self.step(chain, &step).await else { break };
                is_idle =
                    report.page.as_ref().map_or(is_idle, |it| it.is_last && it.records.is_empty());
                if plan.is_some_and(|it| it.source == chain) {
                    is_outrun = copy.is_outrun(&report.status);
                }
                let is_due = is_outrun && asked.elapsed() > SEAL_INTERVAL;
                next = next_mover_step(plan, step, report, is_due);
                if matches!(next, Some((_, Step::Seal(..)))) {
                    asked = Instant::now();
                }
            }
        }
    }

    /// Tells the node's status what an operator should know.
    fn report(&self, all: &[Option<Status>], is_outrun: bool) {
        let (mut problems, mut warnings) = (Vec::new(), Vec::new());
        if self.events().lacks_a_chain() {
            problems.push(
                "it has no gateway to a chain with keys: give it the current cluster file".into(),
            );
        }
        if self.wants_cluster_mode() && self.slot_ranges().is_none() {
            problems.push(
                "`cluster-mode` is refused, because some slots have keys in several chains: give \
                 each slot to one chain with `chainring chains move --slots`"
                    .to_string(),
            );
        }
        problems.extend(lock(&self.0.chains.differing).iter().map(|chain| {
            format!(
                "chains 1 and {} have different functions or a different notify-keyspace-events: \
                 repeat the last FUNCTION or CONFIG SET command, after CHAINRING ALLCHAINS. \
                 Outside cluster mode, the functions of chain 1 replace those of the others",
                chain + 1
            )
        }));
        let own = all.get(self.node().own_chain()).filter(|_| self.node().is_head());
        if let Some(Status { ownership, .. }) = own.and_then(Option::as_ref)
            && let Some(plan) = ownership.plan().filter(|plan| plan.source == ownership.chain)
        {
            let (keys, target) = (&plan.keys, plan.target + 1);
            let is_heard = all.get(plan.target as usize).is_some_and(Option::is_some);
            match ownership.role {
                Role::Sealed(..) if !is_heard => problems.push(format!(
                    "the keys of {keys} are unavailable until chain {target} has taken them: \
                     start its nodes"
                )),
                Role::Sending(_) if is_outrun && is_heard => warnings.push(format!(
                    "clients write faster than the move of {keys} to chain {target} copies, so it \
                     may not end: slow them down, or run `chainring chains cancel`"
                )),
                _ => {}
            }
        }
        self.node().report(problems, warnings);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring_commands::move_state::{Mode, Ownership, Plan};
    use chainring_commands::shard_map::{Base, Selection, ShardMap};

    #[test]
    fn a_move_is_outrun_if_it_goes_on_long_after_its_first_copy() {
        let (map, keys) = (ShardMap::new(Base::ONE), Selection::ALL);
        let after = map.after_move(1, &keys, 0, 1).unwrap();
        let plan =
            Plan { follows: 0, source: 0, target: 1, keys, after, mode: Mode::Move, watch_ms: 0 };
        let ownership = Ownership { chain: 0, map, last: 1, role: Role::Sending(plan) };
        let (progress, orders, keys, is_importing, is_full) = Default::default();
        let mut status = Status { ownership, progress, orders, keys, is_importing, is_full };
        let mut copy = FirstCopy { notes: Some((1, 7)), applied: None };
        assert!(!copy.is_outrun(&status) && copy.applied.is_none());
        status.progress.first_note = 7;
        assert!(!copy.is_outrun(&status));
        copy.applied = copy.applied.map(|since| since - 2 * CATCHING_UP);
        assert!(copy.is_outrun(&status));
    }
}
