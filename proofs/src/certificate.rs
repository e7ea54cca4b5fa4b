//! Certificates: all states of a model, in a form that is verified without a search.
//!
//! A certificate lists the reachable states of a model as a tree. A state is a few bytes: from
//! which other state it is reached, and by which of that state's actions. To verify it is to walk
//! this tree through the handlers of the program at hand, and to confirm that
//!
//! 1. every record leads to a state, and no two to the same one;
//! 2. every *always* property holds in every state;
//! 3. every state in which the model may begin is in the certificate, and so is every state that a
//!    step leads to from one that is;
//! 4. there are as many states as the certificate says, and every *sometimes* property holds in the
//!    state that is named as its example;
//! 5. where messages are lost for good, each state is some steps away from one in which all is
//!    finished, and one of its steps leads to a state that is fewer steps away (*can always
//!    finish*).
//!
//! By 3 no reachable state is missing, whatever program has written the certificate, and how.
//!
//! # Why depth first
//!
//! The tree is written as a depth-first walk meets it. When such a walk leaves a state for good, it
//! has been at all states that the state's steps lead to. So the verifier confirms 3 at that
//! moment, with the way to the culprit at hand, and keeps no more than the states on the way and a
//! set of fingerprints. A tree in another order is refused.
//!
//! # What is trusted
//!
//! - The model: its actors' handlers, its `actions` and `next_state`, and the reductions that are
//!   part of it ([`reduce`](crate::checker::reduce)). The search uses the same ones. Nothing is
//!   trusted of the search: its threads, its order, its set of states, its verdicts.
//! - Fingerprints. A state that is missing goes unnoticed if it has the fingerprint of another one.
//!   Here they have 128 bits, with keys that are drawn anew in each run: for a million states the
//!   probability is 10⁻²⁷. But they are made of digests of 64 bits of a state's parts, as those of
//!   the search are. For parts that are [stored once](crate::checker::intern) the program checks
//!   that no two have the same digest. For clients' histories it does not: for a million different
//!   ones the probability is 3 · 10⁻⁸.
//! - The compiler, and the machine.
//!
//! # What it costs
//!
//! To verify is no faster than to search: the same steps are taken, by one thread a model. What it
//! saves is trust. What saves time is an *audit*. It walks to some states at random, and asks of
//! each what is asked above, but for the fifth point. It has no set of all states to look for
//! successors in, so the certificate has *marks*: a table in which each state sets one of 64 bits
//! for each state that there is. An audit that comes upon a missing state notices that with a
//! probability of 63/64. But marks are the certificate's own word, and a forger could leave the
//! marks of a few hidden states: an audit is against mistakes and against other code. (Verifying
//! looks at the marks, too, so that a certificate of other code fails where the first state
//! differs. It needs none of them to find a missing one.)
//!
//! # The file
//!
//! A line of JSON ([`Opening`]); then for each model a line of JSON ([`Heading`]), and as many
//! bytes as that says: of the tree, of the marks, and of the distances of the fifth point. All of
//! these are numbers of 7 bits a byte. Whatever the bytes are, verifying them takes work and memory
//! in proportion to their number.

mod audit;
mod bytes;
#[cfg(test)]
mod tests;
mod verify;
mod write;

use crate::catalogue::{self, Entry, Steps};
use crate::checker::explore::Erased;
use crate::mutants;
use bytes::{Numbers, line, take};
use chainring_model::Mechanism;
use serde::{Deserialize, Serialize};
use stateright::Model;
use std::collections::BTreeMap;
use std::fmt::{self, Debug, Display, Formatter};
use std::hash::{BuildHasher, Hash, RandomState};

/// The version of the file's form.
const FORMAT: u32 = 1;

/// The first line of a file.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Opening {
    /// The version of the file's form.
    pub certificates: u32,
    /// The version of the program that has written it.
    pub chainring: String,
}

/// What a certificate says of its model.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Heading {
    /// The model's name.
    pub model: String,
    /// What it consists of.
    pub configuration: String,
    /// How many states it has.
    pub states: usize,
    /// Of each *sometimes* property, the number of a state in which it holds; from 0, in the order
    /// of the tree.
    pub examples: BTreeMap<String, usize>,
    /// A record of the tree is the number `up * width + place`.
    width: usize,
    /// How many bytes of tree, marks and distances follow.
    bytes: [usize; 3],
}

/// A model's certificate.
#[derive(Clone, Debug)]
pub struct Certificate {
    /// What it says.
    pub heading: Heading,
    tree: Vec<u8>,
    marks: Vec<u8>,
    distances: Vec<u8>,
}

/// How a state is reached.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
struct Record {
    /// How many states the walk leaves before it takes the next step.
    up: usize,
    /// The step's place among the actions of the state that the walk is at then. Of a state in
    /// which the model may begin, its place among those.
    place: usize,
}

/// What was confirmed of a certificate.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Confirmed {
    /// In how many states.
    pub states: usize,
    /// How many properties hold always.
    pub always: usize,
    /// How many hold sometimes.
    pub sometimes: usize,
}

/// Which part of a certificate an audit looks at.
#[derive(Clone, Copy, Debug)]
pub struct Sample {
    /// How many states of a million.
    pub in_a_million: u64,
    /// Chance begins with it: the same seed means the same states.
    pub seed: u64,
}

/// Where a certificate is wrong.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Fault {
    /// The number of the state that the walk had come to.
    pub state: usize,
    /// The way to the state that is meant, as the Explorer takes it; nothing where no state is.
    pub path: Option<String>,
    /// What is wrong.
    pub what: String,
}

/// In which states all is finished, of a model of which it is claimed that it can always finish.
type Finished<'a, W> = Option<&'a dyn Fn(&W, &<W as Model>::State) -> bool>;

impl Certificate {
    /// Walks through all states of a model. Whether its properties hold is not asked; if they do
    /// not, the certificate cannot be verified.
    ///
    /// # Errors
    /// Where a model is asked about its runs, rather than about its states.
    pub fn of(entry: &Entry) -> Result<Certificate, String> {
        is_possible(entry)?;
        let model = entry.erased(None.into(), entry.reductions());
        Ok(write::write(&model, finished(entry), (entry.name, entry.configuration())))
    }

    /// Confirms all that is claimed, or, in an audit, some of it; of the protocol as it is, or
    /// without a mechanism.
    ///
    /// # Errors
    /// At the first thing that is not as the certificate says.
    pub fn verify(
        &self,
        lacks: Option<Mechanism>,
        sample: Option<Sample>,
    ) -> Result<Confirmed, Fault> {
        let Heading { model, configuration, .. } = &self.heading;
        // What one mutant lacks is not in a handler: its model takes other steps.
        let mutant = lacks.map(|lacks| mutants::of(lacks).entry);
        let entry = mutant.filter(|it| it.name == *model).or_else(|| catalogue::find(model));
        let entry = entry.ok_or_else(|| Fault::new("this program has no such model"))?;
        is_possible(&entry).map_err(Fault::new)?;
        let ours = entry.configuration();
        if *configuration != ours {
            return Err(Fault::new(format!("it is of {configuration}; here the model is {ours}")));
        }
        let model = entry.erased(lacks.into(), entry.reductions());
        match sample {
            None => verify::verify(&model, finished(&entry), self),
            Some(sample) => audit::audit(&model, sample, self),
        }
    }

    /// How each state is reached, in order.
    fn records(&self) -> impl Iterator<Item = Record> {
        let width = self.heading.width.max(1);
        Numbers(&self.tree).map(move |number| Record { up: number / width, place: number % width })
    }

    /// The certificate as a file has it.
    pub fn to_bytes(&self) -> Vec<u8> {
        let sections = [&self.tree, &self.marks, &self.distances];
        let heading = Heading { bytes: sections.map(Vec::len), ..self.heading.clone() };
        let mut bytes = bytes::to_line(&heading);
        sections.into_iter().for_each(|section| bytes.extend(section));
        bytes
    }
}

/// Whether there can be a certificate of a model.
///
/// # Errors
/// Where a model is asked about its runs, rather than about its states.
pub fn is_possible(entry: &Entry) -> Result<(), String> {
    match entry.steps {
        Steps::Fair => {
            Err(format!("`{}` is about runs, and a certificate is about states", entry.name))
        }
        Steps::Whole | Steps::Graph | Steps::CrashPoints(_) => Ok(()),
    }
}

/// The first line of a file that this program writes.
pub fn opening() -> Vec<u8> {
    let chainring = env!("CARGO_PKG_VERSION").to_string();
    bytes::to_line(&Opening { certificates: FORMAT, chainring })
}

/// Reads a file.
///
/// # Errors
/// A sentence, where it is no file of certificates, or not of a form that this program reads.
pub fn read(mut file: &[u8]) -> Result<(Opening, Vec<Certificate>), String> {
    let opening: Opening = line(&mut file).ok_or("it does not begin as certificates do")?;
    if opening.certificates != FORMAT {
        let (theirs, by) = (opening.certificates, opening.chainring);
        return Err(format!(
            "it has form {theirs}, of Chainring {by:?}; this program reads form {FORMAT}"
        ));
    }
    let mut certificates = Vec::new();
    while !file.is_empty() {
        let certificate = (|| {
            let heading: Heading = line(&mut file)?;
            // Names are printed, and a terminal obeys control characters.
            let names = [&heading.model, &heading.configuration];
            if names.iter().any(|name| name.contains(char::is_control)) {
                return None;
            }
            let [tree, marks, distances] = heading.bytes.map(|length| take(&mut file, length));
            let (tree, marks, distances) = (tree?, marks?, distances?);
            Some(Certificate { heading, tree, marks, distances })
        })();
        let damaged = || format!("it is damaged behind its first {} models", certificates.len());
        let certificate = certificate.ok_or_else(damaged)?;
        certificates.push(certificate);
    }
    Ok((opening, certificates))
}

impl Fault {
    /// Something is wrong with a certificate, and with no state of it.
    pub fn new(what: impl Into<String>) -> Self {
        Fault { state: 0, path: None, what: what.into() }
    }

    /// Something is wrong where these steps lead.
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

/// Returns the test for finished states, if the model claims that it can always reach one.
fn finished(entry: &Entry) -> Finished<'static, Erased> {
    (entry.steps == Steps::Graph).then_some(&Erased::is_finished)
}

/// Where the steps of a state lead, by their places among its actions; without a state, where the
/// model begins.
fn steps<W: Model>(model: &W, from: Option<&W::State>) -> Vec<Option<W::State>> {
    let Some(from) = from else { return model.init_states().into_iter().map(Some).collect() };
    let mut actions = Vec::new();
    model.actions(from, &mut actions);
    actions.into_iter().map(|action| model.next_state(from, action)).collect()
}

/// Where one of these steps leads.
fn step<W: Model>(model: &W, from: Option<&W::State>, place: usize) -> Option<W::State> {
    let Some(from) = from else { return model.init_states().into_iter().nth(place) };
    let mut actions = Vec::new();
    model.actions(from, &mut actions);
    model.next_state(from, actions.into_iter().nth(place)?)
}

/// What tells states apart.
type Fingerprint = [u64; 2];

/// Makes fingerprints, others in each run.
#[derive(Default)]
struct Fingerprints([RandomState; 2]);

impl Fingerprints {
    fn of(&self, state: &impl Hash) -> Fingerprint {
        [self.0[0].hash_one(state), self.0[1].hash_one(state)]
    }
}
