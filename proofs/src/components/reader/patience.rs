//! Models when a reader gives up, for any answers of a chain with two nodes.
//!
//! The other models show that clients are reset in time. This one shows that they are not reset
//! without need, and that a reader neither leaves its place too early nor clings to it.

use crate::components::System;
use chainring_model::front::backlog::{Page, Place};
use chainring_model::front::reader::{Answer, Audience, Phase, Reader};
use stateright::{Model, Property};
use std::time::Duration;

const NODES: usize = 2;

const RESETS: &str = "clients are reset exactly after a gap or a timeout";
const PLACE: &str = "a reader keeps its place while a member may have it";
const STAYS: &str = "a reader stays with a member that has news";

pub(super) fn system() -> System {
    System::new(
        "reader-patience",
        "1 reader for subscribers or caches; any answers of 2 nodes, and any seconds between them",
        |fault: Option<()>| Setup { nodes: if fault.is_some() { 1 } else { NODES } },
        &[("a reader asks only one member for its place", (), PLACE)],
    )
}

struct Setup {
    /// The number of nodes that the reader is told of.
    nodes: usize,
}

#[derive(Clone, Debug, Hash)]
struct State {
    audience: Audience,
    reader: Reader,
    is_wanted: bool,
    /// Whether clients may have relied on the reader: it has had a place, or has reset them.
    has_served: bool,
    /// The entry up to which all is delivered, unless the reader has timed out since.
    delivered: Option<u64>,
    /// The seconds since the last news or reset.
    silence: u64,
    /// The number of answers without news, from the first refusal on.
    refusals: usize,
    broken: Option<&'static str>,
}

#[derive(Clone, Debug)]
enum Action {
    Start,
    Answer(Answer),
    Second,
}

impl State {
    /// Returns the place to read from. Each member has two chances to serve subscribers.
    fn place(&self) -> Option<Place> {
        let chances = if self.audience == Audience::Subscribers { 2 * NODES } else { 0 };
        self.delivered.filter(|_| self.refusals <= chances).map(Place::after)
    }

    /// Notes an answer. Returns whether it has news, and whether it calls for a reset.
    fn on_answer(&mut self, answer: &Answer) -> (bool, bool) {
        match answer {
            Answer::End(index) => {
                (self.delivered, self.silence, self.refusals) = (Some(*index), 0, 0);
                (true, std::mem::replace(&mut self.has_served, true))
            }
            Answer::Page(page, is_current) if *is_current || !page.bytes.is_empty() => {
                (self.delivered, self.refusals) = (Some(page.next.index), 0);
                // A cache that gets old changes is still stale.
                self.silence *= u64::from(!is_current && self.audience == Audience::Caches);
                (true, false)
            }
            _ if self.place().is_none() => {
                // No member has named a new place, so the old one is worth another try.
                self.refusals = 0;
                (false, false)
            }
            _ => {
                self.refusals += usize::from(self.refusals > 0 || *answer == Answer::Gone);
                (false, false)
            }
        }
    }

    /// Lets a second pass, and returns whether that calls for a reset.
    fn on_second(&mut self) -> bool {
        let is_cache = self.audience == Audience::Caches;
        self.silence += u64::from(self.delivered.is_some() || self.is_wanted && is_cache);
        let is_due = self.silence == if is_cache { 3 } else { 10 };
        if is_due {
            (self.delivered, self.silence, self.has_served) = (None, 0, true);
        }
        is_due
    }
}

impl Model for Setup {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let start = |audience| State {
            audience,
            reader: Reader::new(audience),
            is_wanted: false,
            has_served: false,
            delivered: None,
            silence: 0,
            refusals: 0,
            broken: None,
        };
        [Audience::Subscribers, Audience::Caches].map(start).into()
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        actions.extend([Action::Start, Action::Second]);
        let page = |(bytes, is_current): (&str, _)| {
            Answer::Page(Page { bytes: bytes.into(), next: Place::after(2) }, is_current)
        };
        let mut answers = vec![Answer::Missing];
        match state.place() {
            Some(_) => {
                answers.extend([("", false), ("", true), ("x", false), ("x", true)].map(page));
                answers.push(Answer::Gone);
            }
            None => answers.push(Answer::End(1)),
        }
        actions.extend(answers.into_iter().filter(|_| state.is_wanted).map(Action::Answer));
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut state = state.clone();
        state.broken = match action {
            Action::Start => {
                state.reader.start();
                state.is_wanted = true;
                None
            }
            Action::Second => (state.reader.on_tick(Duration::from_secs(1)) != state.on_second())
                .then_some(RESETS),
            Action::Answer(answer) => {
                let (has_news, resets) = state.on_answer(&answer);
                let is_wrong = state.reader.on_answer(&answer, self.nodes) != resets;
                is_wrong.then_some(RESETS).or((answer.is_useful() != has_news).then_some(STAYS))
            }
        };
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            always(RESETS, |_, it| it.broken != Some(RESETS)),
            always(STAYS, |_, it| it.broken != Some(STAYS)),
            always(PLACE, |setup, it| {
                it.reader.request(setup.nodes) == it.place()
                    && (0..4)
                        .all(|index| it.reader.has_passed(index) == (it.delivered >= Some(index)))
            }),
            sometimes("every member refuses twice", |_, it| it.refusals > 2 * NODES),
            sometimes("a subscriber times out", |_, it| {
                it.audience == Audience::Subscribers && it.reader.phase() == Phase::Lost
            }),
        ]
    }
}
