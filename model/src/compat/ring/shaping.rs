//! The shaping that the nodes of 0.1.10 ran, as an adapter of [`RingShaper`]. It also holds the
//! promises of absent keys, since a [`Grouping`](super::grouping::Grouping) cannot wait for them.

mod regroup;

use super::grouping::GroupingState;
use super::{Msg, RingState};
use crate::coordinator;
use crate::extension::{Extension, Packet};
use crate::ring::{ActorState, Message, Timer};
use crate::shaping::link::ballot_end;
use crate::shaping::ring::RingShaper;
use crate::shaping::shaper::Shaper;
use crate::shaping::{Incoming, Network, Shaping};
use regroup::HeldPromises;
use stateright::actor::{Envelope, Id};
use std::ops::Range;
use std::time::Duration;

type Held = Incoming<Packet<Msg>>;

/// The state of a ring's [`Shaping`].
#[derive(Debug, Default)]
pub struct RingShaping {
    promises: HeldPromises,
    shaper: RingShaper<Incoming<Message>>,
}

impl<S> Shaping<GroupingState<S>, Packet<Msg>, Timer> for RingShaping {
    fn hold(
        &mut self,
        state: &GroupingState<S>,
        sent: Held,
        network: &impl Network,
        now: Duration,
    ) -> Option<Box<Packet<Msg>>> {
        if let Packet::Released(Msg::Promise(_) | Msg::Refuse(_))
        | Packet::Extension(Extension::PromiseKeys(_)) = *sent.msg
        {
            return self.promises.hold(&state.ring, sent, network.farthest(), now);
        }
        let Envelope { src, dst, msg } = sent;
        let mut admit =
            |msg| self.shaper.admit(Envelope { src, dst, msg: Box::new(msg) }, network, now);
        match Message::try_from(*msg) {
            // A write that has to wait leaves its group.
            Ok(Message::InvokeKeys(mut invokes)) => {
                invokes.retain(|invoke| admit(Message::Invoke(invoke.clone())).is_some());
                released(Message::InvokeKeys(invokes))
            }
            Ok(msg) => released(*admit(msg)?.msg),
            Err(other) => Some(Box::new(Packet::Extension(other))),
        }
    }

    fn on_send(&mut self, Envelope { src, dst, msg }: Envelope<&Packet<Msg>>, now: Duration) {
        if let Ok(msg) = &Message::try_from(msg.clone()) {
            Shaper::<ActorState<S>, _, _, _>::on_send(
                &mut self.shaper,
                Envelope { src, dst, msg },
                now,
            );
        }
    }

    fn release<'a>(
        &mut self,
        _: &dyn Fn(Id) -> Option<&'a GroupingState<S>>,
        network: &impl Network,
        now: Duration,
    ) -> Option<Held> {
        match self.shaper.release(&|_| None::<&ActorState<()>>, network, now) {
            Some(Envelope { src, dst, msg }) => Some(Envelope { src, dst, msg: released(*msg)? }),
            None => self.promises.release(now),
        }
    }

    fn due(&self) -> Option<Duration> {
        let writes = Shaper::<ActorState<S>, _, _, _>::due(&self.shaper);
        writes.into_iter().chain(self.promises.due()).min()
    }

    fn postpone(
        &mut self,
        (id, state): (Id, &GroupingState<S>),
        timer: Timer,
        set: Range<Duration>,
        network: &impl Network,
        now: Duration,
    ) -> Option<Duration> {
        match (&state.ring, timer) {
            (RingState::Coordinator(state), Timer::Views(coordinator::Timer::Drive)) => {
                ballot_end(id, state, network, set.end)
            }
            (RingState::Gateway(it), _) => {
                self.shaper.postpone_in_gateway(id, (&it.view, &it.lanes), timer, set, network, now)
            }
            _ => None,
        }
    }
}

fn released(msg: Message) -> Option<Box<Packet<Msg>>> {
    Packet::try_from(msg).ok().map(Box::new)
}

#[cfg(test)]
mod tests;
