//! Says in plain words what a successful check has shown.

use super::list::wrapped;
use chainring_proofs::checker::run::{Expectation, Report};
use chainring_proofs::claim::{self, Claim};
use chainring_proofs::internal::catalogue::{ActorSystem, Config, Model};

const SERIALIZABLE: &str = "strictly serializable";

/// The properties that matter most to a client, each with its words.
const PROMISES: [(&str, &str); 4] = [
    (Claim::Linearizable.name(), "linearizable"),
    (SERIALIZABLE, SERIALIZABLE),
    (Claim::Held.name(), "no acknowledged write is lost"),
    (Claim::AtMostOnce.name(), "no write takes effect twice"),
];

/// Says what holds in these models, none of which has failed.
pub fn summary(reports: &[Report]) -> String {
    let models = |property| reports.iter().filter(|it| it.verdict(property).is_some()).count();
    let promises = PROMISES.iter().filter_map(|(property, words)| match models(property) {
        0 => None,
        models if models == reports.len() => Some(words.to_string()),
        models => Some(format!("{words} (in {models} of them)")),
    });
    let mut promises = Vec::from_iter(promises);
    let Some(last) = promises.pop() else {
        let mut all = Vec::new();
        for (_, sentence) in reports.iter().flat_map(sentences) {
            all.extend(Some(sentence).filter(|it| !all.contains(it)));
        }
        return wrapped(&all.join(" "), "");
    };
    let first = if promises.is_empty() { String::new() } else { promises.join(", ") + ", and " };
    wrapped(&format!("What holds: {first}{last}. -v explains each safety property."), "")
}

/// Says that "no write is lost" has an exception, if one of these models re-bootstraps its chain.
pub fn exception(models: &[Model]) -> Option<String> {
    let is_lossy =
        |entry: &&ActorSystem| matches!(&entry.config, Config::Chain(config) if config.anew);
    let names = Vec::from_iter(
        models.iter().filter_map(Model::actors).filter(is_lossy).map(|entry| entry.name),
    );
    let sentence = "The writes that an operator gives up by a re-bootstrap do not count, in";
    (!names.is_empty()).then(|| wrapped(&format!("{sentence} {}.", names.join(", ")), ""))
}

/// Explains each property that must always hold in a model.
pub fn of_properties(report: &Report) -> String {
    let explain = |(property, sentence)| wrapped(&format!("{property}: {sentence}"), "    ");
    sentences(report).map(explain).collect::<Vec<_>>().join("\n")
}

fn sentences(report: &Report) -> impl Iterator<Item = (&'static str, &'static str)> {
    let always = report.properties.iter().filter(|it| it.expectation != Expectation::Sometimes);
    always.filter_map(|it| Some((it.property, claim::sentence(it.property)?)))
}
