//! The queue of one connection's commands for one chain, or for one key of a ring.
//!
//! The commands at the front of the queue are sent together as a *run*, and the next run waits for
//! the answers. So the commands take effect in the order sent. The answers may cover only a prefix
//! of the run: the other commands were not executed, and stay queued. Reads at the front go to a
//! replica as a run of their own. From the first write on, a run goes through the log.
//!
//! A blocking command that finds no element is *parked*, and tried again when it is woken. A pop
//! that goes through the log may take an element at any later time, and only its reply contains
//! that element. So its run is *persistent*: it has no deadline, and the pop cannot be cancelled.

use super::resend::Failure;
use crate::chain::Reads;
use crate::rule::{Keeps, Rule, Rules};
use std::collections::VecDeque;
use std::ops::Range;

/// The properties of a command that determine how the queue sends it.
pub trait Command {
    /// Returns which replicas may answer the command, or `None` if it must go through the log.
    fn reads(&self) -> Option<Reads>;
    /// Returns whether the command may modify data.
    fn writes(&self) -> bool;
    /// Returns whether the command blocks until it can pop an element, like `BLPOP`.
    fn is_blocking_pop(&self) -> bool;
}

/// A group of commands from the front of a queue that are sent together as one request.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub struct Run {
    /// The number of commands.
    pub count: usize,
    /// Which replicas may answer the commands, or `None` if the commands go through the log.
    pub reads: Option<Reads>,
    /// Whether the request is retried under the same operation id until its outcome is known.
    pub is_persistent: bool,
}

/// The kind of a replica's answer to one command. After any kind but `Reply`, the remaining
/// commands of the same request are not executed.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub enum Answer {
    /// The command was executed.
    Reply,
    /// The command was sent as a read, but has to write.
    NeedsWrite,
    /// The blocking command found no element and must wait.
    Blocked,
    /// The command exceeded a size limit and changed nothing.
    TooLarge,
}

/// The commands that have no reply yet, in the order sent.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct Queue<T> {
    commands: VecDeque<T>,
    /// The number of commands, at the front of the queue, that are in flight.
    in_flight: usize,
    /// Whether the most recently sent commands go through the log.
    is_logged: bool,
    first: Tries,
    rules: Rules,
}

/// The results of earlier attempts to execute the command at the front of the queue.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
struct Tries {
    /// Whether the next attempt must go through the log.
    needs_write: bool,
    /// Whether any attempt has blocked because no element was available.
    has_blocked: bool,
    is_parked: bool,
}

impl<T: Command> Queue<T> {
    /// Creates an empty queue.
    pub fn new(rules: Rules) -> Self {
        let (commands, first) = Default::default();
        Queue { commands, in_flight: 0, is_logged: true, first, rules }
    }

    /// Returns the commands, oldest first.
    pub fn commands(&self) -> &VecDeque<T> {
        &self.commands
    }

    /// Returns the first command, so that its arguments can be changed before it is retried.
    pub fn first_mut(&mut self) -> Option<&mut T> {
        self.commands.front_mut()
    }

    /// Returns whether read commands that bypass the log are in flight.
    pub fn is_reading(&self) -> bool {
        self.in_flight > 0 && !self.is_logged
    }

    /// Returns whether no command is in flight or parked.
    pub fn is_at_rest(&self) -> bool {
        self.in_flight == 0 && !self.first.is_parked
    }

    /// Appends a command.
    pub fn push(&mut self, command: T) {
        self.commands.push_back(command);
    }

    /// Returns the group of commands that can be sent now, if any. The group ends before the first
    /// command for which `fits` returns `false`.
    pub fn next_run<'a>(&'a self, mut fits: impl FnMut(&'a T) -> bool) -> Option<Run> {
        if self.first.is_parked || self.in_flight > 0 && self.rules.keeps(Rule::OneRunInFlight) {
            return None;
        }
        let first = self.commands.front().filter(|first| fits(first))?;
        let reads = first.reads().filter(|_| !self.first.needs_write);
        if reads.is_none() && first.is_blocking_pop() && self.rules.keeps(Rule::PopPersists) {
            return Some(Run { count: 1, reads, is_persistent: true });
        }
        let joins = |next: &T| match reads {
            Some(_) => next.reads() == reads || !self.rules.keeps(Rule::OnePolicy),
            None => !next.is_blocking_pop() || !self.rules.keeps(Rule::PopGoesAlone),
        };
        let others = self.commands.iter().skip(1).take_while(|next| joins(next) && fits(next));
        Some(Run { count: 1 + others.count(), reads, is_persistent: false })
    }

    /// Records that the result of [`next_run`](Self::next_run) is in flight.
    pub fn on_sent(&mut self, run: Run) {
        (self.in_flight, self.is_logged) = (run.count, run.reads.is_none());
    }

    /// Marks the in-flight request as finished, and returns its number of commands. The caller then
    /// passes any answers to `on_answer`.
    pub fn on_returned(&mut self) -> usize {
        std::mem::take(&mut self.in_flight)
    }

    /// Handles the answer to the first command. Dequeues and returns the command, unless it must be
    /// retried.
    pub fn on_answer(&mut self, answer: Answer) -> Option<T> {
        let is_read = self.commands.front()?.reads().is_some() && !self.first.needs_write;
        match answer {
            Answer::NeedsWrite => {
                self.first.needs_write = true;
                if !self.rules.keeps(Rule::RetryStaysFirst) {
                    self.commands.rotate_left(1);
                }
            }
            Answer::Blocked => {
                self.first = Tries { needs_write: false, has_blocked: true, is_parked: true };
            }
            // Retry the read outside the log, where its reply need not fit in a log entry.
            Answer::TooLarge if self.is_logged && is_read => {}
            Answer::Reply | Answer::TooLarge => return self.pop(),
        }
        None
    }

    /// Handles the failure of the in-flight request. Returns the failed commands, each with the
    /// error to report to the client.
    pub fn on_failure(&mut self, failure: Failure) -> Vec<(T, Failure)> {
        let (sent, reports) = (self.on_returned(), self.rules.keeps(Rule::UnknownReported));
        let count = if failure == Failure::TooLarge { 1 } else { sent };
        let report = |command: T| {
            let is_harmless = failure == Failure::Unknown && !(command.writes() && reports);
            (command, if is_harmless { Failure::Unavailable } else { failure })
        };
        std::iter::from_fn(|| self.pop()).take(count).map(report).collect()
    }

    /// Puts the parts of a split command at the front of the queue, after
    /// [`on_answer`](Self::on_answer) has returned the command as too large.
    pub fn push_parts(&mut self, parts: Vec<T>) {
        let count = parts.len();
        self.commands.extend(parts);
        if self.rules.keeps(Rule::PartsStayFirst) {
            self.commands.rotate_right(count);
        }
    }

    /// Removes and returns those commands in `range` that are not in flight.
    pub fn withdraw(&mut self, range: Range<usize>) -> Vec<T> {
        let unsent = range.start.max(self.in_flight)..range.end.max(self.in_flight);
        if unsent.contains(&0) {
            self.first = Tries::default();
        }
        self.commands.drain(unsent).collect()
    }

    /// Lets a blocked command retry. With `skips_read`, the retry goes straight through the log,
    /// which saves a read when an element is likely to be available.
    pub fn wake(&mut self, skips_read: bool) {
        if self.first.is_parked {
            (self.first.is_parked, self.first.needs_write) = (false, skips_read);
        }
    }

    /// Removes and returns the first command if it has blocked, and has no attempt in flight.
    pub fn cancel(&mut self) -> Option<T> {
        let is_idle = self.in_flight == 0 || !self.rules.keeps(Rule::CancelWaits);
        if self.first.has_blocked && is_idle { self.pop() } else { None }
    }

    fn pop(&mut self) -> Option<T> {
        self.first = Tries::default();
        self.commands.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `r` reads, `t` reads at the tail, `p` is a blocking pop, and any other letter writes.
    impl Command for char {
        fn reads(&self) -> Option<Reads> {
            match self {
                'r' | 'p' => Some(Reads::Any),
                't' => Some(Reads::Tail),
                _ => None,
            }
        }

        fn writes(&self) -> bool {
            !matches!(self, 'r' | 't')
        }

        fn is_blocking_pop(&self) -> bool {
            *self == 'p'
        }
    }

    const POP: Option<Run> = Some(Run { count: 1, reads: None, is_persistent: true });

    fn read(count: usize) -> Option<Run> {
        Some(Run { count, reads: Some(Reads::Any), is_persistent: false })
    }

    fn logged(count: usize) -> Option<Run> {
        Some(Run { count, reads: None, is_persistent: false })
    }

    fn queue(commands: &str) -> Queue<char> {
        let mut queue = Queue::new(Rules::default());
        commands.chars().for_each(|command| queue.push(command));
        queue
    }

    /// Sends the next group of commands, treating the command `x` as too large to fit.
    fn send(queue: &mut Queue<char>) -> Option<Run> {
        queue.next_run(|command| *command != 'x').inspect(|run| queue.on_sent(*run))
    }

    fn answer(queue: &mut Queue<char>, answer: Answer) -> Option<char> {
        queue.on_returned();
        queue.on_answer(answer)
    }

    #[test]
    fn one_run_is_in_flight_and_has_the_commands_that_can_share_a_route() {
        for (commands, run) in [
            ("", None),
            ("xw", None),
            ("p", read(1)),
            ("rrpw", read(3)),
            ("rtr", read(1)),
            ("wrtwp", logged(4)),
            ("wwxw", logged(2)),
        ] {
            let mut queue = queue(commands);
            assert_eq!([send(&mut queue), send(&mut queue)], [run, None], "{commands}");
            assert_eq!(queue.is_reading(), run.is_some_and(|run| run.reads.is_some()));
            assert_eq!(queue.on_returned(), run.map_or(0, |run| run.count));
            assert!(!queue.is_reading());
            assert_eq!(send(&mut queue), run, "unanswered commands go again");
        }
    }

    #[test]
    fn a_read_changes_its_route_and_keeps_its_position() {
        let queue = &mut queue("wrrv");
        send(queue);
        assert_eq!(answer(queue, Answer::Reply), Some('w'));
        assert_eq!((queue.on_answer(Answer::TooLarge), send(queue)), (None, read(2)));
        assert_eq!((answer(queue, Answer::NeedsWrite), send(queue)), (None, logged(3)));
        assert_eq!((answer(queue, Answer::TooLarge), send(queue)), (Some('r'), read(1)));
        assert_eq!(answer(queue, Answer::TooLarge), Some('r'));
        queue.push_parts(vec!['a', 'b']);
        assert_eq!(queue.commands(), &['a', 'b', 'v']);
        assert_eq!((send(queue), answer(queue, Answer::TooLarge)), (logged(3), Some('a')));
        assert_eq!(queue.first_mut(), Some(&mut 'b'));
    }

    #[test]
    fn a_failure_ends_the_commands_of_its_run_and_only_writes_are_unknown() {
        use Failure::{TooLarge, Unavailable, Unknown};
        for (failure, failed) in [
            (Unknown, &[('w', Unknown), ('r', Unavailable)][..]),
            (Unavailable, &[('w', Unavailable), ('r', Unavailable)]),
            (TooLarge, &[('w', TooLarge)]),
        ] {
            let queue = &mut queue("wrp");
            send(queue);
            assert_eq!(queue.on_failure(failure), failed);
            assert_eq!(send(queue), read(3 - failed.len()));
        }
        let queue = &mut queue("r");
        send(queue);
        assert_eq!(queue.on_failure(TooLarge), [('r', TooLarge)]);
    }

    #[test]
    fn only_unsent_commands_are_withdrawn() {
        let queue = &mut queue("rabr");
        send(queue);
        assert_eq!([queue.withdraw(0..0), queue.withdraw(0..2)], [vec![], vec!['a']]);
        answer(queue, Answer::NeedsWrite);
        assert_eq!((queue.withdraw(1..2), send(queue)), (vec!['b'], logged(2)));
        queue.on_returned();
        assert_eq!((queue.withdraw(0..1), send(queue)), (vec!['r'], read(1)));
    }

    #[test]
    fn a_pop_is_cancelled_only_between_its_tries() {
        let queue = &mut queue("pw");
        queue.wake(true);
        assert_eq!((queue.cancel(), send(queue)), (None, read(1)));
        assert_eq!((answer(queue, Answer::NeedsWrite), send(queue)), (None, POP));
        for (skips_read, run) in [(true, POP), (false, read(1))] {
            assert_eq!((answer(queue, Answer::Blocked), send(queue)), (None, None));
            assert_eq!((queue.clone().cancel(), queue.is_at_rest()), (Some('p'), false));
            queue.wake(skips_read);
            assert!(queue.is_at_rest());
            assert_eq!((send(queue), queue.cancel(), queue.is_at_rest()), (run, None, false));
        }
        answer(queue, Answer::NeedsWrite);
        assert_eq!([queue.cancel(), queue.cancel()], [Some('p'), None]);
    }
}
