//! Selects models by the names and patterns of a command line.

use super::{Effort, Model, all, controls, custom, quick};
use chainring_commands::internal::cold;
use std::collections::BTreeSet;

/// The pattern that means all models of components.
const COMPONENTS: &str = "components";

/// Returns the models that match `patterns`, or all that check safety if there is no pattern.
/// `chain-one` is the model of that name. `chain` is no model's name, so it means all models whose
/// names begin with `chain-`. `chain-v*` means all whose names begin with `chain-v`. A component's
/// family is selected whole, also if one of its models has the family's name.
///
/// # Errors
/// When a pattern matches no model. The message suggests similar names.
pub fn select(patterns: &[String], effort: Effort) -> Result<Vec<Model>, String> {
    select_among(all(), patterns, effort)
}

/// Selects among the liveness models, with the patterns of [`select`].
///
/// # Errors
/// When a pattern matches no liveness model.
pub fn select_endings(patterns: &[String], effort: Effort) -> Result<Vec<Model>, String> {
    let (endings, others): (Vec<_>, Vec<_>) = all().into_iter().partition(Model::is_of_liveness);
    let is_other = |pattern: &&String| others.iter().any(|model| model.name() == **pattern);
    if let Some(other) = patterns.iter().find(is_other) {
        let names = Vec::from_iter(endings.iter().map(Model::name)).join(", ");
        return Err(format!("`{other}` has no liveness properties. These models have: {names}"));
    }
    let every = ["*".to_string()];
    select_among(endings, if patterns.is_empty() { &every } else { patterns }, effort)
}

/// Works like [`select`] on some of the models.
pub(crate) fn select_among(
    mut models: Vec<Model>,
    patterns: &[String],
    effort: Effort,
) -> Result<Vec<Model>, String> {
    if patterns.is_empty() {
        models.retain(|model| !model.is_of_liveness() && model.effort() <= effort);
        return Ok(models);
    }
    let mut chosen = BTreeSet::new();
    for pattern in patterns {
        let matching = matching(&models, pattern);
        if matching.is_empty() {
            return Err(unknown(pattern));
        }
        let is_wanted = |model: &&Model| model.name() == pattern || model.effort() <= effort;
        chosen.extend(matching.into_iter().filter(is_wanted).map(Model::name));
    }
    models.retain(|model| chosen.contains(model.name()));
    if models.is_empty() {
        return Err(format!(
            "`{}` matches only models that take minutes each: add --deep, or give a full name",
            patterns.join(" ")
        ));
    }
    Ok(models)
}

/// Returns the models that a pattern matches, whatever they cost.
fn matching<'a>(models: &'a [Model], pattern: &str) -> Vec<&'a Model> {
    let is_name = models.iter().any(|model| model.name() == pattern);
    let set = quick::models(pattern).map(|(quick, _)| quick);
    let matches = |model: &&Model| match (pattern.strip_suffix('*'), &set, model) {
        (Some(start), ..) => model.name().starts_with(start),
        (_, Some(set), _) => set.contains(&model.name()),
        (.., Model::Component(it)) => [COMPONENTS, it.family(), it.name].contains(&pattern),
        (.., Model::Actors(it)) if is_name => it.name == pattern,
        (.., Model::Actors(it)) => {
            it.name.strip_prefix(pattern).is_some_and(|it| it.starts_with('-'))
        }
    };
    models.iter().filter(matches).collect()
}

/// Returns the error message for an unknown model name, with suggestions.
pub fn unknown(name: &str) -> String {
    if let Some(Err(why)) = custom::is_custom(name).then(|| custom::entry(name)) {
        return why;
    }
    if controls::all().any(|control| control.name == name) {
        return format!(
            "`{name}` is a mutant, not a model: `chainring check --mutant \"{name}\"` shows how it fails"
        );
    }
    if name.starts_with("quick") {
        let [chain, ring] = quick::SETS;
        return format!(
            "there is no model `{name}`. `chainring check` takes the sets `{chain}` and `{ring}`, \
             and lists their models with --list"
        );
    }
    let all = Vec::from_iter(all().iter().filter(|it| !it.is_of_liveness()).map(Model::name));
    let families = all.iter().filter_map(|name| Some(name.split_once('-')?.0));
    // A set removes duplicates: a family of models may have the same name as one of its models.
    let names: BTreeSet<_> = families.chain(all.iter().copied()).collect();
    format!(
        "there is no model `{name}`. Similar names are {}; `chainring check --list` shows all {}",
        nearest(name, names),
        all.len()
    )
}

/// Lists the three names most similar to a mistyped one.
pub fn nearest<'a>(mistyped: &str, names: impl IntoIterator<Item = &'a str>) -> String {
    let mut names: Vec<_> =
        names.into_iter().map(|name| (strsim::jaro_winkler(mistyped, name), name)).collect();
    cold::sort_by(&mut names, |(one, _), (other, _)| other.total_cmp(one));
    let named: Vec<_> = names.iter().take(3).map(|(_, name)| format!("`{name}`")).collect();
    named.join(", ")
}
