//! The steps of the specification `recent` that one attempt of an operation maps to.
//!
//! Only the operation and the oldest listed one are elements, since one write removes no other from
//! a list. The specification sees no attempt before the first that proposes a write.

use crate::refinement::{Broken, Ranks, Steps};
use chainring_model::kv::OpId;
use chainring_model::ring::Content;
use chainring_spec::logic::Scope;
use chainring_spec::recent::{Ballot, Operation, State, Version};

const OWN: Operation = Operation(0);
const OLDEST: Operation = Operation(1);

// The mapping to `ring` has checked that `NEW` is unused and above `PARENT`. It is above `EARLIER`
// if the gateway has drawn it for this attempt.
const EARLIER: Ballot = Ballot(1);
const PARENT: Ballot = Ballot(2);
const NEW: Ballot = Ballot(3);

/// The content that an attempt builds on.
#[derive(Clone, Copy)]
pub enum Parent<'a> {
    /// The attempt's promises show no accepted ballot.
    Missing(&'a Content),
    /// They show this content with the highest ballot.
    Shown { content: &'a Content, is_chosen: bool },
    /// The attempt uses a piggybacked ballot, which was promised with this content.
    Kept(&'a Content),
}

impl<'a> Parent<'a> {
    pub fn content(self) -> &'a Content {
        let (Parent::Missing(content) | Parent::Shown { content, .. } | Parent::Kept(content)) =
            self;
        content
    }
}

/// What the specification gives for an attempt.
pub struct Attempted {
    /// The operation's `base`, if it has proposed a write by now.
    pub base: Option<u64>,
    /// Whether the proposal still lists the oldest operation of its parent.
    pub lists_oldest: bool,
    /// Whether the proposal lists the operation.
    pub lists_own: bool,
}

/// Takes the steps of an attempt that proposes the version `proposed`, or nothing. `recent` is the
/// length of a full list, and `base` that of the earlier attempts.
pub fn attempt(
    recent: u64,
    (id, base): (OpId, Option<u64>),
    parent: Parent,
    proposed: Option<u64>,
    steps: &mut Steps,
) -> Result<Attempted, Broken> {
    let content = parent.content();
    let oldest = content.version.saturating_sub(content.recent.len() as u64);
    let next = proposed.unwrap_or(content.version);
    let versions = Ranks::new([0, base.unwrap_or(0), oldest, content.version, next]);
    let scope = Scope::default().with::<Operation>(2).with::<Ballot>(NEW.0 + 1);
    let mut state = State::new(scope.with::<Version>(versions.size()));
    for low in versions.values() {
        for high in versions.values() {
            let is_near = high.saturating_sub(*low) <= recent;
            state.is_near[(versions.of(low), versions.of(high))] = is_near;
        }
    }
    let (seen, is_listed) = (versions.of(&content.version), content.outcome(&id).is_some());
    state.proposed[PARENT] = true;
    state.version[PARENT] = seen;
    state.lists[(PARENT, OWN)] = is_listed;
    state.lists[(PARENT, OLDEST)] = !content.recent.is_empty();
    state.executed_on[(PARENT, OLDEST)] = versions.of(&oldest);
    state.chosen[PARENT] = matches!(parent, Parent::Shown { is_chosen: true, .. });
    if let Some(base) = base {
        state.tried[OWN] = if matches!(parent, Parent::Kept(_)) { NEW } else { EARLIER };
        state.base[OWN] = versions.of(&base);
    }
    let parent = if matches!(parent, Parent::Missing(_)) { Ballot::ZERO } else { PARENT };
    let is_write = next != content.version;
    if is_write || base.is_some() && !is_listed {
        let agreed = state.chosen[parent];
        steps.take("attempt", state.attempt(OWN, NEW, parent, seen, versions.of(&next), agreed))?;
    }
    if proposed.is_some() && !is_write {
        steps.take("complete", state.complete(NEW, parent, seen))?;
    }
    Ok(Attempted {
        base: (state.tried[OWN] != Ballot::ZERO).then(|| *versions.value(state.base[OWN])),
        lists_oldest: state.lists[(NEW, OLDEST)],
        lists_own: state.lists[(NEW, OWN)],
    })
}
