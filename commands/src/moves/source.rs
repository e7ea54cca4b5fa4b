//! The steps of the chain that gives keys away.

use super::notes::{Writer, trim};
use super::page::{self, OBJECT_TAGS, SHARED_TAGS};
use super::walk::{self, Chain, has_passed};
use crate::context::Context;
use crate::error::Result;
use crate::invoke::undoing;
use crate::layout::{MainRow, Object, PLAIN_KEY_BYTES, main_key, object_prefix};
use crate::move_limits::MoveLimits;
use crate::move_state::{Counts, Mode, Outcome, Plan, Position, Progress, Role, Walk};
use crate::rows::{Row, Table};

/// The most examples of split commands that are kept.
const EXAMPLES: usize = 8;

/// Begins a move. A number is used once, because pages of an old move may still be under way.
pub(super) fn begin(
    context: &mut Context,
    chain: &mut Chain,
    plan: &Plan,
    is_importing: bool,
) -> Result<()> {
    let Chain { ownership, progress } = chain;
    let is_free = matches!(ownership.role, Role::Idle | Role::Closed);
    if !is_free || ownership.chain != plan.source || ownership.last >= plan.number() {
        return Ok(());
    }
    ownership.last = plan.number();
    *progress = Progress { walk: Walk::over(&plan.keys), ..Progress::default() };
    if ownership.role == Role::Closed || is_importing || ownership.map.number != plan.follows {
        progress.outcome = Some(Outcome::Refused);
        return Ok(());
    }
    ownership.role = Role::Sending(plan.clone());
    progress.began = context.clock();
    let mut notes = Writer::new(context);
    if plan.copies() && !ownership.map.active().contains(&plan.target) {
        notes.shared();
    }
    notes.store(context, progress)
}

/// Returns the plan of the move with this number, if the chain is its source and has not sealed it.
fn sending(chain: &Chain, number: u32) -> Option<Plan> {
    let Role::Sending(plan) = &chain.ownership.role else { return None };
    (plan.number() == number).then(|| plan.clone())
}

/// Says whether the source has looked for split commands for long enough.
fn has_watched(context: &Context, plan: &Plan, progress: &mut Progress) -> bool {
    let Some(now) = context.clock() else { return plan.watch_ms == 0 };
    now.abs_diff(*progress.began.get_or_insert(now)) >= plan.watch_ms.into()
}

/// Deletes the notes that the target has applied, and notes the next keys. Ends a check whose time
/// is up, and a move that would split commands.
pub(super) fn advance(
    context: &mut Context,
    chain: &mut Chain,
    number: u32,
    applied: &Position,
) -> Result<()> {
    let Some(plan) = sending(chain, number) else { return Ok(()) };
    let Chain { ownership, progress } = chain;
    if (!plan.copies() || progress.splits > 0) && has_watched(context, &plan, progress) {
        cancel(chain, number, if plan.copies() { Outcome::Split } else { Outcome::Checked });
    } else if plan.copies() && trim(context, progress, applied.note)? {
        let mut notes = Writer::new(context);
        let Progress { walk, found, note_bytes, .. } = &mut *progress;
        if *note_bytes <= context.move_limits.pause_bytes {
            walk::slice(context, &plan.keys, walk, &mut |context, it| {
                if ownership.owns(it.db, &it.key) {
                    notes.whole(it.db, &it.key);
                    *found += 1;
                }
                context.spend(1 + it.key.len() / 64)
            })?;
        }
        notes.store(context, progress)?;
    }
    Ok(())
}

/// Says whether few enough pages follow a position for the move to be sealed.
fn is_rest_small(
    context: &mut Context,
    chain: &Chain,
    plan: &Plan,
    from: &Position,
) -> Result<bool> {
    let MoveLimits { patience_ms, late_pages, .. } = *context.move_limits;
    let age = context.clock().zip(chain.progress.began).map(|(now, began)| now.abs_diff(began));
    let is_late =
        age >= Some(patience_ms + u64::from(plan.watch_ms)) && chain.progress.walk.is_done();
    let mut from = from.clone();
    for _ in 0..if is_late { late_pages } else { 1 } {
        match page::read(context, chain, plan.number(), &from)? {
            Some(page) if !page.is_last => from = page.to,
            last => return Ok(last.is_some()),
        }
    }
    Ok(false)
}

/// Gives the keys up. This decides the move, and no timeout undoes it. Waiting until the rest is
/// small only shortens the time in which the keys have no owner.
pub(super) fn seal(
    context: &mut Context,
    chain: &mut Chain,
    number: u32,
    applied: &Position,
) -> Result<()> {
    let Some(plan) = sending(chain, number).filter(Plan::copies) else { return Ok(()) };
    let is_ready = is_rest_small(context, chain, &plan, applied)?;
    let Chain { ownership, progress } = chain;
    trim(context, progress, applied.note)?;
    if is_ready && progress.splits == 0 && has_watched(context, &plan, progress) {
        let before = std::mem::replace(&mut ownership.map, plan.after.clone());
        ownership.role = Role::Sealed(plan, before);
    }
    Ok(())
}

/// Gives a move up. Only the source can know that it is not sealed.
pub(super) fn cancel(chain: &mut Chain, number: u32, why: Outcome) {
    if sending(chain, number).is_some() && why != Outcome::Moved {
        (chain.ownership.role, chain.progress.outcome) = (Role::Erasing(None), Some(why));
    }
}

/// Ends a move whose target has taken `counts` keys.
pub(super) fn finish(Chain { ownership, progress }: &mut Chain, number: u32, counts: &Counts) {
    if let Role::Sealed(plan, _) = &ownership.role
        && plan.number() == number
    {
        (progress.walk, progress.foreign) = (Walk::over(&plan.keys), *counts);
        progress.outcome = Some(Outcome::Moved);
        ownership.role = Role::Erasing(Some(plan.keys.clone()));
    }
}

/// Takes sealed keys back. Nodes know the sealed map, so the old one gets a higher number.
pub(super) fn reclaim(Chain { ownership, progress }: &mut Chain, number: u32) {
    if let Role::Sealed(plan, before) = &ownership.role
        && plan.number() == number
    {
        ownership.map = before.clone();
        (ownership.map.number, ownership.last) = (number + 1, number + 1);
        (ownership.role, progress.outcome) = (Role::Erasing(None), Some(Outcome::Refused));
    }
}

/// Notes what the items of an entry have changed so far, and the commands that the move would
/// split. This has to precede a step, and the end of the entry.
pub(crate) fn note_entry(context: &mut Context) {
    let Some(ownership) = context.ownership.as_deref() else { return };
    let Role::Sending(plan) = &ownership.role else { return };
    let copies_shared = plan.copies() && !ownership.map.active().contains(&plan.target);
    let is_written = |tag: &u8| context.buffer.written(&[*tag]).next().is_some();
    let has_shared = copies_shared && SHARED_TAGS.iter().any(is_written);
    if context.touched.is_empty() && context.splits.is_empty() && !has_shared {
        return;
    }
    let (number, ownership) = (plan.number(), ownership.clone());
    context.buffer.lift_limits();
    context.expired.clear();
    let before = Chain { ownership, progress: context.load_progress().unwrap_or_default() };
    let mut chain = before.clone();
    if undoing(context, |context| note_changes(context, &mut chain.progress, has_shared)).is_err() {
        // A change without its note would be lost in the move.
        chain = before.clone();
        cancel(&mut chain, number, Outcome::Refused);
    } else if chain.progress.note_bytes > context.move_limits.backlog_bytes {
        cancel(&mut chain, number, Outcome::Backlog);
    }
    chain.save(context, &before).expect("an entry without limits can write small rows");
    context.ownership = Some(chain.ownership.into());
}

fn note_changes(context: &mut Context, progress: &mut Progress, has_shared: bool) -> Result<()> {
    for split in std::mem::take(&mut context.splits) {
        progress.splits += 1;
        let Progress { examples, .. } = progress;
        if examples.len() < EXAMPLES && examples.iter().all(|it| it.command != split.command) {
            examples.push(split);
        }
    }
    let mut notes = Writer::new(context);
    if has_shared {
        notes.shared();
    }
    for (db, key) in std::mem::take(&mut context.touched) {
        if has_passed(&progress.walk, db, &key) {
            note_key(context, &mut notes, db, &key)?;
        }
    }
    notes.store(context, progress)
}

/// Compares a key with what it was before the entry. `RENAME` and its like give it another object
/// without writing that object's rows, so then all of it is noted.
fn note_key(context: &mut Context, notes: &mut Writer, db: u8, key: &[u8]) -> Result<()> {
    let (main, buffer) = (main_key(db, key), &mut context.buffer);
    let is_written = buffer.has_written(Table::Keys, &main)
        || db == 0 && key.len() <= PLAIN_KEY_BYTES && buffer.has_written(Table::Strings, key);
    let object = object_in(buffer.get(Table::Keys, &main)?)?;
    if is_written && object.is_some() && object != object_in(buffer.stored(Table::Keys, &main))? {
        notes.whole(db, key);
        return Ok(());
    }
    let mut rows = Vec::new();
    for (object, tag) in object.iter().flat_map(|it| OBJECT_TAGS.map(|tag| (it, tag))) {
        let prefix = object_prefix(tag, object);
        rows.extend(buffer.written(&prefix).map(|row| [&[tag], &row[prefix.len()..]].concat()));
    }
    if is_written || !rows.is_empty() {
        notes.rows(db, key, &rows);
    }
    Ok(())
}

fn object_in(main_row: Option<Row>) -> Result<Option<Object>> {
    main_row.map_or(Ok(None), |row| Ok(MainRow::decode(&row.value)?.value().object()))
}

/// Says whether the source counts the commands that its move would split.
pub(super) fn counts_splits(plan: &Plan) -> bool {
    plan.mode != Mode::Force
}
