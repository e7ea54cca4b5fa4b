//! Verifies a certificate by replaying its tree, without a search.

use super::bytes::{Marks, Varints};
use super::{Certificate, Confirmed, Fault, Fingerprint, Fingerprints, Finished, steps};
use crate::checker::intern::{Mix, digest};
use stateright::{Expectation, Model, Property};
use std::collections::HashMap;
use std::fmt::Debug;
use std::hash::{BuildHasherDefault, Hash};

/// The checks that verification applies to each individual state.
pub(super) struct Claims<'a, W: Model> {
    model: &'a W,
    always: Vec<Property<W>>,
    /// The properties that must hold in states without successors.
    terminal: Vec<Property<W>>,
    /// The reachability properties, each with the index of its example state.
    sometimes: Vec<(usize, Property<W>)>,
    marks: Marks,
}

impl<'a, W: Model<State: Hash>> Claims<'a, W> {
    /// Combines the model's properties with a certificate's examples and hash filter.
    pub(super) fn new(model: &'a W, certificate: &Certificate) -> Result<Self, Fault> {
        let heading = &certificate.heading;
        let count = certificate.records().count();
        if count != heading.states {
            let said = heading.states;
            return Err(Fault::new(format!("it has {count} states, but its header says {said}")));
        }
        // Each state takes at least one byte of the tree, so this allocates at most 8 times the
        // file's size.
        let marks = Marks::read(count, &certificate.marks);
        let marks = marks.ok_or_else(|| Fault::new("its hash filter is damaged"))?;
        let (mut always, mut terminal, mut sometimes) = (Vec::new(), Vec::new(), Vec::new());
        for property in model.properties() {
            let name = property.name;
            let example = heading.examples.get(name).filter(|example| **example < count);
            match (&property.expectation, example) {
                (Expectation::Always, _) => always.push(property),
                (Expectation::Sometimes, Some(example)) => sometimes.push((*example, property)),
                (Expectation::Sometimes, None) => {
                    return Err(Fault::new(format!("it has no state in which `{name}` holds")));
                }
                (Expectation::Eventually, _) => terminal.push(property),
            }
        }
        Ok(Claims { model, always, terminal, sometimes, marks })
    }

    /// Returns whether the certificate names state `number` as the example of a `sometimes`
    /// property.
    pub(super) fn is_example(&self, number: usize) -> bool {
        self.sometimes.iter().any(|(example, _)| *example == number)
    }

    /// Returns whether a state passes the certificate's hash filter.
    pub(super) fn has_mark(&self, state: &W::State) -> bool {
        self.marks.has(digest(state))
    }

    /// Checks the properties of state `number`, whose successors are `steps`.
    pub(super) fn confirm(
        &self,
        number: usize,
        state: &W::State,
        steps: &[Option<W::State>],
    ) -> Result<(), String> {
        if !self.has_mark(state) {
            return Err("this state differs from the one that the certificate recorded".into());
        }
        let holds = |property: &&Property<W>| (property.condition)(self.model, state);
        let is_last = steps.iter().all(Option::is_none);
        let terminal = self.terminal.iter().filter(|_| is_last);
        if let Some(property) = self.always.iter().chain(terminal).find(|property| !holds(property))
        {
            return Err(format!("`{}` does not hold", property.name));
        }
        let examples = self.sometimes.iter().filter(|(example, _)| *example == number);
        match examples.map(|(_, property)| property).find(|property| !holds(property)) {
            Some(property) => Err(format!("`{}` does not hold in its example", property.name)),
            None => Ok(()),
        }
    }

    /// Summarizes a successful verification that covered `states` states.
    pub(super) fn confirmed(&self, states: usize) -> Confirmed {
        let always = self.always.len() + self.terminal.len();
        Confirmed { states, always, sometimes: self.sometimes.len() }
    }
}

/// A state on the traversal's current path.
struct Level<S> {
    /// The state's successors, by action index.
    steps: Vec<Option<(Fingerprint, S)>>,
    /// The index of the action being followed.
    taken: usize,
    /// The number of steps from this state to a finished state, according to the certificate. It is
    /// 0 if the model does not check distances.
    distance: usize,
}

struct Walk<'a, W: Model> {
    model: &'a W,
    finished: Finished<'a, W>,
    fingerprints: Fingerprints,
    /// The states visited so far, each with its stated distance to a finished state.
    reached: HashMap<Fingerprint, usize, BuildHasherDefault<Mix>>,
    levels: Vec<Level<W::State>>,
}

/// Verifies a whole certificate against a model.
pub(super) fn verify<W: Model<State: Clone + Hash, Action: Debug>>(
    model: &W,
    finished: Finished<'_, W>,
    certificate: &Certificate,
) -> Result<Confirmed, Fault> {
    let mut claims = Claims::new(model, certificate)?;
    if finished.is_some() {
        claims.terminal.clear(); // "can always finish" implies the dead-end properties
    }
    let (reached, fingerprints) = (HashMap::default(), Fingerprints::default());
    let mut walk = Walk { model, finished, fingerprints, reached, levels: Vec::new() };
    walk.enter(steps(model, None), 0);
    let mut distances = Varints(&certificate.distances);
    for (number, record) in certificate.records().enumerate() {
        let distance = if finished.is_some() { distances.next().unwrap_or(0) } else { 0 };
        let mut step = || -> Result<(), String> {
            (0..record.up).try_for_each(|_| walk.leave())?;
            let state = walk.step(record.place, distance)?;
            let steps = steps(model, Some(&state));
            claims.confirm(number, &state, &steps)?;
            walk.enter(steps, distance);
            Ok(())
        };
        step().map_err(|what| walk.fault(number, what))?;
    }
    let confirmed = claims.confirmed(walk.reached.len());
    while !walk.levels.is_empty() {
        walk.leave().map_err(|what| walk.fault(confirmed.states, what))?;
    }
    let always = confirmed.always + usize::from(finished.is_some());
    Ok(Confirmed { always, ..confirmed })
}

impl<W: Model<State: Clone + Hash, Action: Debug>> Walk<'_, W> {
    /// Takes the action with index `place`. Fails unless it leads to an unvisited state.
    fn step(&mut self, place: usize, distance: usize) -> Result<W::State, String> {
        let level = self.levels.last_mut().ok_or("the tree is damaged")?;
        level.taken = place;
        let step = level.steps.get(place).and_then(Option::as_ref);
        let (fingerprint, state) = step.ok_or("the model has no such step")?;
        if self.reached.insert(*fingerprint, distance).is_some() {
            return Err("the certificate lists this state twice".into());
        }
        if distance == 0 && self.finished.is_some_and(|finished| !finished(self.model, state)) {
            return Err("the certificate wrongly marks this state as finished".into());
        }
        Ok(state.clone())
    }

    /// Pushes a state with these successors on the path.
    fn enter(&mut self, steps: Vec<Option<W::State>>, distance: usize) {
        let steps = steps.into_iter();
        let steps = steps.map(|step| step.map(|state| (self.fingerprints.of(&state), state)));
        self.levels.push(Level { steps: steps.collect(), taken: 0, distance });
    }

    /// Pops a state off the path, and checks that all its successors were reached.
    fn leave(&mut self) -> Result<(), String> {
        let level = self.levels.last_mut().ok_or("the tree is damaged")?;
        let mut is_nearer = level.distance == 0;
        for (place, step) in level.steps.iter().enumerate() {
            let Some((fingerprint, _)) = step else { continue };
            level.taken = place;
            let distance = self.reached.get(fingerprint);
            is_nearer |= *distance.ok_or("the certificate lacks this state")? < level.distance;
        }
        if !is_nearer {
            return Err("the previous state has no step towards a finished state".into());
        }
        self.levels.pop();
        Ok(())
    }

    /// Builds an error for the end of the current path.
    fn fault(&self, number: usize, what: String) -> Fault {
        let places: Vec<_> = self.levels.iter().map(|level| level.taken).collect();
        Fault::at(self.model, number, &places, &what)
    }
}
