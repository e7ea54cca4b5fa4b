//! Audits a random sample of a certificate's states.

use super::verify::Claims;
use super::{Certificate, Confirmed, Fault, Sample, step, steps};
use crate::simulate::dice::SeededRng;
use stateright::Model;
use std::fmt::Debug;
use std::hash::Hash;

/// The current path: its action indices, and the prefix of its states computed so far.
struct Path<S> {
    places: Vec<usize>,
    states: Vec<S>,
}

/// Checks a random sample of states, and the example state that the certificate gives for every
/// `sometimes` property.
pub(super) fn audit<W: Model<State: Hash, Action: Debug>>(
    model: &W,
    sample: Sample,
    certificate: &Certificate,
) -> Result<Confirmed, Fault> {
    let claims = Claims::new(model, certificate)?;
    let mut rng = SeededRng::new(sample.seed);
    let mut path = Path { places: Vec::new(), states: Vec::new() };
    let mut looked_at = 0;
    let beginnings = path.confirm_steps(&claims, &steps(model, None));
    beginnings.map_err(|what| Fault::at(model, 0, &path.places, what))?;
    for (number, record) in certificate.records().enumerate() {
        let kept = path.places.len().checked_sub(record.up);
        path.places.truncate(kept.ok_or_else(|| Fault::new("the tree is damaged"))?);
        path.states.truncate(path.places.len());
        path.places.push(record.place);
        if rng.chance(sample.in_a_million) || claims.is_example(number) {
            let confirmed = path.confirm(model, &claims, number);
            confirmed.map_err(|what| Fault::at(model, number, &path.places, &what))?;
            looked_at += 1;
        }
    }
    Ok(claims.confirmed(looked_at))
}

impl<S: Hash> Path<S> {
    /// Computes the last state of the path, and checks its properties and successors.
    fn confirm<W>(&mut self, model: &W, claims: &Claims<'_, W>, number: usize) -> Result<(), String>
    where
        W: Model<State = S>,
    {
        for place in &self.places[self.states.len()..] {
            let next = step(model, self.states.last(), *place);
            self.states.push(next.ok_or("the model has no such step")?);
        }
        let state = self.states.last().ok_or("the tree is damaged")?;
        let steps = steps(model, Some(state));
        claims.confirm(number, state, &steps)?;
        Ok(self.confirm_steps(claims, &steps)?)
    }

    /// Checks that the certificate has each successor. On failure, extends the path to the missing
    /// successor.
    fn confirm_steps<W>(
        &mut self,
        claims: &Claims<'_, W>,
        steps: &[Option<S>],
    ) -> Result<(), &'static str>
    where
        W: Model<State = S>,
    {
        let is_lacking = |step: &Option<S>| step.as_ref().is_some_and(|it| !claims.has_mark(it));
        let Some(place) = steps.iter().position(is_lacking) else { return Ok(()) };
        self.places.push(place);
        Err("the certificate lacks this state")
    }
}
