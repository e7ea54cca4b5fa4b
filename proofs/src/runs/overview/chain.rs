//! The overview of a chain.

use super::{LogEntry, Node, Overview, holding, listed};
use crate::chain::access::{Member, System, believed, coordinators, members, newest};
use crate::picture::spelled;
use chainring_commands::internal::cold;
use chainring_model::chain::{Key, Row, View};
use chainring_model::kv::Table;
use chainring_model::store::Store;
use stateright::actor::Id;

/// Describes a chain. Returns `None` if no actor has a view.
pub(crate) fn of_chain(system: &System, names: &[String]) -> Option<Overview> {
    let view = newest(system)?;
    let mut disks = members(system).to_vec();
    let order: Vec<_> = view.chain.iter().copied().chain(view.learner()).collect();
    cold::sort_by_key(&mut disks, |it| {
        order.iter().position(|id| *id == it.id).unwrap_or(usize::MAX)
    });
    let suspicious = coordinators(system).filter(|(_, state)| !state.suspects.is_empty());
    let others = suspicious.map(|(id, state)| {
        (listed([id], names), format!("suspects {}", listed(state.suspects.iter().copied(), names)))
    });
    Some(Overview {
        view: format!("Epoch {}: the chain is {}", view.epoch, listed(view.chain.clone(), names)),
        nodes: disks.iter().filter_map(|disk| node(system, &view, disk, names)).collect(),
        key: None,
        others: others.collect(),
    })
}

fn node(system: &System, newest: &View, disk: &Member, names: &[String]) -> Option<Node> {
    let (id, state) = (disk.id, believed(system, disk.id));
    let store = state.map(|it| &it.store).or(system.actor_storages[usize::from(id)].as_deref())?;
    let member = Member::of(id, store)?;
    let data = member.data.iter().filter(|(key, _)| key.table() != Table::Parts);
    let values =
        data.map(|(key, row)| format!("{} = {}", key.escape_ascii(), row.1.escape_ascii()));
    let log = member.retained.keys().chain(member.log.keys()).map(|&index| LogEntry {
        index,
        text: match store.get(&Key::Log(index)) {
            Some(Row::Entry(entry)) => spelled(&entry.key, &entry.op),
            _ => "…".to_string(),
        },
        status: match member.log.get(&index) {
            None => "committed",
            entry if entry == disk.log.get(&index) => "on disk",
            Some(_) => "in memory",
        },
    });
    let mut node = Node {
        name: listed([id], names),
        role: role(newest, id),
        believed_role: role(&member.view, id),
        is_replica: newest.chain.contains(&id),
        is_down: state.is_none(),
        values: values.collect::<Vec<_>>().join(", "),
        log: log.collect(),
        fields: vec![("epoch", member.view.epoch.to_string())],
        ..Node::default()
    };
    if let Some(state) = state {
        let term = Some(state.progress.term).filter(|term| term.epoch == state.view.epoch);
        node.fields.extend([
            ("term", term.map_or("none".into(), |term| format!("{}.{}", term.epoch, term.boot))),
            ("matched", state.progress.said.to_string()),
            ("committed", state.committed.to_string()),
        ]);
        node.flags = holding(&[
            ("lease", state.lease.is_live()),
            ("in doubt", state.doubt > state.committed && member.view.tail() == Some(id)),
            ("handed over", member.has_handed_over()),
        ]);
    }
    Some(node)
}

fn role(view: &View, id: Id) -> &'static str {
    let [is_head, is_tail, is_learner] =
        [view.head(), view.tail(), view.learner()].map(|it| it == Some(id));
    role_of(is_head, is_tail, view.chain.contains(&id), is_learner)
}

pub(super) fn role_of(
    is_head: bool,
    is_tail: bool,
    is_member: bool,
    is_learner: bool,
) -> &'static str {
    match (is_head, is_tail) {
        (true, true) => "head and tail",
        (true, false) => "head",
        (false, true) => "tail",
        _ if is_member => "middle",
        _ if is_learner => "learner",
        _ => "not a member",
    }
}
