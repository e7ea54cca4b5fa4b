//! The shaping that the nodes of 0.1.10 ran, as an adapter of [`ChainShaper`]. A
//! [`ChainActor`](super::ChainActor) cannot read ahead, so this asks for pages in its learner's
//! name, and drops those that are stale.

use super::{ChainState, Msg, without_store};
use crate::chain::msg::Fetch;
use crate::chain::{ActorState, Cursor, Message, Timer, Transfer};
use crate::rule::Rules;
use crate::shaping::chain::ChainShaper;
use crate::shaping::shaper::Shaper;
use crate::shaping::{Incoming, Network, Rule, Shaping};
use stateright::actor::{Envelope, Id};
use std::ops::Range;
use std::time::Duration;

/// The state of a chain's [`Shaping`].
#[derive(Clone, Debug, Hash)]
pub struct ChainShaping {
    shaper: ChainShaper<Incoming<Message>>,
    without: Option<Rule>,
    /// The replica for which messages may be held.
    replica: Option<Id>,
}

impl ChainShaping {
    /// Creates the state. `without` is the disabled rule of a mutant.
    pub fn new(without: Option<Rule>) -> Self {
        ChainShaping { shaper: ChainShaper::new(Rules::lacking(without)), without, replica: None }
    }

    /// Returns whether a message is a learner's next page, and was read before its commit index.
    fn is_stale(&self, state: &ActorState<()>, msg: &Message) -> bool {
        let (ActorState::Replica(learner), Message::Rows(page)) = (state, msg) else {
            return false;
        };
        let place = Cursor::After(page.after.clone());
        learner.transfer == Some(Transfer::Learning { since: page.since, place })
            && page.committed < learner.committed
            && self.without != Some(Rule::FreshPages)
    }
}

impl Default for ChainShaping {
    fn default() -> Self {
        Self::new(None)
    }
}

impl<S> Shaping<ChainState<S>, Msg, Timer> for ChainShaping {
    fn hold(
        &mut self,
        state: &ChainState<S>,
        Envelope { src, dst, msg }: Incoming<Msg>,
        network: &impl Network,
        now: Duration,
    ) -> Option<Box<Msg>> {
        if matches!(state, ChainState::Replica(_)) {
            self.replica = Some(dst);
        }
        let state = without_store(state);
        let sent = Envelope { src, dst, msg: Box::new(Message::from(*msg)) };
        let sent = self.shaper.hold(&state, sent, network, now)?;
        if self.is_stale(&state, &sent.msg) {
            return None;
        }
        released(sent).map(|sent| sent.msg)
    }

    fn on_send(&mut self, Envelope { src, dst, msg }: Envelope<&Msg>, now: Duration) {
        let sent = Envelope { src, dst, msg: &Message::from(msg.clone()) };
        Shaper::<ActorState<()>, _, _, _>::on_send(&mut self.shaper, sent, now);
        if let Msg::Rows(page) = msg
            && let Some((key, _)) = page.rows.last().filter(|_| !page.last)
        {
            let next = Message::ReadAhead(Fetch { since: page.since, after: Some(key.clone()) });
            self.shaper.hold_next_page(Envelope { src: dst, dst: src, msg: Box::new(next) }, now);
        }
    }

    fn release<'a>(
        &mut self,
        states: &dyn Fn(Id) -> Option<&'a ChainState<S>>,
        network: &impl Network,
        now: Duration,
    ) -> Option<Incoming<Msg>> {
        let state = self.replica.and_then(states).map_or(ActorState::Stopped, without_store);
        loop {
            let sent = self.shaper.release(&|_| Some(&state), network, now)?;
            if let Message::ReadAhead(next) = *sent.msg {
                let msg = Box::new(Msg::Fetch(next));
                return network.reads_ahead().then_some(Envelope {
                    src: sent.src,
                    dst: sent.dst,
                    msg,
                });
            }
            if !self.is_stale(&state, &sent.msg) {
                return released(sent);
            }
        }
    }

    fn due(&self) -> Option<Duration> {
        Shaper::<ActorState<()>, _, _, _>::due(&self.shaper)
    }

    fn postpone(
        &mut self,
        (id, state): (Id, &ChainState<S>),
        timer: Timer,
        set: Range<Duration>,
        network: &impl Network,
        now: Duration,
    ) -> Option<Duration> {
        self.shaper.postpone((id, &without_store(state)), timer, set, network, now)
    }
}

fn released(Envelope { src, dst, msg }: Incoming<Message>) -> Option<Incoming<Msg>> {
    Some(Envelope { src, dst, msg: Box::new(Msg::try_from(*msg).ok()?) })
}

#[cfg(test)]
mod tests;
