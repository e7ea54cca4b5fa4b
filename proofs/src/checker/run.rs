//! Running a search on a model: its options and its report.

mod depth;
mod seen;

pub(crate) use depth::depth_first;

use super::intern::fingerprint;
use serde::Serialize;
pub use stateright::Expectation;
use stateright::{Checker, HasDiscoveries, Model, Path};
use std::collections::BTreeSet;
use std::fmt::{self, Debug, Display, Formatter};
use std::hash::Hash;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// A model that [`run`] can explore. Any stateright model can implement it, since both methods have
/// defaults.
pub trait Explorable: Model<State: Hash> {
    /// Returns the same state as [`Model::next_state`], but may reuse a spare state's allocation.
    fn successor(
        &self,
        last: &Self::State,
        action: Self::Action,
        _spare: &mut Spare<Self::State>,
    ) -> Option<Box<Self::State>> {
        self.next_state(last, action).map(Box::new)
    }

    /// Returns the hash by which the depth-first search identifies a state.
    fn fingerprint(state: &Self::State) -> u64 {
        fingerprint(state)
    }
}

/// A pool of discarded states whose allocations can be reused.
pub struct Spare<State>(Vec<Box<State>>);

/// The settings of a search.
#[derive(Clone, Debug)]
pub struct Options {
    /// The order in which states are visited.
    pub search: Search,
    /// The number of worker threads.
    pub threads: usize,
    /// If set, the search stops once this property is violated (or reached, for a *sometimes*
    /// property). It continues past violations of other properties, after which a broken protocol
    /// may have infinitely many states. Use [`Search::Breadth`] in that case, since a depth-first
    /// search may never backtrack.
    pub until: Option<&'static str>,
    /// A progress callback, called about once a second.
    pub progress: Option<Watcher>,
    /// The time limit. A single-threaded breadth-first search does not check it: its report is
    /// returned on time, but its thread keeps running until the process ends.
    pub most: Option<Duration>,
}

/// A callback that receives the progress of a search.
#[derive(Clone)]
pub struct Watcher {
    stops: Arc<dyn Fn(&Progress) -> bool + Send + Sync>,
    has_stopped: Arc<AtomicBool>,
}

/// The order in which a search visits states.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Search {
    /// Breadth first, by stateright: shortest traces, more memory.
    Breadth,
    /// Depth first: a few bytes per state, but longer traces.
    Depth,
}

/// The counters of a running search.
#[derive(Clone, Copy, Debug, Default)]
pub struct Progress {
    /// The number of distinct states found.
    pub unique_states: usize,
    /// The number of states generated, including duplicates.
    pub states: usize,
    /// The length of the longest path so far, in steps.
    pub depth: usize,
    /// The time since the start.
    pub elapsed: Duration,
}

/// The result of a search.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// The model's name.
    pub name: String,
    /// A description of the model's actors and bounds.
    pub configuration: String,
    /// Whether every state was visited.
    pub exhaustive: bool,
    /// The number of distinct states found.
    pub unique_states: usize,
    /// The number of states generated, including duplicates.
    pub states: usize,
    /// The length of the longest path, in steps.
    pub depth: usize,
    /// The duration of the search.
    pub seconds: f64,
    /// The result for each property.
    pub properties: Vec<Verdict>,
}

/// The result for one property.
#[derive(Clone, Debug, Serialize)]
pub struct Verdict {
    /// The property's name.
    pub property: &'static str,
    /// Whether the property must hold always, sometimes, or at every dead end.
    pub expectation: Expectation,
    /// Whether the property passed: an `always` has no counterexample, a `sometimes` has an
    /// example.
    pub stands: bool,
    /// The detailed result, which also shows if the search stopped before deciding the property.
    pub finding: Finding,
    /// The counterexample or example, if one was found.
    pub trace: Option<Trace>,
}

/// What a search has found out about a property.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize)]
pub enum Finding {
    /// Every state was visited, and none violates the property.
    #[serde(rename = "holds")]
    Holds,
    /// A reachable state satisfies the *sometimes* property.
    #[serde(rename = "reached")]
    Reached,
    /// A run violates the property.
    #[serde(rename = "falls")]
    Falls,
    /// Every state was visited, and none satisfies the property.
    #[serde(rename = "never reached")]
    Never,
    /// The search stopped early, without finding a violation of this property.
    #[serde(rename = "not judged (stopped)")]
    NotJudged,
    /// The search stopped early, without finding a state that satisfies this *sometimes* property.
    #[serde(rename = "not reached (stopped)")]
    NotReached,
}

/// A run of a model.
#[derive(Clone, Debug, Serialize)]
pub struct Trace {
    /// A description of each step.
    pub steps: Vec<String>,
    /// The steps as action indices, such as `0/3/1`, from which [`runs`](crate::runs) draws a
    /// diagram.
    pub path: String,
}

impl<State: Clone> Spare<State> {
    /// Maximum number of pooled states.
    const MOST: usize = 256;

    /// Clones a state, reusing a pooled allocation if there is one.
    pub fn copy(&mut self, state: &State) -> Box<State> {
        let Some(mut copy) = self.0.pop() else { return Box::new(state.clone()) };
        State::clone_from(&mut copy, state);
        copy
    }

    /// Adds a discarded state to the pool, unless the pool is full.
    pub fn keep(&mut self, state: Box<State>) {
        if self.0.len() < Self::MOST {
            self.0.push(state);
        }
    }
}

impl<State> Default for Spare<State> {
    fn default() -> Self {
        Spare(Vec::new())
    }
}

impl Watcher {
    /// Wraps a progress callback.
    pub fn new(callback: impl Fn(&Progress) + Send + Sync + 'static) -> Self {
        Watcher::stopping(move |progress| {
            callback(progress);
            false
        })
    }

    /// Wraps a progress callback that returns `true` to stop the search, as [`Options::most`] does.
    /// Searches that keep the state graph go on, and stateright's threads run until the process
    /// ends.
    #[doc(hidden)]
    pub fn stopping(callback: impl Fn(&Progress) -> bool + Send + Sync + 'static) -> Self {
        Watcher { stops: Arc::new(callback), has_stopped: Arc::default() }
    }

    /// Reports progress to the callback.
    pub(crate) fn tell(&self, progress: &Progress) {
        if !self.has_stopped.load(Relaxed) && (self.stops)(progress) {
            self.has_stopped.store(true, Relaxed);
        }
    }
}

impl Debug for Watcher {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("Watcher")
    }
}

impl Options {
    /// Returns whether the progress callback has stopped the search.
    fn is_stopped(&self) -> bool {
        self.progress.as_ref().is_some_and(|watcher| watcher.has_stopped.load(Relaxed))
    }

    /// Returns whether a search stops when it has found an example or a counterexample of this
    /// property.
    fn stops_at(&self, property: &str, expectation: &Expectation) -> bool {
        self.until.map_or(expectation.discovery_is_failure(), |until| until == property)
    }
}

impl Default for Options {
    fn default() -> Self {
        Options { search: Search::Depth, threads: 2, until: None, progress: None, most: None }
    }
}

impl Report {
    /// Returns whether the search was exhaustive and every property passed.
    pub fn stands(&self) -> bool {
        self.exhaustive && self.properties.iter().all(|verdict| verdict.stands)
    }

    /// Returns the result for the property with this name.
    pub fn verdict(&self, property: impl AsRef<str>) -> Option<&Verdict> {
        let property = property.as_ref();
        self.properties.iter().find(|verdict| verdict.property == property)
    }
}

impl Verdict {
    /// Derives a verdict from the example or counterexample found, if any, and from whether the
    /// search was `exhaustive`.
    pub fn new(
        property: &'static str,
        expectation: Expectation,
        trace: Option<Trace>,
        exhaustive: bool,
    ) -> Self {
        let is_failure = expectation.discovery_is_failure();
        let finding = match (is_failure, trace.is_some(), exhaustive) {
            (true, true, _) => Finding::Falls,
            (false, true, _) => Finding::Reached,
            (true, false, true) => Finding::Holds,
            (false, false, true) => Finding::Never,
            (true, false, false) => Finding::NotJudged,
            (false, false, false) => Finding::NotReached,
        };
        let stands = trace.is_none() == is_failure;
        Verdict { property, expectation, stands, finding, trace }
    }
}

/// Explores a model. If a depth-first search finds a violation, a breadth-first search follows to
/// find a shorter trace.
pub fn run<W>(model: impl Fn() -> W, options: &Options) -> Report
where
    W: Explorable + Send + Sync + 'static,
    W::State: Clone + Debug + Hash + PartialEq + Send + Sync + 'static,
    W::Action: Clone + Debug + PartialEq + Send + Sync,
{
    match options.search {
        Search::Breadth => breadth_first(model(), options),
        Search::Depth => shorten_traces(depth_first(&model, options), model, options),
    }
}

/// Replaces the trace of each violated invariant in `report` with a trace found by breadth-first
/// search.
pub(crate) fn shorten_traces<W>(
    mut report: Report,
    model: impl Fn() -> W,
    options: &Options,
) -> Report
where
    W: Model + Send + Sync + 'static,
    W::State: Clone + Debug + Hash + PartialEq + Send + Sync + 'static,
    W::Action: Clone + Debug + PartialEq + Send + Sync,
{
    for verdict in &mut report.properties {
        if verdict.expectation == Expectation::Always && verdict.trace.is_some() {
            let until = Some(verdict.property);
            let options = Options { until, search: Search::Breadth, ..options.clone() };
            let again = breadth_first(model(), &options);
            let shorter = again.verdict(verdict.property).and_then(|again| again.trace.clone());
            verdict.trace = shorter.or(verdict.trace.take());
        }
    }
    report
}

/// Searches a model with stateright's breadth-first checker.
pub(crate) fn breadth_first<W>(model: W, options: &Options) -> Report
where
    W: Model + Send + Sync + 'static,
    W::State: Clone + Debug + Hash + PartialEq + Send + Sync + 'static,
    W::Action: Clone + Debug + PartialEq + Send + Sync,
{
    breadth_first_within(model, options, usize::MAX)
}

/// Searches like [`breadth_first`], until it has generated about `max_states` states. A search that
/// ends there has shown only its discoveries, whatever else its report says.
pub(crate) fn breadth_first_within<W>(model: W, options: &Options, max_states: usize) -> Report
where
    W: Model + Send + Sync + 'static,
    W::State: Clone + Debug + Hash + PartialEq + Send + Sync + 'static,
    W::Action: Clone + Debug + PartialEq + Send + Sync,
{
    let start = Instant::now();
    let finish = match options.until {
        Some(property) => HasDiscoveries::AnyOf(BTreeSet::from([property])),
        None => HasDiscoveries::AnyFailures,
    };
    let builder = model.checker().threads(options.threads).finish_when(finish);
    let mut builder = builder.target_state_count(max_states);
    if let Some(most) = options.most {
        builder = builder.timeout(most);
    }
    let mut checker = builder.spawn_bfs();
    let handles = checker.handles();
    let progress = || Progress {
        unique_states: checker.unique_state_count(),
        states: checker.state_count(),
        depth: checker.max_depth(),
        elapsed: start.elapsed(),
    };
    let mut reported = Instant::now();
    let is_over =
        || options.is_stopped() || options.most.is_some_and(|most| start.elapsed() >= most);
    while handles.iter().any(|handle| !handle.is_finished()) && !is_over() {
        std::thread::sleep(Duration::from_millis(2));
        if let Some(watcher) = &options.progress
            && reported.elapsed() >= Duration::from_secs(1)
        {
            reported = Instant::now();
            watcher.tell(&progress());
        }
    }
    let mut panicked = false;
    for handle in handles.into_iter().filter(|handle| handle.is_finished()) {
        panicked |= handle.join().is_err();
    }
    assert!(!panicked, "a checker thread panicked: see the message above");
    let (model, mut paths) = (checker.model(), checker.discoveries());
    Explored::new(model, &mut |name| Some(trace_of(model, paths.remove(name)?)), progress())
        .report(options)
}

/// A search's discoveries and final counters.
struct Explored {
    /// Each property, with its example or counterexample if there is one.
    found: Vec<(&'static str, Expectation, Option<Trace>)>,
    progress: Progress,
}

impl Explored {
    /// Collects a search's results. `trace` maps a property's name to its example or
    /// counterexample.
    fn new(
        model: &impl Model,
        trace: &mut dyn FnMut(&str) -> Option<Trace>,
        progress: Progress,
    ) -> Self {
        let found =
            model.properties().into_iter().map(|it| (it.name, it.expectation, trace(it.name)));
        Explored { found: found.collect(), progress }
    }

    fn report(self, options: &Options) -> Report {
        let Progress { unique_states, states, depth, elapsed } = self.progress;
        let mut found = self.found.iter().filter(|(_, _, trace)| trace.is_some());
        // stateright stops early once every property has an example or a counterexample.
        let is_all_found =
            options.search == Search::Breadth && found.clone().count() == self.found.len();
        let exhaustive = !is_all_found
            && !options.is_stopped()
            && options.most.is_none_or(|most| elapsed < most)
            && !found.any(|(property, expectation, _)| options.stops_at(property, expectation));
        let verdicts = self.found.into_iter().map(|(property, expectation, trace)| {
            Verdict::new(property, expectation, trace, exhaustive)
        });
        Report {
            name: String::new(),
            configuration: String::new(),
            exhaustive,
            unique_states,
            states,
            depth,
            seconds: elapsed.as_secs_f64(),
            properties: verdicts.collect(),
        }
    }
}

fn trace_of<W>(model: &W, path: Path<W::State, W::Action>) -> Trace
where
    W: Model,
    W::State: Clone + PartialEq,
    W::Action: Clone + Debug + PartialEq,
{
    let encoded = path.encode(model);
    let steps = path.into_actions().iter().map(|action| model.format_action(action)).collect();
    Trace { steps, path: encoded }
}

impl Display for Report {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Report { name, configuration, depth, seconds, .. } = self;
        let extent = if self.exhaustive { "exhaustive" } else { "stopped before its end" };
        let [unique_states, states] = [self.unique_states, self.states].map(grouped);
        writeln!(f, "{name}: {configuration}")?;
        writeln!(
            f,
            "  {extent}; {unique_states} unique states, {states} states, depth {depth}, \
             {seconds:.1} s"
        )?;
        for verdict in &self.properties {
            writeln!(f, "  {verdict}")?;
        }
        Ok(())
    }
}

impl Display for Verdict {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Verdict { property, trace, .. } = self;
        let steps = trace.as_ref().map_or(0, |trace| trace.steps.len());
        match self.finding {
            Finding::Reached => write!(f, "ok    sometimes {property} (in {steps} steps)"),
            Finding::Never => write!(f, "FAIL  sometimes {property}: never"),
            Finding::NotReached => write!(f, "-     sometimes {property}: not reached (stopped)"),
            Finding::Holds => write!(f, "ok    always {property}"),
            Finding::Falls => write!(f, "FAIL  always {property}: violated after {steps} steps"),
            Finding::NotJudged => write!(f, "-     always {property}: not judged (stopped)"),
        }
    }
}

/// Formats a number with thousands separators: `141,276`.
pub fn grouped(number: impl TryInto<u64>) -> String {
    let digits = number.try_into().unwrap_or(u64::MAX).to_string(); // counts fit in a `u64`
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (place, digit) in digits.char_indices() {
        if place > 0 && (digits.len() - place).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_grouped() {
        let numbers = [0_usize, 999, 1_000, 141_276, 4_808_626];
        assert_eq!(numbers.map(grouped), ["0", "999", "1,000", "141,276", "4,808,626"]);
    }

    /// A model with an endless counter, which generates one state per millisecond.
    struct Endless;

    impl Explorable for Endless {}

    impl Model for Endless {
        type State = u64;
        type Action = ();

        fn init_states(&self) -> Vec<u64> {
            vec![0]
        }

        fn actions(&self, _: &u64, actions: &mut Vec<()>) {
            actions.push(());
        }

        fn next_state(&self, last: &u64, (): ()) -> Option<u64> {
            std::thread::sleep(Duration::from_millis(1));
            last.checked_add(1)
        }

        fn properties(&self) -> Vec<stateright::Property<Self>> {
            vec![stateright::Property::always("it grows", |_, _| true)]
        }
    }

    #[test]
    fn a_search_by_one_thread_ends_in_time_too() {
        let most = Some(Duration::from_millis(50));
        let options = Options { search: Search::Breadth, threads: 1, most, ..Options::default() };
        let report = run(|| Endless, &options);
        assert!(!report.exhaustive);
        assert_eq!(report.properties[0].finding, Finding::NotJudged);
    }

    #[test]
    fn a_search_that_stopped_has_not_judged_what_it_has_not_found() {
        let finding = |expectation: &Expectation, exhaustive| {
            let verdict = Verdict::new("it", expectation.clone(), None, exhaustive);
            (verdict.finding, verdict.to_string())
        };
        let (always, sometimes) = (Expectation::Always, Expectation::Sometimes);
        assert_eq!(finding(&always, true), (Finding::Holds, "ok    always it".to_string()));
        assert_eq!(finding(&always, false).0, Finding::NotJudged);
        assert_eq!(finding(&sometimes, true).0, Finding::Never);
        let stopped = finding(&sometimes, false);
        assert_eq!(stopped.0, Finding::NotReached);
        assert!(stopped.1.ends_with("sometimes it: not reached (stopped)"), "{}", stopped.1);
        let json = serde_json::to_value(stopped.0).expect("words");
        assert_eq!(json, "not reached (stopped)");
    }
}
