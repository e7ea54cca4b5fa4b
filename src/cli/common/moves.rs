//! Orders moves of keys between chains, and waits for them. The nodes do the work, so a move goes
//! on if this program ends.

use super::chains::{self, Refusal, command};
use super::plural::count;
use bytesize::ByteSize;
use chainring::config::{Cluster, NodeConfig};
use chainring::status::me;
use chainring_commands::move_state::{
    ChainsStatus, Mode, Outcome, Plan, Progress, Role, Split, Status,
};
use chainring_commands::shard_map::Selection;
use std::time::{Duration, Instant};

/// The pause between two questions.
const POLL: Duration = Duration::from_millis(100);

/// How long nodes may stay silent, or a chain not ready, before this program gives up.
const PATIENCE: Duration = Duration::from_secs(60);

/// The interval between two lines of progress.
const PROGRESS: Duration = Duration::from_secs(2);

/// A move of some keys from one chain, which are numbered from 0 here.
pub struct Move {
    pub keys: Selection,
    pub source: u32,
    pub target: u32,
    pub mode: Mode,
    pub watch: Duration,
}

impl Move {
    /// Orders the move unless it is running, and waits until it has ended. Returns what its source
    /// reports.
    ///
    /// # Errors
    /// When it is refused, or its end is not known.
    pub fn run(&self, cluster: &Cluster) -> Result<Progress, String> {
        let number = self.order(cluster)?;
        let mut shown = Instant::now();
        let mut is_closed = false;
        let ended = wait(cluster, |status| {
            let was_closed = is_closed;
            is_closed = of_chain(status, 0).is_some()
                && ordered(status).is_none_or(|plan| plan.number() != number);
            // While this program was paused, the source may have been removed, or added anew.
            let Some(answer) = status.chains.get(self.source as usize) else {
                return was_closed.then_some(None);
            };
            let source = answer.as_ref()?;
            if shown.elapsed() > PROGRESS {
                shown = Instant::now();
                progress(status).iter().for_each(|line| show!("{line}\n"));
            }
            if source.ownership.has_left(number) {
                return Some(Some(source.clone()));
            }
            (was_closed && !source.ownership.is_in(number)).then_some(None)
        })?;
        // A source that takes its keys back uses the next number.
        let is_own = |it: &Status| {
            it.ownership.last <= number || it.progress.outcome == Some(Outcome::Refused)
        };
        let followed = || format!("another change has followed this move: see `{} chains`", me());
        ended.filter(is_own).map(|it| it.progress).ok_or_else(followed)
    }

    /// Says whether a plan does all that this move would do.
    fn is(&self, plan: &Plan) -> bool {
        (&plan.keys, plan.source, plan.target, plan.mode)
            == (&self.keys, self.source, self.target, self.mode)
            && Duration::from_millis(plan.watch_ms.into()) >= self.watch
    }

    /// Returns the number of the move.
    fn order(&self, cluster: &Cluster) -> Result<u32, String> {
        let Selection { db, prefix, slots } = &self.keys;
        let mode = match self.mode {
            Mode::Check => "CHECK",
            Mode::Move => "SAFE",
            Mode::Force => "FORCE",
        };
        let mut order = command("MOVE");
        order
            .arg(self.source + 1)
            .arg(self.target + 1)
            .arg(db.map_or(-1, i32::from))
            .arg(&prefix[..]);
        order.arg(slots.0).arg(slots.1).arg(mode).arg(self.watch.as_millis() as u64);
        let (mut began, mut is_sent, mut earlier) = (Instant::now(), false, None);
        loop {
            let (node, status) = status_of_order(cluster)?;
            let open = ordered(&status);
            let ended = open.filter(|plan| has_ended(&status, plan));
            // A move that had ended at the first look counts only if it has moved the keys.
            let in_vain = ended.filter(|plan| plan.after != status.map).map(Plan::number);
            let earlier = *earlier.get_or_insert(in_vain);
            if let Some(plan) = open.filter(|it| self.is(it) && Some(it.number()) != earlier) {
                return Ok(plan.number());
            }
            let mut chains = status.chains.iter().flatten();
            if chains.any(|it| matches!(it.ownership.role, Role::Erasing(_))) {
                began = Instant::now();
            }
            match chains::ask(cluster, node, &order) {
                Ok(number) => return Ok(number),
                Err(refusal) if began.elapsed() > PATIENCE => return Err(refusal.why()),
                Err(Refusal::Error(code, _)) if code == "BUSY" && (is_sent || ended.is_some()) => {}
                Err(Refusal::Error(code, _)) if code == "TRYAGAIN" => {}
                Err(Refusal::Error(code, _)) if code == "UNKNOWN" => is_sent = true,
                Err(Refusal::Silent(_)) => is_sent = true,
                Err(refusal) => return Err(refusal.why()),
            }
            std::thread::sleep(POLL);
        }
    }

    /// Says whether a move that has ended did what was asked.
    ///
    /// # Errors
    /// Why it did not.
    pub fn judge(&self, progress: &Progress) -> Result<(), String> {
        let (source, target) = (self.source + 1, self.target + 1);
        let why = match progress.outcome {
            Some(Outcome::Moved) => return Ok(()),
            Some(Outcome::Checked) if progress.splits == 0 => return Ok(()),
            Some(Outcome::Checked | Outcome::Split) => {
                let line = |Split { command, stays, moves }: &Split| {
                    format!(
                        "\n  {command} needs {stays} in chain {source}, and {moves} in chain \
                         {target}"
                    )
                };
                format!(
                    "{} would have failed with CROSSSLOT after this move, such as:{}\nName keys \
                     that include both sides, or pass --force",
                    count(progress.splits, "command", "commands"),
                    String::from_iter(progress.examples.iter().map(line))
                )
            }
            Some(Outcome::Cancelled) => "the move was cancelled".to_string(),
            Some(Outcome::Backlog) => {
                "clients wrote faster than the move copied: try again when they write less"
                    .to_string()
            }
            Some(Outcome::NoSpace) => format!("chain {target} has no disk space or memory left"),
            Some(Outcome::Refused) | None => {
                "one of the chains has begun an import, or was recovered by force".to_string()
            }
        };
        Err(format!("the keys stay in chain {source}: {why}"))
    }
}

/// Works like [`chains::status`], but waits for the chains that know whether a move is running: the
/// first, which keeps the order, and that move's source.
///
/// # Errors
/// When no node answers, or one of those chains stays silent.
pub fn status_of_order(cluster: &Cluster) -> Result<(&NodeConfig, ChainsStatus), String> {
    let (began, mut shown) = (Instant::now(), None);
    loop {
        let (node, status) = chains::status(cluster).map_err(Refusal::why)?;
        let needed = ordered(&status).map_or(0, |plan| plan.source);
        if !status.can_move || of_chain(&status, needed).is_some() {
            return Ok((node, status));
        }
        let chain = needed + 1;
        if began.elapsed() > PATIENCE {
            return Err(format!("chain {chain} does not answer: see `{} status`", me()));
        }
        if shown.replace(chain) != Some(chain) {
            show!("Waiting for chain {chain}, which does not answer.\n");
        }
        std::thread::sleep(POLL);
    }
}

/// Returns the status of a chain, numbered from 0, if it has answered.
pub fn of_chain(status: &ChainsStatus, chain: u32) -> Option<&Status> {
    status.chains.get(chain as usize)?.as_ref()
}

/// Returns whether a chain, numbered from 0, does not answer and has no keys. All chains with keys
/// have to answer for that, since one that had given it some would say so.
pub fn is_down_and_empty(status: &ChainsStatus, chain: u32) -> bool {
    let active = status.map.active();
    of_chain(status, chain).is_none() && active.iter().all(|it| of_chain(status, *it).is_some())
}

/// Returns the move whose order is open. It stays open for a while after the move has ended.
fn ordered(status: &ChainsStatus) -> Option<&Plan> {
    of_chain(status, 0)?.orders.open.as_ref()
}

fn has_ended(status: &ChainsStatus, plan: &Plan) -> bool {
    of_chain(status, plan.source).is_some_and(|it| it.ownership.has_left(plan.number()))
}

/// Returns the move that is ordered, unless it is known to have ended.
pub fn running(status: &ChainsStatus) -> Option<&Plan> {
    ordered(status).filter(|plan| !has_ended(status, plan))
}

/// Asks the nodes until `look` finds something.
///
/// # Errors
/// When no node answers for long.
pub fn wait<T>(
    cluster: &Cluster,
    mut look: impl FnMut(&ChainsStatus) -> Option<T>,
) -> Result<T, String> {
    let mut heard = Instant::now();
    loop {
        let why = match chains::status(cluster) {
            Ok((_, status)) => {
                match (look(&status), status.chains.iter().position(Option::is_none)) {
                    (Some(found), _) => return Ok(found),
                    (None, silent) => {
                        silent.map(|chain| format!("chain {} does not answer", chain + 1))
                    }
                }
            }
            Err(refusal) => Some(refusal.why()),
        };
        match why {
            None => heard = Instant::now(),
            Some(why) if heard.elapsed() > PATIENCE => {
                return Err(format!(
                    "{why}. A move goes on when it is back: see `{} chains`",
                    me()
                ));
            }
            Some(_) => {}
        }
        std::thread::sleep(POLL);
    }
}

/// Waits until no move is running, each chain has erased what it has given away, and all have the
/// newest map. A chain without keys need not answer.
pub fn settle(cluster: &Cluster) -> Result<(), String> {
    let mut shown = Instant::now();
    wait(cluster, |status| {
        if shown.elapsed() > PROGRESS {
            shown = Instant::now();
            progress(status).iter().for_each(|line| show!("{line}\n"));
        }
        let is_settled = |it: &Status| match it.ownership.role {
            Role::Idle => it.ownership.map == status.map && it.orders.open.is_none(),
            ref role => *role == Role::Closed,
        };
        let has_settled = |(chain, it): (u32, &Option<Status>)| {
            it.as_ref().map_or_else(|| is_down_and_empty(status, chain), is_settled)
        };
        (0..).zip(&status.chains).all(has_settled).then_some(())
    })
}

/// Describes what the chains are doing about a move, in a line for each.
pub fn progress(status: &ChainsStatus) -> Vec<String> {
    let line = |Status { ownership, progress, .. }: &Status| {
        let (chain, keys) =
            (ownership.chain + 1, |it: &Progress| count(it.foreign_keys(), "key", "keys"));
        Some(match &ownership.role {
            Role::Sending(plan) if !plan.copies() => format!(
                "Checking a move of {} from chain {chain}: {} would be split.",
                plan.keys,
                count(progress.splits, "command", "commands")
            ),
            Role::Sending(plan) => {
                let target =
                    of_chain(status, plan.target).filter(|it| it.ownership.is_in(plan.number()));
                let copied = target.map_or_else(Progress::default, |it| it.progress.clone());
                format!(
                    "Moving {} from chain {chain} to chain {}: {} found{}, {} copied ({}), {} of \
                     changes waiting.",
                    plan.keys,
                    plan.target + 1,
                    progress.found,
                    if progress.walk.is_done() { "" } else { " so far" },
                    keys(&copied),
                    ByteSize(copied.copied_bytes),
                    ByteSize(progress.note_bytes)
                )
            }
            Role::Sealed(plan, _) => {
                format!(
                    "Chain {chain} has given up {}, and waits for chain {}.",
                    plan.keys,
                    plan.target + 1
                )
            }
            Role::Erasing(Some(_)) => {
                format!("Chain {chain} is erasing its copies: {} left.", keys(progress))
            }
            Role::Idle | Role::Receiving(_) | Role::Erasing(None) | Role::Closed => return None,
        })
    };
    status.chains.iter().flatten().filter_map(line).collect()
}
