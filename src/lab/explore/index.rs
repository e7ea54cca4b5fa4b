//! The first page: all models, and then all mutants, in groups.

use super::address::{Model, slug};
use super::state::STYLE;
use crate::lab::group::{COMPONENTS, Group, group_of_system};
use crate::lab::page::{Page, escaped};
use crate::lab::plain::Plain;
use chainring_proofs::internal::catalogue::HasSystem;
use chainring_proofs::internal::catalogue::{self, Effort};
use chainring_proofs::runs::{AnyMutant, Variant};
use std::collections::BTreeMap;
use std::fmt::Write as _;

const INTRODUCTION: &str = "\
<p class=\"tours\"><a href=\"/tour/chain\"><b>A guided run of the chain</b> A write travels \
from head to tail, and survives the head's crash.</a> \
<a href=\"/tour/ring\"><b>A guided run of the ring</b> \
Majorities agree on a key while its replicas change.</a></p>\
<p>A model is a small system of the actors that a node runs. Open one and choose its steps: which \
message arrives, which timer fires, who crashes. Each model also opens in stateright's Explorer.</p>\
<p>Try <a href=\"/chain-reads/whole/0\">a chain of three</a>, <a \
href=\"/chain-lease/no-lease-wait/find/\">how a read becomes stale without one wait</a> or <a \
href=\"/ring-write-read/quorum-of-one/find/\">why a ring needs majorities</a>.</p>\
<p><input id=\"filter\" type=\"search\" aria-label=\"Filter\" placeholder=\"Filter, for example: \
lease crash\" autofocus> <a href=\"#models\">Models</a> · \
<a href=\"#models-Specifications\">Specifications</a> · <a href=\"#mutants\">Mutants</a></p>\
<p id=\"none\" hidden>No model or mutant has all of these words.</p>";

const MODELS: &str = "\
<p><code>chainring check</code> searches every state of each unmarked model, with \
<code>--liveness</code> in that group, and with <code>--deep</code> of those marked <mark \
class=\"deep\">deep</mark>. A model marked <mark>explored only in part</mark> is too \
large for that, and nothing is claimed about it.</p>";

const MUTANTS: &str = "\
<p>A mutant is the protocol with one deliberate bug, which a model must catch. Its link opens the \
counterexample; finding that can take some seconds.</p>";

/// The group of the specifications, which comes last.
const SPECIFICATIONS: Group = (usize::MAX, "Specifications");

/// The index.
pub fn page() -> String {
    let mut page = Page::wide("The models of Chainring");
    let models = catalogue::systems().iter().map(|entry| {
        let mark = match entry.effort {
            Effort::Default => "",
            Effort::Deep => " <mark class=\"deep\">deep</mark>",
            Effort::Partial => " <mark>explored only in part</mark>",
        };
        let about = escaped(entry.about) + mark;
        let name = entry.name;
        (group_of_system(entry), row(&entry.clone().variant(None).into(), name, &about))
    });
    let mutants = AnyMutant::all().into_iter().map(|mutant| {
        let (name, model, property) = (mutant.name(), mutant.system().name, mutant.violates());
        let rule = escaped(&mutant.rule());
        let about =
            format!("Lacks this rule: {rule} <small>Violates “{property}” in {model}.</small>");
        (group_of_system(mutant.system()), row(&Variant::from(mutant).into(), name, &about))
    });
    let (mut models, mut mutants) = (Vec::from_iter(models), Vec::from_iter(mutants));
    for plain in Plain::all() {
        let (name, model) = (&plain.name, Model::Plain(plain.clone()));
        if let Some((mutant, property)) = plain.mutant {
            let about = format!("<small>Violates “{}” in {name}.</small>", escaped(property));
            mutants.push((COMPONENTS, row(&model, mutant, &about)));
        } else if let Some(it) = plain.specification {
            let about = escaped(&it.sentence(it.name()).unwrap_or_default());
            models.push((SPECIFICATIONS, row(&model, name, &about)));
        } else {
            models.push((COMPONENTS, row(&model, name, &escaped(plain.configuration))));
        }
    }
    page.raw(&format!(
        "{STYLE}<div class=\"index\">{INTRODUCTION}{}{}</div><script>{}</script>",
        part("Models", MODELS, models),
        part("Mutants", MUTANTS, mutants),
        include_str!("filter.js")
    ));
    page.finish()
}

/// A row of a table. `about` is HTML. A mutant's link opens its counterexample.
fn row(model: &Model, name: &str, about: &str) -> String {
    let explorer = model.stateright(None);
    let page = match (model, model.names().1) {
        (_, None) => model.page("0"),
        (Model::Actors(_), Some(_)) => model.page("find/"),
        (Model::Plain(_), Some(_)) => format!("{explorer}find/"),
    };
    format!(
        "<tr><td><a href=\"{page}\">{}</a> <td>{about} <td><a href=\"{explorer}\">stateright</a>",
        escaped(name)
    )
}

/// A heading, links to the groups below it, and a table for each group.
fn part(title: &str, text: &str, rows: Vec<(Group, String)>) -> String {
    let (id, count) = (title.to_lowercase(), rows.len());
    let mut groups = BTreeMap::<Group, String>::new();
    for (group, row) in rows {
        *groups.entry(group).or_default() += &row;
    }
    let (mut links, mut tables) = (String::new(), String::new());
    for ((_, group), rows) in groups {
        let anchor = format!("{id}-{}", slug(group));
        let _ = write!(links, "<a href=\"#{anchor}\">{group}</a> ");
        let _ = write!(
            tables,
            "<section id=\"{anchor}\"><h3>{group}</h3><table>{rows}</table></section>"
        );
    }
    format!(
        "<section id=\"{id}\"><h2>{title} <small>({count})</small></h2>{text}\
         <p class=\"groups\">{links}</p>{tables}</section>"
    )
}
