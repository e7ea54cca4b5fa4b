//! Carries `SCRIPT KILL` to all nodes, outside the log, which a script may be holding up.

use super::{Context, Operate};
use crate::config::NodeConfig;
use crate::node::topics::{KILLS, Listener};
use chainring_runtime::codec;
use chainring_runtime::driver::Outbox;
use serde::{Deserialize, Serialize};
use stateright::actor::Id;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::broadcast;
use tokio::time::timeout;

/// How often a node is asked, and how long each try waits for its answer.
const TRIES: usize = 10;
const PAUSE: Duration = Duration::from_millis(50);

/// The number of messages that may wait, and of requests whose answers are remembered.
const QUEUE: usize = 256;

#[derive(Clone, Copy, Deserialize, Serialize)]
enum Msg {
    /// Asks a node to end its slow scripts, once for each ticket.
    Kill {
        ticket: u64,
    },
    Done {
        ticket: u64,
        was_busy: bool,
    },
}

/// The messages about `SCRIPT KILL` from other nodes.
pub(crate) struct Kills(broadcast::Sender<(Id, Msg)>);

impl Kills {
    pub fn listener() -> (Listener, Self) {
        let heard = broadcast::Sender::new(QUEUE);
        let kills = Kills(heard.clone());
        let listener = move |src, bytes: &[u8]| {
            if let Ok(((KILLS, msg), _)) = codec::decode_message(bytes) {
                _ = heard.send((src, msg));
            }
        };
        (Box::new(listener), kills)
    }
}

impl<P: Operate> Context<P> {
    /// Ends the slow scripts of all nodes that answer, and returns whether there were any.
    pub async fn kill_scripts(&self) -> bool {
        let (own, mut heard) = (fastrand::u64(..), self.kills.0.subscribe());
        let mut others: BTreeSet<_> =
            self.with_roster(|cluster| cluster.nodes.iter().map(NodeConfig::witness).collect());
        others.remove(&self.node.witness());
        let mut any = self.clocks.time.scripts.kill();
        for _ in 0..TRIES {
            others.iter().for_each(|other| self.send_kill(*other, Msg::Kill { ticket: own }));
            let answers = async {
                while !others.is_empty() {
                    if let Ok((src, Msg::Done { ticket, was_busy })) = heard.recv().await
                        && ticket == own
                    {
                        any |= others.remove(&src) && was_busy;
                    }
                }
            };
            _ = timeout(PAUSE, answers).await;
        }
        any
    }

    /// Ends this node's slow scripts whenever another node asks for that.
    pub async fn answer_kills(self: Arc<Self>) {
        let (mut heard, mut answered) = (self.kills.0.subscribe(), VecDeque::new());
        loop {
            let Ok((src, Msg::Kill { ticket })) = heard.recv().await else { continue };
            let known = answered.iter().find(|(known, _)| *known == ticket).copied();
            let was_busy = known.map_or_else(|| self.clocks.time.scripts.kill(), |(_, it)| it);
            answered.push_front((ticket, was_busy));
            answered.truncate(QUEUE);
            self.send_kill(src, Msg::Done { ticket, was_busy });
        }
    }

    fn send_kill(&self, to: Id, msg: Msg) {
        if let Some(transport) = self.transport.get() {
            let mut post = transport.post();
            post.send(self.node.witness(), to, (KILLS, msg));
            post.flush();
        }
    }
}
