//! Shows a chain's import in `INFO` and in the node's health.

use crate::node::chain::ChainProtocol;
use crate::node::context::Context;
use crate::node::health::yes_or_no;
use crate::node::protocol::Role;
use crate::resp::Lines;
use crate::status::NodeHealth;
use chainring_commands::import_state::{ImportState, LEASE, Phase};

/// An importer reports at least every 5 s, so it is stuck or gone after this many ms.
const SILENCE: i64 = 15_000;

/// Returns the lines of `INFO`. `now` is the agreed time.
pub(crate) fn lines(import: Option<&ImportState>, now: Option<i64>) -> Lines {
    let phase = import.map(|import| phase(import, now));
    let name = phase.map_or("none", |phase| match phase {
        Phase::Loading => "loading",
        Phase::Following => "following",
        Phase::Interrupted => "interrupted",
        Phase::Failed(_) => "failed",
        Phase::Finished => "finished",
    });
    let is_running = matches!(phase, Some(Phase::Loading | Phase::Following));
    let delay = match import.filter(|_| is_running).zip(now) {
        Some((ImportState { source_time: 0, .. }, _)) => String::new(),
        Some((import, now)) => ((now - import.source_time).max(0) / 1000).to_string(),
        None => "0".into(),
    };
    let lines = [
        ("import_state", name),
        ("import_unfinished", yes_or_no(phase.is_some_and(|it| it != Phase::Finished))),
        ("import_running", yes_or_no(is_running)),
        ("import_expiry_delay_seconds", &delay),
    ];
    lines.map(|(name, value)| (name.into(), value.into())).into()
}

/// Adds a warning about an unfinished import, or a problem if it has left a part of a snapshot.
pub(crate) fn health(node: &Context<ChainProtocol>, health: &mut NodeHealth) {
    let mut replicas = node.registry.with_role(Role::Replica);
    let Some(import) = replicas.find_map(|replica| replica.status().import) else { return };
    let is_silent = node.now() > Some(import.lease_end - LEASE + SILENCE);
    let stopped = match phase(&import, node.now()) {
        Phase::Finished => return,
        Phase::Failed(why) => format!("has failed, because {}", why.reason()),
        Phase::Interrupted => "is interrupted".into(),
        _ if is_silent => "makes no progress".into(),
        Phase::Loading => {
            let text = "an import is loading: keys are missing, and imported ones do not expire";
            return health.warnings.push(text.into());
        }
        Phase::Following => {
            let text = "an import follows another server: finish it before clients write here";
            return health.warnings.push(text.into());
        }
    };
    let (list, lack) = match import.is_loaded() {
        true => (&mut health.warnings, "the source's later writes"),
        false => (&mut health.problems, "some of the source's keys"),
    };
    list.push(format!(
        "an import {stopped}, and the chain lacks {lack}: run it again, or keep the data as it is \
         with `chainring import --abandon`"
    ));
}

/// Without an agreed time, a lease lasts unless it was given up, which sets its end to 0.
fn phase(import: &ImportState, now: Option<i64>) -> Phase {
    import.phase(now.unwrap_or(1))
}
