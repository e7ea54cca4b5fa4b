//! Decides the next step of a move, from what the chains report.
//!
//! A mover runs at the head of each chain, and carries replies from one chain to another. It has
//! no state, and the chains check each step. So any number of movers may run, stop or repeat work.

use crate::move_state::step::{Report, Step};
use crate::move_state::{Mode, Outcome, Plan, Position, Role, Status};
use crate::shard_map::{MAX_RULES, Selection};

/// A step, and the chain that is to take it.
pub type Request = (u32, Step);

/// Returns the step that the mover of a chain begins with, if there is work for it. `all` has the
/// status of each chain that has answered, and must not be older than `own`.
pub fn first_step(own: &Status, all: &[Option<Status>]) -> Option<Request> {
    let chain = own.ownership.chain;
    let of = |chain: u32| all.get(chain as usize)?.as_ref();
    let ended = own.orders.open.as_ref().filter(|plan| {
        let (source, target) = (of(plan.source), of(plan.target));
        source.is_some_and(|it| it.ownership.has_left(plan.number()))
            && target.is_none_or(|it| !it.ownership.is_in(plan.number()))
    });
    if let Some(plan) = ended {
        return Some((chain, Step::EndOrder(plan.number())));
    }
    let step = match &own.ownership.role {
        Role::Idle | Role::Closed => when_idle(own, all)?,
        Role::Erasing(_) => Step::Erase,
        Role::Sending(plan) if !plan.copies() => Step::Advance(plan.number(), Position::default()),
        Role::Sending(plan) | Role::Sealed(plan, _) => after_target(own, plan, of(plan.target)?)?,
        Role::Receiving(plan) if of(plan.source)?.ownership.is_in(plan.number()) => {
            let position = own.progress.position.clone();
            return Some((plan.source, Step::Advance(plan.number(), position)));
        }
        Role::Receiving(plan) => Step::Discard(plan.number(), None),
    };
    Some((chain, step))
}

fn when_idle(own: &Status, all: &[Option<Status>]) -> Option<Step> {
    let (own, others) = (&own.ownership, || all.iter().flatten());
    // A sealed source may yet take its map back.
    let decided = others().filter(|it| !matches!(it.ownership.role, Role::Sealed(..)));
    let newest = decided.map(|it| &it.ownership.map).max_by_key(|map| map.number);
    if let Some(map) = newest.filter(|it| it.number > own.map.number && own.role == Role::Idle) {
        return Some(Step::Adopt(map.clone()));
    }
    let is_new = |plan: &&Plan| plan.number() > own.last;
    let mut ordered = others().filter_map(|it| it.orders.open.as_ref()).filter(is_new);
    if let Some(plan) = ordered.find(|plan| plan.source == own.chain) {
        return Some(Step::Begin(plan.clone()));
    }
    let mut begun = others().filter_map(|it| it.ownership.plan()).filter(is_new);
    begun.find(|plan| plan.target == own.chain && plan.copies()).cloned().map(Step::Open)
}

/// Returns the source's step once its target has left the move, with the keys or without them.
fn after_target(source: &Status, plan: &Plan, target: &Status) -> Option<Step> {
    let (number, theirs) = (plan.number(), &target.ownership);
    let has_taken = theirs.map.number >= number;
    (has_taken || theirs.has_left(number)).then(|| match source.ownership.role {
        Role::Sealed(..) if has_taken => Step::Finish(number, target.progress.foreign.into()),
        Role::Sealed(..) => Step::Reclaim(number),
        _ => Step::Cancel(number, Outcome::Refused),
    })
}

/// Returns the step that follows one which has been answered, if the mover can tell without asking
/// all chains again. `plan` is the move that its own chain is receiving.
pub fn next_step(plan: Option<&Plan>, done: Step, report: Report) -> Option<Request> {
    let Report { status: Status { ownership, progress, is_full, .. }, page } = report;
    if done == Step::Erase {
        return matches!(ownership.role, Role::Erasing(_)).then_some((ownership.chain, done));
    }
    let plan = plan?;
    let (number, source) = (plan.number(), plan.source);
    if !ownership.is_in(number) {
        let has_taken = ownership.chain == plan.target && ownership.map.number == number;
        return has_taken.then(|| (source, Step::Finish(number, progress.foreign.into())));
    }
    Some(match done {
        Step::Seal(_, at) if matches!(ownership.role, Role::Sending(_)) => {
            (source, Step::Advance(number, at))
        }
        Step::Advance(_, at) | Step::Seal(_, at) => (source, Step::Read(number, at)),
        Step::Read(_, at) => {
            (plan.target, page.map_or(Step::Discard(number, Some(at)), Step::Apply))
        }
        Step::Apply(page) if page.is_sealed => (source, Step::Read(number, progress.position)),
        Step::Apply(_) if is_full => (source, Step::Cancel(number, Outcome::NoSpace)),
        Step::Apply(page) if page.is_last => (source, Step::Seal(number, progress.position)),
        Step::Apply(_) => (source, Step::Advance(number, progress.position)),
        _ => return None,
    })
}

/// What an operator asks for.
#[derive(Clone, Debug)]
pub struct Wish {
    /// The keys.
    pub keys: Selection,
    /// The chain whose keys are meant.
    pub source: u32,
    /// The chain that is to have them.
    pub target: u32,
    /// See [`Plan::mode`].
    pub mode: Mode,
    /// See [`Plan::watch_ms`].
    pub watch_ms: u32,
}

impl Wish {
    /// Returns the step that orders this move. `all` has the status of each chain, and none is
    /// older than the first.
    ///
    /// # Errors
    /// The error reply that says why it cannot be ordered. It numbers chains from 1.
    pub fn order(self, all: &[Status]) -> Result<Step, String> {
        let Wish { keys, source, target, mode, watch_ms } = self;
        let ([first, ..], Some(_), Some(to)) =
            (all, all.get(source as usize), all.get(target as usize))
        else {
            let chain = source.max(target).saturating_add(1);
            return Err(format!("ERR there is no chain {chain}: `chainring chains add` adds one"));
        };
        let map = &first.ownership.map;
        if let Some(Plan { keys, .. }) = &first.orders.open {
            return Err(format!(
                "BUSY another move is running, of {keys}: wait for it, or run `chainring chains \
                 cancel`"
            ));
        }
        if all.iter().any(|it| it.is_importing) {
            let text =
                "ERR an import is unfinished: let it end, or run `chainring import --abandon`";
            return Err(text.into());
        }
        if to.ownership.role == Role::Closed {
            return Err(format!("ERR chain {} is being removed, and takes no keys", target + 1));
        }
        let is_ready = |it: &&Status| match it.ownership.role {
            Role::Idle => it.ownership.map == *map,
            ref role => *role == Role::Closed,
        };
        if let Some(busy) = all.iter().find(|it| !is_ready(it)) {
            let chain = busy.ownership.chain + 1;
            return Err(format!("TRYAGAIN chain {chain} is still cleaning up after the last move"));
        }
        if !keys.is_valid() || source == target || !map.owners(&keys).contains(&source) {
            return Err(format!("ERR chain {} has nothing to move of {keys}", source + 1));
        }
        let used = all.iter().map(|it| it.ownership.last).chain([first.orders.last, map.number]);
        let after = map.after_move(used.max().unwrap_or(0) + 1, &keys, source, target);
        let after = after.ok_or_else(|| {
            format!(
                "ERR the placement of keys would have more than {MAX_RULES} rules: move a shorter \
                 prefix or a wider range that includes some of them"
            )
        })?;
        let plan = Plan { follows: map.number, source, target, keys, after, mode, watch_ms };
        Ok(Step::Order(first.orders.last, plan))
    }
}
