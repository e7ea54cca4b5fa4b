//! Decides when a large command has the memory to run.
//!
//! A command asks once, for all that it may use, and commands are admitted in that order. So none
//! waits while it holds a share, and none starves. A command that needs more than the capacity, for
//! a value that is stored already, runs alone.

/// The commands that hold a share of memory or wait for one.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct Admission {
    capacity: usize,
    /// In order of arrival. The admitted commands are a prefix.
    commands: Vec<Command>,
    executed: u64,
}

#[derive(Clone, Debug, Eq, Hash, PartialEq)]
struct Command {
    id: u64,
    share: usize,
    is_executing: bool,
}

impl Admission {
    /// Creates an empty queue for this many bytes.
    pub fn new(capacity: usize) -> Self {
        Admission { capacity, commands: Vec::new(), executed: 0 }
    }

    /// Queues a command that may use `share` bytes.
    pub fn ask(&mut self, id: u64, share: usize) {
        self.commands.push(Command { id, share, is_executing: false });
    }

    /// Lists the commands that have their share. Each keeps it until it [leaves](Self::leave).
    pub fn admitted(&self) -> impl Iterator<Item = u64> {
        self.commands.iter().scan(self.capacity, |free, command| {
            *free = free.checked_sub(command.share.min(self.capacity))?;
            Some(command.id)
        })
    }

    /// Notes that an admitted command executes, which ends in a bounded time.
    pub fn execute(&mut self, id: u64) {
        if let Some(command) = self.commands.iter_mut().find(|it| it.id == id) {
            command.is_executing = true;
        }
    }

    /// Removes a command that has ended or given up.
    pub fn leave(&mut self, id: u64) {
        if let Some(place) = self.commands.iter().position(|it| it.id == id) {
            self.executed += u64::from(self.commands.remove(place).is_executing);
        }
    }

    /// Counts the commands that were executed and have left.
    pub fn executed(&self) -> u64 {
        self.executed
    }

    /// Returns whether nothing has been executing since [`executed`](Self::executed) gave this
    /// count. Only then may a waiting command miss its deadline.
    pub fn is_stuck_since(&self, executed: u64) -> bool {
        self.executed == executed && !self.commands.iter().any(|it| it.is_executing)
    }
}

/// Returns the memory by which a command is limited. No member may refuse a logged entry, so the
/// entry has to fit the smallest.
pub fn smallest<T: Ord>(own: T, announced: impl IntoIterator<Item = T>) -> T {
    announced.into_iter().fold(own, T::min)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_admitted_in_order_and_an_oversized_one_alone() {
        let mut queue = Admission::new(4);
        (0..).zip([1, 3, 1, 9, 1]).for_each(|(id, share)| queue.ask(id, share));
        for (left, admitted) in [(7, &[0, 1][..]), (1, &[0, 2]), (0, &[2]), (2, &[3]), (3, &[4])] {
            queue.leave(left);
            assert_eq!(Vec::from_iter(queue.admitted()), admitted);
        }
    }

    #[test]
    fn only_execution_is_progress() {
        let mut queue = Admission::new(4);
        (0..4).for_each(|id| queue.ask(id, 1));
        queue.leave(3);
        for (before, id) in [(0, 1), (1, 2)] {
            assert!(queue.is_stuck_since(before));
            queue.execute(id);
            assert!(!queue.is_stuck_since(before));
            queue.leave(id);
            assert!(!queue.is_stuck_since(before));
            assert_eq!(queue.executed(), before + 1);
        }
    }

    #[test]
    fn the_smallest_memory_may_be_the_own() {
        assert_eq!([smallest(2, [4, 3]), smallest(5, [3, 4])], [2, 3]);
    }
}
