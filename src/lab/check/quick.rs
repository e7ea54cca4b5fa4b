//! Introduces the quick sets of models.

use super::list::wrapped;
use crate::cli::me;
use crate::lab::table::count;
use chainring_proofs::internal::catalogue::quick;

/// Says what each quick set among these names is, and what it leaves out.
pub fn say_what_is_left_out(models: &[String]) {
    for set in models {
        let Some((caught, mut larger)) = quick::models(set) else { continue };
        let all = caught.len() + larger.len();
        larger.sort_unstable();
        larger.dedup();
        let text = format!(
            "`{set}` catches {} of its protocol's {}. The others need these larger models: {}. \
             `{} check --mutants` tries all mutants, with a scripted run where a model is too \
             large to search.",
            caught.len(),
            count(all, "mutant"),
            larger.join(", "),
            me()
        );
        say!("{}\n", wrapped(&text, ""));
    }
}
