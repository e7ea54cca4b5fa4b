//! The released actor that agrees on the time.

use crate::clocks::actor::{ClockActor, NextRound};
use crate::clocks::{Micros, Msg, Rule, State};
use crate::rule::Rules;
use stateright::actor::{Actor, Command, Id, Out};
use std::borrow::Cow;
use std::time::Duration;

/// The clock agreement actor. Its fields are inputs, which the node updates before each step.
#[derive(Clone, Debug, Default)]
pub struct Timekeeper {
    /// The other nodes whose clocks take part in the agreement.
    pub peers: Vec<Id>,
    /// The minimum number of nodes that the cluster needs to serve requests.
    pub quorum: usize,
    /// Whether this node can accept writes without any other node.
    pub serves_alone: bool,
    /// The reading of the monotonic clock.
    pub monotonic: Micros,
    /// The reading of the wall clock at the same moment, since 1970.
    pub wall: Micros,
    /// The disabled rule, if this actor is a mutant.
    pub without: Option<Rule>,
}

impl Timekeeper {
    /// Chooses the peers of a node of `chain` among the other nodes, each given with its chain.
    pub fn choose_peers(&mut self, chain: u32, others: &[(Id, u32)]) {
        let mut real = self.real();
        real.choose_peers(chain, others);
        self.peers = real.peers;
    }

    /// Returns the offset of the node's own wall clock.
    pub fn own(&self) -> Micros {
        self.real().own()
    }

    fn real(&self) -> ClockActor {
        let Timekeeper { peers, quorum, serves_alone, monotonic, wall, without } = self.clone();
        let rules = Rules::lacking(without);
        ClockActor { peers, quorum, serves_alone, monotonic, wall, slew: 0, rules }
    }

    /// Runs a handler of the real actor, and passes its commands on. The released actor knows of no
    /// slew, so its timer fires only when a round is due.
    fn run<T>(
        &self,
        out: &mut Out<Self>,
        handler: impl FnOnce(ClockActor, &mut Out<ClockActor>) -> T,
    ) -> T {
        let mut commands = Out::new();
        let result = handler(self.real(), &mut commands);
        for command in commands {
            if let Command::Send(dst, msg) = command {
                out.send(dst, msg);
            } else if let Command::SetTimer(next, _) = command {
                let pause = Duration::from_micros(next.due.abs_diff(self.monotonic));
                out.set_timer((), pause..pause);
            }
        }
        result
    }
}

impl Actor for Timekeeper {
    type Msg = Msg;
    type State = State;
    /// Fires when the next round of clock queries should start.
    type Timer = ();
    type Random = ();
    type Storage = ();

    fn on_start(&self, id: Id, storage: &Option<()>, out: &mut Out<Self>) -> State {
        self.run(out, |real, out| real.on_start(id, storage, out))
    }

    fn on_msg(&self, id: Id, state: &mut Cow<'_, State>, src: Id, msg: Msg, out: &mut Out<Self>) {
        self.run(out, |real, out| real.on_msg(id, state, src, msg, out));
    }

    fn on_timeout(&self, id: Id, state: &mut Cow<'_, State>, (): &(), out: &mut Out<Self>) {
        self.run(out, |real, out| real.on_timeout(id, state, &NextRound::NOW, out));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_released_actor_asks_its_chain_answers_and_may_be_a_mutant() {
        let [own, near, far] = [0, 1, 2].map(Id::from);
        let mut actor = Timekeeper { monotonic: 2, wall: 9, ..Timekeeper::default() };
        actor.choose_peers(0, &[(near, 0), (far, 1)]);
        assert_eq!((&actor.peers[..], actor.own()), (&[near][..], 7));

        let mut out = Out::new();
        let mut state = Cow::Owned(actor.on_start(own, &None, &mut out));
        actor.on_msg(own, &mut state, far, Msg::Question { sent: 5 }, &mut out);
        actor.on_timeout(own, &mut state, &(), &mut out);
        let sent = out.into_iter().filter_map(|it| match it {
            Command::Send(dst, msg) => Some((dst, msg)),
            _ => None,
        });
        let question = (near, Msg::Question { sent: 2 });
        let answer = (far, Msg::Answer { sent: 5, wall: 9 });
        assert_eq!(Vec::from_iter(sent), [question, answer, question]);

        actor.without = Some(Rule::OneChain);
        actor.choose_peers(0, &[(near, 0), (far, 1)]);
        assert_eq!(actor.peers, [near, far]);
    }

    #[test]
    fn the_released_timer_waits_for_a_whole_round() {
        let actor = Timekeeper { monotonic: 2, ..Timekeeper::default() };
        let mut out = Out::new();
        actor.on_timeout(0.into(), &mut Cow::default(), &(), &mut out);
        let [Command::SetTimer((), pause)] = &out[..] else { panic!("{out:?}") };
        assert_eq!(*pause, Duration::from_secs(1)..Duration::from_secs(1));
    }
}
