//! Judges by the last views whether the commands for members and coordinators told the truth.

use crate::lab::torture::planned::record::{Command, Node, Record};
use std::collections::BTreeSet;

/// What a command asks for a node.
#[derive(Clone, Copy, PartialEq)]
enum Wish {
    In,
    Out,
    Removed,
}

pub fn of_commands(record: &Record) -> Vec<Option<String>> {
    if !record.has_healed {
        return Vec::new();
    }
    let nodes = record.nodes.iter().map(|(id, node)| check_node(record, *id, node));
    nodes.chain([check_coordinators(record)]).collect()
}

fn wish(command: &Command, id: u32, node: &Node) -> Option<Wish> {
    let names = |word: &str| command.number_after(word) == Some(id);
    let removes_chain = command.is("chains") && command.number_after("remove") == Some(node.chain);
    if names("forget") || names("replace") || removes_chain {
        Some(Wish::Removed)
    } else if names("leave") {
        Some(Wish::Out)
    } else {
        let returns = brings_back(command, id) || command.is("force-remove") && names("--from");
        (returns || command.added == Some(id)).then_some(Wish::In)
    }
}

fn brings_back(command: &Command, id: u32) -> bool {
    command.is("join") && command.number_after("--id") == Some(id)
}

/// Returns the command that began after all others had ended, if it has succeeded.
fn last_of<'a>(commands: &[&'a Command]) -> Option<&'a Command> {
    let (last, earlier) = commands.split_last()?;
    let is_last = earlier.iter().all(|it| it.span.ended < last.span.began);
    (is_last && last.code == Some(0)).then_some(*last)
}

fn check_node(record: &Record, id: u32, node: &Node) -> Option<String> {
    let asks = |command: &Command| wish(command, id, node);
    // A new chain can be removed before its nodes have started.
    let additions = record.commands.iter().filter(|it| it.is("chains add") && it.added >= Some(id));
    let came = additions.map(|it| it.span.ended).fold(node.listed.began, Ord::min);
    // A chain that was removed before the node came may have had its chain's number.
    let is_meant = |it: &Command| came <= it.span.ended || it.added == Some(id);
    let all = record.commands.iter().filter(|it| asks(it).is_some() && is_meant(it));
    let taken = Vec::from_iter(all.filter(|it| !record.is_refused(it)));
    let removals = Vec::from_iter(taken.iter().filter(|it| asks(it) == Some(Wish::Removed)));
    let view = record.view(node.chain)?;
    let is_member = view.members.contains(&id);
    if let Some(removal) = removals.iter().find(|it| it.code == Some(0)) {
        let runs = node.processes.last().is_some_and(|it| it.contains(record.ended));
        let has_role = !removal.is("chains") && (is_member || view.coordinators.contains(&id));
        let finding = format!("a removed node stays: node {id}, after {removal}");
        return (runs || has_role).then_some(finding);
    }
    if !removals.is_empty() {
        return None;
    }
    if node.listed.has_ended() {
        return Some(format!("a node is removed, which no accepted command asked for: node {id}"));
    }
    let finding = match last_of(&taken) {
        Some(last) if (asks(last) == Some(Wish::In)) != is_member => {
            format!("a command has no effect: {last}")
        }
        None if taken.is_empty() && !is_member && !record.was_told_to_leave(node, record.ended) => {
            format!("a node is out, which no accepted command asked for: node {id}")
        }
        _ => return None,
    };
    Some(finding)
}

fn check_coordinators(record: &Record) -> Option<String> {
    let names = ["coordinators", "leave", "forget", "replace", "recover", "chains"];
    let all = record.commands.iter().filter(|it| names.iter().any(|name| it.is(name)));
    // A `leave` that `join --id` has undone fails at once too, but may have handed a role on.
    let is_undone = |it: &Command| {
        let Some(id) = it.number_after("leave") else { return false };
        record.commands.iter().any(|other| brings_back(other, id) && other.span.overlaps(it.span))
    };
    let last = last_of(&Vec::from_iter(all.filter(|it| !record.is_refused(it) || is_undone(it))))
        .filter(|it| it.is("coordinators"))?;
    let named = BTreeSet::from_iter(last.words[1..].iter().map_while(|it| it.parse::<u32>().ok()));
    let is_met = |chain: u32| {
        let seated = record.view(chain).map_or(&[][..], |view| &view.coordinators);
        let is_meant = |id: &u32| record.nodes.get(id).is_some_and(|node| node.chain == chain);
        match last.number_after("--count") {
            Some(_) if last.number_after("--chain").is_some_and(|it| it != chain) => true,
            Some(count) => seated.len() == count as usize,
            None => {
                !named.iter().any(is_meant) || named == BTreeSet::from_iter(seated.iter().copied())
            }
        }
    };
    let is_done = record.listed().all(|(_, node)| is_met(node.chain));
    (!is_done).then(|| format!("a command has no effect: {last}"))
}
