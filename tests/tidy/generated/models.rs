//! The page of the models, from the catalogue.

use chainring_proofs::catalogue::{self, Effort, Entry};
use chainring_proofs::checker::run::grouped;
use chainring_proofs::{components, record};

const HEAD: &str = "\
# Models

`cargo xtask regen reference` writes this page from the code. [Verification](../verification.md)
says what the models assume and prove. `chainring check -v NAME` prints a model's properties, and
`chainring check --list` the features that it switches off.
";

fn section(
    title: &str,
    rows: impl Iterator<Item = (&'static str, Option<usize>, String)>,
) -> String {
    let mut text = format!("\n## {title}\n\n| model | unique states | bounds |\n|---|--:|---|\n");
    for (name, states, bounds) in rows {
        let states = states.map_or("-".to_string(), grouped);
        text += &format!("| `{name}` | {states} | {} |\n", bounds.replace('|', "\\|"));
    }
    text
}

fn of_actors(title: &str, entries: impl Iterator<Item = Entry>) -> String {
    let states = |name| record::of(name).map(|it| it.unique_states);
    section(title, entries.map(|it| (it.name, states(it.name), it.configuration())))
}

fn page() -> String {
    let of = |effort| catalogue::all().into_iter().filter(move |it| it.effort == effort);
    let components = components::all().into_iter();
    let components = components.map(|it| (it.name, Some(it.states), it.configuration.to_string()));
    [
        HEAD.to_string(),
        of_actors("Default models of the protocols", of(Effort::Default)),
        section("Default models of other components", components),
        of_actors("Liveness", catalogue::endings().into_iter()),
        of_actors("Deep models", of(Effort::Deep)),
        of_actors("Models that are explored only in part", of(Effort::Partial)),
    ]
    .concat()
}

#[test]
fn the_page_lists_each_model_with_its_states_and_bounds() {
    super::hold("models.md", &page());
}
