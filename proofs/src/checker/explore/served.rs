//! Adapts any [`Stepper`] to the stateright [`Model`] that is served by stateright's Explorer.
//!
//! The Explorer's checker replays the whole path to each state that it visits. So a state keeps its
//! predecessor alive and remembers its live successors, and a replay only follows pointers. The
//! newest states stay alive, too: each request replays every example that was found, many times.

use super::stepper::{Position, Stepper};
use crate::picture::{Ending, Picture};
use stateright::{Expectation, Model, Path, Property};
use std::collections::VecDeque;
use std::fmt::{self, Debug, Formatter};
use std::hash::{Hash, Hasher};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};

/// The width of a sequence diagram in the Explorer's page, in pixels.
const WIDTH: f64 = 880.0;

/// Maximum number of recently generated states that are cached in memory.
const RECENT: usize = 4096;

/// The model that the Explorer serves. The Explorer displays this type's name as the model's name.
struct Chainring {
    stepper: Arc<dyn Stepper>,
    first: Vec<State>,
    recent: Mutex<VecDeque<State>>,
    budget: Budget,
}

/// The limit on the states that the Explorer's search generates.
pub(crate) struct Budget {
    generated: AtomicUsize,
    max_states: usize,
}

impl Budget {
    /// Creates the limit of a model with `first` initial states. These count before the server
    /// starts, so a lower limit would block start-up.
    pub fn new(max_states: usize, first: usize) -> Self {
        Budget { generated: AtomicUsize::new(0), max_states: max_states.max(first) }
    }

    /// Counts a state, and blocks forever at the limit: if the search ended, the Explorer would
    /// report that every undecided property holds.
    pub fn spend(&self) {
        if self.generated.fetch_add(1, Ordering::Relaxed) >= self.max_states {
            loop {
                std::thread::park();
            }
        }
    }
}

#[derive(Clone)]
struct State(Arc<Node>);

struct Node {
    position: Arc<dyn Position>,
    before: Option<State>,
    /// The index of the action that led to this state. For an initial state, this is its index
    /// among the initial states.
    place: usize,
    /// The successors that are still in memory, by action index.
    after: Mutex<Vec<(usize, Weak<Node>)>>,
}

/// A state and the index of one of its actions.
#[derive(Clone, PartialEq)]
struct Action(State, usize);

/// Runs stateright's Explorer until the process ends.
pub(crate) fn serve(stepper: Arc<dyn Stepper>, addr: SocketAddr, max_states: usize) {
    Chainring::new(stepper, max_states).checker().serve(addr);
}

impl Chainring {
    fn new(stepper: Arc<dyn Stepper>, max_states: usize) -> Self {
        let first = Arc::clone(&stepper).first().into_iter().enumerate();
        let first: Vec<_> = first.map(|(place, it)| State::new(it, None, place)).collect();
        let budget = Budget::new(max_states, first.len());
        Chainring { stepper, first, recent: Mutex::default(), budget }
    }

    /// Returns the invariants that a state violates and, in a dead end, the unmet `eventually`
    /// properties.
    fn violated(&self, state: &State) -> Option<Ending> {
        let position = &state.0.position;
        let is_end = || (0..position.actions()).all(|place| position.after(place).is_none());
        let claims = self.stepper.claims().into_iter().enumerate();
        let violated = claims.filter(|(place, (expectation, _))| match expectation {
            Expectation::Always => !position.satisfies(*place),
            Expectation::Eventually => !position.satisfies(*place) && is_end(),
            Expectation::Sometimes => false,
        });
        let names: Vec<_> = violated.map(|(_, (_, name))| name).collect();
        (!names.is_empty()).then(|| Ending::violated(&names))
    }
}

/// Shortens a line to the width of the page. Its box "Complete State?" shows all of each value.
fn cut(line: &str) -> String {
    const MAX_CHARS: usize = 72;
    match line.char_indices().nth(MAX_CHARS) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line.to_string(),
    }
}

impl State {
    fn new(position: Arc<dyn Position>, before: Option<State>, place: usize) -> Self {
        State(Arc::new(Node { position, before, place, after: Mutex::default() }))
    }

    /// Returns the action indices that lead to this state, as in `0/3/1`.
    fn path(&self) -> String {
        let back = std::iter::successors(Some(self), |state| state.0.before.as_ref());
        let mut places: Vec<_> = back.map(|state| state.0.place.to_string()).collect();
        places.reverse();
        places.join("/")
    }
}

impl AsRef<dyn Position> for State {
    fn as_ref(&self) -> &dyn Position {
        &*self.0.position
    }
}

impl Model for Chainring {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        self.first.clone()
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        actions.extend((0..state.0.position.actions()).map(|place| Action(state.clone(), place)));
    }

    fn next_state(&self, last: &State, Action(_, place): Action) -> Option<State> {
        let mut after = last.0.after.lock().unwrap_or_else(PoisonError::into_inner);
        after.retain(|(_, node)| node.strong_count() > 0);
        let known = after.iter().find(|(of, _)| *of == place).and_then(|(_, node)| node.upgrade());
        known.map(State).or_else(|| {
            let next = State::new(last.0.position.after(place)?, Some(last.clone()), place);
            after.push((place, Arc::downgrade(&next.0)));
            let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
            recent.truncate(RECENT);
            recent.push_front(next.clone());
            Some(next)
        })
    }

    fn format_action(&self, action: &Action) -> String {
        format!("{action:?}")
    }

    fn format_step(&self, last: &State, Action(_, place): Action) -> Option<String> {
        let position = &last.0.position;
        let changes = position.after(place)?.snapshot().changes(&position.snapshot());
        let changes = Vec::from_iter(changes.lines().map(cut)).join("\n");
        let step = position.action(place);
        Some(format!("What this step has changed:\n{changes}\n\nThe step in full:\n{step}"))
    }

    /// Draws the sequence diagram, with the properties that the last state violates.
    fn as_svg(&self, path: Path<State, Action>) -> Option<String> {
        let picture = self.stepper.drawn(&path.last_state().path()).ok()?;
        let picture = Picture { ending: self.violated(path.last_state()), ..picture };
        (!picture.rows.is_empty()).then(|| picture.to_svg(WIDTH))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        super::erased::properties(&*self.stepper)
    }

    fn within_boundary(&self, _: &State) -> bool {
        self.budget.spend();
        true
    }
}

impl Drop for Node {
    /// Drops predecessors in a loop, because recursion along a long path could overflow the stack.
    fn drop(&mut self) {
        let mut before = self.before.take();
        while let Some(mut node) = before.and_then(|state| Arc::into_inner(state.0)) {
            before = node.before.take();
        }
    }
}

impl Hash for State {
    fn hash<S: Hasher>(&self, hasher: &mut S) {
        self.0.position.fingerprint().hash(hasher);
    }
}

impl PartialEq for State {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
            || self.0.position.fingerprint() == other.0.position.fingerprint()
    }
}

impl Debug for State {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0.position.snapshot())
    }
}

impl Debug for Action {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.0.position.label(self.1))
    }
}
