//! The movers' requests, and how a chain takes their steps.

use super::clients::is_for_each_chain;
use super::{Message, Mover, World};
use crate::checker::intern::Interned;
use crate::components::moves::chain::{Chain, Fault, Run, is_refused, report};
use crate::components::moves::setup::{OUTRUN, Rule, Setup};
use chainring_commands::internal::next_mover_step;
use chainring_commands::move_state::Status;
use chainring_commands::move_state::step::{Report, Step};
use chainring_commands::mover::{Request, first_step};

impl World {
    pub(super) fn ask_others(&mut self, at: usize, do_answer: bool) {
        let Mover::Asks(own) = self.movers[at] else { return };
        let plan = own.ownership.plan().cloned().map(Interned::new);
        let waits = |request| Mover::Waits(Message::new(request, 0), plan);
        self.movers[at] = self.first_step(own, do_answer).map_or(Mover::Idle, waits);
    }

    /// Returns what a mover begins with, by its own chain's earlier or present status.
    pub(super) fn first_step(
        &self,
        own: Interned<Status>,
        do_others_answer: bool,
    ) -> Option<Request> {
        let status = |it: &Chain| do_others_answer.then(|| Status::clone(&it.status));
        let mut all = Vec::from_iter(self.chains.iter().map(status));
        all[own.ownership.chain as usize] = Some(Status::clone(&own));
        first_step(&own, &all)
    }

    pub(super) fn run_mover(&mut self, setup: &Setup, at: usize, run: Option<Run>) -> Option<()> {
        let Mover::Waits(sent, plan) = self.movers[at] else { return None };
        let report = self.deliver(setup, run, sent)?;
        let spec = self.spec.as_ref().filter(|_| report.page.is_some());
        let through = spec.map_or(0, |spec| spec.end(sent.chain as u32));
        let is_outrun = self.limits(setup) == OUTRUN;
        let next = next_mover_step(plan.as_deref(), Step::clone(&sent.step), report, is_outrun);
        let waits = |request| Mover::Waits(Message::new(request, through), plan);
        self.movers[at] = next.map_or(Mover::Idle, waits);
        Some(())
    }

    /// Has a chain take a step, in one entry with a client's run if there is one.
    pub(super) fn deliver(
        &mut self,
        setup: &Setup,
        run: Option<Run>,
        message: Message,
    ) -> Option<Report> {
        let Message { chain: at, step, through } = message;
        let before = self.chains[at];
        let mut conditions = self.conditions(setup, at);
        let step = break_step(setup.lacks, step, &before, &mut conditions.fault);
        let (to_run, to_step) = self.chains[at].run_after(run, Run::Step(step), conditions);
        if let Some(run) = run {
            (!is_refused(&to_run) && !is_for_each_chain(run)).then_some(())?;
            self.note_split(setup, &before, run);
            self.compare(setup, at, run, to_run);
        }
        let after = &self.chains[at];
        self.spec.iter_mut().for_each(|spec| spec.take(&before, &step, through, after));
        Some(report(&to_step))
    }
}

/// Returns the step that a mutant's chain takes, and sets its fault.
fn break_step(
    lacks: Option<Rule>,
    step: Interned<Step>,
    chain: &Chain,
    fault: &mut Fault,
) -> Interned<Step> {
    match (lacks, &*step) {
        (Some(Rule::AppliesInOrder), Step::Apply(page)) => {
            let mut page = page.clone();
            page.from = chain.status.progress.position.clone();
            if page.to.note < page.from.note {
                page.to = page.from.clone();
            }
            return Interned::new(Step::Apply(page));
        }
        (Some(Rule::Erases), Step::Erase) => fault.keeps_keys = true,
        (Some(Rule::KeepsTime), Step::Apply(_)) => fault.lost = b"t",
        _ => {}
    }
    step
}
