//! What has to hold in each state of a model of moves.

use super::chain::{Answered, Run, has_error, is_refused};
use super::setup::{Event, KEY, SHORT_BACKLOG, Setup};
use super::world::{Action, Mover, World};
use crate::checker::intern::fingerprint;
use chainring_commands::move_state::{Mode, Outcome, Role, Status};
use chainring_commands::{Answer, Answers};
use std::collections::HashSet;

/// More steps than the movers of any model need to end a move.
const MOST_STEPS: usize = 400;

/// The reads of what each chain with keys has a copy of.
const SHARED_READS: [Run; 2] = [Run::Commands("FUNCTION DUMP"), Run::Notifications(None)];

impl World {
    /// Lists the chains that answer a run, each with its answers. A closed chain may be gone.
    fn answers(&self, setup: &Setup, run: Run) -> Vec<(usize, Answered)> {
        let open = (0..setup.chains).filter(|at| *self.role(*at) != Role::Closed);
        let ask = |at: usize| (at, self.chains[at].ask(run, self.conditions_of_clients(setup, at)));
        open.map(ask).filter(|(_, answers)| !is_refused(answers)).collect()
    }

    fn role(&self, at: usize) -> &Role {
        &self.chains[at].status.ownership.role
    }

    /// Counts the chains that answer each of the case's reads.
    pub fn owners(&self, setup: &Setup) -> impl Iterator<Item = usize> {
        self.case(setup).reads.iter().map(|read| self.answers(setup, Run::Commands(read)).len())
    }

    /// Says whether all commands so far, and all reads now, get the answers of the plain store.
    pub fn answers_like_plain(&self, setup: &Setup) -> bool {
        let is_plain = |run, (at, answers): (usize, Answered)| {
            answers == self.plain.ask(run, self.conditions_of_plain(setup, at))
        };
        let mut reads = self.case(setup).reads.iter().map(|read| Run::Commands(read));
        let has_copy = |at: usize| {
            self.chains[at].status.ownership.map.active().contains(&(at as u32))
                && !matches!(self.role(at), Role::Sealed(..))
        };
        !self.has_wrong_answer
            && reads.all(|run| self.answers(setup, run).into_iter().all(|it| is_plain(run, it)))
            && SHARED_READS.into_iter().all(|run| {
                self.answers(setup, run).into_iter().all(|it| !has_copy(it.0) || is_plain(run, it))
            })
    }

    /// Says whether a chain answers a read of [`KEY`] with an error exactly if the sender has its
    /// map, and that names another chain. Any other refusal has to make the sender try again.
    pub fn refuses_rightly(&self, setup: &Setup) -> bool {
        let owner = self.map().place(0, KEY.as_bytes()) as usize;
        self.chains.iter().enumerate().all(|(at, chain)| {
            let answers = chain.ask(Run::Commands("EXISTS k"), self.conditions(setup, at));
            let has_map = chain.status.ownership.map.number == self.map().number;
            has_error(&answers) == (has_map && at != owner)
        })
    }

    /// Says whether the chains' counts of keys and deadlines add up to those of the plain store.
    /// Counts include due keys, and so are compared only before any key is due.
    pub fn counts_like_plain(&self, setup: &Setup) -> bool {
        if self.happened.contains(&Event::Tick) || self.has_undone_seal {
            return true;
        }
        let adds_up = |run| {
            let active = self.map().active().iter().map(|at| *at as usize);
            let ask = |at: usize| self.chains[at].ask(run, self.conditions(setup, at));
            let answers = Vec::from_iter(active.map(ask));
            let plain = self.plain.ask(run, self.conditions_of_plain(setup, 0));
            let waits = |it: &Answered| Answers::new(it).any(|it| matches!(it, Answer::Moved(_)));
            answers.iter().any(waits) || sum_of_counts(&answers) == sum_of_counts(&[plain])
        };
        let reported: u64 = self.chains.iter().map(|it| it.status.keys).sum();
        // A sealed source does not know how many keys it has given up.
        let is_sealed = (0..setup.chains).any(|at| matches!(self.role(at), Role::Sealed(..)));
        [Run::Keyspace, Run::Commands("DBSIZE")].into_iter().all(adds_up)
            && (is_sealed || reported == self.plain.status.keys)
    }

    /// Returns the chains that would run the watching transaction.
    pub fn watchers(&self, setup: &Setup) -> impl Iterator<Item = usize> {
        let answers = self.watch.map(|watch| self.answers(setup, Run::Exec(KEY, watch.of_chain)));
        answers.into_iter().flatten().filter(|(_, answers)| has_run(answers)).map(|(at, _)| at)
    }

    /// Says whether the watching transaction can run only where it could in the plain store, and
    /// where the specification allows it.
    pub fn watch_sees_writes(&self, setup: &Setup) -> bool {
        let Some(watch) = self.watch else { return true };
        self.watchers(setup).all(|at| {
            let conditions = self.conditions_of_plain(setup, at);
            has_run(&self.plain.ask(Run::Exec(KEY, watch.of_plain), conditions))
                && self.spec.iter().all(|spec| spec.may_exec(at as u32))
        })
    }

    /// Says whether each source has ended or sealed its move as the run's events demand.
    pub fn has_reasons(&self, setup: &Setup) -> bool {
        let it = self.case(setup).moves[0];
        let has_happened = |event| self.happened.contains(&event);
        let has_watched = it.watch_ms == 0 || has_happened(Event::Tick);
        let may_move =
            has_watched && (it.mode == Mode::Force || it.mode == Mode::Move && !self.has_split);
        let has_reason = |Status { ownership, progress, .. }: &Status| match progress.outcome {
            None if matches!(ownership.role, Role::Sealed(..)) => may_move,
            None => progress.note_bytes <= self.limits(setup).backlog_bytes,
            Some(Outcome::Moved) => may_move,
            Some(Outcome::Checked) => {
                it.mode == Mode::Check && has_watched && (progress.splits > 0) == self.has_split
            }
            Some(Outcome::Cancelled) => has_happened(Event::Cancel),
            Some(Outcome::Split) => it.mode == Mode::Move && has_watched && self.has_split,
            Some(Outcome::Backlog) => self.limits(setup) == SHORT_BACKLOG,
            Some(Outcome::NoSpace) => has_happened(Event::Fill),
            Some(Outcome::Refused) => {
                let refuses = |it: &Event| matches!(it, Event::Import(_) | Event::Close);
                self.has_recovered || self.happened.iter().any(refuses)
            }
        };
        let imports = |it: &Status| it.is_importing && it.ownership.plan().is_some();
        self.chains.iter().all(|it| has_reason(&it.status) && !imports(&it.status))
    }

    /// Says whether the movers end the move if they are left alone while time passes, and leave
    /// nothing of it. `ending` has the fingerprints of the states of which that is known.
    pub fn is_ended_by_movers(&self, setup: &Setup, ending: &mut HashSet<u64>) -> bool {
        let mut world = self.clone();
        world.spec = None;
        let mut passed = Vec::new();
        for turn in 0..MOST_STEPS {
            let state = fingerprint((&world, turn % setup.chains));
            let is_known = ending.contains(&state);
            if is_known || !world.has_work() {
                let ends = is_known || world.is_settled(setup);
                if ends {
                    ending.extend(passed);
                }
                return ends;
            }
            passed.push(state);
            if world.case(setup).moves[0].watch_ms > 0 {
                world.step(setup, Action::Happen(Event::Tick));
            }
            if let Some(action) = world.next_of_mover(turn % setup.chains) {
                world.step(setup, action);
            }
        }
        false
    }

    pub fn has_work(&self) -> bool {
        let has_step = |at| self.movers[at] != Mover::Idle || self.next_of_mover(at).is_some();
        (0..self.movers.len()).any(has_step)
    }

    /// Says whether the chains agree on the map, serve each key, and have nothing left of a move.
    fn is_settled(&self, setup: &Setup) -> bool {
        let is_clean = |Status { ownership, progress, orders, .. }: &Status| {
            let is_idle = ownership.role == Role::Idle && ownership.map == *self.known_map;
            (is_idle || ownership.role == Role::Closed)
                && orders.open.is_none()
                && progress.note_bytes == 0
        };
        let swept = |at: usize| self.chains[at].swept_rows(self.conditions(setup, at));
        let rows: usize = (0..setup.chains).map(swept).sum();
        // An import has rows of its own.
        let is_importing = self.chains.iter().any(|it| it.status.is_importing);
        self.chains.iter().all(|it| is_clean(&it.status))
            && self.owners(setup).all(|owners| owners == 1)
            && (is_importing || rows == self.plain.swept_rows(self.conditions_of_plain(setup, 0)))
    }

    /// Says whether a chain was the source of a move that has ended like this.
    pub fn has_ended(&self, source: usize, how: Outcome) -> bool {
        self.chains[source].status.progress.outcome == Some(how) && !self.has_work()
    }
}

/// Adds up the keys and the deadlines of each database in answers to [`Run::Keyspace`] or `DBSIZE`.
fn sum_of_counts(answers: &[Answered]) -> [[u64; 2]; 2] {
    let mut sums = [[0; 2]; 2];
    for answer in answers.iter().flat_map(|it| Answers::new(it)) {
        let Answer::Reply(reply) = answer else { continue };
        for line in String::from_utf8_lossy(reply).lines() {
            let numbers =
                line.split(|it: char| !it.is_ascii_digit()).filter_map(|it| it.parse().ok());
            match numbers.collect::<Vec<u64>>()[..] {
                [keys] if line.starts_with(':') => sums[0][0] += keys,
                [db, keys, deadlines, _] => {
                    sums[db as usize][0] += keys;
                    sums[db as usize][1] += deadlines;
                }
                _ => {}
            }
        }
    }
    sums
}

/// Says whether these answers are those of an empty transaction that has not been aborted.
fn has_run(answers: &[u8]) -> bool {
    Answers::new(answers).next() == Some(Answer::Reply(b"*0\r\n"))
}
