//! What clients and sweeps do to a chain, and the comparison with the plain store.

use super::{Watch, World};
use crate::components::moves::chain::{Answered, Chain, Conditions, Run, is_refused};
use crate::components::moves::setup::{KEY, Rule, Setup};
use chainring_commands::move_state::Role;

impl World {
    pub(super) fn send(&mut self, setup: &Setup, at: usize, run: Run) -> Option<()> {
        let chains =
            if is_for_each_chain(run) { self.map().active().to_vec() } else { vec![at as u32] };
        (chains[0] as usize == at).then_some(())?;
        let mut answers = None;
        for at in chains.into_iter().map(|chain| chain as usize) {
            let before = self.chains[at];
            let conditions = self.conditions_of_clients(setup, at);
            answers = Some(self.chains[at].run(run, conditions)).filter(|it| !is_refused(it));
            if answers.is_none() {
                // Before the first seal, chain 0 has all keys and must refuse nothing.
                self.has_wrong_answer = at == 0 && self.known_map.number == 0;
                return self.has_wrong_answer.then_some(());
            }
            self.spec.iter_mut().for_each(|spec| spec.write(&before, &self.chains[at]));
            self.note_split(setup, &before, run);
        }
        self.compare(setup, at, run, answers?);
        Some(())
    }

    pub(super) fn note_split(&mut self, setup: &Setup, chain: &Chain, run: Run) {
        let is_source = matches!(chain.status.ownership.role, Role::Sending(_));
        self.has_split |= is_source && self.case(setup).splitting.contains(&run);
    }

    /// Gives the plain store a run that a chain has executed, and compares their answers.
    pub(super) fn compare(&mut self, setup: &Setup, at: usize, run: Run, answers: Answered) {
        let conditions = self.conditions_of_plain(setup, at);
        self.has_wrong_answer |= self.plain.run(run, conditions) != answers;
        self.sends += 1;
    }

    pub(super) fn sweep(&mut self, setup: &Setup, at: usize) {
        let before = self.chains[at];
        let mut conditions = self.conditions(setup, at);
        if setup.lacks == Some(Rule::NotesSweeps) {
            conditions.fault.lost = b"MN";
        }
        self.chains[at].run(Run::Sweep, conditions);
        self.spec.iter_mut().for_each(|spec| spec.sweep(&before, &self.chains[at]));
    }

    pub(super) fn watch(&mut self, setup: &Setup) -> Option<()> {
        let at = self.map().place(0, KEY.as_bytes()) as usize;
        let before = self.chains[at];
        let conditions = self.conditions(setup, at);
        let of_chain = self.chains[at].run(Run::Watch(KEY), conditions);
        (!is_refused(&of_chain)).then_some(())?;
        let of_plain = self.plain.run(Run::Watch(KEY), Conditions { map: 0, ..conditions });
        self.watch = Some(Watch { of_chain, of_plain });
        self.spec.iter_mut().for_each(|spec| spec.watch(&before, &self.chains[at]));
        Some(())
    }
}

/// Says whether a node sends a run to each chain that may have keys.
pub(super) fn is_for_each_chain(run: Run) -> bool {
    match run {
        Run::Commands(text) => text.starts_with("FUNCTION"),
        run => matches!(run, Run::Flush | Run::Notifications(_)),
    }
}
