//! Certificates: all states of a model, in a form that is verified without a search.
//!
//! A certificate lists a model's reachable states as a tree. Each state takes a few bytes: its
//! parent, and the index of the action that leads to it. Verification replays the tree with this
//! program's handlers, and confirms that
//!
//! 1. every record leads to a state, and no two records lead to the same state;
//! 2. every *always* property holds in every state;
//! 3. the certificate contains every initial state, and every successor of each of its states;
//! 4. there are as many states as the certificate says, and every *sometimes* property holds in the
//!    state that is named as its example;
//! 5. on a lossy network, each state has a stated distance to a finished state, and a successor
//!    with a smaller distance (*can always finish*).
//!
//! Point 3 guarantees that no reachable state is missing, no matter how the certificate was
//! produced.
//!
//! # Why depth first
//!
//! The tree is written in depth-first order. When the traversal leaves a state for the last time,
//! it has visited all the state's successors. The verifier checks point 3 at that moment, with the
//! path at hand for an error message, and keeps only the current path and a set of fingerprints. A
//! tree in another order is rejected.
//!
//! # What is trusted
//!
//! - The model: its actors' handlers, its `actions` and `next_state`, and the reductions that are
//!   part of it ([`reduce`](crate::checker::reduce)). The search uses the same code. The search
//!   itself is not trusted: neither its threads, its order, its set of visited states nor its
//!   verdicts.
//! - Fingerprints. A missing state goes unnoticed if its fingerprint collides with another state's.
//!   The verifier's fingerprints have 128 bits and fresh random keys in each run, so the
//!   probability of a collision among a million states is 10⁻²⁷. However, like the search's
//!   fingerprints, they are computed from 64-bit digests of a state's parts. The program checks for
//!   digest collisions among [interned](crate::checker::intern) parts, but not among client
//!   histories: for a million distinct histories the probability is 3 · 10⁻⁸.
//! - The compiler and the hardware.
//!
//! # What it costs
//!
//! Verification is no faster than a search: it takes the same steps, on one thread per model. It
//! only requires less trust. An *audit* saves time by checking a random sample of states. It skips
//! the fifth point, and does not notice a state that is listed twice.
//!
//! An audit has no set of all states in which to look up successors, so the certificate
//! includes *marks*: a hash filter with 64 bits per state, in which each state sets one bit. An
//! audit that meets a missing state detects it with probability 63/64. A forger could set the marks
//! of hidden states, so an audit protects only against mistakes and changed code. (Full
//! verification checks the marks too, so that a certificate of different code fails at the first
//! state that differs. It does not need them to find a missing state.)
//!
//! # The file
//!
//! A file starts with a line of JSON ([`FileHeader`]). Each model then has a line of JSON
//! ([`ModelHeader`]) and three sections of the lengths given there: the tree, the marks, and the
//! distances of point 5. All are varints with 7 bits per byte. For any input, verification takes
//! time and memory proportional to its size.

mod audit;
mod bytes;
#[cfg(test)]
mod tests;
mod verify;
mod write;

use crate::checker::explore::Erased;
use crate::models::{self, ActorSystem, Steps};
use crate::runs::AnyMutant;
use bytes::{Varints, line, take};
use chainring_model::Mechanism;
use serde::{Deserialize, Serialize};
use stateright::Model;
use std::collections::BTreeMap;
use std::fmt::{self, Debug, Display, Formatter};
use std::hash::{BuildHasher, Hash, RandomState};

pub use crate::compat::entry::is_possible;

// Aliases for compatibility with earlier releases.
pub use self::{FileHeader as Opening, ModelHeader as Heading};

/// The version of the file format.
const FORMAT: u32 = 1;

/// The first line of a file.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct FileHeader {
    /// The version of the file format.
    pub certificates: u32,
    /// The version of the program that wrote the file.
    pub chainring: String,
}

/// The header of one model's certificate.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ModelHeader {
    /// The model's name.
    pub model: String,
    /// A description of the model's actors and bounds.
    pub configuration: String,
    /// The number of states.
    pub states: usize,
    /// For each *sometimes* property, the depth-first index of a state that satisfies the property.
    pub examples: BTreeMap<String, usize>,
    /// The radix with which each `Record` of the state tree is packed into one number:
    /// `up * width + place`.
    width: usize,
    /// The byte lengths of the three sections after this header: the state tree, the hash filter,
    /// and each state's distance to a finished state.
    bytes: [usize; 3],
}

/// A model's certificate.
#[derive(Clone, Debug)]
pub struct Certificate {
    /// The model's name, state count and examples.
    pub heading: ModelHeader,
    tree: Vec<u8>,
    marks: Vec<u8>,
    distances: Vec<u8>,
}

/// A node of the state tree: how to reach its state from the previous state in depth-first order.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
struct Record {
    /// The number of tree levels to backtrack from the previous state.
    up: usize,
    /// The index of the action to take after backtracking. For an initial state, this is its index
    /// among the initial states.
    place: usize,
}

/// The summary of a successful verification.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Confirmed {
    /// The number of states checked.
    pub states: usize,
    /// The number of `always` properties confirmed.
    pub always: usize,
    /// The number of `sometimes` properties confirmed.
    pub sometimes: usize,
}

/// The sample of states that an audit checks.
#[derive(Clone, Copy, Debug)]
pub struct Sample {
    /// The fraction of states to check, in parts per million.
    pub in_a_million: u64,
    /// The random seed that selects the states.
    pub seed: u64,
}

/// An error found in a certificate.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Fault {
    /// The index of the state at which verification failed.
    pub state: usize,
    /// The action indices that lead to the offending state, such as `0/3/1`. `None` if the error
    /// concerns no particular state.
    pub path: Option<String>,
    /// A description of the error.
    pub what: String,
}

/// A predicate for states with no work left. `None` unless the model checks that such a state is
/// always reachable.
type Finished<'a, W> = Option<&'a dyn Fn(&W, &<W as Model>::State) -> bool>;

impl ActorSystem {
    /// Builds a certificate by visiting all states. Properties are not checked here; a violation
    /// makes verification fail.
    ///
    /// # Errors
    /// When the model checks liveness, which is a property of runs.
    pub fn certificate(&self) -> Result<Certificate, String> {
        self.check_is_certifiable()?;
        let model = self.erased(None, self.reductions());
        Ok(write::write(&model, finished(self), (self.name, self.configuration())))
    }

    /// Checks that the model can have a certificate.
    ///
    /// # Errors
    /// When the model checks liveness, which is a property of runs.
    pub fn check_is_certifiable(&self) -> Result<(), String> {
        match self.steps {
            Steps::Fair => {
                Err(format!("`{}` checks liveness, which a certificate cannot cover", self.name))
            }
            Steps::Whole | Steps::Graph | Steps::CrashPoints(_) => Ok(()),
        }
    }
}

impl Certificate {
    /// Verifies the whole certificate, or audits a `sample` of it. If `lacks` is set, verifies
    /// against the mutant without that mechanism.
    ///
    /// # Errors
    /// Returns the first mismatch between the certificate and the model.
    pub fn verify(
        &self,
        lacks: Option<Mechanism>,
        sample: Option<Sample>,
    ) -> Result<Confirmed, Fault> {
        let ModelHeader { model, configuration, .. } = &self.heading;
        // The mutant that sends before it saves changes no handler. Its defect is in its own
        // catalogue entry, so prefer the mutant's entry.
        let mutant = lacks.map(|lacks| AnyMutant::from(lacks).system);
        let entry = mutant.filter(|it| it.name == *model).or_else(|| models::find(model));
        let entry = entry.ok_or_else(|| Fault::new("this program has no such model"))?;
        entry.check_is_certifiable().map_err(Fault::new)?;
        let ours = entry.configuration();
        if *configuration != ours {
            return Err(Fault::new(format!("it covers {configuration}; this model is {ours}")));
        }
        let model = entry.erased(lacks.map(Into::into), entry.reductions());
        match sample {
            None => verify::verify(&model, finished(&entry), self),
            Some(sample) => audit::audit(&model, sample, self),
        }
    }

    /// Decodes the tree's records, in order.
    fn records(&self) -> impl Iterator<Item = Record> {
        let width = self.heading.width.max(1);
        Varints(&self.tree).map(move |number| Record { up: number / width, place: number % width })
    }

    /// Encodes the certificate for a file.
    pub fn to_bytes(&self) -> Vec<u8> {
        let sections = [&self.tree, &self.marks, &self.distances];
        let heading = ModelHeader { bytes: sections.map(Vec::len), ..self.heading.clone() };
        let mut bytes = bytes::to_line(&heading);
        sections.into_iter().for_each(|section| bytes.extend(section));
        bytes
    }
}

/// Returns the first line of a certificate file.
pub fn opening() -> Vec<u8> {
    let chainring = env!("CARGO_PKG_VERSION").to_string();
    bytes::to_line(&FileHeader { certificates: FORMAT, chainring })
}

/// Parses a certificate file.
///
/// # Errors
/// When the file is damaged, has no certificate header, or has an unsupported format.
pub fn read(mut file: &[u8]) -> Result<(FileHeader, Vec<Certificate>), String> {
    let opening: FileHeader = line(&mut file).ok_or("it has no certificate header")?;
    if opening.certificates != FORMAT {
        let (theirs, by) = (opening.certificates, opening.chainring);
        return Err(format!(
            "it has format {theirs}, from Chainring {by:?}; this program reads format {FORMAT}"
        ));
    }
    let mut certificates = Vec::new();
    while !file.is_empty() {
        let certificate = (|| {
            let heading: ModelHeader = line(&mut file)?;
            // Reject control characters: these names are printed, and a terminal would interpret
            // them.
            let names = [&heading.model, &heading.configuration];
            if names.iter().any(|name| name.contains(char::is_control)) {
                return None;
            }
            let [tree, marks, distances] = heading.bytes.map(|length| take(&mut file, length));
            let (tree, marks, distances) = (tree?, marks?, distances?);
            Some(Certificate { heading, tree, marks, distances })
        })();
        let damaged = || format!("it is damaged after its first {} models", certificates.len());
        let certificate = certificate.ok_or_else(damaged)?;
        certificates.push(certificate);
    }
    Ok((opening, certificates))
}

impl Fault {
    /// Creates an error that concerns no particular state.
    pub fn new(what: impl Into<String>) -> Self {
        Fault { state: 0, path: None, what: what.into() }
    }

    /// Creates an error for the state at the end of a path of action indices.
    fn at<W>(model: &W, state: usize, places: &[usize], what: &str) -> Self
    where
        W: Model<Action: Debug>,
    {
        let last = places.split_last().and_then(|(last, before)| {
            let mut from = None;
            for place in before {
                from = step(model, from.as_ref(), *place);
            }
            let mut actions = Vec::new();
            model.actions(&from?, &mut actions);
            Some(model.format_action(actions.get(*last)?))
        });
        let last = last.unwrap_or_else(|| "the beginning".to_string());
        let path = places.iter().map(usize::to_string).collect::<Vec<_>>().join("/");
        Fault { state, path: Some(path), what: format!("after {last}: {what}") }
    }
}

impl Display for Fault {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.path {
            Some(_) => write!(f, "at state {}, {}", self.state, self.what),
            None => f.write_str(&self.what),
        }
    }
}

/// Returns the predicate for states with no work left, if the model checks that such a state is
/// always reachable.
fn finished(entry: &ActorSystem) -> Finished<'static, Erased> {
    (entry.steps == Steps::Graph).then_some(&Erased::is_finished)
}

/// Returns a state's successors by action index, or the initial states if `from` is `None`.
fn steps<W: Model>(model: &W, from: Option<&W::State>) -> Vec<Option<W::State>> {
    let Some(from) = from else { return model.init_states().into_iter().map(Some).collect() };
    let mut actions = Vec::new();
    model.actions(from, &mut actions);
    actions.into_iter().map(|action| model.next_state(from, action)).collect()
}

/// Returns one successor by action index, or an initial state if `from` is `None`.
fn step<W: Model>(model: &W, from: Option<&W::State>, place: usize) -> Option<W::State> {
    let Some(from) = from else { return model.init_states().into_iter().nth(place) };
    let mut actions = Vec::new();
    model.actions(from, &mut actions);
    model.next_state(from, actions.into_iter().nth(place)?)
}

/// A 128-bit hash of a state.
type Fingerprint = [u64; 2];

/// Computes fingerprints, with fresh random keys in each run.
#[derive(Default)]
struct Fingerprints([RandomState; 2]);

impl Fingerprints {
    fn of(&self, state: &impl Hash) -> Fingerprint {
        [self.0[0].hash_one(state), self.0[1].hash_one(state)]
    }
}
