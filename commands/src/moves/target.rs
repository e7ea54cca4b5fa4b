//! The steps of the chain that gets keys.

use super::page::{OBJECT_TAGS, Record, SHARED_TAGS, row_key};
use super::walk::Chain;
use crate::buffer::Cursor;
use crate::chunks::new_object;
use crate::codec::Reader;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::{Value, garbage_row};
use crate::move_state::step::Page;
use crate::move_state::{Counts, Plan, Position, Progress, Role, Walk};
use crate::rows::{Bytes, Table};

/// Opens a move. What an earlier move has left must be erased first: no note would delete it.
pub(super) fn open(Chain { ownership, progress }: &mut Chain, plan: &Plan, is_importing: bool) {
    let is_free = matches!(ownership.role, Role::Idle | Role::Closed);
    if !is_free || ownership.chain != plan.target || ownership.last >= plan.number() {
        return;
    }
    (ownership.last, *progress) = (plan.number(), Progress::default());
    if ownership.role == Role::Idle && !is_importing && ownership.map.number == plan.follows {
        ownership.role = Role::Receiving(plan.clone());
    }
}

/// Returns the plan of the move with this number, if the chain is its target.
fn receiving(chain: &Chain, number: u32) -> Option<Plan> {
    let Role::Receiving(plan) = &chain.ownership.role else { return None };
    (plan.number() == number).then(|| plan.clone())
}

/// Stores the next page. After the last page of a sealed move, the chain owns the keys.
pub(super) fn apply(context: &mut Context, chain: &mut Chain, page: &Page) -> Result<()> {
    let Some(plan) = receiving(chain, page.number) else { return Ok(()) };
    let Chain { ownership, progress } = chain;
    if progress.position != page.from {
        return Ok(());
    }
    let (mut records, mut object, mut tags) = (Reader(&page.records), Vec::new(), &[][..]);
    while !records.0.is_empty() {
        match Record::decode(&mut records).ok_or(Error::CORRUPT)? {
            Record::Key { db, key, value, is_new } if !ownership.owns(db, key) => {
                context.db = db;
                let value = store(context, &mut progress.foreign, key, value, is_new)?;
                object = value.and_then(|it| it.object()).map_or(Vec::new(), Vec::from);
                tags = if object.is_empty() { &[] } else { &OBJECT_TAGS };
            }
            Record::Shared { is_new } => {
                (object, tags) = (Vec::new(), &SHARED_TAGS);
                tags.iter().filter(|_| is_new).try_for_each(|tag| delete_all(context, *tag))?;
            }
            Record::Row(name @ [tag, ..], value) if tags.contains(tag) => {
                context.buffer.write(
                    Table::Parts,
                    &row_key(&object, name),
                    value.map(Bytes::from),
                )?;
            }
            Record::Key { .. } | Record::Row(..) => return Err(Error::CORRUPT),
        }
    }
    progress.position = page.to.clone();
    progress.copied_bytes += page.records.len() as u64;
    if page.is_last && page.is_sealed {
        (ownership.map, ownership.role) = (plan.after, Role::Idle);
        // The time of the keys must not go back. Reading the clock has the entry store it.
        context.inputs.inspect(|inputs| inputs.clock.resume(page.time));
        context.clock();
    }
    Ok(())
}

/// Stores the source's main row of a key under an object number of this chain, and returns it.
fn store(
    context: &mut Context,
    counts: &mut Counts,
    key: &[u8],
    mut new: Option<Value>,
    is_new: bool,
) -> Result<Option<Value>> {
    let old = context.stored(key)?.map(|stored| stored.value);
    if let Some(value) = new.as_mut().filter(|value| value.object().is_some()) {
        let kept = old.as_ref().and_then(Value::object).filter(|_| !is_new);
        let object = kept.map_or_else(|| new_object(context), Ok)?;
        value.body = [&object, &value.body[object.len()..]].concat().into();
    }
    replace(context, counts, key, old.as_ref(), new.as_ref()).map(|()| new)
}

/// Changes a key that the chain does not own, without notifications. Its rows may be incomplete,
/// so those of a dropped object are left to sweeps, which need not understand them.
pub(super) fn replace(
    context: &mut Context,
    counts: &mut Counts,
    key: &[u8],
    old: Option<&Value>,
    new: Option<&Value>,
) -> Result<()> {
    let [old_object, new_object] = [old, new].map(|value| value?.object());
    if let Some(object) = old_object.filter(|_| old_object != new_object) {
        context.buffer.write(Table::Parts, &garbage_row(&object), Some(Bytes::default()))?;
    }
    let [keys, deadlines] = &mut counts[usize::from(context.db)];
    for (value, change) in [(old, -1), (new, 1)] {
        *keys = keys.saturating_add_signed(value.map_or(0, |_| change));
        let deadline = value.and_then(|value| value.deadline);
        *deadlines = deadlines.saturating_add_signed(deadline.map_or(0, |_| change));
    }
    if old.is_none() && new.is_none() { Ok(()) } else { context.write_key(key, old, new) }
}

fn delete_all(context: &mut Context, tag: u8) -> Result<()> {
    let mut rows = Cursor::prefixed(Table::Parts, &[tag]);
    while let Some((row, _)) = rows.next(&mut context.buffer)? {
        context.buffer.write(Table::Parts, &row, None)?;
    }
    Ok(())
}

/// Leaves a move without the keys.
pub(super) fn discard(chain: &mut Chain, number: u32, at: Option<&Position>) {
    if let Some(plan) = receiving(chain, number)
        && at.is_none_or(|at| *at == chain.progress.position)
    {
        chain.progress.walk = Walk::over(&plan.keys);
        chain.ownership.role = Role::Erasing(Some(plan.keys));
    }
}
