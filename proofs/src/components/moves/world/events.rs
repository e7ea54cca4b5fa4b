//! An operator's commands, and the other events that happen once in a run.

use super::{Copied, Message, Mover, World};
use crate::checker::intern::Interned;
use crate::components::moves::chain::Run;
use crate::components::moves::setup::{Event, Rule, Setup};
use chainring_commands::move_state::step::Step;
use chainring_commands::move_state::{Outcome, Plan, Role, Status};
use chainring_commands::mover::Wish;

impl World {
    /// Returns the order of the next move to the chain at this distance, if the chains allow it.
    pub(super) fn order(&self, setup: &Setup, distance: u32) -> Option<Message> {
        let first = &self.chains[0].status;
        let it = self.case(setup).moves.get(first.orders.last as usize)?;
        let source = first.ownership.map.place(it.db.unwrap_or(0), it.prefix.as_bytes());
        let target = (source + distance) % setup.chains as u32;
        let wish = Wish { keys: it.keys(), source, target, mode: it.mode, watch_ms: it.watch_ms };
        let all = Vec::from_iter(self.chains.iter().map(|it| Status::clone(&it.status)));
        Some(Message::new((0, wish.order(&all).ok()?), 0))
    }

    pub(super) fn happen(&mut self, setup: &Setup, event: Event) -> Option<()> {
        let status = self.chains[0].status;
        let plan = status.orders.open.as_ref();
        match event {
            Event::Cancel => {
                let Plan { source, after, .. } = plan?;
                let step = match self.chains[*source as usize].status.ownership.role {
                    Role::Sealed(..) if setup.lacks == Some(Rule::SealIsFinal) => {
                        Step::Reclaim(after.number)
                    }
                    _ => Step::Cancel(after.number, Outcome::Cancelled),
                };
                self.deliver(setup, None, Message::new((*source, step), 0))?;
            }
            // With only one tick, a source that began later would watch its commands for ever.
            Event::Tick if self.case(setup).moves[0].watch_ms > 0 => _ = status.ownership.plan()?,
            // A step stores the source's time, which the plain store would not learn.
            Event::Tick => (self.case(setup).skew == 0).then_some(())?,
            Event::Fill | Event::Replace => {}
            Event::Watch => self.watch(setup)?,
            Event::Import(at) => {
                // A chain imports by a key that it owns.
                let begin = ["IMPORT BEGIN stays '' 1 SHARED", "IMPORT BEGIN i '' 1 SHARED"];
                let begin = Run::Commands(begin[at]);
                let conditions = self.conditions(setup, at);
                self.chains[at].run(begin, conditions);
                self.chains[at].status.is_importing.then_some(())?;
            }
            Event::Close => {
                let last = setup.chains as u32 - 1;
                self.deliver(setup, None, Message::new((last, Step::Close), 0))?;
            }
            Event::Copy(at) => {
                // A chain 0 that has lost the order would need the operator to repeat it.
                plan.filter(|_| !self.has_recovered && self.copied.is_none())?;
                self.copied = Some(Copied { chain: self.chains[at], plain: self.plain });
            }
        }
        Some(())
    }

    /// Takes a chain back to its copy, as a forced recovery does. A chain that owns the keys loses
    /// its later writes, so the plain store loses them too. After a seal, only runs without writes
    /// have a recovery, and a target has none once the source may have erased the keys.
    pub(super) fn recover(&mut self, setup: &Setup) -> Option<()> {
        let Copied { chain, plain } = self.copied.take()?;
        let at = chain.status.ownership.chain as usize;
        let newest = if at == 0 { self.map() } else { &self.chains[at].status.ownership.map };
        self.has_undone_seal = newest.number > 0;
        let has_copy = at == 0
            || matches!(self.chains[0].status.ownership.role, Role::Sealed(..))
                && self.movers[0] == Mover::Idle;
        (!self.has_undone_seal || self.case(setup).sends == 0 && has_copy).then_some(())?;
        self.chains[at] = chain;
        self.movers[at] = Mover::Idle;
        self.has_recovered = true;
        if at == 0 {
            self.plain = plain;
            self.known_map = Interned::new(self.map().clone());
        }
        Some(())
    }
}
