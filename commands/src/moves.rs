//! Moves keys from one chain to another while both serve clients.
//!
//! The source walks over the keys and writes a [note](notes) for each, and another for each later
//! change. A [mover](crate::mover) reads the rows that the notes name as [pages](page), and the
//! target applies these in order. Then the source seals the move, and the target takes the keys.
//! Each step is an item of an ordinary run, and all state is in rows. So a move goes on after any
//! crash or change of view. The specification is `proofs/spec/src/moves.rs`.

mod later;
pub(crate) mod notes;
pub(crate) mod outrun;
mod page;
mod source;
mod splits;
mod target;
mod walk;

pub(crate) use source::note_entry;
pub(crate) use splits::count_split;

use crate::answer::{put_reply, put_report};
use crate::codec::{from_bincode, to_bincode};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::invoke::undoing;
use crate::layout::ORDERS_ROW;
use crate::move_state::step::{Page, Report, Step};
use crate::move_state::{Orders, Ownership, Progress, Role, Status, Walk};
use crate::reply::Reply;
use crate::rows::Table;
use crate::shard_map::{Selection, ShardMap};
use walk::Chain;

/// Takes a step, and appends its answer. No item may follow it in the entry or the read.
pub(crate) fn answer(context: &mut Context, step: &Step, out: &mut Vec<u8>) -> Result<()> {
    if !step.is_read() {
        context.require_head()?;
    }
    context.buffer.lift_limits();
    context.expired.clear();
    // Without it, the step may use keys that the chain does not own.
    let stored = context.ownership.take().map(|it| *it);
    let ownership = stored.or(context.header.route.map(Ownership::first));
    match undoing(context, |context| report(context, ownership.ok_or(Error::SYNTAX)?, step)) {
        Ok(report) => put_report(out, &report.encode()),
        Err(Error::Reply(text)) => {
            put_reply(out, |out| Reply::Error(text).encode(false, out, usize::MAX));
        }
        Err(error) => return Err(error),
    }
    Ok(())
}

fn report(context: &mut Context, ownership: Ownership, step: &Step) -> Result<Report> {
    let before = Chain { ownership, progress: context.load_progress()? };
    let row = context.buffer.get(Table::Parts, ORDERS_ROW)?;
    let stored = row.map(|row| from_bincode(&row.value).ok_or(Error::CORRUPT));
    let stored: Orders = stored.transpose()?.unwrap_or_default();
    let (mut chain, mut orders) = (before.clone(), stored.clone());
    let is_importing = context.load_import()?.is_some_and(|import| import.is_unfinished());
    let page = take(context, (&mut chain, &mut orders), step, is_importing)?;
    chain.save(context, &before)?;
    if orders != stored {
        context.buffer.write(Table::Parts, ORDERS_ROW, Some(to_bincode(&orders).into()))?;
    }
    let Chain { ownership, progress } = chain;
    let has_foreign = matches!(ownership.role, Role::Receiving(_) | Role::Erasing(Some(_)));
    let foreign = if has_foreign { progress.foreign_keys() } else { 0 };
    let keys = context.buffer.keys().saturating_sub(foreign);
    let is_full = context.header.out_of_space().is_some();
    Ok(Report { status: Status { ownership, progress, orders, keys, is_importing, is_full }, page })
}

/// Takes a step if its condition holds. Returns the page that it has read.
fn take(
    context: &mut Context,
    (chain, orders): (&mut Chain, &mut Orders),
    step: &Step,
    is_importing: bool,
) -> Result<Option<Page>> {
    match step {
        Step::Status => {}
        Step::Order(last, plan) => {
            if (orders.last, &orders.open) == (*last, &None) && plan.number() > *last {
                *orders = Orders { last: plan.number(), open: Some(plan.clone()) };
            }
        }
        Step::EndOrder(number) => _ = orders.open.take_if(|plan| plan.number() == *number),
        Step::Begin(plan) => source::begin(context, chain, plan, is_importing)?,
        Step::Advance(number, applied) => source::advance(context, chain, *number, applied)?,
        Step::Read(number, from) => return page::read(context, chain, *number, from),
        Step::Seal(number, applied) => source::seal(context, chain, *number, applied)?,
        Step::Cancel(number, why) => source::cancel(chain, *number, *why),
        Step::Finish(number, counts) => source::finish(chain, *number, counts),
        Step::Reclaim(number) => source::reclaim(chain, *number),
        Step::Open(plan) => target::open(chain, plan, is_importing),
        Step::Apply(page) => target::apply(context, chain, page)?,
        Step::Discard(number, at) => target::discard(chain, *number, at.as_ref()),
        Step::Erase => erase(context, chain)?,
        Step::Adopt(map) => adopt(chain, map),
        Step::Close => {
            let Ownership { chain: own, map, role, .. } = &mut chain.ownership;
            if *role == Role::Idle && !map.active().contains(own) && orders.open.is_none() {
                *role = Role::Closed;
            }
        }
    }
    Ok(None)
}

/// Deletes a slice of the notes, or else of the keys that the chain does not own.
fn erase(context: &mut Context, chain: &mut Chain) -> Result<()> {
    let Chain { ownership, progress } = chain;
    let Role::Erasing(keys) = &ownership.role else { return Ok(()) };
    if !notes::trim(context, progress, u64::MAX)? {
        return Ok(());
    }
    if let Some(keys) = keys {
        let Progress { walk, foreign, .. } = progress;
        walk::slice(context, keys, walk, &mut |context, found| match ownership
            .owns(found.db, &found.key)
        {
            true => Ok(()),
            false => target::replace(context, foreign, &found.key, Some(&found.value), None),
        })?;
    }
    if keys.is_none() || progress.walk.is_done() {
        ownership.role = Role::Idle;
    }
    Ok(())
}

/// Takes a newer map. That changes what the chain owns only if it has missed its own moves, as
/// after a restore or a forced recovery. It then owns what the map says, and erases the rest.
fn adopt(Chain { ownership, progress }: &mut Chain, map: &ShardMap) {
    let is_newer = ownership.map.number < map.number && ownership.map.base() == map.base();
    if ownership.role != Role::Idle || !is_newer || !map.is_valid() {
        return;
    }
    if ownership.map.gives_more_than(map, ownership.chain) {
        ownership.role = Role::Erasing(Some(Selection::ALL));
        *progress = Progress { walk: Walk::over(&Selection::ALL), ..Progress::default() };
    }
    ownership.map = map.clone();
}

#[cfg(test)]
mod tests;
