//! `chainring check --bounds`: how large the systems are that a check explores.
//! `docs/verification.md` has this table.

use crate::lab::table::Table;
use chainring_proofs::internal::catalogue::{ActorSystem, Config};
use std::collections::BTreeMap;

/// The dimensions of a system. Operations are summed over its clients.
const SIZES: [&str; 6] =
    ["nodes", "coordinators", "clients", "operations", "view changes", "crashes"];

/// The greatest sizes among these models, for each part of the protocols that changes views.
pub fn table(entries: &[ActorSystem]) -> Table {
    let mut parts = BTreeMap::<_, Vec<_>>::new();
    for (part, sizes) in entries.iter().filter_map(|entry| sizes(&entry.config)) {
        parts.entry(part).or_default().push(sizes);
    }
    let row = |(part, models): (&str, Vec<[usize; 6]>)| {
        let most = |column: usize| models.iter().map(|sizes| sizes[column]).max().unwrap_or(0);
        let numbers = [models.len()].into_iter().chain((0..SIZES.len()).map(most));
        [part.to_string()].into_iter().chain(numbers.map(|it| it.to_string())).collect()
    };
    let heads = ["at most", "models"].into_iter().chain(SIZES).map(String::from).collect();
    Table { heads, rows: parts.into_iter().map(row).collect() }
}

/// Returns the protocol that a system models, and its [`SIZES`].
fn sizes(subject: &Config) -> Option<(&'static str, [usize; 6])> {
    match subject {
        Config::Chain(it) => {
            let operations = it.clients.iter().flat_map(|client| &client.lanes).map(Vec::len).sum();
            let (nodes, views) = (it.replicas + it.joiners, it.views as usize);
            let (clients, crashes) = (it.clients.len(), it.crashes.into());
            Some(("chain", [nodes, it.coordinators, clients, operations, views, crashes]))
        }
        Config::Ring(it) => {
            let operations = it.clients.iter().map(|client| client.ops.len()).sum();
            let views = it.plan.len().max(it.views as usize);
            let (clients, crashes) = (it.clients.len(), it.crashes.into());
            Some(("ring", [it.nodes, it.coordinators, clients, operations, views, crashes]))
        }
        Config::Coordinators(it) => {
            Some(("consensus", [0, it.coordinators, 0, 0, it.epochs as usize, it.crashes.into()]))
        }
        Config::Membership(_) | Config::Witnesses(_) | Config::Front(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring_proofs::internal::catalogue::{self, Effort, Model};

    #[test]
    fn each_column_has_the_greatest_size_of_any_model() {
        let models = ["chain-crash", "grow-again"].map(|it| catalogue::find(it).expect("a model"));
        assert_eq!(table(&models).rows, [["chain", "2", "3", "1", "2", "4", "3", "1"]]);
    }

    #[test]
    fn the_manual_has_the_bounds_of_the_default_set() {
        let models = catalogue::select(&[], Effort::Default).expect("all");
        let table =
            table(&Vec::from_iter(models.iter().filter_map(Model::actors).cloned())).to_string();
        let page = include_str!("../../../docs/verification.md");
        assert!(page.contains(&table), "docs/verification.md should have this table:\n{table}");
    }
}
