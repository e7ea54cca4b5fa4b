//! Lets a mover end a move whose clients write faster than it copies.

use crate::move_state::Plan;
use crate::move_state::step::{Report, Step};
use crate::mover::{Request, next_step};

/// Returns the mover's [next step](next_step). If the move `is_outrun`, its last page may never
/// come, so the mover asks for the seal after any page. The source decides whether it is time.
pub fn next_mover_step(
    plan: Option<&Plan>,
    done: Step,
    report: Report,
    is_outrun: bool,
) -> Option<Request> {
    let asks_for_seal = is_outrun && matches!(done, Step::Apply(_));
    Some(match next_step(plan, done, report)? {
        (source, Step::Advance(number, at)) if asks_for_seal => (source, Step::Seal(number, at)),
        request => request,
    })
}
