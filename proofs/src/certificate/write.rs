//! Builds a certificate from a model.

use super::bytes::{Marks, to_bytes};
use super::{Certificate, Fingerprints, Finished, ModelHeader, Record, steps};
use crate::checker::graph::Graph;
use crate::checker::intern::{Mix, digest};
use stateright::{Expectation, Model};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt::Debug;
use std::hash::{BuildHasherDefault, Hash};

/// Traverses a model depth first, and records the tree as a certificate.
pub(super) fn write<W>(
    model: &W,
    finished: Finished<'_, W>,
    (name, configuration): (&str, String),
) -> Certificate
where
    W: Model<State: Clone + Debug + Hash + PartialEq, Action: Clone + Debug + PartialEq>,
{
    let distances = finished.map_or(HashMap::new(), |finished| {
        let graph = Graph::of(model);
        let distances = graph.distances(|state| finished(model, state));
        graph.states().map(digest).zip(distances).collect()
    });
    let (mut records, mut digests, mut examples) = (Vec::new(), Vec::new(), BTreeMap::new());
    let mut sought = model.properties();
    sought.retain(|property| property.expectation == Expectation::Sometimes);

    let fingerprints = Fingerprints::default();
    let mut reached: HashSet<_, BuildHasherDefault<Mix>> = HashSet::default();
    let mut levels = vec![steps(model, None).into_iter().enumerate()];
    let mut up = 0;
    while let Some(level) = levels.last_mut() {
        let Some((place, step)) = level.next() else {
            levels.pop();
            up += 1;
            continue;
        };
        let Some(state) = step.filter(|state| reached.insert(fingerprints.of(state))) else {
            continue;
        };
        sought.retain(|property| {
            let holds = (property.condition)(model, &state);
            if holds {
                examples.insert(property.name.to_string(), records.len());
            }
            !holds
        });
        records.push(Record { up: std::mem::take(&mut up), place });
        digests.push(digest(&state));
        levels.push(steps(model, Some(&state)).into_iter().enumerate());
    }

    // A state that can never finish gets distance 0, which verification then rejects.
    let distance = |digest| distances.get(digest).copied().flatten().unwrap_or(0);
    let distances = match finished {
        Some(_) => to_bytes(digests.iter().map(distance)),
        None => Vec::new(),
    };
    let (width, tree) = tree(&records);
    let marks = Marks::of(&digests).to_bytes();
    let heading = ModelHeader {
        model: name.to_string(),
        configuration,
        states: records.len(),
        examples,
        width,
        bytes: [tree.len(), marks.len(), distances.len()],
    };
    Certificate { heading, tree, marks, distances }
}

/// Encodes the records of the state tree. Returns the radix used to pack each record into one
/// number, and the encoded bytes.
pub(super) fn tree(records: &[Record]) -> (usize, Vec<u8>) {
    let width = records.iter().map(|record| record.place + 1).max().unwrap_or(1);
    (width, to_bytes(records.iter().map(|record| record.up * width + record.place)))
}
