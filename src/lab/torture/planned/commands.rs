//! Runs operators' commands, and does what the manual asks before and after each.

use super::faults;
use super::files;
use super::hosts::{Host, PATIENCE, control};
use super::plan::{self, Interruption, named_host};
use super::record::{Command, Judge, Span, Target};
use super::site::{Site, TICK};
use super::writers;
use crate::cli::common::file::{self, CLUSTER_FILE};
use crate::lab::torture::workloads::session::Session;
use chainring::config::NodeConfig;
use std::fs::{self, File};
use std::os::unix::process::ExitStatusExt;
use std::process::{self, Child, ExitStatus};
use std::thread;
use std::time::Duration;

/// The backup of a plan that starts with a restore.
pub const SAVED: &str = "/dev/shm/main/saved";

/// Waits until a new cluster is healthy. Then it lets clients in, or leaves a backup and no keys.
pub fn prepare(site: &Site<'_>, session: Session<'_>) -> Result<(), String> {
    let program = site.with(site.plan.hosts[0], |it| it.program.clone());
    Host::MAIN.run(&program, &["status", "--wait", "healthy", "--timeout", "30"])?;
    // The nodes first have to raise their feature level.
    thread::sleep(Duration::from_secs(2));
    if site.plan.restores {
        let back_up = || Host::MAIN.run(&program, &["backup", SAVED]).map(drop);
        return writers::fill_and_flush(site, session, back_up);
    }
    site.record().opened = Some(site.now());
    Ok(())
}

/// Runs a command without an interruption.
pub fn run(site: &Site<'_>, host: Host, line: &str) -> Result<Option<Command>, String> {
    let words = line.split(' ').map(String::from).collect();
    operate(site, &plan::Command { host, words, interruption: None })
}

/// Runs a command, unless it makes no sense now.
pub fn operate(site: &Site<'_>, planned: &plan::Command) -> Result<Option<Command>, String> {
    let host = planned.host;
    let fill_in = |word: &String| match named_host(word) {
        Some(host) => site.with(host.ok()?, |it| Some(it.node.as_ref()?.id.to_string())),
        None => Some(word.clone()),
    };
    let skip = |why: &str| {
        site.note(&format!("skipped, since {why}: {host}$ {}", planned.words.join(" ")));
        Ok(None)
    };
    let Some(words) = planned.words.iter().map(fill_in).collect() else {
        return skip("a host has had no node");
    };
    let span = Span::since(site.now());
    let mut command = Command { host, words, span, code: None, output: String::new(), added: None };
    let is_recovery = command.is("recover") || command.words.contains(&"--accept-loss".into());
    let is_in_doubt = |it: &Target| matches!(it, Target::Links(..) | Target::Host(_));
    if is_recovery
        && site.record().faults.iter().any(|it| !it.span.has_ended() && is_in_doubt(&it.target))
    {
        return skip("a node that seems lost may be running");
    }
    if command.is("recover") && without_majority(site).iter().any(|it| !has_copy(site, *it)) {
        return skip("no running node has the keys, so the members must not be given up");
    }
    if site.with(host, |it| it.power_cuts > 0) {
        return skip("its host has no power");
    }
    let may_lose = may_lose_writes(site, &command);
    let before = command.is("backup").then(|| site.ledger.entries());
    if !site.ledger.forgive_if(may_lose, || execute(site, &mut command, planned.interruption))? {
        return skip("its host has no power");
    }
    if let Some(before) = before.filter(|_| command.code == Some(0)) {
        writers::check_backup(site, &command, &before);
    }
    Ok(Some(command))
}

/// Returns whether the manual lets a command lose writes now, and prepares for that.
fn may_lose_writes(site: &Site<'_>, command: &Command) -> bool {
    if command.is("recover") {
        return abandon_lost_nodes(site);
    }
    let running = site.running().len();
    let record = site.record();
    let has_faults = record.faults.iter().any(|it| !it.span.has_ended());
    let may_lack_replicas = record.is_ring && (has_faults || running < record.listed().count());
    command.is("force-remove") && (may_lack_replicas || command.after("--from").is_some())
}

/// Lists the chains in which a node runs, but no majority of the coordinators.
pub fn without_majority(site: &Site<'_>) -> Vec<u32> {
    let running = site.running();
    let record = site.record();
    let nodes = Vec::from_iter(record.listed().filter(|(_, node)| running.contains(&node.host)));
    let lacks_majority = |chain: &u32| {
        let seated = record.view(*chain).map_or(&[][..], |view| &view.coordinators);
        let up = nodes.iter().filter(|(id, _)| seated.contains(id)).count();
        nodes.iter().any(|(_, node)| node.chain == *chain) && 2 * up <= seated.len()
    };
    record.views.keys().copied().filter(lacks_majority).collect()
}

/// Returns whether too few members of some chain run. A move waits for such a chain.
fn has_stalled_chain(site: &Site<'_>) -> bool {
    let running = site.running();
    let record = site.record();
    let runs = |id: &&u32| record.nodes.get(id).is_some_and(|node| running.contains(&node.host));
    let mut views = record.listed().filter_map(|(_, node)| record.view(node.chain));
    views.any(|view| view.members.iter().filter(runs).count() < view.needed)
}

/// Returns whether a node runs that has been a member of a chain, and so has had all its data. A
/// learner has begun to overwrite that, and a ring's node drops its keys when it leaves.
fn has_copy(site: &Site<'_>, chain: u32) -> bool {
    let running = site.running();
    let record = site.record();
    let count = if record.is_ring { 1 } else { usize::MAX };
    let views = || record.views.get(&chain).into_iter().flatten().rev().take(count);
    let was_member = |id: &u32| {
        let mut recent = views().take_while(|(_, view)| view.learner != Some(*id));
        recent.any(|(_, view)| view.members.contains(id) && !view.joining.contains(id))
    };
    record.listed().any(|(id, node)| running.contains(&node.host) && was_member(&id))
}

/// Makes sure that the nodes which a recovery gives up stay off. Returns whether there are any.
fn abandon_lost_nodes(site: &Site<'_>) -> bool {
    let chains = without_majority(site);
    let running = site.running();
    let lost = Vec::from_iter(site.record().listed().map(|(_, node)| (node.chain, node.host)));
    for (_, host) in lost.iter().filter(|(of, host)| chains.contains(of) && !running.contains(host))
    {
        site.note(&format!("the node on {host} is given up"));
        // It never starts again, so it does not matter whether its disk lets its files be deleted.
        _ = faults::erase(site, *host);
    }
    !chains.is_empty()
}

/// Runs a command's process, and records it. Returns `false` if the power failed before its start.
fn execute(
    site: &Site<'_>,
    command: &mut Command,
    interruption: Option<Interruption>,
) -> Result<bool, String> {
    let host = command.host;
    let log = Host::MAIN.path(format!("command-{:.6}", site.now().as_secs_f64()));
    let failed = |why| format!("cannot run `{}`: {why}", command.words.join(" "));
    let output = File::create_new(&log).map_err(failed)?;
    let errors = output.try_clone().map_err(failed)?;
    let mut process = process::Command::new(site.with(host, |it| it.program.clone()));
    let path = host.path(CLUSTER_FILE);
    let old_file = command.is("chains add").then(|| fs::read_to_string(&path).ok()).flatten();
    let mut child = match host.spawn(process.args(&command.words).stdout(output).stderr(errors)) {
        Err(_) if site.with(host, |it| it.power_cuts > 0) => return Ok(false),
        spawned => spawned?,
    };
    site.note(&command.to_string());
    let index = {
        let commands = &mut site.record().commands;
        commands.push(command.clone());
        commands.len() - 1
    };
    let status = wait(site, &mut child, interruption)?;
    command.span.ended = site.now();
    command.code = status.and_then(|it| it.code());
    command.output = fs::read_to_string(&log).unwrap_or_default();
    let last = command.output.lines().last().unwrap_or("");
    let end = command.code.map_or("killed".to_string(), |code| format!("exit {code}"));
    site.note(&format!("{command}: {end}: {last:.200}"));
    let is_move = command.is("chains move") || command.is("chains remove");
    let finding = match status {
        Some(it) if it.code() == Some(64) => return Err(command.output.trim().into()),
        None if is_move && has_stalled_chain(site) => None,
        None => Some(format!("a command does not end: {command}")),
        Some(it) if matches!(it.code(), Some(0 | 1)) || it.signal() == Some(9) => None,
        Some(it) if command.is("status") && matches!(it.code(), Some(2 | 3)) => None,
        Some(it) => Some(format!("a command ends with {it}: {command}: {last}")),
    };
    site.record().check(Judge::Commands, finding);
    match old_file.filter(|_| follows_removed_chain(site, command)) {
        Some(old) => {
            site.note(&format!("the file on {host} is restored, as the command advises"));
            if let Err(why) = files::write(host, CLUSTER_FILE, &old) {
                site.note(&format!("that has failed: {why}"));
            }
        }
        None => follow_up(site, command),
    }
    site.record().commands[index] = command.clone();
    Ok(true)
}

/// Returns whether a `chains add` warns that an earlier chain may have been removed, and one in its
/// file was.
fn follows_removed_chain(site: &Site<'_>, command: &Command) -> bool {
    let Ok(cluster) = file::load(&command.host.path(CLUSTER_FILE)) else { return false };
    let record = site.record();
    let is_gone = |chain| {
        let mut nodes = cluster.nodes_of(chain).map(|node| record.nodes.get(&node.id));
        nodes.all(|node| node.is_some_and(|it| it.listed.has_ended()))
    };
    command.output.contains("the nodes refuse this file") && cluster.chains().any(is_gone)
}

/// Interrupts a process as planned, and waits for it. Returns `None` if it had to be given up.
fn wait(
    site: &Site<'_>,
    child: &mut Child,
    interruption: Option<Interruption>,
) -> Result<Option<ExitStatus>, String> {
    let wait_until = |child: &mut Child, deadline: Duration| loop {
        match child.try_wait().map_err(|why| why.to_string()) {
            Ok(None) if site.now() < deadline => site.sleep_until(deadline.min(site.now() + TICK)),
            ended => return ended,
        }
    };
    match interruption {
        Some(Interruption::Kill { after }) if wait_until(child, site.now() + after)?.is_none() => {
            _ = child.kill();
        }
        Some(Interruption::Pause { after, lasts })
            if wait_until(child, site.now() + after)?.is_none() =>
        {
            control(&format!("pause {}", child.id()))?;
            thread::sleep(lasts);
            control(&format!("resume {}", child.id()))?;
        }
        _ => {}
    }
    let status = wait_until(child, site.now() + PATIENCE)?;
    _ = child.kill().and_then(|()| child.wait());
    Ok(status)
}

/// Starts the nodes that a command has added, and notes those that it has removed.
fn follow_up(site: &Site<'_>, command: &mut Command) {
    let is_done = command.code == Some(0);
    // An earlier release refuses to repeat `chains add`, so the operator looks at the file.
    if command.is("chains add") || is_done && (command.is("join") || command.is("replace")) {
        command.added = install_added(site, command.host, command.is("chains add"));
    }
    if !is_done {
        return;
    }
    let removed_chain = command.number_after("remove").filter(|_| command.is("chains"));
    let is_removed = |id: u32, chain: u32| {
        [command.number_after("forget"), command.number_after("replace")].contains(&Some(id))
            || removed_chain == Some(chain)
    };
    let listed = Vec::from_iter(site.record().listed().map(|(id, node)| (id, node.chain)));
    listed
        .iter()
        .filter(|(id, chain)| is_removed(*id, *chain))
        .for_each(|it| site.note_removal(it.0));
    if command.is("restore") {
        site.record().opened.get_or_insert(site.now());
    }
}

/// Installs the new nodes in a host's file: its own, or those of a new chain. Returns the last.
pub fn install_added(site: &Site<'_>, from: Host, is_chain: bool) -> Option<u32> {
    let cluster = file::load(&from.path(CLUSTER_FILE)).ok()?;
    let mut added = None;
    for node in &cluster.nodes {
        let is_here = Host::with_address(node.udp) == Some(from);
        let is_meant = match is_chain {
            // A host that has its own node of a new chain in its file is being installed already.
            true => !node.joins && node.chain > site.first_chains && !is_here,
            false => is_here,
        };
        if is_meant && is_new(site, node) {
            match site.install(node, from) {
                Ok(()) => added = Some(node.id),
                Err(why) => {
                    site.note(&format!("node {} is not installed: {}", node.id, why.trim()))
                }
            }
        }
    }
    added
}

/// Returns whether a node has never been installed, and its host has had no later one. An old file
/// may still list the nodes of a chain that was removed before they started.
fn is_new(site: &Site<'_>, node: &NodeConfig) -> bool {
    let host = Host::with_address(node.udp);
    let record = site.record();
    let mut later = record.nodes.range(node.id..);
    !later.any(|(id, other)| *id == node.id || Some(other.host) == host)
}
