//! Keeps a connection's commands in order while keys move between chains.
//!
//! A connection puts each command into the [`Queue`] of a chain, by its own copy of the node's map
//! of the keys. A chain that has another map answers *moved*, and executes nothing more of that
//! run. The connection then sends nothing until all its runs have returned, takes the node's newest
//! map, and queues its commands again. The specification is `proofs/spec/src/routes.rs`.

use super::queue::{Command, Queue};
use crate::rule::{Keeps, Rule, Rules};

/// The map `M` by which a connection's commands are queued.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct Routing<M> {
    map: M,
    is_refused: bool,
    rules: Rules,
}

impl<M> Routing<M> {
    /// Starts with the node's map.
    pub fn new(map: M, rules: Rules) -> Self {
        Routing { map, is_refused: false, rules }
    }

    /// Returns the map for new commands, and for the header of each run.
    pub fn map(&self) -> &M {
        &self.map
    }

    /// Takes a newer map, unless commands are unanswered: a later command on the same key would go
    /// to another queue, and could overtake them.
    pub fn on_newer_map(&mut self, map: M, has_commands: bool) {
        if !has_commands || !self.rules.keeps(Rule::MapStays) {
            self.map = map;
        }
    }

    /// Records that a chain has answered *moved*. That command stays in its queue.
    pub fn on_moved(&mut self) {
        self.is_refused = true;
    }

    /// Returns whether runs may be sent. Otherwise the connection has to [`switch`](Self::switch).
    pub fn may_send(&self) -> bool {
        !self.is_refused
    }

    /// Takes the node's newest map, and empties the queues. Returns their commands by `place`, for
    /// the caller to queue by that map. Returns `None` while one is in flight or parked.
    pub fn switch<T: Command>(
        &mut self,
        newest: M,
        queues: &mut [Queue<T>],
        place: impl Fn(&T) -> u64,
    ) -> Option<Vec<T>> {
        if !queues.iter().all(Queue::is_at_rest) && self.rules.keeps(Rule::SwitchWaits) {
            return None;
        }
        (self.map, self.is_refused) = (newest, false);
        let unsent = |queue: &mut Queue<T>| queue.withdraw(0..queue.commands().len());
        let mut commands = Vec::from_iter(queues.iter_mut().flat_map(unsent));
        commands.sort_by_key(place);
        Some(commands)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_connection_switches_when_its_runs_have_returned() {
        let mut routing = Routing::new(0, Rules::default());
        let mut queues = ["bd", "ac"].map(|commands| {
            let mut queue = Queue::new(Rules::default());
            commands.chars().for_each(|command| queue.push(command));
            queue
        });
        queues[1].on_sent(queues[1].next_run(|_| true).unwrap());
        routing.on_newer_map(1, true);
        assert!(routing.may_send());
        routing.on_moved();
        assert_eq!(routing.switch(1, &mut queues, |it| u64::from(*it)), None);
        assert_eq!((*routing.map(), routing.may_send()), (0, false));
        queues[1].on_returned();
        let commands = routing.switch(1, &mut queues, |it| u64::from(*it));
        assert_eq!(commands, Some("abcd".chars().collect()));
        assert_eq!((*routing.map(), routing.may_send()), (1, true));
        routing.on_newer_map(2, false);
        assert_eq!(*routing.map(), 2);
    }
}
