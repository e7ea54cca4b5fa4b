//! Checks `decide`, and the axioms about views, where a coordinator first proposes a view.
//!
//! Only that coordinator has the tail's `Ready`. A later proposer may adopt the view, and the guard
//! of `decide` stays true until then, because a sent message stays sent.

use super::REBOOTSTRAP;
use super::numbering::Numbering;
use crate::refinement::{Steps, Verdict};
use chainring_model::chain::{Message, Report, View};
use chainring_model::coordinator::{self, CoordinatorState};
use chainring_spec::chain::Transfer;

/// The views and reports in a coordinator's state and in some messages.
pub(super) struct Known<'a> {
    decided: &'a View,
    views: Vec<&'a View>,
    reports: Vec<&'a Report>,
}

impl<'a> Known<'a> {
    pub fn of<S>(
        state: &'a CoordinatorState<View, Report, S>,
        messages: impl IntoIterator<Item = &'a Message>,
    ) -> Self {
        let (decided, reports) = (&state.decided, state.reports.values().collect());
        let mut known = Known { decided, views: vec![decided], reports };
        known.views.extend(state.accepted.as_ref().map(|(_, view)| view));
        if let Some(proposal) = &state.proposal {
            known.views.extend(proposal.view.as_ref());
            known.views.extend(proposal.promises.values().flatten().map(|(_, view)| view));
        }
        messages.into_iter().for_each(|msg| known.add(msg));
        known
    }

    fn add(&mut self, msg: &'a Message) {
        use coordinator::Msg::{Accept, Install, Prepare, Promise, Report};
        match msg {
            Message::Views(Install(install)) => self.views.push(&install.view),
            Message::Views(Prepare(prepare)) => self.views.push(&prepare.decided),
            Message::Views(Promise(it)) => {
                self.views.extend(it.accepted.as_ref().map(|(_, it)| it))
            }
            Message::Views(Accept(accept)) => self.views.push(&accept.view),
            Message::Views(Report(report)) => self.reports.push(report),
            _ => {}
        }
    }
}

/// Checks the views that a coordinator has or sends after a call, and neither had nor received.
pub(super) fn check(before: &Known<'_>, after: &Known<'_>, steps: &mut Steps) -> Verdict {
    let mut ready = after.reports.iter().filter(|it| matches!(it, Report::Ready { .. }));
    steps.need("only a tail reports `Ready`", ready.all(|it| before.reports.contains(it)))?;
    let mut proposed: Vec<_> = after.views.iter().filter(|it| !before.views.contains(it)).collect();
    proposed.dedup();
    proposed.into_iter().try_for_each(|view| check_proposal(before, view, steps))
}

fn check_proposal(known: &Known<'_>, new: &View, steps: &mut Steps) -> Verdict {
    let old = known.decided;
    let is_asked = known.reports.contains(&&Report::BeginAnew { epoch: old.epoch });
    if is_asked && new.is_begun_anew() && new.chain != old.chain {
        return steps.exempt(&REBOOTSTRAP);
    }
    let (numbering, mut state) = Numbering::new([old, new], [None; 2], Vec::new(), steps)?;
    state.newest = numbering.epochs.of(&old.epoch);
    for report in &known.reports {
        if let Report::Ready { since } = report
            && let Some(transfer) = numbering.transfers.find::<Transfer>(since)
        {
            state.ready[transfer] = true;
        }
    }
    steps.take("decide", state.decide(numbering.epochs.of(&new.epoch)))?;
    steps.need("the axiom `views`", state.views())?;
    steps.need("the axiom `transfers`", state.transfers())
}
