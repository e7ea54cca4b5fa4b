//! Ring models with every production feature enabled; `groups.rs` has two more. An exhaustive
//! search is feasible only with one client. Random walks cover more clients.

use crate::checker::entry::Entry;
use crate::ring::{Client, Config, Planted, Reached};
use chainring_model::kv::Op;

pub(super) fn models() -> Vec<Entry<Config>> {
    use Reached::*;
    let deletes = Config::new([Client::new(0, [Op::Delete])]).attempts(1);
    vec![
        Entry::new(
            "ring-shipped",
            "three nodes with every feature but groups, in one view: a key is written and deleted",
            Config::new([Client::new(0, [Op::Put("a".into()), Op::Delete])])
                .attempts(1)
                .views(3, 0)
                .shipped([2])
                .reached([Repaired, Purged]),
        ),
        Entry::new(
            "ring-shipped-join",
            "two nodes with every feature: a key is deleted while a third one joins",
            deletes
                .of_two()
                .planted([0, 1], Planted::value(0, "1"))
                .nodes(3)
                .views(1, 2)
                .shipped([1])
                .reached([Fetched, Purged]),
        ),
    ]
}
