//! The handshake by which a node learns a peer's current boot id.
//!
//! A node sends a unique number as a *challenge*, and the peer returns it with its boot id. That
//! proves the id fresh, whatever old datagrams still arrive. Only such a response changes the known
//! id; any other message with a different id just triggers a challenge.
//!
//! A node sends a challenge:
//! - when it does not know the peer yet;
//! - when the peer's handshake has an unknown boot id;
//! - every few seconds ([`Side::ask`]), because the peer may have restarted since its response, and
//!   its own handshakes may be lost.
//!
//! A challenge is repeated until it is answered. One message can carry a response and a challenge,
//! so three establish both directions. The tests check this exhaustively for two restarting nodes,
//! on a network that loses, reorders and repeats messages.

use crate::transport::wire::Call;

/// One node's handshake state for a peer.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
pub(super) struct Side {
    /// The peer's boot id from its latest response; 0 before the first.
    pub theirs: u128,
    /// The unanswered challenge; 0 for none.
    pub asks: u64,
}

impl Side {
    /// Makes `number` the challenge, unless one is already pending.
    pub fn ask(&mut self, number: u64) {
        if self.asks == 0 {
            self.asks = number;
        }
    }

    /// Processes a peer's handshake message, and returns the reply. `me` is this node's boot id,
    /// and `number` a fresh challenge in case one is needed.
    pub fn hear(&mut self, me: u128, call: &Call, number: u64) -> Option<Call> {
        if call.start == me {
            // This node's own message was reflected back.
            return None;
        }
        if self.asks != 0 && call.answers == (me, self.asks) {
            (self.theirs, self.asks) = (call.start, 0);
        } else if call.start != self.theirs {
            self.ask(number);
        }
        let answers = (call.start, call.asks);
        (call.asks != 0).then_some(Call { start: me, asks: self.asks, answers, ..*call })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::{BTreeSet, HashMap, VecDeque};

    /// How many times each node boots.
    const STARTS: u128 = 2;
    /// Maximum challenges per boot.
    const QUESTIONS: u64 = 2;

    #[derive(Clone, Copy, Eq, PartialEq)]
    enum Lacks {
        Nothing,
        /// Every challenge has the same number.
        NewNumbers,
        /// A node never repeats a successful handshake on its own.
        AskingAgain,
    }

    #[derive(Clone, Debug, Eq, Hash, PartialEq)]
    struct Node {
        start: u128,
        asked: u64,
        side: Side,
    }

    /// Two nodes and their sent messages, each of which may arrive any number of times. Boot ids
    /// ascend, and are odd for one node and even for the other.
    #[derive(Clone, Debug, Eq, Hash, PartialEq)]
    struct Pair {
        nodes: [Node; 2],
        /// Sent messages as (boot id, challenge, response). One with both is modelled as two.
        calls: BTreeSet<(u128, u64, (u128, u64))>,
    }

    impl Pair {
        fn new() -> Self {
            let mut pair = Pair { nodes: [1, 2].map(Node::new), calls: BTreeSet::new() };
            (0..2).for_each(|node| pair.say(node));
            pair
        }

        /// Resends the node's pending challenge, if any.
        fn say(&mut self, node: usize) {
            let Node { start, side, .. } = self.nodes[node];
            if side.asks != 0 {
                self.calls.insert((start, side.asks, (0, 0)));
            }
        }

        /// Returns whether each node knows the other's current boot id.
        fn is_linked(&self) -> bool {
            let [one, other] = &self.nodes;
            (one.side.theirs, other.side.theirs) == (other.start, one.start)
        }

        fn next(&self, lacks: Lacks) -> Vec<Self> {
            let mut next = Vec::new();
            // The network loses all messages in flight.
            let mut lost = Pair { calls: BTreeSet::new(), ..self.clone() };
            (0..2).for_each(|node| lost.say(node));
            next.push(lost);
            for node in 0..2 {
                let mut pair = self.clone();
                pair.nodes[node] = Node::new(self.nodes[node].start + 2);
                pair.say(node);
                next.push(pair);
                if lacks != Lacks::AskingAgain {
                    next.push(self.after(node, lacks, |node, number| {
                        node.side.ask(number);
                        None
                    }));
                }
            }
            for (start, asks, answers) in &self.calls {
                let (start, asks, answers) = (*start, *asks, *answers);
                let call = Call { src: 0.into(), key: 0, start, asks, answers };
                // The parity of the sender's boot id identifies the receiver.
                next.push(self.after((start % 2) as usize, lacks, |to, number| {
                    let answer = to.side.hear(to.start, &call, number)?;
                    Some((answer.start, 0, answer.answers))
                }));
            }
            let is_small = |node: &Node| node.asked <= QUESTIONS && node.start <= 2 * STARTS;
            next.retain(|pair| pair.nodes.iter().all(is_small));
            next
        }

        /// Returns the state after a step of one node, which may start a challenge and send a
        /// response.
        fn after(
            &self,
            node: usize,
            lacks: Lacks,
            step: impl Fn(&mut Node, u64) -> Option<(u128, u64, (u128, u64))>,
        ) -> Self {
            let mut pair = self.clone();
            let it = &mut pair.nodes[node];
            let (before, number) = (it.side.asks, it.asked + 1);
            let answer = step(it, if lacks == Lacks::NewNumbers { 1 } else { number });
            it.asked += u64::from(before == 0 && it.side.asks != 0);
            pair.calls.extend(answer);
            pair.say(node);
            pair
        }
    }

    impl Node {
        fn new(start: u128) -> Self {
            Self { start, asked: 1, side: Side { theirs: 0, asks: 1 } }
        }
    }

    #[derive(Debug, Eq, PartialEq)]
    struct Explored {
        states: usize,
        /// Whether a node ever reverted to an older boot id of its peer.
        goes_back: bool,
        /// Whether some state cannot reach a session, although both nodes have challenges left.
        is_stuck: bool,
    }

    fn explore(lacks: Lacks) -> Explored {
        let mut pairs = vec![Pair::new()];
        let mut places = HashMap::from([(Pair::new(), 0)]);
        let (mut waiting, mut before) = (VecDeque::from([0]), vec![Vec::new()]);
        let mut goes_back = false;
        while let Some(place) = waiting.pop_front() {
            for pair in pairs[place].next(lacks) {
                goes_back |= pair.nodes.iter().zip(&pairs[place].nodes).any(|(now, then)| {
                    now.start == then.start && now.side.theirs < then.side.theirs
                });
                let known = *places.entry(pair.clone()).or_insert_with(|| {
                    pairs.push(pair);
                    before.push(Vec::new());
                    waiting.push_back(pairs.len() - 1);
                    pairs.len() - 1
                });
                before[known].push(place);
            }
        }
        let mut leads = vec![false; pairs.len()];
        let mut found: Vec<_> = (0..pairs.len()).filter(|at| pairs[*at].is_linked()).collect();
        while let Some(place) = found.pop() {
            if !std::mem::replace(&mut leads[place], true) {
                found.extend(&before[place]);
            }
        }
        let has_questions = |pair: &Pair| pair.nodes.iter().all(|node| node.asked < QUESTIONS);
        let is_stuck = pairs.iter().zip(leads).any(|(pair, leads)| !leads && has_questions(pair));
        Explored { states: pairs.len(), goes_back, is_stuck }
    }

    #[test]
    fn a_node_never_goes_back_to_an_older_start_of_its_peer_and_can_always_link() {
        let expected = Explored { states: 101_836, goes_back: false, is_stuck: false };
        assert_eq!(explore(Lacks::Nothing), expected);
    }

    #[test]
    fn an_old_answer_counts_where_questions_have_no_new_numbers() {
        assert!(explore(Lacks::NewNumbers).goes_back);
    }

    #[test]
    fn a_link_is_lost_for_good_where_an_answer_is_the_last_word() {
        assert!(explore(Lacks::AskingAgain).is_stuck);
    }
}
