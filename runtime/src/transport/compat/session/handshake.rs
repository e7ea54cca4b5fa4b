//! The handshake by which a node learns a peer's current boot id.
//!
//! A node sends a unique number as a *challenge*, and the peer returns it with its boot id. That
//! proves that the id is current, even if old datagrams are still arriving. Only such a response
//! changes the known id; any other message with a different id just triggers a challenge.
//!
//! A node sends a challenge:
//! - when it does not know the peer yet;
//! - when the peer's handshake has an unknown boot id;
//! - every few seconds ([`HandshakeState::ask`]), because the peer may have restarted since its
//!   response, and its own handshakes may be lost.
//!
//! A challenge is repeated until it is answered. One message can carry a response and a challenge,
//! so three messages establish both directions. The tests check this exhaustively for two
//! restarting nodes, on a network that loses, reorders and repeats messages.

use crate::transport::wire::Handshake;

/// One node's handshake state for a peer.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
pub(super) struct HandshakeState {
    /// The peer's boot id from its latest response; 0 until the first response arrives.
    pub peer_boot_id: u128,
    /// The challenge that this node has sent and the peer has not answered yet; 0 if there is none.
    pub challenge: u64,
}

impl HandshakeState {
    /// Makes `number` the challenge, unless one is already pending.
    pub fn ask(&mut self, number: u64) {
        if self.challenge == 0 {
            self.challenge = number;
        }
    }

    /// Processes a peer's handshake message, and returns the reply. `me` is this node's boot id,
    /// and `number` a fresh challenge in case one is needed.
    pub fn on_handshake(
        &mut self,
        me: u128,
        handshake: &Handshake,
        number: u64,
    ) -> Option<Handshake> {
        if handshake.boot_id == me {
            // This node's own message was reflected back.
            return None;
        }
        if self.challenge != 0 && handshake.answers == (me, self.challenge) {
            (self.peer_boot_id, self.challenge) = (handshake.boot_id, 0);
        } else if handshake.boot_id != self.peer_boot_id {
            self.ask(number);
        }
        let answers = (handshake.boot_id, handshake.challenge);
        (handshake.challenge != 0).then_some(Handshake {
            boot_id: me,
            challenge: self.challenge,
            answers,
            ..*handshake
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::{BTreeSet, HashMap, VecDeque};

    /// Maximum number of times that each node boots.
    const BOOTS: u128 = 2;
    /// Maximum challenges per boot.
    const CHALLENGES: u64 = 2;

    #[derive(Clone, Copy, Eq, PartialEq)]
    enum Lacks {
        Nothing,
        /// A faulty protocol variant in which every challenge has the same number.
        NewNumbers,
        /// A faulty protocol variant in which a node does not periodically repeat a successful
        /// handshake.
        AskingAgain,
    }

    #[derive(Clone, Debug, Eq, Hash, PartialEq)]
    struct Node {
        boot_id: u128,
        asked: u64,
        side: HandshakeState,
    }

    /// Two nodes and their sent messages, each of which may arrive any number of times. Boot ids
    /// ascend, and are odd for one node and even for the other.
    #[derive(Clone, Debug, Eq, Hash, PartialEq)]
    struct Pair {
        nodes: [Node; 2],
        /// Sent messages as (boot id, challenge, response). A message that carries both a challenge
        /// and a response is modelled as two messages.
        calls: BTreeSet<(u128, u64, (u128, u64))>,
    }

    impl Pair {
        fn new() -> Self {
            let mut pair = Pair { nodes: [1, 2].map(Node::new), calls: BTreeSet::new() };
            (0..2).for_each(|node| pair.resend(node));
            pair
        }

        /// Resends the node's pending challenge, if any.
        fn resend(&mut self, node: usize) {
            let Node { boot_id, side, .. } = self.nodes[node];
            if side.challenge != 0 {
                self.calls.insert((boot_id, side.challenge, (0, 0)));
            }
        }

        /// Returns whether each node knows the other's current boot id.
        fn is_linked(&self) -> bool {
            let [one, other] = &self.nodes;
            (one.side.peer_boot_id, other.side.peer_boot_id) == (other.boot_id, one.boot_id)
        }

        fn next(&self, lacks: Lacks) -> Vec<Self> {
            let mut next = Vec::new();
            // The network loses all messages in flight.
            let mut lost = Pair { calls: BTreeSet::new(), ..self.clone() };
            (0..2).for_each(|node| lost.resend(node));
            next.push(lost);
            for node in 0..2 {
                let mut pair = self.clone();
                pair.nodes[node] = Node::new(self.nodes[node].boot_id + 2);
                pair.resend(node);
                next.push(pair);
                if lacks != Lacks::AskingAgain {
                    next.push(self.after(node, lacks, |node, number| {
                        node.side.ask(number);
                        None
                    }));
                }
            }
            for (boot_id, challenge, answers) in &self.calls {
                let (boot_id, challenge, answers) = (*boot_id, *challenge, *answers);
                let handshake = Handshake { src: 0.into(), key: 0, boot_id, challenge, answers };
                // The parity of the sender's boot id identifies the receiver.
                next.push(self.after((boot_id % 2) as usize, lacks, |to, number| {
                    let answer = to.side.on_handshake(to.boot_id, &handshake, number)?;
                    Some((answer.boot_id, 0, answer.answers))
                }));
            }
            let is_small = |node: &Node| node.asked <= CHALLENGES && node.boot_id <= 2 * BOOTS;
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
            let (before, number) = (it.side.challenge, it.asked + 1);
            let answer = step(it, if lacks == Lacks::NewNumbers { 1 } else { number });
            it.asked += u64::from(before == 0 && it.side.challenge != 0);
            pair.calls.extend(answer);
            pair.resend(node);
            pair
        }
    }

    impl Node {
        fn new(boot_id: u128) -> Self {
            Self { boot_id, asked: 1, side: HandshakeState { peer_boot_id: 0, challenge: 1 } }
        }
    }

    #[derive(Debug, Eq, PartialEq)]
    struct Explored {
        states: usize,
        /// Whether a node ever reverted to an older boot id of its peer.
        goes_back: bool,
        /// Whether there is a state from which no session can be established, although neither node
        /// has reached the model's limit on challenges.
        is_stuck: bool,
    }

    fn explore(lacks: Lacks) -> Explored {
        let mut pairs = vec![Pair::new()];
        let mut indexes = HashMap::from([(Pair::new(), 0)]);
        let (mut waiting, mut before) = (VecDeque::from([0]), vec![Vec::new()]);
        let mut goes_back = false;
        while let Some(index) = waiting.pop_front() {
            for pair in pairs[index].next(lacks) {
                goes_back |= pair.nodes.iter().zip(&pairs[index].nodes).any(|(now, then)| {
                    now.boot_id == then.boot_id && now.side.peer_boot_id < then.side.peer_boot_id
                });
                let known = *indexes.entry(pair.clone()).or_insert_with(|| {
                    pairs.push(pair);
                    before.push(Vec::new());
                    waiting.push_back(pairs.len() - 1);
                    pairs.len() - 1
                });
                before[known].push(index);
            }
        }
        let mut leads = vec![false; pairs.len()];
        let mut found: Vec<_> = (0..pairs.len()).filter(|at| pairs[*at].is_linked()).collect();
        while let Some(index) = found.pop() {
            if !std::mem::replace(&mut leads[index], true) {
                found.extend(&before[index]);
            }
        }
        let has_questions = |pair: &Pair| pair.nodes.iter().all(|node| node.asked < CHALLENGES);
        let is_stuck = pairs.iter().zip(leads).any(|(pair, leads)| !leads && has_questions(pair));
        Explored { states: pairs.len(), goes_back, is_stuck }
    }

    #[test]
    #[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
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
