//! `torture --plan`: runs a text file of timed faults and operators' commands on simulated hosts,
//! then repairs the cluster as the manual says, and judges the run. `sim/plans.md` describes it.

mod commands;
mod faults;
mod files;
mod functions;
mod hosts;
mod judges;
mod ledger;
mod loads;
mod monitor;
mod plain;
mod plan;
mod record;
mod repair;
mod site;
mod writers;

use super::Run;
use super::clients::Clients;
use super::verdict::Verdict;
use super::workloads::session::{Session, Shared};
use crate::cli::common::claims::{Claims, Evidence};
use chainring::config::Protocol;
use hosts::Host;
use plan::{Action, Plan, Step};
use record::{Judge, Span};
use site::{Programs, Site};
use std::path::Path;
use std::process::ExitCode;
use std::sync::atomic::Ordering::Relaxed;
use std::thread::{self, Scope};
use std::time::Duration;

/// How many findings of a judge are printed.
const SHOWN: usize = 3;

/// Runs a plan, and judges it.
pub fn run(
    file: &Path,
    seed: u64,
    program: Option<&Path>,
    earlier: Option<&Path>,
) -> Result<ExitCode, String> {
    let text = chainring::files::read_text(file);
    let text = text.map_err(|why| format!("cannot read {}: {why}", file.display()))?;
    let plan = Plan::parse(&text).map_err(|why| format!("{}, {why}", file.display()))?;
    let site = Site::deploy(&plan, Programs::find(&plan, program, earlier)?, seed)?;
    let shared = clients_of(&site);
    let done = thread::scope(|scope| {
        let _ending = Ending(&site, &shared);
        scope.spawn(|| site.supervise());
        perform(file, &site, &shared, scope)
    });
    site.shut_down().iter().for_each(|warning| say!("warning: {warning}"));
    judge_replies(&site, shared.complaints());
    judges::judge(&mut site.record());
    let code = conclude(&site, done.is_ok());
    done.map(|()| code)
}

/// Ends all threads of a run when it is dropped, also by a panic.
struct Ending<'a>(&'a Site<'a>, &'a Shared);

impl Drop for Ending<'_> {
    fn drop(&mut self) {
        self.0.is_over.store(true, Relaxed);
        self.1.stop.store(true, Relaxed);
    }
}

/// Returns what the clients of a run share.
fn clients_of(site: &Site<'_>) -> Shared {
    let mut shared = Shared::new(site.seed, site.start, site.doors.clone(), None);
    shared.chains = site.first_chains;
    shared.pace = site.plan.pace;
    shared
}

/// Runs the steps of the plan in `file` beside the clients, and then the repair.
fn perform<'scope>(
    file: &Path,
    site: &'scope Site<'_>,
    shared: &'scope Shared,
    scope: &'scope Scope<'scope, '_>,
) -> Result<(), String> {
    commands::prepare(site, Session::new(shared, 0))?;
    for host in Host::all() {
        scope.spawn(move || monitor::watch(site, host));
    }
    scope.spawn(|| monitor::ask_for_health(site));
    let clients = scope.spawn(|| run_clients(site, shared));
    let began = site.now();
    let end = began + site.plan.length();
    let steps = site.plan.steps.iter();
    let steps = Vec::from_iter(steps.map(|it| scope.spawn(move || take(site, it, began, end))));
    for step in steps {
        let done = step.join().map_err(|_| "a step has panicked")?;
        done.map_err(|why| format!("{}, {why}", file.display()))?;
    }
    site.sleep_until(end);
    site.record().plan_ended = Some(site.now());
    repair::repair(site)?;
    shared.stop.store(true, Relaxed);
    clients.join().map_err(|_| "a client has panicked")??;
    let last = clients_of(site);
    writers::check_all(site, Session::new(&last, 0));
    judge_replies(site, last.complaints());
    Ok(())
}

/// Takes one step of a plan that runs from `began` to `end`.
fn take(site: &Site<'_>, step: &Step, began: Duration, end: Duration) -> Result<(), String> {
    site.sleep_until(began + step.at);
    let done = match &step.action {
        Action::Fault(fault, lasts) => faults::inject(site, fault, &step.text, *lasts, end),
        Action::Maintenance(task) => faults::perform(site, task, &step.text),
        Action::Command(command) => commands::operate(site, command).map(drop),
        Action::Expect(expectation, lasts) => {
            let span = Span { began: began + step.at, ended: began + step.at + *lasts };
            site.record().expectations.push((expectation.clone(), span));
            Ok(())
        }
    };
    done.map_err(|why| format!("line {}: {why}", step.line))
}

/// Runs all clients, from when they are let in until they are stopped.
fn run_clients(site: &Site<'_>, shared: &Shared) -> Result<(), String> {
    let plan = site.plan;
    while site.record().opened.is_none() && !shared.stop.load(Relaxed) {
        thread::sleep(Duration::from_millis(10));
    }
    let clients = Clients::start(&plan.workloads, plan.clients, clients_of(site))?;
    thread::scope(|scope| {
        for number in 0..writers::CLIENTS {
            scope.spawn(move || writers::run(site, Session::new(shared, 100 + number), number));
        }
        if plan.protocol == Protocol::Chain {
            scope.spawn(|| plain::run(site, Session::new(shared, 200)));
        }
        if let Some(values) = plan.values {
            for client in 0..values.clients {
                let session = Session::new(shared, 400 + client as u64);
                scope.spawn(move || loads::replace_values(site, session, values, client));
            }
        }
        for host in plan.hosts.iter().filter(|_| plan.has_hot_key) {
            scope.spawn(|| loads::write_hot_key(site, *host));
        }
        if plan.loads_functions {
            scope.spawn(|| functions::run(site, [300, 301].map(|it| Session::new(shared, it))));
        }
    });
    judge_workloads(site, clients);
    Ok(())
}

/// Fails the run for each reply that a client could not understand.
fn judge_replies(site: &Site<'_>, complaints: Vec<String>) {
    for complaint in complaints {
        site.fail(Judge::Clients, format!("a reply is invalid: {complaint}"));
    }
}

/// Judges the workloads of an ordinary torture, which know of no write that may be lost.
fn judge_workloads(site: &Site<'_>, clients: Clients) {
    let (seen, histories, complaints) = clients.stop();
    judge_replies(site, complaints);
    if site.ledger.has_forgiven() || site.plan.workloads.is_empty() {
        let mut record = site.record();
        if record.has_valid_reply {
            record.check(Judge::Clients, None);
        }
        return;
    }
    let run = Run {
        workloads: site.plan.workloads.clone(),
        seen,
        histories,
        acts: Vec::new(),
        views: Vec::new(),
        healed: Ok(Duration::ZERO),
        replayed: None,
        complaints: Vec::new(),
        is_traced: false,
        exits: 1,
    };
    let verdict = Verdict::of(&run, None);
    if verdict.is_right() {
        site.pass(Judge::Clients);
    } else if verdict.claims.with(Evidence::Failed).is_empty() {
        say!("{verdict}");
    } else {
        site.fail(
            Judge::Clients,
            format!("a workload has a violation: {verdict}").replace('\n', "; "),
        );
    }
}

/// Prints what each judge has found.
fn conclude(site: &Site<'_>, is_complete: bool) -> ExitCode {
    let may_have_lost_writes = site.ledger.has_forgiven();
    let record = site.record();
    // The judge `plain` stops when writes may have been lost, which can be before clients start.
    let has_run = record.checks.contains_key(&Judge::Plain) || !may_have_lost_writes;
    let is_chain = site.plan.protocol == Protocol::Chain;
    let applies = |judge: &Judge| *judge != Judge::Plain || is_chain && has_run;
    let judges = Vec::from_iter(Judge::ALL.into_iter().filter(applies));
    let mut claims = Claims::declare(&judges);
    for judge in judges {
        let findings = Vec::from_iter(record.findings.iter().filter(|(of, _)| *of == judge));
        findings.iter().take(SHOWN).for_each(|(_, text)| say!("FAILED {judge}: {text}"));
        let checks = record.checks.get(&judge).copied().unwrap_or(0);
        claims.record(&judge.to_string(), Evidence::of(checks, !findings.is_empty()));
    }
    if claims.hold() && is_complete {
        let counts = record.checks.iter().map(|(judge, count)| format!("{judge} {count}"));
        say!("RIGHT; the checks of each judge: {}", Vec::from_iter(counts).join(", "));
    }
    claims.exit_code(1)
}
