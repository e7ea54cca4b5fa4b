//! Conversion to stateright's actions.

use super::checked::ActionOf;
use super::intern::Interned;
use super::state::{Internable, opened};
use stateright::actor::ActorModelAction;

/// Converts an action to stateright's type, cloning its interned message.
pub(crate) fn to_stateright<A: Internable>(
    action: &ActionOf<A>,
) -> ActorModelAction<A::Msg, A::Timer, A::Random> {
    use ActorModelAction::{Crash, Deliver, Drop, Recover, SelectRandom, Timeout};
    match action.clone() {
        Deliver { src, dst, msg } => Deliver { src, dst, msg: Interned::get(msg).clone() },
        Drop(envelope) => Drop(opened(&envelope).to_cloned_msg()),
        Timeout(id, timer) => Timeout(id, timer),
        Crash(id) => Crash(id),
        Recover(id) => Recover(id),
        SelectRandom { actor, key, random } => SelectRandom { actor, key, random },
    }
}
