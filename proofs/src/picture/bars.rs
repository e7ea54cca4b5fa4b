//! Computes the vertical bars in a sequence diagram that show when each client operation begins and
//! ends.
//!
//! A picture of a counterexample has to show the history that the checker has checked. The checker
//! records an operation's invocation when its first message is received, not when its client calls
//! (see [`history`](crate::history)). So a bar begins there, too, and the call is drawn as late as
//! the run allows, which is usually in the row before.

use super::depict::{Call, Stage, is_definite, spelled};
use super::events::{Cause, Event, Received};
use chainring_model::kv::OpId;
use std::collections::HashMap;

/// A client operation, with the indices of the events in which it was called, began and ended.
pub(super) struct Span {
    pub call: Call,
    /// The event in which the gateway receives the call.
    pub called: Option<usize>,
    pub began: Option<usize>,
    pub ended: Option<(usize, String)>,
    /// Whether the client has received a reply. A reply such as a timeout can arrive before any
    /// replica has received the operation.
    is_answered: bool,
}

/// Collects the operations of a run. `stages` are sorted by the indices of their events.
pub(super) fn spans(events: &mut [Event], stages: &[(usize, Stage)]) -> Vec<Span> {
    let mut all = Spans::default();
    let mut stages = stages.iter().peekable();
    for (index, event) in events.iter_mut().enumerate() {
        if let Cause::Hears(Received { from, begins: Some((id, key, op)), .. }) = &event.cause
            && all.of(id).is_none_or(|span| span.is_answered)
        {
            let (key, op, what) = (key.clone(), op.clone(), spelled(key, op));
            all.add(Call { id: *id, client: *from, key, op, what }, Some(index));
        }
        while let Some((_, stage)) = stages.next_if(|(of, _)| *of == index) {
            all.take(stage, index, event);
        }
        let left = event.sends.iter().filter(|sent| !sent.waits);
        let answers: Vec<_> = left.filter_map(|sent| sent.ends.clone()).collect();
        for (id, outcome) in answers {
            all.take(&Stage::Ends(id, outcome), index, event);
        }
    }
    all.spans
}

#[derive(Default)]
struct Spans {
    spans: Vec<Span>,
    /// For each operation id, the index of its newest entry in `spans`.
    places: HashMap<OpId, usize>,
}

impl Spans {
    fn of(&mut self, id: &OpId) -> Option<&mut Span> {
        self.spans.get_mut(*self.places.get(id)?)
    }

    fn add(&mut self, call: Call, called: Option<usize>) {
        self.places.insert(call.id, self.spans.len());
        self.spans.push(Span { call, called, began: called, ended: None, is_answered: false });
    }

    fn take(&mut self, stage: &Stage, index: usize, event: &mut Event) {
        match stage {
            Stage::Called(call) => {
                if self.of(&call.id).is_none() {
                    self.add(call.clone(), None);
                }
            }
            Stage::Waits(id) => {
                if let Some(span) = self.of(id).filter(|span| span.called == Some(index)) {
                    span.began = None;
                }
            }
            Stage::Begins(id) => {
                if let Some(span) = self.of(id) {
                    span.began.get_or_insert(index);
                }
            }
            Stage::Ends(id, outcome) => {
                let Some(span) = self.of(id).filter(|span| !span.is_answered) else { return };
                span.is_answered = true;
                if span.began.is_some() || is_definite(outcome) {
                    span.began.get_or_insert(index);
                    span.ended = Some((index, outcome.clone()));
                } else {
                    // An abandoned operation may still reach a replica later. Its bar is then
                    // open-ended, so show the outcome as an annotation.
                    event.mark(vec![format!("{outcome}: {}", span.call.what)]);
                }
            }
        }
    }
}

/// Moves each client call later in `shown`, to just before the first event that depends on the
/// call. A call that is a separate step is not moved, because steps and timestamped events must
/// keep their order.
pub(super) fn delay_calls(
    shown: &mut [usize],
    events: &[Event],
    sources: &[Vec<usize>],
    spans: &[Span],
) {
    for span in spans.iter().rev() {
        let (Some(called), Some(began)) = (span.called, span.began) else { continue };
        let call = &events[called];
        if call.is_step || began == called {
            continue;
        }
        let Some(row) = shown.iter().position(|index| *index == called) else { continue };
        let is_independent = |index: &&usize| {
            let event = &events[**index];
            **index != began
                && ![call.id, span.call.client].contains(&event.id)
                && !sources[**index].contains(&called)
                && !event.is_again
        };
        let passed = shown[row + 1..].iter().take_while(is_independent).count();
        shown[row..=row + passed].rotate_left(1);
    }
}

/// Finds where operations begin in a simulated chain or ring. Events keep messages only as text, so
/// this looks for the first message from the gateway that contains the operation's id.
pub(super) fn of_simulation(events: &[Event]) -> Vec<(usize, Stage)> {
    let mut waiting: Vec<(OpId, String)> = Vec::new();
    let mut stages = Vec::new();
    for (index, event) in events.iter().enumerate() {
        let Cause::Hears(heard) = &event.cause else { continue };
        if let Some((id, ..)) = &heard.begins {
            waiting.push((*id, format!("id: {id:?}")));
            stages.push((index, Stage::Waits(*id)));
            continue;
        }
        let is_named = |(id, name): &mut (OpId, String)| {
            let rest = heard.text.split_once(name.as_str()).map(|(_, rest)| rest);
            heard.from == id.gateway && rest.is_some_and(|rest| !rest.starts_with(char::is_numeric))
        };
        let begun = waiting.extract_if(.., is_named);
        stages.extend(begun.map(|(id, _)| (index, Stage::Begins(id))));
    }
    stages
}
