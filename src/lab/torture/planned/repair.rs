//! What follows a plan: an operator mends the cluster as the manual says, and then all hosts lose
//! their power.

use super::commands::{self, SAVED, install_added, without_majority};
use super::faults;
use super::files;
use super::hosts::{Host, control};
use super::judges::{self, CALM, STEADY};
use super::monitor::{self, LOOK};
use super::plan::{self, Action, Maintenance};
use super::record::{Command, Judge, Node, Record, Span};
use super::site::Site;
use crate::cli::common::pages;
use std::collections::{BTreeMap, BTreeSet};
use std::thread;
use std::time::Duration;

/// How long the cluster may take to become healthy, and the pause between two attempts.
const HEAL: Duration = Duration::from_secs(40);
const AGAIN: Duration = Duration::from_secs(1);

/// How long an operator waits for a restarted node to serve.
const RESTART: Duration = Duration::from_secs(5);

/// How long a restore without a fence tries at least to delete its own keys.
const LEASE: Duration = Duration::from_secs(19);

/// The number of replicas of a ring's keys.
const REPLICAS: usize = 3;

/// The commands that the manual says to run again if they are interrupted.
const REPEATED: [&str; 10] = [
    "join",
    "leave",
    "coordinators",
    "replace",
    "forget",
    "recover",
    "chains add",
    "chains move",
    "chains remove",
    "move",
];

/// Repairs the cluster, and checks that it settles and survives a power cut.
pub fn repair(site: &Site<'_>) -> Result<(), String> {
    site.note("the plan is over");
    // Nodes that the plan has kept down need a moment to start.
    thread::sleep(AGAIN);
    finish_commands(site)?;
    let last_change = site.record().changes().last().copied().unwrap_or_default();
    site.sleep_until(last_change + CALM + LOOK);
    restart_where_needed(site)?;
    if !heal(site, Judge::Settles, "after the plan")? {
        return Ok(());
    }
    let now = site.now();
    site.record().earlier_release.iter_mut().for_each(|span| span.ended = now);
    check_agreement(site);
    site.note("all hosts lose their power");
    let hosts = site.running();
    let cut = |host: Host| faults::cut_power(site, host, "some", || thread::sleep(LOOK));
    thread::scope(|scope| {
        let cuts = Vec::from_iter(hosts.iter().map(|host| scope.spawn(|| cut(*host))));
        cuts.into_iter().try_for_each(|it| it.join().map_err(|_| "a power cut has panicked")?)
    })?;
    thread::sleep(LOOK);
    let has_healed = heal(site, Judge::Durable, "after a power cut of all hosts")?;
    if has_healed {
        thread::sleep(2 * LOOK);
        check_last_move(site);
        ask_in_calm(site);
    }
    site.record().has_healed = has_healed;
    Ok(())
}

/// Repeats the commands that were interrupted, and the restore that clients wait for.
fn finish_commands(site: &Site<'_>) -> Result<(), String> {
    let all = site.record().commands.clone();
    for (index, command) in all.iter().enumerate() {
        let Command { host, words, code, .. } = command;
        let is_repeated = |it: &Command| it.words == *words && it.code == Some(0);
        // A disk's fault can interrupt a command too.
        let is_interrupted = code.is_none()
            || *code == Some(1) && site.with(*host, |it| it.had_disk_fault)
            || command.output.contains("it may still take effect");
        let is_left = is_interrupted && !all[index + 1..].iter().any(is_repeated);
        if is_left && REPEATED.iter().any(|name| command.is(name)) {
            commands::run(site, *host, &from_running_node(site, command))?;
        } else if command.is("chains add") {
            install_added(site, *host, true);
        }
    }
    if site.record().opened.is_none() {
        heal(site, Judge::Settles, "before the restore")?;
        let host = site.running().last().copied().unwrap_or(Host::MAIN);
        let last = commands::run(site, host, &format!("restore {SAVED} --into cluster.toml"))?;
        // A restore can be killed when it has written everything, or try in vain to clean up. Then
        // all keys must be there.
        let may_be_whole = |it: &Command| {
            let is_fenced = !it.output.contains("the nodes cannot shut it out");
            let patience = if is_fenced { pages::PATIENCE } else { LEASE };
            let took_long = it.span.ended - it.span.began >= patience;
            it.code.is_none() || took_long && it.output.contains("all keys are written")
        };
        let may_have_ended = all.iter().any(|it| it.is("restore") && may_be_whole(it));
        if may_have_ended && last.is_some_and(|it| it.output.contains("the cluster has keys")) {
            site.record().opened = Some(site.now());
        }
    }
    if site.record().opened.is_none() {
        site.fail(Judge::Commands, "an interrupted restore cannot be finished".into());
    }
    Ok(())
}

/// Restarts a chain from a node with older data, or from the one that the command advises.
fn rebootstrap(site: &Site<'_>, host: Host, node: u32) -> Result<(), String> {
    let run = |node| {
        commands::run(site, host, &format!("force-remove --from {node} --accept-loss --yes"))
    };
    let advice =
        |output: &str| output.split_once(" has newer data")?.0.rsplit(' ').next()?.parse().ok();
    match run(node)?.and_then(|done| advice(&done.output)) {
        Some(newer) => run(newer).map(drop),
        None => Ok(()),
    }
}

/// Returns a command's line. If it would fetch the cluster file from a node that is down, it names
/// another.
fn from_running_node(site: &Site<'_>, command: &Command) -> String {
    let line = command.words.join(" ");
    let running = Vec::from_iter(site.running().iter().map(|it| format!("{}:7000", it.ip())));
    match command.after("--from").zip(running.last()) {
        Some((from, other)) if !running.iter().any(|it| it == from) => {
            line.replace(&format!("--from {from}"), &format!("--from {other}"))
        }
        _ => line,
    }
}

/// Restarts the nodes one at a time, if an upgrade or an edit calls for that.
fn restart_where_needed(site: &Site<'_>) -> Result<(), String> {
    let is_edit = |it: &plan::Step| {
        matches!(
            it.action,
            Action::Maintenance(Maintenance::Edit(..) | Maintenance::CopyFile { .. })
        )
    };
    if !site.plan.is_earlier && !site.plan.steps.iter().any(is_edit) {
        return Ok(());
    }
    for host in site.running() {
        restart(site, host)?;
    }
    for host in Host::all() {
        site.with(host, |it| it.program = site.programs.current.clone());
    }
    Ok(())
}

/// Restarts a node with the current program, and gives it time to serve again.
fn restart(site: &Site<'_>, host: Host) -> Result<(), String> {
    site.note(&format!("the node on {host} is restarted"));
    faults::upgrade(site, host)?;
    let since = Span::since(site.now());
    let id = site.with(host, |it| it.node.as_ref().map_or(0, |node| node.id));
    while site.now() < since.began + RESTART && !site.record().has_served(id, since) {
        thread::sleep(LOOK);
    }
    Ok(())
}

/// Replaces the lost nodes, and waits for `HEALTHY`. Returns whether that came.
fn heal(site: &Site<'_>, judge: Judge, when: &str) -> Result<bool, String> {
    let deadline = site.now() + HEAL;
    loop {
        let refusal = replace_lost_nodes(site)?;
        let host = site.running().last().copied().unwrap_or(Host::MAIN);
        let Err(status) = monitor::status(site, host) else {
            site.pass(judge);
            return Ok(true);
        };
        if site.now() >= deadline {
            say!("{status}");
            let verdict = status.lines().next().unwrap_or_default();
            let finding = match refusal {
                Some(refusal) => format!("a lost node cannot be replaced {when}: {refusal}"),
                None => format!("the cluster is not healthy {when}: {verdict}"),
            };
            site.fail(judge, finding);
            return Ok(false);
        }
        refill_ring(site, host)?;
        let advised = status.split_once("add one with `join").and_then(|it| it.1.split_once('`'));
        if let Some((options, _)) = advised {
            join(site, host, options)?;
        }
        if status.contains("coordinators --count N") {
            fill_vacancies(site, host)?;
        }
        if status.contains("may have moved to chain") {
            give_up_removed_chain(site, host)?;
        }
        if status.contains("synchronize the machines' clocks") {
            site.note("the clocks are synchronized");
            Host::all().try_for_each(|host| control(&format!("clock-offset {host} +0s")))?;
        }
        resolve_number(site, &status)?;
        thread::sleep(if refusal.is_some() { 3 * AGAIN } else { AGAIN });
    }
}

/// Follows `docs/operating/recovery.md` for each node that is gone. Returns a refusal.
fn replace_lost_nodes(site: &Site<'_>) -> Result<Option<String>, String> {
    let running = site.running();
    let listed = Vec::from_iter(site.record().listed().map(|(id, it)| (id, it.host, it.chain)));
    let mut refusal = None;
    for &(id, host, chain) in listed.iter().filter(|it| site.with(it.1, |it| it.is_gone)) {
        let is_survivor = |it: &&(u32, Host, u32)| it.2 == chain && running.contains(&it.1);
        let survivors = Vec::from_iter(listed.iter().filter(is_survivor));
        let Some(&&(survivor, from, _)) = survivors.last() else { continue };
        if without_majority(site).contains(&chain) {
            commands::run(site, from, "recover --yes")?;
        }
        let (is_ring, view) = {
            let record = site.record();
            (record.is_ring, record.view(chain).cloned().unwrap_or_default())
        };
        let members = survivors.iter().filter(|it| view.members.contains(&it.0)).count();
        if members == 0 && !is_ring {
            for member in view.members.iter().skip(1) {
                commands::run(site, from, &format!("force-remove {member} --yes"))?;
            }
            rebootstrap(site, from, survivor)?;
        } else if members < view.needed && is_ring {
            commands::run(site, from, "force-remove --all --yes")?;
        }
        let line = format!("replace {id} --from {}:7000 --udp {}:7000", from.ip(), host.ip());
        let Some(done) = commands::run(site, host, &line)? else { continue };
        if done.output.contains("was removed already") {
            site.note_removal(id);
        } else if done.code != Some(0) {
            if done.output.contains("set min-copies") {
                files::edit(host, &plan::setting("min-copies", &view.needed.to_string())?)?;
            }
            refusal = done.output.lines().last().map(String::from);
        }
    }
    Ok(refusal)
}

/// Adds a node to a ring that has been left with fewer than a key has replicas.
fn refill_ring(site: &Site<'_>, from: Host) -> Result<(), String> {
    let is_short = site.record().listed().count() < site.plan.hosts.len().min(REPLICAS);
    if is_short && site.record().is_ring { join(site, from, "") } else { Ok(()) }
}

/// Adds a node on a host that has had none, if there is such a host.
fn join(site: &Site<'_>, from: Host, options: &str) -> Result<(), String> {
    let Some(host) = Host::all().find(|host| site.with(*host, |it| it.node.is_none())) else {
        return Ok(());
    };
    let mut line = format!("join --from {}:7000 --udp {}:7000{options}", from.ip(), host.ip());
    if site.plan.arguments.iter().any(|it| it == "--zone") {
        line += " --zone spare";
    }
    commands::run(site, host, &line).map(drop)
}

/// Follows the manual where a recovered chain waits for one whose removal it has missed. Only the
/// last chain can be removed, so later ones go first.
fn give_up_removed_chain(site: &Site<'_>, host: Host) -> Result<(), String> {
    let newest = site.record().nodes.values().map(|node| node.chain).max().unwrap_or(1);
    let is_removed = |chain: &u32| site.record().listed().all(|(_, node)| node.chain != *chain);
    let Some(removed) = (1..=newest).find(is_removed) else { return Ok(()) };
    commands::run(site, host, "recover --accept-loss --yes")?;
    for chain in (removed..=newest).rev() {
        commands::run(site, host, &format!("chains remove {chain}"))?;
    }
    Ok(())
}

/// Follows the warning that two nodes have one number, if only one of them runs.
fn resolve_number(site: &Site<'_>, status: &str) -> Result<(), String> {
    let running = site.running();
    let is_named = |host: &&Host| status.contains(&format!("a peer the one at {}:", host.ip()));
    let [&kept] = Vec::from_iter(running.iter().filter(is_named))[..] else { return Ok(()) };
    for &host in running.iter().filter(|host| **host != kept) {
        let copy = Maintenance::CopyFile { from: kept, to: host };
        faults::perform(site, &copy, &format!("copy-file {kept} {host}"))?;
        restart(site, host)?;
    }
    Ok(())
}

/// Chooses new coordinators where the node of one was forgotten, as `status` advises.
fn fill_vacancies(site: &Site<'_>, host: Host) -> Result<(), String> {
    let listed = BTreeMap::from_iter(site.record().listed().map(|(id, it)| (id, it.chain)));
    for chain in BTreeSet::from_iter(listed.values()) {
        let view = site.record().view(*chain).cloned().unwrap_or_default();
        let is_forgotten = |id: &u32| !listed.contains_key(id);
        // A member that has just been replaced first has to make room for its successor.
        if view.coordinators.iter().any(is_forgotten) && !view.members.iter().any(is_forgotten) {
            let count = if view.members.len() < 3 { 1 } else { 3 };
            let mut line = format!("coordinators --count {count} --timeout 10");
            if !site.record().is_ring {
                line += &format!(" --chain {chain}");
            }
            commands::run(site, host, &line)?;
        }
    }
    Ok(())
}

/// Checks that the members of a healthy cluster know its newest views, and the same chains. A view
/// that follows `HEALTHY` does not count, since the monitor asks the nodes at different times.
fn check_agreement(site: &Site<'_>) {
    let now = Span { began: site.now(), ended: site.now() };
    thread::sleep(4 * LOOK);
    let mut record = site.record();
    let chains = count_chains(&record);
    let differs = |(id, node): (u32, &Node)| {
        record.view(node.chain).filter(|it| it.members.contains(&id))?;
        if node.chain as usize > chains {
            return None;
        }
        let Some(report) = record.reports.get(&id) else {
            return Some(format!("a member has never reported: node {id}"));
        };
        if report.chains != chains {
            return Some(format!(
                "a node knows other chains: node {id} has {} of {chains}",
                report.chains
            ));
        }
        let own = report.view.epoch;
        let newest = record.views_during(node.chain, now)?.pop()?.epoch;
        (own < newest).then(|| format!("a node has an old view: node {id} has {own}, not {newest}"))
    };
    let finding = record.listed().find_map(differs);
    record.check(Judge::Settles, finding);
}

/// Returns the number of chains. A removal goes on after its command has failed, so the members of
/// chain 1 say whether it has ended.
fn count_chains(record: &Record) -> usize {
    let listed = BTreeSet::from_iter(record.listed().map(|(_, node)| node.chain)).len();
    let mut taken = record.commands.iter().filter(|it| !record.is_refused(it));
    let last = taken.rfind(|it| it.is("chains add") || it.is("chains remove"));
    let may_go_on = last.is_some_and(|it| it.is("chains remove") && it.code != Some(0));
    let has_fewer = |id| record.reports.get(id).is_some_and(|it| it.chains + 1 == listed);
    let has_ended = record.view(1).is_some_and(|view| view.members.iter().all(has_fewer));
    listed - usize::from(may_go_on && has_ended)
}

/// Runs `status` in a calm time, unless the run has had a verdict that can be judged.
fn ask_in_calm(site: &Site<'_>) {
    if !judges::has_steady_verdict(&site.record(), site.now()) {
        thread::sleep(STEADY);
        _ = monitor::status(site, site.running().last().copied().unwrap_or(Host::MAIN));
        thread::sleep(STEADY + LOOK);
    }
}

/// Checks where the keys of the last `chains move` are, unless they may have moved again.
fn check_last_move(site: &Site<'_>) {
    let all = site.record().commands.clone();
    let all = Vec::from_iter(all.iter().filter(|it| it.is("chains")));
    let Some((last, earlier)) = all.split_last() else { return };
    let (Some(to), Some(prefix)) = (last.after("--to"), last.after("--prefix")) else { return };
    let is_alone = earlier.iter().all(|it| it.span.ended < last.span.began);
    let is_partial =
        last.words.iter().any(|it| ["--slots", "--db", "--check"].contains(&it.as_str()));
    if last.code != Some(0) || !is_alone || is_partial || site.ledger.has_forgiven() {
        return;
    }
    let host = site.running().last().copied().unwrap_or(Host::MAIN);
    let said = host.run(&site.programs.current, &["chains", "--key", prefix]);
    let said = said.unwrap_or_else(|why| why);
    let finding = format!("keys have not moved: after {last}, `chains --key` says {}", said.trim());
    site.record()
        .check(Judge::Commands, (!said.starts_with(&format!("chain {to},"))).then_some(finding));
}
