//! Rules for which messages and steps wait for the disk, and which timers may be coalesced.
//!
//! An actor saves and sends in one step, but a sync takes time. The default rule is *persist, then
//! send*: a message leaves once all of its actor's saves up to that step are durable. So no crash
//! undoes what other actors have been told.
//!
//! - A message may *leave at once*, without waiting for the sync, if no crash can make it false, or
//!   if its receiver tolerates that.
//! - A message of an actor **to itself** waits like any other. So when it arrives, the actor knows
//!   that what it has saved is durable, and messages that report this may leave at once.
//! - A step that changes the actor's role (a start, the install of a view) is a *barrier*. All
//!   steps before it are durable when it begins. It is durable before its messages leave, and
//!   before the next step.
//!
//! A runtime may hold every message until the sync: to the actors, that looks like a slow network.
//! Until it crashes, an actor receives all its messages to itself, in order, except those that a
//! later message [makes redundant](Release::is_covered).
//!
//! A timer is set for a range of times, and may fire at any of them. Each wake-up costs a process
//! CPU time, so a timer may be coalesced (it *waits for company*): it fires when the process is
//! awake anyway. Other timers fire at random times, since competing proposers that always retry
//! together would block each other.

use stateright::actor::{Actor, Command, Id, Out};

/// An actor that specifies which of its outgoing messages wait for a disk sync. By default, all do.
pub trait Release: Actor {
    /// Returns whether a message may be sent before the actor's pending saves are synced to disk.
    fn leaves_at_once(&self, _src: Id, _dst: Id, _msg: &Self::Msg) -> bool {
        false
    }

    /// Tells whether the step that handles this message is a barrier: the store is synced both
    /// before and after it.
    fn is_barrier(&self, _msg: &Self::Msg) -> bool {
        false
    }

    /// Tells whether a later message makes an earlier one redundant, if both are sent together to
    /// the same receiver. This also applies to an actor's messages to itself.
    fn is_covered(&self, _earlier: &Self::Msg, _later: &Self::Msg) -> bool {
        false
    }

    /// Tells whether a timer may be coalesced. It then fires at the start of its range on a busy
    /// node, and together with other nodes' timers on an idle one.
    fn waits_for_company(&self, _timer: &Self::Timer) -> bool {
        false
    }

    /// Returns whether the state saved at startup is synced before the actor does anything else.
    /// Only a mutant returns `false`.
    fn starts_durably(&self) -> bool {
        true
    }
}

/// Returns the commands of one step, omitting each message that a later message of the same step
/// [makes redundant](Release::is_covered).
///
/// Models and simulations execute this result. A runtime omits the same messages each time that the
/// step is repeated, so a wrongly omitted message would never arrive. (A message that is superseded
/// in a later step is lost only once, as any message may be.)
pub fn uncovered<A: Release>(actor: &A, out: Out<A>) -> Out<A> {
    let is_left_out = |place: usize| {
        let Command::Send(dst, earlier) = &out[place] else { return false };
        out[place + 1..].iter().any(|command| match command {
            Command::Send(to, later) => to == dst && actor.is_covered(earlier, later),
            Command::SetTimer(..)
            | Command::CancelTimer(_)
            | Command::ChooseRandom(..)
            | Command::Save(_) => false,
        })
    };
    let leaves: Vec<bool> = (0..out.len()).map(|place| !is_left_out(place)).collect();
    let commands = out.into_iter().zip(leaves);
    commands.filter_map(|(command, leaves)| leaves.then_some(command)).collect()
}
