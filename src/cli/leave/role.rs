//! Hands on the role of a coordinator whose node is to leave.

use crate::cli::coordinators::group::{Group, odd};
use crate::cli::me;
use std::collections::BTreeSet;

/// What a command remembers between the steps of a handover.
#[derive(Default)]
pub struct Role {
    /// The nodes that it has seen as coordinators. One that has lost the role may be leaving too.
    seen: BTreeSet<u32>,
    /// The number of coordinators before a handover that is not reported yet.
    before: Option<usize>,
    /// Why the last step was refused.
    pub refused: Option<String>,
}

impl Role {
    /// Returns whether the node has the role, or the others may still believe that it has. Reports
    /// a handover that has finished.
    pub fn is_held(&mut self, group: &Group<'_>, id: u32) -> bool {
        self.seen.extend(group.coordinators.iter().map(|one| one.node));
        if group.is_coordinator(id) || self.before.is_some() && !group.has(&group.current()) {
            return true;
        }
        if let Some(before) = self.before.take() {
            say!("node {id} has handed its role on; the coordinators are {}.", group.names());
            if group.coordinators.len() < odd(before) {
                let (me, count) = (me(), odd(before));
                say!("When more nodes have joined, run `{me} coordinators --count {count}`.");
            }
        }
        false
    }

    /// Returns whether the role would go to a node that may be leaving too, and hand it back.
    pub fn would_return(&self, group: &Group<'_>, id: u32) -> bool {
        let mut new = self.wanted(group, id).into_iter().filter(|it| !group.is_coordinator(*it));
        new.any(|it| self.seen.contains(&it) || group.leaving.contains(&it))
    }

    /// Asks for the next change. The node's own role goes last, so that a command that was
    /// interrupted while the coordinators became fewer can be run again.
    pub fn hand_over(&mut self, group: &Group<'_>, id: u32) -> Result<(), String> {
        if !group.is_coordinator(id) {
            return Ok(());
        }
        let wanted = group.actors(&self.wanted(group, id));
        if wanted.is_empty() {
            return Err(format!(
                "node {id} is a coordinator, and no other member can take its role"
            ));
        }
        self.before.get_or_insert(group.coordinators.len());
        self.refused = group.step(&wanted, Some(id)).err();
        Ok(())
    }

    /// Chooses the coordinators without the node. If no member is free, they become fewer.
    fn wanted(&self, group: &Group<'_>, id: u32) -> Vec<u32> {
        let mut nodes = group.candidates();
        nodes.extend(group.leaving.iter().filter(|it| !group.is_coordinator(**it)));
        nodes.retain(|it| *it != id && group.live.contains(it));
        nodes.sort_by_key(|it| {
            (!group.is_coordinator(*it), !group.members.contains(it), self.seen.contains(it))
        });
        // A coordinator that is only down keeps its role, if the others are a majority without it.
        let all = group.coordinators.iter().map(|one| one.node);
        let down =
            Vec::from_iter(all.filter(|it| ![0, id].contains(it) && !group.live.contains(it)));
        let count = odd(group.coordinators.len());
        if nodes.len() + down.len() >= count && down.len() * 2 < count {
            return [&nodes[..count - down.len()], &down].concat();
        }
        nodes.truncate(odd(nodes.len().min(count)));
        nodes
    }
}
