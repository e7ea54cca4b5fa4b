//! A multi-threaded depth-first search.
//!
//! It visits the states that stateright's search visits, and comes to the same verdicts: see
//! `breadth_first_and_depth_first_and_our_own_graph_agree`. It does less in each state:
//!
//! - A thread evaluates a property only until it has an example or a counterexample. Most
//!   *sometimes* properties are reached within the first thousand states.
//! - It evaluates an *eventually* property only on runs that have ended.
//! - Each thread has its own model, so threads do not contend for memoized steps. They share the
//!   fingerprints of visited states, and hand each other work.
//! - A new state reuses the allocation of a visited or duplicate one.

use super::seen::{Access, Seen};
use super::{Explorable, Explored, Options, Progress, Report, Spare, Trace};
use stateright::{Expectation, Model, Property};
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The number of states that a thread visits before it checks whether to stop or share work.
const STINT: usize = 256;

/// The path to a state: the index of an initial state, then the index of each action.
type Way = Vec<u32>;

/// The states that are discovered but not yet expanded.
struct Stack<State> {
    /// A stack of pending states. Each state's path is stored as the length of a prefix of `way`,
    /// plus one more action index.
    states: Vec<(Box<State>, usize, u32)>,
    /// The path to the state expanded last. Every pending state is a successor of a state on this
    /// path.
    way: Way,
}

impl<State> Stack<State> {
    fn new() -> Self {
        Stack { states: Vec::new(), way: Vec::new() }
    }

    fn is_empty(&self) -> bool {
        self.states.is_empty()
    }

    /// Pushes the successor that action number `place` of the current state leads to.
    fn push(&mut self, state: Box<State>, place: u32) {
        self.states.push((state, self.way.len(), place));
    }

    /// Pops the next state to expand, and sets `way` to its path.
    fn pop(&mut self) -> Option<Box<State>> {
        let (state, before, place) = self.states.pop()?;
        self.way.truncate(before);
        self.way.push(place);
        Some(state)
    }

    /// Splits off the older half of the pending states, for another thread.
    fn split(&mut self) -> Self {
        let states = self.states.drain(..self.states.len() / 2).collect();
        Stack { states, way: self.way.clone() }
    }
}

/// The state shared by the threads of a search.
struct Search<'a, W: Model> {
    options: &'a Options,
    seen: Seen,
    shared: Mutex<SharedWork<W>>,
    /// Signals that work is available or that the search is over.
    changed: Condvar,
}

/// The shared work queue, counters and discoveries, updated every [`STINT`] states.
struct SharedWork<W: Model> {
    /// Work that no thread has taken.
    offered: Stack<W::State>,
    /// The number of idle threads. The search is complete when all threads are idle and `offered`
    /// is empty.
    idle: usize,
    is_over: bool,
    progress: Progress,
    /// The first example or counterexample of each property that has one.
    found: HashMap<&'static str, Way>,
}

/// A thread of a search.
struct Searcher<'a, W: Model> {
    search: &'a Search<'a, W>,
    model: W,
    /// The properties for which this thread has found neither an example nor a counterexample.
    open: Vec<Property<W>>,
    stack: Stack<W::State>,
    actions: Vec<W::Action>,
    /// The current state's successors, each with its fingerprint and action index.
    successors: Vec<(Box<W::State>, u64, u32)>,
    spare: Spare<W::State>,
    /// This thread's state counts that are not yet added to the shared progress.
    counted: Progress,
}

/// Visits the states of a model, until all are visited or the options say to stop.
///
/// # Panics
/// When the model panics.
pub(crate) fn depth_first<W>(model: &dyn Fn() -> W, options: &Options) -> Report
where
    W: Explorable<State: Clone + Hash + PartialEq + Send> + Send,
    W::Action: Clone + std::fmt::Debug + PartialEq + Send,
{
    let start = Instant::now();
    let (offered, progress, found) = (Stack::new(), Progress::default(), HashMap::new());
    let search = Search {
        options,
        seen: Seen::default(),
        shared: Mutex::new(SharedWork { offered, idle: 0, is_over: false, progress, found }),
        changed: Condvar::new(),
    };
    let mut searchers: Vec<_> =
        (0..options.threads.max(1)).map(|_| Searcher::new(&search, model())).collect();
    for (place, state) in (0..).zip(searchers[0].model.init_states()) {
        searchers[0].meet(Box::new(state), place);
    }
    drop(searchers[0].keep_new(search.seen.access(0)));
    let jobs = searchers.iter_mut().map(|searcher| Box::new(|| searcher.work()) as Job<'_>);
    run_threads(jobs.collect(), &|| search.watch(start));
    let (model, shared) = (&searchers[0].model, lock(&search.shared));
    let progress = Progress { elapsed: start.elapsed(), ..shared.progress };
    Explored::new(model, &mut |name| Some(trace(model, shared.found.get(name)?)), progress)
        .report(options)
}

type Job<'a> = Box<dyn FnOnce() + Send + 'a>;

/// Runs each job on a thread of its own, and `meanwhile` on this one.
fn run_threads(jobs: Vec<Job<'_>>, meanwhile: &dyn Fn()) {
    std::thread::scope(|scope| {
        for job in jobs {
            scope.spawn(job);
        }
        meanwhile();
    });
}

impl<W: Model> Search<'_, W> {
    /// Reports progress every second, until the search ends, times out or is stopped.
    fn watch(&self, start: Instant) {
        let _end = End(self);
        let most = self.options.most.unwrap_or(Duration::MAX);
        while let Some(left) = most.checked_sub(start.elapsed())
            && !self.options.is_stopped()
        {
            let pause = left.min(Duration::from_secs(1));
            let woken =
                self.changed.wait_timeout_while(lock(&self.shared), pause, |it| !it.is_over);
            let (shared, _) = woken.unwrap_or_else(PoisonError::into_inner);
            if shared.is_over {
                return;
            }
            let progress = Progress { elapsed: start.elapsed(), ..shared.progress };
            drop(shared);
            if let Some(watcher) = &self.options.progress {
                watcher.tell(&progress);
            }
        }
    }

    /// Records the path to an example or a counterexample of a property.
    fn note(&self, property: &Property<W>, way: &Way) {
        let mut shared = lock(&self.shared);
        shared.found.entry(property.name).or_insert_with(|| way.clone());
        shared.is_over |= self.options.stops_at(property.name, &property.expectation);
    }
}

/// Ends a search when it is dropped, so that no thread waits for one that has panicked.
struct End<'a, W: Model>(&'a Search<'a, W>);

impl<W: Model> Drop for End<'_, W> {
    fn drop(&mut self) {
        lock(&self.0.shared).is_over = true;
        self.0.changed.notify_all();
    }
}

impl<'a, W> Searcher<'a, W>
where
    W: Explorable<State: Clone + Hash + PartialEq, Action: Clone + PartialEq>,
{
    fn new(search: &'a Search<'a, W>, model: W) -> Self {
        let (open, counted) = (model.properties(), Progress::default());
        let (stack, actions, successors) = (Stack::new(), Vec::new(), Vec::new());
        Searcher {
            search,
            model,
            open,
            stack,
            actions,
            successors,
            spare: Spare::default(),
            counted,
        }
    }

    fn work(&mut self) {
        let _end = End(self.search);
        while self.trade() {
            let mut seen = self.search.seen.access(0);
            for _ in 0..STINT {
                let Some(state) = self.stack.pop() else { break };
                self.visit(&state);
                self.spare.keep(state);
                seen = self.keep_new(seen);
            }
        }
    }

    /// Publishes this thread's state counts. Then offers work to idle threads, or waits for work if
    /// this thread has none. Returns whether the search continues.
    fn trade(&mut self) -> bool {
        let Search { options, shared, changed, .. } = self.search;
        let (mut shared, counted) = (lock(shared), std::mem::take(&mut self.counted));
        shared.progress.unique_states += counted.unique_states;
        shared.progress.states += counted.states;
        shared.progress.depth = shared.progress.depth.max(counted.depth);
        if self.stack.is_empty() {
            shared.idle += 1;
            shared.is_over |= shared.idle >= options.threads && shared.offered.is_empty();
            let woken = changed.wait_while(shared, |it| !it.is_over && it.offered.is_empty());
            shared = woken.unwrap_or_else(PoisonError::into_inner);
            shared.idle -= 1;
            self.stack = std::mem::replace(&mut shared.offered, Stack::new());
        } else if shared.idle > 0 && shared.offered.is_empty() {
            shared.offered = self.stack.split();
            changed.notify_all();
        }
        !shared.is_over
    }

    /// Generates a state's successors, and evaluates the undecided properties in the state.
    fn visit(&mut self, state: &W::State) {
        let mut actions = std::mem::take(&mut self.actions);
        self.model.actions(state, &mut actions);
        for (place, action) in (0..).zip(actions.drain(..)) {
            if let Some(next) = self.model.successor(state, action, &mut self.spare) {
                self.meet(next, place);
            }
        }
        self.actions = actions;
        let (way, is_end) = (&self.stack.way, self.successors.is_empty());
        self.counted.depth = self.counted.depth.max(way.len());
        self.open.retain(|property| {
            let holds = |state: &W::State| (property.condition)(&self.model, state);
            let has_held = || replay(&self.model, way).iter().any(|(state, _)| holds(state));
            let is_found = match property.expectation {
                Expectation::Always => !holds(state),
                Expectation::Sometimes => holds(state),
                Expectation::Eventually => is_end && !holds(state) && !has_held(),
            };
            if is_found {
                self.search.note(property, way);
            }
            !is_found
        });
    }

    /// Adds a state to the successors, if it is within the model's boundary.
    fn meet(&mut self, state: Box<W::State>, place: u32) {
        if self.model.within_boundary(&state) {
            let fingerprint = W::fingerprint(&state);
            self.successors.push((state, fingerprint, place));
        }
    }

    /// Pushes the unseen successors on the stack, and recycles the others.
    fn keep_new(&mut self, seen: Access<'a>) -> Access<'a> {
        let mut seen = seen.for_adding(self.successors.len());
        self.counted.states += self.successors.len();
        self.successors.iter().for_each(|(_, fingerprint, _)| seen.fetch(*fingerprint));
        for (state, fingerprint, place) in self.successors.drain(..) {
            if seen.insert(fingerprint) {
                self.counted.unique_states += 1;
                self.stack.push(state, place);
            } else {
                self.spare.keep(state);
            }
        }
        seen
    }
}

/// Returns the steps of a path: each state but the last, and the action that was taken in it.
fn replay<W: Model<Action: Clone>>(model: &W, way: &Way) -> Vec<(W::State, W::Action)> {
    let (mut state, mut steps) = (model.init_states().swap_remove(way[0] as usize), Vec::new());
    for place in &way[1..] {
        let mut actions = Vec::new();
        model.actions(&state, &mut actions);
        let action = actions.swap_remove(*place as usize);
        let next = model.next_state(&state, action.clone()).expect("a model is deterministic");
        steps.push((std::mem::replace(&mut state, next), action));
    }
    steps
}

fn trace<W: Model<Action: Clone + std::fmt::Debug>>(model: &W, way: &Way) -> Trace {
    let steps = replay(model, way).iter().map(|(_, action)| model.format_action(action)).collect();
    Trace { steps, path: way.iter().map(u32::to_string).collect::<Vec<_>>().join("/") }
}

/// Locks a mutex and ignores poisoning: no thread panics while it holds the lock, and a panic
/// elsewhere ends the search.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use crate::checker::run::{Explorable, Finding, Options, Report, Search, run};
    use stateright::{Model, Property};
    use std::time::Duration;

    /// A toy model that walks between opposite corners of a square grid of the given size.
    struct Square(u32, Vec<Property<Square>>);

    impl Explorable for Square {}

    impl Model for Square {
        type State = (u32, u32);
        type Action = (u32, u32);

        fn init_states(&self) -> Vec<(u32, u32)> {
            vec![(0, 0)]
        }

        fn actions(&self, _: &(u32, u32), actions: &mut Vec<(u32, u32)>) {
            actions.extend([(1, 0), (0, 1)]);
        }

        fn next_state(&self, (x, y): &(u32, u32), (right, up): (u32, u32)) -> Option<(u32, u32)> {
            Some((x + right, y + up))
        }

        fn within_boundary(&self, (x, y): &(u32, u32)) -> bool {
            *x < self.0 && *y < self.0
        }

        fn properties(&self) -> Vec<Property<Self>> {
            self.1.clone()
        }
    }

    fn explored(size: u32, property: &Property<Square>, options: &Options) -> Report {
        let inside = Property::<Square>::always("inside", |square, (x, _)| *x < square.0);
        run(|| Square(size, vec![property.clone(), inside.clone()]), options)
    }

    #[test]
    fn any_number_of_threads_finds_what_stateright_does() {
        type It = Property<Square>;
        for (property, finding) in [
            (It::always("it", |_, (x, y)| x + y < 400), Finding::Holds),
            (It::always("it", |_, at| *at != (170, 3)), Finding::Falls),
            (It::sometimes("it", |_, at| *at == (170, 3)), Finding::Reached),
            (It::sometimes("it", |_, at| *at == (200, 0)), Finding::Never),
            (It::eventually("it", |_, at| *at == (199, 199)), Finding::Holds),
            (It::eventually("it", |_, (x, y)| x + y == 7), Finding::Holds),
            (It::eventually("it", |_, at| *at == (200, 0)), Finding::Falls),
        ] {
            let depth = [1, 2, 7].map(|threads| (Search::Depth, threads));
            for (search, threads) in depth.into_iter().chain([(Search::Breadth, 1)]) {
                let options = Options { search, threads, ..Options::default() };
                let report = explored(200, &property, &options);
                assert_eq!(report.properties[0].finding, finding, "{options:?}: {report}");
                assert_eq!(report.exhaustive, finding != Finding::Falls, "{options:?}: {report}");
                if report.exhaustive {
                    let counts = (report.unique_states, report.states, report.depth);
                    assert_eq!(counts, (200 * 200, 2 * 200 * 199 + 1, 399), "{options:?}");
                }
            }
        }
    }

    #[test]
    fn a_search_whose_time_is_over_claims_nothing() {
        let options = Options { most: Some(Duration::from_millis(1)), ..Options::default() };
        let report = explored(5000, &Property::always("it", |_, _| true), &options);
        assert_eq!((report.exhaustive, report.properties[0].finding), (false, Finding::NotJudged));
    }

    #[test]
    #[should_panic = "a scoped thread panicked"]
    fn no_thread_waits_for_one_that_has_panicked() {
        explored(200, &Property::always("it", |_, _| panic!("on purpose")), &Options::default());
    }
}
