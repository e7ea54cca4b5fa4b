//! Finds the commands, scripts and transactions that would fail after a move, because they need
//! both keys that move and keys that stay.

use super::source::counts_splits;
use crate::args::shown;
use crate::context::{Context, Used};
use crate::destination::{Need, needs, resolve};
use crate::error::Result;
use crate::fact::Fact;
use crate::move_state::{Role, Split};
use crate::run::{Item, Run};
use crate::spec::Spec;

/// The most commands of a transaction that its example names.
const NAMED: usize = 4;

/// Counts an item that has been executed, if the move would split it. A read cannot count, so it
/// is sent through the log.
#[inline]
pub(crate) fn count_split(context: &mut Context, run: &Run, item: &Item) -> Result<()> {
    if context.used == [None, None] { Ok(()) } else { judge(context, run, item) }
}

fn judge(context: &mut Context, run: &Run, item: &Item) -> Result<()> {
    let mut used = std::mem::take(&mut context.used);
    let Some(Role::Sending(plan)) = context.ownership.as_ref().map(|it| &it.role) else {
        return Ok(());
    };
    let Some(command) = name(run, item).filter(|_| counts_splits(plan)) else { return Ok(()) };
    let (mut has_keys, mut script) = (false, None);
    needs(run, item, &mut |need| match need {
        Need::Key(db, key) => {
            has_keys = true;
            used[usize::from(plan.keys.has(db, key))].get_or_insert_with(|| Used::Key(key.into()));
        }
        Need::Database(_) => has_keys = true,
        Need::Functions => _ = used[0].get_or_insert(Used::Functions),
        Need::Script(db) => script = Some(db),
        Need::Channel => {}
    });
    if let Some(db) = script.filter(|_| !has_keys) {
        let chain = plan.after.sole_owner(db).unwrap_or(0);
        // In a third chain it is apart from whatever it has used.
        let goes_along = chain == plan.target || chain != plan.source && used[0].is_some();
        used[usize::from(goes_along)].get_or_insert(Used::NoKeys);
    }
    if let [Some(stays), Some(moves)] = used.map(|it| it.map(describe)) {
        context.require_head()?;
        context.splits.push(Split { command: command(), stays, moves });
    }
    Ok(())
}

/// Returns a function that names an item, unless a node can send the item to each chain in parts.
fn name<'a>(run: &'a Run, item: &'a Item) -> Option<impl FnOnce() -> String + 'a> {
    let words = |item: &Item| match item {
        Item::Command { words, .. } => Some(&run.words[words.clone()]),
        _ => None,
    };
    let has_parts = |spec: &Spec| {
        let facts = [Fact::GetsEach, Fact::CountsEach, Fact::SetsEach, Fact::DeletesEach];
        facts.into_iter().any(|fact| spec.has(fact)) || spec.has(Fact::PicksKey)
    };
    let is_whole = match item {
        Item::Watch { .. } | Item::Exec { .. } => true,
        _ => !has_parts(resolve(words(item)?)?),
    };
    let of_command = |words: &[&[u8]]| {
        let is_named = |it: &Spec| it.has(Fact::TakesSha) || it.has(Fact::CallsFunction);
        let name = shown(words[0]).to_uppercase();
        match resolve(words).is_some_and(is_named) {
            true => format!("{name} {}", shown(words[1]).escape_debug()),
            false => name.escape_debug().to_string(),
        }
    };
    is_whole.then_some(move || match item {
        Item::Exec { steps, .. } => {
            let names = Vec::from_iter(steps.iter().filter_map(words).take(NAMED).map(of_command));
            let more = if steps.len() > NAMED { ", ..." } else { "" };
            format!("MULTI ({}{more})", names.join(", "))
        }
        _ => words(item).map_or("WATCH".into(), of_command),
    })
}

fn describe(used: Used) -> String {
    match used {
        Used::Key(key) => format!("the key \"{}\"", key[..key.len().min(128)].escape_ascii()),
        Used::Database(db) => format!("all of database {db}"),
        Used::Functions => "the functions".into(),
        Used::NoKeys => "its chain, since it names no key".into(),
    }
}
