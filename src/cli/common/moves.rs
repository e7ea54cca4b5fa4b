//! Has a cluster move keys between chains, and waits for that. The nodes do the work, so it goes on
//! if this program ends.

use super::chains::{self, Refusal};
use super::operations::{Submission, Submitted, UNKNOWN_REPLY, Untaken};
use super::plural::count;
use bytesize::ByteSize;
use chainring::internal::ClusterFile;
use chainring::status::me;
use chainring_commands::internal::task::{self, Done, Failure, Stage, Wish};
use chainring_commands::move_state::{ChainsStatus, Outcome, Plan, Progress, Role, Split, Status};
use chainring_model::internal::metadata::{self, Standing};
use std::time::{Duration, Instant};

/// The pause between two questions.
const POLL: Duration = Duration::from_millis(100);

/// How long nodes may stay silent, or a chain not ready, before this program gives up.
const PATIENCE: Duration = Duration::from_secs(60);

/// How long nodes get to raise their feature level.
const RISING: Duration = Duration::from_secs(5);

/// The interval between two lines of progress.
const PROGRESS: Duration = Duration::from_secs(2);

/// Begins a task, or joins the running one if that has the same wish.
pub fn submit<'a>(cluster: &'a ClusterFile, wish: &Wish) -> Result<Submitted<'a>, Untaken> {
    // Serializing numbers and lists cannot fail.
    let wish = serde_json::to_string(wish).unwrap_or_default();
    let mut submission = Submission::new(cluster, "BEGINTASK", &[wish]);
    let nodes = Vec::from_iter(&cluster.nodes);
    let began = Instant::now();
    loop {
        match submission.send(&nodes, PROGRESS) {
            Err(Untaken::NoMetadata) if began.elapsed() < RISING => std::thread::sleep(POLL),
            Err(Untaken::NotYet(_)) => {
                show!("Waiting for chain 1, whose coordinators do not answer.\n");
                return submission.send(&nodes, PATIENCE);
            }
            sent => return sent,
        }
    }
}

/// Waits until a task has ended, and passes each of its moves to `report`.
///
/// # Errors
/// When it has failed, or its end is not known.
pub fn follow(
    cluster: &ClusterFile,
    wish: &Wish,
    mut task: Submitted<'_>,
    mut report: impl FnMut(Done),
) -> Result<(), String> {
    let mut shown = Instant::now();
    let mut reported = 0;
    let mut awaited = None;
    let mut look = |status: &ChainsStatus| -> Result<Option<()>, String> {
        let (bytes, has_ended) = match task.standing()? {
            None => return Ok(None),
            Some(Standing::Task(bytes)) => (bytes, false),
            Some(Standing::Ended(metadata::Outcome::Task(bytes))) => (bytes, true),
            Some(Standing::Ended(metadata::Outcome::Busy)) => {
                return Err(format!(
                    "another move is running, or the removal of a chain, which `{me} status` \
                     shows: wait for it, or run `{me} chains cancel`",
                    me = me()
                ));
            }
            Some(_) => return Err(UNKNOWN_REPLY.into()),
        };
        let task::Progress { done, stage } = task::Progress::decode(&bytes).ok_or(UNKNOWN_REPLY)?;
        done.iter().skip(reported).copied().for_each(&mut report);
        reported = done.len();
        if let Stage::Failed(failure) = stage {
            return Err(explain(wish, failure));
        }
        if !has_ended && shown.elapsed() > PROGRESS {
            shown = Instant::now();
            progress(status).iter().for_each(|line| show!("{line}\n"));
            let silent = status.chains.iter().position(Option::is_none);
            if let Some(chain) = silent.filter(|it| awaited.replace(*it) != Some(*it)) {
                show!("Waiting for chain {}, which does not answer.\n", chain + 1);
            }
        }
        Ok(has_ended.then_some(()))
    };
    wait(cluster, |status| look(status).transpose())?
}

/// Submits a task, and [follows](follow) it.
pub fn run(cluster: &ClusterFile, wish: &Wish, report: impl FnMut(Done)) -> Result<(), String> {
    follow(cluster, wish, submit(cluster, wish).map_err(Untaken::why)?, report)
}

fn explain(wish: &Wish, failure: Failure) -> String {
    let (source, outcome, splits, examples) = match failure {
        Failure::Cancelled => return "the move was cancelled".to_string(),
        Failure::Refused(why) => return why,
        Failure::Move { source, outcome, splits, examples } => {
            (source + 1, outcome, splits, examples)
        }
    };
    let target = wish.target + 1;
    let why = match outcome {
        Some(Outcome::Checked | Outcome::Split) => {
            let line = |Split { command, stays, moves }: &Split| {
                format!(
                    "\n  {command} needs {stays} in chain {source}, and {moves} in chain {target}"
                )
            };
            format!(
                "{} would have failed with CROSSSLOT after this move, such as:{}\nName keys that \
                 include both sides, or pass --force",
                count(splits, "command", "commands"),
                String::from_iter(examples.iter().map(line))
            )
        }
        Some(Outcome::Cancelled) => "the move was cancelled".to_string(),
        Some(Outcome::Backlog) => {
            "clients wrote faster than the move copied: try again when they write less".to_string()
        }
        Some(Outcome::NoSpace) => format!("chain {target} has no disk space or memory left"),
        Some(Outcome::Moved | Outcome::Refused) | None => {
            "one of the chains has begun an import, or was recovered by force".to_string()
        }
    };
    format!("the keys stay in chain {source}: {why}")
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
pub fn ordered(status: &ChainsStatus) -> Option<&Plan> {
    of_chain(status, 0)?.orders.open.as_ref()
}

/// Asks the nodes until `look` finds something.
///
/// # Errors
/// When no node answers for long, or the user may not ask.
pub fn wait<T>(
    cluster: &ClusterFile,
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
            Err(Refusal::Login(why)) => return Err(why),
            Err(Refusal::Error(code, why)) if code == "NOPERM" => return Err(why),
            Err(refusal) => Some(refusal.why()),
        };
        match why {
            None => heard = Instant::now(),
            Some(why) if heard.elapsed() > PATIENCE => {
                return Err(format!(
                    "{why}. A move goes on when it is back, unless you run `{} chains cancel`",
                    me()
                ));
            }
            Some(_) => {}
        }
        std::thread::sleep(POLL);
    }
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
