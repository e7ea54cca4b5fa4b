//! Detection of steps that change nothing, without executing them.
//!
//! Delivered messages stay in the network, and a re-armed timer fires again. So in most states an
//! actor can repeat a message: a head answers a request again, or a gateway retries. Such a step is
//! a self-loop and is discarded (see [`reduce`](super::reduce), section "Idle steps"), but
//! executing it costs as much as any other step.
//!
//! A state is *settled* if [`Checked::tidy`] on all actors leaves it unchanged. *Eager sending* has
//! then put every message that an actor can repeat in flight, or dropped it as useless. A step that
//! [only sends](Checked::only_sends) is therefore a self-loop. Whether a state is settled is
//! computed once for all its steps.
//!
//! In an unsettled state every step is executed. After a crash, for example, an actor may have to
//! repeat a message that the crashed actor has forgotten; it does so in the next step that involves
//! it.

use super::checked::{Action, ActionIn, Checked, Reception, Step};
use super::run::Spare;
use super::state::{CheckedState, Internable};
use super::step::Touched;
use super::step_log::is_logging;
use crate::history::Recorder;
use chainring_model::prune::Prune;
use stateright::actor::{ActorModelAction, Envelope, Id};

impl<A, H> Checked<A, H>
where
    A: Prune + Internable,
    H: Recorder<A::Msg>,
{
    /// Returns whether an action is known to be a self-loop. `false` means unknown.
    pub(super) fn is_idle(
        &self,
        last: &CheckedState<A, H>,
        action: &ActionIn<A>,
        spare: &mut Spare<CheckedState<A, H>>,
    ) -> bool {
        let (system, Action::Step(action)) = (&last.system, action) else { return false };
        if is_logging() {
            return false; // a step must be executed to be logged
        }
        let only_sends = |id: Id, step: &Step<A>| {
            self.sends_eagerly()
                && system.disks.have_all_of(id)
                && self.only_sends(system, id, step)
        };
        let mut is_known = || {
            let seen = self.witness.and_then(|seen| seen(system, Some(action), system));
            seen.is_none() && self.is_settled(last, spare)
        };
        match action {
            ActorModelAction::Deliver { src, dst, msg } => {
                let envelope = Envelope { src: *src, dst: *dst, msg: *msg };
                let begins = || self.record(&system.history, &envelope, true).is_some();
                let Reception { stays, step, .. } = *self.recall(system, &envelope);
                step.is_none_or(|step| stays && only_sends(*dst, step) && !begins() && is_known())
            }
            ActorModelAction::Timeout(id, timer) => {
                let step = self.expire(system, *id, timer);
                step.is_none_or(|step| step.sets(timer) && only_sends(*id, step) && is_known())
            }
            ActorModelAction::Drop(_)
            | ActorModelAction::Crash(_)
            | ActorModelAction::Recover(_)
            | ActorModelAction::SelectRandom { .. } => false,
        }
    }

    /// Returns whether [`Checked::tidy`] would leave a state unchanged. Always `false` while an
    /// actor is down, since other actors may then resend messages that the crashed actor has
    /// forgotten.
    fn is_settled(
        &self,
        state: &CheckedState<A, H>,
        spare: &mut Spare<CheckedState<A, H>>,
    ) -> bool {
        let is_represented = || {
            let representative = self.representative.as_ref();
            representative.is_some_and(|it| (it.order)(&state.system).is_some())
        };
        *state.is_settled.get_or_init(|| {
            !state.system.crashed.contains(&true) && !is_represented() && {
                let mut next = spare.copy(state);
                self.tidy(&mut next, Touched(u64::MAX));
                let is_settled = *next == *state;
                spare.keep(next);
                is_settled
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::graph::Graph;
    use crate::checker::step_log::with_log;
    use crate::models::{self, Question};
    use stateright::Model;

    /// Executes each step predicted to be a self-loop, checks the prediction, and counts these
    /// steps.
    struct Take;

    impl Question for Take {
        type Answer = usize;

        fn ask<A, H>(
            self,
            model: impl Fn() -> Checked<A, H>,
            _: impl Fn(&Checked<A, H>, &CheckedState<A, H>) -> bool,
        ) -> usize
        where
            A: Prune + Internable + Send + Sync,
            H: Recorder<A::Msg> + Send + Sync + 'static,
        {
            let (model, mut idle) = (model(), 0);
            for state in Graph::of(&model).states() {
                let mut actions = Vec::new();
                model.actions(state, &mut actions);
                let is_idle = |action: &_| model.is_idle(state, action, &mut Spare::default());
                for action in actions.into_iter().filter(is_idle) {
                    let (next, _) = with_log::<A, _>(|| model.next_state(state, action.clone()));
                    assert!(next.is_none(), "{action:?} leads from {state:?} to {next:?}");
                    idle += 1;
                }
            }
            idle
        }
    }

    #[test]
    #[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
    fn steps_that_are_not_taken_would_change_nothing() {
        let models = [
            "chain-one",
            "chain-crash-head",
            "chain-lanes-views",
            "chain-lease-tail",
            "sync-lost",
            "members-crash",
            "disks-two",
            "ring-once",
            "ring-crash-gateway",
            "ring-move-spans-write",
        ];
        let idle = models.map(|name| models::find(name).expect("a model").ask(None, Take));
        assert!(idle.iter().sum::<usize>() > 1000, "{idle:?}");
    }
}
