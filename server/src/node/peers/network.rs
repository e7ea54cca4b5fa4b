//! Carries the requests that nodes send each other outside the log.

use crate::config::NodeConfig;
use crate::node::context::{Context, Operate};
use crate::node::level::Levels;
use crate::node::topics::CALLS;
use crate::resp::Network;
use chainring_commands::Level;
use chainring_model::kv::Value;
use chainring_runtime::driver::Outbox;
use chainring_runtime::transport::Transport;
use stateright::actor::Id;

impl<P: Operate> Network for Context<P> {
    /// Nothing of a request is stored, and an older release drops it. So upgraded nodes need not
    /// wait for the feature level.
    fn others(&self) -> Vec<(Id, usize)> {
        let transport = self.transport.get().filter(|_| !self.level.in_use().has_peer_requests());
        let greetings = transport.map(Transport::greetings).unwrap_or_default();
        let is_old = |node: &NodeConfig| {
            let levels = greetings.get(&node.udp).and_then(|greeting| Levels::of(greeting));
            levels.and_then(|it| Level::new(it.supported)).is_some_and(|it| !it.has_peer_requests())
        };
        self.with_roster(|cluster| {
            let others = cluster.nodes.iter().filter(|it| it.id != self.node.id && !is_old(it));
            others.map(|other| (other.witness(), other.chain as usize - 1)).collect()
        })
    }

    fn send(&self, to: &[Id], message: &[u8]) {
        if let Some(transport) = self.transport.get() {
            let message = Value::from(message);
            let mut post = transport.post();
            to.iter().for_each(|to| post.send(self.node.witness(), *to, (CALLS, &message)));
            post.flush();
        }
    }
}
