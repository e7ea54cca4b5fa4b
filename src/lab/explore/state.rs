//! Chainring's page of a state: how it was reached, what holds there, what each actor has, and
//! what can happen next.

use super::address::{self, INDEX, Model, slug};
use super::{choices, taken};
use crate::lab::overview;
use crate::lab::page::{LEGEND, Page, escaped};
use chainring_proofs::checker::explore::{ActorView, Field, Mapped, Next, Sight};
use chainring_proofs::claim;
use chainring_proofs::internal::catalogue::HasSystem;
use chainring_proofs::internal::catalogue::{Effort, Steps};
use chainring_proofs::picture::Picture;
use chainring_proofs::runs::{Inspection, Variant};
use std::fmt::Write as _;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::Semaphore;

/// How this page and the index look.
pub const STYLE: &str =
    concat!("<style>", include_str!("style.css"), include_str!("../overview.css"), "</style>");

/// Time limit of a search. (Its visited states stay in memory until the process ends.)
const LONGEST_SEARCH: Duration = Duration::from_secs(60);

/// How wide a drawing is that has text beside it, and perhaps a scroll bar.
const BESIDE: f64 = 930.0;

/// Searches for a run that shows the property of this slug, or else a violation; returns its path.
pub fn find(model: &Model, property: &str) -> Result<String, String> {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    /// Searches that run or wait. Each holds one of the server's threads.
    static WAITING: Semaphore = Semaphore::const_new(4);
    let busy = |_| "Other searches are running. Reload this page when they have ended.".to_string();
    let _place = WAITING.try_acquire().map_err(busy)?;
    let _turn = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    let claim = |claims: Vec<&'static str>| match claims.into_iter().find(|it| slug(it) == property)
    {
        None if !property.is_empty() => {
            Err(format!("`{}` has no property `{property}`.", model.names().0))
        }
        claim => Ok(claim),
    };
    match model {
        Model::Actors(it) => {
            it.single_steps(&it.search(claim(it.system().claims())?, Some(LONGEST_SEARCH))?)
        }
        Model::Plain(it) => it.search(claim(it.model().properties())?),
    }
}

/// What a reader has to know about a model before trusting what its pages show.
pub fn notes(variant: &Variant) -> Vec<String> {
    let (entry, mut notes) = (variant.system(), Vec::new());
    if let Some(mutant) = variant.mutant() {
        notes.push(mutant.caption());
        if mutant.system().name == entry.name {
            notes.push(format!("That violates the property “{}”.", mutant.violates()));
        }
    }
    if entry.effort == Effort::Partial {
        notes.push("This model is explored only in part: it is too large to search fully.".into());
    }
    if matches!(entry.steps, Steps::Fair | Steps::Graph) {
        notes.push(
            "Whether this model's runs finish cannot be seen in one state: “chainring check” \
             decides that."
                .into(),
        );
    }
    notes
}

/// The page of the state where a path ends.
pub fn page(variant: &Variant, path: &str) -> Result<String, String> {
    let entry = variant.system();
    let state = variant.inspect(path);
    let state = state.ok_or_else(|| format!("`{}` has no run `{path}`.", entry.name))?;
    let mut page = Page::wide(&variant.title());
    let explorer = Model::from(variant.clone()).stateright(Some(path));
    page.raw(&format!(
        "{STYLE}<nav>{} <a href=\"{INDEX}\">All models</a> <a href=\"{}\">This state in \
         stateright's Explorer</a></nav><p>{} <small>({})</small></p>",
        address::tour_link(entry),
        escaped(&explorer),
        escaped(entry.about),
        escaped(&entry.configuration())
    ));
    let notes = notes(variant);
    if !notes.is_empty() {
        page.raw(&format!("<p class=\"note\">{}</p>", escaped(&notes.join(" "))));
    }
    let drawn = match &state.overviews[..] {
        [] => String::new(),
        [only] => overview::draw(only, only, &state.sight.picture),
        [.., before, now] => overview::draw(now, before, &state.sight.picture),
    };
    page.raw(&format!(
        "<div class=\"beside\"><main>{drawn}{}<details><summary>Legend: how to read the diagram\
         </summary>{LEGEND}</details>{}{}</main><section>{}{}</section></div>",
        figure(&state.sight.picture),
        taken::sources(&state.taken[state.taken.len().saturating_sub(1)..]),
        contents(&state),
        steps(variant, path, &state),
        properties(variant, &state.sight)
    ));
    Ok(page.finish())
}

/// The sequence diagram, scrolled to its end. The names of the actors stay in sight.
pub fn figure(picture: &Picture) -> String {
    if picture.rows.is_empty() {
        let nothing = "<p>Nothing has happened yet.</p>";
        return format!("<figure><div>{nothing}</div></figure>");
    }
    let picture = Picture { ending: None, ..picture.clone() }; // that stands beside it
    format!(
        "<figure><div><div class=\"names\" aria-hidden=\"true\">{}</div>{}</div></figure>",
        picture.names_to_svg(BESIDE).trim(),
        picture.to_svg(BESIDE).trim()
    )
}

/// The state of each actor, those that have changed first, and the messages in flight.
fn contents(state: &Inspection) -> String {
    let is_changed = |actor: &ActorView| actor.fields.iter().any(Field::is_changed);
    let mut actors: Vec<_> = state.actors.iter().collect();
    actors.sort_by_key(|actor| !is_changed(actor));
    let mut html =
        "<h2>The state of each actor <small>(the last step's changes: <del>before</del> \
                    <ins>after</ins>)</small></h2><div class=\"actors\">"
            .to_string();
    for actor in actors {
        let class = if is_changed(actor) { "changed" } else { "same" };
        let down = if actor.is_down { ", crashed" } else { "" };
        let ActorView { name, role, .. } = actor;
        let _ =
            write!(html, "<article class=\"{class}\"><h3>{name} <small>{role}{down}</small></h3>");
        let (changed, same): (Vec<_>, Vec<_>) = actor.fields.iter().partition(|it| it.is_changed());
        html.extend(changed.into_iter().chain(same).map(field));
        html += "</article>";
    }
    html += "</div><h2>Messages in flight <small>(each may arrive late, many times or never)\
             </small></h2><ul class=\"code\">";
    html.extend(state.messages.iter().map(|message| format!("<li>{}", escaped(message))));
    html + if state.messages.is_empty() { "<li>none</ul>" } else { "</ul>" }
}

/// Renders a field. If it has changed, the common prefix and suffix of both values appear once.
fn field(field: &Field) -> String {
    let words = |value: &Option<String>| -> Vec<String> {
        value.iter().flat_map(|value| value.split_inclusive(", ")).map(escaped).collect()
    };
    let (before, after) = (words(&field.before), words(&field.after));
    let start = before.iter().zip(&after).take_while(|(old, new)| old == new).count();
    let ends = before[start..].iter().rev().zip(after[start..].iter().rev());
    let end = ends.take_while(|(old, new)| old == new).count();
    let changed = |tag: &str, words: &[String]| match words[start..words.len() - end].concat() {
        text if text.is_empty() => text,
        text => format!("<{tag}>{text}</{tag}> "),
    };
    format!(
        "<p><b>{}</b> {}{}{}{}</p>",
        escaped(&field.name),
        after[..start].concat(),
        changed("del", &before),
        changed("ins", &after),
        after[after.len() - end..].concat()
    )
}

/// Renders the properties violated or reached in this state, and links to the next steps.
fn steps(variant: &Variant, path: &str, state: &Inspection) -> String {
    let (sight, mut html) = (&state.sight, String::new());
    for name in &sight.fallen {
        let sentence = escaped(sentence(name));
        let _ =
            write!(html, "<p class=\"fell\">✗ This property is violated: {sentence} ({name})</p>");
    }
    for name in &sight.reached {
        let _ = write!(html, "<p class=\"reached\">✓ Reached: {}</p>", escaped(name));
    }
    let link = |path: &str, text: &str| {
        format!("<a href=\"{}\">{}</a>", escaped(&address::page(variant, path)), escaped(text))
    };
    let mut ways = Vec::new();
    if let (Some((before, _)), Some((first, _))) = (path.rsplit_once('/'), path.split_once('/')) {
        ways.extend([link(before, "One step back"), link(first, "Start over")]);
    }
    ways.extend(variant.mutant().map(|_| link("find/", "Show a counterexample")));
    let _ = write!(html, "<p>{}</p>", ways.join(" · "));
    let has_steps = |it: &&Mapped| it.calls.iter().any(|call| !call.steps.is_empty());
    let last = state.taken.last().filter(|it| has_steps(it) || !state.overviews.is_empty());
    html.extend(last.map(|steps| taken::explain(std::slice::from_ref(steps))));
    html += "<h2>What can happen next</h2><ul class=\"code\">";
    let mut choices: Vec<_> = sight.next.iter().zip(&state.enabled).collect();
    choices.sort_by_key(|(next, _)| !choices::is_of_client(&next.line));
    for (Next { place, label, line }, steps) in choices {
        let address = escaped(&address::page(variant, &format!("{path}/{place}")));
        let (label, line) = (escaped(label), escaped(line).replace('"', "&quot;"));
        let _ = write!(html, "<li><a href=\"{address}\" title=\"{line}\">{label}</a>");
        html += &taken::names(steps);
    }
    html += if sight.next.is_empty() { "<li>nothing: the run ends here</ul>" } else { "</ul>" };
    if state.starts.len() > 1 && !path.contains('/') {
        html += "<h2>Who may crash in this run</h2><ul class=\"code\">";
        for (place, mortal) in state.starts.iter().enumerate() {
            let (place, names) = (place.to_string(), mortal.join(", "));
            let item = if place == path { format!("<b>{names}</b>") } else { link(&place, &names) };
            let _ = write!(html, "<li>{item}");
        }
        html += "</ul>";
    }
    html
}

/// Renders the reachability properties, with links to examples, and the invariants.
fn properties(variant: &Variant, sight: &Sight) -> String {
    let mut html = String::new();
    if !sight.sometimes.is_empty() {
        html += "<h2>Find a run in which</h2><ul>";
        for name in &sight.sometimes {
            let address = address::page(variant, &format!("find/{}", slug(name)));
            let _ = write!(html, "<li><a href=\"{address}\">{}</a>", escaped(name));
        }
        html += "</ul>";
    }
    if !sight.always.is_empty() {
        html += "<h2>What must always hold</h2><ul>";
        for name in &sight.always {
            let _ = write!(html, "<li><b>{name}</b> {}", escaped(sentence(name)));
        }
        html += "</ul>";
    }
    html
}

/// Returns a property's description.
fn sentence(property: &str) -> &'static str {
    claim::sentence(property).unwrap_or_default()
}
