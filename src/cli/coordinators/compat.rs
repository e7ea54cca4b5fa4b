//! Takes the steps of `leave` and `coordinators` for a cluster that has no metadata, because it is
//! below feature level 4 or has lost chain 1.
//!
//! This program then keeps the operation itself, chooses its steps by the nodes' rules, and gives
//! the orders that earlier releases know. The operation ends with the program.

use super::group::Group;
use crate::cli::status;
use chainring::config::{NodeConfig, Protocol};
use chainring_model::internal::metadata::{
    self, Goal, Operation, Operations, Order, Stage, Standing, Update,
};
use std::collections::BTreeSet;

/// The id of the only operation.
const ID: u64 = 0;

/// An operation that this program carries out.
pub struct Walk {
    operations: Operations,
    goal: Goal,
    /// Whether the node has taken an order to leave.
    is_leaving: bool,
    /// Whether it has refused the last order. The next view may explain that.
    has_refused: bool,
}

impl Walk {
    pub fn begin(group: &Group<'_>, goal: Goal) -> Self {
        let operation =
            Operation { id: ID, chain: group.chain, goal: goal.clone(), stage: Stage::Begun };
        let mut operations = Operations::default();
        operations.apply(&Update::Begin(operation, group.seen.basis()), &BTreeSet::new());
        Walk { operations, goal, is_leaving: false, has_refused: false }
    }

    /// Takes the step that a view calls for.
    pub fn step(&mut self, group: &Group<'_>) -> Result<Option<Standing>, String> {
        let seen = metadata::Group { is_leaving: self.is_leaving, ..group.seen.clone() };
        let voters = Vec::from_iter(seen.coordinators.iter().copied());
        let own = match self.goal {
            Goal::Leave(node) | Goal::Stay(node) => node,
            Goal::Coordinators { .. } => *voters.first().ok_or("there is no coordinator")?,
        };
        let next = self.operations.next_steps(own, &seen, &voters);
        let node = group.cluster.node_of_coordinator(own);
        // A chain's node may have restarted before it stored the order.
        let is_chain = group.cluster.protocol == Protocol::Chain;
        let is_repeated = is_chain && self.is_leaving && next == Default::default();
        for order in next.orders.into_iter().chain(is_repeated.then_some(Order::Belong(false))) {
            match (order, node) {
                (Order::Belong(is_wanted), Some(node)) => self.tell(group, node, is_wanted)?,
                (Order::Belong(_), None) => {}
                // A node that knows another epoch refuses, and the order is given again.
                (Order::Coordinators(_, wanted), _) => {
                    let actors = wanted.into_iter().map(|id| usize::from(id) as u32).collect();
                    _ = group.order("COORDINATORS", &actors);
                }
            }
        }
        next.updates.iter().for_each(|update| self.operations.apply(update, &BTreeSet::new()));
        Ok(self.operations.standing(ID))
    }

    fn tell(
        &mut self,
        group: &Group<'_>,
        node: &NodeConfig,
        is_wanted: bool,
    ) -> Result<(), String> {
        let told = status::order(group.cluster, node, &[if is_wanted { "JOIN" } else { "LEAVE" }]);
        let has_refused = std::mem::replace(&mut self.has_refused, told.is_err());
        match told {
            Ok(()) => self.is_leaving = !is_wanted,
            Err(_) if !is_wanted && (self.is_leaving || !has_refused) => {}
            Err(why) => return Err(format!("node {} did not get the request: {why}", node.id)),
        }
        Ok(())
    }
}
